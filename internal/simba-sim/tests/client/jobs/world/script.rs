//! Worlds that follow a script, for situations that few of ten thousand drawn worlds reach.
//!
//! Such a world has the usual processes and the usual checker. Its seed decides only the small things, such
//! as the delays of messages.

use std::sync::Arc;

use simba::{Timing, schedule::When};
use tokio::task::spawn_local;

use super::{Host, HostFaults, Listing, World, evidence_of, observe};
use crate::{
    jobs::{
        definition::{Definition, ScriptedJob},
        evidence::Regime,
        scene::HostClock,
    },
    site::{LEASE, Node, RENEW, WALL, ms},
};

#[derive(Clone, Copy, Debug)]
pub(in crate::jobs) struct Script {
    /// Each has all jobs. The first one starts first, and so leads them.
    pub(in crate::jobs) hosts: u64,
    pub(in crate::jobs) jobs: &'static [ScriptedJob],
    /// Each comes at its second.
    pub(in crate::jobs) events: &'static [(u64, Event)],
}

/// What happens to the first job, or on the first host. All numbers are seconds.
#[derive(Clone, Copy, Debug)]
pub(in crate::jobs) enum Event {
    Trigger,
    RunFor(u64),
    MarkDone(u64),
    Edit(&'static str),
    /// The operator runs `simba cron --plan` first.
    PlannedEdit(&'static str),
    /// The job returns immediately.
    Retire,
    /// The other hosts disable the job.
    Pin,
    HoldLock(u64),
    StepDown(u64),
    Stop(u64),
    Crash(u64),
    Partition(u64),
    BreakWrites(u64),
    DenyWrites(u64),
    ClockAhead(i64),
}

impl World {
    /// Replaces the jobs, the hosts and the faults that were drawn.
    fn prepare(&mut self, script: Script) {
        self.lease = LEASE;
        self.scene.timing = Timing::builder().lease(ms(LEASE)).renew(ms(RENEW)).build().unwrap();
        self.mailer_time = 0;
        self.jobs = (0..).zip(script.jobs).map(|(number, job)| Definition::scripted(number, job)).collect();

        let host = |number: u64| Host {
            process: None,
            down_until: WALL + number * 1_000,
            file: self.jobs.iter().map(|job| Listing::Enabled(Box::new(job.clone()))).collect(),
            clock: Arc::new(HostClock::new(self.scene.site.time, 0)),
            faults: HostFaults::default(),
        };
        self.hosts = (0..script.hosts).map(host).collect();

        let sets_clock = script.events.iter().any(|(_, event)| matches!(event, Event::ClockAhead(_)));
        let mut evidence = self.scene.evidence();
        evidence.regime = if sets_clock { Regime::WrongClocks } else { Regime::Exact };
        evidence.lease = LEASE;
        evidence.jobs = self.jobs.iter().map(evidence_of).collect();
        evidence.recipient_faults.clear();
    }

    pub(super) async fn follow_script(mut self, script: Script) {
        self.prepare(script);
        self.pass(3_000).await;
        let observer = spawn_local(observe(self.scene.clone(), self.operator.clone()));

        for &(second, event) in script.events {
            self.pass((WALL + second * 1_000).saturating_sub(self.scene.now())).await;
            self.scene.note("script", format_args!("{event:?}"));
            self.cause(event).await;
        }

        // The checker expects no alert about a run that starts in the calm.
        self.fault_lasts(60_000);
        self.calm_down().await;
        observer.abort();
        self.judge();
    }

    async fn cause(&mut self, event: Event) {
        match event {
            Event::Trigger => self.trigger(0, None),
            Event::RunFor(second) => self.trigger(0, Some(WALL + second * 1_000)),
            Event::MarkDone(second) => self.mark_done(0, WALL + second * 1_000).await,
            Event::Edit(expression) | Event::PlannedEdit(expression) => {
                self.jobs[0].settings.when = expression.parse::<When>().unwrap();
                if matches!(event, Event::PlannedEdit(_)) {
                    self.plan(0).await;
                }
                self.enable(0, 0);
            }
            Event::Retire => {
                self.switch_off(&[0], 0).await;
                self.pass(RENEW).await;
                self.retire(0).await;
                self.enable(0, 0);
            }
            Event::Pin => {
                let others: Vec<_> = (1..self.hosts.len()).collect();
                self.switch_off(&others, 0).await;
            }
            Event::HoldLock(seconds) => self.hold_lock(0, seconds * 1_000),
            Event::StepDown(seconds) => self.operate_host("step-down", 0, 0, seconds * 1_000).await,
            Event::Stop(seconds) => self.operate_host("stop", 0, 0, seconds * 1_000 + 1).await,
            Event::Crash(seconds) => self.strike("crash", 0, seconds * 1_000).await,
            Event::Partition(seconds) => self.strike("partition", 0, seconds * 1_000).await,
            Event::BreakWrites(seconds) => {
                self.impair(seconds, |node, until| node.writes_break_until = until)
            }
            Event::DenyWrites(seconds) => {
                self.impair(seconds, |node, until| node.failing_call = Some(("write", until)))
            }
            Event::ClockAhead(seconds) => self.set_clock(0, seconds * 1_000),
        }
    }

    fn impair(&mut self, seconds: u64, fault: fn(&mut Node, u64)) {
        self.fault_lasts(seconds * 1_000);

        let node = self.hosts[0].process.as_ref().unwrap().node();
        let mut state = self.scene.site.state();
        let until = state.now + seconds * 1_000;
        fault(&mut state.nodes[node], until);
    }
}
