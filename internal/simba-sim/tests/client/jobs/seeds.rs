//! The known red seeds, the excused ones, and the seeds whose worlds follow a [script](Script).
//!
//! No fresh sweep reaches a seed with a script.
//!
//! An excuse and a known red seed differ in their reach. An excuse describes a cause, applies in every world
//! that has it, and is counted. For example, after a node has crashed while it sent an alert, each process
//! waits for that sender (`docs/reference/alerts.md`). The checker excuses a hang that ends during that
//! wait, but not one that outlasts it. An entry in [`KNOWN_RED`] covers one rule in one world, so the same
//! fault under another seed is still red.
//!
//! CI checks that the seeds in [`EXCUSED`] still reach their causes, and that the known ones stay red. A
//! change of the generator, or of the client's calls, can turn a seed into another world. That is why most
//! known red seeds take their jobs and events from a script. Write one for any other seed that no longer
//! reaches its fault.

use std::{ops::Range, time::Duration};

use simba::{
    LeaseName,
    schedule::{Missed, up_to},
};

use super::{
    definition::{
        LOCKS, ScriptedJob,
        Work::{Fails, Succeeds},
    },
    world::script::{
        Event::{
            BreakWrites, ClockAhead, Crash, DenyClaims, Edit, HoldLock, MarkDone, Partition, Pin,
            PlannedEdit, Retire, RunFor, StepDown, Stop, Trigger,
        },
        Script,
    },
};

/// A world in which a fault of the product, or of the checker, breaks a rule. It has no exemption.
#[derive(Debug)]
pub(super) struct KnownRed {
    pub(super) seed: u64,
    pub(super) rule: &'static str,
    pub(super) reason: &'static str,
    /// `None` for a seed that a sweep has found.
    pub(super) script: Option<Script>,
}

pub(super) const KNOWN_RED: &[KnownRed] = &[KnownRed {
    seed: 1_100_000_000_004,
    rule: "each_duplicate_has_a_fault",
    reason: "each step of the leader's clock can repeat an `overdue` that has had its `recovered`",
    script: Some(Script {
        hosts: 1,
        jobs: &[ScriptedJob {
            when: "every 86400s at 60s",
            options: |options| options.missed = Missed::Skip,
            attempts: &[Succeeds(1)],
        }],
        events: &[(10, ClockAhead(200)), (35, ClockAhead(0)), (36, Trigger), (50, ClockAhead(200))],
    }),
}];

/// A world that reaches a rare limit of the manual. It breaks no rule, and its cause is counted.
pub(super) struct Excused {
    pub(super) seed: u64,
    pub(super) cause: &'static str,
    script: Option<Script>,
}

pub(super) const EXCUSED: &[Excused] = &[
    // A node crashes while it sends an alert, and a success hides the next missed runs.
    Excused {
        seed: 1_100_000_000_001,
        cause: "excused: the nodes waited for a sender that had crashed",
        script: Some(Script {
            hosts: 1,
            jobs: &[ScriptedJob {
                when: "every 60s at 10s",
                options: |options| options.missed = Missed::Skip,
                attempts: &[Fails(1), Succeeds(1)],
            }],
            events: &[(72, Crash(145))],
        }),
    },
    // After a rollback, a waiting run is withheld as repaired, yet reported as missed.
    Excused {
        seed: 1_100_000_000_003,
        cause: "exempt time: after an edit, a repair counts for it",
        script: Some(Script {
            hosts: 1,
            jobs: &[ScriptedJob {
                when: "every 86400s at 20s",
                options: |options| options.lock = lock(),
                attempts: &[Fails(1)],
            }],
            events: &[
                (30, MarkDone(20)),
                (35, Edit("every 86400s at 60s")),
                (50, HoldLock(40)),
                (70, Edit("every 86400s at 20s")),
            ],
        }),
    },
    // A leader abandons a run, and crashes before it can record that. The run stays `interrupted`.
    Excused {
        seed: 346_140_252_876,
        cause: "excused: abandoned by a leader that could not write the history",
        script: None,
    },
    // The store loses the record of a delivery, and its sender stops.
    Excused { seed: 700_395, cause: "excused: the nodes waited for a sender that had crashed", script: None },
    // A host gets a job back while its reads are denied, and crashes before it can record that.
    Excused {
        seed: 911_280,
        cause: "exempt time: the job was switched off before it could run",
        script: None,
    },
    // A leader with a fast clock cannot run a job with a fixed delay, and passes that delay on.
    Excused { seed: 941_216, cause: "excused: a clock was wrong", script: None },
    // A job is switched off while a run waits, and returns within a minute.
    Excused {
        seed: 942_527,
        cause: "excused: the state still showed a wait that was handed over",
        script: None,
    },
    // The store loses a failure, and the next leader alerts about it under its own token.
    Excused { seed: 830_145, cause: "excused: the store lost a write about it", script: None },
    // A route is down while a run fails, and returns for the summary of an outage that interrupts the next.
    Excused {
        seed: 2_000_005_000_549,
        cause: "excused: a summary of a later lost run has replaced an undelivered failure",
        script: None,
    },
    // A frozen node wakes up, delivers a recovery after the next failure, and is stopped immediately.
    Excused {
        seed: 2_000_005_003_489,
        cause: "excused: a stalled node has delivered an old recovery, and could not correct it",
        script: None,
    },
    // The store loses a timeout, and the next leader restores it as a failure of its own term.
    Excused { seed: 7_005_158, cause: "excused: the store lost a write about it", script: None },
    // An outage interrupts the run of a fixed delay, and its node records that after the next success.
    Excused {
        seed: 2_000_007_002_861,
        cause: "excused: the run of a fixed delay had not reached the history yet",
        script: None,
    },
    // The expression changes before a long run has blocked a time, and the run ends before the next check.
    Excused {
        seed: 2_000_007_005_087,
        cause: "excused: after an edit, only a check could find the hang",
        script: None,
    },
    // A slower clock claims a missed time again, but cannot start it. The faster one restarts it.
    Excused {
        seed: 6_000_669,
        cause: "excused: by a slower clock, a given-up time came again",
        script: None,
    },
    // A fast clock gives up a time together with those of the next minute, and the job moves.
    Excused {
        seed: 7_004_490,
        cause: "excused: by a slower clock, a given-up time came again",
        script: None,
    },
    // A pause discards a time of a dead leader. The next one cannot write the history, and crashes in a run.
    Excused { seed: 7_004_183, cause: "excused: its node could not record it in time", script: None },
    // A job is paused under a host that still has a fixed delay, and then the other host leads again.
    Excused { seed: 7_009_310, cause: "excused: its expression returned only after the pause", script: None },
    // A node freezes before a retry, exceeds its progress timeout, and wakes up before any other leads.
    Excused {
        seed: 7_011_761,
        cause: "excused: a retry was handed over after its lease had expired",
        script: None,
    },
    // A time comes while a new leader reads slowly, and an older one then waits for its lock.
    Excused { seed: 6_002_527, cause: "excused: a handover divided the backlog", script: None },
    // A clock jumps past the next time during a spread, and both times run.
    Excused {
        seed: 5_000_552,
        cause: "excused: the clock jumped while a run waited for its spread",
        script: None,
    },
    // An operator marks a time of an expression that is replaced before any leader has recorded it.
    Excused {
        seed: 5_001_098,
        cause: "excused: no leader had the time to record its expression",
        script: None,
    },
    // After an edit, a run waits for its lock until the next time, and `last=N` selects its runs again.
    Excused {
        seed: 1_100_000_000_040,
        cause: "excused: another time came while a planned run waited",
        script: Some(Script {
            hosts: 1,
            jobs: &[ScriptedJob {
                when: "every 20s at 10s",
                options: |options| {
                    options.missed = up_to(3);
                    options.lock = lock();
                },
                attempts: &[Succeeds(1)],
            }],
            events: &[(15, HoldLock(55)), (58, PlannedEdit("every 20s at 5s"))],
        }),
    },
    // A step-down delays a time, and a slow restart then delays the two before it.
    Excused {
        seed: 1_100_000_000_013,
        cause: "excused: a handover divided the backlog",
        script: Some(Script {
            hosts: 1,
            jobs: &[ScriptedJob {
                when: "every 20s at 10s",
                options: |options| {
                    options.missed = up_to(2);
                    options.at_least_once = true;
                    options.lock = lock();
                },
                attempts: &[Succeeds(30), Succeeds(25)],
            }],
            events: &[(15, Crash(48)), (50, HoldLock(20)), (68, StepDown(4))],
        }),
    },
    // The expression changes while a time waits behind a retry that was handed over.
    Excused {
        seed: 1_100_000_000_014,
        cause: "exempt time: the expression changed before it could run",
        script: Some(Script {
            hosts: 1,
            jobs: &[ScriptedJob {
                when: "every 20s at 4s",
                options: |options| {
                    options.missed = up_to(2);
                    options.retries = Some(1);
                },
                attempts: &[Succeeds(44), Fails(1)],
            }],
            events: &[(54, StepDown(3)), (55, Edit("every 60s at 33s"))],
        }),
    },
    // A node stops before it can record a delivery.
    Excused {
        seed: 1_100_000_000_015,
        cause: "excused: the nodes waited for a sender that had crashed",
        script: Some(Script {
            hosts: 1,
            jobs: &[ScriptedJob {
                when: "every 60s at 10s",
                options: |options| options.missed = Missed::Skip,
                attempts: &[Fails(1), Succeeds(1)],
            }],
            events: &[(72, Partition(40)), (85, Stop(132))],
        }),
    },
    // A leader records an edit after its time has passed, and then waits for its initial delay.
    Excused {
        seed: 1_100_000_000_016,
        cause: "excused: no leader had the time to record its expression",
        script: Some(Script {
            hosts: 1,
            jobs: &[ScriptedJob {
                when: "every 86400s at 116s",
                options: |options| options.initial_delay = Some(Duration::from_secs(20)),
                attempts: &[],
            }],
            events: &[(8, Partition(220)), (10, Edit("every 86400s at 120s"))],
        }),
    },
    // The records do not say that a host without the job's program has dropped the time behind the restart.
    Excused {
        seed: 2_232_021_727_412,
        cause: "excused: a plan was made while a restart waited",
        script: None,
    },
    // The run is interrupted while the history cannot be written, and a fixed delay does not read the ledger.
    Excused {
        seed: 941_760_994_108,
        cause: "excused: only the ledger had the run, and the job changed to a fixed delay",
        script: None,
    },
    // A frozen leader wakes up after its term, and takes a backfill. The requester learns that it was lost.
    Excused { seed: 91_461_025_223, cause: "excused: a trigger was taken, and its term ended", script: None },
    // A stopping leader hands over two times, and all hosts have disabled the job between them.
    Excused {
        seed: 1_037_084_135_452,
        cause: "exempt time: the job was switched off before it could run",
        script: None,
    },
];

/// Worlds that a fault of the product or the checker once made red. The rare races in `mod.rs` name them.
const FORMERLY_RED: &[(u64, Script)] = &[
    (
        1_100_000_000_002,
        Script {
            hosts: 1,
            jobs: &[ScriptedJob {
                when: "every 86400s at 20s",
                options: |options| options.at_least_once = true,
                attempts: &[Succeeds(10), Succeeds(10)],
            }],
            events: &[(25, StepDown(10)), (40, BreakWrites(20)), (40, DenyClaims(20)), (55, Crash(20))],
        },
    ),
    (
        1_100_000_000_005,
        Script {
            hosts: 2,
            jobs: &[ScriptedJob {
                when: "1,2 0 * * * in UTC",
                options: |options| options.missed = Missed::Skip,
                attempts: &[Succeeds(5)],
            }],
            events: &[(62, BreakWrites(60)), (62, DenyClaims(20)), (115, Partition(100)), (221, Crash(100))],
        },
    ),
    (
        1_100_000_000_007,
        Script {
            hosts: 1,
            jobs: &[ScriptedJob {
                when: "every 20s at 10s",
                options: |options| {
                    options.missed = up_to(2);
                    options.at_least_once = true;
                    options.lock = lock();
                },
                attempts: &[Succeeds(30), Succeeds(60)],
            }],
            events: &[(15, Crash(48)), (50, HoldLock(20)), (65, StepDown(2))],
        },
    ),
    (
        1_100_000_000_008,
        Script {
            hosts: 1,
            jobs: &[ScriptedJob {
                when: "every 20s at 10s",
                options: |options| {
                    options.missed = Missed::YoungerThan(Duration::from_secs(45));
                    options.at_least_once = true;
                    options.lock = lock();
                },
                attempts: &[Succeeds(30), Succeeds(10)],
            }],
            events: &[(15, Crash(48)), (50, HoldLock(20)), (65, StepDown(2)), (78, HoldLock(90))],
        },
    ),
    (
        1_100_000_000_011,
        Script {
            hosts: 1,
            jobs: &[ScriptedJob {
                when: "every 60s at 10s",
                options: |options| {
                    options.missed = up_to(2);
                    options.retries = Some(1);
                    options.retry_delay = Some(Duration::from_secs(40));
                },
                attempts: &[Fails(1)],
            }],
            events: &[(1, ClockAhead(-20)), (5, Crash(100)), (143, Crash(20))],
        },
    ),
    (
        1_100_000_000_012,
        Script {
            hosts: 1,
            jobs: &[ScriptedJob { when: "every 20s at 10s", options: |_| {}, attempts: &[Succeeds(90)] }],
            events: &[(110, Retire)],
        },
    ),
    (
        1_100_000_000_030,
        Script {
            hosts: 1,
            jobs: &[ScriptedJob {
                when: "every 86400s at 20s",
                options: |options| options.jitter = Some(Duration::from_secs(40)),
                attempts: &[Succeeds(1)],
            }],
            events: &[(21, ClockAhead(-50))],
        },
    ),
];

const FIRST_SITUATION: u64 = 1_100_000_000_101;
pub(super) const SITUATION_SEEDS: Range<u64> = FIRST_SITUATION..FIRST_SITUATION + SITUATIONS.len() as u64;

/// These break no rule. They let the mutants of some rules fail, whatever the other worlds draw.
const SITUATIONS: &[Script] = &[
    // A run hangs.
    Script {
        hosts: 1,
        jobs: &[ScriptedJob { when: "every 20s at 10s", options: |_| {}, attempts: &[Succeeds(90)] }],
        events: &[],
    },
    // A scheduled run is missed after a manual one has failed.
    Script {
        hosts: 1,
        jobs: &[ScriptedJob {
            when: "every 86400s at 40s",
            options: |options| options.missed = Missed::Skip,
            attempts: &[Fails(1)],
        }],
        events: &[(10, Trigger), (35, StepDown(10))],
    },
    // The repair of a failed run fails too.
    Script {
        hosts: 1,
        jobs: &[ScriptedJob {
            when: "every 86400s at 10s",
            options: |_| {},
            attempts: &[Fails(1), Fails(1)],
        }],
        events: &[(40, RunFor(10))],
    },
    // A job fails again after its recovery.
    Script {
        hosts: 1,
        jobs: &[ScriptedJob {
            when: "every 20s at 10s",
            options: |_| {},
            attempts: &[Fails(1), Succeeds(1), Fails(1)],
        }],
        events: &[],
    },
    // An outage interrupts a run, whose restart then waits for its lock.
    Script {
        hosts: 1,
        jobs: &[ScriptedJob {
            when: "every 86400s at 10s",
            options: |options| {
                options.at_least_once = true;
                options.lock = lock();
            },
            attempts: &[Succeeds(60)],
        }],
        events: &[(15, Partition(100)), (50, HoldLock(120))],
    },
    // A run is due while another job with its lock waits for a retry.
    Script {
        hosts: 1,
        jobs: &[
            ScriptedJob {
                when: "every 60s at 10s",
                options: |options| {
                    options.retries = Some(1);
                    options.lock = lock();
                },
                attempts: &[Succeeds(1), Fails(5)],
            },
            ScriptedJob {
                when: "every 60s at 12s",
                options: |options| {
                    options.retries = Some(1);
                    options.lock = lock();
                },
                attempts: &[],
            },
        ],
        events: &[],
    },
    // The retry of a run that catches up lasts for several periods.
    Script {
        hosts: 1,
        jobs: &[ScriptedJob {
            when: "every 60s at 10s",
            options: |options| {
                options.missed = up_to(3);
                options.retries = Some(1);
            },
            attempts: &[Succeeds(1), Fails(1), Succeeds(200)],
        }],
        events: &[(20, Crash(180))],
    },
    // A job keeps failing while it catches up, and has more retries than fit into a period.
    Script {
        hosts: 1,
        jobs: &[ScriptedJob {
            when: "every 60s at 10s",
            options: |options| {
                options.missed = up_to(30);
                options.retries = Some(9);
            },
            attempts: &[Fails(8); 20],
        }],
        events: &[(5, Crash(240))],
    },
    // A run is interrupted and restarts. The next leader comes after that restart has left the history.
    Script {
        hosts: 1,
        jobs: &[ScriptedJob {
            when: "every 20s at 10s",
            options: |options| options.at_least_once = true,
            attempts: &[Succeeds(10)],
        }],
        events: &[(12, StepDown(3)), (520, StepDown(3))],
    },
    // The leader changes between two attempts.
    Script {
        hosts: 2,
        jobs: &[ScriptedJob {
            when: "every 86400s at 10s",
            options: |options| options.retries = Some(1),
            attempts: &[Fails(1), Succeeds(1)],
        }],
        events: &[(13, StepDown(3))],
    },
    // The leader changes during a fixed delay.
    Script {
        hosts: 2,
        jobs: &[ScriptedJob { when: "60s after each run", options: |_| {}, attempts: &[Succeeds(1); 3] }],
        events: &[(100, StepDown(3))],
    },
    // The expression changes during a long run.
    Script {
        hosts: 1,
        jobs: &[ScriptedJob { when: "every 20s at 10s", options: |_| {}, attempts: &[Succeeds(55)] }],
        events: &[(15, Edit("every 86400s at 100s"))],
    },
    // A run is due when a leader abandons the one before it.
    Script {
        hosts: 1,
        jobs: &[ScriptedJob {
            when: "every 60s at 10s",
            options: |options| {
                options.at_least_once = true;
                options.max_restarts = Some(0);
            },
            attempts: &[Succeeds(30)],
        }],
        events: &[(15, Crash(60))],
    },
    // The only host that runs a job is lost. The other one has it disabled.
    Script {
        hosts: 2,
        jobs: &[ScriptedJob { when: "every 86400s at 60s", options: |_| {}, attempts: &[] }],
        events: &[(10, Pin), (30, Crash(400))],
    },
];

pub(super) fn script_of(seed: u64) -> Option<Script> {
    if let Some(known) = KNOWN_RED.iter().find(|known| known.seed == seed) {
        return known.script;
    }
    if let Some(excused) = EXCUSED.iter().find(|excused| excused.seed == seed) {
        return excused.script;
    }

    let situations = SITUATION_SEEDS.zip(SITUATIONS.iter().copied());
    let (_, script) = situations.chain(FORMERLY_RED.iter().copied()).find(|(other, _)| *other == seed)?;
    Some(script)
}

fn lock() -> Option<LeaseName> {
    LeaseName::new(LOCKS[0]).ok()
}
