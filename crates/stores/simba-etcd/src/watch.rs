//! The connection of the watch. A release, a close and an expiry all delete a key `h/NAME`, and etcd reports
//! deletions. `follower.rs` has the requests.
//!
//! A watch has a connection of its own. A half-open connection looks like an idle store, so the watch sends a
//! progress request after a period of silence.

use std::{sync::Arc, time::Duration};

use simba_backend::{Effect, Failure, FailureKind, HintSink};
use simba_connect::{Address, Deadline, Demand, Hosts, Purpose, queue::watch_queues};
use tokio::sync::mpsc;
use tonic::Status;

use crate::{
    config::EtcdConfig,
    connection::{EtcdConnector, reach},
    context::Context,
    failure::{before, during, timed_out},
    follower::EtcdQueues,
    relay::is_relayed,
    rpc::{Client, WatchProgressRequest, WatchRequest, watch_request::RequestUnion},
    watches::{Deletions, Watches},
};

/// The longest time for a step of the watch. That is the default limit of a call.
const STEP_TIMEOUT: Duration = Duration::from_secs(5);
/// The silence after which the watch sends a progress request. It is below the default renew interval, after
/// which waiters try anyway.
const PING_AFTER: Duration = Duration::from_secs(3);
/// An unused authentication token expires, and the member then opens no more watches. A refusal after this
/// time leads to a new login. An earlier one means that the credentials are wrong.
const LOGIN: Duration = Duration::from_secs(60);

/// Watches one member after the other. When none is left the engine starts the watch again.
pub(crate) async fn watch(context: &Context, connector: &EtcdConnector, sink: HintSink) -> Failure {
    let config = &context.config;
    let mut last = timed_out(config, Effect::None);
    let hosts = Hosts::default();
    let count = config.addresses.len();

    let attempt = |index: usize| async move {
        let open = connector
            .log_in(&config.addresses[index], Demand::new(Purpose::Watch, STEP_TIMEOUT), connect)
            .await?;
        Ok((index, open))
    };

    for _ in 0..count {
        loop {
            let login = Deadline::after(LOGIN);
            last = match tokio::time::timeout(STEP_TIMEOUT, hosts.dial(count, attempt)).await {
                Ok(Ok((index, open))) => {
                    let (client, is_relayed) = (*open).clone();
                    hosts.demote(index, count);
                    listen(context, client, is_relayed, &sink).await.err().unwrap_or_else(|| ended(context))
                }
                Ok(Err(failure)) => return failure,
                Err(_) => return timed_out(config, Effect::None),
            };

            let is_refused = matches!(last.kind, FailureKind::Denied | FailureKind::Busy);
            if !is_refused || config.user.is_none() || !login.left().is_zero() {
                break;
            }
        }
    }

    last
}

/// Also returns whether the connection leads through a proxy.
async fn connect(config: Arc<EtcdConfig>, at: Address) -> Result<(Client, bool), Failure> {
    let mut client = reach(&config, &at, true).await?;
    // A proxy passes no progress requests on. The connection's own pings must do.
    let is_relayed = match is_relayed(&mut client).await {
        Ok(is_relayed) => is_relayed,
        // A member answers no keep-alive while it is a second behind with its writes. Without watches its
        // queues would never move.
        Err(error) if error.message().contains("waiting for the applied index") => true,
        Err(error) => return Err(before(&config, &error)),
    };
    Ok((client, is_relayed))
}

fn ended(context: &Context) -> Failure {
    let text = format!("{}: the watch was interrupted; restarting it", context.config.display_name());
    Failure::new(FailureKind::Unreachable, Effect::None, text)
}

async fn listen(context: &Context, client: Client, is_relayed: bool, sink: &HintSink) -> Result<(), Failure> {
    let (requests, queue) = mpsc::unbounded_channel();
    let watches = Watches::new(requests);
    let layout = context.layout.clone();
    let places = Arc::clone(&context.places);
    let queues = EtcdQueues { layout, places, client: client.clone(), watches: watches.clone() };
    let notify = async {
        // A member answers progress requests only on a stream that has a watch.
        let _quiet = watches.open(&context.layout.nothing(), Vec::new(), &Deletions::default()).await;
        watch_queues(queues, sink).await.unwrap_or_else(Status::internal)
    };
    tokio::select! {
        ended = receive(context, client, queue, &watches, is_relayed) => ended,
        error = notify => Err(during(&context.config, &error)),
    }
}

/// Dispatches the member's responses until the stream ends.
async fn receive(
    context: &Context,
    mut client: Client,
    requests: mpsc::UnboundedReceiver<WatchRequest>,
    watches: &Watches,
    is_relayed: bool,
) -> Result<(), Failure> {
    let config = &context.config;
    let opened = tokio::time::timeout(STEP_TIMEOUT, client.stream(requests)).await;
    let opened = opened.map_err(|_| timed_out(config, Effect::None))?;
    let mut responses = opened.map_err(|error| before(config, &error))?;

    let mut has_asked = false;
    loop {
        let max_wait = if has_asked { STEP_TIMEOUT } else { PING_AFTER };
        match tokio::time::timeout(max_wait, responses.message()).await {
            Ok(Ok(Some(response))) => {
                has_asked = false;
                watches.take(response).map_err(|reason| cancelled(context, &reason))?;
            }
            Ok(Ok(None)) => return Ok(()),
            Ok(Err(error)) => return Err(during(config, &error)),
            Err(_) if is_relayed => {}
            Err(_) if has_asked => return Err(timed_out(config, Effect::None)),
            Err(_) => {
                has_asked = true;
                watches.request(RequestUnion::ProgressRequest(WatchProgressRequest {}));
            }
        }
    }
}

fn cancelled(context: &Context, reason: &str) -> Failure {
    let is_denied = reason.contains("permission denied");
    let kind = if is_denied { FailureKind::Denied } else { FailureKind::Busy };
    let text = format!("{}: etcd cancelled the watch: {reason}", context.config.display_name());
    Failure::new(kind, Effect::None, text)
}
