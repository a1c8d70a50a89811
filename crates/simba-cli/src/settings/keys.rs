//! The table of settings: the key of each in a file, its environment variable and its flag.

use crate::args::Global;

/// A setting, and its names.
pub(super) struct Key {
    pub(super) name: &'static str,
    pub(super) env: &'static str,
    pub(super) flag: &'static str,
    pub(super) given: fn(&Global) -> Option<&String>,
}

impl Key {
    /// The variable that a user may expect who knows the flag: `SIMBA_RENEW` for `--renew`.
    pub(super) fn variable_like_flag(&self) -> Option<String> {
        let flag = self.flag.strip_prefix("--")?;
        Some(format!("SIMBA_{}", flag.to_ascii_uppercase().replace('-', "_")))
    }
}

/// The variable with the password for the page. Commands do not see it.
pub(crate) const PAGE_PASSWORD: &str = "SIMBA_LISTEN__PASSWORD";

pub(super) const KEYS: &[Key] = &[
    Key { name: "url", env: "SIMBA_URL", flag: "--url", given: |g| g.url.as_ref() },
    Key { name: "url_file", env: "SIMBA_URL_FILE", flag: "--url-file", given: |g| g.url_file.as_ref() },
    Key { name: "store_id", env: "SIMBA_STORE_ID", flag: "--store-id", given: |g| g.store_id.as_ref() },
    Key { name: "node", env: "SIMBA_NODE", flag: "--node", given: |g| g.node.as_ref() },
    Key { name: "namespace", env: "SIMBA_NAMESPACE", flag: "--namespace", given: |g| g.namespace.as_ref() },
    Key {
        name: "connect_timeout",
        env: "SIMBA_CONNECT_TIMEOUT",
        flag: "--connect-timeout",
        given: |g| g.connect_timeout.as_ref(),
    },
    Key {
        name: "session.lease_duration",
        env: "SIMBA_SESSION__LEASE_DURATION",
        flag: "--lease",
        given: |g| g.lease.as_ref(),
    },
    Key {
        name: "session.renew_interval",
        env: "SIMBA_SESSION__RENEW_INTERVAL",
        flag: "--renew",
        given: |g| g.renew.as_ref(),
    },
    Key { name: "session.drift", env: "SIMBA_SESSION__DRIFT", flag: "--drift", given: |g| g.drift.as_ref() },
    Key {
        name: "session.margin",
        env: "SIMBA_SESSION__MARGIN",
        flag: "--margin",
        given: |g| g.margin.as_ref(),
    },
    Key { name: "session.retry_jitter", env: "SIMBA_SESSION__RETRY_JITTER", flag: "", given: |_| None },
    Key { name: "listen.password", env: PAGE_PASSWORD, flag: "", given: |_| None },
    Key { name: "session.min_backoff", env: "SIMBA_SESSION__MIN_BACKOFF", flag: "", given: |_| None },
];
