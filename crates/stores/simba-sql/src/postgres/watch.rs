//! Learns of releases through `LISTEN`.
//!
//! The node's one connection listens, because a server counts each connection. When another one replaces it,
//! the watch moves there.
//!
//! A connection that was lost without notice looks like a quiet store. Renewals notice that, and after a
//! quiet time the watch pings the server.

use std::time::Duration;

use simba_backend::{Effect, Failure, FailureKind, Hint, HintSink};
use simba_connect::{CallAddress, Deadline, Listener, Stays, new_session_id, no_answer, read_turn};

use super::{
    back_of_queue::{Awaited, LONG_QUEUE},
    calls::MarkedClient,
    config::PostgresConfig,
    connection::{ConnectionPool, STEP, checkout, step},
    failure::during,
    login::Listening,
    pooler::{LISTEN, try_listen},
};
use crate::names::StoredNames;

/// The quiet time before a ping. Renewals notice a lost connection sooner, so pings can be rare.
const PING_AFTER: Duration = Duration::from_secs(20);

/// A connection that closes sooner was not closed for being idle. Listening again at once could be a busy
/// loop.
const MIN_IDLE_TIMEOUT: Duration = Duration::from_secs(1);

/// The number of the channel on which queues notify this client.
pub(crate) type NotifyChannel = CallAddress<i64>;

pub(crate) async fn watch(
    pool: &ConnectionPool,
    channel: &NotifyChannel,
    awaited: &Awaited,
    names: &StoredNames,
    sink: &HintSink,
) -> Failure {
    loop {
        let earliest_idle_close = Deadline::after(MIN_IDLE_TIMEOUT);
        if let Err(failure) = listen(pool, channel, awaited, names, sink).await {
            return failure;
        }

        // Servers and poolers end quiet connections.
        if !earliest_idle_close.left().is_zero() {
            let text = format!(
                "{}: the listening connection closed; reconnecting",
                pool.connector().config().display_name()
            );
            return Failure::new(FailureKind::Unreachable, Effect::None, text);
        }
    }
}

/// Returns when the connection has ended.
async fn listen(
    pool: &ConnectionPool,
    channel: &NotifyChannel,
    awaited: &Awaited,
    names: &StoredNames,
    sink: &HintSink,
) -> Result<(), Failure> {
    let config = pool.connector().config();
    let Some((client, mut heard)) = connection(pool).await? else { return Ok(()) };
    if client.is_direct() {
        step(config, client.run_short(LISTEN)).await?;
    } else {
        sink.request_polling();

        let sender = ConnectionPool::new(pool.connector(), Stays::Briefly);
        let is_notified = try_listen(&sender, &client, &mut heard, STEP).await?;
        if !is_notified {
            return Err(behind_a_pooler(config));
        }
    }

    let _listener =
        if config.broadcast { Some(listen_on_own_channel(config, &client, channel).await?) } else { None };
    // Releases before this moment were not heard.
    sink.send(Hint::Missed);

    let mut position = awaited.position(channel.get().copied().unwrap_or_default());
    loop {
        match tokio::time::timeout(PING_AFTER, heard.recv()).await {
            Ok(Some(payload)) if payload == LONG_QUEUE && !config.broadcast => {}
            Ok(Some(payload)) if payload == LONG_QUEUE => {
                let has_paused = position.approach(config, &client, names).await?;
                if has_paused {
                    sink.send(Hint::Missed);
                }
            }
            Ok(Some(payload)) => pass_on(&payload, names, sink),
            Ok(None) => return Ok(()),
            Err(_) => match ping(config, &client).await {
                Ok(()) => pool.with_idle(PING_AFTER, |_| ()).unwrap_or_default(),
                Err(_) if client.is_closed() => return Ok(()),
                Err(failure) => return Err(failure),
            },
        }
    }
}

/// Returns the connection to listen on; `None` if that has ended at once.
async fn connection(pool: &ConnectionPool) -> Result<Option<Listening>, Failure> {
    let pool = pool.urgent();
    let deadline = Deadline::after(STEP);

    let open = checkout(&pool, false, deadline).await?;
    let listening = open.listen(STEP);
    open.finish(Ok(Ok(listening)))
}

/// Listens to a channel of its own. `queues.sql` says what the lock and the setting are for.
async fn listen_on_own_channel<'a>(
    config: &PostgresConfig,
    client: &MarkedClient,
    channel: &'a NotifyChannel,
) -> Result<Listener<'a>, Failure> {
    // Half of a random id.
    let random = i64::try_from(new_session_id()?.get() >> 65).unwrap_or_default();
    let number = channel.get_or(random);

    let sql = format!(
        "listen simba_turn_{number}; \
         select pg_advisory_lock_shared({number}), set_config('simba.listener', '{number}', false)"
    );
    step(config, client.run_short(&sql)).await?;

    Ok(channel.listen())
}

fn pass_on(payload: &str, names: &StoredNames, sink: &HintSink) {
    if payload.is_empty() {
        sink.send(Hint::Missed);
    } else if let Some(turn) = read_turn(payload, |key| names.name(key)) {
        sink.call(turn);
    } else if let Some(name) = names.name(payload) {
        sink.send(Hint::Freed(name));
    }
}

fn behind_a_pooler(config: &PostgresConfig) -> Failure {
    let text: String = format!(
        "{}: notifications do not arrive, which is typical behind a pooler, so waiters poll; for immediate handovers, \
         use a direct connection",
        config.display_name()
    );
    Failure::new(FailureKind::Unsuitable, Effect::None, text)
}

/// Calls use the same connection meanwhile, and do not wait for this.
async fn ping(config: &PostgresConfig, client: &MarkedClient) -> Result<(), Failure> {
    let reply = tokio::time::timeout(STEP, client.run_short("")).await;
    reply.map_err(|_| no_answer(config.display_name(), Effect::None))?.map_err(|error| during(config, &error))
}
