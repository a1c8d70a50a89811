//! Delivers the alerts of one job, and mails its output. [`simba::schedule::alerts`] decides which are due.

use std::{
    cell::{Cell, RefCell},
    time::Duration,
};

use futures_channel::mpsc;
use simba::schedule::{
    Run,
    alerts::{Condition, JobAlert, Route},
};
use tokio::time::sleep;

use super::{
    hook::Hook,
    message::{Message, output_mail},
    outbox::Report,
    reporter::Reporter,
    routes,
};
use crate::job::Job;

/// How often a job without alerts looks whether a reload has added them.
const RELOAD_CHECK: Duration = Duration::from_secs(20);

struct Sender<'a> {
    reporter: &'a Reporter,
    /// The output of the runs whose alerts a route may still lack. The store does not have it.
    outputs: RefCell<Vec<Report>>,
}

/// Runs until the election has stopped, and all reports are handled.
pub(super) async fn serve(reporter: &Reporter, mut reports: mpsc::UnboundedReceiver<Box<Report>>) {
    let sender = Sender { reporter, outputs: RefCell::default() };
    loop {
        let watched = reporter.outages.watched(reporter.election.name());
        let wait =
            watched.map_or(RELOAD_CHECK, |watched| reporter.outages.alerts.time_until_check(&watched.state));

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
    async fn on_report(&self, report: Report) {
        let reporter = self.reporter;
        let job = report.job.clone();
        let run = report.run.clone();
        let body = report.mail_body.clone();

        // An alert about this run takes its output along.
        let unused = Cell::new(Some(report));
        let is_mailed = Cell::new(false);
        if let Some((watched, run)) = reporter.watched().zip(run) {
            let deliver = async |route, alert: JobAlert| {
                if is_about(&alert, Some(&run)) {
                    self.outputs.borrow_mut().extend(unused.take());
                    is_mailed.set(is_mailed.get() || routes::hook(route) == Hook::Mailer);
                }
                self.send(&watched.job, route, &alert).await
            };
            reporter.outages.alerts.on_outcome(&watched.state, &run, deliver).await;
        }

        // A job keeps at most four alerts.
        let excess = self.outputs.borrow().len().saturating_sub(4);
        self.outputs.borrow_mut().drain(..excess);
        self.forget_delivered();

        let node = reporter.node.client.node();
        if !is_mailed.get()
            && let Some(mail) = output_mail(&job, node, body)
        {
            reporter.call(&job, &mail).await;
        }
    }

    async fn on_timer(&self) {
        let reporter = self.reporter;
        reporter.outbox.mail_interrupted();

        if let Some(watched) = reporter.outages.watched(reporter.election.name()) {
            let deliver = async |route, alert: JobAlert| self.send(&watched.job, route, &alert).await;
            let check = reporter.outages.alerts.check(&watched.state, deliver);
            watched.check_until(reporter.election.ended(), check).await;
        }
        self.forget_delivered();
    }

    fn forget_delivered(&self) {
        if !self.outputs.borrow().is_empty()
            && self.reporter.watched().is_none_or(|watched| !watched.state.has_undelivered_alerts())
        {
            self.outputs.take();
        }
    }

    /// Returns whether the route has delivered the alert.
    async fn send(&self, job: &Job, route: Route, alert: &JobAlert) -> bool {
        let call = {
            let outputs = self.outputs.borrow();
            let report = outputs.iter().find(|report| is_about(alert, report.run.as_ref()));
            let running_tail =
                || self.reporter.outbox.running_tail().filter(|_| alert.change.condition == Condition::Hung);
            let tail = report.map(|report| report.tail.clone()).or_else(running_tail).unwrap_or_default();

            let message = Message::of_job(job, self.reporter.node.client.node(), alert, &tail);
            message.call(route, job, report.map_or(&[], |report| &report.mail_body))
        };

        let Some(call) = call else { return false };
        self.reporter.call(job, &call).await
    }
}

fn is_about(alert: &JobAlert, run: Option<&Run>) -> bool {
    let key = |run: &Run| (run.token, run.scheduled, run.started);
    alert.change.run.as_ref().map(key) == run.map(key)
}
