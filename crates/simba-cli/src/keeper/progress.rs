//! Progress reports on behalf of a command.

use std::time::Duration;

use simba::Term;

/// Keeps a term from stalling while no command runs that could report progress.
pub(crate) async fn report_progress(term: &Term, progress_timeout: Option<Duration>) -> ! {
    if let Some(timeout) = progress_timeout {
        loop {
            term.progress();
            tokio::time::sleep(timeout / 4).await;
        }
    }
    std::future::pending().await
}
