//! Reads the metrics of a client.

use simba_backend::LeaseName;
use simba_core::SessionStatus;
use std::{collections::BTreeMap, sync::Arc, time::Duration};

use super::{
    family::{Family, Labels, Samples, by_outcome, flag, label, seconds},
    for_alerts,
    set::{self, MetricSet},
};
use crate::{
    driver::{
        NameUsage, Shared,
        counters::{Counters, Histogram},
    },
    runtime::wait::lock,
    schedule::{Reported, RunCounters, State, recent_removals},
};

/// It has one sample for each schedule, in every set.
const OVERDUE: &str = "simba_run_overdue_seconds";

pub(super) fn families(client: &Arc<Shared>) -> Vec<Family> {
    let set = set::chosen(client);

    let mut families = InUse::read(client).families(set);
    families.extend(session(client));
    families.extend(calls(&client.counters));

    if set == MetricSet::Alerts {
        families.retain(|family| for_alerts::FAMILIES.contains(&family.name));
    }
    families
}

pub(super) fn schedules_in(families: &[Family]) -> usize {
    match families.iter().find(|family| family.name == OVERDUE) {
        Some(Family { samples: Samples::Gauges(gauges), .. }) => gauges.len(),
        _ => 0,
    }
}

/// The primitives that this client is using now, by their names.
#[derive(Default)]
struct InUse {
    leaders: BTreeMap<LeaseName, bool>,
    schedules: BTreeMap<LeaseName, Schedule>,
    groups: BTreeMap<LeaseName, Partitions>,
    permits: BTreeMap<LeaseName, u32>,
    locks_held: u32,
    removed: Vec<LeaseName>,
}

struct Schedule {
    runs: Arc<RunCounters>,
    reported: Reported,
}

#[derive(Default)]
struct Partitions {
    all: u32,
    owned: u32,
}

impl InUse {
    fn read(client: &Arc<Shared>) -> Self {
        let mut found = Self { permits: client.permits(), ..Self::default() };
        for (name, registration) in client.registrations() {
            let leads = registration.token().is_some();
            match registration.used_as() {
                NameUsage::Group { partitions } => found.groups.entry(name).or_default().all = partitions,
                NameUsage::Note => {}
                NameUsage::Lock => found.locks_held += u32::from(leads),
                NameUsage::Schedule => {
                    found.leaders.insert(name.clone(), leads);
                    if let Some(runs) = RunCounters::of(&*registration) {
                        let reported = runs.report(client.clock.wall(), leads);
                        found.schedules.insert(name, Schedule { runs, reported });
                    }
                }
                NameUsage::Election => match client.group_of(&name) {
                    Some(group) => found.groups.entry(group).or_default().owned += u32::from(leads),
                    None => drop(found.leaders.insert(name, leads)),
                },
            }
        }

        found.removed = recent_removals(client);
        found.removed.retain(|name| !found.leaders.contains_key(name));
        found
    }

    fn families(&self, set: MetricSet) -> Vec<Family> {
        let leaders = self.leaders.iter().map(|(name, leads)| (named(name), flag(*leads)));
        let schedules = |value: fn(Reported) -> Option<f64>| {
            let schedule = move |(name, schedule): (&LeaseName, &Schedule)| {
                (named(name), value(schedule.reported).unwrap_or(0.0))
            };
            Samples::Gauges(self.schedules.iter().map(schedule).collect())
        };

        let shown_states = if set == MetricSet::Alerts { for_alerts::STATES } else { State::ALL };
        let states = self.schedules.iter().flat_map(|(name, schedule)| {
            let current = schedule.reported.status.map(|status| status.state);
            let labels = move |state: State| [named(name), label("state", state.as_str())].concat();
            shown_states.iter().map(move |state| (labels(*state), flag(current == Some(*state))))
        });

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
            if set == MetricSet::Alerts { self.unsuccessful_runs() } else { self.run_durations() },
            Family {
                name: "simba_run_last_success_timestamp_seconds",
                help: "Unix time at which the last successful run finished, as known to this node; 0 if unknown.",
                samples: schedules(|job| Some(seconds(job.last_success?.as_millis()))),
            },
            Family {
                name: OVERDUE,
                help: "Seconds since a run became due without succeeding; 0 on a standby.",
                samples: schedules(|job| Some(job.status?.overdue.as_secs_f64())),
            },
            Family {
                name: "simba_job_state",
                help: match set {
                    MetricSet::All => {
                        "State of the schedule: 1 for the current state. All are 0 on a standby."
                    }
                    MetricSet::Alerts => {
                        "State of the schedule: 1 for the current state. All are 0 on a standby, and in a state \
                         that this metric set omits, such as failing or overdue."
                    }
                },
                samples: Samples::Gauges(states.collect()),
            },
            Family {
                name: "simba_job_last_run_failed",
                help: "Whether the last finished run failed, timed out or was interrupted; 0 on a standby.",
                samples: schedules(|job| Some(flag(job.status?.failures > 0))),
            },
            Family {
                name: "simba_job_last_failure_timestamp_seconds",
                help: "Unix time at which the last failed run finished; 0 if no recent run failed, and on a standby.",
                samples: schedules(|job| Some(seconds(job.status?.last_failure?.as_millis()))),
            },
            Family {
                name: "simba_job_owed_times",
                help: "Number of owed runs that will not run by themselves; 0 on a standby.",
                samples: schedules(|job| Some(job.owed_times as f64)),
            },
            Family {
                name: "simba_job_removed",
                help: "1 for ten minutes after this node has dropped the job from its set or jobs file, or has retired it.",
                samples: Samples::Gauges(self.removed.iter().map(|name| (named(name), 1.0)).collect()),
            },
            Family {
                name: "simba_partitions",
                help: "Number of partitions in the group.",
                samples: groups(|group| group.all),
            },
            Family {
                name: "simba_partitions_owned",
                help: "Number of the group's partitions that this node owns.",
                samples: groups(|group| group.owned),
            },
            Family {
                name: "simba_permits_held",
                help: "Number of the preemptible semaphore's slots that this node holds; 0 on a standby.",
                samples: Samples::Gauges(
                    self.permits.iter().map(|(name, held)| (named(name), f64::from(*held))).collect(),
                ),
            },
            Family {
                name: "simba_locks_held",
                help: "Number of locks that this node holds.",
                samples: Samples::Gauges(vec![(Vec::new(), f64::from(self.locks_held))]),
            },
        ]
    }

    fn run_durations(&self) -> Family {
        let runs =
            self.schedules.iter().flat_map(|(name, schedule)| by_outcome(&named(name), &schedule.runs.times));

        Family {
            name: "simba_run_duration_seconds",
            help: "Duration of a schedule's runs on this node.",
            samples: Samples::Histograms(runs.collect()),
        }
    }

    /// Two series of the histogram above, under the name that they have there.
    fn unsuccessful_runs(&self) -> Family {
        let counts = self.schedules.iter().flat_map(|(name, schedule)| {
            for_alerts::OUTCOMES.map(|outcome| {
                let buckets = schedule.runs.times.of(outcome).map_or_default(Histogram::read);
                let labels = [named(name), label("outcome", outcome.as_str())].concat();
                (labels, buckets.iter().map(|bucket| bucket.count).sum())
            })
        });

        Family {
            name: "simba_run_duration_seconds_count",
            help: "Number of a schedule's runs on this node that did not succeed.",
            samples: Samples::Counters(counts.collect()),
        }
    }
}

fn named(name: &LeaseName) -> Labels {
    label("name", name.to_string())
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
            help: "State of the session: 1 for the current state.",
            samples: Samples::Gauges(states.into()),
        },
        Family {
            name: "simba_session_remaining_seconds",
            help: "Seconds until this node loses its leases unless it renews its session.",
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
            help: "Latency of session renewals. Refused: the session no longer exists in the store.",
            samples: Samples::Histograms(by_outcome(&Vec::new(), &counters.renewals)),
        },
        Family {
            name: "simba_acquire_duration_seconds",
            help: "Latency of attempts to acquire a lease. Refused: another node holds it.",
            samples: Samples::Histograms(by_outcome(&Vec::new(), &counters.acquires)),
        },
        Family {
            name: "simba_terms_ended_total",
            help: "Number of terms that have ended, by use and reason.",
            samples: Samples::Counters(ended.collect()),
        },
        Family {
            name: "simba_lock_wait_seconds",
            help: "Time that tasks spent waiting for a lock.",
            samples: Samples::Histograms(by_outcome(&Vec::new(), &counters.lock_waits)),
        },
        Family {
            name: "simba_lock_waiters",
            help: "Number of tasks waiting for a lock.",
            samples: Samples::Gauges(vec![(Vec::new(), counters.waiting() as f64)]),
        },
    ]
}
