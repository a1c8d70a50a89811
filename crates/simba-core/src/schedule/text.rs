//! Keeps users' texts short enough for a record.

use alloc::{format, string::String};

/// The longest error text, note or reason, in bytes.
pub(crate) const MAX_TEXT: usize = 500;

/// The beginning of an error text, a note or a reason.
#[must_use]
pub fn head(text: &str) -> String {
    match text.char_indices().find(|(at, _)| *at >= MAX_TEXT) {
        Some((at, _)) => format!("{}...", &text[..at]),
        None => text.into(),
    }
}

/// The beginning of a text that takes at most so many bytes in JSON. If it was cut, `...` follows.
#[cfg(feature = "serde")]
pub(crate) fn clipped(text: &str, limit: usize) -> String {
    let mut size = 0;
    let end = text.trim_suffix("...").char_indices().find(|(_, letter)| {
        size += match letter {
            '"' | '\\' | '\n' | '\r' | '\t' => 2,
            '\0'..' ' => 6,
            _ => letter.len_utf8(),
        };
        size > limit
    });
    end.map_or_else(|| text.into(), |(at, _)| format!("{}...", &text[..at]))
}
