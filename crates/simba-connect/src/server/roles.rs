//! The doctor's report on each host of a URL.
//!
//! A client needs only one host, so a dead or mistyped one goes unnoticed until a failover needs it. The
//! report blames a host only for a failure of its own, because an operator may restart or replace that host.

use std::{
    future::{Future, ready},
    time::Duration,
};

use futures_util::future::{join, join_all};
use simba_backend::{Effect, Examination, Failure, Finding, Level, Roughly};
use tokio::time::timeout;

use super::{
    call::now,
    failure::no_answer,
    hosts::{is_final, wait_awake},
};
use crate::credentials::PasswordSource;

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

    let ask = async |(host, role)| {
        let role = wait_awake(&mut (limit / 2), role).await;
        let role = role.unwrap_or_else(|| Err(no_answer(&host, Effect::None)));
        (host, role)
    };
    let roles: Vec<_> = hosts.into_iter().map(ask).collect();
    let (mut examination, roles) = join(examination, join_all(roles)).await;

    let is_url_accepted = roles.iter().any(|(_, role)| role.is_ok());
    examination.findings.extend(roles.into_iter().map(|(host, role)| report(&host, role, is_url_accepted)));
    examination
}

/// A refused password or certificate is the host's fault only if another host accepts the same URL.
fn report(host: &str, role: Result<&str, Failure>, is_url_accepted: bool) -> Finding {
    let advice = "repair that host or correct its address, because Simba needs it when another host fails";

    match role {
        Ok(role) => Finding::ok(format!("{host} is {role}")),
        Err(failure) if is_final(&failure) && !is_url_accepted => {
            Finding::new(Level::Note, format!("cannot check the host {host}: {failure}"), "")
        }
        Err(failure) => Finding::new(Level::Warn, format!("cannot use the host {host}: {failure}"), advice),
    }
}

/// Waits up to `limit` for the password, and then runs `examine`, so that a slow or failing source of
/// passwords does not look like a failing host.
///
/// A refused login fetches the password again. So each half of the limit that `examine` gets is longer by the
/// time of one fetch.
pub async fn after_password<F: Future<Output = Examination>>(
    source: &PasswordSource,
    limit: Duration,
    examine: impl FnOnce(Duration) -> F,
) -> Examination {
    let began = now();
    match timeout(limit, source.log_in(|_| ready(Ok(())))).await {
        Ok(Ok(())) => examine(limit.saturating_add((now() - began) * 2)).await,
        Ok(Err(failure)) => failure.into(),
        Err(_) => Examination::failed(
            format!("the password command or function did not finish within {}", Roughly(limit)),
            "make it faster, or raise --connect-timeout",
        ),
    }
}
