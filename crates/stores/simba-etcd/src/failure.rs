//! Classifies the errors of a member or a connection: their kind, and whether the call may have had an
//! effect.

use std::error::Error;

use simba_backend::{Effect, Failure, FailureKind};
use simba_connect::{Address, tls_cause, with_sources};
use tonic::{Code, Status};

use crate::config::EtcdConfig;

/// Why a call has no answer.
#[derive(Debug)]
pub(crate) enum Fault {
    /// An error of the member or of the connection.
    Status(Status),
    /// The member's answer does not fit the call, for this reason.
    Unreadable(&'static str),
    /// This library refuses the call.
    Refused(Failure),
}

impl From<Status> for Fault {
    fn from(error: Status) -> Self {
        Self::Status(error)
    }
}

impl From<&'static str> for Fault {
    fn from(what: &'static str) -> Self {
        Self::Unreadable(what)
    }
}

impl From<Failure> for Fault {
    fn from(failure: Failure) -> Self {
        Self::Refused(failure)
    }
}

/// Converts an error that occurred before the call was sent, so the call had no effect.
pub(crate) fn before(config: &EtcdConfig, error: &Status) -> Failure {
    Failure { effect: Effect::None, ..during(config, error) }
}

/// Converts an error that occurred after the call was sent.
pub(crate) fn during(config: &EtcdConfig, error: &Status) -> Failure {
    let (kind, effect, advice) = judge(error.code(), error.message());
    // Only the error's sources say why the connection failed.
    let text = with_sources(format!("{}: {}", config.display_name(), error.message()), error);
    Failure::new(kind, effect, format!("{text}; {advice}")).caused_by(tls_cause(error))
}

/// Converts a failure to connect to a member.
pub(crate) fn unreached(config: &EtcdConfig, at: &Address, error: &(dyn Error + 'static)) -> Failure {
    let why = config.tls.as_ref().and_then(|tls| tls.explain(error));
    let why = why.unwrap_or_else(|| format!("{}; {REACH}", with_sources(error.to_string(), error)));
    Failure::new(FailureKind::Unreachable, Effect::None, format!("{}: {at}: {why}", config.display_name()))
        .caused_by(tls_cause(error))
}

/// Whether the error is the member's own reply, which proves that the connection works.
pub(crate) fn is_answer(error: &Status) -> bool {
    let (kind, effect, _) = judge(error.code(), error.message());
    error.message().starts_with("etcdserver:")
        && effect == Effect::None
        && kind != FailureKind::Unreachable
        && !has_forgotten_user(error)
        && !error.message().contains("no leader")
}

/// Whether the member has rejected our authentication token as expired. The call then had no effect.
pub(crate) fn has_forgotten_user(error: &Status) -> bool {
    error.code() == Code::Unauthenticated || OLD_TOKEN.iter().any(|words| error.message().contains(words))
}

/// Each change of a user or a role makes signed tokens too old. Versions of etcd report it in different
/// words.
const OLD_TOKEN: [&str; 2] = ["auth: revision in header is old", "revision of auth store is old"];

/// Whether the session's etcd lease has expired.
pub(crate) fn is_over(error: &Status) -> bool {
    error.code() == Code::NotFound && error.message().contains("lease not found")
}

/// A server that speaks TLS closes a plain connection without a reason, and the other way round.
const REACH: &str = "check that the server is running and reachable from this host; use etcds:// if it uses TLS, and etcd:// if not";

/// The remedy for a full database. An eviction only deletes keys, so etcd accepts it.
pub(crate) const FULL: &str = "compact and defragment it or raise --quota-backend-bytes, then run `etcdctl alarm disarm`; to free a lease \
                               before that, run `simba evict` with the session that `simba who NAME` shows";

/// Many errors of etcd share a code, so their texts tell them apart.
fn judge(code: Code, text: &str) -> (FailureKind, Effect, &'static str) {
    const USER: &str = "check the user and the password in the URL";
    const TEMPORARY: &str = "this is temporary";
    const NEW_TOKEN: &str = "this is temporary: the next call gets a new authentication token";

    let known: [(&str, FailureKind, &str); 14] = [
        ("invalid user ID or password", FailureKind::Denied, USER),
        ("user name is empty", FailureKind::Denied, USER),
        ("user name not found", FailureKind::Denied, USER),
        ("invalid auth token", FailureKind::Busy, NEW_TOKEN),
        (OLD_TOKEN[0], FailureKind::Busy, NEW_TOKEN),
        (OLD_TOKEN[1], FailureKind::Busy, NEW_TOKEN),
        (
            "authentication is not enabled",
            FailureKind::Unsuitable,
            "remove the user from the URL, or enable authentication",
        ),
        (
            "permission denied",
            FailureKind::Denied,
            "grant the user the privileges that `simba schema grants` lists",
        ),
        ("database space exceeded", FailureKind::Busy, FULL),
        ("too many requests", FailureKind::Busy, TEMPORARY),
        (
            "too many operations in txn request",
            FailureKind::Unsuitable,
            "leave --max-txn-ops at 128, or raise it",
        ),
        (
            "no leader",
            FailureKind::Busy,
            "a quorum of the members must be running and able to reach each other",
        ),
        (
            "corrupt cluster",
            FailureKind::Unsuitable,
            "the members' data is inconsistent: see etcd's documentation on data corruption",
        ),
        ("unhealthy cluster", FailureKind::Busy, TEMPORARY),
    ];
    if let Some(&(_, kind, advice)) = known.iter().find(|(words, ..)| text.contains(words)) {
        return (kind, Effect::None, advice);
    }

    match code {
        Code::Unavailable if text.starts_with("etcdserver:") => {
            (FailureKind::Busy, Effect::Unknown, TEMPORARY)
        }
        Code::DeadlineExceeded => (FailureKind::TimedOut, Effect::Unknown, SLOW),
        Code::InvalidArgument | Code::OutOfRange | Code::Unimplemented => (
            FailureKind::Unsuitable,
            Effect::None,
            "see the server's own message; Simba needs etcd 3.4 or later",
        ),
        Code::PermissionDenied | Code::Unauthenticated => (FailureKind::Denied, Effect::None, USER),
        _ => (FailureKind::Unreachable, Effect::Unknown, REACH),
    }
}

const SLOW: &str = "the server may be overloaded, unreachable or without a quorum, or the URL may have the wrong TLS setting";

/// The failure of a call that has timed out.
pub(crate) fn timed_out(config: &EtcdConfig, effect: Effect) -> Failure {
    Failure::new(FailureKind::TimedOut, effect, format!("{}: timed out; {SLOW}", config.display_name()))
}
