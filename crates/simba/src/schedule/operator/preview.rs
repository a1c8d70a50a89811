//! What a definition of a schedule would do if all nodes had it now. It is the leader's own
//! [takeover](crate::schedule::takeover) and agenda, applied to the records without a write.

use std::{iter::successors, time::Duration};

use simba_backend::{Claim, Claimed, FencingToken, PlannedInstant, RecordVersion};
use simba_core::schedule::{Account, Agenda, Calendar, Pause, Run, RunOutcome, Span, Step};
use simba_parse::{ScheduleOptions, When, text};

use super::{difference::Difference, listing::ScheduleRecord};
use crate::schedule::{
    job_status::later,
    last_claim::last_claim,
    plan::policy,
    stored::definition,
    takeover::{PauseRead, Predecessor, Takeover},
};

/// How a definition compares with the one that has led last.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum DefinitionChange {
    /// The store has no such schedule.
    New,
    /// The expression or the [definition](crate::schedule::Schedule::definition) differs.
    Changed,
    /// Neither differs.
    Unchanged,
}

/// What a definition would do; see [`Preview::of`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Preview {
    /// How it compares with the last leader's.
    pub change: DefinitionChange,
    /// The settings that differ from those that the last leader has recorded. Of all others, the store has
    /// only the hash of the definition.
    pub differences: Vec<Difference>,
    /// The past times that would run, in this order, as soon as their lock and their delays allow. The list
    /// assumes that no further time passes meanwhile, and has at most 1,000 entries.
    pub runs: Vec<PlannedInstant>,
    /// The past times that would not run: [missed](RunOutcome::Missed) ones, and
    /// [those that you have asked to skip](RunOutcome::Paused) with a pause, a switch or a new expression.
    pub skipped: Vec<Run>,
    /// Why a time would not run, as the leader would log it.
    pub notices: Vec<(PlannedInstant, String)>,
    /// The time of a run that waits for its retry, which the change may cancel.
    pub cancelled_retry: Option<PlannedInstant>,
    /// The first run in the future. `None` during a pause that has no end.
    pub next: Option<PlannedInstant>,
}

impl Preview {
    /// Returns what would happen if all nodes had this definition `now`. `job` is what the store has under
    /// its name. `definition` is as for [`Schedule::definition`](crate::schedule::Schedule::definition).
    #[must_use]
    pub fn of(
        job: Option<&ScheduleRecord>,
        when: &When,
        options: &ScheduleOptions,
        definition: Option<&[u8]>,
        now: PlannedInstant,
    ) -> Self {
        Self::of_hash(job, when, options, definition.map(definition::hash).as_ref(), now)
    }

    /// Returns what will happen if nobody changes the job. `None` if its last leader has not recorded its
    /// settings.
    #[must_use]
    pub fn of_unchanged(job: &ScheduleRecord, now: PlannedInstant) -> Option<Self> {
        let plan = job.history.plan.as_ref()?;

        let mut options = ScheduleOptions::default();
        options.missed = text::missed(plan.missed.as_ref()?).ok()?;
        options.at_least_once = plan.restarts?;
        options.max_restarts = plan.max_restarts;
        options.jitter = plan.spread;
        options.initial_delay = plan.initial_delay;
        options.timeout = plan.timeout;
        options.overdue_after = plan.overdue_after;
        options.latest_only = plan.latest_only;

        Some(Self::of_hash(Some(job), job.when.as_ref()?, &options, plan.definition.as_ref(), now))
    }

    fn of_hash(
        job: Option<&ScheduleRecord>,
        when: &When,
        options: &ScheduleOptions,
        hash: Option<&String>,
        now: PlannedInstant,
    ) -> Self {
        let first_delay = when.delay().map(|delay| options.initial_delay.unwrap_or(delay));
        let mut preview = Self {
            change: DefinitionChange::New,
            differences: Vec::new(),
            runs: Vec::new(),
            skipped: Vec::new(),
            notices: Vec::new(),
            cancelled_retry: None,
            next: first_delay.map_or_else(|| when.next_after(now), |delay| later(now, delay)),
        };
        let Some(job) = job else { return preview };

        let plan = job.history.plan.as_ref();
        let is_same = job.pattern.as_deref() == Some(&when.to_string())
            && plan.and_then(|plan| plan.definition.as_ref()) == hash;
        preview.differences = plan.map(|plan| Difference::list(plan, when, options)).unwrap_or_default();
        preview.change = if is_same { DefinitionChange::Unchanged } else { DefinitionChange::Changed };
        if !is_same {
            preview.cancelled_retry = job
                .history
                .runs
                .iter()
                .find(|run| run.awaits_retry() && run.is_in_progress())
                .map(|run| run.scheduled);
        }

        // All nodes get the job, so the last leader's node stands for them.
        let node = plan.and_then(|plan| plan.node.as_ref());
        let last = last_claim(job.last_claim, &job.history, now);
        let next_token = last.and_then(|claim| FencingToken::new(claim.token.get() + 1));
        let takeover = Takeover {
            history: &job.history,
            predecessor: predecessor(job, now),
            when,
            policy: policy(options),
            initial_delay: options.initial_delay,
            spread: options.jitter,
            node,
            is_in_set: false,
            token: job.token.or(next_token).unwrap_or(FencingToken::FIRST),
            candidate_since: now,
            defined_at: now,
            forgotten_until: None,
            handover_time: Duration::ZERO,
            began_at: now,
            now,
        };

        if let Some(delay) = when.delay() {
            preview.next = later(now, takeover.continued_wait().unwrap_or(takeover.first_delay(delay)));
        } else {
            preview.follow(job, last, &takeover, options);
        }

        if let Some(pause) = job.pause.as_ref().filter(|pause| pause.is_active(now)) {
            preview.wait_for(pause, when);
        }
        preview
    }

    /// Moves the next run behind a pause that is in force.
    #[doc(hidden)]
    pub fn wait_for(&mut self, pause: &Pause, when: &When) {
        self.next = pause.end().and_then(|end| when.next_after(end).or(self.next.max(Some(end))));
    }

    /// Turns it into the preview of a job that all nodes switch off: what would have run is skipped.
    pub fn disable(&mut self) {
        let skipped = |time| Run::skipped(Span::single(time), FencingToken::FIRST, RunOutcome::Paused);
        self.skipped.extend(self.runs.drain(..).map(skipped));
        self.next = None;
    }

    /// Takes the steps of a leader whose runs take no time.
    fn follow(
        &mut self,
        job: &ScheduleRecord,
        last: Option<Claim>,
        takeover: &Takeover<'_>,
        options: &ScheduleOptions,
    ) {
        let Takeover { token, now, .. } = *takeover;
        let pause = PauseRead { version: RecordVersion::NONE, pause: job.pause.clone(), asked_at: now };
        let start = takeover.by_calendar(last, &pause);
        let mut agenda = start.agenda;
        self.skipped = start.skipped;
        self.notices = start.notices;

        // The history has no entry for a time that counts as done under a new expression.
        if let Some(time) = agenda.skipped_by_installation()
            && self.notices.iter().any(|(noticed, _)| *noticed == time)
            && self.skipped.iter().all(|run| run.scheduled != time && run.last_time() != time)
        {
            self.skipped.push(Run::skipped(Span::single(time), token, RunOutcome::Paused));
        }

        agenda.read_pause(pause.version, pause.pause.as_ref(), now, now);
        if is_running_scheduled(job) {
            agenda.account_mut().attend(now, now);
        }

        while self.runs.len() < Agenda::<When>::COUNTED as usize
            && let Step::Claim { planned, missed } = agenda.step(now)
        {
            if let Some(times) = agenda.account().unclaimed_before(planned)
                && missed > 0
            {
                self.skipped.push(Run::skipped(times, token, RunOutcome::Missed));
            }

            let is_abandoned = agenda.restarts(planned)
                && options.max_restarts.is_some_and(|limit| !job.history.may_restart(planned, limit));
            if !is_abandoned && !agenda.account().has_succeeded(planned) {
                self.runs.push(planned);
            }
            agenda.claimed(planned, Claimed::Granted, true);
            agenda.finished(planned);
        }
        self.skipped
            .extend(agenda.account().missed().map(|times| Run::skipped(times, token, RunOutcome::Missed)));

        self.skipped.retain(|run| !job.history.covers_skipped(run));
        let skipped = self.skipped.drain(..);
        self.skipped = skipped.flat_map(|run| without_successes(run, agenda.account(), job)).collect();
    }
}

/// Splits skipped times around those that have succeeded.
fn without_successes(run: Run, account: &Account<When>, job: &ScheduleRecord) -> Vec<Run> {
    let times_of = |when: &When| -> Vec<_> {
        let times = successors(when.last_until(run.scheduled), |time| when.next_after(*time));
        times.take(run.missed as usize).collect()
    };
    let is_whole =
        |times: &Vec<_>| times.starts_with(&[run.scheduled]) && times.ends_with(&[run.last_time()]);
    let Some(times) = [account.calendar()].into_iter().chain(&job.when).map(times_of).find(is_whole) else {
        return vec![run];
    };

    let entry_of = |times: &[PlannedInstant]| {
        let (first, rest) = times.split_first()?;
        let span = rest.iter().copied().fold(Span::single(*first), Span::extended_to);
        Some(run.clone().with_times(span))
    };
    times.split(|time| account.has_succeeded(*time)).filter_map(entry_of).collect()
}

/// A leader replaces its definition within its term.
fn predecessor(job: &ScheduleRecord, now: PlannedInstant) -> Predecessor {
    if job.token.is_none() {
        return Predecessor::EarlierTerm;
    }

    // The times that pass during a scheduled run are left to the policy.
    let due =
        if is_running_scheduled(job) { None } else { job.account(now).and_then(|account| account.due(now)) };
    Predecessor::Definition(due.or(job.status(now).next))
}

fn is_running_scheduled(job: &ScheduleRecord) -> bool {
    job.history.runs.iter().any(|run| run.is_in_progress() && !run.manual)
}
