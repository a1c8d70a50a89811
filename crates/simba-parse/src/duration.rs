//! Durations as people write them, and what to write instead of those that people read in two ways.

use std::time::Duration;

use jiff::{SignedDuration, Span, SpanRelativeTo};

/// Ends a refusal that has no better advice.
const ADVICE: &str = "write a number with its unit, like 500ms, 15s, 2m or 1d";

const MONTHS: &str =
    "months and years differ in length, so a schedule for them needs a cron expression such as @monthly";

/// Reads a duration such as `500ms`, `15s`, `1m 30s`, `2d` or `PT15S`. It needs a unit and cannot be
/// negative. A day has 24 hours.
///
/// A point or a comma begins a fraction: `1.5s`, `1.500s`, `1,5s`. Before exactly three digits it may also
/// separate thousands, so `1,500ms`, `1,500s` and `1.500ms` are refused.
///
/// # Errors
/// What is wrong, and what to do.
///
/// ```
/// use simba_parse::text::duration;
///
/// assert_eq!(duration("1m 30s")?.as_secs(), 90);
/// assert_eq!(duration("1d 2h")?.as_secs(), 26 * 3_600);
/// assert!(duration("15").unwrap_err().contains("the unit is missing"));
/// assert!(duration("1,500ms").unwrap_err().contains("write 1500ms or 1.5ms"));
/// # Ok::<(), String>(())
/// ```
pub fn duration(text: &str) -> Result<Duration, String> {
    // A text from a document may hold spaces that do not break the line.
    let spaced = text.trim().replace(char::is_whitespace, " ");
    let read = match thousands(&spaced) {
        Some(advice) => Err(advice),
        None => parse(&spaced).ok_or_else(|| fault(&spaced)),
    };
    read.and_then(|read| Duration::try_from(read).map_err(|_| negative())).map_err(|why| {
        let shown: String = text.chars().take(40).collect();
        format!("{shown:?} is not a duration: {why}")
    })
}

fn parse(text: &str) -> Option<SignedDuration> {
    let days = || text.parse::<Span>().ok()?.to_duration(SpanRelativeTo::days_are_24_hours()).ok();
    text.parse().ok().or_else(days)
}

fn negative() -> String {
    format!("it is negative; {ADVICE}")
}

/// A number of a text, and what stands around it.
struct Number<'a> {
    before: &'a str,
    digits: &'a str,
    behind: &'a str,
}

impl Number<'_> {
    fn unit(&self) -> &str {
        let unit = self.behind.trim_start();
        &unit[..unit.find(|c: char| !c.is_alphabetic()).unwrap_or(unit.len())]
    }

    /// The text with another number in this place.
    fn replaced(&self, digits: &str) -> String {
        format!("{}{digits}{}", self.before, self.behind)
    }
}

/// The numbers of a text, with the points and commas inside of them.
fn numbers(text: &str) -> impl Iterator<Item = Number<'_>> {
    let mut at = 0;
    std::iter::from_fn(move || {
        let begin = at + text[at..].find(|c: char| c.is_ascii_digit())?;
        let behind = |c: char| !c.is_ascii_digit() && !matches!(c, '.' | ',');
        let end = text[begin..].find(behind).map_or(text.len(), |end| begin + end);
        let digits = text[begin..end].trim_end_matches(['.', ',']);
        at = end;
        Some(Number { before: &text[..begin], digits, behind: &text[begin + digits.len()..] })
    })
}

/// Returns advice if a point or a comma in a number may be a thousands separator.
fn thousands(text: &str) -> Option<String> {
    // These forms have a standard, and a fraction of seconds at most.
    if text.contains(':') || text.starts_with(['P', 'p']) {
        return None;
    }

    numbers(text).find_map(|number| {
        let (first, groups) = number.digits.split_once(['.', ','])?;
        let are_groups = groups.split(['.', ',']).all(|group| group.len() == 3);
        if !are_groups || first.len() > 3 || first.starts_with('0') || number.unit().is_empty() {
            return None;
        }

        let whole = number.replaced(&number.digits.replace(['.', ','], ""));
        if groups.len() > 3 {
            return Some(format!("it has thousands separators; write {whole}"));
        }

        // Programs print milliseconds like this.
        if number.digits.contains('.') && number.unit().starts_with('s') {
            return None;
        }

        let fraction = groups.trim_end_matches('0');
        let point = if fraction.is_empty() { "" } else { "." };
        let part = number.replaced(&format!("{first}{point}{fraction}"));
        Some(format!("it is ambiguous; write {whole} or {part}"))
    })
}

/// Why a text is no duration, and what to write.
fn fault(text: &str) -> String {
    if text.is_empty() {
        return format!("it is empty; {ADVICE}");
    }
    if text.starts_with(['-', '\u{2212}', '\u{2013}']) {
        return negative();
    }
    if !text.contains(|c: char| c.is_alphabetic() || c == ':') && text.contains(|c: char| c.is_ascii_digit())
    {
        return format!("the unit is missing; {ADVICE}");
    }
    if let Some(meant) = simpler(text) {
        if numbers(text).any(|number| number.unit() == "M") {
            return format!("M can mean minutes or months; write {meant} for minutes; {MONTHS}");
        }
        return format!("it has an unknown format; write {meant}");
    }

    let has_exponent = |number: Number<'_>| {
        let behind = number.behind.strip_prefix(['e', 'E']).unwrap_or_default();
        behind.trim_start_matches(['+', '-']).starts_with(|c: char| c.is_ascii_digit())
    };
    let why = match numbers(text).last() {
        _ if numbers(text).any(has_exponent) => "a number cannot have an exponent",
        Some(last) if last.behind.is_empty() && !text.contains(':') => "the last number has no unit",
        _ if text.to_lowercase().parse::<Span>().is_ok() => MONTHS,
        _ if numbers(text).any(|n| n.digits.contains(['.', ',']) && n.unit().starts_with(['d', 'w'])) => {
            "only hours and smaller units can have a fraction"
        }
        _ if are_durations(text) => "the larger unit must come first, and each unit once",
        _ => "it has an unknown format, or is too long",
    };

    format!("{why}; {ADVICE}")
}

/// The same in small letters and without separators between thousands, if that is a duration.
fn simpler(text: &str) -> Option<String> {
    let letters: Vec<char> = text.to_lowercase().chars().collect();
    let is_digit = |at: usize| letters.get(at).is_some_and(char::is_ascii_digit);
    let separates = |at: usize| {
        matches!(letters[at], ' ' | '_' | '\'' | '\u{2019}')
            && at > 0
            && is_digit(at - 1)
            && (1..=3).all(|next| is_digit(at + next))
            && !is_digit(at + 4)
    };
    let simple: String = (0..letters.len()).filter(|at| !separates(*at)).map(|at| letters[at]).collect();
    let simple = if simple.starts_with('.') { format!("0{simple}") } else { simple };
    (thousands(&simple).is_none() && parse(&simple).is_some()).then_some(simple)
}

/// Whether each number with its unit is a duration.
fn are_durations(text: &str) -> bool {
    numbers(text).count() > 1
        && numbers(text).all(|number| parse(&format!("{}{}", number.digits, number.unit())).is_some())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn valid_durations_parse_and_invalid_ones_are_refused() {
        for (text, millis) in [
            ("500ms", 500),
            ("15s", 15_000),
            ("1m 30s", 90_000),
            ("1h, 30m", 5_400_000),
            ("PT15S", 15_000),
            ("PT1,500S", 1_500),
            ("1.5s", 1_500),
            ("1,5s", 1_500),
            ("1.500s", 1_500),
            ("1500.000ms", 1_500),
            ("0,500s", 500),
            ("00:01:30", 90_000),
            ("5\u{a0}s", 5_000),
            ("0s", 0),
            ("2h", 7_200_000),
            ("1d", 86_400_000),
            ("2w", 1_209_600_000),
        ] {
            assert_eq!(duration(text), Ok(Duration::from_millis(millis)), "{text}");
        }
        for text in [
            "",
            " ",
            "5",
            "1.5",
            "1,500",
            "-3s",
            "5s ago",
            "-PT3S",
            "NaN",
            "inf",
            "s",
            "5 parsecs",
            "1 month",
            "99999999999999999999999s",
            "1e400s",
            "1E+3",
            "1h30",
            "1.5d",
            "30s 1m",
        ] {
            let error = duration(text).expect_err(text);
            assert!(error.contains("like 500ms, 15s, 2m or 1d"), "{error}");
        }
    }

    #[test]
    fn a_month_is_never_corrected_to_a_minute_in_silence() {
        for text in ["1M", "3 M", "1d 2M", "1mo", "1MO", "1 Month", "P1M", "1Y"] {
            let error = duration(text).expect_err(text);
            assert!(error.contains("@monthly"), "{error}");
            assert_eq!(error.contains("m for minutes"), text.ends_with('M') && text != "P1M", "{error}");
        }
    }

    #[test]
    fn an_ambiguous_number_is_refused_with_advice() {
        for (text, advice) in [
            ("1,500ms", "write 1500ms or 1.5ms"),
            ("1.500ms", "write 1500ms or 1.5ms"),
            ("1,500s", "write 1500s or 1.5s"),
            ("2.000 m", "write 2000 m or 2 m"),
            ("1h 1,500s", "write 1h 1500s or 1h 1.5s"),
            ("1.500.000s", "write 1500000s"),
            ("1 500ms", "write 1500ms"),
            ("1'500_000ms", "write 1500000ms"),
            ("10S", "write 10s"),
            (".5s", "write 0.5s"),
        ] {
            let error = duration(text).expect_err(text);
            assert!(error.ends_with(advice), "{error}");
        }
    }
}
