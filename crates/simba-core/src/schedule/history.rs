//! The recent runs of a schedule, and the limit on restarts that follows from them.
//!
//! Leaders write the history in the background, so a write may be late, lost or repeated. Each change can
//! therefore be applied twice, and [`History::settle`] completes the history from the lease and the last
//! claim.

use alloc::{string::String, vec::Vec};

use simba_backend::{FencingToken, NodeLabel, PlannedInstant};

use super::{
    archive::Archive,
    calendar::{Calendar, Span, contains, times_from},
    moved::Moved,
    recorded_plan::RecordedPlan,
    run::{Run, RunOutcome, Spell},
    waiting::Waiting,
};

/// The recent runs of a schedule, and a summary of the earlier ones.
///
/// ```
/// use simba_core::schedule::History;
///
/// /// Why the schedule is failing, if it is.
/// fn cause(history: &History) -> Option<&str> {
///     history.failing_since?;
///     history.runs.iter().find(|run| run.outcome.is_failure())?.error.as_deref()
/// }
/// # use simba_backend::{FencingToken, PlannedInstant};
/// # use simba_core::schedule::{Run, RunOutcome};
/// # let night = PlannedInstant::from_millis(86_400_000).unwrap();
/// # let mut run = Run::new(night, FencingToken::FIRST, RunOutcome::Failed);
/// # run.error = Some("disk full".into());
/// # let mut history = History::default();
/// # history.record(run);
/// assert_eq!(cause(&history), Some("disk full"));
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(default))]
#[non_exhaustive]
pub struct History {
    /// The settings of the last leader that has recorded them. Older versions of Simba record none.
    pub plan: Option<RecordedPlan>,
    /// The last [`KEPT`](Self::KEPT) entries, newest first. The last failure, the last success and the
    /// latest entries before a backfill follow if they are older.
    pub runs: Vec<Run>,
    /// The end of the last successful run.
    #[cfg_attr(feature = "serde", serde(rename = "last_success_ms"))]
    pub last_success: Option<PlannedInstant>,
    /// The first scheduled time since then whose run was missed or was a [failure](RunOutcome::is_failure).
    /// Manual runs do not set it.
    #[cfg_attr(feature = "serde", serde(rename = "failing_since_ms"))]
    pub failing_since: Option<PlannedInstant>,
    /// The number of failures since then.
    pub failures: u32,
    /// See [`served_until`](Self::served_until). It is set only if the last success was a backfill.
    #[cfg_attr(feature = "serde", serde(rename = "served_ms", skip_serializing_if = "Option::is_none"))]
    served: Option<PlannedInstant>,
    /// Set if an operator has retired the schedule: the last token of its lease at that time.
    pub retired: Option<FencingToken>,
    /// The expression that hosts last had beside or before that of the plan, and when it was installed.
    #[cfg_attr(feature = "serde", serde(skip_serializing_if = "Option::is_none"))]
    other_pattern: Option<(String, Option<PlannedInstant>)>,
    /// The expressions of earlier leaders, newest first. Only they know the times of their skipped entries.
    #[cfg_attr(feature = "serde", serde(skip_serializing_if = "Vec::is_empty"))]
    former_patterns: Vec<String>,
    /// The first of the times that were last reported as missed because a hung run blocked them.
    #[cfg_attr(feature = "serde", serde(rename = "blocked_ms", skip_serializing_if = "Option::is_none"))]
    pub blocked: Option<PlannedInstant>,
    /// Until when that run has blocked them, as far as its leader could record it.
    #[cfg_attr(
        feature = "serde",
        serde(rename = "blocked_until_ms", skip_serializing_if = "Option::is_none")
    )]
    blocked_until: Option<PlannedInstant>,
    /// The run that waits, and the token of its term.
    #[cfg_attr(feature = "serde", serde(skip_serializing_if = "Option::is_none"))]
    waiting: Option<(FencingToken, Waiting)>,
    /// When a leader last passed on a run that waited.
    #[cfg_attr(
        feature = "serde",
        serde(rename = "wait_passed_on_ms", skip_serializing_if = "Option::is_none")
    )]
    pub wait_passed_on: Option<PlannedInstant>,
    /// The nodes on which an operator has switched the job off, newest first, and when each got it back.
    #[cfg_attr(feature = "serde", serde(skip_serializing_if = "Vec::is_empty"))]
    pub(super) switched_off: Vec<(NodeLabel, Option<PlannedInstant>)>,
    /// The [repaired](Self::repairs) times that have no entry any more, oldest first.
    #[cfg_attr(feature = "serde", serde(rename = "repaired_ms", skip_serializing_if = "Vec::is_empty"))]
    repaired: Vec<PlannedInstant>,
    /// `None` if it is empty, or an older version has written the history last.
    #[cfg_attr(feature = "serde", serde(skip_serializing_if = "Option::is_none"))]
    archive: Option<Archive>,
    /// The part of the archive that version 0.1.5 reads and writes.
    #[cfg_attr(feature = "serde", serde(skip_serializing_if = "Vec::is_empty"))]
    unpaid: Vec<Run>,
}

/// What follows a run whose term has ended first.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Restart {
    /// It restarts, or has restarted.
    Expected,
    /// A leader will record it as abandoned.
    OverLimit,
    /// It was given up, or the job restarts no runs.
    Never,
}

impl History {
    /// The number of entries that are kept.
    pub const KEPT: usize = 20;

    /// The number of repaired times that are remembered besides the entries. They take a fifth of a record.
    const REPAIRS: usize = 250;

    /// The number of earlier expressions that are remembered.
    const PATTERNS: usize = 4;

    /// The history of a schedule that is retired after the term with this token.
    #[cfg_attr(not(simba_interface), doc(hidden))]
    #[must_use]
    pub fn retired_after(token: FencingToken) -> Self {
        Self { retired: Some(token), ..Self::default() }
    }

    /// Records that a term leads with this plan. The runs of all other terms are over.
    #[cfg_attr(not(simba_interface), doc(hidden))]
    pub fn lead(&mut self, mut plan: RecordedPlan) {
        self.settle(None, |token| token == plan.token);
        if let Some(before) = self.plan.as_ref().filter(|before| before.token == plan.token) {
            plan.elected = before.elected;
        }
        match self.plan.take() {
            Some(before) if before.pattern == plan.pattern => plan.since = before.since,
            Some(before) => {
                self.former_patterns.retain(|known| *known != plan.pattern);
                self.former_patterns.insert(0, before.pattern.clone());
                self.former_patterns.truncate(Self::PATTERNS);
                self.other_pattern = Some((before.pattern, before.installed));
            }
            None => {}
        }

        // This leader has skipped the times at which the job was off. Its next takeover could not tell that
        // another node had the job then, and would skip a time that is still due.
        self.switched_off.retain(|(node, until)| until.is_none() || Some(node) != plan.node.as_ref());

        self.plan = Some(plan);
        self.retired = None;
    }

    /// Whether the history has gone back to before this plan, which a leader has recorded.
    #[cfg_attr(not(simba_interface), doc(hidden))]
    #[must_use]
    pub fn has_lost(&self, plan: &RecordedPlan) -> bool {
        match &self.plan {
            Some(known) if known.token == plan.token => known.pattern != plan.pattern,
            Some(known) => known.token < plan.token,
            None => self.retired < Some(plan.token),
        }
    }

    /// Records that a standby has had another expression than the leader since `started`.
    #[cfg_attr(not(simba_interface), doc(hidden))]
    pub fn stand_by(&mut self, pattern: &str, started: PlannedInstant) {
        if self.other_pattern.as_ref().is_none_or(|(known, _)| known != pattern) {
            self.other_pattern = Some((pattern.into(), Some(started)));
        }
    }

    /// The expression that hosts last had beside or before that of the plan.
    #[cfg_attr(not(simba_interface), doc(hidden))]
    #[must_use]
    pub fn other_pattern(&self) -> Option<&str> {
        self.other_pattern.as_ref().map(|(pattern, _)| pattern.as_str())
    }

    /// The other expressions under which entries may have been written.
    #[doc(hidden)]
    pub fn former_patterns(&self) -> impl Iterator<Item = &str> {
        self.former_patterns.iter().map(String::as_str).chain(self.other_pattern())
    }

    /// When the expression of a new leader was installed, if its node has had it since `started`. `None` is
    /// long ago.
    ///
    /// An expression that hosts had earlier is either a rollback, which is a change like any other, or that
    /// of a host which returns during a deploy. It keeps its first installation only if the recorded plan
    /// `has_missed` a time too, so that a run is due under either.
    #[must_use]
    pub fn installed(
        &self,
        pattern: &str,
        started: PlannedInstant,
        has_missed: bool,
    ) -> Option<PlannedInstant> {
        match (&self.plan, &self.other_pattern) {
            (None, _) => self.retired.map(|_| started),
            (Some(plan), _) if plan.pattern == pattern => plan.installed,
            (_, Some((other, installed))) if other == pattern && has_missed => {
                (*installed).min(Some(started))
            }
            (Some(_), _) => Some(started),
        }
    }

    /// The time up to which successful runs have served the schedule: the end of the last one, or the
    /// scheduled time of a [backfill](Run::backfill).
    #[must_use]
    pub fn served_until(&self) -> Option<PlannedInstant> {
        self.served.or(self.last_success)
    }

    /// The run that waits for its turn.
    #[must_use]
    pub fn waiting(&self) -> Option<&Waiting> {
        self.waiting.as_ref().map(|(_, waiting)| waiting)
    }

    /// Records that a run of the term with this token waits, or waits no more. A former leader changes
    /// nothing.
    #[cfg_attr(not(simba_interface), doc(hidden))]
    pub fn set_waiting(&mut self, token: FencingToken, waiting: Option<Waiting>) {
        if self.plan.as_ref().is_some_and(|plan| plan.token == token) {
            self.waiting = waiting.map(|waiting| (token, waiting));
        }
    }

    /// The move with which the last leader has left the schedule.
    #[cfg_attr(not(simba_interface), doc(hidden))]
    #[must_use]
    pub fn moved(&self) -> Option<Moved> {
        self.plan.as_ref()?.moved
    }

    /// What the last leader has passed on, in a move or in any other graceful handover.
    #[cfg_attr(not(simba_interface), doc(hidden))]
    #[must_use]
    pub fn handover(&self) -> Option<Moved> {
        self.plan.as_ref()?.handed_over.or(self.moved())
    }

    /// Records that the term with this token has ended gracefully. If it was too short to record its plan, it
    /// can still pass on a time that has arrived.
    #[cfg_attr(not(simba_interface), doc(hidden))]
    pub fn hand_over(&mut self, token: FencingToken, handover: Moved) {
        let Some(plan) = &mut self.plan else { return };
        if plan.token == token || (plan.token < token && handover.waiting_run().is_some()) {
            plan.handed_over = Some(handover);
            self.wait_passed_on = handover.waiting_run().and(Some(handover.at));
        }
    }

    /// The scheduled time whose run waits for its turn, or for the next leader.
    #[cfg_attr(not(simba_interface), doc(hidden))]
    #[must_use]
    pub fn waiting_time(&self) -> Option<PlannedInstant> {
        self.waiting().and_then(|waiting| waiting.scheduled).or_else(|| self.handover()?.waiting_run())
    }

    /// Records that the term with this token moves the schedule, or does not after all.
    #[cfg_attr(not(simba_interface), doc(hidden))]
    pub fn set_moved(&mut self, token: FencingToken, moved: Option<Moved>) {
        if let Some(plan) = self.plan.as_mut().filter(|plan| plan.token == token) {
            plan.moved = moved;
        }
    }

    /// The latest scheduled time that has run or was skipped, if it is a time of this calendar. The repaired
    /// times that directly follow it count too.
    #[cfg_attr(not(simba_interface), doc(hidden))]
    #[must_use]
    pub fn last_settled_of(&self, calendar: &impl Calendar) -> Option<PlannedInstant> {
        let last = self.runs.iter().filter(|run| !run.manual).map(Run::last_time).max()?;
        if !contains(calendar, last) {
            return None;
        }

        let is_settled = |time: &PlannedInstant| *time == last || self.repairs().any(|done| done == *time);
        times_from(calendar, last).take_while(is_settled).last()
    }

    /// The latest scheduled time that has run, if it is a time of this calendar.
    #[deprecated(
        since = "0.1.5",
        note = "use `last_settled_of`, which also counts the times that were skipped"
    )]
    #[cfg_attr(not(simba_interface), doc(hidden))]
    #[must_use]
    pub fn last_run_of(&self, calendar: &impl Calendar) -> Option<PlannedInstant> {
        let scheduled = self.runs.iter().filter(|run| !run.manual && !run.outcome.is_skipped());
        let last = scheduled.map(|run| run.scheduled).max()?;
        contains(calendar, last).then_some(last)
    }

    /// Adds where the skipped times end that an older version has only counted. `calendar` is the plan's, and
    /// cannot count the times of earlier expressions.
    #[cfg_attr(not(simba_interface), doc(hidden))]
    pub fn count_skipped(&mut self, calendar: &impl Calendar) {
        let Some(plan) = &self.plan else { return };

        for run in &mut self.runs {
            if run.missed > 1
                && run.until.is_none()
                && Some(run.scheduled) > plan.installed.max(Some(plan.since))
            {
                let count = run.missed.min(Span::COUNTED) as usize;
                run.until = times_from(calendar, run.scheduled).take(count).last();
            }
        }
    }

    /// The past times for which a manual run has succeeded, or that an operator has marked as done.
    pub fn repairs(&self) -> impl Iterator<Item = PlannedInstant> {
        let entries = self.runs.iter().filter(|run| run.is_repair()).map(|run| run.scheduled);
        entries.chain(self.repaired.iter().copied())
    }

    /// The scheduled times that are known to have succeeded, including the [repairs](Self::repairs).
    pub fn successes(&self) -> impl Iterator<Item = PlannedInstant> {
        let entries = self.runs.iter().filter(|run| run.outcome == RunOutcome::Succeeded && !run.manual);
        entries.map(|run| run.scheduled).chain(self.repairs())
    }

    /// Whether an entry for skipped times would say nothing new.
    #[cfg_attr(not(simba_interface), doc(hidden))]
    #[must_use]
    pub fn covers_skipped(&self, run: &Run) -> bool {
        let known =
            self.runs.iter().find(|known| known.outcome == run.outcome && known.scheduled == run.scheduled);

        // The count has a limit. Beyond it, the record of a pause still says which times it has skipped.
        let covers = |known: &Run| {
            known.missed >= run.missed
                && (known.last_time() >= run.last_time() || run.outcome == RunOutcome::Paused)
        };
        let is_repaired = run.missed == 1 && self.successes().any(|time| time == run.scheduled);
        known.is_some_and(covers) || is_repaired
    }

    /// Records that the report of a hung run stands for the times between these two.
    #[doc(hidden)]
    pub const fn block(&mut self, first: PlannedInstant, until: PlannedInstant) {
        self.blocked = Some(first);
        self.blocked_until = Some(until);
    }

    /// Whether that report stands for these missed times.
    #[doc(hidden)]
    #[must_use]
    pub fn was_blocked(&self, missed: &Run) -> bool {
        let Some((first, until)) = self.blocked.zip(self.blocked_until) else { return false };
        missed.covers(first) && missed.last_time() <= until
    }

    /// The first scheduled time of the spell of trouble in which this run has failed, if that was recorded.
    #[doc(hidden)]
    #[must_use]
    pub fn spell_of(&self, run: &Run) -> Option<PlannedInstant> {
        self.runs.iter().find(|known| known.is(run))?.spell.0
    }

    /// Remembers a repaired time without an entry, for as long as the entries reach back to it.
    #[cfg_attr(not(simba_interface), doc(hidden))]
    pub fn add_repair(&mut self, time: PlannedInstant) {
        if let Err(at) = self.repaired.binary_search(&time) {
            self.repaired.insert(at, time);
        }

        let excess = self.repaired.len().saturating_sub(Self::REPAIRS);
        self.repaired.drain(..excess);
    }

    /// The times up to this one may have been repaired, although the history does not say so.
    pub(super) fn forgotten_until(&self) -> Option<PlannedInstant> {
        if self.repaired.len() < Self::REPAIRS { None } else { self.repaired.first().copied() }
    }

    /// The last manual run that has succeeded for the present, and so for all past times.
    #[must_use]
    pub fn last_trigger(&self) -> Option<&Run> {
        self.runs.iter().find(|run| run.manual && !run.backfill && run.outcome == RunOutcome::Succeeded)
    }

    /// When the [last trigger](Self::last_trigger) started, even if its entry is gone.
    pub(super) fn cleared_until(&self) -> Option<PlannedInstant> {
        let started = self.last_trigger().map(|run| run.started.unwrap_or(run.scheduled));
        started.max(self.archive.as_ref().and_then(|archive| archive.cleared_until))
    }

    pub(super) fn archive(&self) -> Archive {
        self.archive.clone().unwrap_or_else(|| Archive::of_unpaid(&self.unpaid))
    }

    fn set_archive(&mut self, archive: Archive) {
        self.unpaid = archive.to_unpaid();
        self.archive = (!archive.is_empty()).then_some(archive);
    }

    /// Makes the history smaller, and records that owed times may be missing. Returns whether it could.
    #[doc(hidden)]
    pub fn drop_oldest(&mut self) -> bool {
        let mut archive = self.archive();
        if !archive.drop_oldest() {
            let Some(run) = self.runs.pop() else { return false };
            archive.cut_until = archive.cut_until.max(Some(run.last_time()));
            if run.is_repair() {
                self.add_repair(run.scheduled);
            }
        }

        self.set_archive(archive);
        true
    }

    /// The entries of scheduled times and of manual runs for them, oldest first, with the archived ones.
    pub(super) fn entries(&self) -> Vec<Run> {
        let (recent, older) = self.runs.split_at(self.runs.len().min(Self::KEPT));

        // Version 0.1.4 archives nothing. But the last failure may be so old that the success of its time has
        // been dropped, so it counts only if it is known to lack one.
        let latest = self.runs.iter().find(|run| !run.manual);
        let is_failing = |run: &Run| self.failing_since.is_some_and(|since| since <= run.scheduled);
        let reliable = older.iter().filter(|run| Some(*run) == latest || is_failing(run));

        let mut entries: Vec<_> = reliable.rev().cloned().collect();
        entries.extend(self.archive().runs().rev());
        entries.extend(recent.iter().rev().cloned());
        entries.retain(|run| !run.manual || run.backfill);
        entries
    }

    /// Adds a run, or replaces what is known about it. Numbers its attempt.
    #[cfg_attr(not(simba_interface), doc(hidden))]
    pub fn record(&mut self, mut run: Run) {
        let Some(at) = self.runs.iter().position(|known| known.is(&run)) else { return self.insert(run) };
        let known = &self.runs[at];
        run.attempt = known.attempt;
        run.retries = known.retries;
        run.given_up = known.given_up;
        run.spell = if run.has_failed() { known.spell } else { Spell(None) };
        let is_outdated = match run.outcome {
            RunOutcome::Running => known.outcome != RunOutcome::Running,
            RunOutcome::Interrupted => known.outcome == RunOutcome::Cancelled,
            _ => false,
        };
        if is_outdated {
            return;
        }

        // A leader may report the end after its successor has counted the run as interrupted.
        let was_miscounted =
            known.has_failed() && matches!(run.outcome, RunOutcome::Succeeded | RunOutcome::Cancelled);
        if was_miscounted && Some(known.ended()) > self.served_until() {
            self.failures = self.failures.saturating_sub(1);
        }
        if run.outcome != known.outcome && !(run.outcome.is_failure() && known.outcome.is_failure()) {
            self.summarize(&mut run, at);
        }

        self.runs[at] = run;
        self.trim();
    }

    fn insert(&mut self, mut run: Run) {
        if !run.manual
            && !run.outcome.is_skipped()
            && let Some(before) = self.last_attempt(run.scheduled)
            && !before.is_retry_of(&run)
        {
            run.attempt = before.attempt.saturating_add(u32::from(run.outcome != RunOutcome::Abandoned));
            run.retries = before.retries.saturating_add(u32::from(before.token == run.token));
        }
        // A node that has lost the store may report a run long after its successors have reported theirs.
        // And an operator may mark a time as done during another run, which is still the latest one.
        let is_later =
            |known: &&Run| known.follows(&run) || (run.is_repair() && known.outcome == RunOutcome::Running);
        let at = self.runs.iter().take_while(is_later).count();
        self.summarize(&mut run, at);
        self.runs.insert(at, run);

        if at <= Self::KEPT
            && let Some(old) = self.runs.get(Self::KEPT)
        {
            let mut archive = self.archive();
            archive.add(old);
            self.set_archive(archive);
        }
        self.trim();
    }

    fn trim(&mut self) {
        let mut entries = self.entries();
        entries.retain(|run| !run.manual);

        let mut archive = self.archive();
        archive.cleared_until = self.cleared_until();
        archive.retain(|run| run.missed > 1 || self.successes().all(|time| time != run.scheduled));
        archive.retain(|run| !run.manual || entries.iter().any(|entry| entry.covers(run.scheduled)));
        archive.truncate();
        self.set_archive(archive);

        let failure = self.runs.iter().position(Run::has_failed);
        let success = self.runs.iter().position(|run| run.outcome == RunOutcome::Succeeded);

        // Without their entries, the ledger would make these count again after a long backfill.
        let claimed = self.runs.iter().position(|run| !run.backfill && !run.outcome.is_skipped());
        let scheduled = self.runs.iter().position(|run| !run.manual);

        let kept = [failure, success, claimed, scheduled];
        for at in (Self::KEPT..self.runs.len()).rev().filter(|at| !kept.contains(&Some(*at))) {
            let dropped = self.runs.remove(at);
            if dropped.is_repair() || makes_up_for_skip(&dropped, &entries) {
                self.add_repair(dropped.scheduled);
            }
        }

        // The last run may still restart, however many entries have followed it.
        let last_run = self.runs.iter().find(|run| !run.manual && !run.outcome.is_skipped());
        let oldest = entries.iter().chain(last_run).map(|run| run.scheduled).min();
        self.repaired.retain(|time| Some(*time) >= oldest);
    }

    /// Counts the outcome of the entry at this index, and gives a failure its spell of trouble.
    fn summarize(&mut self, run: &mut Run, at: usize) {
        if run.is_repair() {
            return self.summarize_backfill(run);
        }

        let later = || self.runs[..at].iter().map(|later| later.outcome);
        let is_latest = later().all(|later| matches!(later, RunOutcome::Running | RunOutcome::Paused));
        // A failure may be recorded after the times that were missed since, which make up for nothing.
        let is_last_result = later().all(|later| later == RunOutcome::Running || later.is_skipped());

        // An operator may have marked a time as done before any leader found the earlier ones missed.
        let serves_it =
            |time| time == run.last_time() || (time > run.last_time() && Some(time) <= self.served_until());
        let is_missed = run.outcome == RunOutcome::Missed && !self.repairs().any(serves_it);

        if run.outcome == RunOutcome::Succeeded && is_latest {
            self.served = None;
            self.last_success = Some(run.ended());
            self.failing_since = None;
            self.failures = 0;
        } else if run.outcome == RunOutcome::Succeeded {
            self.served = self.served.map(|served| served.max(run.ended()));
            self.last_success = self.last_success.max(Some(run.ended()));
        } else if is_last_result && (run.has_failed() || is_missed) {
            self.failures = self.failures.saturating_add(u32::from(run.outcome.is_failure()));
            let owed = (!run.manual).then_some(run.scheduled);
            self.failing_since = self.failing_since.into_iter().chain(owed).min();
            if run.has_failed() {
                run.spell = Spell(self.failing_since.or(Some(run.scheduled)));
            }
        }
    }

    /// A success for last week says nothing about today.
    fn summarize_backfill(&mut self, run: &Run) {
        self.served = self.served_until().max(Some(run.scheduled));
        self.last_success = self.last_success.max(Some(run.ended()));

        let failed =
            self.runs.iter().filter(|other| other.has_failed() && !other.manual).map(|other| other.scheduled);
        let last_owed = self.failing_since.and(failed.max()).max(self.failing_since);
        if last_owed <= Some(run.scheduled) {
            self.failing_since = None;
            self.failures = 0;
        }
    }

    /// Adds what no leader has written: the run of the [last claim](Run::of_claim), and the interruption of
    /// each run whose term is over. `lasts` says whether the term with a token may still be valid.
    #[cfg_attr(not(simba_interface), doc(hidden))]
    pub fn settle(&mut self, claimed: Option<Run>, lasts: impl Fn(FencingToken) -> bool) {
        self.waiting.take_if(|(token, _)| !lasts(*token));

        let is_over = |run: &Run| run.outcome == RunOutcome::Running && !lasts(run.token);
        let mut claimed = claimed.filter(|claimed| !self.is_ahead_of(claimed));
        if let Some(claim) = &claimed
            && let Some(known) = self.runs.iter().find(|known| known.is(claim))
        {
            // An open claim says nothing of an attempt that has failed, and waited for its retry.
            let exit_code =
                if claim.outcome == RunOutcome::Running { known.exit_code } else { claim.exit_code };
            let run = Run { outcome: claim.outcome, exit_code, ..known.clone() };
            // A leader that still leads will write the result.
            let is_news =
                known.outcome == RunOutcome::Running && (is_over(known) || run.outcome != RunOutcome::Ended);
            if is_news {
                self.record(run);
            }
            claimed = None;
        }

        // Oldest first. The claim's run is newer than all of them.
        let runs = self.runs.clone();
        for (at, run) in runs.iter().enumerate().rev() {
            if is_over(run) || has_lost_end(run, &runs[..at]) {
                self.record(Run { outcome: RunOutcome::Interrupted, ..run.clone() });
            }
        }
        if let Some(run) = claimed {
            let outcome = if is_over(&run) { RunOutcome::Interrupted } else { run.outcome };
            self.record(Run { outcome, ..run });
        }
    }

    /// Whether a claim's run is too old to be added, or was never to start: a leader claims a repaired time
    /// only to pass it.
    fn is_ahead_of(&self, claimed: &Run) -> bool {
        let is_later = |run: &Run| {
            !run.outcome.is_skipped() && (run.token, run.scheduled) > (claimed.token, claimed.scheduled)
        };
        let is_known = self.runs.iter().any(|run| run.is(claimed));
        let is_superseded = self.retired.is_some_and(|token| claimed.token <= token)
            || self.plan.as_ref().is_some_and(|plan| claimed.token < plan.token);
        let is_repaired = !claimed.manual && self.successes().any(|time| time == claimed.scheduled);
        !is_known && (is_superseded || is_repaired || self.runs.iter().any(is_later))
    }

    /// How often a run for this scheduled time has started.
    #[must_use]
    pub fn attempts(&self, scheduled: PlannedInstant) -> u32 {
        self.last_attempt(scheduled).map_or(0, |run| run.attempt)
    }

    fn last_attempt(&self, scheduled: PlannedInstant) -> Option<&Run> {
        let is_attempt = |run: &&Run| run.scheduled == scheduled && !run.manual && !run.outcome.is_skipped();
        self.runs.iter().filter(is_attempt).max_by_key(|run| run.attempt)
    }

    /// Whether the interrupted run for this scheduled time may start again.
    #[cfg_attr(not(simba_interface), doc(hidden))]
    #[must_use]
    pub fn may_restart(&self, scheduled: PlannedInstant, max_restarts: u32) -> bool {
        self.last_attempt(scheduled).map_or(1, |run| run.attempt.saturating_sub(run.retries)) <= max_restarts
    }

    /// Records that the term with this token restarts no run of an earlier one, except that for this time.
    #[doc(hidden)]
    pub fn give_up_interrupted(&mut self, token: FencingToken, except: Option<PlannedInstant>) {
        let mut continued: Vec<_> = self.repairs().chain(except).collect();
        for run in self.runs.iter_mut().filter(|run| !run.manual && !run.outcome.is_skipped()) {
            let is_interrupted = run.outcome == RunOutcome::Interrupted && run.token < token;
            run.given_up |= is_interrupted && !continued.contains(&run.scheduled);
            continued.push(run.scheduled);
        }
    }

    /// What leaders have recorded about the restart of this run: their decision, or else their settings.
    /// `by_default` stands for the setting of a leader that records none.
    #[doc(hidden)]
    #[must_use]
    pub fn restart_of(&self, run: &Run, by_default: bool) -> Restart {
        if !run.manual && self.attempts(run.scheduled) > run.attempt {
            return Restart::Expected;
        }

        let plan = self.plan.as_ref();
        let is_given_up = run.given_up || plan.is_some_and(|plan| plan.gave_up == Some(run.token));
        let is_wanted = plan.and_then(|plan| plan.restarts).unwrap_or(by_default);
        if run.manual || is_given_up || !is_wanted {
            return Restart::Never;
        }

        match plan.and_then(|plan| plan.max_restarts) {
            Some(limit) if !self.may_restart(run.scheduled, limit) => Restart::OverLimit,
            _ => Restart::Expected,
        }
    }
}

/// Whether a scheduled run has succeeded for a time that another entry counts as skipped. That happens if a
/// leader with a faster clock has given the time up.
fn makes_up_for_skip(run: &Run, entries: &[Run]) -> bool {
    let skips_it = |other: &Run| other.outcome.is_skipped() && other.covers(run.scheduled);
    run.outcome == RunOutcome::Succeeded && !run.manual && entries.iter().any(skips_it)
}

/// Whether a run seems to be in progress, although its term has started a `newer` one. A term has one run at
/// a time, so the store has lost the record of its end.
fn has_lost_end(run: &Run, newer: &[Run]) -> bool {
    // An operator may mark a time as done during a run.
    let is_next = |next: &Run| next.token == run.token && next.started.is_some() && !next.is_repair();
    run.outcome == RunOutcome::Running && newer.iter().any(|next| !next.outcome.is_skipped() && is_next(next))
}
