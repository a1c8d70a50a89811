//! Steps: each is run, timed, and its own closing lines are counted.

use std::{
    io::{BufRead, BufReader},
    panic::{AssertUnwindSafe, catch_unwind},
    process::{Command, ExitCode, Stdio},
    sync::{Arc, Mutex, mpsc},
    thread,
    time::{Duration, Instant},
};

/// Prints a line. Whoever read it may have gone, which is no fault of a check.
macro_rules! say {
    ($($text:tt)*) => {
        // The test harness captures only `println`.
        if cfg!(test) {
            println!($($text)*)
        } else {
            drop(std::io::Write::write_fmt(&mut std::io::stdout(), format_args!("{}\n", format_args!($($text)*))))
        }
    };
}
pub(crate) use say;

/// A call of the cargo that runs this.
pub(crate) fn cargo(args: &[&str]) -> Command {
    let mut command = builder(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    command.args(args);
    command
}

/// A call of cargo, or of a script that calls it.
pub(crate) fn builder(program: impl AsRef<std::ffi::OsStr>) -> Command {
    let mut command = Command::new(program);
    // Cargo has set these for this program. Build scripts watch them, and would rebuild what a plain call of
    // cargo has built.
    for (name, _) in std::env::vars_os() {
        if name
            .to_str()
            .is_some_and(|name| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_"))
        {
            command.env_remove(name);
        }
    }
    command
}

/// What was run, and what came of it.
pub(crate) struct Report {
    begun: Instant,
    is_background: bool,
    steps: Vec<Step>,
    left_out: Vec<String>,
}

struct Step {
    name: String,
    ok: bool,
    is_background: bool,
    /// Since the command began.
    started_after: Duration,
    took: Duration,
    counted: Counted,
}

/// Tests as their runners counted them, in their own closing lines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Counted {
    passed: u64,
    failed: u64,
    ignored: u64,
}

impl Counted {
    /// Takes a line in, if it is a runner's closing line:
    /// `test result: ok. 3 passed; 0 failed; 0 ignored; ..`.
    pub(crate) fn take(&mut self, line: &str) {
        let Some(rest) = line.trim_start().strip_prefix("test result: ") else { return };
        let number = |word: &str| {
            rest.split(['.', ';'])
                .map(str::trim)
                .find_map(|part| part.strip_suffix(word)?.trim().parse::<u64>().ok())
                .unwrap_or(0)
        };
        self.passed += number("passed");
        self.failed += number("failed");
        self.ignored += number("ignored");
    }

    pub(crate) const fn add(&mut self, other: Self) {
        self.passed += other.passed;
        self.failed += other.failed;
        self.ignored += other.ignored;
    }

    pub(crate) const fn ran(self) -> u64 {
        self.passed + self.failed
    }
}

#[expect(clippy::disallowed_methods, reason = "tells how long a step took, and nothing depends on it")]
pub(crate) fn clock() -> Instant {
    Instant::now()
}

impl Report {
    pub(crate) fn new() -> Self {
        Self { begun: clock(), is_background: false, steps: Vec::new(), left_out: Vec::new() }
    }

    /// An empty report for steps that run beside those of this one.
    pub(crate) fn for_background(&self) -> Self {
        Self { begun: self.begun, is_background: true, ..Self::new() }
    }

    pub(crate) fn append(&mut self, other: Self) {
        self.steps.extend(other.steps);
        self.left_out.extend(other.left_out);
    }

    /// Runs a command, showing what it prints.
    pub(crate) fn run(&mut self, name: &str, mut command: Command) {
        say!("\n==== {name}");
        let start = clock();
        let counted = Arc::new(Mutex::new(Counted::default()));
        let ok = match command.stdout(Stdio::piped()).spawn() {
            Ok(mut child) => {
                let (read, is_read) = mpsc::channel();
                if let Some(out) = child.stdout.take() {
                    let counted = Arc::clone(&counted);
                    thread::spawn(move || {
                        show(BufReader::new(out), &counted);
                        // Nobody may wait for it any more.
                        read.send(()).ok();
                    });
                }

                let status = child.wait();
                // Whatever a failed test has left behind may have the output open for ever.
                if is_read.recv_timeout(Duration::from_secs(10)).is_err() {
                    say!(
                        "xtask: a process that {name} left behind has its output open, or it could not be read"
                    );
                }
                status.is_ok_and(|status| status.success())
            }
            Err(error) => {
                say!("xtask: {name} cannot be started: {error}");
                false
            }
        };

        let counted = *counted.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        self.add(name, ok, start, counted);
    }

    /// Runs a command, or reports why there is none.
    pub(crate) fn try_run(&mut self, name: &str, command: Result<Command, String>) {
        match command {
            Ok(command) => self.run(name, command),
            Err(why) => self.check(name, || vec![why]),
        }
    }

    /// Runs a check of this program.
    pub(crate) fn check(&mut self, name: &str, check: impl FnOnce() -> Vec<String>) {
        say!("\n==== {name}");
        let start = clock();
        let faults = check();
        faults.iter().for_each(|fault| say!("{fault}"));
        self.add(name, faults.is_empty(), start, Counted::default());
    }

    /// Records a step that has just finished. It prints the time at once, for a log that is cut off later.
    pub(crate) fn add(&mut self, name: &str, ok: bool, start: Instant, counted: Counted) {
        let ok = ok && counted.failed == 0 && counted.ignored == 0;
        let took = start.elapsed();
        say!("---- {name}: {} after {:.1}s", if ok { "ok" } else { "FAILED" }, took.as_secs_f64());

        self.steps.push(Step {
            name: name.to_owned(),
            ok,
            is_background: self.is_background,
            started_after: start.duration_since(self.begun),
            took,
            counted,
        });
    }

    /// Names what is not run, and why.
    pub(crate) fn leave_out(&mut self, what: String) {
        if !self.left_out.contains(&what) {
            self.left_out.push(what);
        }
    }

    /// Runs steps that have a summary of their own, and records them here as one.
    pub(crate) fn part(&mut self, name: &str, steps: impl FnOnce(&mut Self)) {
        say!("\n======== {name}");
        let mut own = Self::new();
        if catch_unwind(AssertUnwindSafe(|| steps(&mut own))).is_err() {
            own.check("xtask", || vec!["it has panicked; the message is above".into()]);
        }
        own.print_table();

        let mut counted = Counted::default();
        own.steps.iter().for_each(|step| counted.add(step.counted));
        self.add(name, own.steps.iter().all(|step| step.ok), own.begun, counted);
        own.left_out.into_iter().for_each(|what| self.leave_out(what));
    }

    /// How many tests have passed, and how many failed. A step that fails without a failed test counts as
    /// one failure.
    fn totals(&self) -> (u64, u64) {
        let passed = self.steps.iter().map(|step| step.counted.passed).sum();
        let failed = self.steps.iter().map(|step| step.counted.failed.max(u64::from(!step.ok))).sum();
        (passed, failed)
    }

    /// Prints the summary.
    pub(crate) fn close(mut self) -> ExitCode {
        self.print_table();
        for what in &self.left_out {
            say!("not run: {what}");
        }

        let (passed, failed) = self.totals();
        say!("{passed} passed, {failed} failed");
        if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
    }

    fn print_table(&mut self) {
        say!("\n==== summary");
        self.steps.sort_by_key(|step| step.started_after);
        say!("{:6}  {:28} {:>6} {:>8}", "", "step", "start", "took");
        for Step { name, ok, is_background, started_after, took, counted } in &self.steps {
            let word = if *ok { "ok" } else { "FAILED" };
            let tests = counted.ran();
            let tests = if tests == 0 { String::new() } else { format!("  {tests} tests") };
            let place = if *is_background { "  in the background" } else { "" };
            say!(
                "{word:6}  {name:28} {:5}s {:7.1}s{tests}{place}",
                started_after.as_secs(),
                took.as_secs_f64()
            );

            if counted.ignored > 0 {
                say!(
                    "        {} of its tests were ignored; only sweeps named `thorough` may be",
                    counted.ignored
                );
            }
        }

        say!("{:6}  {:28} {:6} {:7.1}s", "", "total", "", self.begun.elapsed().as_secs_f64());
    }
}

fn show(reader: impl BufRead, counted: &Mutex<Counted>) {
    for line in reader.lines().map_while(Result::ok) {
        counted.lock().unwrap_or_else(std::sync::PoisonError::into_inner).take(&line);
        say!("{line}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn closing_lines_are_counted() {
        let mut counted = Counted::default();
        counted.take(
            "test result: ok. 88 passed; 0 failed; 1 ignored; 0 measured; 0 filtered out; finished in 0.06s",
        );
        counted.take("test result: FAILED. 3 passed; 2 failed; 0 ignored; 0 measured");
        counted.take("test sessions::a ... ok");
        assert_eq!(counted, Counted { passed: 91, failed: 2, ignored: 1 });
    }

    #[test]
    fn only_tests_pass_but_any_step_can_fail() {
        let totals = |ok, passed, failed, ignored| {
            let mut report = Report::new();
            report.add("step", ok, clock(), Counted { passed, failed, ignored });
            report.totals()
        };

        assert_eq!(totals(true, 3, 0, 0), (3, 0));
        assert_eq!(totals(false, 3, 2, 0), (3, 2));
        assert_eq!(totals(false, 0, 0, 0), (0, 1));
        assert_eq!(totals(true, 3, 0, 1), (3, 1));
    }

    #[test]
    fn a_failed_part_does_not_stop_the_next() {
        let mut report = Report::new();
        report.part("fails", |own| own.check("step", || vec!["a fault".into()]));
        report.part("panics", |_| panic!("a bug"));
        report.part("passes", |own| own.check("step", Vec::new));

        assert_eq!(Vec::from_iter(report.steps.iter().map(|step| step.ok)), [false, false, true]);
        assert_eq!(report.close(), ExitCode::FAILURE);
    }
}
