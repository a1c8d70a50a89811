//! Test kits: one for authors of a backend, and one for owners of a resource that leases protect.
//!
//! # A backend
//! [`backend`] is the conformance suite. It has a named test case for each promise of the clauses C1 to C21
//! in `simba-backend`. Run it from a test file of your own with `harness = false`:
//!
//! ```no_run
//! # use std::{sync::Arc, time::Duration};
//! # use simba_backend::{DynBackend, LeaseName};
//! struct Mine; // an empty store
//!
//! impl simba_tck::backend::Store for Mine {
//!     fn handle(&self) -> Arc<dyn DynBackend> {
//! #       unimplemented_backend()
//!         // another connection to this same store
//!     }
//!     fn advance(&self, by: Duration) {
//!         // advance the store's clock by this much, or wait
//!         std::thread::sleep(by);
//!     }
//! }
//!
//! fn main() -> std::process::ExitCode {
//!     simba_tck::backend::run(|| Box::new(Mine))
//! }
//! # fn unimplemented_backend() -> Arc<dyn DynBackend> { panic!() }
//! ```
//!
//! # A resource
//! [`fencing`] checks that your resource refuses a former owner, atomically and for all tokens.
//!
//! # Failing servers
//! [`rig`] helps to test a backend on a real server that fails, and [`trouble`] has the failures that each
//! backend must survive.
//!
//! The suite prints the cases that it leaves out because the backend does not claim their capability.

use std::{io::Write as _, process::ExitCode, sync::Arc};

use parking_lot::Mutex;

pub mod backend;
pub mod fencing;
pub mod rig;
mod shortcuts;
pub mod trouble;

pub use shortcuts::Shortcuts;

/// The result of a case: `Ok`, or what is wrong.
pub type Verdict = Result<(), String>;

/// Returns from a case with what is wrong, unless the condition holds.
macro_rules! ensure {
    ($condition:expr, $($text:tt)+) => {
        if !$condition {
            return Err(format!($($text)+));
        }
    };
}
pub(crate) use ensure;

/// Like `ensure!` for `actual == expected`, with both values in the message.
macro_rules! ensure_eq {
    ($actual:expr, $expected:expr, $what:literal $(,)?) => {
        match (&$actual, &$expected) {
            (actual, expected) => {
                if *actual != *expected {
                    return Err(format!("{}: expected {expected:?}, got {actual:?}", $what));
                }
            }
        }
    };
}
pub(crate) use ensure_eq;

/// A case and its result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Judged {
    /// The name of the case.
    pub name: &'static str,
    /// Its result.
    pub verdict: Verdict,
}

/// The names of the cases that failed.
#[must_use]
pub fn failed(judged: &[Judged]) -> Vec<&'static str> {
    judged.iter().filter(|case| case.verdict.is_err()).map(|case| case.name).collect()
}

/// Whether the command line of this test program skips this name, as `-- --skip NAME` does.
#[must_use]
pub fn skips(name: &str) -> bool {
    libtest_mimic::Arguments::from_args().skip.iter().any(|left_out| name.contains(left_out))
}

fn runtime() -> Result<tokio::runtime::Runtime, String> {
    let built = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    built.map_err(|error| format!("cannot start a runtime: {error}"))
}

/// A case that is ready to run.
type Ready = (&'static str, Box<dyn FnOnce() -> Verdict + Send>);

/// How many of the slowest cases are named with their times.
const SLOWEST: usize = 10;

/// Runs cases as a test program does, `at_once` together unless the command line says another number. Prints
/// the lines of cargo's own test runner, then the slowest cases.
fn conclude(cases: impl Iterator<Item = Ready>, at_once: Option<usize>) -> ExitCode {
    let times = Arc::new(Mutex::new(Vec::new()));
    let trial = |(name, body): Ready| {
        let times = Arc::clone(&times);
        libtest_mimic::Trial::test(name, move || {
            let start = rig::now();
            let verdict = body();
            let word = if verdict.is_ok() { "ok" } else { "FAILED" };
            times.lock().push((start.elapsed(), name, word));
            verdict.map_err(Into::into)
        })
    };
    let trials = cases.map(trial).collect();

    let mut arguments = libtest_mimic::Arguments::from_args();
    arguments.test_threads = arguments.test_threads.or(at_once);
    let code = libtest_mimic::run(&arguments, trials).exit_code();

    let mut times = times.lock();
    times.sort_unstable();
    for (took, name, word) in times.iter().rev().take(SLOWEST) {
        // A closed standard output must not fail the suite.
        writeln!(std::io::stdout(), "test {name} ... {word} <{:.3}s>", took.as_secs_f64()).ok();
    }

    code
}
