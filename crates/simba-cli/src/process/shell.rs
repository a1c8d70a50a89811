//! Splits a shell command line at its top-level operators, and quotes a word for one.
//!
//! This is not a shell parser. It finds the places where a line can safely be cut, and gives up on any syntax
//! that could mislead it.

/// A command, or a group of commands in brackets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Part<'a> {
    pub(crate) text: &'a str,
    /// The operator after it. It is empty at the end of the line.
    pub(crate) operator: &'static str,
}

impl<'a> Part<'a> {
    /// The first word after the assignments.
    pub(crate) fn program(&self) -> &'a str {
        self.text.split_whitespace().find(|word| !word.contains('=')).unwrap_or_default()
    }
}

/// A word that a shell reads back unchanged.
pub(crate) fn quote(word: &str) -> String {
    if word.chars().all(|c| c.is_alphanumeric() || "/._-:".contains(c)) {
        word.to_owned()
    } else {
        format!("'{}'", word.replace('\'', r"'\''"))
    }
}

/// The longer operators come first.
const OPERATORS: [&str; 7] = ["&&", "||", "|&", "|", "&", ";", "\n"];

/// They begin compound commands, whose operators are not at the top level.
const KEYWORDS: [&str; 7] = ["if", "for", "while", "until", "case", "select", "function"];

/// Returns the commands of a line, up to its first comment.
pub(crate) fn split(line: &str) -> Option<Vec<Part<'_>>> {
    let mut parts = Vec::new();
    // The closing character of each open quote or bracket.
    let mut closers = Vec::new();
    let mut start = 0;
    let mut at = 0;

    while let Some(next) = line[at..].chars().next() {
        let (before, rest) = line.split_at(at);
        let mut length = next.len_utf8();

        match (closers.last().copied(), next) {
            (Some(closer), _) if next == closer => drop(closers.pop()),
            (Some('\''), _) => {}
            (_, '\\') => length += rest.chars().nth(1)?.len_utf8(),
            (_, '`') => closers.push('`'),
            (_, '(') if before.ends_with('$') => closers.push(')'),
            (Some('"'), _) => {}
            (_, '\'' | '"') => closers.push(next),
            (_, '(') => closers.push(')'),
            (_, '{') => closers.push('}'),
            (_, '[') => closers.push(']'),
            (Some(_), _) => {}
            (None, '#') if at == start || before.ends_with([' ', '\t']) => break,
            (None, _) if next == ')' || rest.starts_with("<<") => return None,
            // A redirection, such as `2>&1`.
            (None, _) if before.ends_with(['<', '>']) || rest.starts_with("&>") => {}
            (None, _) => {
                if let Some(operator) = OPERATORS.into_iter().find(|operator| rest.starts_with(operator)) {
                    parts.push(Part { text: line[start..at].trim(), operator });
                    length = operator.len();
                    start = at + length;
                }
            }
        }
        at += length;
    }

    parts.push(Part { text: line[start..at].trim(), operator: "" });
    parts.retain(|part| !part.text.is_empty());

    // A final backslash has escaped whitespace that was trimmed.
    let is_plain = |part: &Part<'_>| !KEYWORDS.contains(&part.program()) && !part.text.ends_with('\\');
    (closers.is_empty() && parts.iter().all(is_plain)).then_some(parts)
}
