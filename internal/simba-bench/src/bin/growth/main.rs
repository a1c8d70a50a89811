//! Measures whether ten times the work costs ten times as much, on Redis. Name loads to measure only those.
//!
//! Each load and size has a process and a server of its own, so that none inherits memory or names.

mod loads;
mod meter;

use std::{
    os::unix::process::ExitStatusExt,
    process::{Command, Stdio},
};

use rustix::process::Signal;
use simba_bench::Result;
use simba_services::Redis;

use self::{
    loads::LOADS,
    meter::{CPU_LIMIT, Cost, Meter},
};

fn main() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    if let [word, load, size, url] = arguments.as_slice()
        && word == "process"
    {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        return runtime.block_on(loads::run(load, size.parse()?, url, &mut Meter::new(url)?));
    }

    let named: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let loads = if named.is_empty() { LOADS } else { &named };

    println!("| load | CPU time | memory | calls | with 10,000 |\n|---|--:|--:|--:|---|");
    for load in loads {
        let small = measure(load, 1_000)?;
        let large = measure(load, 10_000)?;

        for (small, large) in small.iter().zip(&large) {
            println!("| {load}: {} | {} | {large} |", small.phase, large.ratios_to(small));
        }
        if let Some(small) = small.get(large.len()) {
            println!(
                "| {load}: {} | over {:.0} | | | over {CPU_LIMIT} s |",
                small.phase,
                CPU_LIMIT as f64 / small.cpu
            );
        }
    }
    Ok(())
}

/// The cost of each phase, until one exceeds the limit.
fn measure(load: &str, size: u32) -> Result<Vec<Cost>> {
    let server = Redis::start();
    let mut command = Command::new(std::env::current_exe()?);
    command.args(["process", load, &size.to_string(), &server.url()]);

    let output = command.stderr(Stdio::inherit()).output()?;
    if !output.status.success() && output.status.signal() != Some(Signal::XCPU.as_raw()) {
        return Err(format!("cannot measure {load:?} with {size}: {}", output.status).into());
    }
    String::from_utf8(output.stdout)?.lines().map(Cost::parse).collect()
}
