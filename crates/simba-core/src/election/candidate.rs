//! Candidates: their attempts, and which wins become terms.
//!
//! # The problem
//! A reply says "you own it". But it may be late. Since then the node may have tried again, or released the
//! lease. If it adopts the wrong reply, there are two owners.
//!
//! # Wrong answers
//! * *Adopt every win.* The engine may have released the lease of an attempt that had timed out.
//! * *Adopt only the newest attempt's win.* Two attempts may have got the same token, and the release for the
//!   first reply may be in flight ([`crate::election::floor`]).
//! * *Give the term its own lease time, counted from the reply.* The lease ends with the session, whose
//!   deadline may be nearer.
//!
//! # The idea
//! A win becomes a term only under four conditions: it answers the election's **current** attempt, in the
//! current session, before the deadline, and its token is above the floor of the name. The term shares the
//! session's deadline. The engine releases any other win with the token it named, unless the token belongs to
//! the current term. After a loss of data, the [quarantine](crate::session::quarantine) must be over too.
//!
//! # Tokens that go back
//! A store that has lost data counts tokens from the beginning, and the resource refuses them. So the engine
//! remembers the highest token of each name that it has seen, in its own terms and in refusals. It adopts no
//! lower one. When it sees one, it reports [`Notice::TokenRegressed`], and the driver asks the store to raise
//! the name's token. If another session has the low token, it learns of the new one from its list; see
//! [`crate::session::takeover`].
//!
//! # When candidates try
//! Each has one retry time; see [`crate::waiting`]. All that are due together share one call, as far as the
//! [window](crate::flow) allows.

use alloc::{sync::Arc, vec::Vec};
use core::time::Duration;
use simba_backend::{Acquired, Failure, FencingToken, Grant, LeaseName, Outcome, SessionId, VersionStep};

use crate::{
    call::{CallId, Reply, Request},
    election::{
        Notification, Phase,
        term::{LiveTerm, Releasable},
    },
    engine::{Engine, QueuedRelease},
    flow::max_batch,
    mark::Mark,
    notice::{Notice, SessionEnd},
    output::Output,
    pending::{CallKind, timed_out, wrong_reply},
    session::{state::Session, takeover::Names},
    small_list::SmallList,
    time::Instant,
};

/// Attempts.
impl Engine {
    /// Lets an election contend: now if there is a session, or else once there is one.
    pub(crate) fn contend(&mut self, index: u32) {
        let may_try = self.live().is_some() && !self.is_gate_closed(index);
        let phase = if may_try { Phase::Waiting { at: self.now } } else { Phase::Parked };
        self.elections.set_phase(index, phase);
    }

    /// Ends the handovers and cooldowns whose time is over.
    pub(crate) fn handle_due_elections(&mut self) {
        while let Some(index) = self.elections.next_due(self.now) {
            match self.elections.get(index).map(|e| e.phase()) {
                Some(Phase::HandingOver(_)) => self.handover_timed_out(index),
                _ => self.contend(index),
            }
        }
    }

    /// Sends the attempts that are due, the oldest first, while the window has room.
    pub(crate) fn send_attempts(&mut self) {
        let Some(session) = self.live().map(|live| live.id) else { return };
        if self.is_quarantined() {
            return self.postpone_attempts();
        }
        self.send_inquiries(session);

        while self.elections.next_retry().is_some_and(|at| at <= self.now) {
            let room = self.room_for_attempts().min(max_batch(&self.profile));
            let indices: SmallList<u32> = self.elections.due_candidates(self.now).take(room).collect();
            if indices.is_empty() {
                return;
            }

            self.attempted();
            let names: Arc<[LeaseName]> =
                indices.iter().map(|&index| self.elections.name(index).clone()).collect();
            let id = self.calls.next_id();
            for &index in indices.iter() {
                self.elections.set_phase(index, Phase::attempting(id, Notification::Nothing));
            }

            let kind = CallKind::Acquire { session, names: Arc::clone(&names), indices };
            self.call(kind, Request::Acquire { session, names }, self.call_timeout());
        }
    }
}

/// Replies.
impl Engine {
    pub(crate) fn on_acquired(
        &mut self,
        id: CallId,
        sent_at: Instant,
        session: SessionId,
        names: &Arc<[LeaseName]>,
        indices: &[u32],
        result: Result<Reply, Failure>,
    ) {
        match result {
            Ok(Reply::Acquired(Acquired::Judged { step, outcomes })) if outcomes.len() == names.len() => {
                self.apply_step(session, step);
                self.judge_outcomes(id, sent_at, session, names, indices, outcomes);
            }
            Ok(Reply::Acquired(Acquired::Expired)) => {
                if self.is_current(session) {
                    self.end_session(SessionEnd::Expired);
                }
            }
            Ok(_) => self.attempt_failed(id, names, indices, wrong_reply()),
            Err(failure) => self.attempt_failed(id, names, indices, failure),
        }
    }

    /// Follows the session's version: a reply contains the versions before and after its call.
    ///
    /// If the one before is the known version, the one after is known too. Otherwise the engine has missed a
    /// change, and the next keep-alive asks for the list. That includes a version that went back: a store
    /// that has lost writes may reach the known number again with other leases.
    pub(crate) fn apply_step(&mut self, session: SessionId, step: VersionStep) {
        let Some(live) = self.live_mut().filter(|live| live.id == session) else { return };
        live.known = live.known.filter(|&known| step.before == known).map(|_| step.after);
    }

    fn judge_outcomes(
        &mut self,
        id: CallId,
        sent_at: Instant,
        session: SessionId,
        names: &[LeaseName],
        indices: &[u32],
        outcomes: Vec<Outcome>,
    ) {
        let mut round = self.round(self.now.saturating_since(sent_at), indices);
        let mut releasing: Option<Names> = None;

        for ((name, &index), outcome) in names.iter().zip(indices).zip(outcomes) {
            if let Outcome::Held(held) = &outcome {
                self.quarantine.see_foreign_lease(name, held.remaining.unwrap_or_default());
            }

            let current = self.attempt_of(index, id);
            match (outcome, current) {
                (Outcome::Won { token }, Some(_)) => {
                    let may_adopt = self.check_win(session, index, name, token);
                    if may_adopt {
                        self.adopt(index, session, token);
                    } else {
                        self.refuse_win(session, name, token, &mut releasing);
                        self.wait_after_failure(index, &mut round);
                    }
                }
                (Outcome::Won { token }, None) => {
                    self.mark(Mark::LateWinReleased);
                    self.refuse_win(session, name, token, &mut releasing);
                }
                (Outcome::Held(_), None) => self.leave_after_refusal(session, name),
                (Outcome::Held(held), Some(notification)) => {
                    let is_repeated = self.waits_out_reservation(index, &held);
                    if is_repeated {
                        continue;
                    }

                    self.wait_after_refusal(index, &held, notification, &mut round);
                    if let Some(token) = held.token {
                        self.see_foreign_token(index, name, token);
                    }
                    self.push(Output::Notice(Notice::Refused { name: name.clone(), held }));
                }
            }
        }
    }

    /// If this call is the election's current attempt, returns the notification that came while it was in
    /// flight.
    fn attempt_of(&self, index: u32, id: CallId) -> Option<Notification> {
        match self.elections.get(index).map(|e| e.phase()) {
            Some(Phase::Attempting(attempt)) if attempt.call == id => Some(attempt.notification),
            _ => None,
        }
    }

    /// Returns whether the win of a current attempt may become a term. Reports a token that went back.
    fn check_win(&mut self, session: SessionId, index: u32, name: &LeaseName, token: FencingToken) -> bool {
        // The deadline needs no check here: `advance` has ended the session if it had passed.
        if !self.is_current(session) || self.is_quarantined() {
            return false;
        }

        // The release of this very token may be in flight.
        if let Some(floor) = self.floors.get(name).filter(|&floor| token <= floor) {
            self.mark(Mark::WinBelowFloor);
            if token < floor {
                self.refuse_regressed(index, name, floor, token);
            }
            return false;
        }

        let highest = self.elections.get(index).and_then(|e| e.highest);
        let highest = highest.max(self.elections.seen.family_floor(name));
        if let Some(seen) = highest.filter(|&seen| token <= seen) {
            self.refuse_regressed(index, name, seen, token);
            return false;
        }
        true
    }

    /// The release of the refused win would trigger the next attempt at once.
    fn refuse_regressed(&mut self, index: u32, name: &LeaseName, seen: FencingToken, given: FencingToken) {
        self.regressed(name, seen, given);
        if let Some(election) = self.elections.get_mut(index) {
            election.regressed = true;
        }
    }

    /// Compares the token of another owner with those seen before.
    fn see_foreign_token(&mut self, index: u32, name: &LeaseName, token: FencingToken) {
        let Some(election) = self.elections.get_mut(index) else { return };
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

    fn adopt(&mut self, index: u32, session: SessionId, token: FencingToken) {
        let serial = self.next_serial;
        let Some(live) = self.live() else { return };
        debug_assert!(live.id == session);
        let held = LiveTerm::new(serial, index, token, live.writer.cell(), self.now);
        self.next_serial += 1;

        let id = self.elections.id(index);
        let Some(election) = self.elections.get_mut(index) else { return };
        election.highest = Some(token);
        election.running = election.work;
        election.silent = false;
        election.regressed = false;

        let term = held.term(election.name.clone());
        self.quarantine.forget_foreign_lease(term.name());
        self.elections.seen.see_family(term.name(), token);
        self.elections.set_phase(index, Phase::Holding(held));
        self.wait_succeeded(index);
        self.push(Output::Elected { election: id, term });
    }

    /// Releases a win that does not become a term, unless it names the current term, or its release is
    /// already in flight. `releasing` keeps the names of those releases for the other wins of the reply.
    fn refuse_win(
        &mut self,
        session: SessionId,
        name: &LeaseName,
        token: FencingToken,
        releasing: &mut Option<Names>,
    ) {
        let owned =
            self.elections.by_name(name).and_then(|s| self.elections.get(s)).and_then(|e| e.phase().owned());
        if self.is_current(session) && owned.is_some_and(|(_, held)| held == token) {
            self.mark(Mark::LateWinIsCurrent);
            return;
        }

        if self.is_current(session) && self.floors.get(name).is_some_and(|floor| token <= floor) {
            self.mark(Mark::WonAgain);
            // If no release is in flight, it was lost, or the store has lost it. Without another one the
            // lease would stay ours on the store, and no node could win it.
            let releasing = releasing.get_or_insert_with(|| self.names_being_released());
            if releasing.contains(name) {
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
            self.floors.raise(&grant.name, grant.token, self.calls.next_id());
        }
        self.queued.push_back(QueuedRelease { session, lease: Releasable::unadopted(grant), index: None });
    }

    /// Lets the elections of a failed attempt wait for the next one.
    fn attempt_failed(&mut self, id: CallId, names: &Arc<[LeaseName]>, indices: &[u32], failure: Failure) {
        let mut round = self.round(Duration::ZERO, indices);
        let mut is_awaited = false;
        for &index in indices {
            if self.attempt_of(index, id).is_some() {
                self.wait_after_failure(index, &mut round);
                is_awaited = true;
            }
        }

        if is_awaited {
            self.push(Output::Notice(Notice::AttemptFailed { names: Arc::clone(names), failure }));
        }
    }

    pub(crate) fn attempt_gave_up(&mut self, id: CallId) {
        let Some(CallKind::Acquire { names, indices, .. }) = self.calls.get(id).map(|p| &p.kind) else {
            return;
        };

        let names = Arc::clone(names);
        let indices = indices.clone();
        self.attempt_failed(id, &names, &indices, timed_out());
    }
}
