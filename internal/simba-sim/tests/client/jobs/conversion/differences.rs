//! Compares the views of a job with those of its converted record. The dumps of the releases use it too.

use std::{collections::BTreeMap, fmt::Debug, num::NonZeroU32, time::Duration};

use simba::{
    FencingToken, PlannedInstant,
    schedule::{
        History, Missed, OwedList, OwedTime, Run, RunOutcome, ScheduleRecord, State, Status, When,
        conversion::{self, SideRecords},
    },
};
use simba_core::job::{
    AlertKind, AttemptId, Event, Job, Kind, MAX_MARKS, Outcome, Reason, Reply, Term, step,
};

// The kinds of differences that are not faults. These change what is owed, or what may still start.
const DISPLACED: &str = "conversion: a run that a later one has displaced before a handover is owed";
const BETWEEN_MARKS: &str = "conversion: a due time before more marks than the record holds is owed";
const OPEN_BUT_CUT: &str = "conversion: a waiting run before the latest 1,000 is open, but not listed";
const FAST_CLOCK: &str = "conversion: a time that only its leader's clock has reached is not due yet";
const BEHIND_CLAIM: &str =
    "conversion: a missed time is final even if a clock that went back has claimed less";
const DELAY: &str = "conversion: an `after` run is due from the end of its own delay";
const FINAL: &str = "conversion: an interruption that the last leader would not restart is final";
const UNFINISHED_CLAIM: &str = "conversion: a failure is final even if its claim is not finished yet";
const LOST_END: &str = "conversion: an attempt that a later one follows without its end is owed";
const CANCELLED: &str = "conversion: a cancellation that no leader has seen takes effect";
const PAUSED_RETRY: &str =
    "conversion: a pause ends a retry that is due in it, before any leader has seen it";
const DOUBTFUL_RETRY: &str = "conversion: a retry that the last claim does not confirm is interrupted";
const BEHIND_TRIGGER: &str = "conversion: a retry is owed while the old leader runs a trigger before it";

// These change the details of an entry.
const PUSHED_OUT: &str = "conversion: the entry for displaced runs pushes the oldest one out of a full log";
const JOINED: &str = "conversion: displaced runs join the entry of the missed runs before them";
const START_FORGOTTEN: &str = "conversion: the start of an attempt that has left the log is not kept";
const START_ASSUMED: &str = "conversion: an attempt that only the ledger has gets a start";
const START_KEPT: &str = "conversion: the log has the start of an attempt that the archive lacks";
const STILL_UNCERTAIN: &str = "conversion: an attempt is uncertain if an earlier one of its run was";

// These change the state or the next run.
const NEW_TERM: &str =
    "conversion: a run shows its leader, even if that was elected after the lease was read";
const MOVE: &str = "conversion: a job has no leader during a move";
const PASSED_ON: &str = "conversion: a run that was handed over is not waiting until its new leader says so";
const RETRY_WAIT: &str = "conversion: a job can be overdue while a run waits for its retry";
const INHERITED: &str = "conversion: the next run is one that waits under an earlier expression";

// Only the old view finds the job late.
const LATE_SINCE_LAST_RUN: &str = "conversion: a job is not overdue just after a run or a pause";
const COALESCED: &str = "conversion: a run that stands for earlier ones is late from its own time";
const INITIAL_DELAY: &str = "conversion: no run is late during the initial delay of the first leader";
const HELD_UP: &str = "conversion: a leader's slow clock holds a job up only until the next time";
const REPAIRED: &str = "conversion: a missed time is not late once its counterpart is repaired";
const NOT_LISTED: &str = "conversion: a time that no leader has recorded, and no list has, is not late";

// Only the record finds it late.
const BACKLOG: &str = "conversion: a backlog under last=N is late from its oldest time";
const LATE_RESTART: &str = "conversion: a restart is late even if a later time was marked";
const LATE_FAILURE: &str = "conversion: a failing job is late even if its first loss was during a success";
const LATE_SINCE_EDIT: &str = "conversion: a run that was due before its expression was recorded can be late";
const CATCH_UP: &str = "conversion: a run that has waited for a success stays late while it runs";
const BEFORE_MARK: &str = "conversion: a due time stays late although a later one was marked";
const OVERTAKEN: &str = "conversion: a time that has passed during a run is late until it runs";
const INSIDE_ENTRY: &str = "conversion: a missed time between the ends of its entry is late too";
const DISPLACED_IS_LATE: &str =
    "conversion: a run that was displaced before a handover is late from its time";

// These change only the lateness that a view shows.
const AFTER_MARK: &str = "conversion: a time that has passed before a mark is late from that mark";
const FAILURE_WITH_SPREAD: &str = "conversion: a failed or interrupted run is late after its random delay";
const NO_SPREAD: &str = "conversion: a missed time is late without its random delay";
const LATE_IN_RUN: &str = "conversion: a run in progress is late from its own time";
const LATENESS: &str = "conversion: the lateness differs, on the same side of its limit";

pub(crate) struct Difference {
    /// `None` for a fault of the conversion.
    pub(crate) cause: Option<&'static str>,
    pub(crate) text: String,
}

struct Comparison<'a> {
    old: &'a ScheduleRecord,
    old_list: OwedList,
    old_status: Status,
    converted: Job<When>,
    viewed: Job<When>,
    ended: Option<FencingToken>,
    now: PlannedInstant,
    found: Vec<Difference>,
}

pub(crate) fn find(
    old: &ScheduleRecord,
    side: SideRecords<'_>,
    routes: &[String],
    now: PlannedInstant,
) -> Vec<Difference> {
    // The old views do not read a cancellation.
    let Some(converted) = conversion::convert(old, SideRecords { cancel: None, ..side }, routes, now) else {
        assert!(old.when.is_none(), "{} is not converted", old.name);
        return Vec::new();
    };

    let ended = converted.ended(conversion::leader(old));
    let viewed = converted.viewed(now, ended);
    let (old_list, old_status) = (old.owed_list(now), old.status(now));
    let mut comparison =
        Comparison { old, old_list, old_status, converted, viewed, ended, now, found: Vec::new() };

    comparison.owed_times();
    comparison.history();
    comparison.status();
    comparison.size();
    if old.leader.is_none() {
        comparison.first_alerts();
        comparison.first_runs(comparison.converted.clone());
        comparison.cancellation(conversion::convert(old, side, routes, now).unwrap());
    }
    comparison.found
}

/// Each time, and whether it is cleared.
fn by_time(list: &OwedList) -> BTreeMap<PlannedInstant, (OwedTime, bool)> {
    let times =
        list.times.iter().map(|time| (*time, false)).chain(list.cleared.iter().map(|time| (*time, true)));
    times.map(|entry| (entry.0.scheduled, entry)).collect()
}

impl Comparison<'_> {
    fn compare<T: PartialEq + Debug>(&mut self, what: &str, old: T, new: T, cause: Option<&'static str>) {
        if old != new {
            self.found.push(Difference { cause, text: format!("{what} was {old:?}, and is {new:?}") });
        }
    }

    fn owed_times(&mut self) {
        let new_list = self.viewed.owed_list();
        self.compare("the cut", self.old_list.cut_until, new_list.cut_until, None);

        let (old, new) = (by_time(&self.old_list), by_time(&new_list));
        for time in old.keys().chain(new.keys().filter(|time| !old.contains_key(time))) {
            let (old, new) = (old.get(time).copied(), new.get(time).copied());
            self.compare("an owed time", old, new, self.cause_for_time(old, new));
        }
    }

    fn cause_for_time(
        &self,
        old: Option<(OwedTime, bool)>,
        new: Option<(OwedTime, bool)>,
    ) -> Option<&'static str> {
        let Some((mut old, was_cleared)) = old else {
            let (new, _) = new?;
            let was_cut = Some(new.scheduled) <= self.old_list.cut_until.min(self.converted.handed_over);
            return match new.outcome {
                Some(RunOutcome::Missed) if was_cut => Some(DISPLACED),
                Some(RunOutcome::Paused) | None => self.delay(),
                Some(_) => None,
            };
        };
        let owed = self.converted.owed.within(old.scheduled..=old.scheduled);
        let is_handed_over = self.converted.handed_over >= Some(old.scheduled);
        if old.outcome.is_none() && self.converted.marked.len() == MAX_MARKS - 1 && !owed.is_empty() {
            return Some(BETWEEN_MARKS);
        }
        if old.outcome.is_none() && is_handed_over && !owed.is_empty() {
            return Some(DISPLACED);
        }

        if old.outcome.is_none_or(RunOutcome::is_skipped) && new.is_none() && old.scheduled > self.now {
            return Some(FAST_CLOCK);
        }

        let is_open = !self.viewed.open.within(old.scheduled..=old.scheduled).is_empty();
        if new.is_none() && is_open && Some(old.scheduled) <= self.old_list.cut_until {
            return Some(OPEN_BUT_CUT);
        }

        let (new, is_cleared) = new?;
        let mut cause = None;
        let awaits_retry = self.waiting_run().is_some_and(|run| run.scheduled == old.scheduled);
        if awaits_retry && self.has_paused_retry() {
            (old.outcome, old.is_final, old.needs_repair) = (new.outcome, true, true);
            cause = Some(PAUSED_RETRY);
        }
        if awaits_retry && self.has_doubtful_retry() {
            (old.outcome, old.is_final, old.needs_repair) = (new.outcome, new.is_final, new.needs_repair);
            cause = Some(DOUBTFUL_RETRY);
        }
        let is_behind_claim = self.old.last.is_some_and(|last| last.at < old.scheduled);
        if old.outcome == Some(RunOutcome::Missed) && !old.is_final && is_behind_claim {
            (old.is_final, old.needs_repair) = (true, true);
            cause = Some(BEHIND_CLAIM);
        }
        if new.started.is_none() && !self.converted.log.0.iter().any(|entry| entry.started == old.started) {
            (old.started, old.is_manual) = (None, false);
            cause = Some(START_FORGOTTEN);
        }
        if old.started.is_none() && new.started.is_some() {
            old.started = new.started;
            cause = Some(if old.outcome == Some(RunOutcome::Running) { START_ASSUMED } else { START_KEPT });
        }
        if old.needs_repair && !old.is_final && new.is_final {
            old.is_final = true;
            cause = Some(FINAL);
        }
        let is_claimed = self.old.last.is_some_and(|last| last.at == old.scheduled && !last.is_over);
        if is_claimed
            && matches!(old.outcome, Some(RunOutcome::Failed | RunOutcome::TimedOut))
            && !old.is_final
        {
            (old.is_final, old.needs_repair) = (true, true);
            cause = Some(UNFINISHED_CLAIM);
        }
        if old.outcome == Some(RunOutcome::Running) && !old.is_manual && !owed.is_empty() {
            old.needs_repair = true;
            cause = Some(LOST_END);
        }
        cause.filter(|_| (old, was_cleared) == (new, is_cleared))
    }

    fn waiting_run(&self) -> Option<&Run> {
        self.old.history.runs.iter().find(|run| run.awaits_retry())
    }

    fn has_paused_retry(&self) -> bool {
        let due = self.waiting_run().map(|run| run.pending_retry.map_or(self.now, |retry| retry.due));
        let paused_until = self.old.pause.as_ref().map(|pause| pause.end().unwrap_or(self.now));
        due.is_some() && due <= paused_until && self.viewed.run.is_none()
    }

    fn has_doubtful_retry(&self) -> bool {
        let waiting = self.old.history.handed_over_run();
        let is_claimed =
            |run: &Run| self.old.last.is_some_and(|last| last.at == run.scheduled && !last.is_over);
        waiting.is_some_and(|run| !is_claimed(run))
            && self.converted.run.as_ref().is_some_and(|run| run.retry.is_none())
    }

    /// Why a run may be over only in the new view.
    fn why_ended(&self) -> Option<&'static str> {
        self.has_paused_retry()
            .then_some(PAUSED_RETRY)
            .or(self.has_doubtful_retry().then_some(DOUBTFUL_RETRY))
    }

    /// Why only the record may find its run hung: the old leader could not write its end.
    fn why_hung(&self) -> Option<&'static str> {
        let latest = self.old.history.runs.iter().find(|run| !run.outcome.is_skipped());
        let is_followed = latest.is_some_and(|run| run.outcome != RunOutcome::Running);
        (self.old.leader.is_some() && is_followed).then_some(LOST_END)
    }

    fn history(&mut self) {
        let (old, new) = (&self.old.history, self.converted.history(self.ended));
        let fields = |run: &Run| {
            let place = (
                run.scheduled,
                run.last_time(),
                run.missed,
                run.started,
                run.duration,
                run.node.clone(),
                run.token,
            );
            let flags = (run.manual, run.backfill, run.attempt, run.retried, run.uncertain);
            (
                place,
                flags,
                run.outcome,
                run.exit_code,
                run.error.clone(),
                run.stderr.clone(),
                run.note.clone(),
            )
        };

        let is_displaced = self.converted.handed_over.is_some() && !self.converted.owed.is_empty();
        let is_paused = self.has_paused_retry().then_some(PAUSED_RETRY);
        for (at, run) in old.runs.iter().filter(|run| !old.is_no_longer_owed(run)).enumerate() {
            let kept = new.runs.iter().map(fields).find(|kept| *kept == fields(run));
            let begins_alike = |entry: &Run| (entry.scheduled, entry.outcome) == (run.scheduled, run.outcome);
            let mut uncertain = run.clone();
            uncertain.uncertain = true;
            let is_uncertain = new.runs.iter().any(|entry| fields(entry) == fields(&uncertain));
            let cause = match () {
                () if run.started.is_none() && run.outcome == RunOutcome::Running => Some(START_ASSUMED),
                () if is_displaced && at + 1 >= History::KEPT => Some(PUSHED_OUT),
                () if is_displaced
                    && run.outcome == RunOutcome::Missed
                    && new.runs.iter().any(begins_alike) =>
                {
                    Some(JOINED)
                }
                () if run.outcome == RunOutcome::Running && is_uncertain => Some(STILL_UNCERTAIN),
                () if run.awaits_retry() => is_paused,
                () => None,
            };
            self.compare("an entry", Some(fields(run)), kept, cause);
        }

        self.compare(
            "the first failure",
            old.failing_since,
            new.failing_since,
            is_displaced.then_some(DISPLACED).or(is_paused),
        );
        self.compare("the last success", old.last_success, new.last_success, None);
        self.compare("the number of failures", old.failures, new.failures, is_paused);
        for (node, _) in old.switches() {
            self.compare(
                "a switch",
                old.is_switched_off(node),
                self.converted.switches.is_disabled(node),
                None,
            );
        }
        self.compare("the pause", &self.old.pause, &self.viewed.pause.clone(), None);
    }

    fn status(&mut self) {
        let old = self.old_status;
        let leader = conversion::leader(self.old);
        let new = Status::of_record(&self.viewed, leader, self.now);
        let is_newly_led = (self.old.leader.is_none() && leader.is_some()).then_some(NEW_TERM);
        let awaits_retry = self.viewed.run.as_ref().is_some_and(|run| run.retry.is_some());

        let cause = match (old.state, new.state) {
            (State::NoLeader, _) => is_newly_led,
            (_, State::NoLeader) => self.old.history.moved().map(|_| MOVE),
            (State::Waiting, State::Ok) if self.old.history.waiting().is_none() => Some(PASSED_ON),
            (State::Overdue, _) if !old.is_hung => self.why_not_late(),
            (State::Running, State::Overdue) if !new.is_hung && awaits_retry => Some(RETRY_WAIT),
            (_, State::Overdue) if !new.is_hung => self.why_late(),
            (_, State::Overdue) => self.why_hung(),
            _ => None,
        };
        let is_ended = self.why_ended();
        self.compare("the state", old.state, new.state, cause.or(is_ended));
        self.compare("running", old.is_running, new.is_running, is_newly_led.or(is_ended));
        self.compare("hung", old.is_hung, new.is_hung, self.why_hung());
        self.compare("the failures", old.failures, new.failures, is_ended);
        self.compare("the last failure", old.last_failure, new.last_failure, is_ended);
        let is_ahead = old.next.is_some_and(|next| next <= self.viewed.cursor && next > self.now);
        let is_inherited = new.next.is_some_and(|next| next <= self.viewed.since);
        let is_rewound = self.viewed.cursor < self.converted.cursor;
        let cause = (is_ahead || is_rewound).then_some(FAST_CLOCK).or(is_inherited.then_some(INHERITED));
        let cause = is_newly_led.or(self.delay()).or(cause);
        self.compare("the next run", old.next, new.next, cause);

        let is_late = |status: Status| status.overdue > status.overdue_after;
        let cause = match (is_late(old), is_late(new)) {
            (true, false) => self.why_not_late().or(self.why_shown_lower(new.overdue)),
            (false, true) => self.why_late().or(self.why_shown_higher(new.overdue)),
            _ => Some(LATENESS),
        };
        self.compare("the lateness", old.overdue, new.overdue, cause);
    }

    fn delay(&self) -> Option<&'static str> {
        self.converted.plan.when.delay().map(|_| DELAY)
    }

    /// This and the next explain only the figure that is shown, not a state or an alert.
    fn why_shown_lower(&self, shown: Duration) -> Option<&'static str> {
        let job = &self.viewed;
        let allowed = self.old_status.overdue_after + job.plan.options.spread;
        let is_recent = |time: PlannedInstant| self.now.saturating_since(time) <= allowed;
        let is_failed = job.health.failed.is_some() || job.restart.is_some();
        let runs_trigger = job.run.as_ref().is_some_and(|run| run.kind != Kind::Scheduled);
        match () {
            () if job.health.last_success.is_some_and(is_recent) => Some(AFTER_MARK),
            () if runs_trigger && self.old.history.handed_over_run().is_some() => Some(BEHIND_TRIGGER),
            () if is_failed && shown + job.plan.options.spread >= self.old_status.overdue => {
                Some(FAILURE_WITH_SPREAD)
            }
            () => None,
        }
    }

    fn why_shown_higher(&self, shown: Duration) -> Option<&'static str> {
        let job = &self.viewed;
        let running = job.run.as_ref();
        let is_missed = job.owed.iter().any(|span| span.label.is_late);
        match () {
            () if running.is_some_and(|run| shown <= self.now.saturating_since(run.scheduled)) => {
                Some(LATE_IN_RUN)
            }
            () if is_missed && shown <= self.old_status.overdue + job.plan.options.spread => Some(NO_SPREAD),
            () => None,
        }
    }

    /// Why only the old view may find a run late.
    fn why_not_late(&self) -> Option<&'static str> {
        let job = &self.viewed;
        let allowed = self.old_status.overdue_after + job.plan.options.spread;
        let is_repaired = |run: &Run| {
            let time = run.last_time();
            run.outcome == RunOutcome::Missed && run.uncertain && job.owed.within(time..=time).is_empty()
        };
        let first_start = job.plan.options.initial_delay.map(|delay| delay + allowed);
        match () {
            () if job.floor > self.now => Some(FAST_CLOCK),
            () if Some(self.now.saturating_since(job.since)) <= first_start => Some(INITIAL_DELAY),
            () if self.now.saturating_since(job.health.idle_since) <= allowed => Some(LATE_SINCE_LAST_RUN),
            () if job.run.as_ref().is_some_and(|run| run.kind == Kind::Scheduled) => Some(COALESCED),
            () if self.converted.health.held_since.is_some() && job.health.held_since.is_none() => {
                Some(HELD_UP)
            }
            () if self.old.history.runs.iter().any(is_repaired) => Some(REPAIRED),
            () if self.is_late_for_unlisted_time() => Some(NOT_LISTED),
            () => self.delay(),
        }
    }

    /// The old view counts from the first time after the last success, even if a later one has replaced it.
    fn is_late_for_unlisted_time(&self) -> bool {
        let job = &self.viewed;
        let unserved = self.old_list.times.iter().find(|time| time.scheduled > job.health.served);
        unserved.is_some_and(|time| self.now.saturating_since(time.scheduled) < self.old_status.overdue)
    }

    /// Why only the record may find a run late.
    fn why_late(&self) -> Option<&'static str> {
        let job = &self.viewed;
        let is_passed_on =
            self.old.history.wait_passed_on.is_some_and(|at| self.now.saturating_since(at).as_secs() < 60);
        let is_displaced = job.owed.iter().any(|span| span.label.reason == Reason::Displaced);
        let runs = || self.old.history.runs.iter();
        let open = job.open.first();
        let is_later_mark = |run: &Run| run.is_mark() && open.is_some_and(|time| time < run.scheduled);
        let is_partly_served = |run: &Run| {
            run.outcome == RunOutcome::Missed && (run.scheduled..run.last_time()).contains(&job.health.served)
        };
        let scheduled_run = job.run.as_ref().filter(|run| run.kind == Kind::Scheduled);
        match () {
            () if job.restart.is_some() => Some(LATE_RESTART),
            () if scheduled_run.is_some_and(|run| Some(run.scheduled) <= job.health.last_success) => {
                Some(CATCH_UP)
            }
            () if job.health.failed.is_some() => Some(LATE_FAILURE),
            () if is_passed_on => Some(PASSED_ON),
            () if open.is_some_and(|time| time <= job.since) => Some(LATE_SINCE_EDIT),
            () if matches!(job.plan.options.missed, Missed::UpTo(_)) => Some(BACKLOG),
            () if runs().any(is_later_mark) => Some(BEFORE_MARK),
            () if open.is_some_and(|time| time < job.health.idle_since) => Some(OVERTAKEN),
            () if runs().any(is_partly_served) => Some(INSIDE_ENTRY),
            () if is_displaced => Some(DISPLACED_IS_LATE),
            () if job.since > self.now => Some(FAST_CLOCK),
            () => self.delay(),
        }
    }

    fn size(&mut self) {
        let mut stored = step(Some(&self.converted), self.now, &Event::Resume).0.unwrap();
        stored.encode(|stored| serde_json::to_string(stored).unwrap());
        self.compare("the stored cut", self.converted.cut, stored.cut, None);
    }

    /// The first leader has the most generous options. It starts what the old nodes could still start.
    fn first_runs(&mut self, mut job: Job<When>) -> Vec<PlannedInstant> {
        let mut plan = job.plan.clone();
        plan.options.missed = Missed::UpTo(NonZeroU32::MAX);
        (plan.options.retries, plan.options.max_restarts, plan.options.latest_only) =
            (u32::MAX, Some(u32::MAX), false);
        let term = Term {
            token: FencingToken::new(self.converted.token.get() + 1).unwrap(),
            node: "new".parse().unwrap(),
            plan,
            routes: Vec::new(),
            enabled_since: self.now,
            awake_since: self.now,
            writes_lost_until: None,
        };

        let old = by_time(&self.old_list);
        let mut times = Vec::new();
        for attempt in (1..=20).map(AttemptId) {
            let start = Event::Start { term: term.clone(), attempt, spread_is_over: true };
            let (started, Reply::Started(Some(run))) = step(Some(&job), self.now, &start) else { break };
            job = step(started.as_ref(), self.now, &Event::End(run.clone(), Outcome::Succeeded.into()))
                .0
                .unwrap();

            let could_start = old
                .get(&run.scheduled)
                .map_or(run.when.delay().is_some() || self.is_due_but_cut(run.scheduled), |(time, _)| {
                    !time.is_final
                });
            self.compare(&format!("whether {:?} can start", run.scheduled), could_start, true, None);
            times.push(run.scheduled);
        }
        times
    }

    /// The old list has only the latest 1,000 times that are due.
    fn is_due_but_cut(&self, time: PlannedInstant) -> bool {
        let history = &self.old.history;
        Some(time) <= self.old_list.cut_until
            && self.old.last.is_none_or(|last| last.at < time)
            && history.runs.iter().all(|run| run.manual || run.last_time() < time)
            && history.successes().all(|success| success != time)
    }

    fn cancellation(&mut self, cancelled: Job<When>) {
        let pending =
            self.converted.run.iter().chain(&self.converted.restart).next().map(|run| run.scheduled);
        if cancelled != self.converted {
            self.compare("the cancelled run", pending, None, Some(CANCELLED));
            let starts = self.first_runs(cancelled).into_iter().any(|time| Some(time) == pending);
            self.compare("whether the cancelled run starts", false, starts, None);
        }
    }

    /// The alerts that the conversion and the first check add have a cause in the old view, and a job that is
    /// failing or late has had one.
    fn first_alerts(&mut self) {
        let watch = Event::Watch { ended: self.ended, remind_after: None };
        let outbox = step(Some(&self.converted), self.now, &watch).0.unwrap().outbox;
        let status = self.old_status;
        let is_late = status.overdue > status.overdue_after;

        let now = self.now;
        for alert in outbox.alerts.iter().filter(|alert| alert.at == now) {
            let (has_cause, why_not) = match alert.kind {
                AlertKind::Failing => (status.failures > 0, self.has_paused_retry().then_some(PAUSED_RETRY)),
                AlertKind::Overdue => (is_late, self.why_late()),
                AlertKind::Hung => (status.is_hung, None),
                AlertKind::Recovered if status.failures > 0 => (false, None),
                AlertKind::Recovered => (!is_late, self.why_not_late()),
            };
            self.compare(&format!("the cause of {:?}", alert.kind), has_cause, true, why_not);
        }

        let history = &self.old.history;
        let is_final = |run: &Run| run.has_failed() && run.outcome != RunOutcome::Interrupted && !run.manual;
        let is_recent = |run: &&Run| history.failing_since.is_some_and(|since| run.scheduled >= since);
        if status.failures > 0 && history.runs.iter().filter(is_recent).any(is_final) {
            self.compare("the alert of a failure", true, outbox.trouble().is_some(), None);
        } else if is_late {
            self.compare("the alert of a late run", true, outbox.trouble().is_some(), self.why_not_late());
        }
    }
}
