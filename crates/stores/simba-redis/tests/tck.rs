//! The conformance suite against Redis: a server of its own for each case. It counts its tokens, because
//! the clock would hide a lost one. The other runs of the suite use the default.

mod fixture;

use std::{
    process::ExitCode,
    sync::{Arc, Mutex},
};

use fixture::RedisUnderTest;
use simba_services::Redis;

fn main() -> ExitCode {
    // The log survives a kill without fsync, so no case waits for the disk.
    let start = || Redis::start_with(&["--save", "", "--appendonly", "yes", "--appendfsync", "no"]);
    simba_tck::backend::run(move || {
        Box::new(RedisUnderTest::new(&Arc::new(Mutex::new(start())), "&tokens=counter"))
    })
}
