//! The command line. The texts here are its documentation.

use std::{ffi::OsString, num::NonZeroUsize, path::PathBuf, time::Duration};

use clap::{Args, Parser, Subcommand, ValueEnum};
use simba::{FencingToken, LeaseName, SessionId, group::MOST_PARTITIONS, schedule::Missed};

use crate::{address::Address, duration, exit::BUSY, output::Format};

/// Run work on exactly one of several machines at a time.
///
/// The machines share a store. The holder of a lease works, and gets a fencing token. Simba stops the work before the store can give
/// the lease to another machine.
#[derive(Debug, Parser)]
#[command(name = "simba", version, max_term_width = 100, disable_help_subcommand = true, after_help = EXAMPLES)]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) global: Global,
    #[command(subcommand)]
    pub(crate) command: Command,
}

const EXAMPLES: &str = "Examples:
  simba run backup -- /usr/local/bin/backup    run a command unless another host runs it
  simba lead mailer -- /usr/local/bin/mailer   keep a service running on one of several hosts
  simba every report --every 1h -- report      run a job each hour, each time on one host
  simba status                                 show who holds which lease

All hosts need the same store: set --url, SIMBA_URL or /etc/simba.toml.";

const OUTPUT: &str = "Output";

/// The options of every verb.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Store and lease")]
pub(crate) struct Global {
    /// Use this store: sqlite:PATH, postgres://.., mysql://.., redis://.., etcd://.. or zk://.. (put URLs with passwords in SIMBA_URL).
    #[arg(long, global = true, value_name = "URL")]
    pub(crate) url: Option<String>,
    /// Read the store's URL from the first line of this file. Also SIMBA_URL_FILE.
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) url_file: Option<String>,
    /// Read this configuration file and no other. Also SIMBA_CONFIG.
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// Separate names from those of other namespaces in the same store.
    #[arg(long, global = true, value_name = "NAME")]
    pub(crate) namespace: Option<String>,
    /// Refuse every store but the one with this identity, which `simba status` prints. Also SIMBA_STORE_ID.
    #[arg(long, global = true, value_name = "ID")]
    pub(crate) store_id: Option<String>,
    /// Show this label for the node. [default: the host name]
    #[arg(long, global = true, value_name = "LABEL")]
    pub(crate) node: Option<String>,
    /// How long the store keeps a lease that is not renewed. Also SIMBA_SESSION__LEASE_DURATION. [default: 15s]
    #[arg(long, global = true, value_name = "DURATION")]
    pub(crate) lease: Option<String>,
    /// Time between renewals. [default: a third of the lease]
    #[arg(long, global = true, value_name = "DURATION")]
    pub(crate) renew: Option<String>,
    /// How much faster or slower than the store's clock this one may run, from 0 to below 0.5. [default: 0.01]
    #[arg(long, global = true, value_name = "FRACTION")]
    pub(crate) drift: Option<String>,
    /// Time taken off every deadline for safety. [default: 50ms]
    #[arg(long, global = true, value_name = "DURATION")]
    pub(crate) margin: Option<String>,
    /// How long to try to reach the store. [default: 5s]
    #[arg(long, global = true, value_name = "DURATION")]
    pub(crate) connect_timeout: Option<String>,
    /// Print data as text for people, or as JSON for programs.
    #[arg(short, long, global = true, help_heading = OUTPUT, value_enum, default_value_t, value_name = "FORMAT")]
    pub(crate) output: Format,
    /// The same as --output json.
    #[arg(long, global = true, help_heading = OUTPUT)]
    pub(crate) json: bool,
    /// Print messages on standard error as text, or as one JSON document per line.
    #[arg(long, global = true, help_heading = OUTPUT, value_enum, default_value_t, value_name = "FORMAT")]
    pub(crate) log_format: Format,
    /// Fail instead of asking a question.
    #[arg(long, global = true, help_heading = OUTPUT)]
    pub(crate) no_input: bool,
    /// Print only data, warnings and errors.
    #[arg(short, long, global = true, help_heading = OUTPUT)]
    pub(crate) quiet: bool,
    /// Print every event of the session and the lease.
    #[arg(short, long, global = true, help_heading = OUTPUT)]
    pub(crate) verbose: bool,
}

impl Global {
    #[must_use]
    pub(crate) fn format(&self) -> Format {
        if self.json { Format::Json } else { self.output }
    }
}

/// The verbs.
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Take a lease, run a command once, release the lease.
    ///
    /// Exits with the command's own code. Exits with 75 if another process holds the lease, and with 79 if the lease was lost while
    /// the command ran: simba ends the command before another process can hold the lease.
    Run(RunArgs),
    /// Run a command while this process leads, end it when the lease is lost, and contend again.
    Lead(LeadArgs),
    /// Run a command on a schedule, each time on one of the hosts where this runs.
    ///
    /// The leader claims each planned instant in the store before the run. So at most one host runs it, even if the leader dies. A
    /// command that fails ends neither the schedule nor the leadership.
    Every(EveryArgs),
    /// List schedules: pattern, last run, next run, and where.
    Jobs(JobsArgs),
    /// Run a schedule's command now, on the host that leads the schedule, beside no planned run.
    ///
    /// Exits with 75 if the leader does not start it in time; then nothing runs. With --wait it exits with the command's own code, or
    /// with 79 if the run was interrupted.
    Trigger(TriggerArgs),
    /// Check for a container's probe whether simba runs here and reaches its store. Exit code 0 if it does, 1 if not.
    ///
    /// Asks the processes of this user, or of all users as root, on the same store: `run`, `lead`, `every`, `join`, and programs with the
    /// library that are drainable. A process that stands by is healthy.
    Health(HealthArgs),
    /// Join a partition group, and run the command for each partition of this member.
    ///
    /// The live members share the partitions evenly. To move a partition, its old member sends TERM to the command. The new member
    /// starts when no process of that command is left. A command that exits starts again after a renew interval.
    Join(JoinArgs),
    /// Check inside a command whether its term is valid. Exit code 0 if it is, 79 if not.
    ///
    /// Call it before each step that only the present owner may begin: simba check --min 2s || exit. It asks the process that runs the
    /// command, not the store.
    Check(CheckArgs),
    /// List leases.
    Status(StatusArgs),
    /// List partition groups and their members, or the partitions of one group. Exit code 1 if that group has no member.
    Groups(GroupsArgs),
    /// Change the number of partitions of a group.
    ///
    /// Members with the old number hand their partitions over within a renew interval, then wait. Members with the new number start
    /// when the last old partition is free. Keys then belong to other partitions than before.
    Resize(ResizeArgs),
    /// List the processes that hold leases or stand by.
    Nodes,
    /// Show the whole store live in this terminal: who leads what, nodes, groups, jobs, and why terms ended.
    ///
    /// Tab chooses the next part, the arrow and Page keys scroll it, q ends. It changes nothing in the store. Without a terminal it prints
    /// what the store holds now, and ends.
    Top,
    /// Show the whole store as a live page: who leads what, nodes, groups, jobs, and why terms ended.
    ///
    /// The page changes nothing in the store. Beside it are JSON and metrics. To ask one node whether it works or leads, use --listen of
    /// `lead`, `every` and `join`.
    Serve(ServeArgs),
    /// Show one lease. Exit code 0 if it is held, 1 if it is free.
    Who(WhoArgs),
    /// Wait until a lease is free, or held. Exit code 124 if that takes too long.
    ///
    /// Another process may take a free lease before you act. To work under a lease, use `simba run`.
    Wait(WaitArgs),
    /// Ask the leader on this host to hand over, for example before a deploy.
    ///
    /// Returns when the command has ended and the lease is released. A scheduled run may finish first. Exit code 1 if no process here
    /// leads, 75 if it takes too long or the leader cannot be asked; a handover that has begun continues all the same.
    StepDown(StepDownArgs),
    /// Ask all processes of this user on this host, or of all users as root, to hand over everything, and to take nothing for a while.
    ///
    /// Group members leave, then rejoin. Services that start during the drain wait, and `run` exits with 75 unless it has --wait. Runs of
    /// `every` and commands under `run` may finish as long as --timeout says. What goes on, and what the store still shows of this host,
    /// is named, with exit code 75. Use --end to end a drain early.
    Drain(DrainArgs),
    /// Free a lease that another process holds, in an incident.
    ///
    /// The token names the term, so that a newer term stays. `simba who NAME --field token` prints it. The store raises the token of
    /// the lease. The old owner works on until its next renewal, and until then only the token stops its writes.
    ForceRelease(ForceReleaseArgs),
    /// Raise fencing tokens after the store has lost data, or forget those of names that are used once.
    #[command(subcommand)]
    Tokens(TokensCommand),
    /// End the session of another process, in an incident. All its leases become free at once.
    Evict(EvictArgs),
    /// Print changes of leases, one per line, until stopped.
    Watch(WatchArgs),
    /// Print, create or check the store's tables.
    #[command(subcommand)]
    Schema(SchemaCommand),
    /// Show or check the settings.
    #[command(subcommand)]
    Config(ConfigCommand),
    /// Measure the store, and look for weaknesses. Exit code 69 if leases do not work there.
    Doctor(DoctorArgs),
    /// Test whether a resource refuses the writes of an old owner. Exit code 1 if it breaks a rule.
    ///
    /// ADAPTER is a program of yours that uses the resource. "ADAPTER write TOKEN VALUE" exits with 0 if the resource accepted the
    /// write, and with 10 if it refused it. "ADAPTER read" prints the present value. SIMBA_FENCE_RESOURCE names the resource, another
    /// one for each rule.
    ///
    /// The test starts the adapter about 5,000 times, up to eight at once.
    FenceTest(FenceTestArgs),
    /// Print a completion script for a shell.
    Completions {
        /// The shell.
        shell: clap_complete::Shell,
    },
    /// Print the manual page of simba, or of one of its verbs.
    Man {
        /// The verb, as in `simba man run` or `simba man schema apply`.
        verb: Vec<String>,
    },
    /// Show a failover: of three nodes the leader freezes, another one replaces it, and its late write is refused.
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

/// The command to run, and how to end it.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Command")]
pub(crate) struct CommandArgs {
    /// Time between the stop signal and the kill when the lease is lost. [default: a fifth of the lease, at most 10s]
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    pub(crate) kill_after: Option<Duration>,
    /// Ask the command to end by this signal.
    #[arg(long, value_name = "SIGNAL", default_value = "TERM")]
    pub(crate) stop_signal: String,
    /// End the command after this time, with exit code 124.
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    pub(crate) max_run: Option<Duration>,
    /// What to do with the command when the lease is lost.
    #[arg(long, value_enum, default_value_t, value_name = "WHAT")]
    pub(crate) on_loss: OnLoss,
    /// Run this line in a shell instead of a command.
    #[arg(short = 'c', value_name = "LINE", conflicts_with = "command")]
    pub(crate) shell: Option<String>,
    /// Let the command see SIMBA_URL.
    #[arg(long)]
    pub(crate) keep_url: bool,
    /// Pass standard input to the command even if it is no terminal.
    #[arg(long, conflicts_with = "no_stdin")]
    pub(crate) pass_stdin: bool,
    /// Pass no standard input to the command, even if it is a terminal.
    #[arg(long)]
    pub(crate) no_stdin: bool,
    /// Wait a random part of this time before the first attempt.
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    pub(crate) jitter: Option<Duration>,
    /// The command and its arguments.
    #[arg(last = true, value_name = "COMMAND", help_heading = None::<&str>)]
    pub(crate) command: Vec<OsString>,
}

/// What to do with the command when the lease is lost.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum OnLoss {
    /// End it before another process can hold the lease.
    #[default]
    Kill,
    /// Unsafe: only send USR1, and let it run beside the next owner. The signal comes --kill-after before the lease expires, or at once
    /// if the lease is lost otherwise. `simba check` then returns 79. Simba exits with the command's own code.
    Notify,
}

#[derive(Debug, Args)]
pub(crate) struct RunArgs {
    /// The lease.
    pub(crate) name: LeaseName,
    /// Wait for the lease, and for a store that is asleep or restarts, for ever or at most this long.
    #[arg(long, value_name = "DURATION", num_args = 0..=1, default_missing_value = "forever", value_parser = parse_wait)]
    pub(crate) wait: Option<Wait>,
    /// Hold the lease at least this long, even if the command ends sooner.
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

fn parse_wait(text: &str) -> Result<Wait, String> {
    if text == "forever" {
        return Ok(Wait::Forever);
    }
    let read = duration::parse(text).map(Wait::AtMost);
    read.map_err(|why| format!("{why}. If {text:?} is the lease, write it before --wait"))
}

/// Who may read the page.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Page")]
pub(crate) struct LoginArgs {
    /// Read the password for the page from the first line of this file. Also SIMBA_LISTEN__PASSWORD, which is the password itself.
    #[arg(long, value_name = "FILE")]
    pub(crate) password_file: Option<PathBuf>,
}

/// The page of a process that runs a command.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Page")]
pub(crate) struct ListenArgs {
    /// Serve health checks, metrics and a page at this address, such as 127.0.0.1:7462. Other addresses than this host's own need a
    /// password.
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) listen: Option<Address>,
    #[command(flatten)]
    pub(crate) login: LoginArgs,
}

#[derive(Debug, Args)]
pub(crate) struct ServeArgs {
    /// Serve the page at this address. Other addresses than this host's own need a password.
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:7462", help_heading = "Page")]
    pub(crate) listen: Address,
    #[command(flatten)]
    pub(crate) login: LoginArgs,
}

#[derive(Debug, Args)]
pub(crate) struct LeadArgs {
    /// The lease.
    pub(crate) name: LeaseName,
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
    /// Step down for a renew interval, then contend again.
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
    /// With --every: plan each run this much later.
    #[arg(long, value_name = "DURATION", conflicts_with_all = ["cron", "after"], value_parser = duration::parse)]
    pub(crate) offset: Option<Duration>,
    /// Run by a cron pattern of five fields: minute hour day month weekday. Or @hourly, @daily, @midnight, @weekly, @monthly, @yearly.
    ///
    /// If both day and weekday are given, either is enough, as in cron. If one of them begins with *, a day must fit both.
    #[arg(long, value_name = "PATTERN")]
    pub(crate) cron: Option<String>,
    /// With --cron: the time zone of the pattern, such as Europe/Berlin.
    #[arg(long, value_name = "ZONE", conflicts_with_all = ["every", "after"], default_value = "UTC")]
    pub(crate) tz: String,
    /// Run this long after the end of the previous run. Nothing is claimed, and a new leader starts over.
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    pub(crate) after: Option<Duration>,
    /// What to do with missed instants: once, skip, last=N, younger=DURATION.
    ///
    /// An instant is missed when no process leads, or when the previous run takes too long.
    /// once: one late run in place of all missed ones. skip: no late run.
    /// last=N: a late run for each of the latest N, one after the other.
    /// younger=DURATION: like once, but only if the latest is no older than that.
    #[arg(long, value_name = "WHAT", default_value = "once", conflicts_with = "after", value_parser = simba::jobs::text::missed, verbatim_doc_comment)]
    pub(crate) missed: Missed,
    /// Repeat a run in the next term if its end was not recorded: its command was cut off, or the store did not answer just then.
    #[arg(long, conflicts_with = "after")]
    pub(crate) at_least_once: bool,
    /// Delay each run by a random part of this time.
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    pub(crate) spread: Option<Duration>,
    /// Let a new leader wait this long before its first run.
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    pub(crate) initial_delay: Option<Duration>,
    /// Print the next COUNT planned instants in the time zone of the pattern, and run nothing.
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
    /// How long to wait for the start: an earlier run may still go on.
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

#[derive(Debug, Args)]
pub(crate) struct StatusArgs {
    /// List only names that begin with this.
    #[arg(value_name = "PREFIX", default_value = "")]
    pub(crate) prefix: String,
    /// List free leases too.
    #[arg(long)]
    pub(crate) all: bool,
}

#[derive(Debug, Args)]
pub(crate) struct StepDownArgs {
    /// The lease.
    pub(crate) name: LeaseName,
    /// Keep the old leader from contending for this long.
    #[arg(long, value_name = "DURATION", default_value = "60s", value_parser = duration::parse)]
    pub(crate) cooldown: Duration,
    /// How long to wait for the handover.
    #[arg(long, value_name = "DURATION", default_value = "60s", value_parser = duration::parse)]
    pub(crate) timeout: Duration,
}

#[derive(Debug, Args)]
pub(crate) struct DrainArgs {
    /// How long the drain lasts.
    #[arg(long = "for", value_name = "DURATION", default_value = "10m", value_parser = duration::parse)]
    pub(crate) long: Duration,
    /// How long to wait for the handovers.
    #[arg(long, value_name = "DURATION", default_value = "60s", value_parser = duration::parse)]
    pub(crate) timeout: Duration,
    /// End the drain now. All processes here contend again, also those that stepped down for another reason.
    #[arg(long, conflicts_with = "long")]
    pub(crate) end: bool,
}

#[derive(Debug, Args)]
pub(crate) struct GroupsArgs {
    /// List the partitions of this group.
    pub(crate) group: Option<LeaseName>,
}

#[derive(Debug, Args)]
pub(crate) struct ResizeArgs {
    /// The group.
    pub(crate) group: LeaseName,
    /// The new number of partitions.
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..=i64::from(MOST_PARTITIONS)))]
    pub(crate) partitions: u32,
}

#[derive(Debug, Args)]
pub(crate) struct WhoArgs {
    /// The lease.
    pub(crate) name: LeaseName,
    /// Print only this field.
    #[arg(long, value_enum, value_name = "FIELD")]
    pub(crate) field: Option<Field>,
}

#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("state").required(true).args(["free", "held"]))]
pub(crate) struct WaitArgs {
    /// The lease.
    pub(crate) name: LeaseName,
    /// Wait until the lease is free.
    #[arg(long)]
    pub(crate) free: bool,
    /// Wait until the lease is held.
    #[arg(long)]
    pub(crate) held: bool,
    /// Wait at most this long.
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    pub(crate) timeout: Option<Duration>,
    /// Time between two looks at the store.
    #[arg(long, value_name = "DURATION", default_value = "200ms", value_parser = duration::parse)]
    pub(crate) every: Duration,
}

#[derive(Debug, Args)]
pub(crate) struct ForceReleaseArgs {
    /// The lease.
    pub(crate) name: LeaseName,
    /// The token of the term to end.
    #[arg(long, value_name = "TOKEN")]
    pub(crate) token: FencingToken,
    /// Do not ask for confirmation.
    #[arg(long)]
    pub(crate) yes: bool,
}

#[derive(Debug, Subcommand)]
pub(crate) enum TokensCommand {
    /// Give each later owner of a lease a token above this one.
    ///
    /// Use it if a resource refuses the writes of every new owner, because it has accepted a higher token before the store lost its
    /// data. The present owner ends its term at the next renewal, and takes the lease again under the new token. A `simba run`
    /// ends its command instead and exits with 79, so wait until it is done.
    Raise(RaiseArgs),
    /// Delete the last tokens of names that are used once, such as order.4711.
    ///
    /// A store keeps the last token of each name, so that no token repeats. Only Redis can do without, if the URL of every process has
    /// tokens=clock. Names that are held or waited for stay, and those of schedules.
    Forget(ForgetArgs),
}

#[derive(Debug, Args)]
pub(crate) struct RaiseArgs {
    /// The lease.
    pub(crate) name: LeaseName,
    /// The highest token that the resource has accepted.
    #[arg(long, value_name = "TOKEN")]
    pub(crate) above: FencingToken,
}

#[derive(Debug, Args)]
pub(crate) struct ForgetArgs {
    /// The names that begin with this text. "" stands for all.
    pub(crate) prefix: String,
    /// Only names that nobody has acquired for this long, at least 1d.
    #[arg(long, value_name = "DURATION", default_value = "30d", value_parser = duration::parse)]
    pub(crate) unused_for: Duration,
    /// Do not ask for confirmation.
    #[arg(long)]
    pub(crate) yes: bool,
}

#[derive(Debug, Args)]
pub(crate) struct EvictArgs {
    /// The session, as `simba who NAME` prints it.
    pub(crate) session: SessionId,
    /// Do not ask for confirmation.
    #[arg(long)]
    pub(crate) yes: bool,
}

/// A field of a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Field {
    /// The node and its process.
    Owner,
    /// The fencing token.
    Token,
    /// The node.
    Node,
    /// The milliseconds until the lease is free if its owner dies now.
    Remaining,
}

#[derive(Debug, Args)]
pub(crate) struct WatchArgs {
    /// Watch only names that begin with this.
    #[arg(value_name = "PREFIX", default_value = "")]
    pub(crate) prefix: String,
    /// Time between two looks at the store; longer if each look takes long. Changes that are undone in between do not appear.
    #[arg(long, value_name = "DURATION", default_value = "200ms", value_parser = duration::parse)]
    pub(crate) every: Duration,
}

#[derive(Debug, Subcommand)]
pub(crate) enum SchemaCommand {
    /// Print the statements that create the tables.
    Print,
    /// Print the statements that give a user the rights that leases need, and no more.
    Grants,
    /// Create the tables if they are missing.
    Apply {
        /// Do not ask for confirmation.
        #[arg(long)]
        yes: bool,
    },
    /// Check whether the tables are there, and their version. Exit code 1 if they are missing or of another version.
    Check,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ConfigCommand {
    /// Print every setting with its value and its source.
    Show,
    /// Report all faults of the settings, without connecting to the store. Exit code 64 or 78 if there are any.
    Check,
}

#[derive(Debug, Args)]
pub(crate) struct FenceTestArgs {
    /// The program that writes to the resource and reads it, with its first arguments.
    #[arg(last = true, value_name = "ADAPTER")]
    pub(crate) adapter: Vec<OsString>,
}

#[derive(Debug, Args)]
pub(crate) struct DoctorArgs {
    /// Exit with 1 if there are warnings.
    #[arg(long)]
    pub(crate) strict: bool,
}

#[derive(Debug, Args)]
pub(crate) struct DemoArgs {
    /// The lease time of the demo, from 500ms to 10s.
    #[arg(long, value_name = "DURATION", default_value = "2s", value_parser = duration::parse)]
    pub(crate) lease_time: Duration,
}

#[derive(Debug, Args)]
pub(crate) struct NodeArgs {
    /// The lease.
    pub(crate) name: LeaseName,
    /// The database of the fenced ledger.
    #[arg(long)]
    pub(crate) ledger: Option<PathBuf>,
}
