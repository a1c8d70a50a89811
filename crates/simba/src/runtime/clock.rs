//! The clock of a client, and clocks for tests.
//!
//! A term must read invalid on the first check after any process pause, even if the machine was suspended. So
//! a client needs a clock that runs while the machine sleeps and that nobody can set back:
//!
//! | system | clock |
//! |---|---|
//! | Linux, Android | `CLOCK_BOOTTIME` |
//! | macOS, iOS | `CLOCK_MONOTONIC_RAW`, which counts sleep there |
//! | other Unix | `CLOCK_MONOTONIC`, which may stop while the machine sleeps: do not suspend such a node |
//! | elsewhere | the standard library's `Instant` (it counts sleep on Windows) |

use simba_backend::PlannedInstant;
pub use simba_core::Instant;
use std::{
    fmt,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use crate::{error::Error, runtime};

/// A clock for a client; see [`Builder::clock`](crate::Builder::clock).
///
/// A clock must never go back, and should run while the machine is suspended. By default a client uses
/// [`BootClock`]; the others are for tests.
pub trait Clock: fmt::Debug + Send + Sync + 'static {
    /// Returns the current instant.
    fn now(&self) -> Instant;

    /// Returns the wall clock, in milliseconds since the Unix epoch. It may step: only
    /// [schedules](crate::schedule) use it, for their scheduled times.
    fn unix_millis(&self) -> u64 {
        system_millis()
    }

    /// Registers a function that the clock must call whenever somebody moves it manually. The function never
    /// blocks. A clock that runs by itself can ignore it.
    fn on_move(&self, wake: Arc<dyn Fn() + Send + Sync>) {
        drop(wake);
    }

    /// Whether the clock moves only manually.
    fn is_manual(&self) -> bool {
        false
    }
}

/// Reads the wall clock as a scheduled time. A clock beyond the latest one reads as that.
#[doc(hidden)]
#[must_use]
pub fn wall_time(clock: &dyn Clock) -> PlannedInstant {
    PlannedInstant::from_millis(clock.unix_millis()).unwrap_or(PlannedInstant::MAX)
}

#[expect(
    clippy::disallowed_methods,
    reason = "a planned instant is one of the wall clock, and nothing else uses it"
)]
fn system_millis() -> u64 {
    let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
    millis(since)
}

/// Whole milliseconds, at most `u64::MAX`.
pub(crate) fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// The system clock, as listed [above](self). Clients use it by default.
///
/// ```
/// use simba::clock::{BootClock, Clock};
///
/// let before = BootClock.now();
/// assert!(BootClock.now() >= before);
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BootClock;

impl Clock for BootClock {
    #[inline]
    fn now(&self) -> Instant {
        Instant::from_nanos(simba_connect::platform::boot_nanos())
    }
}

/// A clock that only moves when a test moves it.
///
/// ```
/// use simba::clock::{Clock, ManualClock};
/// use std::time::Duration;
///
/// let clock = ManualClock::new();
/// let before = clock.now();
/// clock.advance(Duration::from_secs(15));
/// assert_eq!(clock.now().saturating_since(before), Duration::from_secs(15));
/// ```
#[derive(Clone, Default)]
pub struct ManualClock(Arc<Manual>);

struct Manual {
    nanos: AtomicU64,
    /// The wall clock's time when the monotonic clock shows zero.
    wall_millis: AtomicU64,
    wake: Mutex<Vec<Arc<dyn Fn() + Send + Sync>>>,
    /// In a paused cluster, the time that passes on this runtime counts too.
    follows: Option<RuntimeClock>,
}

impl Manual {
    fn nanos(&self) -> u64 {
        let moved = Instant::from_nanos(self.nanos.load(Ordering::SeqCst));
        let passed = self.follows.as_ref().map_or(Duration::ZERO, RuntimeClock::elapsed);
        moved.saturating_add(passed).as_nanos()
    }
}

/// The start of 2026, in milliseconds since that of 1970.
const WALL: u64 = 1_767_225_600_000;

impl Default for Manual {
    fn default() -> Self {
        // Start after zero, so that instants before the start can be represented.
        let nanos = AtomicU64::new(1_000_000_000);
        let wall_millis = AtomicU64::new(WALL - 1_000);
        Self { nanos, wall_millis, wake: Mutex::default(), follows: None }
    }
}

impl ManualClock {
    /// Returns a clock at one second, with its wall clock at the start of 2026.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns a clock that also advances with the paused time of a runtime.
    #[cfg(feature = "memory")]
    pub(crate) fn following(runtime: RuntimeClock) -> Self {
        Self(Arc::new(Manual { follows: Some(runtime), ..Manual::default() }))
    }

    /// Moves the clock and its wall clock forward, then wakes the clients that use it.
    pub fn advance(&self, by: Duration) {
        self.advance_silently(by);
        let wake = self.0.wake.lock().unwrap_or_else(PoisonError::into_inner).clone();
        for wake in wake {
            wake();
        }
    }

    /// Sets the wall clock alone, in milliseconds since the Unix epoch, and wakes the clients that use it.
    pub fn set_unix_millis(&self, millis: u64) {
        let run = self.0.nanos() / 1_000_000;
        self.0.wall_millis.store(millis.saturating_sub(run), Ordering::SeqCst);
        self.advance(Duration::ZERO);
    }

    /// Moves the clock without waking anybody: it simulates a pause of the whole process.
    pub fn advance_silently(&self, by: Duration) {
        let by = u64::try_from(by.as_nanos()).unwrap_or(u64::MAX);
        self.0.nanos.fetch_add(by, Ordering::SeqCst);
    }
}

impl Clock for ManualClock {
    fn now(&self) -> Instant {
        Instant::from_nanos(self.0.nanos())
    }

    fn unix_millis(&self) -> u64 {
        let run = self.0.nanos() / 1_000_000;
        self.0.wall_millis.load(Ordering::SeqCst).saturating_add(run)
    }

    fn on_move(&self, wake: Arc<dyn Fn() + Send + Sync>) {
        self.0.wake.lock().unwrap_or_else(PoisonError::into_inner).push(wake);
    }

    fn is_manual(&self) -> bool {
        self.0.follows.is_none()
    }
}

impl fmt::Debug for ManualClock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ManualClock({:?})", self.now())
    }
}

/// The clock of a tokio runtime, for tests with paused time. Use it together with
/// [`ambient_runtime`](crate::Builder::ambient_runtime). It may stop while the machine is suspended, so it is
/// for tests only. `testing::Cluster::paused` sets up nodes and a store in paused time for you.
#[derive(Clone, Debug)]
pub struct RuntimeClock {
    runtime: tokio::runtime::Handle,
    start: tokio::time::Instant,
    started_at: u64,
}

impl RuntimeClock {
    /// Returns the clock of the caller's runtime.
    ///
    /// # Errors
    /// [`Error::NoRuntime`] outside of a runtime.
    pub fn current() -> Result<Self, Error> {
        let runtime = runtime::of_the_caller("RuntimeClock::current")?;
        Ok(Self { runtime, start: tokio::time::Instant::now(), started_at: system_millis() })
    }

    fn elapsed(&self) -> Duration {
        // A paused clock is seen only from within its runtime.
        let _within = self.runtime.enter();
        self.start.elapsed()
    }
}

impl Clock for RuntimeClock {
    fn now(&self) -> Instant {
        Instant::from_nanos(1_000_000_000).saturating_add(self.elapsed())
    }

    fn unix_millis(&self) -> u64 {
        self.started_at.saturating_add(millis(self.elapsed()))
    }
}

/// The current instant of the timers of the caller's runtime, which a test may have paused. It measures a
/// caller's time limits, and never a term.
pub(crate) fn timer_now() -> tokio::time::Instant {
    tokio::time::Instant::now()
}

/// The clock of a client. The machine's own is called without indirection, since every `is_valid` reads it.
#[derive(Clone, Debug)]
pub(crate) enum ClientClock {
    Boot,
    Other(Arc<dyn Clock>),
}

impl ClientClock {
    pub(crate) fn to_dyn(&self) -> Arc<dyn Clock> {
        match self {
            Self::Boot => Arc::new(BootClock),
            Self::Other(clock) => Arc::clone(clock),
        }
    }

    #[inline]
    pub(crate) fn now(&self) -> Instant {
        match self {
            Self::Boot => BootClock.now(),
            Self::Other(clock) => clock.now(),
        }
    }

    pub(crate) fn unix_millis(&self) -> u64 {
        self.get().unix_millis()
    }

    /// The wall clock, as a schedule reads it.
    pub(crate) fn wall(&self) -> PlannedInstant {
        wall_time(self.get())
    }

    /// Whether this is the machine's own clock.
    pub(crate) const fn is_real(&self) -> bool {
        matches!(self, Self::Boot)
    }

    pub(crate) fn is_manual(&self) -> bool {
        self.get().is_manual()
    }

    fn get(&self) -> &dyn Clock {
        match self {
            Self::Boot => &BootClock,
            Self::Other(clock) => &**clock,
        }
    }
}
