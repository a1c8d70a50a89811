//! Lease names in URLs.
//!
//! The name of a keyed lock contains percent signs of its own. A program encodes them again, and a person
//! pastes the name as it is.

use std::borrow::Cow;

use simba::{LeaseName, backend::NameError};

use crate::view::listed_name;

/// Parses a name in a URL. The percent-decoded form wins, unless only the raw text is a valid name, or only
/// the raw text `exists`.
pub(crate) fn parse(text: &str, exists: impl Fn(&str) -> bool) -> Result<LeaseName, NameError> {
    match listed_name(&decode(text)) {
        Ok(name) if exists(name.as_str()) || !exists(text) => Ok(name),
        decoded => listed_name(text).or(decoded),
    }
}

/// Parses the last segment of a path.
pub(crate) fn in_path(path: &str, exists: impl Fn(&str) -> bool) -> Result<LeaseName, NameError> {
    parse(path.rsplit('/').next().unwrap_or_default(), exists)
}

pub(crate) fn encode(name: &str) -> String {
    name.replace('%', "%25").replace('#', "%23").replace('+', "%2B")
}

/// Names for people: with the keys as the program wrote them, unless one is not text.
pub(crate) fn readable(names: &str) -> Cow<'_, str> {
    percent_encoding::percent_decode_str(names).decode_utf8().unwrap_or(names.into())
}

/// Names are ASCII, so each byte may become a character.
fn decode(text: &str) -> String {
    percent_encoding::percent_decode_str(text).map(char::from).collect()
}
