//! Translates errors of the server and the connection: what they prove, and what to do.

use simba_backend::{Cause, Effect, Failure, FailureKind};
use simba_connect::{CertificateCheck, tls_cause, with_sources};
use tokio_postgres::error::{DbError, SqlState};

use super::{config::PostgresConfig, error::Error};
use crate::server::OWNER_IS_WORKING;

/// An error before the call was sent: nothing has changed.
pub(crate) fn before(config: &PostgresConfig, error: &Error) -> Failure {
    Failure { effect: Effect::None, ..during(config, error) }
}

/// An error of a call.
pub(crate) fn during(config: &PostgresConfig, error: &Error) -> Failure {
    let at = config.display_name();
    if matches!(error, Error::ForeignReply) {
        let text =
            format!("{at}: {error}; reconnecting. If a pooler is in between, add ?broadcast=off to the URL");
        return Failure::new(FailureKind::Unreachable, Effect::Unknown, text);
    }
    if let Some(why) = of_handshake(config, error) {
        return Failure::new(FailureKind::Unreachable, Effect::Unknown, format!("{at}: {why}"))
            .caused_by(tls_cause(error));
    }
    let Some(server) = error.as_db_error() else {
        let causes = with_sources(error.to_string(), error);
        let (kind, effect, advice) = of_connection(&causes);
        return Failure::new(kind, effect, format!("{at}: {causes}; {advice}"));
    };
    let (kind, effect, advice) = of_server(server);
    let cause = (server.code().code() == "SB002").then_some(Cause::SessionExpired);
    Failure::new(kind, effect, format!("{at}: {}; {advice}", server.message())).caused_by(cause)
}

/// Explains an error of TLS. Simba never retries without it, because an attacker could cause such an error.
fn of_handshake(config: &PostgresConfig, error: &Error) -> Option<String> {
    let why = config.tls.explain(error);
    let causes = with_sources(error.to_string(), error);
    if config.tls.check != CertificateCheck::Nothing || error.as_db_error().is_some() {
        return why;
    }

    let why = why.or_else(|| causes.contains("TLS handshake").then_some(causes))?;
    Some(format!("{why}; to connect without TLS, set sslmode=disable in the URL"))
}

/// Classifies a connection error by its text, because the driver exposes no error kinds.
fn of_connection(causes: &str) -> (FailureKind, Effect, &'static str) {
    if causes.contains("password missing") {
        let advice = "the server requires a password: put it in the URL, PGPASSWORD or ~/.pgpass (which must be readable only by its owner)";
        return (FailureKind::Denied, Effect::None, advice);
    }
    let advice = "check that the server is running and reachable from this host, and that it accepts the sslmode of the URL";
    (FailureKind::Unreachable, Effect::Unknown, advice)
}

/// Each statement is a transaction, so after an error nothing has changed. But if the server ends the
/// connection, it may have committed just before.
fn of_server(error: &DbError) -> (FailureKind, Effect, &'static str) {
    let code = error.code();
    if *code == SqlState::UNDEFINED_FUNCTION || *code == SqlState::UNDEFINED_TABLE {
        let advice = "the tables are missing: run `simba schema apply`, or check the user's search_path";
        return (FailureKind::Unsuitable, Effect::None, advice);
    }

    const LOGIN: &str = "check the user, password and database in the URL";
    match code.code().split_at(2.min(code.code().len())) {
        // PgBouncer gives this code to all its errors. It refuses a password in the same words as the server.
        ("08", "P01") if error.message().ends_with("authentication failed") => {
            (FailureKind::Denied, Effect::None, LOGIN)
        }
        ("SB", "001") => (
            FailureKind::Unsuitable,
            Effect::None,
            "run: alter role .. set default_transaction_isolation = 'read committed'",
        ),
        ("SB", "003") => (FailureKind::Busy, Effect::None, OWNER_IS_WORKING),
        ("SB", "004") => (
            FailureKind::Unsuitable,
            Effect::None,
            "run `simba schema apply` as the owner of the tables, which advances it",
        ),
        ("SB", _) => (FailureKind::Busy, Effect::None, "retrying"),
        ("25", "006") => (
            FailureKind::Busy,
            Effect::None,
            "the server is a standby, or default_transaction_read_only is on; connect to the primary, with a role that may write",
        ),
        // `pg_hba.conf` has no matching line, or the role does not exist.
        ("28", "000") => (
            FailureKind::Denied,
            Effect::None,
            "check the user, password and database in the URL; if the server requires TLS, set sslmode=verify-full, and if it \
             forbids TLS, sslmode=disable",
        ),
        ("28", _) | ("3D", _) => (FailureKind::Denied, Effect::None, LOGIN),
        ("42", "501") if error.where_().is_some_and(is_in_definer) => (
            FailureKind::Denied,
            Effect::None,
            "the user or the owner of Simba's functions lacks privileges; `simba doctor` says which, and \
             `simba schema grants` lists those of the user",
        ),
        ("42", "501") => (
            FailureKind::Denied,
            Effect::None,
            "grant the user the privileges that `simba schema grants` lists",
        ),
        ("55", "P03") => {
            (FailureKind::Busy, Effect::None, "another transaction has held a lock for too long; retrying")
        }
        ("57", "014") => (
            FailureKind::Busy,
            Effect::None,
            "a statement_timeout or an administrator cancelled the query; retrying",
        ),
        ("57", "P03") | ("40" | "53" | "55", _) => (FailureKind::Busy, Effect::None, "retrying"),
        ("57" | "08" | "58" | "XX", _) => (FailureKind::Unreachable, Effect::Unknown, "retrying"),
        _ => (FailureKind::Unsuitable, Effect::None, "see the server's message"),
    }
}

/// Whether the context of an error has a function that runs with its owner's privileges.
fn is_in_definer(context: &str) -> bool {
    context.contains("simba_key_delete(") || context.contains("simba_keyed_delete(")
}

/// Whether the server has rejected only this call. Class 25 is a standby or an aborted transaction, class 57
/// a shutdown unless the statement was only cancelled, and class 08 a pooler that closes the connection.
pub(crate) fn keeps_connection(error: &Error) -> bool {
    let Some(code) = error.code() else { return false };
    *code == SqlState::QUERY_CANCELED || !matches!(code.code().get(..2), Some("08" | "25" | "57"))
}

/// Whether a table, a function or a privilege is missing.
pub(crate) fn doubts_tables(error: &Error) -> bool {
    error.code().is_some_and(|code| code.code().starts_with("42"))
}
