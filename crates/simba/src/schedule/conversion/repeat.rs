//! Combines the old records with the record that a job may have already.
//!
//! A conversion is repeated after a crash, after an old command has changed what it had read, and after a
//! rollback. Each seal replaces evidence, which from then on only the record has.

use simba_backend::{FencingToken, PlannedInstant};
use simba_core::{
    job::{Debt, Kind, Options, Plan, Reason, Span},
    schedule::{LastRun, Pause},
};
use simba_parse::When;

use super::{Circumstances, Old, OldRecords, plan::unknown_node, seals};
use crate::schedule::record::Job;

/// Old nodes may have run such a time, or an operator may have done its work without the record.
const IN_DOUBT: Debt = Debt { reason: Reason::Missed, is_cleared: false, is_uncertain: true, is_late: false };

impl OldRecords {
    /// The job with everything that these records say. `None` for a new job, and for an old one whose
    /// expression is unknown.
    pub(in crate::schedule) fn applied_to(
        &self,
        stored: Option<&Job>,
        circumstances: Circumstances<'_>,
    ) -> Option<Job> {
        let outdated = stored.and_then(|stored| self.outdate(stored));
        let stored = outdated.as_ref().or(stored);
        if let Some(ready) = stored.filter(|job| !job.is_converting) {
            return Some(self.owe_unknown_runs(ready.clone()));
        }

        let pause = self.pause_after(stored.and_then(|job| job.pause.as_ref()));
        if self.last_leader().is_some() {
            let old = Old::of(self, pause.as_ref(), circumstances)?;
            let mut job = old.convert(self, circumstances.routes)?;
            stored.inspect(|stored| old.keep_earlier_debts(&mut job, stored));
            return Some(job);
        }

        let mut job = stored.cloned().or_else(|| self.retired_job(circumstances.fallback?))?;
        job.is_converting = false;
        job.skip_until =
            job.skip_until.max(pause.as_ref().and_then(|pause| pause.resumed).unwrap_or_default());
        job.pause = pause;
        Some(self.owe_unknown_runs(job))
    }

    /// If an old node has led the job since a rollback, returns its record as one that awaits a conversion.
    pub(in crate::schedule) fn outdate(&self, stored: &Job) -> Option<Job> {
        if stored.is_converting || self.last_leader() <= Some(stored.token) {
            return None;
        }

        // No old node has caught up on the times before its first term. An edit has overwritten that date.
        let first_plan =
            self.history.plan.as_ref().filter(|_| self.history.former_patterns().next().is_none());
        let returned = first_plan.map_or(stored.cursor, |plan| plan.since);
        let mut job = Job { is_converting: true, ..stored.clone() };
        let runs = stored
            .run
            .iter()
            .chain(&stored.restart)
            .filter(|run| run.kind == Kind::Scheduled && !run.is_moot);
        job.owed.add(runs.map(|run| run.time().labelled(Debt { reason: Reason::Interrupted, ..IN_DOUBT })));
        if !stored.is_retired() {
            owe_until(&mut job, returned);
        }
        Some(job)
    }

    /// The operators' pause. `replaced` is the one that its seal has replaced.
    fn pause_after(&self, replaced: Option<&Pause>) -> Option<Pause> {
        let mut pause = self.stored_pause()?;
        let Some(added) = pause.reason.as_deref().and_then(|reason| reason.strip_prefix(seals::REASON))
        else {
            return Some(pause);
        };
        if seals::is_seal(&pause) {
            return replaced.cloned();
        }

        // An old command has lifted the seal, or has appended the reason of its own pause.
        pause.reason = added.strip_prefix("; ").map(Into::into);
        match replaced.filter(|replaced| pause.resumed.is_none() && replaced.is_active(pause.since)) {
            Some(replaced) => Some(replaced.merged_with(&pause)),
            None => Some(pause),
        }
    }

    /// The last claim and the pause outlast a retirement.
    fn retired_job(&self, when: &When) -> Option<Job> {
        if self.has_any_seal() || (self.claim.is_none() && self.stored_pause().is_none()) {
            return None;
        }

        let token = self.claim.map_or(FencingToken::FIRST, |claim| claim.token);
        let floor = self.claim.map(|claim| claim.planned).unwrap_or_default();
        let plan = Plan { when: when.clone(), options: Options::default() };
        Some(Job { retired: Some(token), floor, ..Job::new(plan, token, unknown_node(), floor) })
    }

    /// An old leader can claim times while the pause is not sealed, and then fail to record them.
    fn owe_unknown_runs(&self, mut job: Job) -> Job {
        let claim = self.claim.filter(|claim| claim.token > job.token && !job.is_retired());
        if let Some(run) = claim.and_then(|claim| LastRun::read(claim, Some(&job.plan.when)))
            && !run.by_hand
        {
            owe_until(&mut job, run.at);
            job.floor = job.floor.max(run.at);
        }
        job
    }
}

/// Owes the times up to this one that the record has not started.
fn owe_until(job: &mut Job, until: PlannedInstant) {
    let after = |time: PlannedInstant| PlannedInstant::from_millis(time.as_millis() + 1).unwrap_or(time);
    let unentered = Span::between(&job.plan.when, job.cursor, until);
    let times = job.open.within(PlannedInstant::default()..=until).into_iter().chain(unentered);

    job.owed.add(times.map(|span| span.labelled(IN_DOUBT)));
    job.open = job.open.within(after(until)..=PlannedInstant::MAX);
    job.cursor = job.cursor.max(until);
}

impl Old<'_> {
    /// A rollback deletes the history, so only the `stored` record knows what was owed before it.
    fn keep_earlier_debts(&self, job: &mut Job, stored: &Job) {
        job.floor = job.floor.max(stored.floor);
        job.cursor = job.cursor.max(stored.floor);

        let since = job.since;
        let unknown_until = job.owed.first().into_iter().chain(job.open.first()).fold(since, Ord::min);

        let mut from = PlannedInstant::default();
        let mut repaired = Vec::from_iter(self.account.successes().filter(|time| *time < unknown_until));
        repaired.sort_unstable();
        for gap_end in repaired.into_iter().chain([unknown_until]) {
            let shifted = |by| PlannedInstant::from_millis(gap_end.as_millis().saturating_add_signed(by));
            for span in stored.owed.within(from..=shifted(-1).unwrap_or_default()) {
                let debt = Debt { is_uncertain: true, is_late: false, ..span.label };
                job.owed.add([span.labelled(debt)]);
            }
            from = shifted(1).unwrap_or(gap_end);
        }
        job.cut =
            job.cut.max(stored.cut.filter(|cut| *cut < since && Some(*cut) > self.history.marked_until));
    }
}
