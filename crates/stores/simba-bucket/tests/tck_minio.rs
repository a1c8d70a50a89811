//! The conformance suite on a real MinIO. The cases share it, so none restarts or freezes it; the chaos test
//! does that.

mod support;

use std::process::ExitCode;

use simba_services::Minio;
use simba_tck::{backend::run_only, skips};

use support::{fixture, is_quick};

fn main() -> ExitCode {
    let server = Minio::start();
    let url: String = server.url("suite");
    run_only(move || fixture(&url), Some(2), |case| is_quick(case) || !skips("thorough"))
}
