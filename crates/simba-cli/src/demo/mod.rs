//! `simba demo`: three real processes and one lease. The leader freezes, another node replaces it, and the
//! late write of the first one is refused. Then the second leader stops in order. The last line comes from
//! the checker that the tests use, and from what the processes recorded.

pub mod history;
mod ledger;
pub(crate) mod node;

use std::{
    env,
    path::Path,
    pin::Pin,
    process::{ExitCode, Stdio},
    time::Duration,
};

use rustix::process::{Pid, Signal, kill_process};
use simba::sqlite::SqliteConfig;
use simba::sqlite::rusqlite::Connection;
use tempfile::TempDir;
use tokio::{
    io::{AsyncBufReadExt, BufReader},
    process::{Child, Command},
    sync::mpsc,
};

use crate::{
    args::DemoArgs,
    exit::{Exit, INTERNAL, USAGE},
    output::{self, Format, log},
    process::{clock::boot_nanos, runtime::block_on, shell::quote, signals::stop_signal},
    settings::suggested_file,
};
use history::{Record, Verdict, What, judge};
use ledger::Ledger;

pub(crate) fn demo(args: &DemoArgs, format: Format) -> Result<ExitCode, Exit> {
    let lease = args.lease_time;
    if !(Duration::from_millis(500)..=Duration::from_secs(10)).contains(&lease) {
        return Err(Exit::new(USAGE, "--lease-time must be from 500ms to 10s"));
    }
    block_on(async {
        // First, so that a signal never ends the demo with files or processes left behind.
        let stop = Box::pin(stop_signal()?);
        let directory = TempDir::with_prefix("simba-demo-").map_err(|error| {
            Exit::new(
                INTERNAL,
                format!("cannot create a directory in {}: {error}", env::temp_dir().display()),
            )
        })?;
        let mut demo = Demo::new(directory.path(), lease, format, stop)?;
        let shown = demo.play().await;
        demo.end().await;
        let code = shown.map(|()| demo.close(&judge(&demo.records)));

        if let Err(error) = directory.close() {
            log::warn(format!("cannot remove the demo's directory: {error}"));
        }
        code
    })
}

struct NodeProcess {
    name: String,
    pid: u32,
    child: Child,
    readers: Vec<tokio::task::JoinHandle<()>>,
}

/// Completes when a signal asks this process to end.
type Stop = Pin<Box<dyn Future<Output = ()>>>;

struct Demo<'a> {
    directory: &'a Path,
    lease: Duration,
    format: Format,
    start_ns: u64,
    nodes: Vec<NodeProcess>,
    sender: Option<mpsc::UnboundedSender<Record>>,
    receiver: mpsc::UnboundedReceiver<Record>,
    records: Vec<Record>,
    paused_at: Option<u64>,
    stop: Stop,
}

impl<'a> Demo<'a> {
    fn new(directory: &'a Path, lease: Duration, format: Format, stop: Stop) -> Result<Self, Exit> {
        let (sender, receiver) = mpsc::unbounded_channel();
        let mut demo = Self {
            directory,
            lease,
            format,
            start_ns: boot_nanos(),
            nodes: Vec::new(),
            sender: Some(sender),
            receiver,
            records: Vec::new(),
            paused_at: None,
            stop,
        };

        if format == Format::Text {
            output::line(format!(
                "simba demo - 3 nodes, lease \"report\", store sqlite:{} (lease duration {lease:?})\n",
                directory.join("simba.db").display()
            ));
        }

        Ledger::create(&directory.join("ledger.db"))?;
        for n in 1..=3 {
            let node = demo.spawn(&format!("node-{n}"))?;
            demo.nodes.push(node);
        }
        Ok(demo)
    }

    fn spawn(&self, name: &str) -> Result<NodeProcess, Exit> {
        let program = env::current_exe()?;
        let mut child = Command::new(program)
            .args([
                "__node",
                "report",
                "--quiet",
                "--node",
                name,
                "--lease",
                &format!("{}ms", self.lease.as_millis()),
            ])
            .arg("--url")
            .arg(format!("sqlite:{}", self.directory.join("simba.db").display()))
            .arg("--ledger")
            .arg(self.directory.join("ledger.db"))
            .env(node::PARENT, std::process::id().to_string())
            .env_remove("SIMBA_CONFIG")
            .current_dir(self.directory)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            // The terminal sends Ctrl-C to this process alone, which then stops the nodes.
            .process_group(0)
            .kill_on_drop(true)
            .spawn()?;
        let pid = child.id().unwrap_or_default();

        let mut readers = Vec::new();
        if let (Some(out), Some(sender)) = (child.stdout.take(), self.sender.clone()) {
            readers.push(tokio::spawn(async move {
                let mut lines = BufReader::new(out).lines();
                while let Ok(Some(line)) = lines.next_line().await {
                    if let Ok(record) = serde_json::from_str(&line)
                        && sender.send(record).is_err()
                    {
                        return;
                    }
                }
            }));
        }

        if let Some(err) = child.stderr.take() {
            let name = name.to_owned();
            readers.push(tokio::spawn(async move {
                let mut lines = BufReader::new(err).lines();
                while let Ok(Some(line)) = lines.next_line().await {
                    log::warn(format!("{name}: {}", line.trim_prefix("simba: ")));
                }
            }));
        }

        Ok(NodeProcess { name: name.to_owned(), pid, child, readers })
    }

    /// Plays the story. Each step waits for a record of the processes.
    async fn play(&mut self) -> Result<(), Exit> {
        let elected = |record: &Record| matches!(record.what, What::Elected { .. });
        let wrote =
            |pid: u32| move |record: &Record| record.pid == pid && matches!(record.what, What::Wrote { .. });
        let first = self.wait("a first leader", elected).await?.pid;
        // Records of different processes come in any order.
        while self.records.iter().filter(|record| record.what == What::Candidate).count() < 2 {
            self.wait("a candidate", |record| record.what == What::Candidate).await?;
        }
        self.wait("some writes", move |r| {
            r.pid == first && matches!(r.what, What::Wrote { batch, .. } if batch >= 40)
        })
        .await?;

        self.paused_at = Some(boot_nanos());
        self.say(
            "----",
            &format!("pausing {} (SIGSTOP) to simulate a long GC pause or a frozen VM", self.name(first)),
        );
        self.freeze(first).await?;
        let second = self.wait("another leader", |r| r.pid != first && elected(r)).await?.pid;
        self.wait("a write of the new leader", wrote(second)).await?;

        self.say("----", &format!("resuming {} (SIGCONT)", self.name(first)));
        signal(first, Signal::CONT);
        let late = move |r: &Record| r.pid == first && matches!(r.what, What::Invalid { .. });
        self.wait("the first check after the pause", late).await?;
        let refused = move |r: &Record| r.pid == first && matches!(r.what, What::Rejected { .. });
        self.wait("the late write", refused).await?;

        self.say("----", &format!("stopping {} gracefully (SIGTERM)", self.name(second)));
        self.records.push(Record { at_ns: boot_nanos(), pid: second, what: What::AskedToStop });
        signal(second, Signal::TERM);
        let third = self.wait("the next leader", |r| r.pid != second && elected(r)).await?.pid;
        self.wait("a write of the next leader", wrote(third)).await?;
        Ok(())
    }

    /// Freezes a process outside a transaction. With the lock of a database it would block the other nodes
    /// until it wakes, which is safe but not the story.
    async fn freeze(&self, pid: u32) -> Result<(), Exit> {
        loop {
            signal(pid, Signal::STOP);
            for _ in 0..20 {
                if !self.is_locked("ledger.db")? && !self.is_locked("simba.db")? {
                    return Ok(());
                }
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
            signal(pid, Signal::CONT);
        }
    }

    fn is_locked(&self, file: &str) -> Result<bool, Exit> {
        let looked = Connection::open(self.directory.join(file)).and_then(|db| {
            db.busy_timeout(Duration::ZERO)?;
            Ok(db.execute_batch("begin immediate; rollback").is_err())
        });
        looked.map_err(|error| Exit::new(INTERNAL, format!("{file}: {error}")))
    }

    /// Shows and keeps records until one satisfies the condition.
    async fn wait(&mut self, what: &str, wanted: impl Fn(&Record) -> bool) -> Result<Record, Exit> {
        let limit = self.lease * 4 + Duration::from_secs(5);
        let mut timeout = std::pin::pin!(tokio::time::sleep(limit));
        loop {
            let record = tokio::select! {
                biased;
                () = &mut self.stop => return Err(Exit::new(130, "stopped")),
                record = self.receiver.recv() => record,
                () = &mut timeout => None,
            };
            let Some(record) = record else {
                return Err(Exit::bug(format!("timed out after {limit:?} waiting for {what}")));
            };
            self.show(&record);
            self.records.push(record.clone());
            if wanted(&record) {
                return Ok(record);
            }
        }
    }

    fn name(&self, pid: u32) -> String {
        self.nodes
            .iter()
            .find(|node| node.pid == pid)
            .map_or_else(|| pid.to_string(), |node| node.name.clone())
    }

    fn say(&self, who: &str, what: &str) {
        self.say_at(boot_nanos(), who, what);
    }

    fn say_at(&self, at_ns: u64, who: &str, what: &str) {
        if self.format == Format::Text {
            let seconds = at_ns.saturating_sub(self.start_ns) as f64 / 1e9;
            output::line(format!("{seconds:6.2}s  {who:6}  {what}"));
        }
    }

    fn show(&self, record: &Record) {
        if self.format == Format::Json {
            if !matches!(record.what, What::Valid { .. }) {
                output::json(record);
            }
            return;
        }

        let name = self.name(record.pid);
        let text = match &record.what {
            What::Ready => "session opened".to_owned(),
            What::Candidate => "candidate".to_owned(),
            What::Elected { token } => {
                let after = self.paused_at.filter(|_| *token == 2).map_or_default(|paused| {
                    let seconds = record.at_ns.saturating_sub(paused) as f64 / 1e9;
                    format!("   ({seconds:.1}s after the pause: the old lease had to expire)")
                });
                let stopped = self.records.iter().rev().find(|r| matches!(r.what, What::AskedToStop));
                let after = stopped.map_or(after, |stop| {
                    let millis = record.at_ns.saturating_sub(stop.at_ns) as f64 / 1e6;
                    format!("   ({millis:.0} ms after the signal: clean handover)")
                });
                format!("LEADER of report, token {token}{after}")
            }
            What::Wrote { token, batch } => format!("wrote batch {batch} with token {token}"),
            What::Invalid { late_ms, .. } => {
                format!(
                    "first check after the pause: term valid = no   (its deadline passed {late_ms} ms ago)"
                )
            }
            What::Rejected { token, highest } => {
                format!("late write with token {token}  ->  REJECTED by the ledger ({token} < {highest})")
            }
            What::Revoked { token, reason } => format!("term with token {token} ended: {reason}"),
            What::Stopped => "stopped".to_owned(),
            What::Valid { .. } | What::Killed | What::AskedToStop => return,
        };

        // One of the many accepted writes of a term is enough. The verdict counts the rejected ones.
        let is_same = |r: &Record| match (&r.what, &record.what) {
            (What::Wrote { token: one, .. }, What::Wrote { token: other, .. }) => one == other,
            _ => false,
        };
        if !self.records.iter().any(is_same) {
            self.say_at(record.at_ns, &name, &text);
        }
    }

    /// Stops every node, and shows their last records.
    async fn end(&mut self) {
        for node in &self.nodes {
            signal(node.pid, Signal::CONT);
            signal(node.pid, Signal::TERM);
        }

        let stop_timeout = self.lease * 2 + Duration::from_secs(3);
        for node in &mut self.nodes {
            if tokio::time::timeout(stop_timeout, node.child.wait()).await.is_err() {
                log::warn(format!("{} did not stop; killing it", node.name));
                self.records.push(Record { at_ns: boot_nanos(), pid: node.pid, what: What::Killed });
                if let Err(error) = node.child.kill().await {
                    log::warn(format!("cannot kill {}: {error}", node.name));
                }
            }
            for reader in node.readers.drain(..) {
                // The reader finishes when the process closes its pipe.
                drop(tokio::time::timeout(stop_timeout, reader).await);
            }
        }

        self.sender = None;
        while let Some(record) = self.receiver.recv().await {
            self.show(&record);
            self.records.push(record);
        }
    }

    /// Prints the verdict of the checker.
    fn close(&self, verdict: &Verdict) -> ExitCode {
        let shown = verdict.terms >= 3 && verdict.stale_writes_refused >= 1 && verdict.writes >= 3;
        let ok = shown && verdict.is_clean();

        match self.format {
            Format::Json => {
                output::json(&serde_json::json!({ "v": 1, "ok": ok, "verdict": verdict }));
            }
            Format::Text => {
                let tokens: Vec<String> = verdict.tokens.iter().map(ToString::to_string).collect();
                let writes = output::count(verdict.stale_writes_refused, "stale write", "stale writes");
                output::line(String::new());
                if verdict.is_clean() {
                    output::line(format!(
                        "checked: no two valid terms at once, tokens {}, every \"elected\" has one \"revoked\", \
                         {writes} refused",
                        tokens.join(" < ")
                    ));
                } else {
                    output::line(format!("check failed: {}", verdict.faults.join("; ")));
                }

                output::line(
                    "\nNext, run a command under a lock, see its lease, and list the other commands:",
                );
                output::line(next_steps().join("\n"));
            }
        }

        if ok { ExitCode::SUCCESS } else { ExitCode::from(INTERNAL) }
    }
}

fn next_steps() -> [String; 3] {
    // After `cargo demo` this program is not in the `PATH`, and `cargo run` would compile it again.
    let simba = quote(&env::args_os().next().unwrap_or_else(|| "simba".into()).to_string_lossy());
    let file = suggested_file().unwrap_or_else(|| env::temp_dir().join("simba.db"));
    let url = quote(&SqliteConfig::new(file).url());

    [format!("run hello --url {url} -- echo hi"), format!("status --all --url {url}"), "--help".to_owned()]
        .map(|arguments| format!("  {simba} {arguments}"))
}

fn signal(pid: u32, signal: Signal) {
    if let Some(pid) = i32::try_from(pid).ok().and_then(Pid::from_raw)
        && let Err(error) = kill_process(pid, signal)
        && error != rustix::io::Errno::SRCH
    {
        log::warn(format!("cannot signal process {}: {error}", pid.as_raw_nonzero()));
    }
}
