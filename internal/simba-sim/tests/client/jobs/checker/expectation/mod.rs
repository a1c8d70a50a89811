//! Works out whether a scheduled time had to run, by the rules in `docs/reference/schedules.md`.
//!
//! A time arrives as *owed* or as *missed*, and a leader's policy makes a missed time owed or *skipped*. This
//! follows the time from one leader to the next. Where a fault or a close race leaves a choice, it follows
//! every branch. The time gets a verdict if they all agree in the end, so most faults exempt nothing: under
//! `missed = "once"`, for example, every branch leads to a run.

mod arrival;
mod departures;
mod switches;

use simba::schedule::Missed;

use super::{
    Exemption, GRACE, LAG,
    evidence::{Attempt, Span, TermEnd, View},
    millis,
    spans::Spans,
    timeline::{Job, Reign, Time},
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Expectation {
    /// It must have started by then, or a later time that it has collapsed into.
    Runs {
        by: u64,
        was_missed: bool,
    },
    /// It may run in the place of an earlier time that is still owed.
    StandsIn,
    /// No leader could start it before the next time came, which stands for it.
    Superseded,
    /// The policy for missed runs skips it.
    Skipped,
    /// The job was paused or switched off.
    Off,
    /// It was still to run when a pause discarded it, or a manual run settled it. Other rules check that.
    Withdrawn,
    /// It must not start after the job was retired.
    Retired {
        at: u64,
    },
    Exempt(Exemption),
}

/// The states in which a time may be.
#[derive(Clone, Copy, Debug, Default)]
struct Branches {
    is_owed: bool,
    is_missed: bool,
    is_skipped: bool,
    /// Whether it has been missed on any branch.
    was_missed: bool,
    /// The last reason for more than one branch.
    doubt: Option<Exemption>,
}

impl Branches {
    const OWED: Self =
        Self { is_owed: true, is_missed: false, is_skipped: false, was_missed: false, doubt: None };
    const MISSED: Self = Self { is_owed: false, is_missed: true, was_missed: true, ..Self::OWED };

    const fn either(doubt: Exemption) -> Self {
        Self { is_owed: true, doubt: Some(doubt), ..Self::MISSED }
    }

    const fn may_be_missed(&mut self, doubt: Exemption) {
        self.is_missed = true;
        self.was_missed = true;
        self.doubt = Some(doubt);
    }
}

/// One scheduled time on its way.
struct Course<'a> {
    job: &'a Job<'a>,
    time: Time,
    /// When it came by the clocks of its leaders, at the earliest and at the latest.
    arrival: Span,
    /// When the first run of this time or a later one started.
    served_at: u64,
    /// The most by which a clock had been wrong by then.
    skew: u64,
}

pub(super) fn of_each_time(job: &Job<'_>) -> Vec<Expectation> {
    let mut expectations = Vec::new();
    // What is known of the earlier times that may be owed, and until when each may be.
    let mut open: Vec<(Expectation, u64)> = Vec::new();
    let moved = waits_of_moved_times(job);

    for &time in &job.times {
        let course = Course::new(job, time);
        let (mut expectation, open_until) = course.expectation();

        open.retain(|(_, until)| *until >= course.arrival.start);
        if expectation == Expectation::Skipped && !course.is_superseded() {
            expectation = match open.iter().map(|(earlier, _)| *earlier).next() {
                Some(Expectation::Exempt(exemption)) => Expectation::Exempt(exemption),
                Some(_) => Expectation::StandsIn,
                None if moved.iter().any(|wait| wait.start < time.at && course.arrival.start <= wait.end) => {
                    Expectation::Exempt(Exemption::MOVED_TIME)
                }
                None => Expectation::Skipped,
            };
        }

        open.extend(open_until.map(|until| (expectation, until)));

        // Whether it was owed matters only to the later time that stands for it.
        let keeps_expression =
            !job.has_new_expression(course.arrival.start, open_until.unwrap_or(0).saturating_add(LAG));
        if matches!(expectation, Expectation::Exempt(_)) && keeps_expression && course.is_superseded() {
            expectation = Expectation::Superseded;
        }
        expectations.push(expectation);
    }
    expectations
}

/// A new expression's last past time may take the place of a former one, although it is not among the job's
/// times. Returns from when to when each of these may have been owed.
fn waits_of_moved_times(job: &Job<'_>) -> Vec<Span> {
    let wait = |index: usize| {
        let reign = &job.reigns[index];
        let at = reign.settings.last_until(job.clock_of(reign.term.node, reign.span.start))?;
        let course = Course::new(job, Time { at, reign: index });
        let (followed, until) = course.follow(Branches::MISSED, index);
        (followed != Expectation::Skipped).then_some(at..until.min(course.served_at))
    };
    let is_edit = |index: &usize| job.reigns[*index].expression != job.reigns[index - 1].expression;
    (1..job.reigns.len()).filter(is_edit).filter_map(wait).collect()
}

impl<'a> Course<'a> {
    fn new(job: &'a Job<'a>, time: Time) -> Self {
        let served_at =
            job.first_attempts().find(|run| run.scheduled >= time.at).map_or(u64::MAX, |run| run.start);
        let skew = job.skew_at(time.at);
        let mut course = Self { job, time, arrival: time.at..time.at, served_at, skew };
        if skew == 0 {
            return course;
        }

        // The clocks of all nodes count that led near this time, or next.
        let (from, to) = (time.at - skew - LAG, time.at + skew + LAG);
        let mut leaders: Vec<_> = job.reigns_between(from, to).collect();
        if !leaders.iter().any(|reign| reign.span.end > to) {
            leaders.extend(job.reigns.iter().find(|reign| reign.span.start > to));
        }

        let mut arrivals = Vec::new();
        for reign in leaders {
            let steps = job.world.nodes[reign.term.node].clock.iter().map(|(at, _)| *at);
            let moments = steps.filter(|at| (from..to).contains(at)).chain([from]);
            arrivals.extend(moments.map(|at| time.at + at - job.clock_of(reign.term.node, at)));
        }
        if let Some((first, last)) = arrivals.iter().min().zip(arrivals.iter().max()) {
            course.arrival = *first..*last;
        }
        course
    }

    /// The arrival with a margin on each side.
    const fn around(&self) -> (u64, u64) {
        (self.arrival.start - self.job.world.precision, self.arrival.end + self.job.world.precision)
    }

    const fn race(&self) -> Exemption {
        if self.arrival.start == self.arrival.end { Exemption::TOO_CLOSE } else { Exemption::CLOCKS }
    }

    /// Returns the verdict. If the time may have been owed, it also returns until when.
    fn expectation(&self) -> (Expectation, Option<u64>) {
        let job = self.job;
        if self.is_surely_paused() || self.is_surely_off(self.time.at) {
            return (Expectation::Off, None);
        }

        let (followed, until) = self.follow(self.at_arrival(), 0);
        let decided_at = until.min(self.served_at);
        let may_be_owed = followed != Expectation::Skipped;
        let open_until = may_be_owed.then_some(decided_at);
        let exempt = |exemption| (Expectation::Exempt(exemption), open_until);

        if let Some(at) = self.retired_by(decided_at) {
            return (Expectation::Retired { at }, open_until.and(Some(at)));
        }
        if !self.has_job_begun(decided_at) {
            return exempt(Exemption::FIRST_START);
        }
        if job.has_lost_write(self.around().0, decided_at) || self.is_pause_in_doubt() {
            return exempt(Exemption::LOST_WRITE);
        }
        // A clock that was set back has the times of a new expression before the edit.
        let precedes_edit = self.arrival.end + job.world.precision < job.reigns[self.time.reign].span.start;
        if self.has_clock_step(decided_at) || precedes_edit {
            return exempt(Exemption::CLOCKS);
        }
        if !may_be_owed {
            return (followed, None);
        }

        if let Some(pause) = job.pauses.iter().find(|pause| self.may_be_skipped_by(pause, decided_at)) {
            if self.time.at + self.skew + job.world.precision >= pause.until {
                return exempt(if self.skew == 0 { Exemption::TOO_CLOSE } else { Exemption::CLOCKS });
            }
            return (Expectation::Withdrawn, Some(decided_at.min(pause.command.end + LAG)));
        }
        if self.may_be_off().touches(self.around().0, decided_at) {
            // Switching the job off discards it.
            let switches = job.loads.iter().filter(|load| load.settings.is_none());
            let mut moments = switches.map(|load| load.at + self.skew + 2 * job.world.precision);
            if moments.any(|at| (self.around().1..decided_at).contains(&at) && self.is_surely_off(at)) {
                return (Expectation::Off, None);
            }
            return exempt(Exemption::SWITCHED_OFF);
        }
        if self.is_repaired_by(decided_at) {
            return (Expectation::Withdrawn, open_until);
        }
        (followed, open_until)
    }

    /// Follows the time from the `first` reign on until it has run or must have, or until no branch is left
    /// on which it could.
    fn follow(&self, mut branches: Branches, first: usize) -> (Expectation, u64) {
        let job = self.job;
        let expression = &job.reigns[self.time.reign].expression;
        let mut deadline = None;
        let mut until = self.arrival.end;

        for (index, reign) in
            job.reigns.iter().enumerate().skip(first).filter(|(_, reign)| reign.span.end >= self.around().0)
        {
            if reign.expression != *expression {
                let ends = self.deadline_in(reign).unwrap_or(u64::MAX);
                if !self.follow_change(&mut branches, index) {
                    return (Expectation::Exempt(Exemption::NEW_EXPRESSION), ends);
                }
                if branches.is_owed && self.has_repaired_counterpart(reign, ends) {
                    return (Expectation::Exempt(Exemption::REPAIRED_COUNTERPART), ends);
                }
            }
            if branches.is_missed {
                until = self.apply_policy(&mut branches, reign).unwrap_or(until);
            }
            if !branches.is_owed && !branches.is_missed {
                break;
            }

            deadline = self.deadline_in(reign);
            until = deadline.unwrap_or(reign.span.end);
            if deadline.is_some() || self.served_at <= reign.span.end {
                break;
            }
            if branches.is_owed && reign.ends_term {
                self.hand_over(&mut branches, reign);
            }
        }

        let expectation = match branches {
            Branches { is_owed: false, is_skipped: true, .. } => Expectation::Skipped,
            Branches { is_skipped: true, doubt: Some(doubt), .. } => Expectation::Exempt(doubt),
            _ if deadline.is_none() && self.served_at == u64::MAX => {
                Expectation::Exempt(Exemption::NO_CHANCE)
            }
            Branches { was_missed, .. } => Expectation::Runs { by: deadline.unwrap_or(u64::MAX), was_missed },
        };
        (expectation, until)
    }

    /// Whether no leader could start it while it was the latest time, and none had to catch up on more.
    fn is_superseded(&self) -> bool {
        let job = self.job;
        let Some(next) = job.reigns[self.time.reign].settings.next_after(self.time.at) else { return false };
        // After an edit, the next time never comes.
        if job.times.iter().all(|time| time.at != next) {
            return false;
        }
        let (from, to) = (self.around().0 - self.skew, next + self.skew + job.world.precision);

        let earlier: Spans =
            job.scheduled().filter(|run| run.scheduled < self.time.at).map(|run| run.span()).collect();
        let could_start = job.reigns_between(from, to).any(|reign| {
            let unready = Spans::prolonged(&job.world.nodes[reign.term.node].missing_programs, 0);
            Spans::of(reign.span.clone()).without(&earlier).without(&unready).touches(from, to)
        });

        // Each time that has passed during a move runs, and so do the last N under `last=N`.
        let mut successors = job.reigns.iter().filter(|reign| (to..to + GRACE).contains(&reign.span.start));
        let may_be_move = successors.any(|next| job.may_find_move(to, next));
        let mut later = job.reigns_between(from, self.served_at);
        let runs_several = later.any(|reign| matches!(reign.settings.options.missed, Missed::UpTo(_)));

        // A clock that is set back makes it the latest time again.
        !could_start && !may_be_move && !runs_several && job.skew == self.skew
    }

    /// The end of this leader's first clear chance to run the time.
    fn deadline_in(&self, reign: &Reign<'_>) -> Option<u64> {
        self.job
            .chances_to_run(reign)
            .first_stretch(self.arrival.end, reign.reaction + reign.settings.spread())
    }

    /// A run that waits keeps its time under a new expression, unless that is a fixed delay. A missed time is
    /// not caught up. Returns `false` if the rules leave the result open.
    fn follow_change(&self, branches: &mut Branches, index: usize) -> bool {
        let own = &self.job.reigns[self.time.reign];
        let reign = &self.job.reigns[index];
        let is_delay = reign.settings.when.delay().is_some();
        if !branches.is_missed && !is_delay {
            return own.span.end > self.around().1 || branches.was_missed;
        }

        // A leader that has this time too may still catch up on it.
        if self.job.reigns[index..].iter().any(|later| later.settings.has_time(self.time.at)) {
            return false;
        }

        branches.is_owed &= !is_delay;
        branches.is_missed = false;
        branches.is_skipped = true;
        branches.doubt = Some(Exemption::NEW_EXPRESSION);
        true
    }

    /// A repair of a neighbouring time of this leader's expression may count for the waiting time too.
    fn has_repaired_counterpart(&self, reign: &Reign<'_>, by: u64) -> bool {
        let own = self.job.reigns[self.time.reign].settings;
        let neighbours = [reign.settings.last_until(self.time.at), reign.settings.next_after(self.time.at)];

        let mut repairs = self.job.repairs().filter(|repair| repair.began <= by.min(self.served_at));
        repairs.any(|repair| neighbours.contains(&Some(repair.time)) && !own.has_time(repair.time))
    }

    /// A clock that is set back makes a time arrive again.
    fn has_clock_step(&self, decided_at: u64) -> bool {
        let span = self.arrival.start..decided_at;
        self.job.reigns_between(span.start, span.end).any(|reign| {
            let mut steps = self.job.world.nodes[reign.term.node].clock.windows(2);
            let is_still_to_come = self.job.clock_of(reign.term.node, reign.span.start) < self.time.at;
            let matters = |at| reign.span.contains(&at) || (at < reign.span.start && is_still_to_come);
            steps.any(|pair| span.contains(&pair[1].0) && matters(pair[1].0) && pair[1].1 < pair[0].1)
        })
    }

    /// Lets this leader decide about the missed time. Returns when it did, at the latest.
    fn apply_policy(&self, branches: &mut Branches, reign: &Reign<'_>) -> Option<u64> {
        let job = self.job;
        let precision = job.world.precision;
        let health = &job.health[reign.term.node];

        // It decides when it has taken over, and no earlier run is in progress. The old definition does so
        // at a reload, and the old leader at a handover.
        let earlier = job.scheduled().filter(|run| run.scheduled < self.time.at);
        let busy = earlier.map(|run| run.span()).chain(self.wait_for_restart(reign)).collect();
        let last_moment = reign.span.end + 1;
        let free = Spans::of(reign.span.start..last_moment).without(&busy);
        let earliest = free.first_stretch(self.arrival.start, 1)?;
        let latest = free.without(&health.disturbed).first_stretch(self.arrival.end, precision);

        // Its own waits add nothing to the lateness, and at a takeover the spread does not count either.
        let is_frozen =
            Spans::prolonged(&job.world.nodes[reign.term.node].freezes, 0).touches(earliest, earliest);
        let is_free_at = free.first_stretch(self.arrival.end, 1).unwrap_or(last_moment).max(self.arrival.end);
        let found_by = if is_frozen { latest.unwrap_or(last_moment) } else { is_free_at };
        let lateness = |at: u64| job.clock_of(reign.term.node, at).saturating_sub(self.time.at);
        let (own_spread, any_spread) = self.spreads_at(reign, earliest);

        // The spread does not count for a time that has passed during a run, which lasts as long as a freeze.
        let is_outlasting =
            |run: &Attempt| run.end < job.noticed_end(run) && self.around().0 <= job.noticed_end(run);
        let follows_frozen_run =
            job.scheduled().any(|run| run.scheduled < self.time.at && is_outlasting(run));
        let is_blocking = |run: &Attempt| {
            let node = &job.world.nodes[run.node];
            let has_no_end = node.has_crashed && node.life.end <= run.end;
            let is_during = run.start <= self.arrival.end && self.arrival.start < run.end;
            run.scheduled < self.time.at && is_during && !has_no_end
        };
        let own_spread = if follows_frozen_run || job.scheduled().any(is_blocking) { 0 } else { own_spread };
        let min = lateness(earliest).saturating_sub(precision);
        let max = lateness(found_by) + precision;

        // A time just beyond the spread is not owed from the beginning, and ages during a restart.
        let is_restart = |run: &Attempt| {
            run.token == reign.term.token && run.scheduled < self.time.at && run.start >= earliest
        };
        let max = match job.scheduled().find(|run| is_restart(run)) {
            Some(restart) if max > own_spread => max.max(lateness(restart.end) + own_spread),
            _ => max,
        };

        let (may_run, may_skip) = match reign.settings.options.missed {
            Missed::Skip => (min < any_spread, max >= own_spread),
            Missed::YoungerThan(age) => (min <= millis(age) + any_spread, max > millis(age) + own_spread),
            _ => (true, false),
        };

        let is_disturbed = health.disturbed.touches(earliest, latest.unwrap_or(last_moment));
        let doubt = if is_disturbed || follows_frozen_run { Exemption::FAULTY_LEADER } else { self.race() };
        if may_run && may_skip {
            branches.doubt = Some(doubt);
        }

        branches.is_owed |= may_run;
        branches.is_skipped |= may_skip;
        branches.is_missed = false;
        match latest {
            None => branches.may_be_missed(branches.doubt.unwrap_or(doubt)),
            // The next leader decides again if it finds no record.
            Some(at) if may_skip && health.unrecorded.touches(earliest, at + LAG) => {
                branches.may_be_missed(branches.doubt.unwrap_or(Exemption::FAULTY_LEADER));
            }
            Some(at) if may_skip && self.is_left_open(reign, at) => {
                branches.may_be_missed(branches.doubt.unwrap_or(Exemption::NO_CHANCE));
            }
            Some(_) => {}
        }
        latest
    }

    /// A skipped time is recorded with the claim of a later one that is due, and this reign has made none.
    fn is_left_open(&self, reign: &Reign<'_>, decided_at: u64) -> bool {
        let job = self.job;
        let now = job.clock_of(reign.term.node, decided_at);
        let is_open = |view: &View| view.owed.contains(&(self.time.at, false));

        reign.settings.next_after(self.time.at).is_some_and(|next| next <= now)
            && self.served_at > reign.span.end
            && job.views_between(decided_at + LAG, reign.span.end).last().is_some_and(is_open)
    }

    /// A new leader restarts an interrupted run before it looks at the missed times. Only those within the
    /// spread are owed from the beginning.
    fn wait_for_restart(&self, reign: &Reign<'_>) -> Option<Span> {
        let job = self.job;
        let term = reign.term;
        let run = job.scheduled().find(|run| run.token == term.token)?;
        let is_restart = job.restarts_a_claim(run)
            || job.scheduled().any(|other| other.scheduled == run.scheduled && other.start < run.start);

        let (_, spread) = self.spreads_at(reign, term.span.start);
        let lateness = job.clock_of(term.node, term.span.start).saturating_sub(self.time.at);
        let may_be_owed = spread > 0 && lateness <= spread + job.world.precision;
        (is_restart && run.scheduled < self.time.at && !may_be_owed).then_some(term.span.start..run.start)
    }

    /// The spread that a leader must grant if it finds the time at this moment, and the most that it may.
    fn spreads_at(&self, reign: &Reign<'_>, found_at: u64) -> (u64, u64) {
        if found_at > reign.term.span.start + self.job.world.precision {
            return (0, 0);
        }

        let earlier = self.job.reigns.iter().filter(|other| other.span.start <= reign.span.start);
        // A reload is not a takeover, however soon it follows one.
        let own = if reign.span.start > reign.term.span.start { 0 } else { reign.settings.spread() };
        (own, earlier.map(|other| other.settings.spread()).max().unwrap_or(0))
    }

    /// An owed time passes to the next leader, unless the term is lost.
    fn hand_over(&self, branches: &mut Branches, reign: &Reign<'_>) {
        let is_too_short =
            reign.span.end < self.around().1.max(reign.term.span.start + self.job.world.precision);

        // A move also passes on the times that come after this term has begun.
        let last = self.job.reigns.iter().rfind(|last| last.term.token < reign.term.token);
        let next = self.job.reigns.iter().find(|next| next.term.token > reign.term.token);
        let is_within_move = last.zip(next).is_some_and(|(last, next)| self.job.may_be_move(last, next));
        let is_inherited = self.around().0 < reign.term.span.start || is_within_move;
        let keeps_handover = is_inherited && self.job.may_keep_handover(reign);

        if reign.term.end == TermEnd::Lost && keeps_handover {
            branches.may_be_missed(Exemption::FAULTY_LEADER);
        } else if reign.term.end == TermEnd::Lost {
            // If the time came only just then, it may have come under the next leader.
            branches.is_owed &= reign.span.end < self.around().1;
            branches.may_be_missed(branches.doubt.unwrap_or(Exemption::FAULTY_LEADER));
        } else if self.is_dropped_as_unready(reign) {
            *branches =
                Branches { is_skipped: branches.is_skipped, doubt: branches.doubt, ..Branches::MISSED };
        } else if self.is_faulty_handover(reign) {
            branches.may_be_missed(Exemption::FAULTY_HANDOVER);
        } else if self.follows_discarded_wait(reign) {
            branches.may_be_missed(Exemption::SWITCHED_OFF);
        } else if is_too_short {
            branches.may_be_missed(self.race());
        } else if branches.was_missed && self.is_behind_retry(reign) {
            branches.may_be_missed(Exemption::NEW_EXPRESSION);
        }
    }

    /// Whether this leader hands over the retry of an earlier run. It passes on none of the missed times
    /// behind that, so a successor with another expression does not run them.
    fn is_behind_retry(&self, reign: &Reign<'_>) -> bool {
        let job = self.job;
        let last = job.scheduled().rfind(|run| run.token == reign.term.token);
        let wait = last.filter(|run| run.scheduled < self.time.at).and_then(|run| job.retry_wait(run));
        let next = job.reigns.iter().find(|next| next.term.token > reign.term.token);

        wait.is_some_and(|wait| wait.contains(&reign.span.end))
            && next.is_some_and(|next| next.expression != reign.expression)
    }

    /// When the job was retired, if that was clearly after this time, and the store has kept it.
    fn retired_by(&self, decided_at: u64) -> Option<u64> {
        let job = self.job;
        let since = self.time.at + job.skew + job.world.precision;
        let at = job.retirements.iter().copied().find(|at| (since..=decided_at).contains(at))?;
        (!job.has_lost_write(at - LAG, at + LAG)).then_some(at)
    }

    /// Times count from the first moment at which a leader could record their expression, also after a
    /// retirement.
    fn has_job_begun(&self, decided_at: u64) -> bool {
        let job = self.job;
        let retired_at = job.retirements.iter().rfind(|at| **at <= decided_at).copied().unwrap_or(0);
        let own = &job.reigns[self.time.reign].expression;
        let former = job.reigns[..self.time.reign].iter().rposition(|reign| reign.expression != *own);
        let since = former.map_or(0, |index| job.reigns[index + 1].span.start).max(retired_at);

        let begins = |reign: &Reign<'_>| {
            // The first claim begins a job, but only the history says when its expression has changed.
            let health = &job.health[reign.term.node];
            let faults = if former.is_some() { &health.unrecorded } else { &health.disturbed };
            let working = Spans::of(reign.span.clone()).without(faults);
            Some(job.clock_of(reign.term.node, working.first_stretch(since, job.world.precision)?))
        };
        job.reigns.iter().find_map(begins).is_some_and(|at| at <= self.time.at)
    }

    fn is_repaired_by(&self, decided_at: u64) -> bool {
        // A later time stands for this one, unless each time has to run.
        let collapses = |at: u64| {
            let mut reigns = self.job.reigns_between(self.arrival.start, at);
            reigns.any(|reign| !matches!(reign.settings.options.missed, Missed::UpTo(_)))
        };
        let later = self.job.times.iter().filter(|time| time.at >= self.time.at);
        let mut repairs = later.filter_map(|time| self.job.repair_of(time.at));
        repairs.any(|repair| {
            repair.began <= decided_at && (repair.time == self.time.at || collapses(decided_at))
        })
    }
}
