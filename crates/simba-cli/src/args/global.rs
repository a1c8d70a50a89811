//! The options of every command.

use std::path::PathBuf;

use clap::Args;

use crate::output::Format;

const OUTPUT: &str = "Output";

/// The options of every command.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Store and lease")]
pub(crate) struct Global {
    /// Store URL: sqlite:PATH, postgres://.., mysql://.., redis://.., etcd://.., zk://.., k8s:NAMESPACE or
    /// s3://.. (if it contains a password, use the environment variable SIMBA_URL instead).
    #[arg(long, global = true, value_name = "URL")]
    pub(crate) url: Option<String>,
    /// Read the store URL from the first line of this file. [env: SIMBA_URL_FILE]
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) url_file: Option<String>,
    /// Shell command that prints the store's password. It runs again before and after the password expires.
    /// [env: SIMBA_PASSWORD_COMMAND]
    #[arg(long, global = true, value_name = "COMMAND")]
    pub(crate) password_command: Option<String>,
    /// Read only this configuration file. [env: SIMBA_CONFIG]
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// Namespace for lease names, to isolate applications that share a store. Not the Kubernetes namespace,
    /// which is in the URL.
    #[arg(long, global = true, value_name = "NAME")]
    pub(crate) namespace: Option<String>,
    /// Fail unless the store has this ID, as printed by `simba status`. [env: SIMBA_STORE_ID]
    #[arg(long, global = true, value_name = "ID")]
    pub(crate) store_id: Option<String>,
    /// Label that identifies this node in listings. [default: the host name]
    #[arg(long, global = true, value_name = "LABEL")]
    pub(crate) node: Option<String>,
    /// Lease duration (TTL): how long a lease lasts unless it is renewed. [env:
    /// SIMBA_SESSION__LEASE_DURATION] [default: 15s]
    #[arg(long, global = true, value_name = "DURATION")]
    pub(crate) lease: Option<String>,
    /// Renew interval: the time between lease renewals (heartbeats). [default: a third of the lease duration,
    /// on Redis at most 5s]
    #[arg(long, global = true, value_name = "DURATION")]
    pub(crate) renew: Option<String>,
    /// Maximum clock drift rate between this host and the store, from 0 to below 0.5. [default: 0.01]
    #[arg(long, global = true, value_name = "FRACTION")]
    pub(crate) drift: Option<String>,
    /// Safety margin subtracted from every deadline. [default: 50ms]
    #[arg(long, global = true, value_name = "DURATION")]
    pub(crate) margin: Option<String>,
    /// Timeout for connecting to the store. [default: 5s]
    #[arg(long, global = true, value_name = "DURATION")]
    pub(crate) connect_timeout: Option<String>,
    /// Format of the data on standard output.
    #[arg(short, long, global = true, help_heading = OUTPUT, value_enum, default_value_t, value_name = "FORMAT")]
    pub(crate) output: Format,
    /// Print the data as JSON. Same as --output json.
    #[arg(long, global = true, help_heading = OUTPUT)]
    pub(crate) json: bool,
    /// Format of the log messages on standard error.
    #[arg(long, global = true, help_heading = OUTPUT, value_enum, default_value_t, value_name = "FORMAT")]
    pub(crate) log_format: Format,
    /// Which time series /metrics exports: all, or alerts for only those that the alert rules need. [env:
    /// SIMBA_METRIC_SET] [default: all]
    #[arg(long, global = true, help_heading = OUTPUT, value_name = "SET")]
    pub(crate) metric_set: Option<String>,
    /// Fail instead of prompting for confirmation.
    #[arg(long, global = true, help_heading = OUTPUT)]
    pub(crate) no_input: bool,
    /// Print only data, warnings and errors.
    #[arg(short, long, global = true, help_heading = OUTPUT)]
    pub(crate) quiet: bool,
    /// Log every session and lease event.
    #[arg(short, long, global = true, help_heading = OUTPUT)]
    pub(crate) verbose: bool,
}

impl Global {
    #[must_use]
    pub(crate) fn format(&self) -> Format {
        if self.json { Format::Json } else { self.output }
    }
}
