//! Each write keeps every time in one place, and gives one up only for a reason.

use std::collections::BTreeSet;

use simba::schedule::{Calendar, Missed, RunOutcome};
use simba_core::job::{Kind, Reason};

use super::{
    Case, Change, GRACE, Outcome, Record, Regime, Verdict, ensure, instant, is_after_job, listed, millis,
    times_of, tracked, unfinished,
};

pub(super) fn times_have_one_place(case: &Case<'_>) -> Verdict {
    for write in &case.job.writes {
        let places = tracked(&write.new);
        ensure!(BTreeSet::from_iter(&places).len() == places.len(), "a time is in two places after {write}");
    }
    Ok(())
}

pub(super) fn no_time_vanishes(case: &Case<'_>) -> Verdict {
    for change @ Change { write, old, new } in case.changes() {
        // A node that restores its copy may bring back another expression.
        let is_restored = case.world.regime == Regime::LostWrites && change.is_edit();
        let arrived = change.arrived().into_iter().filter(|_| !is_restored);
        let kept = BTreeSet::from_iter(tracked(new));

        let has_later_success = |time: u64| {
            let mut successes = case.job.attempts.iter().filter(|work| work.outcome == Outcome::Succeeded);
            successes.any(|work| work.scheduled > time && work.end <= write.at)
        };
        let is_superseded_delay = |time: u64| {
            let owed = old.owed.within(instant(time)..=instant(time));
            let mut runs = unfinished(old).filter(|run| run.scheduled == instant(time));
            let has_delay = owed.iter().any(|span| span.when.delay().is_some())
                || runs.any(|run| run.when.delay().is_some());
            has_delay && has_later_success(time)
        };

        for time in tracked(old).into_iter().chain(arrived).filter(|time| !kept.contains(time)) {
            // A cursor that goes back enters the time again.
            let comes_again = instant(time) > new.cursor && case.world.regime != Regime::Exact;
            ensure!(
                case.is_settled(time, write.at)
                    || is_superseded_delay(time)
                    || comes_again
                    || Some(instant(time)) <= new.cut,
                "{time} vanishes in {write}"
            );
        }
    }
    Ok(())
}

pub(super) fn no_time_is_invented(case: &Case<'_>) -> Verdict {
    for change @ Change { write, old, new } in case.changes() {
        let known = BTreeSet::from_iter(tracked(old));
        let arrived = change.arrived();
        let moved = new.plan.when.last_until(new.since).filter(|_| change.is_edit());

        for time in tracked(new).into_iter().filter(|time| !known.contains(time)) {
            let is_delay = is_after_job(old) || is_after_job(new);
            ensure!(
                arrived.contains(&time) || moved == Some(instant(time)) || is_delay,
                "{write} invents {time}"
            );

            let mut earlier = case
                .starts()
                .filter(|(start, run)| start.number < write.number && run.kind == Kind::Scheduled);
            ensure!(
                !earlier.any(|(_, run)| run.scheduled == instant(time)),
                "{write} enters {time} after its run"
            );
        }
    }
    Ok(())
}

pub(super) fn only_leaders_move_the_cursor(case: &Case<'_>) -> Verdict {
    for Change { write, old, new } in case.changes() {
        ensure!(new.token >= old.token, "{write} lowers the token");
        if (new.token, new.cursor, &new.plan) == (old.token, old.cursor, &old.plan) {
            continue;
        }

        let term = case.term(write.node, new.token.get());
        ensure!(
            term.is_some_and(|term| term.span.start <= write.sent_at),
            "{write} is not that of its leader"
        );
        let is_ahead = case.world.regime == Regime::Exact && new.cursor > instant(write.sent_at);
        ensure!(!is_ahead, "{write} enters a time that has not come");
    }
    Ok(())
}

/// How many of the times that were missed are caught up.
fn catch_ups(record: &Record) -> usize {
    match record.plan.options.missed {
        Missed::Skip => 0,
        Missed::UpTo(count) => count.get() as usize,
        _ => 1,
    }
}

impl Change<'_> {
    /// The times after this one that could take its place.
    fn rivals_of(self, time: u64) -> usize {
        let mut all = self.arrived();
        all.extend(times_of(&self.old.open).into_iter().chain(tracked(self.new)));
        all.range(time + 1..).count()
    }

    fn is_cancellation(self) -> bool {
        let cancelled = |record: &Record| {
            record.log.0.iter().find(|entry| entry.outcome == RunOutcome::Cancelled).cloned()
        };
        cancelled(self.new).is_some_and(|new| {
            cancelled(self.old).is_none_or(|old| {
                (old.started, old.count, old.scheduled) != (new.started, new.count, new.scheduled)
            })
        })
    }
}

impl Case<'_> {
    /// Whether a leader could have started this time when it came, or has passed it on while it waited.
    fn was_attended(&self, change: Change<'_>, time: u64) -> bool {
        let Change { write, old, new } = change;
        if unfinished(old).next().is_some() {
            return false;
        }

        if times_of(&old.open).contains(&time) {
            return old.token == new.token || old.handed_over.is_some();
        }
        let Some(term) = self.term(write.node, new.token.get()) else { return false };
        let was_handed_over = old.handed_over.is_some_and(|left| term.span.start < left.as_millis() + GRACE);
        let mut freezes = self.node(write.node).freezes.iter();
        let was_frozen = freezes.any(|freeze| freeze.start <= write.sent_at && freeze.end >= term.span.start);
        (term.span.start < time || was_handed_over) && !was_frozen
    }

    /// Whether some node had the job switched off at this time, or since.
    fn was_switched_off(&self, time: u64, until: u64) -> bool {
        let loads = &self.job.loads;
        let back_at = |off: usize| {
            let host = self.node(loads[off].node).host;
            let back =
                loads[off..].iter().find(|load| self.node(load.node).host == host && load.settings.is_some());
            back.map_or(u64::MAX, |load| load.at)
        };
        (0..loads.len())
            .any(|off| loads[off].settings.is_none() && loads[off].at <= until && time <= back_at(off))
    }
}

pub(super) fn times_are_given_up_for_a_reason(case: &Case<'_>) -> Verdict {
    for change @ Change { write, old, new } in case.changes() {
        let owed = BTreeSet::from_iter(times_of(&old.owed));
        for (time, debt) in listed(&new.owed).into_iter().filter(|(time, _)| !owed.contains(time)) {
            let fewest = catch_ups(old).min(catch_ups(new));
            let is_too_old = |record: &Record| match record.plan.options.missed {
                Missed::YoungerThan(age) => write.sent_at - time > millis(age),
                _ => false,
            };

            let has_reason = match debt.reason {
                Reason::Paused => {
                    let mut pauses = case.job.pauses.iter().filter(|pause| pause.command.start <= write.at);
                    pauses.any(|pause| time <= pause.until) || case.was_switched_off(time, write.at)
                }
                Reason::Displaced => change.rivals_of(time) >= fewest.max(1),
                Reason::Missed | Reason::Blocked => {
                    let is_refused = change.rivals_of(time) >= fewest || is_too_old(old) || is_too_old(new);
                    change.is_cancellation() || (is_refused && !case.was_attended(change, time))
                }
                _ => unfinished(old).any(|run| run.scheduled == instant(time)),
            };
            ensure!(has_reason, "{write} gives {time} up as {:?}", debt.reason);
        }
    }
    Ok(())
}

/// No backlog builds up, and `skip` runs nothing that has passed without a leader.
pub(super) fn late_times_follow_the_policy(case: &Case<'_>) -> Verdict {
    for change @ Change { write, old, new } in case.changes().filter(|change| !is_after_job(change.old)) {
        let known = BTreeSet::from_iter(tracked(old));
        let mut kept = times_of(&new.open);
        kept.extend(
            unfinished(new).map(|run| run.scheduled.as_millis()).filter(|time| !known.contains(time)),
        );
        if kept.iter().all(|time| known.contains(time)) {
            continue;
        }
        // The times of a move all run.
        kept.retain(|time| instant(*time) > new.moved_until);
        ensure!(
            kept.len() <= catch_ups(old).max(catch_ups(new)).max(1),
            "{write} keeps the backlog {kept:?}"
        );

        let Some(term) = case.term(write.node, new.token.get()).filter(|_| !change.is_edit()) else {
            continue;
        };
        let patience = match new.plan.options.missed {
            Missed::Skip => 0,
            Missed::YoungerThan(age) => millis(age),
            _ => continue,
        };
        let oldest = term.span.start.saturating_sub(patience + millis(new.plan.options.spread));
        let is_handover = old.handed_over.is_some_and(|left| term.span.start <= left.as_millis() + GRACE);
        let is_late = |time: &u64| !known.contains(time) && *time < oldest;
        ensure!(
            is_handover || !kept.iter().any(is_late),
            "{write} catches up on {kept:?} against its policy"
        );
    }
    Ok(())
}
