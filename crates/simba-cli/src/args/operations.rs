//! The arguments of the commands that inspect and operate a store.

use std::{ffi::OsString, path::PathBuf, time::Duration};

use clap::{Args, Subcommand, ValueEnum};
use simba::{FencingToken, LeaseName, SessionId, group::MOST_PARTITIONS};

use crate::duration;

#[derive(Debug, Args)]
pub(crate) struct StatusArgs {
    /// List only names that begin with this.
    #[arg(value_name = "PREFIX", default_value = "")]
    pub(crate) prefix: String,
    /// List the held keys of this family of keyed locks.
    #[arg(long, value_name = "FAMILY", conflicts_with = "prefix")]
    pub(crate) keys: Option<LeaseName>,
    /// List free leases too.
    #[arg(long)]
    pub(crate) all: bool,
}

#[derive(Debug, Args)]
pub(crate) struct StepDownArgs {
    /// The lease.
    pub(crate) name: LeaseName,
    /// Keep the old leader from competing for this long.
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
    /// End the drain now. All processes here compete again, also those that stepped down for another reason.
    #[arg(long, conflicts_with = "long")]
    pub(crate) end: bool,
}

#[derive(Debug, Args)]
pub(crate) struct GroupsArgs {
    /// List the partitions of this group.
    pub(crate) group: Option<LeaseName>,
}

#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("count").required(true))]
pub(crate) struct ResizeArgs {
    /// The group or the semaphore.
    pub(crate) group: LeaseName,
    /// The new number of partitions of a group.
    #[arg(long, group = "count", value_name = "COUNT", value_parser = clap::value_parser!(u32).range(1..=i64::from(MOST_PARTITIONS)))]
    pub(crate) partitions: Option<u32>,
    /// The new number of slots of a semaphore. Running commands keep their permits.
    #[arg(long, group = "count", value_name = "COUNT", value_parser = super::slots())]
    pub(crate) slots: Option<u32>,
}

#[derive(Debug, Args)]
pub(crate) struct WhoArgs {
    /// The lease.
    pub(crate) name: LeaseName,
    #[command(flatten)]
    pub(crate) key: crate::key::KeyArg,
    /// Print only this field.
    #[arg(long, value_enum, value_name = "FIELD")]
    pub(crate) field: Option<Field>,
}

#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("state").required(true).args(["free", "held"]))]
pub(crate) struct WaitArgs {
    /// The lease.
    pub(crate) name: LeaseName,
    #[command(flatten)]
    pub(crate) key: crate::key::KeyArg,
    /// Wait until the lease is free.
    #[arg(long)]
    pub(crate) free: bool,
    /// Wait until the lease is held.
    #[arg(long)]
    pub(crate) held: bool,
    /// Wait at most this long.
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    pub(crate) timeout: Option<Duration>,
    /// The polling interval.
    #[arg(long, value_name = "DURATION", default_value = "200ms", value_parser = duration::parse)]
    pub(crate) every: Duration,
}

#[derive(Debug, Args)]
pub(crate) struct ForceReleaseArgs {
    /// The lease.
    pub(crate) name: LeaseName,
    #[command(flatten)]
    pub(crate) key: crate::key::KeyArg,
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
    /// data. The current owner ends its term at the next renewal, and takes the lease again under the new token. A `simba run`
    /// terminates its command instead and exits with 79, so wait until it is done.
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
    /// NAME is a family of keyed locks. Raise the tokens of all its keys.
    #[arg(long)]
    pub(crate) family: bool,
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
    /// The address that the owner publishes with --advertise. Exit code 1 if it has none.
    Address,
}

#[derive(Debug, Args)]
pub(crate) struct WatchArgs {
    /// Watch only names that begin with this.
    #[arg(value_name = "PREFIX", default_value = "")]
    pub(crate) prefix: String,
    /// The polling interval; longer if the store answers slowly. Changes that are undone in between do not appear.
    #[arg(long, value_name = "DURATION", default_value = "200ms", value_parser = duration::parse)]
    pub(crate) every: Duration,
}

#[derive(Debug, Subcommand)]
pub(crate) enum SchemaCommand {
    /// Print the statements that create the tables.
    Print,
    /// Print the statements that give a user the privileges that leases need, and no more.
    Grants,
    /// Create the tables if they are missing.
    Apply {
        /// Do not ask for confirmation.
        #[arg(long)]
        yes: bool,
    },
    /// Check that the tables exist, and their version.
    ///
    /// Exits with 1 if they are missing or of another version.
    Check,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ConfigCommand {
    /// Print every setting with its value and its source.
    Show,
    /// Validate the settings without connecting to the store.
    ///
    /// Reports all errors, and exits with 64 or 78 if there are any.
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
    /// The lease duration of the demo, from 500ms to 10s.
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
