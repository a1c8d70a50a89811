//! A schedule under the first name: an [`Agenda`], claims on the store through the faulty network, and
//! runs that are interrupted like other work.
//!
//! In the client, the driver does this for a term; here events do. It asks for the last claim, and then
//! claims, runs and finishes instant by instant. It waits for one reply at a time. Each call has a number,
//! and replies to earlier ones are dropped. If a reply does not arrive, or is a failure, it repeats the call
//! while the term lasts.

use simba_backend::{
    Claim, ClaimRequest, Claimed, Failure, Grant, PlannedInstant, RecordVersion, Repeat, SessionId,
};
use simba_core::{Term, TermId, schedule::Pause};

use super::{
    Event, World,
    agenda::{Agenda, Step, Verdict},
    net::{Meets, failure},
    operator::Operator,
};
use crate::{
    invariant::runs::Begun,
    reach::Point,
    swarm::Regime,
    world::node::{Command, Input},
};

/// The name under which the schedule runs.
const SCHEDULED: usize = 0;

/// The work of one term.
#[derive(Debug)]
pub(crate) struct Runner {
    term: Term,
    session: SessionId,
    grant: Grant,
    /// There from the answer to the first question on.
    agenda: Option<Agenda>,
    /// Of what is waited for.
    number: u64,
    running: Option<PlannedInstant>,
}

/// What is asked of the fire ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LedgerCall {
    Last,
    /// `pause` is the version that the leader has read. Without one the schedule begins with this claim, and
    /// nothing runs.
    Claim {
        planned: PlannedInstant,
        pause: Option<RecordVersion>,
    },
    /// Reads the last claim, after the pause has refused this one.
    Refused(PlannedInstant),
    /// Reads the pause at this time of the leader's clock.
    Pause(PlannedInstant),
    Finish(PlannedInstant),
}

#[derive(Clone, Debug)]
pub(crate) enum LedgerReply {
    Last(Option<Claim>),
    Claimed(Claimed),
    PauseChanged,
    Pause(RecordVersion, Option<Pause>),
    Finished,
}

/// What happens; each with the number of what is waited for.
#[derive(Debug)]
pub(crate) enum ScheduleEvent {
    /// A question reaches the store.
    Arrives {
        number: u64,
        entry: LedgerCall,
        session: SessionId,
        grant: Grant,
        waited: bool,
    },
    LedgerReply {
        number: u64,
        entry: LedgerCall,
        answer: Box<Result<LedgerReply, Failure>>,
    },
    /// It is asked again, if there was no answer.
    Again {
        number: u64,
        entry: LedgerCall,
    },
    Due {
        number: u64,
    },
    RunEnds {
        number: u64,
    },
}

impl ScheduleEvent {
    pub(super) const fn is_at_the_node(&self) -> bool {
        !matches!(self, Self::Arrives { .. })
    }
}

impl World {
    pub(super) fn is_scheduled(&self, name: usize) -> bool {
        self.options.schedule_ms > 0 && name == SCHEDULED
    }

    const fn repeat(&self) -> Repeat {
        if self.options.at_least_once == 1 { Repeat::Unfinished } else { Repeat::Never }
    }

    /// Whether the term's work is in a run, or is no schedule.
    pub(super) fn is_running(&self, node: usize, term: TermId) -> bool {
        let state = &self.nodes[node];
        if state.next.as_ref().is_some_and(|next| next.id() == term) {
            return false;
        }
        state.runner.as_ref().filter(|runner| runner.term.id() == term).is_none_or(|r| r.running.is_some())
    }

    /// The work of a term begins, or waits until that of the term before has exited.
    pub(super) fn begin_schedule(&mut self, node: usize, term: &Term) {
        if self.nodes[node].runner.is_some() {
            self.nodes[node].next = Some(term.clone());
            return;
        }
        let session = self.oracle.ledger(node).and_then(|ledger| ledger.session.as_ref()).map(|s| s.id);
        let Some(session) = session else { return };
        let grant = Grant { name: term.name().clone(), token: term.token() };
        let term = term.clone();
        self.nodes[node].runner =
            Some(Runner { term, session, grant, agenda: None, number: 0, running: None });
        self.ask(node, LedgerCall::Last);
    }

    /// The work of a term has exited.
    pub(super) fn end_schedule(&mut self, node: usize, term: TermId) {
        let state = &mut self.nodes[node];
        state.next.take_if(|next| next.id() == term);
        if state.runner.take_if(|runner| runner.term.id() == term).is_some() {
            self.oracle.runs_died(node);
            if let Some(next) = self.nodes[node].next.take() {
                self.begin_schedule(node, &next);
            }
        }
    }

    /// The next thing that is waited for.
    fn number(&mut self, node: usize) -> u64 {
        self.number += 1;
        let number = self.number;
        if let Some(runner) = &mut self.nodes[node].runner {
            runner.number = number;
        }
        number
    }

    fn ask(&mut self, node: usize, entry: LedgerCall) {
        let number = self.number(node);
        let boot = self.nodes[node].boot;
        let Some(runner) = &self.nodes[node].runner else { return };
        let session = runner.session;
        let grant = runner.grant.clone();
        let event = |happening| Event::Schedule { node, boot, happening };
        let max_wait = self.options.renew();
        self.plan(max_wait, event(ScheduleEvent::Again { number, entry }));
        let copies = if self.is_lost(self.options.twice) { 2 } else { 1 };
        for _ in 0..copies {
            if self.nodes[node].cannot_send == 0 && !self.is_lost(self.options.lost_out) {
                let after = self.delay();
                let grant = grant.clone();
                let arrives = ScheduleEvent::Arrives { number, entry, session, grant, waited: false };
                self.plan(after, event(arrives));
            }
        }
    }

    pub(super) fn scheduled(&mut self, (node, boot): (usize, u32), happening: ScheduleEvent) {
        if let ScheduleEvent::Arrives { number, entry, session, grant, waited } = happening {
            return self.ledger_asked((node, boot, number), entry, session, grant, waited);
        }
        if self.nodes[node].boot != boot {
            return;
        }
        let Some(runner) = &mut self.nodes[node].runner else { return };
        let waits_for = runner.number;
        match happening {
            ScheduleEvent::LedgerReply { number, entry, answer } if number == waits_for => match *answer {
                Ok(told) => self.told(node, entry, told),
                Err(_) => {
                    let after = self.options.renew() / 20;
                    let again = ScheduleEvent::Again { number, entry };
                    self.plan(after, Event::Schedule { node, boot, happening: again });
                }
            },
            ScheduleEvent::Again { number, entry } if number == waits_for => {
                // Whoever's term has ended asks no more.
                if runner.term.end_reason().is_none() {
                    self.ask(node, entry);
                }
            }
            ScheduleEvent::Due { number } if number == waits_for => {
                if runner.agenda.as_ref().is_some_and(|agenda| agenda.is_paused) {
                    self.read_pause(node)
                } else {
                    self.step(node)
                }
            }
            ScheduleEvent::RunEnds { number } if number == waits_for => {
                if let Some(planned) = runner.running.take() {
                    self.oracle.runs.over(node, true);
                    self.ask(node, LedgerCall::Finish(planned));
                }
            }
            ScheduleEvent::Arrives { .. }
            | ScheduleEvent::LedgerReply { .. }
            | ScheduleEvent::Again { .. }
            | ScheduleEvent::Due { .. }
            | ScheduleEvent::RunEnds { .. } => {}
        }
    }

    /// A question has reached the store.
    fn ledger_asked(
        &mut self,
        (node, boot, number): (usize, u32, u64),
        entry: LedgerCall,
        session: SessionId,
        grant: Grant,
        waited: bool,
    ) {
        let event = |happening| Event::Schedule { node, boot, happening };
        let result = match self.meets(waited) {
            Meets::Later(after) => {
                let later = ScheduleEvent::Arrives { number, entry, session, grant, waited: true };
                return self.plan(after, event(later));
            }
            Meets::Fails(failure) => Err(failure),
            Meets::CarriedOut { unheard } => {
                let told = self.record(entry, session, &grant);
                self.trace(|| format!("store: n{node} {entry:?} by {} -> {told:?}", grant.token));
                let kind = (simba_backend::FailureKind::Busy, simba_backend::Effect::Unknown);
                if unheard { Err(failure(kind.0, kind.1)) } else { Ok(told) }
            }
        };
        if self.nodes[node].hears_nothing == 0 && !self.is_lost(self.options.lost_back) {
            let after = self.delay();
            self.plan(after, event(ScheduleEvent::LedgerReply { number, entry, answer: Box::new(result) }));
        }
    }

    fn record(&mut self, entry: LedgerCall, session: SessionId, grant: &Grant) -> LedgerReply {
        let repeat = self.repeat();
        let (_, now) = self.store.now(self.at);
        let store = &mut self.store.store;
        let model = &mut self.store.model;
        let wall = PlannedInstant::from_millis(self.at / 1_000_000).unwrap_or(PlannedInstant::MAX);
        self.operator.acts(store.records(), &grant.name, wall, self.healed);

        let (told, judged) = match entry {
            LedgerCall::Last | LedgerCall::Refused(_) => {
                (LedgerReply::Last(store.last_claim(&grant.name)), Ok(()))
            }
            LedgerCall::Pause(_) => (
                LedgerReply::Pause(
                    Operator::version(store.records(), &grant.name),
                    self.operator.pause.clone(),
                ),
                Ok(()),
            ),
            LedgerCall::Claim { planned, pause } => {
                let claim = ClaimRequest::new(grant.clone(), planned, repeat, pause);
                let claimed = store.claim_unless_paused(now, session, &claim);
                let Some(claimed) = claimed else { return LedgerReply::PauseChanged };
                let mut judged = model.claimed(now, (session, grant), (planned, repeat), claimed);
                if claimed == Claimed::Granted && pause.is_some() {
                    self.oracle.runs.granted(planned);
                    judged = judged.and(self.operator.judge(planned));
                }
                (LedgerReply::Claimed(claimed), judged)
            }
            LedgerCall::Finish(planned) => {
                let last = store.finish(grant, planned);
                (LedgerReply::Finished, model.finished(grant, planned, last))
            }
        };

        if self.oracle.is_full() {
            self.oracle.judge(judged);
        }
        // A session that was found to be over has left its leases.
        self.broadcast();
        told
    }

    fn told(&mut self, node: usize, entry: LedgerCall, told: LedgerReply) {
        let (catches_up, repeat) = ((self.options.seed % 3).max(1), self.repeat());
        let period = self.options.schedule_ms;
        let Some(term) = self.nodes[node].runner.as_ref().map(|runner| runner.term.clone()) else { return };
        let valid = self.read(node, &term);
        let now = self.wall_clock(node);
        let Some(runner) = &mut self.nodes[node].runner else { return };

        match (entry, told, &mut runner.agenda) {
            (LedgerCall::Last, LedgerReply::Last(last), place @ None) => {
                *place = Some(Agenda::new(period, catches_up, repeat, term.token(), last));
                self.read_pause(node);
            }
            (LedgerCall::Pause(asked_at), LedgerReply::Pause(version, pause), Some(agenda)) => {
                agenda.read_pause(version, pause.as_ref(), asked_at, now);
                self.step(node);
            }
            (LedgerCall::Claim { planned, .. }, LedgerReply::PauseChanged, Some(_)) => {
                self.oracle.reach.hit(Point::PauseMetAClaim);
                self.ask(node, LedgerCall::Refused(planned));
            }
            (LedgerCall::Refused(planned), LedgerReply::Last(last), Some(agenda)) => {
                if agenda.was_granted(planned, last) {
                    let claim = LedgerCall::Claim { planned, pause: Some(agenda.pause_version) };
                    self.told(node, claim, LedgerReply::Claimed(Claimed::Granted));
                } else {
                    self.read_pause(node);
                }
            }
            (LedgerCall::Claim { planned, pause }, LedgerReply::Claimed(claimed), Some(agenda)) => {
                let verdict = agenda.claimed(planned, claimed, valid);
                if claimed == Claimed::Granted && !valid {
                    self.oracle.reach.hit(Point::GrantedTooLate);
                }
                match verdict {
                    Verdict::Run if pause.is_none() => self.ask(node, LedgerCall::Finish(planned)),
                    Verdict::Run => self.run(node, &term, planned),
                    Verdict::GoOn => {
                        self.oracle.reach.hit(Point::InstantTaken);
                        self.step(node);
                    }
                    Verdict::Over => {}
                }
            }
            (LedgerCall::Finish(_), LedgerReply::Finished, Some(_)) => self.step(node),
            (
                LedgerCall::Last
                | LedgerCall::Refused(_)
                | LedgerCall::Pause(_)
                | LedgerCall::Claim { .. }
                | LedgerCall::Finish(_),
                _,
                _,
            ) => {}
        }
    }

    fn run(&mut self, node: usize, term: &Term, planned: PlannedInstant) {
        if !planned.as_millis().is_multiple_of(self.options.schedule_ms) {
            self.fail("I53", format!("node {node} runs {planned:?}, which was never planned"));
        }

        let begun = Begun { node, term: term.id(), token: term.token(), planned };
        self.trace(|| format!("n{node} runs {planned:?} under {}", term.token()));
        self.oracle.run_begins(begun, self.at, &self.clocks, SCHEDULED);

        let period = self.options.schedule_ms * 1_000_000;
        let lease = self.options.lease();
        let long = match self.rng.below(10) {
            0 => self.rng.below(2 * lease),
            1..3 => self.rng.below(2 * period),
            _ => self.rng.below(period / 2),
        };

        let number = self.number(node);
        let boot = self.nodes[node].boot;
        if let Some(runner) = &mut self.nodes[node].runner {
            runner.running = Some(planned);
        }
        self.plan(long, Event::Schedule { node, boot, happening: ScheduleEvent::RunEnds { number } });
    }

    fn wall_clock(&self, node: usize) -> PlannedInstant {
        PlannedInstant::from_millis((self.at + self.skew(node)) / 1_000_000).unwrap_or(PlannedInstant::MAX)
    }

    fn read_pause(&mut self, node: usize) {
        if self.nodes[node].runner.as_ref().is_some_and(|runner| runner.term.end_reason().is_none()) {
            self.ask(node, LedgerCall::Pause(self.wall_clock(node)));
        }
    }

    /// Does what the agenda says, at the wall clock of this node.
    fn step(&mut self, node: usize) {
        let skew = self.skew(node);
        let now = self.wall_clock(node);
        let Some(runner) = &mut self.nodes[node].runner else { return };
        if runner.term.end_reason().is_some() {
            return;
        }
        let Some(agenda) = &mut runner.agenda else { return };

        let pause = Some(agenda.pause_version);
        match agenda.step(now) {
            Step::Begin(planned) => self.ask(node, LedgerCall::Claim { planned, pause: None }),
            Step::Claim(planned) => self.ask(node, LedgerCall::Claim { planned, pause }),
            Step::Wait(until) => {
                let number = self.number(node);
                let boot = self.nodes[node].boot;
                let at = (until.as_millis() * 1_000_000).saturating_sub(skew).max(self.at + 1);
                self.plan_at(at, Event::Schedule { node, boot, happening: ScheduleEvent::Due { number } });
            }
            Step::Superseded(claim) => {
                self.plan(0, Event::Raise { name: SCHEDULED, above: claim.token });
                let cooldown = std::time::Duration::from_nanos(self.options.renew());
                self.turn(node, Input::Commands(vec![Command::StepDown { name: SCHEDULED, cooldown }]));
            }
        }
    }

    /// How far the wall clock of a node is ahead: up to half a lease.
    fn skew(&self, node: usize) -> u64 {
        match self.options.clocks {
            0 => 0,
            other => (node as u64 * 7 + other) % 11 * self.options.lease() / 22,
        }
    }

    /// The second act: the schedule goes on, and nothing was left half done.
    pub(crate) fn check_schedule(&mut self) {
        if self.options.schedule_ms == 0 || self.options.regime() != Regime::Sound {
            return;
        }
        let checked = self.oracle.runs.check();
        self.oracle.judge(checked);
        let led = self.oracle.exclusive.is_led(self.at, &self.clocks, SCHEDULED);
        if led && self.oracle.runs.count == self.runs_before {
            self.fail("L3", "the schedule has begun nothing in ten lease times without a fault".into());
        }
    }
}
