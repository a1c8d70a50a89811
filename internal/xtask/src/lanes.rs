//! Which tests may run at the same time.
//!
//! Most tests in real time wait for a lease or a process, so one test per core leaves the processor idle. But
//! leases expire, and a test with a short deadline fails without a bug if it has to wait for a core. The
//! runner therefore puts each test in a lane, and prints the lane next to each program's time.
//!
//! | lane | tests | how many run at once |
//! |---|---|---|
//! | alone | [`ALONE`]; in the last tier, all in real time | one per core, before the next two lanes |
//! | sleeping | the CLI's other tests without a server | three per core, alongside one paired program |
//! | paired | all others in real time | two programs, each with one test per core |
//! | background | the engine's tests and the simulations | one per core, at idle priority |
//!
//! [`ALONE`] lists the tests with a deadline of about two seconds or less, and those that flood the machine.
//! The tests in the background read no real clock, so a stall cannot fail them. Conformance suites choose
//! their own number of concurrent cases: those on etcd and `ZooKeeper` mostly sleep, so several share one
//! server.
//!
//! In CI, the steps that only lint and the build of `simba-sqlx` also run in the background. The summary
//! shows when each step started and how long it took. A background step gets only the processor time that the
//! others leave, so its duration is not its cost.

use std::fmt;

use crate::{
    suites::Program,
    tiers::{self, Tier},
};

/// The packages whose tests read no real clock.
const VIRTUAL_TIME: &[&str] = &["simba-core", "simba-sim"];

/// The tests that a stall of about two seconds can fail, and those that flood the machine with processes.
///
/// An entry is a program and the name of one of its modules or tests, or `""` for the whole program. `tidy`
/// checks that the names exist.
pub(crate) const ALONE: &[(&str, &str)] = &[
    // A command has to stop, or to answer, just before its deadline.
    ("simba-cli:it", "a_command_that_is_being_stopped_sees_its_term_as_over"),
    ("simba-cli:it", "a_frozen_keeper_does_not_keep_the_child_alive"),
    ("simba-cli:it", "a_killed_keeper_ends_the_child_at_once"),
    // The store has to reply within a limit that the test then waits out.
    ("simba-cli:it", "a_command_that_fails_or_takes_too_long_ends_nothing"),
    ("simba-cli:it", "a_server_is_not_ready_before_its_store_has_answered"),
    ("simba-cli:it", "a_wait_has_its_limit"),
    ("simba-cli:it", "a_waiting_command_does_not_run_on_a_drained_host"),
    ("simba-cli:it", "hosts_with_different_patterns_are_named"),
    ("simba-cli:it", "wait_returns_when_the_lease_is_in_the_wanted_state"),
    ("simba-lease:stores", "two_servers_that_accept_writes_are_refused_by_name"),
    ("simba-sql:contract", "waiting"),
    // A lease of a few seconds has to be renewed in time.
    ("simba-cli:it", "the_demo_shows_what_it_is_for"),
    ("simba-cli:it", "a_process_whose_command_runs_outlasts_refusals"),
    ("simba-cli:it", "on_loss_notify_signals_each_loss_and_lets_the_command_exit_by_itself"),
    ("simba-cli:observed", ""),
    ("simba-etcd:faults", "relays"),
    ("simba-etcd:tck", ""),
    ("simba-lease:stores", "a_way_that_takes_long"),
    ("simba-lease:stores", "load"),
    ("simba-python:pytest", "bank_on_postgres"),
    ("simba-python:pytest", "recipes_on_redis"),
    ("simba-zookeeper:faults", "promises"),
    ("simba-zookeeper:tck", ""),
    // Servers take a peer that is silent for a second as failed.
    ("simba-etcd:faults", "clusters"),
    ("simba-redis:faults", "clusters"),
    ("simba-redis:faults", "sentinel"),
    // They fork or write as fast as they can.
    ("simba-cli:it", "a_job_that_hangs_floods_or_cannot_start_leaves_the_others_alone"),
    ("simba-cli:it", "escapes"),
    ("simba-cli:it", "idioms"),
    ("simba-cli:it", "shortage"),
];

/// When a test runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Lane {
    /// One test per core, and no other program in real time.
    Alone,
    /// Three tests per core, beside one other program. The CLI's tests without a server sleep nearly all the
    /// time.
    Sleeping,
    /// One test per core, beside one other program.
    Paired,
    /// In virtual time, where no stall matters. It uses only the processor time that the others leave.
    Background,
}

impl Lane {
    pub(crate) fn of(program: &Program, test: &str, tier: Tier) -> Self {
        if VIRTUAL_TIME.contains(&program.package.as_str()) {
            return Self::Background;
        }

        // The last tier starts whole clusters, and has time.
        if matches!(tier, Tier::Thorough(_)) || program.is_listed(test, ALONE) {
            return Self::Alone;
        }

        if program.name() == "simba-cli:it" && !tiers::needs_server(program, test) {
            return Self::Sleeping;
        }
        Self::Paired
    }

    pub(crate) const fn tests_per_core(self) -> usize {
        match self {
            Self::Sleeping => 3,
            Self::Alone | Self::Paired | Self::Background => 1,
        }
    }
}

impl fmt::Display for Lane {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Alone => "alone",
            Self::Sleeping => "sleeping",
            Self::Paired => "paired",
            Self::Background => "background",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lane(package: &str, target: &str, test: &str, tier: Tier) -> Lane {
        Lane::of(&Program::named(package, target), test, tier)
    }

    #[test]
    fn only_tests_without_a_short_deadline_share_a_core() {
        assert_eq!(lane("simba-cli", "it", "verbs::a", Tier::First), Lane::Sleeping);
        assert_eq!(lane("simba-cli", "it", "verbs::a_wait_has_its_limit", Tier::First), Lane::Alone);
        assert_eq!(lane("simba-cli", "it", "escapes::a", Tier::Portable), Lane::Alone);
        assert_eq!(lane("simba-cli", "it", "servers::postgres", Tier::Ci), Lane::Paired);
        assert_eq!(lane("simba-etcd", "tck", "", Tier::Ci), Lane::Alone);
        assert_eq!(lane("simba-lease", "stores", "login::a_reload", Tier::Ci), Lane::Paired);
    }

    #[test]
    fn the_last_tier_shares_cores_only_with_simulations() {
        assert_eq!(lane("simba-cli", "it", "verbs::a", Tier::Thorough(tiers::Group::Rest)), Lane::Alone);
        assert_eq!(lane("simba-sim", "worlds", "a", Tier::Thorough(tiers::Group::Rest)), Lane::Background);
    }
}
