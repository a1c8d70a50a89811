//! Candidates: when they try, and which wins become terms.
//!
//! # The problem
//! A reply says "you own it". But it may be late. Since then the node may have tried again, or released the lease. If
//! it adopts the wrong reply, there are two owners.
//!
//! # Wrong answers
//! * *Adopt every win.* The engine may have released the lease of an attempt that had timed out.
//! * *Adopt only the newest attempt's win.* Two attempts may have got the same token, and the release for the first
//!   reply may be in flight ([`crate::floor`]).
//! * *Give the term its own lease time, counted from the reply.* The lease ends with the session, whose deadline may
//!   be nearer.
//!
//! # The idea
//! A win becomes a term only under four conditions: it answers the election's **current** attempt, in the current
//! session, before the deadline, and its token is above the floor of the name. The term shares the session's
//! deadline. The engine releases any other win with the token it named, unless the token belongs to the current term.
//!
//! # Tokens that go back
//! A store that has lost data counts tokens from the beginning, and the resource refuses them. So the engine remembers
//! the highest token of each name that it has seen, in its own terms and in refusals. It adopts no lower one. When it
//! meets one, it says so with [`Notice::TokenRegressed`], and the driver asks the store to raise the name's token. If
//! another session has the low token, it learns of the new one from its list; see [`crate::takeover`].
//!
//! # When candidates try
//! All candidates that are due together share one call. After a refusal they wait for half a renew interval plus
//! jitter. If the store returned how long the owner's session lives, they try at its end, if that is sooner.
//!
//! Candidates that are refused together wait together. Others join a planned instant that lies within their own
//! range. So a node with ten thousand names makes as many calls as one with a single name.
//!
//! An announced release brings candidates forward, by a small random spread, so that they do not all reach the store
//! in the same millisecond. A node's attempts after announcements are at least a spread apart, however many
//! announcements come.
//!
//! A store with queues notifies one candidate. That one tries at once, because nobody else was notified. A lost notification costs
//! time only: the candidate still tries by itself.

use alloc::{sync::Arc, vec::Vec};
use simba_backend::{Acquired, Failure, FencingToken, Grant, Held, Hint, LeaseName};
use simba_backend::{Outcome, SessionId, Turn, VersionStep};

use crate::{
    call::{CallId, Reply, Request},
    election::{Notification, Phase},
    engine::{Engine, QueuedRelease},
    mark::Mark,
    notice::{Notice, SessionEnd},
    output::Output,
    pending::{CallKind, timed_out, wrong_reply},
    session_state::Session,
    term::{LiveTerm, Releasable},
    time::Instant,
};

/// The most names in one call. Larger batches are split, so that no call keeps a store busy for long.
const MAX_BATCH: usize = 10_000;

/// Attempts.
impl Engine {
    /// Lets an election contend: now if there is a session, or else once there is one.
    pub(crate) fn contend(&mut self, slot: u32) {
        let phase = if self.live().is_some() { Phase::Waiting { at: self.now } } else { Phase::Parked };
        self.elections.set_phase(slot, phase);
    }

    /// Handles all elections that are due, and returns those that try now.
    pub(crate) fn handle_due_elections(&mut self) -> Vec<u32> {
        let mut attempts = Vec::new();
        while let Some(slot) = self.elections.next_due(self.now) {
            match self.elections.get(slot).map(|e| e.phase()) {
                Some(Phase::Waiting { .. }) => {
                    // This takes it out of the index of wake-ups. `send_attempts` gives it its call.
                    self.elections.set_phase(slot, Phase::Parked);
                    attempts.push(slot);
                }
                Some(Phase::HandingOver(_)) => self.handover_timed_out(slot),
                Some(Phase::CoolingDown { .. }) => self.contend(slot),
                // These wait for no time, so none of them is in the index.
                Some(Phase::Parked | Phase::Attempting(_) | Phase::Holding(_) | Phase::Draining(_))
                | None => {
                    debug_assert!(false, "an election is due that waits for nothing");
                    return attempts;
                }
            }
        }
        attempts
    }

    pub(crate) fn send_attempts(&mut self, attempts: Vec<u32>) {
        if attempts.is_empty() {
            return;
        }
        let patience = self.patience();
        let Some(session) = self.live().map(|live| live.id) else { return };
        self.last_attempt = Some(self.now);
        // It was planned before this attempt, so it may be less than a spread after it.
        self.hinted_at = None;
        for slots in attempts.chunks(MAX_BATCH) {
            let name = |&slot: &u32| self.elections.get(slot).map(|e| e.name.clone());
            let names: Arc<[LeaseName]> = slots.iter().filter_map(name).collect();
            let kind = CallKind::Acquire { session, names: Arc::clone(&names), slots: slots.into() };
            let call = self.call(kind, Request::Acquire { session, names }, patience);
            for &slot in slots {
                self.elections.set_phase(slot, Phase::attempting(call, Notification::Nothing));
            }
        }
    }

    /// When a candidate retries after a refusal or a failure.
    pub(crate) fn retry_at(&mut self) -> Instant {
        let from = self.now.saturating_add(self.timing.renew() / 2);
        let to = from.saturating_add(self.timing.retry_jitter());
        if let Some(joined) = self.elections.retry_between(from, to) {
            self.mark(Mark::JoinedRetry);
            return joined;
        }
        from.saturating_add(self.rng.below(self.timing.retry_jitter()))
    }

    /// When candidates try that hear of a release now: within a spread, and a spread after the last attempt.
    fn hinted_at(&mut self) -> Instant {
        if let Some(planned) = self.hinted_at.filter(|&at| at > self.now) {
            return planned;
        }
        let spread = self.timing.spread();
        let soon = self.now.saturating_add(self.rng.below(spread));
        let paced = self.last_attempt.map_or(soon, |last| soon.max(last.saturating_add(spread)));
        self.hinted_at = Some(paced);
        paced
    }

    pub(crate) fn on_hint(&mut self, hint: &Hint) {
        match hint {
            Hint::Freed(name) => {
                if let Some(slot) = self.elections.by_name(name) {
                    self.hint_election(slot);
                }
            }
            Hint::Missed => {
                for slot in self.elections.in_any_order() {
                    self.hint_election(slot);
                }
            }
        }
    }

    fn hint_election(&mut self, slot: u32) {
        if self.elections.get(slot).is_some_and(|e| e.regressed) {
            return;
        }
        match self.elections.get(slot).map(|e| e.phase()) {
            Some(&Phase::Waiting { at }) => {
                let soon = self.hinted_at();
                if soon < at {
                    self.elections.set_phase(slot, Phase::Waiting { at: soon });
                }
            }
            Some(Phase::Attempting(attempt)) if attempt.notification == Notification::Nothing => {
                let call: CallId = attempt.call;
                self.mark(Mark::HintDuringAttempt);
                self.elections.set_phase(slot, Phase::attempting(call, Notification::Freed));
            }
            Some(
                Phase::Parked
                | Phase::Attempting(_)
                | Phase::Holding(_)
                | Phase::HandingOver(_)
                | Phase::Draining(_)
                | Phase::CoolingDown { .. },
            )
            | None => {}
        }
    }

    /// Returns `false` if this client is notified of a lease that it does not want.
    pub(crate) fn on_turn(&mut self, turn: &Turn) -> bool {
        if !self.is_current(turn.session) {
            // Another client shares the store's connections, or the session is over and has no turns.
            return true;
        }
        let Some(slot) = self.elections.by_name(&turn.name) else { return false };
        let Some(election) = self.elections.get(slot).filter(|e| !e.regressed) else { return false };
        let turn_at = self.now.saturating_add(turn.after);
        match *election.phase() {
            Phase::Waiting { at } => {
                self.elections.set_phase(slot, Phase::Waiting { at: at.min(turn_at) });
                true
            }
            Phase::Attempting(ref attempt) => {
                let call: CallId = attempt.call;
                self.elections.set_phase(slot, Phase::attempting(call, Notification::Turn(turn_at)));
                true
            }
            // It has got the lease by itself.
            Phase::Holding(_) | Phase::HandingOver(_) => true,
            Phase::Parked | Phase::Draining(_) | Phase::CoolingDown { .. } => false,
        }
    }
}

/// Replies.
impl Engine {
    pub(crate) fn on_acquired(
        &mut self,
        id: CallId,
        session: SessionId,
        names: &Arc<[LeaseName]>,
        slots: &[u32],
        result: Result<Reply, Failure>,
    ) {
        match result {
            Ok(Reply::Acquired(Acquired::Judged { step, outcomes })) if outcomes.len() == names.len() => {
                self.apply_step(session, step);
                self.judge_outcomes(id, session, names, slots, outcomes);
            }
            Ok(Reply::Acquired(Acquired::Expired)) => {
                if self.is_current(session) {
                    self.end_session(SessionEnd::Expired);
                }
            }
            Ok(_) => self.attempt_failed(id, names, slots, wrong_reply()),
            Err(failure) => self.attempt_failed(id, names, slots, failure),
        }
    }

    /// Follows the session's version: a reply contains the versions before and after its call.
    ///
    /// If the one before is the known version, the one after is known too. Otherwise the engine has missed a change,
    /// and the next keep-alive asks for the list. That includes a version that went back: a store that has lost
    /// writes may reach the known number again with other leases.
    pub(crate) fn apply_step(&mut self, session: SessionId, step: VersionStep) {
        let Some(live) = self.live_mut().filter(|live| live.id == session) else { return };
        live.known = live.known.filter(|&known| step.before == known).map(|_| step.after);
    }

    fn judge_outcomes(
        &mut self,
        id: CallId,
        session: SessionId,
        names: &[LeaseName],
        slots: &[u32],
        outcomes: Vec<Outcome>,
    ) {
        // Drawn once for the whole reply, so that candidates that are refused together stay together.
        let mut retry = None;
        let mut aim_slot = None;
        for ((name, &slot), outcome) in names.iter().zip(slots).zip(outcomes) {
            let current = self.attempt_of(slot, id);
            match outcome {
                Outcome::Won { token } => {
                    if self.may_adopt(session, current.is_some(), slot, name, token) {
                        self.adopt(slot, session, token);
                    } else {
                        self.refuse_win(session, current.is_some(), name, token);
                        if current.is_some() {
                            let at = *retry.get_or_insert_with(|| self.retry_at());
                            self.elections.set_phase(slot, Phase::Waiting { at });
                        }
                    }
                }
                Outcome::Held(held) => {
                    if let Some(notification) = current {
                        let normal = *retry.get_or_insert_with(|| self.retry_at());
                        // A notification only brings a candidate forward, however wide the spread is.
                        let at = match notification {
                            Notification::Nothing => normal,
                            Notification::Freed => normal.min(self.hinted_at()),
                            Notification::Turn(at) => normal.min(at),
                        };
                        let at = at.min(self.aim(&held, &mut aim_slot).unwrap_or(at));
                        self.elections.set_phase(slot, Phase::Waiting { at });
                        if let Some(token) = held.token {
                            self.see(slot, name, token);
                        }
                        // The refusal of an earlier attempt is out of date.
                        self.push(Output::Notice(Notice::Refused { name: name.clone(), held }));
                    }
                }
            }
        }
    }

    /// If this call is the election's current attempt: what came since.
    fn attempt_of(&self, slot: u32, id: CallId) -> Option<Notification> {
        match self.elections.get(slot).map(|e| e.phase()) {
            Some(Phase::Attempting(attempt)) if attempt.call == id => Some(attempt.notification),
            _ => None,
        }
    }

    /// An instant shortly after the end of the owner's session, if the store returned that.
    ///
    /// It is at least a spread after the last attempt. A store that returns "no time left" again and again gets no
    /// more calls.
    fn aim(&mut self, held: &Held, slot: &mut Option<Instant>) -> Option<Instant> {
        let remaining = held.remaining?;
        let spread = self.timing.spread();
        let soonest = *slot.get_or_insert_with(|| {
            let drawn = self.now.saturating_add(self.rng.below(spread));
            self.last_attempt.map_or(drawn, |last| drawn.max(last.saturating_add(spread)))
        });
        self.mark(Mark::AimedAtExpiry);
        Some(soonest.saturating_add(remaining))
    }

    /// Whether a win may become a term.
    fn may_adopt(
        &mut self,
        session: SessionId,
        current: bool,
        slot: u32,
        name: &LeaseName,
        token: FencingToken,
    ) -> bool {
        // The deadline needs no check here: `advance` has ended the session if it had passed.
        if !current || !self.is_current(session) {
            return false;
        }
        if let Some(floor) = self.floors.get(name).filter(|&floor| token <= floor) {
            self.mark(Mark::WinBelowFloor);
            if token < floor {
                self.refuse_regressed(slot, name, floor, token);
            }
            return false;
        }
        let highest = self.elections.get(slot).and_then(|e| e.highest);
        let highest = highest.max(self.elections.seen.family_floor(name));
        if let Some(seen) = highest.filter(|&seen| token <= seen) {
            self.refuse_regressed(slot, name, seen, token);
            return false;
        }
        true
    }

    /// The release of the refused win would trigger the next attempt at once.
    fn refuse_regressed(&mut self, slot: u32, name: &LeaseName, seen: FencingToken, given: FencingToken) {
        self.regressed(name, seen, given);
        if let Some(election) = self.elections.get_mut(slot) {
            election.regressed = true;
        }
    }

    /// Compares the token of another owner with those seen before.
    fn see(&mut self, slot: u32, name: &LeaseName, token: FencingToken) {
        let Some(election) = self.elections.get_mut(slot) else { return };
        match election.highest {
            Some(seen) if token < seen => self.regressed(name, seen, token),
            Some(_) | None => election.highest = Some(token),
        }
    }

    /// The store has lost writes. The driver asks it for tokens above those that were seen.
    pub(crate) fn regressed(&mut self, name: &LeaseName, seen: FencingToken, given: FencingToken) {
        self.mark(Mark::TokenRegressed);
        let seen = self.elections.seen.family_highest(name).map_or(seen, |highest| highest.max(seen));
        self.push(Output::Notice(Notice::TokenRegressed { name: name.clone(), seen, given }));
    }

    fn adopt(&mut self, slot: u32, session: SessionId, token: FencingToken) {
        let serial = self.next_serial;
        let Some(live) = self.live() else { return };
        debug_assert!(live.id == session);
        let held = LiveTerm::new(serial, slot, token, live.writer.cell());
        self.next_serial += 1;
        let id = self.elections.id(slot);
        let Some(election) = self.elections.get_mut(slot) else { return };
        election.highest = Some(token);
        election.running = election.work;
        election.silent = false;
        election.regressed = false;
        let term = held.term(election.name.clone());
        self.elections.seen.see_family(term.name(), token);
        self.elections.set_phase(slot, Phase::Holding(held));
        self.push(Output::Elected { election: id, term });
    }

    /// Releases a win that does not become a term, unless it names the current term, or its release is already in
    /// flight.
    fn refuse_win(&mut self, session: SessionId, current: bool, name: &LeaseName, token: FencingToken) {
        if !current {
            self.mark(Mark::LateWinReleased);
        }
        let owned =
            self.elections.by_name(name).and_then(|s| self.elections.get(s)).and_then(|e| e.phase().owned());
        if self.is_current(session) && owned.is_some_and(|(_, held)| held == token) {
            self.mark(Mark::LateWinIsCurrent);
            return;
        }
        if self.is_current(session) && self.floors.get(name).is_some_and(|floor| token <= floor) {
            self.mark(Mark::WonAgain);
            // If no release is in flight, it was lost, or the store has lost it. Without another one the lease would
            // stay ours on the store, and no node could win it.
            if self.is_release_under_way(name) {
                return;
            }
        }
        self.queue_unadopted(session, Grant { name: name.clone(), token });
    }

    /// Queues the release of a lease without a term.
    pub(crate) fn queue_unadopted(&mut self, session: SessionId, grant: Grant) {
        if matches!(self.session, Session::Closing { .. } | Session::Closed) {
            return;
        }
        if self.is_current(session) {
            self.floors.raise(&grant.name, grant.token);
        }
        self.queued.push(QueuedRelease { session, lease: Releasable::unadopted(grant), slot: None });
    }

    fn attempt_failed(&mut self, id: CallId, names: &Arc<[LeaseName]>, slots: &[u32], failure: Failure) {
        if self.retry_attempts(id, slots) {
            self.push(Output::Notice(Notice::AttemptFailed { names: Arc::clone(names), failure }));
        }
    }

    pub(crate) fn attempt_gave_up(&mut self, id: CallId) {
        let Some(CallKind::Acquire { names, slots, .. }) = self.calls.get(id).map(|p| &p.kind) else {
            return;
        };
        let (names, slots) = (Arc::clone(names), slots.clone());
        self.attempt_failed(id, &names, &slots, timed_out());
    }

    /// Lets the elections of a failed attempt wait for the next one. Returns whether there were any.
    fn retry_attempts(&mut self, id: CallId, slots: &[u32]) -> bool {
        let mut retry = None;
        for &slot in slots {
            if self.attempt_of(slot, id).is_some() {
                let at = *retry.get_or_insert_with(|| self.retry_at());
                self.elections.set_phase(slot, Phase::Waiting { at });
            }
        }
        retry.is_some()
    }
}
