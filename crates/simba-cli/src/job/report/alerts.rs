//! Decides when a job needs an alert, and mails its output.
//!
//! A failure and a recovery follow from the outcome of a run. An overdue or hung job has no outcome, so the
//! status that the views show is read when an outcome is late.

use std::time::Duration;

use simba::{
    PlannedInstant,
    schedule::{Run, RunOutcome, ScheduleRecord},
};
use tokio::{sync::mpsc, time::sleep};

use super::{
    OVERDUE_AFTER,
    message::{Alert, output_mail},
    outbox::Report,
    reporter::{Reporter, STORE_CALLS},
    state::{AlertState, Condition, Observation},
};
use crate::job::{Job, between, now};

/// How often a leader reads the status while a run is owed. It adds at most this to the time until an alert.
const CHECK_INTERVAL: Duration = Duration::from_secs(20);

/// The longest time between two checks, which is also that of a standby. They find a job without a leader and
/// a manual run that hangs, and cost six calls for each job.
const IDLE_CHECK_INTERVAL: Duration = Duration::from_secs(300);

/// The delays before an alert is sent again if it has reached nobody. No later failure would replace it. They
/// are few, because a hook may deliver and still exit with an error.
const RESEND_DELAYS: [Duration; 3] =
    [Duration::from_secs(60), Duration::from_secs(600), Duration::from_secs(3_600)];

struct Undelivered {
    alert: Alert,
    whole_output: Vec<u8>,
    resent: usize,
    failed_at: PlannedInstant,
}

struct Alerts<'a> {
    reporter: &'a Reporter,
    state: AlertState,
    undelivered: Option<Undelivered>,
    /// When the job was last known to need no alert, by an outcome or a check.
    checked_at: PlannedInstant,
    /// How long after that the leader checks again.
    leader_delay: Duration,
}

/// Runs until the election has stopped, and all reports are handled.
pub(super) async fn serve(reporter: &Reporter, mut reports: mpsc::Receiver<Report>) {
    let mut alerts = Alerts {
        reporter,
        state: AlertState::default(),
        undelivered: None,
        checked_at: now(),
        leader_delay: Duration::ZERO,
    };

    loop {
        // Boxed, so that an idle job takes little memory.
        tokio::select! {
            biased;
            report = reporter.next(&mut reports) => match report {
                Some(report) => Box::pin(alerts.on_report(report)).await,
                None => return,
            },
            () = sleep(CHECK_INTERVAL) => Box::pin(alerts.on_idle()).await,
        }
        Box::pin(alerts.resend()).await;
    }
}

impl Alerts<'_> {
    async fn on_report(&mut self, report: Report) {
        let alert = match &report.run {
            Some(run) => self.alert_for(run, &report).await,
            None => None,
        };

        let Report { job, mail_body, .. } = report;
        if let Some(alert) = alert {
            self.send(&job, alert, mail_body, 0).await;
        } else if let Some(mail) = output_mail(&job, self.reporter.node.client.node(), mail_body) {
            self.reporter.call(&job, &mail).await;
        }
    }

    async fn alert_for(&mut self, run: &Run, Report { job, at, tail, .. }: &Report) -> Option<Alert> {
        match run.outcome {
            RunOutcome::Succeeded => {
                self.check_after(job.next_run());
                let previous = self.observe(Condition::Healthy, *at).await?;
                Some(Alert::recovered(job, run, previous.at, tail))
            }
            RunOutcome::Failed | RunOutcome::TimedOut | RunOutcome::Interrupted | RunOutcome::Abandoned => {
                if run.outcome == RunOutcome::Interrupted {
                    let is_absorbed = self.reporter.outages.absorb_interruption(run);
                    if is_absorbed {
                        return None;
                    }
                }

                self.observe(Condition::Failing, *at).await?;
                Some(Alert::failing(job, run, tail))
            }
            // A hung run blocks these times. After other missed times, the job may be about to catch up.
            RunOutcome::Missed if run.error.is_some() => self.check(job).await,
            _ => None,
        }
    }

    async fn on_idle(&mut self) {
        self.reporter.outbox.mail_interrupted();

        let job = self.reporter.job();
        if !job.has_alerts() || !self.is_check_due() {
            return;
        }

        if self.state.is_unsaved {
            self.update_state(None).await;
        }
        if let Some(alert) = self.check(&job).await {
            self.send(&job, alert, Vec::new(), 0).await;
        }
    }

    fn is_check_due(&self) -> bool {
        let leads = self.reporter.election.leadership().is_leader();
        let delay = if leads { self.leader_delay } else { IDLE_CHECK_INTERVAL };

        // The clock may have been set back.
        between(self.checked_at, now()) >= delay || now() < self.checked_at
    }

    /// Plans the next check for the time at which this run would be overdue.
    fn check_after(&mut self, next_run: Option<PlannedInstant>) {
        let until_run = next_run.map_or(Duration::ZERO, |next| between(now(), next));
        self.checked_at = now();
        self.leader_delay = (until_run + OVERDUE_AFTER).min(IDLE_CHECK_INTERVAL);
    }

    /// Returns an alert if the job has begun to hang or to be overdue.
    async fn check(&mut self, job: &Job) -> Option<Alert> {
        // Before the read, so that an outcome during it counts as newer.
        let at = now();
        self.checked_at = at;
        self.leader_delay = CHECK_INTERVAL;

        let record = self.read_record().await?;
        let status = record.status(at);
        let running_here = self.reporter.outbox.running_tail();
        if status.overdue.is_zero() || status.overdue > IDLE_CHECK_INTERVAL {
            self.check_after(status.next);
        }

        if status.is_hung {
            let tail = running_here?;
            let run = record.history.runs.iter().find(|run| run.outcome == RunOutcome::Running)?;
            self.observe(Condition::Hung, at).await?;
            return Some(Alert::hung(job, run, &tail));
        }

        // The history may not show yet that a late run has started.
        let is_running = status.is_running || running_here.is_some();
        let is_responsible = record.leader.is_none() || self.reporter.election.leadership().is_leader();
        if status.overdue <= OVERDUE_AFTER
            || is_running
            || !is_responsible
            || self.reporter.outages.explains_overdue(job)
        {
            return None;
        }

        self.observe(Condition::Overdue, at).await?;
        Some(Alert::overdue(job, self.reporter.node.client.node(), status.overdue, &why_overdue(&record)))
    }

    async fn read_record(&self) -> Option<ScheduleRecord> {
        let _turn = STORE_CALLS.acquire().await;
        self.reporter.outages.store()?.schedule(self.reporter.election.name().as_str()).await.ok()?
    }

    /// Returns the previous state if this condition needs an alert.
    async fn observe(&mut self, condition: Condition, at: PlannedInstant) -> Option<Observation> {
        self.update_state(Some(Observation { condition, at })).await
    }

    async fn update_state(&mut self, seen: Option<Observation>) -> Option<Observation> {
        let _turn = STORE_CALLS.acquire().await;
        self.state.update(self.reporter.outages.store(), self.reporter.election.name(), seen).await
    }

    async fn send(&mut self, job: &Job, alert: Alert, whole_output: Vec<u8>, resent: usize) {
        let mut is_delivered = false;
        for call in &alert.calls(job, &whole_output) {
            is_delivered |= self.reporter.call(job, call).await;
        }

        let may_resend = !is_delivered && resent < RESEND_DELAYS.len();
        self.undelivered = may_resend.then(|| Undelivered { alert, whole_output, resent, failed_at: now() });
    }

    async fn resend(&mut self) {
        let due =
            self.undelivered.take_if(|alert| between(alert.failed_at, now()) >= RESEND_DELAYS[alert.resent]);
        let Some(Undelivered { alert, whole_output, resent, .. }) = due else { return };

        // Another leader may have reported the recovery since.
        let reported = self.state.last;
        self.update_state(None).await;
        if self.state.last == reported {
            self.send(&self.reporter.job(), alert, whole_output, resent + 1).await;
        }
    }
}

fn why_overdue(record: &ScheduleRecord) -> String {
    if record.leader.is_none() {
        return "no node leads the job".to_owned();
    }
    if let Some(waiting) = record.history.waiting() {
        return format!("it is {waiting}");
    }

    match record.history.runs.first() {
        Some(run) if run.outcome == RunOutcome::Missed => "its time was missed, and is not caught up",
        Some(run) if run.has_failed() => "its last run failed or was interrupted",
        _ => "its leader has not started it; see that node's log",
    }
    .to_owned()
}
