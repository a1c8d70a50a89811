//! Delivers the alerts that no started job sends: those about the store, and those about disabled jobs.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    pin::pin,
    rc::Rc,
    sync::Arc,
    time::Duration,
};

use simba::{
    LeaseName, Simba,
    clock::BootClock,
    schedule::{
        AlertKind,
        alerts::{Alerts, JobAlert, NodeAlert, NodeWording, Route, Rules, WatchedJob, of_node},
    },
};
use tokio::{
    sync::{Mutex, RwLock, SetOnce},
    task::{JoinSet, spawn_local},
};

use super::{hook::wait_for_leftovers, marker::Marker, message::Message, routes};
use crate::{
    exit::{DENIED, Exit, UNAVAILABLE},
    job::{Job, now},
    keeper::{Node, Start},
    output::secret::hide_in_text,
    process::signals::Signals,
    settings::Settings,
    systemd::sd_notify,
};

/// How often the session's status is read. That needs no call, and a shorter outage harms no run.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// A job with alerts.
#[derive(Clone)]
pub(super) struct Watched {
    pub(super) job: Arc<Job>,
    pub(super) state: Arc<WatchedJob>,
}

impl Watched {
    /// Runs a routine check, and drops it at a stop unless it has an alert to deliver. The next process or
    /// another node finds whatever it would have found.
    pub(super) async fn check_until(&self, stop: impl Future, check: impl Future<Output = ()>) {
        let mut check = pin!(check);
        tokio::select! {
            biased;
            _ = stop => {}
            () = &mut check => return,
        }

        if self.state.has_undelivered_alerts() {
            check.await;
        }
    }
}

/// Watches the store for all jobs of this process.
pub(crate) struct Outages {
    pub(super) alerts: Alerts,
    settings: Settings,
    marker: Marker,
    jobs: RefCell<BTreeMap<LeaseName, Watched>>,
    /// The disabled jobs that have a task.
    disabled: RefCell<BTreeSet<LeaseName>>,
    /// Held while an alert about the node is on its way.
    sending: Mutex<()>,
    /// Held for reading during the check of a disabled job.
    checks: RwLock<()>,
    /// Set when this process is about to exit.
    exiting: SetOnce<()>,
}

impl Outages {
    /// Starts before the first connection, because a process may start during an outage. `service` tells it
    /// from the other processes of its host. Must be called within a `LocalSet`.
    pub(crate) fn watch<'a>(
        settings: &Settings,
        service: &str,
        jobs: impl IntoIterator<Item = &'a Arc<Job>>,
    ) -> Rc<Self> {
        let outages = Rc::new(Self {
            alerts: Alerts::new(Arc::new(BootClock), settings.timing),
            settings: settings.clone(),
            marker: Marker::new(settings, service),
            jobs: RefCell::default(),
            disabled: RefCell::default(),
            sending: Mutex::default(),
            checks: RwLock::default(),
            exiting: SetOnce::new(),
        });
        outages.set_jobs(jobs);

        spawn_local(Rc::clone(&outages).follow_session());
        spawn_local(Rc::clone(&outages).send_alerts());
        outages
    }

    fn connected(&self, client: &Simba) {
        self.alerts.connected(client);
        if let Some(lasted) = self.marker.outage()
            && !self.routes().is_empty()
        {
            self.alerts.inherit_outage(lasted);
        }
    }

    fn routes(&self) -> Vec<(Route, Arc<Job>)> {
        routes::of_store_alerts(self.jobs.borrow().values().map(|watched| &watched.job))
    }

    /// Takes all jobs, including the disabled ones.
    pub(crate) fn set_jobs<'a>(self: &Rc<Self>, jobs: impl IntoIterator<Item = &'a Arc<Job>>) {
        let mut watched = BTreeMap::new();
        for job in jobs.into_iter().filter(|job| job.has_alerts()) {
            let rules = Rules {
                delivery_time: job.hook_timeout,
                is_disabled: !job.enabled,
                skips_store_alerts: !job.store_alerts,
                ..Rules::of(&job.options)
            };
            let state = self.alerts.watch(&job.name, rules, routes::of(job));
            watched.insert(job.name.clone(), Watched { job: Arc::clone(job), state });

            if !job.enabled && self.disabled.borrow_mut().insert(job.name.clone()) {
                spawn_local(Rc::clone(self).watch_disabled(job.name.clone()));
            }
        }

        self.alerts.retain(|name| watched.contains_key(name));
        self.jobs.replace(watched);
    }

    pub(super) fn watched(&self, name: &LeaseName) -> Option<Watched> {
        self.jobs.borrow().get(name).cloned()
    }

    /// Reports a job that only other hosts run, because all of them may be down.
    async fn watch_disabled(self: Rc<Self>, name: LeaseName) {
        while let Some(watched) = self.watched(&name).filter(|watched| !watched.job.enabled) {
            let Watched { job, state } = &watched;
            let deliver = async |route, alert: JobAlert| {
                self.call(&Message::of_job(job, &self.settings.node, &alert, ""), route, job).await
            };

            let check = self.checks.read().await;
            // Boxed, so that an idle job takes little memory.
            Box::pin(watched.check_until(self.exiting.wait(), self.alerts.check(state, deliver))).await;
            drop(check);

            tokio::time::sleep(self.alerts.time_until_check(state)).await;
        }
        self.disabled.borrow_mut().remove(&name);
    }

    /// Apart from the alerts, so that a slow hook does not falsify the times.
    async fn follow_session(self: Rc<Self>) {
        loop {
            self.alerts.observe(sd_notify::current_problem().is_some());
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    async fn send_alerts(self: Rc<Self>) {
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            self.send_due(false).await;
        }
    }

    /// Sends what is still undelivered before this process exits, perhaps with this error, unless another
    /// signal asks it to end. Operators often restart services right after an outage.
    pub(crate) async fn finish(self: &Rc<Self>, exit: Option<&Exit>, signals: &mut Signals) {
        let finish = async {
            self.send_due(true).await;
            if let Some(exit) = exit {
                self.report_refusal(exit).await;
            }

            self.exiting.set(()).ok();
            let _no_checks = self.checks.write().await;
            wait_for_leftovers().await;
        };
        tokio::select! {
            biased;
            () = finish => {}
            _ = signals.ending() => {}
        }
    }

    /// Alerts if this process is about to exit because the store refuses it.
    async fn report_refusal(self: &Rc<Self>, exit: &Exit) {
        let _turn = self.sending.lock().await;
        let mut routes = self.routes();
        routes.retain(|(route, _)| self.marker.is_due(*route));

        if !matches!(exit.code, DENIED | UNAVAILABLE) || routes.is_empty() {
            return;
        }
        self.marker.begin(now());

        let details = format!(
            "Simba exits, so no job starts on this node. While that lasts, this alert is repeated at most once\n\
             an hour. Fix the cause, and restart Simba.\n\n\
             Cause:     {}\nDiagnose:  simba doctor",
            hide_in_text(&exit.message)
        );
        let node = &self.settings.node;
        let alert = of_node(AlertKind::StoreDown, node, format!("the store refuses {node}"), details);
        let alert = Rc::new(Message::from(alert));

        let mut calls = JoinSet::new();
        for (route, job) in routes {
            let outages = Rc::clone(self);
            let alert = Rc::clone(&alert);
            calls.spawn_local(async move {
                let is_delivered = outages.call(&alert, route, &job).await;
                outages.marker.sent_beginning(route, is_delivered);
            });
        }
        calls.join_all().await;
    }

    /// Connects to the store as a service, and alerts if the store refuses that.
    pub(crate) async fn connect(
        self: &Rc<Self>,
        settings: Settings,
        start: &Start,
        signals: &mut Signals,
    ) -> Result<Rc<Node>, Exit> {
        let exit = match Node::for_service(settings, start, signals).await {
            Ok(node) => {
                self.connected(&node.client);
                return Ok(node);
            }
            Err(exit) => exit,
        };

        self.finish(Some(&exit), signals).await;
        Err(exit)
    }

    async fn send_due(&self, is_exiting: bool) {
        let _turn = self.sending.lock().await;
        self.alerts
            .report(is_exiting, async |route, jobs, alert| self.send(route, &jobs, &alert).await)
            .await;
    }

    /// Returns whether the route, which these jobs have, has delivered the alert.
    async fn send(&self, route: Route, jobs: &[LeaseName], alert: &NodeAlert) -> bool {
        let wording = NodeWording { node: &self.settings.node, lease: self.settings.timing.lease() };
        let message = match alert {
            NodeAlert::Unreachable(since) => {
                self.marker.begin(*since);
                wording
                    .unreachable(*since, sd_notify::current_problem().as_deref().map(hide_in_text).as_deref())
            }
            NodeAlert::Unreadable { jobs, cause } => {
                self.marker.begin(now());
                wording.unreadable(jobs, &hide_in_text(cause))
            }
            NodeAlert::Unwritable { jobs, cause } => {
                self.marker.begin(now());
                wording.unwritable(jobs, &hide_in_text(cause))
            }
            NodeAlert::Summary { lasted, jobs } => {
                self.marker.sending_end(route);
                wording.summary(*lasted, jobs.as_deref())
            }
        };

        let jobs = jobs.iter().filter_map(|name| Some(self.watched(name)?.job));
        let Some(job) = routes::sender(route, jobs) else { return false };

        let is_delivered = self.call(&message.into(), route, &job).await;
        if is_delivered && matches!(alert, NodeAlert::Summary { .. }) {
            self.marker.delivered_end(route);
        } else if is_delivered {
            self.marker.sent_beginning(route, true);
        }
        is_delivered
    }

    async fn call(&self, alert: &Message, route: Route, job: &Job) -> bool {
        let Some(call) = alert.call(route, job, &[]) else { return false };
        call.run(job, &self.settings).await.is_ok()
    }
}
