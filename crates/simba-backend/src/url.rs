//! The text of a store's URL, as people paste it.
//!
//! A file from Windows, a secret of Kubernetes or a text processor adds characters that nobody sees. With
//! them a URL can name another store, and then a lease has two owners.

use core::fmt;

/// Returns a store's URL without the whitespace, invisible characters and quotes around it.
///
/// ```
/// assert_eq!(simba_backend::trim_url("\u{feff} \"redis://leases\"\r\n"), "redis://leases");
/// ```
#[must_use]
pub fn trim_url(text: &str) -> &str {
    text.trim_matches(|c: char| c == ' ' || is_hidden(c) || is_quote(c))
}

/// Returns the first invisible character of a string. A space is not one of them.
#[must_use]
pub fn hidden_in(text: &str) -> Option<HiddenCharacter> {
    text.chars().find(|c| is_hidden(*c)).map(HiddenCharacter)
}

/// Whether a character is a quote, straight or typographic.
#[must_use]
pub const fn is_quote(c: char) -> bool {
    matches!(c, '"' | '\'' | '`' | '´' | '«' | '»' | '\u{2018}'..='\u{201f}' | '\u{2039}' | '\u{203a}')
}

/// An invisible character, which displays as its number, and as a URL can hold it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HiddenCharacter(char);

impl fmt::Display for HiddenCharacter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the invisible character U+{:04X}; remove it, or write ", u32::from(self.0))?;
        self.0.encode_utf8(&mut [0; 4]).bytes().try_for_each(|byte| write!(f, "%{byte:02X}"))?;
        f.write_str(" if it belongs there")
    }
}

/// Control characters, whitespace other than a space, and what Unicode calls ignorable by default.
fn is_hidden(c: char) -> bool {
    c.is_control()
        || c.is_whitespace() && c != ' '
        || matches!(
            c,
            '\u{ad}'
                | '\u{34f}'
                | '\u{61c}'
                | '\u{115f}'..='\u{1160}'
                | '\u{17b4}'..='\u{17b5}'
                | '\u{180b}'..='\u{180f}'
                | '\u{200b}'..='\u{200f}'
                | '\u{202a}'..='\u{202e}'
                | '\u{2060}'..='\u{206f}'
                | '\u{2800}'
                | '\u{3164}'
                | '\u{fe00}'..='\u{fe0f}'
                | '\u{feff}'
                | '\u{ffa0}'
                | '\u{fff0}'..='\u{fffb}'
                | '\u{1bca0}'..='\u{1bca3}'
                | '\u{1d173}'..='\u{1d17a}'
                | '\u{e0000}'..='\u{e0fff}'
        )
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{format, string::ToString};

    #[test]
    fn invisible_characters_do_not_select_another_store() {
        let url = "sqlite:/var/lib/my app/simba.db";
        for hidden in [
            "\n",
            "\r\n",
            " ",
            "\t",
            "\0",
            "\u{a0}",
            "\u{85}",
            "\u{200b}",
            "\u{feff}",
            "\u{2028}",
            "\u{e0001}",
        ] {
            for text in [format!("{hidden}{url}"), format!("{url}{hidden}"), format!("'{url}'{hidden}")] {
                assert_eq!(trim_url(&text), url, "{text:?}");
            }
            assert_eq!(hidden_in(&format!("sqlite:/a{hidden}b")).is_some(), hidden != " ", "{hidden:?}");
        }

        assert_eq!(
            (trim_url("\u{201c}redis://h\u{201d}"), hidden_in("sqlite:/größe/日本.db")),
            ("redis://h", None)
        );
        let told = hidden_in("a\u{200b}b").map_or_default(|found| found.to_string());
        assert!(told.contains("U+200B") && told.contains("%E2%80%8B"), "{told}");
    }
}
