//! Retires a schedule, with its alerts.

use simba_backend::{Claim, FailureKind, FencingToken, LeaseName};
use simba_core::schedule::History;

use super::{
    alerts,
    removals::note_removal,
    stored::history::{self, HISTORY},
};
use crate::{client::Inspector, error::Error};

impl Inspector {
    /// Removes a schedule that no node runs any more from [`schedules`](Self::schedules), and deletes its
    /// history and its alerts. Its token, its last claim and its pause stay: a node that has only stepped
    /// down may still run it. If a node leads it again, it is listed again.
    ///
    /// # Errors
    /// [`Error::StillLed`], and those of [`history`](Self::history).
    ///
    /// # Cancel safety
    /// If you drop the future, the schedule may be retired. You can safely repeat the call.
    pub async fn retire_schedule(&self, name: &str) -> Result<(), Error> {
        let name = LeaseName::new(name)?;
        let found = self.record(HISTORY, &name).await?;
        let schedule = self.read_schedule(name.as_str(), ignore_unreadable).await?;
        let lease = self.who(name.as_str()).await?;
        if schedule.is_none() && history::parse(found.as_ref()).retired.is_none() {
            return Err(Error::NoSchedule(name));
        }

        let token = lease.as_ref().map_or(FencingToken::FIRST, |lease| lease.token);
        if let Some(held) = lease.and_then(|lease| lease.held).filter(|_| schedule.is_some()) {
            return Err(Error::StillLed { name, leader: Box::new((*held.owner).clone()) });
        }

        self.update_history(&name, |history, now| {
            let has_returned = history.plan.is_some_and(|plan| plan.token > token) && now != found.as_ref();
            (!has_returned).then(|| History::retired_after(token))
        })
        .await?;

        let returned = self.read_schedule(name.as_str(), ignore_unreadable).await?;
        if let Some(held) = returned.and_then(|schedule| schedule.leader) {
            return Err(Error::StillLed { name, leader: Box::new((*held.owner).clone()) });
        }

        if let Some(client) = self.own_client() {
            note_removal(client.shared(), &name);
        }
        alerts::forget(self, &name).await
    }
}

/// A claim that somebody has made unreadable must not keep its job in the listings.
fn ignore_unreadable(error: Error) -> Result<Option<Claim>, Error> {
    match error {
        Error::Store(failure) if failure.kind == FailureKind::Unsuitable => Ok(None),
        error => Err(error),
    }
}
