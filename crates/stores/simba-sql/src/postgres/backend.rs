//! The `Backend` implementation for PostgreSQL.

mod leases;
mod read_behind;

use std::{
    fmt,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use parking_lot::Mutex;
use simba_backend::{
    AcquireReport, Acquired, Backend, ClaimRequest, Claimed, Claims, ConnectionUse, Effect, Examination,
    Failure, FailureKind, FencingToken, Finding, Forced, Grant, HintSink, Identity, KeepAlive, LeaseName,
    LeaseQuery, Listing, Opened, Owner, Owners, PlannedInstant, Profile, RecordKind, RecordPage, RecordQuery,
    RecordVersion, RecordWrite, ReleaseReport, Repeat, Schema, SchemaState, SessionId, StoreId, Version,
};
use simba_connect::{
    Deadline, LastUse, Stays, after_password, again_if_cut, lease_micros, new_session_id, next_token,
    unreadable,
};
use tokio_postgres::{Row, types::Type};

use self::leases::QueueRequest;
use super::{
    admin,
    back_of_queue::Awaited,
    calls::{MarkedClient, StatementPair},
    config::PostgresConfig,
    connection::{self, ConnectionPool, PostgresConnector},
    doctor, identity, install,
    key_counts::KeyCounts,
    locks, owners, privilege_check, privileges, records,
    repair::{self, Survey},
    replies::{self, Param},
    sequence,
    watch::{self, NotifyChannel},
};
use crate::{
    blockers::{self, Searches},
    inventory::requirements::is_refused,
    keyed::KeyedLocks,
    lock_wait::explained,
    names::{READ_BATCH, StoredNames},
    parts,
    server::{Parsed, lacks_privileges},
};

/// Leases on PostgreSQL. Clones share the connections, which belong to the Tokio runtime of the first call.
#[derive(Clone)]
pub struct PostgresBackend(Arc<Inner>);

struct Inner {
    connector: Arc<PostgresConnector>,
    names: StoredNames,
    pool: ConnectionPool,
    /// When the plans of that connection were discarded.
    plans_discarded: Mutex<Option<LastUse>>,
    searches: Searches,
    keyed: Arc<KeyedLocks<PostgresConnector>>,
    key_counts: Arc<KeyCounts>,
    /// The channel on which queues notify this client.
    channel: NotifyChannel,
    awaited: Awaited,
}

impl fmt::Debug for PostgresBackend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PostgresBackend({})", self.config().display_name())
    }
}

impl PostgresBackend {
    /// A store on the servers of `config`. The first call connects to them.
    ///
    /// # Errors
    /// The CA file cannot be used.
    pub fn new(config: PostgresConfig) -> Result<Self, Failure> {
        Self::with_counts(config, Arc::default())
    }

    /// The same store with other credentials. It continues the sessions of this one.
    ///
    /// # Errors
    /// As [`new`](Self::new).
    pub fn renewed(&self, config: PostgresConfig) -> Result<Self, Failure> {
        let renewed = Self::with_counts(config, Arc::clone(&self.0.key_counts))?;
        let is_upgraded = self.0.connector.logins.is_upgraded.load(Ordering::Relaxed);
        renewed.0.connector.logins.is_upgraded.store(is_upgraded, Ordering::Relaxed);
        Ok(renewed)
    }

    fn with_counts(config: PostgresConfig, key_counts: Arc<KeyCounts>) -> Result<Self, Failure> {
        let names = StoredNames(config.namespace.clone());
        let connector = Arc::new(PostgresConnector::new(config)?);
        let pool = ConnectionPool::with_spare(&connector);

        let broadcast = connector.config().broadcast;
        let sweep =
            format!("select simba_keyed_sweep('{}{}', {broadcast})::text", names.prefix(), LeaseName::KEYED);
        let keyed = KeyedLocks::new(&pool, sweep);

        Ok(Self(Arc::new(Inner {
            connector,
            names,
            pool,
            plans_discarded: Mutex::default(),
            searches: Searches::default(),
            keyed,
            key_counts,
            channel: NotifyChannel::default(),
            awaited: Awaited::default(),
        })))
    }

    /// The configuration.
    pub fn config(&self) -> &PostgresConfig {
        self.0.connector.config()
    }

    /// Runs one statement.
    async fn query(&self, limit: Duration, sql: &str, params: &[Param<'_>]) -> Result<Vec<Row>, Failure> {
        let call = |client: Arc<MarkedClient>| async move {
            // The statement may have taken effect even if the setting has failed.
            let (_limited, rows) =
                tokio::join!(client.limit_lock_waits(limit / 4), client.query_typed(sql, params));
            rows
        };

        connection::call(&self.0.pool, false, limit, call).await
    }

    /// Runs one statement, which depends on the parameter `broadcast`.
    async fn query_either(
        &self,
        limit: Duration,
        either: StatementPair,
        params: &[Param<'_>],
    ) -> Result<Vec<Row>, Failure> {
        let call = |client: Arc<MarkedClient>| async move { client.query_either(either, params).await };
        connection::call(&self.0.pool, false, limit, call).await
    }

    /// Returns whether the session was alive.
    async fn end_session(&self, session: SessionId, limit: Duration) -> Result<bool, Failure> {
        let params: &[Param<'_>] = &[
            (&session.to_string(), Type::TEXT),
            (&self.config().broadcast, Type::BOOL),
            (&lock_wait(limit), Type::INT4),
        ];
        const CLOSE: StatementPair = StatementPair(
            "select simba_close($1::text::uuid, $2, $3)",
            "select simba_queue_close($1::text::uuid, $3)",
        );

        let rows = self.query_either(limit, CLOSE, params).await?;
        self.0.key_counts.forget(session);
        self.parsed(replies::truth(&rows))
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
        let queueing = &QueueRequest { listener, once: once_keys };

        let call = move |limit| {
            self.0.keyed.acquire(names, limit, move |names, limit| async move {
                parts::acquire(&names, limit, |part, limit| self.acquire_part(session, part, queueing, limit))
                    .await
            })
        };
        let acquired = self.0.searches.acquire(&self.0.pool, (&self.0.names, names), limit, call).await?;

        self.0.awaited.judged(names, &acquired, |name| listener.is_some() && !once.contains(name));
        Ok(acquired)
    }

    fn parsed<T>(&self, parsed: Parsed<T>) -> Result<T, Failure> {
        parsed.map_err(|what| unreadable(self.config().display_name(), what))
    }

    fn keys<'a>(&self, names: impl Iterator<Item = &'a LeaseName>) -> Vec<String> {
        names.map(|name| self.0.names.key(name)).collect()
    }
}

/// The longest wait for a lock, except for a keep-alive. A blocked call must fail early enough for the
/// keep-alive behind it, and with an error from the server, which unlike a timeout keeps the connection.
fn lock_wait(limit: Duration) -> i32 {
    millis(limit / 4)
}

/// Converts to milliseconds, but never to 0, which would mean no limit.
fn millis(limit: Duration) -> i32 {
    i32::try_from(limit.as_millis()).unwrap_or(i32::MAX).max(1)
}

impl Backend for PostgresBackend {
    fn profile(&self) -> Profile {
        let mut profile = Profile::default().batching_reads(READ_BATCH).reading_owners();
        profile.broadcast = self.config().broadcast;
        profile.keeps_queues = self.config().broadcast;
        profile.pipelines = self.config().broadcast;
        profile.acquires_behind_releases = self.config().broadcast;
        profile.releases_silently = !self.config().broadcast;
        profile.consecutive_tokens = true;
        profile.sees_foreign_changes = true;
        profile.raises_tokens = true;
        profile.keyed_locks = true;
        profile.blocks_releases = true;
        // Other nodes may be behind a pooler, even if this one is not.
        profile.has_unqueued_waiters = true;
        profile.keeps_connections = true;
        profile
    }

    async fn open(&self, lease: Duration, owner: &Owner, limit: Duration) -> Result<Opened, Failure> {
        let micros = lease_micros(lease)?;
        let granted = Duration::from_micros(micros);
        let session = new_session_id()?;

        // A role that lacks a privilege gets no session, or it would fail only at a later renewal or run. A
        // read-only one gets the server's error.
        let reap = if self.config().broadcast { "simba_reap($7), " } else { "" };
        let sql = &format!(
            "select {reap}simba_open($1::text::uuid, $2, $3, $4, $5, $6, $7) \
             where current_setting('transaction_read_only')::bool or not exists ({})",
            privileges::denied(self.config().schema())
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

        let call = |client: Arc<MarkedClient>| async move { client.query_typed(sql, params).await };
        if connection::call(&self.0.pool, true, limit, call).await?.is_empty() {
            let Finding { text, advice, .. } = lacks_privileges("`simba schema check` lists them");
            let text = format!("{}: {text}; {advice}", self.config().display_name());
            return Err(Failure::new(FailureKind::Denied, Effect::None, text));
        }
        self.0.key_counts.open(session);

        Ok(Opened { session, granted, remaining: granted })
    }

    async fn keep_alive(
        &self,
        session: SessionId,
        known: Option<Version>,
        limit: Duration,
    ) -> Result<KeepAlive, Failure> {
        if self.0.key_counts.is_foreign(session) {
            self.0.key_counts.begin(session);
        }

        let known = known.and_then(|version| i64::try_from(version.0).ok());
        let params: &[Param<'_>] = &[
            (&session.to_string(), Type::TEXT),
            (&known, Type::INT8),
            (&self.config().broadcast, Type::BOOL),
            (&millis(limit), Type::INT4),
            (&self.0.searches.may_own(), Type::BOOL),
        ];
        const RENEW: StatementPair = StatementPair(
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
        const RENEW_WITH_COUNT: &str = concat!(
            "select lease_us, version, names, tokens, $5 and ",
            locks::a_mark_waits!(),
            ", key_count from simba_key_keep_alive($1::text::uuid, $2, $3, $3, $4)"
        );
        let has_count = self.0.key_counts.has_begun(session);
        let statements = if has_count { StatementPair(RENEW_WITH_COUNT, RENEW_WITH_COUNT) } else { RENEW };

        let call = |client: Arc<MarkedClient>| async move { client.query_either(statements, params).await };
        let renew = |pool, limit| async move { connection::call(&pool, false, limit, call).await };
        let holders = |limit| locks::holders(&self.0.pool, limit);
        let rows = explained(limit, self.0.pool.hedged(limit, renew), holders).await?;
        self.0.key_counts.update(session, &rows);

        let fenced_write_may_wait = rows.first().is_some_and(|row| row.try_get(4).unwrap_or(false));
        if fenced_write_may_wait {
            tokio::spawn(locks::unblock_rows(self.0.pool.clone(), self.0.searches.log.clone(), limit));
        }
        self.0.keyed.sweep_later(limit);

        self.parsed(replies::keep_alive(&rows, &self.0.names))
    }

    async fn redial(&self, _limit: Duration) -> Result<(), Failure> {
        self.0.connector.logins.link.dialer().redial();
        Ok(())
    }

    async fn connection_use(
        &self,
        session: SessionId,
        awaited: &LeaseName,
        limit: Duration,
    ) -> Result<ConnectionUse, Failure> {
        let params: &[Param<'_>] =
            &[(&session.to_string(), Type::TEXT), (&self.0.names.key(awaited), Type::TEXT)];
        let rows = self.query(limit, admin::CONNECTION_USE, params).await?;
        self.parsed(admin::connection_use(&rows, self.config().broadcast))
    }

    async fn disconnect(&self, _limit: Duration) -> Result<(), Failure> {
        self.0.connector.logins.link.disconnect().await;
        Ok(())
    }

    async fn acquire(
        &self,
        session: SessionId,
        names: &[LeaseName],
        once: &[LeaseName],
        claims: &[LeaseName],
        limit: Duration,
    ) -> Result<AcquireReport, Failure> {
        let acquire = self.acquire_or_queue(session, names, once, limit);
        if claims.is_empty() || !self.config().broadcast {
            return acquire.await.map(AcquireReport::from);
        }

        self.read_behind(acquire, session, names, claims, limit).await
    }

    async fn owners_of(&self, names: &[LeaseName], limit: Duration) -> Result<Owners, Failure> {
        let keys = self.keys(names.iter());
        let params: &[Param<'_>] = &[(&keys, Type::TEXT_ARRAY)];

        let rows = again_if_cut(limit, |limit| self.query(limit, owners::READ, params)).await?;
        self.parsed(owners::parse(&rows, &self.0.names))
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
            if self.config().broadcast {
                client.query_typed("select simba_leave_queues($1::text::uuid, $2, $3)", params).await?;
            }
            Ok(())
        };
        connection::call(&self.0.pool, false, limit, call).await
    }

    async fn release(
        &self,
        session: SessionId,
        grants: &[Grant],
        limit: Duration,
    ) -> Result<ReleaseReport, Failure> {
        self.0.searches.forget(grants);
        let at = &self.config().display_name();
        let call = |grants: Vec<Grant>, limit| async move {
            parts::release(at, &grants, limit, |part, limit| self.release_part(session, part, limit)).await
        };
        self.0.searches.release(&self.0.pool, (&self.0.names, grants), limit, call).await
    }

    async fn close(&self, session: SessionId, limit: Duration) -> Result<(), Failure> {
        let call = |limit| self.end_session(session, limit);
        let deadline = Deadline::after(limit);
        again_if_cut(limit, call).await?;

        self.0.keyed.sweep_if_used(deadline).await;
        Ok(())
    }

    async fn list_leases(&self, query: &LeaseQuery, limit: Duration) -> Result<Listing, Failure> {
        let query = &query.names;
        let names = &self.0.names;
        let prefix_length = i32::try_from(names.prefix().len()).unwrap_or(i32::MAX);
        let params: &[Param<'_>] = &[
            (&prefix_length, Type::INT4),
            (&names.first_after(query), Type::TEXT),
            (&names.end(query), Type::TEXT),
            (&(i64::from(query.limit.max(1)) + 1), Type::INT8),
        ];

        let rows = self.query(limit, admin::INSPECT, params).await?;
        self.parsed(admin::inspection(&rows, query, &self.0.names)).map(Listing::from)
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
        const FREE: StatementPair = StatementPair(
            "select * from simba_force_release($1, $2, $3, $4)",
            "select * from simba_queue_force_release($1, $2, $4)",
        );

        let call = |limit| self.query_either(limit, FREE, params);
        let deadline = Deadline::after(limit);
        let rows = blockers::force_release(&self.0.pool, self.0.names.key(name), limit, call).await?;

        if name.is_keyed() {
            self.0.keyed.sweep(deadline).await;
        }

        self.parsed(admin::forced(&rows))
    }

    async fn blockers(&self, lease: Option<&LeaseName>, limit: Duration) -> Result<Vec<Finding>, Failure> {
        blockers::report(&self.0.pool, lease.map(|lease| self.0.names.key(lease)), limit).await
    }

    async fn evict(&self, session: SessionId, limit: Duration) -> Result<bool, Failure> {
        let deadline = Deadline::after(limit);
        let was_alive = self.end_session(session, limit).await?;

        self.0.keyed.sweep(deadline).await;
        Ok(was_alive)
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

        let call = |client: Arc<MarkedClient>| async move { client.query_with(admin::RAISE, params).await };
        let rows = connection::call(&self.0.pool, false, limit, call).await?;
        self.parsed(replies::current_token(&rows))
    }

    async fn claim(
        &self,
        session: SessionId,
        claim: &ClaimRequest,
        limit: Duration,
    ) -> Result<Option<Claimed>, Failure> {
        let version = claim.pause.unwrap_or_default().0.cast_signed();
        let params: &[Param<'_>] = &[
            (&session.to_string(), Type::TEXT),
            (&self.0.names.key(&claim.grant.name), Type::TEXT),
            (&claim.grant.token.as_i64(), Type::INT8),
            (&claim.planned.as_i64(), Type::INT8),
            (&(claim.repeat == Repeat::Unfinished), Type::BOOL),
            (&self.config().broadcast, Type::BOOL),
            (&lock_wait(limit), Type::INT4),
            (&RecordKind::PAUSE.as_str(), Type::TEXT),
            (&version, Type::INT8),
        ];

        if claim.pause.is_some() {
            return self.parsed(records::claimed(&self.query(limit, records::CLAIM_UNLESS, params).await?));
        }

        let sql = "select * from simba_claim($1::text::uuid, $2, $3, $4, $5, $6, $7)";
        let rows = self.query(limit, sql, &params[..7]).await?;
        self.parsed(replies::claimed(&rows)).map(Some)
    }

    async fn finish(&self, grant: &Grant, planned: PlannedInstant, limit: Duration) -> Result<bool, Failure> {
        let params: &[Param<'_>] = &[
            (&self.0.names.key(&grant.name), Type::TEXT),
            (&grant.token.as_i64(), Type::INT8),
            (&planned.as_i64(), Type::INT8),
            (&lock_wait(limit), Type::INT4),
        ];

        let sql = "select simba_finish($1, $2, $3, $4)";
        let call = |limit| self.query(limit, sql, params);
        let rows = again_if_cut(limit, call).await?;
        self.parsed(replies::truth(&rows))
    }

    async fn read_records(&self, query: &RecordQuery, limit: Duration) -> Result<RecordPage, Failure> {
        let names = &self.0.names;
        let wanted = &query.names;
        let params: &[Param<'_>] = &[
            (&query.kind.as_str(), Type::TEXT),
            (&names.first_after(wanted), Type::TEXT),
            (&names.end(wanted), Type::TEXT),
            (&i32::try_from(names.prefix().len()).unwrap_or(i32::MAX), Type::INT4),
            (&i64::from(wanted.limit.max(1)), Type::INT8),
        ];

        let rows = again_if_cut(limit, |limit| self.query(limit, records::READ, params)).await?;
        self.parsed(records::page(&rows, names))
    }

    async fn claims_of(&self, names: &[LeaseName], limit: Duration) -> Result<Claims, Failure> {
        let keys = self.keys(names.iter());
        let params: &[Param<'_>] = &[(&keys, Type::TEXT_ARRAY)];

        let sql = "select f.* from unnest($1::text[]) wanted, \
            lateral (select planned_ms, token, finished, name from simba_fire where name = wanted offset 0) f";
        let rows = again_if_cut(limit, |limit| self.query(limit, sql, params)).await?;
        self.parsed(replies::named_claims(&rows, &self.0.names))
    }

    async fn records_of(
        &self,
        kind: RecordKind,
        names: &[LeaseName],
        limit: Duration,
    ) -> Result<RecordPage, Failure> {
        let keys = self.keys(names.iter());
        let params: &[Param<'_>] = &[(&kind.as_str(), Type::TEXT), (&keys, Type::TEXT_ARRAY)];

        let rows = again_if_cut(limit, |limit| self.query(limit, records::READ_NAMED, params)).await?;
        self.parsed(records::page(&rows, &self.0.names))
    }

    async fn write_record(
        &self,
        write: &RecordWrite,
        limit: Duration,
    ) -> Result<Option<RecordVersion>, Failure> {
        let params: &[Param<'_>] = &[
            (&write.kind.as_str(), Type::TEXT),
            (&self.0.names.key(&write.name), Type::TEXT),
            (&write.replaces.0.cast_signed(), Type::INT8),
            (&lock_wait(limit), Type::INT4),
            (&write.packed().into_bytes(), Type::BYTEA),
        ];

        let rows = self.query(limit, records::WRITE, params).await?;
        Ok(rows.first().map(|_| RecordVersion(write.replaces.0 + 1)))
    }

    async fn examine(&self, limit: Duration) -> Examination {
        after_password(&self.config().password_source, limit, |limit| doctor::examine(&self.0.pool, limit))
            .await
    }

    fn schema(&self) -> Option<Schema> {
        Some(install::script(self.config()))
    }

    async fn check_schema(&self, limit: Duration) -> Result<SchemaState, Failure> {
        Ok(Survey::of(&self.0.pool, Deadline::after(limit)).await?.state())
    }

    async fn schema_findings(&self, limit: Duration) -> Result<simba_backend::SchemaFindings, Failure> {
        let deadline = Deadline::after(limit);
        let mut findings = repair::check_tables(&self.0.pool, deadline).await?;
        if is_refused(&findings) || Survey::of(&self.0.pool, deadline).await?.state() != SchemaState::Present
        {
            return Ok(findings);
        }

        findings.extend(privilege_check::check(&self.0.pool, deadline).await?);
        findings.extend(sequence::went_back(&self.0.pool, deadline).await);
        Ok(findings)
    }

    async fn missing_objects(&self, limit: Duration) -> Result<simba_backend::MissingObjects, Failure> {
        Ok(Survey::of(&self.0.pool, Deadline::after(limit)).await?.missing())
    }

    async fn apply_schema(&self, limit: Duration) -> Result<(), Failure> {
        // A new connection, because an existing one has cached its check of the tables.
        let own = ConnectionPool::new(&self.0.connector, Stays::Briefly);
        repair::apply(&own, Deadline::after(limit)).await
    }

    async fn replace_identity(&self, new: StoreId, limit: Duration) -> Result<(), Failure> {
        identity::replace(&self.0.pool, new, limit).await
    }

    async fn identify(&self, new: Option<StoreId>, limit: Duration) -> Result<Identity, Failure> {
        identity::identify(&self.0.pool, new, limit).await
    }

    async fn watch(&self, sink: HintSink) -> Failure {
        watch::watch(&self.0.pool, &self.0.channel, &self.0.awaited, &self.0.names, &sink).await
    }
}
