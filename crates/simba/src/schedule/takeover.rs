//! What a new leader, or a new definition, makes of the records of its schedule. It does no I/O.

use std::time::Duration;

use simba_backend::{Claim, FencingToken, NodeLabel, PlannedInstant, RecordVersion, Repeat};
use simba_core::schedule::{
    Agenda, Calendar, History, Missed, Moved, Pause, Policy, RecordedPlan, Run, RunOutcome,
};
use simba_schedule::When;

use crate::job_status::{between, earlier};

/// How long the change from one definition to the next may take on a busy host. It needs no call to the
/// store.
const REPLACEMENT_TIME: Duration = Duration::from_secs(1);

/// A read of the pause.
pub(super) struct PauseRead {
    pub(super) version: RecordVersion,
    pub(super) pause: Option<Pause>,
    pub(super) asked_at: PlannedInstant,
}

/// Who has led until now.
#[derive(Clone, Copy)]
pub(super) enum Predecessor {
    EarlierTerm,
    /// Another definition in this term, with the time of its next run.
    Definition(Option<PlannedInstant>),
}

/// Everything that a takeover depends on, besides the ledger and the pause.
pub(super) struct Takeover<'a> {
    pub(super) history: &'a History,
    pub(super) predecessor: Predecessor,
    pub(super) when: &'a When,
    pub(super) policy: Policy,
    pub(super) initial_delay: Option<Duration>,
    pub(super) node: &'a NodeLabel,
    pub(super) token: FencingToken,
    /// Since when this node has had the schedule, and this definition of it.
    pub(super) candidate_since: PlannedInstant,
    pub(super) defined_at: PlannedInstant,
    /// How long a standby may take to acquire a free lease.
    pub(super) handover_time: Duration,
    /// When this definition began to lead.
    pub(super) began_at: PlannedInstant,
    pub(super) now: PlannedInstant,
}

/// How a schedule with scheduled times continues.
pub(super) struct Start {
    pub(super) agenda: Agenda<When>,
    pub(super) installed: Option<PlannedInstant>,
    pub(super) initial_delay: Option<Duration>,
    /// Entries for the times that do not run.
    pub(super) skipped: Vec<Run>,
    pub(super) notices: Vec<(PlannedInstant, String)>,
}

impl Takeover<'_> {
    pub(super) fn by_calendar(&self, last: Option<Claim>, pause: &PauseRead) -> Start {
        let is_new_leader = matches!(self.predecessor, Predecessor::EarlierTerm) && self.moved().is_none();
        let mut start = Start {
            agenda: Agenda::new(self.when.clone(), self.policy, self.token, last),
            installed: None,
            initial_delay: self.initial_delay.filter(|_| is_new_leader),
            skipped: Vec::new(),
            notices: Vec::new(),
        };

        let missed =
            self.former_agenda(last, pause, &mut start.skipped).filter(|former| former.skipped() > 0);
        self.install(&mut start, missed.as_ref());
        self.skip_while_off(&mut start);
        self.inherit_runs(&mut start.agenda);

        // If a time of this expression is due, it stands for those of the old one.
        let next = start.agenda.first_owed().or(start.agenda.first_unclaimed());
        if next.is_none_or(|next| next > self.now)
            && let Some(former) = missed
            && let Some(first) = former.first_unclaimed()
        {
            start.skipped.push(self.skipped(RunOutcome::Missed, first, former.skipped()));
            start
                .notices
                .push((first, "missed, and not caught up because the schedule has changed since".into()));
        }
        start
    }

    /// The time until the first run of a schedule with a fixed delay, unless the delay starts again.
    pub(super) fn rest_of_delay(&self) -> Option<Duration> {
        let continued = match self.predecessor {
            Predecessor::Definition(_) => self.handover().filter(|_| self.former_plan().is_none()),
            Predecessor::EarlierTerm => self.moved(),
        };

        // The last leader's clock may have been ahead.
        let rest = continued.map(|moved| between(moved.at.max(self.now), moved.next_run));
        rest.or(self.waiting_run().map(|_| self.initial_delay.unwrap_or_default()))
    }

    pub(super) fn switched_off_until(&self) -> Option<PlannedInstant> {
        self.history.switched_off_until(self.node).min(Some(self.defined_at))
    }

    /// The last leader's plan, if it has another expression.
    fn former_plan(&self) -> Option<&RecordedPlan> {
        self.history.plan.as_ref().filter(|plan| plan.pattern != self.when.to_string())
    }

    /// The last leader's move to a better node, if it had the same expression.
    fn moved(&self) -> Option<Moved> {
        self.history.moved().filter(|_| self.former_plan().is_none())
    }

    fn handover(&self) -> Option<Moved> {
        match self.predecessor {
            Predecessor::Definition(next_run) => Some(Moved::new(self.began_at, next_run?)),
            Predecessor::EarlierTerm => self.history.handover(),
        }
    }

    fn waiting_run(&self) -> Option<PlannedInstant> {
        self.handover()?.waiting_run().filter(|time| Some(*time) > self.switched_off_until())
    }

    /// Keeps the run that waited due, and the times that only the handover has made late.
    fn inherit_runs(&self, agenda: &mut Agenda<When>) {
        let former = self.former_plan().and_then(|plan| plan.pattern.parse::<When>().ok());
        if let Some((waiting, handover)) = self.waiting_run().zip(self.handover()) {
            // Later times have collapsed into it. A fixed delay has none, and nothing that could be claimed.
            let latest = former.as_ref().unwrap_or(self.when).last_until(handover.at);
            latest.into_iter().for_each(|latest| agenda.keep_due(latest.max(waiting).min(self.now)));
        }

        if let Predecessor::Definition(next_run) = self.predecessor {
            // The same expression has decided about the times before its next run, and reported missed ones.
            let undecided = next_run.filter(|_| former.is_none()).max(agenda.first_unclaimed());
            let is_new = |time: &PlannedInstant| {
                *time > earlier(self.began_at, REPLACEMENT_TIME) && Some(*time) >= undecided
            };
            if let Some(time) = self.when.last_until(self.now).filter(is_new) {
                agenda.keep_due(time);
            }
            return;
        }

        // Without a standby, nobody led in between, and the policy for missed runs applies.
        let is_prompt = |handover: &Moved| {
            self.candidate_since <= handover.at && between(handover.at, self.began_at) < self.handover_time
        };
        let handover = self.moved().or(self.handover().filter(is_prompt));
        if let Some(handover) = handover.filter(|handover| handover.waiting_run().is_none()) {
            agenda.continue_after(handover, self.now);
        }
    }

    /// Finds since when this expression counts. `missed` is the agenda of the former expression, if that has
    /// missed a time.
    fn install(&self, start: &mut Start, missed: Option<&Agenda<When>>) {
        let pattern = self.when.to_string();
        start.set_installed(self.history.installed(&pattern, self.defined_at, missed.is_some()));
        let Some(former_plan) = self.former_plan() else { return };

        if let Ok(former) = former_plan.pattern.parse::<When>()
            && let Some(last_run) = self.history.last_run_of(&former)
        {
            // Only past times are skipped.
            let installed = start.agenda.follow_move(&former, last_run).min(Some(self.began_at));
            start.set_installed(installed);
        }
        if let Some(former) = missed {
            start.installed = start.agenda.inherit(former);
        }

        let has_begun = start.agenda.first_unclaimed().is_some();
        if let Some(skipped) = start.agenda.skipped_by_installation().filter(|_| has_begun) {
            let what = format!(
                "skipped, because the schedule changed from {:?} to {pattern:?} after that time",
                former_plan.pattern
            );
            start.notices.push((skipped, what));
        }
    }

    /// Skips the times at which the job was switched off, and records them like those of a pause.
    fn skip_while_off(&self, start: &mut Start) {
        let Some(until) = self.switched_off_until().filter(|until| Some(*until) > start.installed) else {
            return;
        };

        if let Some(skipped) = self.times_while_off(&start.agenda, self.when) {
            start.notices.push((skipped.scheduled, "not caught up, because the job was switched off".into()));
            start.skipped.push(skipped);
        }
        start.set_installed(Some(until));
    }

    fn times_while_off(&self, agenda: &Agenda<When>, when: &When) -> Option<Run> {
        let until = self.switched_off_until()?;
        let first = agenda.first_unclaimed().filter(|first| *first <= until)?;

        let mut skipped = self.skipped(RunOutcome::Paused, first, count_times(when, first, until));
        skipped.error = Some("the job was switched off".to_owned());
        Some(skipped)
    }

    /// The agenda of an earlier leader's expression, which has skipped the times that it missed. Those that
    /// an operator has skipped are added to `entries`.
    fn former_agenda(
        &self,
        last: Option<Claim>,
        read: &PauseRead,
        entries: &mut Vec<Run>,
    ) -> Option<Agenda<When>> {
        let plan = self.former_plan()?;
        let when: When = plan.pattern.parse().ok()?;
        let policy = Policy { missed: Missed::Skip, repeat: Repeat::Never };
        let mut agenda = Agenda::new(when.clone(), policy, self.token, last);

        agenda.set_installed(plan.installed);
        entries.extend(self.times_while_off(&agenda, &when));
        agenda.set_installed(plan.installed.max(self.switched_off_until()));

        agenda.read_pause(read.version, read.pause.as_ref(), read.asked_at, self.now);
        if let Some((first, count)) = agenda.skipped_by_pause() {
            let mut paused = self.skipped(RunOutcome::Paused, first, count);
            paused.error = read.pause.as_ref().and_then(|pause| pause.reason.clone());
            entries.push(paused);
        }

        agenda.step(self.now);
        Some(agenda)
    }

    const fn skipped(&self, outcome: RunOutcome, first: PlannedInstant, count: u32) -> Run {
        let mut run = Run::new(first, self.token, outcome);
        run.missed = count;
        run
    }
}

impl Start {
    const fn set_installed(&mut self, installed: Option<PlannedInstant>) {
        self.installed = installed;
        self.agenda.set_installed(installed);
    }
}

/// The number of scheduled times from `first` to `until`, as far as the history counts.
pub(super) fn count_times(when: &When, first: PlannedInstant, until: PlannedInstant) -> u32 {
    let times = std::iter::successors(Some(first), |time| when.next_after(*time));
    let numbered = (1..=Agenda::<When>::COUNTED).zip(times.take_while(|time| *time <= until));
    numbered.last().map_or(0, |(count, _)| count)
}
