//! Stores for the cases of the conformance suite, with a clock that is moved manually.

use std::{
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use simba_backend::{DynBackend, LeaseName, Namespace};
use simba_redis::{RedisBackend, RedisConfig};
use simba_services::Redis;

/// What the cases run on.
pub(crate) trait Servers: Send + Sync + 'static {
    fn url(&self) -> String;

    /// Runs a command on the master.
    fn cli(&self, command: &[&str]) -> String;

    /// Restarts the server with everything that it had; returns whether it can.
    fn restart(&self) -> bool {
        false
    }
}

impl Servers for Mutex<Redis> {
    fn url(&self) -> String {
        self.lock().unwrap_or_else(PoisonError::into_inner).url()
    }

    fn cli(&self, command: &[&str]) -> String {
        self.lock().unwrap_or_else(PoisonError::into_inner).cli(command)
    }

    fn restart(&self) -> bool {
        let mut server = self.lock().unwrap_or_else(PoisonError::into_inner);
        server.kill();
        server.start_again();
        true
    }
}

/// A namespace on some servers.
pub(crate) struct Stage<S> {
    servers: Arc<S>,
    config: RedisConfig,
}

impl<S: Servers> Stage<S> {
    /// A new namespace; `parameters` are those of the URL.
    pub(crate) fn new(servers: &Arc<S>, parameters: &str) -> Self {
        static MADE: AtomicU32 = AtomicU32::new(0);
        let namespace = format!("case-{}", MADE.fetch_add(1, Ordering::Relaxed));
        let namespace: Namespace = namespace.parse().expect("a namespace");
        let config = RedisConfig::from_url(&format!("{}{parameters}", servers.url())).expect("a URL");
        Self { servers: Arc::clone(servers), config: config.namespace(namespace) }
    }

    /// Moves all recorded instants by `micros`. To the store this is the same as a clock that steps the other
    /// way: it only compares the two.
    fn move_instants(&self, micros: &str) {
        const SCRIPT: &str = "
            for _, key in ipairs(redis.call('KEYS', KEYS[1] .. 's:*')) do
              local fields = redis.call('HGETALL', key)
              for i = 1, #fields, 2 do
                local field, value = fields[i], fields[i + 1]
                if field == 'life' then
                  value = string.format('%016.0f', string.sub(value, 1, 16) + ARGV[1]) .. string.sub(value, 17)
                elseif field == 'ren' or string.sub(field, 1, 1) == '=' then
                  value = string.format('%.0f', value + ARGV[1])
                end
                redis.call('HSET', key, field, value)
              end
            end";
        self.servers.cli(&["eval", SCRIPT, "1", &self.config.prefix(), micros]);
    }
}

impl<S: Servers> simba_tck::backend::Store for Stage<S> {
    fn handle(&self) -> Arc<dyn DynBackend> {
        Arc::new(RedisBackend::new(self.config.clone()).expect("a configuration that fits"))
    }

    fn advance(&self, by: Duration) {
        self.move_instants(&format!("-{}", by.as_micros()));
    }

    fn step_back(&self, by: Duration) -> bool {
        self.move_instants(&by.as_micros().to_string());
        true
    }

    fn reopen(&self) -> bool {
        self.servers.restart()
    }

    fn hold(&self) -> Option<Box<dyn Send>> {
        // Not ALL: that would hold up the command that ends it, too.
        self.servers.cli(&["client", "pause", "60000", "WRITE"]);
        Some(Box::new(Paused(Arc::clone(&self.servers))))
    }

    fn tamper_free(&self, name: &LeaseName) -> bool {
        let prefix = self.config.prefix();
        let term = self.servers.cli(&["hget", &format!("{prefix}terms"), name.as_str()]);
        let Some((session, token)) = term.split_once(' ') else { return false };
        self.servers.cli(&["hdel", &format!("{prefix}s:{session}"), &format!("={name} {token}")]) == "1"
    }
}

/// Servers that take no writes for as long as this lives.
struct Paused<S: Servers>(Arc<S>);

impl<S: Servers> Drop for Paused<S> {
    fn drop(&mut self) {
        self.0.cli(&["client", "unpause"]);
    }
}
