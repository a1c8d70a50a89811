//! Explains a renewal that waits for a lock, such as that of a backup.

use std::{
    future::{Future, pending},
    sync::OnceLock,
    time::Duration,
};

use simba_backend::{Effect, Failure, FailureKind};
use simba_connect::Deadline;
use tokio::time::{sleep, sleep_until, timeout};

/// Makes a renewal. If it is slow, `holders` asks the server whether it waits for a lock, and says who holds
/// it and what to do. The renewal then fails shortly before `limit`, because the caller discards a later
/// explanation.
pub(crate) async fn explained<T, F: Future<Output = Option<String>>>(
    limit: Duration,
    renewal: impl Future<Output = Result<T, Failure>>,
    holders: impl FnOnce(Duration) -> F,
) -> Result<T, Failure> {
    let last = Deadline::after(limit - limit / 10);
    let explanation = OnceLock::new();

    let explain = async {
        sleep(limit / 3).await;
        // In a box, because every renewal would carry its size.
        let Ok(Some(text)) = timeout(last.left(), Box::pin(holders(last.left()))).await else {
            return pending().await;
        };
        let text = explanation.get_or_init(|| text);
        sleep_until(last.0).await;
        Failure::new(FailureKind::TimedOut, Effect::Unknown, text.clone())
    };

    let failure = tokio::select! {
        renewed = renewal => match renewed {
            Ok(answer) => return Ok(answer),
            Err(failure) => failure,
        },
        failure = explain => failure,
    };

    Err(Failure { message: explanation.into_inner().unwrap_or(failure.message), ..failure })
}
