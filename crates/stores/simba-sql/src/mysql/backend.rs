//! The `Backend` implementation for MySQL and MariaDB.

use std::{fmt, sync::Arc, time::Duration};

use simba_backend::{
    AcquireReport, Acquired, Backend, ClaimRequest, Claimed, Claims, ConnectionUse, Examination, Failure,
    FencingToken, Finding, Forced, Grant, HintSink, Identity, KeepAlive, LeaseName, LeaseQuery, Listing,
    Opened, Owner, Owners, PlannedInstant, Profile, RecordKind, RecordPage, RecordQuery, RecordVersion,
    RecordWrite, ReleaseReport, Repeat, Schema, SchemaState, SessionId, StoreId, Turnstile, Version,
};
use simba_connect::{
    Connector, Deadline, Stays, Tls, after_password, again_if_cut, lease_micros, new_session_id, next_token,
    unreadable,
};

use super::{
    access::Access,
    admin,
    config::MysqlConfig,
    connection::{ConnectionPool, LockWait, MysqlConnector, literal, run},
    doctor, identity, locks,
    login::ResultSets,
    no_wait, owners, privilege_check, privileges,
    read_behind::ReadBehind,
    records, repair, replies, schema,
    turnstile::NamedLocks,
    watch::Watches,
};
use crate::{
    blockers::{self, Searches},
    inventory::requirements::{is_refused, unmet},
    keyed::KeyedLocks,
    lock_wait::explained,
    names::{READ_BATCH, StoredNames},
    parts,
    server::Parsed,
};

/// Leases on MySQL or MariaDB. Clones share the connections, which belong to the Tokio runtime of the first
/// call.
#[derive(Clone)]
pub struct MysqlBackend(Arc<Inner>);

struct Inner {
    names: StoredNames,
    pool: ConnectionPool,
    searches: Searches,
    keyed: Arc<KeyedLocks<MysqlConnector>>,
    turnstile: Arc<dyn Turnstile>,
    watches: Watches,
}

impl fmt::Debug for MysqlBackend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "MysqlBackend({})", self.config().display_name())
    }
}

impl MysqlBackend {
    /// A store on the server of `config`. The first call connects to it.
    ///
    /// # Errors
    /// A file for TLS cannot be used, or `verify_ca` has no `ssl-ca`.
    pub fn new(config: MysqlConfig) -> Result<Self, Failure> {
        config.tls.as_ref().map(Tls::load).transpose()?;
        let names = StoredNames(config.namespace.clone());
        let connector = Arc::new(MysqlConnector::new(config));
        let pool = ConnectionPool::with_spare(&connector);
        let turnstile: Arc<dyn Turnstile> = Arc::new(NamedLocks::new(&pool));
        let searches = Searches::default();
        let sweep = format!("call simba_keyed_sweep('{}{}')", names.prefix(), LeaseName::KEYED);
        let keyed = KeyedLocks::new(&pool, sweep);
        Ok(Self(Arc::new(Inner { names, pool, searches, keyed, turnstile, watches: Watches::default() })))
    }

    /// The configuration.
    pub fn config(&self) -> &MysqlConfig {
        &self.0.pool.connector().config
    }

    async fn call(&self, limit: Duration, text: String) -> Result<ResultSets, Failure> {
        run(&self.0.pool, text, Access::Write, limit).await
    }

    /// Runs idempotent statements, which may be retried.
    async fn repeatable(&self, limit: Duration, text: String) -> Result<ResultSets, Failure> {
        again_if_cut(limit, |limit| self.call(limit, text.clone())).await
    }

    /// For calls that read the ledger or the records.
    async fn read(&self, limit: Duration, text: &str) -> Result<ResultSets, Failure> {
        again_if_cut(limit, |limit| no_wait::run(&self.0.pool, text, Access::Read, limit)).await
    }

    /// For calls that write a schedule's row in the ledger.
    async fn write_ledger(
        &self,
        limit: Duration,
        name: &LeaseName,
        call: &str,
    ) -> Result<ResultSets, Failure> {
        let probe = no_wait::probe_ledger(&self.key(name));

        no_wait::run(&self.0.pool, &format!("{probe}; {call}"), Access::Write, limit).await
    }

    fn parsed<T>(&self, parsed: Parsed<T>) -> Result<T, Failure> {
        parsed.map_err(|what| unreadable(self.config().display_name(), what))
    }

    fn key_list<'a>(&self, names: impl IntoIterator<Item = &'a LeaseName>) -> String {
        let keys: Vec<String> = names.into_iter().map(|name| self.key(name)).collect();
        format!("'{}'", keys.join("', '"))
    }

    fn key(&self, name: &LeaseName) -> String {
        self.0.names.key(name)
    }
}

impl Backend for MysqlBackend {
    fn profile(&self) -> Profile {
        let mut profile = Profile::default().batching_reads(READ_BATCH).reading_owners();
        profile.consecutive_tokens = true;
        profile.raises_tokens = true;
        profile.keyed_locks = true;
        profile.polls_awaited = self.config().broadcast;
        profile.blocks_releases = true;
        profile.has_unqueued_waiters = true;
        profile.keeps_connections = true;
        profile
    }

    async fn open(&self, lease: Duration, owner: &Owner, limit: Duration) -> Result<Opened, Failure> {
        let micros = lease_micros(lease)?;
        let granted = Duration::from_micros(micros);
        let session = new_session_id()?;
        // The column holds 255 characters, and a longer version is no reason to fail.
        let client = literal(&owner.version.chars().take(255).collect::<String>());
        let Owner { node, host, pid, .. } = owner;
        let text = format!("call simba_open(x'{session}', {micros}, '{node}', '{host}', {pid}, {client})");
        let _none: ResultSets = run(&self.0.pool, text, Access::Session, limit).await?;
        Ok(Opened { session, granted, remaining: granted })
    }

    async fn keep_alive(
        &self,
        session: SessionId,
        known: Option<Version>,
        limit: Duration,
    ) -> Result<KeepAlive, Failure> {
        // No session has a version that the server cannot store, so it counts as unknown.
        let known = known.filter(|version| i64::try_from(version.0).is_ok());
        let known = known.map_or_else(|| "null".to_owned(), |version| version.0.to_string());

        let has_owned = self.0.searches.may_own();
        let signs = if has_owned { locks::signs() } else { String::new() };
        let text = format!("call simba_keep_alive(x'{session}', {known}){signs}");

        let text = &text;
        let renew = |pool, limit| async move { run(&pool, text.clone(), Access::Write, limit).await };
        let holders = |limit| locks::holders(&self.0.pool, limit);
        let mut results = explained(limit, self.0.pool.hedged(limit, renew), holders).await?;

        if has_owned {
            locks::follow_signs(&self.0.pool, self.0.searches.log.clone(), &mut results, limit);
        }
        self.0.keyed.sweep_later(limit);

        self.parsed(replies::keep_alive(&results, &self.0.names))
    }

    async fn redial(&self, _limit: Duration) -> Result<(), Failure> {
        self.0.pool.connector().link().dialer().redial();
        Ok(())
    }

    async fn connection_use(
        &self,
        _: SessionId,
        _: &LeaseName,
        limit: Duration,
    ) -> Result<ConnectionUse, Failure> {
        doctor::connection_use(&self.0.pool, limit).await
    }

    async fn disconnect(&self, _limit: Duration) -> Result<(), Failure> {
        self.0.pool.connector().link().disconnect().await;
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
        let read = ReadBehind::new(&self.0.names, claims);
        let acquired = self.acquire_parts(session, names, &read, limit).await?;

        self.0.watches.judged(names, once, &acquired, limit);
        Ok(AcquireReport::with_read(acquired, read.into_claims().unwrap_or_default()))
    }

    async fn owners_of(&self, names: &[LeaseName], limit: Duration) -> Result<Owners, Failure> {
        let results = self.read(limit, &owners::read_text(&self.key_list(names))).await?;
        let owners = self.parsed(owners::parse(&results, &self.0.names))?;

        self.0.watches.keep_polling(&owners, limit);
        Ok(owners)
    }

    fn turnstile(&self) -> Option<Arc<dyn Turnstile>> {
        Some(Arc::clone(&self.0.turnstile))
    }

    async fn release(
        &self,
        session: SessionId,
        grants: &[Grant],
        limit: Duration,
    ) -> Result<ReleaseReport, Failure> {
        let at = &self.config().display_name();
        let call = |grants: Vec<Grant>, limit| async move {
            parts::release(at, &grants, limit, |part, limit| self.release_part(session, part, limit)).await
        };
        self.0.searches.release(&self.0.pool, (&self.0.names, grants), limit, call).await
    }

    async fn close(&self, session: SessionId, limit: Duration) -> Result<(), Failure> {
        let text = format!("call simba_close(x'{session}')");
        let deadline = Deadline::after(limit);
        self.repeatable(limit, text).await?;
        self.0.keyed.sweep_if_used(deadline).await;
        Ok(())
    }

    async fn list_leases(&self, query: &LeaseQuery, limit: Duration) -> Result<Listing, Failure> {
        let query = &query.names;
        let text = admin::inspect_text(query, &self.0.names);
        let results = run(&self.0.pool, text, Access::Read, limit).await?;
        self.parsed(admin::inspection(&results, query, &self.0.names)).map(Listing::from)
    }

    async fn force_release(
        &self,
        name: &LeaseName,
        token: FencingToken,
        limit: Duration,
    ) -> Result<Forced, Failure> {
        let text = format!("call simba_force_release('{}', {token})", self.key(name));
        let call = |limit| self.call(limit, text.clone());
        let deadline = Deadline::after(limit);
        let results = blockers::force_release(&self.0.pool, self.key(name), limit, call).await?;
        if name.is_keyed() {
            self.0.keyed.sweep(deadline).await;
        }
        self.parsed(admin::forced(&results))
    }

    async fn blockers(&self, lease: Option<&LeaseName>, limit: Duration) -> Result<Vec<Finding>, Failure> {
        blockers::report(&self.0.pool, lease.map(|lease| self.0.names.key(lease)), limit).await
    }

    async fn evict(&self, session: SessionId, limit: Duration) -> Result<bool, Failure> {
        let deadline = Deadline::after(limit);
        let results = self.call(limit, format!("call simba_close(x'{session}')")).await?;
        self.0.keyed.sweep(deadline).await;
        self.parsed(replies::truth(&results))
    }

    async fn raise_token(
        &self,
        name: &LeaseName,
        above: FencingToken,
        limit: Duration,
    ) -> Result<FencingToken, Failure> {
        let text = admin::raise_text(&self.key(name), above, next_token(above)?);
        let results = self.call(limit, text).await?;
        self.parsed(replies::current_token(&results))
    }

    async fn claim(
        &self,
        session: SessionId,
        claim: &ClaimRequest,
        limit: Duration,
    ) -> Result<Option<Claimed>, Failure> {
        let key = self.key(&claim.grant.name);
        let token = claim.grant.token;
        let planned = claim.planned.as_millis();
        let again = claim.repeat == Repeat::Unfinished;

        let text = match claim.pause {
            Some(RecordVersion(version)) => {
                let kind = RecordKind::PAUSE;
                format!(
                    "call simba_if_record('{kind}', '{key}', {version}, null, x'{session}', {token}, {planned}, {again})"
                )
            }
            None => format!("call simba_claim(x'{session}', '{key}', {token}, {planned}, {again})"),
        };
        let results = self.write_ledger(limit, &claim.grant.name, &text).await?;

        let had_version = self.parsed(records::had_version(&results))?;
        self.parsed(had_version.then(|| replies::claimed(&results)).transpose())
    }

    async fn finish(&self, grant: &Grant, planned: PlannedInstant, limit: Duration) -> Result<bool, Failure> {
        let key = self.key(&grant.name);
        let planned = planned.as_millis();

        let text = format!("call simba_finish('{key}', {}, {planned})", grant.token);
        let results = again_if_cut(limit, |limit| self.write_ledger(limit, &grant.name, &text)).await?;
        self.parsed(replies::truth(&results))
    }

    async fn read_records(&self, query: &RecordQuery, limit: Duration) -> Result<RecordPage, Failure> {
        let Some(text) = records::read_text(query, &self.0.names) else { return Ok(RecordPage::new()) };
        let results = self.read(limit, &text).await?;
        self.parsed(records::page(&results, &self.0.names))
    }

    async fn claims_of(&self, names: &[LeaseName], limit: Duration) -> Result<Claims, Failure> {
        let keys = self.key_list(names);
        let text = format!("select planned_ms, token, finished, name from simba_fire where name in ({keys})");
        self.parsed(replies::named_claims(&self.read(limit, &text).await?, &self.0.names))
    }

    async fn records_of(
        &self,
        kind: RecordKind,
        names: &[LeaseName],
        limit: Duration,
    ) -> Result<RecordPage, Failure> {
        let keys = self.key_list(names);
        let text = &format!(
            "select name, version, content from simba_record where kind = '{kind}' and name in ({keys})"
        );

        self.parsed(records::page(&self.read(limit, text).await?, &self.0.names))
    }

    async fn write_record(
        &self,
        write: &RecordWrite,
        limit: Duration,
    ) -> Result<Option<RecordVersion>, Failure> {
        let probe = no_wait::probe_record(write.kind.as_str(), &self.key(&write.name));
        let text = format!("{probe}; {}", records::write_text(write, &self.0.names));

        let results = no_wait::run(&self.0.pool, &text, Access::Write, limit).await?;
        Ok(self.parsed(records::had_version(&results))?.then_some(RecordVersion(write.replaces.0 + 1)))
    }

    async fn examine(&self, limit: Duration) -> Examination {
        let source = &self.0.pool.connector().config.password_source;
        after_password(source, limit, |limit| doctor::examine(&self.0.pool, limit)).await
    }

    fn schema(&self) -> Option<Schema> {
        Some(Schema {
            version: schema::VERSION,
            sql: schema::sql().to_owned(),
            grants: Some(privileges::grants()),
        })
    }

    async fn check_schema(&self, limit: Duration) -> Result<SchemaState, Failure> {
        if !self.missing_objects(limit).await?.is_empty() {
            return Ok(SchemaState::Missing);
        }

        identity::find_schema(&self.0.pool, limit).await
    }

    async fn schema_findings(&self, limit: Duration) -> Result<simba_backend::SchemaFindings, Failure> {
        let deadline = Deadline::after(limit);
        let mut findings = repair::check_tables(&self.0.pool, deadline).await?;
        if is_refused(&findings) || self.check_schema(deadline.left()).await? != SchemaState::Present {
            return Ok(findings);
        }

        findings.extend(privilege_check::check(&self.0.pool, deadline).await?);
        Ok(findings)
    }

    async fn missing_objects(&self, limit: Duration) -> Result<simba_backend::MissingObjects, Failure> {
        let deadline = Deadline::after(limit);
        let found = repair::inventory(&self.0.pool, deadline).await?;

        let mut missing = repair::missing(&found);
        if found.has_part_of(schema::sql(), schema::VERSION) {
            missing.extend(unmet(&repair::flaws(&self.0.pool, deadline).await?));
        }
        Ok(missing)
    }

    async fn apply_schema(&self, limit: Duration) -> Result<(), Failure> {
        let own = ConnectionPool::new(self.0.pool.connector(), Stays::Briefly);
        repair::apply(&own, Deadline::after(limit)).await
    }

    async fn replace_identity(&self, new: StoreId, limit: Duration) -> Result<(), Failure> {
        identity::replace(&self.0.pool, new, limit).await
    }

    async fn identify(&self, new: Option<StoreId>, limit: Duration) -> Result<Identity, Failure> {
        identity::identify(&self.0.pool, new, limit).await
    }

    async fn watch(&self, sink: HintSink) -> Failure {
        let Err(failure) = self.0.watches.watch(&self.0.pool, &self.0.names, &sink).await;
        failure
    }
}

impl MysqlBackend {
    async fn acquire_parts(
        &self,
        session: SessionId,
        names: &[LeaseName],
        read: &ReadBehind<'_>,
        limit: Duration,
    ) -> Result<Acquired, Failure> {
        let call = move |limit| {
            self.0.keyed.acquire(names, limit, move |names, limit| async move {
                parts::acquire(&names, limit, |part, limit| self.acquire_part(session, part, read, limit))
                    .await
            })
        };
        self.0.searches.acquire(&self.0.pool, (&self.0.names, names), limit, call).await
    }

    async fn acquire_part(
        &self,
        session: SessionId,
        names: &[LeaseName],
        read: &ReadBehind<'_>,
        limit: Duration,
    ) -> Result<Acquired, Failure> {
        let has_keys = names.first().is_some_and(LeaseName::is_keyed);
        let text = if let ([name], false) = (names, has_keys) {
            format!("call simba_acquire_one(x'{session}', '{}')", self.key(name))
        } else {
            let list: Vec<_> = names.iter().map(|name| format!("\"{}\"", self.key(name))).collect();
            let procedure = if has_keys { "simba_keyed_acquire" } else { "simba_acquire" };
            format!("call {procedure}(x'{session}', '[{}]')", list.join(","))
        };

        // Nodes that ask for the same leases agree on the first of them.
        let first = names.iter().min().map_or_default(|name| self.key(name));
        let wait = LockWait::Throttled(&first);
        let results = read.after(&self.0.pool, &text, wait, limit).await?;
        self.parsed(replies::acquired(&results, names.len()))
    }

    async fn release_part(
        &self,
        session: SessionId,
        grants: &[Grant],
        limit: Duration,
    ) -> Result<parts::ReleasedPart, Failure> {
        let has_keys = grants.iter().any(|grant| grant.name.is_keyed());
        let text = if let ([grant], false) = (grants, has_keys) {
            let key = self.key(&grant.name);
            format!("call simba_release_one(x'{session}', '{key}', {})", grant.token)
        } else {
            let pair = |grant: &Grant| format!("[\"{}\",{}]", self.key(&grant.name), grant.token);
            let list: Vec<_> = grants.iter().map(pair).collect();
            let procedure = if has_keys { "simba_keyed_release" } else { "simba_release" };
            format!("call {procedure}(x'{session}', '[{}]')", list.join(","))
        };

        let mut owned = Vec::new();
        let results = if grants.len() > 1 {
            // The procedure only counts, and afterwards a lost lease looks like a released one.
            let keys = self.key_list(grants.iter().map(|grant| &grant.name));
            let select = format!(
                "select name, token from simba_lease where name in ({keys}) and session = x'{session}'"
            );
            let mut results = self.call(limit, format!("{select}; {text}")).await?.into_iter();
            owned = results.next().unwrap_or_default();
            results.collect()
        } else {
            self.call(limit, text).await?
        };

        let counts = self.parsed(replies::released(&results))?;
        self.parsed(parts::ReleasedPart::new(grants, counts, || {
            replies::unowned(grants, &owned, &self.0.names)
        }))
    }
}
