//! The command as its users meet it: real processes on a real file, and on real servers.
//!
//! The path of a test names each server that it needs, so that the runner can skip it if that server is not installed.

mod bad_input;
mod certificates;
mod children;
mod contention;
mod demo;
mod deploy;
mod escapes;
mod every;
mod foreign_urls;
mod guard;
mod guard_lead;
mod hand_over;
mod history;
mod identity;
mod jobs;
mod join;
mod keyed;
mod login;
mod manual;
mod native_clients;
mod observed;
mod page;
mod progress;
mod remedies;
mod results;
mod servers;
mod stage;
mod store_id;
mod terminal;
mod units;
mod verbs;
