//! The commands that operators send to a job through the store.

use simba::{
    PlannedInstant,
    schedule::{Calendar, CancelError, MarkDoneError, PauseOptions, Preview, RunOutcome, TriggerError},
};
use tokio::time::timeout;

use super::{World, instant};
use crate::{
    jobs::evidence::{Mark, Pause, Settings, Trigger},
    site::{WALL, ms},
};

const LAST_WEEK: u64 = WALL - 7 * 86_400_000;

impl World {
    pub(super) fn trigger(&mut self, job: usize, time: Option<u64>) {
        let mut trigger = self.operator.trigger(self.jobs[job].name.as_str()).unwrap();
        if let Some(time) = time {
            trigger = trigger.at(instant(time)).unwrap();
        }

        let number = {
            let triggers = &mut self.scene.evidence().jobs[job].triggers;
            triggers.push(Trigger { command: self.scene.now()..u64::MAX, time, has_started: None });
            triggers.len() - 1
        };

        let scene = self.scene.clone();
        self.tasks.spawn_local(async move {
            let has_started = match trigger.start(ms(30_000)).await {
                Ok(_) => Some(true),
                Err(TriggerError::NotStarted(_)) => Some(false),
                Err(_) => None,
            };
            scene.note("end of a trigger", format_args!("job-{job} {time:?}, started: {has_started:?}"));

            let recorded = &mut scene.evidence().jobs[job].triggers[number];
            recorded.command.end = scene.now();
            recorded.has_started = has_started;
        });
    }

    /// Makes a job lose its next run, and repairs that.
    pub(super) async fn lose_run(&mut self, job: usize) {
        let Some(wait) = self.time_until_due(job) else { return };
        let cause = self.rng.pick(&["pause", "stop", "crash"]);
        self.pass(if cause == "crash" { wait + 400 } else { wait - 2_000 }).await;

        self.scene.note(cause, format_args!("job-{job}, to lose its run"));
        match (cause, self.leader(job)) {
            ("stop", _) => {
                for host in 0..self.hosts.len() {
                    self.operate_host("stop", host, job, 14_001).await;
                }
            }
            ("crash", Some(leader)) => self.crash(leader, 5_000).await,
            _ => self.pause(job, 6_000).await,
        }

        let wait = self.rng.between(5_000, 30_000);
        self.pass(wait).await;
        self.repair(job, 800).await;
    }

    /// Runs a past time, or marks it as done. So many of a thousand operators edit the job next.
    pub(super) async fn repair(&mut self, job: usize, edit_rate: u64) {
        let time = self.draw_past_time(job);
        match self.rng.below(10) {
            // Somebody presses "Run now" instead of following the alert.
            0..6 if self.has_readers() => self.trigger(job, None),
            0..6 => self.trigger(job, Some(time)),
            6..9 => self.mark_done(job, time).await,
            // The next time is a mistake.
            _ => {
                let next = self.jobs[job].settings.when.next_after(instant(self.scene.now()));
                self.mark_done(job, next.map_or(time, PlannedInstant::as_millis)).await;
            }
        }

        if time != LAST_WEEK && self.rng.chance(edit_rate) {
            let wait = self.rng.below(40_000);
            self.pass(wait).await;

            let event = self.rng.pick(&["new options", "new expression"]);
            self.scene.note("edit after a repair", format_args!("job-{job}, {event}"));
            self.edit(event, job).await;
        }
    }

    pub(super) async fn mark_done(&self, job: usize, time: u64) {
        let asked_at = self.scene.now();
        let name = self.jobs[job].name.as_str();
        let is_done = match self.operator.inspect().mark_done(name, instant(time), "paid", "operator").await {
            Ok(_) => Some(true),
            Err(MarkDoneError::StartedMeanwhile(_)) => None,
            Err(_) => Some(false),
        };

        let mark = Mark { command: asked_at..self.scene.now(), time, is_done };
        let event = if is_done == Some(false) { "refused mark" } else { "mark-done" };
        self.scene.note(event, format_args!("{name} {mark:?}"));
        self.scene.evidence().jobs[job].marks.push(mark);
    }

    /// Asks what the newest definition would do.
    pub(super) async fn plan(&self, job: usize) {
        let name = self.jobs[job].name.as_str();
        let record = self.operator.inspect().schedule(name).await.unwrap();

        let Settings { when, options, .. } = &self.jobs[job].settings;
        let preview = Preview::of(record.as_ref(), when, options, None, instant(self.scene.now()));
        self.scene.note("plan", format_args!("{name} {:?}", preview.runs));
    }

    /// The time that the last alert has offered, one of the two latest times, or one long ago.
    fn draw_past_time(&mut self, job: usize) -> u64 {
        let when = &self.jobs[job].settings.when;
        let before = |time: u64| when.last_until(instant(time - 1)).map(PlannedInstant::as_millis);
        let latest = before(self.scene.now());
        let offer = self.scene.evidence().jobs[job].alerts.last().and_then(|alert| alert.offer);
        let offered = offer.or(latest);

        match self.rng.pick(&[offered, offered, latest, latest.and_then(before), None]) {
            // A leader whose clock is ahead can offer a time that the operator has yet to reach.
            Some(time) if time < self.scene.now() => time,
            _ => LAST_WEEK,
        }
    }

    pub(super) async fn cancel(&self, job: usize) {
        if self.has_readers() {
            return;
        }

        let store = self.operator.inspect();
        let name = self.jobs[job].name.as_str();
        let Ok(history) = store.history(name).await else { return };
        let Some(run) = history.runs.iter().find(|run| run.outcome == RunOutcome::Running) else { return };

        let result = store.cancel_run(name, "operator", ms(0)).await;
        if matches!(result, Err(CancelError::StillRunning { .. })) && !run.manual {
            let time = run.scheduled.as_millis();
            self.scene.note("cancelled run", format_args!("{name} {time}"));
            self.scene.evidence().jobs[job].cancels.push((time, self.scene.now()));
        }
    }

    pub(super) async fn pause(&mut self, job: usize, time: u64) {
        let asked_at = self.scene.now();
        let options = PauseOptions::default().duration(ms(time));
        let name = self.jobs[job].name.as_str();
        let Ok(paused) = self.operator.inspect().pause_schedule(name, options).await else { return };

        let pause = Pause {
            command: asked_at..self.scene.now(),
            until: paused.pause.until.unwrap().as_millis(),
            discarded: paused.discarded.map(PlannedInstant::as_millis),
        };
        self.scene.note("paused", format_args!("{name} {pause:?}"));
        self.scene.evidence().jobs[job].pauses.push(pause);
        self.fault_lasts(time);
    }

    pub(super) async fn resume(&self, job: usize) {
        let now = self.scene.now();
        if self.scene.evidence().jobs[job].pauses.iter().all(|pause| pause.until < now) {
            return;
        }

        if self.operator.inspect().resume_schedule(self.jobs[job].name.as_str()).await.is_ok() {
            self.scene.note("resume", format_args!("job-{job}"));
            for pause in &mut self.scene.evidence().jobs[job].pauses {
                pause.until = pause.until.min(self.scene.now());
            }
        }
    }

    pub(super) fn hold_lock(&mut self, job: usize, time: u64) {
        let operator = self.operator.clone();
        let options = self.jobs[job].settings.options.clone();
        let Some(name) = options.lock else { return };

        self.tasks.spawn_local(async move {
            let hold = async {
                let _held = match options.slots {
                    Some(slots) => {
                        operator.semaphore(name.as_str(), slots).unwrap().acquire().await.unwrap().into_lock()
                    }
                    None => operator.lock(name.as_str()).unwrap().acquire().await.unwrap(),
                };
                std::future::pending::<()>().await;
            };
            timeout(ms(time), hold).await.ok();
        });
    }
}
