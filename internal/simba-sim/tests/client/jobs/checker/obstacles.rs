//! What can keep a leader from starting a run: its own faults, its `max_running`, and the job's lock.

use simba::schedule::RunOutcome;

use super::{
    LAG,
    evidence::{Attempt, Cause, Evidence, NodeEvidence, Outcome, Span, Term},
    spans::Spans,
    timeline::{Job, Reign},
};

/// A leader reads the wall clock at least this often.
pub(super) const CLOCK_CHECK: u64 = 10_000;

/// The consequences of a node's faults.
#[derive(Debug)]
pub(super) struct Health {
    /// When it could not use the store promptly. A failed call is repeated within a renew interval.
    pub(super) disturbed: Spans,
    /// When it may not have recorded at once what it did.
    pub(super) unrecorded: Spans,
    /// When it may have held leases and locks without using them, or not have competed for them.
    pub(super) absent: Spans,
    /// When it may not have started a run that was due.
    pub(super) unready: Spans,
}

impl Health {
    pub(super) fn of(node: &NodeEvidence, world: &Evidence) -> Self {
        let disturbed = Spans::prolonged(&node.store_faults, world.renew + LAG)
            .and(&Spans::prolonged(&node.slow_reads, world.precision))
            .and(&Spans::prolonged(&node.freezes, world.renew + LAG));

        // A session that its node has given up still has to expire.
        let expiry = world.lease + 2 * world.renew + LAG;
        let mut absent =
            Spans::prolonged(&node.store_faults, expiry).and(&Spans::prolonged(&node.freezes, expiry));
        let mut unrecorded = disturbed.and(&writes_in_backoff(node, world));
        if node.has_crashed {
            absent = absent.and(&Spans::of(node.life.end..node.life.end + expiry));
            unrecorded = unrecorded.and(&Spans::of(node.life.end - world.precision..u64::MAX));
        }

        let steps = node.clock.iter().skip(1).map(|(at, _)| *at..at + CLOCK_CHECK);
        let unready = disturbed.iter().chain(steps).chain(node.missing_programs.iter().cloned()).collect();
        Self { absent: absent.and(&disturbed), disturbed, unrecorded, unready }
    }
}

/// A write that was denied fails again if another fault follows, and its backoff keeps growing.
fn writes_in_backoff(node: &NodeEvidence, world: &Evidence) -> Spans {
    let denied = with_backoff(&node.denied_writes, world);
    let later = node.store_faults.iter().filter(|fault| denied.touches(fault.start, fault.start));

    let mut failing: Vec<Span> = node.denied_writes.iter().chain(later).cloned().collect();
    failing.sort_by_key(|span| span.start);
    denied.and(&with_backoff(&failing, world))
}

/// These denied calls, each with the pause before the node next tries to write. That doubles each time.
pub(super) fn with_backoff(calls: &[Span], world: &Evidence) -> Spans {
    let mut denied: Vec<Span> = Vec::new();
    for call in calls {
        let first = denied.pop_if(|last| call.start < last.end).map_or(call.start, |last| last.start);
        denied.push(first..call.end + (call.end - first) + 2 * world.renew + LAG);
    }
    denied.into_iter().collect()
}

impl Job<'_> {
    /// Returns when nothing outside the job hindered this leader, and how long it may then take to start.
    pub(super) fn chances_in(&self, reign: &Reign<'_>) -> (Spans, u64) {
        let node = reign.term.node;
        let known = &self.world.nodes[node];

        // A leader that is told to leave only finishes its run.
        let left = known.life.end.min(reign.term.span.end)..u64::MAX;
        let leaving = known.drains.iter().cloned().chain([left]);
        let leading = self.enabled_on(node, self.world).within(&reign.span).without(&leaving.collect());

        // It polls its lock, and lets the node's other jobs catch up first.
        let reaction = if self.may_wait(reign) { LAG + 2 * self.world.renew } else { LAG };
        (leading.without(&self.hindrances(reign)), reaction)
    }

    /// Whether the runs of this reign queue with those of other jobs.
    pub(super) fn may_wait(&self, reign: &Reign<'_>) -> bool {
        reign.settings.options.lock.is_some() || !self.world.nodes[reign.term.node].limits.is_empty()
    }

    pub(super) fn hindrances(&self, reign: &Reign<'_>) -> Spans {
        let node = reign.term.node;
        let own = self.health[node].unready.and(&full_on(self.world, node));
        own.and(&self.recording_backfills(reign)).and(&self.lock_taken(reign))
    }

    /// A leader that cannot record that it has taken a `trigger --at` keeps trying, under its lock. One that
    /// cannot record the end of such a run tries for a lease duration, and then steps down.
    fn recording_backfills(&self, reign: &Reign<'_>) -> Spans {
        let pause = self.world.renew + LAG;
        let denied = Spans::prolonged(&self.world.nodes[reign.term.node].denied_writes, pause);

        let triggers =
            self.world.jobs.iter().flat_map(|job| &job.triggers).filter(|trigger| trigger.time.is_some());
        let starts = triggers
            .map(|trigger| trigger.command.start..trigger.command.end.saturating_add(self.world.lease));

        let runs = self.attempts.iter().filter(|run| {
            run.cause == Cause::Backfill
                && run.token == reign.term.token
                && denied.touches(run.end, run.end + LAG)
        });
        let ends = runs.map(|run| run.end..run.end + self.world.lease + pause);

        starts.chain(ends).flat_map(|tries| denied.within(&tries).iter().collect::<Vec<_>>()).collect()
    }

    /// From when no fault kept a new leader from reading the records.
    pub(super) fn first_chance_to_read(&self, term: &Term) -> u64 {
        let precision = self.world.precision;
        let working = Spans::of(term.span.clone()).without(&self.health[term.node].disturbed);
        working.first_stretch(0, precision).map_or(term.span.end, |at| at - precision)
    }

    /// When this leader could have started a scheduled run.
    pub(super) fn chances_to_run(&self, reign: &Reign<'_>) -> Spans {
        // The initial delay begins when the leader has read the records.
        let mut initial_delay =
            reign.term.span.start..self.first_chance_to_read(reign.term) + reign.settings.initial_delay();

        // A node that has given a run up in an outage restarts it only after its next renewal, even if other
        // nodes have tried it since.
        let earlier = || self.scheduled().filter(|run| run.token < reign.term.token);
        let own = earlier().rfind(|run| run.node == reign.term.node);
        let has_given_up = own.zip(earlier().next_back()).is_some_and(|(run, last)| {
            let is_in_outage = self.health[run.node].disturbed.touches(run.start, run.end + self.world.renew);
            run.scheduled == last.scheduled && run.outcome != Outcome::Succeeded && is_in_outage
        });
        if has_given_up && reign.settings.restarts() {
            initial_delay.end += self.world.renew;
        }

        // A leader notices the end of a pause when it next reads its clock. A read that a fault has held up
        // counts from its first try, so it still finds the pause.
        let pauses = self.pauses.iter().map(|pause| {
            let end = pause.until + self.skew;
            let fault = self.health[reign.term.node].disturbed.containing(end);
            pause.command.start..fault.map_or(end, |fault| fault.end) + CLOCK_CHECK
        });

        // A restart waits for its spread before the leader abandons it. The next run then has its own spread.
        let reports = self.reports.iter().flatten();
        let abandoned = reports.filter(|report| report.run.outcome == RunOutcome::Abandoned);
        let abandonments = abandoned.map(|report| report.at..report.at + 1);

        let delays: Spans = pauses.chain([initial_delay]).chain(abandonments).collect();
        reign.unhindered.without(&self.busy).without(&delays)
    }

    /// When others may have had the job's lock, or all its slots.
    fn lock_taken(&self, reign: &Reign<'_>) -> Spans {
        let options = &reign.settings.options;
        let Some(lock) = &options.lock else { return Spans::default() };

        let operators = self.world.held_locks.iter().filter(|(name, _)| name == lock);
        let mut holders: Vec<_> = operators.map(|(_, span)| span.clone()).collect();
        let mut rivals = Vec::new();

        let clock = &self.world.nodes[reign.term.node].clock;
        let behind = clock.iter().map(|(_, ahead)| ahead.min(&0).unsigned_abs()).max().unwrap_or(0);

        for job in &self.world.jobs {
            for attempt in job.attempts.iter().filter(|run| job.settings_of(run).options.lock == options.lock)
            {
                holders.push(attempt.span());

                // A run that waits for its retry takes no slot. It only keeps its position on its node.
                let may_wait_here = attempt.node == reign.term.node || job.may_hand_over_retry(attempt);
                if options.slots.is_none() && may_wait_here && job.name != self.name {
                    holders.extend(job.retry_wait_by_clock(attempt, behind));
                }
            }

            let users = job.loads.iter().filter(|load| {
                load.settings.as_ref().is_some_and(|settings| settings.options.lock == options.lock)
            });
            rivals.extend(users.map(|load| load.node));
        }

        // A faulty node may keep the lock, and so does a run that has it and waits for `max_running`.
        rivals.sort_unstable();
        rivals.dedup();
        let kept = rivals.into_iter().map(|node| self.health[node].absent.and(&full_on(self.world, node)));
        kept.fold(Spans::covered_by(&holders, options.slots.unwrap_or(1) as usize), |all, kept| {
            all.and(&kept)
        })
    }
}

/// When a node had as many runs in progress as it may.
fn full_on(world: &Evidence, node: usize) -> Spans {
    let limits = &world.nodes[node].limits;
    let ends = limits.iter().skip(1).map(|(at, _)| *at).chain([u64::MAX]);

    let mut full = Spans::default();
    for (&(since, limit), until) in limits.iter().zip(ends) {
        let Some(limit) = limit else { continue };
        let runs: Vec<_> = attempts_on(world, node).map(Attempt::span).collect();
        full = full.and(&Spans::covered_by(&runs, limit as usize).within(&(since..until)));
    }
    full
}

pub(super) fn attempts_on(world: &Evidence, node: usize) -> impl Iterator<Item = &Attempt> {
    world.jobs.iter().flat_map(|job| &job.attempts).filter(move |attempt| attempt.node == node)
}
