//! The status of a schedule: one pure function of its records and the time. Every view and every metric shows
//! its result.
//!
//! A success is *overdue* from the first scheduled time after the last one, whether that run failed, was
//! missed, still runs or has no host. Only a success, a pause or a new pattern changes that. A restart, a
//! failover, a failed manual run and a run for an earlier time do not.
//!
//! After a clock that was ahead, the last success lies in the future. The leader then records since when runs
//! have passed by, and the job is overdue from that time.

mod projection;

use std::{fmt, iter::successors, time::Duration};

use simba_backend::{Claim, PlannedInstant};
use simba_core::schedule::{Account, Calendar, History, OwedList, Pause, Run, RunOutcome};
use simba_parse::When;

use crate::{clock::millis, schedule::last_claim::last_claim};

/// By default a run may start this late before the state is [`State::Overdue`]. That covers a failover, and
/// clocks that differ.
pub(crate) const GRACE: Duration = Duration::from_secs(60);

/// The same for a run in a queue that keeps moving.
const QUEUE_GRACE: Duration = Duration::from_secs(3_600);

/// Without a timeout, a run may take this long, or twice as long as the longest recent success.
const USUAL_RUN: Duration = Duration::from_secs(3_600);

/// No shorter run counts as hung, however quick the job usually is: a busy host stalls for seconds.
pub(crate) const MIN_HANG: Duration = Duration::from_secs(15);

/// After this many long runs in a row the state is [`State::Overrunning`].
const OVERRUNS: usize = 3;

/// The state of a schedule. If several apply, it is the first of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum State {
    /// An operator has paused it.
    Paused,
    /// No node leads it, so nothing runs.
    NoLeader,
    /// Its last run failed, timed out or was interrupted. It stays failing during the next run.
    ///
    /// A first interruption does not count while its restart waits for its turn, or once that restart was
    /// cancelled, has ended with an unknown result, or is needless because of a mark.
    Failing,
    /// A run is [too late](crate::schedule::Schedule::overdue_after), or [seems to hang](Status::is_hung).
    Overdue,
    /// Each of its last three runs took longer than the time to the next, so it misses runs or falls behind.
    // Programs may cast a state to its number, so the earlier ones keep theirs.
    Overrunning = 6,
    /// A run is in progress.
    Running = 4,
    /// It waits for its next run.
    Ok,
    /// A run is due, and [waits](History::waiting) for its lock or for other jobs of its node. This takes
    /// precedence over `Ok` only.
    Waiting = 7,
}

impl State {
    /// All states.
    pub const ALL: &[Self] = &[
        Self::Paused,
        Self::NoLeader,
        Self::Failing,
        Self::Overdue,
        Self::Overrunning,
        Self::Running,
        Self::Ok,
        Self::Waiting,
    ];

    /// The state's name in JSON and in metrics.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Paused => "paused",
            Self::NoLeader => "no_leader",
            Self::Failing => "failing",
            Self::Overdue => "overdue",
            Self::Overrunning => "overrunning",
            Self::Running => "running",
            Self::Ok => "ok",
            Self::Waiting => "waiting",
        }
    }

    /// Whether an operator should investigate the schedule.
    #[must_use]
    pub const fn is_problem(self) -> bool {
        matches!(self, Self::NoLeader | Self::Failing | Self::Overdue | Self::Overrunning)
    }
}

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.as_str().replace('_', " "))
    }
}

/// What the records of a schedule mean at one time; see
/// [`ScheduleRecord::status`](crate::schedule::ScheduleRecord::status).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Status {
    /// The summary.
    pub state: State,
    /// Whether a run is in progress, in any state.
    pub is_running: bool,
    /// Whether that run seems to hang, which makes the schedule [overdue](State::Overdue).
    ///
    /// A run hangs a minute after its time limit. Without one, it must have lasted twice as long as any
    /// recent success, and either over an hour, or 15 seconds in which it has blocked two scheduled times.
    pub is_hung: bool,
    /// How many runs in a row have failed, timed out or were interrupted. It is 0 if none of them makes the
    /// schedule [failing](State::Failing).
    pub failures: u32,
    /// How long a successful run is overdue, even if a run is in progress. Jitter and a pause do not count.
    pub overdue: Duration,
    /// How long that may be before the state is [`State::Overdue`]; see
    /// [`overdue_after`](crate::schedule::Schedule::overdue_after).
    pub overdue_after: Duration,
    /// The scheduled time of the next run. It is in the past while that run waits for its random delay.
    /// `None` without a leader, and during a pause that has no end.
    pub next: Option<PlannedInstant>,
    /// The end of the last success.
    pub last_success: Option<PlannedInstant>,
    /// The end of the last failure. An attempt that was retried is none.
    pub last_failure: Option<PlannedInstant>,
    /// From when `overdue` counts. It may be in the future.
    pub(crate) due: Option<PlannedInstant>,
}

/// What the status is computed from.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Facts<'a> {
    pub(crate) when: Option<&'a When>,
    pub(crate) history: &'a History,
    pub(crate) last_claim: Option<Claim>,
    pub(crate) pause: Option<&'a Pause>,
    /// How long the current term has lasted. `None` without a leader.
    pub(crate) led_for: Option<Duration>,
}

impl Facts<'_> {
    pub(crate) fn status(self, now: PlannedInstant) -> Status {
        let History { runs, last_success, .. } = self.history;
        let failures = self.history.open_failures();
        let is_paused = self.pause.is_some_and(|pause| pause.is_active(now));
        let running = runs.iter().find(|run| run.outcome == RunOutcome::Running);
        let account = self.account(now);
        let due = if is_paused { None } else { account.as_ref().and_then(|account| self.due(account)) };
        let overdue = due.map_or(Duration::ZERO, |due| between(due, now));
        let overdue_after = self.overdue_after(account.as_ref(), due, now);
        let is_moving = self.history.moved().is_some_and(|moved| moved.is_recent(now));

        // If a later run has started, the history only lacks the end of this one.
        let is_latest = runs.iter().find(|run| !run.outcome.is_skipped()) == running;
        let is_hung =
            is_latest && running.is_some_and(|run| !run.awaits_retry() && now >= self.hangs_at(run, now));

        let state = match running {
            _ if is_paused => State::Paused,
            _ if self.led_for.is_none() && !is_moving => State::NoLeader,
            _ if failures > 0 => State::Failing,
            Some(_) if is_hung => State::Overdue,
            None if overdue > overdue_after => State::Overdue,
            _ if self.overruns() == OVERRUNS => State::Overrunning,
            Some(_) => State::Running,
            None if self.history.waiting().is_some() => State::Waiting,
            None if !overdue.is_zero() && self.is_queue_moving(now) => State::Waiting,
            None => State::Ok,
        };

        Status {
            state,
            is_running: running.is_some_and(|run| run.is_in_progress() || self.led_for.is_some()),
            is_hung,
            failures,
            overdue,
            overdue_after,
            next: account.and_then(|account| self.next(&account, now)),
            last_success: *last_success,
            last_failure: runs.iter().find(|run| run.has_failed()).map(end),
            due,
        }
    }

    /// `None` if the expression is unknown.
    pub(crate) fn account(self, now: PlannedInstant) -> Option<Account<When>> {
        let last = last_claim(self.last_claim, self.history, now);
        let mut account = Account::of_records(self.when?.clone(), last, self.history, self.pause, now);
        settle_counterparts(&mut account, self.history, now);
        Some(account)
    }

    /// Empty if the expression is unknown.
    pub(crate) fn owed_list(self, now: PlannedInstant) -> OwedList {
        let Some(account) = self.account(now) else { return OwedList::default() };
        let former: Vec<When> = self.history.former_patterns().filter_map(|text| text.parse().ok()).collect();
        account.owed_list(self.history, &former, true, now)
    }

    /// The time from which a run in progress [counts as hung](Status::is_hung).
    pub(crate) fn hangs_at(self, run: &Run, now: PlannedInstant) -> PlannedInstant {
        // The ledger has no start. The run may be catching up, or may have waited for its turn.
        if run.started.is_none() {
            let elected = earlier(now, self.led_for.unwrap_or_default());
            let earliest_start = self.history.runs.iter().map(end).fold(elected, Ord::max);
            return later(earliest_start, self.longest_run().max(USUAL_RUN) + GRACE)
                .unwrap_or(PlannedInstant::MAX);
        }

        let after = |duration| later(start(run), duration).unwrap_or(PlannedInstant::MAX);
        let overdue = after(self.longest_run() + GRACE);
        if self.timeout().is_some() {
            return overdue;
        }

        let unusual = after(usual_duration(self.history).max(MIN_HANG));
        let second_blocked = self.when.and_then(|when| when.next_after(when.next_after(start(run))?));
        second_blocked.map_or(overdue, |blocked| blocked.max(unusual).min(overdue))
    }

    /// How late the run that has been `due` may start.
    fn overdue_after(
        self,
        account: Option<&Account<When>>,
        due: Option<PlannedInstant>,
        now: PlannedInstant,
    ) -> Duration {
        let Some(allowed) = self.history.plan.as_ref().and_then(|plan| plan.overdue_after) else {
            return if self.is_queue_moving(now) { QUEUE_GRACE } else { GRACE };
        };

        // After a time that was given up, no run may be able to start by the deadline.
        let deadline = due.and_then(|due| later(due, allowed));
        let next = account.filter(|account| account.given_up().is_some()).and_then(Account::first_open);
        let is_hopeless =
            deadline.is_some() && next > deadline.max(Some(now)) && self.history.waiting_time().is_none();
        if is_hopeless { allowed.min(GRACE) } else { allowed }
    }

    /// Whether a run waits in a queue that keeps moving, or has just left its queue for the next leader's.
    fn is_queue_moving(self, now: PlannedInstant) -> bool {
        match self.history.waiting() {
            Some(waiting) => waiting.is_moving,
            None => {
                self.history.wait_passed_on.is_some_and(|at| between(at, now).max(between(now, at)) < GRACE)
            }
        }
    }

    /// How many of the last runs in a row took longer than the time to the next, up to three.
    pub(crate) fn overruns(self) -> usize {
        let runs = self.history.runs.iter().filter(|run| run.is_scheduled_success());
        let is_long = |run: &&Run| {
            let next = self.when.and_then(|when| when.next_after(run.scheduled));
            // Runs under an earlier expression say nothing about this one.
            run.started >= self.since()
                && next.is_some_and(|next| run.duration > Some(between(run.scheduled, next)))
        };
        runs.take(OVERRUNS).take_while(is_long).count()
    }

    /// The time from which the schedule is overdue, unless a run succeeds.
    fn due(self, account: &Account<When>) -> Option<PlannedInstant> {
        let History { plan, runs, failing_since, .. } = self.history;
        let when = self.when?;
        // A term without a plan has left only its last run, and perhaps not the result. Unknown runs count as
        // successes, and a cancelled run is not due any more.
        let is_unrecorded = |run: &Run| plan.as_ref().is_none_or(|plan| run.token > plan.token);
        let assumed = runs.iter().find_map(|run| match run.outcome {
            RunOutcome::Ended => Some(end(run)),
            RunOutcome::Cancelled if !run.manual => Some(end(run)),
            _ if is_unrecorded(run) => {
                PlannedInstant::from_millis(run.scheduled.as_millis().saturating_sub(1))
            }
            _ => None,
        });

        let settled = assumed.max(self.served_until(when, account));
        let resumed = self.pause.and_then(Pause::end);
        let installed = plan.as_ref().and_then(|plan| plan.installed);
        let from = settled.max(self.since()).max(installed).max(resumed)?;
        let expected = match when.delay() {
            Some(delay) => self.end_of_delay(from, delay),
            None => {
                when.next_after(from).max(self.since().and_then(|since| later(since, self.initial_delay()?)))
            }
        };

        // Times that passed during a successful run are not late, unless one is still to be caught up, or has
        // failed since. It is late from the end of that run.
        let has_failed_since =
            |time| runs.iter().any(|run| run.scheduled == time && run.has_failed() && run.started >= settled);
        let failed = failing_since.filter(|failed| Some(*failed) >= settled || has_failed_since(*failed));
        let failed = failed.and_then(|since| self.first_unrepaired(since, account));
        let failed = failed.and_then(|time| settled.max(Some(time)));
        let triggered = self.history.last_trigger().map(end);
        let overtaken = account.first_open().filter(|time| Some(*time) <= settled && Some(*time) > triggered);
        let waiting = account.owed().or(overtaken).map(|time| time.max(settled.unwrap_or(time)));

        // A retry that is left to the next leader stays due after a new expression or a pause.
        let retried = self.history.handed_over_run().filter(|run| !account.has_succeeded(run.scheduled));
        let retried = retried.and_then(|run| settled.max(Some(run.scheduled)));
        let late =
            [expected, failed, self.missed_after(settled), waiting, retried, self.history.held_up_since()];
        let first = late.into_iter().flatten().min()?;

        // No random delay is to come for a time that was given up.
        let spread = if Some(first) <= account.given_up() { Duration::ZERO } else { self.spread(first) };
        later(first, spread).max(resumed)
    }

    /// The first run that still lacks a success, of a job that has been failing `since` this scheduled time.
    fn first_unrepaired(self, since: PlannedInstant, account: &Account<When>) -> Option<PlannedInstant> {
        let failures = self.history.runs.iter().filter(|run| run.has_failed() && !run.manual);
        let times = failures.map(|run| run.scheduled).chain([since]);
        times.filter(|time| *time >= since && !account.has_succeeded(*time)).min()
    }

    /// A new leader may start the delay again: after a run without a recorded end, or for its initial delay.
    /// That excuses one more delay, however many leaders there are.
    fn end_of_delay(self, from: PlannedInstant, delay: Duration) -> Option<PlannedInstant> {
        let first_delay = self.initial_delay().unwrap_or(delay);
        let end = later(from, if Some(from) == self.since() { first_delay } else { delay })?;

        let first_run = self.history.plan.as_ref().and_then(|plan| plan.first_run);
        first_run.min(later(end, first_delay)).max(Some(end))
    }

    /// The first missed time that nothing has served. A new expression does not count the times before it,
    /// and `failing_since` may name an earlier time that is served.
    fn missed_after(self, settled: Option<PlannedInstant>) -> Option<PlannedInstant> {
        let missed = self.history.runs.iter().filter(|run| run.outcome == RunOutcome::Missed);
        let times = missed.flat_map(|run| [run.scheduled, run.last_time()]);
        times.filter(|time| Some(*time) > settled).min()
    }

    /// A run that catches up on yesterday does not serve a later time that was due before it started.
    pub(crate) fn served_until(self, when: &When, account: &Account<When>) -> Option<PlannedInstant> {
        let served = self.history.served_until()?;
        let is_its_run = |run: &&Run| run.is_scheduled_success() && end(run) == served;
        let was_behind = |run: &Run| when.next_after(run.scheduled).is_some_and(|next| next < start(run));

        let Some(run) = self.history.runs.iter().find(is_its_run) else { return Some(served) };
        if !was_behind(run) {
            // By a clock that was set back while it waited, a run may end before its own time.
            return Some(served.max(run.scheduled));
        }

        // An operator may have repaired the next times while that run waited.
        let next_repaired =
            |time: &PlannedInstant| when.next_after(*time).filter(|next| account.has_succeeded(*next));
        successors(Some(run.scheduled), next_repaired).last()
    }

    fn next(self, account: &Account<When>, now: PlannedInstant) -> Option<PlannedInstant> {
        let when = self.when?;
        let led_for = self.led_for?;
        let resumed = match self.pause {
            Some(pause) => Some(pause.end()?),
            None => None,
        };

        let last = self.history.latest_unpaused();
        if let Some(delay) = when.delay() {
            let elected = PlannedInstant::from_millis(now.as_millis().saturating_sub(millis(led_for)))?;
            let plan = self.history.plan.as_ref()?;
            let next = match last.filter(|run| run.token == plan.token) {
                Some(run) if run.outcome == RunOutcome::Running => return None,
                Some(run) => later(end(run), delay)?,
                None => plan.first_run.or(later(elected, plan.initial_delay.unwrap_or(delay)))?,
            };

            // The leader counts delays during a pause too.
            let paused = resumed.map_or(0, |resumed| millis(between(next, resumed)));
            let step = millis(delay).max(1);
            return later(next, Duration::from_millis(paused.div_ceil(step).checked_mul(step)?));
        }

        let done = last.map(|run| run.scheduled).max(self.since()).max(resumed);
        let waiting = account.due(now).and(when.last_until(now));
        let waiting = waiting.filter(|time| Some(*time) > done && between(*time, now) < self.spread(*time));
        waiting.or_else(|| when.next_after(done.map_or(now, |done| done.max(now))))
    }

    fn since(self) -> Option<PlannedInstant> {
        Some(self.history.plan.as_ref()?.since)
    }

    fn initial_delay(self) -> Option<Duration> {
        self.history.plan.as_ref()?.initial_delay
    }

    /// The longest random delay of the run for this time. It ends before the next scheduled time.
    fn spread(self, time: PlannedInstant) -> Duration {
        let spread = self.history.plan.as_ref().and_then(|plan| plan.spread).unwrap_or_default();
        let next = self.when.and_then(|when| when.next_after(time));
        next.map_or(spread, |next| spread.min(between(time, next)))
    }

    fn timeout(self) -> Option<Duration> {
        self.history.plan.as_ref()?.timeout
    }

    fn longest_run(self) -> Duration {
        let usual = USUAL_RUN.max(usual_duration(self.history));
        self.timeout().unwrap_or(usual).min(Duration::MAX - GRACE)
    }
}

/// A repair also counts for its time under the other expression that the job has had.
pub(crate) fn settle_counterparts(account: &mut Account<When>, history: &History, now: PlannedInstant) {
    if history.repairs().next().is_some()
        && let Some((other, changed)) = other_expression(account.calendar(), history, now)
    {
        account.read_move(history, &other, changed);
    }
}

/// The other expression that a job has had, and when it was changed.
pub(crate) fn other_expression(
    when: &When,
    history: &History,
    now: PlannedInstant,
) -> Option<(When, PlannedInstant)> {
    let plan = history.plan.as_ref()?;
    let (other, changed) = if plan.pattern == when.to_string() {
        (history.other_pattern(), plan.since)
    } else {
        (Some(plan.pattern.as_str()), now)
    };
    Some((other?.parse().ok()?, changed))
}

/// Twice as long as the longest recent success.
pub(crate) fn usual_duration(history: &History) -> Duration {
    let successes = history.runs.iter().filter(|run| run.outcome == RunOutcome::Succeeded);
    successes.filter_map(|run| run.duration).max().unwrap_or_default().saturating_mul(2)
}

fn start(run: &Run) -> PlannedInstant {
    run.started.unwrap_or(run.scheduled)
}

pub(crate) fn end(run: &Run) -> PlannedInstant {
    later(start(run), run.duration.unwrap_or_default()).unwrap_or(PlannedInstant::MAX)
}

pub(crate) fn later(time: PlannedInstant, by: Duration) -> Option<PlannedInstant> {
    PlannedInstant::from_millis(time.as_millis().checked_add(millis(by))?)
}

pub(crate) fn earlier(time: PlannedInstant, by: Duration) -> PlannedInstant {
    PlannedInstant::from_millis(time.as_millis().saturating_sub(millis(by))).unwrap_or_default()
}

pub(crate) fn between(from: PlannedInstant, to: PlannedInstant) -> Duration {
    to.saturating_since(from)
}

#[cfg(test)]
mod tests;
