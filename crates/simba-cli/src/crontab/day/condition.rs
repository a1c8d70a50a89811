//! One test of the date: `[ .. ]`, `test ..`, `[[ .. ]]` or `(( .. ))`.

use super::{
    super::command::{file_name, is_in},
    arithmetic,
    date::{DateCall, Day},
    word::{self, Variables, Word},
};

/// The names of another language depend on a locale that the import does not know.
const NAMES: &str = "Monday Tuesday Wednesday Thursday Friday Saturday Sunday January February March April May \
                     June July August September October November December";

#[derive(Debug)]
pub(super) enum Condition {
    Any(Vec<Self>),
    All(Vec<Self>),
    Not(Box<Self>),
    Arithmetic(Word),
    Comparison {
        left: Word,
        operator: String,
        right: Word,
        /// It is within `[[`.
        is_extended: bool,
    },
}

impl Condition {
    pub(super) fn parse(command: &str, variables: &Variables) -> Option<Self> {
        if let Some(negated) = command.strip_prefix("! ") {
            return Some(Self::Not(Box::new(Self::parse(negated.trim_start(), variables)?)));
        }
        if let Some(rest) = command.strip_prefix("((") {
            return Some(Self::Arithmetic(word::arithmetic(rest.strip_suffix("))")?, variables)?));
        }

        let words = word::split(command, variables)?;
        let (program, arguments) = words.split_first()?;
        let (last, inside) = arguments.split_last()?;

        match (file_name(program.literal()?), last.literal()) {
            ("test", _) => Self::of_arguments(arguments, false),
            ("[", Some("]")) => Self::of_arguments(inside, false),
            ("[[", Some("]]")) => Self::of_arguments(inside, true),
            _ => None,
        }
    }

    fn of_arguments(words: &[Word], is_extended: bool) -> Option<Self> {
        let (or, and) = if is_extended { ("||", "&&") } else { ("-o", "-a") };

        let alternatives = words.split(|word| word.literal() == Some(or)).map(|words| {
            let comparisons = words.split(|word| word.literal() == Some(and));
            comparisons
                .map(|words| Self::comparison(words, is_extended))
                .collect::<Option<_>>()
                .map(Self::All)
        });
        alternatives.collect::<Option<_>>().map(Self::Any)
    }

    fn comparison(words: &[Word], is_extended: bool) -> Option<Self> {
        let (left, operator, right) = match words {
            [not, rest @ ..] if not.literal() == Some("!") => {
                return Some(Self::Not(Box::new(Self::comparison(rest, is_extended)?)));
            }
            [left, operator, right] => (left, operator.literal()?, right),
            _ => return None,
        };

        // The calendar repeats, but its years do not. So a year can only be compared with another one.
        let known_operators = match [left, right].map(|word| word.has_date(DateCall::prints_year)) {
            [false, false] => "= == != -eq -ne -lt -le -gt -ge",
            [true, true] => "= == != -eq -ne",
            _ => return None,
        };
        if !is_in(known_operators, operator) || !is_known_value(left) || !is_known_value(right) {
            return None;
        }

        Some(Self::Comparison {
            left: left.clone(),
            operator: operator.to_owned(),
            right: right.clone(),
            is_extended,
        })
    }

    pub(super) fn needs_bash(&self) -> bool {
        match self {
            Self::Any(parts) | Self::All(parts) => parts.iter().any(Self::needs_bash),
            Self::Not(negated) => negated.needs_bash(),
            Self::Arithmetic(_) => true,
            Self::Comparison { left, operator, right, is_extended } => {
                *is_extended || operator == "==" || left.needs_bash() || right.needs_bash()
            }
        }
    }

    pub(super) fn holds(&self, day: &Day<'_>) -> Option<bool> {
        let results = |parts: &[Self]| parts.iter().map(|part| part.holds(day)).collect::<Option<Vec<_>>>();

        match self {
            Self::Any(parts) => Some(results(parts)?.contains(&true)),
            Self::All(parts) => Some(!results(parts)?.contains(&false)),
            Self::Not(negated) => Some(!negated.holds(day)?),
            Self::Arithmetic(word) => is_nonzero(&word.expand(day)?),
            Self::Comparison { left, operator, right, is_extended: true } => {
                compare(&left.expand(day)?, operator, &right.expand(day)?, arithmetic::evaluate)
            }
            Self::Comparison { left, operator, right, is_extended: false } => {
                compare(&left.argument(day)?, operator, &right.argument(day)?, |text| {
                    text.trim().parse().ok()
                })
            }
        }
    }
}

/// Whether a constant is a number or an English name, and not a pattern such as `[1-5]`.
fn is_known_value(word: &Word) -> bool {
    let Some(text) = word.literal() else { return word.has_date(|_| true) };

    text.split([' ', '-', '/']).all(|part| {
        let letters = part.trim_matches(|c: char| c.is_ascii_digit());
        letters.is_empty() || NAMES.split(' ').any(|name| name == letters || name[..3] == *letters)
    })
}

/// Bash reports an invalid number, and takes the test for false.
fn is_nonzero(expression: &str) -> Option<bool> {
    match arithmetic::evaluate(expression) {
        Some(value) => Some(value != 0),
        None => arithmetic::has_invalid_octal(expression).then_some(false),
    }
}

fn compare(left: &str, operator: &str, right: &str, number: fn(&str) -> Option<i64>) -> Option<bool> {
    match (operator, number(left), number(right)) {
        ("=" | "==", ..) => Some(left == right),
        ("!=", ..) => Some(left != right),
        (_, Some(left), Some(right)) => Some(arithmetic::apply(left, operator, right)? != 0),
        _ => [left, right].into_iter().any(arithmetic::has_invalid_octal).then_some(false),
    }
}
