//! Which alerts of a job each of its routes still needs.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{change::Change, route::Route};

/// The alerts of a job's last spell of trouble: at most a final failure, the latest milder trouble, and the
/// recovery. They stay while the trouble lasts, because another host may have another route.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Deliveries {
    /// Oldest first.
    alerts: Vec<Entry>,
    /// The routes that may have heard of trouble, and so need a recovery. A line in a summary needs none.
    open: BTreeSet<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Entry {
    change: Change,
    /// The names of the routes that have delivered it.
    reached: BTreeSet<String>,
    /// Set for a final failure of the present spell that was left to a summary: the routes that have got it
    /// as an alert of its own instead.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    told: Option<BTreeSet<String>>,
}

impl Entry {
    const fn new(change: Change) -> Self {
        Self { change, reached: BTreeSet::new(), told: None }
    }
}

impl Deliveries {
    /// What version 0.1.4 has recorded. It counts an alert as delivered once any route has it.
    pub(super) fn of_undelivered(changes: Vec<Change>, open: &[Route]) -> Self {
        let alerts = changes.into_iter().map(Entry::new);
        Self { alerts: alerts.collect(), open: open.iter().map(|route| route.name.to_owned()).collect() }
    }

    /// The alerts that have reached nobody.
    pub(super) fn undelivered(&self) -> impl Iterator<Item = &Change> {
        self.alerts.iter().filter(|entry| entry.reached.is_empty()).map(|entry| &entry.change)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.alerts.is_empty()
    }

    /// Whether any route waits for a recovery.
    pub(super) fn is_open(&self) -> bool {
        !self.open.is_empty()
    }

    fn recovery(&self) -> Option<&Entry> {
        self.alerts.last().filter(|entry| !entry.change.is_trouble())
    }

    fn has_unheard_trouble(&self) -> bool {
        self.undelivered().any(Change::is_trouble)
    }

    /// The alerts that this route needs, in their order.
    pub(super) fn owed(&self, route: Route) -> impl Iterator<Item = &Change> {
        let is_concerned =
            self.recovery().is_none() || self.open.contains(route.name) || self.has_unheard_trouble();
        let owed =
            self.alerts.iter().filter(move |entry| is_concerned && !entry.reached.contains(route.name));
        owed.map(|entry| &entry.change)
    }

    /// The routes among these that need no alert about a further failure. A summary of the first one has not
    /// reached them, so they have its own alert, or will get that.
    pub(super) fn knowing_of_failure(&self, routes: &[Route], is_final: bool) -> Vec<Route> {
        let Some((entry, told)) = self.alerts.iter().find_map(|entry| Some((entry, entry.told.as_ref()?)))
        else {
            return Vec::new();
        };

        // A final failure takes the place of an undelivered one.
        let knows =
            |route: &Route| told.contains(route.name) || (!is_final && !entry.reached.contains(route.name));
        routes.iter().copied().filter(knows).collect()
    }

    pub(super) fn add(&mut self, change: Change, is_summary: bool) {
        if change.is_trouble() {
            // New trouble replaces the old, but nothing milder replaces a failure that a route may lack.
            let is_new_spell = self.recovery().is_some();
            self.alerts.retain(|entry| {
                let is_graver = entry.change.is_final_failure && !change.is_final_failure;
                is_graver && (!is_new_spell || entry.reached.is_empty())
            });
        } else {
            self.alerts.iter_mut().for_each(|entry| entry.told = None);

            // A summary may have called this very run lost.
            let mistaken = self
                .alerts
                .iter()
                .filter(|entry| entry.change.position.is_same_run(change.position) && entry.change.is_lost());
            self.open.extend(mistaken.flat_map(|entry| entry.reached.iter().cloned()));
        }

        let told = (is_summary && change.is_final_failure).then(BTreeSet::new);
        self.alerts.push(Entry { told, ..Entry::new(change) });
        self.close();
    }

    /// Notes that a route is about to get alerts of their own. It may deliver them, and still seem to fail.
    pub(super) fn open(&mut self, route: Route) {
        self.open.insert(route.name.to_owned());
    }

    /// Notes that a route has delivered these as alerts of their own.
    pub(super) fn told(&mut self, route: Route, changes: &[Change]) {
        for entry in &mut self.alerts {
            if let Some(told) = &mut entry.told
                && changes.iter().any(|change| change.is(&entry.change))
            {
                told.insert(route.name.to_owned());
            }
        }
        self.delivered(route, changes);
    }

    /// Notes that a route needs these no more.
    pub(super) fn delivered(&mut self, route: Route, changes: &[Change]) {
        for entry in &mut self.alerts {
            if changes.iter().any(|change| change.is(&entry.change)) {
                entry.reached.insert(route.name.to_owned());
            }
        }
        self.close();
    }

    /// Gives a route up, if the job has recovered and another route has said so.
    pub(super) fn give_up(&mut self, route: Route) {
        if self.recovery().is_some_and(|recovery| !recovery.reached.is_empty()) {
            self.open.remove(route.name);
            self.close();
        }
    }

    /// Whether it has trouble that this earlier copy lacks.
    pub(super) fn has_trouble_beyond(&self, earlier: &Self) -> bool {
        let is_known = |entry: &Entry| earlier.alerts.iter().any(|known| known.change.is(&entry.change));
        self.alerts.iter().any(|entry| entry.change.is_trouble() && !is_known(entry))
    }

    /// Adds what another copy of the record knows.
    pub(super) fn learn(&mut self, other: &Self) {
        self.open.extend(other.open.iter().cloned());
        for entry in &mut self.alerts {
            for known in other.alerts.iter().filter(|known| known.change.is(&entry.change)) {
                entry.reached.extend(known.reached.iter().cloned());
                if let Some(told) = &mut entry.told {
                    told.extend(known.told.iter().flatten().cloned());
                }
            }
        }
        self.close();
    }

    /// Forgets a spell of trouble once nobody waits for its recovery.
    fn close(&mut self) {
        let Some(reached) = self.recovery().map(|recovery| recovery.reached.clone()) else { return };

        self.open.retain(|route| !reached.contains(route));
        if self.open.is_empty() && !self.has_unheard_trouble() {
            self.alerts.clear();
        }
    }
}
