//! The commands in ordinary use.

mod inside;
mod lead;
mod leases;
mod run;
mod setup;

const UNTIL_GO: &str = "until test -e go; do sleep 0.05; done";
