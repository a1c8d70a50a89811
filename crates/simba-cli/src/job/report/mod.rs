//! Tells people about a job: by hooks, alerts, mail, and warnings in the views.
//!
//! All of it runs beside the schedule and under no lease, so it delays no run and no handover. The hooks of
//! one job run in order, and so do its alerts: a monitor must not hear of a failure after the success that
//! followed it.

mod alerts;
mod hook;
mod marker;
mod message;
mod outage;
mod outbox;
mod reporter;
mod requirements;
mod routes;

pub(crate) use outage::Outages;
pub(super) use outbox::{Outbox, Queues};
pub(super) use reporter::Reporter;
pub(crate) use routes::outage_warnings;

use std::{process::ExitCode, rc::Rc, sync::Arc};

use simba::schedule::{AlertKind, alerts::of_node};

use super::Job;
use crate::{
    duration::show,
    exit::{Exit, NO, USAGE},
    output::log,
    process::runtime::block_on,
    settings::Settings,
};
use hook::{DEFAULT_TIMEOUT, Hook};
use message::Message;

/// Reports until the job's election has stopped. The calls that are left by then share one more timeout.
pub(super) async fn serve(reporter: Rc<Reporter>, queues: Queues) {
    let deliver = async {
        tokio::join!(reporter.run_hooks(queues.hooks), alerts::serve(&reporter, queues.reports));
    };
    let give_up = async {
        reporter.election.ended().await;
        let timeout = reporter.job().hook_timeout.unwrap_or(DEFAULT_TIMEOUT);
        tokio::time::sleep(timeout).await;

        let name = reporter.election.name();
        log::warn(format!(
            "cancelled the remaining hooks of \"{name}\", {} after the job stopped",
            show(timeout)
        ));
    };

    tokio::select! {
        biased;
        () = deliver => {}
        () = give_up => {}
        () = reporter.publish_warnings() => {}
    }
}

/// Why hooks or the mailer of a job cannot work on this host, as far as that shows without running them.
pub(crate) fn broken_hooks(job: &Job) -> Vec<String> {
    Hook::ALL.into_iter().filter_map(|hook| Some(format!("{hook} {}", hook.check(job).err()?))).collect()
}

/// Sends one alert to everybody who gets alerts from these jobs, with or without `store_alerts`.
pub(crate) fn send_test_alert(jobs: &[Arc<Job>], settings: &Settings) -> Result<ExitCode, Exit> {
    let details = "Somebody ran simba with --test-alert. Nothing is wrong.".to_owned();
    let subject = format!("test alert from {}", settings.node);
    let alert = Message::from(of_node(AlertKind::Test, &settings.node, subject, details));
    let routes = routes::of_node(jobs);
    if routes.is_empty() {
        return Err(Exit::new(USAGE, "there is nobody to alert; set on_alert or mail_to"));
    }

    block_on(async {
        let mut code = ExitCode::SUCCESS;
        for (route, job) in routes {
            let Some(call) = alert.call(route, &job, &[]) else { continue };
            match (call.run(&job, settings).await, call.hook) {
                (Ok(()), Hook::Mailer) => {
                    log::info(format!("sendmail accepted a test alert for {}", job.mail_to))
                }
                (Ok(()), hook) => log::info(format!("{hook} of \"{}\" accepted a test alert", job.name)),
                (Err(_), _) => code = NO.into(),
            }
        }
        hook::wait_for_leftovers().await;
        Ok(code)
    })
}
