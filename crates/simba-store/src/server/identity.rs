//! Whether the servers of one URL are one store.

use std::{future::Future, time::Duration};

use simba_backend::{Failure, Finding, Identity, IdentityState, StoreId};
use tokio::task::JoinSet;

use super::call::Deadline;

/// Which answers a question needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Need {
    /// For a client that uses the store `own`: it goes on if more than half of the servers are that store, whatever the others
    /// are. Clients of another server find no such majority.
    Most {
        /// The identity of the store in use.
        own: Option<StoreId>,
    },
    /// For the doctor: each server that answers.
    All,
}

/// Asks each server of a URL for the identity of its store, all at once. Returns a finding that names two servers if they are
/// different stores. A server that does not answer in time proves nothing.
///
/// Each answer must be as new as the identity of the store in use. Then a server without an identity is another store.
///
/// ```
/// use std::time::Duration;
///
/// use simba_backend::{Failure, StoreId};
/// use simba_store::{Need, other_store};
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() {
/// let own = Some(StoreId::new(1));
/// let servers = |ids: Vec<Option<StoreId>>| {
///     ids.into_iter().enumerate().map(|(n, id)| (format!("host-{n}"), async move { Ok::<_, Failure>(id) }))
/// };
/// let limit = Duration::from_secs(5);
/// assert_eq!(other_store(servers(vec![own, own]), Need::Most { own }, limit).await, None);
/// let found = other_store(servers(vec![own, None]), Need::Most { own }, limit).await.unwrap();
/// assert!(found.text.contains("host-0") && found.text.contains("host-1"), "{found:?}");
/// assert_eq!(other_store(servers(vec![own, own, None]), Need::Most { own }, limit).await, None);
/// assert!(other_store(servers(vec![own, own, None]), Need::All, limit).await.is_some());
/// # }
/// ```
pub async fn other_store<F>(
    servers: impl Iterator<Item = (String, F)>,
    need: Need,
    limit: Duration,
) -> Option<Finding>
where
    F: Future<Output = Result<Option<StoreId>, Failure>> + Send + 'static,
{
    let deadline = Deadline::after(limit);
    let mut asked = JoinSet::new();
    for (server, ask) in servers {
        asked.spawn(async move { ask.await.ok().map(|id| (server, id)) });
    }
    let listed = asked.len();
    let mut answers: Vec<(String, Option<StoreId>)> = Vec::new();
    while let Ok(Some(answer)) = tokio::time::timeout_at(deadline.0, asked.join_next()).await {
        answers.extend(answer.ok().flatten());
        if let Need::Most { own } = need
            && answers.iter().filter(|(_, id)| *id == own).count() * 2 > listed
        {
            return None;
        }
    }
    answers.sort_unstable();
    let ((one, id), rest) = answers.split_first()?;
    let (other, other_id) = rest.iter().find(|(_, other)| other != id)?;
    let shown = |id: &Option<StoreId>| id.map_or("none".to_owned(), |id| id.to_string());
    Some(Finding::fail(
        format!(
            "{one} and {other} in the URL are different stores (identities {} and {}), so one lease may have two owners",
            shown(id),
            shown(other_id)
        ),
        "remove one of them from the URL, or make them one cluster",
    ))
}

/// The reply about a store whose servers were compared by [`other_store`].
#[must_use]
pub fn identity(place: String, state: IdentityState, split: Option<Finding>) -> Identity {
    let split = split.map(|found| IdentityState::Split(format!("{}; {}", found.text, found.advice)));
    Identity::new(place, split.unwrap_or(state))
}
