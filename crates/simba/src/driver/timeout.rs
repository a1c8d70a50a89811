//! The timeout of a call to the store.

use simba_backend::{Effect, Failure, FailureKind, Roughly};
use std::{future::Future, time::Duration};

use crate::runtime::user_code::caught_call;

/// Waits for a call no longer than its limit, and turns a panic of the backend into a failure.
pub(super) async fn bounded<T>(
    limit: Duration,
    call: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    match tokio::time::timeout(limit, caught_call(call)).await {
        Ok(result) => result,
        Err(_) => {
            let text = format!("no reply within {}", Roughly(limit));
            Err(Failure::new(FailureKind::TimedOut, Effect::Unknown, text))
        }
    }
}
