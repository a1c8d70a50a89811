//! Carries the outcomes and the output of a job's runs from its schedule to its reporter, without ever
//! waiting.

use std::{mem::take, sync::Arc};

use futures_channel::mpsc;
use parking_lot::Mutex;
use simba::{
    Term,
    schedule::{Run, RunOutcome, Tick},
};

use super::hook::{Call, Hook, run_variables};
use crate::{job::Job, keeper::Output, output::log};

/// How many calls may wait behind a slow hook.
const BACKLOG: usize = 100;

/// The attempts of a run share a mail while their output is below this size.
const SHARED_MAIL_BYTES: usize = 1_024 * 1_024;

/// What may need an alert or a mail.
pub(super) struct Report {
    pub(super) job: Arc<Job>,
    /// `None` for output whose run has no outcome on this node.
    pub(super) run: Option<Run>,
    pub(super) tail: String,
    pub(super) mail_body: Vec<u8>,
}

/// The output of the run whose outcome has not been reported yet.
struct Unreported {
    job: Arc<Job>,
    term: Term,
    /// Of the last attempt.
    tail: String,
    /// Of all attempts.
    mail_body: Vec<u8>,
}

pub(crate) struct Outbox {
    hooks: mpsc::UnboundedSender<(Arc<Job>, Box<Call>)>,
    reports: mpsc::UnboundedSender<Box<Report>>,
    running: Mutex<Option<Arc<Mutex<Output>>>>,
    unreported: Mutex<Option<Unreported>>,
}

/// There are two queues, so that a slow `on_success` delays no alert, and a slow store no hook. Their
/// items are boxed, so that the task of an idle job stays small.
pub(crate) struct Queues {
    pub(super) hooks: mpsc::UnboundedReceiver<(Arc<Job>, Box<Call>)>,
    pub(super) reports: mpsc::UnboundedReceiver<Box<Report>>,
}

impl Outbox {
    pub(crate) fn new() -> (Arc<Self>, Queues) {
        let (hooks, waiting_hooks) = mpsc::unbounded();
        let (reports, waiting_reports) = mpsc::unbounded();

        let outbox = Self { hooks, reports, running: Mutex::default(), unreported: Mutex::default() };
        (Arc::new(outbox), Queues { hooks: waiting_hooks, reports: waiting_reports })
    }

    pub(crate) fn attempt_started(&self, output: &Arc<Mutex<Output>>) {
        *self.running.lock() = Some(Arc::clone(output));
    }

    pub(crate) fn attempt_finished(&self, job: &Arc<Job>, tick: &Tick) {
        let Some(output) = self.running.lock().take() else { return };
        let output = output.lock();
        let body = output.mail_body();

        self.mail_unreported_if(|earlier| {
            tick.retry() == 0 || earlier.mail_body.len() + body.len() > SHARED_MAIL_BYTES
        });

        let mut unreported = self.unreported.lock();
        let mut mail_body = unreported.take().map_or_default(|earlier| earlier.mail_body);
        mail_body.extend(body);
        *unreported = Some(Unreported {
            job: Arc::clone(job),
            term: tick.term().clone(),
            tail: output.both.text(),
            mail_body,
        });
    }

    /// The end of the output of the attempt in progress.
    pub(super) fn running_tail(&self) -> Option<String> {
        self.running.lock().as_ref().map(|output| output.lock().both.text())
    }

    /// Mails the output of an interrupted run. The next leader reports its outcome, but does not have the
    /// output.
    pub(crate) fn mail_interrupted(&self) {
        self.mail_unreported_if(|run| !run.term.is_valid());
    }

    fn mail_unreported_if(&self, is_due: impl FnOnce(&Unreported) -> bool) {
        let mut unreported = self.unreported.lock();
        let Some(run) = unreported.as_mut().filter(|run| !run.mail_body.is_empty() && is_due(run)) else {
            return;
        };

        let mail_body = take(&mut run.mail_body);
        self.queue(Report { job: Arc::clone(&run.job), run: None, tail: String::new(), mail_body });
    }

    /// Takes the final outcome of a run.
    pub(crate) fn report(&self, job: &Arc<Job>, run: &Run) {
        // Any other outcome is about an earlier term, or about a run that did not start.
        let ran_here = run.started.is_some() && run.outcome != RunOutcome::Interrupted;
        let output = self.unreported.lock().take_if(|_| ran_here);
        let (tail, mail_body) = output.map_or_default(|output| (output.tail, output.mail_body));

        match run.outcome {
            RunOutcome::Cancelled => {}
            RunOutcome::Succeeded => self.queue_hook(job, Hook::OnSuccess, run, &tail),
            _ => self.queue_hook(job, Hook::OnFailure, run, &tail),
        }

        if job.has_alerts() {
            self.queue(Report { job: Arc::clone(job), run: Some(run.clone()), tail, mail_body });
        }
    }

    fn queue_hook(&self, job: &Arc<Job>, hook: Hook, run: &Run, tail: &str) {
        let Some(call) = Call::hook(job, hook, run_variables(job.name.as_str(), run), tail) else { return };
        enqueue(&self.hooks, (Arc::clone(job), Box::new(call)), &hook.to_string(), job);
    }

    fn queue(&self, report: Report) {
        let job = Arc::clone(&report.job);
        enqueue(&self.reports, Box::new(report), "a mail or alert", &job);
    }
}

fn enqueue<T>(queue: &mpsc::UnboundedSender<T>, item: T, what: &str, job: &Job) {
    if queue.len() < BACKLOG && queue.unbounded_send(item).is_ok() {
        return;
    }

    log::warn(format!(
        "skipped {what} of \"{}\": {BACKLOG} earlier calls are still waiting; use a shorter hook timeout",
        job.name
    ));
}
