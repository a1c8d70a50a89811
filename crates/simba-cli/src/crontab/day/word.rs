//! The words of a test, with the expansions that can depend on the date.

use std::collections::BTreeMap;

use jiff::tz::TimeZone;

use super::{
    super::command::file_name,
    arithmetic,
    date::{DateCall, Day, zone},
};

/// The variables that the line has assigned.
pub(super) type Variables = BTreeMap<String, Word>;

#[derive(Clone, Debug, Default)]
pub(super) struct Word {
    pieces: Vec<Piece>,
    /// It has an expansion outside quotes, whose whitespace separates arguments.
    is_split: bool,
}

#[derive(Clone, Debug)]
enum Piece {
    Text(String),
    /// With GNU's `-d`.
    Date(Box<DateCall>, Option<Word>),
    Arithmetic(Word),
}

/// Reads the words of a call of `date`.
fn parse_date(words: &[Word]) -> Option<Piece> {
    let mut call = DateCall::default();
    let mut relative = None;
    let mut words = words.iter();

    loop {
        match words.next()?.literal()? {
            "env" | "LANG=C" | "LC_ALL=C" | "LC_TIME=C" => {}
            word if word.starts_with("TZ=") => call.zone = Some(zone(&word[3..])?),
            word if matches!(file_name(word), "date" | "gdate") => break,
            _ => return None,
        }
    }

    while let Some(word) = words.next() {
        match word.literal().unwrap_or_default() {
            "-j" => {}
            "-u" | "--utc" => call.zone = Some(TimeZone::UTC),
            "-d" | "--date" => relative = Some(words.next()?.clone()),
            "-v" => call.adjustments.push(words.next()?.literal()?.to_owned()),
            option if option.starts_with("-v") => call.adjustments.push(option[2..].to_owned()),
            format if format.starts_with('+') && call.format.is_empty() => {
                call.format = format[1..].to_owned()
            }
            _ => relative = Some(word.without_prefix("--date=").or_else(|| word.without_prefix("-d"))?),
        }
    }

    let is_mixed = relative.is_some() && !call.adjustments.is_empty();
    (call.has_known_format() && !is_mixed).then(|| Piece::Date(Box::new(call), relative))
}

impl Word {
    /// Its text, unless it has an expansion.
    pub(super) fn literal(&self) -> Option<&str> {
        match &self.pieces[..] {
            [Piece::Text(text)] => Some(text),
            _ => None,
        }
    }

    /// The rest of the word, if it begins with this text.
    pub(super) fn without_prefix(&self, prefix: &str) -> Option<Self> {
        let mut rest = self.clone();
        let Some(Piece::Text(text)) = rest.pieces.first_mut() else { return None };
        *text = text.strip_prefix(prefix)?.to_owned();
        Some(rest)
    }

    /// Whether it contains the output of such a call.
    pub(super) fn has_date(&self, is_meant: fn(&DateCall) -> bool) -> bool {
        self.pieces.iter().any(|piece| match piece {
            Piece::Text(_) => false,
            Piece::Date(call, _) => is_meant(call),
            Piece::Arithmetic(word) => word.has_date(is_meant),
        })
    }

    pub(super) fn needs_bash(&self) -> bool {
        self.pieces.iter().any(|piece| match piece {
            Piece::Text(text) => text.contains("10#"),
            Piece::Date(..) => false,
            Piece::Arithmetic(word) => word.needs_bash(),
        })
    }

    /// Its value where the shell does not split words, as within `[[`.
    pub(super) fn expand(&self, day: &Day<'_>) -> Option<String> {
        let mut value = String::new();
        for piece in &self.pieces {
            match piece {
                Piece::Text(text) => value += text,
                Piece::Date(call, None) => value += &call.output(None, day)?,
                Piece::Date(call, Some(word)) => value += &call.output(Some(&word.argument(day)?), day)?,
                Piece::Arithmetic(word) => value += &arithmetic::evaluate(&word.expand(day)?)?.to_string(),
            }
        }
        Some(value)
    }

    /// Its value as one argument of a command.
    pub(super) fn argument(&self, day: &Day<'_>) -> Option<String> {
        let value = self.expand(day)?;
        if !self.is_split {
            return Some(value);
        }

        let value = value.trim();
        (!value.contains(' ')).then(|| value.to_owned())
    }

    fn push(&mut self, next: char) {
        match self.pieces.last_mut() {
            Some(Piece::Text(text)) => text.push(next),
            _ => self.pieces.push(Piece::Text(next.into())),
        }
    }
}

/// The words of a simple command.
pub(super) fn split(command: &str, variables: &Variables) -> Option<Vec<Word>> {
    Parser { rest: command, variables }.words(None)
}

/// The expression within `((` and `))`.
pub(super) fn arithmetic(expression: &str, variables: &Variables) -> Option<Word> {
    let text = format!("{expression}))");
    let mut parser = Parser { rest: &text, variables };
    let word = parser.arithmetic()?;
    parser.rest.is_empty().then_some(word)
}

struct Parser<'a> {
    rest: &'a str,
    variables: &'a Variables,
}

impl Parser<'_> {
    fn peek(&self) -> Option<char> {
        self.rest.chars().next()
    }

    fn next(&mut self) -> Option<char> {
        let next = self.peek()?;
        self.rest = &self.rest[next.len_utf8()..];
        Some(next)
    }

    fn take(&mut self, text: &str) -> bool {
        let rest = self.rest.strip_prefix(text);
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }

    /// Reads up to and including `closer`, or to the end.
    fn words(&mut self, closer: Option<char>) -> Option<Vec<Word>> {
        let mut words = Vec::new();
        loop {
            self.rest = self.rest.trim_start_matches([' ', '\t']);
            if self.peek() == closer {
                self.next();
                return Some(words);
            }

            self.peek()?;
            words.push(self.word(closer)?);
        }
    }

    fn word(&mut self, closer: Option<char>) -> Option<Word> {
        let mut word = Word::default();
        let mut is_quoted = false;

        while let Some(next) = self.peek() {
            if !is_quoted && (next == ' ' || next == '\t' || Some(next) == closer) {
                break;
            }

            self.next();
            match next {
                '"' => is_quoted = !is_quoted,
                '\'' if !is_quoted => {
                    let (text, rest) = self.rest.split_once('\'')?;
                    text.chars().for_each(|c| word.push(c));
                    self.rest = rest;
                }
                '\\' if !is_quoted => word.push(self.next()?),
                '$' | '`' => {
                    word.is_split |= !is_quoted;
                    word.pieces.extend(self.expansion(next)?);
                }
                _ => word.push(next),
            }
        }
        (!is_quoted).then_some(word)
    }

    /// Reads what follows a dollar sign or a backtick.
    fn expansion(&mut self, opener: char) -> Option<Vec<Piece>> {
        let closer = if opener == '`' {
            '`'
        } else if self.take("((") {
            return Some(vec![Piece::Arithmetic(self.arithmetic()?)]);
        } else if self.take("(") {
            ')'
        } else {
            let has_braces = self.take("{");
            let pieces = self.variable()?;
            return (!has_braces || self.take("}")).then_some(pieces);
        };

        Some(vec![parse_date(&self.words(Some(closer))?)?])
    }

    fn variable(&mut self) -> Option<Vec<Piece>> {
        let rest = self.rest.trim_start_matches(|c: char| c.is_ascii_alphanumeric() || c == '_');
        let name = self.rest.strip_suffix(rest)?;
        self.rest = rest;
        Some(self.variables.get(name)?.pieces.clone())
    }

    /// Reads up to and including `))`.
    fn arithmetic(&mut self) -> Option<Word> {
        let mut word = Word::default();
        let mut depth = 0_usize;

        while depth > 0 || !self.take("))") {
            if self.peek()?.is_ascii_alphabetic() {
                word.pieces.extend(self.variable()?);
                continue;
            }

            let next = self.next()?;
            match next {
                '$' | '`' => word.pieces.extend(self.expansion(next)?),
                _ => word.push(next),
            }
            depth = (depth + usize::from(next == '(')).checked_sub(usize::from(next == ')'))?;
        }

        // The calendar repeats, but its years do not.
        (!word.has_date(DateCall::prints_year)).then_some(word)
    }
}
