//! The scripts, and how the server runs one.
//!
//! The driver matches replies to commands by their order. If a proxy loses a reply, an acquire can receive
//! the grant of another lease, and its own lease has two owners. So each call has a random number, which its
//! script returns with the result. A reply without that number closes the connection. An error of the server
//! carries no number, but it grants nothing either.

use std::{
    hash::{BuildHasher, RandomState},
    io,
};

use redis::{Arg, Cmd, ErrorKind, FromRedisValue, RedisError, ServerErrorKind, ToRedisArgs, Value};

use crate::commands::Commands;

/// Every script of the store.
#[derive(Debug)]
pub(crate) struct Scripts {
    pub(crate) open: Script,
    pub(crate) keep_alive: Script,
    pub(crate) acquire: Script,
    pub(crate) acquire_and_read: Script,
    pub(crate) owners_of: Script,
    pub(crate) leave_queues: Script,
    pub(crate) release: Script,
    pub(crate) close: Script,
    pub(crate) force_release: Script,
    pub(crate) raise_token: Script,
    pub(crate) forget: Script,
    pub(crate) claim: Script,
    pub(crate) claim_unless: Script,
    pub(crate) read_records: Script,
    pub(crate) write_record: Script,
    pub(crate) finish: Script,
    pub(crate) claims_of: Script,
    pub(crate) records_of: Script,
    pub(crate) inspect: Script,
    pub(crate) identify: Script,
}

impl Scripts {
    pub(crate) fn new() -> Self {
        let prelude = include_str!("scripts/prelude.lua");
        let keys = include_str!("scripts/keyed.lua");
        let token = include_str!("scripts/token.lua");
        let restart = include_str!("scripts/restart.lua");
        let record = include_str!("scripts/record.lua");
        let claim = include_str!("scripts/claim.lua");
        let acquire = include_str!("scripts/acquire.lua");
        let and_read = include_str!("scripts/acquire_and_read.lua");

        let make = |text: &str| Script::new(&link(prelude, text));
        let keyed = |text: &str| make(&link(keys, text));

        Self {
            open: keyed(&link(restart, include_str!("scripts/open.lua"))),
            keep_alive: keyed(&link(restart, include_str!("scripts/keep_alive.lua"))),
            acquire: keyed(&format!("{token}\n{restart}\n{acquire}")),
            acquire_and_read: keyed(&format!(
                "{token}\n{restart}\nlocal function acquire()\n{acquire}\nend\n{and_read}"
            )),
            owners_of: make(include_str!("scripts/owners_of.lua")),
            leave_queues: make(include_str!("scripts/leave_queues.lua")),
            release: keyed(include_str!("scripts/release.lua")),
            close: keyed(include_str!("scripts/close.lua")),
            force_release: keyed(&format!("{token}\n{}", include_str!("scripts/force_release.lua"))),
            raise_token: keyed(include_str!("scripts/raise_token.lua")),
            forget: make(include_str!("scripts/forget.lua")),
            claim: make(claim),
            claim_unless: make(&[record, include_str!("scripts/unless.lua"), claim].concat()),
            read_records: make(include_str!("scripts/read_records.lua")),
            write_record: make(&[record, include_str!("scripts/write_record.lua")].concat()),
            finish: make(include_str!("scripts/finish.lua")),
            claims_of: make(include_str!("scripts/claims_of.lua")),
            records_of: make(include_str!("scripts/records_of.lua")),
            inspect: keyed(include_str!("scripts/inspect.lua")),
            identify: make(&[restart, include_str!("scripts/identify.lua")].concat()),
        }
    }
}

/// Puts a library before a script, without the functions that the script never calls. The server would build
/// them again for each call. A function counts as called if `name(` follows its definition.
fn link(library: &str, script: &str) -> String {
    const BEGIN: &str = "\nlocal function ";
    const END: &str = "\nend\n";

    let mut rest = library;
    let mut linked = format!("\n{script}");

    while let Some((before, definition)) = rest.rsplit_once(BEGIN)
        && let Some((function, after)) = definition.split_once(END)
        && let Some((name, _)) = function.split_once('(')
    {
        linked = format!("\n{after}{linked}");
        if linked.contains(&format!("{name}(")) {
            linked = format!("{BEGIN}{function}{END}{linked}");
        }
        rest = before;
    }

    format!("{rest}{linked}")
}

/// A script and its hash. The library's own type would need the right to `SCRIPT LOAD`, which
/// `simba schema grants` never listed.
#[derive(Debug)]
pub(crate) struct Script {
    text: String,
    hash: String,
}

impl Script {
    fn new(body: &str) -> Self {
        // The body does not see the last argument, and keeps its line numbers. A nil would end the list.
        let text = format!(
            "local echo = table.remove(ARGV) local function body() {body}\nend return {{echo, body() or false}}"
        );
        let hash = redis::Script::new(&text).get_hash().to_owned();
        Self { text, hash }
    }

    /// Runs a call, and checks that the reply is its own.
    pub(crate) async fn run<T: FromRedisValue>(
        &self,
        mut connection: Commands,
        prefix: &str,
        args: impl ToRedisArgs,
    ) -> Result<T, RedisError> {
        // Each state has other keys, so this is random without a system call.
        let number: u64 = RandomState::new().hash_one(());
        // It has room for the arguments of a usual batch.
        let mut call: Cmd = Cmd::with_capacity(48, 960);
        call.arg("EVALSHA").arg(&self.hash).arg(1).arg(prefix).arg(args).arg(number);

        let reply = self.send(&mut connection, &call).await?;

        match <(u64, Value)>::from_redis_value(reply) {
            Ok((echo, result)) if echo == number => Ok(T::from_redis_value(result)?),
            Ok(_) | Err(_) => {
                connection.close();
                Err(io::Error::other("received the reply to another command, and closed the connection")
                    .into())
            }
        }
    }

    /// A server that does not know the script has not run it, and gets the whole text.
    async fn send(&self, connection: &mut Commands, call: &Cmd) -> Result<Value, RedisError> {
        match call.query_async(connection).await {
            Err(error) if error.kind() == ErrorKind::Server(ServerErrorKind::NoScript) => {}
            reply => return reply,
        }

        let mut full = redis::cmd("EVAL");
        full.arg(&self.text);
        for arg in call.args_iter().skip(2) {
            if let Arg::Simple(arg) = arg {
                full.arg(arg);
            }
        }

        full.query_async(connection).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_script_has_the_functions_that_it_calls_and_no_others() {
        let scripts = Scripts::new();
        let has = |script: &Script, name: &str| script.text.contains(&format!("local function {name}("));

        assert!(has(&scripts.claim, "live"));
        assert!(has(&scripts.claim, "with_queues"), "`live` calls it through `publish`");
        assert!(!has(&scripts.release, "write_terms"));
        assert!(!has(&scripts.release, "plan_sweep"), "only functions that were left out call it");
    }
}
