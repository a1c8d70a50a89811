//! Calls to a server, and how long they may take.

use std::{future::Future, time::Duration};

use simba_backend::{Effect, Exactly, Failure, FailureKind};
use tokio::time::Instant;

/// The longest lease that servers keep.
const MAX_LEASE: Duration = Duration::from_secs(365 * 24 * 3_600);

/// The lease duration in whole microseconds, as servers keep it.
///
/// # Errors
/// [`FailureKind::Unsuitable`] if it is below a microsecond or above 365 days.
///
/// ```
/// use std::time::Duration;
///
/// assert_eq!(simba_connect::lease_micros(Duration::from_secs(10)), Ok(10_000_000));
/// assert!(simba_connect::lease_micros(Duration::MAX).is_err());
/// ```
pub fn lease_micros(lease: Duration) -> Result<u64, Failure> {
    match u64::try_from(lease.as_micros()) {
        Ok(micros @ 1..) if lease <= MAX_LEASE => Ok(micros),
        _ => {
            let text =
                format!("cannot use a lease duration of {}; use 1 microsecond to 365 days", Exactly(lease));
            Err(Failure::new(FailureKind::Unsuitable, Effect::None, text))
        }
    }
}

/// When a call must end, on the runtime's clock.
#[derive(Clone, Copy, Debug)]
pub struct Deadline(pub Instant);

impl Deadline {
    /// `limit` from now; a year from now if the clock cannot hold that.
    ///
    /// ```
    /// use std::time::Duration;
    ///
    /// assert!(simba_connect::Deadline::after(Duration::MAX).left() > Duration::from_secs(3600));
    /// assert!(simba_connect::Deadline::after(Duration::ZERO).left().is_zero());
    /// ```
    #[must_use]
    pub fn after(limit: Duration) -> Self {
        let now = Instant::now();
        Self(now.checked_add(limit).unwrap_or_else(|| now + Duration::from_secs(365 * 24 * 3_600)))
    }

    /// The time until then.
    #[must_use]
    pub fn left(self) -> Duration {
        self.0.saturating_duration_since(Instant::now())
    }
}

pub(crate) fn now() -> Instant {
    Instant::now()
}

/// Waits for an event, but not past `until`.
pub(crate) async fn wait_until(until: Option<Instant>, event: impl Future<Output = ()>) {
    match until {
        Some(until) => tokio::time::timeout_at(until, event).await.unwrap_or_default(),
        None => event.await,
    }
}

/// Makes a call, and repeats it once if the server had closed the connection. The repetition has the rest of
/// the limit.
///
/// Use it only for calls that do nothing the second time, such as a release or a close. Without it, a client
/// that stops after a quiet time would leave its leases until the session expires.
///
/// # Errors
/// The failure of the call.
///
/// ```
/// use std::{cell::Cell, time::Duration};
///
/// use simba_backend::{Effect, Failure, FailureKind};
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() {
/// let sent = Cell::new(0);
/// let answer: Result<(), _> = simba_connect::again_if_cut(Duration::from_secs(1), |_left| async {
///     sent.set(sent.get() + 1);
///     Err(Failure::new(FailureKind::Unreachable, Effect::Unknown, "closed"))
/// })
/// .await;
/// assert!(answer.is_err());
/// assert_eq!(sent.get(), 2);
/// # }
/// ```
pub async fn again_if_cut<T, F>(limit: Duration, mut call: impl FnMut(Duration) -> F) -> Result<T, Failure>
where
    F: Future<Output = Result<T, Failure>>,
{
    let deadline = Deadline::after(limit);
    match call(limit).await {
        Err(failure)
            if failure.kind == FailureKind::Unreachable
                && failure.effect == Effect::Unknown
                && !deadline.left().is_zero() =>
        {
            call(deadline.left()).await
        }
        answered => answered,
    }
}

/// The median duration of nine calls, each of which gets the time that is left.
///
/// # Errors
/// The failure of the call.
pub async fn round_trip<F>(
    deadline: Deadline,
    mut call: impl FnMut(Duration) -> F,
) -> Result<Duration, Failure>
where
    F: Future<Output = Result<(), Failure>>,
{
    let mut times = [Duration::ZERO; 9];
    for time in &mut times {
        let start = Instant::now();
        call(deadline.left()).await?;
        *time = start.elapsed();
    }
    times.sort_unstable();
    Ok(times[4])
}
