//! A lease and its owner, as operators see them.

use alloc::sync::Arc;
use core::time::Duration;

use crate::{FencingToken, LeaseName, Owner, SessionId};

/// A lease, for operators.
///
/// With the feature `serde` it has the form of `simba status --json`: its token is text, and its times are
/// whole milliseconds.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(into = "forms::LeaseForm", try_from = "forms::LeaseForm"))]
pub struct LeaseRecord {
    /// The lease.
    pub name: LeaseName,
    /// The token of the current term, or of the last one if the lease is free.
    pub token: FencingToken,
    /// The current owner; `None` if the lease is free or the owner's session has expired.
    pub held: Option<HeldRecord>,
}

/// The current owner of a lease, for operators.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "serde", serde(into = "forms::HeldForm", from = "forms::HeldForm"))]
pub struct HeldRecord {
    /// The owning session.
    pub session: SessionId,
    /// The process that opened it.
    pub owner: Arc<Owner>,
    /// How long the term has lasted on the store.
    pub held_for: Duration,
    /// The time since the last renewal.
    pub renewed_ago: Duration,
    /// How long the session lives without a renewal.
    pub remaining: Duration,
}

#[cfg(feature = "serde")]
mod forms {
    use alloc::{string::String, sync::Arc};
    use core::time::Duration;
    use serde::{Deserialize, Serialize};

    use crate::{FencingToken, HeldRecord, LeaseName, LeaseRecord, NodeLabel, Owner, SessionId};

    fn millis(duration: Duration) -> u64 {
        u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
    }

    /// The owner of a lease.
    #[derive(Serialize, Deserialize)]
    pub(crate) struct OwnerForm {
        node: NodeLabel,
        host: NodeLabel,
        pid: u32,
        session: SessionId,
        version: String,
    }

    #[derive(Serialize, Deserialize)]
    pub(crate) struct HeldForm {
        owner: OwnerForm,
        held_ms: u64,
        renewed_ms_ago: u64,
        remaining_ms: u64,
    }

    impl From<HeldRecord> for HeldForm {
        fn from(held: HeldRecord) -> Self {
            let Owner { node, host, pid, version } = Arc::unwrap_or_clone(held.owner);
            Self {
                owner: OwnerForm { node, host, pid, session: held.session, version },
                held_ms: millis(held.held_for),
                renewed_ms_ago: millis(held.renewed_ago),
                remaining_ms: millis(held.remaining),
            }
        }
    }

    impl From<HeldForm> for HeldRecord {
        fn from(HeldForm { owner, held_ms, renewed_ms_ago, remaining_ms }: HeldForm) -> Self {
            let OwnerForm { node, host, pid, session, version } = owner;
            Self {
                session,
                owner: Arc::new(Owner { node, host, pid, version }),
                held_for: Duration::from_millis(held_ms),
                renewed_ago: Duration::from_millis(renewed_ms_ago),
                remaining: Duration::from_millis(remaining_ms),
            }
        }
    }

    #[derive(Serialize, Deserialize)]
    pub(crate) struct LeaseForm {
        name: LeaseName,
        /// For people. `owner` says the same.
        #[serde(skip_deserializing)]
        state: &'static str,
        token: FencingToken,
        owner: Option<OwnerForm>,
        held_ms: Option<u64>,
        renewed_ms_ago: Option<u64>,
        remaining_ms: Option<u64>,
    }

    impl From<LeaseRecord> for LeaseForm {
        fn from(LeaseRecord { name, token, held }: LeaseRecord) -> Self {
            let held = held.map(HeldForm::from);
            Self {
                name,
                state: if held.is_some() { "held" } else { "free" },
                token,
                held_ms: held.as_ref().map(|held| held.held_ms),
                renewed_ms_ago: held.as_ref().map(|held| held.renewed_ms_ago),
                remaining_ms: held.as_ref().map(|held| held.remaining_ms),
                owner: held.map(|held| held.owner),
            }
        }
    }

    impl TryFrom<LeaseForm> for LeaseRecord {
        type Error = &'static str;

        fn try_from(form: LeaseForm) -> Result<Self, &'static str> {
            let LeaseForm { name, state: _, token, owner, held_ms, renewed_ms_ago, remaining_ms } = form;
            let held = match (owner, held_ms, renewed_ms_ago, remaining_ms) {
                (None, ..) => None,
                (Some(owner), Some(held_ms), Some(renewed_ms_ago), Some(remaining_ms)) => {
                    Some(HeldForm { owner, held_ms, renewed_ms_ago, remaining_ms }.into())
                }
                (Some(_), ..) => {
                    return Err("a lease with an owner needs held_ms, renewed_ms_ago and remaining_ms");
                }
            };
            Ok(Self { name, token, held })
        }
    }
}
