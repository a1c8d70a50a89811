//! The contract, call by call.

mod leases;

use std::{
    fmt,
    sync::{Arc, Mutex},
    time::Duration,
};

use simba_backend::{
    Acquired, Backend, Capabilities, Claim, Claimed, Examination, Failure, FencingToken, Finding, Forced,
    Grant, GuardedClaim, HintSink, Identity, IfRecords, InspectQuery, Inspection, KeepAlive, LeaseName,
    Opened, Outcome, Owner, PlannedInstant, Profile, RecordPage, RecordQuery, RecordVersion, RecordWrite,
    Released, Repeat, Schema, SchemaState, SessionId, StoreId, Version,
};
use simba_store::{
    Deadline, LastUse, Stays, again_if_cut, lease_micros, new_session_id, next_token, unreadable,
};
use tokio_postgres::{Row, types::Type};

use self::leases::QueueRequest;
use super::{
    additions, admin,
    back_of_queue::Awaited,
    calls::{Either, MarkedClient},
    config::PostgresConfig,
    connection::{self, ConnectionPool, PostgresConnector},
    doctor, identity, locks, records,
    replies::{self, Param},
    schema,
    tables::{apply, find_schema},
    watch::{self, NotifyChannel},
};
use crate::{
    additions::Optional,
    blockers::{self, Searches},
    keyed::KeyedLocks,
    lock_wait::explained,
    names::StoredNames,
    parts,
    server::Parsed,
};

/// Leases on PostgreSQL. Clones share the connections, which belong to the Tokio runtime of the first call.
#[derive(Clone)]
pub struct PostgresBackend(Arc<Inner>);

struct Inner {
    connector: Arc<PostgresConnector>,
    names: StoredNames,
    /// For opening, renewing and closing sessions, which never wait for a batch of acquires. It also listens for releases.
    sessions: ConnectionPool,
    leases: ConnectionPool,
    /// When the plans of that connection were discarded.
    planned: Mutex<Option<LastUse>>,
    /// For calls that leases must not wait for.
    admin: ConnectionPool,
    searches: Searches,
    records: Optional,
    keyed: Arc<KeyedLocks<PostgresConnector>>,
    /// The channel on which queues notify this client.
    channel: NotifyChannel,
    awaited: Awaited,
}

impl fmt::Debug for PostgresBackend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PostgresBackend({})", self.config().shown())
    }
}

impl PostgresBackend {
    /// A store on the servers of `config`. The first call connects to them.
    ///
    /// # Errors
    /// The CA file cannot be used.
    pub fn new(config: PostgresConfig) -> Result<Self, Failure> {
        let names = StoredNames(config.namespace.clone());
        config.warn_of_missing_ca();
        let connector = Arc::new(PostgresConnector::new(config)?);
        let [sessions, leases, admin] =
            [Stays::Long, Stays::Briefly, Stays::Briefly].map(|stays| ConnectionPool::new(&connector, stays));
        let (planned, channel) = (Mutex::default(), NotifyChannel::default());
        let searches = Searches::default();
        let PostgresConfig { create, broadcast, .. } = *connector.config();
        let sweep =
            format!("select simba_keyed_sweep('{}{}', {broadcast})::text", names.prefix(), LeaseName::KEYED);
        let keyed = KeyedLocks::new(&additions::KEYED, &leases, create, sweep);
        Ok(Self(Arc::new(Inner {
            connector,
            names,
            sessions,
            leases,
            planned,
            admin,
            searches,
            records: Optional::new(&additions::RECORDS),
            keyed,
            channel,
            awaited: Awaited::default(),
        })))
    }

    /// The configuration.
    pub fn config(&self) -> &PostgresConfig {
        self.0.connector.config()
    }

    /// Runs one statement.
    async fn query(
        &self,
        pool: &ConnectionPool,
        limit: Duration,
        sql: &str,
        params: &[Param<'_>],
    ) -> Result<Vec<Row>, Failure> {
        let call = |client: Arc<MarkedClient>| async move { client.query_typed(sql, params).await };
        connection::call(pool, false, limit, call).await
    }

    /// Runs one statement, which depends on whether the tables have queues.
    async fn query_either(
        &self,
        pool: &ConnectionPool,
        limit: Duration,
        either: Either,
        params: &[Param<'_>],
    ) -> Result<Vec<Row>, Failure> {
        let call = |client: Arc<MarkedClient>| async move { client.query_either(either, params).await };
        connection::call(pool, false, limit, call).await
    }

    async fn end(&self, pool: &ConnectionPool, session: SessionId, limit: Duration) -> Result<bool, Failure> {
        let params: &[Param<'_>] = &[
            (&session.to_string(), Type::TEXT),
            (&self.config().broadcast, Type::BOOL),
            (&lock_wait(limit), Type::INT4),
        ];
        const CLOSE: Either = Either(
            "select simba_close($1::text::uuid, $2, $3)",
            "select simba_queue_close($1::text::uuid, $3)",
        );
        let rows = self.query_either(pool, limit, CLOSE, params).await?;
        self.parsed(replies::truth(&rows))
    }

    /// The connection for a short call that can do without one of its own.
    fn spare(&self) -> &ConnectionPool {
        if self.0.leases.is_free() { &self.0.leases } else { &self.0.admin }
    }

    fn parsed<T>(&self, parsed: Parsed<T>) -> Result<T, Failure> {
        parsed.map_err(|what| unreadable(self.config().shown(), what))
    }

    fn keys<'a>(&self, names: impl Iterator<Item = &'a LeaseName>) -> Vec<String> {
        names.map(|name| self.0.names.key(name)).collect()
    }
}

/// The longest wait for a lock, in milliseconds. It is never 0, which would mean no limit.
fn lock_wait(limit: Duration) -> i32 {
    i32::try_from(limit.as_millis()).unwrap_or(i32::MAX).max(1)
}

fn has_refusal(acquired: &Acquired) -> bool {
    let is_refusal = |outcome: &Outcome| matches!(outcome, Outcome::Held(_));
    matches!(acquired, Acquired::Judged { outcomes, .. } if outcomes.iter().any(is_refusal))
}

impl Backend for PostgresBackend {
    fn capabilities(&self) -> Capabilities {
        Capabilities {
            broadcast: self.config().broadcast,
            consecutive_tokens: true,
            sees_foreign_changes: true,
        }
    }

    fn profile(&self) -> Profile {
        Profile::with_keyed_locks(self)
    }

    async fn open(&self, lease: Duration, owner: &Owner, limit: Duration) -> Result<Opened, Failure> {
        let micros = lease_micros(lease)?;
        let granted = Duration::from_micros(micros);
        let session = new_session_id()?;
        const OPEN: Either = Either(
            "select simba_open($1::text::uuid, $2, $3, $4, $5, $6, $7)",
            "select simba_reap($7), simba_open($1::text::uuid, $2, $3, $4, $5, $6, $7)",
        );
        let params: &[Param<'_>] = &[
            (&session.to_string(), Type::TEXT),
            (&micros.cast_signed(), Type::INT8),
            (&owner.node.as_str(), Type::TEXT),
            (&owner.host.as_str(), Type::TEXT),
            (&i64::from(owner.pid), Type::INT8),
            // The only character that PostgreSQL cannot store.
            (&owner.version.replace('\0', ""), Type::TEXT),
            (&lock_wait(limit), Type::INT4),
        ];
        let call = |client: Arc<MarkedClient>| async move { client.query_either(OPEN, params).await };
        connection::call(&self.0.sessions, self.config().create, limit, call).await?;
        Ok(Opened { session, granted, remaining: granted })
    }

    async fn keep_alive(
        &self,
        session: SessionId,
        known: Option<Version>,
        limit: Duration,
    ) -> Result<KeepAlive, Failure> {
        let known = known.and_then(|version| i64::try_from(version.0).ok());
        let params: &[Param<'_>] = &[
            (&session.to_string(), Type::TEXT),
            (&known, Type::INT8),
            (&self.config().broadcast, Type::BOOL),
            (&lock_wait(limit), Type::INT4),
            (&self.0.searches.may_own(), Type::BOOL),
        ];
        const RENEW: Either = Either(
            concat!(
                "select *, $5 and ",
                locks::a_mark_waits!(),
                " from simba_keep_alive($1::text::uuid, $2, $3, $4)"
            ),
            concat!(
                "select *, $5 and ",
                locks::a_mark_waits!(),
                " from simba_queue_keep_alive($1::text::uuid, $2, $4)"
            ),
        );
        let renew = |pool, limit| async move { self.query_either(&pool, limit, RENEW, params).await };
        let holders = |limit| locks::holders(&self.0.connector, limit);
        let rows = explained(limit, self.0.sessions.hedged(limit, renew), holders).await?;
        if rows.first().is_some_and(|row| row.try_get(4).unwrap_or(false)) {
            tokio::spawn(locks::unblock_rows(self.0.admin.clone(), self.0.searches.log.clone(), limit));
        }
        self.0.keyed.sweep_later(limit);
        self.parsed(replies::keep_alive(&rows, &self.0.names))
    }

    async fn acquire(
        &self,
        session: SessionId,
        names: &[LeaseName],
        limit: Duration,
    ) -> Result<Acquired, Failure> {
        self.acquire_or_queue(session, names, names, limit).await
    }

    fn keeps_queues(&self) -> bool {
        self.0.connector.keeps_queues()
    }

    async fn acquire_or_queue(
        &self,
        session: SessionId,
        names: &[LeaseName],
        once: &[LeaseName],
        limit: Duration,
    ) -> Result<Acquired, Failure> {
        let waits: bool = once.len() < names.len();
        let listener = self.0.channel.get().copied().filter(|_| waits);
        // A session that joins no queue need not say which names it tries once.
        let once_keys = if listener.is_some() { self.keys(once.iter()) } else { Vec::new() };
        let queueing = QueueRequest { listener, once: once_keys };
        let queueing = &queueing;
        let call = move |limit| {
            self.0.keyed.acquire(names, limit, move |names, limit| async move {
                parts::acquire(&names, limit, |part, limit| self.acquire_part(session, part, queueing, limit))
                    .await
            })
        };
        let acquired = self.0.searches.acquire(&self.0.leases, (&self.0.names, names), limit, call).await?;
        self.0.awaited.judged(names, &acquired, |name| listener.is_some() && !once.contains(name));
        if waits && has_refusal(&acquired) {
            // A candidate retries within a renew interval, which is also the limit of its calls. Many candidates must not all log in for that.
            self.0.leases.with_idle(limit, |_| ());
        }
        Ok(acquired)
    }

    async fn leave_queues(
        &self,
        session: SessionId,
        names: &[LeaseName],
        limit: Duration,
    ) -> Result<(), Failure> {
        self.0.awaited.left(names);
        let params: &[Param<'_>] = &[
            (&session.to_string(), Type::TEXT),
            (&self.keys(names.iter()), Type::TEXT_ARRAY),
            (&lock_wait(limit), Type::INT4),
        ];
        let call = |client: Arc<MarkedClient>| async move {
            if client.has_queues {
                client.query_typed("select simba_leave_queues($1::text::uuid, $2, $3)", params).await?;
            }
            Ok(())
        };
        connection::call(&self.0.leases, false, limit, call).await
    }

    async fn release(
        &self,
        session: SessionId,
        grants: &[Grant],
        limit: Duration,
    ) -> Result<Released, Failure> {
        self.0.searches.forget(grants);
        let at = self.config().shown();
        let call =
            |limit| parts::release(&at, grants, limit, |part, limit| self.release_part(session, part, limit));
        self.0.searches.release(&self.0.leases, (&self.0.names, grants), limit, call).await
    }

    async fn close(&self, session: SessionId, limit: Duration) -> Result<(), Failure> {
        let call = |limit| self.end(&self.0.sessions, session, limit);
        let deadline = Deadline::after(limit);
        again_if_cut(limit, call).await?;
        self.0.keyed.sweep(&self.0.sessions, deadline).await;
        Ok(())
    }

    async fn inspect(&self, query: &InspectQuery, limit: Duration) -> Result<Inspection, Failure> {
        let names = &self.0.names;
        let space = i32::try_from(names.prefix().len()).unwrap_or(i32::MAX);
        let params: &[Param<'_>] = &[
            (&space, Type::INT4),
            (&names.first_after(query), Type::TEXT),
            (&names.end(query), Type::TEXT),
            (&(i64::from(query.limit.max(1)) + 1), Type::INT8),
        ];
        let rows = self.query(self.spare(), limit, admin::INSPECT, params).await?;
        self.parsed(admin::inspection(&rows, query, &self.0.names))
    }

    async fn force_release(
        &self,
        name: &LeaseName,
        token: FencingToken,
        limit: Duration,
    ) -> Result<Forced, Failure> {
        let params: &[Param<'_>] = &[
            (&self.0.names.key(name), Type::TEXT),
            (&token.as_i64(), Type::INT8),
            (&self.config().broadcast, Type::BOOL),
            (&lock_wait(limit), Type::INT4),
        ];
        const FREE: Either = Either(
            "select * from simba_force_release($1, $2, $3, $4)",
            "select * from simba_queue_force_release($1, $2, $4)",
        );
        let call = |limit| self.query_either(&self.0.admin, limit, FREE, params);
        let deadline = Deadline::after(limit);
        let rows = blockers::force_release(&self.0.admin, self.0.names.key(name), limit, call).await?;
        if name.is_keyed() {
            self.0.keyed.sweep(&self.0.admin, deadline).await;
        }
        self.parsed(admin::forced(&rows))
    }

    async fn blockers(&self, lease: Option<&LeaseName>, limit: Duration) -> Result<Vec<Finding>, Failure> {
        blockers::report(self.spare(), lease.map(|lease| self.0.names.key(lease)), limit).await
    }

    async fn evict(&self, session: SessionId, limit: Duration) -> Result<bool, Failure> {
        let deadline = Deadline::after(limit);
        let lived = self.end(&self.0.admin, session, limit).await?;
        self.0.keyed.sweep(&self.0.admin, deadline).await;
        Ok(lived)
    }

    fn raises_tokens(&self) -> bool {
        true
    }

    async fn raise_token(
        &self,
        name: &LeaseName,
        above: FencingToken,
        limit: Duration,
    ) -> Result<FencingToken, Failure> {
        let params: &[Param<'_>] = &[
            (&self.0.names.key(name), Type::TEXT),
            (&next_token(above)?.as_i64(), Type::INT8),
            (&above.as_i64(), Type::INT8),
            (&lock_wait(limit), Type::INT4),
        ];
        let rows = self.query(self.spare(), limit, admin::RAISE, params).await?;
        self.parsed(replies::present_token(&rows))
    }

    async fn claim(
        &self,
        session: SessionId,
        grant: &Grant,
        planned: PlannedInstant,
        repeat: Repeat,
        limit: Duration,
    ) -> Result<Claimed, Failure> {
        let params: &[Param<'_>] = &[
            (&session.to_string(), Type::TEXT),
            (&self.0.names.key(&grant.name), Type::TEXT),
            (&grant.token.as_i64(), Type::INT8),
            (&planned.as_i64(), Type::INT8),
            (&(repeat == Repeat::Unfinished), Type::BOOL),
            (&self.config().broadcast, Type::BOOL),
            (&lock_wait(limit), Type::INT4),
        ];
        let sql = "select * from simba_claim($1::text::uuid, $2, $3, $4, $5, $6, $7)";
        let rows = self.query(&self.0.leases, limit, sql, params).await?;
        self.parsed(replies::claimed(&rows))
    }

    async fn finish(&self, grant: &Grant, planned: PlannedInstant, limit: Duration) -> Result<bool, Failure> {
        let params: &[Param<'_>] = &[
            (&self.0.names.key(&grant.name), Type::TEXT),
            (&grant.token.as_i64(), Type::INT8),
            (&planned.as_i64(), Type::INT8),
            (&lock_wait(limit), Type::INT4),
        ];
        let sql = "select simba_finish($1, $2, $3, $4)";
        let call = |limit| self.query(&self.0.leases, limit, sql, params);
        let rows = again_if_cut(limit, call).await?;
        self.parsed(replies::truth(&rows))
    }

    async fn last_claim(&self, name: &LeaseName, limit: Duration) -> Result<Option<Claim>, Failure> {
        let params: &[Param<'_>] = &[(&self.0.names.key(name), Type::TEXT)];
        let sql = "select planned_ms, token, finished from simba_fire where name = $1";
        let call = |limit| self.query(&self.0.leases, limit, sql, params);
        let rows = again_if_cut(limit, call).await?;
        self.parsed(rows.first().map(replies::claim).transpose())
    }

    async fn read_records(
        &self,
        query: &RecordQuery,
        limit: Duration,
    ) -> Result<IfRecords<RecordPage>, Failure> {
        let (names, wanted) = (&self.0.names, &query.names);
        let params: &[Param<'_>] = &[
            (&query.kind.as_str(), Type::TEXT),
            (&names.first_after(wanted), Type::TEXT),
            (&names.end(wanted), Type::TEXT),
            (&i32::try_from(names.prefix().len()).unwrap_or(i32::MAX), Type::INT4),
            (&i64::from(wanted.limit.max(1)), Type::INT8),
        ];
        let read = |limit| async move {
            let rows =
                again_if_cut(limit, |limit| self.query(self.spare(), limit, records::READ, params)).await?;
            self.parsed(records::page(&rows, names))
        };
        self.0.records.with_records(self.spare(), false, limit, read).await
    }

    async fn write_record(
        &self,
        write: &RecordWrite,
        limit: Duration,
    ) -> Result<IfRecords<Option<RecordVersion>>, Failure> {
        let params: &[Param<'_>] = &[
            (&write.kind.as_str(), Type::TEXT),
            (&self.0.names.key(&write.name), Type::TEXT),
            (&write.replaces.0.cast_signed(), Type::INT8),
            (&lock_wait(limit), Type::INT4),
            (&write.packed().into_bytes(), Type::BYTEA),
        ];
        // Not on the connection of the claims, which a write that waits would delay.
        let call = |limit| async move {
            let rows = self.query(&self.0.admin, limit, records::WRITE, params).await?;
            Ok(rows.first().map(|_| RecordVersion(write.replaces.0 + 1)))
        };
        self.0.records.with_records(&self.0.admin, self.config().create, limit, call).await
    }

    async fn claim_unless(
        &self,
        session: SessionId,
        claim: &GuardedClaim,
        limit: Duration,
    ) -> Result<IfRecords<Option<Claimed>>, Failure> {
        let params: &[Param<'_>] = &[
            (&session.to_string(), Type::TEXT),
            (&self.0.names.key(&claim.grant.name), Type::TEXT),
            (&claim.grant.token.as_i64(), Type::INT8),
            (&claim.planned.as_i64(), Type::INT8),
            (&(claim.repeat == Repeat::Unfinished), Type::BOOL),
            (&self.config().broadcast, Type::BOOL),
            (&lock_wait(limit), Type::INT4),
            (&claim.kind.as_str(), Type::TEXT),
            (&claim.version.0.cast_signed(), Type::INT8),
        ];
        let call = |limit| async move {
            self.parsed(records::claimed(
                &self.query(&self.0.leases, limit, records::CLAIM_UNLESS, params).await?,
            ))
        };
        self.0.records.with_records(&self.0.leases, false, limit, call).await
    }

    async fn examine(&self, limit: Duration) -> Examination {
        doctor::examine(&self.0.admin, limit).await
    }

    fn schema(&self) -> Option<Schema> {
        Some(schema::schema())
    }

    async fn check_schema(&self, limit: Duration) -> Result<SchemaState, Failure> {
        find_schema(&self.0.connector.logins, limit).await
    }

    async fn check_additions(&self, limit: Duration) -> Result<simba_backend::MissingAdditions, Failure> {
        crate::additions::check(&self.0.admin, additions::ALL, Deadline::after(limit)).await
    }

    async fn apply_schema(&self, limit: Duration) -> Result<(), Failure> {
        let deadline = Deadline::after(limit);
        connection::call(&self.0.admin, true, limit, |client| async move {
            apply(&client).await.map(|_version| ())
        })
        .await?;
        crate::additions::apply(&self.0.admin, additions::ALL, deadline).await
    }

    async fn identify(&self, new: Option<StoreId>, limit: Duration) -> Result<Identity, Failure> {
        let pool = if new.is_some() { &self.0.sessions } else { &self.0.admin };
        identity::identify(pool, new, limit).await
    }

    async fn watch(&self, sink: HintSink) -> Failure {
        watch::watch(
            &self.0.sessions,
            || self.spare(),
            (&self.0.channel, &self.0.awaited),
            &self.0.names,
            &sink,
        )
        .await
    }
}
