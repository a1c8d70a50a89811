//! Makes sure that a reply belongs to its statement.
//!
//! # The problem
//! The driver matches replies to statements by their order. A pooler in transaction mode may take the
//! server's connection back after one reply, and discard the replies behind it, or pass them to another
//! client. Then an acquire can receive the grant of another lease, and its own lease has two owners.
//!
//! # The idea
//! * Statements overlap only on a connection that has proved to be direct.
//! * Each statement selects a number of its own. A reply without that number closes the connection. The
//!   numbers of a connection begin at a random one, so the reply to another client does not fit either.
//!
//! # Limits
//! An error of the server carries no number, but it grants nothing either.

use std::{
    future::poll_fn,
    pin::pin,
    sync::atomic::{AtomicBool, AtomicI64, Ordering},
    time::Duration,
};

use futures_core::Stream;
use tokio::sync::{Mutex, MutexGuard, watch};
use tokio_postgres::{Client, Row, SimpleQueryMessage, SimpleQueryRow};

use super::{error::Error, replies::Param};

/// How many columns each row has behind those of its statement.
pub(crate) const PROOF_COLUMNS: usize = 2;

/// The pause after a statement that the server has rejected without running it. The driver does not report
/// the end of such a reply, which usually reaches the pooler within a millisecond. If it takes longer than
/// this, the next statement may time out.
const END_OF_REJECTION: Duration = Duration::from_millis(100);

/// How a query is written.
#[derive(Clone, Copy)]
pub(crate) enum Form {
    /// A `with` clause whose query `reply` has the result.
    WithReply,
    /// A `select` of one row, without `from`. The server plans it in half the time.
    OneRow,
    /// `select * from` one function, which is planned almost as fast. An empty result becomes a row of nulls.
    Function,
}

impl Form {
    fn with_proof(self, sql: &str, number: i64) -> String {
        match self {
            // The join gives an empty result one row for the number, with null in place of `true`.
            Self::WithReply => format!(
                "{sql} select *, {number}::int8 from (select) one left join (select *, true from reply) r on true"
            ),
            Self::OneRow => format!("{sql}, true, {number}::int8"),
            Self::Function => {
                let open = sql.replacen(" from ", &format!(", {number}::int8 from rows from ("), 1);
                format!("{open}, cast(true as boolean))")
            }
        }
    }
}

/// The statements and replies of one connection.
pub(crate) struct Exchange {
    client: Client,
    next_number: AtomicI64,
    is_direct: AtomicBool,
    /// Whether a pooler was found to share its server connections among clients.
    pub(crate) is_multiplexed: AtomicBool,
    /// Held from a statement to the end of its reply, unless the connection is direct.
    turn: Mutex<()>,
    must_close: watch::Sender<bool>,
}

impl Exchange {
    /// `first_number` must be random.
    pub(crate) fn new(client: Client, first_number: i64) -> Self {
        Self {
            client,
            next_number: AtomicI64::new(first_number),
            is_direct: AtomicBool::new(false),
            is_multiplexed: AtomicBool::new(false),
            turn: Mutex::new(()),
            must_close: watch::Sender::new(false),
        }
    }

    /// Lets statements overlap from now on.
    pub(crate) fn proved_direct(&self) {
        self.is_direct.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_direct(&self) -> bool {
        self.is_direct.load(Ordering::Relaxed)
    }

    pub(crate) fn is_closed(&self) -> bool {
        *self.must_close.borrow() || self.client.is_closed()
    }

    /// Runs the connection's I/O task until the connection must close.
    pub(crate) fn drive<F: Future<Output = ()>>(&self, io: F) -> impl Future<Output = ()> + use<F> {
        let mut must_close = self.must_close.subscribe();

        async move {
            tokio::select! {
                // A statement that was queued meanwhile must not go out.
                biased;
                Ok(()) = must_close.changed() => {}
                () = io => {}
            }
        }
    }

    /// Unless the connection is direct: waits for the running statement, and holds the next one back.
    pub(crate) async fn pause(&self) -> Option<MutexGuard<'_, ()>> {
        if self.is_direct() { None } else { Some(self.turn.lock().await) }
    }

    /// Returns the rows of a query.
    pub(crate) async fn query(&self, form: Form, sql: &str, params: &[Param<'_>]) -> Result<Vec<Row>, Error> {
        self.in_turn(|number| async move {
            let sql = form.with_proof(sql, number);

            let started = self.client.query_typed_raw(&sql, params.to_vec()).await;
            if !self.is_direct() && started.as_ref().is_err_and(|error| error.as_db_error().is_some()) {
                tokio::time::sleep(END_OF_REJECTION).await;
            }
            let rows = read_to_end(started?).await?;

            let (has_rows, _) = rows
                .first()
                .and_then(proof)
                .filter(|&(_, echo)| echo == number)
                .ok_or(Error::ForeignReply)?;
            Ok(if has_rows { rows } else { Vec::new() })
        })
        .await
    }

    /// Runs statements without parameters. Returns the rows that they have selected.
    pub(crate) async fn batch(&self, sql: &str) -> Result<Vec<SimpleQueryRow>, Error> {
        self.in_turn(|number| async move {
            let started = self.client.simple_query_raw(&format!("{sql}\n; select {number}")).await?;
            let messages = read_to_end(started).await?;

            let mut rows = messages.into_iter().filter_map(|message| match message {
                SimpleQueryMessage::Row(row) => Some(row),
                _ => None,
            });
            let echo: Option<i64> = rows.next_back().and_then(|row| row.try_get(0).ok()??.parse().ok());

            if echo == Some(number) { Ok(rows.collect()) } else { Err(Error::ForeignReply) }
        })
        .await
    }

    /// Gives a statement its turn and its number.
    async fn in_turn<T, F>(&self, statement: impl FnOnce(i64) -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let turn = self.pause().await;

        // If the caller gives up behind a pooler, the next statement would overlap this one.
        let mut closer = CloseOnDrop { exchange: self, is_armed: turn.is_some() };
        let result = statement(self.next_number.fetch_add(1, Ordering::Relaxed)).await;
        closer.is_armed = result.as_ref().is_err_and(|error| error.as_db_error().is_none());

        result
    }
}

struct CloseOnDrop<'a> {
    exchange: &'a Exchange,
    is_armed: bool,
}

impl Drop for CloseOnDrop<'_> {
    fn drop(&mut self) {
        if self.is_armed {
            self.exchange.must_close.send_replace(true);
        }
    }
}

/// Whether a row is one of its statement's own, and that statement's number.
fn proof(row: &Row) -> Option<(bool, i64)> {
    let first = row.len().checked_sub(PROOF_COLUMNS)?;
    let is_own: Option<bool> = row.try_get(first).ok()?;
    let number = row.try_get(first + 1).ok()?;

    Some((is_own.is_some(), number))
}

/// Collects a reply. After an error, the server sends one more message to end the reply.
async fn read_to_end<T>(
    reply: impl Stream<Item = Result<T, tokio_postgres::Error>>,
) -> Result<Vec<T>, Error> {
    let mut reply = pin!(reply);
    let mut items = Vec::new();

    while let Some(item) = poll_fn(|context| reply.as_mut().poll_next(context)).await {
        match item {
            Ok(item) => items.push(item),
            Err(error) => {
                if error.as_db_error().is_some() {
                    poll_fn(|context| reply.as_mut().poll_next(context)).await;
                }
                return Err(error.into());
            }
        }
    }

    Ok(items)
}
