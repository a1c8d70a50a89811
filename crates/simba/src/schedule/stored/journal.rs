//! Writes a schedule's history in the background, so that a slow or failing write never holds up a run.
//!
//! The runner queues changes. A task on the engine's runtime applies them to the record with compare-and-set,
//! and retries if that fails, also after the term or the schedule has ended. A client that closes waits for
//! one attempt, unless it has no session.

use std::{
    collections::{BTreeMap, VecDeque},
    mem::discriminant,
    sync::{Arc, Mutex, Weak, atomic::Ordering},
    time::Duration,
};

use simba_backend::{
    FailureKind, FencingToken, LeaseName, NodeLabel, PlannedInstant, Record, RecordKind, RecordVersion,
    RecordWrite,
};
use simba_core::{
    Instant,
    schedule::{History, Moved, PendingRetry, RecordedPlan, Run, RunOutcome, SwitchedOffBy, Waiting},
};
use tokio::sync::Notify;

use super::{
    damage,
    history::{self, HISTORY},
    last_seen::LastSeen,
};
use crate::{
    driver::{Event, Shared},
    election::Term,
    error::Error,
    runtime::wait::lock,
    schedule::throttle::{self, Turn},
};

/// The most changes that wait for the store.
const MAX_PENDING: usize = 4 * History::KEPT;

/// The longest pause after a denied write. The history resumes within this time after a grant, and 300 jobs
/// without the privilege cause one error a second.
const MAX_BACKOFF: Duration = Duration::from_secs(300);

/// A change of the history.
#[derive(Clone, Debug)]
pub(crate) enum Change {
    /// A term begins with this plan, and has found this run in the last claim.
    Leads(Term, Box<RecordedPlan>, Option<Run>),
    Run(Run),
    /// This standby has had another expression than the leader since this time.
    StandsBy(String, PlannedInstant),
    /// A run of this term waits for its turn, or waits no more.
    Waits(FencingToken, Option<Waiting>),
    /// This term hands over to a better node, or does not after all.
    Moves(FencingToken, Option<Moved>),
    /// This term has ended gracefully, before this run.
    HandsOver(FencingToken, Moved),
    /// This term has ended gracefully, and claims nothing more.
    Stops(FencingToken),
    /// A claim that lies ahead has held up this term's runs since this time, or does no more.
    HeldUp(FencingToken, Option<PlannedInstant>),
    /// This term's node has had another expression than its plan since this time, or has it no more.
    Edits(FencingToken, Option<PlannedInstant>),
    /// A retry in this term may run under this longer time limit, or without one.
    Extends(FencingToken, Option<Duration>),
    /// A hung run blocks the times between these two, and that has been reported.
    Blocks(PlannedInstant, PlannedInstant),
    /// The job is switched off on this node from this time on.
    SwitchesOff(NodeLabel, PlannedInstant),
    /// Who has done that, in this term or after it.
    AttributesSwitch(NodeLabel, FencingToken, SwitchedOffBy, PlannedInstant),
    /// This node has had the job again since this time.
    SwitchesOn(NodeLabel, PlannedInstant),
    /// This time needs no run, because its counterpart under another expression was repaired.
    Repairs(PlannedInstant),
    /// Too many changes have waited, so owed runs up to this time will never be written.
    Cuts(PlannedInstant),
}

impl Change {
    fn apply(&self, history: &mut History) {
        match self {
            // The term is checked after the record was read. So if a later leader has written since, this
            // write is refused. A handover keeps the lease for it.
            Self::Leads(term, plan, claimed) if term.is_valid() || term.is_kept_for_work() => {
                history.settle(claimed.clone(), |token| token == plan.token);
                history.lead(RecordedPlan::clone(plan));

                let restart = match claimed {
                    Some(run) if run.outcome == RunOutcome::Running && plan.gave_up.is_none() => {
                        Some(run.scheduled)
                    }
                    _ => None,
                };
                history.give_up_interrupted(plan.token, restart);
            }
            Self::Leads(..) => {}
            Self::StandsBy(pattern, started) => history.stand_by(pattern, *started),
            // A term that ended before it recorded its plan settles nothing. Its successor would read the
            // entry under the former expression, and skip the time that has taken the missed one's place.
            Self::Run(run)
                if run.outcome == RunOutcome::Missed
                    && history.plan.as_ref().is_some_and(|plan| plan.token < run.token) => {}
            // No alert reports a run from before a retirement, so the job would return as failing in silence.
            Self::Run(run) if history.has_retired(run.token) => {}
            Self::Run(run) => history.record(run.clone()),
            Self::Waits(token, waiting) => history.set_waiting(*token, waiting.clone()),
            Self::Moves(token, moved) => history.set_moved(*token, *moved),
            Self::HandsOver(token, handover) => history.hand_over(*token, *handover),
            Self::Stops(token) => change_plan(history, *token, |plan| plan.stopped = true),
            Self::HeldUp(token, since) => change_plan(history, *token, |plan| plan.held_up_since = *since),
            Self::Edits(token, since) => change_plan(history, *token, |plan| plan.edited = *since),
            Self::Extends(token, limit) => change_plan(history, *token, |plan| plan.timeout = *limit),
            Self::Blocks(first, until) => history.block(*first, *until),
            Self::SwitchesOff(node, since) => history.switch_off_at(node, *since),
            Self::AttributesSwitch(node, term, by, at) => history.attribute_switch(node, *term, *by, *at),
            Self::SwitchesOn(node, since) => history.switch_on(node, *since),
            Self::Repairs(time) => history.add_repair(*time),
            Self::Cuts(until) => history.cut(*until),
        }
    }

    /// Whether an earlier change need not be written any more.
    fn supersedes(&self, earlier: &Self) -> bool {
        match (self, earlier) {
            (Self::Run(_) | Self::Repairs(_), _) => false,
            (Self::Leads(..), Self::StandsBy(..) | Self::Extends(..)) => true,
            _ => discriminant(self) == discriminant(earlier),
        }
    }
}

/// Changes the plan of this term, unless a later one has replaced it.
fn change_plan(history: &mut History, token: FencingToken, change: impl FnOnce(&mut RecordedPlan)) {
    if let Some(plan) = history.plan.as_mut().filter(|plan| plan.token == token) {
        change(plan);
    }
}

/// The journals of one client.
#[derive(Default)]
struct Journals(Mutex<BTreeMap<LeaseName, Weak<Journal>>>);

/// The history of one schedule on this node.
#[derive(Debug)]
pub(crate) struct Journal {
    shared: Arc<Shared>,
    name: LeaseName,
    pub(crate) last_seen: Arc<LastSeen>,
    state: Mutex<State>,
    /// Not a `watch`, which wakes its waiters in a random order: a simulation could not be replayed.
    writing_ended: Notify,
    /// Notified when a write becomes urgent.
    hurried: Notify,
}

#[derive(Debug, Default)]
struct State {
    /// The record as it was last read or written.
    stored: Option<Record>,
    /// Whether nobody else is known to have written since.
    is_current: bool,
    /// The version that the last write expected. While the record has it, that write may still arrive.
    expected: Option<RecordVersion>,
    /// The changes that are not written yet, each with its number.
    pending: VecDeque<(u64, Change)>,
    count: u64,
    /// The last plan that this node has written, and its term.
    written_plan: Option<(Term, Box<RecordedPlan>)>,
    is_writing: bool,
    /// Whether somebody waits for the pending changes, or they are more than the plan of a new term.
    is_urgent: bool,
    /// Whether the unreadable record that the next write replaces has been reported.
    has_reported_damage: bool,
    /// Whether a task repeats the failed write.
    is_retrying: bool,
    /// The token of the latest term.
    token: Option<FencingToken>,
    /// Why the last attempt failed.
    failure: Option<Error>,
    /// When the last attempt was denied, and the pause before the next one.
    backoff: Option<(Instant, Duration)>,
}

impl State {
    /// Doubles the pause after each failure that only an operator can fix.
    fn update_backoff(&mut self, now: Instant, first_pause: Duration) {
        let is_denied = matches!(
            &self.failure,
            Some(Error::Store(failure)) if matches!(failure.kind, FailureKind::Denied | FailureKind::Unsuitable)
        );
        let pause = self.backoff.map_or(first_pause, |(_, pause)| pause * 2).min(MAX_BACKOFF);

        self.backoff = is_denied.then_some((now, pause));
    }

    fn history(&self) -> History {
        let mut history = history::parse(self.stored.as_ref());

        // A leader records its plan only once. If the store has lost that write, the rest of its term would
        // be read under the former plan.
        if let Some((term, plan)) = &self.written_plan
            && term.is_valid()
            && history.has_lost(plan)
        {
            history.lead(RecordedPlan::clone(plan));
        }

        self.pending.iter().for_each(|(_, change)| change.apply(&mut history));
        history
    }

    /// Whether the next leader would run other times without this change.
    fn is_decision(&self, change: &Change) -> bool {
        match change {
            Change::Run(run) => run.outcome == RunOutcome::Missed || run.pending_retry.is_some(),
            Change::Edits(..) => true,
            Change::Leads(_, plan, _) => {
                let former = history::parse(self.stored.as_ref()).plan;
                plan.gave_up.is_some() || former.is_some_and(|former| former.pattern != plan.pattern)
            }
            _ => false,
        }
    }

    fn push(&mut self, change: Change) {
        if let Change::Leads(term, ..) = &change {
            // A plan erases the last handover, which for an ended term may be its own.
            if !term.is_valid() {
                return;
            }

            self.token = Some(term.token());

            // The leader has just read the history, so an operator may have restored the privileges.
            self.is_current = true;
            self.backoff = None;
        }

        self.pending.retain(|(_, earlier)| !change.supersedes(earlier));
        if self.pending.len() >= MAX_PENDING {
            let oldest_run = self.pending.iter().position(|(_, change)| matches!(change, Change::Run(_)));
            if let Some((_, Change::Run(run))) = self.pending.remove(oldest_run.unwrap_or(0))
                && run.lacks_success()
                && !run.manual
            {
                self.push(Change::Cuts(run.last_time()));
            }
        }

        self.count += 1;
        // Thousands of journals may each wait with one change.
        self.pending.reserve_exact(1);
        self.pending.push_back((self.count, change));
    }

    /// Takes the changes up to this number off the list.
    fn mark_written(&mut self, last: u64) {
        while let Some((_, change)) = self.pending.pop_front_if(|(number, _)| *number <= last) {
            if let Change::Leads(term, plan, _) = change {
                self.written_plan = Some((term, plan));
            }
        }
        self.pending.shrink_to_fit();
        self.is_urgent &= !self.pending.is_empty();
    }
}

impl Journal {
    /// A schedule that starts again continues the journal that still has changes to write, which keeps them
    /// in order.
    pub(crate) fn of(shared: &Arc<Shared>, name: &LeaseName) -> Arc<Self> {
        let all = shared.extension::<Journals>();
        let mut journals = lock(&all.0);
        if let Some(journal) = journals.get(name).and_then(Weak::upgrade) {
            return journal;
        }

        let journal = Arc::new(Self {
            shared: Arc::clone(shared),
            name: name.clone(),
            last_seen: LastSeen::of(shared, name),
            state: Mutex::default(),
            writing_ended: Notify::new(),
            hurried: Notify::new(),
        });
        journals.insert(name.clone(), Arc::downgrade(&journal));
        journal
    }

    /// The history with the changes that are not written yet.
    pub(crate) fn history(&self) -> History {
        lock(&self.state).history()
    }

    /// Adds the waits and the runs that are not written yet to a history from the store. A start counts only
    /// if that history has its run from the ledger, and in progress: the term may be over.
    pub(crate) fn add_unsaved_runs(&self, history: &mut History) {
        for (_, change) in &lock(&self.state).pending {
            let is_news = match change {
                Change::Run(run) if run.outcome == RunOutcome::Running => history.runs.iter().any(|known| {
                    (known.token, known.scheduled, known.outcome) == (run.token, run.scheduled, run.outcome)
                        && known.started.is_none()
                }),
                _ => matches!(change, Change::Run(_) | Change::Waits(..)),
            };
            if is_news {
                change.apply(history);
            }
        }
    }

    /// The version of the record as it was last read or written.
    pub(crate) fn version(&self) -> RecordVersion {
        RecordVersion::of(lock(&self.state).stored.as_ref())
    }

    /// Whether this term has written its plan, and all changes since.
    pub(crate) fn is_saved_by(&self, term: FencingToken) -> bool {
        let state = lock(&self.state);
        state.token == Some(term) && state.pending.is_empty()
    }

    /// Whether the store lacks a change that decides what the next leader runs.
    pub(crate) fn has_unsaved_decision(&self) -> bool {
        let state = lock(&self.state);
        state.pending.iter().any(|(_, change)| state.is_decision(change))
    }

    /// Whether this node has handed a retry over, and the store does not say so yet.
    pub(crate) fn has_unsaved_retry(&self) -> bool {
        let is_retry = |change: &Change| matches!(change, Change::Run(run) if run.pending_retry.is_some());
        lock(&self.state).pending.iter().any(|(_, change)| is_retry(change))
    }

    /// Whether changes are not written yet, and another attempt may succeed without an operator's help.
    pub(crate) fn awaits_store(&self) -> bool {
        let state = lock(&self.state);
        let may_succeed = matches!(state.failure, None | Some(Error::Store(_))) && state.backoff.is_none();
        may_succeed && !state.pending.is_empty()
    }

    /// The history that the next leader would read.
    pub(crate) fn stored_history(&self) -> History {
        history::parse(lock(&self.state).stored.as_ref())
    }

    /// Reads one of the schedule's records.
    pub(crate) async fn read(&self, kind: RecordKind) -> Result<Option<Record>, Error> {
        self.last_seen.read(&self.shared, kind, &self.name).await
    }

    /// Like [`history`](Self::history), with what other nodes have written.
    pub(crate) async fn reload(&self) -> Result<History, Error> {
        // A write that completes during the read would be in neither the reply nor the pending changes.
        let pending = lock(&self.state).pending.clone();
        let known = lock(&self.state).stored.clone();
        let stored = self.read(HISTORY).await?;

        // Such a write is newer than the reply.
        let mut state = lock(&self.state);
        if state.stored == known {
            state.stored.clone_from(&stored);
        }
        let written_plan = state.written_plan.clone();
        Ok(State { stored, pending, written_plan, ..State::default() }.history())
    }

    pub(crate) fn switch_off(self: &Arc<Self>) {
        self.last_seen.is_switched_off.store(true, Ordering::Relaxed);
        let switch = Change::SwitchesOff(self.shared.node.clone(), self.shared.clock.wall());
        let last_term = *lock(&self.last_seen.last_term);
        let attribution = last_term.map(|term| self.attribution(term, SwitchedOffBy::Leader));
        self.change_together([switch].into_iter().chain(attribution));
    }

    pub(crate) fn attribution(&self, term: FencingToken, by: SwitchedOffBy) -> Change {
        Change::AttributesSwitch(self.shared.node.clone(), term, by, self.shared.clock.wall())
    }

    /// Records the plan of a term together with the times that it skips, which no successor could find again.
    pub(crate) fn lead(
        self: &Arc<Self>,
        term: &Term,
        plan: RecordedPlan,
        claimed: Option<Run>,
        skipped: &[Run],
    ) {
        let leads = Change::Leads(term.clone(), Box::new(plan), claimed);
        self.change_together([leads].into_iter().chain(skipped.iter().cloned().map(Change::Run)));

        // The job may have been switched off during the takeover.
        if self.last_seen.is_switched_off.load(Ordering::Relaxed) {
            self.change(self.attribution(term.token(), SwitchedOffBy::Leader));
        }
    }

    /// Records since when this node has had the job again, if this client has switched it off, or the last
    /// read says that it was off.
    pub(crate) fn switch_on(self: &Arc<Self>, since: PlannedInstant) {
        let was_off = self.last_seen.is_switched_off.swap(false, Ordering::Relaxed);
        if was_off || self.history().is_switched_off(&self.shared.node) {
            self.change(Change::SwitchesOn(self.shared.node.clone(), since));
        }
    }

    pub(crate) fn change(self: &Arc<Self>, change: Change) {
        self.change_together([change]);
    }

    /// One write has all of these changes, or none.
    fn change_together(self: &Arc<Self>, changes: impl IntoIterator<Item = Change>) {
        let mut state = lock(&self.state);
        let mut is_urgent = false;
        for change in changes {
            is_urgent |= !matches!(change, Change::Leads(..)) || state.is_decision(&change);
            state.push(change);
        }
        drop(state);

        if is_urgent {
            self.hurry();
        }
        self.flush();
    }

    /// Lets the pending changes pass the [throttle].
    fn hurry(&self) {
        let mut state = lock(&self.state);
        state.is_urgent = !state.pending.is_empty();
        drop(state);
        self.hurried.notify_waiters();
    }

    async fn wait_for_turn(&self) -> Option<Turn> {
        let hurried = self.hurried.notified();
        if lock(&self.state).is_urgent {
            return None;
        }

        tokio::select! {
            biased;
            turn = throttle::turn(&self.shared) => Some(turn),
            () = hurried => None,
        }
    }

    /// Starts an attempt to write the pending changes, unless one was denied recently.
    pub(crate) fn flush(self: &Arc<Self>) {
        let backoff = lock(&self.state).backoff;
        if backoff
            .is_none_or(|(denied_at, pause)| self.shared.clock.now().saturating_since(denied_at) >= pause)
        {
            self.flush_now();
        }
    }

    fn flush_now(self: &Arc<Self>) {
        let mut state = lock(&self.state);
        if !state.pending.is_empty() && !state.is_writing {
            state.is_writing = true;
            drop(state);
            self.shared.finish_before_close(Arc::clone(self).write_all());
        }
    }

    /// Waits until the pending changes are written, or an attempt has failed.
    pub(crate) async fn saved(self: &Arc<Self>) -> Result<(), Error> {
        self.hurry();
        self.flush_now();
        tokio::select! {
            biased;
            () = self.idle() => {}
            () = self.shared.sleep_on_clock(self.shared.timing.renew()) => {}
        }
        lock(&self.state).failure.clone().map_or(Ok(()), Err)
    }

    async fn idle(&self) {
        loop {
            let ended = self.writing_ended.notified();
            if !lock(&self.state).is_writing {
                return;
            }
            ended.await;
        }
    }

    async fn write_all(self: Arc<Self>) {
        let _turn = self.wait_for_turn().await;

        loop {
            // Boxed, so that the journals that wait for their turn take little memory.
            let failure = Box::pin(self.write()).await.err();
            let mut state = lock(&self.state);
            let before = std::mem::replace(&mut state.failure, failure.clone());
            state.update_backoff(self.shared.clock.now(), self.shared.timing.renew());
            if failure.is_none() && !state.pending.is_empty() {
                continue;
            }

            state.is_writing = false;
            self.writing_ended.notify_waiters();

            let needs_retry = matches!(failure, Some(Error::Store(_))) && !state.is_retrying;
            state.is_retrying |= needs_retry;
            drop(state);

            if needs_retry {
                self.retry_in_background();
            }
            if let (None, Some(failure @ (Error::Store(_) | Error::Record(_)))) = (before, failure) {
                let why = failure.to_string().into();
                self.shared.events.publish(Event::HistoryNotSaved { name: self.name.clone(), why });
            }
            return;
        }
    }

    /// An outage usually ends the term too, and only this node knows how its last run ended.
    fn retry_in_background(self: &Arc<Self>) {
        let journal = Arc::clone(self);
        self.shared.spawn(async move {
            while journal.shared.check().is_ok() {
                journal.shared.sleep_on_clock(journal.shared.timing.renew()).await;

                let mut state = lock(&journal.state);
                state.is_retrying = matches!(state.failure, Some(Error::Store(_)));
                if !state.is_retrying {
                    return;
                }
                drop(state);
                journal.flush();
            }
        });
    }

    /// Tries one write.
    async fn write(&self) -> Result<(), Error> {
        let was_current = std::mem::take(&mut lock(&self.state).is_current);
        if !was_current {
            let stored = self.read(HISTORY).await?;
            lock(&self.state).stored = stored;
        }

        let (write, count, unreadable) = {
            let mut state = lock(&self.state);
            let mut history = state.history();
            let unreadable = state.stored.as_ref().filter(|record| damage::is_unreadable(record)).cloned();
            if unreadable.is_some() {
                history.replace_unreadable(self.shared.clock.wall());
            }
            let mut text = history::to_text(&mut history);
            text.shrink_to_fit();

            // A write that has timed out could restore a change that was withdrawn since, such as a move.
            // Only a new version prevents that.
            let version = Some(RecordVersion::of(state.stored.as_ref()));
            let may_be_overwritten = state.expected == version;

            // Only a fresh read proves that the store needs no write. Otherwise the next attempt makes one.
            if !may_be_overwritten && state.stored.as_ref().is_some_and(|record| record.text == text) {
                if !was_current {
                    let count = state.count;
                    state.mark_written(count);
                }
                return Ok(());
            }

            state.expected = version;
            let found = state.stored.as_ref();
            // A former leader may still report the end of its own run.
            let writer = state.token.max(found.and_then(|record| record.token));
            (RecordWrite::new(HISTORY, self.name.clone(), found, writer, text)?, state.count, unreadable)
        };

        if let Some(record) = unreadable {
            self.keep_copy(&record).await?;
        }

        let written = self.shared.write_record(write.clone()).await?;
        if let Some(version) = written {
            self.last_seen.saw_version(HISTORY, version);
            let mut state = lock(&self.state);
            state.stored = Some(write.written(version));
            state.is_current = true;
            state.has_reported_damage = false;
            state.mark_written(count);
        }
        Ok(())
    }

    /// Reports and copies the unreadable record that the next write replaces.
    async fn keep_copy(&self, record: &Record) -> Result<(), Error> {
        if !std::mem::replace(&mut lock(&self.state).has_reported_damage, true) {
            let what = damage::report(record).into();
            self.shared.events.publish(Event::ScheduleNotice {
                name: self.name.clone(),
                planned: None,
                what,
            });
        }

        for (name, text) in damage::copy_of(record)? {
            // A conflict means that the copy exists.
            self.shared.write_record(RecordWrite::new(damage::COPY, name, None, None, text)?).await?;
        }
        Ok(())
    }

    /// Records the start of a run.
    pub(crate) fn start(self: &Arc<Self>, run: Run) -> OpenRun<'_> {
        self.change(Change::Run(run.clone()));
        OpenRun { journal: self, run, retry: None, begun: self.shared.clock.now() }
    }
}

/// A run in progress. Its drop records the end, as an interruption unless it has another outcome by then.
pub(crate) struct OpenRun<'a> {
    journal: &'a Arc<Journal>,
    pub(crate) run: Run,
    /// The retry for which it waits in this term. The next leader gets it if the term ends gracefully.
    pub(crate) retry: Option<(Term, PendingRetry)>,
    begun: Instant,
}

impl OpenRun<'_> {
    /// Takes the duration when the work returns, so that it does not include the wait for a retry.
    pub(crate) fn stop_clock(&mut self) {
        self.run.duration.get_or_insert(self.journal.shared.clock.now().saturating_since(self.begun));
    }
}

impl Drop for OpenRun<'_> {
    fn drop(&mut self) {
        self.stop_clock();
        let mut run = self.run.clone();
        let is_handed_over = |term: &Term| term.end_reason().is_some_and(|reason| !reason.is_loss());
        run.pending_retry =
            self.retry.take().filter(|(term, _)| is_handed_over(term)).map(|(_, retry)| retry);
        if run.is_in_progress() {
            run.outcome = RunOutcome::Interrupted;
        }
        self.journal.change(Change::Run(run));
    }
}
