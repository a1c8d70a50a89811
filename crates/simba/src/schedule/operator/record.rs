//! How a command reads a job's record, and sends its event.

use std::sync::Arc;

use simba_backend::{FencingToken, LeaseName, LeaseRecord, Owner, PlannedInstant};

use super::listing::ScheduleRecord;
use crate::{
    client::Inspector,
    error::Error,
    schedule::record::{JOB, Job, JobEvent, Reply, WAKE},
};

/// A job's lease. Read it before the record, which then has everything that the ended terms have written.
/// By default no term is known to be over.
#[derive(Default)]
pub(super) struct Terms {
    /// The highest token whose term is over.
    pub(super) ended: Option<FencingToken>,
    /// The current term, and its process.
    pub(super) leader: Option<(FencingToken, Owner)>,
}

impl Terms {
    pub(super) async fn read(store: &Inspector, name: &LeaseName) -> Result<Self, Error> {
        let lease = store.who(name.as_str()).await?;
        let Some(LeaseRecord { token, held, .. }) = lease else { return Ok(Self::default()) };

        Ok(match held {
            Some(held) => {
                let ended = FencingToken::new(token.get() - 1);
                Self { ended, leader: Some((token, (*held.owner).clone())) }
            }
            None => Self { ended: Some(token), leader: None },
        })
    }
}

impl ScheduleRecord {
    /// Fails with [`Error::Unconverted`] unless a command can change the job.
    #[doc(hidden)]
    pub fn ensure_converted(&self) -> Result<(), Error> {
        if self.is_converted { Ok(()) } else { Err(Error::Unconverted(self.name.clone())) }
    }
}

impl Inspector {
    /// Returns an inspector on which the next command for each of these jobs only writes. If the batched
    /// reads fail, each command reads for itself.
    #[doc(hidden)]
    pub async fn prepared_for(&self, jobs: &[ScheduleRecord]) -> Self {
        let names = Vec::from_iter(jobs.iter().map(|job| job.name.clone()));
        self.reading_ahead(&[JOB, WAKE], &names).await.unwrap_or_else(|_| self.clone())
    }

    /// Applies an event, and wakes the leader. `event` gets the record of each try, and returns `None` to
    /// leave it. Returns the record after the event, with the reply.
    pub(super) async fn command(
        &self,
        name: &LeaseName,
        mut event: impl FnMut(&Job) -> Option<JobEvent>,
    ) -> Result<(Job, Reply), Error> {
        let mut has_event = false;
        let sent = self.send_event(name, false, |job| {
            let event = event(job);
            has_event = event.is_some();
            event
        });
        let sent = sent.await?;

        let Some(job) = sent.job.filter(|job| !job.is_converting && sent.reply != Reply::NoJob) else {
            self.existing(name.as_str()).await?.ensure_converted()?;
            return Err(Error::NoSchedule(name.clone()));
        };

        // The event holds without the wake-up, because the leader's next write meets it.
        if has_event {
            drop(self.wake_leader(name).await);
        }
        Ok((Arc::unwrap_or_clone(job), sent.reply))
    }
}

/// The beginning of the second in which this time lies. Most views omit the rest.
pub(super) const fn whole_second(time: PlannedInstant) -> u64 {
    time.as_millis() / 1_000 * 1_000
}
