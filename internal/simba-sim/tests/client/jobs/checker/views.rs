//! The state of a job, its history and the replies of commands tell the truth.

use super::{
    Exemption, GRACE, LAG, Skip, Verdict, ensure,
    evidence::{Attempt, Cause, Entry, Outcome, View},
    spans::Spans,
    timeline::Job,
};

impl Attempt {
    fn serves(&self, time: u64, skew: u64) -> bool {
        let until = if self.cause == Cause::Trigger { self.end + LAG + skew } else { self.scheduled };
        self.outcome == Outcome::Succeeded && time <= until
    }
}

impl Job<'_> {
    fn is_shown_as(&self, outcome: &str, time: u64) -> bool {
        let mut entries =
            self.entries.iter().filter(|entry| entry.outcome == outcome && entry.scheduled <= time);
        entries.any(|entry| entry.scheduled == time || self.readings(*entry, time).any(|covers| covers))
    }

    /// Whether this time came after an edit, but before any leader was able to record the new expression.
    fn precedes_its_expression(&self, time: u64, view: &View) -> bool {
        let Some((recorded, since)) = &view.expression else { return false };
        let edit = self
            .reigns
            .windows(2)
            .rfind(|pair| pair[0].expression != pair[1].expression && pair[1].span.start <= time + self.skew);
        let Some([_, edited]) = edit else { return false };

        let could_record = self.reigns_between(edited.span.start, time).any(|reign| {
            let working = Spans::of(reign.span.clone()).without(&self.health[reign.term.node].unrecorded);
            let done = working.first_stretch(edited.span.start, self.world.precision);
            done.is_some_and(|done| done + self.skew <= time)
        });
        let was_unrecorded = *recorded != edited.expression || time <= *since;
        was_unrecorded && !could_record
    }

    /// By when a leader could write the history, from this time on.
    fn first_chance_to_record(&self, from: u64) -> Option<u64> {
        self.reigns.iter().find_map(|reign| {
            let working = Spans::of(reign.span.clone()).without(&self.health[reign.term.node].unrecorded);
            working.first_stretch(from, self.world.precision)
        })
    }

    /// Whether the job had an expression without this time `at` a pause, and only the return of an earlier
    /// one has made it a paused time.
    fn returns_after_pause(&self, time: u64, at: u64) -> bool {
        let (before, after) = self.reigns.split_at(self.reigns.partition_point(|it| it.span.start < at));
        let Some(back) = after.iter().find(|reign| reign.settings.has_time(time)) else { return false };

        let mut entries = self.views_between(0, back.span.start).flat_map(|view| &view.history);
        before.last().is_some_and(|reign| !reign.settings.has_time(time))
            && entries.all(|entry| entry.scheduled != time)
    }

    /// When an attempt ended for its node.
    pub(super) fn noticed_end(&self, run: &Attempt) -> u64 {
        self.world.nodes[run.node].noticed_at(run.end)
    }

    /// How long after its time a run may be waiting for its spread or for the initial delay.
    pub(super) fn own_delays(&self) -> u64 {
        let delays = self.reigns.iter().map(|reign| reign.settings.spread() + reign.settings.initial_delay());
        delays.max().unwrap_or(0)
    }
}

/// A job is `ok` only if each past time was served, or skipped with an entry in the history.
pub(super) fn every_time_is_accounted_for(job: &Job<'_>) -> Verdict {
    let started = job.first_attempts().map(|attempt| attempt.scheduled);
    let listed_at = job.views.first().map_or(u64::MAX, |view| view.at + job.skew);

    for time in job.times.iter().map(|time| time.at).chain(started).filter(|time| *time >= listed_at) {
        let attempt = job.scheduled().rfind(|attempt| attempt.scheduled == time);

        // Under a fixed delay, the time of a run is only what its leader's clock showed.
        let has_delay = |run: &Attempt| job.settings_of(run).when.delay().is_some();
        let delayed = attempt.filter(|attempt| has_delay(attempt));
        let is_later_success = |run: &Attempt| {
            let is_later =
                attempt.is_some_and(|own| run.start >= own.end && (has_delay(own) || has_delay(run)));
            is_later && run.outcome == Outcome::Succeeded && run.cause != Cause::Backfill
        };
        let runs = job.attempts.iter().filter(|run| run.serves(time, job.skew) || is_later_success(run));
        let runs = runs.map(|run| run.end);
        let marks = job.repairs_from(time).map(|repair| repair.began);
        let served_at = runs.chain(marks).min().unwrap_or(u64::MAX);

        // Without a record of the attempt, only the time shows that the job is overdue.
        let earlier =
            job.scheduled().filter(|run| run.scheduled < time && run.start <= time + LAG + job.skew);
        let due = earlier.map(|run| job.noticed_end(run)).fold(time, u64::max);
        let shown_from = match attempt {
            Some(run) if !job.health[run.node].unrecorded.touches(run.start, run.end) => run.end,
            _ => due.saturating_add(job.longest_grace() + job.own_delays() + 2 * job.skew),
        };

        // A new expression can catch up a past time. No view knows of that time before the expression leads.
        let is_listed = job.times.iter().any(|listed| listed.at == time);
        let introduced = job.reigns_between(time, u64::MAX).find(|reign| reign.settings.has_time(time));
        let known_from = introduced.filter(|_| !is_listed).map_or(0, |reign| reign.span.start);
        let shown_from = shown_from.max(known_from);

        let ok_views =
            || job.views_between(shown_from.saturating_add(LAG), served_at).filter(|view| view.state == "ok");
        let Some(view) = ok_views().next() else { continue };

        // Cancelling a run also gives up the times before it.
        let is_given_up =
            job.entries.iter().any(|entry| entry.outcome == "cancelled" && entry.scheduled >= time);
        let is_skipped = job.is_shown_as("paused", time) || job.is_shown_as("missed", time) || is_given_up;
        if job.is_cancelled(time) || (attempt.is_none() && is_skipped) {
            continue;
        }

        // Only a leader records what was skipped.
        let from = time - job.skew - LAG;
        let found_at =
            job.reigns.iter().find(|reign| reign.span.end > view.at).map_or(0, |reign| reign.span.start);
        let recorded_at = job.first_chance_to_record(view.at).unwrap_or(view.at);
        let is_unstarted = job.scheduled().all(|run| run.scheduled != time || run.start > view.at);

        // A fixed delay has no ledger, so only the history knows of its run.
        let is_unrecorded = delayed.is_some_and(|run| {
            job.health[run.node].unrecorded.covers(run.start + LAG, run.end)
                && job.entries.iter().all(|entry| entry.scheduled != time)
        });
        let is_recorded_late = delayed.is_some_and(|run| {
            ok_views().all(|view| {
                job.health[run.node].unrecorded.covers(run.start + LAG, view.at)
                    && view.history.iter().all(|entry| entry.scheduled != time)
            })
        });
        // The next leader then installs the expression again, after this time.
        let is_edit_lost =
            job.lost_writes.iter().any(|lost| job.has_new_expression(lost.start - LAG, lost.end))
                && view.expression.as_ref().is_some_and(|(_, since)| time <= *since);
        // Only the ledger has this run, and a fixed delay does not read that.
        let is_behind_delay = attempt.is_some_and(|run| {
            let leader = job.reigns.iter().rfind(|reign| reign.span.start <= view.at);
            job.health[run.node].unrecorded.covers(run.start + LAG, run.end)
                && leader.is_some_and(|reign| reign.settings.when.delay().is_some())
                && view.history.iter().all(|entry| entry.scheduled != time)
        });
        let exemptions = [
            (Exemption::UNRECORDED, is_unrecorded),
            (Exemption::BEHIND_DELAY, is_behind_delay),
            (Exemption::UNRECORDED_DELAY, is_recorded_late),
            (Exemption::STORE_FORGOT, is_unstarted && is_edit_lost),
            (Exemption::NEW_TIMES, is_unstarted && job.has_new_expression(from, found_at.max(view.at))),
            (
                Exemption::UNRECORDED,
                job.is_paused_between(from, view.at) && job.has_faulty_leader(from, recorded_at),
            ),
            (Exemption::STORE_FORGOT, job.has_lost_write(from, view.at)),
            (Exemption::UNRECORDED_EXPRESSION, is_unstarted && job.precedes_its_expression(time, view)),
        ];
        ensure!(
            job.is_excused(time, &exemptions),
            "the job is ok at {}, but nothing has served {time}",
            view.at
        );
    }
    Ok(())
}

/// Nothing waits for the spread of a time that will never run.
pub(super) fn given_up_times_are_trouble(job: &Job<'_>) -> Verdict {
    for view in job.views.iter().filter(|view| view.state == "ok") {
        let Some(Entry { scheduled: time, outcome: "missed", .. }) = view.history.first().copied() else {
            continue;
        };

        // A run that succeeds serves the times that have passed during it.
        let from = time - job.skew - LAG;
        let is_served = job.attempts.iter().any(|run| {
            (run.outcome == Outcome::Succeeded || job.is_cancelled(run.scheduled))
                && job.noticed_end(run) >= from
                && run.start < view.at
        });
        let is_repaired = job.repairs_from(time).any(|repair| repair.began < view.at);
        let is_overdue = view.at > time + job.longest_grace() + LAG;
        ensure!(
            !is_overdue || is_served || is_repaired || job.is_paused_between(from, view.at),
            "the job is ok at {}, although {time} was given up",
            view.at
        );
    }
    Ok(())
}

/// No job is stuck in `failing` or `overdue`.
pub(super) fn a_success_ends_trouble(job: &Job<'_>) -> Verdict {
    for run in job.scheduled().filter(|run| run.outcome == Outcome::Succeeded) {
        // It holds until anything else is due, or the leader changes.
        let settings = job.settings_of(run);
        let next_time = settings
            .next_after(run.scheduled)
            .unwrap_or(run.end + settings.when.delay().map_or(0, super::millis));
        let next_run = job.attempts.iter().map(|next| next.start).find(|start| *start >= run.end);
        let reign_end = job.reigns_between(run.start, run.start).last().map_or(0, |reign| reign.span.end);
        let until = (next_time - job.skew)
            .min(next_run.unwrap_or(u64::MAX))
            .min(reign_end.min(job.term_of(run).span.end));

        let mut views = job.views_between(run.end + LAG, until);
        let Some(view) = views.find(|view| matches!(view.state, "failing" | "overdue")) else { continue };

        let exemptions = [
            (Exemption::UNRECORDED, job.health[run.node].unrecorded.touches(run.end, view.at)),
            (Exemption::STORE_FORGOT, job.has_lost_write(run.start - LAG, view.at)),
            (Exemption::CLOCK_WAS_WRONG, job.skew > GRACE),
        ];
        ensure!(
            job.is_excused(view.at, &exemptions),
            "the job is {} at {}, after {run:?}",
            view.state,
            view.at
        );
    }
    Ok(())
}

pub(super) fn pauses_name_what_they_discard(job: &Job<'_>) -> Verdict {
    for (index, pause) in job.pauses.iter().enumerate() {
        let at = pause.command.start;
        let is_lost = (Exemption::STORE_FORGOT, job.has_lost_write(at - GRACE, pause.command.end));

        if let Some(time) = pause.discarded {
            let run = job.scheduled().find(|run| run.scheduled == time);
            let is_skewed = (Exemption::CLOCK_WAS_WRONG, time + job.skew > pause.until);
            let is_forgotten = (
                Exemption::STORE_FORGOT,
                run.is_some_and(|run| job.has_lost_write(run.start - LAG, run.start)),
            );
            ensure!(
                run.is_none() || job.is_excused(at, &[is_lost, is_forgotten, is_skewed]),
                "{pause:?} says that it discards {run:?}"
            );
            continue;
        }

        let Some(time) = job.times.iter().map(|time| time.at).rfind(|time| *time < at) else { continue };
        let was_paused = job.pauses[..index].iter().any(|earlier| time <= earlier.until + LAG + job.skew);
        let was_off = job.loads.iter().any(|load| load.settings.is_none());
        if !job.has_entry(time, "paused") || job.is_shown_as("missed", time) {
            continue;
        }

        // A repaired time is not due.
        if job.repairs_for(time).any(|repair| repair.at < at) {
            continue;
        }

        if job.skips(Skip::UNNAMED_DISCARD, was_paused || was_off) {
            continue;
        }

        let is_unlisted = job.views_between(0, time).next().is_none() && job.has_faulty_leader(0, at);
        let plan_changed_at =
            job.reigns.iter().rfind(|reign| reign.span.start < at).map_or(0, |reign| reign.span.start);
        let has_unrecorded_plan =
            job.has_new_expression(plan_changed_at, at) && job.has_faulty_leader(plan_changed_at, at);
        let is_just_changed = job.has_new_expression(at - job.world.precision, pause.command.end);
        let exemptions = [
            (Exemption::UNRECORDED, is_unlisted || has_unrecorded_plan || is_just_changed),
            (Exemption::CLOCK_WAS_WRONG, at < time + job.skew),
            (Exemption::RETURNED_EXPRESSION, job.returns_after_pause(time, at)),
            is_lost,
        ];
        ensure!(job.is_excused(at, &exemptions), "{pause:?} discards {time} without a word");
    }
    Ok(())
}
