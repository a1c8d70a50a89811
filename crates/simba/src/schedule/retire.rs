//! Retires a schedule.

use std::time::Duration;

use simba_backend::{FencingToken, LeaseName, LeaseRecord, NodeLabel, Record};
use simba_core::job::{Options, Plan};
use simba_parse::When;

use super::{
    conversion,
    record::{self, Found, JOB, Job, JobEvent, Reply, damage},
    removals::note_removal,
};
use crate::{client::Inspector, error::Error};

impl Inspector {
    /// Removes a schedule that no node runs any more from [`schedules`](Self::schedules), and deletes its
    /// history and its alerts. Its token, the time of its latest run and its pause stay: a node that has only
    /// stepped down may still run it. If a node leads it again, it is listed again.
    ///
    /// # Errors
    /// [`Error::StillLed`], and those of [`history`](Self::history).
    ///
    /// # Cancel safety
    /// If you drop the future, the schedule may be retired. You can safely repeat the call.
    pub async fn retire_schedule(&self, name: &str) -> Result<(), Error> {
        let name = LeaseName::new(name)?;
        loop {
            // Before the lease, so that the record's last term is over if the lease is free.
            let found = self.job_record(&name).await?;
            if found.job().is_some_and(|job| job.is_retired() && !job.is_converting) {
                break;
            }
            if matches!(found, Found::Missing) {
                self.existing(name.as_str()).await?;
            }

            let token = self.free_lease(&name).await?;
            let ended = found.job().map_or(token, |job| job.token.max(token));
            match found {
                Found::Job(job) if !job.is_converting => {
                    let sent = self.send_event(&name, false, |_| Some(JobEvent::Retire { ended })).await?;
                    if matches!(sent.reply, Reply::Refused(_)) {
                        continue;
                    }
                }
                Found::Missing | Found::Job(_) => conversion::retire(self, &name, ended).await?,
                Found::Damaged(damaged) => self.retire_damaged(&damaged, ended).await?,
                Found::Foreign(error) => return Err(error),
            }

            // A leader that has begun meanwhile brings the job back.
            self.free_lease(&name).await?;
            break;
        }

        if let Some(client) = self.own_client() {
            note_removal(client.shared(), &name);
        }
        Ok(())
    }

    /// Returns the job's last token, or fails if a node leads it.
    async fn free_lease(&self, name: &LeaseName) -> Result<FencingToken, Error> {
        match self.who(name.as_str()).await? {
            Some(LeaseRecord { held: Some(held), .. }) => {
                Err(Error::StillLed { name: name.clone(), leader: Box::new((*held.owner).clone()) })
            }
            lease => Ok(lease.map_or(FencingToken::FIRST, |lease| lease.token)),
        }
    }

    /// An unreadable record must not keep its job in the listings. Nobody reads the plan of a retired job.
    async fn retire_damaged(&self, damaged: &Record, ended: FencingToken) -> Result<(), Error> {
        for (name, text) in damage::copy_of(damaged)? {
            self.update_record(damage::COPY, &name, None, |copy| copy.is_none().then(|| text.clone()))
                .await?;
        }

        let when = When::every(Duration::from_hours(24)).map_err(Error::Schedule)?;
        let plan = Plan { when, options: Options::default() };
        let mut job = Job::new(plan, ended, NodeLabel::new("unknown")?, self.wall_clock());
        job.retired = Some(ended);

        let replace = |found: Option<&Record>| (found == Some(damaged)).then(|| record::encode(&mut job));
        self.update_record(JOB, &damaged.name, None, replace).await.map(drop)
    }
}
