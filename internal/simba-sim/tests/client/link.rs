//! The memory store behind a network that delays, loses and reorders calls, replies and notifications.

use std::{fmt, future::pending, sync::Arc, time::Duration};

use simba::{Builder, Simba};
use simba_backend::{
    AcquireReport, Acquired, Admission, Backend, BoxFuture, ClaimRequest, Claimed, Claims, Effect,
    Examination, Expiry, Failure, FailureKind, FencingToken, Forced, Grant, Hint, HintSink, KeepAlive,
    LeaseName, LeaseQuery, Listing, Opened, Outcome, Owner, PlannedInstant, Profile, RecordKind, RecordPage,
    RecordQuery, RecordVersion, RecordWrite, ReleaseReport, SessionId, Turnstile, Version,
};
use tokio::{
    sync::{Mutex, mpsc, oneshot},
    time::{sleep, timeout},
};

use crate::site::{
    JobWrite, LEASE, Node, Notification, RENEW, Setup, SimulatedSite, State, Strike, Subscription, Wakes,
    decode_job, ms,
};

/// How long a failed call may have consequences: a session that its node has given up expires, and its
/// waiters make a normal retry.
pub(crate) const RECOVERY: u64 = LEASE + RENEW;

/// How long the server lets a silent client stay in a turnstile.
pub(crate) const QUIET: u64 = 1_000;

/// The round trips before a watch begins.
pub(crate) const LOGIN: u64 = 2;

type Reply<T> = Result<T, Failure>;

/// One node's access to the store.
#[derive(Clone)]
pub(crate) struct Link {
    site: SimulatedSite,
    setup: Setup,
    node: usize,
    connection: Arc<Mutex<()>>,
    /// Keeps the order of an ordered link, in each direction.
    wire: Arc<[Mutex<()>; 2]>,
}

impl SimulatedSite {
    /// Adds a node, and returns its number.
    pub(crate) fn add_node(&self) -> (usize, Builder) {
        let setup = self.state().setup;
        self.add_node_with(setup)
    }

    /// Adds a node that reaches the store in a way of its own, as one behind a pooler does.
    pub(crate) fn add_node_with(&self, setup: Setup) -> (usize, Builder) {
        let mut state = self.state();
        let node = state.nodes.len();
        state.nodes.push(Node { releases_silently: setup.profile.releases_silently, ..Node::default() });
        let link = Link { site: self.clone(), setup, node, connection: Arc::default(), wire: Arc::default() };
        let builder = Simba::builder(link).node(format!("n{node}")).seed(state.rng.next()).drainable(false);
        (node, builder.clock(Arc::new(self.time)).ambient_runtime().without_recorder())
    }
}

impl State {
    fn is_struck(&mut self, node: usize) -> bool {
        let node = &self.nodes[node];
        !node.is_observer && (self.now < node.cut_until || self.rng.chance(self.fault_rate))
    }

    fn refuses(&self, node: usize, what: &str) -> bool {
        self.nodes[node].failing_call.is_some_and(|(call, until)| call == what && self.now < until)
    }

    fn notify(&mut self, node: usize, notification: Notification) {
        if self.nodes[node].watch.is_none() {
            return;
        }
        if !self.is_struck(node) {
            let at = self.now + self.delay();
            self.nodes[node].watch.take_if(|watch| watch.send((at, notification)).is_err());
        } else if self.rng.chance(700) {
            // The normal retry makes up for it.
            self.fault(node, "lost notification", RENEW + 2 * self.setup.round_trip());
        } else {
            self.fault(node, "broken watch", RECOVERY);
            self.nodes[node].watch = None;
        }
    }

    fn execute<T: fmt::Debug>(
        &mut self,
        node: usize,
        what: &'static str,
        act: impl FnOnce(&mut Self) -> T,
    ) -> T {
        let now = self.nanos();
        self.store.tell_time(now);
        if self.setup.has_token_gaps {
            self.store.number_from(FencingToken::new(self.now + 1).unwrap());
        }

        let reply = act(self);
        self.log(format_args!("n{node} {what} -> {reply:?}"));
        self.count(what);
        self.follow_store();
        if self.nodes[node].releases_silently {
            self.store.take_turns();
            self.store.take_freed();
        }

        for turn in self.store.take_turns() {
            self.notified(&turn);
            self.notify(self.node_of(turn.session), Notification::Turn(turn));
        }
        for name in self.store.take_freed() {
            for node in 0..if self.setup.wakes == Wakes::QueuesAlone { 0 } else { self.nodes.len() } {
                self.notify(node, Notification::Hint(Hint::Freed(name.clone())));
            }
        }
        reply
    }
}

fn broken(effect: Effect) -> Failure {
    Failure::new(FailureKind::Unreachable, effect, "the connection is broken")
}

/// Counts a call that its client gives up although it has met no fault.
struct Running<'a>(Option<&'a SimulatedSite>);

impl Drop for Running<'_> {
    fn drop(&mut self) {
        self.0.inspect(|site| site.count("dropped call"));
    }
}

/// Records how long a call that has met a fault keeps its caller waiting.
struct StruckCall<'a> {
    link: &'a Link,
    index: usize,
}

impl Drop for StruckCall<'_> {
    fn drop(&mut self) {
        self.link.site.end_struck_call(self.link.node, self.index);
    }
}

impl Link {
    fn strike(&self, strike: Strike) -> StruckCall<'_> {
        let mut state = self.site.state();
        let now = state.now;
        let calls = &mut state.nodes[self.node].struck_calls;
        calls.push((strike, now..u64::MAX));
        StruckCall { link: self, index: calls.len() - 1 }
    }

    fn note_start(&self, write: &RecordWrite) {
        let now = self.site.time.elapsed();
        if let Some(run) = decode_job(&write.text).run {
            let starts = &mut self.site.state().nodes[self.node].starts_sent;
            starts.entry((write.name.clone(), run.scheduled)).or_insert(now);
        }
    }

    /// A slow read returns what the store had when it began.
    async fn delay_read(&self, what: &str) {
        let (max, until) = self.site.state().nodes[self.node].slow_reads;
        if matches!(what, "read" | "last claim") && self.site.time.elapsed() < until {
            let _struck = self.strike(Strike::Slowed);
            let delay = self.site.state().rng.between(max / 2, max);
            sleep(ms(delay)).await;
        }
    }

    /// A message travels. A dead node neither sends nor receives one.
    async fn travel(&self) {
        let delay = self.site.state().delay();
        self.wait_until_awake().await;
        sleep(ms(delay)).await;
    }

    /// Timers of the same instant fire in any order, so the messages of an ordered link queue up.
    async fn travel_on(&self, wire: &Mutex<()>) {
        if self.setup.is_ordered {
            drop(tokio::join!(wire.lock(), self.travel()));
        } else {
            self.travel().await;
        }
    }

    /// A frozen node wakes up again, and a dead one never does.
    async fn wait_until_awake(&self) {
        loop {
            let frozen_until = self.site.state().nodes[self.node].frozen_until;
            if frozen_until <= self.site.time.elapsed() {
                break;
            }
            self.site.time.sleep_until(frozen_until).await;
        }

        if self.site.state().nodes[self.node].is_dead {
            pending::<()>().await;
        }
    }

    async fn call<T: fmt::Debug + Send + 'static>(
        &self,
        what: &'static str,
        leases: usize,
        act: impl FnOnce(&mut State) -> T + Send + 'static,
    ) -> Reply<T> {
        self.wait_until_awake().await;
        self.site.state().count("call");
        if self.site.state().refuses(self.node, what) {
            let _struck = self.strike(match what {
                "read" => Strike::DeniedRead,
                "write" => Strike::DeniedWrite,
                _ => Strike::Failed,
            });
            self.travel().await;
            return Err(Failure::new(FailureKind::Denied, Effect::None, "permission denied"));
        }

        let breaks_until = self.site.state().nodes[self.node].writes_break_until;
        if what == "write" && self.site.time.elapsed() < breaks_until {
            let _struck = self.strike(Strike::Failed);
            self.travel().await;
            return Err(broken(Effect::None));
        }

        let mut running = Running(Some(&self.site));
        let is_serial = self.setup.is_all_serial || (self.setup.is_serial && leases > 0);
        let _connection = if is_serial { Some(self.connection.lock().await) } else { None };
        if self.site.state().is_struck(self.node) {
            running.0.take();
            let _struck = self.strike(Strike::Failed);
            return self.fail(what, act).await;
        }
        if self.setup.reads_first && what == "acquire" {
            sleep(ms(self.setup.round_trip())).await;
        }
        self.travel_on(&self.wire[0]).await;
        let (per_call, per_lease) = self.setup.service;
        if !per_call.is_zero() {
            let wait = {
                let state = &mut *self.site.state();
                let time = per_call + per_lease * u32::try_from(leases).unwrap();
                state.busy_until = state.busy_until.max(ms(state.now)) + time;
                state.busy_until - ms(state.now)
            };
            sleep(wait).await;
        }
        let reply = self.site.state().execute(self.node, what, act);
        self.delay_read(what).await;
        self.travel_on(&self.wire[1]).await;
        self.wait_until_awake().await;
        self.site.state().count("reply");
        running.0.take();
        Ok(reply)
    }

    /// The store executes a late request even if its caller has given up.
    async fn fail<T: fmt::Debug + Send + 'static>(
        &self,
        what: &'static str,
        act: impl FnOnce(&mut State) -> T + Send + 'static,
    ) -> Reply<T> {
        let (fault, there, back) = {
            let state = &mut *self.site.state();
            let is_cut = state.now < state.nodes[self.node].cut_until;
            let faults =
                ["lost request", "refused request", "lost reply", "broken reply", "late call", "late call"];
            let fault = state.rng.pick(&faults[..if is_cut { 3 } else { 6 }]);
            let [there, back] = [(); 2].map(|()| {
                let max = state.rng.pick(&[1, 8 * self.setup.round_trip(), 2 * RENEW]);
                state.delay() + state.rng.below(max)
            });
            state.fault(self.node, fault, there + RECOVERY);
            (fault, there, back)
        };
        match fault {
            "lost request" => return pending().await,
            "refused request" => return Err(broken(Effect::None)),
            _ => {}
        }
        let site = self.site.clone();
        let node = self.node;
        let executed = tokio::spawn(async move {
            sleep(ms(there)).await;
            site.state().execute(node, what, act)
        });
        if fault == "lost reply" {
            return pending().await;
        }
        sleep(ms(back)).await;
        let reply =
            if fault == "broken reply" { Err(broken(Effect::Unknown)) } else { Ok(executed.await.unwrap()) };
        self.wait_until_awake().await;
        reply
    }

    /// Reads records. In a world where nobody raises tokens, the look for a raise takes no time and meets no
    /// fault: a random draw would change every world with a semaphore, and the seeds of rare races with it.
    async fn read(
        &self,
        kind: RecordKind,
        act: impl FnOnce(&mut simba_memory::Store, u64) -> RecordPage + Send + 'static,
    ) -> Reply<RecordPage> {
        if kind.as_str() == "raised" && !self.setup.may_raise_tokens {
            return Ok(act(&mut self.site.state().store, 0));
        }
        self.plain("read", act).await
    }

    /// A call that needs nothing but the store and its time.
    async fn plain<T: fmt::Debug + Send + 'static>(
        &self,
        what: &'static str,
        act: impl FnOnce(&mut simba_memory::Store, u64) -> T + Send + 'static,
    ) -> Reply<T> {
        self.call(what, 0, |state| act(&mut state.store, state.now * 1_000_000)).await
    }
}

impl fmt::Debug for Link {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Link({})", self.node)
    }
}

impl Backend for Link {
    fn profile(&self) -> Profile {
        let mut profile = self.setup.profile;
        profile.broadcast = !self.setup.polls();
        profile.keeps_queues = self.setup.keeps_queues();
        profile.keyed_locks = true;
        profile.raises_tokens = true;
        profile
    }

    fn turnstile(&self) -> Option<Arc<dyn Turnstile>> {
        (self.setup.wakes == Wakes::Turnstile).then(|| Arc::new(self.clone()) as _)
    }

    async fn open(&self, lease: Duration, owner: &Owner, _: Duration) -> Reply<Opened> {
        let node = self.node;
        let owner = Arc::new(owner.clone());
        let open = move |state: &mut State| {
            let session = SessionId::new(state.sessions.len() as u128);
            state.sessions.push(node);
            state.store.open(state.nanos(), session, lease, owner)
        };
        self.call("open", 0, open).await
    }

    async fn keep_alive(&self, session: SessionId, known: Option<Version>, _: Duration) -> Reply<KeepAlive> {
        self.plain("keep-alive", move |store, now| store.keep_alive(now, session, known)).await
    }

    async fn acquire(
        &self,
        session: SessionId,
        names: &[LeaseName],
        once: &[LeaseName],
        claims: &[LeaseName],
        _: Duration,
    ) -> Reply<AcquireReport> {
        let node = self.node;
        let setup = self.setup;
        let leases = names.len();
        let names = names.to_vec();
        let once = once.to_vec();
        let acquire = move |state: &mut State| {
            state.log(format_args!("n{node} asks for {names:?}, once for {once:?}"));
            let joins = |name: &LeaseName| {
                setup.keeps_queues() && setup.subscription == Subscription::Works && !once.contains(name)
            };
            let mut reply = state.store.acquire_or_queue(state.nanos(), session, &names, joins);
            let Acquired::Judged { outcomes, .. } = &mut reply else { return reply };
            for (name, outcome) in names.iter().zip(outcomes) {
                state.attempted(node, name, !once.contains(name), outcome);
                if let Outcome::Held(held) = outcome
                    && setup.profile.expiry == Expiry::Observed
                {
                    // The owner looks alive until it has missed a renewal.
                    held.remaining.take_if(|remaining| *remaining > ms(LEASE - RENEW * 3 / 2));
                }
            }
            reply
        };

        let mut claims = claims.to_vec();
        let acquire_and_read = move |state: &mut State| {
            let acquired = acquire(state);
            claims.retain(|_| state.rng.chance(setup.reads_behind));

            let read = |name: &LeaseName| Some((name.clone(), state.store.last_claim(name)?));
            AcquireReport::new(acquired, claims.iter().filter_map(read).collect())
        };
        self.call("acquire", leases, acquire_and_read).await
    }

    async fn leave_queues(&self, session: SessionId, names: &[LeaseName], _: Duration) -> Reply<()> {
        let node = self.node;
        let leases = names.len();
        let names = names.to_vec();
        let leave = move |state: &mut State| {
            state.store.leave_queues(state.nanos(), session, &names);
            names.iter().for_each(|name| state.set_place(node, name, None));
            names
        };
        self.call("leave", leases, leave).await.map(drop)
    }

    async fn release(&self, session: SessionId, grants: &[Grant], _: Duration) -> Reply<ReleaseReport> {
        let leases = grants.len();
        let grants = grants.to_vec();
        let release = move |state: &mut State| (state.store.release(state.nanos(), session, &grants), grants);
        Ok(self.call("release", leases, release).await?.0.into())
    }

    async fn close(&self, session: SessionId, _: Duration) -> Reply<()> {
        self.plain("close", move |store, _| store.close(session)).await
    }

    async fn list_leases(&self, query: &LeaseQuery, _: Duration) -> Reply<Listing> {
        let query = query.names.clone();
        self.plain("list", move |store, now| store.inspect(now, &query)).await.map(Listing::from)
    }

    async fn force_release(&self, name: &LeaseName, token: FencingToken, _: Duration) -> Reply<Forced> {
        let name = name.clone();
        self.plain("forced release", move |store, now| store.force_release(now, &name, token)).await
    }

    async fn evict(&self, session: SessionId, _: Duration) -> Reply<bool> {
        self.plain("eviction", move |store, now| store.evict(now, session)).await
    }

    async fn raise_token(&self, name: &LeaseName, above: FencingToken, _: Duration) -> Reply<FencingToken> {
        if !self.setup.may_raise_tokens {
            self.site.state().violate(format!("tokens: n{} reports a low token of {name}", self.node));
        }

        let name = name.clone();
        self.plain("raise", move |store, now| store.raise_token(now, &name, above, above.next().unwrap()))
            .await
    }

    async fn claim(&self, session: SessionId, claim: &ClaimRequest, _: Duration) -> Reply<Option<Claimed>> {
        let claim = claim.clone();
        self.plain("claim", move |store, now| store.claim_unless_paused(now, session, &claim)).await
    }

    async fn finish(&self, grant: &Grant, planned: PlannedInstant, _: Duration) -> Reply<bool> {
        let grant = grant.clone();
        self.plain("finish", move |store, _| store.finish(&grant, planned)).await
    }

    async fn read_records(&self, query: &RecordQuery, _: Duration) -> Reply<RecordPage> {
        let query = query.clone();
        self.read(query.kind, move |store, _| store.records().read(&query)).await
    }

    async fn claims_of(&self, names: &[LeaseName], _: Duration) -> Reply<Claims> {
        let names = names.to_vec();
        self.plain("last claim", move |store, _| {
            names.iter().filter_map(|name| Some((name.clone(), store.last_claim(name)?))).collect()
        })
        .await
    }

    async fn records_of(&self, kind: RecordKind, names: &[LeaseName], _: Duration) -> Reply<RecordPage> {
        let names = names.to_vec();
        self.read(kind, move |store, _| {
            names.iter().filter_map(|name| store.records().get(kind, name).cloned()).collect()
        })
        .await
    }

    async fn write_record(&self, write: &RecordWrite, _: Duration) -> Reply<Option<RecordVersion>> {
        let write = write.clone();
        if write.kind.as_str() != "job" {
            return self.plain("write", move |store, _| store.records().write(&write)).await;
        }

        self.note_start(&write);
        let node = self.node;
        let sent_at = self.site.time.elapsed();
        let execute = move |state: &mut State| {
            let replaced =
                state.store.records().get(write.kind, &write.name).map(|record| record.text.clone());
            let version = state.store.records().write(&write)?;
            state.log(format_args!("n{node} writes {} {}", write.name, write.text));

            let RecordWrite { name, text, .. } = write;
            state.job_writes.push(JobWrite { name, node, sent_at, at: state.now, replaced, text });
            Some(version)
        };
        self.call("write", 0, execute).await
    }

    async fn examine(&self, _: Duration) -> Examination {
        Examination::default()
    }

    async fn watch(&self, sink: HintSink) -> Failure {
        match self.setup.subscription {
            Subscription::Works => {}
            Subscription::Fails(kind, after) => {
                sleep(ms(after)).await;
                return Failure::new(kind, Effect::None, "cannot subscribe");
            }
            Subscription::Hangs => return pending().await,
        }

        sleep(ms(LOGIN * self.setup.round_trip())).await;
        let node = self.node;
        let (sender, mut notifications) = mpsc::unbounded_channel();
        {
            let state = &mut *self.site.state();
            state.nodes[node].watch = Some(sender);
            state.notify(node, Notification::Hint(Hint::Missed));
        }
        while let Some((at, notification)) = notifications.recv().await {
            self.site.time.sleep_until(at).await;
            self.wait_until_awake().await;
            let state = &mut *self.site.state();
            state.log(format_args!("n{node} hears {notification:?}"));
            state.count(match &notification {
                Notification::Hint(Hint::Missed) => "watch",
                Notification::Hint(Hint::Freed(_)) => "broadcast",
                Notification::Turn(turn) if turn.after.is_zero() => "turn",
                Notification::Turn(_) => "next turn",
            });
            match notification {
                Notification::Hint(hint) => sink.send(hint),
                Notification::Turn(turn) => sink.call(turn),
            }
        }
        broken(Effect::None)
    }
}

/// As MySQL's, which waits whole seconds.
impl Turnstile for Link {
    fn enter<'a>(&'a self, name: &'a LeaseName, wait: Duration) -> BoxFuture<'a, Reply<Option<Admission>>> {
        Box::pin(async move {
            let node = self.node;
            let lease = name.clone();
            let wait = Duration::from_secs(wait.as_secs());
            if wait.is_zero() {
                return Ok(None);
            }
            // The server may have no connection to spare. That must cost no time, so it is no fault.
            if self.site.state().rng.chance(100) {
                self.site.state().count("failed turnstile");
                return Err(broken(Effect::None));
            }
            self.travel().await;
            let line = {
                let state = &mut *self.site.state();
                state.log(format_args!("n{node} enters the turnstile of {name}"));
                state.set_place(node, name, Some(state.now));
                Arc::clone(state.turnstiles.entry(lease).or_default())
            };
            let has_waited = line.try_lock().is_err();
            let link = self.clone();
            let (admit, admitted) = oneshot::channel();
            let (stay, left) = oneshot::channel::<()>();
            // The server does not see that a dead client has left.
            tokio::spawn(async move {
                let gone = async {
                    drop(left.await);
                    link.travel().await;
                };
                let visit = async {
                    if let Ok(_inside) = timeout(wait, line.lock()).await {
                        admit.send(()).ok();
                        sleep(ms(QUIET)).await;
                    }
                };
                tokio::select! { biased; () = gone => {}, () = visit => {} }
            });
            let is_admitted = admitted.await.is_ok();
            self.travel().await;
            let state = &mut *self.site.state();
            state.log(format_args!("n{node} is admitted to {name}: {is_admitted}"));
            state.count(if is_admitted && has_waited { "admission after a wait" } else { "visit" });
            Ok(is_admitted.then(|| Admission { has_waited, leave: Box::pin(async { drop(stay) }) }))
        })
    }
}
