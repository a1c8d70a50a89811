//! Replaces an unreadable history, so that its job keeps running, but not in silence.
//!
//! The writer first copies the text into records that nothing reads or changes. The new history then says
//! that its list of owed runs is cut, which fails `simba jobs --check` until an operator has marked that.

use std::collections::BTreeSet;

use simba_backend::{LeaseName, PlannedInstant, Record, RecordKind};
use simba_core::{
    group::key_hash,
    schedule::{History, RunOutcome},
};

use super::history::{self, HISTORY};
use crate::{client::Inspector, error::Error, schedule::operator::command_line::utc};

pub(super) const COPY: RecordKind = RecordKind::new("damaged");

pub(super) fn is_unreadable(record: &Record) -> bool {
    serde_json::from_str::<History>(&record.text).is_err()
}

/// The names and texts of a record's copy. The names depend on the text, so a repeated copy changes nothing,
/// and a later one replaces none. An edit may have made the text too long for one record, or added a NUL.
pub(super) fn copy_of(record: &Record) -> Result<Vec<(LeaseName, String)>, Error> {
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

/// What a writer reports when it replaces this record.
pub(super) fn report(record: &Record) -> String {
    let entries: BTreeSet<String> = record.text.split(['{', '[']).filter_map(salvage).collect();
    let entries = if entries.is_empty() { "none".to_owned() } else { Vec::from_iter(entries).join(", ") };
    format!(
        "the history is unreadable; copying it to a record of the kind \"{COPY}\" and replacing it, which cuts the \
         list of owed runs; check which runs still need their work; entries that were still readable: {entries}"
    )
}

impl Inspector {
    /// Changes a history as an operator. `change` also gets its record, and returns `None` to leave it.
    pub(crate) async fn update_history(
        &self,
        name: &LeaseName,
        mut change: impl FnMut(History, Option<&Record>) -> Option<History>,
    ) -> Result<(), Error> {
        let mut copied = None;
        loop {
            let needs_copy = |record: &Record| is_unreadable(record) && Some(record) != copied.as_ref();
            let update = self.update_record(HISTORY, name, None, |found| {
                if found.is_some_and(needs_copy) {
                    return None;
                }

                let mut history = history::parse(found);
                if found.is_some_and(is_unreadable) {
                    history.replace_unreadable(self.wall_clock());
                }
                Some(history::to_text(&mut change(history, found)?))
            });
            let Some(record) = update.await?.filter(needs_copy) else { return Ok(()) };

            tracing::warn!("\"{name}\": {}", report(&record));
            for (part, text) in copy_of(&record)? {
                self.update_record(COPY, &part, None, |found| found.is_none().then(|| text.clone())).await?;
            }
            copied = Some(record);
        }
    }
}

/// The times and the outcome in what is left of one entry. It quotes nothing, because errors and output may
/// contain secrets or control characters.
fn salvage(entry: &str) -> Option<String> {
    let mut words: Vec<&str> = entry.split([':', ',', '}', ']']).map(str::trim).collect();
    // The last word may be cut.
    words.pop();

    let value = |key: &str| words.iter().skip_while(|word| **word != key).nth(1);
    let time = |word: Option<&&str>| PlannedInstant::from_millis(word?.parse().ok()?).map(utc);
    let outcome = |word: Option<&&str>| {
        let outcome: RunOutcome = serde_json::from_str(word?).ok()?;
        word?.contains(outcome.as_str()).then_some(outcome)
    };

    // The archive stores an entry as an array that begins with the outcome. A span has a count after its
    // ends.
    let is_span = words.get(3).is_some_and(|word| word.parse::<u32>().is_ok());
    let (outcome, first, last) = match outcome(words.first()) {
        Some(outcome) => {
            (Some(outcome), words.get(1), words.get(2).filter(|_| is_span || outcome.is_skipped()))
        }
        None => (outcome(value("\"outcome\"")), value("\"scheduled_ms\""), value("\"until_ms\"")),
    };

    let until = time(last).filter(|_| last != first).map_or_else(String::new, |last| format!(" to {last}"));
    Some(format!("{}{until} {}", time(first)?, outcome.map_or("unknown", RunOutcome::as_str)))
}
