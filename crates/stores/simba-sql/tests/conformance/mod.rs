//! What the conformance runs of PostgreSQL and MySQL have in common.

use std::{process::ExitCode, sync::Arc, time::Duration};

use simba_backend::{DynBackend, Namespace};
use simba_tck::{
    backend::{Store, judge_only, left_out, run_only},
    failed,
};

/// Databases on a server.
pub(crate) trait Databases: Clone + Send + 'static {
    /// Cases that wait, because their call reads the server's own clock and not the one that the tests move.
    const IN_REAL_TIME: &[&str] = &[];

    /// The same server with databases that are made of other statements.
    fn bent(&self, sql: &str) -> Self;

    /// A database without sessions and leases. If it restarts, cases may restart the server, which nobody
    /// else uses meanwhile.
    fn store(&self, namespace: Option<Namespace>, restarts: bool) -> Box<dyn Store>;
}

struct InRealTime(Box<dyn Store>);

impl Store for InRealTime {
    fn handle(&self) -> Arc<dyn DynBackend> {
        self.0.handle()
    }

    fn advance(&self, by: Duration) {
        std::thread::sleep(by);
    }
}

pub(crate) fn passes<D: Databases>(databases: &D, namespace: Option<Namespace>) -> bool {
    let databases = databases.clone();
    let make = move || databases.store(namespace.clone(), false);
    let waits = |name: &str| D::IN_REAL_TIME.contains(&name);

    let judged = judge_only(|| Box::new(InRealTime(make())), waits);
    let failures: Vec<_> = judged.iter().filter(|case| case.verdict.is_err()).collect();
    eprintln!("in real time: {} cases, failed: {failures:?}", judged.len());

    let others = run_only(make, None, |name| !waits(name));
    judged.len() == D::IN_REAL_TIME.len() && failures.is_empty() && others == ExitCode::SUCCESS
}

pub(crate) fn passes_over_restarts(databases: &impl Databases) -> bool {
    let left = left_out(|| databases.store(None, false));
    let judged = judge_only(|| databases.store(None, true), |name| left.contains(&name));
    let failures: Vec<_> = judged.iter().filter(|case| case.verdict.is_err()).collect();
    eprintln!("over restarts: {} cases, failed: {failures:?}", judged.len());
    judged.len() >= 2 && failures.is_empty()
}

/// A mistake in the schema: its name, each text as it should be and as it is with the mistake, and the case
/// that must fail.
pub(crate) type Mistake = (&'static str, &'static [(&'static str, &'static str)], &'static str);

pub(crate) fn catches_all(databases: &impl Databases, shipped: &str, mistakes: &[Mistake]) -> bool {
    let is_caught = |(mistake, edits, case): &Mistake| {
        let mut sql = shipped.to_owned();
        for (right, wrong) in *edits {
            assert!(sql.contains(right), "{mistake}: the schema has no {right:?}");
            sql = sql.replacen(right, wrong, 1);
        }
        let bent = databases.bent(&sql);
        let is_caught = failed(&judge_only(|| bent.store(None, false), |name| name == *case)) == [*case];
        eprintln!("{}: {mistake}", if is_caught { "caught" } else { "MISSED" });
        is_caught
    };
    mistakes.iter().filter(|mistake| !is_caught(mistake)).count() == 0
}
