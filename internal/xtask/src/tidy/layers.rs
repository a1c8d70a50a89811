//! The scheduler sits on top of the lease client, so somebody can read an election or a lock without it.

use super::Source;

const CLIENT: &str = "crates/simba/src/";

/// The parts of the library that may know the scheduler: itself, and what presents the whole library.
const ABOVE: &[&str] = &["schedule/", "operations/metrics/", "testing/", "topics/", "lib.rs", "rules.rs"];

/// The modules of the scheduler. Its own types can only be named through one of them.
const MODULES: &[&str] = &["schedule::", "simba_parse::", "jobs::", "job_status::"];

/// A name that has one of these parts is about a scheduled run, wherever it is defined.
const NAMES: &[&str] = &["Runs", "RunCounters", "RunGuard", "AttemptLink", "retries"];

/// A file, the word that it may use, and the reason.
const EXCEPTIONS: &[(&str, &str, &str)] = &[
    ("error.rs", "simba_parse::", "the public `Error` has a variant for a bad expression"),
    ("driver/event_table.rs", "simba_parse::", "the public `Event` has variants with scheduled times"),
    ("settings/", "simba_parse::", "settings share its parsers of durations and TOML positions"),
    ("election/scope.rs", "AttemptLink", "a subtask inherits its attempt before it is spawned"),
    ("election/subtask.rs", "AttemptLink", "the same"),
    ("election/mod.rs", "AttemptLink", "the same"),
];

pub(crate) fn check(sources: &[Source]) -> Vec<String> {
    let mut faults = Vec::new();
    let mut unused = EXCEPTIONS.to_vec();

    for source in sources.iter().filter(|source| source.is_rust()) {
        let Some(path) = source.path.strip_prefix(CLIENT) else { continue };
        if ABOVE.iter().any(|above| path.starts_with(above)) {
            continue;
        }

        for word in scheduler_words(&source.text) {
            let covers =
                |(start, allowed, _): &(&str, &str, &str)| path.starts_with(start) && *allowed == word;
            unused.retain(|exception| !covers(exception));

            if !EXCEPTIONS.iter().any(covers) {
                faults.push(format!(
                    "{}: uses `{word}`, but the lease client must not know the scheduler; move the code to \
                     {CLIENT}schedule, or ask through `election::Finisher`",
                    source.path
                ));
            }
        }
    }

    let stale =
        |(path, word, _)| format!("{path} no longer uses `{word}`; remove its exception from {}", file!());
    faults.extend(unused.into_iter().map(stale));
    faults
}

/// Comments may link to the scheduler, and messages may mention it.
fn scheduler_words(text: &str) -> Vec<&'static str> {
    let code = text.lines().map(|line| line.split("//").next().unwrap_or_default());
    let outside_strings = code.flat_map(|line| line.split('"').step_by(2));
    let is_separator = |c: char| !c.is_alphanumeric() && c != '_' && c != ':';
    let segments: Vec<&str> = outside_strings
        .flat_map(|code| code.split(is_separator))
        .flat_map(|path| path.split_inclusive("::"))
        .collect();

    let modules = MODULES.iter().filter(|module| segments.contains(module));
    let names = NAMES.iter().filter(|name| segments.iter().any(|segment| segment.contains(*name)));
    modules.chain(names).copied().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn faults(path: &str, text: &str) -> String {
        let source = |path: &str, text: &str| Source { path: format!("{CLIENT}{path}"), text: text.into() };
        let exceptions = EXCEPTIONS.iter().map(|(path, word, _)| source(&format!("{path}.rs"), word));

        check(&exceptions.chain([source(path, text)]).collect::<Vec<_>>()).join("; ")
    }

    #[test]
    fn each_check_can_fail() {
        assert!(faults("lock/a.rs", "use crate::{schedule::When, x};").contains("uses `schedule::`"));
        assert!(faults("driver/a.rs", "retries_that_wait: Arc<()>,").contains("uses `retries`"));
        assert!(faults("election/a.rs", "link: AttemptLink,").contains("uses `AttemptLink`"));
        assert!(faults("error.rs", "use crate::jobs::Job;").contains("uses `jobs::`"));
        assert!(check(&[])[0].contains("remove its exception"));

        assert_eq!(faults("schedule/a.rs", "use crate::schedule::When;"), "");
        assert_eq!(faults("lock/a.rs", "/// See [`crate::schedule::When`].\nlet text = \"Runs it\";"), "");
    }
}
