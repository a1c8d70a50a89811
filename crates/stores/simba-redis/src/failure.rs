//! Translates errors of the server and the connection: what they prove, and what to do.

use redis::{ErrorKind, RedisError, ServerError, ServerErrorKind, Value};
use simba_backend::{Effect, Failure, FailureKind};
use simba_connect::no_answer;

use crate::config::{RedisConfig, Topology};

/// An error before the call was sent: nothing has changed.
pub(crate) fn before(config: &RedisConfig, error: &RedisError) -> Failure {
    Failure { effect: Effect::None, ..during(config, error) }
}

/// An error of a login. Servers refuse passwords in many words, and every answer but a passing one is a
/// refusal.
pub(crate) fn of_auth(config: &RedisConfig, error: &RedisError) -> Failure {
    let failure = before(config, error);
    if failure.kind != FailureKind::Unsuitable {
        return failure;
    }
    let text = format!("{}: {error}; {LOGIN}", config.display_name());
    Failure::new(FailureKind::Denied, Effect::None, text)
}

const LOGIN: &str =
    "check the user and password in the URL; a password without a user is written :PASSWORD@HOST";

pub(crate) const NEEDS_INFO: &str = "Simba needs INFO to notice a restart or a failover, so grant it with `ACL SETUSER USER +info`; \
    where a service cannot grant it, add restart_wait=off to the URL's parameters, and accept that a restart or a failover \
    can then give a lease two owners";

/// An error of a call.
pub(crate) fn during(config: &RedisConfig, error: &RedisError) -> Failure {
    let at = config.display_name();
    if let Some((kind, advice)) = of_words(&error.to_string()) {
        return Failure::new(kind, Effect::None, format!("{at}: {error}; {advice}"));
    }
    if config.topology == Topology::Alone && is_of_a_cluster(error) {
        let text = format!(
            "{at}: {error}; this server is part of a Cluster: write redis+cluster:// instead of redis://"
        );
        return Failure::new(FailureKind::Unsuitable, proof(error, FailureKind::Unsuitable), text);
    }
    if error.is_timeout() {
        return no_answer(at, Effect::Unknown);
    }

    let (kind, effect, advice) = match error.kind() {
        ErrorKind::AuthenticationFailed => (FailureKind::Denied, Effect::None, LOGIN),
        ErrorKind::Server(_) | ErrorKind::Extension => {
            let server = match error.kind() {
                _ if lacks_right(error) => ServerErrorKind::NoPerm,
                ErrorKind::Server(server) => server,
                _ => ServerErrorKind::ResponseError,
            };
            let (kind, advice) = of_server(server, error.code());
            (kind, proof(error, kind), advice)
        }
        ErrorKind::MasterNameNotFoundBySentinel => {
            (FailureKind::Unsuitable, Effect::None, "check the master's name in the URL")
        }
        ErrorKind::InvalidClientConfig => (FailureKind::Unsuitable, Effect::None, "check the URL"),
        // With TLS 1.3, a server that wants a certificate ends the connection.
        _ if config.tls.as_ref().is_some_and(|tls| tls.files.identity.is_none()) => (
            FailureKind::Unreachable,
            Effect::Unknown,
            "check that the server is running and reachable from this host, and whether it needs a client certificate (?cert=FILE&key=FILE)",
        ),
        _ => (
            FailureKind::Unreachable,
            Effect::Unknown,
            "check that the server is running and reachable from this host",
        ),
    };

    Failure::new(kind, effect, format!("{at}: {error}; {advice}"))
}

pub(crate) fn is_redirection(error: &RedisError) -> bool {
    matches!(error.code(), Some("MOVED" | "ASK" | "TRYAGAIN"))
}

/// Whether only a node of a Cluster gives this error.
fn is_of_a_cluster(error: &RedisError) -> bool {
    let words = ["non local key", "same slot", "in cluster mode"];
    matches!(error.code(), Some("MOVED" | "ASK" | "CROSSSLOT"))
        || error.detail().is_some_and(|text| words.iter().any(|words| text.contains(words)))
}

/// The error in the form of Redis 7. Before version 7, the error of a command in a script has the code ERR,
/// and its own code follows the line of the script.
pub(crate) fn as_of_7(error: RedisError) -> RedisError {
    error.detail().and_then(of_line).map_or(error, RedisError::from)
}

fn of_line(text: &str) -> Option<ServerError> {
    let (_, line) = text.strip_prefix("Error running script")?.rsplit_once("user_script:")?;
    let (line, own) = line.trim_start().split_once(": ")?;
    let own = own.trim_prefix('-').trim_end();
    let code = own.split(' ').next().filter(|word| !word.is_empty())?;
    if !code.bytes().all(|byte| byte.is_ascii_uppercase()) {
        return None;
    }
    match redis::parse_redis_value(format!("-{own} script: line {line}\r\n").as_bytes()) {
        Ok(Value::ServerError(error)) => Some(error),
        _ => None,
    }
}

/// Errors that have no code. The server reports them before it changes anything.
fn of_words(text: &str) -> Option<(FailureKind, &'static str)> {
    const KNOWN: [(&str, FailureKind, &str); 6] = [
        ("Authentication required", FailureKind::Denied, LOGIN),
        // The rest of this message differs in a Cluster.
        ("max number of clients", FailureKind::Busy, "retrying; raise maxclients if this persists"),
        // Envoy's error message.
        ("upstream", FailureKind::Busy, "the proxy has no backend server available; retrying"),
        (
            "DB index is out of range",
            FailureKind::Unsuitable,
            "the server has fewer databases: correct the number at the end of the URL",
        ),
        (
            "SENTINEL', with args",
            FailureKind::Unsuitable,
            "this server is not a Sentinel: list the Sentinels and their ports in the URL, or write redis:// for a single server",
        ),
        (
            "cluster support disabled",
            FailureKind::Unsuitable,
            "this server is not part of a Cluster: write redis:// for a single server",
        ),
    ];

    KNOWN.iter().find(|(words, ..)| text.contains(words)).map(|&(_, kind, advice)| (kind, advice))
}

/// Whether a script that failed may have had an effect. A server that is full, loading or a replica refuses a
/// script before its first write. A missing permission or a key of another type can stop a script in the
/// middle, and its earlier writes stay.
fn proof(error: &RedisError, kind: FailureKind) -> Effect {
    let inside = error.detail().is_some_and(|text| text.contains("script: "));
    match kind {
        FailureKind::Denied | FailureKind::Unsuitable if inside => Effect::Unknown,
        FailureKind::Denied
        | FailureKind::Unsuitable
        | FailureKind::Busy
        | FailureKind::TimedOut
        | FailureKind::Unreachable => Effect::None,
    }
}

/// Whether the server does not offer a command, or not to this user.
pub(crate) fn is_unavailable(error: &RedisError) -> bool {
    matches!(error.code(), Some("ERR" | "NOPERM")) && of_words(&error.to_string()).is_none()
}

/// Redis 7.0 has no code for a right that is missing inside a script.
fn lacks_right(error: &RedisError) -> bool {
    error.detail().is_some_and(|text| text.contains("The user executing the script can't"))
}

const fn of_server(kind: ServerErrorKind, code: Option<&str>) -> (FailureKind, &'static str) {
    match kind {
        ServerErrorKind::NoPerm => (
            FailureKind::Denied,
            "the user needs eval, evalsha and the commands and keys that `simba schema grants` lists",
        ),
        ServerErrorKind::ReadOnly => {
            (FailureKind::Busy, "the server is a replica; the next call looks for the master")
        }
        ServerErrorKind::BusyLoading | ServerErrorKind::MasterDown | ServerErrorKind::ClusterDown => {
            (FailureKind::Busy, "retrying")
        }
        ServerErrorKind::Moved | ServerErrorKind::Ask | ServerErrorKind::TryAgain => {
            (FailureKind::Busy, "the hash slot has moved; the next call looks for its master")
        }
        ServerErrorKind::CrossSlot => {
            (FailureKind::Unsuitable, "use redis+cluster: with a prefix that has one {tag}")
        }
        ServerErrorKind::ResponseError
        | ServerErrorKind::ExecAbort
        | ServerErrorKind::NoScript
        | ServerErrorKind::NotBusy
        | ServerErrorKind::NoSub => of_code(code),
        // Later versions of the library may have more kinds.
        _ => (FailureKind::Busy, "retrying"),
    }
}

const fn of_code(code: Option<&str>) -> (FailureKind, &'static str) {
    let Some(code) = code else { return (FailureKind::Unsuitable, "see the server's message") };
    match code.as_bytes() {
        b"NOAUTH" | b"WRONGPASS" => (FailureKind::Denied, LOGIN),
        b"OOM" => (
            FailureKind::Busy,
            "the server is out of memory: raise maxmemory, or delete data of other programs",
        ),
        b"NOREPLICAS" => (FailureKind::Busy, "retrying; start or add a replica if this persists"),
        b"MISCONF" | b"BUSY" | b"UNKILLABLE" => (FailureKind::Busy, "retrying"),
        b"NOTIME" => (
            FailureKind::Unsuitable,
            "the server forbids TIME in scripts, and leases expire by that clock: allow the command, or use a server that does",
        ),
        b"NOINFO" => (FailureKind::Denied, NEEDS_INFO),
        b"WRONGTYPE" => (
            FailureKind::Unsuitable,
            "another program uses a key of this name: choose another prefix in the URL",
        ),
        _ => (FailureKind::Unsuitable, "see the server's message"),
    }
}

/// Whether the connection is still good after this error: the server answered, and is the right one. A server
/// that misses its replicas, or cannot serve for another reason, may have been replaced.
pub(crate) fn keeps_connection(config: &RedisConfig, error: &RedisError) -> bool {
    match error.code() {
        Some("OOM" | "WRONGTYPE" | "NOPERM" | "NOINFO") => return true,
        // Sentinels and Clusters replace a master in such a state.
        Some("BUSY" | "MISCONF" | "NOREPLICAS") => return config.topology == Topology::Alone,
        _ => {}
    }

    let ErrorKind::Server(kind) = error.kind() else { return false };
    matches!(kind, ServerErrorKind::ResponseError | ServerErrorKind::NoScript | ServerErrorKind::NoPerm)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The error of a server whose script fails like this.
    fn answered(text: &str) -> RedisError {
        match redis::parse_redis_value(format!("-{text}\r\n").as_bytes()) {
            Ok(Value::ServerError(error)) => as_of_7(error.into()),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_server_that_cannot_serve_yet_is_busy_and_not_unfit() {
        let config = RedisConfig::from_url("redis://:x@cache").unwrap();
        for text in [
            "ERR max number of clients reached",
            "ERR max number of clients + cluster connections reached",
            "LOADING Redis is loading the dataset in memory",
            "MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'.",
            "BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE.",
            "CLUSTERDOWN The cluster is down",
            "TRYAGAIN Multiple keys request during rehashing of slot",
            "no upstream host",
        ] {
            let error = answered(text);
            for failure in [during(&config, &error), of_auth(&config, &error)] {
                assert_eq!((failure.kind, failure.effect), (FailureKind::Busy, Effect::None), "{failure:?}");
            }
        }
        for text in ["ERR invalid password", "WRONGPASS invalid username-password pair", "ERR no"] {
            assert_eq!(of_auth(&config, &answered(text)).kind, FailureKind::Denied, "{text}");
        }
    }

    #[test]
    fn an_error_in_a_script_is_understood_from_every_version() {
        let config = RedisConfig::from_url("redis://cache").unwrap();
        let old =
            "ERR Error running script (call to f_4ca238f611c9d0ae4e9a75a5dbac22aedc1e1c9d): @user_script:5: ";
        let new = " script: 4ca238f611c9d0ae4e9a75a5dbac22aedc1e1c9d, on @user_script:5.";

        for (own, by_server, kind, effect) in [
            ("READONLY You can't write against a read only replica.", true, FailureKind::Busy, Effect::None),
            (
                "OOM command not allowed when used memory > 'maxmemory'.",
                true,
                FailureKind::Busy,
                Effect::None,
            ),
            ("NOREPLICAS Not enough good replicas to write.", true, FailureKind::Busy, Effect::None),
            ("MISCONF Errors writing to the AOF file: No space left", true, FailureKind::Busy, Effect::None),
            ("WRONGTYPE Operation against a key", false, FailureKind::Unsuitable, Effect::Unknown),
        ] {
            // An error of the server itself repeats the line, and has the code as in the protocol.
            let before =
                if by_server { format!("{old}@user_script: 5: -{own}  ") } else { format!("{old}{own}") };
            for text in [before, format!("{own}{new}")] {
                let error = answered(&text);
                assert_eq!(error.code(), own.split(' ').next(), "{text}");
                let failure = during(&config, &error);
                assert_eq!((failure.kind, failure.effect), (kind, effect), "{text}");
                assert_eq!(keeps_connection(&config, &error), !own.starts_with("READONLY"), "{text}");
            }
        }

        let fault = answered(&format!("{old}user_script:5: attempt to index a nil value"));
        assert_eq!(fault.code(), Some("ERR"), "{fault}");
    }
}
