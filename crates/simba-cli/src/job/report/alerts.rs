//! Delivers the alerts of one job, and mails its output. [`simba::schedule::alerts`] decides which are owed.

use std::time::Duration;

use simba::schedule::{
    Run,
    alerts::{Condition, JobAlert},
};
use tokio::{sync::mpsc, time::sleep};

use super::{
    message::{Alert, output_mail},
    outbox::Report,
    reporter::Reporter,
};
use crate::job::Job;

/// How often a job without alerts looks whether a reload has added them.
const RELOAD_CHECK: Duration = Duration::from_secs(20);

struct Sender<'a> {
    reporter: &'a Reporter,
    /// The output of the runs whose alerts have reached nobody. The store does not have it.
    undelivered: Vec<Report>,
}

/// Runs until the election has stopped, and all reports are handled.
pub(super) async fn serve(reporter: &Reporter, mut reports: mpsc::Receiver<Box<Report>>) {
    let mut sender = Sender { reporter, undelivered: Vec::new() };
    loop {
        let watched = reporter.watched().filter(|_| reporter.job().has_alerts());
        let wait = watched.map_or(RELOAD_CHECK, |job| reporter.outages.alerts.time_until_check(&job));

        // Boxed, so that an idle job takes little memory.
        tokio::select! {
            biased;
            report = reporter.next(&mut reports) => match report {
                Some(report) => Box::pin(sender.on_report(*report)).await,
                None => return,
            },
            () = sleep(wait) => Box::pin(sender.on_timer()).await,
        }
    }
}

impl Sender<'_> {
    async fn on_report(&mut self, report: Report) {
        let reporter = self.reporter;
        let job = report.job.clone();
        let run = report.run.clone();

        // An alert about this run takes its output along.
        let mut unmailed = Some(report);
        if let Some((watched, run)) = reporter.watched().zip(run) {
            let deliver = async |alert: &JobAlert| {
                self.undelivered.extend(unmailed.take_if(|report| is_about(alert, report)));
                self.send(&job, alert).await
            };
            reporter.outages.alerts.on_outcome(&watched, &run, deliver).await;
        }

        let node = reporter.node.client.node();
        if let Some(mail) = unmailed.and_then(|report| output_mail(&job, node, report.mail_body)) {
            reporter.call(&job, &mail).await;
        }
    }

    async fn on_timer(&mut self) {
        let reporter = self.reporter;
        reporter.outbox.mail_interrupted();

        let job = reporter.job();
        if let Some(watched) = reporter.watched().filter(|_| job.has_alerts()) {
            reporter.outages.alerts.check(&watched, async |alert| self.send(&job, alert).await).await;
        }
    }

    /// Returns whether the alert has reached somebody.
    async fn send(&mut self, job: &Job, alert: &JobAlert) -> bool {
        let report = self.undelivered.iter().find(|report| is_about(alert, report));
        let running_tail =
            || self.reporter.outbox.running_tail().filter(|_| alert.change.condition == Condition::Hung);
        let tail = report.map(|report| report.tail.clone()).or_else(running_tail).unwrap_or_default();
        let message = Alert::of_job(job, self.reporter.node.client.node(), alert, &tail);

        let mut is_delivered = false;
        for call in &message.calls(job, report.map_or(&[], |report| &report.mail_body)) {
            is_delivered |= self.reporter.call(job, call).await;
        }

        // Only the last trouble and its recovery are sent again.
        self.undelivered.retain(|report| !is_delivered || !is_about(alert, report));
        self.undelivered.drain(..self.undelivered.len().saturating_sub(2));
        is_delivered
    }
}

fn is_about(alert: &JobAlert, report: &Report) -> bool {
    let key = |run: &Run| (run.token, run.scheduled, run.started);
    alert.change.run.as_ref().map(key) == report.run.as_ref().map(key)
}
