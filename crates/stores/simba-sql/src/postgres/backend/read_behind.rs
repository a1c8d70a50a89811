//! Reads claims in the round trip of an acquire.
//!
//! The read cannot be a part of the acquire's statement: it must begin after the commit. So it is a second
//! statement, sent right behind the first. A spare connection or a repeated acquire can break that order. So
//! the read also returns the session's tokens, from the same snapshot, and counts only if it has seen every
//! grant.

use std::{collections::HashSet, sync::Arc, time::Duration};

use simba_backend::{AcquireReport, Acquired, Claim, Failure, LeaseName, Outcome, SessionId};
use simba_connect::Deadline;
use tokio::time::timeout;
use tokio_postgres::{Row, types::Type};

use super::PostgresBackend;
use crate::postgres::{
    calls::MarkedClient,
    connection,
    replies::{self, Param},
};

/// The `offset` makes the server find the leases by their names, because a session may have very many.
const READ: &str = "select f.planned_ms, f.token, f.finished, c.name, array(
        select l.name || ' ' || l.token
        from unnest($2) g (name), lateral (select * from simba_lease l where l.name = g.name offset 0) l
        where l.session = $1::text::uuid
    ) from unnest($3) c (name) left join lateral (select * from simba_fire where name = c.name offset 0) f on true";

/// The least wait for the read after the acquire's reply. The scheduler alone can delay it as long.
const MIN_GRACE: Duration = Duration::from_millis(10);

impl PostgresBackend {
    pub(super) async fn read_behind(
        &self,
        acquire: impl Future<Output = Result<Acquired, Failure>>,
        session: SessionId,
        names: &[LeaseName],
        claims: &[LeaseName],
        limit: Duration,
    ) -> Result<AcquireReport, Failure> {
        let deadline = Deadline::after(limit);
        let leases = self.keys(names.iter().filter(|name| !name.is_keyed()));

        // A task, which starts when the acquire has been sent. Dropping a call would close the connection.
        let read = tokio::spawn(self.clone().read(session, leases, self.keys(claims.iter()), limit));
        let acquired = acquire.await?;

        // A locked ledger must not hold up the grants. After this time, another call would have been as
        // quick.
        let took = limit.saturating_sub(deadline.left());
        let grace = took.max(MIN_GRACE).min(deadline.left() / 2);
        let Ok(Ok(Ok(rows))) = timeout(grace, read).await else { return Ok(acquired.into()) };

        let read: Vec<_> = rows.iter().filter_map(|row| self.claim_after(names, &acquired, row)).collect();
        Ok(AcquireReport::with_read(acquired, read))
    }

    async fn read(
        self,
        session: SessionId,
        leases: Vec<String>,
        claims: Vec<String>,
        limit: Duration,
    ) -> Result<Vec<Row>, Failure> {
        let params: &[Param<'_>] =
            &[(&session.to_string(), Type::TEXT), (&leases, Type::TEXT_ARRAY), (&claims, Type::TEXT_ARRAY)];

        let call = |client: Arc<MarkedClient>| async move {
            // Behind a pooler it would take a round trip of its own.
            if !client.is_direct() {
                return Ok(Vec::new());
            }

            let (_limited, rows) =
                tokio::join!(client.limit_lock_waits(limit / 4), client.query_typed(READ, params));
            rows
        };
        connection::call(&self.0.pool, false, limit, call).await
    }

    /// The name in a row and its claim, if the row's snapshot has all grants of the acquire.
    fn claim_after(
        &self,
        names: &[LeaseName],
        acquired: &Acquired,
        row: &Row,
    ) -> Option<(LeaseName, Option<Claim>)> {
        let Acquired::Judged { outcomes, .. } = acquired else { return None };
        let seen: HashSet<&str> = row.try_get::<_, Vec<&str>>(4).ok()?.into_iter().collect();

        let is_unseen = |(name, outcome): (&LeaseName, &Outcome)| match outcome {
            Outcome::Won { token } => {
                !name.is_keyed() && !seen.contains(&*format!("{} {token}", self.0.names.key(name)))
            }
            Outcome::Held(_) => false,
        };
        if names.iter().zip(outcomes).any(is_unseen) {
            return None;
        }

        let name = self.0.names.name(row.try_get(3).ok()?)?;
        let token: Option<i64> = row.try_get(1).ok()?;
        Some((name, token.map(|_| replies::claim(row)).transpose().ok()?))
    }
}
