//! What a program does with the schedules of its own node, such as when it reloads its settings.

use std::num::NonZeroU32;

use simba_backend::LeaseName;

use super::{queue::Queue, started::Started, stored::journal::Journal};
use crate::client::Simba;

impl Simba {
    /// Limits how many of this client's schedules run at the same time. By default there is no limit.
    ///
    /// Further runs wait as for a [lock](super::Schedule::lock). Lowering the limit interrupts no run.
    pub fn set_max_running(&self, limit: Option<NonZeroU32>) {
        self.shared().extension::<Queue>().set_limit(limit);
    }

    /// Returns this node's side of a schedule, which need not be started.
    #[must_use]
    pub fn local_schedule(&self, name: &LeaseName) -> LocalSchedule {
        LocalSchedule { client: self.clone(), name: name.clone() }
    }
}

/// A schedule on this node; see [`Simba::local_schedule`].
#[derive(Clone, Debug)]
pub struct LocalSchedule {
    client: Simba,
    name: LeaseName,
}

impl LocalSchedule {
    /// Makes every failed attempt the last of its run, until the schedule is replaced or started again. Call
    /// it before [`stop_after_run`](crate::Election::stop_after_run), so that a run which waits for its retry
    /// is reported as failed at once.
    pub fn cancel_retries(&self) {
        if let Some(started) = Started::find(self.client.shared(), &self.name) {
            started.plan().ending.cancel();
        }
    }

    /// Records that an operator has removed or disabled the job on this node, and
    /// [cancels its retries](Self::cancel_retries). You still have to stop the schedule.
    ///
    /// When a node with the same label starts the schedule again, it does not catch up on earlier times,
    /// unless the last leader still had the job. Other nodes catch up as usual.
    pub fn switch_off(&self) {
        self.cancel_retries();
        Journal::of(self.client.shared(), &self.name).switch_off();
    }
}
