//! Operators who paste each command of an alert as it is printed: one soon, and a colleague later. The store
//! fails for them too.

use std::{cell::RefCell, collections::BTreeSet, rc::Rc};

use simba::{
    LeaseName, Simba,
    schedule::{CancelError, Refusal, RunOutcome, TriggerError, repair_command},
};
use tokio::{task::JoinSet, time::sleep};

use super::World;
use crate::{
    jobs::{
        definition::side_stream,
        evidence::{Advised, NodeEvidence, Trigger},
        scene::Scene,
    },
    rng::Rng,
    site::ms,
};

/// The worlds from this seed on have readers. Their repairs would hide lasting problems from the other
/// worlds.
pub(in crate::jobs) const FIRST_SEED_WITH_READERS: u64 = 2_000_000_000_000;

#[derive(Clone)]
struct Readers {
    scene: Scene,
    client: Simba,
    node: usize,
    job: usize,
    name: LeaseName,
    rng: Rc<RefCell<Rng>>,
}

impl World {
    pub(super) fn has_readers(&self) -> bool {
        self.scene.evidence().has_readers
    }

    /// They follow the alerts that arrive `until` then.
    pub(super) fn start_readers(&mut self, until: u64) {
        let (node, builder) = self.scene.site.add_node();
        let client = builder.timing(self.scene.timing).build().unwrap();
        self.scene.evidence().nodes.push(NodeEvidence::default());
        let rng = Rc::new(RefCell::new(side_stream(&self.rng)));

        for (job, definition) in self.jobs.iter().enumerate() {
            let readers = Readers {
                scene: self.scene.clone(),
                client: client.clone(),
                node,
                job,
                name: definition.name.clone(),
                rng: Rc::clone(&rng),
            };
            self.tasks.spawn_local(readers.read_alerts(until));
        }
    }
}

impl Readers {
    async fn read_alerts(self, until: u64) {
        let mut known = BTreeSet::new();
        let mut commands = JoinSet::new();

        while self.scene.now() < until {
            sleep(ms(1_000)).await;

            for advised in &self.scene.evidence().jobs[self.job].advice {
                // Each route has a copy of the alert.
                if known.insert((advised.line.clone(), advised.run.as_ref().map(|run| run.started))) {
                    commands.spawn_local(self.clone().respond(advised.clone()));
                    commands.spawn_local(self.clone().respond_late(advised.clone()));
                }
            }
        }
        commands.join_all().await;
    }

    fn draw(&self, longest: &[u64]) -> u64 {
        let mut rng = self.rng.borrow_mut();
        let longest = rng.pick(longest);
        rng.below(longest)
    }

    /// Some operators press "Run now" before anybody tries the repair.
    async fn respond(self, advised: Advised) {
        sleep(ms(self.draw(&[300, 5_000, 20_000]))).await;
        if advised.has("repair") && self.rng.borrow_mut().chance(300) {
            self.trigger(&Advised { line: format!("trigger {}", self.name), run: None }).await;
        }
        self.follow(advised).await;
    }

    /// The worst moment is just after another attempt for that scheduled time has begun.
    async fn respond_late(self, advised: Advised) {
        let since = self.scene.now();
        let time = advised.time("--at").map(simba::PlannedInstant::as_millis);
        let has_begun_again = || {
            let attempts = &self.scene.evidence().jobs[self.job].attempts;
            attempts.last().is_some_and(|run| run.start > since && Some(run.scheduled) == time)
        };

        if self.rng.borrow_mut().chance(500) {
            while self.scene.now() < since + 60_000 && !has_begun_again() {
                sleep(ms(1_000)).await;
            }
        } else {
            sleep(ms(self.draw(&[300, 40_000, 150_000]))).await;
        }
        self.follow(advised).await;
    }

    async fn follow(&self, advised: Advised) {
        self.scene.note("advised command", format_args!("{}", advised.line));

        let began = self.scene.now();
        let command = async {
            match advised.line.split(' ').next() {
                Some("trigger" | "repair") => self.trigger(&advised).await,
                Some("cancel") => self.cancel(&advised).await,
                _ => panic!("nothing shows that `simba {}` is harmless", advised.line),
            }
        };
        tokio::join!(command, self.break_connection());
        self.scene.evidence().jobs[self.job].followed.push((began..self.scene.now(), advised));
    }

    /// Some commands lose the store between two of their calls.
    async fn break_connection(&self) {
        if self.rng.borrow_mut().chance(150) {
            sleep(ms(self.draw(&[100, 6_000]))).await;
            self.scene.note("outage during advice", format_args!("n{}", self.node));

            let mut state = self.scene.site.state();
            state.nodes[self.node].cut_until = state.now + self.draw(&[2_000, 40_000]);
        }
    }

    async fn trigger(&self, advised: &Advised) {
        let Ok(job) = self.client.inspect().existing(self.name.as_str()).await else { return };
        let trigger = self.client.trigger(self.name.as_str()).unwrap();
        let trigger = match advised.time("--at") {
            Some(time) if advised.has("repair") => trigger.repair(&job, time),
            Some(time) => trigger.at(time),
            None => Ok(trigger),
        };

        // A leader whose clock is ahead can offer a time that the operator has yet to reach.
        let Ok(mut trigger) = trigger else { return };
        if !advised.has("--even-if-cleared") {
            trigger = trigger.unless_cleared();
        }

        let number = {
            let triggers = &mut self.scene.evidence().jobs[self.job].triggers;
            let time = advised.time("--at").map(simba::PlannedInstant::as_millis);
            triggers.push(Trigger { command: self.scene.now()..u64::MAX, time, has_started: None });
            triggers.len() - 1
        };
        let started = trigger.start(ms(30_000)).await;
        self.scene.evidence().jobs[self.job].triggers[number].command.end = self.scene.now();

        let outcome = trigger.outcome(started).await;
        let event = match &outcome {
            _ if !advised.has("--at") => "run now",
            Ok(_) => "advised repair",
            Err(TriggerError::Refused(refused)) => match refused.reason {
                Refusal::Succeeded => "repair after a success",
                Refusal::Cleared => "repair after a manual run",
                _ => "refused repair",
            },
            Err(_) => "repair without a result",
        };
        self.scene.note(event, format_args!("{}: {outcome:?}", advised.line));
        if outcome.is_ok() {
            self.scene.evidence().jobs[self.job].triggers[number].has_started = Some(true);
        }
    }

    async fn cancel(&self, advised: &Advised) {
        let store = self.client.inspect();
        let at = advised.time("--at");
        let started = advised.time("--started");

        match store.cancel_attempt(self.name.as_str(), at, started, "reader", ms(60_000)).await {
            Ok(run) if run.outcome == RunOutcome::Cancelled => {
                self.scene.note("advised cancel", format_args!("{run:?}"));
                if !run.manual {
                    let cancel = (run.scheduled.as_millis(), self.scene.now());
                    self.scene.evidence().jobs[self.job].cancels.push(cancel);
                }

                // The command prints the repair.
                if !run.manual || run.backfill {
                    let line = repair_command(&self.name, run.scheduled).replace("simba ", "");
                    self.scene.evidence().jobs[self.job].advice.push(Advised { line, run: Some(run) });
                }
            }
            Err(CancelError::OtherAttempt(_)) => {
                self.scene.note("cancel during another attempt", format_args!("{}", advised.line));
            }
            other => self.scene.note("cancel without effect", format_args!("{other:?}")),
        }
    }
}
