//! Writes the events of a leader and of its attempts, in their order.
//!
//! A leader *sends* an event whose reply it needs, and repeats it itself while its term lasts. It *posts* one
//! that must be written even after the term, such as the end of an attempt. Each write begins with the posted
//! events, so no later term on this node can take a finished attempt for an interrupted one.
//!
//! All writes run on the engine's runtime. Dropping a caller therefore leaves none half done.

use std::sync::Arc;

use simba_backend::{Effect, Failure, FailureKind, PlannedInstant, Record, RecordVersion, RecordWrite};
use simba_core::job::{Entry, Outcome, step};
use tokio::sync::oneshot;

use super::{Found, JOB, Job, JobEvent, JobRecord, Reply, Sent, copy::State, damage, encode};
use crate::{driver::Event, error::Error, schedule::started::StartedSchedule};

/// The most conflicts in a row.
const ROUNDS: u32 = 100;

/// What the events make of the copy.
#[derive(Debug)]
pub(crate) struct Draft {
    pub(crate) job: Option<Job>,
    /// The reply to the event that was sent.
    pub(crate) reply: Reply,
    /// The entries for which this leader then runs the hooks.
    pub(crate) news: Vec<Entry>,
}

impl State {
    /// The record to which this node's events apply.
    fn base(&self, now: PlannedInstant, event: Option<&JobEvent>) -> Option<Job> {
        let stored = self.found.job().map(Arc::as_ref);
        match (&self.found, self.lost.as_deref()) {
            (Found::Damaged(_), own) => Some(Job::after_damage(own, now, event?.term()?)),
            (_, Some(lost)) => lost.restored(stored, now).or_else(|| stored.cloned()),
            (_, None) => stored.cloned(),
        }
    }

    fn draft(&self, now: PlannedInstant, event: Option<&JobEvent>) -> Draft {
        let mut draft = Draft { job: self.base(now, event), reply: Reply::Done, news: Vec::new() };
        for event in self.posted.iter().chain(event) {
            (draft.job, draft.reply) = step(draft.job.as_ref(), now, event);
        }

        // Only the runner sends these, and it is about to read the news.
        if let Some(JobEvent::Lead(term) | JobEvent::Wait { term, .. } | JobEvent::Start { term, .. }) = event
            && draft.job.as_ref().is_some_and(|job| job.log.0.iter().any(|entry| entry.is_news))
            && let (job, Reply::News(news)) = step(draft.job.as_ref(), now, &JobEvent::Report(term.token))
        {
            (draft.job, draft.news) = (job, news);
        }
        draft
    }

    /// Keeps the news that a write without a reply has taken, which the log that was read since shows.
    fn keep_unanswered_news(&mut self) {
        let (Some(news), Some(job)) = (self.unanswered.take(), self.found.job()) else { return };
        let is_taken = |taken: &Entry| {
            job.log.0.iter().any(|entry| {
                let times = entry.scheduled..=entry.until.unwrap_or(entry.scheduled);
                let key = |entry: &Entry| (entry.outcome, entry.kind, entry.started);
                !entry.is_news && key(entry) == key(taken) && times.contains(&taken.scheduled)
            })
        };
        self.news.extend(news.into_iter().filter(is_taken));
    }
}

impl JobRecord {
    /// What this event would make of the copy now.
    pub(crate) fn draft(&self, event: &JobEvent) -> Draft {
        let now = self.shared.clock.wall();
        self.state().draft(now, Some(event))
    }

    /// Writes the posted events and this one, or fails once.
    pub(crate) async fn send(&self, event: JobEvent) -> Result<Sent, Error> {
        self.write_in_task(Some(event)).await
    }

    /// Writes the posted events, or fails once.
    pub(crate) async fn flush(&self) -> Result<(), Error> {
        self.write_in_task(None).await.map(drop)
    }

    /// Writes the record even if it is unchanged, to learn whether the store accepts writes.
    pub(crate) async fn touch(&self) -> Result<(), Error> {
        self.state().unanswered.get_or_insert_default();
        self.flush().await
    }

    /// Writes an event in the background, and repeats that until the client closes.
    pub(crate) fn post(&self, event: JobEvent) {
        self.state().posted.push_back(event);

        let record = self.clone();
        self.shared.finish_before_close(async move { drop(Box::pin(record.write(None)).await) });
    }

    pub(crate) fn has_posted_events(&self) -> bool {
        !self.state().posted.is_empty()
    }

    /// Whether the next leader would decide otherwise without the posted events. It finds a plain
    /// interruption by itself.
    pub(crate) fn has_posted_decision(&self) -> bool {
        self.state().posted.iter().any(|event| match event {
            JobEvent::End(_, ending) => ending.outcome != Outcome::Interrupted || ending.is_uncertain,
            JobEvent::Status(..) => false,
            _ => true,
        })
    }

    /// The entries that this node's writes have taken for its hooks, oldest first.
    pub(crate) fn take_news(&self) -> Vec<Entry> {
        std::mem::take(&mut self.state().news)
    }

    /// Replaces the version that was [found](Self::found), without an event. Only a conversion does that.
    /// Returns `false` after a conflict.
    pub(crate) async fn replace(&self, version: RecordVersion, mut job: Job) -> Result<bool, Error> {
        let text = encode(&mut job);
        self.store(version, Arc::new(job), text).await
    }

    async fn write_in_task(&self, event: Option<JobEvent>) -> Result<Sent, Error> {
        let (reply, replied) = oneshot::channel();
        let record = self.clone();
        self.shared.finish_before_close(async move {
            // Boxed, so that the tasks that wait for the store take little memory.
            drop(reply.send(Box::pin(record.write(event.as_ref())).await));
        });
        replied.await.map_err(|_| Error::Closed)?
    }

    async fn write(&self, event: Option<&JobEvent>) -> Result<Sent, Error> {
        let _writing = self.copy.writing.lock().await;
        {
            let state = self.state();
            if event.is_none() && state.posted.is_empty() && state.unanswered.is_none() {
                return Ok(Sent { job: state.found.job().cloned(), reply: Reply::Done });
            }
        }

        let sent = self.compare_and_set(event).await;
        self.note_failure(sent.as_ref().err());
        sent
    }

    async fn compare_and_set(&self, event: Option<&JobEvent>) -> Result<Sent, Error> {
        for _ in 0..ROUNDS {
            // Versions repeat after a failover that has lost writes, so an outage outdates the copy.
            let is_read = self.state().confirmed_at <= self.shared.renewals.outage_until();
            if is_read {
                self.read().await?;
            }

            let now = self.shared.clock.wall();
            let (found, version, posted, is_unanswered, Draft { mut job, reply, news }) = {
                let state = self.state();
                let draft = state.draft(now, event);
                (state.found.clone(), state.version, state.posted.len(), state.unanswered.is_some(), draft)
            };
            match &found {
                Found::Foreign(error) => return Err(error.clone()),
                Found::Damaged(record) if job.is_some() => self.keep_copy(record).await?,
                _ => {}
            }

            let text = job.as_mut().map(encode);
            let job = job.map(Arc::new);
            let is_needed = is_unanswered || job.as_ref() != found.job();
            let is_written = match job.clone().zip(text).filter(|_| is_needed) {
                Some((job, text)) => self.store_with_news(version, job, text, news).await?,
                // Only a fresh read proves that the store needs no write.
                None => is_read,
            };

            let mut state = self.state();
            if is_written {
                state.posted.drain(..posted);
                state.lost = None;
                return Ok(Sent { job, reply });
            }
            state.confirmed_at = None;
        }

        let text = format!("other processes keep changing the record of the job \"{}\"", self.name());
        Err(Failure::new(FailureKind::Busy, Effect::None, text).into())
    }

    async fn store_with_news(
        &self,
        version: RecordVersion,
        job: Arc<Job>,
        text: String,
        news: Vec<Entry>,
    ) -> Result<bool, Error> {
        let earlier = {
            let mut state = self.state();
            let earlier = state.unanswered.clone();
            state.keep_unanswered_news();
            earlier
        };
        let is_written = self.store(version, job, text).await;

        let mut state = self.state();
        match &is_written {
            Ok(true) => state.news.extend(news),
            // The write that has won may be the one without a reply.
            Ok(false) => state.unanswered = earlier.filter(|_| state.news.is_empty()),
            Err(Error::Store(failure)) if failure.effect == Effect::None && earlier.is_none() => {}
            Err(_) => state.unanswered = Some(news),
        }
        is_written
    }

    async fn store(&self, version: RecordVersion, job: Arc<Job>, text: String) -> Result<bool, Error> {
        let sent_at = self.shared.clock.now();
        let mut write = RecordWrite::new(JOB, self.name().clone(), None, None, text)?;
        write.replaces = version;

        let written = self.shared.write_record(write).await;
        self.state().confirmed_at = matches!(written, Ok(Some(_))).then_some(sent_at);
        let Some(version) = written? else { return Ok(false) };
        self.note_version(version, &job);
        Ok(true)
    }

    /// Reports the first failure in a row, and makes sure that the write is tried again.
    pub(crate) fn note_failure(&self, failure: Option<&Error>) {
        let mut state = self.state();
        let Some(failure) = failure else {
            state.failure = None;
            return;
        };

        let earlier = state.failure.take().map(|(since, _)| since);
        state.failure = Some((earlier.unwrap_or(self.shared.clock.now()), failure.clone()));
        state.failed_at = Some(self.shared.clock.now());
        let needs_retry = !state.is_retrying && *failure != Error::Closed;
        state.is_retrying |= needs_retry;
        drop(state);

        if earlier.is_none() && *failure != Error::Closed {
            let why = failure.to_string().into();
            self.shared.events.publish(Event::HistoryNotSaved { name: self.name().clone(), why });
        }
        if needs_retry {
            self.retry_in_background();
        }
    }

    /// An outage usually ends the term too, and only this node knows how its last attempt ended.
    fn retry_in_background(&self) {
        let record = self.clone();
        self.shared.spawn(async move {
            while record.shared.check().is_ok() {
                record.shared.sleep_on_clock(record.shared.timing.renew()).await;
                {
                    let mut state = record.state();
                    state.is_retrying = !state.posted.is_empty() || state.failure.is_some();
                    if !state.is_retrying {
                        return;
                    }
                }

                if record.has_posted_events() {
                    drop(record.flush().await);
                } else {
                    record.probe().await;
                }
            }
        });
    }

    /// Finds out whether a failure lasts. A node that has stepped down for it may not lead again for months.
    async fn probe(&self) {
        if StartedSchedule::find(&self.shared, self.name()).is_none() {
            return self.note_failure(None);
        }

        let has_record = |found: Found| {
            !matches!(found, Found::Missing) && found.job().is_none_or(|job| !job.is_converting)
        };
        if self.read().await.is_ok_and(has_record) {
            return drop(self.touch().await);
        }

        // Only a leader creates the record. If this node still wants to, it fails again within this time.
        let limit = self.shared.timing.lease() * 4;
        if self.state().failed_at.is_some_and(|at| self.shared.clock.now().saturating_since(at) > limit) {
            self.note_failure(None);
        }
    }

    /// Reports and copies the unreadable record that the next write replaces.
    pub(crate) async fn keep_copy(&self, record: &Record) -> Result<(), Error> {
        if self.state().failure.is_none() {
            self.notice(&damage::report(record));
        }
        for (name, text) in damage::copy_of(record)? {
            // A conflict means that the copy exists.
            self.shared.write_record(RecordWrite::new(damage::COPY, name, None, None, text)?).await?;
        }
        Ok(())
    }
}
