//! What is wrong with the attribute of a schedule.

use simba::schedule::Tick;

#[simba::scheduled(every = "60s")]
async fn without_a_name(_: Tick) {}

#[simba::scheduled(lease = "", every = "60s")]
async fn blank(_: Tick) {}

#[simba::scheduled(lease = "never")]
async fn never(_: Tick) {}

#[simba::scheduled(lease = "both", every = "60s", cron = "0 3 * * *")]
async fn both(_: Tick) {}

#[simba::scheduled(lease = "zero", every = "0s", jitter = "-1s")]
async fn zero(_: Tick) {}

#[simba::scheduled(lease = "february", cron = "0 3 31 2 *")]
async fn february(_: Tick) {}

#[simba::scheduled(lease = "zone", cron = "0 3 * * *", tz = "Europe/Berln")]
async fn zone(_: Tick) {}

#[simba::scheduled(lease = "key", evry = "60s")]
async fn key(_: Tick) {}

#[simba::scheduled(lease = "method", every = "60s")]
async fn arguments() {}

#[simba::scheduled(lease = "generic", every = "60s")]
async fn generic<T>(_: Tick, _: T) {}

fn main() {}
