//! The session: when to open, renew and give it up.
//!
//! | state | meaning |
//! |---|---|
//! | opening | there is no session; an open is in flight, or waits for its next attempt |
//! | live | the last keep-alive succeeded |
//! | suspended | the last keep-alive failed, and the deadline lies ahead: terms stay valid, and the engine retries |
//! | closed | final |
//!
//! At most one keep-alive is in flight. It times out after the current period, or at the deadline if that is
//! sooner. The next one follows after half the time left: at most a period, and at least the shortest
//! backoff. A [redial] may bring one of them forward.
//!
//! A reply after the deadline changes nothing. Each input first calls [`Engine::advance`], which ends the
//! session then.

pub(crate) mod deadline;
pub(crate) mod grace_periods;
pub(crate) mod quarantine;
pub(crate) mod quarantine_state;
pub(crate) mod redial;
pub(crate) mod state;
pub(crate) mod takeover;
pub(crate) mod validity;

use core::time::Duration;
use simba_backend::{Effect, Exactly, Failure, FailureKind, KeepAlive, Opened, Roughly, SessionId, Version};

use crate::{
    call::{CallId, Reply, Request},
    election::{HandoverStage, Phase, blocked::BlockedReleases, term::RevokeReason},
    engine::Engine,
    mark::Mark,
    notice::{Notice, SessionEnd},
    output::Output,
    pending::{CallKind, Pending, timed_out, wrong_reply},
    session::{
        deadline::{local_deadline, local_validity},
        state::{KeepAliveInFlight, Live, Opening, Session},
        validity::DeadlineWriter,
    },
    time::Instant,
};

/// The shortest keep-alive period. Timers are no finer than a millisecond, so a store that grants too little
/// for this period could keep no session alive.
const MIN_RENEWAL_PERIOD: Duration = Duration::from_millis(1);

/// Time.
impl Engine {
    /// Sets the current instant, and ends the session if its deadline has passed. Each input does this first,
    /// so that a passed deadline wins over the input.
    pub(crate) fn advance(&mut self, now: Instant) {
        self.now = self.now.max(now);
        if let Session::Live(live) = &self.session
            && self.now >= live.deadline
        {
            self.end_session(SessionEnd::DeadlinePassed);
        }
    }

    pub(crate) fn session_wakeup(&self) -> Option<Instant> {
        match &self.session {
            Session::Opening(opening) if self.closing.is_none() => {
                opening.call.is_none().then_some(opening.retry_at)
            }
            Session::Live(live) => {
                let renew = if live.keep_alive.is_none() { live.next_at } else { None };
                Some(renew.into_iter().chain(self.next_redial()).fold(live.deadline, Instant::min))
            }
            Session::Opening(_) | Session::Closing { .. } | Session::Closed => None,
        }
    }

    pub(crate) fn handle_session_timers(&mut self) {
        self.redial_if_due();

        match &self.session {
            Session::Opening(opening)
                if opening.call.is_none() && opening.retry_at <= self.now && self.closing.is_none() =>
            {
                self.send_open();
            }
            Session::Live(live)
                if live.keep_alive.is_none() && live.next_at.is_some_and(|at| at <= self.now) =>
            {
                self.send_keep_alive();
            }
            Session::Opening(_) | Session::Live(_) | Session::Closing { .. } | Session::Closed => {}
        }
    }

    /// The session, if it is live or suspended.
    pub(crate) const fn live(&self) -> Option<&Live> {
        match &self.session {
            Session::Live(live) => Some(live),
            Session::Opening(_) | Session::Closing { .. } | Session::Closed => None,
        }
    }

    pub(crate) const fn live_mut(&mut self) -> Option<&mut Live> {
        match &mut self.session {
            Session::Live(live) => Some(live),
            Session::Opening(_) | Session::Closing { .. } | Session::Closed => None,
        }
    }

    /// Replaces a live session; changes nothing if there is none.
    fn replace_live(&mut self, next: Session) -> Option<Live> {
        self.live()?;
        match core::mem::replace(&mut self.session, next) {
            Session::Live(live) => Some(live),
            Session::Opening(_) | Session::Closing { .. } | Session::Closed => None,
        }
    }

    pub(crate) fn is_current(&self, session: SessionId) -> bool {
        self.live().is_some_and(|live| live.id == session)
    }

    /// The time limit of a call: the current period, but never past the deadline.
    pub(crate) fn call_timeout(&self) -> Duration {
        match &self.session {
            Session::Live(live) => live.period.min(live.deadline.saturating_since(self.now)),
            Session::Opening(_) | Session::Closing { .. } | Session::Closed => self.timing.renew(),
        }
    }
}

/// Opening.
impl Engine {
    fn send_open(&mut self) {
        let request = Request::Open { lease: self.timing.lease() };
        let call = self.call(CallKind::Open, request, self.timing.renew());
        if let Session::Opening(opening) = &mut self.session {
            opening.call = Some(call);
        }
    }

    pub(crate) fn on_opened(&mut self, id: CallId, pending: &Pending, result: Result<Reply, Failure>) {
        let expected = matches!(&self.session, Session::Opening(opening) if opening.call == Some(id));
        match result {
            // Nobody needs this session any more. Without the close it would live on until it expires.
            Ok(Reply::Opened(opened)) if !expected || self.closing.is_some() => {
                self.mark(Mark::LateOpenClosed);
                self.send_close(opened.session);
                if expected {
                    self.open_failed(None);
                }
            }
            Ok(Reply::Opened(opened)) => self.go_live(&opened, pending.sent_at),
            Ok(_) if expected => self.open_failed(Some(wrong_reply())),
            Err(failure) if expected => self.open_failed(Some(failure)),
            Ok(_) | Err(_) => {}
        }
    }

    pub(crate) fn open_gave_up(&mut self, id: CallId) {
        if matches!(&self.session, Session::Opening(opening) if opening.call == Some(id)) {
            self.open_failed(Some(no_session_within(self.timing.renew())));
        }
    }

    /// Plans the next attempt. The backoff doubles up to the renew interval. A random part of up to one half
    /// is taken off, so that many nodes do not return at once.
    fn open_failed(&mut self, failure: Option<Failure>) {
        let Session::Opening(opening) = &mut self.session else { return };
        opening.call = None;
        opening.failures = opening.failures.saturating_add(1);

        let doubled = self.timing.min_backoff().saturating_mul(1 << (opening.failures - 1).min(16));
        let backoff = doubled.min(self.timing.renew());
        let retry_in = backoff / 2 + self.rng.below(backoff / 2);
        opening.retry_at = self.now.saturating_add(retry_in);

        if let Some(failure) = failure {
            self.push(Output::Notice(Notice::OpenFailed { failure, retry_in }));
        }
    }

    fn go_live(&mut self, opened: &Opened, sent_at: Instant) {
        let deadline = local_deadline(sent_at, opened.remaining, &self.timing);
        let requested = self.timing.lease();
        let validity = local_validity(opened.granted, &self.timing);
        let shortened = opened.granted < requested && self.timing.renew() * 2 > validity;
        let period = if shortened { validity / 3 } else { self.timing.renew() };

        if period < MIN_RENEWAL_PERIOD {
            self.send_close(opened.session);
            self.open_failed(Some(grant_too_short(requested, opened.granted)));
            return;
        }
        if deadline <= self.now {
            self.mark(Mark::OpenedTooLate);
            self.send_close(opened.session);
            self.open_failed(None);
            return;
        }

        self.quarantine.see_lease_duration(opened.granted);

        let session = opened.session;
        let failures = if let Session::Opening(opening) = &self.session { opening.failures } else { 0 };
        self.session = Session::Live(Live {
            id: session,
            writer: DeadlineWriter::new(deadline),
            deadline,
            granted: opened.granted,
            period,
            suspended: false,
            unproven: Some(failures),
            keep_alive: None,
            next_at: Some(sent_at.saturating_add(period)),
            known: Some(Version::default()),
            verified_at: sent_at,
            redialed_at: sent_at,
            blocked: BlockedReleases::default(),
        });

        self.push(Output::Notice(Notice::SessionOpened { session, granted: opened.granted, period }));
        if shortened {
            self.mark(Mark::LeaseShortened);
            let granted = opened.granted;
            self.push(Output::Notice(Notice::LeaseShortened { session, requested, granted, period }));
        }

        for index in self.elections.in_any_order() {
            if matches!(self.elections.get(index).map(|e| e.phase()), Some(Phase::Parked)) {
                self.contend(index);
            }
        }
    }
}

/// The keep-alive.
impl Engine {
    /// Renews now, because the store may have restarted and forgotten the terms. A suspended session keeps
    /// its backoff.
    pub fn handle_connection_lost(&mut self, now: Instant) {
        self.advance(now);

        let has_terms = self.has_terms();
        if let Some(live) = self.live_mut().filter(|live| has_terms && !live.suspended) {
            live.next_at = Some(now);
        }
        self.settle();
    }

    /// Whether the client holds any lease.
    #[must_use]
    pub fn has_terms(&self) -> bool {
        self.elections.term_count() > 0
    }

    fn send_keep_alive(&mut self) {
        let call_timeout = self.call_timeout();
        let later_terms = self.next_serial;
        let Some(&Live { id: session, known, .. }) = self.live() else { return };

        let named = self.version_to_name();
        let withheld = known.filter(|_| named.is_none());

        let request = Request::KeepAlive { session, known: named };
        let call = self.call(CallKind::KeepAlive { session }, request, call_timeout);
        if let Some(live) = self.live_mut() {
            live.keep_alive = Some(KeepAliveInFlight { call, later_terms, withheld, retries_at_once: false });
        }
    }

    pub(crate) fn on_kept_alive(
        &mut self,
        id: CallId,
        session: SessionId,
        sent_at: Instant,
        result: Result<Reply, Failure>,
    ) {
        if !self.is_current(session) {
            if matches!(result, Ok(Reply::KeepAlive(KeepAlive::Alive { .. }))) {
                self.mark(Mark::LateRenewalRefused);
            }
            return;
        }

        let in_flight = self.live_mut().and_then(|live| live.keep_alive.take_if(|k| k.call == id));
        match (result, in_flight) {
            (Ok(Reply::KeepAlive(KeepAlive::Alive { remaining, owned })), Some(in_flight)) => {
                let lives_on = self.renew(sent_at, remaining);
                if lives_on {
                    self.compare_owned(owned, &in_flight);
                }
            }
            (Ok(Reply::KeepAlive(KeepAlive::Expired)), in_flight) => {
                if in_flight.is_none() {
                    self.mark(Mark::LateExpiredCounted);
                }
                self.end_session(SessionEnd::Expired);
            }
            (Ok(_), Some(in_flight)) => self.keep_alive_failed(&in_flight, wrong_reply()),
            (Err(failure), Some(in_flight)) => self.keep_alive_failed(&in_flight, failure),
            // The reply to a keep-alive that has timed out proves less than the one after it.
            (Ok(_) | Err(_), None) => {}
        }
    }

    pub(crate) fn keep_alive_gave_up(&mut self, id: CallId, session: SessionId) {
        let Some(live) = self.live_mut().filter(|live| live.id == session) else { return };

        let in_flight = live.keep_alive.take_if(|keep_alive| keep_alive.call == id);
        if let Some(in_flight) = in_flight {
            self.keep_alive_failed(&in_flight, timed_out());
        }
    }

    /// Moves the deadline after a successful keep-alive. Returns whether the session lives on.
    fn renew(&mut self, sent_at: Instant, remaining: Duration) -> bool {
        let deadline = local_deadline(sent_at, remaining, &self.timing);
        let now = self.now;
        let min_backoff = self.timing.min_backoff();
        let Some(live) = self.live_mut() else { return false };

        let was_nearly_over = live.deadline.saturating_since(now) < live.granted / 100;
        let recovered = core::mem::replace(&mut live.suspended, false);
        live.unproven = None;

        // The newest reply counts, even if it grants less time than the one before.
        live.deadline = deadline;
        live.next_at = next_renewal(sent_at.saturating_add(live.period), now, live, min_backoff);

        // A reader on another thread may just have seen the old deadline pass. That is final.
        let is_latched = live.writer.set(deadline).is_err();
        if is_latched {
            self.mark(Mark::ExtensionLostToLatch);
        }
        if is_latched || deadline <= now {
            self.end_session(SessionEnd::DeadlinePassed);
            return false;
        }

        if was_nearly_over {
            self.mark(Mark::RenewedAtLastMoment);
        }
        let Some(live) = self.live() else { return false };
        let session = live.id;
        let remaining = live.deadline.saturating_since(now);
        if recovered {
            self.mark(Mark::SuspensionRecovered);
            self.push(Output::Notice(Notice::SessionResumed { session }));
        }
        self.push(Output::Notice(Notice::Renewed { session, remaining }));
        true
    }

    fn keep_alive_failed(&mut self, failed: &KeepAliveInFlight, failure: Failure) {
        let now = self.now;
        let min_backoff = self.timing.min_backoff();
        let max_pause = self.profile.max_renew_interval.unwrap_or(Duration::MAX);
        let Some(live) = self.live_mut() else { return };

        let time_left = live.deadline.saturating_since(now);
        let at = now.saturating_add((time_left / 2).min(live.period).min(max_pause).max(min_backoff));
        let at = if failed.retries_at_once { now } else { at };
        live.next_at = (at < live.deadline).then_some(at);

        let session = live.id;
        let was_suspended = core::mem::replace(&mut live.suspended, true);
        if live.next_at.is_none() {
            self.mark(Mark::NoTimeForAnotherTry);
        }
        if !was_suspended {
            self.push(Output::Notice(Notice::SessionSuspended { session, failure }));
        }
    }
}

/// The end.
impl Engine {
    /// Ends the session for every reader, then ends its terms in the order of their names, and opens a new
    /// session.
    pub(crate) fn end_session(&mut self, reason: SessionEnd) {
        let next = Session::Opening(Opening { call: None, retry_at: self.now, failures: 0 });
        let Some(live) = self.replace_live(next) else { return };
        live.writer.end();
        if live.suspended && reason == SessionEnd::DeadlinePassed {
            self.mark(Mark::SuspensionEnded);
        }

        let revoke = match reason {
            SessionEnd::DeadlinePassed => RevokeReason::DeadlinePassed,
            SessionEnd::Expired => RevokeReason::SessionExpired,
            SessionEnd::Closed => RevokeReason::Stopped,
        };
        self.calls.abandon_session(live.id);

        // The store frees the other leases with the session: it has ended there already, or the close below
        // ends it.
        self.queued.retain(|queued| queued.session != live.id || queued.index.is_none());

        for index in self.elections.in_name_order() {
            self.session_ended_for(index, revoke);
        }

        self.floors.clear();
        self.elections.seen.end_session();
        self.push(Output::Notice(Notice::SessionEnded { session: live.id, reason }));

        // The session lives a little longer on the store, where a late keep-alive could even renew it.
        if reason == SessionEnd::DeadlinePassed {
            self.send_close(live.id);
        }

        // Without this backoff, two servers that both believe to lead could end each other's sessions without
        // a pause.
        if let Some(failures) = live.unproven
            && reason == SessionEnd::Expired
            && let Session::Opening(opening) = &mut self.session
        {
            // The first time may be a person who evicts the session.
            opening.failures = failures + 1;
            if failures > 0 {
                self.mark(Mark::ExpiredBeforeRenewal);
                self.open_failed(Some(expired_at_once()));
            }
        }
    }

    fn session_ended_for(&mut self, index: u32, reason: RevokeReason) {
        match self.elections.get(index).map(|e| e.phase()) {
            Some(Phase::Holding(_)) => self.lose_term(index, reason),
            Some(Phase::HandingOver(handover)) => {
                // The store has dropped the session before its deadline, and nobody knows how long before.
                if reason == RevokeReason::SessionExpired {
                    handover.ended.record_loss(reason);
                }

                let is_revoked = matches!(handover.stage, HandoverStage::Releasing(_));
                self.mark(Mark::SessionEndedInHandover);
                if !is_revoked {
                    self.push_revoked(index);
                }
                self.finish_handover(index);
            }
            Some(Phase::Waiting { .. } | Phase::Attempting(_)) => {
                self.elections.set_phase(index, Phase::Parked);
            }
            Some(Phase::Parked | Phase::Draining(_) | Phase::CoolingDown { .. }) | None => {}
        }
    }

    /// Ends a session on the store, without waiting for the reply.
    fn send_close(&mut self, session: SessionId) {
        self.call(CallKind::Close, Request::Close { session }, self.timing.renew());
    }

    /// Continues a close once all elections have ended and no open is in flight.
    pub(crate) fn go_on_closing(&mut self) {
        if self.closing.is_none() || !self.elections.is_empty() || !self.queued.is_empty() {
            return;
        }

        match &self.session {
            Session::Opening(opening) if opening.call.is_some() => {}
            Session::Opening(_) => self.finish_closing(),
            Session::Live(live) => {
                let session = live.id;
                let call_timeout = self.call_timeout();
                let Some(live) = self.replace_live(Session::Closed) else { return };
                live.writer.end();
                self.calls.abandon_session(session);

                let call = self.call(CallKind::Close, Request::Close { session }, call_timeout);
                self.session = Session::Closing { call, session };
            }
            Session::Closing { .. } | Session::Closed => {}
        }
    }

    pub(crate) fn on_closed(&mut self, id: CallId) {
        if let Session::Closing { call, session } = self.session
            && call == id
        {
            let reason = SessionEnd::Closed;
            self.push(Output::Notice(Notice::SessionEnded { session, reason }));
            self.finish_closing();
        }
    }

    fn finish_closing(&mut self) {
        self.session = Session::Closed;
        for ticket in self.closing.replace(alloc::vec::Vec::new()).unwrap_or_default() {
            self.push(Output::Finished { ticket });
        }
    }
}

/// When to send the next keep-alive after a successful one: after the period, or after half the time left if
/// the store granted less than that.
fn next_renewal(periodic: Instant, now: Instant, live: &Live, min_backoff: Duration) -> Option<Instant> {
    if periodic < live.deadline {
        return Some(periodic);
    }

    let half = now.saturating_add((live.deadline.saturating_since(now) / 2).max(min_backoff));
    (half < live.deadline).then_some(half)
}

fn no_session_within(limit: Duration) -> Failure {
    let text = alloc::format!(
        "the store did not open a session within {}, the renew interval; if the store is always this slow, use a lease duration of more \
         than three times its response time",
        Roughly(limit)
    );
    Failure::new(FailureKind::TimedOut, Effect::Unknown, text)
}

fn expired_at_once() -> Failure {
    let text = "the store opens sessions and expires them immediately; check that only one server is the primary, and that nobody \
        evicts this client's sessions";
    Failure::new(FailureKind::Unsuitable, Effect::None, text)
}

fn grant_too_short(requested: Duration, granted: Duration) -> Failure {
    let text = alloc::format!(
        "the store grants a lease duration of {} instead of {}, and drift and margin leave too little of it; raise the store's limit, \
         or use a smaller margin",
        Exactly(granted),
        Exactly(requested)
    );
    Failure::new(FailureKind::Unsuitable, Effect::None, text)
}
