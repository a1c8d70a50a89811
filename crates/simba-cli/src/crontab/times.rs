//! Rewrites the time fields that cron accepts and Simba refuses or reads differently.

use simba::schedule::When;

/// The first and last value of each field.
const RANGES: [(usize, usize); 5] = [(0, 59), (0, 23), (1, 31), (1, 12), (0, 7)];
const HOUR: usize = 1;
const MONTH: usize = 3;
const WEEKDAY: usize = 4;

const MONTHS: [&str; 12] =
    ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];
const WEEKDAYS: [&str; 7] = ["sun", "mon", "tue", "wed", "thu", "fri", "sat"];

/// A cron expression with the same times as `fields`. `seed` chooses the value of a random range.
pub(super) fn expression(
    fields: &[&str],
    zone: &str,
    seed: usize,
    warnings: &mut Vec<String>,
) -> Result<String, String> {
    if fields == ["@reboot"] {
        return Err("@reboot has no scheduled time; keep this line in cron".to_owned());
    }

    let rewrite = |(field, text): (usize, &&str)| {
        let parts = text.split(',').map(|part| match rewritten(field, part, seed) {
            Some((new, why)) => {
                warnings.push(format!("{part:?} became {new:?}: {why}"));
                new
            }
            None => {
                if !part.starts_with('@') && !is_portable(field, part) {
                    warnings.push(format!(
                        "crontab(5) does not define {part:?}, so cron may have run this job on other days, or never"
                    ));
                }
                part.to_owned()
            }
        });
        parts.collect::<Vec<_>>().join(",")
    };

    let expression = fields.iter().enumerate().map(rewrite).collect::<Vec<_>>().join(" ");
    When::cron(&expression, zone).map_err(|error| error.to_string())?;
    Ok(expression)
}

fn number(field: usize, text: &str) -> Option<usize> {
    let names: &[&str] = match field {
        MONTH => &MONTHS,
        WEEKDAY => &WEEKDAYS,
        _ => &[],
    };
    let (first, last) = RANGES[field];
    let named = names.iter().position(|name| name.eq_ignore_ascii_case(text));
    let number = named.map(|at| at + first).or_else(|| text.parse().ok());
    number.filter(|number| (first..=last).contains(number) && !text.starts_with('+'))
}

/// Whether every cron reads this part of a list alike. They disagree about `fri-sun`, `L` and `mon#2`.
fn is_portable(field: usize, part: &str) -> bool {
    let range = part.split_once('/').map_or(part, |(range, _)| range);
    let ends: Option<Vec<usize>> = range.split('-').map(|end| number(field, end)).collect();
    range == "*" || ends.is_some_and(|ends| ends.is_sorted())
}

/// The replacement for one part of a list, and the reason for it.
fn rewritten(field: usize, part: &str, seed: usize) -> Option<(String, &'static str)> {
    let (first, last) = RANGES[field];
    if let Some((from, to)) = part.split_once('~') {
        let end = |text: &str, default| if text.is_empty() { Some(default) } else { number(field, text) };
        let from = end(from, first)?;
        let to = end(to, last)?;
        let chosen = from + seed % (to.checked_sub(from)? + 1);
        return Some((chosen.to_string(), "all hosts must agree on the time, so it cannot be random"));
    }

    let (range, step) = part.split_once('/').unwrap_or((part, "1"));
    let is_too_long = step.parse::<usize>().ok()? > last;
    let only = if range == "*" {
        // The asterisk stays in a date, where it decides how the two day fields combine.
        is_too_long.then(|| if field > HOUR { format!("*/{last}") } else { first.to_string() })
    } else {
        let (from, to) = range.split_once('-')?;
        let length = number(field, to)?.checked_sub(number(field, from)?)?;
        // To Simba, `sun-sun` is the whole week.
        (is_too_long || length == 0).then(|| from.to_owned())
    };

    Some((only?, "in cron it matches only its first value"))
}
