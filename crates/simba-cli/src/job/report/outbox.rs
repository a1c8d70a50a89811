//! Carries the outcomes and the output of a job's runs from its schedule to its reporter, without ever
//! waiting.

use std::{mem::take, sync::Arc};

use parking_lot::Mutex;
use simba::{
    Term,
    schedule::{Run, RunOutcome, Tick},
};
use tokio::sync::mpsc;

use super::hook::{Call, Hook, run_variables};
use crate::{job::Job, keeper::Output, log};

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
    hooks: mpsc::Sender<(Arc<Job>, Box<Call>)>,
    reports: mpsc::Sender<Box<Report>>,
    running: Mutex<Option<Arc<Mutex<Output>>>>,
    unreported: Mutex<Option<Unreported>>,
}

/// There are two queues, so that a slow `on_success` delays no alert, and a slow store no hook. Their
/// items are boxed, because an empty queue has room for 32.
pub(crate) struct Queues {
    pub(super) hooks: mpsc::Receiver<(Arc<Job>, Box<Call>)>,
    pub(super) reports: mpsc::Receiver<Box<Report>>,
}

impl Outbox {
    pub(crate) fn new() -> (Arc<Self>, Queues) {
        let (hooks, waiting_hooks) = mpsc::channel(BACKLOG);
        let (reports, waiting_reports) = mpsc::channel(BACKLOG);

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
        let mut mail_body = unreported.take().map(|earlier| earlier.mail_body).unwrap_or_default();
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
        let (tail, mail_body) = output.map(|output| (output.tail, output.mail_body)).unwrap_or_default();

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
        self.hooks
            .try_send((Arc::clone(job), Box::new(call)))
            .unwrap_or_else(|_| warn_of_backlog(&hook.to_string(), job));
    }

    fn queue(&self, report: Report) {
        self.reports
            .try_send(Box::new(report))
            .unwrap_or_else(|full| warn_of_backlog("a mail or alert", &full.into_inner().job));
    }
}

fn warn_of_backlog(what: &str, job: &Job) {
    log::warn(format!(
        "skipped {what} of \"{}\": {BACKLOG} earlier calls are still waiting; use a shorter hook timeout",
        job.name
    ));
}
