//! What each phase of a load costs this process and its Redis.

use std::{fmt, fs, time::Duration};

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use simba::redis::redis::{self, Connection, InfoDict};
use simba_bench::{Result, cpu_time};

/// A phase that takes more seconds of CPU time terminates its process.
pub(crate) const CPU_LIMIT: u64 = 120;

pub(crate) struct Cost {
    pub(crate) phase: String,
    /// In seconds.
    pub(crate) cpu: f64,
    /// The peak so far, in kB above that of a process with an idle client.
    memory: f64,
    calls: f64,
}

impl Cost {
    /// Reads a line of [`Meter::end`].
    pub(crate) fn parse(line: &str) -> Result<Self> {
        let [phase, cpu, memory, calls] = Vec::from_iter(line.split(' '))[..] else {
            return Err(format!("{line:?} is no measurement").into());
        };
        Ok(Self {
            phase: phase.to_owned(),
            cpu: cpu.parse()?,
            memory: memory.parse()?,
            calls: calls.parse()?,
        })
    }

    pub(crate) fn ratios_to(&self, other: &Self) -> String {
        let ratios = [self.cpu / other.cpu, self.memory / other.memory, self.calls / other.calls];
        ratios.map(|ratio| format!("{ratio:.1}")).join(" | ")
    }
}

impl fmt::Display for Cost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.2} s, {:.0} MB, {} calls", self.cpu, self.memory / 1e3, self.calls)
    }
}

pub(crate) struct Meter {
    server: Connection,
    idle_memory: Option<u64>,
    cpu_before: Duration,
    calls_before: u64,
}

impl Meter {
    pub(crate) fn new(url: &str) -> Result<Self> {
        limit(Resource::Core, 0)?;
        let server = redis::Client::open(url)?.get_connection()?;
        Ok(Self { server, idle_memory: None, cpu_before: Duration::ZERO, calls_before: 0 })
    }

    pub(crate) fn begin(&mut self) -> Result<()> {
        self.idle_memory.get_or_insert(peak_memory()?);
        self.calls_before = self.calls()?;
        self.cpu_before = cpu_time();
        limit(Resource::Cpu, self.cpu_before.as_secs() + 1 + CPU_LIMIT)
    }

    /// Prints the cost of a phase, and begins the next.
    pub(crate) fn end(&mut self, phase: &str) -> Result<()> {
        let cpu = (cpu_time() - self.cpu_before).as_secs_f64();
        let memory = peak_memory()?.saturating_sub(self.idle_memory.unwrap_or(0));
        let calls = self.calls()? - self.calls_before;

        println!("{phase} {cpu} {memory} {calls}");
        self.begin()
    }

    /// Waits for a second in which the store gets no more calls than the polls of an idle load.
    pub(crate) async fn settle(&mut self, size: u32) -> Result<()> {
        loop {
            let before = self.calls()?;
            tokio::time::sleep(Duration::from_secs(1)).await;
            if self.calls()? - before <= u64::from(size / 100) {
                return Ok(());
            }
        }
    }

    /// Each call is a script.
    fn calls(&mut self) -> Result<u64> {
        let stats: InfoDict = redis::cmd("INFO").arg("commandstats").query(&mut self.server)?;
        let calls = |command: &String| -> Option<u64> {
            stats.get::<String>(command)?.strip_prefix("calls=")?.split(',').next()?.parse().ok()
        };
        Ok(stats.keys().filter(|command| command.starts_with("cmdstat_eval")).filter_map(calls).sum())
    }
}

fn limit(resource: Resource, to: u64) -> Result<()> {
    Ok(setrlimit(resource, Rlimit { current: Some(to), ..getrlimit(resource) })?)
}

fn peak_memory() -> Result<u64> {
    let status = fs::read_to_string("/proc/self/status")?;
    let peak = status.lines().find_map(|line| line.strip_circumfix("VmHWM:", "kB"));
    Ok(peak.ok_or("the kernel reports no peak of memory")?.trim().parse()?)
}
