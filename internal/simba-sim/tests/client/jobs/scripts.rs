//! The worlds that follow a [script](Script): situations that once showed a fault, or that few drawn worlds
//! reach. No fresh sweep has their seeds.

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
            BreakWrites, ClockAhead, Crash, DenyWrites, Edit, HoldLock, MarkDone, Partition, Pin,
            PlannedEdit, Retire, RunFor, StepDown, Stop, Trigger,
        },
        Script,
    },
};

const FIRST: u64 = 1_100_000_000_000;
pub(super) const SCRIPTED_SEEDS: Range<u64> = FIRST..FIRST + SCRIPTS.len() as u64;

const SCRIPTS: &[Script] = &[
    // The leader's clock steps back and forth around a time that is skipped.
    Script {
        hosts: 1,
        jobs: &[ScriptedJob {
            when: "every 86400s at 60s",
            options: |options| options.missed = Missed::Skip,
            attempts: &[Succeeds(1)],
        }],
        events: &[(10, ClockAhead(200)), (35, ClockAhead(0)), (36, Trigger), (50, ClockAhead(200))],
    },
    // A node crashes while it sends an alert, and a success hides the next missed runs.
    Script {
        hosts: 1,
        jobs: &[ScriptedJob {
            when: "every 60s at 10s",
            options: |options| options.missed = Missed::Skip,
            attempts: &[Fails(1), Succeeds(1)],
        }],
        events: &[(72, Crash(145))],
    },
    // After a rollback, a waiting run is withheld as repaired, yet reported as missed.
    Script {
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
    },
    // After an edit, a run waits for its lock until the next time, and `last=N` selects its runs again.
    Script {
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
    },
    // A step-down delays a time, and a slow restart then delays the two before it.
    Script {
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
    },
    // The expression changes while a time waits behind a retry that was handed over.
    Script {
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
    },
    // A node stops before it can record a delivery.
    Script {
        hosts: 1,
        jobs: &[ScriptedJob {
            when: "every 60s at 10s",
            options: |options| options.missed = Missed::Skip,
            attempts: &[Fails(1), Succeeds(1)],
        }],
        events: &[(72, Partition(40)), (85, Stop(132))],
    },
    // A leader records an edit after its time has passed, and then waits for its initial delay.
    Script {
        hosts: 1,
        jobs: &[ScriptedJob {
            when: "every 86400s at 116s",
            options: |options| options.initial_delay = Some(Duration::from_secs(20)),
            attempts: &[],
        }],
        events: &[(8, Partition(220)), (10, Edit("every 86400s at 120s"))],
    },
    // A restart cannot record its success.
    Script {
        hosts: 1,
        jobs: &[ScriptedJob {
            when: "every 86400s at 20s",
            options: |options| options.at_least_once = true,
            attempts: &[Succeeds(10), Succeeds(10)],
        }],
        events: &[(25, StepDown(10)), (40, BreakWrites(20)), (40, DenyWrites(20)), (55, Crash(20))],
    },
    // A success reaches the store after a later run has become overdue.
    Script {
        hosts: 2,
        jobs: &[ScriptedJob {
            when: "1,2 0 * * * in UTC",
            options: |options| options.missed = Missed::Skip,
            attempts: &[Succeeds(5)],
        }],
        events: &[(62, BreakWrites(60)), (62, DenyWrites(20)), (115, Partition(100)), (221, Crash(100))],
    },
    // A backlog waits behind a slow restart, after a handover that has delayed no time.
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
    // A missed time waits for its lock, after a handover that has delayed no time.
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
    // A slow clock keeps a retry pending, and its leader crashes.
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
    // A job is retired after a hung run.
    Script {
        hosts: 1,
        jobs: &[ScriptedJob { when: "every 20s at 10s", options: |_| {}, attempts: &[Succeeds(90)] }],
        events: &[(110, Retire)],
    },
    // A clock is set back during a spread, so a run succeeds before its time.
    Script {
        hosts: 1,
        jobs: &[ScriptedJob {
            when: "every 86400s at 20s",
            options: |options| options.jitter = Some(Duration::from_secs(40)),
            attempts: &[Succeeds(1)],
        }],
        events: &[(21, ClockAhead(-50))],
    },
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
    SCRIPTS.get(usize::try_from(seed.checked_sub(FIRST)?).ok()?).copied()
}

fn lock() -> Option<LeaseName> {
    LeaseName::new(LOCKS[0]).ok()
}
