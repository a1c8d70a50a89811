//! The command has every flag that it had, and does what it did.

mod flags;
mod transcript;

use std::path::Path;

use simba_services::Redis;

use crate::{
    old::{commands, commits, data},
    shell::{Shell, today},
};

fn has_flags(commit: &str, simba: &Path) {
    let faults = flags::missing(&data(commit, "flags.txt"), &Shell::new(simba));
    assert!(faults.is_empty(), "{commit}:\n{faults}");
}

fn follows_transcript(commit: &str, simba: &Path) {
    let faults = transcript::broken(&data(commit, "command.txt"), || Shell::new(simba));
    assert!(faults.is_empty(), "{commit}:\n{faults}");
}

fn follows_transcript_on(server: &Redis, commit: &str, simba: &Path) {
    drop(server.cli(&["flushall"]));
    let faults = transcript::broken(&data(commit, "command-redis.txt"), || Shell::on(simba, &server.url()));
    assert!(faults.is_empty(), "{commit}:\n{faults}");
}

#[test]
fn no_flag_is_missing() {
    commits().iter().for_each(|commit| has_flags(commit, today()));
}

#[test]
fn every_line_does_what_it_did() {
    commits().iter().for_each(|commit| follows_transcript(commit, today()));
}

#[test]
fn every_line_does_what_it_did_on_redis() {
    let server = Redis::start();
    commits().iter().for_each(|commit| follows_transcript_on(&server, commit, today()));
}

/// A commit's data is right only if its own command fits it.
#[test]
fn thorough_the_old_command_is_described_rightly() {
    for (commit, simba) in commands() {
        has_flags(&commit, &simba);
        follows_transcript(&commit, &simba);
    }
}

#[test]
fn thorough_the_old_command_is_described_rightly_on_redis() {
    let server = Redis::start();
    commands().iter().for_each(|(commit, simba)| follows_transcript_on(&server, commit, simba));
}
