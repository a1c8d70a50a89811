//! Delivers the alerts of a process on routes that are slow, and break together or separately.

use std::{slice, sync::Arc};

use simba::{
    Election, LeaseName, PlannedInstant,
    backend::NodeLabel,
    schedule::{
        Run,
        alerts::{
            Advice, Alerts, Condition, JobAlert, JobWording, NodeAlert, NodeWording, Route, WatchedJob,
        },
    },
};
use tokio::{sync::mpsc, time::sleep};

use super::Place;
use crate::{
    jobs::{
        definition::{RECIPIENTS, route_to},
        evidence::{Advised, Alert},
    },
    site::ms,
};

fn recipient_of(route: Route) -> usize {
    (0..RECIPIENTS.len()).find(|recipient| route_to(*recipient) == route).unwrap()
}

impl Place {
    pub(super) async fn report_job(
        self,
        index: usize,
        alerts: Arc<Alerts>,
        job: Arc<WatchedJob>,
        election: Election,
        mut outcomes: mpsc::UnboundedReceiver<Run>,
    ) {
        let deliver = async |route, alert: JobAlert| self.mail_job_alert(index, route, &alert).await;

        loop {
            tokio::select! {
                biased;
                Some(run) = outcomes.recv() => alerts.on_outcome(&job, &run, &deliver).await,
                () = election.ended() => return,
                () = sleep(alerts.time_until_check(&job)) => alerts.check(&job, &deliver).await,
            }
        }
    }

    pub(super) async fn report_disabled_job(self, index: usize, alerts: Arc<Alerts>, job: Arc<WatchedJob>) {
        let deliver = async |route, alert: JobAlert| {
            self.scene.note("alert about a disabled job", format_args!("job-{index} from n{}", self.node));
            self.mail_job_alert(index, route, &alert).await
        };

        loop {
            sleep(alerts.time_until_check(&job).max(ms(1_000))).await;
            if self.disabled.lock().unwrap().contains(&index) {
                let _sending = self.sending.read().await;
                alerts.check(&job, &deliver).await;
            }
        }
    }

    pub(super) async fn report_outages(self, alerts: Arc<Alerts>) {
        // As in the product, a slow delivery does not delay the observations.
        let observe = async {
            loop {
                sleep(ms(1_000)).await;
                alerts.observe(false);
            }
        };
        let report = async {
            loop {
                sleep(ms(1_000)).await;
                let _sending = self.sending.read().await;
                alerts.report(false, async |route, _, alert| self.mail_node_alert(route, &alert).await).await;
            }
        };

        tokio::select! {
            biased;
            () = observe => {}
            () = report => {}
        }
    }

    async fn mail_job_alert(&self, index: usize, route: Route, alert: &JobAlert) -> bool {
        let recipient = recipient_of(route);
        if !self.mail(recipient, &[index]).await {
            return false;
        }

        let change = &alert.change;
        let kind = match change.condition {
            Condition::Healthy => "recovered",
            Condition::Failing => "failing",
            Condition::Overdue => "overdue",
            Condition::Hung => "hung",
        };
        self.record_alert(index, kind, &alert.advice, recipient, Some(change.number));
        self.record_commands(index, &self.message(index, alert));
        true
    }

    fn message(&self, index: usize, alert: &JobAlert) -> simba::schedule::Alert {
        let job = &self.scene.evidence().jobs[index];
        let wording = JobWording {
            node: &self.label(),
            name: &LeaseName::new(&job.name).unwrap(),
            when: &job.loads.iter().rev().find_map(|load| load.settings.as_ref()).unwrap().when,
            remind_after: None,
            is_command: false,
            has_time_limit: false,
            now: PlannedInstant::from_millis(self.scene.now()).unwrap(),
        };
        wording.alert(alert)
    }

    fn label(&self) -> NodeLabel {
        NodeLabel::new(&format!("host-{}", self.host)).unwrap()
    }

    fn record_commands(&self, index: usize, message: &simba::schedule::Alert) {
        for rest in message.details.split("simba ").skip(1) {
            let line = rest.split(['`', '\n']).next().unwrap().to_owned();
            let only_reads = ["history", "jobs"].iter().any(|subcommand| line.starts_with(subcommand));
            if !only_reads {
                self.scene.evidence().jobs[index].advice.push(Advised { line, run: message.run.clone() });
            }
        }
    }

    pub(super) async fn mail_node_alert(&self, route: Route, alert: &NodeAlert) -> bool {
        let (event, named) = match alert {
            NodeAlert::Unreachable(_) => ("unreachable", Vec::new()),
            NodeAlert::Unreadable { .. } => ("unreadable", Vec::new()),
            NodeAlert::Unwritable { .. } => ("unwritable", Vec::new()),
            NodeAlert::Summary { jobs, .. } => ("summary", jobs.iter().flatten().collect()),
        };
        let index_of =
            |name: &str| self.scene.evidence().jobs.iter().position(|job| job.name == name).unwrap();
        let indices: Vec<_> = named.iter().map(|job| index_of(job.name.as_str())).collect();

        let recipient = recipient_of(route);
        if !self.mail(recipient, &indices).await {
            return false;
        }

        self.scene.note(event, format_args!("n{} to {recipient}", self.node));
        let kind = if event == "summary" { "store_up" } else { "store_down" };
        let seen =
            Alert { at: self.scene.now(), node: self.node, recipient, kind, number: None, offer: None };
        self.scene.evidence().nodes[self.node].alerts.push(seen);

        for (index, job) in indices.into_iter().zip(named) {
            let wording = NodeWording { node: &self.label(), lease: self.scene.timing.lease() };
            self.record_commands(index, &wording.summary(ms(0), Some(slice::from_ref(job))));
            self.record_alert(index, "store_up", &job.advice, recipient, None);
        }
        true
    }

    /// Sends a message about these jobs. It takes a while, so that crashes hit deliveries.
    async fn mail(&self, recipient: usize, jobs: &[usize]) -> bool {
        let duration = self.scene.site.state().rng.pick(&[50, 50, 2_000, 10_000]);
        sleep(ms(duration)).await;

        let now = self.scene.now();
        let evidence = self.scene.evidence();
        let is_down =
            evidence.recipient_faults.iter().any(|(down, span)| *down == recipient && span.contains(&now));
        let is_broken = evidence.nodes[self.node].mailer_faults.iter().any(|span| span.contains(&now));
        if is_broken || (is_down && now < evidence.calm_from) {
            self.scene.note("failed mail", format_args!("n{} to {recipient}, jobs {jobs:?}", self.node));
            return false;
        }
        true
    }

    fn record_alert(
        &self,
        index: usize,
        kind: &'static str,
        advice: &Advice,
        recipient: usize,
        number: Option<u64>,
    ) {
        self.scene.note(
            kind,
            format_args!("job-{index} from n{} to {recipient}, {number:?}, {advice:?}", self.node),
        );

        let offer = if let Advice::Trigger { at, .. } = advice { Some(at.as_millis()) } else { None };
        let alert = Alert { at: self.scene.now(), node: self.node, recipient, kind, number, offer };
        self.scene.evidence().jobs[index].alerts.push(alert);
    }
}
