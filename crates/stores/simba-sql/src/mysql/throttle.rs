//! Limits how many attempts for one lease a MariaDB server runs at once.
//!
//! # The problem
//! Every read in InnoDB spins while another thread registers a transaction. If hundreds of nodes ask for one
//! lease at the same instant, that thread is preempted, and the readers starve it for seconds. Calls time
//! out, and their nodes log in again, which keeps the server busy until sessions expire.
//!
//! # The idea
//! An attempt first takes one of a few named locks, in the same request. If it cannot get that soon, it
//! returns without a transaction, and is repeated after a pause. It must not queue at the server instead: it
//! would occupy the connection that renews, and every node would log in for a second one.
//!
//! The locks never decide who owns a lease. Their names change every second, so one that a blocked or failed
//! attempt has kept delays nobody for longer.

use std::time::Duration;

use mysql_async::Error;

use crate::server::Facts;

/// The attempts that run at once. With more than one, refusals do not wait for the winner's commit.
const SLOTS: u32 = 4;

/// How long an attempt waits for its slot. A renewal behind it is not yet late.
const WAIT: Duration = Duration::from_millis(100);

/// A server that allows no more connections than this cannot have a herd that stalls it.
const HARMLESS_CONNECTIONS: u32 = 500;

/// The SQLSTATE of an attempt that got no slot.
pub(super) const NO_SLOT: &str = "45003";

/// Whether a server would run hundreds of calls at once, with readers that spin.
pub(super) fn may_stall(facts: &Facts) -> bool {
    facts.get("version").contains("MariaDB")
        && facts.is("thread_handling", "one-thread-per-connection")
        && facts.number("max_connections") > HARMLESS_CONNECTIONS.into()
}

/// Whether attempts on a server are throttled. Some versions of Galera reject named locks.
pub(super) fn applies(facts: &Facts) -> bool {
    may_stall(facts) && !facts.is("wsrep_on", "ON")
}

/// Runs `call` in a slot of the lease `key`. The first statement frees a slot that an error has left behind.
pub(super) fn around(key: &str, call: &str) -> String {
    let slot = format!("concat_ws(' ', database(), '{key}', unix_timestamp(), floor(rand() * {SLOTS}))");
    let seconds = WAIT.as_secs_f64();

    format!(
        "do release_lock(@simba_slot); \
         if not get_lock(@simba_slot := concat('simba_', sha2({slot}, 224)), {seconds}) then \
             signal sqlstate '{NO_SLOT}' set message_text = 'too many nodes ask for this lease at once'; \
         end if; \
         {call}; \
         do release_lock(@simba_slot)"
    )
}

pub(super) fn is_rejection(error: &Error) -> bool {
    matches!(error, Error::Server(error) if error.state == NO_SLOT)
}
