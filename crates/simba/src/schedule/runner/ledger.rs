//! The leader's calls to the store: it claims and finishes runs in the ledger, and reads the pause that guards a claim.

use std::{fmt, future::Future};

use simba_backend::{
    Claim, Claimed, Grant, GuardedClaim, PlannedInstant, RecordKind, RecordQuery, RecordVersion, Repeat,
};
use simba_core::schedule::{Agenda, LastRun, Pause, RunEnd, Verdict};
use simba_schedule::When;

use super::{Lead, Over};
use crate::{election::Flow, schedule::stored};

impl Lead<'_> {
    /// Returns the pause and its version. A store without records has none.
    pub(super) async fn read_pause(&self) -> Result<(RecordVersion, Option<Pause>), Over> {
        let call = || self.shared.read_records(RecordQuery::one(RecordKind::PAUSE, self.term.name()));
        let page = self.retried(call).await?.unwrap_or_default();
        let record = page.iter().find(|record| record.name == *self.term.name());
        Ok((RecordVersion::of(record), stored::pause(record)))
    }

    pub(super) async fn learn_pause(&self, agenda: &mut Agenda<When>) -> Result<(), Over> {
        let asked_at = self.now();
        let (version, pause) = self.read_pause().await?;
        agenda.read_pause(version, pause.as_ref(), asked_at, self.now());
        Ok(())
    }

    /// Adds to the schedule's record how the run ended. People read it, and no run depends on it: so this tries only once, and no handover
    /// waits for it.
    pub(super) async fn record_end(&self, start: PlannedInstant, end: RunEnd) {
        if self.term.is_valid()
            && let Some(mark) = LastRun::mark(&self.plan.when, start, end)
        {
            // Without it the record says that the run is over, or was interrupted if it was started manually.
            drop(self.shared.claim(self.grant(), mark, Repeat::Never).await);
        }
    }

    pub(super) async fn begin(&self, agenda: &mut Agenda<When>, mark: PlannedInstant) -> Result<(), Over> {
        if self.claim(agenda, mark).await? {
            self.finish(mark).await?;
            agenda.finished(mark);
        }
        Ok(())
    }

    pub(super) async fn last_claim(&self) -> Result<Option<Claim>, Over> {
        self.retried(|| self.shared.last_claim(self.term.name().clone())).await
    }

    /// Whether the instant is this term's to run.
    pub(super) async fn claim(
        &self,
        agenda: &mut Agenda<When>,
        planned: PlannedInstant,
    ) -> Result<bool, Over> {
        let claimed = self.retried(|| self.shared.claim(self.grant(), planned, agenda.repeat())).await?;
        self.judge(agenda, planned, claimed).await
    }

    /// The same for a scheduled run, which a pause prevents. Times before a pause no longer count as `missed`.
    pub(super) async fn claim_unless_paused(
        &self,
        agenda: &mut Agenda<When>,
        planned: PlannedInstant,
        missed: &mut u32,
    ) -> Result<bool, Over> {
        let first = agenda.first_unclaimed();
        while agenda.is_still_due(planned) {
            let claim = GuardedClaim::new(self.grant(), planned, agenda.repeat(), agenda.pause_version());
            if let Some(claimed) = self.retried(|| self.shared.claim_unless_paused(claim.clone())).await? {
                return self.judge(agenda, planned, claimed).await;
            }
            if agenda.was_granted(planned, self.last_claim().await?) {
                return self.judge(agenda, planned, Claimed::Granted).await;
            }
            self.learn_pause(agenda).await?;
            if agenda.first_unclaimed() != first {
                *missed = 0;
            }
            // Only a store that contradicts itself returns the same version again.
            if agenda.pause_version() == claim.version {
                self.sleep(self.shared.timing.renew() / 20).await?;
            }
        }
        Ok(false)
    }

    async fn judge(
        &self,
        agenda: &mut Agenda<When>,
        planned: PlannedInstant,
        claimed: Claimed,
    ) -> Result<bool, Over> {
        match agenda.claimed(planned, claimed, self.term.is_valid()) {
            Verdict::Run => Ok(true),
            Verdict::GoOn => Ok(false),
            Verdict::Over => {
                // Some stores do not report what a person has changed: the term would not end, and nothing would run any more.
                let renew = self.shared.timing.renew();
                self.sleep(renew * 2).await?;
                self.held_up(
                    "the store says that another session holds the lease; stepping down, then retrying"
                        .into(),
                );
                Err(Over(Flow::StepDown(renew)))
            }
        }
    }

    /// Marks the run as finished. The next term reports a run without this mark as cut off, or does it again.
    pub(super) async fn finish(&self, planned: PlannedInstant) -> Result<(), Over> {
        // Whether it was still the last one claimed makes no difference any more.
        self.retried(|| self.shared.finish(self.grant(), planned)).await.map(drop)
    }

    fn grant(&self) -> Grant {
        Grant { name: self.term.name().clone(), token: self.term.token() }
    }

    /// Calls the store until it replies or the term ends. It calls at least once, so that a run that was finished in a handover is
    /// marked.
    async fn retried<T, E: fmt::Display, F: Future<Output = Result<T, E>>>(
        &self,
        call: impl Fn() -> F,
    ) -> Result<T, Over> {
        let renew = self.shared.timing.renew();
        let mut wait = renew / 20;
        let mut told = false;
        loop {
            match call().await {
                Ok(reply) => return Ok(reply),
                Err(failure) => {
                    // Once in an outage.
                    if !std::mem::replace(&mut told, true) {
                        self.held_up(format!("cannot access the schedule's record; retrying: {failure}"));
                    }
                    self.sleep(wait).await?;
                    wait = (wait * 2).min(renew);
                }
            }
        }
    }
}
