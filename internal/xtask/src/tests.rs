//! Runs the tests of a tier, each in its [lane](crate::lanes).

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    process::{Command, Stdio},
    sync::{Mutex, PoisonError},
    thread,
    time::Duration,
};

use crate::{
    background,
    install::Skips,
    lanes::Lane,
    rustdoc,
    steps::{Counted, Report, cargo, clock, say},
    suites::{self, ENDED_AFTER, Program, THOROUGH_ENDED_AFTER},
    tiers::{self, FULL_BUILD, Group, THOROUGH, Tier},
};

/// How many of the slowest tests are named.
const NAMED: usize = 20;

/// The programs that take minutes. They start first, so that the short ones fill the gap at the end.
const SLOWEST: &[&str] = &["simba-cli:it", "simba-lease:stores", "simba-python:pytest"];

/// A program that runs tests, with its arguments.
struct Job {
    name: String,
    command: Command,
    lane: Lane,
}

/// What came of one program.
struct Outcome {
    ok: bool,
    counted: Counted,
    slow: Vec<(Duration, String)>,
}

/// Runs the tier's tests whose paths are not yet in `done`, adds them to it, and names the slowest.
pub(crate) fn run(
    report: &mut Report,
    programs: &[Program],
    tier: Tier,
    skips: &Skips,
    done: &mut BTreeSet<String>,
) {
    let mut jobs = Vec::new();
    if matches!(tier, Tier::Ci | Tier::Thorough(Group::Rest)) {
        jobs.push(examples());
    }
    report.check(&format!("{}: list", tier.name()), || {
        let add = |program| jobs_of(program, tier, skips, done).map(|more| jobs.extend(more)).err();
        programs.iter().filter_map(add).collect()
    });

    let name = format!("{}: tests", tier.name());
    say!("\n==== {name}");
    let start = clock();
    let outcomes = run_lanes(jobs);

    let mut counted = Counted::default();
    outcomes.iter().for_each(|outcome| counted.add(outcome.counted));
    let ok = outcomes.iter().all(|outcome| outcome.ok);

    let mut slow: Vec<_> = outcomes.into_iter().flat_map(|outcome| outcome.slow).collect();
    slow.sort_by(|a, b| b.cmp(a));
    say!("\nthe slowest tests:");
    for (took, name) in slow.iter().take(NAMED) {
        say!("{:6.1}s  {name}", took.as_secs_f64());
    }
    report.add(&name, ok, start, counted);
}

fn run_lanes(mut jobs: Vec<Job>) -> Vec<Outcome> {
    let [alone, simulations] =
        [Lane::Alone, Lane::Background].map(|lane| jobs.extract_if(.., |job| job.lane == lane).collect());
    jobs.sort_by_key(|job| (job.lane, Reverse(SLOWEST.contains(&job.name.as_str()))));

    let (mut outcomes, real_time) =
        background::beside(|| run_all(simulations, 1), || [run_all(alone, 1), run_all(jobs, 2)]);
    outcomes.extend(real_time.into_iter().flatten());
    outcomes
}

fn run_all(jobs: Vec<Job>, at_once: usize) -> Vec<Outcome> {
    let left = Mutex::new(jobs.into_iter());
    let next = || left.lock().unwrap_or_else(PoisonError::into_inner).next();
    let work = || std::iter::from_fn(next).map(run_one).collect::<Vec<_>>();
    thread::scope(|scope| {
        let workers: Vec<_> = (0..at_once).map(|_| scope.spawn(work)).collect();
        workers.into_iter().flat_map(|worker| worker.join().expect("a worker does not panic")).collect()
    })
}

fn examples() -> Job {
    let mut command = cargo(&[&["test", "--doc"], FULL_BUILD].concat());
    suites::lint(&mut command);
    rustdoc::stand_before(&mut command);
    Job { name: "examples in the documentation".into(), command, lane: Lane::Alone }
}

fn cores() -> usize {
    thread::available_parallelism().map_or(1, usize::from)
}

/// The jobs that run the selected tests of a program: one for each lane that has any.
fn jobs_of(
    program: &Program,
    tier: Tier,
    skips: &Skips,
    done: &mut BTreeSet<String>,
) -> Result<Vec<Job>, String> {
    let is_standard = program.has_standard_harness();
    // A conformance suite starts its server before it lists anything, so it is selected as a whole.
    let mut tests = if is_standard { program.tests()? } else { vec![String::new()] };
    if matches!(tier, Tier::First | Tier::Check)
        && program.package == "simba-cli"
        && let Some(test) = tests.iter().find(|test| tiers::needs_server(program, test))
    {
        return Err(format!(
            "{test} needs a server, and would fail a plain `cargo test`: put it behind the feature server-tests"
        ));
    }

    tests.retain(|test| {
        tier.runs(program, test)
            && !skips.words.iter().any(|word| program.needs(test, word))
            && done.insert(program.path_of(test))
    });

    let mut lanes: BTreeMap<Lane, Vec<String>> = BTreeMap::new();
    for test in tests {
        lanes.entry(Lane::of(program, &test, tier)).or_default().push(test);
    }

    let job = |(lane, tests): (Lane, Vec<String>)| {
        // The background gets no processor time for as long as the others need it.
        let is_long = matches!(tier, Tier::Thorough(_)) || lane == Lane::Background;
        let mut command = program.command(if is_long { THOROUGH_ENDED_AFTER } else { ENDED_AFTER });

        if is_standard {
            // The harness tells times only with its unstable options, which this variable allows at run time.
            command.args(["-Z", "unstable-options", "--report-time"]).env("RUSTC_BOOTSTRAP", "1");
            command.arg(format!("--test-threads={}", lane.tests_per_core() * cores()));
            command.arg("--exact").args(tests);
        } else {
            let thorough = (!matches!(tier, Tier::Thorough(_))).then_some(&THOROUGH);
            command.args(skips.words.iter().chain(thorough).flat_map(|word| ["--skip", word]));
        }
        Job { name: program.name(), command, lane }
    };
    Ok(lanes.into_iter().map(job).collect())
}

fn run_one(Job { name, mut command, lane }: Job) -> Outcome {
    let start = clock();
    let text = tempfile::tempfile().and_then(|file| {
        let out = file.try_clone()?;
        let err = file.try_clone()?;
        let status = command.stdin(Stdio::null()).stdout(out).stderr(err).status()?;
        Ok((status, read(file)?))
    });
    let took = start.elapsed();

    let (ok, text) = match text {
        Ok((status, text)) if status.code() == Some(124) => {
            (false, format!("{text}\nended after {} s", took.as_secs()))
        }
        Ok((status, text)) => (status.success(), text),
        Err(error) => (false, format!("cannot run it: {error}")),
    };
    let mut counted = Counted::default();
    text.lines().for_each(|line| counted.take(line));

    let word = if ok { "ok    " } else { "FAILED" };
    let mut said = format!("{word}  {name:30} {:6.1}s {:4} tests  {lane}", took.as_secs_f64(), counted.ran());
    if !ok {
        let told = text.lines().filter(|line| !(line.starts_with("test ") && line.contains(" ... ok")));
        said.extend(told.flat_map(|line| ["\n", line]));
    }
    // In one piece, because other programs finish meanwhile.
    say!("{said}");

    let slow = text.lines().filter_map(timed).map(|(took, test)| (took, format!("{name} {test}"))).collect();
    Outcome { ok, counted, slow }
}

/// Reads what a program has printed into the file.
fn read(mut file: std::fs::File) -> std::io::Result<String> {
    use std::io::{Read, Seek};
    let mut bytes = Vec::new();
    file.rewind()?;
    file.read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy_owned(bytes))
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
