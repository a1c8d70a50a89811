//! The `Backend` implementation for SQLite.

use std::{fmt, sync::Arc, time::Duration};

use rusqlite::{Connection, Transaction};
use simba_backend::{
    AcquireReport, Acquired, Backend, ClaimRequest, Claimed, Claims, Exactly, Examination, Failure,
    FencingToken, Forced, Grant, HintSink, Identity, KeepAlive, LeaseName, LeaseQuery, Listing, Opened,
    Outcome, Owner, PlannedInstant, Profile, RecordKind, RecordPage, RecordQuery, RecordVersion, RecordWrite,
    ReleaseReport, Schema, SchemaState, SessionId, StoreId, Version,
};
use simba_connect::{new_session_id, next_token};

use super::{
    clock::{Limit, StoreClock},
    config::SqliteConfig,
    connection::{
        Create,
        Durability::{self, Relaxed, Synced},
        LazyConnection,
    },
    doctor,
    failure::unsuitable,
    file::check_file,
    identity,
    log::{refuse_inherited, refuse_shared},
    queues::{newest, send_notifications},
    schema,
    statements::{Applied, Statements},
    wakeup::{Listening, WakeupSockets},
    watch,
    worker::Worker,
};
use crate::names::{READ_BATCH, StoredNames};

/// Leases in an `SQLite` file. Clones share the connections.
#[derive(Clone)]
pub struct SqliteBackend(Arc<Inner>);

struct Inner {
    config: Arc<SqliteConfig>,
    statements: Arc<Statements>,
    /// For opening, renewing and closing sessions, which never wait for a batch of acquires.
    sessions: Worker,
    /// For everything else.
    leases: Worker,
    wakeups: Arc<WakeupSockets>,
}

impl fmt::Debug for SqliteBackend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SqliteBackend({})", self.0.config.path().display())
    }
}

impl SqliteBackend {
    /// A store in the file of `config`. The first call opens it.
    ///
    /// # Errors
    /// The path cannot be a store: it is a directory, its directory is missing, the file is not a database,
    /// it is on a network file system, this user lacks permissions, this process was forked from one that has
    /// the file open, or [`SqliteConfig::sharing`] rules it out.
    pub fn new(config: SqliteConfig) -> Result<Self, Failure> {
        refuse_inherited(&config)?;
        check_file(&config, config.create)?;
        refuse_shared(&config)?;
        let clock = match &config.clock {
            Some(clock) => clock.clone(),
            None => StoreClock::boot_time()?,
        };
        let statements = Arc::new(Statements { names: StoredNames(config.namespace.clone()), clock });
        let config = Arc::new(config.anchored());
        let sessions = Worker::new("simba-sqlite-session", Arc::clone(&config));
        let leases = Worker::new("simba-sqlite-lease", Arc::clone(&config));
        let wakeups: Arc<WakeupSockets> = WakeupSockets::new(StoredNames(config.namespace.clone()));
        Ok(Self(Arc::new(Inner { config, statements, sessions, leases, wakeups })))
    }

    /// The configuration.
    pub fn config(&self) -> &SqliteConfig {
        &self.0.config
    }

    /// Runs one transaction on the worker for leases, in a file that exists.
    async fn write<T: Send + 'static>(
        &self,
        durability: Durability,
        limit: Duration,
        act: impl FnOnce(&Statements, &Transaction<'_>) -> rusqlite::Result<Applied<T>> + Send + 'static,
    ) -> Result<T, Failure> {
        self.write_on(&self.0.leases, (Create::No, durability), limit, act).await
    }

    /// Runs one transaction, and wakes waiting processes if it has freed a lease.
    async fn write_on<T: Send + 'static>(
        &self,
        worker: &Worker,
        how: (Create, Durability),
        limit: Duration,
        act: impl FnOnce(&Statements, &Transaction<'_>) -> rusqlite::Result<Applied<T>> + Send + 'static,
    ) -> Result<T, Failure> {
        let config = Arc::clone(&self.0.config);
        let statements = Arc::clone(&self.0.statements);

        worker
            .call(limit, move |db, limit| {
                let (value, has_announcement) = db.write(how.0, how.1, limit, |tx| {
                    let before: i64 = newest(tx)?;
                    let Applied { value, freed } = act(&statements, tx)?;
                    if freed {
                        statements.notify_next_waiters(tx, before)?;
                        send_notifications(tx, before)?;
                    }
                    Ok((value, freed && newest(tx)? != before))
                })?;

                if has_announcement {
                    watch::touch(&config.leads_to());
                }
                Ok(value)
            })
            .await
    }

    async fn read<T: Send + 'static>(
        &self,
        limit: Duration,
        act: impl FnOnce(&Statements, &Connection) -> rusqlite::Result<T> + Send + 'static,
    ) -> Result<T, Failure> {
        let statements = Arc::clone(&self.0.statements);
        let read = move |db: &mut LazyConnection, limit| db.read(limit, |conn| act(&statements, conn));
        self.0.leases.call(limit, read).await
    }
}

impl Backend for SqliteBackend {
    fn profile(&self) -> Profile {
        let mut profile = Profile::default().batching_reads(READ_BATCH);
        profile.broadcast = true;
        profile.consecutive_tokens = true;
        profile.sees_foreign_changes = true;
        profile.keeps_queues = true;
        profile.raises_tokens = true;
        profile.keyed_locks = true;
        profile
    }

    async fn open(&self, lease: Duration, owner: &Owner, limit: Duration) -> Result<Opened, Failure> {
        if i64::try_from(lease.as_nanos()).is_err() {
            return Err(unsuitable(format!(
                "cannot use a lease duration of {}; use at most 365 days",
                Exactly(lease)
            )));
        }
        let session = new_session_id()?;
        let owner = owner.clone();
        let how = (Create::Yes, Relaxed);
        self.write_on(&self.0.sessions, how, limit, move |statements, tx| {
            statements.open(tx, session, lease, &owner)
        })
        .await?;
        Ok(Opened { session, granted: lease, remaining: lease })
    }

    async fn keep_alive(
        &self,
        session: SessionId,
        known: Option<Version>,
        limit: Duration,
    ) -> Result<KeepAlive, Failure> {
        let how = (Create::No, Relaxed);
        let renew =
            move |statements: &Statements, tx: &Transaction<'_>| statements.keep_alive(tx, session, known);
        let renewed: KeepAlive = self.write_on(&self.0.sessions, how, limit, renew).await?;
        if matches!(renewed, KeepAlive::Expired) {
            self.0.wakeups.remove(session);
        }
        Ok(renewed)
    }

    async fn acquire(
        &self,
        session: SessionId,
        names: &[LeaseName],
        once: &[LeaseName],
        _claims: &[LeaseName],
        limit: Duration,
    ) -> Result<AcquireReport, Failure> {
        let until = Limit::after(limit);
        let wanted = names.to_vec();
        let acquired =
            self.write(Synced, limit, move |statements, tx| statements.acquire(tx, session, &wanted)).await?;

        if let Acquired::Judged { outcomes, .. } = &acquired {
            let refused =
                names.iter().zip(outcomes).filter(|(_, outcome)| matches!(outcome, Outcome::Held(_)));
            let waits: Vec<_> =
                refused.map(|(name, _)| name).filter(|name| !once.contains(name)).cloned().collect();
            if !waits.is_empty() {
                self.0.wakeups.install(session);
                // Joins the queues in a separate transaction, which does not wait for the disk. If that
                // fails, the client still finds the lease by polling.
                let join = move |statements: &Statements, tx: &Transaction<'_>| {
                    statements.join_queues(tx, session, &waits)
                };
                drop(self.write(Relaxed, until.left(), join).await);
            }
        } else {
            self.0.wakeups.remove(session);
        }

        Ok(acquired.into())
    }

    async fn leave_queues(
        &self,
        session: SessionId,
        names: &[LeaseName],
        limit: Duration,
    ) -> Result<(), Failure> {
        let names = names.to_vec();
        self.write(Relaxed, limit, move |statements, tx| statements.leave_queues(tx, session, &names)).await
    }

    async fn release(
        &self,
        session: SessionId,
        grants: &[Grant],
        limit: Duration,
    ) -> Result<ReleaseReport, Failure> {
        let grants = grants.to_vec();
        self.write(Relaxed, limit, move |statements, tx| statements.release(tx, session, &grants)).await
    }

    async fn close(&self, session: SessionId, limit: Duration) -> Result<(), Failure> {
        self.0.wakeups.remove(session);
        let how = (Create::No, Relaxed);
        self.write_on(&self.0.sessions, how, limit, move |statements, tx| statements.close(tx, session)).await
    }

    async fn list_leases(&self, query: &LeaseQuery, limit: Duration) -> Result<Listing, Failure> {
        let query = query.names.clone();
        self.read(limit, move |statements, conn| statements.inspect(conn, &query)).await.map(Listing::from)
    }

    async fn force_release(
        &self,
        name: &LeaseName,
        token: FencingToken,
        limit: Duration,
    ) -> Result<Forced, Failure> {
        let name = name.clone();
        self.write(Synced, limit, move |statements, tx| statements.force_release(tx, &name, token)).await
    }

    async fn evict(&self, session: SessionId, limit: Duration) -> Result<bool, Failure> {
        self.write(Relaxed, limit, move |statements, tx| statements.evict(tx, session)).await
    }

    async fn raise_token(
        &self,
        name: &LeaseName,
        above: FencingToken,
        limit: Duration,
    ) -> Result<FencingToken, Failure> {
        let name = name.clone();
        let next = next_token(above)?;
        self.write(Synced, limit, move |statements, tx| statements.raise_token(tx, &name, above, next)).await
    }

    async fn claim(
        &self,
        session: SessionId,
        claim: &ClaimRequest,
        limit: Duration,
    ) -> Result<Option<Claimed>, Failure> {
        let claim = claim.clone();
        self.write(Synced, limit, move |statements, tx| statements.claim_unless_paused(tx, session, &claim))
            .await
    }

    async fn finish(&self, grant: &Grant, planned: PlannedInstant, limit: Duration) -> Result<bool, Failure> {
        let grant = grant.clone();
        self.write(Synced, limit, move |statements, tx| statements.finish(tx, &grant, planned)).await
    }

    async fn read_records(&self, query: &RecordQuery, limit: Duration) -> Result<RecordPage, Failure> {
        let query = query.clone();
        self.read(limit, move |statements, conn| statements.read_records(conn, &query)).await
    }

    async fn claims_of(&self, names: &[LeaseName], limit: Duration) -> Result<Claims, Failure> {
        let names = names.to_vec();
        self.read(limit, move |statements, conn| statements.claims_of(conn, &names)).await
    }

    async fn records_of(
        &self,
        kind: RecordKind,
        names: &[LeaseName],
        limit: Duration,
    ) -> Result<RecordPage, Failure> {
        let names = names.to_vec();
        self.read(limit, move |statements, conn| statements.records_of(conn, kind, &names)).await
    }

    async fn write_record(
        &self,
        write: &RecordWrite,
        limit: Duration,
    ) -> Result<Option<RecordVersion>, Failure> {
        let write = write.clone();
        self.write(Synced, limit, move |statements, tx| statements.write_record(tx, &write)).await
    }

    async fn examine(&self, limit: Duration) -> Examination {
        let inner = Arc::clone(&self.0);
        let examined = self
            .0
            .leases
            .call(limit, move |db, limit| {
                Ok(doctor::examine(&inner.config.followed(), &inner.statements, db, limit))
            })
            .await;
        examined.unwrap_or_else(|failure| Examination::failed(failure.message, "see the message"))
    }

    fn schema(&self) -> Option<Schema> {
        Some(schema::schema())
    }

    async fn check_schema(&self, limit: Duration) -> Result<SchemaState, Failure> {
        if !self.missing_objects(limit).await?.is_empty() {
            return Ok(SchemaState::Missing);
        }

        let config = Arc::clone(&self.0.config);
        self.0.leases.call(limit, move |_, limit| doctor::find_schema(&config.followed(), limit)).await
    }

    async fn schema_findings(&self, limit: Duration) -> Result<simba_backend::SchemaFindings, Failure> {
        let config = Arc::clone(&self.0.config);
        self.0.leases.call(limit, move |_, limit| doctor::check_tables(&config.followed(), limit)).await
    }

    async fn missing_objects(&self, limit: Duration) -> Result<simba_backend::MissingObjects, Failure> {
        let config = Arc::clone(&self.0.config);
        self.0.leases.call(limit, move |_, limit| doctor::missing_objects(&config.followed(), limit)).await
    }

    async fn apply_schema(&self, limit: Duration) -> Result<(), Failure> {
        self.0
            .leases
            .call(limit, |db, limit| db.write(Create::Yes, Synced, limit, |tx| schema::install(tx)))
            .await
    }

    async fn replace_identity(&self, new: StoreId, limit: Duration) -> Result<(), Failure> {
        self.0.sessions.call(limit, move |db, limit| identity::replace(db, new, limit)).await
    }

    async fn identify(&self, new: Option<StoreId>, limit: Duration) -> Result<Identity, Failure> {
        let config = Arc::clone(&self.0.config);
        let identify = move |db: &mut LazyConnection, limit| identity::identify(&config, db, new, limit);
        self.0.sessions.call(limit, identify).await
    }

    async fn watch(&self, sink: HintSink) -> Failure {
        let _listening: Listening<'_> = self.0.wakeups.listen(sink.clone());
        watch::watch(Arc::clone(&self.0.config), Arc::clone(&self.0.statements), sink).await
    }
}
