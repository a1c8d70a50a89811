//! A schedule in one term: the leader's work.
//!
//! The order of one run: the instant is claimed; only if that is granted, and the term is still valid then,
//! the work begins; when it has returned, the record is marked as finished. What a crash, a delay or a lost
//! reply leaves behind:
//!
//! * before the claim is written: nothing; the next leader finds the instant missed.
//! * the claim is written, its reply lost: the same claim is made again, and granted again, as it is this
//!   term's. If a pause has come in between, the store refuses it, and the record shows that the first one
//!   was granted.
//! * the term ends between the grant and the start: nothing has run; the record says that it was claimed. At
//!   most once loses that run, at least once does it in the next term.
//! * in the run: likewise.
//! * renewals are overdue: what begins then is ended with the term, and its instant lost. So neither a claim
//!   nor a run begins before the next renewal; without one the next leader makes up for the instant.
//! * the finish is lost: at least once may run the instant once more in a later term; so it is repeated while
//!   the term lasts.
//!
//! A manual run follows the same order. Its request is taken first, so that no later term runs it again; see
//! `request.rs`. It claims nothing if that would replace the claim of a run that is due, and no pause holds
//! it.

mod attempts;
mod ledger;
mod takeover;

use simba_backend::{PlannedInstant, Roughly};
use simba_core::schedule::{Agenda, Calendar, Policy, Retries, Run, RunEnd, RunOutcome, Step};
use simba_schedule::When;
use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use super::{
    failure_streak::{self, FailureStreak},
    journal::Journal,
    progress::Progress,
    request::Requests,
    work::{Check, OnOutcome, Work},
};
use crate::{
    driver::{Event, Shared},
    election::{Flow, RunGuard, Runs, Term},
    wait::lock,
};

/// No wait is longer without a look at the wall clock, which may have been set meanwhile.
const LONGEST_WAIT: Duration = Duration::from_secs(10);
/// The last claim may lie this many milliseconds ahead of this node's clock without a report: clocks differ.
const AHEAD: u64 = 60_000;

/// What the user has set on a [`Schedule`](super::Schedule).
#[derive(Debug, Default)]
pub(super) struct Options {
    pub(super) policy: Policy,
    pub(super) jitter: Duration,
    pub(super) initial_delay: Option<Duration>,
    pub(super) max_restarts: Option<u32>,
    pub(super) timeout: Option<Duration>,
    pub(super) retries: Retries,
    pub(super) check: Check,
    pub(super) on_outcome: Option<OnOutcome>,
    pub(super) progress: Progress,
}

/// What a schedule is made of.
pub(super) struct Plan {
    pub(super) when: When,
    /// Since when this node has had the schedule.
    pub(super) started_at: PlannedInstant,
    pub(super) options: Options,
    pub(super) journal: Arc<Journal>,
    pub(super) failure_streak: Mutex<FailureStreak>,
    /// Shared with a handover, which waits for the run at work.
    pub(super) runs: Arc<Runs>,
    pub(super) requests: Arc<Requests>,
    pub(super) work: Work,
}

/// The term is over, or this schedule has nothing more to do in it.
struct Over(Flow<()>);

/// How a run ended.
struct EndedRun {
    /// What failed in a valid term was run; what failed when its term had ended was interrupted.
    is_over: bool,
    end: RunEnd,
    /// The number of failures in a row, if the node steps down for them.
    failures: Option<u32>,
}

/// One term of a schedule.
struct Lead<'a> {
    plan: &'a Plan,
    options: &'a Options,
    shared: &'a Arc<Shared>,
    term: &'a Term,
}

impl Plan {
    /// Runs what is due for as long as the term lasts.
    pub(super) async fn lead(self: Arc<Self>, term: Term) -> Flow<()> {
        lock(&self.failure_streak).leads(term.token());
        let lead = Lead { plan: &self, options: &self.options, shared: term.shared(), term: &term };
        let ended = match self.when.delay() {
            Some(delay) => self.options.progress.between_runs(&term, lead.with_delay(delay)).await,
            None => self.options.progress.between_runs(&term, lead.on_plan()).await,
        };
        match ended {
            Err(Over(flow)) => flow,
        }
    }
}

/// What never returns by itself.
type Endless = Result<std::convert::Infallible, Over>;

impl Lead<'_> {
    async fn with_delay(&self, delay: Duration) -> Endless {
        self.take_over_delay().await?;
        // The first run that the current pause has skipped, and their number.
        let mut skipped = None;
        let mut wait = self.options.initial_delay.unwrap_or(delay);
        loop {
            self.sleep_and_serve(None, wait.saturating_add(random_delay(self.options.jitter))).await?;
            self.renewed().await?;
            let _guard = self.run_guard().await?;
            // This read takes the place of the claim.
            if let Some(pause) = self.active_pause().await? {
                let (first, count) = skipped.get_or_insert((self.now(), 0));
                *count = Agenda::<When>::COUNTED.min(*count + 1);
                self.record_skipped(RunOutcome::Paused, *first, *count, pause.reason);
                wait = delay.max(self.shared.timing.renew() / 20);
                continue;
            }
            self.renewed().await?;
            self.fit(Some(self.now()))?;
            self.make_way(&self.run(self.start(self.now(), false), 0).await?)?;
            (wait, skipped) = (delay, None);
        }
    }

    async fn on_plan(&self) -> Endless {
        let mut agenda = self.take_over().await?;
        let (mut told, mut skipped) = (false, 0);
        // A store that loses more than a lease duration of writes loses the session too. So one check after
        // that time finds the other losses.
        let mut check_at = None;
        if let Some(delay) = self.options.initial_delay {
            self.sleep_and_serve(Some(&mut agenda), delay).await?;
        }
        loop {
            if check_at.take_if(|at| *at <= self.shared.clock.now()).is_some() {
                self.restore_ledger().await?;
            }
            if agenda.is_paused() {
                self.learn_pause(&mut agenda).await?;
            }
            let step = agenda.step(self.now());
            if std::mem::replace(&mut skipped, agenda.skipped()) != skipped {
                self.record_missed(agenda.first_unclaimed(), skipped);
            }
            match step {
                Step::Begin(mark) => self.begin(&mut agenda, mark).await?,
                Step::Claim { planned, missed } => {
                    let first_missed = agenda.first_unclaimed();
                    // A leader that takes over within the spread keeps to its end, or the run would be
                    // overdue.
                    let late =
                        Duration::from_millis(self.now().as_millis().saturating_sub(planned.as_millis()));
                    let spread = self.options.jitter.checked_sub(late).unwrap_or(self.options.jitter);
                    let spread = random_delay(spread.min(self.until_the_next()));
                    if !spread.is_zero() {
                        self.sleep_and_serve(Some(&mut agenda), spread).await?;
                    }
                    self.run_scheduled(&mut agenda, planned, (first_missed, missed)).await?;
                    check_at = Some(self.shared.clock.now().saturating_add(self.shared.timing.lease()));
                    // A schedule that is always late never waits.
                    self.wait_or_serve(Some(&mut agenda), Duration::ZERO).await?;
                }
                Step::Wait(until) => self.wait_or_serve(Some(&mut agenda), self.time_until(until)).await?,
                Step::Ahead { claimed, next } => {
                    let by = claimed.as_millis().saturating_sub(self.now().as_millis());
                    if by > AHEAD && !std::mem::replace(&mut told, true) {
                        self.held_up(format!(
                            "the last claimed run is {} ahead of this node's clock: this clock is behind, or an earlier leader's was \
                             ahead; nothing runs before that time",
                            Roughly(Duration::from_millis(by))
                        ));
                    }
                    let left = self.time_until(next.unwrap_or(PlannedInstant::MAX));
                    self.wait_or_serve(Some(&mut agenda), left).await?;
                }
                Step::Superseded(claim) => {
                    self.held_up(format!(
                        "a term with token {} claimed the last run, but this term has token {}: the store has lost tokens; raising the \
                         token, and stepping down for a higher one",
                        claim.token,
                        self.term.token()
                    ));
                    self.shared.raise_token(self.term.name(), claim.token);
                    return Err(Over(Flow::StepDown(self.shared.timing.renew())));
                }
                Step::Never => return Err(Over(Flow::Stop(()))),
            }
        }
    }

    /// Claims a scheduled time and runs it. `missed`: the first of the times before it that do not run, and
    /// their number.
    async fn run_scheduled(
        &self,
        agenda: &mut Agenda<When>,
        planned: PlannedInstant,
        (first_missed, mut missed): (Option<PlannedInstant>, u32),
    ) -> Result<(), Over> {
        let limit = self.options.max_restarts.filter(|_| agenda.restarts(planned));
        self.renewed().await?;
        self.fit(Some(planned))?;
        // A claim without its run would lose the instant.
        let _guard = self.run_guard().await?;
        if !self.claim_unless_paused(agenda, planned, &mut missed).await? {
            return Ok(());
        }
        self.record_missed(first_missed, missed);
        if let Some(restarts) = limit {
            // Reads the earlier attempts. A failure is reported below.
            drop(self.plan.journal.saved().await);
            if !self.plan.journal.history().may_restart(planned, restarts) {
                let run = Run::new(planned, self.term.token(), RunOutcome::Abandoned);
                self.report(&run);
                self.record(run);
                self.publish(Event::RunAbandoned { name: self.term.name().clone(), planned, restarts });
                return self.finish_run(agenda, planned, RunEnd::of_result(true)).await;
            }
        }
        // The reply may have been the first one after a while.
        self.renewed().await?;
        let entry = self.start(planned, false);
        if limit.is_some() {
            // The run may kill this host, so it is counted first.
            if let Err(error) = self.plan.journal.saved().await {
                self.held_up(format!(
                    "cannot count this restart toward the limit; restarting anyway: {error}"
                ));
            }
            self.renewed().await?;
        }
        let run = self.run(entry, missed).await?;
        if run.is_over {
            self.finish_run(agenda, planned, run.end).await?;
        }
        self.make_way(&run)
    }

    async fn finish_run(
        &self,
        agenda: &mut Agenda<When>,
        planned: PlannedInstant,
        end: RunEnd,
    ) -> Result<(), Over> {
        self.finish(planned).await?;
        agenda.finished(planned);
        self.record_end(planned, end).await;
        Ok(())
    }

    /// Waits for this long, and runs what is triggered meanwhile.
    async fn sleep_and_serve(
        &self,
        mut agenda: Option<&mut Agenda<When>>,
        time: Duration,
    ) -> Result<(), Over> {
        let until = self.shared.clock.now().saturating_add(time);
        loop {
            let left = until.saturating_since(self.shared.clock.now());
            self.wait_or_serve(agenda.as_deref_mut(), left).await?;
            if self.shared.clock.now() >= until {
                return Ok(());
            }
        }
    }

    /// Waits for this long, or until a run is triggered, and runs that.
    async fn wait_or_serve(&self, agenda: Option<&mut Agenda<When>>, time: Duration) -> Result<(), Over> {
        if !self.sleep_or_asked(time).await? {
            return Ok(());
        }
        self.renewed().await?;
        self.fit(None)?;
        // Before the request is taken: no other node runs it then.
        let _guard = self.run_guard().await?;
        let Some(request) = self.plan.requests.take().await else { return Ok(()) };
        let claimed = agenda.as_ref().and_then(|agenda| agenda.by_hand(self.now()));
        if let (Some(agenda), Some(at)) = (agenda, claimed) {
            if !self.claim(agenda, at).await? {
                return Ok(());
            }
            agenda.starts_by_hand();
        }
        self.renewed().await?;
        let run = self.run(self.start(claimed.unwrap_or_else(|| self.now()), true), 0).await?;
        // The end of an interrupted run stays open, and the next leader reports it.
        if run.is_over {
            if let Some(at) = claimed {
                self.record_end(at, run.end).await;
            }
            self.plan.requests.answer(request, run.end).await;
        }
        self.make_way(&run)
    }

    /// Waits while a handover is about to end the term, so that it interrupts no run.
    async fn run_guard(&self) -> Result<RunGuard<'_>, Over> {
        loop {
            if let Some(guard) = self.plan.runs.begin() {
                return Ok(guard);
            }
            self.sleep(self.shared.timing.renew() / 20).await?;
        }
    }

    /// Steps down if this node cannot do the work. The instant is not claimed yet, so the next leader can run
    /// it.
    fn fit(&self, planned: Option<PlannedInstant>) -> Result<(), Over> {
        let Some(why) = self.options.check.unfit() else {
            lock(&self.plan.failure_streak).fit();
            return Ok(());
        };
        // Otherwise nobody would report a job that no node can start.
        if let Some(planned) =
            planned.filter(|at| lock(&self.plan.journal.memory.unfit_for).replace(*at) != planned)
        {
            let mut run = Run::new(planned, self.term.token(), RunOutcome::Failed);
            (run.node, run.error) = (Some(self.shared.node.clone()), Some(format!("cannot run: {why}")));
            self.report(&run);
        }
        self.held_up(format!(
            "cannot run: {why}; stepping down so that another node can run it, then retrying"
        ));
        Err(Over(Flow::StepDown(lock(&self.plan.failure_streak).unfit(self.shared.timing.renew()))))
    }

    /// Steps down if too many runs in a row have failed.
    fn make_way(&self, run: &EndedRun) -> Result<(), Over> {
        let Some(failures) = run.failures else { return Ok(()) };
        self.held_up(format!(
            "the last {failures} runs failed on this node; stepping down so that another node can lead, then retrying"
        ));
        Err(Over(Flow::StepDown(failure_streak::pause(self.shared.timing.renew()))))
    }

    /// Waits for the next renewal if one is overdue. Where a store promises little, the deadline is always
    /// near: one is enough.
    async fn renewed(&self) -> Result<(), Over> {
        let renew = self.shared.timing.renew();
        if self.term.remaining() < renew {
            // Shorter where less was granted.
            let period = lock(&self.shared.engine).session().period.unwrap_or(renew);
            let deadline = self.term.deadline();
            while self.term.remaining() < period && self.term.deadline() == deadline {
                self.sleep(period / 20).await?;
            }
        }
        self.still_leads()
    }

    fn still_leads(&self) -> Result<(), Over> {
        if self.term.is_valid() { Ok(()) } else { Err(Over(Flow::Again)) }
    }

    fn now(&self) -> PlannedInstant {
        self.shared.clock.wall()
    }

    /// The time to a planned instant, or to the next look at the wall clock.
    fn time_until(&self, until: PlannedInstant) -> Duration {
        let left = until.as_millis().saturating_sub(self.now().as_millis());
        // A test sets the wall clock and moves the other one just as far as its instant.
        let longest = if self.shared.clock.is_manual() { LONGEST_WAIT / 100 } else { LONGEST_WAIT };
        Duration::from_millis(left).min(longest)
    }

    /// Returns whether somebody has asked for a run meanwhile.
    async fn sleep_or_asked(&self, time: Duration) -> Result<bool, Over> {
        self.still_leads()?;
        tokio::select! {
            biased;
            () = self.plan.requests.asked() => Ok(true),
            slept = self.sleep(time) => slept.map(|()| false),
        }
    }

    async fn sleep(&self, time: Duration) -> Result<(), Over> {
        self.still_leads()?;
        if time.is_zero() {
            return Ok(());
        }
        let ended = self.term.cancelled();
        tokio::select! {
            biased;
            () = ended.cancelled() => Err(Over(Flow::Again)),
            () = self.shared.rest(time) => self.still_leads(),
        }
    }

    /// The time to the next planned instant. A run that is delayed beyond that is missed, and the next one in
    /// the same way.
    fn until_the_next(&self) -> Duration {
        let now = self.now();
        let next = self.plan.when.next_after(now).unwrap_or(PlannedInstant::MAX);
        Duration::from_millis(next.as_millis().saturating_sub(now.as_millis()))
    }

    fn held_up(&self, why: String) {
        self.publish(Event::ScheduleHeldUp { name: self.term.name().clone(), why: why.into() });
    }

    fn notice(&self, planned: Option<PlannedInstant>, what: &str) {
        self.publish(Event::ScheduleNotice { name: self.term.name().clone(), planned, what: what.into() });
    }

    fn publish(&self, event: Event) {
        self.shared.events.publish(event);
    }
}

fn random_delay(most: Duration) -> Duration {
    let most = u64::try_from(most.as_nanos()).unwrap_or(u64::MAX);
    // Without random bytes nothing is lost but the spread.
    Duration::from_nanos(getrandom::u64().unwrap_or(0).checked_rem(most).unwrap_or(0))
}
