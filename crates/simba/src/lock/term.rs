//! A lock that is held.

use simba_core::RevokeReason;
use std::{fmt, future::Future, ops::Deref, time::Duration};

use super::error::LockError;
use crate::{
    client::Simba,
    driver::{LockKind, LockRequest},
    election::Term,
};

/// A lock that you hold: a [`Term`], which can be lost like any other term. A lost lock does not come back,
/// and Simba does not acquire it again for this `LockTerm`.
///
/// Dropping it releases the lock in the background. If the program exits right after the drop, the lock may
/// stay held until its lease expires; await a [close](Simba::close) of the client to avoid that.
///
/// A `LockTerm` cannot be cloned: `held.clone()` clones its [`Term`], which does not keep the lock. To share
/// the lock between tasks, put it in an `Arc`.
///
/// A `LockTerm` keeps the client open. A [close](Simba::close) revokes its term, and waits for you to drop
/// it, but not beyond the deadline.
#[must_use = "the lock is released when this is dropped; keep it with `let _held = ..`, not `let _ = ..`"]
pub struct LockTerm {
    // Dropped before the client, which may close with its last handle.
    request: LockRequest,
    #[expect(dead_code, reason = "it keeps the client open")]
    client: Simba,
    term: Term,
    kind: LockKind,
}

impl LockTerm {
    pub(super) const fn new(request: LockRequest, client: Simba, term: Term, kind: LockKind) -> Self {
        Self { request, client, term, kind }
    }

    /// Gives a new lock its hold limit. Without one, the driver gets no message.
    pub(crate) fn limited_to(self, limit: Option<Duration>) -> Self {
        if limit.is_some() {
            self.release_after(limit);
        }
        self
    }

    /// Replaces the [hold limit](crate::Lock::hold_at_most) by one that counts from now, or removes it. A
    /// term that has ended stays ended.
    pub fn release_after(&self, limit: Option<Duration>) {
        self.request.set_hold_limit(limit);
    }

    /// Returns the term, to pass it to other code. The term does not keep the lock.
    #[must_use]
    pub const fn term(&self) -> &Term {
        &self.term
    }

    /// Releases the lock, and waits until the store has replied or the call has timed out. Then you can use
    /// the name again.
    ///
    /// If the store does not reply, the client releases the lock after a later keep-alive. At the latest it
    /// is free when the session closes or expires.
    ///
    /// # Examples
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let simba = simba::Simba::connect("memory:").await?;
    /// let held = simba.lock("import")?.acquire().await?;
    /// let term = held.term().clone();
    ///
    /// held.release().await?;
    /// assert!(!term.is_valid());
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`LockError::Lost`] if the term had ended before, or if the release finds that the lease was taken
    /// away after the last renewal. A release cannot find that on Kubernetes and buckets, or if its reply is
    /// lost. Writes that you have committed stay committed.
    ///
    /// # Cancel safety
    /// If you drop the future, the release continues.
    pub async fn release(self) -> Result<(), LockError> {
        let result = self.release_result();
        drop(self);
        result.await
    }

    /// Waits until the driver has finished the release, and returns whether the lock was lost first.
    pub(super) fn release_result(&self) -> impl Future<Output = Result<(), LockError>> + Send + use<> {
        // Not a `Completion`: that resolves at once inside leader work, which would find the name in use
        // then.
        let ended = self.request.ended();
        // Read now, because a close and the hold limit end the term with the same reason as the release will.
        let before = self.term.end_reason();
        let term = self.term.clone();
        let protects_work = self.kind != LockKind::Note;

        async move {
            ended.await;

            let meanwhile = term.end_reason().filter(|reason| *reason != RevokeReason::Stopped);
            let at_release = term.loss_at_release().filter(|_| protects_work);
            match before.or(meanwhile).or(at_release) {
                Some(reason) => Err(lost(&term, reason)),
                None => Ok(()),
            }
        }
    }

    pub(crate) const fn request(&self) -> &LockRequest {
        &self.request
    }

    /// Fails if the term is not valid.
    pub(crate) fn check(&self) -> Result<(), LockError> {
        if self.is_valid() {
            return Ok(());
        }
        Err(self.lost(self.end_reason().unwrap_or(RevokeReason::DeadlinePassed)))
    }

    pub(crate) fn lost(&self, reason: RevokeReason) -> LockError {
        lost(&self.term, reason)
    }
}

fn lost(term: &Term, reason: RevokeReason) -> LockError {
    LockError::Lost { name: term.name().clone(), token: term.token(), reason }
}

impl Deref for LockTerm {
    type Target = Term;

    fn deref(&self) -> &Term {
        &self.term
    }
}

impl fmt::Debug for LockTerm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "LockTerm({:?})", self.term)
    }
}
