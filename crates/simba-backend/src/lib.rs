//! The contract between Simba and a store.
//!
//! A store keeps **sessions** (one for each node, with an expiry) and **leases**
//! (`name -> (session, token)`). An implementation of [`Backend`] translates these calls to one store. It has
//! no rules about elections or terms: those are in the engine, which sees only the replies defined here.
//!
//! # What every backend promises
//!
//! The conformance suite (`simba-tck`) has test cases for each clause, and their names begin with its number.
//!
//! * **C1 remaining time.** An open and a keep-alive return `remaining`, rounded down. No other session gets
//!   a lease of this one sooner than `remaining` after the request was sent, by the clock that measures it:
//!   the server's, or that of the next owner ([`Expiry`]).
//! * **C2 one decision.** The store decides in one atomic step that a session has expired, before its lease
//!   goes to another. Afterwards its keep-alives return `Expired`. No order of concurrent calls revives the
//!   session, even if the store's clock goes back.
//! * **C3 live sessions only.** For a session that the backend knows to be expired, or does not know, an
//!   acquire returns `Expired` and writes nothing. A grant that races with the expiry is harmless: by C1 the
//!   owner's deadline has passed, so it never becomes a valid term.
//! * **C4 conditional release.** A release changes the store only if name, session and token all match.
//!   Otherwise it succeeds without effect. A crash of the store may undo a release if it undoes the version
//!   (C8) too, so that the owner notices and repeats it. A crash never undoes a grant.
//!   A store may [report](ReleaseReport) the grants that did not match, but never one that this call freed.
//! * **C5 close.** A close frees all leases of the session at once, and no others. Closing again is harmless.
//! * **C6 durable tokens.** A token is greater than zero, and rises with each new grant of its name. Release,
//!   expiry, close, clean-up and restart never reset it. A store may forget the last token of a free name, if
//!   each later token of that name is higher all the same.
//! * **C7 repetition.** If the session already owns the name, an acquire returns the existing token and
//!   changes nothing. A repeated release or close changes nothing either.
//! * **C8 versions.** A session's [`Version`] rises by one with each lease that it gains or loses, no later
//!   than the reply that shows the change. The backend may count in memory. If a keep-alive names the current
//!   version, it returns `Unchanged`, in constant time and size. Otherwise it returns the whole list of that
//!   version.
//! * **C9 names byte for byte.** Two names are the same lease exactly if their bytes are equal.
//! * **C10 batches.** A batch of any size is one call. The store judges each name separately. Only
//!   performance depends on the number of round trips.
//! * **C11 limits and cancellation.** A call ends at its limit, give or take a scheduling delay. The caller
//!   may drop a call at any await point, and the next call works on a clean connection.
//! * **C12 refusals and announcements.** A refused acquire returns how long the owner's session lives,
//!   rounded up, if the store knows it. If the backend claims to broadcast, a watch reports each release.
//! * **C13 operators.** A forced release frees exactly the term with the given token, and raises the record's
//!   token in the same step. An eviction ends exactly one session. The former owner's calls then fail as
//!   after an expiry.
//! * **C14 claims.** The store decides on a claim and on the ownership of its lease in one atomic step. It
//!   grants the claim only to a session that owns the lease with that token, and is alive as in C3. For one
//!   schedule it grants strictly increasing scheduled times; [`Claim::gives_way`] lists the exceptions. The
//!   record survives sessions, terms and restarts, as tokens do.
//! * **C15 raised tokens.** A raise changes nothing if the record's token is high enough. Otherwise each
//!   later term gets a token above the given one. If a living session owns the lease, it still owns it after
//!   the raise, under a new token: its version rises, its list has that token, and so has its next acquire.
//!   No other session can get the lease in between.
//! * **C16 identity.** A store may have an identity, which survives as tokens do. If several processes give
//!   it one at once, one of them wins, and all read the same. Exactly that one is told that the store is new.
//!   A store that was emptied has no identity.
//! * **C17 queues.** A store may keep a queue for each lease. A refused session joins its end if it waits.
//!   When the lease becomes free, it is the turn of the first living session of the queue, and its client is
//!   called ([`Turn`]): by the store, or by its own backend, which watches the queue. For a short time the
//!   store refuses the lease to all others. A session leaves the queue when it gets the lease, and when its
//!   turn has passed. A client that waits only in queues need not hear of other releases.
//! * **C18 keyed locks.** If its [`Profile`] says so, a store treats [keyed names](LeaseName::keyed) as
//!   leases, with these differences. A grant's token is above all earlier tokens of the key, and above those
//!   that its family had granted before the call. So the store draws it while it takes the key, never
//!   earlier. A release, a forced release, a close and an eviction delete the key's record. After an expiry,
//!   keep-alives of other sessions that use keyed locks do. Only the [family's
//!   record](LeaseName::family_record) stays. A raise of that record applies to all later grants of the
//!   family. An inspection lists these names only if its prefix begins with [`LeaseName::KEYED`].
//! * **C19 records.** A store keeps [records](Record), which survive as tokens do. A write replaces
//!   exactly the version that it names, in one atomic step, and a read sees every write that has returned.
//!   The store decides a claim and compares the version of its [pause](ClaimRequest::pause) in one atomic
//!   step.
//! * **C20 batched reads.** A read of many claims or records returns for each name what a single read would
//!   have returned at some instant during the call. The instants may differ.
//! * **C21 owners.** A store may report the [owners](Ownership) of leases. It reads a lease's term and its
//!   session's version as of one instant, so the session still owns the lease while it lives and has that
//!   version. It leaves out a lease that is free, or whose owner has expired.
//!
//! If several servers keep the sessions, the rules in [`renewal`] turn their answers into a promise that
//! keeps clause C1.
//!
//! This crate is for authors of backends, and changes slowly. It is `no_std`, and has no dependency but
//! `serde`, which only its feature brings.
#![cfg_attr(docsrs, feature(doc_cfg))]
#![no_std]
extern crate alloc;
#[cfg(test)]
extern crate std;

mod backend;
mod calls;
mod connection_use;
#[cfg(feature = "serde")]
mod data;
mod doctor;
mod duration;
mod dynamic;
mod expiry;
mod failure;
mod fence;
mod forget;
mod future;
mod hint;
mod identity;
mod keyed;
mod latency;
mod lease_record;
mod ledger;
mod listing;
mod name;
mod ownership;
mod profile;
mod record;
pub mod renewal;
mod reply;
mod restart_wait;
mod schema;
mod session;
mod token;
mod turnstile;
mod url;

pub use backend::{Backend, Blockers};
pub use connection_use::ConnectionUse;
pub use doctor::{Examination, Finding, Level, Survives, TokenPromise};
pub use duration::{Exactly, Roughly};
pub use dynamic::DynBackend;
pub use expiry::Expiry;
pub use failure::{Cause, Effect, Failure, FailureKind};
pub use fence::{StaleWrite, Written};
pub use forget::{ForgetQuery, Forgotten};
pub use future::BoxFuture;
pub use hint::{Hint, HintSink, Turn};
pub use identity::{Identity, IdentityState, StoreId, StoreIdError};
pub use latency::Latency;
pub use lease_record::{HeldRecord, LeaseRecord};
pub use ledger::{Claim, ClaimRequest, Claimed, Claims, PlannedInstant, Repeat};
pub use listing::{InspectQuery, Inspection, LeaseQuery, Listing};
pub use name::{LeaseName, MAX_NAME, NameError, Namespace, NodeLabel};
pub use ownership::{Owners, Ownership};
pub use profile::Profile;
pub use record::{Record, RecordError, RecordKind, RecordPage, RecordQuery, RecordVersion, RecordWrite};
pub use reply::{
    AcquireReport, Acquired, Forced, Held, KeepAlive, Opened, Outcome, Owned, ReleaseReport, Released,
    Version, VersionStep,
};
pub use restart_wait::RestartWait;
pub use schema::{MissingObjects, Schema, SchemaFindings, SchemaState};
pub use session::{Grant, Owner, SessionId, SessionIdError};
pub use token::{FencingToken, TokenError};
pub use turnstile::{Admission, SharedTurnstile, Turnstile};
pub use url::{HiddenCharacter, hidden_in, is_quote, trim_url};
