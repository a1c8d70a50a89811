//! When credentials are fetched, and which ones a request uses.
//!
//! # The problem
//! A fetch takes seconds, and fails now and then. Credentials may expire early, and new ones may not be valid
//! yet.
//!
//! # The idea
//! One task fetches for all connections: ahead of time, and after a refusal, each with backoff. A request
//! uses the newest credentials, and then the last ones that the server has accepted. It waits for a fetch
//! only if it has nothing left to try.
//!
//! Only the server decides that credentials have expired. If it does so sooner than planned, later fetches
//! come sooner too.

use std::{
    fmt,
    panic::{RefUnwindSafe, UnwindSafe},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use simba_backend::{BoxFuture, Effect, Failure, FailureKind, Roughly};
use tokio::{
    sync::watch,
    task::JoinSet,
    time::{Instant, timeout, timeout_at},
};

use super::program::{LIMIT, unavailable};

/// The least time between two fetches ahead of time. A refused request waits for a fetch that starts within
/// this time.
const SOON: Duration = Duration::from_secs(1);

/// A call that waits much longer for a fetch times out, and would blame the store.
const SLOW_FETCH: Duration = Duration::from_secs(4);

/// The most time between two fetches.
const MAX_FETCH_INTERVAL: Duration = Duration::from_secs(24 * 3_600);

fn backoff(count: u32) -> Duration {
    (Duration::from_millis(500) * (1 << count.min(5))).min(Duration::from_secs(10))
}

/// When to replace credentials that expire in so many milliseconds: five minutes before, or else halfway. If
/// they seem to have expired, a clock is wrong.
#[must_use]
pub fn refresh_before(millis: i64) -> Duration {
    let Ok(left) = u64::try_from(millis).map(Duration::from_millis) else { return Duration::from_secs(60) };
    left.saturating_sub(Duration::from_secs(300)).max(left / 2)
}

/// The result of a fetch.
#[expect(missing_debug_implementations, reason = "it holds a secret")]
pub struct Fetched<T> {
    /// The credentials.
    pub value: T,
    /// When to fetch the next ones.
    pub refresh_in: Duration,
}

type Fetch<T> = Arc<dyn Fn(bool) -> BoxFuture<'static, Result<Fetched<T>, Failure>> + Send + Sync>;

/// Credentials that expire. Clones share them. The fetches start with the first use, and stop when the last
/// clone is dropped.
pub struct Credentials<T> {
    fetch: Fetch<T>,
    state: watch::Sender<State<T>>,
    task: Arc<Mutex<JoinSet<()>>>,
}

struct State<T> {
    newest: Option<Arc<T>>,
    accepted: Option<Arc<T>>,
    /// Whether the server has refused the newest ones.
    is_refused: bool,
    /// When the last fetch finished, and why it failed.
    finished: Option<Instant>,
    failure: Option<Failure>,
    refresh_in: Duration,
    /// The fetches in a row that have failed, and those that a refusal has caused.
    failures: u32,
    refetches: u32,
    /// The refresh interval that unplanned expiries suggest, and the time of the last one.
    learned: Duration,
    expired: Option<Instant>,
}

fn is<T>(known: Option<&Arc<T>>, used: &Arc<T>) -> bool {
    known.is_some_and(|known| Arc::ptr_eq(known, used))
}

impl<T> State<T> {
    fn due(&self) -> Instant {
        let ahead: Duration = match self.failures {
            _ if self.is_refused => Duration::ZERO,
            0 => self.refresh_in.min(self.learned).max(SOON),
            failures => backoff(failures - 1),
        };
        self.finished.map_or_else(Instant::now, |finished| finished + ahead.max(backoff(self.refetches)))
    }

    fn finish(&mut self, fetched: Result<Fetched<T>, Failure>) {
        self.finished = Some(Instant::now());
        self.expired = self.expired.or(self.finished);
        self.refetches = if self.is_refused { self.refetches.saturating_add(1) } else { 0 };
        match fetched {
            Ok(Fetched { value, refresh_in }) => {
                self.newest = Some(Arc::new(value));
                self.refresh_in = refresh_in;
                self.is_refused = false;
                self.failure = None;
                self.failures = 0;
                // One early expiry must not cause frequent fetches forever.
                self.learned = (self.learned.max(SOON) * 9 / 8).min(MAX_FETCH_INTERVAL);
            }
            Err(failure) => {
                self.failure = Some(failure);
                self.failures = self.failures.saturating_add(1);
            }
        }
    }

    fn refuse(&mut self, used: &Arc<T>) {
        self.is_refused |= is(self.newest.as_ref(), used);
        if self.accepted.take_if(|accepted| Arc::ptr_eq(accepted, used)).is_some()
            && let Some(before) = self.expired.replace(Instant::now())
        {
            self.learned = self.learned.min(before.elapsed() / 3);
        }
    }
}

impl<T: Send + Sync + 'static> Credentials<T> {
    /// `fetch` is told whether the server has refused its last result. Then it must bypass any cache of its
    /// own.
    pub fn new<F>(fetch: impl Fn(bool) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<Fetched<T>, Failure>> + Send + 'static,
    {
        Self::of(Arc::new(move |is_refused| Box::pin(fetch(is_refused))))
    }

    fn of(fetch: Fetch<T>) -> Self {
        let state = State {
            newest: None,
            accepted: None,
            is_refused: false,
            finished: None,
            failure: None,
            refresh_in: MAX_FETCH_INTERVAL,
            failures: 0,
            refetches: 0,
            learned: MAX_FETCH_INTERVAL,
            expired: None,
        };
        Self { fetch, state: watch::Sender::new(state), task: Arc::default() }
    }

    pub(super) fn unshared(&self) -> Self {
        Self::of(Arc::clone(&self.fetch))
    }

    /// Makes a request. If it is [denied](FailureKind::Denied) without an effect, repeats it with other
    /// credentials. It never times out.
    ///
    /// # Errors
    /// The failure of the request, or that of the last fetch if no credentials work.
    pub async fn with<R, F>(&self, request: impl Fn(Arc<T>) -> F) -> Result<R, Failure>
    where
        F: Future<Output = Result<R, Failure>>,
    {
        self.start();
        let first: Arc<T> =
            self.newer_than(None).await?.ok_or_else(|| unavailable("there are no credentials yet"))?;
        let mut older =
            self.state.borrow().accepted.clone().filter(|accepted| !Arc::ptr_eq(accepted, &first));
        let mut used = Arc::clone(&first);
        let mut is_fresh = false;

        loop {
            let refusal: Failure = match request(Arc::clone(&used)).await {
                Err(failure) if failure.kind == FailureKind::Denied && failure.effect == Effect::None => {
                    failure
                }
                result => return result.inspect(|_| self.accept(used, is_fresh)),
            };

            self.state.send_modify(|state| state.refuse(&used));
            (used, is_fresh) = match older.take() {
                Some(older) => (older, false),
                None if is_fresh => return Err(refusal),
                None => (self.newer_than(Some(&first)).await?.ok_or(refusal)?, true),
            };
        }
    }

    /// Fetches again soon, after a failure that other credentials may or may not fix.
    pub fn doubt(&self) {
        self.state.send_modify(|state| state.is_refused = true);
    }

    /// Only a fetch that has helped the refused request ends the backoff: a missing permission refuses some
    /// requests and not others.
    fn accept(&self, used: Arc<T>, has_helped: bool) {
        self.state.send_if_modified(|state| {
            state.accepted = Some(used);
            has_helped && std::mem::take(&mut state.refetches) > 0
        });
    }

    /// Waits for at most one fetch, and not for a long backoff.
    async fn newer_than(&self, refused: Option<&Arc<T>>) -> Result<Option<Arc<T>>, Failure> {
        let mut states = self.state.subscribe();
        let before = self.state.borrow().finished;
        let newer = |state: &State<T>| state.newest.clone().filter(|newest| !is(refused, newest));
        let is_known = |state: &State<T>| {
            newer(state).is_some() || state.finished != before || state.due() > Instant::now() + SOON
        };
        let Ok(state) = states.wait_for(is_known).await else { return Ok(None) };
        newer(&state).map(Ok).or_else(|| state.failure.clone().map(Err)).transpose()
    }

    /// Also restarts the task if its runtime has shut down.
    fn start(&self) {
        let mut task = self.task.lock();
        if task.is_empty() || task.try_join_next().is_some() {
            task.spawn(keep_fresh(Arc::clone(&self.fetch), self.state.clone()));
        }
    }
}

async fn keep_fresh<T: 'static>(fetch: Fetch<T>, state: watch::Sender<State<T>>) {
    let mut changes = state.subscribe();
    let mut fetches = Fetches { hung: JoinSet::new(), last_given_up: Instant::now() };

    loop {
        let (due, is_refused) = {
            let state = changes.borrow_and_update();
            (state.due(), state.is_refused)
        };
        if due > Instant::now() && timeout_at(due, changes.changed()).await.is_ok() {
            continue;
        }

        let is_awaited = state.borrow().accepted.is_none();
        let fetched = fetches.run(|| fetch(is_refused), is_awaited).await;

        let was_working: bool = matches!(*state.borrow(), State { failures: 0, accepted: Some(_), .. });
        if was_working && let Err(failure) = &fetched {
            tracing::warn!("{failure}; continuing with the last credentials while the store accepts them");
        }
        state.send_modify(|state| state.finish(fetched));
    }
}

/// Limits the time of a fetch, and the number of those that hang.
///
/// A function that hangs keeps its thread, and nothing can stop it. With a fixed limit on such threads, a
/// node would never log in again. So each one makes the next fetch wait four times as long: a day leaves
/// seven of them.
struct Fetches {
    hung: JoinSet<()>,
    last_given_up: Instant,
}

impl Fetches {
    async fn run<T: 'static>(
        &mut self,
        start: impl FnOnce() -> BoxFuture<'static, Result<T, Failure>>,
        is_awaited: bool,
    ) -> Result<T, Failure> {
        let no_answer =
            || unavailable(format!("the source of the credentials did not answer within {}", Roughly(LIMIT)));

        std::iter::from_fn(|| self.hung.try_join_next()).for_each(drop);
        if self.last_given_up.elapsed() < self.pause() {
            return Err(no_answer());
        }

        let mut running = start();
        if let Ok(fetched) = timeout(SLOW_FETCH, &mut running).await {
            return fetched;
        }

        if is_awaited {
            tracing::warn!("still waiting for the store's credentials after {}", Roughly(SLOW_FETCH));
        }
        if let Ok(fetched) = timeout(LIMIT - SLOW_FETCH, &mut running).await {
            return fetched;
        }

        // Its result may have expired by the time it comes.
        self.hung.spawn(async { drop(running.await) });
        self.last_given_up = Instant::now();
        Err(no_answer())
    }

    fn pause(&self) -> Duration {
        match self.hung.len() {
            0 | 1 => Duration::ZERO,
            hung => (1..hung).fold(LIMIT, |pause, _| pause.saturating_mul(4)),
        }
    }
}

impl<T> Clone for Credentials<T> {
    fn clone(&self) -> Self {
        Self { fetch: Arc::clone(&self.fetch), state: self.state.clone(), task: Arc::clone(&self.task) }
    }
}

impl<T> fmt::Debug for Credentials<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials").finish_non_exhaustive()
    }
}

// The configurations of stores are unwind safe, and a panic in a fetch changes no state.
impl<T> UnwindSafe for Credentials<T> {}
impl<T> RefUnwindSafe for Credentials<T> {}

#[cfg(test)]
mod tests {
    use std::{
        ops::Range,
        sync::atomic::{AtomicU32, Ordering::Relaxed},
    };

    use tokio::time::sleep;

    use super::*;

    const fn seconds(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    #[tokio::test(start_paused = true)]
    async fn hung_fetches_do_not_pile_up_and_fetching_resumes_when_they_return() {
        let is_hung = watch::Sender::new(true);
        let source = is_hung.clone();
        let tokens = Credentials::new(move |_| {
            let mut is_hung = source.subscribe();
            // Like a thread, it runs on when nobody waits for it.
            let fetch = tokio::spawn(async move { is_hung.wait_for(|is_hung| !is_hung).await.is_ok() });
            async { Ok(Fetched { value: fetch.await.unwrap(), refresh_in: MAX_FETCH_INTERVAL }) }
        });
        let log_in = || tokens.with(|token| async move { Ok(*token) });

        log_in().await.unwrap_err();
        sleep(MAX_FETCH_INTERVAL).await;
        assert_eq!(is_hung.receiver_count(), 7);
        assert!(log_in().await.unwrap_err().message.contains("did not answer"));

        is_hung.send_replace(false);
        sleep(seconds(11)).await;
        assert_eq!(log_in().await, Ok(true));
    }

    /// Each token is the second in which it was issued. A fetch takes 2 s, and fails during `outage`.
    struct Source {
        tokens: Credentials<u64>,
        fetches: Arc<AtomicU32>,
        start: Instant,
    }

    impl Source {
        fn new(outage: Range<u64>) -> Self {
            let fetches = Arc::new(AtomicU32::new(0));
            let start = Instant::now();
            let counted = Arc::clone(&fetches);
            let tokens = Credentials::new(move |_| {
                counted.fetch_add(1, Relaxed);
                let is_down = outage.contains(&start.elapsed().as_secs());
                async move {
                    sleep(seconds(2)).await;
                    let fetched = Fetched { value: start.elapsed().as_secs(), refresh_in: seconds(300) };
                    if is_down { Err(unavailable("down")) } else { Ok(fetched) }
                }
            });
            Self { tokens, fetches, start }
        }

        /// The server accepts tokens of these ages. Returns whether the login has waited.
        async fn log_in(&self, ages: Range<u64>) -> Result<bool, FailureKind> {
            let begun = Instant::now();
            let check = async |token: Arc<u64>| {
                let is_valid = ages.contains(&(self.start.elapsed().as_secs() - *token));
                is_valid.ok_or(Failure::new(FailureKind::Denied, Effect::None, "no"))
            };
            self.tokens.with(check).await.map(|()| !begun.elapsed().is_zero()).map_err(|failure| failure.kind)
        }
    }

    #[tokio::test(start_paused = true)]
    async fn no_request_waits_for_a_slow_or_failing_source_while_the_last_token_works() {
        let source = Source::new(200..800);
        assert_eq!(tokio::join!(source.log_in(0..900), source.log_in(0..900)), (Ok(true), Ok(true)));
        assert_eq!(source.fetches.load(Relaxed), 1);
        for _ in 0..1_800 {
            sleep(seconds(5)).await;
            assert_eq!(source.log_in(0..900).await, Ok(false));
        }
        assert!(source.fetches.load(Relaxed) < 80, "{:?}", source.fetches);
    }

    #[tokio::test(start_paused = true)]
    async fn an_outage_of_the_source_is_temporary_at_the_start_and_after_an_expiry() {
        for outage in [0..1_000, 10..1_000] {
            let source = Source::new(outage.clone());
            assert_eq!(source.log_in(0..900).await.is_ok(), outage.start > 0);
            sleep(seconds(990)).await;
            assert_eq!(source.log_in(0..900).await, Err(FailureKind::Unreachable));
            sleep(seconds(25)).await;
            assert_eq!(source.log_in(0..900).await, Ok(false));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_last_token_serves_until_the_server_knows_the_new_one() {
        let source = Source::new(0..0);
        source.log_in(0..900).await.unwrap();
        sleep(seconds(305)).await;
        assert_eq!(source.log_in(60..900).await, Ok(false));
    }

    #[tokio::test(start_paused = true)]
    async fn short_lifetimes_are_learned() {
        let source = Source::new(0..0);
        let mut waits = 0;
        for _ in 0..200 {
            waits += u32::from(source.log_in(0..20).await.unwrap());
            sleep(seconds(1)).await;
        }
        assert!(waits <= 4, "{waits} in ten lifetimes");
    }

    #[tokio::test(start_paused = true)]
    async fn refusals_cause_fetches_with_backoff_and_a_drop_stops_them() {
        let source = Source::new(0..0);
        while source.start.elapsed() < seconds(120) {
            // One permission is missing.
            source.log_in(0..900).await.unwrap();
            assert_eq!(source.log_in(0..0).await, Err(FailureKind::Denied));
            sleep(Duration::from_millis(100)).await;
        }
        let fetches = source.fetches.load(Relaxed);
        drop(source.tokens);
        sleep(MAX_FETCH_INTERVAL).await;
        assert!(fetches < 16 && source.fetches.load(Relaxed) == fetches, "{fetches}");
    }
}
