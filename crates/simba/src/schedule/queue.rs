//! The order in which the runs of one client start, if they share a lock or the client limits them.
//!
//! # The problem
//! A dump is scheduled before its upload. After an outage both are due, and each has a task of its own.
//!
//! # Wrong answers
//! * *Let them race for the lock.* The upload may win, and copy yesterday's dump.
//! * *Sort the runs that wait.* The dump does not wait yet while its leader still reads the ledger.
//! * *Keep a place while another node has the lock.* One busy lock would stop all jobs of this node.
//!
//! # The idea
//! Each schedule has a [`QueueStage`]. Between two runs it names the earliest time that it may ask for, and
//! no later run overtakes that. A run takes a *place* under the client's limit, and then its lock. If the
//! lock is busy, the run gives its place back, and gets the next free one once it has the lock. So every
//! place becomes free without waiting for a lock, which excludes deadlock.
//!
//! # Limits
//! The runs of different clients get a lock in the store's order.

use std::{
    collections::{BTreeMap, BTreeSet},
    num::NonZeroU32,
    sync::{Arc, Mutex},
};

use simba_backend::{LeaseName, PlannedInstant};
use simba_core::{
    Instant,
    schedule::{Calendar, Missed},
};
use simba_schedule::{ScheduleError, ScheduleOptions, When};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use super::stored::last_seen::LastSeen;
use crate::{job_status::between, wait::lock};

/// How far a schedule is from running.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum QueueStage {
    /// This node does not lead it.
    Standby,
    /// It asks for no run before its time.
    Idle,
    /// Its run sleeps before a retry. It needs no place and no slot. But under a lock without slots, an
    /// upload must not overtake its dump.
    AwaitsRetry,
    /// Its run waits for other runs of this client: for a place, or else for those of its lock.
    Queued { needs_place: bool },
    /// Its run asks the store for the lock.
    Locking { has_place: bool },
    /// Its run has the lock, and gets the next free place.
    Locked,
    /// Its run has a place, and the lock if it needs one.
    Running,
}

impl QueueStage {
    const fn is_waiting(self) -> bool {
        matches!(self, Self::Queued { .. } | Self::Locked)
    }
}

/// The schedules of one client.
#[derive(Default)]
pub(super) struct Queue(Mutex<Table>);

#[derive(Default)]
struct Table {
    limit: Option<NonZeroU32>,
    entries: BTreeMap<u64, Entry>,
    /// The entries of the schedules that this node leads.
    order: BTreeSet<Position>,
    /// How many runs wait.
    waiting: usize,
    /// How many runs have waited noticeably since no run was waiting.
    long_waits: usize,
    /// The names that jobs and their locks have ever had. Without them, each start would search all jobs.
    job_names: BTreeSet<LeaseName>,
    lock_names: BTreeSet<LeaseName>,
    /// The lock of each run that has its turn, and until when its duration is usual.
    turns: BTreeMap<u64, (Option<LeaseName>, Instant)>,
    /// Those among them that have outlived their time limit and their lease.
    hung: BTreeSet<u64>,
    /// How often the line for the places, and that for each lock, has moved.
    moves: BTreeMap<Option<LeaseName>, u64>,
}

struct Entry {
    job: Arc<Job>,
    stage: QueueStage,
    /// Its position in the order.
    time: PlannedInstant,
}

/// The rank of an entry's stage, its time, its job and its id.
type Position = (u8, PlannedInstant, LeaseName, u64);

impl Entry {
    /// Runs that have left the line come first, then those with their lock, then all others by time.
    fn position(&self, id: u64) -> Option<Position> {
        let rank = match self.stage {
            QueueStage::Standby => return None,
            QueueStage::Running | QueueStage::Locking { .. } => 0,
            QueueStage::Locked => 1,
            QueueStage::Idle | QueueStage::AwaitsRetry | QueueStage::Queued { .. } => 2,
        };
        Some((rank, self.time, self.job.name.clone(), id))
    }
}

/// What does not change in an entry.
struct Job {
    name: LeaseName,
    when: When,
    options: ScheduleOptions,
    last_seen: Arc<LastSeen>,
    ending: CancellationToken,
    advanced: Notify,
}

impl Job {
    /// Whether its next leader may run a time before `time`, by the last claim that this node has seen.
    fn may_owe_before(&self, time: PlannedInstant, now: PlannedInstant) -> bool {
        let Some(latest) = self.when.last_until(now) else { return false };
        let Some(claim) = self.last_seen.claim() else { return true };

        let is_scheduled = self.when.last_until(claim.planned) == Some(claim.planned);
        if self.options.at_least_once && !claim.finished && is_scheduled {
            return claim.planned < time;
        }

        let owed = match self.options.missed {
            Missed::Skip => None,
            Missed::YoungerThan(age) if between(latest, now) > age => None,
            Missed::UpTo(_) => self.when.next_after(claim.planned),
            _ => Some(latest),
        };
        owed.is_some_and(|owed| claim.planned < owed && owed < time)
    }
}

impl Queue {
    pub(super) fn set_limit(&self, limit: Option<NonZeroU32>) {
        let mut table = lock(&self.0);
        table.limit = limit;
        table.advance();
    }
}

impl Table {
    /// Each hung run adds a place, up to the limit, because it probably keeps a thread and a connection.
    fn places(&self) -> u32 {
        let limit = self.limit.map_or(u32::MAX, NonZeroU32::get);
        let hung = u32::try_from(self.hung.len()).unwrap_or(u32::MAX);
        limit.saturating_add(hung.min(limit))
    }

    fn restricts(&self, job: &Job) -> bool {
        self.limit.is_some() || job.options.lock.is_some()
    }

    /// Refuses a new job whose lock is a job, or whose name is a lock.
    fn check_names(&mut self, name: &LeaseName, options: &ScheduleOptions) -> Result<(), ScheduleError> {
        options.check_lock([name.as_str()])?;
        self.job_names.insert(name.clone());
        self.lock_names.extend(options.lock.clone());

        let may_lock_job = options.lock.as_ref().is_some_and(|lock| self.job_names.contains(lock));
        if !may_lock_job && !self.lock_names.contains(name) {
            return Ok(());
        }

        for Entry { job, .. } in self.entries.values().filter(|entry| !entry.job.ending.is_cancelled()) {
            options.check_lock([job.name.as_str()])?;
            job.options.check_lock([name.as_str()])?;
        }
        Ok(())
    }

    /// Gives an entry another stage and time.
    fn update(&mut self, id: u64, stage: QueueStage, time: PlannedInstant) {
        let Some(entry) = self.entries.get_mut(&id) else { return };
        if let Some(position) = entry.position(id) {
            self.order.remove(&position);
        }
        self.waiting -= usize::from(entry.stage.is_waiting());

        entry.stage = stage;
        entry.time = time;
        self.order.extend(entry.position(id));
        self.waiting += usize::from(stage.is_waiting());
    }

    /// Moves each run on that may proceed, and wakes it.
    fn advance(&mut self) {
        let mut free_places = self.places();
        let mut holders = BTreeMap::<&LeaseName, u32>::new();
        // The locks for which an earlier run is in line.
        let mut reserved = BTreeSet::new();
        let mut moved = Vec::new();

        for (.., id) in &self.order {
            // Without locks, all later runs just wait for a place. There may be thousands.
            if free_places == 0 && self.lock_names.is_empty() {
                break;
            }

            let Entry { job, stage, time } = &self.entries[id];
            let lock = job.options.lock.as_ref();
            let slots = job.options.slots.unwrap_or(1);
            let is_lock_busy =
                lock.is_some_and(|lock| reserved.contains(lock) || holders.get(lock) >= Some(&slots));

            let next = match *stage {
                QueueStage::Queued { .. } if is_lock_busy => QueueStage::Queued { needs_place: false },
                QueueStage::Queued { .. } if free_places == 0 => QueueStage::Queued { needs_place: true },
                QueueStage::Queued { .. } if lock.is_some() => QueueStage::Locking { has_place: true },
                QueueStage::Queued { .. } | QueueStage::Locked if free_places > 0 => QueueStage::Running,
                unchanged => unchanged,
            };
            if next != *stage {
                moved.push((*id, next, *time));
                job.advanced.notify_one();
            }

            // An idle schedule matters only to later runs. If one of those waits, this one is about to ask.
            if matches!(
                next,
                QueueStage::Running | QueueStage::Locking { has_place: true } | QueueStage::Idle
            ) {
                free_places = free_places.saturating_sub(1);
            }
            match lock {
                Some(_) if next == QueueStage::AwaitsRetry && job.options.slots.is_some() => {}
                Some(lock) if matches!(next, QueueStage::Running | QueueStage::AwaitsRetry) => {
                    *holders.entry(lock).or_default() += 1
                }
                _ => reserved.extend(lock),
            }
        }

        for (id, stage, time) in moved {
            self.update(id, stage, time);
        }
        if self.waiting == 0 {
            self.long_waits = 0;
        }
    }
}

/// The place of a run, for its supervisor.
pub(super) struct Place {
    queue: Arc<Queue>,
    id: u64,
}

impl Place {
    /// Returns whether another run may take the place, or `None` if there is no limit or the turn is over.
    pub(super) fn mark_hung(&self) -> Option<bool> {
        let mut table = lock(&self.queue.0);
        table.turns.get(&self.id)?;

        let before = table.places();
        table.hung.insert(self.id);
        table.advance();
        table.limit.and(Some(table.places() > before))
    }
}

/// The entry of one definition of a schedule. Dropping it leaves the queue.
pub(super) struct Member {
    queue: Arc<Queue>,
    id: u64,
    job: Arc<Job>,
}

impl Member {
    /// Fails if a lock and a schedule of this client would have the same name.
    pub(super) fn join(
        queue: Arc<Queue>,
        name: LeaseName,
        when: &When,
        options: &ScheduleOptions,
        last_seen: Arc<LastSeen>,
        ending: CancellationToken,
    ) -> Result<Self, ScheduleError> {
        let mut table = lock(&queue.0);
        table.check_names(&name, options)?;

        let job = Arc::new(Job {
            name,
            when: when.clone(),
            options: options.clone(),
            last_seen,
            ending,
            advanced: Notify::new(),
        });
        let id = table.entries.last_key_value().map_or(0, |(last, _)| last + 1);
        table.entries.insert(
            id,
            Entry { job: Arc::clone(&job), stage: QueueStage::Standby, time: PlannedInstant::MAX },
        );
        drop(table);

        Ok(Self { queue, id, job })
    }

    pub(super) fn place(&self) -> Place {
        Place { queue: Arc::clone(&self.queue), id: self.id }
    }

    /// Whether its runs may have to wait.
    pub(super) fn is_restricted(&self) -> bool {
        lock(&self.queue.0).restricts(&self.job)
    }

    pub(super) fn stage(&self) -> QueueStage {
        lock(&self.queue.0).entries[&self.id].stage
    }

    pub(super) fn set(&self, stage: QueueStage, time: PlannedInstant) {
        let mut table = lock(&self.queue.0);
        let former = &table.entries[&self.id];

        // Each idle schedule says so whenever it reads the wall clock, and an advance may visit all of them.
        if stage == QueueStage::Idle && former.stage == stage && former.time == time {
            return;
        }

        // A run may have got here just as the limit was lifted.
        let affects_others = table.restricts(&self.job) && table.waiting > 0;
        table.update(self.id, stage, time);
        if stage.is_waiting() || affects_others {
            table.advance();
        }
    }

    /// Lets all other runs go first, while this schedule sleeps for a reason of its own.
    pub(super) fn step_aside(&self) {
        self.set(QueueStage::Idle, PlannedInstant::MAX);
    }

    /// Enters [`QueueStage::Queued`] or [`QueueStage::Locked`], and waits until the queue moves the run on.
    pub(super) async fn pass(&self, stage: QueueStage, time: PlannedInstant) {
        self.set(stage, time);
        while self.stage().is_waiting() {
            self.job.advanced.notified().await;
        }
    }

    /// The job that keeps this one's lock for its retry.
    pub(super) fn retry_ahead(&self) -> Option<LeaseName> {
        if self.job.options.lock.is_none() || self.job.options.slots.is_some() {
            return None;
        }

        let table = lock(&self.queue.0);
        let keeps_lock = |entry: &&Entry| {
            entry.stage == QueueStage::AwaitsRetry && entry.job.options.lock == self.job.options.lock
        };
        table.entries.values().find(keeps_lock).map(|entry| entry.job.name.clone())
    }

    /// Notes that its run has its turn, and usually ends before this time.
    pub(super) fn begin_turn(&self, usual_end: Instant) {
        lock(&self.queue.0).turns.insert(self.id, (self.job.options.lock.clone(), usual_end));
    }

    /// Counts the end of its run as a move of the lines behind it.
    pub(super) fn end_turn(&self) {
        let turn = lock(&self.queue.0).turns.remove(&self.id);
        lock(&self.queue.0).hung.remove(&self.id);
        if let Some((held, _)) = turn {
            self.count_move(None);
            self.count_move(held);
        }
    }

    /// Counts a move of the line for a lock, or else of that for the places.
    pub(super) fn count_move(&self, line: Option<LeaseName>) {
        *lock(&self.queue.0).moves.entry(line).or_default() += 1;
    }

    /// How often the line for the places has moved, and how often that for its lock.
    pub(super) fn moves(&self) -> (u64, u64) {
        let table = lock(&self.queue.0);
        let moves = |line| table.moves.get(line).copied().unwrap_or(0);
        (moves(&None), moves(&self.job.options.lock))
    }

    /// Whether a run that has this lock, or else any place, takes no longer than usual so far.
    pub(super) fn is_behind_usual_run(&self, line: Option<&LeaseName>, now: Instant) -> bool {
        let table = lock(&self.queue.0);
        table
            .turns
            .values()
            .any(|(held, usual_end)| now < *usual_end && (line.is_none() || line == held.as_ref()))
    }

    /// Counts a noticeable wait, and returns its number among those since no run was waiting.
    pub(super) fn count_wait(&self) -> usize {
        let mut table = lock(&self.queue.0);
        table.long_waits = if table.waiting > 0 { table.long_waits + 1 } else { 1 };
        table.long_waits
    }

    /// Whether a run before `time` is in line for the same lock, or about to be.
    pub(super) fn has_earlier_rival(&self, time: PlannedInstant) -> bool {
        lock(&self.queue.0).entries.values().any(|entry| {
            let is_in_line = matches!(entry.stage, QueueStage::Idle | QueueStage::Queued { .. });
            is_in_line && entry.time < time && entry.job.options.lock == self.job.options.lock
        })
    }

    /// Whether a schedule that this node does not lead, or not yet, may have missed a run that belongs before
    /// this one's at `time`.
    pub(super) fn may_overtake_standby(&self, time: PlannedInstant, now: PlannedInstant) -> bool {
        let table = lock(&self.queue.0);
        let standbys = table.entries.values().filter(|entry| entry.stage == QueueStage::Standby);
        standbys
            .map(|entry| &entry.job)
            .filter(|job| table.limit.is_some() || job.options.lock == self.job.options.lock)
            .any(|job| job.may_owe_before(time, now))
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        let mut table = lock(&self.queue.0);
        table.update(self.id, QueueStage::Standby, PlannedInstant::MAX);
        table.entries.remove(&self.id);
    }
}
