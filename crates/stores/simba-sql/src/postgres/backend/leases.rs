//! Chooses and runs the statement for one part of an acquire or a release: for one name, for many, or for
//! keyed locks.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use simba_backend::{Acquired, Failure, Grant, LeaseName, SessionId};
use tokio_postgres::{Row, types::Type};

use super::{PostgresBackend, lock_wait};
use crate::parts::ReleasedPart;
use crate::postgres::{
    calls::{MarkedClient, StatementPair},
    connection,
    replies::{self, Param},
};

/// How long a connection keeps its plans, for calls with a few names. The table cannot grow much in this
/// time, and planning once a second costs little.
const PLAN_LIFETIME: Duration = Duration::from_secs(1);

/// A call with more names always gets new plans.
const FEW_NAMES: usize = 64;

/// The positions of the grants that the session did not own. The subquery runs only if some were not freed,
/// and reads the statement's snapshot, which is older than the changes of the function.
macro_rules! unowned {
    () => {
        "case when r.after - r.before < cardinality($2) then array(
            select g.n from unnest($2, $3) with ordinality g (name, token, n)
            where (select l.token = g.token and l.session = $1::text::uuid from simba_lease l where l.name = g.name)
                is not true
        ) end"
    };
}

const RELEASE_NAMED: StatementPair = StatementPair(
    concat!("select *, ", unowned!(), " from simba_release($1::text::uuid, $2, $3, $4, $5) r"),
    concat!("select *, ", unowned!(), " from simba_queue_release($1::text::uuid, $2, $3, $5) r"),
);

/// A release with keys, which also returns their [count](crate::postgres::key_counts).
const RELEASE_KEYS: &str = concat!(
    "select before, after, busy, ",
    unowned!(),
    ", key_count from simba_key_release($1::text::uuid, $2, $3, $4, $4, $5) r"
);

/// The same for one key, whose counts show whether it was owned.
const RELEASE_ONE_KEY: &str = "select * from simba_key_release($1::text::uuid, $2, $3, $4, $4, $5)";

/// Which queues an acquire joins if it is refused.
pub(super) struct QueueRequest {
    /// The channel on which the client is notified. Without it, the call joins no queue.
    pub(super) listener: Option<i64>,
    /// The names for which nobody waits.
    pub(super) once: Vec<String>,
}

impl PostgresBackend {
    pub(super) async fn acquire_part(
        &self,
        session: SessionId,
        names: &[LeaseName],
        queueing: &QueueRequest,
        limit: Duration,
    ) -> Result<Acquired, Failure> {
        if names.first().is_some_and(LeaseName::is_keyed) {
            return self.acquire_keys(session, names, queueing, limit).await;
        }

        let offset = self.0.key_counts.offset(session);
        let mut acquired = self.acquire_named(session, names, queueing, limit).await?;

        if let Acquired::Judged { step, .. } = &mut acquired {
            *step = offset.add_to(*step);
        }
        Ok(acquired)
    }

    async fn acquire_named(
        &self,
        session: SessionId,
        names: &[LeaseName],
        queueing: &QueueRequest,
        limit: Duration,
    ) -> Result<Acquired, Failure> {
        if let [name] = names {
            return self.acquire_one(session, name, queueing, limit).await;
        }

        let keys = self.keys(names.iter());
        let params: &[Param<'_>] = &[
            (&session.to_string(), Type::TEXT),
            (&keys, Type::TEXT_ARRAY),
            (&self.config().broadcast, Type::BOOL),
            (&lock_wait(limit), Type::INT4),
            (&queueing.once, Type::TEXT_ARRAY),
            (&queueing.listener, Type::INT8),
        ];
        const ACQUIRE: StatementPair = StatementPair(
            "select *, array[]::text[] from simba_acquire($1::text::uuid, $2, $3, $4)",
            "select * from simba_queue_acquire($1::text::uuid, $2, $5, $6, $4)",
        );

        let discards_plans = self.expire_plans(names.len());
        let call = |client: Arc<MarkedClient>| async move {
            if !discards_plans {
                return client.query_either(ACQUIRE, params).await;
            }

            // On a direct connection the two share a round trip.
            let ((), rows) =
                tokio::try_join!(client.run_short("discard plans"), client.query_either(ACQUIRE, params))?;
            Ok(rows)
        };
        let rows = connection::call(&self.0.pool, false, limit, call).await?;

        self.parsed(replies::acquired(&rows, &keys))
    }

    async fn acquire_keys(
        &self,
        session: SessionId,
        names: &[LeaseName],
        queueing: &QueueRequest,
        limit: Duration,
    ) -> Result<Acquired, Failure> {
        let params: &[Param<'_>] = &[
            (&session.to_string(), Type::TEXT),
            (&self.keys(names.iter()), Type::TEXT_ARRAY),
            (&queueing.once, Type::TEXT_ARRAY),
            (&queueing.listener, Type::INT8),
            (&self.config().broadcast, Type::BOOL),
            (&lock_wait(limit), Type::INT4),
        ];
        const ACQUIRE: &str = "select * from simba_key_acquire($1::text::uuid, $2, $3, $4, $5, $5, $6)";

        self.0.key_counts.begin(session);
        let rows = self.call_key_function(limit, ACQUIRE, params).await?;
        self.0.key_counts.update(session, &rows);

        self.parsed(replies::acquired_keys(&rows))
    }

    /// Returns no row if the session is over.
    async fn call_key_function(
        &self,
        limit: Duration,
        sql: &str,
        params: &[Param<'_>],
    ) -> Result<Vec<Row>, Failure> {
        let call = |client: Arc<MarkedClient>| async move { client.query_function(sql, params).await };
        let mut rows = connection::call(&self.0.pool, false, limit, call).await?;

        rows.retain(|row| !matches!(row.try_get("key_count"), Ok(None::<i64>)));
        Ok(rows)
    }

    /// Returns whether the caller must discard the connection's plans. The functions of 0.1.0, which a store
    /// keeps until its owner upgrades it, need a plan for the table as it is now. A connection keeps its
    /// plans, and one for an empty table takes minutes for thousands of names. But short locks make thousands
    /// of calls a second.
    fn expire_plans(&self, names: usize) -> bool {
        if self.0.connector.logins.is_upgraded.load(Ordering::Relaxed) {
            return false;
        }
        let mut discarded = self.0.plans_discarded.lock();

        let are_old = discarded.is_none_or(|discarded| discarded.elapsed() >= PLAN_LIFETIME);
        if are_old {
            *discarded = Some(self.0.connector.logins.link.line.used());
        }
        are_old || names > FEW_NAMES
    }

    async fn acquire_one(
        &self,
        session: SessionId,
        name: &LeaseName,
        queueing: &QueueRequest,
        limit: Duration,
    ) -> Result<Acquired, Failure> {
        let key = self.0.names.key(name);
        let listener = queueing.listener.filter(|_| !queueing.once.contains(&key));
        let params: &[Param<'_>] = &[
            (&session.to_string(), Type::TEXT),
            (&key, Type::TEXT),
            (&self.config().broadcast, Type::BOOL),
            (&lock_wait(limit), Type::INT4),
            (&listener, Type::INT8),
        ];
        const ACQUIRE: StatementPair = StatementPair(
            "select simba_acquire_one($1::text::uuid, $2, $3, $4)",
            "select simba_queue_acquire_one($1::text::uuid, $2, $5, $4)",
        );

        let call = |client: Arc<MarkedClient>| async move { client.query_one_row(ACQUIRE, params).await };
        let rows = connection::call(&self.0.pool, false, limit, call).await?;
        self.parsed(replies::acquired_one(&rows))
    }

    pub(super) async fn release_part(
        &self,
        session: SessionId,
        grants: &[Grant],
        limit: Duration,
    ) -> Result<ReleasedPart, Failure> {
        let has_keys = grants.iter().any(|grant| grant.name.is_keyed());
        if let ([grant], false) = (grants, has_keys) {
            return self.release_one(session, grant, limit).await;
        }

        let tokens: Vec<i64> = grants.iter().map(|grant| grant.token.as_i64()).collect();
        let params: &[Param<'_>] = &[
            (&session.to_string(), Type::TEXT),
            (&self.keys(grants.iter().map(|grant| &grant.name)), Type::TEXT_ARRAY),
            (&tokens, Type::INT8_ARRAY),
            (&self.config().broadcast, Type::BOOL),
            (&lock_wait(limit), Type::INT4),
        ];
        if has_keys {
            self.0.key_counts.begin(session);
        }

        let offset = self.0.key_counts.offset(session);
        let rows = match grants {
            [_] => self.call_key_function(limit, RELEASE_ONE_KEY, params).await?,
            _ if has_keys => {
                self.query_either(limit, StatementPair(RELEASE_KEYS, RELEASE_KEYS), params).await?
            }
            _ => self.query_either(limit, RELEASE_NAMED, params).await?,
        };

        let (mut released, busy) = self.parsed(replies::released(&rows))?;
        if has_keys {
            self.0.key_counts.update(session, &rows);
        } else {
            released.step = released.step.map(|step| offset.add_to(step));
        }

        self.parsed(ReleasedPart::new(grants, (released, busy), || replies::unowned(grants, &rows)))
    }

    async fn release_one(
        &self,
        session: SessionId,
        grant: &Grant,
        limit: Duration,
    ) -> Result<ReleasedPart, Failure> {
        let params: &[Param<'_>] = &[
            (&session.to_string(), Type::TEXT),
            (&self.0.names.key(&grant.name), Type::TEXT),
            (&grant.token.as_i64(), Type::INT8),
            (&self.config().broadcast, Type::BOOL),
            (&lock_wait(limit), Type::INT4),
        ];
        const RELEASE: StatementPair = StatementPair(
            "select simba_release_one($1::text::uuid, $2, $3, $4, $5)",
            "select simba_queue_release_one($1::text::uuid, $2, $3, $5)",
        );

        let offset = self.0.key_counts.offset(session);
        let call = |client: Arc<MarkedClient>| async move { client.query_one_row(RELEASE, params).await };
        let rows = connection::call(&self.0.pool, false, limit, call).await?;

        let (mut released, busy) = self.parsed(replies::released_one(&rows))?;
        released.step = released.step.map(|step| offset.add_to(step));
        ReleasedPart::new(std::slice::from_ref(grant), (released, busy), || Ok(Vec::new()))
    }
}
