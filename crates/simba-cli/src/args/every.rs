//! The arguments of `every`.

use std::time::Duration;

use clap::Args;
use simba::{
    LeaseName,
    schedule::{Missed, ScheduleOptions},
};

use super::{CommandArgs, ListenArgs, PlacementArgs, run::slots};
use crate::{duration, job::mail};

#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("when").required(true).args(["every", "cron", "after"]))]
pub(crate) struct EveryArgs {
    /// Name of the schedule, and of the lease that its leader holds.
    pub(crate) name: LeaseName,
    /// Run at this interval. It counts from the Unix epoch (UTC), so all hosts agree on the scheduled times.
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    pub(crate) every: Option<Duration>,
    /// With --every: shift each scheduled time later by this amount.
    #[arg(long, value_name = "DURATION", conflicts_with_all = ["cron", "after"], value_parser = duration::parse)]
    pub(crate) offset: Option<Duration>,
    /// Run on a five-field cron expression (minute hour day month weekday), or @hourly, @daily, @midnight,
    /// @weekly, @monthly or @yearly.
    ///
    /// As in cron, if both day and weekday are restricted, a date may match either. If one of them starts
    /// with *, a date must match both.
    #[arg(long, value_name = "EXPRESSION")]
    pub(crate) cron: Option<String>,
    /// With --cron: the time zone of the expression, such as Europe/Berlin.
    #[arg(long, value_name = "ZONE", conflicts_with_all = ["every", "after"], default_value = "UTC")]
    pub(crate) tz: String,
    /// Run with this fixed delay after the previous run finishes. A new
    /// leader counts the delay from the end of the last recorded run.
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    pub(crate) after: Option<Duration>,
    /// What to do with missed runs: once, skip, last=N, younger=DURATION.
    ///
    /// A run is missed (a misfire) if no host leads, the store is down, or the previous run continues.
    /// once: catch up with a single run.
    /// skip: do not catch up.
    /// last=N: catch up on the latest N missed runs, one at a time.
    /// younger=DURATION: like once, unless the latest missed run is older than DURATION.
    #[arg(long, value_name = "POLICY", default_value = "once", conflicts_with = "after", value_parser = simba::jobs::text::missed, verbatim_doc_comment)]
    pub(crate) missed: Missed,
    /// Only the latest run counts, as for a poller or a backup: once a scheduled run, a repair or a
    /// manual run has succeeded, earlier runs are no longer owed. This does not change which runs start.
    #[arg(long)]
    pub(crate) latest_only: bool,
    /// Let the next leader restart a run whose completion was not recorded, because the command was
    /// interrupted or the store was unreachable. A run that `simba trigger` has started is not restarted.
    #[arg(long, conflicts_with = "after")]
    pub(crate) at_least_once: bool,
    /// With --at-least-once: abandon a run after this many restarts. [default: no limit]
    #[arg(long, value_name = "COUNT", requires = "at_least_once")]
    pub(crate) max_restarts: Option<u32>,
    /// Retry a failed run up to COUNT times, with the same run ID. After a graceful stop, the next leader
    /// starts a pending retry, unless the run was manual. No retry starts at or after the next scheduled
    /// time, except for a late run under --missed last=N.
    #[arg(long, value_name = "COUNT", default_value_t = 0)]
    pub(crate) retries: u32,
    /// With --retries: wait this long before each retry. [default: 10s]
    #[arg(long, value_name = "DURATION", requires = "retries", value_parser = duration::parse)]
    pub(crate) retry_delay: Option<Duration>,
    /// After a stop signal, let a run in progress continue for this long before passing the signal on. A
    /// second signal cuts the wait short, and Ctrl-C skips it.
    #[arg(long, value_name = "DURATION", default_value = "60s", value_parser = duration::parse, help_heading = "Stopping the command")]
    pub(crate) grace: Duration,
    /// Wait for this lock before each run. It keeps jobs apart on all hosts, and excludes `simba run NAME`.
    #[arg(long, value_name = "NAME")]
    pub(crate) lock: Option<LeaseName>,
    /// With --lock: make it a semaphore that admits COUNT runs at a time.
    #[arg(long, value_name = "COUNT", requires = "lock", value_parser = slots())]
    pub(crate) slots: Option<u32>,
    /// Exit codes that count as success, separated by commas. 0 always does.
    #[arg(long, value_name = "CODES", value_delimiter = ',')]
    pub(crate) success_codes: Vec<u8>,
    /// Run STRING with /bin/sh -c when the job starts to fail, is overdue, hangs or recovers, and when an
    /// outage of the store begins or ends.
    ///
    /// The hook gets SIMBA_ALERT and SIMBA_SUBJECT, and a complete message on standard input.
    #[arg(long, value_name = "STRING")]
    pub(crate) on_alert: Option<String>,
    /// Count the job as overdue if a run has not started this long after its scheduled time. [default: 60s,
    /// or 1h in a queue that keeps moving]
    #[arg(long, value_name = "DURATION", value_parser = duration::positive)]
    pub(crate) overdue_after: Option<Duration>,
    /// Repeat the alert at this interval while the job is still failing, overdue or hung. [default: never]
    #[arg(long, value_name = "DURATION", value_parser = duration::positive)]
    pub(crate) remind_after: Option<Duration>,
    /// Mail each run's output, up to 1 MiB, and the alerts to these comma-separated addresses. Needs
    /// sendmail.
    #[arg(long, value_name = "ADDRESSES")]
    pub(crate) mail_to: Option<mail::Recipients>,
    /// With --mail-to: the sender's address.
    #[arg(long, value_name = "ADDRESS", requires = "mail_to")]
    pub(crate) mail_from: Option<mail::Address>,
    /// Send a test alert to --on-alert and --mail-to, and exit without running the command.
    #[arg(long, conflicts_with = "next")]
    pub(crate) test_alert: bool,
    /// Run STRING with /bin/sh -c after a run has failed its last attempt, or was interrupted, abandoned or
    /// missed.
    ///
    /// The hook gets SIMBA_JOB, SIMBA_OUTCOME, SIMBA_EXIT_CODE and SIMBA_ERROR, and the end of the command's
    /// output on standard input.
    #[arg(long, value_name = "STRING")]
    pub(crate) on_failure: Option<String>,
    /// Like --on-failure, after a run has succeeded.
    #[arg(long, value_name = "STRING")]
    pub(crate) on_success: Option<String>,
    /// Terminate a hook that runs longer than this. [default: 60s]
    #[arg(long, value_name = "DURATION", value_parser = duration::positive)]
    pub(crate) hook_timeout: Option<Duration>,
    /// Save the last lines of the command's standard error for `simba history`. Anyone with read access to
    /// the store can see them.
    #[arg(long)]
    pub(crate) history_stderr: bool,
    /// Delay each run by a random time, up to this long.
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    pub(crate) spread: Option<Duration>,
    /// After becoming leader, wait this long before the first run. A job that moves because of --balance or
    /// --priority does not wait. [default: the rest of the delay of --after, or none]
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    pub(crate) initial_delay: Option<Duration>,
    /// Print the next COUNT scheduled times in the schedule's time zone, and exit without running anything.
    #[arg(long, value_name = "COUNT")]
    pub(crate) next: Option<u32>,
    #[command(flatten)]
    pub(crate) placement: PlacementArgs,
    #[command(flatten)]
    pub(crate) page: ListenArgs,
    #[command(flatten)]
    pub(crate) command: CommandArgs,
}

impl EveryArgs {
    pub(crate) fn schedule_options(&self) -> ScheduleOptions {
        let mut options = ScheduleOptions::default();
        options.missed = self.missed;
        options.latest_only = self.latest_only;
        options.at_least_once = self.at_least_once;
        options.max_restarts = self.max_restarts;
        options.retries = Some(self.retries);
        options.retry_delay = self.retry_delay;
        options.jitter = self.spread;
        options.initial_delay = self.initial_delay;
        options.progress_timeout = self.command.progress_timeout;
        options.overdue_after = self.overdue_after;
        options.remind_after = self.remind_after;
        options.lock = self.lock.clone();
        options.slots = self.slots;
        options.balance = self.placement.balance;
        options.priority = self.placement.priority;
        options.preempt_delay = self.placement.preempt_delay;
        options
    }
}
