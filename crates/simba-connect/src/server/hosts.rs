//! Choosing among the hosts of a URL, some of which may be silent.
//!
//! # The problem
//! A host that is switched off or frozen neither answers nor refuses. Trying hosts in turn makes each one
//! wait for the silent ones before it. Dividing the time among them fails on a slow network, where no share
//! is enough for a login.
//!
//! # The idea
//! No attempt has a timeout of its own. [`Hosts::dial`] starts the next attempt beside those that have not
//! answered, as Happy Eyeballs (RFC 8305) does, and takes the first success. [`gather`] asks all hosts at
//! once, and waits only briefly after the first answer. Together they spend less than a second on a silent
//! host.

use std::{
    future::{Future, pending},
    pin::pin,
    sync::atomic::{AtomicUsize, Ordering},
    time::Duration,
};

use futures_util::{StreamExt, stream::FuturesUnordered};
use simba_backend::{Cause, Effect, Failure, FailureKind};
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};

use super::{call::now, failure::no_answer};

/// How long an attempt runs before the next one starts beside it.
const STAGGER: Duration = Duration::from_millis(200);

/// How long a client waits for the other hosts after the first one has answered.
pub const GRACE: Duration = Duration::from_millis(700);

/// How often a wait for a host looks at the clock, to notice that this process was paused.
const TICK: Duration = Duration::from_millis(25);

/// The state of a store's hosts, shared by its connections.
#[derive(Debug, Default)]
pub struct Hosts {
    /// The host that answered last. The next connection tries it first.
    preferred: AtomicUsize,
    /// How a server refused the latest dial, while that still waits for other hosts.
    refusal: watch::Sender<Option<Failure>>,
}

impl Hosts {
    /// Returns the first success of `attempt` on one of `count` hosts. It never times out.
    ///
    /// # Errors
    /// If all attempts fail, the most informative failure.
    pub async fn dial<T, F>(&self, count: usize, attempt: impl FnMut(usize) -> F) -> Result<T, Failure>
    where
        F: Future<Output = Result<T, Failure>>,
    {
        self.dial_with_fallbacks(count, 0, attempt).await
    }

    /// Like [`dial`](Self::dial), for the hosts with these `names`, of which only a primary will do.
    ///
    /// # Errors
    /// As for [`dial`](Self::dial). If only some hosts are standbys, the message begins with the others.
    pub async fn dial_primary<T, F>(
        &self,
        names: &[String],
        attempt: impl FnMut(usize) -> F,
    ) -> Result<T, Failure>
    where
        F: Future<Output = Result<T, Failure>>,
    {
        self.search(names.len(), 0, names, attempt).await
    }

    /// Like [`dial`](Self::dial), with further hosts whose indices begin at `count`. They always come last,
    /// so that a client follows a name in its URL that has moved to other servers.
    ///
    /// # Errors
    /// As for [`dial`](Self::dial).
    pub async fn dial_with_fallbacks<T, F>(
        &self,
        count: usize,
        fallbacks: usize,
        attempt: impl FnMut(usize) -> F,
    ) -> Result<T, Failure>
    where
        F: Future<Output = Result<T, Failure>>,
    {
        self.search(count, fallbacks, &[], attempt).await
    }

    async fn search<T, F: Future<Output = Result<T, Failure>>>(
        &self,
        count: usize,
        fallbacks: usize,
        names: &[String],
        mut attempt: impl FnMut(usize) -> F,
    ) -> Result<T, Failure> {
        self.refusal.send_replace(None);
        let first = self.preferred.load(Ordering::Relaxed);
        let index_at = |place| if place < count { (first + place) % count } else { place };
        let mut waiting = (0..count + fallbacks).map(index_at);
        let mut running = FuturesUnordered::new();
        let mut failed = Failure::new(FailureKind::Unreachable, Effect::None, "the URL has no host");
        let mut failures = vec![None; count + fallbacks];

        loop {
            running.extend(waiting.next().map(|index| {
                let attempt = attempt(index);
                async move { (index, attempt.await) }
            }));

            let max_wait = if waiting.len() == 0 { Duration::MAX } else { STAGGER };
            match timeout(max_wait, running.next()).await {
                Ok(Some((index, Ok(success)))) => {
                    if index < count {
                        self.preferred.store(index, Ordering::Relaxed);
                    }
                    self.refusal.send_replace(None);
                    return Ok(success);
                }
                Ok(Some((index, Err(failure)))) => {
                    failures[index] = Some(failure.clone());
                    if weight(&failure) >= weight(&failed) {
                        failed = failure;
                    }

                    if let Some(message) = missing_primary(names, &failures) {
                        failed.message = message;
                    }
                    self.refusal.send_replace((weight(&failed) > 0).then(|| failed.clone()));
                }
                Err(_) => {}
                Ok(None) => {
                    self.refusal.send_replace(None);
                    return Err(failed);
                }
            }
        }
    }

    /// Makes the next connection try another host first, unless one is preferred already.
    pub fn demote(&self, index: usize, count: usize) {
        self.preferred
            .compare_exchange(index, (index + 1) % count, Ordering::Relaxed, Ordering::Relaxed)
            .ok();
    }

    /// Takes the refusal of a server that a timed-out dial has seen. It says more than the silence of the
    /// others.
    pub(crate) fn take_refusal(&self) -> Option<Failure> {
        self.refusal.send_replace(None)
    }

    /// Returns a refusal that other hosts would repeat, once they have had a grace period to answer.
    pub(crate) async fn final_refusal(&self) -> Failure {
        let mut refusals = self.refusal.subscribe();
        let seen = refusals
            .wait_for(|seen| seen.as_ref().is_some_and(is_final))
            .await
            .ok()
            .and_then(|seen| seen.clone());
        let Some(refusal) = seen else { return pending().await };
        sleep(GRACE).await;
        refusal
    }
}

/// Whether a server has answered, and another attempt would end the same way. A rejected certificate counts
/// as unreachable.
pub(crate) fn is_final(failure: &Failure) -> bool {
    matches!(failure.kind, FailureKind::Denied | FailureKind::Unsuitable)
        || failure.cause == Some(Cause::Certificate)
}

/// A refused login says more than a standby, and a standby more than no server.
fn weight(failure: &Failure) -> u8 {
    if is_final(failure) { 2 } else { u8::from(failure.kind == FailureKind::Busy) }
}

/// Describes the hosts that may be the primary, and then the standbys. Returns `None` without a standby, for
/// a single host, or if a host has refused the login for good. A host without a failure is silent.
fn missing_primary(names: &[String], failures: &[Option<Failure>]) -> Option<String> {
    let mut suspects = Vec::new();
    let mut standbys = Vec::new();
    for (name, failure) in names.iter().zip(failures) {
        match failure {
            Some(failure) if is_final(failure) => return None,
            Some(failure) if failure.cause == Some(Cause::Standby) => {
                standbys.push(format!("{name} answers, but does not allow writes"));
            }
            Some(failure) => suspects.push(format!("cannot use {name}: {failure}")),
            None => suspects.push(format!("cannot use {}", no_answer(name, Effect::None))),
        }
    }

    if suspects.is_empty() {
        let advice = "unless a switchover is in progress, put the primary in the URL";
        return (standbys.len() > 1).then(|| format!("{}; {advice}", standbys.join("; ")));
    }
    (!standbys.is_empty()).then(|| [suspects, standbys].concat().join("; "))
}

/// Runs all `questions` at once, and returns their answers: as soon as they are `enough`, and within `limit`.
///
/// After the first answer the others get `grace`, or on a slow network as long as the first one took. They
/// get at most half of the remaining time, because the caller needs the rest. A pause of this process does
/// not use up either time.
pub async fn gather<T>(
    questions: impl Iterator<Item = impl Future<Output = Option<T>>>,
    enough: impl Fn(&[T]) -> bool,
    grace: Duration,
    limit: Duration,
) -> Vec<T> {
    let mut running: FuturesUnordered<_> = questions.collect();
    let mut left = limit;
    let mut answers = Vec::new();
    while !enough(&answers)
        && let Some(Some(answer)) = wait_awake(&mut left, running.next()).await
    {
        if answer.is_some() && answers.is_empty() {
            left = grace.max(limit.saturating_sub(left)).min(left / 2);
        }
        answers.extend(answer);
    }
    answers
}

/// Waits for `event` until the time `left` is used up. It counts only the time in which this process runs,
/// because a host cannot complete a login while its client is paused.
pub(super) async fn wait_awake<T>(left: &mut Duration, event: impl Future<Output = T>) -> Option<T> {
    let mut event = pin!(event);
    loop {
        let began = now();
        let result = timeout(TICK.min(*left), &mut event).await;

        let awake = (now() - began).min(TICK * 2);
        *left = left.saturating_sub(awake);
        if result.is_ok() || left.is_zero() {
            return result.ok();
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;

    const SILENT: u64 = 3_600_000;

    /// Each host answers after so many milliseconds, with success or a failure. Returns the result and its
    /// time.
    async fn dial(
        hosts: &Hosts,
        answers: &[(u64, Option<FailureKind>)],
    ) -> (Result<usize, FailureKind>, u128) {
        let start = Instant::now();
        let attempt = async |index: usize| {
            sleep(Duration::from_millis(answers[index].0)).await;
            answers[index].1.map_or(Ok(index), |kind| Err(Failure::new(kind, Effect::None, "refused")))
        };
        let dialed = hosts.dial(answers.len(), attempt).await;
        (dialed.map_err(|failure| failure.kind), start.elapsed().as_millis())
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_host_delays_only_the_first_connection_and_only_briefly() {
        let hosts = Hosts::default();
        let answers = [(SILENT, None), (10, None), (10, None)];
        assert_eq!(dial(&hosts, &answers).await, (Ok(1), 210));
        assert_eq!(dial(&hosts, &answers).await, (Ok(1), 10));
        hosts.demote(0, 3);
        assert_eq!(dial(&hosts, &answers).await, (Ok(1), 10), "another host is preferred already");
        hosts.demote(1, 3);
        assert_eq!(dial(&hosts, &answers).await, (Ok(2), 10));
    }

    #[tokio::test(start_paused = true)]
    async fn a_fallback_is_never_preferred() {
        let hosts = Hosts::default();
        for (delays, answered) in [([SILENT, SILENT, 10], 2), ([10, 10, 10], 0)] {
            let attempt = async |index: usize| {
                sleep(Duration::from_millis(delays[index])).await;
                Ok(index)
            };
            assert_eq!(hosts.dial_with_fallbacks(2, 1, attempt).await, Ok(answered));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_host_gets_all_the_time_and_a_refusal_costs_none() {
        let standby = Some(FailureKind::Busy);
        assert_eq!(dial(&Hosts::default(), &[(4_000, None), (1, standby)]).await, (Ok(0), 4_000));
        assert_eq!(dial(&Hosts::default(), &[(1, standby), (1, None)]).await, (Ok(1), 2));
    }

    #[tokio::test(start_paused = true)]
    async fn the_failure_that_says_most_is_reported_also_after_a_timeout() {
        let [denied, standby, down] = [FailureKind::Denied, FailureKind::Busy, FailureKind::Unreachable];
        let hosts = Hosts::default();
        for (kinds, reported) in [([down, denied, standby], denied), ([standby, down, down], standby)] {
            assert_eq!(dial(&hosts, &kinds.map(|kind| (1, Some(kind)))).await.0, Err(reported));
            assert_eq!(hosts.take_refusal(), None);
        }
        let answers = [(SILENT, None), (1, Some(denied))];
        let waiting = dial(&hosts, &answers);
        assert!(timeout(Duration::from_secs(5), waiting).await.is_err());
        assert_eq!(hosts.take_refusal().map(|failure| failure.kind), Some(denied));
    }

    #[tokio::test(start_paused = true)]
    async fn the_others_get_a_grace_period_after_the_first_answer() {
        for (delays, limit, answered, took) in [
            ([10, 20], 5_000, 2, 20),
            ([10, SILENT], 5_000, 1, 710),
            ([10, SILENT], 410, 1, 210),
            ([1_500, 2_900], 5_000, 2, 2_900),
            ([SILENT, SILENT], 5_000, 0, 5_000),
        ] {
            let start = Instant::now();
            let ask = async |delay| {
                sleep(Duration::from_millis(delay)).await;
                Some(delay)
            };
            let answers =
                gather(delays.into_iter().map(ask), |_| false, GRACE, Duration::from_millis(limit)).await;
            assert_eq!((answers.len(), start.elapsed().as_millis()), (answered, took), "{delays:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_pause_of_this_process_is_not_the_silence_of_a_host() {
        // Each pause as the time for which the process runs before it, and its length.
        for pauses in [&[(300, 1_000)][..], &[(20, 660)], &[(5, 60_000)], &[(50, 1_000); 4]] {
            // A login has many steps, and none begins during a pause.
            let log_in = async |steps| {
                for _ in 0..steps {
                    sleep(Duration::from_millis(10)).await;
                }
                Some(steps)
            };
            let pause = async {
                for &(running, paused) in pauses {
                    sleep(Duration::from_millis(running)).await;
                    tokio::time::advance(Duration::from_millis(paused)).await;
                }
            };

            let gathering =
                gather([1, 40, SILENT].into_iter().map(log_in), |_| false, GRACE, Duration::from_secs(5));
            assert_eq!(tokio::join!(gathering, pause).0, [1, 40], "{pauses:?}");
        }
    }
}
