//! Shortens the texts that a job's history keeps.

pub(crate) use simba_core::schedule::head;

/// The longest end of a command's standard error, in bytes.
const MAX_OUTPUT: usize = 2_000;

/// The last lines of an output, or the end of its last line.
pub(crate) fn tail(text: &str) -> &str {
    let text = text.trim_end();
    let Some((at, _)) = text.char_indices().rev().find(|(at, _)| text.len() - at > MAX_OUTPUT) else {
        return text;
    };
    text[at..].split_once('\n').map_or(&text[at..], |(_, lines)| lines)
}
