//! A private directory with a store, and the processes that a test runs in it.

use std::{
    ffi::OsStr,
    fs::{self, File},
    io::{PipeReader, Write},
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
    process::{Child, ChildStdin, Command, Stdio},
    thread,
    time::Duration,
};

use rustix::{
    event::{PollFd, PollFlags, Timespec, poll},
    process::{Pid, PidfdFlags, Signal, kill_process, pidfd_open},
    time::{ClockId, clock_gettime},
};
use simba::sqlite::rusqlite::Connection;

/// How long a test waits for anything, in seconds: a busy machine takes its time.
const TIMEOUT_SECS: u64 = 90;

/// A lease that outlasts every wait: it survives any stall, and its expiry explains no outcome.
pub(crate) const LONG_LEASE: &str = "--lease=10m";

/// A lease that has to survive the setup of a test, and that the test then waits out.
pub(crate) const SHORT_LEASE: &str = "--lease=6s";

/// Frequent keep-alives and retries. This is also the time limit of a call, so `simba run` needs `--wait`
/// with it.
pub(crate) const OFTEN: &str = "--renew=1s";

/// For a test that stops a job during a run which never finishes.
pub(crate) const NO_GRACE: &str = "--grace=0s";

/// For a test of how the processes that outlive a command are terminated.
pub(crate) const NO_WAIT: &str = "--wait-for-children=false";

/// For a test that needs the reply to a call which `simba` does not repeat.
pub(crate) const LONG_CALL_TIMEOUT: &str = "--renew=30s";

/// The boot-time clock in nanoseconds, which also measures deadlines.
pub(crate) fn now_ns() -> u64 {
    let time = clock_gettime(ClockId::Boottime);
    u64::try_from(time.tv_sec).expect("positive") * 1_000_000_000
        + u64::try_from(time.tv_nsec).expect("positive")
}

pub(crate) struct CliSandbox {
    directory: tempfile::TempDir,
}

impl CliSandbox {
    pub(crate) fn new() -> Self {
        Self { directory: tempfile::tempdir().expect("a temporary directory") }
    }

    pub(crate) fn directory(&self) -> &Path {
        self.directory.path()
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.directory().join(name)
    }

    /// What stands in a file; nothing if it is not there.
    pub(crate) fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap_or_default()
    }

    /// Opens the sandbox's own store, for a test that edits or blocks it.
    pub(crate) fn open_database(&self) -> Connection {
        Connection::open(self.path("simba.db")).expect("the sandbox's store")
    }

    /// Waits until a process has made this file.
    pub(crate) fn until_there(&self, name: &str) {
        until(name, || self.path(name).exists().then_some(()));
    }

    /// `simba` with its own home, state directory and working directory, on the sandbox's own store.
    pub(crate) fn simba(&self, args: &[&str]) -> Command {
        let mut command = self.simba_without_url(args);
        command.env("SIMBA_URL", format!("sqlite:{}", self.path("simba.db").display()));
        command
    }

    pub(crate) fn simba_without_url(&self, args: &[&str]) -> Command {
        // `simba` keeps ignoring signals that were ignored at its start, as a background job or nohup ignores
        // them.
        let mut command = Command::new("env");
        command
            .args(["--default-signal=HUP,INT,QUIT", env!("CARGO_BIN_EXE_simba")])
            .args(args)
            .env_clear()
            // The switch of `cargo xtask mutants`.
            .envs(std::env::var_os("MUTANT").map(|number| ("MUTANT", number)))
            .env("PATH", std::env::var_os("PATH").unwrap_or_default())
            .env("HOME", self.directory())
            .env("TMPDIR", self.directory())
            // The control sockets: a drain in one test must not reach another.
            .env("SIMBA_RUN_DIR", self.path("keepers"))
            .current_dir(self.directory())
            .stdin(Stdio::null());
        command
    }

    pub(crate) fn run(&self, args: &[&str]) -> Ran {
        self.spawn(args).wait()
    }

    pub(crate) fn spawn(&self, args: &[&str]) -> Running {
        Running::of(&mut self.simba(args))
    }

    /// Copies `simba`. Another process writes the file: a test that forks meanwhile would inherit our
    /// descriptor, and nobody could run it.
    pub(crate) fn copy_of_simba(&self) -> PathBuf {
        let copy = self.path("copy-of-simba");
        assert!(
            Command::new("cp").arg(env!("CARGO_BIN_EXE_simba")).arg(&copy).status().expect("cp").success()
        );
        copy
    }

    /// Installs a `sendmail` that appends its arguments and its input to the file `mailbox`. Returns a PATH
    /// in which it hides any real one.
    pub(crate) fn sendmail(&self) -> String {
        let directory = self.directory().display();
        let script = format!(
            "#!/bin/sh\ncd '{directory}'\n{{ echo \"sendmail $*\"; cat; }} > draft.$$\nflock mailbox cat draft.$$ >> mailbox\n"
        );
        fs::write(self.path("sendmail.sh"), script).expect("a file");

        // Another process writes the executable, for the reason above.
        let mut install = Command::new("install");
        install.args(["sendmail.sh", "sendmail"]).current_dir(self.directory());
        assert!(install.status().expect("install").success());

        format!("{directory}:{}", std::env::var("PATH").expect("a PATH"))
    }

    /// Builds a program in C: it starts and forks much faster than a shell. Rust links with this compiler, so
    /// it is there.
    pub(crate) fn compile(&self, name: &str, source: &str) {
        fs::write(self.path("source.c"), source).expect("a file");
        let mut compiler = Command::new("cc");
        compiler.args(["-pthread", "-o", name, "source.c"]).current_dir(self.directory());
        assert!(compiler.status().expect("a C compiler").success());
    }

    /// Waits until somebody holds the lease.
    pub(crate) fn until_held(&self, lease: &str) {
        // The store may not be there yet, which is an error at once.
        let wait = ["wait", lease, "--held", "--every", "20ms", "--timeout", "10s"];
        until("the lease to be held", || (self.run(&wait).code == Some(0)).then_some(()));
    }

    /// Takes a lease from its owner, as an operator does.
    pub(crate) fn force_release(&self, lease: &str) {
        let token = self.run(&["who", lease, "--field", "token"]).out;
        let freed = self.run(&["force-release", lease, "--token", token.trim(), "--yes"]);
        assert_eq!(freed.code, Some(0), "{freed:?}");
    }

    /// The processes of this sandbox that carry this lease in their environment: the guard, the command and
    /// its children.
    pub(crate) fn processes_of(&self, lease: &str) -> Vec<u32> {
        self.processes_with(&[format!("SIMBA_LEASE={lease}")])
    }

    pub(crate) fn processes_with(&self, variables: &[String]) -> Vec<u32> {
        let home = format!("HOME={}", self.directory().display());
        let carries = |pid: u32| {
            let environment = fs::read(format!("/proc/{pid}/environ")).unwrap_or_default();
            let has = |wanted: &String| {
                environment.split(|byte| *byte == 0).any(|entry| entry == wanted.as_bytes())
            };
            has(&home) && variables.iter().all(has)
        };
        let entries = fs::read_dir("/proc").expect("/proc is mounted");
        let pids = entries.flatten().filter_map(|entry| entry.file_name().to_str()?.parse().ok());
        pids.filter(|pid| carries(*pid)).collect()
    }

    /// The pid of the guard of a lease, once there is one.
    pub(crate) fn guard_of(&self, lease: &str) -> u32 {
        until("the guard", || self.find_guard(lease))
    }

    pub(crate) fn find_guard(&self, lease: &str) -> Option<u32> {
        let is_guard = |pid: &u32| {
            let line = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
            line.split(|byte| *byte == 0).any(|word| word == b"__guard")
        };
        self.processes_of(lease).into_iter().find(is_guard)
    }
}

impl Drop for CliSandbox {
    /// Kills the processes that a failed test has left behind.
    fn drop(&mut self) {
        for _ in 0..100 {
            let left = if thread::panicking() { self.processes_with(&[]) } else { Vec::new() };
            if left.is_empty() {
                return;
            }
            left.into_iter().for_each(|pid| send(pid, Signal::KILL));
            thread::sleep(Duration::from_millis(5));
        }
    }
}

/// Another program with the environment and the directory of a command.
pub(crate) fn like(command: &Command, program: impl AsRef<OsStr>) -> Command {
    let mut other = Command::new(program);
    other
        .env_clear()
        .envs(command.get_envs().filter_map(|(name, value)| Some((name, value?))))
        .current_dir(command.get_current_dir().expect("a directory"));
    other
}

/// The exit code and the output of a process.
#[derive(Clone, Debug)]
pub(crate) struct Ran {
    pub(crate) code: Option<i32>,
    pub(crate) out: String,
    pub(crate) err: String,
}

impl Ran {
    pub(crate) fn json(&self) -> serde_json::Value {
        serde_json::from_str(&self.out).unwrap_or_else(|error| panic!("{error}: {self:?}"))
    }
}

/// A process whose output goes to files, so that no reader and no descendant holds the test up. It is killed
/// with this value.
pub(crate) struct Running {
    child: Child,
    out: File,
    err: File,
    /// Open as long as the process runs.
    _unread: Option<PipeReader>,
}

impl Running {
    pub(crate) fn of(command: &mut Command) -> Self {
        let [out, err] = [(); 2].map(|()| tempfile::tempfile().expect("a file"));
        let clone = |file: &File| file.try_clone().expect("a descriptor");
        let child = command.stdout(clone(&out)).stderr(clone(&err)).spawn().expect("it starts");
        Self { child, out, err, _unread: None }
    }

    /// A process that reads what the test types.
    pub(crate) fn with_keyboard(command: &mut Command) -> (Self, ChildStdin) {
        let mut running = Self::of(command.stdin(Stdio::piped()));
        let keyboard = running.child.stdin.take().expect("a pipe");
        (running, keyboard)
    }

    /// A process whose standard error is a pipe that is full, and that nobody reads.
    pub(crate) fn unread(command: &mut Command) -> Self {
        let (reader, mut writer) = std::io::pipe().expect("a pipe");
        let size = rustix::pipe::fcntl_setpipe_size(&writer, 4_096).expect("a smaller pipe");
        writer.write_all(&vec![b'\n'; size]).expect("it fits");
        let [out, err] = [(); 2].map(|()| tempfile::tempfile().expect("a file"));
        let child = command.stdout(Stdio::null()).stderr(writer).spawn().expect("it starts");
        Self { child, out, err, _unread: Some(reader) }
    }

    pub(crate) fn pid(&self) -> u32 {
        self.child.id()
    }

    pub(crate) fn signal(&self, signal: Signal) {
        send(self.pid(), signal);
    }

    /// What it has written to standard output so far.
    pub(crate) fn out(&self) -> String {
        text(&self.out)
    }

    /// What it has written to standard error so far.
    pub(crate) fn err(&self) -> String {
        text(&self.err)
    }

    pub(crate) fn until_it_says(&self, part: &str) {
        until(part, || self.err().contains(part).then_some(()));
    }

    /// Returns itself once the condition holds; fails if the process ends before that.
    pub(crate) fn until(mut self, what: &str, mut holds: impl FnMut() -> bool) -> Self {
        let ended = until(what, || match (holds(), self.has_ended()) {
            (true, _) => Some(false),
            (false, true) => Some(true),
            (false, false) => None,
        });
        assert!(!ended, "it has ended before {what}: {:?}", self.wait());
        self
    }

    /// Asks it to end, and waits for that.
    pub(crate) fn end(self) -> Ran {
        self.signal(Signal::TERM);
        self.wait()
    }

    pub(crate) fn wait(mut self) -> Ran {
        if !self.has_ended() {
            let ended = pidfd_open(Pid::from_child(&self.child), PidfdFlags::empty()).expect("a child");
            let limit = Timespec { tv_sec: i64::try_from(TIMEOUT_SECS).expect("small"), tv_nsec: 0 };
            let ready = poll(&mut [PollFd::new(&ended, PollFlags::IN)], Some(&limit)).expect("a descriptor");
            assert!(ready == 1, "it runs after {TIMEOUT_SECS} s, and has said {:?}", self.err());
        }
        let code = self.child.wait().expect("a child").code();
        Ran { code, out: text(&self.out), err: text(&self.err) }
    }

    /// Whether it handles this signal by now, as the kernel reports.
    pub(crate) fn catches(&self, signal: Signal) -> bool {
        self.has_in("SigCgt:", signal)
    }

    /// Whether the kernel discards this signal.
    pub(crate) fn ignores(&self, signal: Signal) -> bool {
        self.has_in("SigIgn:", signal)
    }

    /// Pauses it, and waits until it is paused.
    pub(crate) fn freeze(&self) {
        self.signal(Signal::STOP);
        until("the pause", || self.status("State:").trim_start().starts_with('T').then_some(()));
    }

    /// Whether a signal that was sent was handled: it is not pending any more, and the process sleeps again.
    pub(crate) fn has_dealt_with(&self, signal: Signal) -> bool {
        !["SigPnd:", "ShdPnd:"].iter().any(|mask| self.has_in(mask, signal))
            && self.status("State:").trim_start().starts_with('S')
    }

    fn has_in(&self, mask: &str, signal: Signal) -> bool {
        let mask = u64::from_str_radix(self.status(mask).trim(), 16).expect("a mask");
        mask >> (signal.as_raw() - 1) & 1 == 1
    }

    /// A line of the kernel's status of the process.
    fn status(&self, name: &str) -> String {
        let status = fs::read_to_string(format!("/proc/{}/status", self.pid())).unwrap_or_default();
        status.lines().find_map(|line| line.strip_prefix(name)).unwrap_or("0").to_owned()
    }

    pub(crate) fn has_ended(&mut self) -> bool {
        self.child.try_wait().expect("a child").is_some()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        if !self.has_ended() {
            self.signal(Signal::CONT);
            drop(self.child.kill());
            drop(self.child.wait());
        }
    }
}

/// A file from its beginning. The processes that write to it go on at their own place.
fn text(file: &File) -> String {
    let mut bytes = vec![0; usize::try_from(file.metadata().expect("a file").len()).expect("small")];
    file.read_exact_at(&mut bytes, 0).expect("it only grows");
    String::from_utf8_lossy_owned(bytes)
}

pub(crate) fn send(pid: u32, signal: Signal) {
    let pid = Pid::from_raw(i32::try_from(pid).expect("a pid")).expect("a pid");
    let sent = kill_process(pid, signal);
    std::assert_matches!(sent, Ok(()) | Err(rustix::io::Errno::SRCH), "it may have ended already: {sent:?}");
}

/// Looks until there is an answer; fails after a generous time.
pub(crate) fn until<T>(what: &str, mut look: impl FnMut() -> Option<T>) -> T {
    let start = now_ns();
    loop {
        if let Some(found) = look() {
            return found;
        }

        let waited = Duration::from_nanos(now_ns() - start);
        assert!(waited.as_secs() < TIMEOUT_SECS, "{what} did not come within {TIMEOUT_SECS} s");

        // Many conditions read all of `/proc` or start a process, and other tests need the core.
        thread::sleep((waited / 10).clamp(Duration::from_millis(5), Duration::from_millis(50)));
    }
}

/// Runs the cases at the same time. For cases that mostly wait.
pub(crate) fn side_by_side<T: Send>(cases: impl IntoIterator<Item = T>, run: impl Fn(T) + Sync) {
    thread::scope(|threads| {
        for case in cases {
            threads.spawn(|| run(case));
        }
    });
}
