//! Why a leader has given up its term. The logs do not say, but the circumstances often leave one reason.

use super::{
    super::{
        GRACE, LAG,
        evidence::TermEnd,
        spans::Spans,
        timeline::{Job, Reign},
    },
    Course,
};

impl Course<'_> {
    /// Whether this leader has surely stepped down after this time because it could not run the job. Then it
    /// passes nothing on.
    pub(super) fn is_dropped_as_unready(&self, reign: &Reign<'_>) -> bool {
        let job = self.job;
        let term = reign.term;
        let end = term.span.end;
        let missing = Spans::prolonged(&job.world.nodes[term.node].missing_programs, 0);
        let is_unready = reign.ends_term && term.end == TermEnd::Graceful && missing.covers(end - LAG, end);

        // Until its plan is recorded, the store has the handover of an earlier leader.
        let working = Spans::of(term.span.clone()).without(&job.health[term.node].unrecorded);
        let has_other_reason = job.is_told_to_leave(reign, term.span.start)
            || job.ends_after_run(reign)
            || job.may_have_moved(reign)
            || !working.covers(end - LAG, end - 1);

        is_unready && !has_other_reason && job.skew == 0 && self.arrival.end <= end
    }
}

impl Job<'_> {
    /// Whether the `next` leader may continue a move, which lapses a minute after the first time in it.
    pub(super) fn may_be_move(&self, last: &Reign<'_>, next: &Reign<'_>) -> bool {
        let margin = 2 * self.skew + LAG;
        let first_time = last.settings.next_after(last.span.end + margin);
        self.may_have_moved(last) && first_time.is_none_or(|time| next.span.start < time + GRACE + margin)
    }

    /// Whether the `next` leader may continue the move of one that began `before` this time.
    pub(super) fn may_find_move(&self, before: u64, next: &Reign<'_>) -> bool {
        for last in self.reigns.iter().rev().filter(|reign| reign.span.start < before) {
            if self.may_be_move(last, next) {
                return true;
            }
            if !self.may_keep_handover(last) {
                break;
            }
        }
        false
    }

    /// The last handover stays in the store until a leader has recorded its plan.
    pub(super) fn may_keep_handover(&self, reign: &Reign<'_>) -> bool {
        let recording = Spans::of(reign.term.span.clone()).without(&self.health[reign.term.node].unrecorded);
        recording.first_stretch(0, self.world.precision).is_none()
    }

    fn may_have_moved(&self, reign: &Reign<'_>) -> bool {
        let term = reign.term;
        let end = term.span.end;

        // A leader may still see the candidacy of a node that has died.
        let mut others = (0..self.world.nodes.len()).filter(|node| *node != term.node);
        let has_rival = others.any(|node| self.enabled_on(node, self.world).touches(end - GRACE, end));

        // An order may overtake a move that has begun after a run, or that a fault has delayed.
        let is_ordered = self.is_told_to_leave(reign, end)
            && !self.ends_after_run(reign)
            && !self.health[term.node].unrecorded.touches(end - LAG, end - 1);

        reign.settings.may_move() && term.end != TermEnd::Lost && has_rival && !is_ordered
    }

    /// Whether an operator has ended this term, by an order at `since` or later.
    fn is_told_to_leave(&self, reign: &Reign<'_>, since: u64) -> bool {
        let term = reign.term;
        let node = &self.world.nodes[term.node];
        let step_downs = self.step_downs.iter().filter(|(node, _)| *node == term.node).map(|(_, span)| span);
        let switches = self.loads.iter().filter(|load| load.node == term.node && load.settings.is_none());

        let absences = node.drains.iter().chain(step_downs).map(|span| span.start);
        let mut orders = absences.chain(switches.map(|load| load.at)).chain([node.life.end]);
        orders.any(|at| (since..=term.span.end).contains(&at))
    }

    fn ends_after_run(&self, reign: &Reign<'_>) -> bool {
        let term = reign.term;
        self.attempts.iter().any(|run| run.token == term.token && run.end + LAG > term.span.end)
    }
}
