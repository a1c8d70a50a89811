//! The invariants of scheduled jobs. They know only the [evidence](super::evidence) that a user has.
//!
//! | rule | what must hold |
//! |---|---|
//! | accounted | a job is `ok` only if each past time was served, or skipped with an entry in the history |
//! | delivered | an alert follows each spell of trouble; without faults only one, and none without trouble |
//! | planned | without a fault, a due run and its retries happen, whatever operators drain, stop or reload |
//! | unasked | no time runs twice or against its policy, no cancelled run restarts, and locks exclude |
//! | advice | Simba never runs a time that an alert has offered to trigger |

use std::ops::Range;

use super::evidence::{Attempt, Cause, Entry, Evidence, JobEvidence, Outcome, View};

/// How late a run may be before the views must show it.
const GRACE: u64 = 60_000;

/// How long a command, a view or a write to the history may take without a fault.
const LAG: u64 = 3_000;

/// How soon an alert follows its trouble while everything works. A new process waits for its first check.
const PROMPT_ALERT: u64 = 120_000;

/// How long an alert may still be on its way when its job is retired.
const LONGEST_DELIVERY: u64 = 10_000 + LAG;

type Verdict = Result<(), String>;

macro_rules! ensure {
    ($holds:expr, $($text:tt)*) => {
        let holds: bool = $holds;
        if !holds {
            return Err(format!($($text)*));
        }
    };
}

/// Returns the first violation of each rule in each job.
pub(crate) fn violations(evidence: &Evidence) -> Vec<String> {
    let rules: [fn(&Evidence, &JobEvidence) -> Verdict; 15] = [
        every_time_is_accounted_for,
        failures_are_delivered,
        shown_trouble_is_delivered,
        missed_times_are_delivered,
        recoveries_are_delivered,
        alerts_have_a_reason,
        pauses_name_what_they_discard,
        due_runs_happen,
        retries_happen,
        the_job_comes_to_rest,
        no_time_runs_twice,
        skipped_times_do_not_run,
        cancelled_runs_stay_cancelled,
        runs_exclude_each_other,
        advice_is_safe,
    ];

    let mut found = Vec::new();
    for job in &evidence.jobs {
        let broken = rules.iter().filter_map(|rule| rule(evidence, job).err());
        found.extend(broken.map(|text| format!("{text} ({})", job.name)));
    }
    found
}

fn touches(spans: &[Range<u64>], from: u64, to: u64) -> bool {
    spans.iter().any(|span| span.start <= to.saturating_add(LAG) && from.saturating_sub(LAG) <= span.end)
}

fn any_within(times: &[u64], from: u64, to: u64) -> bool {
    times.iter().any(|time| (from.saturating_sub(LAG)..=to.saturating_add(LAG)).contains(time))
}

impl Attempt {
    fn serves(&self, time: u64) -> bool {
        let until = if self.cause == Cause::Trigger { self.end + LAG } else { self.scheduled };
        self.outcome == Outcome::Succeeded && time <= until
    }
}

impl JobEvidence {
    fn scheduled(&self) -> impl DoubleEndedIterator<Item = &Attempt> {
        self.attempts
            .iter()
            .filter(|attempt| attempt.cause == Cause::Schedule && attempt.start > self.retired_at)
    }

    fn views_between(&self, from: u64, to: u64) -> impl Iterator<Item = &View> {
        self.views.iter().filter(move |view| (from..to).contains(&view.at))
    }

    fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.views.iter().flat_map(|view| &view.history)
    }

    fn covers(&self, entry: &Entry, outcome: &str, time: u64) -> bool {
        let times = self.times.iter().filter(|other| (entry.scheduled..=time).contains(other));
        let is_counted = times.count() <= entry.count || self.covers_by_new_expression(entry, time);
        entry.outcome == outcome && entry.scheduled <= time && is_counted
    }

    /// The entry of a new expression may begin before the reload, and does not count the old one's times.
    fn covers_by_new_expression(&self, entry: &Entry, time: u64) -> bool {
        let Some(next) = self.times.iter().find(|next| **next > time) else { return false };
        let mut counted = (0..entry.count as u64).map(|index| entry.scheduled + index * (next - time));
        any_within(&self.new_expressions, entry.scheduled, time) && counted.any(|other| other == time)
    }

    fn is_cancelled(&self, time: u64) -> bool {
        self.cancels.iter().any(|(scheduled, _)| *scheduled == time)
            || self.entries().any(|entry| entry.scheduled == time && entry.outcome == "cancelled")
    }

    /// The retry or restart of an attempt.
    fn next_attempt(&self, attempt: &Attempt) -> Option<&Attempt> {
        self.scheduled().find(|next| next.scheduled == attempt.scheduled && next.start > attempt.start)
    }

    /// The end of the run of an earlier time that was in progress.
    fn busy_until(&self, time: u64) -> Option<u64> {
        let earlier = self.scheduled().filter(|run| run.scheduled < time && run.start <= time + LAG);
        earlier.map(|run| run.end).rfind(|end| time <= end.saturating_add(LAG))
    }

    fn is_busy(&self, time: u64) -> bool {
        self.busy_until(time).is_some()
    }

    /// A new expression applies only after the run in progress, so it may not have had a leader at this time.
    fn may_lack_expression(&self, time: u64) -> bool {
        let last_run = self.attempts.iter().rfind(|run| run.start <= time);
        last_run.is_some_and(|run| any_within(&self.new_expressions, run.start, run.end.min(time)))
    }

    /// Whether the only available node has stepped down for a run without progress, and has not returned yet.
    fn is_unled_after_stall(&self, time: u64) -> bool {
        let Some(&stall) = self.stalls.iter().rfind(|stall| **stall < time) else { return false };
        self.views_between(stall + LAG, time).all(|view| matches!(view.state, "no_leader" | "paused"))
    }

    /// When the spell of trouble at this time began at the earliest.
    fn last_recovery(&self, time: u64) -> u64 {
        let successes = self
            .attempts
            .iter()
            .filter(|run| run.outcome == Outcome::Succeeded && run.cause != Cause::Backfill);
        // A crash can lose a success, and then the earlier spell continues.
        let is_recorded = |run: &&Attempt| {
            self.entries().any(|entry| entry.scheduled == run.scheduled && entry.outcome == "succeeded")
                || self.views_between(run.end, time).any(|view| view.state == "ok")
        };
        successes.filter(|run| run.end < time).rfind(is_recorded).map_or(0, |run| run.end)
    }

    fn is_reported(&self, evidence: &Evidence, time: u64) -> bool {
        let began = self.last_recovery(time);
        let prompt = time + PROMPT_ALERT;
        let obstacles = [&evidence.faults, &evidence.mailer_faults, &evidence.unattended, &self.off];
        let is_hindered = obstacles.iter().any(|spans| touches(spans, began, prompt));

        let mut alerts = self.alerts.iter().filter(|alert| alert.kind != "recovered");
        alerts.any(|alert| alert.at >= began && (is_hindered || alert.at <= prompt))
    }
}

fn every_time_is_accounted_for(evidence: &Evidence, job: &JobEvidence) -> Verdict {
    let started = job.scheduled().map(|attempt| attempt.scheduled);
    let listed_at = job.views.first().map_or(u64::MAX, |view| view.at);

    for time in
        job.times.iter().copied().chain(started).filter(|time| (listed_at..evidence.calm_from).contains(time))
    {
        let attempt = job.scheduled().rfind(|attempt| attempt.scheduled == time);
        let served_at = job.attempts.iter().find(|run| run.serves(time)).map_or(u64::MAX, |run| run.end);

        // Without a record of the attempt, only the time shows that the job is overdue.
        let due = job.busy_until(time).map_or(time, |end| end.max(time));
        let shown_from = match attempt {
            Some(attempt) if !touches(&evidence.faults, attempt.start, attempt.end) => attempt.end,
            _ => due.saturating_add(GRACE + job.settings.jitter + job.settings.initial_delay),
        };
        let Some(view) =
            job.views_between(shown_from.saturating_add(LAG), served_at).find(|view| view.state == "ok")
        else {
            continue;
        };

        let is_skipped = job.entries().any(|entry| {
            let stands_for_it = entry.outcome == "cancelled" && entry.scheduled >= time;
            job.covers(entry, "paused", time) || job.covers(entry, "missed", time) || stands_for_it
        });
        let is_unrecorded = touches(&evidence.faults, time, view.at)
            && (touches(&job.off, time, view.at) || any_within(&job.changes, time, view.at));

        ensure!(
            job.is_cancelled(time)
                || is_unrecorded
                || (attempt.is_none() && (is_skipped || job.may_lack_expression(time))),
            "accounted: the job is ok at {}, but nothing has served {time}",
            view.at
        );
    }
    Ok(())
}

fn failures_are_delivered(evidence: &Evidence, job: &JobEvidence) -> Verdict {
    for attempt in job.scheduled().filter(|attempt| attempt.start < evidence.calm_from) {
        if attempt.outcome == Outcome::Succeeded
            || job.next_attempt(attempt).is_some()
            || job.is_cancelled(attempt.scheduled)
        {
            continue;
        }

        // Only its node knew of the run, and the job has recovered since.
        let is_unrecorded = !job.entries().any(|entry| entry.scheduled == attempt.scheduled)
            && touches(&evidence.faults, attempt.start, attempt.end);
        let is_forgotten = touches(&evidence.store_faults, attempt.start, attempt.end)
            && any_within(&evidence.crashes, attempt.start, u64::MAX)
            && job
                .views
                .last()
                .is_some_and(|view| view.history.iter().all(|entry| entry.scheduled != attempt.scheduled));

        // A retry or a restart may have waited for its lock in vain.
        let may_repeat = attempt.retry < job.settings.retries || job.settings.at_least_once;
        let is_late =
            may_repeat && job.alerts.iter().any(|alert| alert.kind != "recovered" && alert.at > attempt.end);

        ensure!(
            is_unrecorded || is_forgotten || is_late || job.is_reported(evidence, attempt.end),
            "delivered: no alert follows {attempt:?}"
        );
    }
    Ok(())
}

fn shown_trouble_is_delivered(evidence: &Evidence, job: &JobEvidence) -> Verdict {
    let is_trouble = |view: &View| matches!(view.state, "overdue" | "failing") && !view.is_running;
    for spell in job.views.split(|view| !is_trouble(view)) {
        let [first, .., last] = spell else { continue };
        let has_run = job.attempts.iter().any(|attempt| (first.at..last.at).contains(&attempt.start));
        if last.at - first.at < PROMPT_ALERT + job.settings.jitter || has_run {
            continue;
        }

        let is_store_reported = touches(&evidence.store_faults, first.at, last.at)
            && any_within(&evidence.store_alerts, job.last_recovery(first.at), u64::MAX);
        // A job that has caught up needs no alert from nodes that could not send one in time.
        let was_hindered = any_within(&evidence.crashes, first.at, last.at)
            || touches(&evidence.unattended, first.at, last.at)
            || (touches(&evidence.store_faults, first.at, last.at)
                && touches(&evidence.mailer_faults, first.at, last.at));
        ensure!(
            is_store_reported || was_hindered || job.is_reported(evidence, first.at + job.settings.jitter),
            "delivered: no alert, although the job is {} from {} to {}",
            first.state,
            first.at,
            last.at
        );
    }
    Ok(())
}

/// A leader that finds an overdue time missed says so before the next run can hide it.
fn missed_times_are_delivered(evidence: &Evidence, job: &JobEvidence) -> Verdict {
    for views in job.views.windows(2) {
        let [before, view] = views else { continue };
        let Some(missed) = view.history.first().filter(|entry| entry.outcome == "missed") else { continue };

        // What an earlier leader has recorded is left to the periodic check, which has its own rule.
        let is_same = |entry: &Entry| (entry.scheduled, entry.count) == (missed.scheduled, missed.count);
        if before.history.first().is_some_and(is_same) {
            continue;
        }

        let overdue_from = missed.scheduled + GRACE + job.settings.jitter + job.settings.initial_delay;
        let is_found_late =
            before.state == "no_leader" && view.state == "overdue" && overdue_from < before.at;
        let runs_at_once = job.attempts.iter().any(|run| any_within(&[run.start], before.at, view.at));
        let is_disturbed =
            [&evidence.faults, &job.off].iter().any(|spans| touches(spans, missed.scheduled, view.at));

        ensure!(
            !is_found_late || runs_at_once || is_disturbed || job.is_reported(evidence, view.at),
            "delivered: no alert, although {missed:?} is overdue at {}",
            view.at
        );
    }
    Ok(())
}

/// Otherwise an incident stays open for a job that works.
fn recoveries_are_delivered(evidence: &Evidence, job: &JobEvidence) -> Verdict {
    let own_alerts = job.alerts.iter().filter(|alert| alert.kind != "store_up");
    let Some(last) = own_alerts.clone().next_back() else { return Ok(()) };

    // By then each node has checked the job.
    let is_checked = job.views.last().is_some_and(|view| view.at > evidence.calm_from + 5 * GRACE);
    let is_settled = is_checked
        && job.views_between(evidence.calm_from + 3 * GRACE, u64::MAX).all(|view| view.state == "ok");
    let has_succeeded = job.scheduled().any(|run| {
        run.outcome == Outcome::Succeeded
            && any_within(&[run.start], evidence.calm_from + LAG, evidence.calm_from + 3 * GRACE)
    });

    // The other nodes do not know of such an alert.
    let mut last_two = own_alerts.rev().take(2);
    let is_forgotten = last_two.any(|alert| job.unrecorded_alerts.contains(&alert.at));

    ensure!(
        last.kind == "recovered"
            || is_forgotten
            || !is_settled
            || !has_succeeded
            || last.at <= job.retired_at + LONGEST_DELIVERY,
        "delivered: no recovery follows {last:?}"
    );
    Ok(())
}

fn pauses_name_what_they_discard(evidence: &Evidence, job: &JobEvidence) -> Verdict {
    for &(at, discarded) in job.pauses.iter().filter(|(at, _)| *at > job.retired_at) {
        if let Some(time) = discarded {
            let run = job.scheduled().find(|run| run.scheduled == time);
            ensure!(run.is_none(), "advice: the pause at {at} says that it discards {run:?}");
            continue;
        }

        let Some(&time) = job.times.iter().rfind(|time| **time < at) else { continue };
        let is_discarded = job.entries().any(|entry| entry.outcome == "paused" && entry.scheduled == time);
        let was_known = job.entries().any(|entry| job.covers(entry, "missed", time));
        let was_off = job.off.iter().any(|off| off.start < at && time <= off.end + LAG);
        let is_unrecorded =
            touches(&evidence.store_faults, 0, at) && job.views_between(0, time).next().is_none();

        ensure!(
            !is_discarded || was_known || was_off || is_unrecorded || any_within(&job.new_expressions, 0, at),
            "accounted: the pause at {at} discards {time} without a word"
        );
    }
    Ok(())
}

fn alerts_have_a_reason(evidence: &Evidence, job: &JobEvidence) -> Verdict {
    for (index, alert) in job.alerts.iter().enumerate() {
        if touches(&evidence.faults, 0, alert.at) || touches(&evidence.mailer_faults, 0, alert.at) {
            break;
        }

        let previous = job.alerts[..index].last().map_or("recovered", |previous| &previous.kind);
        let is_repeated = previous == alert.kind
            && (previous == "recovered" || (previous == "failing" && !job.settings.reminds));
        let follows_retired_job =
            job.alerts[..index].last().unwrap_or(alert).at <= job.retired_at + LONGEST_DELIVERY;
        ensure!(!is_repeated || follows_retired_job, "delivered: {alert:?} repeats the last alert");

        let mut attempts = job.attempts.iter().filter(|attempt| attempt.start <= alert.at);
        let has_failed = attempts.any(|attempt| attempt.outcome != Outcome::Succeeded)
            || any_within(&job.changes, 0, alert.at);
        ensure!(alert.kind != "failing" || has_failed, "delivered: nothing has failed before {alert:?}");
    }
    Ok(())
}

fn due_runs_happen(evidence: &Evidence, job: &JobEvidence) -> Verdict {
    for &time in job.times.iter().filter(|time| **time < evidence.calm_from) {
        // Times that pass during a wait collapse into one run.
        let next_run =
            job.scheduled().find(|run| run.scheduled >= time).map_or(u64::MAX, |run| run.scheduled);
        let is_dropped = |view: &&View| {
            view.history.first().is_some_and(|entry| {
                job.times.contains(&entry.scheduled) && job.covers(entry, "missed", time)
            })
        };
        let Some(view) = job.views_between(time, next_run).find(is_dropped) else { continue };

        // A node steps down after failed runs, and may be the only one.
        let cooldown = time - 4 * evidence.renew..time + LAG;
        let may_rest =
            job.attempts.iter().any(|run| run.outcome != Outcome::Succeeded && cooldown.contains(&run.end));
        let is_unled = may_rest
            || job.is_unled_after_stall(time)
            || job.settings.initial_delay > 0
            || touches(&evidence.unattended, time, time);
        // A new process may win the free lease before a standby does, and follows its policy.
        let is_in_restart = any_within(&evidence.departures, time - evidence.renew, time - LAG)
            && any_within(&evidence.starts, time, time + evidence.renew);

        // A run that already waits survives a brief outage.
        let mut faults = evidence.faults.clone();
        faults.retain(|fault| fault.start < time + LAG || !evidence.brief_outages.contains(&fault.start));
        ensure!(
            is_unled
                || is_in_restart
                || job.may_lack_expression(time)
                || job.is_busy(time)
                || touches(&faults, time, view.at)
                || touches(&job.off, time - 2 * evidence.renew, view.at),
            "planned: {time} was due under a leader, and is shown as missed at {}",
            view.at
        );
    }
    Ok(())
}

fn retries_happen(evidence: &Evidence, job: &JobEvidence) -> Verdict {
    for failed in
        job.scheduled().filter(|run| run.outcome == Outcome::Failed && run.retry < job.settings.retries)
    {
        let next_time = job.times.iter().copied().find(|time| *time > failed.scheduled).unwrap_or(u64::MAX);
        let has_room = failed.end + job.settings.retry_delay + LAG < next_time;
        if !has_room || job.next_attempt(failed).is_some() || job.is_cancelled(failed.scheduled) {
            continue;
        }

        let Some(view) = job.views_between(failed.end + LAG, next_time).find(|view| !view.is_running) else {
            continue;
        };
        ensure!(
            touches(&evidence.faults, failed.start, view.at)
                || touches(&job.off, failed.start, view.at)
                || any_within(&job.changes, failed.scheduled, view.at + job.settings.retry_delay),
            "planned: no retry follows {failed:?}"
        );
    }
    Ok(())
}

fn the_job_comes_to_rest(evidence: &Evidence, job: &JobEvidence) -> Verdict {
    let Some(view) = job.views.last() else { return Ok(()) };
    let is_settled = |time: &&u64| (evidence.calm_from + 2 * GRACE..view.at - 2 * GRACE).contains(time);
    let Some(&time) = job.times.iter().rfind(is_settled) else { return Ok(()) };

    ensure!(
        job.is_busy(time) || job.attempts.iter().any(|attempt| attempt.serves(time)),
        "planned: {time} never ran, although everything works"
    );
    Ok(())
}

fn no_time_runs_twice(evidence: &Evidence, job: &JobEvidence) -> Verdict {
    for attempt in job.scheduled() {
        let Some(next) = job.next_attempt(attempt) else { continue };

        let is_allowed = if next.token == attempt.token {
            attempt.outcome != Outcome::Succeeded
                && next.retry == attempt.retry + 1
                && next.retry <= job.settings.retries
        } else {
            let is_unfinished = attempt.outcome == Outcome::Stopped
                || (attempt.outcome == Outcome::Failed && attempt.retry < job.settings.retries);
            let may_be_unrecorded = touches(&evidence.faults, attempt.end, attempt.end)
                || any_within(&job.changes, attempt.start, attempt.end);
            job.settings.at_least_once && (is_unfinished || may_be_unrecorded)
        };
        ensure!(is_allowed, "unasked: {next:?} repeats {attempt:?}");
    }

    let manual = job.attempts.iter().filter(|run| run.cause != Cause::Schedule && run.retry == 0).count();
    ensure!(manual <= job.triggers, "unasked: {manual} manual runs follow {} triggers", job.triggers);
    Ok(())
}

fn skipped_times_do_not_run(_: &Evidence, job: &JobEvidence) -> Verdict {
    for run in job.scheduled().filter(|_| job.settings.skips_missed) {
        let blocks =
            |earlier: &&Attempt| earlier.start + LAG < run.scheduled && run.scheduled + LAG < earlier.end;
        let blocker = job
            .scheduled()
            .find(blocks)
            .filter(|earlier| !any_within(&job.changes, earlier.start, run.start))
            .filter(|earlier| !has_run_waiting_behind(job, earlier));
        ensure!(blocker.is_none(), "unasked: {run:?} was missed behind {blocker:?}");
    }
    Ok(())
}

/// A restart keeps its own time. So a time that passed while it waited for its lock is still due afterwards,
/// and later times collapse into that one.
fn has_run_waiting_behind(job: &JobEvidence, attempt: &Attempt) -> bool {
    let is_restart =
        job.scheduled().any(|first| first.scheduled == attempt.scheduled && first.token < attempt.token);
    let has_time_passed = job.times.iter().any(|&time| attempt.scheduled < time && time <= attempt.start);

    job.settings.lock.is_some() && is_restart && has_time_passed
}

fn cancelled_runs_stay_cancelled(evidence: &Evidence, job: &JobEvidence) -> Verdict {
    for &(time, at) in &job.cancels {
        // The leader may have read the requests just before, and a fault delays its start.
        let is_late = |run: &&Attempt| {
            let is_stopped_soon = touches(&evidence.store_faults, at, run.start) && run.start < at + GRACE;
            run.start > at + LAG && !is_stopped_soon
        };
        let again = job.scheduled().filter(|run| run.scheduled == time).skip(1).find(is_late);
        ensure!(again.is_none(), "unasked: {again:?} starts after its cancellation at {at}");
    }
    Ok(())
}

fn runs_exclude_each_other(evidence: &Evidence, job: &JobEvidence) -> Verdict {
    let running = |job: &JobEvidence, at: u64| {
        job.attempts.iter().filter(|run| (run.start..run.end).contains(&at)).count()
    };
    for attempt in &job.attempts {
        ensure!(running(job, attempt.start) <= 1, "unasked: {attempt:?} overlaps another run");

        let Some((name, slots)) = &job.settings.lock else { continue };
        let rivals = evidence.jobs.iter().filter(|other| other.settings.lock == job.settings.lock);
        let holders: usize = rivals.map(|other| running(other, attempt.start)).sum();
        ensure!(holders <= *slots, "unasked: {holders} runs hold {name} with {attempt:?}");
    }
    Ok(())
}

fn advice_is_safe(_: &Evidence, job: &JobEvidence) -> Verdict {
    for alert in &job.alerts {
        let Some((time, says_to_check)) = alert.offer else { continue };
        for run in job.scheduled().filter(|run| run.scheduled == time) {
            ensure!(run.start < alert.at && says_to_check, "advice: {alert:?} repeats {run:?}");
        }
    }
    Ok(())
}
