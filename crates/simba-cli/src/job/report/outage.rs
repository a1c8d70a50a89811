//! Reports an outage of the store once for the whole process, and once more when it is over.
//!
//! An outage interrupts runs and makes jobs overdue. Those send no alerts of their own: the second message
//! lists them.

use std::{
    cell::{Cell, OnceCell, RefCell},
    rc::Rc,
    sync::Arc,
    time::Duration,
};

use simba::{
    Inspector, PlannedInstant, SessionStatus, Simba,
    schedule::{Calendar, Run, ScheduleRecord},
};
use simba_axum::overview::JobState;
use tokio::{sync::Mutex, task::spawn_local};

use super::{OVERDUE_AFTER, message::Alert};
use crate::{
    duration::show,
    job::{Job, between, now},
    output, sd_notify,
    secret::hide_in_text,
    settings::Settings,
    signals::Signals,
};

/// How often the session's status is read. That needs no call, and a shorter outage harms no run.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// An outage is reported after this long, or after a third of a shorter lease. A restart of the store that
/// takes a few seconds should wake nobody.
const LONGEST_UNREPORTED: Duration = Duration::from_secs(20);

#[derive(Clone, Copy)]
struct Outage {
    began: PlannedInstant,
    ended: Option<PlannedInstant>,
    progress: Progress,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Progress {
    /// Too short for an alert so far.
    Unreported,
    /// Its beginning was reported, or it has interrupted a run.
    EndIsOwed,
    Reported,
}

/// Watches the store for all jobs of this process.
pub(crate) struct Outages {
    settings: Settings,
    /// Empty until the first session.
    client: OnceCell<Simba>,
    jobs: RefCell<Vec<Arc<Job>>>,
    latest: Cell<Option<Outage>>,
    /// The end of the last outage that was reported.
    reported_end: Cell<Option<PlannedInstant>>,
    /// Held while an alert is on its way.
    sending: Mutex<()>,
}

impl Outages {
    /// Starts before the first connection, because a process may start during an outage. Must be called
    /// within a `LocalSet`.
    pub(crate) fn watch<'a>(settings: &Settings, jobs: impl IntoIterator<Item = &'a Arc<Job>>) -> Rc<Self> {
        let outages = Rc::new(Self {
            settings: settings.clone(),
            client: OnceCell::new(),
            jobs: RefCell::default(),
            latest: Cell::default(),
            reported_end: Cell::default(),
            sending: Mutex::default(),
        });
        outages.set_jobs(jobs);

        spawn_local(Rc::clone(&outages).follow_session());
        spawn_local(Rc::clone(&outages).send_alerts());
        outages
    }

    pub(crate) fn connected(&self, client: &Simba) {
        self.client.get_or_init(|| client.clone());
    }

    pub(crate) fn set_jobs<'a>(&self, jobs: impl IntoIterator<Item = &'a Arc<Job>>) {
        self.jobs.replace(jobs.into_iter().filter(|job| job.enabled && job.has_alerts()).cloned().collect());
    }

    /// The store, unless a call would only wait for its time limit.
    pub(super) fn store(&self) -> Option<Inspector> {
        self.client.get().filter(|client| client.status() == SessionStatus::Live).map(Simba::inspect)
    }

    /// Returns whether the latest outage has interrupted this run. If so, that outage is reported, however
    /// short.
    pub(super) fn absorb_interruption(&self, run: &Run) -> bool {
        let Some(mut outage) = self.latest.get() else { return false };
        let ended = outage.ended.unwrap_or_else(now);
        let timing = &self.settings.timing;

        // The next leader reports the run after a cooldown and a retry. After a long outage it may also have
        // to wait until the old session expires.
        let was_long = between(outage.began, ended) >= timing.lease() / 2;
        let takeover = timing.renew() * 3 + if was_long { timing.lease() } else { Duration::ZERO };
        if run.started > Some(ended) || between(ended, now()) > takeover {
            return false;
        }

        if outage.progress == Progress::Unreported {
            outage.progress = Progress::EndIsOwed;
            self.latest.set(Some(outage));
        }
        true
    }

    /// Whether a job has had no chance to run since an outage that is reported.
    pub(super) fn explains_overdue(&self, job: &Job) -> bool {
        if self.latest.get().is_some_and(|outage| outage.progress == Progress::EndIsOwed) {
            return true;
        }
        let Some(ended) = self.reported_end.get() else { return false };

        let first_chance = job.when.next_after(ended).unwrap_or(ended);
        let delay =
            job.when.delay().unwrap_or_default().saturating_add(job.options.jitter.unwrap_or_default());
        between(first_chance, now()).saturating_sub(delay) <= OVERDUE_AFTER + self.settings.timing.lease()
    }

    /// Apart from the alerts, so that a slow hook does not falsify the times.
    async fn follow_session(self: Rc<Self>) {
        loop {
            let is_down = match self.client.get() {
                Some(client) => matches!(client.status(), SessionStatus::Opening | SessionStatus::Suspended),
                None => sd_notify::current_trouble().is_some(),
            };

            self.latest.update(|latest| match latest {
                _ if !is_down => {
                    latest.map(|outage| Outage { ended: outage.ended.or(Some(now())), ..outage })
                }
                // A store that returns for a moment has one outage.
                Some(outage) if outage.ended.is_none() || outage.progress == Progress::EndIsOwed => {
                    Some(Outage { ended: None, ..outage })
                }
                _ => Some(Outage { began: now(), ended: None, progress: Progress::Unreported }),
            });
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    async fn send_alerts(self: Rc<Self>) {
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            // The jobs catch up within a renew interval.
            self.send_due(self.settings.timing.renew()).await;
        }
    }

    /// Sends what is still owed before this process exits, unless another signal asks it to end. Operators
    /// often restart services right after an outage.
    pub(crate) async fn finish(&self, signals: &mut Signals) {
        tokio::select! {
            biased;
            () = self.send_due(Duration::ZERO) => {}
            _ = signals.ending() => {}
        }
    }

    /// The end of an outage is due once the store has been back for `settling`.
    async fn send_due(&self, settling: Duration) {
        let _turn = self.sending.lock().await;
        let Some(outage) = self.latest.get().filter(|_| !self.jobs.borrow().is_empty()) else { return };
        let patience = LONGEST_UNREPORTED.min(self.settings.timing.lease() / 3);

        let alert = match (outage.progress, outage.ended) {
            (Progress::Unreported, None) if between(outage.began, now()) >= patience => {
                self.latest.set(Some(Outage { progress: Progress::EndIsOwed, ..outage }));
                self.beginning(outage.began)
            }
            (Progress::EndIsOwed, Some(ended)) if between(ended, now()) >= settling => {
                self.latest.set(Some(Outage { progress: Progress::Reported, ..outage }));
                self.reported_end.set(Some(ended));
                self.end(between(outage.began, ended)).await
            }
            _ => return,
        };

        let calls = alert.calls_for_all(&self.jobs.borrow());
        for (sender, call) in calls {
            // It has logged its failure.
            call.run(&sender, &self.settings).await.ok();
        }
    }

    fn beginning(&self, began: PlannedInstant) -> Alert {
        let details = format!(
            "No job starts on this node until the store is back. Running jobs are terminated before their\n\
             lease of {} expires; set a longer lease to let them survive longer outages.\n\n\
             Since:     {}\nCause:     {}\nDiagnose:  simba doctor",
            show(self.settings.timing.lease()),
            output::instant(began),
            hide_in_text(&sd_notify::current_trouble().unwrap_or_else(|| "it does not respond".to_owned())),
        );
        Alert::of_node("store_down", format!("{} cannot reach the store", self.settings.node), details)
    }

    async fn end(&self, lasted: Duration) -> Alert {
        let aftermath = match self.jobs_behind().await {
            Some(jobs) if jobs.is_empty() => "No job is failing or overdue.".to_owned(),
            Some(jobs) => format!(
                "These jobs have not caught up yet. Check them with `simba jobs`, and repeat a run with `simba trigger`.\n\
                 If the outage terminated runs, set a longer lease than {}.\n\n{}",
                show(self.settings.timing.lease()),
                jobs.join("\n")
            ),
            None => "Check with `simba jobs` whether runs were interrupted or missed.".to_owned(),
        };

        let details = format!("The outage lasted about {}.\n{aftermath}", show(lasted));
        Alert::of_node("store_up", format!("{} can reach the store again", self.settings.node), details)
    }

    /// A line for each job that has failed or owes a run.
    async fn jobs_behind(&self) -> Option<Vec<String>> {
        let records = self.store()?.schedules("").await.ok()?;
        let jobs = self.jobs.borrow();

        let own = records.iter().filter(|record| jobs.iter().any(|job| job.name == record.name));
        Some(own.filter_map(|record| Some(format!("{}: {}", record.name, self.problem(record)?))).collect())
    }

    fn problem(&self, record: &ScheduleRecord) -> Option<String> {
        let JobState { status, last, .. } = JobState::new(record, now());

        // A run is listed as running until the store expires the session that this node has given up.
        let session = self.client.get().and_then(|client| client.session().id);
        let own_lease = record.leader.as_ref().filter(|leader| {
            leader.owner.node == self.settings.node && leader.owner.pid == std::process::id()
        });
        if status.is_running && own_lease.is_some_and(|lease| Some(lease.session) != session) {
            return Some("interrupted".to_owned());
        }

        match (status.failures, status.is_running) {
            (1.., true) => Some("running again, after a failed or interrupted run".to_owned()),
            (1.., false) => Some(last?.result),
            (0, false) if status.overdue > self.settings.timing.renew() => {
                Some(format!("overdue by {}", show(status.overdue)))
            }
            (0, _) => None,
        }
    }
}
