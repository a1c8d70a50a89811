//! `on_failure` and `on_success`: commands that report the outcome of a run.
//!
//! A hook runs beside the schedule and under no lease, so it delays no run and no handover. The hooks of one
//! job run in order: a monitor must not hear of a failure after the success that followed it.

use std::{ffi::OsString, fs, os::unix::fs::PermissionsExt, rc::Rc, sync::Arc, time::Duration};

use parking_lot::Mutex;
use simba::{
    Election,
    schedule::{Run, RunOutcome},
};
use tempfile::TempDir;
use tokio::sync::mpsc;

use super::Job;
use crate::{
    duration::{millis, show},
    guard::{Launch, Stdin},
    keeper::{Capture, Keeper, Outcome, Streams, Variables, supervise_without_lease},
    log, term_socket,
};

const TIMEOUT: Duration = Duration::from_secs(60);

/// How many calls may wait behind a slow hook.
const BACKLOG: usize = 100;

/// The end of the output of a job's latest attempt.
pub(super) type LastOutput = Arc<Mutex<String>>;

/// One call of a hook.
struct Call {
    hook: &'static str,
    command: Vec<OsString>,
    variables: Variables,
    output: String,
}

/// The calls that wait for their turn.
pub(crate) struct Hooks {
    job: Arc<Job>,
    calls: mpsc::Receiver<Call>,
}

impl Hooks {
    /// Also returns the callback for the schedule's outcomes.
    pub(super) fn new(job: Arc<Job>, last: LastOutput) -> (Self, impl Fn(&Run) + Send + Sync) {
        let (queue, calls) = mpsc::channel(BACKLOG);
        let hooks = Self { job: Arc::clone(&job), calls };
        (hooks, move |run: &Run| {
            let output = std::mem::take(&mut *last.lock());
            let (hook, command) = match run.outcome {
                RunOutcome::Succeeded => ("on_success", &job.on_success),
                _ => ("on_failure", &job.on_failure),
            };
            let Some(command) = command.clone() else { return };
            // Any other outcome is about an earlier term, or about a run that did not start.
            let ran_here = run.started.is_some() && run.outcome != RunOutcome::Interrupted;
            let (name, output) = (job.name.as_str(), if ran_here { output } else { String::new() });
            if queue.try_send(Call { hook, command, variables: variables(name, run), output }).is_err() {
                log::warn(format!(
                    "skipped the {hook} hook of {name:?}: {BACKLOG} earlier calls are still waiting; use a shorter hook timeout"
                ));
            }
        })
    }

    /// Runs the hooks until the election has stopped. The calls that are left by then share one more timeout.
    pub(crate) async fn serve(mut self, keeper: Rc<Keeper>, election: Election) {
        let timeout = self.job.hook_timeout.unwrap_or(TIMEOUT);
        let all = async {
            loop {
                tokio::select! {
                    biased;
                    Some(call) = self.calls.recv() => Box::pin(call.run(&keeper, &self.job, timeout)).await,
                    () = election.ended() => self.calls.close(),
                }
                if self.calls.is_closed() && self.calls.is_empty() {
                    return;
                }
            }
        };
        let overdue = async {
            election.ended().await;
            tokio::time::sleep(timeout).await;
        };
        tokio::select! {
            biased;
            () = all => {}
            () = overdue => log::warn(format!("cancelled the remaining hooks of \"{}\", {} after the job stopped", self.job.name, show(timeout))),
        }
    }
}

impl Call {
    async fn run(self, keeper: &Keeper, job: &Job, timeout: Duration) {
        let Self { hook, command, variables, output } = self;
        let mut spec = keeper.spec_without_lease(variables);
        (spec.command, spec.stdin, spec.max_run) = (command, Stdin::Text(output), Some(timeout));
        // `mail` exits while its child still delivers the message.
        (spec.linger, spec.foreground) = (true, false);
        let mut capture = Capture::default();
        let _directory = spec.launch.as_mut().and_then(replace_missing);
        if spec.launch.is_some() {
            capture = Capture::new(Streams::Labelled { job: job.name.to_string(), hook: Some(hook) });
        }
        let result = match supervise_without_lease(&spec, || capture.open()).await {
            Outcome::TooLong => {
                Err(format!("ran longer than the hook timeout of {}, and simba terminated it", show(timeout)))
            }
            outcome => outcome.result(),
        };
        capture.finish().await;
        if let Err(why) = result {
            log::warn(format!("the {hook} hook of \"{}\" {why}", job.name));
        }
    }
}

/// A missing user or directory may be the failure to report. The hook then runs in an empty directory, where
/// a relative path can harm nothing, and never as root in place of that user.
fn replace_missing(launch: &mut Launch) -> Option<TempDir> {
    if launch.account().is_err() {
        launch.user = rustix::process::geteuid().is_root().then(|| "nobody".to_owned());
    } else if launch.directory.as_ref().is_none_or(|path| path.is_dir()) {
        return None;
    }
    let empty = tempfile::tempdir().ok()?;
    fs::set_permissions(&empty, fs::Permissions::from_mode(0o755)).ok()?;
    launch.directory = Some(empty.path().to_owned());
    Some(empty)
}

/// An unknown value is empty, not unset, so that a hook with `set -u` works for every outcome.
fn variables(name: &str, run: &Run) -> Variables {
    fn or_empty(value: Option<impl ToString>) -> Option<String> {
        Some(value.map_or_else(String::new, |value| value.to_string().replace('\0', "")))
    }
    let exit_code = run.exit_code.or((run.outcome == RunOutcome::Succeeded).then_some(0));
    let mut variables = super::variables(name, run.scheduled, run.missed, run.manual);
    variables.extend([
        ("SIMBA_OUTCOME", Some(run.outcome.as_str().to_owned())),
        ("SIMBA_ATTEMPT", Some(run.attempt.to_string())),
        ("SIMBA_EXIT_CODE", or_empty(exit_code)),
        ("SIMBA_ERROR", or_empty(run.error.as_ref())),
        ("SIMBA_DURATION_MS", or_empty(run.duration.map(millis))),
        ("SIMBA_RUN_NODE", or_empty(run.node.as_ref())),
        // The guard names it in its messages.
        ("SIMBA_LEASE", Some(name.to_owned())),
        // The guard would remove the socket of an outer `simba`.
        (term_socket::VARIABLE, None),
    ]);
    variables
}
