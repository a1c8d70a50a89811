//! Delivers the alerts about the store, each once for the whole process.

use std::{cell::RefCell, collections::BTreeSet, rc::Rc, sync::Arc, time::Duration};

use simba::{
    LeaseName, PlannedInstant, Simba,
    clock::BootClock,
    schedule::alerts::{Alerts, JobBehind, NodeAlert},
};
use tokio::{sync::Mutex, task::spawn_local};

use super::{
    hook::{Hook, wait_for_leftovers},
    message::{Alert, advice},
};
use crate::{
    duration::show, job::Job, output, sd_notify, secret::hide_in_text, settings::Settings, shorten::list,
    signals::Signals,
};

/// How often the session's status is read. That needs no call, and a shorter outage harms no run.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Watches the store for all jobs of this process.
pub(crate) struct Outages {
    pub(super) alerts: Alerts,
    settings: Settings,
    jobs: RefCell<Vec<Arc<Job>>>,
    /// Held while an alert is on its way.
    sending: Mutex<()>,
}

impl Outages {
    /// Starts before the first connection, because a process may start during an outage. Must be called
    /// within a `LocalSet`.
    pub(crate) fn watch<'a>(settings: &Settings, jobs: impl IntoIterator<Item = &'a Arc<Job>>) -> Rc<Self> {
        let outages = Rc::new(Self {
            alerts: Alerts::new(Arc::new(BootClock), settings.timing),
            settings: settings.clone(),
            jobs: RefCell::default(),
            sending: Mutex::default(),
        });
        outages.set_jobs(jobs);

        spawn_local(Rc::clone(&outages).follow_session());
        spawn_local(Rc::clone(&outages).send_alerts());
        outages
    }

    pub(crate) fn connected(&self, client: &Simba) {
        self.alerts.connected(client);
    }

    pub(crate) fn set_jobs<'a>(&self, jobs: impl IntoIterator<Item = &'a Arc<Job>>) {
        let jobs: Vec<_> = jobs.into_iter().filter(|job| job.enabled && job.has_alerts()).cloned().collect();
        let names: BTreeSet<_> = jobs.iter().map(|job| &job.name).collect();

        self.alerts.retain(|name| names.contains(name));
        self.jobs.replace(jobs);
    }

    /// Apart from the alerts, so that a slow hook does not falsify the times.
    async fn follow_session(self: Rc<Self>) {
        loop {
            self.alerts.observe(sd_notify::current_trouble().is_some());
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    async fn send_alerts(self: Rc<Self>) {
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            self.send_due(false).await;
        }
    }

    /// Sends what is still owed before this process exits, unless another signal asks it to end. Operators
    /// often restart services right after an outage.
    pub(crate) async fn finish(&self, signals: &mut Signals) {
        let finish = async {
            self.send_due(true).await;
            wait_for_leftovers().await;
        };
        tokio::select! {
            biased;
            () = finish => {}
            _ = signals.ending() => {}
        }
    }

    async fn send_due(&self, is_exiting: bool) {
        let _turn = self.sending.lock().await;
        if !self.jobs.borrow().is_empty() {
            self.alerts.report(is_exiting, async |alert| self.send(alert).await).await;
        }
    }

    /// Returns the jobs whose own hook or recipients have got the alert.
    async fn send(&self, alert: &NodeAlert) -> Vec<LeaseName> {
        let message = match alert {
            NodeAlert::Unreachable(since) => self.unreachable(*since),
            NodeAlert::Unreadable(jobs) => self.unreadable(jobs),
            NodeAlert::Summary { lasted, jobs } => self.summary(*lasted, jobs.as_deref()),
        };

        let jobs = self.jobs.borrow().clone();
        let mut reached = Vec::new();
        for (sender, call) in message.calls_for_all(&jobs) {
            let is_served = |job: &&Arc<Job>| match call.hook {
                Hook::Mailer => !job.mail_to.is_empty(),
                _ => job.on_alert == sender.on_alert,
            };
            if call.run(&sender, &self.settings).await.is_ok() {
                reached.extend(jobs.iter().filter(is_served).map(|job| job.name.clone()));
            }
        }
        reached
    }

    fn unreachable(&self, since: PlannedInstant) -> Alert {
        let details = format!(
            "No job starts on this node until the store is back. Running jobs are terminated before their\n\
             lease of {} expires; set a longer lease to let them survive longer outages.\n\n\
             Since:     {}\nCause:     {}\nDiagnose:  simba doctor",
            show(self.settings.timing.lease()),
            output::instant(since),
            hide_in_text(&sd_notify::current_trouble().unwrap_or_else(|| "it does not respond".to_owned())),
        );
        Alert::of_node("store_down", format!("{} cannot reach the store", self.settings.node), details)
    }

    fn unreadable(&self, jobs: &[(LeaseName, String)]) -> Alert {
        let names: Vec<_> = jobs.iter().map(|(name, _)| name.to_string()).collect();
        let details = format!(
            "The store renews this node's leases, but refuses other calls. Its jobs may not start, and it\n\
             cannot tell whether they are overdue.\n\n\
             Seen for:  {}\nCause:     {}\nDiagnose:  simba doctor",
            list(&names),
            hide_in_text(jobs.first().map_or("unknown", |(_, why)| why)),
        );
        Alert::of_node(
            "store_down",
            format!("{} cannot read the state of its jobs", self.settings.node),
            details,
        )
    }

    fn summary(&self, lasted: Duration, jobs: Option<&[JobBehind]>) -> Alert {
        // A webhook may post nothing but the subject.
        let mut subject = format!("{} can reach the store again", self.settings.node);
        for (has_lost_run, label) in [(true, "runs were lost"), (false, "still behind")] {
            let named = jobs.into_iter().flatten().filter(|job| job.has_lost_run == has_lost_run);
            let names: Vec<_> = named.map(|job| job.name.to_string()).collect();
            if !names.is_empty() {
                subject += &format!("; {label}: {}", list(&names));
            }
        }

        let line = |job: &JobBehind| format!("{}: {}\n", job.name, advice(&job.name, &job.advice, &[]));
        let aftermath = match jobs {
            Some([]) => "So far, no job is failing or overdue.".to_owned(),
            Some(jobs) => format!(
                "If it has terminated runs, set a longer lease than {}.\n\n{}",
                show(self.settings.timing.lease()),
                jobs.iter().map(line).collect::<String>()
            ),
            None => "The state of the jobs could not be read.".to_owned(),
        };

        let details = format!(
            "The outage lasted about {}.\n{aftermath}\nAny other job that turns out to be affected sends an alert of its own.",
            show(lasted)
        );
        Alert::of_node("store_up", subject, details)
    }
}
