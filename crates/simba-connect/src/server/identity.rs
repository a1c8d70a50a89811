//! Whether the servers of one URL are one store with one primary.
//!
//! Two clusters in one URL, or an old primary that has booted again, give one lease two owners. So a client
//! compares the servers before each session. It cannot know which one is right, and names both.

use std::{future::Future, time::Duration};

use simba_backend::{Failure, Finding, Identity, IdentityState, StoreId};

use super::hosts::{GRACE, gather, is_final};

/// How long the doctor waits for the other servers after the first one has answered.
const DOCTORS_GRACE: Duration = Duration::from_secs(3);

/// Which answers a question needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Need {
    /// For a client that uses the store `own`: it continues if more than half of the servers are that store,
    /// whatever the others are. Clients of another server find no such majority.
    Most {
        /// The identity of the store in use.
        own: Option<StoreId>,
    },
    /// For the doctor: each server that answers.
    All,
}

/// Asks each server of a URL for the identity of its store, all at once. Returns a finding that names two
/// servers if they are different stores. A server that does not answer in time proves nothing.
///
/// Each answer must be as new as the identity of the store in use. Then a server without an identity is
/// another store.
///
/// ```
/// use std::time::Duration;
///
/// use simba_backend::{Failure, StoreId};
/// use simba_connect::{Need, other_store};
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
    let identify = async |ask: F| Ok(ServerIdentity { store: ask.await?, primary: None });
    survey(servers.map(|(server, ask)| (server, identify(ask))), need, limit).await
}

/// The identity that a writable server reports.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ServerIdentity {
    /// The identity of its store.
    pub store: Option<StoreId>,
    /// What distinguishes it from other primaries; the same for all members of a cluster with synchronous
    /// writes. `None` on stores in which only a quorum can write.
    pub primary: Option<String>,
}

impl ServerIdentity {
    fn conflict(&self, other: &Self) -> Option<(String, &'static str)> {
        let primaries = self.primary.as_ref().zip(other.primary.as_ref());
        // One primary may have got its identity between the two questions.
        let is_new = primaries.is_some() && (self.store.is_none() || other.store.is_none());
        let display = |id: Option<StoreId>| id.map_or("none".to_owned(), |id| id.to_string());
        if self.store != other.store && !is_new {
            let what = format!(
                "are different stores (identities {} and {})",
                display(self.store),
                display(other.store)
            );
            return Some((what, "remove one of them from the URL, or make them one cluster"));
        }
        let advice = "stop the one that should not be the primary, or make it a read-only replica, also after a restart";
        primaries.filter(|(one, other)| one != other).map(|_| ("both accept writes".to_owned(), advice))
    }
}

/// A server and what it says, unless it has refused the login.
type Answer = Option<(String, ServerIdentity)>;

/// As [`other_store`], and also returns a finding if two different servers accept writes. The question fails
/// for a replica.
pub async fn survey(
    servers: impl Iterator<Item = (String, impl Future<Output = Result<ServerIdentity, Failure>>)>,
    need: Need,
    limit: Duration,
) -> Option<Finding> {
    // A refused login is an answer too, after which silent servers get only the grace period.
    let asks: Vec<_> = servers
        .map(async |(server, ask)| match ask.await {
            Ok(seen) => Some(Some((server, seen))),
            Err(failure) => is_final(&failure).then_some(None),
        })
        .collect();

    let listed = asks.len();
    if listed < 2 {
        return None;
    }

    // Primaries without an identity need not be the same store.
    let is_own = |seen: &ServerIdentity| {
        need == Need::Most { own: seen.store } && (seen.store.is_some() || seen.primary.is_none())
    };
    let has_majority =
        |answers: &[Answer]| answers.iter().flatten().filter(|(_, seen)| is_own(seen)).count() * 2 > listed;
    let has_quorum = |answers: &[Answer]| {
        has_majority(answers) && answers.iter().flatten().all(|(_, seen)| seen.primary.is_none())
    };

    let grace = if need == Need::All { DOCTORS_GRACE } else { GRACE };
    let answers = gather(asks.into_iter(), has_quorum, grace, limit).await;

    let is_outvoted = |seen: &ServerIdentity| has_majority(&answers) && !is_own(seen);
    let mut answers: Vec<_> = answers.iter().flatten().filter(|(_, seen)| !is_outvoted(seen)).collect();
    answers.sort_unstable();

    let mut pairs = answers.iter().flat_map(|one| answers.iter().map(move |other| (one, other)));
    pairs.find_map(|((one, seen), (other, other_seen))| {
        let (what, advice) = seen.conflict(other_seen)?;
        Some(Finding::fail(
            format!("{one} and {other} in the URL {what}, so one lease may have two owners"),
            advice,
        ))
    })
}

/// The reply about a store whose servers were compared by [`other_store`].
#[must_use]
pub fn identity(place: String, state: IdentityState, split: Option<Finding>) -> Identity {
    let split = split.map(|found| IdentityState::Split(format!("{}; {}", found.text, found.advice)));
    Identity::new(place, split.unwrap_or(state))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each server as its store's identity, 0 for none, and its primary.
    async fn finding(need: Need, servers: &[(u128, &str)]) -> String {
        let asks = servers.iter().enumerate().map(|(n, &(store, primary))| {
            let seen = ServerIdentity {
                store: (store > 0).then(|| StoreId::new(store)),
                primary: Some(primary.into()),
            };
            (format!("h{n}"), async { Ok(seen) })
        });
        survey(asks, need, Duration::from_secs(5)).await.map_or_default(|found| found.text)
    }

    #[tokio::test]
    async fn two_primaries_are_named_whatever_the_majority_says() {
        let own = Need::Most { own: Some(StoreId::new(1)) };
        for need in [own, Need::Most { own: None }, Need::All] {
            let found = finding(need, &[(1, "a"), (1, "a"), (1, "b")]).await;
            assert!(found.starts_with("h0 and h2 in the URL both accept writes"), "{found}");
            assert!(finding(need, &[(0, "a"), (0, "a"), (1, "b")]).await.contains("both accept writes"));
            assert!(finding(need, &[(1, "a"), (2, "a")]).await.contains("different stores"));
            assert_eq!(finding(need, &[(1, "a"), (0, "a"), (1, "a")]).await, "", "two ways to one server");
        }
        assert_eq!(
            finding(own, &[(1, "a"), (1, "a"), (2, "b")]).await,
            "",
            "its clients are refused instead"
        );
    }
}
