//! Whether a pause covers a scheduled time, or the job was switched off.

use super::{
    super::{
        LAG,
        evidence::{Load, Pause},
        obstacles::with_backoff,
        spans::Spans,
        timeline::{Job, Reign},
    },
    Course,
};

impl Course<'_> {
    pub(super) fn may_be_skipped_by(&self, pause: &Pause, decided_at: u64) -> bool {
        pause.command.start <= decided_at
            && self.time.at <= pause.until + self.skew + self.job.world.precision
    }

    /// Whether the store has lost a pause of this time, or its end.
    pub(super) fn is_pause_in_doubt(&self) -> bool {
        let job = self.job;
        let is_lost = |at: u64| at <= self.time.at + self.skew && job.has_lost_write(at - LAG, at);
        job.pauses.iter().any(|pause| is_lost(pause.command.end) || is_lost(pause.until))
    }

    pub(super) fn is_surely_paused(&self) -> bool {
        let until = self.time.at + self.skew + self.job.world.precision;
        let covers = |pause: &Pause| pause.command.end < self.arrival.start && until < pause.until;
        self.job.pauses.iter().any(covers) && !self.is_pause_in_doubt()
    }

    pub(super) fn is_surely_off(&self, at: u64) -> bool {
        let job = self.job;
        let margin = self.skew + job.world.precision;
        let (from, to) = (at - margin, at + margin);

        // Simba knows of the last leader's host and of the next one's.
        let last = job.reigns.iter().rfind(|reign| reign.span.start <= to);
        let next = job.reigns.iter().find(|reign| reign.span.start > to);
        let is_known =
            last.into_iter().chain(next).all(|reign| job.switched_off_on(reign.term.node).covers(from, to));

        let is_enabled = job.world.nodes.iter().any(|node| job.enabled_on_host(node.host).touches(from, to));
        let is_led = job.reigns_between(from, to).next().is_some();
        is_known
            && !is_enabled
            && !is_led
            && !job.has_lost_write(from, next.map_or(to, |next| next.span.start))
    }

    /// A handover names only the first waiting time. This one is missed if a switch has discarded that.
    pub(super) fn follows_discarded_wait(&self, reign: &Reign<'_>) -> bool {
        let job = self.job;
        self.may_be_off().within(&(reign.span.start..self.arrival.start)).iter().any(|off| {
            let first = reign.settings.last_until(off.end);
            first.is_some_and(|first| job.busy.covers(first, self.arrival.start))
        })
    }

    /// Simba takes a job for off while neither the last leader's host nor the next one's is known to have it.
    pub(super) fn may_be_off(&self) -> Spans {
        let job = self.job;
        let mut off = Spans::default();

        for (index, reign) in job.reigns.iter().enumerate() {
            let own = job.seems_off_on(reign.term.node).within(&(reign.span.start..u64::MAX));
            if index + 1 == job.reigns.len() {
                off = off.and(&own);
            }

            // A leader that could not record its plan leaves the question to the next one.
            for next in &job.reigns[index + 1..] {
                // If its clock is ahead, only the order of two writes shows which host was edited first.
                let until = job.seems_off_until(next);
                let ahead =
                    job.clock_of(next.term.node, until).saturating_sub(job.clock_of(reign.term.node, until));
                off = off.and(&own.within(&(0..until.saturating_add(ahead.min(job.world.precision)))));

                let working = Spans::of(next.span.clone()).without(&job.health[next.term.node].unrecorded);
                let recorded_at = working.first_stretch(0, job.world.precision);
                // So does one whose plan the store has lost.
                if recorded_at.is_some_and(|at| !job.has_lost_write(next.span.start, at)) {
                    break;
                }
            }
        }
        Spans::prolonged(&off.iter().collect::<Vec<_>>(), 2 * self.skew)
    }
}

impl Job<'_> {
    /// The loads of a host, each with the time of its next one.
    fn loads_on_host(&self, host: usize) -> impl Iterator<Item = (&Load, u64)> {
        let loads = || self.loads.iter().filter(move |load| self.world.nodes[load.node].host == host);
        loads().zip(loads().skip(1).map(|load| load.at).chain([u64::MAX]))
    }

    /// When the last file that a host has loaded had the job enabled.
    fn enabled_on_host(&self, host: usize) -> Spans {
        self.loads_on_host(host)
            .filter(|(load, _)| load.settings.is_some())
            .map(|(load, end)| load.at..end)
            .collect()
    }

    /// When the history may have said that the host of this node had the job disabled: until one of its
    /// processes had it again, and could record that.
    fn seems_off_on(&self, node: usize) -> Spans {
        let host = self.world.nodes[node].host;
        let precision = self.world.precision;

        let mut recording = Spans::default();
        for other in (0..self.world.nodes.len()).filter(|other| self.world.nodes[*other].host == host) {
            // The write of a job that returns begins with a read.
            let denied = with_backoff(&self.world.nodes[other].denied_reads, self.world);
            let faults = self.health[other].unrecorded.and(&denied);
            recording = recording.and(&self.enabled_on(other, self.world).without(&faults));
        }

        // If the store loses that write, only another load repeats it.
        let next_load = |at| self.loads_on_host(host).map(|(load, _)| load.at).find(|load| *load > at);
        let lost = self.lost_writes.iter().map(|lost| lost.start..next_load(lost.end).unwrap_or(u64::MAX));
        let recording = recording.without(&lost.collect());

        let back_at = |end| recording.first_stretch(end, precision).map_or(u64::MAX, |at| at - precision);
        let switches = self.loads_on_host(host).filter(|(load, _)| load.settings.is_none());
        switches.map(|(load, end)| load.at..back_at(end)).collect()
    }

    /// Until when this leader may believe that its own host had the job disabled. It knows when it has loaded
    /// its definition.
    fn seems_off_until(&self, reign: &Reign<'_>) -> u64 {
        let node = reign.term.node;
        let load = self.loads.iter().rfind(|load| load.node == node && load.at <= reign.span.start);
        let earlier = self.seems_off_on(node).within(&(0..load.map_or(reign.span.start, |load| load.at)));
        earlier.iter().last().map_or(0, |span| span.end)
    }

    /// When the host of this node had the job disabled, and has surely recorded that.
    fn switched_off_on(&self, node: usize) -> Spans {
        let mut off = Vec::new();
        for (load, end) in self.loads_on_host(self.world.nodes[node].host) {
            let is_unrecorded = self.health[load.node].unrecorded.touches(load.at, load.at + LAG)
                || self.has_lost_write(load.at, load.at + LAG);
            if load.settings.is_none() && !is_unrecorded {
                off.push(load.at..end);
            }
        }
        off.into_iter().collect()
    }
}
