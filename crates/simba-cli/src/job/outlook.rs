//! Says who leads a job, and when its next run is. Otherwise a nightly job would log nothing for hours.

use std::{sync::Arc, time::Duration};

use simba::Election;

use super::Job;
use crate::{
    output::{self, log},
    systemd::sd_notify,
};

/// A node calls itself a standby only after this time, in which it acquires a free lease.
const SETTLING: Duration = Duration::from_secs(1);

/// A job's leader and its next run, such as `web-1 leads, next run at 2027-01-01T03:00:00Z`.
pub(super) async fn describe(job: &Job, election: &Election) -> String {
    let leader = match election.leader().await {
        Ok(Some(leader)) if leader.is_this_client => "this node leads".to_owned(),
        Ok(Some(leader)) => format!("{} leads", leader.owner.node),
        Ok(None) => "no leader yet".to_owned(),
        // The renewals report a store that fails.
        Err(_) => "leader unknown".to_owned(),
    };
    format!("{leader}, {}", next_run(job))
}

fn next_run(job: &Job) -> String {
    match job.next_run() {
        Some(next) => format!("next run at {}", output::local(&job.when, next)),
        None => format!("runs {:#}", job.when),
    }
}

/// Reports each change of this node's role, to the log and the service manager.
pub(super) async fn report_roles(job: Arc<Job>, election: Election) {
    let name = &job.name;
    loop {
        let stand_by = async {
            tokio::time::sleep(SETTLING).await;
            log::info(format!("standing by for \"{name}\"; {}", describe(&job, &election).await));
            election.elected().await
        };
        let elected = tokio::select! {
            biased;
            term = election.elected() => term,
            term = stand_by => term,
        };
        let Some(term) = elected else { return };

        log::info(format!("leading \"{name}\" with token {}; {}", term.token(), next_run(&job)));
        sd_notify::status(&format!("leading, token {}", term.token()));

        term.revoked().await;
        sd_notify::status("standing by");
    }
}
