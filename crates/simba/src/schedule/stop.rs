//! How a schedule stops, steps down and hands over.
//!
//! A run that is interrupted may never run again, so a drain waits for it. A stop does interrupt a run, after
//! the client's grace period, and leaves a pending retry to the next leader. But a run whose start is being
//! written has had no chance to do anything, and that write can keep every other node from running it. That
//! run gets some time in a valid term, even without a grace period.
//!
//! The order within these operations matters: whatever precedes a `spawn` must be done before the caller
//! continues, because the next run could begin before the task does.

use simba_backend::BoxFuture;
use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use super::{
    record::JobRecord,
    runs::{LeftRetry, Runs, RunsBlockedGuard, StopTime},
};
use crate::{
    driver::{Event, Pause, Shared},
    election::{AttemptLink, Contender, Election, Finisher},
    runtime::wait::Completion,
};

impl Election {
    /// Makes a schedule begin no further run. Returns whether its work may be called once more, for a run
    /// that is starting.
    #[doc(hidden)]
    #[must_use]
    pub fn stop_claiming(&self) -> bool {
        let Some(runs) = Runs::of(self.contender()) else { return false };
        runs.hold_back_for_good();
        runs.is_starting()
    }

    /// For a schedule that is about to stop: resolves when its run waits for a retry that this node will not
    /// start within `grace` from now. You must stop the schedule then, or cancel its retries.
    #[doc(hidden)]
    pub async fn retry_is_left(&self, grace: Duration) -> LeftRetry {
        let election = self.contender();
        let Some(runs) = Runs::of(election) else { return std::future::pending().await };
        runs.pass_retries_on();
        runs.retry_is_left(&election.shared, grace, false).await
    }

    /// Like [`stop`](Self::stop), but a schedule first finishes the run in progress, with its retries, and
    /// starts no other. The lease is renewed meanwhile. Nothing happens until you await the result.
    ///
    /// If that run itself awaits it, it resolves immediately, and the schedule stops when the run has
    /// finished.
    ///
    /// # Cancel safety
    /// If you drop the future before the run has finished, the schedule continues.
    pub async fn stop_after_run(&self) {
        let election = self.contender();
        let Some(runs) = Runs::of(election) else { return self.stop().await };
        if let Some(caller) = AttemptLink::of_caller_in(election.shared.id, &election.name) {
            caller.stops_schedule.store(true, Ordering::SeqCst);
            return runs.stop_after_own_run(election);
        }

        let _held_back = runs.finish_run().await;
        self.stop().await;
    }
}

impl Finisher for Runs {
    fn trouble(&self, election: &Contender) -> Option<String> {
        let (_, error) = JobRecord::find(&election.shared, &election.name)?.write_failure()?;
        Some(format!("it cannot write the record of the job \"{}\": {error}", election.name))
    }

    fn stop(self: Arc<Self>, election: Arc<Contender>) {
        let shared = Arc::clone(&election.shared);

        // Before the decision, so that a close on another thread does not miss this stop.
        let delay = shared.delay_close();
        let grace = shared.grace();

        match self.begin_stop(shared.clock.now(), grace) {
            StopTime::Now => election.stop_now(),
            StopTime::AfterRun { is_starting } => shared.spawn(async move {
                self.let_run_finish(&election, grace, is_starting).await;
                election.stop_now();
                drop(delay);
            }),
            StopTime::Pending => {}
        }
    }

    fn step_down(self: Arc<Self>, election: &Arc<Contender>, cooldown: Duration) -> Completion {
        let shared = &election.shared;
        let held_back = self.hold_back();
        let at_once = if self.is_starting() { None } else { Some(election.step_down(cooldown)) };
        let pause = Pause::Until(shared.clock.now().saturating_add(cooldown));
        let resumes = election.resumes();

        let stepped_down = election.over.child_token();
        let done = stepped_down.clone().drop_guard();
        let election = Arc::clone(election);

        shared.spawn(async move {
            if let Some(step_down) = at_once {
                step_down.await;
            } else {
                self.let_run_finish(&election, Duration::ZERO, true).await;
                let is_resumed = election.resumes() != resumes;
                let left = if is_resumed { Duration::ZERO } else { pause.left(election.shared.clock.now()) };
                election.step_down(left).await;
            }
            drop((held_back, done));
        });
        Completion::new(stepped_down, shared.id)
    }

    fn hand_over(
        self: Arc<Self>,
        election: Arc<Contender>,
        pause: Pause,
        waits: bool,
    ) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            // Held until the step-down is complete, so that no run begins in a term that is about to end.
            let held_back = self.hold_back();

            // The drain may have ended before this task began, which has lifted no hold.
            if election.shared.is_pause_cancelled(pause) {
                return;
            }

            if waits {
                let is_called_off = !held_back.ended().await;
                if is_called_off {
                    return;
                }
            }

            election.step_down_gracefully(pause.left(election.shared.clock.now())).await;
            drop(held_back);
        })
    }

    fn resume(&self) {
        self.recall();
    }

    fn request_move(&self) {
        self.move_due.notify_one();
    }

    fn stop_starting(&self) {
        self.hold_back_for_good();
    }

    fn is_busy(&self) -> bool {
        self.is_running()
    }

    fn delays_stop(&self, client: &Shared) -> bool {
        self.continues_after_stop(client.shutdown_grace())
    }
}

impl Runs {
    /// Waits until the run has finished, or has had its time.
    async fn let_run_finish(&self, election: &Contender, grace: Duration, is_starting: bool) {
        let shared = &election.shared;
        let grace_expired = shared.sleep_on_clock(grace);
        let expired = async {
            if is_starting {
                self.late_run_expired(shared).await;
            }
            grace_expired.await;
        };

        let what = tokio::select! {
            biased;
            () = self.nothing_to_lose() => return,
            () = election.term_ended() => return,
            retry = self.retry_is_left(shared, grace, is_starting) => match retry {
                LeftRetry::ForNextLeader => "leaving its retry to the next leader",
                LeftRetry::TooLate => {
                    "interrupting its run, because its retry is due after the client's grace period"
                }
            },
            () = expired => {
                "interrupting its run; increase the client's grace period to allow more time: `set_grace` in Rust, \
                 `grace` in Python"
            }
        };

        if !grace.is_zero() {
            shared.events.publish(Event::ScheduleNotice {
                name: election.name.clone(),
                planned: None,
                what: what.into(),
            });
        }
    }

    /// Waits for the run in progress, and holds later runs back.
    async fn finish_run(self: &Arc<Self>) -> RunsBlockedGuard {
        // Cancelling a drain lifts every hold.
        loop {
            let held_back = self.hold_back();
            if held_back.ended().await {
                return held_back;
            }
        }
    }

    /// Stops after the run in progress, for a caller that is part of that run.
    fn stop_after_own_run(self: Arc<Self>, election: &Arc<Contender>) {
        // Now, because the next run could begin before the task does.
        self.hold_back_for_good();
        election.stop_requested.cancel();

        let stopping = Arc::clone(election);
        election.shared.spawn(async move {
            let _held_back = self.finish_run().await;
            stopping.stop();
        });
    }
}
