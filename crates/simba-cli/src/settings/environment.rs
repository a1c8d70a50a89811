//! Which environment variables are misspelled settings, and which belong to other programs.
//!
//! `SIMBA_ULR` must not give every host its own store. But a service that is called simba has variables like
//! `SIMBA_HOME`, and a cluster sets `SIMBA_PORT` for it. So a name with one typo is an error, and any other
//! name is not.

use simba::jobs::text::{distance, is_slip};

use super::keys::{KEYS, PAGE_PASSWORD, WHICH_PASSWORD};

/// Variables beside the settings that a user sets for this program.
const READ: &[&str] = &["SIMBA_CONFIG", "SIMBA_RUN_DIR", "SIMBA_DRAINABLE"];

/// Variables that this program sets for its commands.
const SET: &[&str] = &[
    "SIMBA_LEASE",
    "SIMBA_TOKEN",
    "SIMBA_SESSION",
    "SIMBA_TERM_SOCK",
    "SIMBA_PROGRESS_SOCK",
    "SIMBA_RUN_ID",
    "SIMBA_SCHEDULED_AT",
    "SIMBA_MISSED",
    "SIMBA_GROUP",
    "SIMBA_PARTITION",
    "SIMBA_PARTITIONS",
    "SIMBA_SLOT",
];

/// Words that are one letter away from a setting, and that other programs use.
const OTHERS: &[&str] =
    &["SIMBA_MODE", "SIMBA_CODE", "SIMBA_NOTE", "SIMBA_NODES", "SIMBA_PLEASE", "SIMBA_DRAFT"];

/// From this length on, two typos are an error too: no word of another program is that similar.
const LONG: usize = "SIMBA_NAMESPACE".len();

/// Returns the fault of a variable that is spelled almost like a setting.
pub(super) fn misspelled(name: &str) -> Option<String> {
    let upper = name.to_ascii_uppercase();
    let short = upper.strip_prefix("SIMBA_")?;

    let known = || KEYS.iter().map(|key| key.env).chain(READ.iter().copied());
    let is_right = known().chain(SET.iter().copied()).any(|known| known == name);
    // `JobSettings` judges the variables of jobs.
    if is_right || OTHERS.contains(&&*upper) || short.starts_with("JOBS__") {
        return None;
    }

    let is_near = |known: &str| {
        upper == known || is_slip(&upper, known) || known.len() >= LONG && distance(&upper, known) <= 2
    };
    let by_flag = KEYS.iter().find(|key| key.variable_like_flag().is_some_and(|flag| is_near(&flag)));
    let near = known()
        .find(|known| is_near(known))
        .or_else(|| known().find(|known| known.ends_with(&format!("__{short}"))))
        .or_else(|| by_flag.map(|key| key.env));

    match near {
        Some(PAGE_PASSWORD) => Some(format!(
            "{name} is not a setting; did you mean {PAGE_PASSWORD}? {WHICH_PASSWORD} {}",
            unless_foreign(name)
        )),
        Some(near) => Some(format!("{name} is not a setting; did you mean {near}? {}", unless_foreign(name))),
        // No other program has two underscores there.
        None if short.starts_with("SESSION__") => {
            Some(format!("{name} is not a setting; `simba config show` lists them"))
        }
        None => None,
    }
}

/// Advice for a variable that may belong to another program.
pub(super) fn unless_foreign(name: &str) -> String {
    format!(
        "If another program needs this environment variable, run simba without it: env -u {name} simba .."
    )
}

/// Like [`unless_foreign`] for a value that is no setting, if it comes from a variable that other programs
/// may have.
pub(super) fn foreign_value(origin: &str) -> String {
    let may_be = ["SIMBA_URL", "SIMBA_NODE", "SIMBA_NAMESPACE"].contains(&origin);
    if may_be { format!(". {}", unless_foreign(origin)) } else { String::new() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_typo_in_the_name_of_a_setting_is_an_error() {
        for (name, near) in [
            ("SIMBA_ULR", "SIMBA_URL?"),
            ("SIMBA_URI", "SIMBA_URL?"),
            ("simba_url", "SIMBA_URL?"),
            ("SIMBA_URLFILE", "SIMBA_URL_FILE?"),
            ("SIMBA_NDOE", "SIMBA_NODE?"),
            ("SIMBA_CONFG", "SIMBA_CONFIG?"),
            ("SIMBA_RUNDIR", "SIMBA_RUN_DIR?"),
            ("SIMBA_NAMSPACE", "SIMBA_NAMESPACE?"),
            ("SIMBA_NAMESPCES", "SIMBA_NAMESPACE?"),
            ("SIMBA_LAESE", "SIMBA_SESSION__LEASE_DURATION?"),
            ("SIMBA_LEASE_DURATION", "SIMBA_SESSION__LEASE_DURATION?"),
            ("SIMBA_RENEW", "SIMBA_SESSION__RENEW_INTERVAL?"),
            ("SIMBA_SESSION_MARGIN", "SIMBA_SESSION__MARGIN?"),
            ("SIMBA_SESSION__LEASE", "config show"),
            ("SIMBA_PASSWORD", "SIMBA_LISTEN__PASSWORD? That is the password of the web UI"),
        ] {
            let fault = misspelled(name).expect(name);
            assert!(fault.contains(name) && fault.contains(near), "{fault}");
        }
    }

    #[test]
    fn the_variables_of_other_programs_are_no_faults() {
        let others = [
            "SIMBA_HOME",
            "simba_mode",
            "SIMBA_NAME",
            "SIMBA_ENV",
            "SIMBA_USER",
            "SIMBA_RELEASE",
            "SIMBA_VERSION",
            "SIMBA_LOG_FILE",
            "SIMBA_SQL_FILE",
            "SIMBA_BIN_DIR",
            "SIMBA_DATABASE_URL",
            "SIMBA_PORT",
            "SIMBA_SERVICE_HOST",
            "SIMBA_PORT_5432_TCP",
            "MY_SIMBA_URL",
            "SIMBA_JOBS__A__EVERY",
        ];

        for name in KEYS.iter().map(|key| key.env).chain([READ, SET, OTHERS].concat()).chain(others) {
            assert_eq!(misspelled(name), None, "{name}");
        }
    }
}
