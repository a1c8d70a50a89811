//! The events of a leader: what a takeover does, and which run starts next.

use alloc::vec::Vec;
use core::time::Duration;

use simba_backend::{FencingToken, NodeLabel, PlannedInstant};

use super::{
    AttemptId, Health, Job, Kind, Log, Outbox, Outcome, Plan, Reason, Reply, Requests, Run, Span, Spans,
    Switches, Term, Wanted,
    time::{ALWAYS, MINUTE, NEVER, Shift},
};
use crate::schedule::{Expression, Waiting};

/// A handover that takes longer is an outage, so the policy for missed runs applies.
pub const HANDOVER: Duration = MINUTE;

impl<E: Expression> Job<E> {
    /// A record without any past.
    #[must_use]
    pub fn new(plan: Plan<E>, token: FencingToken, leader: NodeLabel, since: PlannedInstant) -> Self {
        Self {
            plan,
            since,
            token,
            leader,
            handed_over: None,
            has_moved: false,
            is_converting: false,
            retired: None,
            switches: Switches::default(),
            cursor: since,
            floor: ALWAYS,
            anchor: None,
            next_at: None,
            open: Spans::default(),
            moved_until: ALWAYS,
            waiting: None,
            run: None,
            restart: None,
            missed: 0,
            owed: Spans::default(),
            cut: None,
            replaced: None,
            superseded: ALWAYS,
            marked: Vec::new(),
            pause: None,
            skip_until: ALWAYS,
            requests: Requests::default(),
            health: Health::default(),
            outbox: Outbox::default(),
            log: Log::default(),
        }
    }

    /// The record for the first leader of a new job, or of a `retired` one. Earlier times do not count.
    pub(super) fn begin(retired: Option<&Self>, now: PlannedInstant, term: &Term<E>) -> Self {
        let since = now.min(term.awake_since);
        let mut job = Self::new(term.plan.clone(), term.token, term.node.clone(), since);
        if let Some(retired) = retired {
            job.inherit(retired);
        }

        let first_delay = job.plan.when.delay().map(|delay| job.plan.options.initial_delay.unwrap_or(delay));
        job.next_at = first_delay.map(|delay| now.plus(delay));
        job
    }

    pub(super) fn lead(&mut self, now: PlannedInstant, term: &Term<E>) {
        // The times that have elapsed belong to the old expression, but the new options judge them.
        self.plan.options.clone_from(&term.plan.options);
        self.outbox.add_routes(&term.routes);

        if term.token > self.token {
            self.take_over(now, term);
        } else {
            self.enter(now, term.awake_since);
        }
        self.leader.clone_from(&term.node);
        self.handed_over = None;
        self.has_moved = false;
        self.switches.forget(&term.node);

        if self.plan.when != term.plan.when {
            self.edit(now, term);
        }
    }

    fn take_over(&mut self, now: PlannedInstant, term: &Term<E>) {
        let elected = now.min(term.awake_since);
        let awake_since = match self.handed_over {
            Some(left) if elected.saturating_since(left) <= HANDOVER => ALWAYS,
            _ if self.is_busy() => elected,
            // The last leader may only have waited for its random delay.
            _ => elected.minus(self.plan.options.spread),
        };
        self.moved_until = if self.has_moved && awake_since == ALWAYS { now } else { ALWAYS };
        self.token = term.token;
        self.skip_while_disabled(term);

        // The initial delay of an `after` job takes the place of the rest of its delay.
        let first_run =
            self.plan.options.initial_delay.filter(|_| !self.has_moved).map(|delay| elected.plus(delay));
        self.next_at = self.next_at.map(|due| first_run.map_or(due, |first| first.min(due)));

        let delay = term.plan.options.initial_delay.filter(|_| term.is_delayed && term.plan.is_after_job());
        self.health.delayed_until = delay.map(|delay| elected.plus(delay));

        self.interrupt(now);
        self.interrupt_manual_retry(now);

        // `at_least_once` would rather repeat a run, and a graceful stop shows that the record is complete.
        let may_have_run = self.handed_over.is_none() && self.plan.options.max_restarts.is_none();
        if let Some(until) = term.writes_lost_until.filter(|_| may_have_run) {
            self.enter_uncertain(now, until);
        }
        self.enter_at_takeover(now, awake_since);
    }

    fn interrupt_manual_retry(&mut self, now: PlannedInstant) {
        let manual = self.run.as_mut().filter(|run| run.kind != Kind::Scheduled);
        if let Some(retry) = manual.and_then(|run| run.retry.as_mut()) {
            retry.after = Outcome::Interrupted;
            self.drop_retry(now, "the retry of a manual run does not move to another node");
        }
    }

    pub(super) fn wait(&mut self, now: PlannedInstant, term: &Term<E>, waiting: Option<Waiting>) {
        self.lead_idly(now, term);
        self.waiting = waiting;
    }

    pub(super) fn hand_over(&mut self, now: PlannedInstant, term: &Term<E>, has_moved: bool) {
        self.lead(now, term);
        self.handed_over = Some(now);
        self.has_moved = has_moved;
        self.interrupt_manual_retry(now);
        self.waiting = None;
    }

    pub(super) fn report(&mut self, token: FencingToken) -> Reply<E> {
        Reply::News(if token == self.token { self.log.take_news(&self.plan.when) } else { Vec::new() })
    }

    /// Starts a retry, a request, the restart or the oldest open time, in that order.
    pub(super) fn start(
        &mut self,
        now: PlannedInstant,
        term: &Term<E>,
        attempt: AttemptId,
        spread_is_over: bool,
    ) -> Reply<E> {
        if let Some(run) = self.live_attempt(None).filter(|run| run.attempt == attempt) {
            return Reply::Started(Some(run.clone()));
        }
        self.lead_idly(now, term);

        let is_ready = self.restart.is_some() || (spread_is_over && !self.open.is_empty());
        let is_due = is_ready && !self.is_paused(now) && !term.is_delayed;
        let run = if let Some(waits) = &self.run {
            let is_delayed = term.is_delayed && waits.kind == Kind::Scheduled;
            if is_delayed { None } else { self.start_retry(now, term, attempt) }
        } else if let Some(run) = self.start_request(now, term, attempt, is_due) {
            Some(run)
        } else if is_due {
            self.start_scheduled(now, term, attempt)
        } else {
            None
        };

        if run.is_some() {
            self.run.clone_from(&run);
            self.waiting = None;
        }
        Reply::Started(run)
    }

    /// `Lead` for a leader that has no attempt. The record has one only if the store has lost its end.
    fn lead_idly(&mut self, now: PlannedInstant, term: &Term<E>) {
        self.lead(now, term);
        self.interrupt(now);
        self.expire(now);
    }

    /// Drops what may no longer start.
    fn expire(&mut self, now: PlannedInstant) {
        if let Some(run) = &self.run
            && let Some(retry) = run.retry
        {
            let is_inherited = run.token < self.token;
            if now >= retry.deadline {
                self.expire_retry(now, is_inherited, "the next scheduled run comes first");
            } else if retry.after != Outcome::Unstarted && run.retries >= self.plan.options.retries {
                self.expire_retry(now, is_inherited, "the job allows no further retry");
            }
        }

        let max_restarts = self.plan.max_restarts();
        if let Some(run) = self.restart.take_if(|run| Some(run.restarts) >= max_restarts) {
            self.give_up(now, &run, Reason::Interrupted);
        }
        self.expire_requests(now);
    }

    /// A change of leader has cost an inherited run its retry, and may even have caused its failure. So
    /// `at_least_once` restarts it.
    fn expire_retry(&mut self, now: PlannedInstant, is_inherited: bool, why: &str) {
        if is_inherited
            && self.plan.max_restarts().is_some()
            && let Some(retry) = self.run.as_mut().and_then(|run| run.retry.as_mut())
        {
            retry.after = Outcome::Interrupted;
        }
        self.drop_retry(now, why);
    }

    fn start_retry(&mut self, now: PlannedInstant, term: &Term<E>, attempt: AttemptId) -> Option<Run<E>> {
        let retry = self.run.as_ref()?.retry.filter(|retry| retry.due <= now)?;
        let mut run = self.run.take()?;

        if retry.after != Outcome::Unstarted {
            self.log.add_retried(&run, retry.after);
            run.retries += 1;
        }
        Some(run.continued(attempt, term, now))
    }

    fn start_request(
        &mut self,
        now: PlannedInstant,
        term: &Term<E>,
        attempt: AttemptId,
        is_due: bool,
    ) -> Option<Run<E>> {
        let request = self.requests.next(is_due)?.clone();
        let (kind, scheduled) = match request.wanted {
            Wanted::Trigger => (Kind::Trigger, now),
            Wanted::Backfill(time) => (Kind::Backfill, time),
            Wanted::Repair { .. } | Wanted::RepairAll { .. } => {
                (Kind::Repair, self.repairable(request.wanted)?)
            }
        };
        self.requests.start(&request, scheduled);

        if kind != Kind::Trigger && !self.owed.within(scheduled..=scheduled).is_empty() {
            self.floor = self.floor.max(scheduled);
        }
        let run = Run::new(Span::single(scheduled, &self.plan.when), attempt, term, now);
        Some(Run { kind, by: request.by, deadline: self.plan.next_after(now), ..run })
    }

    fn start_scheduled(&mut self, now: PlannedInstant, term: &Term<E>, attempt: AttemptId) -> Option<Run<E>> {
        let mut run = match self.restart.take() {
            Some(run) => Run {
                began: now,
                retries: 0,
                restarts: run.restarts + 1,
                ..run.continued(attempt, term, now)
            },
            None => {
                let oldest = self.open.first()?;
                let time = self.open.take_until(oldest).into_iter().next()?;
                Run { missed: core::mem::take(&mut self.missed), ..Run::new(time, attempt, term, now) }
            }
        };

        // A retry must not displace the next run, which may be waiting already.
        let next_run = self.open.first().unwrap_or_else(|| self.plan.next_after(self.cursor));
        run.deadline = if self.plan.is_after_job() { NEVER } else { next_run };

        self.floor = self.floor.max(run.scheduled);
        self.requests.give_turns();
        Some(run)
    }
}
