//! The leader's calls to the store: it claims and finishes runs in the ledger, and reads the pause that
//! guards a claim.

use std::{
    fmt,
    future::Future,
    sync::atomic::{AtomicBool, Ordering},
};

use simba_backend::{
    Claim, ClaimRequest, Claimed, Effect, Grant, PlannedInstant, RecordKind, RecordVersion, Repeat, Roughly,
};
use simba_core::{
    FailureStreak,
    schedule::{Agenda, LastRun, Pause, Run, RunEnd, Span, TOLERATED_SKEW, Verdict},
};
use simba_parse::When;

use super::term_runner::{RunnerExit, TermRunner};
use crate::{
    election::Flow,
    schedule::{
        job_status::between,
        operator::cancel,
        stored::{history, journal::Change},
        takeover::{PauseRead, settle_by_history},
    },
};

impl TermRunner<'_> {
    /// Returns the pause and its version.
    pub(super) async fn read_pause(&self) -> Result<PauseRead, RunnerExit> {
        let asked_at = self.now();
        let record = self.retried(|| self.journal.read(RecordKind::PAUSE)).await?;
        Ok(PauseRead {
            version: RecordVersion::of(record.as_ref()),
            pause: history::pause(record.as_ref()),
            asked_at,
        })
    }

    pub(super) async fn active_pause(&self) -> Result<Option<Pause>, RunnerExit> {
        let read = self.read_pause().await?;
        Ok(read.pause.filter(|pause| pause.is_active(read.asked_at)))
    }

    /// The note for the history, if an operator has cancelled the run with this first attempt.
    pub(super) async fn cancellation(&self, first_attempt: &Run) -> Result<Option<String>, RunnerExit> {
        self.retried(|| cancel::read(self.journal, first_attempt)).await
    }

    pub(super) async fn learn_pause(&self, agenda: &mut Agenda<When>) -> Result<(), RunnerExit> {
        let read = self.read_pause().await?;

        // `mark_done` rewrites the pause, so that the store refuses the next claim.
        if read.version != agenda.pause_version() {
            let history = self.retried(|| self.journal.reload()).await?;
            settle_by_history(agenda.account_mut(), &history, self.now());
        }

        self.apply_pause(agenda, read);
        Ok(())
    }

    pub(super) fn apply_pause(
        &self,
        agenda: &mut Agenda<When>,
        PauseRead { version, pause, asked_at }: PauseRead,
    ) {
        let next = agenda.first_unclaimed();
        let waiting = agenda.first_owed();
        agenda.read_pause(version, pause.as_ref(), asked_at, self.schedule_time());

        // A run may have waited since an earlier expression, whose times the agenda does not count.
        let reason = pause.and_then(|pause| pause.reason);
        if let Some(time) = waiting
            && waiting < next
            && agenda.first_owed().is_none()
        {
            self.record_paused(Span::single(time), reason.clone());
        }
        if agenda.first_unclaimed() != next
            && let Some(times) = agenda.account().paused()
        {
            self.record_paused(times, reason);
        }
    }

    /// Adds to the schedule's record how the run ended. People read it, and no run depends on it: so this
    /// tries only once, and no handover waits for it.
    pub(super) async fn record_end(&self, start: PlannedInstant, end: RunEnd) {
        if self.term.is_valid()
            && let Some(mark) = LastRun::mark(&self.plan.when, start, end)
        {
            // Without it the record says that the run is over, or was interrupted if it was started manually.
            let claimed = self.shared.claim(self.grant(), mark, Repeat::Never).await;
            if claimed == Ok(Claimed::Granted) {
                self.remember(mark, false);
            }
        }
    }

    pub(super) async fn begin(
        &self,
        agenda: &mut Agenda<When>,
        mark: PlannedInstant,
    ) -> Result<(), RunnerExit> {
        let is_granted = self.claim(agenda, mark).await?;
        if is_granted {
            self.finish(mark).await?;
            agenda.finished(mark);
        }
        Ok(())
    }

    /// Claims a time that has succeeded already, and runs nothing. The ledger then settles it for older
    /// versions too.
    pub(super) async fn pass_repaired(
        &self,
        agenda: &mut Agenda<When>,
        planned: PlannedInstant,
        missed: Option<Span>,
    ) -> Result<(), RunnerExit> {
        // Without that record, the views would take the claim for a run. The journal reports a failure.
        if !self.journal.history().successes().any(|time| time == planned) {
            self.journal.change(Change::Repairs(planned));
            drop(self.journal.saved().await);
        }

        let is_granted = self.claim(agenda, planned).await?;
        if is_granted {
            self.notice(Some(planned), "not run, because that run has succeeded already");
            self.record_missed(missed);
            self.finish_run(agenda, planned, RunEnd::Succeeded).await?;
        }
        Ok(())
    }

    /// Returns the last claim. If the store has lost a later one that this node has seen, writes that again,
    /// so that no node repeats its run.
    pub(super) async fn restore_ledger(&self) -> Result<Option<Claim>, RunnerExit> {
        let last_seen = &self.journal.last_seen;
        // A claim from a clock that was far ahead would hold up every run.
        let seen = last_seen.claim().filter(|seen| between(self.now(), seen.planned) <= TOLERATED_SKEW);

        let mut last = self.last_claim().await?;
        last_seen.saw_claim(last);
        let Some(seen) = seen else { return Ok(last) };

        if last.is_none_or(|last| last.planned < seen.planned && last.token <= self.term.token()) {
            let run = LastRun::read(seen, Some(&self.plan.when));
            self.notice(
                run.map(|run| run.at),
                "the store has lost writes: the job's ledger went back; restoring its last claim from this process; check the store's \
                 persistence with `simba doctor`",
            );

            let claimed =
                self.retried(|| self.shared.claim(self.grant(), seen.planned, Repeat::Never)).await?;
            // Only a later term can restart or report an unfinished run.
            if claimed != Claimed::Granted || run.is_some_and(|run| !run.is_over) {
                return Err(RunnerExit(Flow::StepDown(self.short_wait())));
            }
            last = Some(Claim { token: self.term.token(), finished: false, ..seen });
        }

        let lacks_finish =
            |last: &&mut Claim| last.planned == seen.planned && seen.finished && !last.finished;
        if let Some(last) = last.as_mut().filter(lacks_finish) {
            // The run may have failed, which only the history can still say.
            drop(self.journal.saved().await);
            self.finish_claim(last).await?;
        }
        Ok(last)
    }

    fn remember(&self, planned: PlannedInstant, finished: bool) {
        self.journal.last_seen.saw_claim(Some(Claim { planned, token: self.term.token(), finished }));
    }

    async fn last_claim(&self) -> Result<Option<Claim>, RunnerExit> {
        self.retried(|| self.shared.last_claim(self.term.name().clone())).await
    }

    /// Whether the instant is this term's to run.
    pub(super) async fn claim(
        &self,
        agenda: &mut Agenda<When>,
        planned: PlannedInstant,
    ) -> Result<bool, RunnerExit> {
        let claimed =
            self.retried_claim(|| self.shared.claim(self.grant(), planned, agenda.repeat())).await?;
        self.judge(agenda, planned, claimed).await
    }

    /// The same for a scheduled run, or a retry that was handed over. A pause or a repair prevents either.
    pub(super) async fn claim_unless_paused(
        &self,
        agenda: &mut Agenda<When>,
        planned: PlannedInstant,
        retry_due: Option<PlannedInstant>,
    ) -> Result<bool, RunnerExit> {
        let repeat = if retry_due.is_some() { Repeat::Unfinished } else { agenda.repeat() };
        while agenda.is_still_due(planned, retry_due.unwrap_or(planned)) {
            let claim = ClaimRequest::new(self.grant(), planned, repeat, Some(agenda.pause_version()));
            let reply = self.send_claim(&claim).await?;
            if let Some(claimed) = reply {
                return self.judge(agenda, planned, claimed).await;
            }

            // The pause has changed. An earlier try may have come before that, and lost its reply.
            if agenda.was_granted(planned, self.last_claim().await?) {
                return self.judge(agenda, planned, Claimed::Granted).await;
            }

            let was_owed = agenda.first_owed().is_some();
            self.learn_pause(agenda).await?;

            // A missed time may only have stood for the owed one. Without that, the policy decides about it.
            if was_owed && agenda.first_owed().is_none() && !agenda.restarts(planned) {
                return Ok(false);
            }

            // Only a store that contradicts itself returns the same version again.
            if Some(agenda.pause_version()) == claim.pause {
                self.sleep(self.short_wait()).await?;
            }
        }
        Ok(false)
    }

    /// Repeats the claim of the run in progress, which changes nothing, to learn whether the store writes.
    pub(super) async fn can_write(&self, planned: PlannedInstant) -> bool {
        self.shared.claim(self.grant(), planned, Repeat::Never).await.is_ok()
    }

    /// Repeats a claim until the store replies. A stop waits for that only if a try may have been written.
    async fn send_claim(&self, claim: &ClaimRequest) -> Result<Option<Claimed>, RunnerExit> {
        let runs = &self.context.runs;
        let may_be_written = AtomicBool::new(false);

        let send = || async {
            runs.set_unclaimed(false);
            let reply = self.shared.claim_unless_paused(claim.clone()).await;

            if !matches!(&reply, Err(failure) if failure.effect == Effect::None) {
                may_be_written.store(true, Ordering::Relaxed);
            }
            runs.set_unclaimed(!may_be_written.load(Ordering::Relaxed));
            reply
        };
        self.retried_claim(send).await
    }

    async fn judge(
        &self,
        agenda: &mut Agenda<When>,
        planned: PlannedInstant,
        claimed: Claimed,
    ) -> Result<bool, RunnerExit> {
        if claimed == Claimed::Granted {
            self.remember(planned, false);
        }

        match agenda.claimed(planned, claimed, self.term.is_valid()) {
            Verdict::Run => Ok(true),
            Verdict::GoOn => Ok(false),
            Verdict::Over => {
                // Some stores do not report what a person has changed: the term would not end, and nothing
                // would run any more.
                let renew = self.shared.timing.renew();
                self.sleep(renew * 2).await?;
                self.held_up(
                    "the store says that another session holds the lease; stepping down, then retrying"
                        .into(),
                );
                Err(RunnerExit(Flow::StepDown(renew)))
            }
        }
    }

    /// Records that a scheduled run is over, and how it ended.
    pub(super) async fn finish_run(
        &self,
        agenda: &mut Agenda<When>,
        planned: PlannedInstant,
        end: RunEnd,
    ) -> Result<(), RunnerExit> {
        match LastRun::mark(&self.plan.when, planned, end).filter(|_| !end.is_success()) {
            Some(mark) => self.finish_failed(planned, mark).await?,
            None => {
                self.finish(planned).await?;
                self.record_end(planned, end).await;
            }
        }

        agenda.finished(planned);
        Ok(())
    }

    /// A finished claim without a result counts as a success. So a failed run is finished by the `mark` of
    /// its result, or else after the history has that.
    async fn finish_failed(&self, planned: PlannedInstant, mark: PlannedInstant) -> Result<(), RunnerExit> {
        self.remember(planned, true);

        let claimed = self.retried(|| self.shared.claim(self.grant(), mark, Repeat::Never)).await?;
        if claimed == Claimed::Granted {
            self.remember(mark, false);
            return Ok(());
        }

        // The journal reports a failure.
        drop(self.journal.saved().await);
        self.finish(planned).await
    }

    /// Marks the run as finished. The next term reports a run without this mark as cut off, or does it again.
    pub(super) async fn finish(&self, planned: PlannedInstant) -> Result<(), RunnerExit> {
        self.remember(planned, true);
        self.finish_claim(&mut Claim { planned, token: self.term.token(), finished: false }).await
    }

    /// The same for the claim of any term.
    pub(super) async fn finish_claim(&self, claim: &mut Claim) -> Result<(), RunnerExit> {
        if !claim.finished {
            claim.finished = true;
            // Whether it was still the last one claimed makes no difference any more.
            self.retried(|| self.shared.finish(Grant { token: claim.token, ..self.grant() }, claim.planned))
                .await?;
        }
        Ok(())
    }

    fn grant(&self) -> Grant {
        Grant { name: self.term.name().clone(), token: self.term.token() }
    }

    /// An outage can bring the deadline near between two tries, so each of them waits for a renewal.
    pub(super) async fn retried_claim<T, E: fmt::Display, F: Future<Output = Result<T, E>>>(
        &self,
        claim: impl Fn() -> F,
    ) -> Result<T, RunnerExit> {
        let call = || async {
            match self.wait_for_overdue_renewal().await {
                Ok(()) => claim().await.map(Ok),
                Err(over) => Ok(Err(over)),
            }
        };
        self.retried(call).await?
    }

    /// Calls the store until it replies or the term ends. It calls at least once, so that a run that was
    /// finished in a handover is marked.
    ///
    /// An outage ends the term within a lease duration. If the calls fail for longer, this node can renew but
    /// cannot run, so it steps down.
    pub(super) async fn retried<T, E: fmt::Display, F: Future<Output = Result<T, E>>>(
        &self,
        call: impl Fn() -> F,
    ) -> Result<T, RunnerExit> {
        let renew = self.shared.timing.renew();
        let mut wait = self.short_wait();
        let mut has_reported = false;
        let begun = self.shared.clock.now();

        loop {
            let failing_for = self.shared.clock.now().saturating_since(begun);
            match call().await {
                Ok(reply) => return Ok(reply),
                Err(failure) if failing_for >= self.shared.timing.lease() && self.term.is_valid() => {
                    self.held_up(format!(
                        "this node renews its lease, but could not access the schedule's record for {}; stepping down so that another \
                         node can run it, then retrying: {failure}",
                        Roughly(self.shared.timing.lease())
                    ));
                    return Err(self.give_up(FailureStreak::cooldown(renew)));
                }
                Err(failure) => {
                    // Once in an outage.
                    if !has_reported {
                        has_reported = true;
                        self.held_up(format!("cannot access the schedule's record; retrying: {failure}"));
                    }

                    self.sleep(wait).await?;
                    wait = (wait * 2).min(renew);
                }
            }
        }
    }
}
