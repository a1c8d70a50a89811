//! Reports final outcomes to the log, to callbacks and to the alerts.

use std::future::pending;

use simba_backend::{PlannedInstant, Roughly};
use simba_core::{
    job::{self, Entry, Kind},
    schedule::{Calendar, Run, RunOutcome, Span},
};
use simba_parse::When;

use super::term_runner::{RunnerExit, TermRunner};
use crate::{
    driver::Event,
    redact::redact,
    runtime::wait::lock,
    schedule::{
        job_status::{MIN_HANG, between},
        record::JobEvent,
        work::OnOutcome,
    },
};

impl TermRunner<'_> {
    /// Reports the entries that this node's writes have taken from the record.
    pub(super) fn report_news(&self) {
        let news = self.record.take_news();
        let Some(job) = self.record.job().filter(|_| !news.is_empty()) else { return };

        for (at, entry) in news.iter().enumerate() {
            let name = self.term.name().clone();
            let planned = entry.scheduled;
            let is_owed = || !job.owed.within(planned..=planned).is_empty();
            let has_sequel =
                || news[at + 1..].iter().any(|later| (later.scheduled, later.kind) == (planned, entry.kind));

            match entry.outcome {
                RunOutcome::Paused => {
                    self.notice(
                        Some(planned),
                        "skipped by a pause, as are all later runs until the pause ends",
                    );
                    continue;
                }
                // The report of a hung run stands for the times that it has blocked.
                RunOutcome::Missed if entry.until.or(Some(planned)) <= *lock(&self.context.blocked_until) => {
                    continue;
                }
                // The run restarts, or is settled.
                RunOutcome::Interrupted if entry.kind == Kind::Scheduled && (!is_owed() || has_sequel()) => {
                    continue;
                }
                RunOutcome::Interrupted => self.publish(Event::RunCutOff { name, planned }),
                RunOutcome::Abandoned => {
                    let restarts = job.plan.options.max_restarts.unwrap_or_default();
                    self.publish(Event::RunAbandoned { name, planned, restarts });
                }
                _ => entry.report.note.iter().for_each(|note| self.notice(Some(planned), note)),
            }
            self.report(&entry.clone().into());
        }
    }

    /// Waits until an attempt hangs, and reports the scheduled times that it blocks. It may never return to
    /// let the record find them missed.
    pub(super) async fn report_hang(&self, run: &job::Run<When>) -> Result<(), RunnerExit> {
        /// Its drop notes that the report also stands for the times that the run has blocked since.
        struct Hang<'a>(&'a TermRunner<'a>);

        impl Drop for Hang<'_> {
            fn drop(&mut self) {
                *lock(&self.0.context.blocked_until) = Some(self.0.now());
            }
        }

        self.sleep(MIN_HANG).await?;
        let times = loop {
            let Some(job) = self.record.job() else { return Ok(()) };
            let Some(first_blocked) = job.plan.when.next_after(run.started) else { return Ok(()) };
            let report_at = job.hangs_at(run).max(first_blocked);

            if job.is_paused(self.now()) {
                self.sleep(self.shared.timing.lease()).await?;
            } else if self.now() < report_at {
                self.sleep(self.time_until(report_at)).await?;
            } else if let Some(times) = Span::of(&job.plan.when, first_blocked, self.now()) {
                break times;
            } else {
                return Ok(());
            }
        };

        let lasted = Roughly(between(run.started, self.now()));
        let why = format!("blocked by an earlier run that is still in progress after {lasted}");
        self.notice(Some(times.first), &why);

        let mut blocked = self.unrecorded(times.first, RunOutcome::Missed, why);
        blocked.until = Some(times.last).filter(|last| *last > times.first);
        blocked.count = times.count;
        self.report(&blocked.into());

        let _hang = Hang(self);

        // This takes those times from the news, or the next leader would report them again.
        *lock(&self.context.blocked_until) = Some(self.now());
        drop(self.record.send(JobEvent::Lead(self.tenure.describe())).await);
        self.report_news();
        pending().await
    }

    /// An entry that is only reported.
    pub(super) fn unrecorded(&self, time: PlannedInstant, outcome: RunOutcome, error: String) -> Entry {
        let mut entry = Entry::new(time, Kind::Scheduled, outcome, self.term.token());
        entry.node = Some(self.shared.node.clone());
        entry.report.error = Some(error);
        entry
    }

    fn listeners(&self) -> impl Iterator<Item = &OnOutcome> {
        self.plan.extras.on_outcome.iter().chain(self.context.for_alerts.get())
    }

    pub(super) fn has_listener(&self) -> bool {
        self.listeners().next().is_some()
    }

    /// Passes a final outcome to the user's callback, and to the alerts.
    pub(super) fn report(&self, run: &Run) {
        for error in self.listeners().filter_map(|listener| listener.call(run).err()) {
            self.publish(Event::ListenerPanicked {
                name: self.term.name().clone(),
                error: redact(&error).into(),
            });
        }
    }
}
