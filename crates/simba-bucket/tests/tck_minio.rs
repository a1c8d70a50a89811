//! The conformance suite on a real MinIO. The cases share it, so none restarts or freezes it; the chaos test does that.

mod support;

use std::process::ExitCode;

use simba_services::Minio;
use simba_tck::{backend::run_only, skips};

use support::{shifted::is_large, stage};

/// Each of these writes hundreds of objects, which takes MinIO seconds.
const SLOW: [&str; 5] =
    ["look_alike", "at_the_same_instant", "two_owners_that_race", "everything_at_once", "never_used_again"];

fn main() -> ExitCode {
    let server = Minio::start();
    let url: String = server.url("suite");
    let is_quick = |case: &str| !is_large(case) && !SLOW.iter().any(|part| case.contains(part));
    run_only(move || stage(&url), Some(2), |case| is_quick(case) || !skips("thorough"))
}
