//! Copies an unreadable record before a leader [replaces](simba_core::job::Job::after_damage) it.
//!
//! The text goes into records that nothing reads or changes. The new record alerts, and says that its list of
//! owed runs is cut, which fails `simba jobs --check` until an operator has marked that.

use std::collections::BTreeSet;

use simba_backend::{LeaseName, PlannedInstant, Record, RecordKind};
use simba_core::{group::key_hash, job::Reason, schedule::RunOutcome};

use crate::{error::Error, schedule::operator::command_line::utc};

pub(crate) const COPY: RecordKind = RecordKind::new("damaged");

/// The names and texts of a record's copy. The names depend on the text, so a repeated copy changes nothing,
/// and a later one replaces none. An edit may have made the text too long for one record, or added a NUL.
pub(crate) fn copy_of(record: &Record) -> Result<Vec<(LeaseName, String)>, Error> {
    let stem = format!("{:.100}.{:016x}", record.name.as_str(), key_hash(record.text.as_bytes()));
    let mut text = record.text.replace('\0', "\\0");

    let mut parts = Vec::new();
    while !text.is_empty() {
        let rest = text.split_off(text.floor_char_boundary(Record::MAX_SIZE));
        parts.push((LeaseName::new(&format!("{stem}.{}", parts.len()))?, text));
        text = rest;
    }
    Ok(parts)
}

/// What a leader reports when it replaces this record.
pub(super) fn report(record: &Record) -> String {
    let parts = Vec::from_iter(record.text.split(['{', '[']).chain([""]));
    let entries = BTreeSet::from_iter(parts.array_windows().filter_map(|[part, next]| salvage(part, next)));
    let entries = if entries.is_empty() { "none".to_owned() } else { Vec::from_iter(entries).join(", ") };
    format!(
        "the job's record is unreadable; copying it to a record of the kind \"{COPY}\" and replacing it, which cuts \
         the list of owed runs; check which runs still need their work; entries that were still readable: {entries}"
    )
}

/// The times and the outcome in what is left of an entry of the log, or of an owed span. It quotes nothing,
/// because errors and output may contain secrets or control characters.
fn salvage(part: &str, next: &str) -> Option<String> {
    let mut words: Vec<&str> = part.split([':', ',', '}', ']']).map(str::trim).collect();
    // The last word may be cut.
    words.pop();

    let value = |key: &str| words.iter().skip_while(|word| **word != key).nth(1);
    let time = |word: Option<&&str>| PlannedInstant::from_millis(word?.parse().ok()?).map(utc);

    // A span is an array of its ends, its expression, and an array that begins with its reason.
    let reason = next.split(',').next().and_then(|word| serde_json::from_str::<Reason>(word).ok());
    let (outcome, first, last) = match reason {
        Some(reason) => (reason.into(), words.first(), words.get(1)),
        None => {
            let outcome: RunOutcome = serde_json::from_str(value("\"outcome\"")?).ok()?;
            (outcome, value("\"scheduled\""), value("\"until\""))
        }
    };

    let until = time(last).filter(|_| last != first).map_or_else(String::new, |last| format!(" to {last}"));
    Some(format!("{}{until} {}", time(first)?, outcome.as_str()))
}
