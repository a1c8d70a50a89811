//! The settings that cron takes from its host instead of the crontab.

use std::{env, fs, path::Path};

use nix::unistd::{Uid, User};
use simba::schedule::When;

use crate::job::mail;

pub(super) struct Host {
    pub(super) zone: Option<String>,
    /// The user who owns the crontab, unless it is a system crontab.
    pub(super) owner: Option<String>,
    pub(super) is_debian: bool,
    pub(super) has_sendmail: bool,
    pub(super) has_user: fn(&str) -> bool,
    pub(super) has_program: fn(&str) -> bool,
}

impl Host {
    pub(super) fn of(crontab: &Path) -> Self {
        let owner = if crontab.starts_with("/var/spool/cron") {
            crontab.file_name().map(|name| name.display().to_string())
        } else {
            User::from_uid(Uid::current()).ok().flatten().map(|user| user.name)
        };
        Self {
            zone: zone(env::var("TZ").ok(), Path::new("/etc")),
            owner,
            is_debian: Path::new("/etc/debian_version").exists(),
            has_sendmail: mail::find_sendmail(None).is_ok(),
            has_user: |name| matches!(User::from_name(name), Ok(Some(_))),
            has_program: |name| {
                env::split_paths(&env::var_os("PATH").unwrap_or_default())
                    .any(|path| path.join(name).is_file())
            },
        }
    }
}

/// The IANA name of the local time zone.
pub(super) fn zone(variable: Option<String>, etc: &Path) -> Option<String> {
    let named = variable
        .filter(|zone| !zone.is_empty() && !zone.ends_with("/localtime"))
        .or_else(|| Some(fs::read_link(etc.join("localtime")).ok()?.display().to_string()))
        .or_else(|| fs::read_to_string(etc.join("timezone")).ok())?;
    let name = named.trim().trim_start_matches(':').rsplit("zoneinfo/").next()?.trim_start_matches("posix/");
    When::cron("@daily", name).is_ok().then(|| name.to_owned())
}
