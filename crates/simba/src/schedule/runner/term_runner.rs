//! What each part of the runner has at hand: the term and its schedule, the clocks, and the log.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use simba_backend::PlannedInstant;
use simba_parse::ScheduleOptions;

use super::next::Memory;
use crate::{
    driver::{Event, Shared},
    election::{Flow, Term},
    schedule::{
        handover::Tenure,
        job_status::between,
        plan::{Context, Plan},
        progress::ProgressReporter,
        record::JobRecord,
    },
};

/// The longest sleep without reading the wall clock. If the clock is set forward, a run starts at most this
/// late, well before it is missed.
const WALL_CLOCK_CHECK: Duration = Duration::from_secs(10);

/// The term is over, or this definition of the schedule has nothing more to do in it.
pub(super) struct RunnerExit(pub(super) Flow<()>);

/// One definition of a schedule in one term.
pub(super) struct TermRunner<'a> {
    pub(super) context: &'a Arc<Context>,
    pub(super) plan: &'a Plan,
    pub(super) options: &'a ScheduleOptions,
    pub(super) record: &'a JobRecord,
    pub(super) shared: &'a Arc<Shared>,
    pub(super) term: &'a Term,
    pub(super) tenure: &'a Tenure,
    pub(super) progress: ProgressReporter,
    pub(super) began_at: PlannedInstant,
    pub(super) memory: Mutex<Memory>,
}

impl Drop for TermRunner<'_> {
    fn drop(&mut self) {
        self.plan.member.stand_by();
    }
}

impl TermRunner<'_> {
    pub(super) fn random_delay(&self, max: Duration) -> Duration {
        let max = u64::try_from(max.as_nanos()).unwrap_or(u64::MAX);
        Duration::from_nanos(self.shared.random().checked_rem(max).unwrap_or(0))
    }

    pub(super) fn still_leads(&self) -> Result<(), RunnerExit> {
        if self.term.is_valid() { Ok(()) } else { Err(RunnerExit(Flow::Again)) }
    }

    pub(super) fn now(&self) -> PlannedInstant {
        self.shared.clock.wall()
    }

    /// The time between two tries of something that should soon succeed: small beside a renew interval.
    pub(super) fn short_wait(&self) -> Duration {
        self.shared.timing.renew() / 20
    }

    /// The time to a planned instant, or to the next reading of the wall clock.
    pub(super) fn time_until(&self, until: PlannedInstant) -> Duration {
        // Users of `testing::Cluster` set the wall clock, and then advance the other clock only a little.
        let longest = if self.shared.clock.is_manual() { WALL_CLOCK_CHECK / 100 } else { WALL_CLOCK_CHECK };
        between(self.now(), until).min(longest)
    }

    pub(super) async fn sleep(&self, time: Duration) -> Result<(), RunnerExit> {
        self.still_leads()?;
        if time.is_zero() {
            return Ok(());
        }

        let ended = self.term.cancellation_token();
        tokio::select! {
            biased;
            () = ended.cancelled() => Err(RunnerExit(Flow::Again)),
            () = self.shared.sleep_on_clock(time) => self.still_leads(),
        }
    }

    pub(super) fn held_up(&self, why: String) {
        self.publish(Event::ScheduleHeldUp { name: self.term.name().clone(), why: why.into() });
    }

    pub(super) fn notice(&self, planned: Option<PlannedInstant>, what: &str) {
        self.publish(Event::ScheduleNotice { name: self.term.name().clone(), planned, what: what.into() });
    }

    pub(super) fn publish(&self, event: Event) {
        self.shared.events.publish(event);
    }
}
