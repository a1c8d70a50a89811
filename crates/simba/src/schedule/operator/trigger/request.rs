//! Writes a request into the job's record, renews it, and withdraws it.
//!
//! A request expires unless its sender renews it, so that of a killed sender does not start days later. The
//! leader never waits for a sender: it reads the request, and writes the answer into the same record.

use std::{sync::Arc, time::Duration};

use simba_backend::{Effect, PlannedInstant};
use simba_core::{
    Instant,
    job::{self, Progress, Queued, Request, RequestId, Wanted},
};

use super::{
    error::TriggerError,
    handle::{Runs, Trigger},
};
use crate::{
    error::Error,
    lock::LockError,
    runtime::wait::lock,
    schedule::{
        job_status::later,
        operator::record::Terms,
        record::{Job, JobEvent, Reply},
    },
};

/// It allows for three failed renewals, or for clocks that differ by a minute.
const EXPIRY: Duration = Duration::from_mins(2);
const RENEWAL: Duration = Duration::from_secs(30);

/// What a sender knows about its request.
#[derive(Clone, Debug)]
pub(super) struct Ticket {
    pub(super) id: RequestId,
    /// How many requests the job had before this one.
    asked: u64,
    /// The starts of the attempts that the record had then. None of them is for this request.
    pub(super) earlier_starts: Vec<PlannedInstant>,
    /// Whether the record has had the request. Otherwise its write has no reply.
    pub(super) is_confirmed: bool,
    /// Whether the record has dropped a request that may have been this one.
    pub(super) is_forgotten: bool,
    /// When the leader was last woken for it.
    renewed_at: Option<Instant>,
}

impl Ticket {
    pub(super) fn find<'a>(&self, job: &'a Job) -> Option<&'a Queued> {
        job.requests.list.iter().find(|queued| queued.request.id == self.id)
    }
}

impl Trigger {
    /// Whether the request has to be written, renewed or made again. `last` is its last known progress.
    pub(super) fn must_ask(&self, ticket: Option<&Ticket>, last: Option<Progress>) -> bool {
        ticket.is_none_or(|ticket| {
            let is_old = ticket.renewed_at.is_none_or(|at| self.client.now().saturating_since(at) >= RENEWAL);
            match last {
                Some(Progress::Waiting | Progress::Expired) => is_old,
                Some(Progress::Withdrawn) => matches!(self.runs, Runs::Now),
                _ => !ticket.is_confirmed,
            }
        })
    }

    /// Writes or renews the request, unless a repair of this time is refused. Returns the record then.
    pub(super) async fn ask(
        &self,
        ticket: &mut Option<Ticket>,
        terms: &Terms,
        time: Option<PlannedInstant>,
    ) -> Result<Option<Arc<Job>>, Error> {
        let id = getrandom::u64()
            .map_err(|error| Error::System { what: "random bytes", why: error.to_string().into() })?;
        let store = self.client.inspect();
        let before = ticket.clone();
        let is_repeated = before.as_ref().is_some_and(|ticket| !ticket.is_confirmed);

        let sent = store.send_event(&self.schedule, is_repeated, |job| {
            let event;
            (*ticket, event) = self.next_event(before.clone(), RequestId(id), job, terms, time);
            // The caller may drop this future during the write, and then withdraw.
            lock(&self.ticket).clone_from(ticket);
            event
        });
        let sent = match sent.await {
            Err(Error::Store(failure)) if failure.effect == Effect::None => {
                *ticket = before;
                return Err(Error::Store(failure));
            }
            sent => sent?,
        };

        match (&sent.reply, ticket.as_mut()) {
            (Reply::Refused(job::Refusal::Forgotten), Some(ticket)) => ticket.is_forgotten = true,
            (Reply::Refused(_) | Reply::NoJob, Some(Ticket { is_confirmed: false, .. })) => *ticket = None,
            (Reply::Request(progress), Some(ticket)) => {
                ticket.is_confirmed = true;
                // After a failed wake-up, the next poll repeats both writes.
                if *progress != Progress::Waiting || store.wake_leader(&self.schedule).await.is_ok() {
                    ticket.renewed_at = Some(self.client.now());
                }
            }
            _ => {}
        }
        lock(&self.ticket).clone_from(ticket);
        Ok(sent.job)
    }

    fn next_event(
        &self,
        ticket: Option<Ticket>,
        new_id: RequestId,
        job: &Job,
        terms: &Terms,
        time: Option<PlannedInstant>,
    ) -> (Option<Ticket>, Option<JobEvent>) {
        let now = self.client.shared().clock.wall();
        let expires = later(now, EXPIRY).unwrap_or(PlannedInstant::MAX);
        let ask = |ticket: Ticket, wanted| {
            let request = Request { id: ticket.id, wanted, by: self.by.clone(), expires };
            let event = JobEvent::Ask { request, asked: ticket.asked };
            (Some(ticket), Some(event))
        };

        let known = ticket.as_ref().and_then(|ticket| ticket.find(job));
        let unanswered = match (ticket, known) {
            // Nothing has run. Triggers share a request, so another sender may have withdrawn it.
            (_, Some(Queued { progress: Progress::Expired, .. })) => None,
            (_, Some(Queued { progress: Progress::Withdrawn, .. })) if time.is_none() => None,
            (Some(ticket), Some(known)) => return ask(ticket, known.request.wanted),
            // Another request could run the job twice.
            (Some(ticket), None) if ticket.is_confirmed => return (Some(ticket), None),
            (ticket, _) => ticket,
        };

        let Some(wanted) = self.wanted(&job.viewed(now, terms.ended), terms.ended, time) else {
            return (unanswered, None);
        };
        ask(unanswered.unwrap_or_else(|| self.new_ticket(new_id, job, wanted, now)), wanted)
    }

    /// A trigger joins one that waits, because the record has room for only a few requests.
    fn new_ticket(&self, id: RequestId, job: &Job, wanted: Wanted, now: PlannedInstant) -> Ticket {
        let is_live = |queued: &&Queued| wanted == Wanted::Trigger && queued.request.expires > now;
        let joined = waiting_triggers(job).find(is_live);
        let starts = job.log.0.iter().filter_map(|entry| entry.started);

        Ticket {
            id: joined.map_or(id, |queued| queued.request.id),
            asked: joined.map_or(job.requests.asked, |queued| queued.number - 1),
            earlier_starts: starts.chain(job.run.iter().map(|run| run.started)).collect(),
            is_confirmed: false,
            is_forgotten: false,
            renewed_at: None,
        }
    }

    /// Takes the request back. Returns the record then, and whether nothing has run for the request.
    /// Without a ticket, a trigger for the present takes back the one that waits.
    pub(super) async fn take_back(
        &self,
        mut ticket: Option<&mut Ticket>,
    ) -> Result<(Option<Arc<Job>>, bool), TriggerError> {
        let store = self.client.inspect();
        // A write of the request may still be on its way.
        let sent = store.send_event(&self.schedule, true, |job| {
            let (request, asked) = match &ticket {
                Some(ticket) => (ticket.id, ticket.asked),
                None => (waiting_triggers(job).next()?.request.id, job.requests.asked),
            };
            Some(JobEvent::Withdraw { request, asked })
        });
        let sent = sent.await.map_err(LockError::from)?;

        if let Some(ticket) = &mut ticket {
            ticket.is_forgotten |= sent.reply == Reply::Refused(job::Refusal::Forgotten);
        }
        if matches!(sent.reply, Reply::Request(Progress::Withdrawn | Progress::Stopped)) {
            // The leader may wait for the job's lock on behalf of the request.
            drop(store.wake_leader(&self.schedule).await);
        }
        Ok((sent.job, sent.reply == Reply::Request(Progress::Withdrawn)))
    }
}

fn waiting_triggers(job: &Job) -> impl Iterator<Item = &Queued> {
    let requests = job.requests.list.iter();
    requests.filter(|queued| queued.progress == Progress::Waiting && queued.request.wanted == Wanted::Trigger)
}
