//! The programs that report on a job: its hooks and its mailer. They run as the job's user, under no lease.

use std::{ffi::OsString, fmt, fs, os::unix::fs::PermissionsExt, time::Duration};

use simba::schedule::{Run, RunOutcome};
use tempfile::TempDir;
use tokio::sync::RwLock;

use crate::{
    duration::{millis, show},
    guard::{Children, Launch, Shortage, Stdin},
    job::{
        self, Job,
        mail::{Mail, find_sendmail},
    },
    keeper::{
        Capture, Leftovers, Outcome, Postponement, Program, Streams, Variables, next_turn,
        supervise_without_lease, term_socket,
    },
    output::log,
    process::{clock::boot_nanos, shell},
    settings::Settings,
};

/// The default `hook_timeout`. It allows for a mail delivery, or a few attempts at a webhook.
pub(super) const DEFAULT_TIMEOUT: Duration = Duration::from_secs(60);

/// Held for reading while a call has left processes running.
static LEFTOVERS: RwLock<()> = RwLock::const_new(());

/// Waits for the processes that alerts and mails have left running. An exit would kill them, and one may
/// still be delivering its message.
pub(super) async fn wait_for_leftovers() {
    drop(LEFTOVERS.write().await);
}

/// Shell builtins that have no effect on where later programs are found.
const PLAIN_BUILTINS: [&str; 6] = ["echo", "printf", "true", "false", "set", "read"];

/// The other builtins with which a hook may begin.
const OTHER_BUILTINS: &str = ". alias builtin cd command declare eval exec exit export hash kill let local mapfile \
                              pushd pwd readonly shopt source test time trap type typeset ulimit umask unset wait";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Hook {
    OnFailure,
    OnSuccess,
    OnAlert,
    Mailer,
}

impl Hook {
    pub(super) const ALL: [Self; 4] = [Self::OnFailure, Self::OnSuccess, Self::OnAlert, Self::Mailer];

    pub(super) const fn key(self) -> &'static str {
        match self {
            Self::OnFailure => "on_failure",
            Self::OnSuccess => "on_success",
            Self::OnAlert => "on_alert",
            Self::Mailer => "mail_to",
        }
    }

    /// The command that the user has set.
    pub(super) fn command(self, job: &Job) -> Option<&[OsString]> {
        match self {
            Self::OnFailure => job.on_failure.as_deref(),
            Self::OnSuccess => job.on_success.as_deref(),
            Self::OnAlert => job.on_alert.as_deref(),
            Self::Mailer => None,
        }
    }

    /// Checks that its programs exist on this host.
    pub(super) fn check(self, job: &Job) -> Result<(), String> {
        if self == Self::Mailer && !job.mail_to.is_empty() {
            find_sendmail(job.launch()).map_err(cannot_run)?;
        }

        // It also runs without the job's user or directory, in a place that exists only then.
        if job.launch().is_some_and(lacks_user_or_directory) {
            return Ok(());
        }
        for name in programs(self.command(job).unwrap_or_default()) {
            // The URL of a webhook is a secret, and the views show this text.
            if is_url(&name.to_string_lossy()) {
                return Err(
                    "is a URL, not a command; to post to it, write: curl -fsS --data-binary @- 'URL'"
                        .to_owned(),
                );
            }
            Program::new(name, job.launch().cloned()).check().map_err(|exit| cannot_run(exit.message))?;
        }
        Ok(())
    }
}

impl fmt::Display for Hook {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Mailer => f.write_str("the mailer"),
            hook => write!(f, "the {} hook", hook.key()),
        }
    }
}

fn cannot_run(why: String) -> String {
    format!("cannot run: {why}")
}

fn is_url(text: &str) -> bool {
    ["http://", "https://"].iter().any(|scheme| text.trim_start().starts_with(scheme))
}

/// The programs that a command certainly needs. In a shell string, the search stops at the first command that
/// is not a plain call.
pub(super) fn programs(command: &[OsString]) -> Vec<OsString> {
    let mut programs = Vec::from_iter(command.first().cloned());
    let line = match command {
        [shell, option, line] if option == "-c" && shell.to_string_lossy().ends_with("sh") => {
            line.to_string_lossy()
        }
        _ => return programs,
    };
    if is_url(&line) {
        return vec![line.into_owned().into()];
    }
    if line.contains("||") || line.contains("PATH") || line.contains("()") {
        return programs;
    }

    for part in shell::split(&line).unwrap_or_default() {
        let name = part.program();
        let is_literal = name.chars().all(|c| c.is_alphanumeric() || "/._-".contains(c));
        let is_first_word = !name.is_empty() && part.text.starts_with(name);
        if !is_literal || !is_first_word || OTHER_BUILTINS.split(' ').any(|builtin| builtin == name) {
            break;
        }

        if !PLAIN_BUILTINS.contains(&name) {
            programs.push(name.into());
        }
    }
    programs
}

/// One call of a hook or of the mailer.
pub(super) struct Call {
    pub(super) hook: Hook,
    command: Result<Vec<OsString>, String>,
    variables: Variables,
    input: Vec<u8>,
}

impl Call {
    /// Returns `None` if the job does not have this hook.
    pub(super) fn hook(job: &Job, hook: Hook, variables: Variables, input: &str) -> Option<Self> {
        let command = hook.command(job)?.to_vec();
        Some(Self { hook, command: Ok(command), variables, input: input.into() })
    }

    /// Returns `None` if the mail has no recipient.
    pub(super) fn mail(job: &Job, mail: &Mail<'_>) -> Option<Self> {
        (!mail.to.is_empty()).then(|| Self {
            hook: Hook::Mailer,
            command: find_sendmail(job.launch()).map(|sendmail| mail.command(sendmail)),
            variables: Variables::new(),
            input: mail.message(),
        })
    }

    /// Runs the program, and logs a failure.
    pub(super) async fn run(&self, job: &Job, settings: &Settings) -> Result<(), String> {
        // Boxed, so that an idle job takes little memory.
        let result = Box::pin(self.supervise(job, settings)).await;
        result.inspect_err(|why| log::warn(format!("{} of \"{}\" {why}", self.hook, job.name)))
    }

    async fn supervise(&self, job: &Job, settings: &Settings) -> Result<(), String> {
        let mut variables = self.variables.clone();
        // The guard names it in its messages.
        variables.push(("SIMBA_LEASE", Some(job.name.to_string())));
        // The guard would remove the socket of an outer `simba`.
        variables.push((term_socket::VARIABLE, None));

        let timeout = job.hook_timeout.unwrap_or(DEFAULT_TIMEOUT);
        let mut spec = job.plan.spec_without_lease(settings, variables);
        spec.command = self.command.clone().map_err(cannot_run)?;
        spec.stdin = Stdin::Bytes(self.input.as_slice().into());
        spec.max_run = Some(timeout);
        spec.foreground = false;
        // `mail` exits while its child still delivers the message.
        spec.children = Children::Wait;
        let directory = spec.launch.as_mut().and_then(replace_missing);

        let mut capture = Capture::new(match spec.launch {
            Some(_) => Streams::Labelled { job: job.name.to_string(), hook: Some(self.hook.key()) },
            None => Streams::None,
        });

        let subject = format!("{} of \"{}\"", self.hook, job.name);
        let mut postponement = Postponement::default();
        let (outcome, leftovers) = loop {
            let refused = match supervise_without_lease(&spec, || capture.open()).await {
                Ok(exited) => break exited,
                Err(refused) => refused,
            };

            if !postponement.continues(&subject, refused.shortage, boot_nanos()) {
                break (refused.give_up(), Leftovers::default());
            }
            next_turn().await;
        };

        // Another node would repeat an alert whose delivery is not recorded soon. The other hooks keep their
        // order.
        let outlasts_call = !leftovers.is_empty() && matches!(self.hook, Hook::OnAlert | Hook::Mailer);
        let finish = async move {
            leftovers.finish().await;
            capture.finish().await;
            drop(directory);
        };
        if outlasts_call && let Ok(running) = LEFTOVERS.try_read() {
            tokio::spawn(async move {
                finish.await;
                drop(running);
            });
        } else {
            finish.await;
        }

        match outcome {
            Outcome::TooLong => {
                Err(format!("ran longer than the hook timeout of {}, and simba terminated it", show(timeout)))
            }
            outcome => outcome.result(),
        }
    }
}

/// A lookup that fails for a shortage does not show that the user is missing.
fn lacks_user(launch: &Launch) -> bool {
    launch.account().is_err_and(|error| Shortage::of(&error).is_none())
}

fn lacks_user_or_directory(launch: &Launch) -> bool {
    lacks_user(launch) || launch.directory.as_ref().is_some_and(|path| !path.is_dir())
}

/// A missing user or directory may be the failure to report. The hook then runs in an empty directory, where
/// a relative path can harm nothing, and never as root in place of that user.
fn replace_missing(launch: &mut Launch) -> Option<TempDir> {
    if !lacks_user_or_directory(launch) {
        return None;
    }
    if lacks_user(launch) {
        launch.user = rustix::process::geteuid().is_root().then(|| "nobody".to_owned());
    }

    let empty = tempfile::tempdir().ok()?;
    fs::set_permissions(&empty, fs::Permissions::from_mode(0o755)).ok()?;
    launch.directory = Some(empty.path().to_owned());
    Some(empty)
}

/// An unknown value is empty, not unset, so that a hook with `set -u` works for every outcome.
pub(super) fn run_variables(name: &str, run: &Run) -> Variables {
    fn or_empty(value: Option<impl ToString>) -> Option<String> {
        Some(value.map_or_default(|value| value.to_string().replace('\0', "")))
    }

    let exit_code = run.exit_code.or((run.outcome == RunOutcome::Succeeded).then_some(0));
    let mut variables = job::variables(name, run.scheduled, run.missed, run.manual);
    variables.extend([
        ("SIMBA_OUTCOME", Some(run.outcome.as_str().to_owned())),
        ("SIMBA_ATTEMPT", Some(run.attempt.to_string())),
        ("SIMBA_EXIT_CODE", or_empty(exit_code)),
        ("SIMBA_ERROR", or_empty(run.error.as_ref())),
        ("SIMBA_DURATION_MS", or_empty(run.duration.map(millis))),
        ("SIMBA_RUN_NODE", or_empty(run.node.as_ref())),
    ]);
    variables
}
