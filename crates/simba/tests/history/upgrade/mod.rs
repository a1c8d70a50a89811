//! A node takes a job over from version 0.2.0.

mod conversion;
mod gate;
mod old;
mod rollback;

use simba::Timing;

use super::{
    account::{now, second_of, until},
    *,
};

const MINUTELY: &str = "every 60s";

fn lease() -> Duration {
    Timing::default().lease()
}

/// An old node has run the job until this second, and has stopped. Returns the log of its runs.
async fn left_by_an_old_node(lab: &Lab, second: u64) -> Log {
    let (simba, log) = (lab.node("old"), Log::default());
    old::node(lab, &simba, &log, None).detach();
    until(lab, second).await;
    lab.run("the close", simba.close()).await;
    log
}

fn start(simba: &Simba, log: &Log) -> Election {
    log.start(job(simba, MINUTELY).missed(Missed::Skip), Duration::ZERO)
}

fn is_converted(lab: &Lab) -> bool {
    old::read(lab, "job", "job").is_some_and(|stored| stored["job"]["is_converting"] == false)
}

fn seconds(log: &Log) -> Vec<u64> {
    log.seen().into_iter().flatten().collect()
}

/// The second and the state of each owed run.
async fn owed(lab: &Lab, simba: &Simba) -> Vec<(u64, &'static str)> {
    record(simba, "job")
        .await
        .owed(now(lab))
        .iter()
        .map(|time| (second_of(time.scheduled), time.state()))
        .collect()
}
