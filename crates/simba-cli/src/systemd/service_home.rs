//! The `HOME` of a command in a systemd service that has no `User=`, and therefore no `HOME`.
//!
//! Scripts expect one, as under cron. But root's own settings could select another store than the host's, so
//! neither the service's `simba` nor one in its command looks for settings there.

use std::{env, ffi::OsString, process::Command};

use nix::unistd::{User, geteuid};

/// Repeats the `HOME` that Simba has supplied.
const SUPPLIED: &str = "SIMBA_INTERNAL_HOME";

/// Sets `HOME`, `USER` and `LOGNAME` as `User=` would, but replaces no value.
pub(crate) fn supply(command: &mut Command) {
    let is_set = |name: &str| env::var_os(name).is_some() || command.get_envs().any(|(set, _)| set == name);
    if is_set("HOME") || !is_set("INVOCATION_ID") {
        return;
    }
    let Ok(Some(user)) = User::from_uid(geteuid()) else { return };

    let unset: Vec<_> = ["USER", "LOGNAME"].into_iter().filter(|name| !is_set(name)).collect();
    command.envs(unset.iter().map(|name| (name, &user.name)));
    command.env("HOME", &user.dir).env(SUPPLIED, &user.dir);
}

/// `HOME`, unless an outer `simba` has supplied it.
pub(crate) fn for_settings() -> Option<OsString> {
    env::var_os("HOME").filter(|home| Some(home) != env::var_os(SUPPLIED).as_ref())
}
