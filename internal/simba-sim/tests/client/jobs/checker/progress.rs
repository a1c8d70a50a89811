//! What must happen besides the first attempts at scheduled times.

use simba::schedule::RunOutcome;

use super::{
    COOLDOWN, Exemption, LAG, Verdict, ensure,
    evidence::{Attempt, Cause, Outcome, Settings, TermEnd, Trigger},
    millis,
    spans::Spans,
    timeline::{Job, Reign},
};

/// Otherwise every time could count as missed.
pub(super) fn a_free_job_gets_a_leader(job: &Job<'_>) -> Verdict {
    let world = job.world;
    let mut taken: Spans = job.reigns.iter().map(|reign| reign.span.clone()).collect();
    for load in &job.loads {
        // A faulty node may have the lease without knowing it, or without being able to release it.
        taken = taken.and(&job.health[load.node].absent);
    }
    // A stalled term is not released, but expires.
    let stalls = job.terms.iter().filter(|term| term.end == TermEnd::Stalled);
    taken = taken.and(&stalls.map(|term| term.span.end..term.span.end + world.lease + COOLDOWN).collect());

    // A handover also waits for the subtask of an attempt that has timed out, until the deadline at most.
    for term in job.terms.iter().filter(|term| term.end == TermEnd::Graceful) {
        let subtasks = job.awaited_subtasks.iter().filter(|(token, _)| *token == term.token);
        let deadline = term.span.end.saturating_add(world.lease);
        let waits = subtasks.map(|(_, end)| term.span.end..(*end).clamp(term.span.end, deadline));
        taken = taken.and(&waits.collect());
    }

    for (index, node) in world.nodes.iter().enumerate() {
        let own_reigns = job.reigns.iter().filter(|reign| reign.term.node == index);
        let cooldowns = own_reigns.map(|reign| reign.span.end..reign.span.end + COOLDOWN);
        let step_downs =
            job.step_downs.iter().filter(|(node, _)| *node == index).map(|(_, span)| span.clone());
        let away = cooldowns.chain(step_downs).chain(node.drains.iter().cloned()).collect();

        let competing = job.enabled_on(index, world).without(&away).without(&taken);
        let overdue = competing.first_stretch(0, 2 * world.renew + LAG);
        ensure!(overdue.is_none(), "nobody leads at {overdue:?}, although n{index} could");
    }
    Ok(())
}

/// A drain and a move wait for the retries. Those end in time, so they build up no backlog.
pub(super) fn retries_happen(job: &Job<'_>) -> Verdict {
    for failed in job.scheduled() {
        let Some((earliest_end, latest_end)) = job.end_of_retries(failed) else { continue };
        let due = failed.end + job.settings_of(failed).retry_delay();
        let retry = job.next_attempt(failed).filter(|next| next.token == failed.token);
        ensure!(retry.is_none_or(|retry| retry.start >= due), "{retry:?} does not wait for its delay");
        ensure!(
            retry.is_none_or(|retry| retry.start - job.skew - job.world.precision < latest_end),
            "{retry:?} keeps later runs waiting after {latest_end}"
        );

        let Some(reign) = job.reigns_between(failed.start, failed.start).last() else { continue };
        let chances = Spans::of(due..job.world.end).without(&job.hindrances(reign));
        let Some(by) = chances.first_stretch(due, reign.reaction) else { continue };
        if by + job.skew >= earliest_end || retry.is_some_and(|retry| retry.start <= by) {
            continue;
        }

        let is_changed =
            job.loads[failed.load + 1..].iter().any(|load| load.node == failed.node && load.at <= by);
        let is_called_off = is_changed
            || is_done(job, failed.scheduled, by)
            || job.is_cancelled(failed.scheduled)
            || job.is_paused_between(failed.end, by);
        ensure!(is_called_off || is_cut_short(job, failed, by), "no retry follows {failed:?} by {by}");
    }
    Ok(())
}

/// Whether this time needs no retry by then. A success may reach the store only after its run has restarted,
/// and a mark just after its run has started.
fn is_done(job: &Job<'_>, time: u64, by: u64) -> bool {
    job.repairs_for(time).any(|repair| repair.began <= by)
        || job
            .scheduled()
            .any(|run| run.scheduled == time && run.outcome == Outcome::Succeeded && run.end <= by)
}

/// Whether the term of this attempt has ended by then in a way that waits for no run.
fn is_cut_short(job: &Job<'_>, attempt: &Attempt, by: u64) -> bool {
    let term = job.term_of(attempt);
    let is_ordered = job
        .step_downs
        .iter()
        .any(|(node, span)| *node == term.node && (term.span.start..=by).contains(&span.start));
    let is_stopped = job.world.nodes[term.node].life.end <= term.span.end;
    let is_faulty = job.health[term.node].disturbed.touches(term.span.end, term.span.end);
    term.span.end <= by && (term.end != TermEnd::Graceful || is_ordered || is_stopped || is_faulty)
}

/// A stop or a step-down leaves a pending retry to the next leader, with its due time.
pub(super) fn handed_over_retries_happen(job: &Job<'_>) -> Verdict {
    for failed in job.scheduled().filter(|run| job.may_hand_over_retry(run)) {
        let (term, settings) = (job.term_of(failed), job.settings_of(failed));
        let retry = job.next_attempt(failed).filter(|next| next.retry > 0);
        if retry.is_some_and(|retry| retry.token == failed.token) {
            continue;
        }

        // An edit ends the retries, or changes their rules.
        let rules = |it: &Settings| (it.when.to_string(), it.options.retries, it.retry_delay());
        let is_edited = |until: u64| {
            job.loads[failed.load + 1..]
                .iter()
                .any(|load| load.node == failed.node && load.at <= term.span.end)
                || job.reigns_between(failed.end, until).any(|reign| rules(reign.settings) != rules(settings))
        };
        let due = failed.end + settings.retry_delay();
        if let Some(retry) = retry {
            let is_due = retry.start + 2 * job.skew + job.world.precision >= due;
            ensure!(is_due || is_edited(retry.start), "{retry:?} does not wait for its delay");
        }

        let manual = job.attempts.iter().filter(|run| run.cause != Cause::Schedule);
        let manual: Spans =
            manual.flat_map(|run| [Some(run.span()), job.retry_wait(run)]).flatten().collect();
        let deadline = job.reigns.iter().filter(|reign| reign.term.token > failed.token).find_map(|reign| {
            let from = (due + 2 * job.skew).max(reign.span.start + reign.settings.initial_delay());
            reign.unhindered.without(&manual).first_stretch(from, reign.reaction)
        });
        let Some(by) = deadline else { continue };

        let is_called_off = is_edited(by)
            || settings.next_after(failed.scheduled).is_some_and(|next| next <= by + job.skew)
            || job.is_cancelled(failed.scheduled)
            || job.is_paused_between(failed.end, by)
            || job.is_retired_between(failed.end, by)
            || job.marks.iter().any(|mark| mark.time == failed.scheduled)
            || is_done(job, failed.scheduled, by)
            || job.triggers.iter().any(|trigger| trigger.time == Some(failed.scheduled));
        let exemptions = [
            (Exemption::UNRECORDED, job.has_faulty_leader(failed.end, by)),
            (Exemption::STORE_FORGOT, job.has_lost_write(failed.start - LAG, by)),
        ];
        ensure!(
            is_called_off
                || retry.is_some_and(|retry| retry.start <= by)
                || job.is_excused(failed.end, &exemptions),
            "no later term retries {failed:?} by {by}"
        );
    }
    Ok(())
}

pub(super) fn restarts_happen(job: &Job<'_>) -> Verdict {
    let is_interrupted = |run: &&Attempt| run.outcome == Outcome::Stopped && job.settings_of(run).restarts();

    for run in job.scheduled().filter(is_interrupted) {
        let successors = || job.reigns.iter().filter(|reign| reign.term.token > run.token);
        let may_retry = job.doubtful_failures.iter().any(|index| job.attempts[*index].start == run.start);
        let due = run.end + if may_retry { job.settings_of(run).retry_delay() } else { 0 };

        let deadline = successors().find_map(|reign| {
            // Earlier times of other jobs go first, also those that a slow clock has not reached yet.
            let early = run.scheduled.saturating_sub(job.clock_of(reign.term.node, reign.span.start));
            let from = if job.may_wait(reign) { due.max(reign.span.start + early) } else { due };
            job.chances_to_run(reign).first_stretch(from, reign.reaction + reign.settings.spread())
        });
        let Some(by) = deadline else { continue };

        let is_wanted =
            successors().take_while(|reign| reign.span.start < by).all(|reign| reign.settings.restarts());

        // The node of an earlier attempt may record its end late.
        let has_finished_it = |earlier: &Attempt| {
            // A reload ends its retries.
            let is_reloaded = job.loads[earlier.load + 1..]
                .iter()
                .any(|load| load.node == earlier.node && load.at <= earlier.end);
            let is_final =
                earlier.outcome != Outcome::Stopped && (is_reloaded || job.retry_deadline(earlier).is_none());
            earlier.scheduled == run.scheduled && earlier.start < run.start && is_final
        };
        let is_settled = job.is_cancelled(run.scheduled)
            || job.is_retired_between(run.start, by)
            || job.repairs_for(run.scheduled).any(|repair| repair.began <= by)
            || job.scheduled().any(has_finished_it);
        // Another rule checks the count.
        let is_abandoned = job.has_entry(run.scheduled, "abandoned");
        if !is_wanted
            || is_settled
            || is_abandoned
            || job.next_attempt(run).is_some_and(|next| next.start <= by)
        {
            continue;
        }

        let exemptions = [
            (Exemption::STORE_FORGOT, job.has_lost_write(run.start - LAG, by)),
            (Exemption::UNRECORDED_ABANDONMENT, is_abandoned_without_record(job, run, by)),
        ];
        ensure!(job.is_excused(run.end, &exemptions), "{run:?} has not restarted by {by}");
    }
    Ok(())
}

/// Whether a leader has rightly reported this run as abandoned by then, while it could not write the history.
pub(super) fn is_abandoned_without_record(job: &Job<'_>, run: &Attempt, by: u64) -> bool {
    let starts = job.scheduled().filter(|other| other.scheduled == run.scheduled && other.retry == 0).count();

    job.reports.iter().flatten().any(|report| {
        let leaders = job.reigns_between(report.at, report.at).filter(|reign| reign.term.node == report.node);
        let mut limits = leaders.filter_map(|reign| reign.settings.options.max_restarts);

        report.run.outcome == RunOutcome::Abandoned
            && report.run.scheduled.as_millis() == run.scheduled
            && (run.end..=by).contains(&report.at)
            && limits.any(|limit| starts > limit as usize)
            && job.health[report.node].unrecorded.touches(report.at, report.at + job.world.precision)
    })
}

/// Neither a pause, the spread nor the initial delay holds a manual run.
pub(super) fn triggers_run(job: &Job<'_>) -> Verdict {
    for trigger in &job.triggers {
        let Trigger { command, time, has_started } = trigger;
        let is_lost = (
            Exemption::STORE_FORGOT,
            job.has_lost_write(command.start - LAG, command.end.saturating_add(LAG)),
        );

        if *has_started == Some(true) {
            let is_its_run = |run: &Attempt| match time {
                Some(time) => run.cause == Cause::Backfill && run.scheduled == *time,
                None => run.cause == Cause::Trigger,
            };
            let has_run = job.attempts.iter().any(|run| is_its_run(run) && run.start + LAG >= command.start);
            let is_cut_off = job.reigns_between(command.start, command.end).any(|reign| {
                let end = reign.term.span.end;
                end <= command.end + LAG
                    || job.health[reign.term.node].disturbed.covers(command.end + LAG, end)
            });
            // A leader that was frozen just before it took a request takes the one that it finds.
            let wakes_up = job.terms.iter().any(|term| {
                let mut freezes = job.world.nodes[term.node].freezes.iter();
                freezes.any(|freeze| freeze.contains(&term.span.end) && command.contains(&freeze.end))
            });
            let is_taken = (Exemption::TAKEN_AND_LOST, is_cut_off || wakes_up);
            ensure!(
                has_run || job.is_excused(command.end, &[is_taken, is_lost]),
                "nothing has run for {trigger:?}"
            );
        }

        if *has_started == Some(false) {
            // A leader takes the request by a write.
            let had_chance = job.reigns.iter().any(|reign| {
                let chances =
                    reign.unhindered.without(&job.busy).without(&job.health[reign.term.node].unrecorded);
                chances.within(command).first_stretch(0, reign.reaction + 2 * job.world.renew).is_some()
            });
            let is_skewed = (Exemption::CLOCK_WAS_WRONG, job.skew > super::GRACE);
            ensure!(
                !had_chance || job.is_excused(command.end, &[is_lost, is_skewed]),
                "an idle leader ignores {trigger:?}"
            );
        }
    }
    Ok(())
}

/// A job with `after` waits for its delay, and no longer.
pub(super) fn delays_are_kept(job: &Job<'_>) -> Verdict {
    for reign in &job.reigns {
        let Some(delay) = reign.settings.when.delay().map(millis) else { continue };

        // A reload continues the wait of the former definition, with its spread.
        let spread = job.reigns.iter().map(|reign| reign.settings.spread()).max().unwrap_or(0);
        let longest = delay.max(reign.settings.initial_delay()) + spread + reign.reaction + 2 * job.skew;
        let overdue = job.chances_to_run(reign).first_stretch(0, longest);
        ensure!(overdue.is_none(), "the delay is over, but nothing has started by {overdue:?}");

        let runs: Vec<_> = job.scheduled().filter(|run| reign.span.contains(&run.start)).collect();
        for pair in runs.windows(2) {
            let (last, next) = (pair[0], pair[1]);
            ensure!(
                next.retry > 0 || next.start >= last.end + delay,
                "{next:?} comes too soon after {last:?}"
            );
        }
    }
    Ok(())
}

/// The delay counts from the end of the last run, however many leaders have come since.
pub(super) fn deploys_keep_a_delay(job: &Job<'_>) -> Verdict {
    let runs: Vec<_> = job.scheduled().collect();
    for pair in runs.windows(2).filter(|pair| pair[0].outcome == Outcome::Succeeded) {
        let (last, next) = (pair[0], pair[1]);
        let Some(delay) = job.settings_of(last).when.delay().map(millis) else { continue };

        let reigns: Vec<_> = job.reigns_between(last.end, next.start).collect();
        let keeps_delay = |reign: &&Reign<'_>| {
            reign.settings.when.delay().map(millis) == Some(delay)
                && reign.settings.options.initial_delay.is_none()
        };
        let was_off = job.loads.iter().any(|load| load.settings.is_none() && load.at < next.start);
        let begins_anew = was_off || job.is_retired_between(last.start, next.start);
        if !reigns.iter().all(keeps_delay) || begins_anew || job.is_paused_between(last.end, next.start) {
            continue;
        }

        let spread = job.reigns.iter().map(|reign| reign.settings.spread()).max().unwrap_or(0);
        let due = last.end + delay;
        let is_on_time = |earliest: &dyn Fn(&Reign<'_>) -> u64| {
            let chance = reigns.iter().find_map(|reign| {
                let from = earliest(reign).max(due + 2 * job.skew);
                job.chances_to_run(reign).first_stretch(from, reign.reaction + spread)
            });
            next.start + 2 * job.skew + job.world.precision >= due && chance.is_none_or(|by| next.start <= by)
        };
        // A leader that runs nothing passes on the end of the delay, by its own clock.
        let by_faster_clock = |reign: &Reign<'_>| {
            let start = reign.term.span.start;
            let idle = reigns
                .iter()
                .filter(|idle| last.token < idle.term.token && idle.term.token < reign.term.token);
            let fastest = idle.map(|idle| job.clock_of(idle.term.node, start)).max().unwrap_or(0);
            start + fastest.saturating_sub(job.clock_of(reign.term.node, start))
        };
        let exemptions = [
            (Exemption::UNRECORDED, job.has_faulty_leader(last.start, next.start)),
            (Exemption::STORE_FORGOT, job.has_lost_write(last.start - LAG, next.start)),
            (Exemption::CLOCK_WAS_WRONG, is_on_time(&by_faster_clock)),
        ];
        ensure!(
            is_on_time(&|_| 0) || job.is_excused(next.start, &exemptions),
            "{next:?} was due at {due}, after {last:?}"
        );
    }
    Ok(())
}
