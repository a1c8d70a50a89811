//! Which store this is.
//!
//! Two processes may use two stores that are meant to be one: a file on each host, another schema in the
//! search path, a server that lost its disk, two clusters in one URL. Then both own the same lease, and no
//! other call of the contract can show it. So each store has an identity, which is made with it.
//!
//! The writer of an identity chooses it, so it recognises its own after a lost reply. A crash after the write
//! leaves a store with an identity whose creation nobody has reported.

use alloc::{format, string::String};
use core::{fmt, str::FromStr};

use crate::{Cause, Effect, Failure, FailureKind, RestartWait};

/// The identity of a store: a random number of 128 bits.
///
/// ```
/// use simba_backend::StoreId;
///
/// let id = StoreId::new(0x5f0c);
/// assert_eq!(id.to_string(), "00000000000000000000000000005f0c");
/// assert_eq!(id.to_string().parse(), Ok(id));
/// assert!("5f0c".parse::<StoreId>().is_err());
/// ```
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StoreId(u128);

impl StoreId {
    /// Creates an identity from a random number.
    #[must_use]
    pub const fn new(random: u128) -> Self {
        Self(random)
    }
}

impl fmt::Display for StoreId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

impl fmt::Debug for StoreId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// A string that is not a valid store identity.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoreIdError;

impl fmt::Display for StoreIdError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a store's identity has 32 hexadecimal digits; `simba status` prints it")
    }
}

impl core::error::Error for StoreIdError {}

impl FromStr for StoreId {
    type Err = StoreIdError;

    fn from_str(text: &str) -> Result<Self, StoreIdError> {
        if text.len() != 32 || !text.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            return Err(StoreIdError);
        }
        u128::from_str_radix(text, 16).map(Self).map_err(|_| StoreIdError)
    }
}

/// The reply to [`Backend::identify`](crate::Backend::identify).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Identity {
    /// Where the store is, for operators: its servers, and its place on them. It never contains a secret. It
    /// is empty if the backend has no identities.
    pub place: String,
    /// The identity, and how the store got it.
    pub state: IdentityState,
    /// The last such wait, which may be long over. `None` if the store never waits.
    pub restart_wait: Option<RestartWait>,
    /// Why a crash of the server would lose the records of many minutes, and what to do about it.
    pub volatility: Option<String>,
}

impl Identity {
    /// Creates a reply.
    #[must_use]
    pub fn new(place: impl Into<String>, state: IdentityState) -> Self {
        Self { place: place.into(), state, restart_wait: None, volatility: None }
    }

    /// The store's identity, if it has one.
    #[must_use]
    pub const fn id(&self) -> Option<StoreId> {
        self.state.id()
    }

    /// Whether a client may use this store, if `wanted` is the only one that its user allows.
    ///
    /// # Errors
    /// [`FailureKind::Unsuitable`] if the servers of the URL are different stores, or if this is not the
    /// wanted one.
    pub fn check(&self, wanted: Option<StoreId>) -> Result<(), Failure> {
        let place = if self.place.is_empty() { "this kind of store" } else { &self.place };
        let text = match (&self.state, wanted) {
            (IdentityState::Split(text), _) => {
                return Err(Failure::new(FailureKind::Unsuitable, Effect::None, text));
            }
            (_, None) => return Ok(()),
            (state, Some(wanted)) => match state.id() {
                Some(id) if id == wanted => return Ok(()),
                Some(id) if *state == IdentityState::Born(id) => format!(
                    "there was no store at {place}, and store_id is {wanted}; check the URL and the namespace, or set store_id to {id}, \
                     the identity of the new store there, if the store was emptied or replaced on purpose"
                ),
                Some(id) => format!(
                    "{place} is a different store: its identity is {id}, and store_id is {wanted}; check the URL, or set store_id to \
                     {id} if the store was emptied or replaced on purpose"
                ),
                None if *state == IdentityState::Absent => format!(
                    "there is no store at {place}, and store_id is {wanted}; check the URL; if the store was removed on purpose, unset \
                     store_id, create a new one with `simba schema apply`, and set store_id to the identity that it prints"
                ),
                None => format!(
                    "{place} has no identity, and store_id is {wanted}; check the URL; if this is the right store, unset store_id, \
                     run `simba schema apply` as its owner, and set store_id to the identity that it prints"
                ),
            },
        };

        Err(Failure::new(FailureKind::Unsuitable, Effect::None, text).caused_by(Cause::OtherStore))
    }
}

impl Failure {
    /// Whether [`Identity::check`] has refused the store because it is not the wanted one.
    #[must_use]
    pub fn is_other_store(&self) -> bool {
        self.cause == Some(Cause::OtherStore)
    }
}

/// The identity of a store, and how it got it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum IdentityState {
    /// There is no store: its file, tables or nodes are missing.
    Absent,
    /// The store has no identity. It is older than identities, or this user may not write one.
    #[default]
    Unnamed,
    /// The store had this identity before the call.
    Known(StoreId),
    /// This call gave the identity to a store that has had leases.
    Given(StoreId),
    /// This call gave the identity to a store without any lease: the store is new.
    Born(StoreId),
    /// The servers in the URL are different stores. The text names two of them.
    Split(String),
}

impl IdentityState {
    /// The identity, if the store has one.
    #[must_use]
    pub const fn id(&self) -> Option<StoreId> {
        match self {
            Self::Known(id) | Self::Given(id) | Self::Born(id) => Some(*id),
            Self::Absent | Self::Unnamed | Self::Split(_) => None,
        }
    }

    /// The state of a store whose identity was read after the caller offered `new`. `was_empty` says whether
    /// the store had no lease.
    ///
    /// ```
    /// use simba_backend::{IdentityState, StoreId};
    ///
    /// let mine = StoreId::new(1);
    /// let other = StoreId::new(2);
    /// assert_eq!(IdentityState::of(Some(mine), Some(mine), true), IdentityState::Born(mine));
    /// assert_eq!(IdentityState::of(Some(other), Some(mine), true), IdentityState::Known(other));
    /// ```
    #[must_use]
    pub fn of(found: Option<StoreId>, new: Option<StoreId>, was_empty: bool) -> Self {
        match found {
            None => Self::Unnamed,
            Some(id) if found != new => Self::Known(id),
            Some(id) if was_empty => Self::Born(id),
            Some(id) => Self::Given(id),
        }
    }
}
