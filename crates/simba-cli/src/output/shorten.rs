//! Short messages about long values.

use std::borrow::Cow;

pub(crate) use simba::schedule::alerts::list;

/// The most characters of a line.
const LINE: usize = 1_200;

/// How much of the end of a long line is kept, because the advice is there.
const END: usize = 300;

/// Leaves out the middle of each line that is too long to read.
pub(crate) fn shorten(text: &str) -> Cow<'_, str> {
    if text.lines().all(|line| line.len() <= LINE) {
        return text.into();
    }
    let lines = text.split('\n').map(|line| {
        let length = line.chars().count();
        if length <= LINE {
            return line.to_owned();
        }
        let begin: String = line.chars().take(LINE - END).collect();
        let end: String = line.chars().skip(length - END).collect();
        format!("{begin} [{} characters omitted] {end}", length - LINE)
    });
    lines.collect::<Vec<_>>().join("\n").into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_value_leaves_the_begin_and_the_end_of_its_message() {
        let message =
            format!("simba.toml:1: {:?} cannot be a node label; use letters", "é".repeat(1_000_000));
        let short = shorten(&message);
        assert!(short.starts_with("simba.toml:1: ") && short.ends_with("use letters"), "{short}");
        assert!(short.chars().count() < 1_300 && short.contains("characters omitted"), "{short}");
        assert_eq!(shorten("short\nlines\n"), "short\nlines\n");
    }
}
