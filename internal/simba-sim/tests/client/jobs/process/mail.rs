//! Delivers the alerts of a process to one recipient, through a mailer that is slow and can break.

use std::sync::Arc;

use simba::{
    Election, LeaseName,
    schedule::{
        Run,
        alerts::{Advice, Alerts, Condition, JobAlert, NodeAlert, WatchedJob},
    },
};
use tokio::{sync::mpsc, time::sleep};

use super::Place;
use crate::{jobs::evidence::Alert, site::ms};

impl Place {
    pub(super) async fn report_job(
        self,
        index: usize,
        alerts: Arc<Alerts>,
        job: Arc<WatchedJob>,
        election: Election,
        mut outcomes: mpsc::UnboundedReceiver<Run>,
    ) {
        let deliver = async |alert: &JobAlert| {
            let kind = match alert.change.condition {
                Condition::Healthy => "recovered",
                Condition::Failing => "failing",
                Condition::Overdue => "overdue",
                Condition::Hung => "hung",
            };

            let is_delivered = self.mail(&[index]).await;
            if is_delivered {
                self.record_alert(index, kind, &alert.advice);
            }
            is_delivered
        };

        loop {
            tokio::select! {
                biased;
                Some(run) = outcomes.recv() => alerts.on_outcome(&job, &run, &deliver).await,
                () = election.ended() => return,
                () = sleep(alerts.time_until_check(&job)) => alerts.check(&job, &deliver).await,
            }
        }
    }

    pub(super) async fn report_outages(self, alerts: Arc<Alerts>) {
        loop {
            sleep(ms(1_000)).await;
            alerts.observe(false);
            alerts.report(false, async |alert| self.mail_node_alert(alert).await).await;
        }
    }

    /// Returns the jobs whose recipients it has reached.
    pub(super) async fn mail_node_alert(&self, alert: &NodeAlert) -> Vec<LeaseName> {
        let names: Vec<_> =
            self.scene.evidence().jobs.iter().map(|job| LeaseName::new(&job.name).unwrap()).collect();
        let (event, named) = match alert {
            NodeAlert::Unreachable(_) => ("unreachable", Vec::new()),
            NodeAlert::Unreadable(_) => ("unreadable", Vec::new()),
            NodeAlert::Summary { jobs, .. } => ("summary", jobs.iter().flatten().collect()),
        };
        let indices: Vec<_> =
            named.iter().map(|job| names.iter().position(|name| *name == job.name).unwrap()).collect();

        if !self.mail(&indices).await {
            return Vec::new();
        }

        self.scene.note(event, format_args!("n{}", self.node));
        for (index, job) in indices.into_iter().zip(named) {
            self.record_alert(index, "store_up", &job.advice);
        }
        names
    }

    /// Sends a mail about these jobs. It takes a while, so that crashes hit deliveries.
    async fn mail(&self, jobs: &[usize]) -> bool {
        let duration = self.scene.site.state().rng.pick(&[50, 50, 2_000, 10_000]);
        let delivery = self.scene.now()..self.scene.now() + duration;

        // It counts as failed until it has succeeded, because a crash drops this task.
        for job in jobs {
            self.scene.evidence().jobs[*job].failed_deliveries.push(delivery.clone());
        }
        sleep(ms(duration)).await;

        let now = self.scene.now();
        let mut evidence = self.scene.evidence();
        if evidence.nodes[self.node].mailer_faults.iter().any(|span| span.contains(&now)) {
            self.scene.note("failed mail", format_args!("n{}, jobs {jobs:?}", self.node));
            return false;
        }

        for job in jobs {
            let failed = &mut evidence.jobs[*job].failed_deliveries;
            failed.remove(failed.iter().position(|span| *span == delivery).unwrap());
        }
        true
    }

    fn record_alert(&self, index: usize, kind: &'static str, advice: &Advice) {
        self.scene.note(kind, format_args!("job-{index} from n{}, {advice:?}", self.node));
        let offer = match *advice {
            Advice::Trigger { at, had_started } => Some((at.as_millis(), had_started)),
            _ => None,
        };

        let alert = Alert { at: self.scene.now(), node: self.node, kind: kind.to_owned(), offer };
        self.scene.evidence().jobs[index].alerts.push(alert);
    }
}
