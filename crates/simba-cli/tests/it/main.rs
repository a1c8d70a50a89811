//! The command as its users meet it: real processes on a real file, and on real servers.
//!
//! A plain `cargo test` needs no server and no privilege. Tests that need one, or Node.js, are behind the
//! feature `server-tests`, and their path names what they need: `cargo xtask test STORE` selects them by it.

#![cfg_attr(
    any(not(feature = "server-tests"), simba_portable),
    expect(unused_imports, reason = "only the tests on servers, or of Linux's guard, use these")
)]
#![cfg_attr(simba_portable, expect(dead_code, reason = "only the tests of Linux's guard use these"))]

mod advice;
mod alerts;
mod bad_input;
#[cfg(feature = "server-tests")]
mod certificates;
mod children;
#[cfg(feature = "server-tests")]
mod clouds;
mod contention;
mod cron;
#[cfg(not(simba_portable))]
mod daemons;
mod defaults;
mod demo;
mod deploy;
mod escapes;
mod every;
mod first_steps;
#[cfg(feature = "server-tests")]
mod foreign_urls;
mod grace;
mod guard;
mod guard_lead;
#[cfg(not(simba_portable))]
mod guard_search;
mod hand_over;
mod history;
mod identity;
#[cfg(all(feature = "server-tests", not(simba_portable)))]
mod idioms;
mod input;
mod job_checks;
mod jobs;
mod join;
mod keyed;
#[cfg(feature = "server-tests")]
mod kubectl;
mod leftovers;
#[cfg(feature = "postgres")]
mod local_file;
#[cfg(feature = "server-tests")]
mod login;
mod manual;
mod marks;
#[cfg(feature = "server-tests")]
mod native_clients;
#[cfg(feature = "server-tests")]
mod observed;
mod once;
mod one_run;
mod output;
mod page;
mod password_command;
mod past;
mod placement;
mod progress;
mod raise;
#[cfg(feature = "server-tests")]
mod random_operations;
mod remedies;
mod repairs;
mod results;
mod sandbox;
#[cfg(feature = "server-tests")]
mod servers;
#[cfg(target_os = "linux")]
mod shortage;
mod sources;
#[cfg(feature = "server-tests")]
mod store_id;
mod supervisors;
mod terminal;
mod units;
mod verbs;
mod version;
