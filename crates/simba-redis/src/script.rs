//! The scripts, and how the server runs one.

use redis::{Arg, Cmd, ErrorKind, FromRedisValue, RedisError, ServerErrorKind};

use crate::commands::Commands;

/// Every script of the store.
#[derive(Debug)]
pub(crate) struct Scripts {
    pub(crate) open: Script,
    pub(crate) keep_alive: Script,
    pub(crate) acquire: Script,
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
    pub(crate) last_claim: Script,
    pub(crate) inspect: Script,
    pub(crate) identify: Script,
}

impl Scripts {
    pub(crate) fn new() -> Self {
        let prelude = include_str!("scripts/prelude.lua");
        let token = include_str!("scripts/token.lua");
        let record = include_str!("scripts/record.lua");
        let claim = include_str!("scripts/claim.lua");
        let make = |text: &str| Script::new(format!("{prelude}\n{text}"));
        let keyed = |text: &str| make(&format!("{}\n{text}", include_str!("scripts/keyed.lua")));
        Self {
            open: keyed(include_str!("scripts/open.lua")),
            keep_alive: keyed(include_str!("scripts/keep_alive.lua")),
            acquire: keyed(&format!("{token}\n{}", include_str!("scripts/acquire.lua"))),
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
            last_claim: make(include_str!("scripts/last_claim.lua")),
            inspect: keyed(include_str!("scripts/inspect.lua")),
            identify: make(include_str!("scripts/identify.lua")),
        }
    }
}

/// A script and its hash. The library's own type would need the right to `SCRIPT LOAD`, which
/// `simba schema grants` never listed.
#[derive(Debug)]
pub(crate) struct Script {
    text: String,
    hash: String,
}

impl Script {
    fn new(text: String) -> Self {
        let hash = redis::Script::new(&text).get_hash().to_owned();
        Self { text, hash }
    }

    /// A call without arguments, and with room for those of a usual batch.
    pub(crate) fn call(&self, prefix: &str) -> Cmd {
        let mut call: Cmd = Cmd::with_capacity(48, 960);
        call.arg("EVALSHA").arg(&self.hash).arg(1).arg(prefix);
        call
    }

    /// Runs a call. A server that does not know the script has not run it, and gets the whole text.
    pub(crate) async fn run<T: FromRedisValue>(
        &self,
        mut connection: Commands,
        call: &Cmd,
    ) -> Result<T, RedisError> {
        match call.query_async(&mut connection).await {
            Err(error) if error.kind() == ErrorKind::Server(ServerErrorKind::NoScript) => {
                let mut full = redis::cmd("EVAL");
                full.arg(&self.text);
                for arg in call.args_iter().skip(2) {
                    if let Arg::Simple(arg) = arg {
                        full.arg(arg);
                    }
                }
                full.query_async(&mut connection).await
            }
            answer => answer,
        }
    }
}
