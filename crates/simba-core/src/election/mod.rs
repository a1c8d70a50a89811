//! Elections: one per name and client, in a table that stays cheap with a million of them.
//!
//! An election has one phase, and each phase holds its own data. A phase that waits for a time knows that
//! time ([`Phase::wakes_at`]). The table keeps an ordered index of these times, and
//! [`Engine::check`](crate::Engine::check) compares the index with the phases.

pub(crate) mod blocked;
pub(crate) mod candidate;
pub(crate) mod floor;
pub(crate) mod gate;
pub(crate) mod handover;
pub(crate) mod name_index;
pub(crate) mod name_key;
pub(crate) mod seen;
pub(crate) mod succession;
pub(crate) mod term;

use alloc::{boxed::Box, collections::BTreeSet, string::ToString, vec::Vec};
use core::fmt;
use simba_backend::{FencingToken, LeaseName};

use crate::{
    call::CallId,
    election::{
        name_index::NameIndex,
        seen::SeenTokens,
        term::{EndedTerm, LiveTerm},
    },
    small_list::SmallList,
    time::Instant,
};

/// The id of an election. A client never uses an id twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ElectionId {
    pub(crate) index: u32,
    pub(crate) generation: u32,
}

/// The options of an election.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StartOptions {
    /// Each term has work. It runs from [`Output::Elected`](crate::Output::Elected) until
    /// [`Engine::handle_work_exited`](crate::Engine::handle_work_exited), and a stop or step-down waits for
    /// it.
    pub work: bool,
}

/// Identifies a stop, step-down or close until [`Output::Finished`](crate::Output::Finished) reports its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ticket(pub(crate) u64);

/// Why an election cannot start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StartError {
    /// The name is already in use on this client.
    AlreadyStarted(LeaseName),
    /// The client is closed or closing.
    Closed,
}

impl fmt::Display for StartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::AlreadyStarted(name) => write!(
                f,
                "this client already has an election for \"{name}\"; stop it and await the stop, or use another name"
            ),
            Self::Closed => write!(f, "this client is closed; create a new one"),
        }
    }
}

impl core::error::Error for StartError {}

/// What one election is doing.
pub(crate) enum Phase {
    /// Wants the lease, but there is no session, or its [gate] is closed.
    Parked,
    /// Tries at this instant.
    Waiting { at: Instant },
    /// An attempt is in flight.
    Attempting(Box<Attempt>),
    /// Holds a term.
    Holding(LiveTerm),
    /// The node itself has ended the term; see [`crate::election::handover`].
    HandingOver(Box<Handover>),
    /// The term was lost while its work was running. Contends again once the work has returned.
    Draining(Box<Draining>),
    /// Stepped down.
    CoolingDown { until: Instant },
}

// Each held lease pays for the largest phase. So the larger ones are in boxes.
const _: () = assert!(size_of::<Phase>() <= 16);

/// An attempt in flight.
pub(crate) struct Attempt {
    pub(crate) call: CallId,
    /// A notification that arrived during the attempt, and makes a refusal out of date.
    pub(crate) notification: Notification,
}

/// The notification that a candidate has received since it sent its attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Notification {
    Nothing,
    /// A release was announced.
    Freed,
    /// The store has notified this client in the queue, for this instant.
    Turn(Instant),
}

/// A lease that the node gives up.
pub(crate) struct Handover {
    pub(crate) ended: EndedTerm,
    pub(crate) stage: HandoverStage,
    pub(crate) then: AfterHandover,
    /// The commands that wait for its end.
    pub(crate) tickets: SmallList<Ticket>,
}

/// How far a handover has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HandoverStage {
    /// Its work is still running. The engine waits until this instant, the deadline as of the stop.
    Working { until: Instant },
    /// The release goes out with the next batch.
    Queued,
    /// The release is in flight.
    Releasing(CallId),
}

/// What follows a handover.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AfterHandover {
    /// The election is over.
    Remove,
    /// It contends again, not before this instant.
    CoolDown(Instant),
}

/// Work of a lost term that has not returned.
#[derive(Debug)]
pub(crate) struct Draining {
    /// The lost term.
    pub(crate) serial: u64,
    /// The election waits at least until this instant.
    pub(crate) until: Instant,
}

impl Phase {
    pub(crate) fn attempting(call: CallId, notification: Notification) -> Self {
        Self::Attempting(Box::new(Attempt { call, notification }))
    }

    /// When the engine must act on this phase, if it waits for a time.
    pub(crate) fn wakes_at(&self) -> Option<Instant> {
        match self {
            Self::Waiting { at } => Some(*at),
            Self::CoolingDown { until } => Some(*until),
            Self::HandingOver(handover) => match handover.stage {
                HandoverStage::Working { until } => Some(until),
                HandoverStage::Queued | HandoverStage::Releasing(_) => None,
            },
            Self::Parked | Self::Attempting(_) | Self::Holding(_) | Self::Draining(_) => None,
        }
    }

    /// The current term or the one in handover, and its token.
    pub(crate) fn owned(&self) -> Option<(u64, FencingToken)> {
        match self {
            Self::Holding(held) => Some((held.id().serial, held.token())),
            Self::HandingOver(handover) => Some((handover.ended.id.serial, handover.ended.token)),
            Self::Parked | Self::Waiting { .. } | Self::Attempting(_) => None,
            Self::Draining(_) | Self::CoolingDown { .. } => None,
        }
    }
}

impl fmt::Debug for Phase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Parked => write!(f, "Parked"),
            Self::Waiting { at } => write!(f, "Waiting({at:?})"),
            Self::Attempting(attempt) => {
                write!(f, "Attempting({}, {:?})", attempt.call.0, attempt.notification)
            }
            Self::Holding(held) => write!(f, "Holding({:?} {:?})", held.id(), held.token()),
            Self::HandingOver(h) => {
                write!(f, "HandingOver({:?} {:?} {:?} {})", h.ended, h.stage, h.then, h.tickets.len())
            }
            Self::Draining(draining) => write!(f, "{draining:?}"),
            Self::CoolingDown { until } => write!(f, "CoolingDown({until:?})"),
        }
    }
}

/// One election.
#[derive(Debug)]
pub(crate) struct Election {
    pub(crate) name: LeaseName,
    phase: Phase,
    /// The highest token that this client has seen of the name, in terms of its own and of others.
    pub(crate) highest: Option<FencingToken>,
    pub(crate) generation: u32,
    /// Terms have work.
    pub(crate) work: bool,
    /// Work of the current, ended or lost term is running.
    pub(crate) running: bool,
    /// The listener never heard of the current term.
    pub(crate) silent: bool,
    /// The store has returned a token that is not above an earlier one. The engine releases such a win. That
    /// release would trigger the next attempt at once, so the election ignores announced releases until its
    /// next term.
    pub(crate) regressed: bool,
    /// A task waits for it; see [`Engine::set_urgent`](crate::Engine::set_urgent).
    pub(crate) is_urgent: bool,
    pub(crate) gate: gate::Gate,
}

impl Election {
    pub(crate) const fn phase(&self) -> &Phase {
        &self.phase
    }
}

/// The indices of the phases that wait for a time, in the order of those times.
#[derive(Debug, Default, PartialEq, Eq)]
struct Timers {
    /// Candidates. One that is due stays here until the window has room.
    retries: BTreeSet<(Instant, u32)>,
    others: BTreeSet<(Instant, u32)>,
}

impl Timers {
    const fn of(&mut self, phase: &Phase) -> &mut BTreeSet<(Instant, u32)> {
        if matches!(phase, Phase::Waiting { .. }) { &mut self.retries } else { &mut self.others }
    }

    fn insert(&mut self, index: u32, phase: &Phase) {
        self.of(phase).extend(phase.wakes_at().map(|at| (at, index)));
    }

    fn remove(&mut self, index: u32, phase: &Phase) {
        if let Some(at) = phase.wakes_at() {
            self.of(phase).remove(&(at, index));
        }
    }
}

/// The table of elections.
#[derive(Debug)]
pub(crate) struct Elections {
    entries: Vec<Option<Election>>,
    free: Vec<u32>,
    names: NameIndex,
    /// The elections that have [vacated](crate::election::succession) their names. They are not in `names`.
    vacated: NameIndex,
    timers: Timers,
    /// How many hold a term.
    terms: usize,
    generation: u32,
    /// The highest tokens that stopped elections had seen.
    pub(crate) seen: SeenTokens,
}

impl Elections {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            entries: Vec::new(),
            free: Vec::new(),
            names: NameIndex::new(seed),
            vacated: NameIndex::new(seed),
            timers: Timers::default(),
            terms: 0,
            generation: 0,
            seen: SeenTokens::default(),
        }
    }

    pub(crate) fn start(&mut self, name: LeaseName, options: StartOptions) -> Result<ElectionId, StartError> {
        if self.by_name(&name).is_some() {
            return Err(StartError::AlreadyStarted(name));
        }

        self.generation = self.generation.wrapping_add(1);
        let election = Election {
            name: name.clone(),
            phase: Phase::Parked,
            highest: self.seen.of(&name),
            generation: self.generation,
            work: options.work,
            running: false,
            silent: false,
            regressed: false,
            is_urgent: false,
            gate: gate::Gate::None,
        };

        let index = match self.free.pop() {
            Some(index) => {
                self.entries[index as usize] = Some(election);
                index
            }
            None => {
                // No machine has the memory for more than 2^32 elections.
                let index = u32::try_from(self.entries.len()).map_err(|_| StartError::Closed)?;
                self.entries.push(Some(election));
                index
            }
        };

        self.names.insert(&name, index);
        Ok(ElectionId { index, generation: self.generation })
    }

    pub(crate) fn remove(&mut self, index: u32) {
        if let Some(election) = self.entries.get_mut(index as usize).and_then(Option::take) {
            self.timers.remove(index, &election.phase);
            self.names.remove(&election.name, index);
            self.vacated.remove(&election.name, index);
            self.free.push(index);
            if let Some(highest) = election.highest {
                self.seen.keep(&election.name, highest);
            }
        }
    }

    /// Lets another election start with this one's name, and with the highest token that it has seen.
    pub(crate) fn vacate(&mut self, index: u32) {
        let Some(election) = self.entries.get_mut(index as usize).and_then(Option::as_mut) else { return };
        self.names.remove(&election.name, index);
        self.vacated.insert(&election.name, index);

        let highest = election.highest.take();
        if let Some(highest) = highest {
            self.seen.keep(&election.name, highest);
        }
    }

    pub(crate) fn has_vacated(&self, index: u32) -> bool {
        self.get(index).is_some_and(|e| self.vacated.similar(&e.name).any(|other| other == index))
    }

    /// The election of a name, and those that have vacated it.
    pub(crate) fn all_named(&self, name: &LeaseName) -> impl Iterator<Item = &Election> {
        let similar = self.names.similar(name).chain(self.vacated.similar(name));
        similar.filter_map(|index| self.get(index)).filter(move |e| e.name == *name)
    }

    pub(crate) fn get(&self, index: u32) -> Option<&Election> {
        self.entries.get(index as usize).and_then(Option::as_ref)
    }

    /// The name of an election that is in one of the indexes.
    pub(crate) fn name(&self, index: u32) -> &LeaseName {
        &self.get(index).expect("the indexes contain only elections of the table").name
    }

    /// To change anything but the phase, which only [`Elections::set_phase`] may do.
    pub(crate) fn get_mut(&mut self, index: u32) -> Option<&mut Election> {
        self.entries.get_mut(index as usize).and_then(Option::as_mut)
    }

    /// The index of this election, unless it was removed.
    pub(crate) fn find(&self, id: ElectionId) -> Option<u32> {
        self.get(id.index).filter(|e| e.generation == id.generation).map(|_| id.index)
    }

    pub(crate) fn by_name(&self, name: &LeaseName) -> Option<u32> {
        self.names.similar(name).find(|&index| self.get(index).is_some_and(|e| e.name == *name))
    }

    pub(crate) fn id(&self, index: u32) -> ElectionId {
        ElectionId { index, generation: self.get(index).map_or(0, |e| e.generation) }
    }

    /// Puts an election into its next phase and returns the one before.
    pub(crate) fn set_phase(&mut self, index: u32, phase: Phase) -> Phase {
        let Some(election) = self.entries.get_mut(index as usize).and_then(Option::as_mut) else {
            return phase;
        };
        let before = core::mem::replace(&mut election.phase, phase);
        self.timers.remove(index, &before);
        self.timers.insert(index, &election.phase);

        self.terms += usize::from(matches!(election.phase, Phase::Holding(_)));
        self.terms -= usize::from(matches!(before, Phase::Holding(_)));
        before
    }

    pub(crate) const fn term_count(&self) -> usize {
        self.terms
    }

    /// The earliest end of a handover's wait or of a cooldown.
    pub(crate) fn next_wakeup(&self) -> Option<Instant> {
        self.timers.others.first().map(|&(at, _)| at)
    }

    /// A handover or a cooldown that is due at `now`, if there is one. The caller moves it to another phase.
    pub(crate) fn next_due(&self, now: Instant) -> Option<u32> {
        self.timers.others.first().filter(|&&(at, _)| at <= now).map(|&(_, index)| index)
    }

    /// The earliest retry time of a candidate.
    pub(crate) fn next_retry(&self) -> Option<Instant> {
        self.timers.retries.first().map(|&(at, _)| at)
    }

    /// The candidates that are due at `now`, the oldest first.
    pub(crate) fn due_candidates(&self, now: Instant) -> impl Iterator<Item = u32> {
        self.timers.retries.iter().take_while(move |&&(at, _)| at <= now).map(|&(_, index)| index)
    }

    /// An instant in `[from, to)` at which another candidate tries.
    pub(crate) fn retry_between(&self, from: Instant, to: Instant) -> Option<Instant> {
        self.timers.retries.range((from, 0)..(to, 0)).next().map(|&(at, _)| at)
    }

    /// The indices, for work whose results have no order.
    pub(crate) fn in_any_order(&self) -> Vec<u32> {
        self.occupied().map(|(index, _)| index).collect()
    }

    /// The indices in the order of their names. It sorts them on each call.
    pub(crate) fn in_name_order(&self) -> Vec<u32> {
        let mut named: Vec<(&LeaseName, u32)> = self.occupied().map(|(index, e)| (&e.name, index)).collect();
        named.sort_unstable();
        named.into_iter().map(|(_, index)| index).collect()
    }

    fn occupied(&self) -> impl Iterator<Item = (u32, &Election)> {
        (0_u32..).zip(&self.entries).filter_map(|(index, e)| e.as_ref().map(|e| (index, e)))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub(crate) fn len(&self) -> usize {
        self.names.len() + self.vacated.len()
    }

    /// Compares the indexes with the table itself.
    pub(crate) fn check(&self) -> Result<(), alloc::string::String> {
        let mut timers = Timers::default();
        self.occupied().for_each(|(index, e)| timers.insert(index, &e.phase));
        if timers != self.timers {
            return Err("the index of wake-ups differs from the phases".to_string());
        }
        if self.occupied().count() != self.len()
            || self
                .occupied()
                .any(|(index, e)| self.by_name(&e.name) != Some(index) && !self.has_vacated(index))
        {
            return Err("the index of names differs from the table".to_string());
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::format;

    /// Two names with the same hash.
    fn twins(seed: u64) -> [LeaseName; 2] {
        let name = |number: u32| LeaseName::new(&format!("order-{number}")).unwrap();
        let mut names: NameIndex = NameIndex::new(seed);
        let meets = |number: u32| {
            let twin: Option<u32> = names.similar(&name(number)).next();
            names.insert(&name(number), number);
            twin.map(|twin| [name(twin), name(number)])
        };
        (0..1_000_000).find_map(meets).unwrap()
    }

    #[test]
    fn names_with_the_same_hash_are_different_elections() {
        let [first, second] = twins(1);
        let mut elections: Elections = Elections::new(1);
        let earlier: u32 = elections.start(first.clone(), StartOptions::default()).unwrap().index;
        assert_eq!(elections.by_name(&second), None);
        let later: u32 = elections.start(second.clone(), StartOptions::default()).unwrap().index;
        assert_eq!([elections.by_name(&first), elections.by_name(&second)], [Some(earlier), Some(later)]);
        elections.remove(earlier);
        assert_eq!([elections.by_name(&first), elections.by_name(&second)], [None, Some(later)]);
    }
}
