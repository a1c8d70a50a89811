//! The stored objects: their keys, their format, and the rules for changing them.

use std::{sync::Arc, time::Duration};

use serde::{Deserialize, Serialize, de::DeserializeOwned};
use simba_backend::{
    Claim, Effect, Failure, FailureKind, FencingToken, Held, LeaseName, Owner, PlannedInstant, SessionId,
    StoreId,
};

use crate::{Content, Object, Revision};

pub(crate) const SESSIONS: &str = "session";
pub(crate) const LEASES: &str = "lease";
pub(crate) const KEYED: &str = "keyed";

const FORMAT: u32 = 1;

pub(crate) fn session_key(session: SessionId) -> String {
    format!("{SESSIONS}/{session}")
}

pub(crate) fn lease_key(name: &LeaseName) -> String {
    format!("{}/{name}", if name.is_keyed() { KEYED } else { LEASES })
}

/// The lease that an object's key names.
pub(crate) fn lease_at(key: &str) -> Option<LeaseName> {
    LeaseName::stored(name_in(key)).ok()
}

/// A key without its directory.
pub(crate) fn name_in(key: &str) -> &str {
    key.split_once('/').map_or(key, |(_, name)| name)
}

/// The parsed body of an object.
pub(crate) trait Body: Clone + Send + Sync + Serialize + DeserializeOwned {
    /// For [`Content::holder`].
    fn held_by(&self) -> Option<&Owner> {
        None
    }
}

/// A random number for each write. It lets a writer recognize its own write after a lost reply, and makes
/// every body unique.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Stamp(String);

impl Stamp {
    pub(crate) fn new(random: u128) -> Self {
        Self(format!("{random:032x}"))
    }
}

#[derive(Serialize, Deserialize)]
struct Envelope<T> {
    format: u32,
    stamp: Stamp,
    body: T,
}

/// An object as it was read or written.
#[derive(Clone, Debug)]
pub(crate) struct Stored<T> {
    pub(crate) body: T,
    pub(crate) stamp: Stamp,
    pub(crate) revision: Revision,
    pub(crate) age: Option<Duration>,
}

impl<T: Body> Stored<T> {
    pub(crate) fn decode(key: &str, object: Object) -> Result<Self, Failure> {
        let Envelope { stamp, body, .. } = decode(key, &object.body)?;
        Ok(Self { body, stamp, revision: object.revision, age: object.age })
    }
}

fn decode<T: Body>(key: &str, text: &str) -> Result<Envelope<T>, Failure> {
    let refuse = |why: String| {
        let text = format!("cannot read the store's object {key:?}: {why}");
        Failure::new(FailureKind::Unsuitable, Effect::None, text)
    };
    let foreign = |error| refuse(format!("{error}; restore it, or give Simba a place of its own"));
    let Envelope { format, stamp, body } =
        serde_json::from_str::<Envelope<serde_json::Value>>(text).map_err(foreign)?;
    if format != FORMAT {
        return Err(refuse(format!(
            "it has format {format}, and this version reads {FORMAT}; upgrade Simba"
        )));
    }
    Ok(Envelope { format, stamp, body: serde_json::from_value(body).map_err(foreign)? })
}

pub(crate) fn encode<T: Body>(body: &T, stamp: &Stamp) -> Result<Content, Failure> {
    let text = serde_json::to_string(&Envelope { format: FORMAT, stamp: stamp.clone(), body });
    let text = text.map_err(|error| {
        Failure::new(FailureKind::Unsuitable, Effect::None, format!("cannot encode an object: {error}"))
    })?;
    Ok(Content { body: text, holder: body.held_by().map(ToString::to_string) })
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum State {
    Live,
    /// A candidate has created this object in place of a missing one. The node cannot renew it, but its terms
    /// may still be valid.
    Vanished,
    /// The tombstone. The session's leases are free.
    Ended,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Session {
    pub(crate) state: State,
    pub(crate) owner: Owner,
    pub(crate) lease: Duration,
    /// The time of the last renewal, by the node's wall clock.
    pub(crate) renewed: u64,
    /// Messages from operators, which the node's next renewal reads and removes.
    pub(crate) notes: Vec<Note>,
}

impl Session {
    pub(crate) fn ended(&self) -> Self {
        Self { state: State::Ended, notes: Vec::new(), ..self.clone() }
    }
}

impl Body for Session {
    fn held_by(&self) -> Option<&Owner> {
        (self.state == State::Live).then_some(&self.owner)
    }
}

/// Tells a node to read one of its leases again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Note {
    pub(crate) name: String,
    /// The term that a forced release has revoked. The node frees it too, in case the operator does not get
    /// that far.
    pub(crate) revoked: Option<u64>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Lease {
    /// Zero before the first term.
    pub(crate) token: u64,
    pub(crate) holder: Option<Holder>,
    pub(crate) claim: Option<StoredClaim>,
    /// The record that guards claims.
    pub(crate) pause: Option<StoredRecord>,
    /// Only the record of a family has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) ceiling: Option<Ceiling>,
}

/// A bound on the revision numbers from which a family's tokens were made.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Ceiling {
    pub(crate) number: u64,
    /// The [`Revision::object_id`] of the record. If that differs, the record is a copy.
    pub(crate) object_id: String,
}

impl Body for Lease {
    fn held_by(&self) -> Option<&Owner> {
        self.holder.as_ref().map(|holder| &holder.owner)
    }
}

impl Lease {
    /// Whether a body that a watch has reported is that of a free lease.
    pub(crate) fn is_free(text: &str) -> bool {
        decode::<Self>("", text).is_ok_and(|lease| lease.body.holder.is_none())
    }

    pub(crate) const fn token(&self) -> Option<FencingToken> {
        FencingToken::new(self.token)
    }

    pub(crate) fn is_held_by(&self, session: SessionId) -> bool {
        self.holder.as_ref().is_some_and(|holder| holder.session == session)
    }

    /// The lease in its next term, whose token is above `floor` too; `None` if the tokens are used up.
    pub(crate) fn taken(&self, holder: Holder, floor: u64) -> Option<Self> {
        let token: FencingToken = FencingToken::new(self.token.max(floor).checked_add(1)?)?;
        Some(Self { token: token.get(), holder: Some(holder), ..self.clone() })
    }

    pub(crate) fn freed(&self) -> Self {
        Self { holder: None, ..self.clone() }
    }

    /// The lease after a forced release, with a token that no term has.
    pub(crate) fn revoked(&self) -> Self {
        let token: u64 = self.token().and_then(FencingToken::next).map_or(self.token, FencingToken::get);
        Self { token, ..self.freed() }
    }

    pub(crate) fn refusal(&self, remaining: Option<Duration>) -> Held {
        Held { holder: self.held_by().cloned().map(Arc::new), token: self.token(), remaining }
    }

    pub(crate) fn claim(&self) -> Option<Claim> {
        let StoredClaim { planned, token, finished } = self.claim?;
        Some(Claim {
            planned: PlannedInstant::from_millis(planned)?,
            token: FencingToken::new(token)?,
            finished,
        })
    }

    pub(crate) fn with_claim(&self, Claim { planned, token, finished }: Claim) -> Self {
        let claim = StoredClaim { planned: planned.as_millis(), token: token.get(), finished };
        Self { claim: Some(claim), ..self.clone() }
    }
}

/// The holder of a lease. It repeats the session's owner and lease duration, because the session object may
/// be missing.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Holder {
    pub(crate) session: SessionId,
    pub(crate) owner: Owner,
    pub(crate) lease: Duration,
    /// The start of the term, by the node's wall clock.
    pub(crate) since: u64,
}

impl Holder {
    pub(crate) fn vanished(&self) -> Session {
        let owner: Owner = self.owner.clone();
        Session { state: State::Vanished, owner, lease: self.lease, renewed: self.since, notes: Vec::new() }
    }
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct StoredClaim {
    planned: u64,
    token: u64,
    finished: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct StoredRecord {
    pub(crate) version: u64,
    pub(crate) token: Option<FencingToken>,
    pub(crate) text: String,
}

impl Body for StoredRecord {}

/// The object that identifies the store.
impl Body for StoreId {}
