//! A snapshot in JSON and other formats, with the words of the route `/snapshot` of `simba-axum`. Only with
//! the feature `serde`.
//!
//! Instants are those of this process's clock, which means nothing to others. So they become times from the
//! snapshot on.

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use simba_backend::{FencingToken, LeaseName, NodeLabel, SessionId};
use simba_core::{ElectionView, Instant, Role, SessionStatus, SessionView};
use std::time::Duration;

use super::handle::Snapshot;
use crate::clock::millis;

#[derive(Serialize, Deserialize)]
struct SnapshotForm {
    node: NodeLabel,
    session: SessionForm,
    elections: Vec<ElectionForm>,
}

#[derive(Serialize, Deserialize)]
struct SessionForm {
    status: SessionStatus,
    id: Option<SessionId>,
    lease_ms: Option<u64>,
    renew_ms: Option<u64>,
    remaining_ms: Option<u64>,
}

#[derive(Serialize, Deserialize)]
struct ElectionForm {
    name: LeaseName,
    role: Role,
    /// Whether its term was valid. For readers in other languages; the rest says the same.
    #[serde(skip_deserializing)]
    leads: bool,
    token: Option<FencingToken>,
    next_ms: Option<u64>,
}

impl Serialize for Snapshot {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self { node, at, session, elections } = self.clone();
        let left = |until: Instant| millis(until.saturating_since(at));
        let SessionView { status, id, granted, period, deadline } = session;
        let is_valid = deadline.is_some_and(|deadline| at < deadline);

        let election = |ElectionView { name, role, token, next_at }| ElectionForm {
            name,
            role,
            leads: role == Role::Leader && is_valid,
            token,
            next_ms: next_at.map(left),
        };
        let session = SessionForm {
            status,
            id,
            lease_ms: granted.map(millis),
            renew_ms: period.map(millis),
            remaining_ms: deadline.map(left),
        };

        SnapshotForm { node, session, elections: elections.into_iter().map(election).collect() }
            .serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Snapshot {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let SnapshotForm { node, session, elections } = SnapshotForm::deserialize(deserializer)?;
        let at = Instant::default();
        let after = |left: u64| at.saturating_add(Duration::from_millis(left));
        let SessionForm { status, id, lease_ms, renew_ms, remaining_ms } = session;
        let election = |ElectionForm { name, role, leads: _, token, next_ms }| ElectionView {
            name,
            role,
            token,
            next_at: next_ms.map(after),
        };
        let session = SessionView {
            status,
            id,
            granted: lease_ms.map(Duration::from_millis),
            period: renew_ms.map(Duration::from_millis),
            deadline: remaining_ms.map(after),
        };
        Ok(Self { node, at, session, elections: elections.into_iter().map(election).collect() })
    }
}
