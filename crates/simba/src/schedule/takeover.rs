//! What a new leader, or a new definition, makes of the records of its schedule. It does no I/O.

use std::time::Duration;

use simba_backend::{Claim, FencingToken, NodeLabel, PlannedInstant, RecordVersion, Repeat};
use simba_core::schedule::{
    Account, Agenda, Calendar, History, Moved, Pause, Policy, RecordedPlan, Run, RunOutcome, Span,
    SwitchedOffBy, has_time,
};
use simba_parse::When;

use crate::schedule::job_status::{between, earlier, end, later, settle_counterparts};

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
    pub(super) spread: Option<Duration>,
    /// `None` in a preview that knows of no node.
    pub(super) node: Option<&'a NodeLabel>,
    pub(super) is_in_set: bool,
    pub(super) token: FencingToken,
    /// Since when this node has had the schedule, and this definition of it.
    pub(super) candidate_since: PlannedInstant,
    pub(super) defined_at: PlannedInstant,
    /// The store may have lost any claim up to this time, and this node has seen none of them.
    pub(super) forgotten_until: Option<PlannedInstant>,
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
    /// The token of the last claim, if its run was interrupted and never restarts.
    pub(super) gave_up: Option<FencingToken>,
    /// A time that is pending, although this expression does not count it.
    pub(super) inherited: Option<PlannedInstant>,
    pub(super) initial_delay: Option<Duration>,
    /// The attempt whose retry this term takes over. The agenda knows nothing of that.
    pub(super) retry: Option<Run>,
    /// Entries for the times that do not run.
    pub(super) skipped: Vec<Run>,
    pub(super) notices: Vec<(PlannedInstant, String)>,
}

impl Takeover<'_> {
    pub(super) fn by_calendar(&self, last: Option<Claim>, pause: &PauseRead) -> Start {
        let is_new_leader = matches!(self.predecessor, Predecessor::EarlierTerm) && self.moved().is_none();
        let retry = self.history.unclaimed_retry(last).cloned();
        let last = last.map(|last| Claim { finished: last.finished || retry.is_some(), ..last });

        let mut start = Start {
            agenda: self.agenda(self.when, last),
            installed: None,
            gave_up: None,
            inherited: None,
            initial_delay: if is_new_leader { self.initial_delay } else { None },
            retry,
            skipped: Vec::new(),
            notices: Vec::new(),
        };

        if let Some(last) = last {
            let was_interrupted = Account::new(self.when.clone(), Some(last)).unfinished().is_some();
            if was_interrupted && last.token < self.token && !start.agenda.restarts(last.planned) {
                start.gave_up = Some(last.token);
            }
        }

        let former = self.former_agenda(last, pause, &mut start.skipped);
        let behind = former.filter(|former| former.account().due(self.former_until()).is_some());
        let has_skipped_former = !start.skipped.is_empty();
        self.install(&mut start, behind.as_ref());
        let installed = start.installed;
        self.skip_while_off(&mut start);
        self.give_up_forgotten(&mut start, pause);
        self.enter_pending_runs(&mut start.agenda, pause);

        let is_own = |time| has_time(self.when, time) && Some(time) > start.installed;
        start.inherited = start.agenda.account().owed().filter(|time| !is_own(*time));

        // Otherwise a time of an earlier expression has arrived since the last run, and runs or is listed.
        if behind.is_none() && !has_skipped_former && start.inherited.is_none() {
            self.give_up_after_edits(&mut start, last, installed);
        }
        if let Some(former) = behind
            && let Some(missed) = start.agenda.account().left_behind(former.account(), self.now)
            && let Some(missed) =
                Span::of(former.account().calendar(), missed.first, missed.last.min(self.former_until()))
        {
            let what = "missed, and not caught up because the schedule has changed since";
            start.skipped.push(Run::skipped(missed, self.token, RunOutcome::Missed));
            start.notices.push((missed.first, what.into()));
        }
        start
    }

    /// The agenda of this term under an expression, with what the history has settled.
    fn agenda(&self, when: &When, last: Option<Claim>) -> Agenda<When> {
        let mut agenda = Agenda::new(when.clone(), self.policy, self.token, last);
        if let Some(last) = last {
            agenda.account_mut().read_interruption(last, self.history);
        }
        settle_by_history(agenda.account_mut(), self.history, self.now);
        agenda
    }

    /// The rest of the last leader's wait under a fixed delay, if it has passed that on with its jitter.
    pub(super) fn continued_wait(&self) -> Option<Duration> {
        let continued = match self.predecessor {
            Predecessor::Definition(_) => self.handover().filter(|_| self.former_plan().is_none()),
            Predecessor::EarlierTerm => self.moved(),
        };

        // The last leader's clock may have been ahead.
        let rest = continued.map(|moved| between(moved.at.max(self.now), moved.next_run));
        rest.or(self.waiting_run().map(|_| self.initial_delay.unwrap_or_default()))
    }

    /// How long any other leader waits for its first run under a fixed delay, without the jitter.
    pub(super) fn first_delay(&self, delay: Duration) -> Duration {
        // The last leader's clock may have been ahead.
        let rest = self.end_of_delay(delay).map(|end| between(self.now, end).min(delay));
        self.initial_delay.or(rest).unwrap_or(delay)
    }

    /// `None` if the records do not say when the delay began.
    fn end_of_delay(&self, delay: Duration) -> Option<PlannedInstant> {
        let last = self.history.runs.iter().find(|run| !run.manual);
        let last_end = last.and_then(|run| match run.duration {
            _ if run.outcome.is_skipped() => Some(run.last_time()),
            duration => duration.map(|_| end(run)),
        });

        // A leader that has run nothing passes on what it has inherited, or the delay that it has begun.
        let plan = self.history.plan.as_ref().filter(|_| self.former_plan().is_none());
        let idle_leader = plan.filter(|plan| last.is_none_or(|run| run.token < plan.token));
        let end = idle_leader.and_then(|plan| plan.first_run).or_else(|| later(last_end?, delay))?;

        Some(self.switched_off_until().and_then(|until| later(until, delay)).map_or(end, |off| off.max(end)))
    }

    /// The attempt whose retry a leader with a fixed delay takes over.
    pub(super) fn retry_by_delay(&self) -> Option<Run> {
        let plan = self.history.plan.as_ref()?;
        let has_delay = plan.pattern.parse::<When>().is_ok_and(|when| when.delay().is_some());
        self.history.handed_over_run().filter(|_| has_delay).cloned()
    }

    /// The token of the last claim, if its run was interrupted. A fixed delay restarts nothing and leaves the
    /// ledger as it is, so the run could otherwise restart once the job has scheduled times again.
    pub(super) fn given_up_by_delay(&self) -> Option<FencingToken> {
        let plan = self.history.plan.as_ref()?;
        let had_times = plan.pattern.parse::<When>().is_ok_and(|when| when.delay().is_none());

        // What that leader has given up stays so until it has claimed another time.
        let is_news = |run: &Run| plan.gave_up.is_none() || run.token >= plan.token;
        match self.history.runs.iter().find(|run| run.is_scheduled_attempt()) {
            Some(run) if had_times && run.outcome == RunOutcome::Interrupted && is_news(run) => {
                Some(run.token)
            }
            _ => plan.gave_up,
        }
    }

    pub(super) fn switched_off_until(&self) -> Option<PlannedInstant> {
        // All nodes of a set load the same keys, so its last leader speaks for them, whatever their labels.
        if self.is_in_set
            && let Some(dropped) = self.switched_off_at()
            && dropped < self.candidate_since
        {
            return self.history.switched_on_after(dropped).into_iter().chain([self.candidate_since]).min();
        }

        let node = self.node?;
        if self.history.has_moved_to(node, self.defined_at) {
            return None;
        }
        self.history.switched_off_until(node).min(Some(self.defined_at))
    }

    /// When the job was switched off on the last leader's node.
    fn switched_off_at(&self) -> Option<PlannedInstant> {
        self.history.plan.as_ref()?.switched_off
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
        let handover = match self.predecessor {
            Predecessor::Definition(next_run) => Moved::new(self.began_at, next_run?),
            Predecessor::EarlierTerm => self.history.handover()?,
        };
        let at = self.edited_at().map_or(handover.at, |edit| edit.min(handover.at));
        Some(Moved::new(at, handover.next_run))
    }

    /// When the last leader's expression was replaced on its own node.
    fn edited_at(&self) -> Option<PlannedInstant> {
        self.former_plan()?.edited
    }

    /// The former expression has no times after this one.
    fn former_until(&self) -> PlannedInstant {
        self.edited_at().map_or(self.now, |edit| edit.min(self.now))
    }

    fn waiting_run(&self) -> Option<PlannedInstant> {
        self.handover()?.waiting_run().filter(|time| Some(*time) > self.switched_off_until())
    }

    /// Enters the run that waited, and the times that only the handover or this takeover has made late.
    fn enter_pending_runs(&self, agenda: &mut Agenda<When>, pause: &PauseRead) {
        // Later times would stand in for a run that a pause has discarded.
        let mut paused = agenda.clone();
        paused.read_pause(pause.version, pause.pause.as_ref(), pause.asked_at, self.now);
        let is_kept = |time: &PlannedInstant| !paused.account().is_paused_at(*time);

        if let Some((waiting, handover)) = self.waiting_run().zip(self.handover()) {
            // Later times have displaced it. A fixed delay has none, and nothing that could be claimed.
            let former = self.former_plan().and_then(|plan| plan.pattern.parse::<When>().ok());
            if let Some(latest) = former.as_ref().unwrap_or(self.when).last_until(handover.at) {
                for time in [waiting, latest].into_iter().filter(is_kept) {
                    self.enter_handed_over(agenda, time);
                }
            }
        }

        // A leader with a slow clock cannot hand over an inherited time that it has not reached.
        let early = self.history.plan.as_ref().and_then(|plan| plan.inherited.filter(|at| *at > plan.since));
        if let Some(time) = early.filter(|time| Some(*time) > self.switched_off_until() && is_kept(time)) {
            self.enter_handed_over(agenda, time);
        }

        if matches!(self.predecessor, Predecessor::Definition(_)) {
            return agenda.account_mut().attend(earlier(self.began_at, REPLACEMENT_TIME), self.now);
        }

        // A leader that has crashed may only have waited for its random delay, unless it was still running.
        let spread = self.history.plan.as_ref().and_then(|plan| plan.spread).max(self.spread);
        let last_run = self.history.runs.iter().find(|run| run.is_scheduled_attempt());
        let last_end = last_run.map(end).unwrap_or_default().min(self.began_at);
        let since = earlier(self.began_at, spread.unwrap_or_default()).max(last_end);
        agenda.account_mut().attend(since, self.now);

        // Without a standby, nobody led in between, and the policy for missed runs applies.
        let is_prompt = |handover: &Moved| {
            self.candidate_since <= handover.at && between(handover.at, self.began_at) < self.handover_time
        };
        let handover = self.moved().or(self.handover().filter(is_prompt));
        if let Some(handover) = handover.filter(|handover| handover.waiting_run().is_none()) {
            agenda.continue_after(handover, self.now);
        }
    }

    /// If the last leader's clock was ahead, a time of this expression is still to come, and runs then. Any
    /// other time would never come, so it runs now, as if that leader had started it.
    fn enter_handed_over(&self, agenda: &mut Agenda<When>, time: PlannedInstant) {
        let is_to_come = time > self.now && has_time(self.when, time);
        if !is_to_come {
            agenda.account_mut().owe(time);
        }
    }

    /// Finds since when this expression counts. `behind` is the agenda of the former expression, if a time
    /// of that is due.
    fn install(&self, start: &mut Start, behind: Option<&Agenda<When>>) {
        let pattern = self.when.to_string();
        // No time may fall between the two expressions.
        let since = self.edited_at().map_or(self.defined_at, |edit| edit.min(self.defined_at));
        start.set_installed(self.history.installed(&pattern, since, behind.is_some()));
        let Some(former_plan) = self.former_plan() else { return };

        if let Ok(former) = former_plan.pattern.parse::<When>()
            && let Some(last_run) = self.history.last_settled_of(&former)
        {
            // Only past times are skipped.
            let installed = start.agenda.follow_move(&former, last_run).min(Some(self.began_at));
            start.set_installed(installed);
        }
        if let Some(former) = behind {
            start.installed = start.agenda.inherit(former);
        }

        let has_begun = start.agenda.first_unclaimed().is_some();
        if let Some(skipped) = start.agenda.skipped_by_installation().filter(|_| has_begun) {
            let what = format!(
                "skipped, because the schedule changed from {:?} to {pattern:?} after it was due",
                former_plan.pattern
            );
            start.notices.push((skipped, what));
        }
    }

    /// After two edits, the last run says nothing about the times until this expression was `installed`.
    fn give_up_after_edits(&self, start: &mut Start, last: Option<Claim>, installed: Option<PlannedInstant>) {
        if !self.is_second_edit(last) {
            return;
        }

        // The ledger would not do: a manual run moves it, and a fixed delay or a pause does not.
        let decided = |run: &Run| Claim { planned: run.last_time(), token: run.token, finished: true };
        let agenda = self.agenda(self.when, self.last_entry().map(decided).or(last));
        let Some(times) = installed.and_then(|until| open_until(&agenda, until)) else { return };

        let run = self.uncertain(times, "the schedule has changed more than once since the last run");
        start.notices.retain(|(time, _)| !run.covers(*time));
        start.notices.extend(run.note.clone().map(|note| (times.first, note)));
        start.skipped.insert(0, run);
    }

    /// A leader that has not stopped before the store restarted may have run any time until then.
    fn give_up_forgotten(&self, start: &mut Start, read: &PauseRead) {
        let is_known = |until: &PlannedInstant| {
            self.history.plan.as_ref().is_some_and(|plan| plan.stopped || plan.elected > Some(*until))
        };
        let may_repeat = self.policy.repeat == Repeat::Unfinished;
        let Some(until) = self.forgotten_until.filter(|until| !may_repeat && !is_known(until)) else {
            return;
        };

        let mut agenda = start.agenda.clone();
        agenda.read_pause(read.version, read.pause.as_ref(), read.asked_at, self.now);
        let Some(times) = open_until(&agenda, until.min(self.now)) else { return };

        let why =
            "the store has restarted without an append-only file, and may have lost the record of this run";
        let run = self.uncertain(times, why);
        start.notices.extend(run.note.clone().map(|note| (times.first, note)));
        start.skipped.extend(self.paused_entry(&agenda, read).into_iter().chain([run]));
        start.set_installed(Some(times.last));
    }

    /// Whether this expression replaces one that has itself replaced another since the last run.
    fn is_second_edit(&self, last: Option<Claim>) -> bool {
        let Some((plan, other)) = self.former_plan().zip(self.history.other_pattern()) else { return false };
        let Ok(former) = plan.pattern.parse::<When>() else { return false };
        let Some(entry) = self.last_entry() else {
            return last.is_some_and(|beginning| beginning.planned < plan.since);
        };

        let time = entry.last_time();
        if !has_time(&former, time) {
            return time < plan.since;
        }

        // Leaders may alternate between two expressions during a deploy, which is still one edit.
        let is_repeated = other == self.when.to_string() && !has_time(self.when, time);
        entry.started.is_some_and(|started| started < plan.since) && !is_repeated
    }

    /// The entry of the latest scheduled time.
    fn last_entry(&self) -> Option<&Run> {
        self.history.runs.iter().rev().filter(|run| !run.manual).max_by_key(|run| run.last_time())
    }

    fn uncertain(&self, times: Span, why: &str) -> Run {
        let mut run = Run::skipped(times, self.token, RunOutcome::Missed);
        run.uncertain = true;
        run.note = Some(format!("uncertain, and not caught up, because {why}"));
        run
    }

    /// Skips the times at which the job was switched off, and records them like those of a pause.
    fn skip_while_off(&self, start: &mut Start) {
        let Some(until) = self.switched_off_until().filter(|until| Some(*until) > start.installed) else {
            return;
        };

        for skipped in self.times_while_off(&start.agenda, Some(until)) {
            let what = skipped.note.as_deref().unwrap_or("not caught up, because the job was switched off");
            start.notices.push((skipped.scheduled, what.into()));
            start.skipped.push(skipped);
        }
        start.set_installed(Some(until));
    }

    fn times_while_off(&self, agenda: &Agenda<When>, until: Option<PlannedInstant>) -> Vec<Run> {
        let Some(times) = until.and_then(|until| open_until(agenda, until)) else {
            return Vec::new();
        };
        if self.is_switch_disputed(times) {
            let why = "one process had the job switched off, and another with the same node label had not";
            return vec![self.uncertain(times, why)];
        }

        // The times that a hung run had blocked before were reported as missed, and stay so.
        let mut entries = Vec::new();
        let mut rest = agenda.clone();
        if self.history.blocked >= Some(times.first)
            && let Some(blocked) =
                self.switched_off_at().and_then(|at| open_until(agenda, at.min(times.last)))
        {
            entries.push(Run::skipped(blocked, self.token, RunOutcome::Missed));
            rest.set_installed(Some(blocked.last));
        }

        if let Some(times) = open_until(&rest, times.last) {
            let mut skipped = Run::skipped(times, self.token, RunOutcome::Paused);
            skipped.error = Some("the job was switched off".to_owned());
            entries.push(skipped);
        }
        entries
    }

    /// Whether the records contradict the note that the last leader's node had the job off at these times.
    fn is_switch_disputed(&self, times: Span) -> bool {
        let Some((plan, noted)) = self.history.plan.as_ref().zip(self.switched_off_at()) else {
            return false;
        };
        let has_run_since =
            self.last_entry().is_some_and(|run| run.started.is_some() && run.scheduled > noted);

        match plan.switched_off_by {
            Some(SwitchedOffBy::Leader) => false,
            Some(SwitchedOffBy::Neighbour) => true,
            // Two services that boot together switch it off and on again, after all these times.
            Some(SwitchedOffBy::Other) => has_run_since || times.last < noted,
            None => has_run_since,
        }
    }

    /// The agenda of an earlier leader's expression. The times that an operator has skipped under it are
    /// added to `entries`.
    fn former_agenda(
        &self,
        last: Option<Claim>,
        read: &PauseRead,
        entries: &mut Vec<Run>,
    ) -> Option<Agenda<When>> {
        let plan = self.former_plan()?;
        let mut agenda = self.agenda(&plan.pattern.parse().ok()?, last);

        agenda.set_installed(plan.installed);
        entries
            .extend(self.times_while_off(&agenda, self.switched_off_until().min(Some(self.former_until()))));
        agenda.set_installed(plan.installed.max(self.switched_off_until()));

        agenda.read_pause(read.version, read.pause.as_ref(), read.asked_at, self.former_until());
        entries.extend(self.paused_entry(&agenda, read));
        Some(agenda)
    }

    fn paused_entry(&self, agenda: &Agenda<When>, read: &PauseRead) -> Option<Run> {
        let mut paused = Run::skipped(agenda.account().paused()?, self.token, RunOutcome::Paused);
        paused.error = read.pause.as_ref().and_then(|pause| pause.reason.clone());
        Some(paused)
    }
}

impl Start {
    const fn set_installed(&mut self, installed: Option<PlannedInstant>) {
        self.installed = installed;
        self.agenda.set_installed(installed);
    }
}

/// The scheduled times from the first open one up to this time.
fn open_until(agenda: &Agenda<When>, until: PlannedInstant) -> Option<Span> {
    Span::of(agenda.account().calendar(), agenda.account().first_open()?, until)
}

/// Settles what the history shows.
pub(super) fn settle_by_history(account: &mut Account<When>, history: &History, now: PlannedInstant) {
    account.read_history(history, now);
    settle_counterparts(account, history, now);
}
