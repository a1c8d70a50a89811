//! The keys in etcd: which transaction writes which key, and what a crash or a lost reply leaves behind.
//!
//! | key, after the prefix | value | attached to | written by |
//! |---|---|---|---|
//! | `s/SESSION` | format, lease time in ms, process, node, host, version | the session's lease | open |
//! | `h/NAME` | the era of the token, nothing in the first one | the owner's lease, or a carrier of it, see `carrier.rs` | acquire; release and force delete it |
//! | `o/SESSION/NAME` | as `h/NAME` | the same lease | always together with `h/NAME` |
//! | `c/SESSION/COUNTER` | nothing; etcd counts its writes | the session's lease | acquire, release, force |
//! | `g/SESSION` | as `s/SESSION` | a lease of this term of Raft, see `guard.rs` | open, some keep-alives; close and evict delete it |
//! | `l/NAME` | the owner's session and when it won, by its wall clock; after a release the last token | nothing: it stays | acquire, release, force, raise |
//! | `q/NAME/SESSION` | nothing | the session's lease | an acquire that is refused; the next one that succeeds deletes it |
//! | `f/NAME` | planned instant, token, whether finished | nothing: it stays | claim, finish |
//! | `r/KIND/NAME` | a record: the writer's token, and the text | nothing: it stays | its writers |
//! | `i` | the identity of the store | nothing: it stays | the first client that finds none |
//! | `w` | never exists | | each keep-alive deletes it, see below |
//!
//! # Session
//! A session is a lease of etcd. Its random id stands in the keys as 16 hexadecimal digits. The session lives
//! exactly while `s/SESSION` exists. When etcd revokes the lease, it deletes all attached keys in one step,
//! and that step has its place in the one order of all transactions. Every transaction here compares
//! `s/SESSION` first. So etcd alone judges, a session that is over gets nothing, and no clock of ours
//! matters.
//!
//! # Token
//! The token of a term is the revision that created `h/NAME`. Revisions rise with every transaction of the
//! whole cluster, whatever is deleted.
//! * An acquire writes `l/NAME` in the same transaction. So the revision of `l/NAME` is the token, even after
//!   `h/NAME` has gone with the session.
//! * A release writes the token into `l/NAME`, and the name is free for everybody. Before that, others get
//!   the name only if the guard of its last session is gone.
//! * A forced release writes the token plus one. No other term of the name has that token, because the next
//!   term begins at a revision after the forced release.
//!
//! # Eras
//! An emptied cluster counts its revisions from the beginning, and nobody can set them. So a raised token
//! begins a new era of its name, in which a token is the revision plus a multiple of 2^50
//! ([`Era`](simba_connect::Era)). `h/NAME` and `o/SESSION/NAME` hold the number of the era. `l/NAME` adds a
//! multiple of 10^14 to the time at which the owner won, and writes a zero before the token of a release. So
//! the usual acquire takes only names of the first era, and reads the others first. Versions without eras can
//! read all of that, and begin the first era again.
//!
//! # Version
//! The version of a session is the sum of the write counts that etcd keeps for its `c/SESSION/COUNTER`. A
//! transaction must not write a key twice, so each name of a batch has its own counter, and forced releases
//! have one more. Each name of a batch gets a transaction inside the transaction. So nothing is read before,
//! and one name never makes another one fail.
//!
//! # Queue
//! The keys `q/NAME/` are the queue of a lease, in the order of the revisions that created them. A refused
//! session that waits creates its key in the same transaction. Nobody ever joins before others, so the first
//! one stays the first. Each acquire compares that the lease is free, and then one of these:
//! * No other session waits, or none that came earlier.
//! * No term has begun since a revision at which the lease was free. So the session that was called takes the
//!   lease whatever the length of the queue, and others do so when the lease has been free for `Turn::LASTS`.
//!   Each measures that by its own clock, from the receipt of the answer or of the event with that revision.
//!   The same transaction deletes the key of the session that let its turn pass.
//!
//! etcd reads every key of a range that it compares or sorts, and refuses keep-alives while such work delays
//! its writes. So comparisons and reads begin with a sample of the queue ([`Layout::queue_samples`]), which
//! in a long queue already contains an earlier place.
//!
//! [`simba_connect::queue`] tells how a session learns that it is its turn. Versions without queues compare
//! nothing of this, and get a free lease whenever they ask.
//!
//! # Keep-alive
//! Any member that believes it leads answers `LeaseKeepAlive` without asking the others. So an answer counts
//! only with a transaction that was sent after it on the same connection, and committed in the same term of
//! Raft. Then no other leader existed at the renewal, and every later leader begins with whole leases. The
//! transaction
//! * deletes `w`. etcd commits only transactions with a write, and this one makes no revision.
//! * compares that no counter of the session was written since the known revision. So the answer is as short
//!   for a million leases as for one.
//! * compares that the counter that was written last was written at its known revision. That fails in a
//!   restored backup, even if its revisions were raised.
//! * compares a few `h/NAME` of the session, the next few each time. A person who deletes `h/NAME` raises no
//!   version.
//! * returns the counters and `o/SESSION/` if a comparison fails.
//!
//! Only this transaction tells that a session has expired, never the keep-alive itself.
//!
//! A second transaction handles an `h/NAME` that an operator deleted. It compares once more and puts the name
//! back, as a later term of the same session that the owner does not know. The owner then ends its own term,
//! and releases the unknown one like every lease that nothing explains. So nobody else gets the name before
//! its owner has ended its work.
//!
//! # After a crash or a lost reply
//! * Open: a lease without `s/SESSION`, or a session that nobody uses. Both expire.
//! * Keep-alive: a session that was renewed once more than its node knows.
//! * Acquire, release: some of the batch's transactions are done, each as a whole. A retry returns what is
//!   done as done: an acquire finds `h/NAME` with its own session in `l/NAME`, and returns the revision that
//!   created it.
//! * Queue: a place of which the session does not know. It lets a turn pass then, and so leaves.
//! * Close, evict: done, not done, or a session without its guard, which its next renewal puts back. A retry
//!   does the rest.
//! * Force: not done, or freed with the raised token.
//! * Claim: not done, or claimed. A retry by the same term succeeds again.
//! * Identity: not done, or written. A retry with the same identity finds its own.

use simba_backend::{Failure, LeaseName, RecordKind, SessionId};
use simba_connect::random;

/// The leases that one transaction acquires or releases. etcd allows 128 operations, and adds those of a
/// transaction, of the longest one inside it, and so on. Here these are 65, and at most 16.
pub(crate) const CHUNK: usize = 64;

/// The names of the keys in one namespace.
#[derive(Clone, Debug)]
pub(crate) struct Layout(String);

impl Layout {
    pub(crate) const fn new(prefix: String) -> Self {
        Self(prefix)
    }

    pub(crate) fn session(&self, lease: i64) -> String {
        format!("{}s/{lease:016x}", self.0)
    }

    pub(crate) fn guard(&self, lease: i64) -> String {
        format!("{}g/{lease:016x}", self.0)
    }

    pub(crate) fn holder(&self, name: &LeaseName) -> String {
        format!("{}{}h/{name}", self.0, space(name.as_str()))
    }

    /// All `kh/NAME`.
    pub(crate) fn keyed_holders(&self) -> String {
        format!("{}{}h/", self.0, space(LeaseName::KEYED))
    }

    /// All `h/NAME`.
    pub(crate) fn holders(&self) -> String {
        format!("{}h/", self.0)
    }

    pub(crate) fn owned(&self, lease: i64, name: &LeaseName) -> String {
        format!("{}o/{lease:016x}/{name}", self.0)
    }

    /// All `o/SESSION/NAME` of a session.
    pub(crate) fn all_owned(&self, lease: i64) -> String {
        format!("{}o/{lease:016x}/", self.0)
    }

    /// The counter of the n-th lease of a batch.
    pub(crate) fn counter(&self, lease: i64, n: usize) -> String {
        format!("{}c/{lease:016x}/{n:02x}", self.0)
    }

    /// The counter of forced releases.
    pub(crate) fn forced(&self, lease: i64) -> String {
        self.counter(lease, 0xff)
    }

    /// The counter of the n-th lease that an operator has deleted.
    pub(crate) fn missed(&self, lease: i64, n: usize) -> String {
        self.counter(lease, 0x80 + n)
    }

    /// All counters of a session.
    pub(crate) fn counters(&self, lease: i64) -> String {
        format!("{}c/{lease:016x}/", self.0)
    }

    pub(crate) fn record(&self, name: &LeaseName) -> String {
        format!("{}{}l/{name}", self.0, space(name.as_str()))
    }

    /// The record of a family of keyed locks.
    pub(crate) fn family(&self, family: &str) -> String {
        [&self.records_like(LeaseName::KEYED), LeaseName::KEYED, family].concat()
    }

    /// All `kl/NAME` if this is the prefix of a keyed name, and otherwise all `l/NAME`.
    pub(crate) fn records_like(&self, prefix: &str) -> String {
        format!("{}{}l/", self.0, space(prefix))
    }

    /// The place of a session in the queue of a lease.
    pub(crate) fn place(&self, lease: i64, name: &LeaseName) -> String {
        format!("{}q/{name}/{lease:016x}", self.0)
    }

    /// All places in the queue of a lease.
    pub(crate) fn queue(&self, name: &LeaseName) -> String {
        format!("{}q/{name}/", self.0)
    }

    /// The places of the sessions that share two leading digits with this one, of those that share one, and
    /// all. Ids are random, so these are a 128th of the queue, an eighth, and the whole.
    pub(crate) fn queue_samples(&self, lease: i64, name: &LeaseName) -> [String; 3] {
        let id: String = format!("{lease:016x}");
        [2, 1, 0].map(|digits| self.queue(name) + &id[..digits])
    }

    pub(crate) fn claim(&self, name: &LeaseName) -> String {
        format!("{}f/{name}", self.0)
    }

    /// A record of the contract. Without a name, all of this kind.
    pub(crate) fn versioned(&self, kind: RecordKind, name: &str) -> String {
        format!("{}r/{kind}/{name}", self.0)
    }

    /// The identity of the store.
    pub(crate) fn identity(&self) -> String {
        format!("{}i", self.0)
    }

    /// The key that never exists.
    pub(crate) fn nothing(&self) -> String {
        format!("{}w", self.0)
    }
}

/// Keyed locks have keys of their own; see `keyed.rs`.
fn space(name: &str) -> &'static str {
    if name.starts_with(LeaseName::KEYED) { "k" } else { "" }
}

/// A random id for a lease. Zero would ask etcd for a number of its own.
pub(crate) fn new_lease() -> Result<i64, Failure> {
    Ok((i64::from_le_bytes(random()?) & i64::MAX).max(1))
}

/// The lease of a session; `None` if etcd has no such number.
pub(crate) fn lease_of(session: SessionId) -> Option<i64> {
    i64::try_from(session.get()).ok().filter(|id| *id > 0)
}

/// The lease of the session at the end of a key.
pub(crate) fn session_at(key: &str) -> Option<i64> {
    i64::from_str_radix(key.rsplit_once('/')?.1, 16).ok()
}

/// The session of a lease.
pub(crate) fn session_of(lease: i64) -> SessionId {
    SessionId::new(u128::from(lease.unsigned_abs()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_is_a_positive_number_of_63_bits() {
        assert_eq!(lease_of(SessionId::new(7)), Some(7));
        assert_eq!(lease_of(SessionId::new(0)), None);
        assert_eq!(lease_of(SessionId::new(1 << 63)), None);
        assert_eq!(lease_of(session_of(i64::MAX)), Some(i64::MAX));
    }
}
