//! What leader work may return, and what happens when it fails or its term ends.

use std::{fmt, time::Duration};

/// What the election does after leader work returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[must_use]
pub enum Flow<T> {
    /// The work is done. The election stops and returns this value, even after a failed
    /// [`ensure_valid`](crate::Term::ensure_valid).
    Stop(T),
    /// Let another node lead. The election steps down, and competes again after this time.
    StepDown(Duration),
    /// Call the work again, in the same term if it is still valid. After a failed
    /// [`ensure_valid`](crate::Term::ensure_valid), Simba first waits for a tenth of a renew interval.
    Again,
}

/// What happens when leader work returns an error or panics while its term is valid.
///
/// Failures count as consecutive until a run succeeds or lasts longer than sixteen renew intervals.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum OnError {
    /// The election steps down, then competes again. It backs off for one renew interval, doubling with each
    /// consecutive failure, up to sixteen renew intervals.
    #[default]
    StepDown,
    /// The work restarts in the same term. It backs off for a tenth of a renew interval, doubling with each
    /// consecutive failure, up to one renew interval.
    Restart,
    /// The election stops.
    ///
    /// An outage does not stop it. If a late renewal has failed the work's last
    /// [`ensure_valid`](crate::Term::ensure_valid) on its own term, the election steps down instead.
    Stop,
}

/// What happens to async leader work when its term ends.
///
/// In every case the term first reads invalid, and [`Term::revoked`](crate::Term::revoked) resolves.
///
/// A term can end because you gave it up (a stop, a step-down or a close), or because it was *lost* (its
/// deadline passed or the store revoked it). Simba does not wait for the work of a lost term, because another
/// node may lead already. The work runs again on this node only after the old run has ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Interrupt {
    /// Simba drops the work's future as soon as the term ends.
    #[default]
    Drop,
    /// If you gave the term up, the work may finish its current step. Simba keeps the lease meanwhile, but
    /// only until the local deadline as it was at that moment, and then drops the work. If the term was lost,
    /// Simba drops the work immediately. A handover also waits for its [subtasks](crate::Term::spawn).
    Graceful,
    /// Simba never drops the work, not even after a long process pause. The work must call
    /// [`ensure_valid`](crate::Term::ensure_valid) before each step, and let its error propagate. Simba keeps
    /// the lease for it until the deadline at most.
    Cooperative,
}

/// What the work of [`run_while_leader`](crate::ElectionBuilder::run_while_leader) may return: `()`, a
/// [`Flow<()>`](Flow), or a `Result` of either with a printable error. Work that never returns is fine too.
///
/// It may also return a count, such as the `u64` of `rows_affected()`. Simba discards the number, and treats
/// it as `()`.
///
/// Returning `()` normally means that the work is done, and stops the election on this node. But work whose
/// last [`ensure_valid`](crate::Term::ensure_valid) failed has only given up. The node then steps down for a
/// renew interval and competes again, unless the work
/// [ends by itself](crate::ElectionBuilder::ends_by_itself). Return [`Flow::Stop`] to stop in either case.
#[diagnostic::on_unimplemented(
    message = "Simba cannot use `{Self}` as the result of work",
    note = "return `()`, a count, a `Flow<()>`, or a `Result` of one of them; discard any other value, as with `.map(drop)`"
)]
pub trait WorkOutput: sealed::Sealed + Send + 'static {
    #[doc(hidden)]
    fn into_flow(self) -> Result<Flow<()>, String>;

    /// Whether the work chooses its [`Flow`] explicitly.
    #[doc(hidden)]
    fn is_flow() -> bool
    where
        Self: Sized,
    {
        false
    }
}

mod sealed {
    pub trait Sealed {}
    impl Sealed for () {}
    impl Sealed for super::Never {}

    /// Gives a name to the type that a function returns.
    pub trait Returns {
        type Output;
    }
    impl<T> Returns for fn() -> T {
        type Output = T;
    }
    impl Sealed for super::Flow<()> {}
    impl<T: super::WorkOutput, E> Sealed for Result<T, E> {}
}

/// `!`, for which the language has no name yet: the output of work that never returns.
type Never = <fn() -> ! as sealed::Returns>::Output;

impl WorkOutput for Never {
    fn into_flow(self) -> Result<Flow<()>, String> {
        self
    }
}

impl WorkOutput for () {
    fn into_flow(self) -> Result<Flow<()>, String> {
        Ok(Flow::Stop(()))
    }
}

/// One implementation for all types would overlap with those for `Flow` and `Result`.
macro_rules! counts {
    ($($count:ty),+) => {$(
        impl sealed::Sealed for $count {}

        impl WorkOutput for $count {
            fn into_flow(self) -> Result<Flow<()>, String> {
                ().into_flow()
            }
        }
    )+};
}

counts!(u32, u64, usize, i32, i64);

impl WorkOutput for Flow<()> {
    fn into_flow(self) -> Result<Flow<()>, String> {
        Ok(self)
    }

    fn is_flow() -> bool {
        true
    }
}

impl<T: WorkOutput, E: fmt::Display + Send + 'static> WorkOutput for Result<T, E> {
    fn into_flow(self) -> Result<Flow<()>, String> {
        self.map_err(|error| format!("{error:#}")).and_then(T::into_flow)
    }

    fn is_flow() -> bool {
        T::is_flow()
    }
}
