//! The hosts of a month, its operators and its calendar.

use std::sync::Arc;

use simba::{
    LeaseName, PlannedInstant, Simba,
    clock::Clock,
    schedule::{Missed, OwedTime, ScheduleOptions, ScheduleRecord, When, up_to},
};
use simba_backend::RecordKind;
use tokio::time::sleep;

use super::service::{HOUR, JOB, Process, Service};
use crate::{
    rng::Rng,
    site::{LEASE, SimulatedSite, WALL, decode_job, ms},
};

/// Enough for a load, a handover and two runs.
pub(super) const SETTLING_TIME: u64 = 20_000;

/// A process leaves an alert to its sender for 90 s: 30 s to get a place, and a minute for the callback. The
/// rest is for its next check and the delivery.
const SENDER_TIME: u64 = 100_000;

pub(super) struct World {
    pub(super) service: Arc<Service>,
    pub(super) rng: Rng,
    pub(super) operators: [Simba; 2],
    pub(super) processes: Vec<Process>,
    pub(super) labels: &'static str,
    /// The number of nights that have passed.
    pub(super) day: u64,
    /// When the job runs, by the latest release.
    pub(super) hour: u64,
    /// What operators have seen earlier, and may still act on.
    pub(super) old_views: Vec<ScheduleRecord>,
    deploys: u64,
}

impl World {
    pub(super) fn new(site: &SimulatedSite, seed: u64, mut rng: Rng) -> Self {
        let mut options = ScheduleOptions::default();
        options.missed = rng.pick(&[Missed::Once, Missed::Skip, up_to(2)]);
        options.max_restarts = rng.pick(&[None, None, Some(0), Some(3)]);
        options.at_least_once = options.max_restarts.is_some();
        options.latest_only = seed % 7 == 3;

        // Any six seeds in a row have each combination.
        let service = Service::new(site, options, seed.is_multiple_of(2));
        let labels = ["stable labels", "shared labels", "new labels"][(seed % 3) as usize];
        service.note(labels);
        service.note(if service.is_set { "set" } else { "single job" });

        Self {
            operators: ["first", "second"].map(|label| service.client(label)),
            service,
            rng,
            processes: Vec::new(),
            labels,
            day: 0,
            hour: 3,
            old_views: Vec::new(),
            deploys: 0,
        }
    }

    pub(super) fn when(&self) -> When {
        format!("every 86400s at {}s", self.hour * 3_600).parse().unwrap()
    }

    pub(super) fn now(&self) -> PlannedInstant {
        PlannedInstant::from_millis(self.service.clock.unix_millis()).unwrap()
    }

    /// Returns the next scheduled times, and counts their nights as passed.
    pub(super) fn take_nights(&mut self, count: u64) -> Vec<u64> {
        self.day += count;
        (self.day - count..self.day).map(|day| WALL + (day * 24 + self.hour) * HOUR).collect()
    }

    /// Skips to this hour after the last of those nights has begun.
    pub(super) fn skip_to_hour(&self, hour: u64) {
        self.service.clock.skip_to(WALL + ((self.day - 1) * 24 + hour) * HOUR + 60_000);
    }

    /// Starts new processes, and then stops the old ones.
    pub(super) async fn deploy(&mut self) {
        self.deploys += 1;
        let mut started = Vec::new();
        for host in 0..2 {
            let label = match self.labels {
                "stable labels" => format!("host-{host}"),
                "shared labels" => "host".to_owned(),
                _ => format!("pod-{}-{host}", self.deploys),
            };
            started.push(Process::start(&self.service, &label, &self.when()).await);
            sleep(ms(self.rng.below(3_000))).await;
        }

        self.stop().await;
        self.processes = started;
        sleep(ms(SETTLING_TIME)).await;
    }

    pub(super) async fn stop(&mut self) {
        for process in self.processes.drain(..) {
            process.simba.close().await;
        }
    }

    pub(super) async fn cut_power(&mut self) {
        for process in self.processes.drain(..) {
            process.kill(&self.service.site).await;
        }
        sleep(ms(LEASE)).await;
    }

    pub(super) async fn view(&self) -> ScheduleRecord {
        self.operators[0].inspect().schedule(JOB).await.unwrap().unwrap()
    }

    /// The callback returns at once, so a sender that stays in the record has stopped.
    async fn has_stopped_sender(&self) -> bool {
        let name = LeaseName::new(JOB).unwrap();
        let read = async || self.operators[0].inspect().record(RecordKind::new("job"), &name).await.unwrap();

        let before = read().await;
        sleep(ms(1_000)).await;
        let has_sender =
            |text: &str| decode_job(text).outbox.routes.values().any(|route| route.sender.is_some());
        before == read().await && before.is_some_and(|record| has_sender(&record.text))
    }

    pub(super) async fn judge(&mut self, event: &str) {
        // If a process has stopped while it sent an alert, the others first leave the job's alerts to it.
        let lacks_alert = self.service.books().lacks_alert();
        if lacks_alert && self.has_stopped_sender().await {
            self.service.site.count("excused: an alert waited for a sender that had stopped");
            sleep(ms(SENDER_TIME)).await;
        }

        let job = self.view().await;
        let list = job.owed_list(self.now());
        self.service.books().compare(&list);
        self.service.site.count("compared list");
        for violation in self.service.books().violations.drain(..) {
            self.service.site.state().violate(format!("after the {event} of day {}, {violation}", self.day));
        }

        let is_trimmed = |time: &&OwedTime| job.history.runs.iter().all(|run| !run.covers(time.scheduled));
        match list.times.iter().chain(&list.cleared).filter(is_trimmed).count() {
            0 => {}
            1..=10 => self.service.site.count("trimmed time"),
            _ => self.service.site.count("over ten trimmed times"),
        }
        if !list.cleared.is_empty() {
            self.service.site.count("cleared time");
        }
        self.old_views.push(job);
    }
}
