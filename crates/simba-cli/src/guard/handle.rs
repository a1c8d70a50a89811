//! The keeper's side of a guard.

use std::{
    collections::BTreeSet,
    ffi::OsString,
    io,
    os::{
        fd::{AsFd, OwnedFd},
        unix::{net::UnixStream, process::CommandExt},
    },
    process::{Child, Stdio},
    sync::{Arc, OnceLock},
    thread,
    time::Duration,
};

use clap::ValueEnum;
use parking_lot::Mutex;
use rustix::{
    net::{SendFlags, send},
    process::{Pid, Signal, kill_process},
};
use tokio::{
    signal::unix::{SignalKind, signal},
    sync::mpsc,
};

use super::{
    Children, Launch, own_program,
    stdin::{Stdin, send_descriptor, send_stdin},
    wire::{self, Order, Report},
};
use crate::{
    duration::millis,
    output::log,
    platform::{SHARES_JOB, adopt_orphans, kill_abandoned, needs_waking, take_statuses},
};

/// A command, and how to run and end it.
#[derive(Debug)]
pub(crate) struct CommandSpec {
    pub(crate) command: Vec<OsString>,
    /// Variables to set, or to remove.
    pub(crate) env: Vec<(&'static str, Option<String>)>,
    /// The current deadline, in nanoseconds of the boot-time clock.
    pub(crate) deadline: u64,
    pub(crate) timing: KillTiming,
    pub(crate) max_run: Option<Duration>,
    pub(crate) stop_signal: String,
    /// Report a loss to the command by a signal instead of ending it.
    pub(crate) notify: bool,
    /// Keep the command in this process's group, as a shell's job.
    pub(crate) foreground: bool,
    /// Keep this process's terminal from the command.
    pub(crate) hides_terminal: bool,
    pub(crate) stdin: Stdin,
    pub(crate) launch: Option<Launch>,
    pub(crate) children: Children,
    /// Under `--once`: how long daemons may take to exit after the processes of the command's session.
    pub(crate) daemon_wait: Duration,
    pub(crate) success_codes: Vec<u8>,
    pub(crate) is_once: bool,
}

/// Where a command writes. Without a pipe, it inherits the stream of this process.
#[derive(Debug, Default)]
pub(crate) struct Pipes {
    pub(crate) stdout: Option<io::PipeWriter>,
    pub(crate) stderr: Option<io::PipeWriter>,
}

/// How long before the deadline a command is ended if nobody renews the lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct KillTiming {
    /// From the stop signal to the deadline.
    pub(crate) kill_after: Duration,
    /// From the stop signal to the kill, while the lease is renewed.
    pub(crate) grace: Duration,
    /// From the kill to the deadline.
    pub(crate) lead: Duration,
}

/// The guards of this process. A group member has one for each partition.
static GUARDS: Mutex<BTreeSet<u32>> = Mutex::new(BTreeSet::new());

/// Whether this process runs a command.
pub(crate) fn has_guards() -> bool {
    !GUARDS.lock().is_empty()
}

/// The least time between two searches for orphans. Each lists all guards, and each guard's exit prompts one.
const REAP_INTERVAL: Duration = Duration::from_millis(50);

/// Reaps the orphans that this process inherits. Must run on the main thread, which starts the guards and
/// reaps them elsewhere.
pub(crate) async fn reap_orphans() {
    // Without the signal, ended orphans only fill the table of processes.
    let Ok(mut ended) = signal(SignalKind::child()) else { return };
    loop {
        take_statuses(&GUARDS.lock());
        tokio::time::sleep(REAP_INTERVAL).await;
        ended.recv().await;
    }
}

/// An entry in the list of guards.
#[derive(Debug)]
struct Listed(u32);

impl Listed {
    fn new(pid: u32) -> Self {
        GUARDS.lock().insert(pid);
        Self(pid)
    }
}

impl Drop for Listed {
    fn drop(&mut self) {
        GUARDS.lock().remove(&self.0);
    }
}

/// A running guard. Dropping it kills the guard and its descendants, which this process then inherits. So a
/// keeper that panics leaves no command without a lease. Other guards and their commands go on.
#[derive(Debug)]
pub(crate) struct GuardHandle {
    control: UnixStream,
    process: Child,
    /// `None` once the guard has been reaped.
    listed: Option<Listed>,
    reports: mpsc::UnboundedReceiver<Report>,
    /// The command's first process. It is set by the guard's first report, or by its exit.
    main: Arc<OnceLock<Option<u32>>>,
}

impl GuardHandle {
    /// Starts the guard, which starts the command. Must be called on the main thread: the parent-death signal
    /// follows the thread that starts a process. After an error, nothing has started.
    pub(crate) fn spawn(spec: &CommandSpec, pipes: Pipes) -> io::Result<Self> {
        // If the guard is killed, this process inherits its children.
        adopt_orphans()?;

        let (control, theirs) = UnixStream::pair()?;
        // macOS ignores DONTWAIT when it sends.
        control.set_write_timeout(Some(Duration::from_millis(1)))?;
        let main = Arc::default();

        // These come first, since the system may refuse a thread or a descriptor, and nothing runs yet.
        let reports = read_reports(control.try_clone()?, Arc::clone(&main))?;
        send_stdin(&control, &spec.stdin)?;
        if spec.children == Children::WaitExceptDaemons {
            send_descriptor(&control, &io::stderr().as_fd().try_clone_to_owned()?)?;
        }

        let mut command = own_program();
        command
            .arg("__guard")
            .args(log::format_flags())
            .args(["--deadline", &spec.deadline.to_string()])
            .args(["--kill-after-ms", &spec.timing.kill_after.as_millis().to_string()])
            .args(["--grace-ms", &millis(spec.timing.grace).to_string()])
            .args(["--lead-ms", &spec.timing.lead.as_millis().to_string()])
            .args(["--stop-signal", &spec.stop_signal]);
        if let Some(limit) = spec.max_run {
            command.args(["--max-run-ms", &millis(limit).to_string()]);
        }
        if spec.is_once {
            command.args(["--once", "--daemon-wait-ms", &millis(spec.daemon_wait).to_string()]);
        }
        for code in &spec.success_codes {
            command.args(["--success-code", &code.to_string()]);
        }
        if spec.notify {
            command.arg("--notify");
        }
        if let Some(children) = spec.children.to_possible_value() {
            command.args(["--children", children.get_name()]);
        }
        if spec.foreground {
            command.arg("--foreground");
        }
        if spec.hides_terminal {
            // The guard starts a session, which the leader of a process group cannot.
            command.arg("--hide-terminal");
        } else if !(spec.foreground && SHARES_JOB) {
            // This process passes on the signals to its group.
            command.process_group(0);
        }
        command.arg("--").args(&spec.command).stdin(Stdio::from(OwnedFd::from(theirs)));

        if let Some(launch) = &spec.launch {
            launch.send(&mut command)?;
        }
        for (name, value) in &spec.env {
            match value {
                Some(value) => command.env(name, value),
                None => command.env_remove(name),
            };
        }
        if let Some(pipe) = pipes.stdout {
            command.stdout(pipe);
        }
        if let Some(pipe) = pipes.stderr {
            command.stderr(pipe);
        }

        let process = command.spawn()?;
        let listed = Some(Listed::new(process.id()));
        Ok(Self { control, process, listed, reports, main })
    }

    /// Waits for the next report. Returns `None` if the guard is gone.
    ///
    /// # Cancel safety
    /// No report is lost when the future is dropped.
    pub(crate) async fn next(&mut self) -> Option<Report> {
        self.reports.recv().await
    }

    /// Sends an order without waiting for the guard to read. Otherwise the keeper would stand still with a
    /// frozen guard, and nobody would end the command. A guard that misses a deadline acts too early, never
    /// too late.
    pub(crate) fn order(&self, order: Order) {
        // If the guard is gone, `next` reports it.
        send(&self.control, &wire::encode(&order), SendFlags::DONTWAIT).ok();
    }

    /// Wakes a guard that somebody has stopped, once its command has ended: otherwise the lease would stay
    /// held for nothing. While the command runs, the guard may stay stopped, and the keeper ends the command
    /// at the deadline.
    pub(crate) fn wake_if_idle(&self) {
        if needs_waking(self.process.id()) {
            // The guard has not been reaped yet, so the pid still belongs to it.
            kill_process(Pid::from_child(&self.process), Signal::CONT).ok();
        }
    }

    /// Reaps the guard after its last report. It may take a second to write a message that nobody reads, and
    /// meanwhile the other commands of this process need the main task.
    pub(crate) async fn finish(mut self) {
        while matches!(self.process.try_wait(), Ok(None)) {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        self.listed = None;
    }
}

impl Drop for GuardHandle {
    fn drop(&mut self) {
        let Some(listed) = self.listed.take() else { return };
        // It may be dead already.
        drop(self.process.kill());
        drop(self.process.wait());
        drop(listed);
        let others = GUARDS.lock().clone();
        kill_abandoned(others, || *self.main.wait());
    }
}

fn read_reports(
    control: UnixStream,
    main: Arc<OnceLock<Option<u32>>>,
) -> io::Result<mpsc::UnboundedReceiver<Report>> {
    let (sender, reports) = mpsc::unbounded_channel();
    thread::Builder::new().name("simba-guard-reports".to_owned()).spawn(move || {
        let mut control = io::BufReader::new(control);
        while let Ok(report) = wire::read(&mut control) {
            main.get_or_init(|| if let Report::Started(pid) = report { Some(pid) } else { None });
            if sender.send(report).is_err() {
                return;
            }
        }
        main.get_or_init(|| None);
    })?;
    Ok(reports)
}
