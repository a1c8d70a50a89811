//! Whether a scheduled time arrives as owed or as missed.

use simba::schedule::Missed;

use super::{
    super::{
        Exemption, GRACE, LAG,
        evidence::{Cause, Span, TermEnd},
        obstacles::CLOCK_CHECK,
        spans::Spans,
        timeline::{Job, Reign},
    },
    Branches, Course,
};

impl Course<'_> {
    /// A time is missed if nobody led, or if an earlier scheduled run was in progress. Otherwise it is owed.
    pub(super) fn at_arrival(&self) -> Branches {
        let job = self.job;
        let (from, to) = self.around();
        let earlier = || job.scheduled().filter(|run| run.scheduled < self.time.at);

        let running: Spans = earlier().map(|run| run.span()).collect();
        if running.covers(from, to) {
            return Branches::MISSED;
        }
        if running.touches(from, to) {
            return Branches::either(self.race());
        }

        // An earlier run is in progress from its claim on.
        let is_starting = |node: usize, start: u64| job.health[node].disturbed.covers(to, start.max(to));
        if earlier().any(|run| run.start > to && is_starting(run.node, run.start)) {
            return Branches::either(Exemption::FAULTY_LEADER);
        }

        let is_jump = self.arrival.end - self.arrival.start > GRACE - 2 * LAG;
        match job.reigns_between(from, to).next() {
            Some(_) if is_jump => Branches::either(Exemption::CLOCKS),
            Some(reign) if job.led_in(reign).covers(from, to) => self.under(reign),
            Some(reign) if reign.span.start <= from && self.is_dropped_as_unready(reign) => self.under(reign),
            _ => self.between_leaders(),
        }
    }

    fn under(&self, reign: &Reign<'_>) -> Branches {
        let (from, to) = self.around();
        let node = &self.job.world.nodes[reign.term.node];

        // A process that stands still until a minute after its next time misses all that pass meanwhile.
        let is_long = |freeze: &Span| {
            let awaited = reign
                .settings
                .next_after(freeze.start - self.skew - LAG)
                .map_or(from, |time| from.min(time - self.skew));
            freeze.start <= to && from <= freeze.end && freeze.end + LAG > awaited + GRACE
        };

        // So does one whose clock has jumped that far, until it reads that clock again.
        let passes_over = |clocks: &[(u64, i64)]| {
            let step = clocks[1].0;
            let noticed = step + CLOCK_CHECK;
            let awaited = reign.settings.next_after(self.job.clock_of(reign.term.node, step - 1));
            let is_far =
                awaited.is_some_and(|time| self.job.clock_of(reign.term.node, noticed) > time + GRACE);
            reign.span.contains(&step) && step <= to && from <= noticed && is_far
        };

        // A paused job reads its pause before it goes on, so an outage holds it up like a freeze.
        let mut outages = self.job.health[reign.term.node].disturbed.iter();
        let is_stuck = outages.any(|outage| is_long(&outage) && self.job.is_paused_between(outage.start, to));

        if is_stuck || node.freezes.iter().any(is_long) {
            Branches::either(Exemption::FAULTY_LEADER)
        } else if node.clock.windows(2).any(passes_over) {
            Branches::either(Exemption::CLOCKS)
        } else {
            Branches::OWED
        }
    }

    /// A time that passes during a handover is owed if a standby takes over promptly.
    fn between_leaders(&self) -> Branches {
        let job = self.job;
        let (from, to) = self.around();
        let is_near_leader = job.reigns_between(from, to).next().is_some();
        let unled = if is_near_leader { Branches::either(self.race()) } else { Branches::MISSED };

        let Some(after) = job.reigns.iter().position(|reign| reign.span.end > to) else { return unled };
        let next = &job.reigns[after];
        let max_wait = 2 * job.world.renew;

        // Terms that were too short for a takeover leave the last handover in the store.
        let is_graceful = |reign: &&Reign<'_>| reign.ends_term && reign.term.end != TermEnd::Lost;
        let Some(last) = job.reigns[..after].iter().rfind(is_graceful) else { return unled };
        let gap = next.span.start.saturating_sub(last.span.end);

        // A handover keeps trying until the lease's deadline, and passes on the time that has come by then.
        let is_retried =
            job.health[last.term.node].disturbed.touches(last.span.end, last.span.end + job.world.precision);
        // If a time was near, the later ones that come during the tries collapse into it.
        let first = last.settings.next_after(last.span.end).unwrap_or(u64::MAX).min(self.time.at);
        // They also collapse into a run that waited: the handover does not learn that a pause discards it.
        let pauses = job.pauses.iter().filter(|pause| (last.span.end..from).contains(&pause.command.end));
        let first = pauses.filter_map(|pause| pause.discarded).fold(first, u64::min);
        let still_tries = job.health[last.term.node].unrecorded.covers(last.span.end + LAG, from);
        let passed_on = if still_tries { first } else { self.time.at };
        let first_try = job.world.nodes[last.term.node].noticed_at(last.span.end);
        // A manual run lasts until its end is recorded, and then the handover looks at the next time again.
        let follows_manual_run = job.attempts.iter().any(|run| {
            run.token == last.term.token
                && run.cause == Cause::Trigger
                && job.health[last.term.node].unrecorded.covers(run.end, from)
        });
        if is_retried
            && from < last.span.end + job.world.lease
            && (follows_manual_run || passed_on < first_try + max_wait + self.skew + LAG)
        {
            return Branches::either(Exemption::FAULTY_HANDOVER);
        }

        // A move also counts if its own node wins the lease again.
        let may_be_move = job.may_be_move(last, next);
        if may_be_move && gap + LAG > max_wait && next.span.start < self.arrival.end + GRACE + LAG {
            return Branches::either(Exemption::SLOW_MOVE);
        }
        if gap > max_wait + job.world.precision + 2 * self.skew {
            return unled;
        }

        let standing_by = job.enabled_on(next.term.node, job.world);
        let margin = job.world.precision + 2 * self.skew;
        if !may_be_move && !standing_by.touches(last.term.span.end - margin, last.span.end + margin) {
            return unled;
        }

        let is_prompt = gap + margin < max_wait && std::ptr::eq(last, &job.reigns[after - 1]);
        let was_standby = standing_by.covers(last.term.span.end - margin, next.span.start);
        if self.is_faulty_handover(last)
            || job.health[next.term.node].disturbed.touches(from, next.span.start)
        {
            Branches::either(Exemption::FAULTY_HANDOVER)
        } else if is_prompt && was_standby && last.term.span.start + LAG < last.span.end {
            Branches::OWED
        } else {
            Branches::either(if self.skew == 0 { Exemption::TOO_CLOSE } else { Exemption::CLOCKS })
        }
    }

    /// A handover outlasts a brief outage, unless its policy catches up anyway. A host that cannot run the
    /// job passes nothing on.
    pub(super) fn is_faulty_handover(&self, reign: &Reign<'_>) -> bool {
        let world = self.job.world;
        let node = &world.nodes[reign.term.node];
        let (from, to) = (reign.term.span.end - world.precision, reign.span.end + world.precision);

        let unrecorded = &self.job.health[reign.term.node].unrecorded;
        let is_brief = !unrecorded.touches(from - LAG, from)
            && !unrecorded.touches(to + 3 * world.renew, to + 3 * world.renew);
        let is_denied = Spans::prolonged(&node.denied_writes, LAG).touches(from, to);
        let is_unready = Spans::prolonged(&node.missing_programs, 0).touches(from, to);
        let catches_up = matches!(reign.settings.options.missed, Missed::Once | Missed::UpTo(_));
        // The next time is passed on in the term's plan.
        let has_lost_plan = self.job.has_lost_write(reign.term.span.start, reign.term.span.start + LAG)
            && self.arrival.end > reign.span.end;
        (unrecorded.touches(from, to) && (!is_brief || catches_up))
            || is_denied
            || is_unready
            || has_lost_plan
    }
}

impl Job<'_> {
    /// All reigns of the same term.
    fn led_in(&self, reign: &Reign<'_>) -> Spans {
        let own = self.reigns.iter().filter(|other| other.term.token == reign.term.token);
        own.map(|other| other.span.clone()).collect()
    }
}
