//! The command has every flag that it had, and does what it did, apart from the deliberate breaks.

mod flags;
mod transcript;

use std::path::Path;

use simba_services::Redis;

use crate::{
    breaks::promised,
    old::{self, commits, recorded},
    shell::{Shell, today},
};

/// Reads a file of `data`, with or without the edits of the breaks.
type Read = fn(&str) -> String;

/// Checks a file of each release, and reports all faults together.
fn check_each(name: &str, read: Read, faults_of: impl Fn(&str) -> String) {
    let mut report = String::new();
    for commit in commits() {
        let file = format!("{commit}/{name}");
        let faults = faults_of(&read(&file));
        if !faults.is_empty() {
            report += &format!("{file}:\n{faults}\n");
        }
    }
    assert!(
        report.is_empty(),
        "{report}If a break is deliberate, record it as tests/it/breaks.rs describes."
    );
}

fn has_flags(simba: &Path, read: Read) {
    check_each("flags.txt", read, |table| flags::missing(table, &Shell::new(simba)));
}

fn follows_transcripts(simba: &Path, read: Read) {
    check_each("command.txt", read, |lines| transcript::broken(lines, || Shell::new(simba)));
}

fn follows_transcripts_on_redis(simba: &Path, read: Read) {
    let server = Redis::start();
    check_each("command-redis.txt", read, |lines| {
        drop(server.cli(&["flushall"]));
        // The transcripts have the tokens of the former default.
        transcript::broken(lines, || Shell::on(simba, &(server.url() + "&tokens=counter")))
    });
}

#[test]
fn no_flag_is_missing() {
    has_flags(today(), promised);
}

#[test]
fn every_line_does_what_it_did() {
    follows_transcripts(today(), promised);
}

#[test]
fn every_line_does_what_it_did_on_redis() {
    follows_transcripts_on_redis(today(), promised);
}

/// The data is right only if the last release fits it.
#[test]
fn thorough_the_old_command_is_described_rightly() {
    has_flags(&old::command(), recorded);
    follows_transcripts(&old::command(), recorded);
}

#[test]
fn thorough_the_old_command_is_described_rightly_on_redis() {
    follows_transcripts_on_redis(&old::command(), recorded);
}
