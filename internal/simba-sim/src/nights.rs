//! A nightly job for many nights, whose leaders die, are paused, and lose replies: the real [`Agenda`] on the
//! reference store.
//!
//! For each planned instant a leader claims, runs and finishes. A fault strikes before a step, or after the store has
//! executed it and before the reply. A paused leader continues where it was while another one leads, and learns from
//! the store that its term is over. A night lasts a minute, so that leases and keep-alives matter.
//!
//! | rule | what must hold |
//! |---|---|
//! | I53 | a term runs an instant only while it owns the lease, at most once, and in the order of the terms |
//! | at most once | no instant runs twice |
//! | at least once | some leader runs every instant to its end |

use std::{collections::BTreeMap, num::NonZeroU32, sync::Arc, time::Duration};

use simba_backend::{
    Acquired, Claimed, Grant, KeepAlive, LeaseName, NodeLabel, Outcome, Owner, PlannedInstant, Repeat,
    SessionId, Version,
};
use simba_core::schedule::{Agenda, Calendar, Missed, Policy, Step, Verdict};
use simba_memory::Store;

use crate::{rng::Rng, world::Violation};

/// The time from night to night, and when the first one begins, in milliseconds.
const NIGHT: u64 = 60_000;
const FIRST: u64 = 1_000_000;
const LEASE: Duration = Duration::from_secs(15);
const RENEW: u64 = 5_000;

/// Every minute.
#[derive(Clone, Debug)]
struct Minutes;

impl Calendar for Minutes {
    fn next_after(&self, at: PlannedInstant) -> Option<PlannedInstant> {
        PlannedInstant::from_millis((at.as_millis() / NIGHT + 1) * NIGHT)
    }

    fn last_until(&self, at: PlannedInstant) -> Option<PlannedInstant> {
        PlannedInstant::from_millis(at.as_millis() / NIGHT * NIGHT)
    }
}

/// What became of the nights.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Nights {
    /// Nights whose run was begun.
    pub begun: u32,
    /// Of them, those that were begun more than once.
    pub again: u32,
    /// Nights that were run to their end.
    pub ended: u32,
    /// Leaders that were struck down or paused.
    pub struck: u32,
}

/// What strikes a leader at a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Blow {
    Nothing,
    Dies,
    /// It is gone after the store has done what was asked, and before the answer.
    DiesUnanswered,
    /// The answer to its call is lost, and it asks again.
    LosesTheAnswer,
    Paused,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Act {
    Claim,
    Run,
    Finish,
}

const ACTS: [Act; 3] = [Act::Claim, Act::Run, Act::Finish];

/// A leader, as far as it has come.
struct Leader {
    session: SessionId,
    version: Version,
    grant: Grant,
    agenda: Agenda<Minutes>,
}

/// The runs of one planned instant.
#[derive(Default)]
struct Runs {
    tokens: Vec<u64>,
    ended: bool,
}

struct Site {
    store: Store,
    rng: Rng,
    name: LeaseName,
    owner: Arc<Owner>,
    /// True time, which all clocks show, in milliseconds.
    now: u64,
    policy: Policy,
    sessions: u128,
    runs: BTreeMap<PlannedInstant, Runs>,
    /// Those that are paused: at which instant, before which act.
    paused: Vec<(Leader, PlannedInstant, Act)>,
    struck: u32,
}

type Broken<T> = Result<T, Violation>;

/// Simulates so many nights.
///
/// # Errors
/// The first rule that is broken.
pub fn nights(seed: u64, count: u64, repeat: Repeat) -> Result<Nights, Violation> {
    let mut world = Site::new(seed, repeat);
    let last = FIRST / NIGHT + count;
    world.pass(last * NIGHT)?;
    for night in FIRST / NIGHT + 1..=last {
        let planned = PlannedInstant::from_millis(night * NIGHT).unwrap_or(PlannedInstant::MAX);
        let ended = world.runs.get(&planned).is_some_and(|runs| runs.ended);
        if repeat == Repeat::Unfinished && !ended {
            return Err(world.broken("at least once", format!("{planned:?} was never run to its end")));
        }
    }
    let count = |wanted: fn(&Runs) -> bool| {
        u32::try_from(world.runs.values().filter(|runs| wanted(runs)).count()).unwrap_or(u32::MAX)
    };
    Ok(Nights {
        begun: count(|runs| !runs.tokens.is_empty()),
        again: count(|runs| runs.tokens.len() > 1),
        ended: count(|runs| runs.ended),
        struck: world.struck,
    })
}

impl Site {
    fn new(seed: u64, repeat: Repeat) -> Self {
        let label = NodeLabel::sanitized("sim");
        Self {
            store: Store::default(),
            rng: Rng::new(seed),
            name: LeaseName::new("nightly").unwrap_or_else(|error| panic!("{error}")),
            owner: Arc::new(Owner { node: label.clone(), host: label, pid: 1, version: "0".into() }),
            now: FIRST,
            // However long nobody leads, no night is passed over.
            policy: Policy { missed: Missed::UpTo(NonZeroU32::MAX), repeat },
            sessions: 0,
            runs: BTreeMap::new(),
            paused: Vec::new(),
            struck: 0,
        }
    }

    fn broken(&self, rule: &'static str, text: String) -> Violation {
        Violation { rule, at: self.nanos(), text }
    }

    const fn nanos(&self) -> u64 {
        self.now * 1_000_000
    }

    fn instant(&self) -> PlannedInstant {
        PlannedInstant::from_millis(self.now).unwrap_or(PlannedInstant::MAX)
    }

    /// Lets nights pass; leaders come and go.
    fn pass(&mut self, until: u64) -> Broken<()> {
        let mut present: Option<Leader> = None;
        loop {
            let mut leader = match present.take() {
                Some(leader) => leader,
                None => self.elect()?,
            };
            let planned = match leader.agenda.step(self.instant()) {
                Step::Begin(planned) => {
                    if self.claim(&mut leader, planned) == Verdict::Run {
                        if self.rng.chance(500) {
                            self.struck += 1;
                            continue;
                        }
                        self.store.finish(&leader.grant, planned);
                        leader.agenda.finished(planned);
                    }
                    present = Some(leader);
                    continue;
                }
                Step::Wait(next) if next.as_millis() > until => return Ok(()),
                Step::Wait(next) => {
                    present = self.wait(leader, next)?;
                    continue;
                }
                Step::Claim { planned, .. } => planned,
                step @ (Step::Ahead { .. } | Step::Superseded(_) | Step::Never) => {
                    return Err(
                        self.broken("I53", format!("the clocks are right, and an agenda says {step:?}"))
                    );
                }
            };
            if !planned.as_millis().is_multiple_of(NIGHT) {
                return Err(self.broken("I53", format!("{planned:?} was never planned, and is to run")));
            }
            present = self.night(leader, planned)?;
        }
    }

    /// A new leader, as soon as the lease of the last one has run out; then those wake who were paused.
    fn elect(&mut self) -> Broken<Leader> {
        self.now += 16_000 + self.rng.below(1_000);
        self.sessions += 1;
        let session = SessionId::new(self.sessions);
        self.store.open(self.nanos(), session, LEASE, Arc::clone(&self.owner));
        let acquired = self.store.acquire(self.nanos(), session, std::slice::from_ref(&self.name));
        let won = match acquired {
            Acquired::Judged { step, outcomes } => {
                outcomes.first().map(|outcome| (step.after, outcome.clone()))
            }
            Acquired::Expired => None,
        };
        let Some((version, Outcome::Won { token })) = won else {
            return Err(self.broken("L1", "the lease of a leader that is gone was not to be had".into()));
        };
        let agenda = Agenda::new(Minutes, self.policy, token, self.store.last_claim(&self.name));
        let leader = Leader { session, version, grant: Grant { name: self.name.clone(), token }, agenda };
        self.wake()?;
        Ok(leader)
    }

    /// Those that were paused may go on now, somebody else leading.
    fn wake(&mut self) -> Broken<()> {
        if self.rng.chance(500) {
            return Ok(());
        }
        for (mut late, planned, from) in std::mem::take(&mut self.paused) {
            for act in ACTS.into_iter().filter(|act| *act >= from) {
                if !self.act(&mut late, planned, act)? {
                    break;
                }
            }
        }
        Ok(())
    }

    /// Renews until the instant, or is struck on the way.
    fn wait(&mut self, leader: Leader, until: PlannedInstant) -> Broken<Option<Leader>> {
        while self.now < until.as_millis() {
            if self.rng.chance(5) {
                self.struck += 1;
                return Ok(None);
            }
            self.now = (self.now + RENEW).min(until.as_millis());
            let kept = self.store.keep_alive(self.nanos(), leader.session, Some(leader.version));
            if kept == KeepAlive::Expired {
                return Err(self.broken("L1", "a session that is renewed in time is over".into()));
            }
        }
        Ok(Some(leader))
    }

    /// One due instant; the leader, if it is still there.
    fn night(&mut self, mut leader: Leader, planned: PlannedInstant) -> Broken<Option<Leader>> {
        for act in ACTS {
            self.wake()?;
            let blow = match self.rng.below(16) {
                0 => Blow::Dies,
                1 => Blow::DiesUnanswered,
                2 => Blow::LosesTheAnswer,
                3 => Blow::Paused,
                _ => Blow::Nothing,
            };
            self.struck += u32::from(blow != Blow::Nothing);
            match blow {
                Blow::Dies => return Ok(None),
                Blow::Paused => {
                    self.paused.push((leader, planned, act));
                    return Ok(None);
                }
                // The store does it once unheard; what follows does it again.
                Blow::LosesTheAnswer => self.unheard(&leader, planned, act),
                Blow::DiesUnanswered if act == Act::Claim => {
                    self.unheard(&leader, planned, act);
                    return Ok(None);
                }
                Blow::Nothing | Blow::DiesUnanswered => {}
            }
            if !self.act(&mut leader, planned, act)? {
                return Ok(Some(leader));
            }
            if blow == Blow::DiesUnanswered {
                return Ok(None);
            }
        }
        Ok(Some(leader))
    }

    /// What the store does of an act of which the leader hears nothing.
    fn unheard(&mut self, leader: &Leader, planned: PlannedInstant, act: Act) {
        match act {
            Act::Claim => drop(self.ask(leader, planned)),
            Act::Run => {}
            Act::Finish => drop(self.store.finish(&leader.grant, planned)),
        }
    }

    /// Whether the row goes on.
    fn act(&mut self, leader: &mut Leader, planned: PlannedInstant, act: Act) -> Broken<bool> {
        match act {
            Act::Claim => {
                let runs = self.claim(leader, planned) == Verdict::Run;
                if runs {
                    self.begin(leader, planned)?;
                }
                Ok(runs)
            }
            Act::Run => {
                self.runs.entry(planned).or_default().ended = true;
                Ok(true)
            }
            Act::Finish => {
                self.store.finish(&leader.grant, planned);
                leader.agenda.finished(planned);
                Ok(true)
            }
        }
    }

    fn ask(&mut self, leader: &Leader, planned: PlannedInstant) -> Claimed {
        self.store.claim(self.nanos(), leader.session, &leader.grant, planned, self.policy.repeat)
    }

    fn claim(&mut self, leader: &mut Leader, planned: PlannedInstant) -> Verdict {
        let claimed = self.ask(leader, planned);
        // Where the store is asked and answers in one instant, an owner's term is valid.
        leader.agenda.claimed(planned, claimed, true)
    }

    fn begin(&mut self, leader: &Leader, planned: PlannedInstant) -> Broken<()> {
        let token = leader.grant.token.get();
        if self.store.recorded(&self.name) != Some((Some(leader.session), leader.grant.token)) {
            return Err(self.broken("I53", format!("{planned:?} is begun by term {token}, which is over")));
        }
        let runs = self.runs.entry(planned).or_default();
        let before = runs.tokens.clone();
        runs.tokens.push(token);
        if before.last().is_some_and(|last| *last >= token) {
            return Err(self.broken("I53", format!("{planned:?} is begun by term {token} after {before:?}")));
        }
        if self.policy.repeat == Repeat::Never && !before.is_empty() {
            return Err(
                self.broken("at most once", format!("{planned:?} is begun by term {token} after {before:?}"))
            );
        }
        Ok(())
    }
}
