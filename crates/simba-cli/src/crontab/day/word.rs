//! The words of a test, with the expansions that can depend on the date.

use std::collections::BTreeMap;

use super::{
    arithmetic,
    date::{DateCall, Day},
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
    Date(Box<DateCall>),
    Arithmetic(Word),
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
            Piece::Date(call) => is_meant(call),
            Piece::Arithmetic(word) => word.has_date(is_meant),
        })
    }

    pub(super) fn needs_bash(&self) -> bool {
        self.pieces.iter().any(|piece| match piece {
            Piece::Text(text) => text.contains("10#"),
            Piece::Date(_) => false,
            Piece::Arithmetic(word) => word.needs_bash(),
        })
    }

    /// Its value where the shell does not split words, as within `[[`.
    pub(super) fn expand(&self, day: &Day<'_>) -> Option<String> {
        let mut value = String::new();
        for piece in &self.pieces {
            match piece {
                Piece::Text(text) => value += text,
                Piece::Date(call) => value += &call.output(day)?,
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

        let call = DateCall::parse(&self.words(Some(closer))?)?;
        Some(vec![Piece::Date(Box::new(call))])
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
