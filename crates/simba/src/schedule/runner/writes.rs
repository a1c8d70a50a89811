//! The leader's events that need a reply, and what it does when the store gives none or refuses them.

use std::{
    fmt,
    future::Future,
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use simba_backend::{FencingToken, Roughly};
use simba_core::{
    FailureStreak, Instant,
    group::key_hash,
    job::{self, AttemptId, Ending, Kind, Outcome},
    schedule::Waiting,
};
use simba_parse::When;

use super::term_runner::{RunnerExit, TermRunner};
use crate::{
    election::Flow,
    schedule::record::{JobEvent, Reply, Sent},
};

/// An attempt that the record may have. Its drop posts its end, whatever has become of the term.
pub(super) struct OpenAttempt<'a> {
    lead: &'a TermRunner<'a>,
    pub(super) run: job::Run<When>,
    /// What is known so far.
    pub(super) ending: Ending,
    /// When its work began.
    began: Option<Instant>,
    may_be_written: AtomicBool,
}

impl OpenAttempt<'_> {
    /// From now on the attempt is interrupted, unless it gets another outcome.
    pub(super) fn begin(&mut self) {
        self.began = Some(self.lead.shared.clock.now());
        self.ending.outcome = Outcome::Interrupted;
    }

    /// Takes the time when the work returns.
    pub(super) fn stop_clock(&mut self) {
        if let Some(began) = self.began.take() {
            self.ending.report.duration = Some(self.lead.shared.clock.now().saturating_since(began));
            self.ending.at = self.lead.now();
        }
    }

    pub(super) fn end(&self) -> JobEvent {
        JobEvent::End(self.run.clone(), self.ending.clone())
    }
}

impl Drop for OpenAttempt<'_> {
    fn drop(&mut self) {
        self.stop_clock();
        if *self.may_be_written.get_mut() {
            self.lead.record.post(self.end());
        }
    }
}

impl TermRunner<'_> {
    /// Starts whichever attempt is ready. The caller must have its turn, because a conflict can change that.
    pub(super) async fn start(&self) -> Result<Option<OpenAttempt<'_>>, RunnerExit> {
        // The nodes of a test may have one seed.
        let unique = [self.shared.random(), self.term.token().get()].map(u64::to_le_bytes);
        let attempt = AttemptId(key_hash(unique.as_flattened()));

        // Until the reply, only the ID is known.
        let term = self.tenure.describe();
        let mut open = OpenAttempt {
            lead: self,
            run: job::Run::new(job::Span::single(self.now(), &term.plan.when), attempt, &term, self.now()),
            ending: Ending { at: self.now(), ..Outcome::Unstarted.into() },
            began: None,
            may_be_written: AtomicBool::new(false),
        };

        // A stop waits for this only if a try may have been written.
        let runs = &self.context.runs;
        let send = || async {
            // An outage can bring the deadline near between two tries.
            if let Err(over) = self.wait_for_overdue_renewal().await {
                return Ok(Err(over));
            }

            runs.set_expendable(false);
            let was_written = open.may_be_written.swap(true, Ordering::Relaxed);
            let term = self.tenure.describe();
            let sent = self
                .record
                .send(JobEvent::Start { term, attempt, spread_is_over: self.is_spread_over() })
                .await;
            if sent.is_err() && !was_written && !self.record.has_unanswered_write() {
                open.may_be_written.store(false, Ordering::Relaxed);
                runs.set_expendable(true);
            }
            sent.map(Ok)
        };

        let sent = self.retried(send).await??;
        let Reply::Started(Some(run)) = &sent.reply else {
            *open.may_be_written.get_mut() = false;
            return self.accept(&sent).map(|()| None);
        };

        if run.kind == Kind::Scheduled && run.number == 1 {
            self.forget_spread();
        }
        open.run = run.clone();
        self.report_news();

        // The reply may have been the first one after a while.
        self.wait_for_overdue_renewal().await?;
        Ok(Some(open))
    }

    /// Writes what has happened while no attempt can start.
    pub(super) async fn send_wait(&self, waiting: Option<Waiting>) -> Result<(), RunnerExit> {
        let send =
            || self.record.send(JobEvent::Wait { term: self.tenure.describe(), waiting: waiting.clone() });
        let sent = self.retried(send).await?;
        self.report_news();
        self.accept(&sent)
    }

    /// Ends the term if the record has refused its event.
    fn accept(&self, sent: &Sent) -> Result<(), RunnerExit> {
        match (&sent.reply, &sent.job) {
            (Reply::Deposed, Some(job)) => {
                Err(self.raise_token(job.retired.map_or(job.token, |retired| retired.max(job.token))))
            }
            // The store has gone back to the middle of a conversion, which the next term completes.
            (Reply::NoJob, _) => Err(RunnerExit(Flow::StepDown(self.short_wait()))),
            _ => Ok(()),
        }
    }

    /// Steps down, because the record has this token of another term.
    pub(super) fn raise_token(&self, token: FencingToken) -> RunnerExit {
        // A process that was frozen has only read its successor's write.
        if let Err(over) = self.still_leads() {
            return over;
        }

        self.held_up(format!(
            "a term with token {token} has written the job's record, but this term has token {}: the store has lost \
             tokens, or has given the lease to another node; raising the token, and stepping down for a higher one",
            self.term.token()
        ));
        self.shared.raise_token(self.term.name(), token);
        self.give_up(self.shared.timing.renew())
    }

    /// Steps down for a fault that may last for days, so the policy for missed runs decides about the next
    /// run.
    pub(super) fn give_up(&self, cooldown: Duration) -> RunnerExit {
        self.tenure.state().has_given_up = true;
        RunnerExit(Flow::StepDown(cooldown))
    }

    /// Calls the store until it replies or the term ends. It calls at least once, so that a run that has
    /// finished in a handover is recorded.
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
