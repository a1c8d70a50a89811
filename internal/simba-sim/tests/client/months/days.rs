//! What operators do between the nights.

use std::sync::atomic::Ordering;

use simba::{PlannedInstant, schedule::ScheduleRecord};
use tokio::{task::JoinSet, time::sleep};

use super::{
    service::{JOB, RUN_TIME},
    world::World,
};
use crate::site::ms;

pub(super) const DAYS: &[&str] = &[
    "deploy",
    "trigger",
    "mark-done",
    "repair",
    "repair",
    "failed repair",
    "crashed repair",
    "stale repair",
];

const TIMEOUT_MS: u64 = 60_000;

impl World {
    pub(super) async fn operate(&mut self, event: &'static str) {
        self.service.is_broken.store(event == "failed repair", Ordering::Relaxed);
        let owed = Vec::from_iter(self.service.books().owed.keys().copied());
        let paid = Vec::from_iter(self.service.books().paid.iter().copied());
        let times = if event == "stale repair" { paid } else { owed };
        if times.is_empty() {
            return;
        }

        let time = PlannedInstant::from_millis(self.rng.pick(&times)).unwrap();
        self.service.note(event);
        match event {
            "deploy" => self.deploy().await,
            "trigger" => {
                let run = self.operators[0].trigger(JOB).unwrap().start(ms(TIMEOUT_MS)).await.unwrap();
                run.end().await.unwrap();
            }
            "mark-done" => {
                self.operators[0].inspect().mark_done(JOB, time, "paid by phone", "ops").await.unwrap();
                self.service.books().pay(time.as_millis());
            }
            "stale repair" => {
                // An old alert or an open tab still offers the time.
                let offers_it = |job: &&ScheduleRecord| job.owed_list(time).get(time).is_some();
                let seen = self.old_views.iter().rfind(offers_it).unwrap_or(&self.old_views[0]).clone();
                self.request_twice(&seen, time).join_all().await;
            }
            _ => self.repair(time, event == "crashed repair").await,
        }
        sleep(ms(1_000)).await;
    }

    /// Two requests make one attempt, however that ends.
    async fn repair(&mut self, time: PlannedInstant, crashes: bool) {
        let before = self.service.books().starts;
        let requests = self.request_twice(&self.view().await, time);

        if crashes {
            while self.service.books().starts == before {
                sleep(ms(500)).await;
            }
            sleep(ms(RUN_TIME / 2)).await;
            self.cut_power().await;
            self.deploy().await;
        }
        requests.join_all().await;

        let attempts = self.service.books().starts - before;
        if attempts != 1 {
            self.service.books().violations.push(format!("two repairs of {time:?} make {attempts} attempts"));
        }
    }

    /// Both operators have `seen` the same. They act at once, or one during or after the other's run.
    fn request_twice(&mut self, seen: &ScheduleRecord, time: PlannedInstant) -> JoinSet<()> {
        let longest_delay = self.rng.pick(&[1, 200, 15_000]);
        let mut requests = JoinSet::new();

        for operator in &self.operators {
            let trigger = operator.trigger(JOB).unwrap().repair(seen, time).unwrap();
            let delay = self.rng.below(longest_delay);
            let site = self.service.site.clone();
            requests.spawn(async move {
                sleep(ms(delay)).await;
                match trigger.start(ms(TIMEOUT_MS)).await {
                    Ok(run) => drop(run.end().await),
                    Err(simba::schedule::TriggerError::Refused(_)) => site.count("refused repair"),
                    Err(error) => site.state().violate(format!("a repair has no answer: {error}")),
                }
            });
        }
        requests
    }
}
