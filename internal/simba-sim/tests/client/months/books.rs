//! The checker's own list of owed times. It follows the work and the operators, and reads nothing from the
//! store.

use std::collections::{BTreeMap, BTreeSet};

use simba::{
    PlannedInstant,
    schedule::{Alert, OwedList, OwedTime, When},
};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Debt {
    pub(super) state: &'static str,
    is_manual: bool,
    is_uncertain: bool,
    is_cleared: bool,
}

#[derive(Default)]
pub(super) struct Books {
    pub(super) owed: BTreeMap<u64, Debt>,
    pub(super) paid: BTreeSet<u64>,
    /// The times that have come, and may start by themselves.
    pub(super) due: BTreeSet<u64>,
    pub(super) starts: usize,
    /// The first time of each stretch that is uncertain, and of each alert about one.
    pub(super) doubts: Vec<u64>,
    pub(super) alerted_doubts: Vec<u64>,
    /// Whether a pause has ended since the last of those alerts. The job is overdue again from then on.
    pub(super) was_resumed: bool,
    pub(super) alerts: Vec<Alert>,
    /// The first time of each stretch that was missed before a catch-up, and how many alerts must name it.
    pub(super) gaps: Vec<(u64, usize)>,
    pub(super) violations: Vec<String>,
}

impl Books {
    pub(super) fn skip(&mut self, times: &[u64], state: &'static str) {
        let debt = Debt { state, is_uncertain: state == "uncertain", ..Debt::default() };
        self.owed.extend(times.iter().map(|time| (*time, debt)));
        if debt.is_uncertain {
            self.doubts.push(times[0]);
        }
    }

    /// The attempt counts as interrupted until it ends.
    pub(super) fn start(&mut self, time: u64, is_manual: bool) {
        let is_wanted = if is_manual { self.owed.contains_key(&time) } else { self.due.remove(&time) };
        if self.paid.contains(&time) {
            self.violations.push(format!("{time} runs again after its success"));
        } else if !is_wanted {
            self.violations.push(format!("{time} runs, although it is neither due nor being repaired"));
        }

        let debt = self.owed.entry(time).or_default();
        *debt = Debt { state: "interrupted", is_manual, is_cleared: false, ..*debt };
        self.starts += 1;
    }

    pub(super) fn fail(&mut self, time: u64, state: &'static str) {
        self.owed.entry(time).or_default().state = state;
    }

    pub(super) fn pay(&mut self, time: u64) {
        self.owed.remove(&time);
        self.paid.insert(time);
    }

    pub(super) fn clear(&mut self) {
        self.owed.values_mut().for_each(|debt| debt.is_cleared = true);
    }

    fn alerts_about_gap(&self, first: u64) -> usize {
        let first = utc(first);
        let names_it = |alert: &&Alert| alert.details.contains(&format!("due since {first}"));
        self.alerts.iter().filter(names_it).count()
    }

    pub(super) fn lacks_alert(&self) -> bool {
        self.alerted_doubts.len() < self.doubts.len()
            || self.gaps.iter().any(|(first, expected)| self.alerts_about_gap(*first) < *expected)
    }

    /// Compares the books with the list of an idle job.
    pub(super) fn compare(&mut self, list: &OwedList) {
        let entry = |time: &OwedTime, is_cleared| {
            let OwedTime { is_manual, is_uncertain, .. } = *time;
            (time.scheduled.as_millis(), Debt { state: time.state(), is_manual, is_uncertain, is_cleared })
        };
        let mut listed: BTreeMap<_, _> = list.times.iter().map(|time| entry(time, false)).collect();
        listed.extend(list.cleared.iter().map(|time| entry(time, true)));

        let differs = |time: &&u64| listed.get(time) != self.owed.get(time);
        if let Some(time) = listed.keys().chain(self.owed.keys()).find(differs) {
            self.violations.push(format!(
                "{time} is listed as {:?}, not {:?}",
                listed.get(time),
                self.owed.get(time)
            ));
        }
        if list.cut_until.is_some() || list.times.iter().any(|time| !time.is_final || !time.needs_repair) {
            self.violations.push(format!("the list is cut, or has an open time: {list:?}"));
        }
        if !self.due.is_empty() {
            self.violations.push(format!("{:?} did not run", self.due));
        }
        for &(first, expected) in &self.gaps {
            let sent = self.alerts_about_gap(first);
            if sent != expected {
                self.violations
                    .push(format!("{sent} alerts name the nights lost from {first}, not {expected}"));
            }
        }
        if self.doubts != self.alerted_doubts {
            self.violations
                .push(format!("of the uncertain {:?}, alerts name {:?}", self.doubts, self.alerted_doubts));
        }
    }
}

/// A time as alerts print it.
fn utc(time: u64) -> String {
    let local = When::cron("@daily", "UTC").unwrap().local(PlannedInstant::from_millis(time).unwrap());
    local.unwrap().replace("+00:00", "Z")
}
