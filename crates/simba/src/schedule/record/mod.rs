//! A job's [record](simba_core::job) in the store, and the two ways to change it.
//!
//! A leader [sends](JobRecord::send) its events against its node's copy, so a run costs two writes and no
//! read. Operators and alerts [read first](Inspector::send_event). An idle leader does not poll the record.
//! It polls the version of an empty one, which each command [rewrites](Inspector::wake_leader).

mod copy;
pub(super) mod damage;
mod writer;

use std::sync::Arc;

use serde::Deserialize;
use simba_backend::{Effect, Failure, FailureKind, LeaseName, Record, RecordKind};
use simba_core::job::{self, Stored, Unreadable, step};
use simba_parse::When;

pub(crate) use self::{
    copy::{JobRecord, LocalCopy},
    writer::Draft,
};
use crate::{client::Inspector, error::Error};

pub(crate) const JOB: RecordKind = RecordKind::new("job");
pub(crate) const WAKE: RecordKind = RecordKind::new("wake");

pub(crate) type Job = job::Job<When>;
pub(crate) type JobEvent = job::Event<When>;
pub(crate) type Reply = job::Reply<When>;

/// What the store has under a job's name.
#[derive(Clone, Debug, Default)]
pub(crate) enum Found {
    #[default]
    Missing,
    /// It may be retired, or in the middle of its conversion.
    Job(Arc<Job>),
    /// No release has written this. The next leader [replaces](damage) it.
    Damaged(Arc<Record>),
    /// Another program can read it, so this one leaves it alone. The error says why.
    Foreign(Error),
}

impl Found {
    pub(crate) fn of(record: Option<&Record>) -> Self {
        Self::parsed_by(record, |text| text.parse().ok())
    }

    /// `parse` reads an expression, which takes longer than the rest of the record.
    pub(crate) fn parsed_by(record: Option<&Record>, parse: impl Fn(&str) -> Option<When>) -> Self {
        /// All that the formats have in common.
        #[derive(Deserialize)]
        struct Header {
            format: u32,
        }

        let Some(record) = record else { return Self::Missing };
        let decoded = match serde_json::from_str::<Stored>(&record.text) {
            Ok(stored) => stored.decode(parse),
            Err(_) => Err(match serde_json::from_str(&record.text) {
                Ok(Header { format }) if format > job::FORMAT => Unreadable::Format(format),
                _ => Unreadable::Damaged,
            }),
        };

        let why = match decoded {
            Ok(job) => return Self::Job(Arc::new(job)),
            Err(Unreadable::Damaged) => return Self::Damaged(Arc::new(record.clone())),
            Err(Unreadable::Format(format)) => {
                format!("a later release of Simba has written it in format {format}; upgrade this program")
            }
            Err(Unreadable::Expression(text)) => format!(
                "this program cannot parse its schedule {text:?}; enable the feature `cron`, or update the time zones"
            ),
        };
        Self::Foreign(unusable(&record.name, &why))
    }

    pub(crate) const fn job(&self) -> Option<&Arc<Job>> {
        match self {
            Self::Job(job) => Some(job),
            _ => None,
        }
    }

    /// Like [`job`](Self::job), but an unreadable record is an error.
    pub(crate) fn readable(&self) -> Result<Option<&Arc<Job>>, Error> {
        match self {
            Self::Missing | Self::Job(_) => Ok(self.job()),
            Self::Damaged(record) => {
                Err(unusable(&record.name, "it is damaged; start a node with this job, which replaces it"))
            }
            Self::Foreign(error) => Err(error.clone()),
        }
    }
}

pub(super) fn unusable(name: &LeaseName, why: &str) -> Error {
    let text = format!("cannot read the record of the job \"{name}\": {why}");
    Failure::new(FailureKind::Unsuitable, Effect::None, text).into()
}

/// Returns the text of a record, after it has removed what does not fit.
pub(crate) fn encode(job: &mut Job) -> String {
    job.encode(|stored| serde_json::to_string(stored).unwrap_or_default())
}

/// The result of an event.
#[derive(Clone, Debug)]
pub(crate) struct Sent {
    /// The record after it.
    pub(crate) job: Option<Arc<Job>>,
    pub(crate) reply: Reply,
}

impl Inspector {
    /// Reads a job's record.
    pub(crate) async fn job_record(&self, name: &LeaseName) -> Result<Found, Error> {
        Ok(Found::of(self.record(JOB, name).await?.as_ref()))
    }

    /// Applies an event of an operator, or of the alerts. `event` gets the record of each try, and returns
    /// `None` to leave it, for which the reply is `Done`.
    ///
    /// After an error the event may still take effect. Pass `is_repeated` with the next one, which is then
    /// written even if it changes nothing, so that the store refuses the earlier write.
    pub(crate) async fn send_event(
        &self,
        name: &LeaseName,
        is_repeated: bool,
        mut event: impl FnMut(&Job) -> Option<JobEvent>,
    ) -> Result<Sent, Error> {
        let no_job = Sent { job: None, reply: Reply::NoJob };
        let mut sent = Ok(no_job.clone());
        let update = self.update_record(JOB, name, None, |record| {
            let found = Found::of(record);
            sent = found.readable().map(|_| no_job.clone());
            let stored = found.job()?;

            let (job, reply) = match event(stored) {
                Some(event) => step(Some(stored), self.wall_clock(), &event),
                None => (Some(Job::clone(stored)), Reply::Done),
            };
            let mut job = job?;
            let text = (is_repeated || job != **stored).then(|| encode(&mut job));
            sent = Ok(Sent { job: Some(Arc::new(job)), reply });
            text
        });

        let record = update.await?;
        let sent = sent?;
        let own = self.own_client().and_then(|client| JobRecord::find(client.shared(), name));
        if let (Some(own), Some(record), Some(job)) = (own, record, &sent.job) {
            own.note_version(record.version, job);
        }
        Ok(sent)
    }

    /// Makes the leader read the record within a renew interval. Call it after an operator's event.
    pub(crate) async fn wake_leader(&self, name: &LeaseName) -> Result<(), Error> {
        self.update_record(WAKE, name, None, |_| Some(String::new())).await.map(drop)
    }
}
