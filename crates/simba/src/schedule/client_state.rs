//! What all schedules of one client share.

use std::sync::Arc;

use super::{
    alerts::callback::AlertState,
    poller::Waiters,
    queue::Queue,
    removals::Removals,
    started::Registry,
    stored::{journal::Journals, last_seen::BySchedule},
    throttle::Throttle,
};
use crate::driver::Shared;

/// No field may own the client, because the client owns this.
#[derive(Default)]
pub(super) struct ClientState {
    pub(super) started: Registry,
    pub(super) queue: Arc<Queue>,
    pub(super) throttle: Arc<Throttle>,
    pub(super) poll_waiters: Waiters,
    pub(super) journals: Journals,
    pub(super) last_seen: BySchedule,
    pub(super) alerts: AlertState,
    pub(super) removals: Removals,
}

impl ClientState {
    pub(super) fn of(client: &Shared) -> Arc<Self> {
        client.extension()
    }
}
