//! Executes the steps of a [`Search`] with locks, and limits its time.

use futures_util::{StreamExt, stream::FuturesUnordered};
use simba_backend::{Expiry, Failure, LeaseName};
use simba_core::{
    Instant, SessionStatus,
    semaphore::{Count, OwnUse, Search, Step, record_name, slot_name},
};
use std::{
    future::pending,
    sync::{Arc, Mutex, atomic::Ordering::Relaxed},
    time::Duration,
};

use super::{
    record::holders,
    waiters::{SeenCounts, Waiter},
};
use crate::{
    client::Simba,
    driver::counters::Outcome,
    error::Error,
    lock::{InTheWay, Lock, LockError, LockTerm, SlotAttempt},
    metadata::count,
    runtime::wait::lock,
};

/// How often a task reads the count while another one records it. That takes a few round trips, once in
/// the life of a semaphore.
const COUNT_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// For so long after another task's win, a task begins to wait without a read of the count. Otherwise the
/// reads would slow a full semaphore down on a serial connection, and keep it full.
const MOVING_QUEUE: Duration = Duration::from_secs(1);

/// The most semaphores whose counts a client remembers.
const MAX_REMEMBERED_COUNTS: usize = 10_000;

/// A slot, and the lock on its lease.
type Won = (u32, LockTerm);

/// The result of a search's last attempt.
#[derive(Default)]
struct Found {
    won: Option<Won>,
    /// The count, if the store has read it behind that attempt.
    count: Option<Count>,
}

impl Found {
    fn win(&mut self, search: &mut Search, (slot, held): Won) -> Step {
        self.count = held.request().count_after(Some(held.token())).map(count::decode);
        self.won = Some((slot, held));
        search.tried(Some(slot))
    }
}

/// The slots of a semaphore, as one handle expects them.
#[derive(Clone, Debug)]
pub(super) struct Slots {
    pub(super) client: Simba,
    pub(super) name: LeaseName,
    pub(super) count: u32,
    pub(super) is_preemptible: bool,
    pub(super) hold_limit: Option<Duration>,
    /// In the copy of a task that waits: when it gives up.
    pub(super) search_ends: Option<Instant>,
    /// See [`Search::drained`].
    pub(super) drained: Arc<Mutex<Option<Count>>>,
    /// All acquires of a preemptible handle are one wait, which has seen this.
    pub(super) seen: Arc<SeenCounts>,
    /// The client lists a preemptible semaphore while this exists, also between two acquires.
    pub(super) listed: Arc<LeaseName>,
}

/// Why a task has no permit yet.
enum Obstacle {
    NoReply,
    Full,
    Failed(Box<Failure>),
}

impl Obstacle {
    /// Returns the error itself if another search cannot help.
    fn of(error: LockError) -> Result<Self, LockError> {
        match error {
            LockError::Simba(Error::Store(failure)) | LockError::TimedOut { failure: Some(failure), .. } => {
                Ok(Self::Failed(failure))
            }
            LockError::TimedOut { .. } | LockError::Lost { .. } => Ok(Self::NoReply),
            error => Err(error),
        }
    }
}

impl Slots {
    pub(super) async fn try_acquire(&self) -> Result<Option<Won>, LockError> {
        let begun = self.client.now();
        let mut search = self.search(false);
        let mut obstacle = Obstacle::NoReply;

        // On a store without a clock, confirming a holder's crash takes up to two lease durations.
        let limit = self.client.timing().lease() * 3;
        let attempt = self.run(&mut search, None, &self.seen, &mut obstacle);
        match self.within(Some(limit), attempt).await {
            Some(Ok(won)) => Ok(won),
            Some(Err(error)) => Err(self.timed_out(begun, Obstacle::of(error)?)),
            None => Err(self.timed_out(begun, Obstacle::NoReply)),
        }
    }

    pub(super) async fn acquire(&self, limit: Option<Duration>) -> Result<Won, LockError> {
        let begun = self.client.now();
        if limit == Some(Duration::ZERO) {
            return self.try_acquire().await?.ok_or_else(|| self.timed_out(begun, Obstacle::Full));
        }

        let search_ends = Some(limit.map_or(Instant::MAX, |limit| begun.saturating_add(limit)));
        let waiting = Self { search_ends, ..self.clone() };

        let shared = self.client.shared();
        let mut obstacle = Obstacle::NoReply;
        let wait = shared.counters.wait(&shared.clock, begun);
        let searches = async {
            let mut search = self.search(true);
            let mut seen = self.is_preemptible.then(|| Arc::clone(&self.seen));
            loop {
                shared.check()?;
                if self.is_preemptible {
                    shared.stand_by(&self.listed);
                }

                let waiter = Waiter::new(shared, (self.name.clone(), self.count, self.is_preemptible));
                let seen = seen.get_or_insert_with(|| waiter.seen());
                obstacle = match waiting.run(&mut search, Some(waiter), seen, &mut obstacle).await {
                    Ok(Some(won)) => return Ok::<_, LockError>(won),
                    Ok(None) => Obstacle::Full,
                    Err(error) => Obstacle::of(error)?,
                };

                shared.sleep_on_clock(search.pause(shared.timing.renew())).await;
                search.restart();
            }
        };

        let Some(won) = self.within(limit, searches).await.transpose()? else {
            wait.end(Outcome::TimedOut);
            return Err(self.timed_out(begun, obstacle));
        };
        wait.end(Outcome::Succeeded);
        Ok(won)
    }

    fn search(&self, waits: bool) -> Search {
        let seed = self.client.shared().seeds.fetch_add(1, Relaxed);
        Search::new(self.count, waits, *lock(&self.drained), seed)
    }

    async fn within<T>(&self, limit: Option<Duration>, future: impl Future<Output = T>) -> Option<T> {
        let Some(limit) = limit else { return Some(future.await) };
        tokio::select! {
            biased;
            value = future => Some(value),
            () = self.client.shared().sleep_real_time(limit) => None,
        }
    }

    async fn run(
        &self,
        search: &mut Search,
        mut waiter: Option<Waiter>,
        seen: &SeenCounts,
        obstacle: &mut Obstacle,
    ) -> Result<Option<Won>, LockError> {
        if let Some(waiter) = &mut waiter {
            if waiter.is_behind_others() {
                *obstacle = Obstacle::Full;
            }

            // A task in the queue cannot read the count, so it relies on those ahead of it.
            let inherits = waiter.must_queue() && seen.raised.load(Relaxed) <= seen.own.load(Relaxed);
            waiter.enter().await;
            if (inherits || self.is_preemptible) && seen.own.load(Relaxed) > 0 {
                search.agree();
            }
        }
        self.client.shared().check()?;

        let mut step = if self.is_count_known() { search.try_first() } else { Step::Read };
        let mut found = Found::default();

        loop {
            // A winner leaves the queue at once, so that the next task searches while this one reads the
            // count.
            if found.won.is_some() {
                waiter = None;
            }

            step = match self.avoid_own(step, search) {
                Step::Read => {
                    let count = match self.count_at_hand(&mut found, waiter.is_some(), seen) {
                        Some(count) => count,
                        None => self.read_count().await?,
                    };
                    self.take_count(search, seen, count);
                    search.read(count)
                }
                Step::List => self.list(search, found.won.is_some(), obstacle).await?,
                Step::Try(_) if waiter.as_ref().is_some_and(Waiter::is_behind_others) => search.give_way(),
                Step::Try(slots) => self.try_slots(search, slots, false, &mut found).await?,
                // Only now that no slot is free is it worth waiting for a holder that seems to have crashed.
                Step::Full if found.won.is_none() && self.client.expiry() == Expiry::Observed => {
                    let next = self.try_slots(search, (0..self.count).collect(), true, &mut found).await?;
                    if found.won.is_none() {
                        return Ok(None);
                    }
                    next
                }
                Step::Wait => {
                    *obstacle = Obstacle::Full;
                    let Some(waiter) = &waiter else { return Ok(None) };
                    let won = tokio::select! {
                        biased;
                        first = waiter.first_free(|slot| self.lock(slot)) => first?,
                        recorded = self.resized(search, seen) => return Err(self.differs(recorded)),
                    };
                    found.win(search, won)
                }
                Step::Admit => break,
                Step::Full => return Ok(None),
                Step::Refuse(recorded) => return Err(self.differs(recorded)),
            };
        }

        *lock(&self.drained) = search.drained();
        let Some((slot, held)) = found.won else { return Ok(None) };
        held.check()?;
        Ok(Some((slot, held.limited_to(self.hold_limit))))
    }

    fn avoid_own(&self, step: Step, search: &mut Search) -> Step {
        let Step::Try(slots) = &step else { return step };
        let [slot] = slots[..] else { return step };

        // The try reports an error.
        let own_use =
            |slot| self.lock(slot).map_or(OwnUse::Unused, |lock| self.client.shared().own_use(lock.name()));
        search.avoid_own(slot, own_use)
    }

    /// Whether the count was this handle's own when the client last read it.
    fn is_count_known(&self) -> bool {
        lock(&self.client.shared().semaphores.slot_counts).get(&self.name) == Some(&self.count)
    }

    /// The count, if the task needs no call for it. A winner takes only the one that came with its slot.
    fn count_at_hand(&self, found: &mut Found, waits: bool, seen: &SeenCounts) -> Option<Count> {
        let now = self.client.now();
        let carried = found.count.take();

        // The attempt may be older than this task, so only a new read refuses it.
        let own = carried.filter(|count| count.value == self.count);
        if found.won.is_some() {
            *lock(&seen.with_last_win) = own.map(|count| (now, count));
            return own;
        }
        if carried.is_some() || !waits || !self.is_count_known() {
            return own;
        }

        let (won_at, count) = (*lock(&seen.with_last_win))?;
        (now.saturating_since(won_at) < MOVING_QUEUE).then_some(count)
    }

    fn remember(&self, count: Count) -> Count {
        let mut counts = lock(&self.client.shared().semaphores.slot_counts);
        if counts.len() >= MAX_REMEMBERED_COUNTS {
            counts.clear();
        }
        counts.insert(self.name.clone(), count.value);
        count
    }

    fn lock(&self, slot: u32) -> Result<Lock, Error> {
        Ok(self
            .client
            .lock(&slot_name(self.name.as_str(), slot))?
            .slot(self.is_preemptible, self.search_ends))
    }

    async fn read_count(&self) -> Result<Count, LockError> {
        loop {
            match count::settle(&self.client, &record_name(self.name.as_str()), self.count).await? {
                Some(count) => return Ok(self.remember(count)),
                // In real time, like the caller's limit: a test's manual clock may never advance.
                None => self.client.shared().sleep_real_time(COUNT_POLL_INTERVAL).await,
            }
        }
    }

    /// An expiring slot counts as held, because its holder may still work. If that keeps a winner out, it
    /// waits for the proof.
    async fn list(&self, search: &mut Search, has_won: bool, obstacle: &mut Obstacle) -> Result<Step, Error> {
        let found = self.client.inspect_unchecked().list(&record_name(self.name.as_str()), has_won).await?;
        let may_change: bool = has_won && !found.expiring.is_empty();
        let held: Vec<u32> =
            holders(self.name.as_str(), &[found.leases, found.expiring].concat()).into_keys().collect();

        let step: Step = search.listed(&held);
        if step == Step::Full && may_change {
            *obstacle = Obstacle::Full;
            self.client.shared().sleep_on_clock(self.client.timing().renew() / 4).await;
            return Ok(Step::Read);
        }
        Ok(step)
    }

    async fn try_slots(
        &self,
        search: &mut Search,
        slots: Vec<u32>,
        observes: bool,
        found: &mut Found,
    ) -> Result<Step, LockError> {
        let attempt = |slot: u32| async move {
            let attempt = self.lock(slot)?.observing(observes).try_slot().await?;
            Ok::<_, LockError>((slot, attempt))
        };

        let mut is_refused = false;
        let mut attempts: FuturesUnordered<_> = slots.into_iter().map(attempt).collect();
        while let Some(result) = attempts.next().await {
            match result? {
                (slot, SlotAttempt::Won(held)) => return Ok(found.win(search, (slot, held))),
                (_, SlotAttempt::Refused(count)) => {
                    found.count = count.map(count::decode);
                    is_refused = true;
                }
                (_, SlotAttempt::Collided) => {}
            }
        }

        Ok(if is_refused { search.tried(None) } else { search.collided() })
    }

    /// Returns whether the search goes on under this count. The first task that goes on after a raise logs
    /// it.
    fn take_count(&self, search: &mut Search, seen: &SeenCounts, count: Count) -> bool {
        let accepts = search.accepts(count);
        if !accepts {
            return false;
        }

        let Count { version, value } = count;
        let own = self.count;
        if value == own {
            seen.own.fetch_max(version, Relaxed);
            return true;
        }

        let last_logged = seen.raised.fetch_max(version, Relaxed);
        if last_logged < version {
            let name = &self.name;
            tracing::warn!(
                "the semaphore \"{name}\" was raised from {own} to {value} slots; this node continues with the first {own}; \
                 configure {value} slots to use the others"
            );
        }
        true
    }

    /// Returns the new count after a resize that stops the search. Otherwise a waiter would learn of it only
    /// when a slot is free.
    async fn resized(&self, search: &mut Search, seen: &SeenCounts) -> u32 {
        while self.client.shared().check().is_ok() {
            self.client.shared().sleep_on_clock(self.client.timing().lease()).await;
            let Ok(count) = self.read_count().await else { continue };

            let goes_on = self.take_count(search, seen, count);
            if !goes_on {
                return count.value;
            }
        }

        pending().await
    }

    fn differs(&self, recorded: u32) -> LockError {
        Error::SlotsDiffer { name: self.name.clone(), given: self.count, recorded }.into()
    }

    fn timed_out(&self, begun: Instant, obstacle: Obstacle) -> LockError {
        let shared = self.client.shared();
        let session = shared.session.borrow().clone();

        let (in_the_way, failure) = match (shared.drained_for_tasks(), obstacle) {
            (Some(left), _) => (InTheWay::Drain(left), None),
            (None, Obstacle::Failed(failure)) => (InTheWay::Unknown, Some(failure)),
            (None, Obstacle::Full) if session.status == SessionStatus::Live => {
                (InTheWay::Full { slots: self.count }, None)
            }
            (None, Obstacle::Full | Obstacle::NoReply) => {
                (InTheWay::Unknown, session.last_failure.map(Box::new))
            }
        };

        let waited = self.client.now().saturating_since(begun);
        LockError::TimedOut { name: self.name.clone(), waited, in_the_way, failure }
    }
}
