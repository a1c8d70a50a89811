//! Calls for many leases on a server, in several transactions.
//!
//! A transaction locks the row of its session, and a renewal waits for that row. If one transaction released
//! 100,000 leases, the session could end meanwhile, with the leases that its owner still needs. So each
//! transaction has a part of the leases. What is done stays done if the rest does not fit into the limit of
//! the call.

use std::{fmt::Display, future::Future, time::Duration};

use simba_backend::{
    Acquired, Cause, Effect, Failure, FailureKind, Grant, LeaseName, ReleaseReport, Released,
};
use simba_connect::{Deadline, Steps, release_again_if_cut};

/// The most leases in one transaction. It takes some milliseconds, and about as long as a round trip to a
/// distant server.
const PART: usize = 250;

/// An empty call has one part, which finds out whether the session is alive.
fn parts<T>(all: &[T]) -> Vec<&[T]> {
    if all.is_empty() { vec![all] } else { all.chunks(PART).collect() }
}

/// The failure of a part. Earlier parts may already have changed the store.
fn failed(failure: Failure, done: &Steps) -> Failure {
    let effect = if done.step().is_some() { Effect::Unknown } else { failure.effect };
    Failure { effect, ..failure }
}

pub(crate) async fn acquire<'a, F>(
    names: &'a [LeaseName],
    limit: Duration,
    call: impl Fn(&'a [LeaseName], Duration) -> F,
) -> Result<Acquired, Failure>
where
    F: Future<Output = Result<Acquired, Failure>>,
{
    let deadline = Deadline::after(limit);
    let mut steps = Steps::default();
    let mut all = Vec::with_capacity(names.len());

    for part in parts(names) {
        match call(part, deadline.left()).await.map_err(|failure| failed(failure, &steps))? {
            Acquired::Expired => return Ok(Acquired::Expired),
            Acquired::Judged { step, outcomes } => {
                steps.add(step.after.0.saturating_sub(step.before.0), step.after);
                all.extend(outcomes);
            }
        }
    }

    let step = steps.step().unwrap_or_default();
    Ok(Acquired::Judged { step, outcomes: all })
}

/// The reply to one transaction of a release.
#[derive(Clone)]
pub(crate) struct ReleasedPart {
    report: ReleaseReport,
    /// How many leases it did not release because transactions use them. The server does not say which.
    busy: i64,
}

impl ReleasedPart {
    /// The procedures only count the leases. If that does not show which ones were lost, `unowned` returns
    /// those that the session did not own just before the release.
    pub(crate) fn new<E>(
        grants: &[Grant],
        (released, busy): (Released, i64),
        unowned: impl FnOnce() -> Result<Vec<Grant>, E>,
    ) -> Result<Self, E> {
        let freed = released.step.map(|step| step.after.0.saturating_sub(step.before.0));
        let lost = match freed.map(|freed| freed.saturating_add_signed(busy)) {
            Some(0) => grants.to_vec(),
            Some(owned) if owned < grants.len() as u64 => unowned()?,
            Some(_) | None => Vec::new(),
        };

        Ok(Self { report: ReleaseReport::new(released, lost), busy })
    }
}

impl AsMut<ReleaseReport> for ReleasedPart {
    fn as_mut(&mut self) -> &mut ReleaseReport {
        &mut self.report
    }
}

/// The report has a failure if a transaction blocks any of the leases, so that the engine releases all of
/// them again.
pub(crate) async fn release<'a, F>(
    at: &str,
    grants: &'a [Grant],
    limit: Duration,
    call: impl Fn(&'a [Grant], Duration) -> F,
) -> Result<ReleaseReport, Failure>
where
    F: Future<Output = Result<ReleasedPart, Failure>>,
{
    let deadline = Deadline::after(limit);
    let mut steps = Steps::default();
    let mut lost = Vec::new();
    let mut all_busy = 0;

    for part in parts(grants) {
        let reply = release_again_if_cut(deadline.left(), |limit| call(part, limit)).await;
        let ReleasedPart { report, busy } = reply.map_err(|failure| failed(failure, &steps))?;
        let Some(step) = report.released.step else { return Ok(report) };

        steps.add(step.after.0.saturating_sub(step.before.0), step.after);
        lost.extend(report.lost);
        all_busy += busy;
    }

    let mut report = ReleaseReport::new(Released { step: steps.step() }, lost);
    report.failure = (all_busy > 0).then(|| blocked(at, all_busy));
    Ok(report)
}

/// The failure of a release in which transactions block `count` leases.
pub(crate) fn blocked(at: &str, count: impl Display) -> Failure {
    let text = format!(
        "{at}: an open transaction works under {count} of the leases, or a slow call of another node locks them; retrying until it finishes"
    );
    Failure::new(FailureKind::Busy, Effect::Unknown, text).caused_by(Cause::Blocked)
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use simba_backend::{Outcome, Version, VersionStep};

    use super::*;

    /// Returns the failure of the second transaction, which had no effect by itself.
    async fn second_fails<T>(calls: &AtomicUsize, first: T) -> Result<T, Failure> {
        match calls.fetch_add(1, Ordering::Relaxed) {
            0 => Ok(first),
            _ => Err(Failure::new(FailureKind::TimedOut, Effect::None, "too late")),
        }
    }

    #[tokio::test]
    async fn a_failure_after_the_first_transaction_may_have_changed_something() {
        let limit = Duration::from_secs(60);
        let names: Vec<LeaseName> = (0..=PART).map(|n| LeaseName::new(&n.to_string()).unwrap()).collect();
        let step = VersionStep { before: Version(0), after: Version(PART as u64) };
        let calls = AtomicUsize::new(0);
        let judged =
            Acquired::Judged { step, outcomes: vec![Outcome::Held(simba_backend::Held::default()); PART] };
        let failure = acquire(&names, limit, |_, _| second_fails(&calls, judged.clone())).await.unwrap_err();
        assert_eq!(failure.effect, Effect::Unknown);

        let grant =
            |name: &LeaseName| Grant { name: name.clone(), token: simba_backend::FencingToken::FIRST };
        let grants: Vec<Grant> = names.iter().map(grant).collect();
        let calls = AtomicUsize::new(0);
        let released = ReleasedPart { report: Released { step: Some(step) }.into(), busy: 0 };
        let failure =
            release("here", &grants, limit, |_, _| second_fails(&calls, released.clone())).await.unwrap_err();
        assert_eq!(failure.effect, Effect::Unknown);
    }
}
