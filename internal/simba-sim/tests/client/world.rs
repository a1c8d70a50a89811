//! A world of real clients. The seed draws how the store wakes waiters: by polls, a turnstile, a broadcast or
//! queues. It also draws a few bursts of callers, which use locks, keyed locks, `lock_all`, a semaphore, an
//! election and a schedule.
//!
//! In any burst, callers are cancelled or time out, and nodes crash. In some bursts the network also delays
//! and loses messages.

use std::{
    collections::BTreeMap,
    future::IntoFuture,
    ops::Range,
    sync::{Arc, Mutex},
};

use simba::{
    Election, Error, LockError, LockTerm, LockTerms, Permit, Simba, Term,
    schedule::{Tick, When, up_to},
};
use simba_backend::Expiry;
use tokio::{
    task::JoinSet,
    time::{sleep, timeout},
};

use crate::{
    account::{ELECTION, KEYS, LOCKS, SCHEDULE, SLOTS, Wants},
    link::RECOVERY,
    rng::Rng,
    site::{LEASE, RENEW, Report, Setup, SimulatedSite, WALL, Wakes, ms},
};

/// The period of the schedule.
const PERIOD: u64 = 7_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Lock,
    Key,
    LockAll,
    KeyAll,
    Permit,
    Election,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum WaitMode {
    Once,
    Limit(u64),
    Cancelled(u64),
    Endless,
}

/// The tokens with which each scheduled time was run, and whether a run has ended.
type Runs = Arc<Mutex<BTreeMap<u64, (Vec<u64>, bool)>>>;

struct Process {
    node: usize,
    simba: Simba,
    callers: JoinSet<()>,
    schedule: Option<(Election, Caller)>,
}

struct World<'a> {
    site: &'a SimulatedSite,
    rng: Rng,
    round_trip: u64,
    kinds: Vec<Kind>,
    /// How many locks and how many keys are in use.
    names: usize,
    /// Whether the schedule runs at least once, if there is one.
    repeats: Option<bool>,
    runs: Runs,
    processes: Vec<Process>,
}

pub(crate) fn simulate(seed: u64, traces: bool) -> Report {
    let mut rng = Rng::new(seed);
    let kinds = [
        Wakes::Polling,
        Wakes::Turnstile,
        Wakes::Broadcast,
        Wakes::Queues,
        Wakes::Queues,
        Wakes::QueuesAlone,
    ];
    let wakes = rng.pick(&kinds);
    let delay = rng.pick(&[(1, 1), (1, 3), (2, 8), (10, 14), (50, 60)]);
    // Without a broadcast a waiter depends on its place, which it would lose if its attempt overtook an
    // earlier leave.
    let is_serial = wakes == Wakes::QueuesAlone || rng.chance(300);
    let mut setup = Setup { wakes, delay, is_serial, ..Setup::default() };
    setup.profile.overlaps_from = rng.pick(&[None, None, Some(1), Some(2)]);
    setup.profile.pipelines = rng.chance(600);
    setup.profile.max_batch = rng.pick(&[None, None, Some(4)]);
    // Also where calls overtake each other, which must cost only time.
    setup.profile.acquires_behind_releases = setup.keeps_queues() && !seed.is_multiple_of(4);
    setup.is_ordered = seed % 4 == 1;
    setup.reads_behind = [0, 700, 1_000][usize::try_from(seed % 3).unwrap()];
    if wakes == Wakes::Polling {
        setup.profile.min_poll_interval = ms(rng.pick(&[0, 200, 1_000]));
        setup.profile.expiry = rng.pick(&[Expiry::Server, Expiry::Observed]);
    }
    SimulatedSite::run(setup, Rng::new(rng.next()), traces, async |site| {
        // A world with few kinds of callers has more races between them.
        let mut kinds =
            vec![Kind::Lock, Kind::Key, Kind::LockAll, Kind::KeyAll, Kind::Permit, Kind::Election];
        rng.shuffle(&mut kinds);
        kinds.truncate(rng.pick(&[1, 1, 2, 2, 3, 6]));
        let names = rng.pick(&[1, 1, 2]);
        let repeats = rng.chance(120).then(|| rng.chance(500));
        let round_trip = setup.round_trip();
        let runs = Runs::default();
        let processes = Vec::new();
        let world = World { site, rng, round_trip, kinds, names, repeats, runs, processes };
        if timeout(ms(3_600_000), world.run()).await.is_err() {
            site.state().violate("progress: a caller waits for ever".into());
        }
    })
}

impl World<'_> {
    async fn run(mut self) {
        for _ in 0..self.rng.between(2, 5) {
            let process = self.boot();
            self.processes.push(process);
        }
        if self.kinds.contains(&Kind::Permit) {
            self.processes[0]
                .simba
                .semaphore("api", 1 + any_slot(&mut self.rng))
                .unwrap()
                .resize()
                .await
                .unwrap();
        }
        for _ in 0..2 {
            let has_faults = self.rng.chance(250);
            self.burst(has_faults).await;
            let calm_at = self.site.state().calm_at;
            self.site.time.sleep_until(calm_at).await;
            let max = self.rng.pick(&[1, 1_000, LEASE]);
            sleep(ms(self.rng.below(max))).await;
        }
        if self.repeats == Some(true) {
            // A burst rarely hits the leader during a run.
            self.site.time.sleep_until(self.site.time.elapsed().next_multiple_of(PERIOD) + PERIOD / 6).await;
            self.restart(0).await;
        }
        self.finish().await;
    }

    fn boot(&self) -> Process {
        let (node, builder) = self.site.add_node();
        let simba = builder.build().unwrap();
        // The account has no caller for a node that closes.
        simba.set_grace(std::time::Duration::ZERO);
        let schedule = self.repeats.map(|repeats| {
            let schedule = simba.schedule("job", When::every(ms(PERIOD)).unwrap()).unwrap();
            let schedule = if repeats { schedule.at_least_once().missed(up_to(u32::MAX)) } else { schedule };
            let run = move |tick: Tick, (site, runs): (SimulatedSite, Runs)| async move {
                let planned = tick.planned_millis() - WALL;
                let token = tick.token().get();
                let earlier = runs.lock().unwrap().entry(planned).or_default().0.last().copied();
                runs.lock().unwrap().entry(planned).or_default().0.push(token);
                site.state().count(if earlier.is_some() { "repeated run" } else { "run" });
                if earlier.is_some_and(|earlier| !repeats || earlier >= token) {
                    site.state()
                        .violate(format!("runs: {planned} runs with token {token} after {earlier:?}"));
                }
                sleep(ms(PERIOD / 3)).await;
                runs.lock().unwrap().entry(planned).or_default().1 |= !site.state().nodes[node].is_dead;
            };
            let caller = Caller::begin(self.site, node, SCHEDULE..SCHEDULE + 1, Wants::Always, false);
            (schedule.run((self.site.clone(), Arc::clone(&self.runs)), run).unwrap(), caller)
        });
        Process { node, simba, callers: JoinSet::new(), schedule }
    }

    async fn burst(&mut self, has_faults: bool) {
        let span = self.rng.pick(&[self.round_trip, 4 * self.round_trip, 16 * self.round_trip, 400]);
        self.site.state().fault_rate = if has_faults { self.rng.pick(&[0, 30, 100, 300]) } else { 0 };
        let mut starts: Vec<u64> = (0..self.rng.between(4, 13)).map(|_| self.rng.below(2 * span)).collect();
        starts.sort_unstable();
        let begun = self.site.time.elapsed();
        for start in starts {
            self.site.time.sleep_until(begun + start).await;
            let at = self.rng.index(self.processes.len());
            // The crash of an owner stalls its lease for the rest of the burst, so most crashes hit waiters.
            let waits = self.site.state().account.only_waits(self.processes[at].node);
            if self.rng.chance(if waits { 300 } else { 40 }) {
                self.restart(at).await;
            }
            match self.rng.below(if has_faults { 16 } else { 10 }) {
                10 | 11 => {
                    let node = self.processes[at].node;
                    let time = self.rng.below(2 * LEASE);
                    let state = &mut *self.site.state();
                    state.nodes[node].cut_until = state.now + time;
                    state.fault(node, "partition", time + RECOVERY);
                }
                12.. if self.kinds.contains(&Kind::Permit) => self.resize(at),
                _ => self.call(at, span, has_faults),
            }
        }
        sleep(ms(if has_faults { self.rng.pick(&[span, 8 * span, LEASE]) } else { 0 })).await;
        self.site.state().fault_rate = 0;
        self.join().await;
    }

    async fn join(&mut self) {
        for process in &mut self.processes {
            while let Some(result) = process.callers.join_next().await {
                result.unwrap();
            }
        }
    }

    /// The node crashes or closes, and another one takes its place.
    async fn restart(&mut self, at: usize) {
        let new = self.boot();
        let crashes = self.rng.chance(800);
        let mut old = std::mem::replace(&mut self.processes[at], new);
        {
            let state = &mut *self.site.state();
            state.log(format_args!("n{} {}", old.node, if crashes { "crashes" } else { "closes" }));
            state.count(if crashes { "crash" } else { "shutdown" });
            state.nodes[old.node].is_dead = crashes;
            state.nodes[old.node].gone_at = Some(state.now);
        }
        old.callers.shutdown().await;
        drop(old.simba.close());
    }

    fn resize(&mut self, at: usize) {
        let site = self.site.clone();
        let process = &mut self.processes[at];
        let node = process.node;
        let semaphore = process.simba.semaphore("api", 1 + any_slot(&mut self.rng)).unwrap();
        // Tasks poll while removed slots are held.
        site.state().fault(node, "resize", LEASE + RECOVERY);
        process.callers.spawn(async move { drop(semaphore.resize().await) });
    }

    /// A task that asks for the same thing a few times in a row.
    fn call(&mut self, at: usize, span: u64, has_faults: bool) {
        let kind = self.rng.pick(&self.kinds);
        let name = self.rng.index(self.names);
        let site = self.site.clone();
        let process = &mut self.processes[at];
        let mut rng = Rng::new(self.rng.next());
        let node = process.node;
        let simba = process.simba.clone();
        let round_trip = self.round_trip;
        process.callers.spawn(async move {
            for _ in 0..rng.between(1, 4) {
                let time = |rng: &mut Rng| {
                    let max = if rng.chance(15) {
                        LEASE
                    } else {
                        rng.pick(&[1, round_trip, 3 * round_trip, span, span])
                    };
                    rng.below(max)
                };
                let short = time(&mut rng);
                let hold = time(&mut rng);
                // A partition revokes only a term that outlasts the session.
                let hold = if has_faults && rng.chance(150) { LEASE + RENEW } else { hold };
                let endless = WaitMode::Endless;
                let wait_mode = rng.pick(&[
                    WaitMode::Once,
                    WaitMode::Limit(short),
                    WaitMode::Cancelled(short),
                    endless,
                    endless,
                ]);
                let task = Task { site: &site, node, simba: &simba, kind, name, wait_mode };
                task.run(hold, rng.chance(500)).await;
            }
        });
    }

    /// Checks what is left when all callers are done, and all dead sessions have expired.
    async fn finish(mut self) {
        let done = self.site.time.elapsed();
        sleep(ms(LEASE + RENEW + if self.repeats == Some(true) { done / 2 } else { 0 })).await;
        if self.kinds.contains(&Kind::Permit) {
            let count = self.site.state().account.count;
            let mut tries = JoinSet::new();
            for _ in 0..count {
                let simba = &self.processes[self.rng.index(self.processes.len())].simba;
                let semaphore = simba.semaphore("api", u32::try_from(count).unwrap()).unwrap();
                tries.spawn(async move { semaphore.try_acquire().await });
            }
            let permits = tries.join_all().await;
            if !permits.iter().all(|permit| matches!(permit, Ok(Some(_)))) {
                self.site
                    .state()
                    .violate(format!("permits: {count} tasks got {permits:?} of an empty semaphore"));
            }
        }
        for process in &mut self.processes {
            if let Some((schedule, _caller)) = process.schedule.take() {
                schedule.stop().await;
            }
        }
        sleep(ms(RENEW)).await;
        let runs = self.runs.lock().unwrap();
        let state = &mut *self.site.state();
        let first = runs.keys().next().copied().filter(|_| self.repeats == Some(true)).unwrap_or(done);
        let is_ended = |planned: &u64| runs.get(planned).is_some_and(|(_, has_ended)| *has_ended);
        if let Some(planned) =
            (first..done).step_by(usize::try_from(PERIOD).unwrap()).find(|at| !is_ended(at))
        {
            state.violate(format!("runs: {planned} has never run to its end"));
        }
        let elections: Vec<_> =
            self.processes.iter().flat_map(|process| process.simba.snapshot().elections).collect();
        let keys: Vec<_> =
            state.account.leases[KEYS].iter().filter_map(|key| state.store.recorded(&key.name)).collect();
        if !elections.is_empty() || !keys.is_empty() {
            state.violate(format!(
                "residue: the nodes have {elections:?}, and the store has the keys {keys:?}"
            ));
        }
    }
}

fn any_slot(rng: &mut Rng) -> u32 {
    u32::try_from(rng.index(SLOTS.len())).unwrap()
}

/// A caller's entry in the account, until it is dropped.
struct Caller {
    site: SimulatedSite,
    id: u64,
    is_clean: bool,
}

impl Caller {
    fn begin(
        site: &SimulatedSite,
        node: usize,
        leases: Range<usize>,
        wants: Wants,
        tries_once: bool,
    ) -> Self {
        let id = site.state().begin(node, leases, wants, tries_once);
        Self { site: site.clone(), id, is_clean: false }
    }
}

impl Drop for Caller {
    fn drop(&mut self) {
        self.site.state().end(self.id, self.is_clean);
    }
}

enum Guard {
    One(LockTerm),
    All(LockTerms),
    Leader(Election, Term),
}

/// One acquire, and its release.
struct Task<'a> {
    site: &'a SimulatedSite,
    node: usize,
    simba: &'a Simba,
    kind: Kind,
    name: usize,
    wait_mode: WaitMode,
}

/// Locks, sets of locks and semaphores have the same methods, but no trait.
macro_rules! acquire {
    ($handle:expr, $wait_mode:expr) => {
        match $wait_mode {
            WaitMode::Once => $handle.try_acquire().await,
            WaitMode::Limit(limit) => $handle.acquire().wait(ms(limit)).await.map(Some),
            WaitMode::Cancelled(_) | WaitMode::Endless => $handle.acquire().into_future().await.map(Some),
        }
    };
}

impl Task<'_> {
    async fn run(&self, hold: u64, awaits_release: bool) {
        let site = self.site;
        let one = |at: usize| at..at + 1;
        let slots = self.site.state().account.count;
        let (leases, wants) = match self.kind {
            Kind::Lock => (one(LOCKS.start + self.name), Wants::One),
            Kind::Key => (one(KEYS.start + self.name), Wants::One),
            Kind::LockAll => (LOCKS, Wants::All),
            Kind::KeyAll => (KEYS, Wants::All),
            Kind::Permit => (SLOTS.start..SLOTS.start + slots, Wants::Any),
            Kind::Election => (one(ELECTION), Wants::One),
        };
        let tries_once =
            matches!(self.wait_mode, WaitMode::Once | WaitMode::Limit(0)) && self.kind != Kind::Election;
        let begun = site.time.elapsed();
        let mut caller = Caller::begin(site, self.node, leases, wants, tries_once);
        let result = match self.wait_mode {
            WaitMode::Cancelled(time) => timeout(ms(time), self.acquire(slots)).await,
            _ => Ok(self.acquire(slots).await),
        };
        let is_calm = begun >= site.state().calm_at;
        let guard = match result {
            Ok(Ok(Some(guard))) => guard,
            Ok(Ok(None)) => {
                caller.is_clean = wants == Wants::One;
                return site.state().refused(caller.id);
            }
            Err(_) => return site.state().count("cancellation"),
            Ok(Err(LockError::TimedOut { .. })) if matches!(self.wait_mode, WaitMode::Limit(_)) => {
                return site.state().count("timeout");
            }
            Ok(Err(LockError::Simba(Error::AlreadyStarted(_)))) if self.kind == Kind::Election => return,
            Ok(Err(
                LockError::TimedOut { .. }
                | LockError::Lost { .. }
                | LockError::Simba(Error::SlotsDiffer { .. }),
            )) if !is_calm => {
                return site.state().count("error");
            }
            Ok(Err(error)) => return site.state().violate(format!("error: c{} gets {error:?}", caller.id)),
        };
        let terms: Vec<Term> = match &guard {
            Guard::One(lock) => vec![lock.term().clone()],
            Guard::All(locks) => locks.iter().map(|lock| lock.term().clone()).collect(),
            Guard::Leader(_, term) => vec![term.clone()],
        };
        site.state().hold(caller.id, &terms);
        if timeout(ms(hold), terms[0].revoked()).await.is_ok() {
            let state = &mut *site.state();
            state.count("lost term");
            if begun >= state.calm_at {
                state.violate(format!("error: c{} has lost {terms:?} without a fault", caller.id));
            }
        }
        site.state().hold(caller.id, &[]);
        if awaits_release {
            match guard {
                Guard::One(lock) => drop(lock.release().await),
                Guard::All(locks) => drop(locks.release().await),
                Guard::Leader(election, _) => election.stop().await,
            }
            caller.is_clean = true;
        }
    }

    async fn acquire(&self, slots: usize) -> Result<Option<Guard>, LockError> {
        let simba = self.simba;
        let name = ["a", "b"][self.name];
        let wait_mode = self.wait_mode;
        Ok(match self.kind {
            Kind::Lock => acquire!(simba.lock(name)?, wait_mode)?.map(Guard::One),
            Kind::Key => acquire!(simba.keyed_lock("key", name)?, wait_mode)?.map(Guard::One),
            Kind::LockAll => acquire!(simba.lock_all(["b", "a"])?, wait_mode)?.map(Guard::All),
            Kind::KeyAll => acquire!(simba.keyed_lock_all("key", ["a", "b"])?, wait_mode)?.map(Guard::All),
            Kind::Permit => {
                let semaphore = simba.semaphore("api", u32::try_from(slots).unwrap())?;
                acquire!(semaphore, wait_mode)?.map(Permit::into_lock).map(Guard::One)
            }
            Kind::Election => {
                let election = simba.election("leader")?.start()?.abort_on_drop();
                let term = election.elected().await.ok_or(Error::Closed)?;
                Some(Guard::Leader(election, term))
            }
        })
    }
}
