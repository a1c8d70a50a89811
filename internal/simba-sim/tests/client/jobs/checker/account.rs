//! What the operator sees of a job's account is true: the list of owed times, the reply of `mark-done`, and
//! the plan of an edit.

use simba::schedule::Missed;

use super::{
    Exemption, GRACE, LAG, Skip, Verdict, ensure,
    evidence::{Attempt, Cause, Entry, Outcome, Plan, Term, TermEnd, View},
    timeline::{Job, Reign},
};

/// Whether `latest_only` applies to this time, because a later run or its repair has succeeded.
fn is_superseded(view: &View, time: u64) -> bool {
    let success = view.history.iter().find(|entry| entry.outcome == "succeeded");
    view.latest_only && success.map(|success| success.scheduled).max(view.last_repair) > Some(time)
}

/// The list has no time that has succeeded, and a time that it calls final never starts.
pub(super) fn listed_times_are_owed(job: &Job<'_>) -> Verdict {
    for view in &job.views {
        for &(time, is_final) in &view.owed {
            ensure!(
                !is_final || !is_superseded(view, time),
                "{time} is owed at {} despite latest_only",
                view.at
            );

            let is_lost =
                (Exemption::STORE_FORGOT, job.has_lost_write(time.min(view.at) - job.skew - LAG, u64::MAX));

            // A run for the present is dated at its start, which can be a scheduled time by chance.
            let is_success = |run: &&Attempt| {
                let is_in_term =
                    run.end < job.term_of(run).span.end && !job.is_retired_between(run.start, view.at);
                run.scheduled == time
                    && run.cause != Cause::Trigger
                    && run.outcome == Outcome::Succeeded
                    && run.end + LAG < view.at
                    && is_in_term
            };
            if let Some(run) = job.attempts.iter().find(is_success) {
                let is_unrecorded =
                    (Exemption::UNRECORDED, job.health[run.node].unrecorded.touches(run.end, run.end + LAG));
                ensure!(
                    job.is_excused(time, &[is_unrecorded, is_lost]),
                    "{run:?} is listed as owed at {}",
                    view.at
                );
            }

            let mark = job.marks.iter().find(|mark| {
                let is_earlier =
                    mark.command.end + LAG < view.at && !job.is_retired_between(mark.command.start, view.at);
                mark.time == time && mark.is_done == Some(true) && is_earlier
            });
            ensure!(
                mark.is_none() || job.is_excused(time, &[is_lost]),
                "{mark:?} is listed as owed at {}",
                view.at
            );

            if let Some(run) =
                job.scheduled().find(|run| is_final && run.scheduled == time && run.start > view.at)
            {
                let is_skewed = (
                    Exemption::CLOCK_WAS_WRONG,
                    job.skew > 0
                        && (job.is_paused_between(time - job.skew, run.start) || view.at < time + job.skew),
                );
                let last = job.scheduled().rfind(|last| last.scheduled == time && last.start < view.at);
                let is_handed_over_late = last.is_some_and(|failed| {
                    run.retry == failed.retry + 1
                        && run.token > failed.token
                        && job.may_hand_over_retry(failed)
                        && job.health[failed.node].unrecorded.touches(view.at - LAG, view.at)
                });
                let is_late = (Exemption::LATE_HANDOVER, is_handed_over_late);
                ensure!(
                    job.is_excused(time, &[is_lost, is_skewed, job.has_come_again(run), is_late]),
                    "{run:?} was listed as final at {}",
                    view.at
                );
            }
        }
    }
    Ok(())
}

/// The list has each time whose entry lacks a success, unless a later run or a mark has served it.
pub(super) fn owed_times_are_listed(job: &Job<'_>) -> Verdict {
    for view in &job.views {
        let lacks_success = |entry: &&Entry| {
            let mut own = view.history.iter().filter(|other| other.scheduled == entry.scheduled);
            own.all(|other| {
                matches!(
                    other.outcome,
                    "missed" | "paused" | "failed" | "timed_out" | "interrupted" | "abandoned"
                )
            })
        };

        // A fixed delay has no scheduled times, and a repair also counts under a moved expression.
        let is_delay = job.reigns.iter().any(|reign| reign.settings.when.delay().is_some());
        let is_moved = job.has_new_expression(0, view.at) && job.repairs().next().is_some();

        for (index, entry) in view.history.iter().enumerate().filter(|(_, entry)| lacks_success(entry)) {
            let is_served = is_superseded(view, entry.scheduled)
                || job.repair_of(entry.scheduled).is_some()
                || job.attempts.iter().any(|run| {
                    // It clears the times before the attempt that succeeds, which may be a retry.
                    run.cause == Cause::Trigger
                        && run.outcome == Outcome::Succeeded
                        && run.scheduled.max(job.clock_of(run.node, run.start)) + LAG >= entry.scheduled
                });
            let is_listed = view.owed.iter().any(|(time, _)| *time == entry.scheduled);
            ensure!(
                is_listed
                    || is_served
                    || job.skips(Skip::OWED_DELAY, is_delay)
                    || job.skips(Skip::OWED_AFTER_EDIT, is_moved)
                    || job.skips(Skip::OWED_OLD_ENTRY, index >= 10),
                "{entry:?} is not listed as owed at {}",
                view.at
            );
        }
    }
    Ok(())
}

/// It refuses a future time and one whose run is in progress or was triggered, and no other.
pub(super) fn marks_are_refused_for_a_reason(job: &Job<'_>) -> Verdict {
    for mark in &job.marks {
        let (from, to) = (mark.command.start, mark.command.end);
        let mut own = job.attempts.iter().filter(|run| run.scheduled == mark.time);

        if mark.is_done == Some(false) {
            let is_listed = job.views_between(0, from).next().is_some();
            let was_shown_running =
                job.has_faulty_leader(from - job.world.lease - LAG, to) || job.has_lost_write(0, to);
            let is_busy = job.busy.touches(from - job.world.lease - LAG, to + LAG);
            let is_triggered = job.triggers.iter().any(|trigger| {
                let is_same =
                    trigger.time.is_some_and(|time| time == mark.time || job.has_moved(time, mark.time));
                is_same && trigger.command.start <= to && from <= trigger.command.end
            });
            ensure!(
                mark.time > from
                    || is_busy
                    || is_triggered
                    || job.skips(Skip::REFUSED_MARK, was_shown_running || !is_listed),
                "{mark:?} is refused for no reason"
            );
            continue;
        }

        ensure!(mark.time <= to, "{mark:?} is for the future");
        if let Some(run) = own.find(|run| run.start + LAG < from && to < run.end && mark.is_done.is_some()) {
            let exemptions = [
                (Exemption::UNRECORDED, job.health[run.node].unrecorded.touches(run.start, to)),
                (Exemption::STORE_FORGOT, job.has_lost_write(run.start - LAG, to)),
            ];
            ensure!(job.is_excused(to, &exemptions), "{mark:?} is accepted during {run:?}");
        }
    }
    Ok(())
}

/// An edit runs the past times that its plan has named, and no others.
pub(super) fn plans_come_true(job: &Job<'_>) -> Verdict {
    for plan in &job.plans {
        let Some(reign) = reign_of(job, plan) else {
            job.skips(Skip::UNSTEADY_PLAN, true);
            continue;
        };
        let at = plan.command.end;

        let is_past =
            |run: &&Attempt| run.scheduled < at && run.retry == 0 && reign.span.contains(&run.start);
        for run in job.scheduled().filter(is_past).filter(|run| !plan.runs.contains(&run.scheduled)) {
            // A run of the former expression stands for the earlier times only while it is the latest.
            let is_overtaken = matches!(reign.settings.options.missed, Missed::UpTo(_))
                && plan.runs.iter().any(|time| *time > run.scheduled && !reign.settings.has_time(*time))
                && reign.settings.next_after(at).is_some_and(|next| next <= run.start);
            ensure!(
                job.is_excused(at, &[(Exemption::OVERTAKEN_PLAN, is_overtaken)]),
                "{plan:?} does not name {run:?}"
            );
        }

        let max_wait = reign.reaction + reign.settings.spread();
        let Some(by) = job.chances_to_run(reign).first_stretch(at, max_wait) else { continue };
        for &time in &plan.runs {
            let has_run = job.scheduled().any(|run| run.scheduled >= time && (at..=by).contains(&run.start));
            let is_withdrawn = job.is_paused_between(at, by)
                || job.is_cancelled(time)
                || job.repairs_from(time).any(|repair| (at - LAG..=by).contains(&repair.at));

            let last = job.scheduled().rfind(|run| run.start < at);
            let is_behind_restart = job.has_entry(time, "missed")
                && last.is_some_and(|run| run.outcome == Outcome::Stopped && job.settings_of(run).restarts());
            ensure!(
                has_run
                    || is_withdrawn
                    || job.is_excused(at, &[(Exemption::PLAN_BEHIND_RESTART, is_behind_restart)]),
                "{plan:?} names {time}, which has not started by {by}"
            );
        }
    }
    Ok(())
}

/// The reign that began with the planned edit. A plan is about one moment and about the records, so it
/// promises nothing if anything else happened just then, or if the records were behind.
fn reign_of<'a>(job: &'a Job<'a>, plan: &Plan) -> Option<&'a Reign<'a>> {
    let (from, to) = (plan.command.start - LAG, plan.command.end + LAG);
    let index = job.reigns.iter().position(|reign| reign.span.start == plan.command.end)?;
    let (former, reign) = (&job.reigns[index.checked_sub(1)?], &job.reigns[index]);

    let is_steady = !former.ends_term && former.span.start < from && to < reign.span.end;
    let is_due =
        [former, reign].iter().any(|reign| reign.settings.next_after(from).is_some_and(|next| next <= to));
    let is_known = !job.has_faulty_leader(from, to) && !job.has_lost_write(0, to) && job.skew == 0;
    let is_idle = !job.busy.touches(from, plan.command.end - 1) && !job.is_paused_between(from, to);
    let is_calendar = reign.settings.when.delay().is_none() && reign.term.end != TermEnd::Stalled;
    (is_steady && !is_due && is_known && is_idle && is_calendar).then_some(reign)
}

/// A run that waits behind the retry of another job shows that job's name.
pub(super) fn waits_name_the_retry_ahead(job: &Job<'_>) -> Verdict {
    let delay = job.world.renew + LAG;

    for view in job.views.iter().filter(|view| view.state == "waiting") {
        let since = view.at - delay;
        let Some(reign) =
            job.reigns.iter().find(|reign| reign.span.start < since && view.at < reign.span.end)
        else {
            continue;
        };
        let options = &reign.settings.options;
        let node = reign.term.node;
        if options.lock.is_none() || options.slots.is_some() || view.waits_behind.is_some() {
            continue;
        }

        // By a leader's slow clock, the time has not come yet.
        let open = view.owed.iter().filter(|(_, is_final)| !is_final).map(|(time, _)| *time).min();
        if open.is_some_and(|time| (job.clock_of(node, since)..since).contains(&time)) {
            continue;
        }

        let is_unclear = !job.world.nodes[node].limits.is_empty()
            || job.has_faulty_leader(since, view.at)
            || job.has_lost_write(0, view.at);

        // No run is due, and the state only remembers the wait that the last leader has passed on.
        let is_recent = |term: &Term| (view.at - GRACE - job.skew..since).contains(&term.span.end);
        let has_ended = view.owed.iter().all(|(_, is_final)| *is_final) && job.terms.iter().any(is_recent);

        for other in job.world.jobs.iter().filter(|other| other.name != job.name) {
            let is_ahead = |failed: &&Attempt| {
                let settings = other.settings_of(failed);
                let is_retried = other.next_attempt(failed).is_some_and(|next| next.token == failed.token);
                let is_waiting =
                    failed.end < since && view.at < failed.end.saturating_add(settings.retry_delay());
                failed.node == node && settings.options.lock == options.lock && is_retried && is_waiting
            };

            // A run that asks the store for the lock is not behind anything on its node.
            let is_taken =
                job.world.held_locks.iter().any(|(_, held)| held.start <= view.at && since <= held.end);
            let failed = other.scheduled().find(is_ahead);
            ensure!(
                failed.is_none()
                    || is_taken
                    || job.skips(Skip::UNNAMED_RETRY, is_unclear)
                    || job.is_excused(view.at, &[(Exemption::ENDED_WAIT, has_ended)]),
                "the view at {} does not name the retry of {failed:?}",
                view.at
            );
        }
    }
    Ok(())
}
