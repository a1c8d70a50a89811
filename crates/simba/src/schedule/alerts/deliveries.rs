//! Which alerts of a job each of its routes still needs.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{
    change::{Change, Condition},
    route::Route,
};

/// The alerts of a job's last incident: at most one of each severity, and the recovery. They stay
/// while the problem lasts, because another host may have another route.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Deliveries {
    /// Oldest first.
    alerts: Vec<Entry>,
    /// The routes that may have heard of a problem, and so need a recovery. A line in a summary needs none.
    open: BTreeSet<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Entry {
    change: Change,
    /// The names of the routes that have delivered it.
    reached: BTreeSet<String>,
}

impl Entry {
    const fn new(change: Change) -> Self {
        Self { change, reached: BTreeSet::new() }
    }
}

impl Deliveries {
    /// What version 0.1.4 has recorded. It counts an alert as delivered once any route has it.
    pub(super) fn of_undelivered(changes: Vec<Change>, open: &[Route]) -> Self {
        let alerts = changes.into_iter().map(Entry::new);
        Self { alerts: alerts.collect(), open: open.iter().map(|route| route.name.to_owned()).collect() }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.alerts.is_empty()
    }

    /// Whether any route waits for a recovery.
    pub(super) fn is_open(&self) -> bool {
        !self.open.is_empty()
    }

    fn recovery(&self) -> Option<&Entry> {
        self.alerts.last().filter(|entry| !entry.change.is_problem())
    }

    fn has_undelivered_problem(&self) -> bool {
        self.alerts.iter().any(|entry| entry.reached.is_empty() && entry.change.is_problem())
    }

    /// Whether a route still lacks the alert about a final failure.
    pub(super) fn has_undelivered_failure(&self) -> bool {
        self.alerts.iter().any(|entry| entry.change.is_final_failure && !self.open.is_subset(&entry.reached))
    }

    /// The alerts that this route needs, in their order.
    pub(super) fn undelivered_to(&self, route: Route) -> impl Iterator<Item = &Change> {
        let is_concerned =
            self.recovery().is_none() || self.open.contains(route.name) || self.has_undelivered_problem();
        let undelivered =
            self.alerts.iter().filter(move |entry| is_concerned && !entry.reached.contains(route.name));
        undelivered.map(|entry| &entry.change)
    }

    /// The failures that alerts have named.
    pub(super) fn failures(&self) -> impl Iterator<Item = &Change> {
        self.alerts.iter().map(|entry| &entry.change).filter(|change| change.condition == Condition::Failing)
    }

    pub(super) fn add(&mut self, change: Change) {
        if change.is_problem() {
            // A new problem replaces the old one, but nothing milder replaces an alert that a route may lack.
            let is_new_incident = self.alerts.pop_if(|entry| !entry.change.is_problem()).is_some();
            self.alerts.retain(|entry| {
                entry.change.severity() > change.severity() && (!is_new_incident || entry.reached.is_empty())
            });
        } else {
            // A summary may have called this very run lost.
            let mistaken = self
                .alerts
                .iter()
                .filter(|entry| entry.change.position.is_same_run(change.position) && entry.change.is_lost());
            self.open.extend(mistaken.flat_map(|entry| entry.reached.iter().cloned()));
        }

        self.alerts.push(Entry::new(change));
        self.close();
    }

    /// Notes that a route is about to get alerts of their own. It may deliver them, and still seem to fail.
    pub(super) fn open(&mut self, route: Route) {
        self.open.insert(route.name.to_owned());
    }

    /// Notes that a route needs these no more.
    pub(super) fn delivered(&mut self, route: Route, changes: &[Change]) {
        // If this sender has stalled, its recovery may have overtaken another's alert about a new problem.
        let is_stale = changes.last().is_some_and(|last| !last.is_problem()) && self.recovery().is_none();

        for entry in &mut self.alerts {
            if changes.iter().any(|change| change.is(&entry.change)) {
                entry.reached.insert(route.name.to_owned());
            } else if is_stale {
                entry.reached.remove(route.name);
            }
        }
        self.close();
    }

    /// Takes a copy of `base` whose node could not record its deliveries. A recovery that it has sent since
    /// may have overtaken the alerts about a new problem, so its routes need those again.
    pub(super) fn repeat_after_recovery(&mut self, unsaved: &Self, base: &Self) {
        if self.recovery().is_some() {
            return;
        }

        for route in base.open.difference(&unsaved.open) {
            for entry in &mut self.alerts {
                entry.reached.remove(route);
            }
        }
    }

    /// Gives a route up, if the job has recovered and another route has said so.
    pub(super) fn give_up(&mut self, route: Route) {
        if self.recovery().is_some_and(|recovery| !recovery.reached.is_empty()) {
            self.open.remove(route.name);
            self.close();
        }
    }

    /// Adds what another copy of the record knows.
    pub(super) fn learn(&mut self, other: &Self) {
        self.open.extend(other.open.iter().cloned());
        for entry in &mut self.alerts {
            for known in other.alerts.iter().filter(|known| known.change.is(&entry.change)) {
                entry.reached.extend(known.reached.iter().cloned());
            }
        }
        self.close();
    }

    /// Forgets an incident once nobody waits for its recovery.
    fn close(&mut self) {
        let Some(reached) = self.recovery().map(|recovery| recovery.reached.clone()) else { return };

        self.open.retain(|route| !reached.contains(route));
        if self.open.is_empty() && !self.has_undelivered_problem() {
            self.alerts.clear();
        }
    }
}
