//! A release that survives a cut connection, and does not take its own effect for a loss.

use std::{future::Future, time::Duration};

use simba_backend::{Effect, Failure, ReleaseReport};

use super::call::again_if_cut;

/// Like [`again_if_cut`], for a release. After a second call the report lists no lost grant, because the
/// first call may have freed them.
///
/// # Errors
/// The failure of the last call.
pub async fn release_again_if_cut<T, F>(
    limit: Duration,
    mut call: impl FnMut(Duration) -> F,
) -> Result<T, Failure>
where
    T: AsMut<ReleaseReport>,
    F: Future<Output = Result<T, Failure>>,
{
    let mut calls = 0;
    let counted = |limit| {
        calls += 1;
        call(limit)
    };
    let result = again_if_cut(limit, counted).await;
    if calls == 1 {
        return result;
    }

    // After a failure without effect, a wrapper would make a third call and trust its report.
    let mut reply = result.map_err(|failure| Failure { effect: Effect::Unknown, ..failure })?;
    reply.as_mut().lost.clear();
    Ok(reply)
}
