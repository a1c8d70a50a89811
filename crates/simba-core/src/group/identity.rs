//! By what the group knows a member: the same one before and after a restart.

use alloc::{collections::BTreeMap, vec::Vec};
use core::{cmp::Reverse, time::Duration};

use simba_backend::SessionId;

use super::key::key_hash;

/// A member's session, as seen in one look.
#[derive(Clone, Copy, Debug)]
pub struct Sighted<'a> {
    /// The session.
    pub session: SessionId,
    /// The label of its node.
    pub label: &'a str,
    /// How long it has been a member.
    pub since: Duration,
    /// The time since its last renewal.
    pub renewed_ago: Duration,
}

/// By what the group knows a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Identity {
    /// The hash of its node's label.
    pub(super) label: u64,
    /// Which process, if several live ones have this label.
    pub(super) process: Option<SessionId>,
}

/// Returns the identity of each live session, from the labels of tsuccessor nodes. So a member is the same
/// one after a restart.
///
/// A process that has died and restarted has two sessions for a while, because the store keeps the old one
/// until it expires. Both are one member. It owns the partitions of the old session, and nothing moves.
///
/// Two live processes with the same label are two members. A dead process renews nothing, which tells the
/// cases apart: a session that was renewed after another one had joined is not the dead process before it.
/// Until that is visible, for at most a renew interval, each new session counts as the successor of one older
/// session: the one with its label that has been silent longest.
///
/// ```
/// use core::time::Duration;
/// use simba_backend::SessionId;
/// use simba_core::group::{Sighted, identities};
///
/// let seconds = Duration::from_secs;
/// let seen = |session, label, since, renewed_ago| Sighted {
///     session: SessionId::new(session),
///     label,
///     since: seconds(since),
///     renewed_ago: seconds(renewed_ago),
/// };
/// let [one, two, three] = [1, 2, 3].map(SessionId::new);
/// let before = identities(&[seen(1, "a", 60, 2), seen(2, "b", 60, 3)]);
/// // "a" has restarted.
/// let restarted = identities(&[seen(1, "a", 69, 11), seen(2, "b", 69, 2), seen(3, "a", 4, 4)]);
/// assert_eq!([restarted[&one], restarted[&three]], [before[&one]; 2]);
/// // Two live processes have the same label.
/// let both = identities(&[seen(1, "a", 69, 3), seen(2, "b", 69, 2), seen(3, "a", 4, 4)]);
/// assert_ne!(both[&one], both[&three]);
/// assert_eq!(both[&two], before[&two]);
/// // A third one has joined, and may be the successor of one of them. The two remain two.
/// let third = identities(&[seen(1, "a", 69, 1), seen(3, "a", 9, 2), seen(4, "a", 0, 0)]);
/// assert_ne!(third[&one], third[&three]);
/// assert_eq!(third[&SessionId::new(4)], third[&three]);
/// ```
#[must_use]
pub fn identities(alive: &[Sighted<'_>]) -> BTreeMap<SessionId, Identity> {
    let mut bearers = BTreeMap::<&str, Vec<&Sighted<'_>>>::new();
    for sighted in alive {
        bearers.entry(sighted.label).or_default().push(sighted);
    }

    let mut ids = BTreeMap::new();
    for (label, mut bearers) in bearers {
        // The oldest first: each session comes after those that it may succeed.
        bearers.sort_by_key(|bearer| (Reverse(bearer.since), bearer.session));

        let mut successors = BTreeMap::new();
        for (place, successor) in bearers.iter().enumerate() {
            let silent = |old: &&&Sighted<'_>| {
                old.renewed_ago >= successor.since && !successors.contains_key(&old.session)
            };
            let predecessor =
                bearers[..place].iter().filter(silent).max_by_key(|old| (old.renewed_ago, old.session));
            if let Some(predecessor) = predecessor {
                successors.insert(predecessor.session, successor.session);
            }
        }

        let alone = bearers.len() == successors.len() + 1;
        let label = key_hash(label.as_bytes());
        for bearer in bearers.iter().rev() {
            let session = bearer.session;
            let own = Identity { label, process: (!alone).then_some(session) };
            let inherited = successors.get(&session).and_then(|successor| ids.get(successor)).copied();
            ids.insert(session, inherited.unwrap_or(own));
        }
    }

    ids
}
