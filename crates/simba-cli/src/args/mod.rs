//! The command line. The doc comments here are its help texts; `help.rs` adds headings and examples.

mod global;
pub(crate) mod help;
mod operations;
mod schedules;

use std::{ffi::OsString, num::NonZeroUsize, path::PathBuf, time::Duration};

use clap::{Args, Parser, Subcommand, ValueEnum};
use simba::{LeaseName, group::MOST_PARTITIONS, schedule::Missed};

pub(crate) use self::{
    global::Global,
    operations::*,
    schedules::{PauseArgs, ScheduleArgs},
};
use crate::{address::Address, duration, exit::BUSY};

/// Leader election, distributed locks and run-once cron on the database that you already have.
///
/// All hosts share one store. The owner of a lease runs the command, and gets a fencing token. Simba terminates the command before the
/// store can give the lease to another host.
#[derive(Debug, Parser)]
#[command(name = "simba", version, max_term_width = 100, disable_help_subcommand = true)]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) global: Global,
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// The commands.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Run a command once under a distributed lock.
    ///
    /// Exits with the command's own code. Exits with 75 if another process holds the lease, and with 79 if the lease was lost while
    /// the command ran: simba terminates the command before another process can hold the lease.
    Run(RunArgs),
    /// Run a service on one host at a time (leader election).
    ///
    /// Runs the command while this node leads, terminates it when the lease is lost, and competes again.
    Lead(LeadArgs),
    /// Run a command on a schedule, each time on one host.
    ///
    /// The leader claims each scheduled time in the store before the run. So at most one host runs it, even if the leader dies. A
    /// command that fails does not stop the schedule. After three failures in a row, the host lets another one lead.
    #[command(override_usage = "simba every [OPTIONS] <NAME> <--every|--cron|--after> [-- <COMMAND>...]")]
    Every(EveryArgs),
    /// List schedules with their last and next runs.
    Jobs(JobsArgs),
    /// Run a schedule's command now, on the host that leads it.
    ///
    /// The run never overlaps a scheduled one. Exits with 75 if the leader does not start it in time; then nothing runs. With --wait
    /// it exits with the command's own code, or
    /// with 79 if the run was interrupted.
    Trigger(TriggerArgs),
    /// List the last 20 runs of a schedule, newest first.
    History(ScheduleArgs),
    /// Pause a schedule on all hosts.
    ///
    /// After this returns, no scheduled run is claimed. A run in progress continues, and `simba trigger` still starts one.
    Pause(PauseArgs),
    /// Resume a paused schedule.
    ///
    /// The schedule continues with its next scheduled time. Paused runs are not made up.
    Resume(ScheduleArgs),
    /// Remove a schedule or group that no host runs from all views.
    ///
    /// Deletes its history and ends its pause. Its token stays. Exits with 75 if a host still leads it.
    Retire(ScheduleArgs),
    /// Check that simba runs on this host and reaches its store.
    ///
    /// Exits with 0 if it does, and with 1 if not: use it as a container's health check. It asks the processes of this user, or of all
    /// users as root, on the same store: `run`, `lead`, `every`, `join`, and programs with the library that are drainable. A standby is
    /// healthy, and so is a process on a drained host.
    Health(HealthArgs),
    /// Share partitions between hosts, and run a command for each.
    ///
    /// The live members of the group share the partitions evenly. To move a partition, its old member sends TERM to the command. The new member
    /// starts when no process of that command is left. A command that exits starts again after a renew interval.
    Join(JoinArgs),
    /// Check that the lease is still held.
    ///
    /// Exits with 0 if the term is valid, and with 79 if not. Call it before each step that only the current owner may start. It asks the
    /// process that runs the command, not the store.
    Check(CheckArgs),
    /// Report that the command is not hung.
    ///
    /// Under --progress-timeout, call it after each step of the work. Exits with 0 if the term is valid, and with 79 if not. It does not
    /// call the store.
    Progress,
    /// List leases.
    Status(StatusArgs),
    /// List partition groups, or the partitions of one group.
    ///
    /// Exits with 1 if that group has no member.
    Groups(GroupsArgs),
    /// Change the partitions of a group, or the slots of a semaphore.
    ///
    /// Members with the old number hand their partitions over within a renew interval, then wait. Members with the new number start
    /// when the last old partition is free. Keys then belong to other partitions than before.
    Resize(ResizeArgs),
    /// List the nodes that hold leases or stand by.
    Nodes,
    /// Show leaders, nodes, groups and jobs live in this terminal.
    ///
    /// Tab selects the next pane, the arrow and Page keys scroll it, q quits. It changes nothing in the store. Without a terminal it
    /// prints the current state, and exits.
    Top,
    /// Serve the web UI, JSON and metrics of the whole store.
    ///
    /// To ask one node whether it is healthy or leads, use --listen of `lead`, `every` and `join`.
    Serve(ServeArgs),
    /// Show who holds a lease or a semaphore.
    ///
    /// Exits with 0 if it is held, and with 1 if it is free.
    Who(WhoArgs),
    /// Wait until a lease is free, or held.
    ///
    /// Exits with 124 after --timeout. Another process may take a free lease before you act. To work under a lease, use `simba run`.
    Wait(WaitArgs),
    /// Make the leader on this host hand over its lease.
    ///
    /// Returns when the command has exited and the lease is released. A scheduled run may finish first. Exit code 1 if no process here
    /// leads, 75 if it takes too long or the leader cannot be asked; a handover that has begun continues.
    StepDown(StepDownArgs),
    /// Move all work off this host for a while.
    ///
    /// All processes of this user, or of all users as root, hand over their leases and acquire none until the drain ends.
    /// Group members leave, then rejoin. Services that start during the drain wait, and `run` exits with 75 unless it has --wait. Runs of
    /// `every` and commands under `run` may finish as long as --timeout says. If work continues, or the store still shows leases of this
    /// host, it lists them and exits with 75. Use --end to end a drain early.
    Drain(DrainArgs),
    /// Free a lease that another node holds.
    ///
    /// The token names the term, so that a newer term stays. `simba who NAME --field token` prints it. The store raises the token of
    /// the lease. The old owner keeps working until its next renewal, and until then only the token stops its writes.
    ForceRelease(ForceReleaseArgs),
    /// Raise fencing tokens, or delete those of unused names.
    #[command(subcommand)]
    Tokens(TokensCommand),
    /// Terminate another node's session, and free its leases.
    Evict(EvictArgs),
    /// Print changes of leases, one per line.
    Watch(WatchArgs),
    /// Print, create or check the store's tables.
    #[command(subcommand)]
    Schema(SchemaCommand),
    /// Show or check the settings.
    #[command(subcommand)]
    Config(ConfigCommand),
    /// Check the store's settings, privileges and latency.
    ///
    /// Exits with 69 if leases do not work there.
    Doctor(DoctorArgs),
    /// Test that a resource rejects stale fencing tokens.
    ///
    /// Exits with 1 if the resource breaks a rule. ADAPTER is a program of yours that uses the resource. "ADAPTER write TOKEN VALUE"
    /// exits with 0 if the resource accepted the
    /// write, and with 10 if it refused it. "ADAPTER read" prints the current value. SIMBA_FENCE_RESOURCE names the resource, another
    /// one for each rule.
    ///
    /// The test starts the adapter about 5,000 times, up to eight at once.
    FenceTest(FenceTestArgs),
    /// Print a completion script for a shell.
    Completions {
        /// The shell.
        shell: clap_complete::Shell,
    },
    /// Print the manual page of simba, or of a command.
    Man {
        /// The command, as in `simba man run` or `simba man schema apply`.
        #[arg(value_name = "COMMAND")]
        verb: Vec<String>,
    },
    /// Demonstrate a failover and a fenced write.
    ///
    /// The leader of three nodes is paused, another node replaces it, and the late write of the old leader is rejected.
    Demo(DemoArgs),
    /// A node of the demo and of the tests.
    #[command(name = "__node", hide = true)]
    Node(NodeArgs),
    /// The process that ends a command in time.
    #[command(name = "__guard", hide = true)]
    Guard(crate::guard::GuardArgs),
    /// Becomes the command.
    #[command(name = "__exec", hide = true)]
    Exec(crate::guard::ExecArgs),
}

/// The command to run, and how to terminate it.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Command")]
pub(crate) struct CommandArgs {
    /// The grace period between the stop signal and KILL when the lease is lost. [default: a fifth of the lease duration, at most 10s]
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    pub(crate) kill_after: Option<Duration>,
    /// The signal that asks the command to exit.
    #[arg(long, value_name = "SIGNAL", default_value = "TERM")]
    pub(crate) stop_signal: String,
    /// Terminate the command after this time, with exit code 124.
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    pub(crate) max_run: Option<Duration>,
    /// Terminate the command and step down if it does not call `simba progress` at least this often.
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    pub(crate) progress_timeout: Option<Duration>,
    /// What to do with the command when the lease is lost.
    #[arg(long, value_enum, default_value_t, value_name = "WHAT")]
    pub(crate) on_loss: OnLoss,
    /// Run this line in a shell instead of a command.
    #[arg(short = 'c', value_name = "LINE", conflicts_with = "command")]
    pub(crate) shell: Option<String>,
    /// Let the command see SIMBA_URL.
    #[arg(long)]
    pub(crate) keep_url: bool,
    /// Pass standard input to the command even if it is not a terminal.
    #[arg(long, conflicts_with = "no_stdin")]
    pub(crate) pass_stdin: bool,
    /// Pass no standard input to the command, even if it is a terminal.
    #[arg(long)]
    pub(crate) no_stdin: bool,
    /// Publish this address while this node leads, for `simba who NAME --field address`.
    #[arg(long, value_name = "URL")]
    pub(crate) advertise: Option<String>,
    /// Wait a random time, up to this long, before the first attempt.
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    pub(crate) jitter: Option<Duration>,
    /// The command and its arguments.
    #[arg(last = true, value_name = "COMMAND", help_heading = None::<&str>)]
    pub(crate) command: Vec<OsString>,
}

/// What to do with the command when the lease is lost.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum OnLoss {
    /// Terminate it before another process can hold the lease.
    #[default]
    Kill,
    /// Unsafe: only send USR1, and let it run beside the next owner. The signal comes --kill-after before the lease expires, or at once
    /// if the lease is lost otherwise. `simba check` then returns 79. Simba exits with the command's own code.
    Notify,
}

#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("keyed_or_advertised").args(["key", "advertise"]))]
pub(crate) struct RunArgs {
    /// The lease.
    pub(crate) name: LeaseName,
    #[command(flatten)]
    pub(crate) key: crate::key::KeyArg,
    /// Wait for the lease, and for a store that is asleep or restarts, for ever or at most this long.
    #[arg(long, value_name = "DURATION", num_args = 0..=1, default_missing_value = "forever", value_parser = parse_wait)]
    pub(crate) wait: Option<Wait>,
    /// Let this many commands run at once. NAME is then a semaphore, independent of the lease with that name.
    ///
    /// The command gets its slot in SIMBA_SLOT. All hosts must give the same number; `simba resize` changes it.
    #[arg(long, value_name = "COUNT", value_parser = slots(), conflicts_with_all = ["key", "advertise"])]
    pub(crate) slots: Option<u32>,
    /// Hold the lease at least this long, even if the command exits sooner.
    ///
    /// Use it when several hosts start the same quick command by cron. Their clocks differ, so the first host may be done before the
    /// second one asks. A signal ends this wait. A lost lease is not taken again.
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    pub(crate) hold_at_least: Option<Duration>,
    /// Write the result to this file as JSON: for example whether the command ran, or the lease was busy or lost.
    ///
    /// Use it when the command has the same exit codes as simba. Two runs at the same time need two files.
    #[arg(long, value_name = "FILE")]
    pub(crate) result_file: Option<PathBuf>,
    /// Exit with this code instead of 75 if the lease is busy.
    #[arg(long, value_name = "CODE")]
    pub(crate) busy_exit_code: Option<u8>,
    /// Exit with 0 if the lease is busy, and print nothing, so that cron sends no mail.
    #[arg(long, conflicts_with = "busy_exit_code")]
    pub(crate) busy_ok: bool,
    #[command(flatten)]
    pub(crate) command: CommandArgs,
}

impl RunArgs {
    /// The exit code if the lease is busy.
    pub(crate) fn busy_code(&self) -> u8 {
        if self.busy_ok { 0 } else { self.busy_exit_code.unwrap_or(BUSY) }
    }
}

/// How long to wait for a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wait {
    Forever,
    AtMost(Duration),
}

fn slots() -> clap::builder::RangedI64ValueParser<u32> {
    clap::value_parser!(u32).range(1..=i64::from(simba::semaphore::MAX_SLOTS))
}

fn parse_wait(text: &str) -> Result<Wait, String> {
    if text == "forever" {
        return Ok(Wait::Forever);
    }
    let read = duration::parse(text).map(Wait::AtMost);
    read.map_err(|why| format!("{why}. If {text:?} is the lease, write it before --wait"))
}

/// Who may use the web UI.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Web UI")]
pub(crate) struct LoginArgs {
    /// Read the web UI's password from the first line of this file. Also SIMBA_LISTEN__PASSWORD, which is the password itself.
    #[arg(long, value_name = "FILE")]
    pub(crate) password_file: Option<PathBuf>,
    /// Let everyone who has the password run, pause and resume jobs in the web UI.
    #[arg(long)]
    pub(crate) allow_actions: bool,
}

/// The web UI of a process that runs a command.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Web UI")]
pub(crate) struct ListenArgs {
    /// Serve health checks, metrics and the web UI at this address, such as 127.0.0.1:7462. Any address except loopback needs a
    /// password.
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) listen: Option<Address>,
    #[command(flatten)]
    pub(crate) login: LoginArgs,
}

#[derive(Debug, Args)]
pub(crate) struct ServeArgs {
    /// Serve the web UI at this address. Any address except loopback needs a password.
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:7462", help_heading = "Web UI")]
    pub(crate) listen: Address,
    #[command(flatten)]
    pub(crate) login: LoginArgs,
}

#[derive(Debug, Args)]
pub(crate) struct LeadArgs {
    /// The lease.
    pub(crate) name: LeaseName,
    /// Let this many hosts lead at once, each with its slot in SIMBA_SLOT. NAME is then a semaphore, as with `simba run --slots`.
    #[arg(long, value_name = "COUNT", value_parser = slots(), conflicts_with = "advertise")]
    pub(crate) slots: Option<u32>,
    /// What to do when the command exits.
    #[arg(long, value_enum, default_value_t, value_name = "WHAT")]
    pub(crate) on_exit: OnExit,
    #[command(flatten)]
    pub(crate) page: ListenArgs,
    #[command(flatten)]
    pub(crate) command: CommandArgs,
}

/// What to do when the command exits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum OnExit {
    /// Step down for a renew interval, then compete again.
    #[default]
    Contend,
    /// Keep leading, and run it again after a second.
    Restart,
    /// Release the lease, and exit with the command's code.
    Quit,
}

#[derive(Debug, Args)]
pub(crate) struct JoinArgs {
    /// The group.
    pub(crate) group: LeaseName,
    /// Number of partitions, the same for all members. A member with another number than the first one waits until `simba resize`.
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..=i64::from(MOST_PARTITIONS)))]
    pub(crate) partitions: u32,
    /// Keep the partitions of a lost member free for it this long. Give each member a --node label that stays the same.
    #[arg(long, value_name = "DURATION", default_value = "0s", value_parser = duration::parse)]
    pub(crate) grace: Duration,
    /// Move at most this many partitions at a time. [default: a 16th of all, at least 4]
    #[arg(long, value_name = "COUNT")]
    pub(crate) moves: Option<NonZeroUsize>,
    #[command(flatten)]
    pub(crate) page: ListenArgs,
    #[command(flatten)]
    pub(crate) command: CommandArgs,
}

#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("when").required(true).args(["every", "cron", "after"]))]
pub(crate) struct EveryArgs {
    /// The schedule, and the lease of its leader.
    pub(crate) name: LeaseName,
    /// Run at the multiples of this time since 1970 (UTC), which are the same on every host.
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    pub(crate) every: Option<Duration>,
    /// With --every: schedule each run this much later.
    #[arg(long, value_name = "DURATION", conflicts_with_all = ["cron", "after"], value_parser = duration::parse)]
    pub(crate) offset: Option<Duration>,
    /// Run by a cron expression of five fields: minute hour day month weekday. Or @hourly, @daily, @midnight, @weekly, @monthly, @yearly.
    ///
    /// If both day and weekday are given, either is enough, as in cron. If one of them begins with *, a day must fit both.
    #[arg(long, value_name = "EXPRESSION")]
    pub(crate) cron: Option<String>,
    /// With --cron: the time zone of the expression, such as Europe/Berlin.
    #[arg(long, value_name = "ZONE", conflicts_with_all = ["every", "after"], default_value = "UTC")]
    pub(crate) tz: String,
    /// Run this long after the end of the previous run. Nothing is claimed, and a new leader starts over.
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    pub(crate) after: Option<Duration>,
    /// What to do with missed runs: once, skip, last=N, younger=DURATION.
    ///
    /// A run is missed when no node leads, or when the previous run takes too long.
    /// once: one late run in place of all missed ones. skip: no late run.
    /// last=N: a late run for each of the latest N, one after the other.
    /// younger=DURATION: like once, but only if the latest is no older than that.
    #[arg(long, value_name = "WHAT", default_value = "once", conflicts_with = "after", value_parser = simba::jobs::text::missed, verbatim_doc_comment)]
    pub(crate) missed: Missed,
    /// Repeat a run in the next term if its end was not recorded: its command was interrupted, or the store did not answer just then.
    #[arg(long, conflicts_with = "after")]
    pub(crate) at_least_once: bool,
    /// With --at-least-once: restart one run at most this often, then give up on it. [default: no limit]
    #[arg(long, value_name = "COUNT", requires = "at_least_once")]
    pub(crate) max_restarts: Option<u32>,
    /// Store the last lines of the command's standard error for `simba history`. Everybody who can read the store can read them.
    #[arg(long)]
    pub(crate) history_stderr: bool,
    /// Delay each run by a random time, up to this long.
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    pub(crate) spread: Option<Duration>,
    /// Let a new leader wait this long before its first run.
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    pub(crate) initial_delay: Option<Duration>,
    /// Print the next COUNT scheduled times in the schedule's time zone, and run nothing.
    #[arg(long, value_name = "COUNT")]
    pub(crate) next: Option<u32>,
    #[command(flatten)]
    pub(crate) page: ListenArgs,
    #[command(flatten)]
    pub(crate) command: CommandArgs,
}

#[derive(Debug, Args)]
pub(crate) struct JobsArgs {
    /// List only schedules whose names begin with this.
    #[arg(value_name = "PREFIX", default_value = "")]
    pub(crate) prefix: String,
}

#[derive(Debug, Args)]
pub(crate) struct TriggerArgs {
    /// The schedule.
    pub(crate) name: LeaseName,
    /// Wait for the end of the run, and exit with the command's code.
    #[arg(long)]
    pub(crate) wait: bool,
    /// How long to wait for the start: an earlier run may still be in progress.
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = duration::parse)]
    pub(crate) timeout: Duration,
}

#[derive(Debug, Args)]
pub(crate) struct HealthArgs {
    /// Check only the process of this lease, schedule or group.
    pub(crate) name: Option<LeaseName>,
    /// How long to wait for an answer.
    #[arg(long, value_name = "DURATION", default_value = "5s", value_parser = duration::parse)]
    pub(crate) timeout: Duration,
}

#[derive(Debug, Args)]
pub(crate) struct CheckArgs {
    /// Require the term to stay valid for this long.
    #[arg(long, value_name = "DURATION", default_value = "0s", value_parser = duration::parse)]
    pub(crate) min: Duration,
}
