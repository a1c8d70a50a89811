//! Compares the views of a job with those of its converted record. The dumps of the releases use it too.

use std::{collections::BTreeMap, fmt::Debug, num::NonZeroU32};

use simba::{
    FencingToken, PlannedInstant,
    schedule::{
        Missed, OwedList, OwedTime, Run, RunOutcome, ScheduleRecord, State, Status, When,
        conversion::{self, SideRecords},
    },
};
use simba_core::job::{AlertKind, AttemptId, Event, Job, Outcome, Reason, Reply, Term, step};

// The kinds of differences that are not faults.
const DISPLACED: &str = "conversion: a run that a later one has displaced before a handover is owed";
const START_FORGOTTEN: &str = "conversion: the start of an attempt that has left the log is not kept";
const START_ASSUMED: &str =
    "conversion: an attempt that only the ledger has gets its earliest possible start";
const FINAL: &str = "conversion: an interruption that the last leader would not restart is final";
const NEW_TERM: &str =
    "conversion: a run shows its leader, even if that was elected after the lease was read";
const MOVE: &str = "conversion: a job has no leader during a move";
const LATE_SINCE_LAST_RUN: &str = "conversion: a job is not overdue just after a run or a pause";
const DELAY: &str = "conversion: an `after` run is due from the end of its own delay";
const BACKLOG: &str = "conversion: a backlog under last=N is late from its oldest time";
const FAST_CLOCK: &str = "conversion: a time that only its leader's clock has reached is not due yet";
const START_KEPT: &str = "conversion: the log has the start of an attempt that the archive lacks";
const CANCELLED: &str = "conversion: a cancellation that no leader has seen takes effect";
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
        let (mut old, was_cleared) = old?;
        let owed = self.converted.owed.within(old.scheduled..=old.scheduled);
        if old.outcome.is_none() && owed.iter().any(|span| span.label.reason == Reason::Displaced) {
            return Some(DISPLACED);
        }

        if old.outcome.is_none() && new.is_none() && old.scheduled > self.now {
            return Some(FAST_CLOCK);
        }

        let (new, is_cleared) = new?;
        let mut cause = None;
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
        cause.filter(|_| (old, was_cleared) == (new, is_cleared))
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

        for run in old.runs.iter().filter(|run| !old.is_no_longer_owed(run)) {
            let kept = new.runs.iter().map(fields).find(|kept| *kept == fields(run));
            let is_in_ledger = run.started.is_none() && run.outcome == RunOutcome::Running;
            self.compare("an entry", Some(fields(run)), kept, is_in_ledger.then_some(START_ASSUMED));
        }

        let is_displaced = self.converted.owed.iter().any(|span| span.label.reason == Reason::Displaced);
        self.compare(
            "the first failure",
            old.failing_since,
            new.failing_since,
            is_displaced.then_some(DISPLACED),
        );
        self.compare("the last success", old.last_success, new.last_success, None);
        self.compare("the number of failures", old.failures, new.failures, None);
        self.compare("the pause", &self.old.pause, &self.viewed.pause.clone(), None);
    }

    fn status(&mut self) {
        let old = self.old_status;
        let leader = conversion::leader(self.old);
        let new = Status::of_record(&self.viewed, leader, self.now);
        let delay = self.converted.plan.when.delay().map(|_| DELAY);

        let is_newly_led = (self.old.leader.is_none() && leader.is_some()).then_some(NEW_TERM);
        let has_just_run = self.now.saturating_since(self.viewed.health.idle_since)
            <= new.overdue_after + self.converted.plan.options.spread;
        let cause = match (old.state, new.state) {
            (State::NoLeader, _) => is_newly_led,
            (_, State::NoLeader) => self.old.history.moved().map(|_| MOVE),
            (State::Overdue, _) if !old.is_hung && has_just_run => Some(LATE_SINCE_LAST_RUN),
            (State::Overdue, State::Waiting) => delay,
            _ => None,
        };
        self.compare("the state", old.state, new.state, cause);
        self.compare("running", old.is_running, new.is_running, is_newly_led);
        self.compare("hung", old.is_hung, new.is_hung, None);
        self.compare("the failures", old.failures, new.failures, None);
        self.compare("the last failure", old.last_failure, new.last_failure, None);

        self.compare("the next run", old.next, new.next, is_newly_led.or(delay));

        let is_late = |status: Status| status.overdue > status.overdue_after;
        let has_backlog =
            matches!(self.converted.plan.options.missed, Missed::UpTo(_)) && new.overdue > old.overdue;
        let cause =
            (is_late(old) == is_late(new)).then_some(LATENESS).or(delay).or(has_backlog.then_some(BACKLOG));
        self.compare("the lateness", old.overdue, new.overdue, cause);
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

            let could_start =
                old.get(&run.scheduled).map_or(run.when.delay().is_some(), |(time, _)| !time.is_final);
            self.compare(&format!("whether {:?} can start", run.scheduled), could_start, true, None);
            times.push(run.scheduled);
        }
        times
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

    /// The alerts that the conversion and the first check add have a cause in the old view.
    fn first_alerts(&mut self) {
        let watch = Event::Watch { ended: self.ended, remind_after: None };
        let watched = step(Some(&self.converted), self.now, &watch).0.unwrap();
        let status = self.old_status;

        let added = watched.outbox.alerts.iter().filter(|alert| alert.at == self.now);
        for kind in Vec::from_iter(added.map(|alert| alert.kind)) {
            let has_cause = match kind {
                AlertKind::Failing => status.failures > 0,
                AlertKind::Overdue => status.overdue > status.overdue_after,
                AlertKind::Hung => status.is_hung,
                AlertKind::Recovered => status.failures == 0 && status.overdue <= status.overdue_after,
            };
            self.compare(&format!("the cause of {kind:?}"), has_cause, true, None);
        }

        let is_late = status.overdue > status.overdue_after;
        let has_failed = status.failures > 0
            && self.old.history.runs.iter().any(|run| {
                run.has_failed()
                    && run.outcome != RunOutcome::Interrupted
                    && Some(run.scheduled) >= self.old.history.failing_since
            });
        if (is_late || has_failed) && status.state != State::Paused {
            self.compare("the trouble", true, watched.outbox.trouble().is_some(), None);
        }
    }
}
