//! The order in which the runs of one client start, if they share a lock or the client limits them.
//!
//! # The problem
//! A dump is scheduled before its upload. After an outage both are due, and each has a task of its own.
//!
//! # Wrong answers
//! * *Let them race for the lock.* The upload may win, and copy yesterday's dump.
//! * *Sort the runs that wait.* The dump does not wait yet while its leader still reads the record.
//! * *Keep a place while another node has the lock.* One busy lock would stop all jobs of this node.
//!
//! # The idea
//! Each schedule has a [`QueueStage`]. Between two runs it names the earliest time that it may ask for, and
//! no later run overtakes that. A run takes a *place* under the client's limit, and then its lock. If the
//! lock is busy, the run gives its place back, and gets the next free one once it has the lock. So every
//! place becomes free without waiting for a lock, which excludes deadlock.
//!
//! Thousands of runs may wait, so no step visits them all. Each lock has a *line*, and only its head
//! waits for a place.
//!
//! # Limits
//! The runs of different clients get a lock in the store's order.

use std::{
    collections::{BTreeMap, BTreeSet},
    num::NonZeroU32,
    sync::{Arc, Mutex},
    time::Duration,
};

use simba_backend::{LeaseName, PlannedInstant};
use simba_core::{
    Instant,
    job::Kind,
    schedule::{Calendar, Missed},
};
use simba_parse::{ScheduleError, ScheduleOptions, When};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use super::record::LocalCopy;
use crate::{runtime::wait::lock, schedule::job_status::between};

/// How long it counts that a standby has missed no run. This node may read its record at any time.
const STANDBYS_KNOWN_FOR: Duration = Duration::from_secs(1);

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

    const fn wants_place(self) -> bool {
        matches!(self, Self::Queued { needs_place: true } | Self::Locked)
    }

    /// Whether later runs must leave a place for it. If one of those waits, an idle schedule is about to ask.
    const fn counts_for_limit(self) -> bool {
        self.wants_place() || matches!(self, Self::Running | Self::Locking { has_place: true } | Self::Idle)
    }
}

/// The schedules of one client.
#[derive(Default)]
pub(super) struct Queue(Mutex<Table>);

#[derive(Default)]
struct Table {
    limit: Option<NonZeroU32>,
    entries: BTreeMap<u64, Entry>,
    /// The entries that count for the limit, and then the standbys.
    order: BTreeSet<Position>,
    /// The runs that wait only for a place.
    ready: BTreeSet<Position>,
    /// The line of each lock that a job has ever had.
    lines: BTreeMap<LeaseName, Line>,
    /// When the times of the standbys were last reset.
    standbys_reset_at: PlannedInstant,
    /// How many runs wait.
    waiting: usize,
    /// How many runs have waited noticeably since no run was waiting.
    long_waits: usize,
    /// The names that jobs have ever had. Without them, each start would search all jobs.
    job_names: BTreeSet<LeaseName>,
    /// By its lock and id, each run that has its turn, and until when its duration is usual.
    turns: BTreeMap<(Option<LeaseName>, u64), Instant>,
    /// Those among them that have outlived their time limit and their lease.
    hung: BTreeSet<u64>,
    /// How often the line for the places, and that for each lock, has moved.
    moves: BTreeMap<Option<LeaseName>, u64>,
}

/// The schedules that share a lock.
#[derive(Default)]
struct Line {
    order: BTreeSet<Position>,
    /// The run that has last been first in line.
    head: Option<u64>,
    /// The runs that sleep before a retry.
    retries: BTreeSet<u64>,
}

struct Entry {
    job: Arc<Job>,
    stage: QueueStage,
    /// Its position in the order. A standby is known to have missed no earlier time.
    time: PlannedInstant,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Admitted,
    Locked,
    ByTime,
    Standby,
}

/// The rank of an entry's stage, its time, its job and its id. Only the bound of a range has no job.
type Position = (Rank, PlannedInstant, Option<LeaseName>, u64);

/// The ids of this rank with a time before `time`.
fn earlier(order: &BTreeSet<Position>, rank: Rank, time: PlannedInstant) -> impl Iterator<Item = u64> {
    order.range((rank, PlannedInstant::default(), None, 0)..(rank, time, None, 0)).map(|(.., id)| *id)
}

fn include<T: Clone + Ord>(set: &mut BTreeSet<T>, item: &T, is_included: bool) {
    if is_included {
        set.insert(item.clone());
    } else {
        set.remove(item);
    }
}

impl Entry {
    fn position(&self, id: u64) -> Position {
        let rank = match self.stage {
            QueueStage::Running | QueueStage::Locking { .. } => Rank::Admitted,
            QueueStage::Locked => Rank::Locked,
            QueueStage::Idle | QueueStage::AwaitsRetry | QueueStage::Queued { .. } => Rank::ByTime,
            QueueStage::Standby => Rank::Standby,
        };
        (rank, self.time, Some(self.job.name.clone()), id)
    }
}

/// What does not change in an entry.
struct Job {
    name: LeaseName,
    when: When,
    options: ScheduleOptions,
    copy: Arc<LocalCopy>,
    ending: CancellationToken,
    advanced: Notify,
}

impl Job {
    /// The first past time that its next leader may run, by this node's copy of its record.
    fn first_missed(&self, now: PlannedInstant) -> Option<PlannedInstant> {
        let latest = self.when.last_until(now)?;
        let Some(job) = self.copy.job() else { return Some(PlannedInstant::default()) };
        let unfinished = job.restart.iter().chain(&job.run).find(|run| run.kind == Kind::Scheduled);
        let restart = unfinished.filter(|_| self.options.at_least_once).map(|run| run.scheduled);
        if let Some(time) = restart.or(job.open.first()) {
            return Some(time);
        }

        let missed = match self.options.missed {
            Missed::Skip => None,
            Missed::YoungerThan(age) if between(latest, now) > age => None,
            Missed::UpTo(_) => self.when.next_after(job.cursor),
            _ => Some(latest),
        };
        missed.filter(|missed| job.cursor < *missed)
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

        let may_lock_job = options.lock.as_ref().is_some_and(|lock| self.job_names.contains(lock));
        if !may_lock_job && !self.lines.contains_key(name) {
            return Ok(());
        }

        for Entry { job, .. } in self.entries.values().filter(|entry| !entry.job.ending.is_cancelled()) {
            options.check_lock([job.name.as_str()])?;
            job.options.check_lock([name.as_str()])?;
        }
        Ok(())
    }

    /// Adds an entry to the sets in which its stage belongs, or removes it from them.
    fn index(&mut self, id: u64, is_present: bool) {
        let entry = &self.entries[&id];
        let Entry { job, stage, .. } = entry;
        let position = entry.position(id);

        if stage.counts_for_limit() || *stage == QueueStage::Standby {
            include(&mut self.order, &position, is_present);
        }
        if stage.wants_place() {
            include(&mut self.ready, &position, is_present);
        }

        let Some(lock) = &job.options.lock else { return };
        let line = self.lines.entry(lock.clone()).or_default();
        let awaits_retry = *stage == QueueStage::AwaitsRetry;
        if awaits_retry {
            include(&mut line.retries, &id, is_present);
        }

        let gives_way = awaits_retry && job.options.slots.is_some();
        if !gives_way {
            include(&mut line.order, &position, is_present);
        }
    }

    /// Gives an entry another stage and time.
    fn update(&mut self, id: u64, stage: QueueStage, time: PlannedInstant) {
        self.index(id, false);

        if let Some(entry) = self.entries.get_mut(&id) {
            self.waiting -= usize::from(entry.stage.is_waiting());
            self.waiting += usize::from(stage.is_waiting());
            entry.stage = stage;
            entry.time = time;
        }

        self.index(id, true);
    }

    fn line_of(&self, job: &Job) -> Option<&Line> {
        self.lines.get(job.options.lock.as_ref()?)
    }

    /// Lets the first run in this job's line wait for a place, if the lock has room for it.
    fn choose_head(&mut self, job: &Job) {
        let Some(line) = job.options.lock.as_ref().and_then(|lock| self.lines.get_mut(lock)) else { return };

        let holds = |id| matches!(self.entries[id].stage, QueueStage::Running | QueueStage::AwaitsRetry);
        let first = (0..).zip(&line.order).find(|(_, (.., id))| !holds(id));
        let head = match first {
            Some((holders, (.., id))) if holders < self.entries[id].job.options.slots.unwrap_or(1) => {
                Some(*id)
            }
            _ => None,
        };

        let former = std::mem::replace(&mut line.head, head);
        for id in former.into_iter().chain(head) {
            if let Some(Entry { stage: QueueStage::Queued { .. }, time, .. }) = self.entries.get(&id) {
                self.update(id, QueueStage::Queued { needs_place: Some(id) == head }, *time);
            }
        }
    }

    /// The first run that waits for a place, if there is one for it.
    fn next_to_proceed(&self) -> Option<u64> {
        let first @ (.., id) = self.ready.first()?;
        let is_full = || self.order.range(..first).nth(self.places() as usize - 1).is_some();
        if self.limit.is_some() && is_full() { None } else { Some(*id) }
    }

    /// Moves each run on that may proceed, and wakes it.
    fn advance(&mut self) {
        while let Some(id) = self.next_to_proceed() {
            let Entry { job, stage, time } = &self.entries[&id];
            let job = Arc::clone(job);
            let needs_lock = job.options.lock.is_some() && *stage != QueueStage::Locked;
            let next = if needs_lock { QueueStage::Locking { has_place: true } } else { QueueStage::Running };

            self.update(id, next, *time);
            self.choose_head(&job);
            job.advanced.notify_one();
        }

        if self.waiting == 0 {
            self.long_waits = 0;
        }
    }

    /// A standby that competes with this job, and is not known to be clear until `time`.
    fn standby_before(&self, job: &Job, time: PlannedInstant) -> Option<u64> {
        let order = if self.limit.is_some() { &self.order } else { &self.line_of(job)?.order };
        earlier(order, Rank::Standby, time).next()
    }

    fn reset_standbys(&mut self, now: PlannedInstant) {
        let age = between(self.standbys_reset_at, now).max(between(now, self.standbys_reset_at));
        if age < STANDBYS_KNOWN_FOR {
            return;
        }

        self.standbys_reset_at = now;
        for id in Vec::from_iter(earlier(&self.order, Rank::Standby, PlannedInstant::MAX)) {
            self.update(id, QueueStage::Standby, PlannedInstant::default());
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
        let held = table.entries.get(&self.id)?.job.options.lock.clone();
        table.turns.get(&(held, self.id))?;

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
        copy: Arc<LocalCopy>,
        ending: CancellationToken,
    ) -> Result<Self, ScheduleError> {
        let mut table = lock(&queue.0);
        table.check_names(&name, options)?;

        let job = Arc::new(Job {
            name,
            when: when.clone(),
            options: options.clone(),
            copy,
            ending,
            advanced: Notify::new(),
        });
        let id = table.entries.last_key_value().map_or(0, |(last, _)| last + 1);
        table.entries.insert(
            id,
            Entry { job: Arc::clone(&job), stage: QueueStage::Standby, time: PlannedInstant::default() },
        );
        table.index(id, true);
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

        // Each idle schedule says so whenever it reads the wall clock.
        if stage == QueueStage::Idle && former.stage == stage && former.time == time {
            return;
        }

        table.update(self.id, stage, time);
        table.choose_head(&self.job);
        table.advance();
    }

    /// Notes that this node no longer leads the schedule.
    pub(super) fn stand_by(&self) {
        self.set(QueueStage::Standby, PlannedInstant::default());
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
        if self.job.options.slots.is_some() {
            return None;
        }

        let table = lock(&self.queue.0);
        let id = table.line_of(&self.job)?.retries.first()?;
        Some(table.entries[id].job.name.clone())
    }

    /// Notes that its run has its turn, and usually ends before this time.
    pub(super) fn begin_turn(&self, usual_end: Instant) {
        lock(&self.queue.0).turns.insert((self.job.options.lock.clone(), self.id), usual_end);
    }

    /// Counts the end of its run as a move of the lines behind it.
    pub(super) fn end_turn(&self) {
        let held = self.job.options.lock.clone();
        let turn = lock(&self.queue.0).turns.remove(&(held.clone(), self.id));
        lock(&self.queue.0).hung.remove(&self.id);
        if turn.is_some() {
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
        let mut turns = match line {
            Some(_) => table.turns.range((line.cloned(), 0)..=(line.cloned(), u64::MAX)),
            None => table.turns.range(..),
        };
        turns.any(|(_, usual_end)| now < *usual_end)
    }

    /// Counts a noticeable wait, and returns its number among those since no run was waiting.
    pub(super) fn count_wait(&self) -> usize {
        let mut table = lock(&self.queue.0);
        table.long_waits = if table.waiting > 0 { table.long_waits + 1 } else { 1 };
        table.long_waits
    }

    /// Whether a run before `time` is in line for the same lock, or about to be.
    pub(super) fn has_earlier_rival(&self, time: PlannedInstant) -> bool {
        let table = lock(&self.queue.0);
        let Some(line) = table.line_of(&self.job) else { return false };
        earlier(&line.order, Rank::ByTime, time).any(|id| !line.retries.contains(&id))
    }

    /// Whether a schedule that this node does not lead, or not yet, may have missed a run that belongs before
    /// this one's at `time`.
    pub(super) fn may_overtake_standby(&self, time: PlannedInstant, now: PlannedInstant) -> bool {
        let mut table = lock(&self.queue.0);
        table.reset_standbys(now);

        while let Some(id) = table.standby_before(&self.job, time) {
            let clear_until = table.entries[&id].job.first_missed(now).unwrap_or(now.max(time));
            if clear_until < time {
                return true;
            }
            table.update(id, QueueStage::Standby, clear_until);
        }
        false
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        self.stand_by();

        let mut table = lock(&self.queue.0);
        table.index(self.id, false);
        table.entries.remove(&self.id);
    }
}

#[cfg(test)]
mod tests;
