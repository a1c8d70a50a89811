//! Each of a job's routes hears of each incident.

use super::{
    Exemption, GRACE, LAG, Skip, Verdict, ensure,
    evidence::{Alert, Attempt, Cause, Entry, Outcome, View},
    inbox::{Inbox, MAX_DELIVERY, PROMPT_ALERT},
    millis,
};

const PROBLEM_KINDS: &[&str] = &["failing", "overdue", "hung", "store_up"];

/// Neither an alert that the run is late, nor one about a manual run, reports its failure.
pub(super) fn failures_are_delivered(job: &Inbox<'_>) -> Verdict {
    for attempt in job.final_failures() {
        let at = job.given_up_at(attempt).max(job.resumed_after_stall(attempt).unwrap_or(0));
        let began = job.last_recovery(attempt.end).max(job.repair_before(attempt).unwrap_or(0));

        // A first interruption needs no alert while a restart is to be expected.
        let may_restart = job.reigns_between(attempt.start, u64::MAX).any(|reign| reign.settings.restarts());
        let is_interrupted = attempt.outcome == Outcome::Stopped || job.retry_deadline(attempt).is_some();
        let is_news = |alert: &Alert| match alert.kind.as_str() {
            "failing" => alert.at >= began,
            "recovered" => false,
            _ => alert.at >= attempt.end,
        };
        let is_unclear = may_restart
            && is_interrupted
            && (job.alerts.iter().any(is_news) || job.repairs_for(attempt.scheduled).next().is_some());

        // A summary stands only for an interruption, and must call it lost.
        let was_cut_off = is_interrupted || job.has_entry(attempt.scheduled, "interrupted");
        let is_meant = |alert: &Alert| match alert.kind.as_str() {
            "failing" => !job.is_about_manual_run(alert),
            "store_up" => {
                was_cut_off && alert.at >= attempt.end && (alert.has_lost_run || alert.since.is_none())
            }
            _ => false,
        };

        // The skip comes before any excuse, so that it adds nothing to their count.
        let is_prompt = |alert: &Alert| is_meant(alert) && (began..=at + PROMPT_ALERT).contains(&alert.at);
        if job.skips(Skip::INTERRUPTION, is_unclear && !job.alerts.iter().any(is_prompt))
            || job.is_reported_since(began, at, is_meant)
        {
            continue;
        }

        // Only its node knew of the run, and the job has recovered since.
        let is_listed = job
            .views
            .last()
            .is_some_and(|view| view.history.iter().any(|entry| entry.scheduled == attempt.scheduled));
        let is_unrecorded = job.health[attempt.node].unrecorded.touches(attempt.start, attempt.end)
            && (!job.entries.iter().any(|entry| entry.scheduled == attempt.scheduled) || !is_listed);

        // A fixed delay has no ledger, so the next leader has succeeded without knowing of the run.
        let next_success =
            job.scheduled().find(|run| run.start >= attempt.end && run.outcome == Outcome::Succeeded);
        let is_recorded_late = job.settings_of(attempt).when.delay().is_some()
            && attempt.outcome == Outcome::Stopped
            && next_success
                .is_some_and(|next| job.health[attempt.node].unrecorded.covers(attempt.start, next.start));

        // A route that was down gets only the latest problem.
        let was_down = job.failed_deliveries.iter().any(|failed| failed.end >= began);
        let is_new_spell = |alert: &Alert| alert.kind != "recovered" && job.is_made_up_for(attempt, alert.at);
        let names_later_loss = |summary: &Alert| {
            let is_later =
                |entry: &Entry| (attempt.scheduled + 1..summary.at + job.skew).contains(&entry.scheduled);
            summary.has_lost_run
                && job.entries.iter().any(|entry| entry.outcome == "interrupted" && is_later(entry))
        };

        let exemptions = [
            (Exemption::UNRECORDED, is_unrecorded),
            (Exemption::UNRECORDED_DELAY, is_recorded_late),
            (Exemption::SUPERSEDED, was_down && job.alerts.iter().any(is_new_spell)),
            (Exemption::LATER_LOSS, was_down && job.of_kind("store_up").any(names_later_loss)),
        ];
        ensure!(
            job.is_excused(at, &exemptions)
                || job.is_excused(at, &job.alert_exemptions(began, at + PROMPT_ALERT)),
            "no alert follows {attempt:?}"
        );
    }
    Ok(())
}

/// As long as the history lists the failure, only a stalled sender of that recovery can excuse this.
pub(super) fn a_recovery_is_not_the_last_word(job: &Inbox<'_>) -> Verdict {
    for attempt in job.final_failures().filter(|run| run.has_failed() && job.retry_deadline(run).is_none()) {
        let Some(last) = job.alerts.iter().rfind(|alert| alert.at < attempt.end) else { continue };
        let is_listed =
            job.has_entry(attempt.scheduled, "failed") || job.has_entry(attempt.scheduled, "timed_out");
        if last.kind != "recovered" || !is_listed {
            continue;
        }

        ensure!(
            job.is_reported_since(attempt.end, attempt.end, |alert| alert.kind != "recovered")
                || job.is_excused(attempt.end, &[(Exemption::STALE_RECOVERY, job.is_stale_for_good(last))])
                || job.is_excused(
                    attempt.end,
                    &job.alert_exemptions(last.at - GRACE, attempt.end + PROMPT_ALERT)
                ),
            "{attempt:?} follows {last:?} in silence"
        );
    }
    Ok(())
}

pub(super) fn failed_repairs_are_delivered(job: &Inbox<'_>) -> Verdict {
    let is_failed_repair = |run: &&Attempt| {
        run.cause == Cause::Backfill
            && run.has_failed()
            && job.retry_deadline(run).is_none()
            && run.start >= job.retired_at()
    };

    for repair in job.attempts.iter().filter(is_failed_repair) {
        let is_meant = |alert: &Alert| {
            alert.kind == "failing" && alert.run.is_none_or(|run| run == (repair.token, repair.scheduled))
        };
        let prompt = repair.end + PROMPT_ALERT;
        let is_superseded = job.failed_deliveries.iter().any(|failed| failed.end >= repair.end)
            && job.alerts.iter().any(|alert| alert.at > repair.end && alert.kind != "recovered");
        let exemptions = [
            (Exemption::SUPERSEDED, is_superseded),
            (
                Exemption::UNRECORDED,
                job.health[repair.node].unrecorded.touches(repair.start, repair.end + LAG),
            ),
            (Exemption::STORE_FORGOT, job.has_lost_write(repair.start, prompt)),
        ];
        ensure!(
            job.is_reported_since(repair.end, repair.end, is_meant)
                || job.is_excused(repair.end, &exemptions),
            "no alert follows {repair:?}"
        );
    }
    Ok(())
}

/// A missed time alerts even while the state shows the failure of a manual run.
pub(super) fn manual_runs_mute_no_missed_time(job: &Inbox<'_>) -> Verdict {
    let is_missed = |view: &View| {
        let latest = view.history.first();
        view.state == "failing"
            && !view.is_running
            && view.is_late
            && latest.is_some_and(|entry| entry.outcome == "missed")
    };

    for spell in job.views.split(|view| !is_missed(view)) {
        let [first, .., last] = spell else { continue };
        let late_from = first.at + job.skew;
        let has_run = job.attempts.iter().any(|attempt| (first.at..last.at).contains(&attempt.start));
        if last.at < late_from + PROMPT_ALERT || has_run || job.is_reported_late(late_from) {
            continue;
        }

        ensure!(
            job.is_excused(
                first.at,
                &[(Exemption::NO_SENDER, !job.could_send_during(&(late_from..last.at)))]
            ) || job.is_excused(first.at, &job.alert_exemptions(first.at - GRACE, last.at)),
            "no alert about the missed time at {}",
            first.at
        );
    }
    Ok(())
}

pub(super) fn shown_trouble_is_delivered(job: &Inbox<'_>) -> Verdict {
    let is_problem = |view: &View| matches!(view.state, "overdue" | "failing") && !view.is_running;

    for spell in job.views.split(|view| !is_problem(view)) {
        let [first, .., last] = spell else { continue };
        let has_run = job.attempts.iter().any(|attempt| (first.at..last.at).contains(&attempt.start));
        let late_from = first.at + job.own_delays() + job.skew;
        if last.at < late_from + PROMPT_ALERT || has_run || job.is_reported(late_from, PROBLEM_KINDS) {
            continue;
        }

        // A job that has caught up needs no alert from nodes that could not send one in time.
        let has_sender = job.could_send_during(&(late_from..last.at));
        ensure!(
            job.is_excused(first.at, &[(Exemption::NO_SENDER, !has_sender)])
                || job.is_excused(first.at, &job.alert_exemptions(first.at - GRACE, last.at)),
            "no alert, although the job is {} from {} to {}",
            first.state,
            first.at,
            last.at
        );
    }
    Ok(())
}

/// Any node that knows a job reports that nobody runs it, even one that has it disabled.
pub(super) fn jobs_without_a_leader_are_reported(job: &Inbox<'_>) -> Verdict {
    let is_unserved =
        |view: &View| view.state == "no_leader" && view.owed.last().is_some_and(|(_, is_final)| !is_final);

    for spell in job.views.split(|view| !is_unserved(view)) {
        let [first, .., last] = spell else { continue };
        let late_from = first.at + job.longest_grace() + job.own_delays() + job.skew;
        let has_run = job.attempts.iter().any(|attempt| (first.at..last.at).contains(&attempt.start));
        if last.at < late_from + PROMPT_ALERT || has_run || job.is_reported_late(late_from) {
            continue;
        }

        let has_sender = job.could_send_during(&(late_from..last.at));
        ensure!(
            job.is_excused(first.at, &[(Exemption::NO_SENDER, !has_sender)])
                || job.is_excused(first.at, &job.alert_exemptions(first.at - GRACE, last.at)),
            "no alert, although nobody has run the job from {} to {}",
            first.at,
            last.at
        );
    }
    Ok(())
}

/// A leader that finds an overdue time missed says so before the next run can hide it.
pub(super) fn missed_times_are_delivered(job: &Inbox<'_>) -> Verdict {
    for views in job.views.windows(2) {
        let [before, view] = views else { continue };
        let Some(missed) = view.history.first().filter(|entry| entry.outcome == "missed") else { continue };

        // What an earlier leader has recorded is left to the periodic check, which has its own rule.
        let is_same = |entry: &Entry| (entry.scheduled, entry.count) == (missed.scheduled, missed.count);
        let overdue_from = missed.scheduled + GRACE + job.own_delays() + job.skew;
        let is_found_late =
            before.state == "no_leader" && view.state == "overdue" && overdue_from < before.at;
        if before.history.first().is_some_and(is_same) || !is_found_late {
            continue;
        }

        let runs_at_once =
            job.attempts.iter().any(|run| (before.at - LAG..view.at + LAG).contains(&run.start));
        // "Run now" has served these times. The view may be late for one that a slow leader has not reached.
        let last_missed =
            job.times.iter().filter(|time| time.at >= missed.scheduled).take(missed.count).last();
        let is_served = job.attempts.iter().any(|run| {
            (run.cause, run.outcome) == (Cause::Trigger, Outcome::Succeeded)
                && run.end < view.at
                && last_missed.is_some_and(|time| time.at <= job.clock_of(run.node, run.start))
        });
        if runs_at_once
            || (is_served && job.skew > 0)
            || job.is_paused_between(missed.scheduled, view.at + LAG)
            || job.is_reported_late(view.at)
        {
            continue;
        }

        // A run that starts before the alerts resume, and succeeds, hides the missed one.
        let is_over_first = job.waits_for_crashed_senders().iter().any(|wait| {
            let mut successes = job.attempts.iter().filter(|run| run.outcome == Outcome::Succeeded);
            wait.contains(&view.at) && successes.any(|run| (view.at..wait.end).contains(&job.claimed_at(run)))
        });

        let mut finders = job.reigns_between(before.at, view.at);
        let has_sender = finders.all(|reign| {
            job.can_alert(reign.term.node).covers(reign.span.start.max(before.at), view.at + MAX_DELIVERY)
        });
        ensure!(
            job.is_excused(
                view.at,
                &[
                    (Exemption::NO_SENDER, !has_sender),
                    (Exemption::CRASHED_SENDER, is_over_first),
                    (Exemption::NEW_TIMES, job.has_new_expression(before.at, view.at))
                ]
            ) || job.is_excused(view.at, &job.alert_exemptions(missed.scheduled, view.at)),
            "no alert, although {missed:?} is overdue at {}",
            view.at
        );
    }
    Ok(())
}

/// Otherwise an incident stays open for a job that works.
pub(super) fn recoveries_are_delivered(job: &Inbox<'_>) -> Verdict {
    let own_alerts = job.alerts.iter().filter(|alert| alert.kind != "store_up");
    let Some(last) = own_alerts.clone().next_back() else { return Ok(()) };

    // Each node checks the job within five minutes of the calm. A job that is still owed a run has had no
    // recovery.
    let is_in_time = |run: &&Attempt| (last.at..job.world.end - 2 * GRACE).contains(&run.start);
    let success = job.scheduled().filter(is_in_time).rfind(|run| run.outcome == Outcome::Succeeded);
    let is_checked = job.world.end > job.world.calm_from + 5 * GRACE;
    let Some(success) = success.filter(|run| job.has_entry(run.scheduled, "succeeded")) else {
        return Ok(());
    };
    let has_failed_since = job.attempts.iter().any(|run| {
        run.start > success.start && run.outcome != Outcome::Succeeded && run.end != Attempt::UNFINISHED
    });
    if last.kind == "recovered" || has_failed_since || job.skips(Skip::UNCHECKED_RECOVERY, !is_checked) {
        return Ok(());
    }

    let mut last_two = own_alerts.rev().take(2);
    let exemptions = [
        (Exemption::UNRECORDED_ALERT, last_two.any(|alert| job.is_unrecorded(alert))),
        (Exemption::RETIRED, last.at <= job.retired_at() + MAX_DELIVERY),
    ];
    ensure!(
        job.is_excused(last.at, &exemptions)
            || job.is_excused(last.at, &job.alert_exemptions(last.at - MAX_DELIVERY, success.end + LAG)),
        "no recovery follows {last:?}"
    );
    Ok(())
}

pub(super) fn reminders_come(job: &Inbox<'_>) -> Verdict {
    for attempt in job.final_failures().filter(|run| run.has_failed() && job.retry_deadline(run).is_none()) {
        let Some(last) = job.alerts.iter().rfind(|alert| alert.at < attempt.end) else { continue };
        let prompt = attempt.end + PROMPT_ALERT;

        // Whichever node looks first decides, so all of them must want the reminder.
        let mut wishes =
            job.loads.iter().filter(|load| load.at < prompt).filter_map(|load| load.settings.as_ref());
        let is_due = |after| attempt.scheduled >= last.at + millis(after) + job.skew;
        if !wishes.all(|settings| settings.options.remind_after.is_some_and(is_due)) {
            continue;
        }

        let is_reminded = job
            .alerts
            .iter()
            .any(|alert| (attempt.end..prompt).contains(&alert.at) && alert.kind != "recovered");
        let is_delayed = !job.is_delivery_smooth(last.at, attempt.end, prompt);
        ensure!(
            is_reminded
                || job.is_excused(attempt.end, &[(Exemption::DELAYED_ALERT, is_delayed)])
                || job.is_excused(attempt.end, &job.alert_exemptions(last.at, prompt)),
            "no reminder follows {attempt:?}"
        );
    }
    Ok(())
}

/// A monthly job needs no second failure for its reminder.
pub(super) fn lasting_trouble_is_repeated(job: &Inbox<'_>) -> Verdict {
    let wishes = job.loads.iter().map(|load| load.settings.as_ref()?.options.remind_after);
    let Some(wishes) = wishes.collect::<Option<Vec<_>>>() else { return Ok(()) };
    let longest = wishes.into_iter().max().map_or(0, millis) + PROMPT_ALERT + 2 * job.skew;

    for spell in job.views.split(|view| !view.is_late || view.is_running) {
        let Some(last) = spell.last() else { continue };

        for from in spell.iter().map(|view| view.at).filter(|from| from + longest <= last.at) {
            let span = from..from + longest;
            let has_run = job.attempts.iter().any(|run| span.contains(&run.start));
            if has_run || job.alerts.iter().any(|alert| span.contains(&alert.at)) {
                continue;
            }

            let is_delayed = !job.is_delivery_smooth(from - GRACE, from, span.end);
            let exemptions = [
                (Exemption::NO_SENDER, !job.could_send_during(&span)),
                (Exemption::DELAYED_ALERT, is_delayed),
            ];
            ensure!(job.is_excused(last.at, &exemptions), "no reminder in {span:?}");
        }
    }
    Ok(())
}
