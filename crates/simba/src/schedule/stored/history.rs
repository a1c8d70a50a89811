//! The history and the pause of a schedule as records: JSON in which readers ignore unknown fields.

use simba_backend::{PlannedInstant, Record, RecordKind};
pub(crate) use simba_core::schedule::head;
use simba_core::schedule::{History, Pause, Run};
use simba_parse::When;

pub(crate) const HISTORY: RecordKind = RecordKind::new("history");

/// The longest end of a command's standard error, in bytes.
const MAX_OUTPUT: usize = 2_000;

/// A history that [cannot be read](super::damage) starts again.
pub(crate) fn parse(record: Option<&Record>) -> History {
    let mut history: History =
        record.and_then(|record| serde_json::from_str(&record.text).ok()).unwrap_or_default();
    history.upgrade(|pattern| pattern.parse::<When>().ok());
    history
}

/// Removes the texts of the oldest runs until the history fits into a record. The last failure keeps its
/// texts longest. With very long node labels, the oldest entries must go too.
pub(crate) fn to_text(history: &mut History) -> String {
    history.compact(|pattern| pattern.parse::<When>().ok());

    let failure = history.runs.iter().position(Run::has_failed);
    let order = (0..history.runs.len()).rev().filter(|at| Some(*at) != failure).chain(failure);
    let shorten =
        |run: &mut Run| run.stderr.take().or_else(|| run.note.take()).or_else(|| run.error.take()).is_some();
    loop {
        let text = serde_json::to_string(history).unwrap_or_default();
        if text.len() <= Record::MAX_SIZE {
            return text;
        }

        let is_shortened = order.clone().any(|at| history.runs.get_mut(at).is_some_and(shorten));
        if !is_shortened && !history.drop_oldest() {
            return text;
        }
    }
}

/// A pause that cannot be read holds: somebody wanted the job stopped.
pub(crate) fn pause(record: Option<&Record>) -> Option<Pause> {
    let text = &record.filter(|record| !record.text.is_empty())?.text;
    Some(serde_json::from_str(text).unwrap_or_else(|_| {
        let mut pause = Pause::new(PlannedInstant::default());
        pause.reason = Some("the pause record is unreadable".into());
        pause
    }))
}

pub(crate) fn pause_text(pause: &Pause) -> String {
    serde_json::to_string(pause).unwrap_or_default()
}

/// The last lines of an output, or the end of its last line.
pub(crate) fn tail(text: &str) -> &str {
    let text = text.trim_end();
    let Some((at, _)) = text.char_indices().rev().find(|(at, _)| text.len() - at > MAX_OUTPUT) else {
        return text;
    };
    text[at..].split_once('\n').map_or(&text[at..], |(_, lines)| lines)
}
