//! MariaDB and MySQL as they are met: servers that fail, races at the instant of expiry, fenced writers,
//! users with few privileges.

mod blockers;
mod clusters;
mod failovers;
mod faults;
mod fencing;
#[path = "../floors/mod.rs"]
mod floors;
mod logins;
#[path = "../one_and_many/mod.rs"]
mod one_and_many;
#[path = "../paused/mod.rs"]
mod paused;
mod privileges;
mod race;
mod throttle;
mod turnstile;
mod watch;

use std::{
    any::Any,
    collections::BTreeMap,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicU32, Ordering},
    },
};

use simba_backend::DynBackend;
use simba_services::{Brand, Mysqld};
use simba_sql::mysql::{
    MysqlBackend, MysqlConfig,
    mysql_async::{Conn, Opts, prelude::Queryable},
};
use simba_tck::rig::{Node, wait};

/// A new database on a server.
struct Database<B> {
    server: Arc<Mysqld<B>>,
    name: String,
}

impl<B: Brand> Database<B> {
    /// On a server that the tests share.
    fn new() -> Self {
        static SHARED: Mutex<BTreeMap<&str, Arc<dyn Any + Send + Sync>>> = Mutex::new(BTreeMap::new());
        let mut shared = SHARED.lock().unwrap_or_else(PoisonError::into_inner);
        let settings = ["--max-connections=400", "--innodb-flush-log-at-trx-commit=0", "--sync-binlog=0"];
        let server = shared.entry(B::NAME).or_insert_with(|| Arc::new(Mysqld::<B>::start_with(&settings)));
        let server = Arc::clone(server).downcast().unwrap_or_else(|_| unreachable!("a name has one brand"));
        drop(shared);
        Self::on(server)
    }

    /// On a server of its own with these settings.
    fn alone(settings: &[&str]) -> Self {
        let no_sync = ["--innodb-flush-log-at-trx-commit=2", "--sync-binlog=0"];
        Self::on(Arc::new(Mysqld::start_with(&[&no_sync, settings].concat())))
    }

    fn on(server: Arc<Mysqld<B>>) -> Self {
        static MADE: AtomicU32 = AtomicU32::new(0);
        let name = format!("test{}", MADE.fetch_add(1, Ordering::Relaxed));
        server.create_database(&name);
        Self { server, name }
    }

    fn url(&self) -> String {
        self.server.url(&self.name)
    }

    fn sql(&self, sql: &str) -> String {
        self.server.sql(&self.name, sql)
    }

    /// Ends all connections to it, and returns how many there were.
    fn cut_connections(&self) -> usize {
        let ids = self
            .sql("select id from information_schema.processlist where user = 'simba' and db = database()");
        let mut person = connect(&self.server.url("mysql"));
        for id in ids.lines() {
            // It may have ended by itself.
            drop(wait(person.query_drop(format!("kill {id}"))));
        }
        ids.lines().count()
    }
}

fn config(url: &str) -> MysqlConfig {
    MysqlConfig::from_url(url).expect("a URL")
}

fn store(url: &str) -> Arc<dyn DynBackend> {
    Arc::new(MysqlBackend::new(config(url)).expect("a configuration that fits"))
}

fn node(url: &str) -> Node {
    Node::open(store(url)).expect("a session")
}

/// A connection of a person's.
fn connect(url: &str) -> Conn {
    wait(Conn::new(Opts::from_url(url).expect("a URL"))).expect("the server")
}

/// Runs cases on one of the two.
macro_rules! on {
    ($module:ident, $brand:ident, $($file:ident: $($case:ident)+;)+) => {
        mod $module {
            $($(#[test]
            fn $case() {
                crate::$file::$case::<simba_services::brand::$brand>();
            })+)+
        }
    };
}

on! { on_mariadb, MariaDb,
    watch:
        many_awaited_leases_are_read_only_after_a_change;
    blockers:
        the_next_owner_terminates_a_transaction_that_checked_an_expired_lease
        a_forced_release_terminates_a_transaction_that_checked_an_expired_lease
        a_transaction_that_blocks_a_fenced_write_is_named_and_not_terminated
        a_release_terminates_a_transaction_that_hangs_under_its_term
        with_termination_off_a_blocker_is_only_named
        a_transaction_that_blocks_nobody_is_never_terminated
        a_stale_check_of_a_lease_locks_nothing
        no_connection_of_a_busy_application_is_terminated
        ensure_does_nothing_for_an_existing_row
        the_trigger_of_the_manual_rejects_a_falling_token
        a_fenced_write_changes_nothing_but_its_row
        a_committed_mark_proves_nothing_even_if_it_is_locked
        a_write_that_commits_during_a_search_is_never_terminated
        a_transaction_that_began_before_the_term_can_check_its_lease
        a_long_transaction_of_a_healthy_owner_is_never_terminated
        a_connection_without_an_open_mark_is_never_terminated
        a_user_who_may_not_terminate_a_blocker_is_told_the_remedy
        a_renewal_that_waits_for_a_lock_names_its_holder
        an_owner_deletes_expired_marks;
    failovers:
        tokens_jump_once_on_a_replica_that_lagged
        procedures_without_floors_work_until_they_are_replaced
        a_node_does_not_create_tables_that_its_procedures_have_survived
        a_node_completes_an_installation_that_was_interrupted;
    faults:
        a_restart_that_keeps_everything_ends_no_term
        connections_that_the_server_ends_are_replaced
        every_call_is_repeated_after_a_conflict
        a_frozen_server_outlives_no_limit_and_loses_nothing
        a_server_that_lost_everything_ends_the_sessions_and_serves_new_ones
        locked_rows_block_no_other_session
        a_locked_ledger_holds_up_only_its_schedule
        dropped_calls_leave_no_lock_and_no_transaction
        a_call_that_was_given_up_ends_on_the_server
        a_call_that_was_given_up_kills_nobody_after_a_restart
        a_connection_that_the_server_ended_in_a_quiet_time_fails_no_call
        a_page_of_leases_does_not_read_the_others
        calls_that_were_given_up_do_not_wait_for_a_backup
        contending_sessions_never_deadlock
        an_error_within_a_call_is_told_and_undoes_it
        a_call_for_one_lease_answers_what_one_for_many_does
        a_server_whose_sysdate_is_now_is_refused;
    fencing:
        the_fenced_table_passes_the_fencing_kit
        a_write_that_cannot_be_checked_is_an_error_and_not_a_stale_token
        a_stale_owner_is_rejected_in_an_older_transaction
        a_lease_that_a_transaction_has_checked_stays_until_the_transaction_ends
        a_user_who_may_not_mark_a_transaction_keeps_the_checked_lease_too;
    logins:
        connections_are_encrypted_as_the_url_says
        a_preferred_encryption_is_left_out_where_the_server_has_none
        a_socket_leads_to_the_same_leases_and_needs_no_port
        of_several_hosts_the_one_that_accepts_writes_is_used;
    race:
        a_renewal_that_waits_for_a_takeover_revives_nothing;
    privileges:
        the_printed_grants_are_enough_and_not_too_much
        each_printed_privilege_is_tested
        a_failed_login_is_explained_without_the_password
        tables_of_another_version_are_refused
        many_make_the_tables_at_once
        tables_are_made_although_nobody_waits_any_more
        the_doctor_says_what_weakens_the_promises;
    throttle:
        an_attempt_without_a_slot_changes_nothing_and_keeps_its_connection
        a_small_server_is_not_throttled;
    turnstile:
        the_turnstile_admits_clients_in_the_order_in_which_they_came
        a_client_that_is_paused_or_gone_does_not_block_the_turnstile
        a_client_waits_at_two_turnstiles_at_most;
}

mod thorough {
    on! { on_mariadb, MariaDb,
        faults:
            disturbed_sessions_never_deadlock
            locks_in_any_order_are_caught;
        fencing:
            the_fenced_table_passes_the_whole_fencing_kit
            a_release_that_waits_for_the_transaction_is_caught;
        race:
            no_session_is_revived_in_a_thousand_races
            a_clock_that_was_read_before_the_lock_is_caught;
    }

    // What a server's own locks, logs, passwords and statements decide. The others ask our code alone.
    on! { on_mysql, MySql,
        blockers:
            the_next_owner_terminates_a_transaction_that_checked_an_expired_lease
            a_forced_release_terminates_a_transaction_that_checked_an_expired_lease
            a_transaction_that_blocks_a_fenced_write_is_named_and_not_terminated
            a_release_terminates_a_transaction_that_hangs_under_its_term
            with_termination_off_a_blocker_is_only_named
            a_transaction_that_blocks_nobody_is_never_terminated
            a_stale_check_of_a_lease_locks_nothing
            no_connection_of_a_busy_application_is_terminated
            ensure_does_nothing_for_an_existing_row
            the_trigger_of_the_manual_rejects_a_falling_token
            a_fenced_write_changes_nothing_but_its_row
            a_committed_mark_proves_nothing_even_if_it_is_locked
            a_write_that_commits_during_a_search_is_never_terminated
            a_transaction_that_began_before_the_term_can_check_its_lease
            a_long_transaction_of_a_healthy_owner_is_never_terminated
            a_connection_without_an_open_mark_is_never_terminated
            a_user_who_may_not_terminate_a_blocker_is_told_the_remedy
            a_renewal_that_waits_for_a_lock_names_its_holder
            an_owner_deletes_expired_marks;
        failovers:
            tokens_jump_once_on_a_replica_that_lagged
            procedures_without_floors_work_until_they_are_replaced
            a_node_does_not_create_tables_that_its_procedures_have_survived
            a_node_completes_an_installation_that_was_interrupted;
        faults:
            a_restart_that_keeps_everything_ends_no_term
            locked_rows_block_no_other_session
            a_locked_ledger_holds_up_only_its_schedule
            connections_that_the_server_ends_are_replaced
        every_call_is_repeated_after_a_conflict
            a_call_that_was_given_up_ends_on_the_server
            calls_that_were_given_up_do_not_wait_for_a_backup
            a_page_of_leases_does_not_read_the_others
            contending_sessions_never_deadlock
            disturbed_sessions_never_deadlock
            locks_in_any_order_are_caught
            an_error_within_a_call_is_told_and_undoes_it
            a_call_for_one_lease_answers_what_one_for_many_does
            a_server_whose_sysdate_is_now_is_refused;
        fencing:
            the_fenced_table_passes_the_whole_fencing_kit
            a_stale_owner_is_rejected_in_an_older_transaction
            a_lease_that_a_transaction_has_checked_stays_until_the_transaction_ends
            a_user_who_may_not_mark_a_transaction_keeps_the_checked_lease_too
            a_release_that_waits_for_the_transaction_is_caught;
        logins:
            connections_are_encrypted_as_the_url_says
            a_socket_leads_to_the_same_leases_and_needs_no_port;
        race:
            a_renewal_that_waits_for_a_takeover_revives_nothing
            a_clock_that_was_read_before_the_lock_is_caught;
        privileges:
            the_printed_grants_are_enough_and_not_too_much
            each_printed_privilege_is_tested
            a_failed_login_is_explained_without_the_password
            many_make_the_tables_at_once
            tables_are_made_although_nobody_waits_any_more
            the_doctor_says_what_weakens_the_promises;
        turnstile:
            the_turnstile_admits_clients_in_the_order_in_which_they_came
            a_client_that_is_paused_or_gone_does_not_block_the_turnstile;
    }
}
