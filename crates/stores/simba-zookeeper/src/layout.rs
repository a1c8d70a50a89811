//! The nodes in ZooKeeper: which transaction writes which node, and what a crash or a lost answer leaves
//! behind.
//!
//! All nodes are below the URL's path (`/simba` by default), or below `ns/<namespace>` there:
//!
//! | node | kind | data | meaning |
//! |---|---|---|---|
//! | `lease/<name>` | persistent, never deleted | one byte for each past era | its `mzxid` gives the last token of the name, its `version` counts the terms |
//! | `lease/<name>/<session>-<number>` | ephemeral, in order | none | the session waits for the lease |
//! | `held/<name>` | ephemeral | as `lease/<name>` | somebody holds the lease: `ephemeralOwner` is the session, `czxid` gives the token |
//! | `session/<id>` | ephemeral | owner, lease time, timeout | the session lives while this node exists; `keyed.rs` uses its `version` |
//! | `set/<id>` | ephemeral | none | its `version` is the version of the session's leases |
//! | `beat/<id>` | ephemeral | none | its `mtime` is the last keep-alive |
//! | `fire/<name>` | persistent, never deleted | instant, token, whether finished | the last claim of a schedule |
//! | `fire/<kind>@<name>` | persistent, never deleted | the writer's token, and the text | a record; it needs no new directory or permission |
//! | `store` | persistent, never deleted | 32 hexadecimal digits | the identity of the store |
//!
//! A token is the number (zxid) of the transaction that began the term. That number rises over all writes of
//! the servers. So it rises over the terms of a name too, whatever somebody deletes in between.
//!
//! # Eras
//! An emptied ensemble counts its transactions from the beginning, and nobody can set them. So a raised token
//! begins a new era of its name, in which a token is the number of the transaction plus a multiple of 2^50
//! ([`Era`](simba_connect::Era)). The nodes hold one byte for each era before, so their state tells the era.
//! Versions without eras write no data, and so begin the first era again.
//!
//! # Queue
//! The nodes below `lease/<name>` are the queue of the lease, in the order of their numbers. The node above
//! them is never deleted, so no directory stays behind. Its state tells how many wait, and an acquire reads
//! it anyway. A new place changes neither its `version` nor its `mzxid`, from which versions without queues
//! read the terms.
//!
//! If a lease is free and others wait for it, a session takes it only in these cases:
//! * The session was notified. [`simba_connect::queue`] tells how that happens.
//! * It has seen the lease free for `Turn::LASTS`, by its own clock, and no term has begun since: each term
//!   raises the version. Then it removes the first place of the queue, whose session has let its turn pass.
//!
//! # Transactions
//! Each is one multi: all steps or none.
//!
//! * **Open** creates `session`, `set` and `beat`.
//! * **Keep-alive** checks `session`, and writes `beat`. It checks that `set` has the version that the caller
//!   knows, and of up to eight leases of the session that `lease` has the version of the term and that `held`
//!   exists. If a check fails, somebody took a lease away, and the caller gets the whole list. So the cost
//!   does not depend on the number of leases.
//! * **Acquire** checks `session`. For each name it creates `held`, writes `lease` at the version that was
//!   read, or creates it, writes `set`, and deletes the session's place in the queue if it has one.
//! * **Join** checks `session`, and creates places. It follows a refused acquire.
//! * **Release** checks `session`. For each grant it checks that `lease` has the version of the term, deletes
//!   `held`, and writes `set`.
//! * **Forced release** writes `lease` at the version that was read, which raises the token. It deletes
//!   `held`, and writes the owner's `set`.
//! * **Raise** writes the next era into `lease` at the version that was read, and into `held` if there is an
//!   owner. It writes the owner's `set`.
//! * **Eviction** deletes `session`, `set` and `beat`. From then on the session can write nothing. Then it
//!   deletes the session's `held` nodes, each at the version of its `lease`. A `held` without its `session`
//!   counts as free, and the next acquire takes it over.
//! * **Identify** creates `store`. Of several clients at once one succeeds, and the others read it.
//! * **Claim** checks `session`, that `lease` has the version of the term, and `held`. It writes `fire` at
//!   the version that was read, or creates it.
//!
//! Every write of a session checks its `session` node. Every change of a lease checks the version of its
//! `lease` node, which each new term raises. So a decision from an old read fails as a whole, and the call
//! reads again.
//!
//! # After a crash or a lost answer
//! * **A crash**: the servers delete all ephemeral nodes at once when the session times out.
//! * **A lost answer**: nobody knows whether the transaction was done, and the store remembers nothing of it.
//!   The next call reads `held` and its `ephemeralOwner`, and so finds a lease that was won, with its token.
//!   The version of `set` reports the change to the engine.
//! * **A late transaction**, done after its caller has given up: a late acquire shows in the version, and the
//!   engine releases a lease that it did not ask for. A late release frees only its own term, because a later
//!   term has raised the version.
//! * **A place that its session does not know**, after a join without an answer: the session lets a turn
//!   pass, and so leaves.
//! * **Half of an eviction**: `held` nodes without a `session`, which count as free.

use simba_backend::{LeaseName, RecordKind, SessionId};

/// The paths of the nodes in one namespace.
#[derive(Clone, Debug)]
pub(crate) struct Layout {
    base: String,
}

/// The nodes that hold the others.
const DIRECTORIES: [&str; 6] = ["lease", "held", "session", "set", "beat", "fire"];

/// The directories of keyed locks; see `keyed.rs`. The servers list a session's nodes by a prefix, so one
/// request finds both kinds of `held`.
const KEYED: &str = "keyed";
const HELD_KEYED: &str = "held-keyed";

impl Layout {
    pub(crate) const fn new(base: String) -> Self {
        Self { base }
    }

    pub(crate) fn directories(&self) -> impl Iterator<Item = String> {
        DIRECTORIES.iter().map(|directory| format!("{}/{directory}", self.base))
    }

    pub(crate) fn leases(&self) -> String {
        format!("{}/lease", self.base)
    }

    pub(crate) fn lease(&self, name: &LeaseName) -> String {
        format!("{}/{}/{name}", self.base, if name.is_keyed() { KEYED } else { "lease" })
    }

    /// The beginning of a session's place in the queue of a lease. The servers add a number.
    pub(crate) fn place(&self, name: &LeaseName, id: i64) -> String {
        format!("{}/{id:016x}-", self.lease(name))
    }

    pub(crate) fn all_held(&self) -> String {
        format!("{}/held", self.base)
    }

    pub(crate) fn held(&self, name: &LeaseName) -> String {
        format!("{}/{}/{name}", self.base, if name.is_keyed() { HELD_KEYED } else { "held" })
    }

    /// The directories of families and queues, and of held keys.
    pub(crate) fn keyed_directories(&self) -> [String; 2] {
        [KEYED, HELD_KEYED].map(|directory| format!("{}/{directory}", self.base))
    }

    pub(crate) fn session(&self, id: i64) -> String {
        format!("{}/session/{id:016x}", self.base)
    }

    pub(crate) fn set(&self, id: i64) -> String {
        format!("{}/set/{id:016x}", self.base)
    }

    pub(crate) fn beat(&self, id: i64) -> String {
        format!("{}/beat/{id:016x}", self.base)
    }

    pub(crate) fn identity(&self) -> String {
        format!("{}/store", self.base)
    }

    pub(crate) fn fires(&self) -> String {
        format!("{}/fire", self.base)
    }

    /// A record of the contract.
    pub(crate) fn versioned(&self, kind: RecordKind, name: &LeaseName) -> String {
        format!("{}/fire/{kind}@{name}", self.base)
    }

    pub(crate) fn fire(&self, name: &LeaseName) -> String {
        format!("{}/fire/{name}", self.base)
    }
}

/// The lease name at the end of a path, if it is one.
pub(crate) fn name_of(path: &str) -> Option<LeaseName> {
    LeaseName::stored(path.rsplit('/').next()?).ok()
}

/// The contract's id of a session.
pub(crate) fn session_id(id: i64) -> SessionId {
    SessionId::new(u128::from(id.cast_unsigned()))
}

/// The servers' id of a session; `None` if they have no such number.
pub(crate) fn server_id(id: SessionId) -> Option<i64> {
    u64::try_from(id.get()).ok().map(u64::cast_signed)
}
