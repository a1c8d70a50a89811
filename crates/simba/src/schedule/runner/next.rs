//! What a leader does between two attempts: it steps a copy of the record, and runs, writes or sleeps.

use std::time::Duration;

use simba_backend::{PlannedInstant, Roughly};
use simba_core::{
    Instant,
    job::{AttemptId, Kind, Outcome},
    schedule::{Calendar, Pause, TOLERATED_SKEW},
};

use super::{
    admission::Turn,
    term_runner::{RunnerExit, TermRunner},
};
use crate::{
    election::Flow,
    runtime::wait::lock,
    schedule::{
        job_status::{between, earlier},
        queue::QueueStage,
        record::{Draft, Job, JobEvent, Reply},
        throttle,
    },
};

/// How late a sleep may end on a busy host. If it ends later, the clock was set or the process was paused,
/// and the times in between are missed.
const LATE: Duration = Duration::from_secs(60);

/// What the record has for this leader.
pub(super) enum Next {
    Run(Ready),
    /// The store lacks something that the copy has concluded.
    Write,
    /// The same, if that is only the takeover.
    TakeOver(Idle),
    Sleep(Idle),
}

/// The attempt that a `Start` would get.
#[derive(Clone, Copy, Debug)]
pub(super) struct Ready {
    /// Its position in the queue.
    pub(super) time: PlannedInstant,
    pub(super) is_manual: bool,
    pub(super) is_retry: bool,
    pub(super) is_restart: bool,
}

impl Ready {
    /// The time for which views and hooks report a wait or a failed check.
    pub(super) fn scheduled(self) -> Option<PlannedInstant> {
        (!self.is_manual).then_some(self.time)
    }
}

/// Nothing is ready before one of these, unless the record changes.
#[derive(Clone, Copy)]
pub(super) struct Idle {
    until: PlannedInstant,
    /// The end of the initial delay, or of the random one.
    delayed_until: Option<Instant>,
    stage: (QueueStage, PlannedInstant),
}

/// What one definition remembers between two looks at the record.
#[derive(Default)]
pub(super) struct Memory {
    /// When the random delay of the open times ends. A later time that displaces one keeps its delay.
    spread_until: Option<Instant>,
    /// When to read the record after a run. A store that loses more than a lease duration of writes loses the
    /// session too, so one read after that time finds the other losses.
    check_at: Option<Instant>,
    has_logged_edit: bool,
    announced_retry: Option<AttemptId>,
    has_logged_skew: bool,
}

impl TermRunner<'_> {
    /// Waits until an attempt is ready, and has its turn. With the attempt that has `failed`, it waits for
    /// that one's retry, and returns `None` if the run ends without it.
    pub(super) async fn next_turn(&self, failed: Option<AttemptId>) -> Result<Option<Turn<'_>>, RunnerExit> {
        loop {
            self.still_leads()?;
            self.report_news();
            if self.plan.replaced.is_cancelled() {
                return Err(RunnerExit(Flow::Again));
            }

            // Before the look, so that no change is missed.
            let changed = self.record.changed();
            if failed.is_some_and(|failed| !self.awaits_retry(failed)) {
                return Ok(None);
            }

            match self.look(failed.is_some())? {
                Next::Run(ready) => {
                    if let Some(turn) = Box::pin(self.wait_for_turn(ready)).await? {
                        return Ok(Some(turn));
                    }
                }
                Next::Write => Box::pin(self.send_wait(None)).await?,
                Next::TakeOver(idle) => tokio::select! {
                    biased;
                    woken = self.idle(idle, changed) => woken?,
                    _turn = throttle::turn(self.shared) => Box::pin(self.send_wait(None)).await?,
                },
                Next::Sleep(idle) => tokio::select! {
                    biased;
                    woken = self.idle(idle, changed) => woken?,
                    () = self.move_wanted(), if failed.is_none() => Box::pin(self.move_if_due()).await?,
                },
            }
        }
    }

    pub(super) fn awaits_retry(&self, failed: AttemptId) -> bool {
        let job = self.record.job();
        job.is_some_and(|job| {
            job.run.as_ref().is_some_and(|run| run.attempt == failed && run.retry.is_some())
        })
    }

    /// With `is_in_run`, no other run than the one that waits for its retry is ready.
    pub(super) fn look(&self, is_in_run: bool) -> Result<Next, RunnerExit> {
        let term = self.tenure.describe();
        let wait = self.record.draft(&JobEvent::Wait { term: term.clone(), waiting: None });
        // `send_wait` confirms a refusal by a read.
        let Draft { job: Some(job), reply: Reply::Done, news } = wait else { return Ok(Next::Write) };
        if is_in_run && job.run.is_none() {
            return Ok(Next::Write);
        }

        let stored = self.record.job();
        self.draw_spread(&job, stored.as_deref());
        self.announce_retry(&job);
        self.log_skew(&job);
        stored.iter().for_each(|stored| self.log_edit(&job, stored));

        let start = JobEvent::Start { term, attempt: AttemptId(0), spread_is_over: self.is_spread_over() };
        if let Reply::Started(Some(run)) = self.record.draft(&start).reply {
            let is_manual = run.kind != Kind::Scheduled;
            return Ok(Next::Run(Ready {
                time: if is_manual { run.began } else { run.scheduled },
                is_manual,
                is_retry: job.run.is_some(),
                is_restart: run.restarts > 0,
            }));
        }

        let Some(stored) = stored else { return self.idle_state(&job).map(Next::TakeOver) };
        let is_check_due = lock(&self.memory).check_at.take_if(|at| *at <= self.shared.clock.now()).is_some();
        if has_nothing_new(&job, &stored) && !self.record.is_behind_copy() && !is_check_due {
            return self.idle_state(&job).map(Next::Sleep);
        }

        let is_routine = stored.token < job.token
            && news.is_empty()
            && (&stored.plan.when, &stored.requests) == (&job.plan.when, &job.requests);
        if is_routine { self.idle_state(&job).map(Next::TakeOver) } else { Ok(Next::Write) }
    }

    fn idle_state(&self, job: &Job) -> Result<Idle, RunnerExit> {
        let now = self.now();
        let next = job.plan.when.next_after(now).or(job.next_at);
        let is_waiting = job.run.is_some() || job.restart.is_some() || !job.open.is_empty();
        if next.is_none() && !is_waiting && job.plan.when.delay().is_none() {
            return Err(RunnerExit(Flow::Stop(())));
        }

        let retry = job.run.as_ref().and_then(|run| run.retry);
        let times = [
            retry.map(|retry| retry.due),
            retry.map(|retry| retry.deadline),
            job.pause.as_ref().and_then(Pause::end),
        ];
        let until = times.into_iter().flatten().filter(|time| *time > now).chain(next).min();
        // The clock has moved on since the copy was stepped.
        let has_arrived = job.plan.when.next_after(job.cursor).is_some_and(|time| time <= now)
            || (retry.is_some_and(|retry| retry.due <= now) && !self.tenure.describe().is_delayed);

        let Memory { spread_until, check_at, .. } = *lock(&self.memory);
        let delays = [self.tenure.state().delayed_until, spread_until, check_at];
        let stage = match &job.run {
            Some(run) if run.kind == Kind::Scheduled => (QueueStage::AwaitsRetry, run.scheduled),
            Some(run) => (QueueStage::AwaitsRetry, run.began),
            // Other runs go first while this schedule sleeps for a reason of its own.
            None if is_waiting || job.plan.when.delay().is_some() => (QueueStage::Idle, PlannedInstant::MAX),
            None => (QueueStage::Idle, next.unwrap_or(PlannedInstant::MAX)),
        };

        Ok(Idle {
            until: if has_arrived { now } else { until.unwrap_or(PlannedInstant::MAX) },
            delayed_until: delays.into_iter().flatten().filter(|end| *end > self.shared.clock.now()).min(),
            stage,
        })
    }

    /// Sleeps until the record is worth another look.
    async fn idle(&self, idle: Idle, changed: impl Future<Output = ()>) -> Result<(), RunnerExit> {
        self.plan.member.set(idle.stage.0, idle.stage.1);
        let sleep = async {
            loop {
                let before = self.now();
                let delay = idle.delayed_until.map(|end| end.saturating_since(self.shared.clock.now()));
                let time = self.time_until(idle.until).min(delay.unwrap_or(Duration::MAX));
                self.sleep(time).await?;

                // A clock that was set back may have left the cursor ahead.
                if self.now() >= idle.until || self.now() < before || delay == Some(time) {
                    return Ok(());
                }
            }
        };

        let woken = tokio::select! {
            biased;
            () = self.plan.replaced.cancelled() => Ok(()),
            () = changed => Ok(()),
            slept = sleep => slept,
        };

        // From here on, any delay is of this leader's own making.
        if between(idle.until, self.now()) > LATE {
            self.tenure.state().awake_since = earlier(self.now(), LATE);
        }
        woken
    }

    pub(super) fn is_spread_over(&self) -> bool {
        let has_none = self.options.jitter.is_none_or(|jitter| jitter.is_zero());
        has_none || lock(&self.memory).spread_until.is_some_and(|end| end <= self.shared.clock.now())
    }

    pub(super) fn check_later(&self) {
        lock(&self.memory).check_at =
            Some(self.shared.clock.now().saturating_add(self.shared.timing.lease()));
    }

    /// The next open time gets a random delay of its own.
    pub(super) fn forget_spread(&self) {
        lock(&self.memory).spread_until = None;
    }

    /// Chooses the random delay of the oldest open time. It ends before the next scheduled time, which would
    /// displace that one.
    fn draw_spread(&self, job: &Job, stored: Option<&Job>) {
        let Some(due) = job.open.first() else { return self.forget_spread() };
        let now = self.now();
        let jitter = self.options.jitter.unwrap_or_default();
        let has_waited = due > self.tenure.state().awake_since
            || stored.is_some_and(|stored| stored.handed_over.is_some() && stored.open.first() == Some(due));

        let longest = match jitter.checked_sub(between(due, now)) {
            // A leader that takes over within the jitter keeps to its end, or the run would be overdue.
            Some(left) => left,
            // Runs that catch up must stay in order.
            None if self.plan.member.is_restricted() || has_waited => Duration::ZERO,
            None => jitter,
        };

        let next = job.plan.when.next_after(now).unwrap_or(PlannedInstant::MAX);
        let draw =
            || self.shared.clock.now().saturating_add(self.random_delay(longest.min(between(now, next))));
        if !jitter.is_zero() {
            lock(&self.memory).spread_until.get_or_insert_with(draw);
        }
    }

    fn announce_retry(&self, job: &Job) {
        let Some((run, retry)) = job.run.as_ref().and_then(|run| Some((run, run.retry?))) else { return };
        let is_known = lock(&self.memory).announced_retry.replace(run.attempt) == Some(run.attempt);
        if is_known || retry.after == Outcome::Unstarted {
            return;
        }

        let options = &job.plan.options;
        let delay = if run.token == job.token { options.retry_delay } else { between(self.now(), retry.due) };
        let what = format!("retry {} of {} in {}", run.retries + 1, options.retries, Roughly(delay));
        self.notice(Some(run.scheduled), &what);
    }

    /// Says so if an edit skips the latest time of the new expression.
    fn log_edit(&self, job: &Job, stored: &Job) {
        let (former, when) = (&stored.plan.when, &job.plan.when);
        if former == when || std::mem::replace(&mut lock(&self.memory).has_logged_edit, true) {
            return;
        }

        let last_entered = job.anchor.as_ref().map_or(stored.since, |anchor| anchor.last);
        if let Some(skipped) = when.last_until(self.now()).filter(|time| *time > last_entered) {
            let what = format!(
                "skipped, because the schedule changed from \"{former}\" to \"{when}\" after it was due"
            );
            self.notice(Some(skipped), &what);
        }
    }

    /// A time that has started is never entered again, even if a clock that was ahead has started it.
    fn log_skew(&self, job: &Job) {
        let ahead = between(self.now(), job.floor);
        if ahead > TOLERATED_SKEW && !std::mem::replace(&mut lock(&self.memory).has_logged_skew, true) {
            self.held_up(format!(
                "the last run is {} ahead of this node's clock: this clock is behind, or an earlier leader's was \
                 ahead; nothing runs before that time",
                Roughly(ahead)
            ));
        }
    }
}

/// Whether the copy has at most entered a time that waits for a delay. Any leader would enter it again, so
/// that is not worth a write.
fn has_nothing_new(job: &Job, stored: &Job) -> bool {
    if job.open == stored.open || job.open.is_empty() {
        return job == stored;
    }

    let mut unentered = job.clone();
    (unentered.cursor, unentered.next_at) = (stored.cursor, stored.next_at);
    unentered.anchor.clone_from(&stored.anchor);
    unentered.open.clone_from(&stored.open);
    unentered == *stored
}
