//! Shared by PostgreSQL and MySQL: values of replies, failures, and findings.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use simba_backend::{
    Examination, Failure, FailureKind, FencingToken, Finding, Level, NodeLabel, Owner, Ownership,
    PlannedInstant, SchemaState, Version, VersionStep,
};

/// What to do for a node that may not create or upgrade the schema.
pub(crate) const APPLY_AND_GRANT: &str = "run `simba schema apply` with the URL of a user who may create tables, and \
    then the statements that `simba schema grants` prints for this URL, with this user in place of `simba`";

/// The finding for a user who lacks privileges that nodes need.
pub(crate) fn lacks_privileges(what: &str) -> Finding {
    let advice = "have an administrator run the statements that `simba schema grants` prints for this URL, with this user in place of `simba`";
    Finding::fail(format!("this user lacks privileges that nodes need: {what}"), advice)
}

/// The server's words in a failure, without our advice.
pub(crate) fn cause(failure: &Failure) -> &str {
    failure.message.split("; ").next().unwrap_or_default()
}

/// The failure to create or upgrade the schema. A user without that privilege also needs to know why it is
/// wanted.
pub(crate) fn not_made(failure: Failure) -> Failure {
    if failure.kind != FailureKind::Denied {
        return failure;
    }

    let message = format!(
        "Simba's schema is missing or incomplete, and this user may not create or use it ({}); {APPLY_AND_GRANT}",
        cause(&failure)
    );
    Failure { message, ..failure }
}

/// The failure of a change for which the privileges of a node are not enough.
pub(crate) fn needs_owner(failure: Failure) -> Failure {
    if failure.kind != FailureKind::Denied {
        return failure;
    }

    Failure { message: format!("{}; run this as the owner of Simba's tables", cause(&failure)), ..failure }
}

/// What to do if a transaction of a live owner keeps a lease from a forced release.
pub(crate) const OWNER_IS_WORKING: &str = "try again when it has finished, or `simba evict` the owner, \
    after which the next owner terminates a fenced transaction";

/// A value, or what is wrong with the reply.
pub(crate) type Parsed<T> = Result<T, String>;

pub(crate) fn token(value: i64) -> Parsed<FencingToken> {
    FencingToken::from_i64(value).ok_or_else(|| format!("{value} is not a token"))
}

pub(crate) fn version(value: i64) -> Parsed<Version> {
    u64::try_from(value).map(Version).map_err(|_| format!("{value} is not a version"))
}

pub(crate) fn step(before: i64, after: i64) -> Parsed<VersionStep> {
    Ok(VersionStep { before: version(before)?, after: version(after)? })
}

pub(crate) fn micros(value: i64) -> Duration {
    Duration::from_micros(u64::try_from(value).unwrap_or(0))
}

pub(crate) fn owner(node: &str, host: &str, pid: i64, client: String) -> Arc<Owner> {
    Arc::new(Owner {
        node: NodeLabel::sanitized(node),
        host: NodeLabel::sanitized(host),
        pid: u32::try_from(pid).unwrap_or(0),
        version: client,
    })
}

/// Takes a term's token, and its session's id in hexadecimal digits, version and microseconds left.
pub(crate) fn ownership(granted: i64, session: &str, known: i64, left_us: i64) -> Parsed<Ownership> {
    let id = session.parse().map_err(|_| format!("{session:?} is not a session id"))?;

    // Rounded up, because the server rounds down.
    Ok(Ownership::new(token(granted)?, id, version(known)?, micros(left_us.saturating_add(1))))
}

pub(crate) fn planned(millis: i64) -> Parsed<PlannedInstant> {
    PlannedInstant::from_i64(millis).ok_or_else(|| format!("{millis} is not a scheduled time"))
}

/// The server's settings and counts, by name.
#[derive(Debug, Default)]
pub(crate) struct Facts(pub(crate) BTreeMap<String, String>);

impl Facts {
    pub(crate) fn get(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }

    pub(crate) fn is(&self, name: &str, value: &str) -> bool {
        self.get(name) == value
    }

    pub(crate) fn number(&self, name: &str) -> i64 {
        self.get(name).parse().unwrap_or(0)
    }

    pub(crate) fn counts(&self) -> Finding {
        let [sessions, over, leases] = ["sessions", "over", "leases"].map(|name| self.get(name));
        Finding::ok(format!("{sessions} live sessions, {over} expired, {leases} lease names"))
    }
}

/// The examination of a server without the tables of this version; `None` if it has them.
pub(crate) fn examine_schema(at: &str, found: SchemaState, needed: u32, advice: &str) -> Option<Examination> {
    let (text, advice) = match found {
        SchemaState::Present => return None,
        SchemaState::Missing | SchemaState::NotNeeded => {
            (format!("{at} reachable, but Simba's tables are missing"), advice.to_owned())
        }
        SchemaState::Other(version) => (
            format!("{at} reachable, with tables of schema version {version}"),
            format!("this version of Simba needs schema version {needed}"),
        ),
    };
    Some(Examination::failed(text, advice))
}

/// The examination of a server on which the first session can create the tables. `split` says if the URL has
/// several primaries.
pub(crate) fn examine_without_tables(at: &str, split: Option<Finding>) -> Examination {
    let text = format!("{at} reachable; Simba's tables are missing, and this user may create them");
    let advice = "the first `simba run` creates them, as does `simba schema apply`; then run `simba doctor` again for all checks";
    let findings = std::iter::once(Finding::new(Level::Note, text, advice)).chain(split).collect();
    Examination { findings, tokens: None }
}

/// The first findings about a server that works.
pub(crate) fn reachable(at: &str, median: Duration, version: u32) -> Vec<Finding> {
    let millis = median.as_secs_f64() * 1e3;
    vec![
        Finding::ok(format!("{at} reachable, {millis:.2} ms median latency of 9 requests")),
        Finding::ok(format!("tables of schema version {version}")),
    ]
}

pub(crate) fn unread_settings(failure: &Failure) -> Finding {
    let text = format!("cannot read the server's settings: {}", failure.message);
    Finding::new(Level::Note, text, "see the message")
}
