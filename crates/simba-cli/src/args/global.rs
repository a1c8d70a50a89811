//! The options of every command.

use std::path::PathBuf;

use clap::Args;

use crate::output::Format;

const OUTPUT: &str = "Output";

/// The options of every command.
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
    /// The label of this node in listings. [default: the host name]
    #[arg(long, global = true, value_name = "LABEL")]
    pub(crate) node: Option<String>,
    /// The lease duration (TTL): how long the store keeps a lease that is not renewed. Also SIMBA_SESSION__LEASE_DURATION. [default: 15s]
    #[arg(long, global = true, value_name = "DURATION")]
    pub(crate) lease: Option<String>,
    /// Time between renewals (heartbeats). [default: a third of the lease duration]
    #[arg(long, global = true, value_name = "DURATION")]
    pub(crate) renew: Option<String>,
    /// The maximum clock drift between this host and the store, from 0 to below 0.5. [default: 0.01]
    #[arg(long, global = true, value_name = "FRACTION")]
    pub(crate) drift: Option<String>,
    /// The safety margin that is subtracted from every deadline. [default: 50ms]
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
