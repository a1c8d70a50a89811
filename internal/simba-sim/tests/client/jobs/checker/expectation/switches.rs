//! Whether a pause covers a scheduled time, or the job was switched off.

use super::{
    super::{
        LAG,
        evidence::{Load, Pause},
        spans::Spans,
        timeline::Job,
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
        let is_known = last
            .into_iter()
            .chain(next)
            .all(|reign| job.switched_off_on(reign.term.node, true).covers(from, to));

        let is_enabled = job.world.nodes.iter().any(|node| job.enabled_on_host(node.host).touches(from, to));
        let is_led = job.reigns_between(from, to).next().is_some();
        is_known
            && !is_enabled
            && !is_led
            && !job.has_lost_write(from, next.map_or(to, |next| next.span.start))
    }

    /// A job is off only while no host has it enabled. Simba cannot know that of a standby which is down.
    pub(super) fn may_be_off(&self) -> Spans {
        let job = self.job;
        let mut off = Spans::default();

        for (index, reign) in job.reigns.iter().enumerate() {
            let until = job.reigns.get(index + 1).map_or(u64::MAX, |next| next.span.start);
            off = off.and(&job.switched_off_on(reign.term.node, false).within(&(reign.span.start..until)));
        }
        for node in 0..job.world.nodes.len() {
            off = off.without(&job.enabled_on(node, job.world).without(&job.health[node].unrecorded));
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

    /// When the host of this node had the job disabled, or only when it has surely recorded that.
    fn switched_off_on(&self, node: usize, must_be_recorded: bool) -> Spans {
        let mut off = Vec::new();
        for (load, end) in self.loads_on_host(self.world.nodes[node].host) {
            let is_unrecorded = self.health[load.node].unrecorded.touches(load.at, load.at + LAG)
                || self.has_lost_write(load.at, load.at + LAG);
            if load.settings.is_none() && !(must_be_recorded && is_unrecorded) {
                off.push(load.at..end);
            }
        }
        off.into_iter().collect()
    }
}
