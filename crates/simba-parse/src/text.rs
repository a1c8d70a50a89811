//! Values as people write them.

use simba_backend::PlannedInstant;
use simba_core::schedule::Missed;

pub use crate::duration::duration;

/// Reads what to do about missed runs: `once`, `skip`, `last=3` or `younger=10m`.
///
/// # Errors
/// What is wrong, and what to do.
///
/// ```
/// use simba_core::schedule::Missed;
/// use simba_parse::text::missed;
///
/// assert_eq!(missed("skip")?, Missed::Skip);
/// assert!(missed("last=0").unwrap_err().contains("last=3"));
/// # Ok::<(), String>(())
/// ```
pub fn missed(text: &str) -> Result<Missed, String> {
    match text.split_once('=') {
        None if text == "once" => Ok(Missed::Once),
        None if text == "skip" => Ok(Missed::Skip),
        Some(("last", count)) => match count.parse() {
            Ok(count) => Ok(Missed::UpTo(count)),
            Err(_) => Err(format!(
                "{count:?} is not a number of runs; write last=3 for the last three, or skip for none"
            )),
        },
        Some(("younger", age)) => duration(age).map(Missed::YoungerThan),
        _ => Err(format!("{text:?} is not one of once, skip, last=N or younger=DURATION")),
    }
}

/// Finds the most similar name, if at most `max` letters differ and at least one is the same.
///
/// ```
/// use simba_parse::text::nearest;
///
/// assert_eq!(nearest("evry", 2, ["every", "cron"]), Some("every"));
/// assert_eq!(nearest("x", 2, ["every"]), None);
/// assert_eq!(nearest("", 2, ["at"]), None);
/// ```
pub fn nearest<T: AsRef<str>>(given: &str, max: usize, of: impl IntoIterator<Item = T>) -> Option<T> {
    let given = given.to_ascii_lowercase();
    let near = of.into_iter().map(|name| (distance(&given, &name.as_ref().to_ascii_lowercase()), name));
    let max = max.min(given.chars().count().saturating_sub(1));
    near.filter(|(distance, _)| *distance <= max).min_by_key(|(distance, _)| *distance).map(|(_, name)| name)
}

/// Whether a word is the known one, but for its case and a few typos: one in a short word, and two in a long
/// one.
pub(crate) fn is_typo(given: &str, known: &str) -> bool {
    let max = if given.chars().count() < 8 { 1 } else { 2 };
    strsim::osa_distance(&given.to_ascii_lowercase(), &known.to_ascii_lowercase()) <= max
}

/// Words of other schedulers, each with Simba's key and with what a user must know to replace it.
const OTHER_WORDS: [(&str, &str, &str); 6] = [
    ("disable", "enabled", " That is the opposite: enabled = false switches the job off"),
    ("disabled", "enabled", " That is the opposite: enabled = false switches the job off"),
    ("at_most_once", "at_least_once", " That is the opposite: without it, a run starts at most once"),
    ("retry", "retries", " That is the number of attempts after the first one"),
    ("max_retries", "retries", ""),
    ("interval", "every", ""),
];

/// Asks whether the user meant one of these keys of a job, if the given one is a typo or a usual word for it.
/// A key that is merely similar could change the schedule, as `every` would in the place of `retry`.
///
/// ```
/// use simba_parse::text::did_you_mean;
///
/// assert_eq!(did_you_mean("evry", ["every", "cron"]).as_deref(), Some("did you mean \"every\"?"));
/// assert_eq!(did_you_mean("retry", ["every", "cron"]), None);
/// assert!(did_you_mean("disabled", ["enabled"]).is_some_and(|text| text.contains("the opposite")));
/// ```
pub fn did_you_mean<'a>(given: &str, known: impl IntoIterator<Item = &'a str>) -> Option<String> {
    let known: Vec<&str> = known.into_iter().collect();

    let other =
        OTHER_WORDS.iter().find(|(word, key, _)| given.eq_ignore_ascii_case(word) && known.contains(key));
    if let Some((_, key, meaning)) = other {
        return Some(format!("did you mean {key:?}?{meaning}"));
    }

    let near = nearest(given, given.len(), known.into_iter().filter(|key| is_typo(given, key)))?;
    Some(format!("did you mean {near:?}?"))
}

/// How many letters one must change, add or remove to turn one text into the other (Levenshtein).
#[must_use]
pub fn distance(one: &str, other: &str) -> usize {
    strsim::levenshtein(one, other)
}

/// Whether two names differ by one slip of the fingers: a letter that is wrong, missing, too many, or swapped
/// with the next one.
///
/// ```
/// use simba_parse::text::is_slip;
///
/// assert!(is_slip("ulr", "url") && is_slip("evry", "every") && is_slip("mode", "node"));
/// assert!(!is_slip("name", "node") && !is_slip("url", "url"));
/// ```
#[must_use]
pub fn is_slip(given: &str, meant: &str) -> bool {
    strsim::osa_distance(given, meant) == 1
}

/// Returns the line number of an offset in a string, starting at 1, by binary search.
///
/// ```
/// let line = simba_parse::text::line_numbers("one\ntwo\n");
/// assert_eq!((line(0), line(3), line(4)), (1, 1, 2));
/// ```
pub fn line_numbers(text: &str) -> impl Fn(usize) -> usize + use<> {
    let ends: Vec<usize> = text.match_indices('\n').map(|(at, _)| at).collect();
    move |at| ends.partition_point(|end| *end < at) + 1
}

/// Reads a time with its offset from UTC, as `simba history` prints it.
///
/// ```
/// use simba_parse::text::time;
///
/// assert_eq!(time("2026-12-23T03:00:00+01:00")?, time("2026-12-23 02:00Z")?);
/// assert!(time("2026-12-23T03:00").is_err());
/// # Ok::<(), String>(())
/// ```
///
/// # Errors
/// What is wrong, and what to do.
pub fn time(text: &str) -> Result<PlannedInstant, String> {
    // The web UI writes `2026-12-23 03:00 +01:00` and `2026-12-23 02:00 UTC`.
    let zones = [" UTC", " utc", " GMT", " gmt"];
    let compact = zones.iter().fold(text.trim().to_owned(), |text, zone| text.replace(zone, "Z"));
    let mut compact = compact.replace(" +", "+").replace(" -", "-");
    if let Some((date, clock)) = compact.split_once([' ', 'T'])
        && clock.find(':') == Some(1)
    {
        compact = format!("{date}T0{clock}");
    }

    let parsed = match compact.strip_prefix('@') {
        Some(seconds) => seconds.parse().ok().and_then(|seconds| jiff::Timestamp::from_second(seconds).ok()),
        None => compact.parse().ok(),
    };
    let millis = parsed.and_then(|time| u64::try_from(time.as_millisecond()).ok());

    millis.and_then(PlannedInstant::from_millis).ok_or_else(|| {
        format!(
            "{text:?} is not a time since 1970 with an offset; write it like 2026-12-23T03:00:00+01:00, or \
             2026-12-23T02:00Z for UTC, or @1797991200 for Unix seconds"
        )
    })
}
