//! The driver of an engine: it passes one input at a time, executes all outputs in order, and decides
//! nothing.

use std::time::Duration;

use simba_backend::{Hint, LeaseName, SessionId};
use simba_core::{
    Engine, Instant, Notice, Output, StartOptions, TermId, Visit, Wait, WaitAction, batch::Call,
};

use super::{Event, World};
use crate::{
    reach::Point,
    swarm::{Kind, Regime},
    world::node::{Carried, Command, Delivered, Input},
};

/// The obedient driver: one input, a wake-up if one is due, then every output in order.
impl World {
    pub(crate) fn now(&mut self, node: usize) -> u64 {
        let real = self.clocks[node].read(self.at);
        match self.nodes[node].stale.take() {
            Some(stale) => {
                self.oracle.reach.hit(Point::StaleInstant);
                stale
            }
            None => real,
        }
    }

    pub(crate) fn turn(&mut self, node: usize, input: Input) {
        let Some(mut engine) = self.nodes[node].engine.take() else { return };
        let shown = self.now(node);
        let now = Instant::from_nanos(shown);
        self.trace(|| format!("n{node} @{now:?} {input:?}"));
        self.oracle.begin(node, shown);

        let mut wake = false;
        match input {
            Input::Wakeup => wake = true,
            Input::Reply(id, result) => {
                let answers = self.nodes[node].batches.answer(now, id, result);
                if answers.len() > 1 {
                    self.oracle.reach.hit(Point::JointCall);
                }
                for (id, result) in answers {
                    self.nodes[node].calls.remove(&id);
                    self.oracle.reply(node, id, &result);
                    engine.handle_reply(now, id, result);
                }
            }
            Input::Hint(hint) => engine.handle_hint(now, &hint),
            Input::Turn(turn) => {
                if engine.handle_turn(now, &turn) {
                    self.oracle.follow(node, |ledger| ledger.called(&turn));
                } else {
                    self.oracle.reach.hit(Point::TurnDeclined);
                    self.leave_queue(node, turn.session, turn.name);
                }
            }
            Input::Admission(election, visit) => {
                self.oracle.follow(node, |ledger| ledger.admitted(election));
                engine.handle_admission(now, election, visit);
            }
            Input::Owners(read) => {
                self.oracle.owners_read(node, &read);
                engine.handle_owners(now, &read.inquiry, &read.owners);
            }
            Input::WorkExited(term) => {
                self.oracle.work_exited(node, term);
                engine.handle_work_exited(now, term);
            }
            Input::Refused(term) => {
                self.oracle.refused(node, term);
                engine.handle_delivery_refused(now, term);
            }
            Input::Commands(commands) => {
                for command in commands {
                    self.command(node, &mut engine, now, command);
                }
            }
        }

        self.oracle.handled(node);
        if wake || engine.next_wakeup().is_some_and(|at| at <= now) {
            self.oracle.wakeup(node, shown);
            engine.handle_wakeup(now);
        }

        while let Some(output) = engine.poll_output() {
            self.trace(|| format!("n{node}   {output:?}"));
            self.oracle.output(node, self.at, &self.clocks, &output);
            self.carry_out(node, now, output);
        }
        while let Some(action) = engine.poll_wait() {
            self.trace(|| format!("n{node}   {action:?}"));
            self.wait(node, action);
        }
        while let Some(Call { id, request, patience }) = self.nodes[node].batches.next_call(now) {
            self.send(node, id, request, crate::nanos(patience));
        }

        let carried = self.nodes[node].calls.len();
        self.oracle.end(node, self.at, &self.clocks, &engine, carried);
        self.nodes[node].closed = engine.is_closed();
        self.nodes[node].engine = Some(engine);
        self.plan_wake(node);
    }

    fn leave_queue(&mut self, node: usize, session: SessionId, name: LeaseName) {
        if !self.is_lost(self.options.lost_out) && self.nodes[node].cannot_send == 0 {
            let after = self.delay();
            self.plan(after, Event::Leave { session, name });
        }
    }

    fn wait(&mut self, node: usize, action: WaitAction) {
        match action {
            WaitAction::Watch => {
                let after = self.delay();
                self.plan(after, Event::Hint { node, hint: Hint::Missed });
            }
            WaitAction::LeaveQueue { session, name } if self.options.profile().keeps_queues => {
                self.leave_queue(node, session, name);
            }
            WaitAction::ReadOwners(inquiry) => self.inquire(node, inquiry),
            // Safety may not depend on the turnstile, so its outcomes are random.
            WaitAction::EnterTurnstile { election, wait, .. } => {
                self.oracle.reach.hit(Point::TurnstileEntered);
                self.oracle.follow(node, |ledger| ledger.visits(election, crate::nanos(wait)));
                let admitted = Visit::Admitted { has_waited: self.rng.chance(800) };
                let visit = self.rng.pick(&[admitted, admitted, Visit::Missed, Visit::Failed]);
                let after = self.rng.below(self.options.renew() / 2);
                let boot = self.nodes[node].boot;
                self.plan(after, Event::Admission { node, boot, election, visit });
            }
            _ => {}
        }
    }

    fn plan_wake(&mut self, node: usize) {
        let state = &self.nodes[node];
        let engine = state.engine.as_ref().and_then(|engine| engine.next_wakeup());
        let batch = state.engine.as_ref().and_then(|_| state.batches.next_wakeup());
        let wanted = engine.into_iter().chain(batch).min();
        let Some(at) = wanted.and_then(|at| self.clocks[node].when(at.as_nanos())) else {
            self.nodes[node].wake = None;
            self.nodes[node].wake_number += 1;
            return;
        };

        // Timers are late, never early; a planned one that is right already stays.
        let at = at.max(self.at);
        if self.nodes[node].wake == Some(at) {
            return;
        }

        self.nodes[node].wake = Some(at);
        self.nodes[node].wake_number += 1;
        let number = self.nodes[node].wake_number;
        let lag = self.rng.below(self.options.lag_us * 1_000);
        self.plan_at(at.saturating_add(lag), Event::Wake { node, number });
    }

    /// The node's clock has changed its rate: its timers are set again.
    pub(crate) fn replan_wake(&mut self, node: usize) {
        self.nodes[node].wake = None;
        if self.nodes[node].engine.is_some() {
            self.plan_wake(node);
        }
    }

    fn command(&mut self, node: usize, engine: &mut Engine, now: Instant, command: Command) {
        match command {
            Command::Start { name, work } => {
                let started = engine.start(now, self.names[name].clone(), StartOptions { work }).ok();
                self.oracle.start(node, name, work, started);
                if let Some(election) = started.filter(|_| self.options.lock_us > 0) {
                    let wait =
                        self.rng.pick(&[Wait::Standby, Wait::Once, Wait::Lock { until: Instant::MAX }]);
                    let repeats = wait == Wait::Once && self.options.profile().keeps_queues;
                    self.oracle.follow(node, |ledger| ledger.outlasts_reservations(name, repeats));
                    engine.set_wait(election, wait);
                }
                if let Some(election) = started.filter(|_| self.options.progress_ms > 0) {
                    engine.set_progress_timeout(election, Duration::from_millis(self.options.progress_ms));
                    self.oracle.progress_timeout(node, name, self.options.progress_ms * 1_000_000);
                }
                if let Some(slot) = self.nodes[node].elections.get_mut(name).filter(|_| started.is_some()) {
                    *slot = started;
                }
            }
            Command::Stop { name } => {
                let Some(election) = self.nodes[node].elections.get(name).copied().flatten() else { return };
                let ticket = engine.stop(now, election);
                self.oracle.stop(node, election, ticket);
            }
            Command::StepDown { name, cooldown } => {
                let Some(election) = self.nodes[node].elections.get(name).copied().flatten() else { return };
                if cooldown == Duration::MAX {
                    self.oracle.reach.hit(Point::EndlessCooldown);
                }
                let ticket = engine.step_down(now, election, cooldown);
                self.oracle.step_down(node, election, now.saturating_add(cooldown).as_nanos(), ticket);
            }
            Command::Close => {
                let ticket = engine.close(now);
                self.oracle.close(node, ticket);
            }
        }
    }

    fn carry_out(&mut self, node: usize, now: Instant, output: Output) {
        match output {
            Output::Call { id, request, patience } => {
                self.nodes[node].calls.insert(id, Carried { committed: false, sent: Some(self.at) });
                self.nodes[node].batches.add(now, Call { id, request, patience });
            }
            Output::Elected { term, .. } => self.deliver(node, term),
            Output::Ended { term, .. } => self.interrupt(node, term),
            Output::Revoked { term, .. } => {
                if let Some(delivered) = self.nodes[node].terms.get(&term)
                    && !delivered.running
                    && !delivered.refused
                {
                    self.nodes[node].terms.remove(&term);
                }
            }
            Output::Notice(Notice::TokenRegressed { name, seen, .. }) => {
                let name = self.names.iter().position(|known| *known == name).unwrap_or_default();
                let after = self.rng.below(self.options.renew());
                self.oracle.reach.hit(Point::TokenRaised);
                self.plan(after, Event::Raise { name, above: seen });
            }
            Output::Finished { .. } | Output::Notice(_) => {}
        }
    }

    /// A new process: a new engine with a new seed.
    pub(crate) fn boot(&mut self, node: usize) {
        let Some(timing) = self.options.timing() else { return };
        let shown = self.clocks[node].read(self.at);
        let profile = self.options.profile();
        let engine = Engine::new(timing, self.rng.next(), Instant::from_nanos(shown))
            .with_store(&profile, !profile.broadcast);

        let state = &mut self.nodes[node];
        state.die();
        if self.options.lock_us > 0 && node % 2 == 1 {
            state.batches = simba_core::batch::Batches::overlapping(2);
        }
        state.elections = vec![None; self.names.len()];
        state.engine = Some(Box::new(engine));
        let boot = state.boot;

        self.oracle.boot(node, boot, shown, timing, profile.blocks_releases);
        if self.options.kind() == Kind::Etcd {
            self.reconnect(node);
        }
        self.trace(|| format!("n{node} boots as process {boot}"));

        let mut starts = Vec::new();
        for name in 0..self.plain {
            if self.rng.chance(900) {
                starts.push(self.start(name));
            }
        }
        self.turn(node, Input::Commands(starts));
        self.join(node);

        if self.options.command_ms > 0 && !self.healed {
            let after = self.rng.below(2 * self.options.command_ms * 1_000_000);
            self.plan(after, Event::Application { node });
        }
        if self.options.lock_us > 0 && !self.healed {
            self.plan(0, Event::Lock { node, boot });
        }
    }

    /// The process ends without a word.
    pub(crate) fn crash(&mut self, node: usize) {
        if self.nodes[node].engine.is_none() {
            return;
        }
        self.trace(|| format!("n{node} crashes"));
        if self.nodes[node].calls.values().any(|call| call.committed) {
            self.oracle.reach.hit(Point::CrashAfterCommit);
        }
        self.keep_marks(node);
        self.oracle.runs_died(node);
        self.nodes[node].die();
        self.oracle.died(node);
    }

    pub(super) fn keep_marks(&mut self, node: usize) {
        if let Some(engine) = &self.nodes[node].engine {
            self.marks = self.marks.union(engine.marks());
        }
    }

    pub(crate) fn delivered(&mut self, node: usize, term: TermId) -> Option<&mut Delivered> {
        self.nodes[node].terms.get_mut(&term)
    }

    pub(crate) fn is_sound(&self) -> bool {
        matches!(self.options.regime(), Regime::Sound)
    }
}
