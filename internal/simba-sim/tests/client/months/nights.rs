//! What happens to the scheduled times, and what `docs/reference/schedules.md` says must follow.

use std::sync::atomic::Ordering;

use simba::schedule::{Missed, PauseOptions};
use tokio::time::sleep;

use super::{
    service::{JOB, RUN_TIME, switch_off},
    world::{SETTLING_TIME, World},
};
use crate::site::ms;

pub(super) const NIGHTS: &[&str] = &[
    "good night",
    "failed night",
    "crash",
    "outage",
    "pause",
    "move",
    "rollback",
    "suspension",
    "neighbour",
];

/// A leader notices within this time that the clock has skipped.
const NOTICE_TIME: u64 = 11_000;

impl World {
    /// Lets one or more nights pass. It is noon afterwards.
    pub(super) async fn night(&mut self, event: &'static str) {
        if event == "neighbour" && self.labels == "new labels" && !self.service.is_set {
            return;
        }
        self.service.note(event);
        self.service.is_broken.store(event == "failed night", Ordering::Relaxed);

        let nights = self.rng.between(1, 5);
        match event {
            "crash" => self.crash().await,
            "outage" => self.outage(nights).await,
            "pause" => self.pause(nights).await,
            "rollback" => self.roll_back().await,
            "suspension" => self.suspend(nights).await,
            "neighbour" => self.reboot_beside_neighbours(nights).await,
            _ => {
                if event == "move" {
                    self.hour = self.rng.pick(&[3, 4, 5, 6]);
                    self.deploy().await;
                }
                self.begin_run().await;
                sleep(ms(RUN_TIME)).await;
            }
        }
        self.skip_to_hour(12);
    }

    /// Returns the next scheduled time in the middle of its run.
    async fn begin_run(&mut self) -> u64 {
        let time = self.take_nights(1)[0];
        self.service.books().due.insert(time);
        self.service.clock.skip_to(time - NOTICE_TIME);
        sleep(ms(NOTICE_TIME + RUN_TIME / 2)).await;
        time
    }

    async fn crash(&mut self) {
        let time = self.begin_run().await;
        self.cut_power().await;

        match self.service.options.max_restarts {
            None => {}
            Some(0) => self.service.books().fail(time, "abandoned"),
            Some(_) => self.service.books().due.extend([time]),
        }
        self.deploy().await;
    }

    async fn outage(&mut self, nights: u64) {
        self.stop().await;
        self.miss(nights);
        self.deploy().await;
    }

    fn miss(&mut self, nights: u64) {
        let times = self.take_nights(nights);
        self.skip_to_hour(12);

        let caught_up = match self.service.options.missed {
            Missed::Skip => 0,
            Missed::UpTo(max) => max.get() as usize,
            _ => 1,
        };
        let (missed, due) = times.split_at(times.len().saturating_sub(caught_up));
        self.service.books().skip(missed, "missed");
        self.service.books().due.extend(due);

        if !missed.is_empty() && !due.is_empty() {
            self.service.note("lost nights");
            self.service.books().gaps.push((missed[0], usize::from(!self.service.options.latest_only)));
        }
    }

    fn skip(&mut self, nights: u64, state: &'static str) {
        let times = self.take_nights(nights);
        self.service.books().skip(&times, state);
    }

    async fn pause(&mut self, nights: u64) {
        let store = self.operators[0].inspect();
        store.pause_schedule(JOB, PauseOptions::default()).await.unwrap();

        for time in self.take_nights(nights) {
            self.service.books().skip(&[time], "paused");
            self.service.clock.skip_to(time - NOTICE_TIME);
            sleep(ms(NOTICE_TIME + RUN_TIME)).await;
        }
        store.resume_schedule(JOB).await.unwrap();
        self.service.books().was_resumed = true;
    }

    /// A release moves the job to a later hour, and is rolled back between the two.
    async fn roll_back(&mut self) {
        self.skip(1, "uncertain");
        self.skip_to_hour(1);
        let usual = std::mem::replace(&mut self.hour, 10);
        self.deploy().await;

        self.skip_to_hour(8);
        self.hour = usual;
        self.deploy().await;
        sleep(ms(SETTLING_TIME)).await;
    }

    /// All processes drop the job, and new ones get it back.
    async fn suspend(&mut self, nights: u64) {
        self.set_suspended(true).await;
        self.deploy().await;

        self.skip(nights, "paused");
        self.skip_to_hour(12);
        self.set_suspended(false).await;
    }

    async fn set_suspended(&mut self, is_suspended: bool) {
        self.service.is_suspended.store(is_suspended, Ordering::Relaxed);
        if !self.service.is_set {
            let when = self.when();
            for process in &mut self.processes {
                process.reload(&self.service, &when).await;
            }
        }
        sleep(ms(SETTLING_TIME)).await;
    }

    /// On each host, another service with the same label has the job disabled.
    async fn reboot_beside_neighbours(&mut self, nights: u64) {
        // A leader steps down after three failures. If its successor took over after a neighbour's note, that
        // would show that its host has the job, and the nights would be missed instead of uncertain.
        sleep(ms(SETTLING_TIME)).await;

        for process in &self.processes {
            let neighbour = self.service.client(process.simba.node().as_str());
            switch_off(&neighbour);
            sleep(ms(2_000)).await;
            neighbour.close().await;
        }
        self.cut_power().await;

        self.skip(nights, "uncertain");
        self.skip_to_hour(12);
        self.deploy().await;
        sleep(ms(SETTLING_TIME)).await;
    }
}
