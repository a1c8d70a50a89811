//! The one reader of settings files. The timing, the jobs and the command each take their keys from its
//! entries.

use simba_backend::hidden_in;
use simba_parse::text::line_numbers;
use toml::de::{DeTable, DeValue};

/// A key of a TOML document, with its value and its line. For programs that keep their own settings beside
/// those of Simba.
#[derive(Clone, Debug)]
pub struct TomlEntry {
    /// The key, without the names of the tables around it.
    pub key: String,
    /// The source and the line, such as `simba.toml:2`, for error messages.
    pub origin: String,
    pub(crate) value: Value,
}

/// Numbers stay text, because flags and environment variables are text too.
#[derive(Clone, Debug)]
pub(crate) enum Value {
    String(String),
    Integer(String),
    Float(String),
    Boolean(bool),
    Table(Vec<TomlEntry>),
    Strings(Vec<String>),
    Integers(Vec<String>),
    /// Any other array or a date, which no setting accepts.
    Other,
}

impl TomlEntry {
    /// Returns the top-level entries of a document. `source` is its name in error messages.
    ///
    /// # Errors
    /// Why the document is not valid TOML. The message has the number of the line but not its text, which may
    /// hold a password.
    pub fn parse(text: &str, source: &str) -> Result<Vec<Self>, String> {
        let line = line_numbers(text);
        let origin = |offset: usize| format!("{source}:{}", line(offset));
        let table = DeTable::parse(text).map_err(|error| {
            let at = error.span().map_or_else(|| source.to_owned(), |span| origin(span.start));
            match error.span().and_then(|span| invisible_near(text, span.start)) {
                Some(found) => format!(
                    "{at} is not valid TOML: the line has {} U+{:04X}; replace it with an ordinary space, or remove it",
                    if found.is_whitespace() { "a no-break or other unusual space," } else { "the invisible character" },
                    u32::from(found)
                ),
                None => format!("{at} is not valid TOML: {}", error.message()),
            }
        })?;
        Ok(entries(table.get_ref(), &origin))
    }

    /// Returns the entries of a table, or `None` for any other value.
    #[must_use]
    pub fn table(&self) -> Option<&[Self]> {
        if let Value::Table(entries) = &self.value { Some(entries) } else { None }
    }

    /// Returns a string or a number as text, or `None` for any other value.
    #[must_use]
    pub fn text(&self) -> Option<&str> {
        match &self.value {
            Value::String(text) | Value::Integer(text) | Value::Float(text) => Some(text),
            Value::Boolean(_) | Value::Table(_) | Value::Strings(_) | Value::Integers(_) | Value::Other => {
                None
            }
        }
    }

    /// Returns a boolean, or `None` for any other value.
    #[must_use]
    pub const fn boolean(&self) -> Option<bool> {
        if let Value::Boolean(value) = self.value { Some(value) } else { None }
    }

    /// Returns an array of strings, or `None` for any other value.
    #[must_use]
    pub fn strings(&self) -> Option<&[String]> {
        if let Value::Strings(strings) = &self.value { Some(strings) } else { None }
    }

    /// Returns an array of integers as text, or `None` for any other value.
    #[must_use]
    pub fn integers(&self) -> Option<&[String]> {
        match &self.value {
            Value::Integers(integers) => Some(integers),
            _ => self.strings().filter(|strings| strings.is_empty()),
        }
    }
}

/// A character that nobody sees, in the line with this offset and outside its strings and its comment. Text
/// that is copied from a web page has them, and the parser would blame a missing quote.
fn invisible_near(text: &str, offset: usize) -> Option<char> {
    let start = text.get(..offset)?.rfind('\n').map_or(0, |end| end + 1);
    let line = text[start..].lines().next()?.trim_start_matches('\u{feff}');

    let mut quote = None;
    for found in line.chars() {
        match (quote, found) {
            (None, '#') => break,
            (None, '"' | '\'') => quote = Some(found),
            (None, _) if !found.is_ascii() && hidden_in(found.encode_utf8(&mut [0; 4])).is_some() => {
                return Some(found);
            }
            _ => quote = quote.filter(|open| *open != found),
        }
    }
    None
}

fn entries(table: &DeTable<'_>, origin: &impl Fn(usize) -> String) -> Vec<TomlEntry> {
    let all = table.iter().map(|(key, value)| {
        let value = match value.get_ref() {
            DeValue::String(text) => Value::String(text.to_string()),
            DeValue::Integer(number) => Value::Integer(number.to_string()),
            DeValue::Float(number) => Value::Float(number.to_string()),
            DeValue::Boolean(value) => Value::Boolean(*value),
            DeValue::Table(inner) => Value::Table(entries(inner, origin)),
            DeValue::Array(items) => {
                let strings = items.iter().map(|item| item.get_ref().as_str().map(str::to_owned));
                let integers = items.iter().map(|item| item.get_ref().as_integer().map(ToString::to_string));
                match strings.collect() {
                    Some(strings) => Value::Strings(strings),
                    None => integers.collect::<Option<_>>().map_or(Value::Other, Value::Integers),
                }
            }
            DeValue::Datetime(_) => Value::Other,
        };

        TomlEntry { key: key.get_ref().to_string(), origin: origin(key.span().start), value }
    });
    all.collect()
}
