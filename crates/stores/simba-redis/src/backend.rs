//! The contract, call by call.

use std::{
    fmt,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use redis::{FromRedisValue, InfoDict, ToRedisArgs, Value};
use simba_backend::{
    AcquireReport, Acquired, Backend, ClaimRequest, Claimed, Claims, ConnectionUse, Effect, Examination,
    Failure, FailureKind, FencingToken, Finding, Forced, ForgetQuery, Forgotten, Grant, HintSink, Identity,
    IdentityState, InspectQuery, KeepAlive, LeaseName, LeaseQuery, Listing, Opened, Owner, Owners,
    PlannedInstant, Profile, RecordKind, RecordPage, RecordQuery, RecordVersion, RecordWrite, ReleaseReport,
    Repeat, RestartWait, Schema, SessionId, StoreId, Version,
};
use simba_connect::{
    Deadline, Link, Need, Pool, Stays, after_password, again_if_cut, lease_micros, new_session_id,
    next_token, release_again_if_cut, unreadable,
};

use crate::{
    admin, cache,
    cluster::KnownNodes,
    config::{RedisConfig, Tokens, Topology},
    connection::{self, ConnectionPool, RedisConnector},
    doctor,
    failure::is_redirection,
    forget, identity,
    replies::{self, Parsed},
    script::{Script, Scripts},
    watch::{self, NotifyChannel},
};

/// The most names in one read. The server serves nobody else for about a millisecond.
const READ_BATCH: usize = 500;

/// A third of the wait after a restart, for a caller with the default lease duration.
const MAX_RENEW_INTERVAL: Duration = Duration::from_secs(5);

/// Leases on Redis. Clones share the connections, which belong to the Tokio runtime of the first call.
#[derive(Clone)]
pub struct RedisBackend(Arc<Inner>);

struct Inner {
    config: Arc<RedisConfig>,
    prefix: String,
    scripts: Scripts,
    link: Arc<Link>,
    nodes: Arc<KnownNodes>,
    /// For all calls. The server runs one script at a time, so a second connection would let none pass
    /// another.
    pool: ConnectionPool,
    channel: Arc<NotifyChannel>,
}

impl fmt::Debug for RedisBackend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "RedisBackend({})", self.0.config.display_name())
    }
}

impl RedisBackend {
    /// A store on the servers of `config`. The first call connects to them.
    ///
    /// # Errors
    /// None at present.
    pub fn new(config: RedisConfig) -> Result<Self, Failure> {
        Self::on(config, Arc::new(Link::with_cheap_logins()), Arc::default(), Arc::default())
    }

    /// The same store with other credentials, other certificates or more hosts. Running sessions continue,
    /// and a master that `self` knows as replaced stays replaced.
    ///
    /// # Errors
    /// None at present.
    pub fn renewed(&self, config: RedisConfig) -> Result<Self, Failure> {
        Self::on(config, Arc::clone(&self.0.link), Arc::clone(&self.0.nodes), Arc::clone(&self.0.channel))
    }

    fn on(
        config: RedisConfig,
        link: Arc<Link>,
        nodes: Arc<KnownNodes>,
        channel: Arc<NotifyChannel>,
    ) -> Result<Self, Failure> {
        let config = Arc::new(config);
        let connector = Arc::new(RedisConnector {
            config: Arc::clone(&config),
            link: Arc::clone(&link),
            nodes: Arc::clone(&nodes),
            announced: tokio::sync::watch::Sender::default(),
        });
        let pool = Pool::new(&connector, Stays::Long);
        let prefix = config.prefix();
        let scripts = Scripts::new();
        Ok(Self(Arc::new(Inner { config, prefix, scripts, link, nodes, pool, channel })))
    }

    /// The configuration.
    pub fn config(&self) -> &RedisConfig {
        &self.0.config
    }

    fn acquired(&self, answer: Value) -> Result<Acquired, Failure> {
        if answer == Value::Int(0) {
            return Err(self.restart_wait());
        }

        let answer = self.parsed(replies::acquired(answer))?;
        Ok(self.doubts_master_if(answer == Acquired::Expired, answer))
    }

    async fn run<T: FromRedisValue + Send>(
        &self,
        script: &Script,
        args: impl ToRedisArgs + Send + Sync,
        limit: Duration,
    ) -> Result<T, Failure> {
        connection::call(&self.0.pool, limit, |connection| script.run(connection, &self.0.prefix, &args))
            .await
    }

    /// For scripts that do nothing the second time.
    async fn repeatable<T: FromRedisValue + Send>(
        &self,
        script: &Script,
        args: impl ToRedisArgs + Send + Sync,
        limit: Duration,
    ) -> Result<T, Failure> {
        again_if_cut(limit, |limit| self.run(script, &args, limit)).await
    }

    /// The failure of each acquire during the wait of `restart.lua`.
    fn restart_wait(&self) -> Failure {
        let text = format!(
            "{} has just been started, promoted or flushed, and grants no lease for one lease duration, because owners that it \
             has forgotten may still be working; for a test server, or one that syncs every write, add \
             restart_wait=off to the URL's parameters",
            self.0.config.display_name()
        );
        Failure::new(FailureKind::Busy, Effect::None, text)
    }

    /// If a session is over, another server than the one that opened it may have answered.
    fn doubts_master_if<T>(&self, over: bool, answer: T) -> T {
        if over && self.0.config.topology != Topology::Alone {
            self.0.link.primary.doubt();
        }
        answer
    }

    fn parsed<T>(&self, parsed: Parsed<T>) -> Result<T, Failure> {
        parsed.map_err(|what| unreadable(self.0.config.display_name(), what))
    }
}

fn texts(names: &[LeaseName]) -> Vec<&str> {
    names.iter().map(LeaseName::as_str).collect()
}

impl Backend for RedisBackend {
    fn profile(&self) -> Profile {
        let mut profile = Profile::default().batching_reads(READ_BATCH).reading_owners();
        profile.broadcast = self.0.config.broadcast;
        profile.keeps_queues = self.0.config.broadcast;
        profile.acquires_behind_releases = self.0.config.broadcast;
        profile.consecutive_tokens = self.0.config.tokens == Tokens::Counter;
        profile.sees_foreign_changes = true;
        profile.raises_tokens = true;
        profile.keyed_locks = true;
        profile.pipelines = true;
        // An ACL may forbid subscriptions.
        profile.has_unqueued_waiters = true;
        // `VERIFIED` in keep_alive.lua.
        profile.verifies_leases_above = Some(1_000);
        profile.max_renew_interval = Some(MAX_RENEW_INTERVAL);
        profile.keeps_connections = true;
        profile
    }

    async fn open(&self, lease: Duration, owner: &Owner, limit: Duration) -> Result<Opened, Failure> {
        let micros = lease_micros(lease)?;
        let session = new_session_id()?;
        let Owner { node, host, pid, version } = owner;
        let args = (
            session.to_string(),
            micros,
            node.as_str(),
            host.as_str(),
            pid,
            version,
            self.0.config.restart_wait,
        );
        if let Some(policy) = self.run::<Option<String>>(&self.0.scripts.open, args, limit).await? {
            let Finding { text, advice, .. } = cache::evicts(&policy);
            let text = format!("{}: {text}; {advice}", self.0.config.display_name());
            return Err(Failure::new(FailureKind::Unsuitable, Effect::None, text));
        }

        let granted = Duration::from_micros(micros);
        Ok(Opened { session, granted, remaining: granted })
    }

    async fn keep_alive(
        &self,
        session: SessionId,
        known: Option<Version>,
        limit: Duration,
    ) -> Result<KeepAlive, Failure> {
        let script = &self.0.scripts.keep_alive;
        let args = (session.to_string(), self.0.config.restart_wait, known.map(|version| version.0));

        let was_redirected = AtomicBool::new(false);
        let note = |error: &_| was_redirected.store(is_redirection(error), Ordering::Relaxed);
        let send = |open| async { script.run(open, &self.0.prefix, &args).await.inspect_err(note) };
        let renew = |pool, limit| async move { connection::call(&pool, limit, send).await };

        let deadline = Deadline::after(limit);
        let answer = match self.0.pool.hedged(limit, renew).await {
            // The old master can name the new one now, and may be retired before the next renewal.
            Err(failure) if failure.kind == FailureKind::Busy && was_redirected.load(Ordering::Relaxed) => {
                self.0.pool.hedged(deadline.left(), renew).await?
            }
            answer => answer?,
        };
        let answer = self.parsed(replies::keep_alive(answer))?;
        Ok(self.doubts_master_if(answer == KeepAlive::Expired, answer))
    }

    async fn redial(&self, _limit: Duration) -> Result<(), Failure> {
        self.0.link.dialer().redial();
        Ok(())
    }

    async fn connection_lost(&self, _limit: Duration) -> Result<(), Failure> {
        self.0.link.lost.notified().await;
        Ok(())
    }

    /// A server has thousands of connections, so only its last ones matter, and the position does not.
    async fn connection_use(
        &self,
        _: SessionId,
        _: &LeaseName,
        limit: Duration,
    ) -> Result<ConnectionUse, Failure> {
        let ask = |mut open| async move { redis::cmd("INFO").arg("clients").query_async(&mut open).await };
        let info: InfoDict = connection::call(&self.0.pool, limit, ask).await?;

        let [used, max] = ["connected_clients", "maxclients"].map(|name| info.get::<u64>(name).unwrap_or(0));
        let percent = (100 * used).checked_div(max).unwrap_or(0);
        Ok(ConnectionUse::new(percent, self.0.config.broadcast.then_some(0)))
    }

    async fn disconnect(&self, _limit: Duration) -> Result<(), Failure> {
        self.0.link.disconnect().await;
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
        let channel = self.0.channel.get().filter(|_| once.len() < names.len());
        // Without a channel the session joins no queue, so the script does not need `once`.
        let once = if channel.is_some() { once } else { &[] };
        let tokens = match self.0.config.tokens {
            Tokens::Counter => "counter",
            Tokens::Clock => "clock",
        };
        let queueing = (channel.map_or("", String::as_str), once.len());
        let args =
            (session.to_string(), tokens, queueing, self.0.config.restart_wait, texts(once), texts(names));
        if claims.is_empty() {
            let answer = self.run(&self.0.scripts.acquire, args, limit).await?;
            return self.acquired(answer).map(AcquireReport::from);
        }

        let (answer, found): (Value, Vec<Option<Vec<String>>>) =
            self.run(&self.0.scripts.acquire_and_read, (args, texts(claims).join(" ")), limit).await?;
        let parse = |claim: Vec<String>| claim.first().map(|_| replies::claim(&claim)).transpose().ok();
        let read = claims.iter().zip(found).filter_map(|(name, claim)| Some((name.clone(), parse(claim?)?)));
        Ok(AcquireReport::with_read(self.acquired(answer)?, read))
    }

    async fn owners_of(&self, names: &[LeaseName], limit: Duration) -> Result<Owners, Failure> {
        let answer: Vec<Vec<String>> =
            self.repeatable(&self.0.scripts.owners_of, texts(names), limit).await?;
        self.parsed(answer.iter().map(|owner| replies::ownership(owner)).collect())
    }

    async fn leave_queues(
        &self,
        session: SessionId,
        names: &[LeaseName],
        limit: Duration,
    ) -> Result<(), Failure> {
        let args = (session.to_string(), texts(names));
        let _done: i64 = self.repeatable(&self.0.scripts.leave_queues, args, limit).await?;
        Ok(())
    }

    async fn release(
        &self,
        session: SessionId,
        grants: &[Grant],
        limit: Duration,
    ) -> Result<ReleaseReport, Failure> {
        // The server has one thread for all clients, so the client builds the texts.
        let names: Vec<&str> = grants.iter().map(|grant| grant.name.as_str()).collect();
        let terms: Vec<String> =
            grants.iter().map(|Grant { name, token }| format!("={name} {token}")).collect();
        let args = &(session.to_string(), names.join(" "), terms);
        let release = |limit| async move {
            let answer = self.run(&self.0.scripts.release, args, limit).await?;
            self.parsed(replies::released(&answer, grants))
        };
        let report = release_again_if_cut(limit, release).await?;
        Ok(self.doubts_master_if(report.released.step.is_none(), report))
    }

    async fn close(&self, session: SessionId, limit: Duration) -> Result<(), Failure> {
        let _lived: bool = self.repeatable(&self.0.scripts.close, session.to_string(), limit).await?;
        Ok(())
    }

    async fn list_leases(&self, query: &LeaseQuery, limit: Duration) -> Result<Listing, Failure> {
        let query = &query.names;
        let after = query.after.as_ref().map_or_default(ToString::to_string);
        let wanted = query.limit.max(1);
        let args = (&query.prefix, &after, u64::from(wanted) + 1);
        let mut answer: Vec<Vec<String>> = self.run(&self.0.scripts.inspect, args, limit).await?;
        if query.prefix.starts_with(LeaseName::KEYED) {
            answer.retain(|lease| lease.first() > Some(&after));
            answer.sort_unstable();
        }
        self.parsed(admin::inspection(&answer, wanted as usize)).map(Listing::from)
    }

    async fn force_release(
        &self,
        name: &LeaseName,
        token: FencingToken,
        limit: Duration,
    ) -> Result<Forced, Failure> {
        let args = (name.as_str(), token.get());
        let answer: Vec<String> = self.run(&self.0.scripts.force_release, args, limit).await?;
        self.parsed(admin::forced(&answer))
    }

    async fn evict(&self, session: SessionId, limit: Duration) -> Result<bool, Failure> {
        self.run(&self.0.scripts.close, session.to_string(), limit).await
    }

    async fn raise_token(
        &self,
        name: &LeaseName,
        above: FencingToken,
        limit: Duration,
    ) -> Result<FencingToken, Failure> {
        let args = (name.as_str(), above.get(), next_token(above)?.get());
        let answer: String = self.run(&self.0.scripts.raise_token, args, limit).await?;
        self.parsed(replies::token(&answer))
    }

    async fn forget_tokens(&self, query: &ForgetQuery, limit: Duration) -> Result<Forgotten, Failure> {
        let ForgetQuery { names, unused_for, only_count } = query;
        forget::check(self.0.config.tokens, *unused_for)?;
        let after = names.after.as_ref().map_or_default(ToString::to_string);
        let micros = u64::try_from(unused_for.as_micros()).unwrap_or(u64::MAX);
        let args = (&names.prefix, after, names.limit.max(1), micros, i32::from(*only_count));
        let answer: Vec<String> = self.run(&self.0.scripts.forget, args, limit).await?;
        self.parsed(forget::page(&answer))?
    }

    async fn claim(
        &self,
        session: SessionId,
        claim: &ClaimRequest,
        limit: Duration,
    ) -> Result<Option<Claimed>, Failure> {
        let ClaimRequest { grant, planned, repeat, pause, .. } = claim;
        let script = if pause.is_some() { &self.0.scripts.claim_unless } else { &self.0.scripts.claim };
        let term = (session.to_string(), grant.name.as_str(), grant.token.get());
        let unless = pause.map(|version| (RecordKind::PAUSE.as_str(), version.0));
        let args = (term, planned.as_millis(), i32::from(*repeat == Repeat::Unfinished), unless);

        let answer: Option<Vec<String>> = self.run(script, args, limit).await?;
        let had_version = !matches!(answer.as_deref(), Some([word]) if word == "V");
        self.parsed(had_version.then(|| replies::claimed(answer)).transpose())
    }

    async fn finish(&self, grant: &Grant, planned: PlannedInstant, limit: Duration) -> Result<bool, Failure> {
        let args = (grant.name.as_str(), grant.token.get(), planned.as_millis());
        self.repeatable(&self.0.scripts.finish, args, limit).await
    }

    async fn read_records(&self, query: &RecordQuery, limit: Duration) -> Result<RecordPage, Failure> {
        let InspectQuery { prefix, after, limit: wanted } = &query.names;
        let args =
            (query.kind.as_str(), prefix, after.as_ref().map_or("", LeaseName::as_str), wanted.max(&1));
        let answer: Vec<Vec<String>> = self.repeatable(&self.0.scripts.read_records, args, limit).await?;
        self.parsed(answer.iter().map(|record| replies::record(record)).collect())
    }

    async fn claims_of(&self, names: &[LeaseName], limit: Duration) -> Result<Claims, Failure> {
        let answer: Vec<Vec<String>> =
            self.repeatable(&self.0.scripts.claims_of, texts(names), limit).await?;
        self.parsed(answer.iter().map(|claim| replies::named_claim(claim)).collect())
    }

    async fn records_of(
        &self,
        kind: RecordKind,
        names: &[LeaseName],
        limit: Duration,
    ) -> Result<RecordPage, Failure> {
        let args = (kind.as_str(), texts(names));

        let answer: Vec<Vec<String>> = self.repeatable(&self.0.scripts.records_of, args, limit).await?;
        self.parsed(answer.iter().map(|record| replies::record(record)).collect())
    }

    async fn write_record(
        &self,
        write: &RecordWrite,
        limit: Duration,
    ) -> Result<Option<RecordVersion>, Failure> {
        let version = write.replaces.0 + 1;
        let value = format!("{version} {}", write.packed());
        let args = (write.kind.as_str(), write.name.as_str(), write.replaces.0, value);
        let is_written: bool = self.run(&self.0.scripts.write_record, args, limit).await?;
        Ok(is_written.then_some(RecordVersion(version)))
    }

    async fn examine(&self, limit: Duration) -> Examination {
        let config = &self.0.config;
        after_password(&config.password_source, limit, |limit| doctor::examine(config, &self.0.pool, limit))
            .await
    }

    /// Redis has no tables. The grants are for servers with users.
    fn schema(&self) -> Option<Schema> {
        // The SHA-256 of the placeholder. Redis refuses to remove a password that is not there, so the
        // command adds it first.
        const UNSET: &str = "0be64ae89ddd24e225434de95d501711339baeee18f009ba9b4369af27d30d60";
        let grants = format!(
            "# A user with exactly the permissions that Simba needs. An existing user keeps its passwords.\n\
             # For a new user, replace the placeholder after the > sign. The hashes keep the placeholder from becoming a password.\n\
             ACL SETUSER simba on #{UNSET} >PASSWORD !{UNSET} resetkeys ~{prefix}* resetchannels &{prefix}* -@all \
             +eval +evalsha +time +hset +hsetnx +hget +hmget +hexists +hkeys +hscan +hlen +hdel +hincrby \
             +zadd +zrangebylex +zrem +unlink +pexpire +publish +subscribe +unsubscribe +ping +role +select \
             +cluster|slots +cluster|keyslot +info +config|get\n",
            prefix = self.0.config.prefix
        );
        Some(Schema { version: 1, sql: "# Redis needs no tables.\n".to_owned(), grants: Some(grants) })
    }

    async fn replace_identity(&self, new: StoreId, limit: Duration) -> Result<(), Failure> {
        let mut write = redis::cmd("HSET");
        write.arg(format!("{}terms", self.0.prefix)).arg("=store").arg(new.to_string());
        connection::call(&self.0.pool, limit, |mut open| async move { write.exec_async(&mut open).await })
            .await
    }

    async fn identify(&self, new: Option<StoreId>, limit: Duration) -> Result<Identity, Failure> {
        let deadline = Deadline::after(limit);
        let args = (new.map_or_default(|id| id.to_string()), self.0.config.restart_wait);
        let (found, is_empty, since_restart, is_volatile): (_, _, Option<i64>, bool) =
            self.run(&self.0.scripts.identify, args, limit).await?;
        let state = IdentityState::of(self.parsed(identity::parse(found))?, new, is_empty);
        let split = identity::compare_hosts(
            &self.0.config,
            &self.0.link,
            Need::Most { own: state.id() },
            deadline.left() / 2,
        )
        .await;

        let mut identity = simba_connect::identity(identity::place(&self.0.config), state, split);
        identity.restart_wait = since_restart.map(|micros| RestartWait::new(micros, self.restart_wait()));
        identity.volatility = is_volatile.then(|| {
            let at = self.0.config.display_name();
            format!("{at} has neither an append-only file nor a replica; set `appendonly yes` in its configuration")
        });
        Ok(identity)
    }

    async fn watch(&self, sink: HintSink) -> Failure {
        watch::watch(&self.0.config, &self.0.link, &self.0.nodes, &self.0.channel, sink).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An old master may serve for a while after its replacement, and would renew a session that the new one
    /// has ended.
    #[test]
    fn a_store_with_another_login_knows_which_master_was_replaced() {
        let config = |url| RedisConfig::from_url(url).expect("a URL");
        let store = RedisBackend::new(config("redis+sentinel://:one@h/main")).expect("a store");
        let renewed = store.renewed(config("redis+sentinel://:two@h/main")).expect("a store");
        assert!(Arc::ptr_eq(&store.0.link, &renewed.0.link));
    }
}
