//! Repairs or marks the owed runs of a job up to a time, oldest first, as `simba repair NAME` and
//! `simba mark-done --until` do.
//!
//! The repairs are one request, which the leader works through even if this process exits. They can take
//! hours, so a background task follows them, and the job's page shows the progress.

use std::{collections::BTreeMap, error::Error, sync::Arc, time::Duration};

use parking_lot::Mutex;
use simba::{
    Inspector, LeaseName, PlannedInstant, Simba,
    clock::{BootClock, Clock, Instant},
    schedule::{OwedTime, Refusal, RunEnd, RunOutcome, TriggerError},
};

use crate::{
    dialog::{Dialog, last_attempt},
    overview::JobState,
    view::count,
};

/// How long a repair waits for the leader before it looks for a new pause.
const LEADER_TIMEOUT: Duration = Duration::from_secs(30);

/// The latest range of each job.
pub(crate) type Ranges = Arc<Mutex<BTreeMap<LeaseName, Progress>>>;

/// Why a range has stopped.
type Stop = Box<dyn Error + Send + Sync>;

#[derive(Clone, Debug)]
pub(crate) struct Progress {
    pub(crate) text: String,
    /// `running`, `succeeded` or `failed`.
    pub(crate) state: &'static str,
    pub(crate) at: Instant,
}

/// The runs that an operator has chosen.
pub(crate) struct Range {
    job: JobState,
    /// The reason of the marks. `None` for repairs.
    reason: Option<String>,
    times: Vec<PlannedInstant>,
    with_paused: bool,
    pub(crate) until: PlannedInstant,
    pub(crate) is_empty: bool,
    pub(crate) dialog: Dialog,
}

impl Range {
    /// Without `until`, it ends at the latest run that is left to an operator.
    pub(crate) fn new(
        job: JobState,
        now: PlannedInstant,
        until: Option<PlannedInstant>,
        reason: Option<String>,
        with_paused: bool,
    ) -> Self {
        let list = job.record.owed_list(now);
        let latest = list.given_up().chain(&list.cleared).map(|time| time.scheduled).chain(list.cut_until);
        let until = until.or(latest.max()).unwrap_or(now);
        let is_in_range = |time: &&OwedTime| time.scheduled <= until;
        let all = list.times.iter().chain(&list.cleared).filter(is_in_range);

        let is_paused =
            |time: &&OwedTime| with_paused && time.outcome == Some(RunOutcome::Paused) && !time.is_uncertain;
        let mut runs: Vec<_> = match reason {
            Some(_) => all.clone().collect(),
            None => list.to_repair().chain(list.given_up().filter(is_paused)).filter(is_in_range).collect(),
        };
        runs.sort_by_key(|time| time.scheduled);
        let times = Vec::from_iter(runs.iter().map(|time| time.scheduled));

        let mut note = describe(&job, &runs);
        let left_out = all.count() - times.len();
        if left_out > 0 {
            note += &format!(
                " This leaves out {left_out} that are paused, cancelled, cleared, uncertain or still due."
            );
        }
        let cleared = runs.iter().filter(|time| list.cleared.contains(time)).count();
        if cleared > 0 {
            note += &format!(" A manual run has cleared {cleared} of them.");
        }
        let cut = list.cut_until.filter(|cut| reason.is_some() && *cut <= until);
        if let Some(cut) = cut {
            note += &format!(" This also marks the unlisted runs up to {}.", job.time(cut));
        }

        let is_empty = times.is_empty() && cut.is_none();
        Self { dialog: Dialog::new(&job, note), job, reason, times, with_paused, until, is_empty }
    }

    /// Returns `false` if this process is already working on a range of the job.
    pub(crate) fn start(self, store: Inspector, ranges: Ranges, by: String) -> bool {
        let mut all = ranges.lock();
        if all.get(&self.job.name).is_some_and(|last| last.state == "running") {
            return false;
        }
        all.insert(self.job.name.clone(), self.progress(&by, 0, "running", " so far"));
        drop(all);

        tokio::spawn(async move {
            let mut done = 0;
            let report = |progress| drop(ranges.lock().insert(self.job.name.clone(), progress));
            let step = || {
                done += 1;
                report(self.progress(&by, done, "running", " so far"));
            };
            let last = match self.settle(&store, &by, step).await {
                Ok(()) => self.progress(&by, done, "succeeded", ""),
                Err(why) => self.progress(&by, done, "failed", &format!(", and then stopped: {why}")),
            };
            tracing::info!(name: "OperatorAction", "web UI: range of \"{}\": {:?}", self.job.name, last.text);
            report(last);
        });
        true
    }

    fn progress(&self, by: &str, done: usize, state: &'static str, rest: &str) -> Progress {
        let verb = if self.reason.is_some() { "marked" } else { "repaired" };
        let text = format!("{by} has {verb} {done} of {}{rest}", count(self.times.len(), "run", "runs"));
        Progress { text, state, at: BootClock.now() }
    }

    async fn settle(&self, store: &Inspector, by: &str, mut step: impl FnMut()) -> Result<(), Stop> {
        if let Some(reason) = &self.reason {
            let range = PlannedInstant::default()..=self.until;
            let job = store.existing(self.job.name.as_str()).await?;
            store.mark_range(&job, range, reason, by).await?;
            self.times.iter().for_each(|_| step());
            return Ok(());
        }

        let (client, is_temporary) = store.client()?;
        let result = self.repair(&client, by, step).await;
        if is_temporary {
            client.close().await;
        }
        result
    }

    /// Returns when all times have succeeded, whoever has run them.
    async fn repair(&self, client: &Simba, by: &str, mut step: impl FnMut()) -> Result<(), Stop> {
        let mut rest = self.times.as_slice();
        'request: loop {
            self.refuse_new_pause(client).await?;
            let trigger = client.trigger(self.job.name.as_str())?.by(by);
            let trigger = trigger.repair_all(&self.job.record, rest, self.with_paused);

            while let [time, later @ ..] = rest {
                let stop: Stop = match trigger.outcome(trigger.start_of(*time, LEADER_TIMEOUT).await).await {
                    Err(TriggerError::NotStarted(why)) if why.is_running || why.waiting.is_some() => {
                        continue 'request;
                    }
                    end if has_succeeded(&end) => {
                        rest = later;
                        step();
                        continue;
                    }
                    Ok(_) => format!("the run for {} did not succeed", self.job.exact_time(*time)).into(),
                    Err(paused @ TriggerError::Paused { .. }) => {
                        self.refuse_new_pause(client).await?;
                        paused.into()
                    }
                    Err(error) => error.into(),
                };

                trigger.withdraw().await?;
                return Err(stop);
            }
            return Ok(());
        }
    }

    /// A pause that the operator has not seen means that somebody wants the repairs to stop.
    async fn refuse_new_pause(&self, client: &Simba) -> Result<(), Stop> {
        let store = client.inspect();
        let job = JobState::new(&store.existing(self.job.name.as_str()).await?, store.wall_clock());

        let pause = job.pause_in_words;
        if pause.is_empty() || pause == self.dialog.pause {
            return Ok(());
        }
        Err(pause.trim_end_matches('.').replacen("The", "the", 1).into())
    }
}

fn has_succeeded(end: &Result<RunEnd, TriggerError>) -> bool {
    match end {
        Err(TriggerError::Refused(refused)) => refused.reason == Refusal::Succeeded,
        end => *end == Ok(RunEnd::Succeeded),
    }
}

/// The number of these runs, their times and their states.
fn describe(job: &JobState, runs: &[&OwedTime]) -> String {
    let Some((first, last)) = runs.first().zip(runs.last()) else { return "0 runs.".to_owned() };
    let (first, last) = (job.time(first.scheduled), job.time(last.scheduled));

    let mut states = BTreeMap::<_, usize>::new();
    for time in runs {
        *states.entry(time.state().replace('_', " ")).or_default() += 1;
    }
    let states = Vec::from_iter(states.iter().map(|(state, number)| format!("{number} {state}"))).join(", ");
    let attempt = last_attempt(job, runs.iter().filter_map(|time| time.started).max());
    format!("{} from {first} to {last}: {states}.{attempt}", count(runs.len(), "run", "runs"))
}
