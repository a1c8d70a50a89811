//! Nothing runs unasked. Above all, a time that has succeeded or was given up stays settled.

use super::{
    Exemption, LAG, Skip, Verdict, ensure,
    evidence::{Attempt, Cause, Entry, Mark, Outcome, Settings, Term},
    spans::Spans,
    timeline::{Job, Reign, Repair},
};

/// How far the times that an earlier leader has given up may be ahead of a leader's clock, and still count.
const TOLERATED_SKEW: u64 = 60_000;

impl Job<'_> {
    /// Why the node of `run` may not know how `earlier` has ended.
    fn excuses_ignorance(&self, earlier: &Attempt, run: &Attempt) -> bool {
        let is_unrecorded =
            self.health[earlier.node].unrecorded.touches(earlier.end, earlier.end + self.world.precision);
        let is_lost = self.has_lost_write(earlier.start - LAG, earlier.end + LAG);
        self.is_excused(
            run.start,
            &[(Exemption::UNRECORDED, is_unrecorded), (Exemption::STORE_FORGOT, is_lost)],
        )
    }

    /// Whether the store has lost the claim of this run, and the history may lack it too at a `takeover`.
    fn has_lost_run(&self, run: &Attempt, takeover: u64) -> bool {
        let is_its_entry = |entry: &&Entry| {
            entry.scheduled == run.scheduled && !matches!(entry.outcome, "missed" | "paused")
        };
        // A retry that was handed over has a claim of its own.
        let inherited = self
            .scheduled()
            .filter(|it| run.retry > 0 && it.scheduled == run.scheduled && it.token < run.token)
            .count();
        let is_listed = self.views.iter().rfind(|view| view.at <= takeover).is_some_and(|view| {
            view.history.iter().filter(is_its_entry).count() > inherited
                && !self.has_lost_write(view.at, takeover)
        });

        let claimed = self.claimed_at(run);
        self.has_lost_write(claimed - LAG, claimed) && !is_listed
    }

    /// Whether the time of this run had passed by a leader's clock, and was then in the future again: after a
    /// takeover by a slower clock, or after a step back. That may have happened to an earlier term, whose
    /// claim this run continues.
    pub(super) fn has_come_again(&self, run: &Attempt) -> (Exemption, bool) {
        let time = run.scheduled;
        let first = self.first_attempts().find(|first| first.scheduled == time).unwrap_or(run);
        let may_have_claimed = |term: &&Term| {
            term.token < first.token
                && self.clock_of(term.node, term.span.end) >= time
                && self.restarts_a_claim(first)
        };
        let is_continued = self.comes_again_in(self.term_of(first), first.start, time)
            || self
                .terms
                .iter()
                .filter(may_have_claimed)
                .any(|term| self.comes_again_in(term, term.span.end, time));

        let ends_claim =
            |entry: &Entry| entry.scheduled == time && matches!(entry.outcome, "abandoned" | "cancelled");
        let is_over = self.views_between(0, run.start).any(|view| view.history.iter().any(ends_claim));

        let applies = self.comes_again_in(self.term_of(run), run.start, time) || (is_continued && !is_over);
        (Exemption::CAME_AGAIN, applies)
    }

    /// Whether a time that had passed was in the future for this term, at some moment before `until`. A
    /// leader disregards a whole entry of skipped times if the last of them is far ahead of its own clock.
    fn comes_again_in(&self, term: &Term, until: u64, time: u64) -> bool {
        let began = term.span.start;
        let steps = self.world.nodes[term.node].clock.iter().map(|(at, _)| *at);
        let mut moments = steps.filter(|at| (began..until).contains(at)).chain([began]);

        let had_passed = |time: u64, at: u64| {
            let mut earlier = self.reigns.iter().filter(|reign| reign.span.start < at);
            earlier.any(|reign| {
                // That leader's own clock may have been set back during its term.
                let end = reign.span.end.min(at - 1);
                let steps = self.world.nodes[reign.term.node].clock.iter().map(|(step, _)| *step);
                let before_steps =
                    steps.filter(|step| (reign.span.start + 1..=end).contains(step)).map(|step| step - 1);
                before_steps.chain([end]).any(|at| self.clock_of(reign.term.node, at) >= time)
            })
        };
        let is_skipped_with = |other: u64| {
            let covers = |entry: Entry, time: u64| self.readings(entry, time).any(|covers| covers);
            self.entries.iter().any(|entry| covers(*entry, time) && covers(*entry, other))
        };

        moments.any(|at| {
            let now = self.clock_of(term.node, at);
            let mut far = self.reigns.iter().filter_map(|it| it.settings.next_after(now + TOLERATED_SKEW));
            (now < time && had_passed(time, at))
                || (had_passed(now + TOLERATED_SKEW, at) && far.any(is_skipped_with))
        })
    }

    /// Why the node of `run` may not know of this repair.
    pub(super) fn excuses_repetition(&self, repair: Repair<'_>, run: &Attempt) -> bool {
        if self.skips(Skip::FORGOTTEN_SUCCESS, self.is_retired_between(repair.began, run.start)) {
            return true;
        }

        match repair.run {
            // A run that ends after its term counts as interrupted.
            Some(manual) => {
                self.skips(Skip::FORGOTTEN_SUCCESS, self.term_of(manual).span.end <= manual.end)
                    || self.excuses_ignorance(manual, run)
            }
            None => {
                let is_lost = self.has_lost_write(repair.began, repair.at);
                self.is_excused(run.start, &[(Exemption::STORE_FORGOT, is_lost)])
                    || self.was_admitted_before(repair.at, run)
            }
        }
    }

    /// Whether a command that returned at this time came too late to prevent the run.
    fn was_admitted_before(&self, at: u64, run: &Attempt) -> bool {
        let precision = self.world.precision;
        let disturbed = &self.health[run.node].disturbed;
        let is_delayed = disturbed.covers(at + precision, run.start) && self.term_of(run).span.start < at;
        run.start < at + precision || self.is_excused(run.start, &[(Exemption::ADMITTED_BEFORE, is_delayed)])
    }
}

pub(super) fn no_time_runs_twice(job: &Job<'_>) -> Verdict {
    for attempt in job.scheduled() {
        let Some(next) = job.next_attempt(attempt) else { continue };

        if next.token == attempt.token || (next.retry > 0 && job.may_hand_over_retry(attempt)) {
            let retries = job.settings_of(next).options.retries.unwrap_or(0);
            let is_retry = attempt.outcome != Outcome::Succeeded && next.retry == attempt.retry + 1;
            ensure!(is_retry && next.retry <= retries, "{next:?} repeats {attempt:?}");
            continue;
        }

        // A run that ends after its term counts as interrupted, whatever its result.
        let is_unfinished = attempt.outcome == Outcome::Stopped
            || job.retry_deadline(attempt).is_some()
            || job.term_of(attempt).span.end <= attempt.end;
        let is_allowed = if job.settings_of(next).restarts() && next.retry == 0 {
            is_unfinished || job.excuses_ignorance(attempt, next)
        } else {
            let is_lost = job.has_lost_run(attempt, job.term_of(next).span.start);
            job.is_excused(next.start, &[(Exemption::STORE_FORGOT, is_lost)])
        };
        ensure!(is_allowed, "{next:?} repeats {attempt:?}");
    }

    let manual = job.attempts.iter().filter(|run| run.cause != Cause::Schedule && run.retry == 0).count();
    let triggers = job.triggers.iter().filter(|trigger| trigger.has_started != Some(false)).count();
    ensure!(
        manual <= triggers || job.is_excused(0, &[(Exemption::STORE_FORGOT, !job.lost_writes.is_empty())]),
        "{manual} manual runs follow {triggers} triggers"
    );
    Ok(())
}

/// A run that outlasts a reload does not prolong the former expression.
pub(super) fn replaced_expressions_have_ended(job: &Job<'_>) -> Verdict {
    for reign in &job.reigns {
        let Some(edit) = job.edit_during_run(reign) else { continue };
        let after = job.clock_of(reign.term.node, edit) + job.world.precision + 2 * job.skew;
        let is_own = |time: u64| {
            let has_it = |other: &Reign<'_>| other.settings.has_time(time) && other.span.start > edit;
            (after..reign.span.end).contains(&time)
                && reign.settings.has_time(time)
                && !job.reigns.iter().any(has_it)
        };

        let entry = job.entries.iter().find(|entry| is_own(entry.scheduled));
        let exemptions = [
            (
                Exemption::UNRECORDED,
                job.health[reign.term.node].unrecorded.touches(reign.span.start, edit + LAG),
            ),
            (Exemption::STORE_FORGOT, job.has_lost_write(reign.span.start - LAG, edit + LAG)),
        ];
        ensure!(
            entry.is_none() || job.is_excused(edit, &exemptions),
            "{entry:?} is of an expression that was replaced at {edit}"
        );
    }
    Ok(())
}

pub(super) fn repaired_times_stay_settled(job: &Job<'_>) -> Verdict {
    for repair in job.repairs() {
        let is_under_way = |run: &Attempt| {
            let is_refused = |mark: &Mark| mark.command.end == repair.at && mark.is_done.is_none();
            run.retry > 0 && job.marks.iter().any(is_refused)
        };
        for run in job.scheduled().filter(|run| run.scheduled == repair.time && run.start >= repair.at) {
            // The history may not have shown the run that the retry belongs to.
            let is_hidden = run.retry > 0 && job.health[run.node].unrecorded.touches(repair.began, repair.at);
            ensure!(
                job.skips(Skip::MARK_DURING_RETRY, is_under_way(run))
                    || job.excuses_repetition(repair, run)
                    || job.is_excused(run.start, &[(Exemption::UNRECORDED, is_hidden)]),
                "{run:?} repeats {repair:?}"
            );
        }
    }
    Ok(())
}

pub(super) fn given_up_times_stay_settled(job: &Job<'_>) -> Verdict {
    for run in job.scheduled().filter(|run| run.retry == 0) {
        let time = run.scheduled;
        let gives_it_up = |entry: &&Entry| match entry.outcome {
            "missed" | "paused" if entry.scheduled < time => {
                job.readings(**entry, time).reduce(|one, other| one && other) == Some(true)
            }
            "missed" | "paused" | "abandoned" | "cancelled" => entry.scheduled == time,
            _ => false,
        };

        let mut views = job.views_between(time - job.skew, run.start);
        if let Some((at, entry)) =
            views.find_map(|view| Some((view.at, view.history.iter().find(gives_it_up)?)))
        {
            // A time that only a fast clock has passed over is planned again. Its run can restart too.
            let exemptions = [
                (Exemption::STORE_FORGOT, job.has_lost_write(time - job.skew, at)),
                (
                    Exemption::CLOCK_WAS_WRONG,
                    job.clock_of(run.node, at) < time + super::obstacles::CLOCK_CHECK && job.skew > 0,
                ),
                job.has_come_again(run),
            ];
            ensure!(
                job.is_excused(run.start, &exemptions),
                "{run:?} runs although {entry:?} was shown at {at}"
            );
        }

        // A leader without `at_least_once` gives up the interrupted run that it finds.
        let Some(earlier) = job.scheduled().rfind(|other| other.scheduled == time && other.token < run.token)
        else {
            continue;
        };
        let mut finders =
            job.reigns_between(earlier.end, run.start).filter(|reign| reign.term.token > earlier.token);
        // A run is not interrupted while its retry is still pending.
        let pending = job.retry_wait(earlier).filter(|_| job.may_hand_over_retry(earlier));
        let pending_until = pending.map_or(0, |wait| wait.end);
        let finder = finders.find(|reign| {
            let working = Spans::of(reign.span.clone()).without(&job.health[reign.term.node].unrecorded);
            let is_calendar = reign.settings.when.delay().is_none();
            is_calendar && !reign.settings.restarts() && working.first_stretch(pending_until, LAG).is_some()
        });
        let is_lost = job.has_lost_write(earlier.start - LAG, run.start)
            || finder.is_some_and(|reign| job.has_lost_run(earlier, reign.span.start));
        ensure!(
            finder.is_none() || job.is_excused(run.start, &[(Exemption::STORE_FORGOT, is_lost)]),
            "{run:?} restarts what the term with token {:?} has given up",
            finder.map(|reign| reign.term.token)
        );
    }
    Ok(())
}

/// A past time of a new expression is the same run as the nearest time of the former one.
pub(super) fn moved_times_stay_settled(job: &Job<'_>) -> Verdict {
    for pair in job.reigns.windows(2).filter(|pair| pair[0].expression != pair[1].expression) {
        let (former, moved) = (pair[0].settings, pair[1].settings);
        let changed_at = pair[1].span.start;

        for run in job.first_attempts().filter(|run| run.start >= changed_at && moved.has_time(run.scheduled))
        {
            let time = run.scheduled;
            if time + job.skew + LAG > changed_at
                || former.has_time(time)
                || job.has_new_expression(changed_at + 1, run.start)
            {
                continue;
            }

            let Some((before, after)) = former.last_until(time).zip(former.next_after(time)) else {
                continue;
            };
            let counterpart = match (time - before).cmp(&(after - time)) {
                std::cmp::Ordering::Less => before,
                std::cmp::Ordering::Equal => continue,
                std::cmp::Ordering::Greater => after,
            };

            // If the job has become more frequent, its times count from the edit, even without a leader. So
            // they do after any change of frequency, if the former expression has had nothing but repairs.
            let is_more_frequent =
                moved.next_after(time).is_some_and(|next| next < counterpart.midpoint(after));
            let is_pair = is_only_near(counterpart, former, time, moved)
                && is_only_near(time, moved, counterpart, former);
            let entries = job.entries.iter().map(|entry| entry.scheduled);
            let decided = entries.chain(job.scheduled().map(|other| other.scheduled));
            let has_begun =
                decided.filter(|other| *other <= counterpart).max().is_some_and(|last| former.has_time(last));
            // After a time of an even earlier expression, the last run says nothing about the former one.
            let is_second_edit = job
                .times
                .iter()
                .any(|other| (counterpart..time).contains(&other.at) && !former.has_time(other.at));
            let counts_from_edit = is_more_frequent || is_second_edit || !(is_pair || has_begun);
            if counts_from_edit && job.loads[run.load].at < time + job.skew {
                continue;
            }

            let successes = job.scheduled().filter(|other| other.outcome == Outcome::Succeeded);
            let own = successes.map(|other| Repair {
                time: other.scheduled,
                began: other.start,
                at: other.end,
                run: Some(other),
            });
            let has_settled_it =
                |success: &Repair<'_>| success.time == counterpart && success.at <= changed_at;
            let Some(settled) = own.chain(job.repairs()).find(has_settled_it) else { continue };

            // The run may stand for another time of the former expression, which was still owed.
            let is_owed = |other: u64| {
                let is_claimed =
                    job.scheduled().any(|earlier| earlier.scheduled >= other && earlier.start < changed_at);
                other != counterpart
                    && other <= changed_at + job.skew
                    && former.has_time(other)
                    && !is_claimed
            };
            // An expression that no leader has recorded was never in effect, so its repair made up for
            // nothing.
            let mut own_reigns = job.reigns.iter().filter(|reign| reign.expression == pair[0].expression);
            let is_unrecorded = settled.run.is_none_or(|run| run.cause == Cause::Backfill)
                && own_reigns.all(|reign| {
                    let working =
                        Spans::of(reign.span.clone()).without(&job.health[reign.term.node].unrecorded);
                    working.first_stretch(0, job.world.precision).is_none()
                });
            ensure!(
                job.times.iter().any(|other| is_owed(other.at))
                    || job.excuses_repetition(settled, run)
                    || job.is_excused(run.start, &[(Exemption::UNRECORDED_EXPRESSION, is_unrecorded)]),
                "{run:?} repeats {settled:?} under a new expression"
            );
        }
    }
    Ok(())
}

/// Whether `time` is the only one of its expression that is nearer to `other` than to the neighbours of that.
fn is_only_near(time: u64, own: &Settings, other: u64, of_other: &Settings) -> bool {
    let Some((before, after)) = of_other.last_until(other - 1).zip(of_other.next_after(other)) else {
        return false;
    };
    let near = before.midpoint(other)..other.midpoint(after);
    let neighbours = [own.last_until(time - 1), own.next_after(time)];
    near.contains(&time) && neighbours.iter().flatten().all(|it| !near.contains(it))
}

/// No scheduled run starts during a pause, and none of its times or earlier ones afterwards.
pub(super) fn pauses_hold(job: &Job<'_>) -> Verdict {
    for pause in &job.pauses {
        let until = pause.until - job.skew - job.world.precision;
        let during = job.scheduled().filter(|run| run.start < until);

        // An interrupted run restarts after the pause, even if it was only claimed.
        let is_restart =
            |run: &Attempt| job.settings_of(run).restarts() && job.has_entry(run.scheduled, "interrupted");
        let discarded = job.first_attempts().filter(|run| run.scheduled < until && !is_restart(run));

        for run in during.chain(discarded).filter(|run| run.start > pause.command.end) {
            let is_lost = job.has_lost_write(pause.command.start, pause.command.end);
            let is_delay = job.settings_of(run).when.delay().is_some() && run.start >= until;
            ensure!(
                is_delay
                    || job.was_admitted_before(pause.command.end, run)
                    || job.is_excused(run.start, &[(Exemption::STORE_FORGOT, is_lost)]),
                "{run:?} starts despite {pause:?}"
            );
        }
    }
    Ok(())
}

pub(super) fn cancelled_runs_stay_cancelled(job: &Job<'_>) -> Verdict {
    for &(time, at) in &job.cancels {
        for again in job.scheduled().filter(|run| run.scheduled == time).skip(1).filter(|run| run.start > at)
        {
            ensure!(
                job.was_admitted_before(at, again)
                    || job.is_excused(at, &[(Exemption::STORE_FORGOT, job.has_lost_write(at - LAG, at))]),
                "{again:?} starts after its cancellation at {at}"
            );
        }
    }
    Ok(())
}

pub(super) fn restarts_are_limited(job: &Job<'_>) -> Verdict {
    for first in job.first_attempts() {
        let starts: Vec<_> =
            job.scheduled().filter(|run| run.scheduled == first.scheduled && run.retry == 0).collect();

        // The count is in the history.
        for (restarts, run) in (0..).zip(&starts) {
            let limit = job.settings_of(run).options.max_restarts.unwrap_or(u32::MAX);
            let is_uncounted = starts.iter().any(|other| {
                other.start <= run.start
                    && job.health[other.node].unrecorded.touches(other.start - LAG, other.start + LAG)
            });
            let exemptions = [
                (Exemption::UNRECORDED, is_uncounted),
                (Exemption::STORE_FORGOT, job.has_lost_write(first.start - LAG, run.start)),
            ];
            ensure!(
                restarts <= limit || job.is_excused(run.start, &exemptions),
                "{run:?} is restart {restarts}"
            );
        }

        // A restart that was only claimed counts too.
        let is_abandoned = |entry: &Entry| entry.scheduled == first.scheduled && entry.outcome == "abandoned";
        let Some(view) = job.views.iter().find(|view| view.history.iter().any(is_abandoned)) else {
            continue;
        };
        let attempts = view.history.iter().filter(|entry| entry.scheduled == first.scheduled).count() - 1;
        let mut limits =
            job.reigns_between(first.start, view.at).filter_map(|reign| reign.settings.options.max_restarts);
        ensure!(
            limits.any(|limit| attempts.max(starts.len()) > limit as usize),
            "{} is abandoned after {attempts} attempts",
            first.scheduled
        );
    }
    Ok(())
}
