//! Arguments for tests of functions that run under a lease: terms, ticks and partitions without a client.
//!
//! The engine that would serve a client is driven manually here: each of its calls gets the reply that makes
//! it a leader.

use simba_backend::{
    Acquired, FencingToken, LeaseName, NodeLabel, Opened, Outcome, PlannedInstant, SessionId, VersionStep,
};
use simba_core::{Engine, Instant, Output, Reply, Request, StartOptions, Timing};
use simba_memory::MemoryBackend;
use std::{
    mem::ManuallyDrop,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use crate::{
    client::process,
    clock::{BootClock, ClientClock, Clock},
    driver::{Driver, Parts, Shared},
    election::Term,
    group::Partition,
    runtime::wait::lock,
    schedule::Tick,
};

/// Longer than a test takes, also in a debugger.
const LEASE: Duration = Duration::from_secs(365 * 24 * 3600);

/// Returns a term that is valid for the rest of the test, to call a function that expects one. It needs no
/// client, store or runtime.
///
/// The lease is named `test`. Each term has a higher token than those made before it in this process, so that
/// a test can show that your resource rejects the older one. [`lose`] ends it.
///
/// Within a tokio runtime, its [`sleep`](Term::sleep) uses the timers of that runtime, so a test can pause
/// the time.
///
/// ```
/// use simba::{Term, TermExpired, testing};
/// use std::time::Duration;
///
/// /// The function under test.
/// fn bill(term: &Term) -> Result<u64, TermExpired> {
///     term.ensure_valid(Duration::from_secs(2))?;
///     Ok(term.token().get())
/// }
///
/// let (old, term) = (testing::term(), testing::term());
/// assert!(bill(&old)? < bill(&term)?);
/// testing::lose(&term);
/// assert!(bill(&term).is_err());
/// # Ok::<(), TermExpired>(())
/// ```
#[must_use]
pub fn term() -> Term {
    static LAST_TOKEN: AtomicU64 = AtomicU64::new(0);
    let token = LAST_TOKEN.fetch_add(1, Ordering::Relaxed) + 1;

    term_with_token(FencingToken::new(token).unwrap_or(FencingToken::FIRST))
}

/// Like [`term`], with this token, for a resource that has accepted tokens before the test.
#[must_use]
pub fn term_with_token(token: FencingToken) -> Term {
    let store = MemoryBackend::new(|| BootClock.now().as_nanos());
    let timing = Timing::builder().lease(LEASE).build().unwrap_or_default();
    let (shared, driver) = Driver::new(Parts {
        id: Shared::NO_CLIENT,
        owner: process(NodeLabel::sanitized("test"), false),
        timing,
        clock: ClientClock::Boot,
        seed: 0,
        backend: Arc::new(store),
        store_id: None,
    });
    // Its end would be the end of the term. It never runs, and leaves some kilobytes behind.
    let _driver = ManuallyDrop::new(driver);
    shared.events.end();
    let core = elect(&mut lock(&shared.engine), shared.clock.now(), token);
    Term::new(core, shared)
}

/// Replies to the calls of an engine until it leads.
fn elect(engine: &mut Engine, mut now: Instant, token: FencingToken) -> simba_core::Term {
    let name = LeaseName::new("test").expect("a legal name");
    engine.start(now, name, StartOptions::default()).expect("the engine is new");

    loop {
        match engine.poll_output() {
            Some(Output::Elected { term, .. }) => return term,
            Some(Output::Call { id, request, .. }) => {
                let reply = match request {
                    Request::Open { lease } => {
                        Reply::Opened(Opened { session: SessionId::new(1), granted: lease, remaining: lease })
                    }
                    Request::Acquire { .. } => Reply::Acquired(Acquired::Judged {
                        step: VersionStep::default(),
                        outcomes: vec![Outcome::Won { token }],
                    }),
                    other => unreachable!("a new engine calls {other:?}"),
                };
                engine.handle_reply(now, id, Ok(reply));
            }
            Some(_) => {}
            None => {
                now = now.max(engine.next_wakeup().expect("a candidate has something to do"));
                engine.handle_wakeup(now);
            }
        }
    }
}

/// Ends a term made by [`term`], [`tick`] or [`partition`], as if the store had been silent for too long.
///
/// # Panics
/// If the term belongs to a client. Disconnect that client in a [`Cluster`](super::Cluster) instead.
pub fn lose(term: &Term) {
    let shared = term.shared();
    assert_eq!(
        shared.id,
        Shared::NO_CLIENT,
        "only a term of `testing::term` can be lost manually; use a `Cluster` for others"
    );
    {
        let mut engine = lock(&shared.engine);
        if let Some(deadline) = engine.session().deadline {
            engine.handle_wakeup(deadline);
        }
    }
    shared.terms.ended(term.id());
}

/// Returns the argument of a scheduled run that is due now, with a [term] of its own.
///
/// ```
/// use simba::{schedule::Tick, testing};
///
/// /// The function under test.
/// async fn digest(tick: Tick) -> String {
///     format!("digest {:?} with token {}", tick.planned(), tick.token())
/// }
///
/// # tokio::runtime::Builder::new_current_thread().build()?.block_on(async {
/// assert!(digest(testing::tick()).await.starts_with("digest "));
/// # });
/// # Ok::<(), std::io::Error>(())
/// ```
#[must_use]
pub fn tick() -> Tick {
    tick_at(UNIX_EPOCH + Duration::from_millis(BootClock.unix_millis()))
}

/// Like [`tick`], for a run that was scheduled for this time.
///
/// # Panics
/// If the time is before 1970 or after the year 9999.
#[must_use]
pub fn tick_at(planned: SystemTime) -> Tick {
    let since = planned.duration_since(UNIX_EPOCH).ok();
    let millis = since.and_then(|since| u64::try_from(since.as_millis()).ok());
    let planned = millis.and_then(PlannedInstant::from_millis);
    Tick::new(term(), planned.expect("a time from 1970 to the year 9999"))
}

/// Returns the argument of the next retry of a run, with the same term and scheduled time.
///
/// ```
/// use simba::testing;
///
/// let first = testing::tick();
/// let third = testing::retry_of(&testing::retry_of(&first));
/// assert_eq!((third.retry(), third.planned()), (2, first.planned()));
/// ```
#[must_use]
pub fn retry_of(tick: &Tick) -> Tick {
    let mut next = tick.clone();
    next.retry += 1;
    next
}

/// Returns the argument of a partition's work, with a [term] of its own. `index` counts from zero, and `of`
/// is the number of partitions.
///
/// ```
/// use simba::testing;
///
/// let halves = [testing::partition(0, 2), testing::partition(1, 2)];
/// assert_eq!(halves.iter().filter(|half| half.holds(b"customer 7")).count(), 1);
/// ```
///
/// # Panics
/// If `index` is not below `of`.
#[must_use]
pub fn partition(index: u32, of: u32) -> Partition {
    assert!(index < of, "there is no partition {index} of {of}; the first one is 0");
    Partition { index, of, term: term() }
}
