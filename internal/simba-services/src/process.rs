//! A server as a process, and the directory it lives in.
//!
//! # Nothing is left behind
//! A test may panic, be killed, or be interrupted; its servers must end with it. So each server has a small
//! shell as its parent, which reads from a pipe that only the test holds: when the test is gone, however it
//! went, the pipe ends, and the shell kills the server.

use std::{
    fs,
    io::{BufRead, BufReader},
    net::{Ipv4Addr, TcpStream},
    path::{Path, PathBuf},
    process::{Child, ChildStdin, Command, Stdio},
    sync::atomic::{AtomicI32, Ordering},
    thread,
    time::Duration,
};

use rustix::process::{Pid, Signal, geteuid, kill_process};

/// Starts "$@", prints its pid, and kills it when standard input ends. It must survive Ctrl-C, which a
/// background job ignores.
const PARENT: &str = r#"exec 3<&0; log="$1"; shift
"$@" </dev/null >>"$log" 2>&1 3<&- & pid=$!
trap '' INT; echo $pid; exec >&- 2>/dev/null
cat <&3 >/dev/null; kill -9 $pid 2>/dev/null; wait $pid"#;

/// A running server.
#[derive(Debug)]
pub struct Process {
    parent: Child,
    /// Its end is the server's end.
    _pipe: Option<ChildStdin>,
    pid: AtomicI32,
    log: PathBuf,
}

impl Process {
    /// Starts `command` (the program and its arguments), as `user` if this is root, writing what it prints to
    /// `log`.
    ///
    /// # Panics
    /// If no process can be started.
    #[must_use]
    pub fn start(command: &[String], user: Option<&str>, log: &Path) -> Self {
        let mut shell = Command::new("sh");
        shell.args(["-c", PARENT, "sh"]).arg(log);
        if let Some(user) = user.filter(|_| geteuid().is_root()) {
            shell.args(["setpriv", "--reuid", user, "--regid", user, "--init-groups"]);
        }
        let mut parent = shell
            .args(command)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap_or_else(|error| panic!("sh cannot be started: {error}"));
        let pipe = parent.stdin.take();
        let mut line = String::new();
        let out = parent.stdout.take().map(BufReader::new);
        out.map(|mut out| out.read_line(&mut line)).transpose().unwrap_or_else(|e| panic!("no pid: {e}"));
        let pid = line.trim().parse().unwrap_or_else(|_| panic!("{line:?} is no pid of {command:?}"));
        Self { parent, _pipe: pipe, pid: AtomicI32::new(pid), log: log.to_owned() }
    }

    /// The server's process id.
    #[must_use]
    pub fn pid(&self) -> i32 {
        self.pid.load(Ordering::Relaxed)
    }

    /// Whether it runs (a frozen one does). One whose first thread has ended has its ports until the others
    /// have ended too.
    #[must_use]
    pub fn is_running(&self) -> bool {
        is_running(self.pid())
    }

    /// Stops it, and every process of it, where they stand: nothing is answered, no connection ends.
    ///
    /// # Panics
    /// If it does not stop.
    pub fn freeze(&self) {
        wait_until("every thread stands still", || {
            // Again each time: a process may have been forked since they were counted.
            self.signal_all(Signal::STOP);
            family(self.pid()).into_iter().all(stands_still)
        });
    }

    /// Lets it go on.
    pub fn thaw(&self) {
        self.signal_all(Signal::CONT);
    }

    /// Kills it, as a loss of power would, and waits until all its processes have exited. PostgreSQL does not
    /// start again while one of them has its shared memory.
    pub fn kill(&self) {
        let killed = self.signal_all(Signal::KILL);
        wait_until("the server is gone", || !killed.iter().copied().any(is_running));
    }

    /// Asks it to end, and waits until it has.
    pub fn stop(&self, signal: Signal) {
        if let Some(pid) = Pid::from_raw(self.pid()) {
            // It may have ended by itself.
            kill_process(pid, signal).ok();
        }
        wait_until("the server has ended", || !self.is_running());
    }

    /// The last lines that it printed.
    #[must_use]
    pub fn log(&self) -> String {
        let text = fs::read(&self.log).map(String::from_utf8_lossy_owned);
        let text = text.unwrap_or_default();
        let lines: Vec<&str> = text.lines().rev().take(30).collect();
        lines.into_iter().rev().collect::<Vec<_>>().join("\n")
    }

    /// Returns the processes that it has signalled.
    fn signal_all(&self, signal: Signal) -> Vec<i32> {
        let family = family(self.pid());
        for pid in family.iter().copied().filter_map(Pid::from_raw) {
            kill_process(pid, signal).ok();
        }
        family
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.signal_all(Signal::KILL);
        drop(self._pipe.take());
        drop(self.parent.wait());
    }
}

/// What a test can do to every server, and ask it: the methods of a type that has its process and its port.
/// The signal `$stop` asks the server to end in order.
macro_rules! runs_as_a_process {
    ($server:ty, $stop:ident $(, $brand:ident: $bound:ident)?) => {
        impl$(<$brand: $bound>)? $server {
            /// Kills it, as a loss of power would.
            pub fn kill(&self) {
                self.process().kill();
            }

            /// Stops it in order.
            pub fn stop(&self) {
                self.process().stop(rustix::process::Signal::$stop);
            }

            /// The process.
            ///
            /// # Panics
            /// Never: it is there from the start.
            #[must_use]
            pub const fn process(&self) -> &$crate::Process {
                self.process.as_ref().expect("it was started")
            }

            /// The port for clients on 127.0.0.1.
            #[must_use]
            pub const fn port(&self) -> u16 {
                self.port
            }
        }
    };
}
pub(crate) use runs_as_a_process;

/// A command from its words.
pub(crate) fn words(words: &[&str]) -> Vec<String> {
    words.iter().map(|&word| word.to_owned()).collect()
}

fn stat(pid: i32) -> Option<(char, i32)> {
    parse_stat(&fs::read_to_string(format!("/proc/{pid}/stat")).ok()?)
}

/// The state, and the parent.
fn parse_stat(text: &str) -> Option<(char, i32)> {
    // The name in the second field may hold anything, brackets too.
    let mut fields = text.rsplit_once(')')?.1.split_whitespace();
    Some((fields.next()?.chars().next()?, fields.next()?.parse().ok()?))
}

fn state(pid: i32) -> Option<char> {
    stat(pid).map(|stat| stat.0)
}

fn is_running(pid: i32) -> bool {
    let threads = || fs::read_dir(format!("/proc/{pid}/task")).map_or(0, Iterator::count);
    state(pid).is_some_and(|state| !matches!(state, 'Z' | 'X') || threads() > 1)
}

/// Whether no thread of a process runs any more.
fn stands_still(pid: i32) -> bool {
    let threads = fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
    threads
        .filter_map(|thread| fs::read_to_string(thread.path().join("stat")).ok())
        .filter_map(|text| parse_stat(&text))
        .all(|(state, _)| matches!(state, 'T' | 't' | 'Z' | 'X'))
}

/// A process and all below it, the eldest first.
fn family(root: i32) -> Vec<i32> {
    let processes: Vec<(i32, i32)> = fs::read_dir("/proc")
        .into_iter()
        .flatten()
        .filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok())
        .filter_map(|pid| Some((pid, stat(pid)?.1)))
        .collect();
    let mut family = vec![root];
    let mut at = 0;
    while at < family.len() {
        let parent = family[at];
        family.extend(processes.iter().filter(|(_, of)| *of == parent).map(|(pid, _)| *pid));
        at += 1;
    }
    family
}

/// Removes "$0" when standard input ends. A server that is being killed may still create a file there.
const REMOVER: &str = r#"trap '' INT TERM HUP; read -r _; rm -rf "$0" || { sleep 1; rm -rf "$0"; }"#;

/// A temporary directory that a server's own user may use. It is removed with its handle or with this
/// process, so a server may live in a `static`.
#[derive(Debug)]
pub struct Directory {
    path: PathBuf,
    remover: Child,
}

impl Drop for Directory {
    fn drop(&mut self) {
        // `wait` closes its standard input.
        drop(self.remover.wait());
    }
}

impl Directory {
    /// A new one, owned by `user` if this is root.
    ///
    /// # Panics
    /// If it cannot be made.
    #[must_use]
    pub fn new(user: Option<&str>) -> Self {
        use std::os::unix::fs::{PermissionsExt, chown};
        let directory = tempfile::Builder::new().prefix("simba-srv.").tempdir();
        let directory = directory.unwrap_or_else(|error| panic!("no temporary directory: {error}"));
        fs::set_permissions(directory.path(), fs::Permissions::from_mode(0o755)).expect("our own directory");
        if let Some(user) = user.filter(|_| geteuid().is_root()) {
            chown(directory.path(), Some(id("-u", user)), Some(id("-g", user)))
                .expect("root may give it away");
        }
        let path = directory.keep();
        let mut shell = Command::new("sh");
        shell
            .args(["-c", REMOVER])
            .arg(&path)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        Self { path, remover: shell.spawn().unwrap_or_else(|error| panic!("cannot start sh: {error}")) }
    }

    /// A directory in it that every user may write, as text.
    ///
    /// # Panics
    /// If it cannot be made.
    #[must_use]
    pub fn make(&self, name: &str) -> String {
        use std::os::unix::fs::PermissionsExt;
        let path = self.join(name);
        fs::create_dir(&path).expect("our own directory");
        fs::set_permissions(&path, fs::Permissions::from_mode(0o777)).expect("our own directory");
        path.display().to_string()
    }

    /// Removes a directory in it, if it exists.
    pub(crate) fn remove(&self, name: &str) {
        let path = self.join(name);
        if path.exists() {
            fs::remove_dir_all(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        }
    }

    /// A path in it.
    #[must_use]
    pub fn join(&self, name: &str) -> PathBuf {
        self.path.join(name)
    }

    /// The same, as text.
    #[must_use]
    pub fn text(&self, name: &str) -> String {
        self.join(name).display().to_string()
    }
}

fn id(what: &str, user: &str) -> u32 {
    let output = Command::new("id").args([what, user]).output().expect("the program id");
    let text = String::from_utf8_lossy(&output.stdout);
    text.trim().parse().unwrap_or_else(|_| panic!("there is no user {user}; is its package installed?"))
}

/// Waits until a condition holds.
///
/// # Panics
/// If it does not within 60 s.
pub fn wait_until(what: &str, mut condition: impl FnMut() -> bool) {
    let mut waited = Duration::ZERO;
    let mut pause = Duration::from_millis(5);
    while !condition() {
        assert!(waited < Duration::from_secs(60), "waited 60 s in vain: {what}");
        thread::sleep(pause);
        waited += pause;
        // Most conditions start a process to ask a server.
        pause = (pause * 3 / 2).min(Duration::from_millis(100));
    }
}

/// Whether anything accepts connections on this port: a cheap question, to be asked before a dear one.
pub(crate) fn listens(port: u16) -> bool {
    TcpStream::connect((Ipv4Addr::LOCALHOST, port)).is_ok()
}

/// Copies a directory with its owners.
pub(crate) fn copy(from: &Path, to: &Path) -> Result<(), String> {
    let [from, to] = [from, to].map(|path| path.display().to_string());
    try_run(&words(&["cp", "-a", "--reflink=auto", &from, &to]), None).map(drop)
}

/// Runs a program to its end, as `user` if this is root.
///
/// # Panics
/// If it fails; what it printed is shown.
pub(crate) fn run(command: &[String], user: Option<&str>) -> String {
    let output = try_run(command, user);
    output.unwrap_or_else(|error| panic!("{command:?} failed: {error}"))
}

pub(crate) fn try_run(command: &[String], user: Option<&str>) -> Result<String, String> {
    let mut whole: Vec<String> = Vec::new();
    if let Some(user) = user.filter(|_| geteuid().is_root()) {
        whole.extend(["setpriv", "--reuid", user, "--regid", user, "--init-groups"].map(str::to_owned));
    }
    whole.extend_from_slice(command);
    let output = Command::new(&whole[0]).args(&whole[1..]).stdin(Stdio::null()).current_dir("/").output();
    let output = output.map_err(|error| error.to_string())?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    if output.status.success() {
        Ok(text(&output.stdout))
    } else {
        Err(format!("{}\n{}\n{}", output.status, text(&output.stdout), text(&output.stderr)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_is_killed_after_its_test_was_interrupted() {
        let directory = Directory::new(None);
        let mut server = Process::start(&words(&["sleep", "600"]), None, &directory.join("log"));
        kill_process(Pid::from_child(&server.parent), Signal::INT).unwrap();
        drop(server._pipe.take());
        wait_until("the server is gone", || !server.is_running());
    }
}
