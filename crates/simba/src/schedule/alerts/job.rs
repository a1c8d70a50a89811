//! Whether this node sends a job's alerts now, and when it reads the record again.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use simba_backend::RecordVersion;
use simba_core::{
    Instant,
    job::{Alert, Outbox, SenderId},
};

use super::{
    outage::Access,
    resend::Resend,
    route::Route,
    rules::Rules,
    view::{CHECK_INTERVAL, IDLE_INTERVAL},
};

/// The time until a second read, if the first has failed or has found a problem.
pub(super) const SECOND_LOOK: Duration = Duration::from_secs(5);

/// How long other nodes leave a route to the process that is sending on it, at least. That is the default
/// hook timeout.
const SENDING_TIME: Duration = Duration::from_secs(60);

/// A call for a job that fails although the session works.
#[derive(Clone, Debug)]
pub(super) struct Fault {
    pub(super) since: Instant,
    pub(super) access: Access,
    pub(super) cause: String,
}

/// The arguments of `Sent`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Receipt {
    pub(super) route: &'static str,
    pub(super) sender: SenderId,
    pub(super) delivered: Option<u64>,
}

/// The alerts of one job on this node.
#[derive(Debug)]
pub(super) struct JobState {
    pub(super) rules: Rules,
    pub(super) routes: Vec<Route>,
    /// As this node has last seen it.
    outbox: Outbox,
    /// Since when this node has seen each sender in it.
    senders: Vec<(SenderId, Instant)>,
    /// The routes whose last delivery has failed, with the latest alert at that time.
    resends: BTreeMap<Route, (Resend, u64)>,
    /// The ends of this node's reservations that the store may lack.
    pub(super) receipts: Vec<Receipt>,
    /// The routes that know that the job is overdue, although it has no record.
    pub(super) told_without_record: BTreeSet<Route>,
    pub(super) fault: Option<Fault>,

    /// Whether the last check has left something to the next.
    pub(super) looks_again: bool,
    pub(super) checked_at: Instant,
    /// How long after that the job may need an alert.
    pub(super) check_delay: Duration,
    /// The version of the leader's copy from which that was computed.
    pub(super) copy_version: RecordVersion,
}

/// The alerts that a route lacks, oldest first.
pub(super) fn undelivered(outbox: &Outbox, route: Route) -> impl Iterator<Item = &Alert> {
    let sent = outbox.position(route.name).sent;
    outbox.alerts.iter().filter(move |alert| alert.number > sent)
}

/// What to send.
impl JobState {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            rules: Rules::default(),
            routes: Vec::new(),
            outbox: Outbox::default(),
            senders: Vec::new(),
            resends: BTreeMap::new(),
            receipts: Vec::new(),
            told_without_record: BTreeSet::new(),
            fault: None,
            looks_again: false,
            checked_at: now,
            check_delay: CHECK_INTERVAL,
            copy_version: RecordVersion::NONE,
        }
    }

    /// A changed route may be a repaired one, so it does not wait for its retry.
    pub(super) fn define(&mut self, rules: Rules, routes: Vec<Route>) {
        if (rules.is_disabled, rules.remind_after) != (self.rules.is_disabled, self.rules.remind_after) {
            self.check_delay = self.check_delay.min(CHECK_INTERVAL);
        }

        self.resends.retain(|route, _| routes.contains(route));
        self.rules = rules;
        self.routes = routes;
    }

    /// The routes that it adds for the node's own alerts.
    pub(super) fn node_routes(&self) -> &[Route] {
        if self.rules.is_disabled || self.rules.skips_store_alerts { &[] } else { &self.routes }
    }

    pub(super) fn saw(&mut self, outbox: &Outbox, now: Instant) {
        let since =
            |sender| self.senders.iter().find(|(seen, _)| *seen == sender).map_or(now, |(_, since)| *since);
        let senders = outbox.routes.values().filter_map(|route| route.sender);
        self.senders = senders.map(|sender| (sender, since(sender))).collect();

        self.resends.retain(|route, _| outbox.latest == 0 || undelivered(outbox, *route).next().is_some());
        self.outbox.clone_from(outbox);
    }

    pub(super) fn lacking_routes(&self) -> impl Iterator<Item = Route> {
        self.routes.iter().copied().filter(|route| undelivered(&self.outbox, *route).next().is_some())
    }

    /// Those of them that do not wait for their retry.
    pub(super) fn due_routes(&self, now: Instant) -> impl Iterator<Item = Route> {
        self.lacking_routes().filter(move |route| self.is_due(*route, now))
    }

    /// A new alert does not wait for the retry of an earlier one.
    pub(super) fn is_due(&self, route: Route, now: Instant) -> bool {
        self.resends
            .get(&route)
            .is_none_or(|(resend, tried)| *tried != self.outbox.latest || resend.is_due(now))
    }

    /// The route's sender, if it has had enough time.
    pub(super) fn stalled_sender(&self, route: Route, now: Instant) -> Option<SenderId> {
        let limit = SENDING_TIME.max(self.rules.delivery_time.unwrap_or_default());
        let sender = self.outbox.position(route.name).sender?;
        let has_stalled =
            |(seen, since): &(SenderId, Instant)| *seen == sender && now.saturating_since(*since) >= limit;
        self.senders.iter().any(has_stalled).then_some(sender)
    }

    /// Whether another process may still be delivering on this route.
    pub(super) fn is_reserved(&self, route: Route, now: Instant) -> bool {
        self.outbox.position(route.name).sender.is_some() && self.stalled_sender(route, now).is_none()
    }

    /// Whether another route has delivered the recovery, and this one has either failed for about an hour, or
    /// was not in use during the incident.
    pub(super) fn gives_up(&self, route: Route) -> bool {
        let Outbox { latest, routes, .. } = &self.outbox;
        let is_over = self.outbox.trouble().is_none() && routes.values().any(|other| other.sent == *latest);
        let is_exhausted = self.resends.get(&route).is_some_and(|(resend, _)| resend.is_exhausted());
        is_over && (is_exhausted || !self.outbox.position(route.name).is_told)
    }

    /// Takes the result of a delivery of the alerts `until` this one.
    pub(super) fn attempted(&mut self, route: Route, until: u64, is_delivered: bool, now: Instant) {
        if is_delivered {
            self.resends.remove(&route);
        } else {
            let (resend, tried) = self.resends.entry(route).or_default();
            resend.failed(now);
            *tried = until;
        }
    }
}

/// When to look.
impl JobState {
    /// Takes the error of a check, if it had one.
    pub(super) fn set_fault(&mut self, error: Option<(Access, String)>, now: Instant) {
        let since = self.fault.as_ref().map_or(now, |fault| fault.since);
        self.fault = error.map(|(access, cause)| Fault { since, access, cause });
    }

    /// Whether this node knows of nothing that it must send, record or look at again.
    pub(super) fn is_quiet(&self) -> bool {
        !self.looks_again
            && self.fault.is_none()
            && self.receipts.is_empty()
            && self.lacking_routes().next().is_none()
    }

    pub(super) fn time_until_check(&self, now: Instant) -> Duration {
        let delay = match &self.fault {
            Some(fault) if now.saturating_since(fault.since) >= CHECK_INTERVAL => CHECK_INTERVAL,
            Some(_) => SECOND_LOOK,
            None if self.looks_again || !self.receipts.is_empty() => SECOND_LOOK,
            None if self.due_routes(now).next().is_some() => self.check_delay.min(CHECK_INTERVAL),
            None => self.check_delay.min(IDLE_INTERVAL),
        };
        delay.saturating_sub(now.saturating_since(self.checked_at))
    }
}
