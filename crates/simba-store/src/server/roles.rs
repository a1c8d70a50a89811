//! The doctor's report on each host of a URL.
//!
//! A client needs only one host, so a dead or mistyped one goes unnoticed until a failover needs it.

use std::{future::Future, time::Duration};

use futures_util::future::{join, join_all};
use simba_backend::{Effect, Examination, Failure, Finding, Level};
use tokio::time::timeout;

use super::failure::no_answer;

/// Runs an examination, and adds a finding for each of several `hosts`: its role, or a warning if it fails or
/// does not answer within half of `limit`.
///
/// Each host has its address, and a question that returns a role such as "a standby". The questions run
/// concurrently with the examination, which may spend all of its time on a silent primary.
pub async fn with_host_roles(
    examination: impl Future<Output = Examination>,
    hosts: Vec<(String, impl Future<Output = Result<&'static str, Failure>>)>,
    limit: Duration,
) -> Examination {
    if hosts.len() < 2 {
        return examination.await;
    }

    let roles: Vec<_> = hosts.into_iter().map(|(host, role)| report(host, role, limit / 2)).collect();
    let (mut examination, roles) = join(examination, join_all(roles)).await;

    examination.findings.extend(roles);
    examination
}

async fn report(
    host: String,
    role: impl Future<Output = Result<&'static str, Failure>>,
    limit: Duration,
) -> Finding {
    let advice = "repair that host or correct its address, because Simba needs it when another host fails";

    match timeout(limit, role).await.unwrap_or_else(|_| Err(no_answer(&host, Effect::None))) {
        Ok(role) => Finding::ok(format!("{host} is {role}")),
        Err(failure) => Finding::new(Level::Warn, format!("cannot use the host {host}: {failure}"), advice),
    }
}
