//! Subscribes to releases and to the notifications of queues.
//!
//! A subscription has its own connection. A connection that was lost without notice looks like a quiet store,
//! so the watch pings the server after a quiet time.

use std::{future::poll_fn, pin::Pin, sync::Arc, time::Duration};

use futures_core::Stream;
use redis::aio::{PubSubSink, PubSubStream};
use simba_backend::{Effect, Failure, FailureKind, Hint, HintSink, LeaseName};
use simba_connect::{CallAddress, Demand, Endpoint, Link, Purpose, new_session_id, no_answer, read_turn};

use crate::{
    cluster::KnownNodes,
    config::RedisConfig,
    failure::{before, during},
    locate,
};

/// The limit of each step. That is the default limit of a call.
const STEP_TIMEOUT: Duration = Duration::from_secs(5);
/// The quiet time before a ping. It is below the default renew interval, after which waiters try anyway.
const PING_AFTER: Duration = Duration::from_secs(3);

/// The channel on which queues notify this client, without its prefix.
pub(crate) type NotifyChannel = CallAddress<String>;

pub(crate) async fn watch(
    config: &Arc<RedisConfig>,
    link: &Link,
    nodes: &KnownNodes,
    channel: &NotifyChannel,
    sink: HintSink,
) -> Failure {
    let ended = tokio::select! {
        ended = listen(config, link, nodes, channel, &sink) => ended,
        () = link.primary.replaced() => Ok(()),
    };

    match ended {
        Ok(()) => {
            let text = format!("{}: the subscription was interrupted; resubscribing", config.display_name());
            Failure::new(FailureKind::Unreachable, Effect::None, text)
        }
        Err(failure) => failure,
    }
}

async fn listen(
    config: &Arc<RedisConfig>,
    link: &Link,
    nodes: &KnownNodes,
    channel: &NotifyChannel,
    sink: &HintSink,
) -> Result<(), Failure> {
    let late = |_| no_answer(config.display_name(), Effect::None);
    let id = channel.get_or(new_session_id()?.to_string());
    let prefix = config.prefix();
    let channels = [format!("{prefix}freed"), format!("{prefix}turn:{id}")];

    let demand = Demand::new(Purpose::Watch, STEP_TIMEOUT);
    let at = tokio::time::timeout(STEP_TIMEOUT, locate::master(config, link, nodes, demand))
        .await
        .map_err(late)??
        .at;
    let login = || subscribe(Arc::clone(config), at.clone(), channels.clone());
    let subscribing = link.dialer().log_in_by_name(&at, demand, login);
    let mut subscription = tokio::time::timeout(STEP_TIMEOUT, subscribing).await.map_err(late)??;
    let (commands, messages) = &mut *subscription;

    let _listener = channel.listen();
    // Releases before this moment were not heard.
    sink.send(Hint::Missed);
    let mut messages = Pin::new(messages);
    loop {
        let next = poll_fn(|context| messages.as_mut().poll_next(context));
        match tokio::time::timeout(PING_AFTER, next).await {
            Ok(Some(message)) => {
                let text = message.get_payload::<String>().unwrap_or_default();
                if message.get_channel_name() == channels[0] {
                    freed(&text, sink);
                } else if let Some(turn) = read_turn(&text, |name| LeaseName::stored(name).ok()) {
                    sink.call(turn);
                }
            }
            Ok(None) => return Ok(()),
            Err(_) => {
                let sign = tokio::time::timeout(STEP_TIMEOUT, commands.ping::<redis::Value>())
                    .await
                    .map_err(late)?;
                sign.map_err(|error| during(config, &error))?;
            }
        }
    }
}

/// Without a password, the subscription is the first thing that the server answers. So it is part of the
/// login.
async fn subscribe(
    config: Arc<RedisConfig>,
    at: Endpoint,
    channels: [String; 2],
) -> Result<(PubSubSink, PubSubStream), Failure> {
    let (mut commands, messages) = locate::subscriber(&config, &at).await?.split();
    commands.subscribe(&channels).await.map_err(|error| before(&config, &error))?;
    Ok((commands, messages))
}

fn freed(names: &str, sink: &HintSink) {
    for name in names.split(' ') {
        sink.send(LeaseName::stored(name).map_or(Hint::Missed, Hint::Freed));
    }
}
