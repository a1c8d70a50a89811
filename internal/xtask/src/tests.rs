//! Runs the test programs side by side: most of them wait for leases to end, and leave the processor idle meanwhile.

use std::{
    process::{Command, Stdio},
    sync::{Mutex, PoisonError},
    thread,
    time::Duration,
};

use crate::{
    rustdoc,
    skips::Skips,
    steps::{Counted, Report, cargo, clock, say},
    suites::{self, ENDED_AFTER, Program},
};

/// Tests that only the long run needs have this word in their path.
const THOROUGH: &str = "thorough";

/// The programs that take longest, so that they begin first.
const LONGEST: &[&str] = &[
    "simba-lease:stores",
    "simba-cli:it",
    "examples in the documentation",
    "simba-kubernetes:tck_kubernetes",
    "simba-zookeeper:faults",
    "simba-python:pytest",
    "simba-etcd:faults",
    "simba-lease:client",
    "simba-zookeeper:tck",
    "simba-etcd:tck",
    "simba-redis:faults",
    "simba-sql:mysql",
    "simba-sql:postgres",
    "simba-sql:tck_postgres",
    "simba-etcd:fencing",
    "simba-sql:tck",
    "simba-redis:tck",
    "simba-services:servers",
    "simba-sql:tck_mysql",
];

/// How many of the slowest tests are named.
const NAMED: usize = 20;

/// The programs that test the apparatus of other tests, and the chaos test.
const OF_APPARATUS: &[&str] = &[
    "simba-chaos:chaos",
    "simba-services:servers",
    "simba-proxy:faults",
    "simba-memory:flaws",
    "simba-tck:fencing",
];

/// How much is run. Each includes the one before.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Extent {
    /// The quick tests of the product.
    Quick,
    /// Also the documentation with its examples, and the tests of the apparatus.
    Ci,
    Thorough,
}

/// A program that runs tests, with its arguments.
struct Job {
    name: String,
    command: Command,
}

/// What came of one program.
struct Outcome {
    ok: bool,
    counted: Counted,
    slow: Vec<(Duration, String)>,
}

/// Runs the selected programs, several at once, and names the slowest tests.
pub(crate) fn run(
    report: &mut Report,
    programs: &[Program],
    documented: &[&str],
    extent: Extent,
    skips: &Skips,
) {
    say!("\n==== tests");
    let start = clock();
    let mut jobs: Vec<Job> = programs
        .iter()
        .filter(|program| !skips.whole(program))
        .map(|program| job(program, extent, skips))
        .collect();
    if extent == Extent::Quick {
        jobs.retain(|job| !OF_APPARATUS.contains(&job.name.as_str()));
        report.leave_out(
            "the documentation, the chaos test and the tests of the test apparatus; `cargo xtask ci` adds them".into(),
        );
    } else {
        jobs.push(examples(documented));
    }
    jobs.sort_by_key(|job| LONGEST.iter().position(|&name| name == job.name).unwrap_or(LONGEST.len()));
    let left = Mutex::new(jobs.into_iter());
    let next = || left.lock().unwrap_or_else(PoisonError::into_inner).next();
    let work = || std::iter::from_fn(next).map(run_one).collect::<Vec<_>>();
    let outcomes: Vec<Outcome> = thread::scope(|scope| {
        let workers: Vec<_> = (0..2 * cores()).map(|_| scope.spawn(work)).collect();
        workers.into_iter().flat_map(|worker| worker.join().expect("a worker does not panic")).collect()
    });
    let mut counted = Counted::default();
    outcomes.iter().for_each(|outcome| counted.add(outcome.counted));
    let ok = outcomes.iter().all(|outcome| outcome.ok);
    let mut slow: Vec<_> = outcomes.into_iter().flat_map(|outcome| outcome.slow).collect();
    slow.sort_by(|a, b| b.cmp(a));
    say!("\nthe slowest tests:");
    for (took, name) in slow.iter().take(NAMED) {
        say!("{:6.1}s  {name}", took.as_secs_f64());
    }
    report.add("tests", ok, start.elapsed(), counted);
}

fn examples(documented: &[&str]) -> Job {
    let mut command = cargo(&[&["test", "--doc"], documented].concat());
    suites::lint(&mut command);
    rustdoc::stand_before(&mut command);
    Job { name: "examples in the documentation".into(), command }
}

fn cores() -> usize {
    thread::available_parallelism().map_or(1, usize::from)
}

fn job(program: &Program, extent: Extent, skips: &Skips) -> Job {
    let mut command = program.command();
    if program.has_standard_harness() {
        // The harness tells times only with its unstable options, which this variable allows at run time.
        command.args(["-Z", "unstable-options", "--report-time"]).env("RUSTC_BOOTSTRAP", "1");
    }
    if extent != Extent::Thorough {
        command.args(["--skip", THOROUGH]);
    }
    for skipped in skips.words(program) {
        command.args(["--skip", &skipped]);
    }
    if std::env::var_os("RUST_TEST_THREADS").is_none() {
        command.env("RUST_TEST_THREADS", (2 * cores()).to_string());
    }
    Job { name: program.name(), command }
}

fn run_one(Job { name, mut command }: Job) -> Outcome {
    let start = clock();
    let text = tempfile::tempfile().and_then(|file| {
        let (out, err) = (file.try_clone()?, file.try_clone()?);
        let status = command.stdin(Stdio::null()).stdout(out).stderr(err).status()?;
        Ok((status, read(file)?))
    });
    let took = start.elapsed();
    let (ok, text) = match text {
        Ok((status, text)) if status.code() == Some(124) => {
            (false, format!("{text}\nended after {ENDED_AFTER} s"))
        }
        Ok((status, text)) => (status.success(), text),
        Err(error) => (false, format!("cannot run it: {error}")),
    };
    let mut counted = Counted::default();
    text.lines().for_each(|line| counted.take(line));
    let word = if ok { "ok    " } else { "FAILED" };
    say!("{word}  {name:28} {:6.1}s  {} tests", took.as_secs_f64(), counted.ran());
    if !ok {
        let told = text.lines().filter(|line| !(line.starts_with("test ") && line.contains(" ... ok")));
        told.for_each(|line| say!("{line}"));
    }
    let slow = text.lines().filter_map(timed).map(|(took, test)| (took, format!("{name} {test}"))).collect();
    Outcome { ok, counted, slow }
}

/// Reads what a program has printed into the file.
fn read(mut file: std::fs::File) -> std::io::Result<String> {
    use std::io::{Read, Seek};
    let mut bytes = Vec::new();
    file.rewind()?;
    file.read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// The time of a test from its line: `test rules::a ... ok <1.234s>`.
fn timed(line: &str) -> Option<(Duration, &str)> {
    let (name, rest) = line.strip_prefix("test ")?.split_once(" ... ")?;
    let seconds = rest.rsplit_once('<')?.1.strip_suffix("s>")?.parse().ok()?;
    Some((Duration::try_from_secs_f64(seconds).ok()?, name))
}

#[cfg(test)]
mod unit {
    use super::*;

    #[test]
    fn times_are_read_from_the_lines_of_tests() {
        let read = |line| timed(line).map(|(took, name)| (took.as_millis(), name));
        assert_eq!(read("test rules::a ... ok <1.234s>"), Some((1234, "rules::a")));
        assert_eq!(read("test rules::a ... FAILED <0.001s>"), Some((1, "rules::a")));
        assert_eq!(read("test rules::a ... ok"), None);
        assert_eq!(read("a line of a test ... ok <1.000s>"), None);
    }
}
