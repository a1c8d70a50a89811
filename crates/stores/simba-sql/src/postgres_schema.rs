//! The schema that a PostgreSQL URL names.
//!
//! A pooler in transaction mode keeps no `search_path`. So each statement names the schema of Simba's tables
//! and functions, and each function has a `search_path` of its own.

use std::{fmt, str::FromStr};

/// The server truncates a longer name.
const MAX_NAME_BYTES: usize = 63;

/// The name of a PostgreSQL schema. It is case-sensitive, and displays as a quoted identifier.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SchemaName(String);

/// A text that Simba does not accept as the name of a schema.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "schema must be one name of up to 63 letters, digits, underscores and hyphens, which does not begin with pg_"
)]
#[non_exhaustive]
pub struct SchemaNameError;

impl FromStr for SchemaName {
    type Err = SchemaNameError;

    fn from_str(text: &str) -> Result<Self, SchemaNameError> {
        let is_plain = text.chars().all(|char| is_in_word(char) || char == '-');
        if !is_plain || !(1..=MAX_NAME_BYTES).contains(&text.len()) || text.starts_with("pg_") {
            return Err(SchemaNameError);
        }
        Ok(Self(text.to_owned()))
    }
}

impl fmt::Display for SchemaName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "\"{}\"", self.0)
    }
}

impl SchemaName {
    /// Puts the schema before each name that begins with `simba_`. A literal may be a lease's name, so it
    /// changes only where the server looks it up as a table or function.
    pub(crate) fn qualify(&self, statement: &str) -> String {
        let mut qualified = String::new();
        let mut copied = 0;
        let mut quotes = 0;

        for (at, _) in statement.match_indices("simba_") {
            let (before, name) = statement.split_at(at);
            quotes += before[copied..].matches('\'').count();
            qualified += &before[copied..];
            copied = at;

            let is_object = if quotes % 2 == 0 {
                !before.ends_with(is_in_word)
            } else {
                ["to_regclass('", "to_regproc('", "_privilege('"].iter().any(|call| before.ends_with(call))
                    || name.trim_start_matches(is_in_word).starts_with("'::regclass")
            };
            if is_object {
                qualified += &format!("{self}.");
            }
        }

        qualified + &statement[copied..]
    }
}

const fn is_in_word(char: char) -> bool {
    char.is_ascii_alphanumeric() || char == '_'
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn objects_get_the_schema_and_lease_names_do_not() {
        let schema: SchemaName = "simba_A".parse().unwrap();
        let marked = "select @simba_now(), '@simba_meta'::regclass, to_regproc('@simba_call'), my_simba_x \
                      from @simba_lease where name in ('simba_lease', 'a/simba_now') and @simba_version() = 3";
        assert_eq!(schema.qualify(&marked.replace('@', "")), marked.replace('@', "\"simba_A\"."));
    }

    #[test]
    fn a_name_needs_no_escape() {
        for wrong in ["", "a,b", "a\"b", "a'b", "$user", "pg_temp", &"a".repeat(64)] {
            assert!(wrong.parse::<SchemaName>().is_err(), "{wrong}");
        }
    }
}
