//! Reads the metrics of a client.

use simba_backend::LeaseName;
use simba_core::SessionStatus;
use std::{collections::BTreeMap, sync::Arc, time::Duration};

use super::family::{Family, Samples, by_outcome, flag, label, seconds};
use crate::{
    counters::{Counters, RunCounters},
    driver::{Shared, Use},
    wait::lock,
};

pub(super) fn families(client: &Arc<Shared>) -> Vec<Family> {
    let mut families = InUse::read(client).families();
    families.extend(session(client));
    families.extend(calls(&client.counters));
    families
}

/// What this client has started. A name is here for as long as it is in use, and no longer.
#[derive(Default)]
struct InUse {
    leaders: BTreeMap<LeaseName, bool>,
    schedules: BTreeMap<LeaseName, Schedule>,
    groups: BTreeMap<LeaseName, Partitions>,
    locks_held: u32,
}

struct Schedule {
    runs: Arc<RunCounters>,
    /// For how long a successful run is due, in milliseconds. Only a leader knows.
    overdue: u64,
}

#[derive(Default)]
struct Partitions {
    all: u32,
    owned: u32,
}

impl InUse {
    fn read(client: &Arc<Shared>) -> Self {
        let mut found = Self::default();
        for (name, registration) in client.registrations() {
            let leads = registration.token().is_some();
            match registration.used_as() {
                Use::Group { partitions } => found.groups.entry(name).or_default().all = partitions,
                Use::Note => {}
                Use::Lock => found.locks_held += u32::from(leads),
                Use::Schedule(runs) => {
                    found.leaders.insert(name.clone(), leads);
                    let overdue = match runs.owed() {
                        1.. if leads => client.clock.unix_millis().saturating_sub(runs.owed()),
                        _ => 0,
                    };
                    found.schedules.insert(name, Schedule { runs, overdue });
                }
                Use::Election => match client.group_of(&name) {
                    Some(group) => found.groups.entry(group).or_default().owned += u32::from(leads),
                    None => drop(found.leaders.insert(name, leads)),
                },
            }
        }
        found
    }

    fn families(&self) -> Vec<Family> {
        let named = |name: &LeaseName| label("name", name.to_string());
        let leaders = self.leaders.iter().map(|(name, leads)| (named(name), flag(*leads)));
        let schedules = |value: fn(&Schedule) -> u64| {
            let schedule = move |(name, schedule): (&LeaseName, _)| (named(name), seconds(value(schedule)));
            Samples::Gauges(self.schedules.iter().map(schedule).collect())
        };
        let runs =
            self.schedules.iter().flat_map(|(name, schedule)| by_outcome(&named(name), &schedule.runs.times));
        let groups = |count: fn(&Partitions) -> u32| {
            let group = move |(name, group): (&LeaseName, _)| (named(name), f64::from(count(group)));
            Samples::Gauges(self.groups.iter().map(group).collect())
        };
        vec![
            Family {
                name: "simba_leader",
                help: "Whether this node leads the election or schedule: 1 or 0.",
                samples: Samples::Gauges(leaders.collect()),
            },
            Family {
                name: "simba_run_duration_seconds",
                help: "How long the runs of a schedule took on this node.",
                samples: Samples::Histograms(runs.collect()),
            },
            Family {
                name: "simba_run_last_success_timestamp_seconds",
                help: "When the last successful run of a schedule ended, as far as this node knows; 0 if it knows of none.",
                samples: schedules(|schedule| schedule.runs.last_success()),
            },
            Family {
                name: "simba_run_overdue_seconds",
                help: "How long ago a run of a schedule was due that has not succeeded yet, if this node leads.",
                samples: schedules(|schedule| schedule.overdue),
            },
            Family {
                name: "simba_partitions",
                help: "All partitions of a group.",
                samples: groups(|group| group.all),
            },
            Family {
                name: "simba_partitions_owned",
                help: "The partitions of a group that this node owns.",
                samples: groups(|group| group.owned),
            },
            Family {
                name: "simba_locks_held",
                help: "The locks that this node holds.",
                samples: Samples::Gauges(vec![(Vec::new(), f64::from(self.locks_held))]),
            },
        ]
    }
}

fn session(client: &Shared) -> [Family; 2] {
    let view = lock(&client.engine).session();
    let left = view.deadline.map_or(Duration::ZERO, |deadline| deadline.saturating_since(client.clock.now()));
    let status = match view.status {
        // The engine has not noticed the end yet, and opens a new one then.
        SessionStatus::Live | SessionStatus::Suspended if left.is_zero() => SessionStatus::Opening,
        status => status,
    };
    let states = [
        ("opening", SessionStatus::Opening),
        ("live", SessionStatus::Live),
        ("suspended", SessionStatus::Suspended),
        ("closed", SessionStatus::Closed),
    ];
    let states = states.map(|(text, state)| (label("state", text), flag(status == state)));
    [
        Family {
            name: "simba_session_state",
            help: "The state of the session: 1 for the present one.",
            samples: Samples::Gauges(states.into()),
        },
        Family {
            name: "simba_session_remaining_seconds",
            help: "The time after which all terms of this node end, unless it renews the session.",
            samples: Samples::Gauges(vec![(Vec::new(), left.as_secs_f64())]),
        },
    ]
}

fn calls(counters: &Counters) -> [Family; 5] {
    let ended = counters
        .all_ended()
        .map(|(kind, reason, count)| ([label("kind", kind), label("reason", reason)].concat(), count));
    [
        Family {
            name: "simba_renewal_duration_seconds",
            help: "How long renewals of the session took. Refused: the store said that the session is over.",
            samples: Samples::Histograms(by_outcome(&Vec::new(), &counters.renewals)),
        },
        Family {
            name: "simba_acquire_duration_seconds",
            help: "How long attempts to acquire a lease took. Refused: another node holds it.",
            samples: Samples::Histograms(by_outcome(&Vec::new(), &counters.acquires)),
        },
        Family {
            name: "simba_terms_ended_total",
            help: "Terms that have ended, by their use and the reason.",
            samples: Samples::Counters(ended.collect()),
        },
        Family {
            name: "simba_lock_wait_seconds",
            help: "How long tasks waited for a lock.",
            samples: Samples::Histograms(by_outcome(&Vec::new(), &counters.lock_waits)),
        },
        Family {
            name: "simba_lock_waiters",
            help: "The tasks that wait for a lock now.",
            samples: Samples::Gauges(vec![(Vec::new(), counters.waiting() as f64)]),
        },
    ]
}
