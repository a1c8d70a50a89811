//! Cron ignores exit codes, so many healthy lines exit with 1. This keeps them from counting as failures.

use super::command::{file_name, is_in};
use crate::process::shell::{self, Part};

/// They exit with 1 if no line matches, and with 2 after an error.
pub(super) const FILTERS: &str = "grep egrep fgrep zgrep rg";

/// Their exit code answers a question.
pub(super) const TESTS: &str = "[ [[ test ! which type pgrep pidof mountpoint on_ac_power";

fn is_filter(part: &Part<'_>) -> bool {
    is_in(FILTERS, file_name(part.program()))
}

fn is_test(part: &Part<'_>) -> bool {
    match file_name(part.program()) {
        "command" => part.text.starts_with("command -v "),
        "systemctl" => part.text.contains(" is-"),
        program => is_in(TESTS, program) || is_filter(part),
    }
}

/// Whether a filter decides the exit code of the command.
pub(super) fn ends_in_filter(command: &str) -> bool {
    let Some(last) = shell::split(command).and_then(|mut parts| parts.pop()) else { return false };

    match last.text.strip_prefix(['(', '{']).and_then(|group| group.rsplit_once([')', '}'])) {
        Some((inside, _redirections)) => ends_in_filter(inside),
        None => is_filter(&last),
    }
}

/// Rewrites `TEST && COMMAND` as `if TEST; then COMMAND; fi`. That runs the same programs, but succeeds if
/// the test is false.
pub(super) fn test_as_if(command: &str) -> Option<String> {
    let parts = shell::split(command)?;
    let (last, others) = parts.split_last()?;

    // Only the last list decides the exit code. After `||`, the line handles a false test itself.
    let list_start =
        others.iter().rposition(|part| matches!(part.operator, ";" | "&")).map_or(0, |at| at + 1);
    let (earlier, list) = parts.split_at(list_start);
    if !matches!(last.operator, "" | ";") || list.iter().any(|part| part.operator == "||") {
        return None;
    }

    let mut text: String = earlier.iter().map(with_operator).collect();
    let mut tests = 0;
    for pipeline in list.split_inclusive(|part| part.operator == "&&") {
        let (end, before) = pipeline.split_last()?;
        let pipeline = before.iter().map(with_operator).collect::<String>() + end.text;

        if end.operator != "&&" {
            text += &pipeline;
        } else if is_test(end) {
            text += &format!("if {pipeline}; then ");
            tests += 1;
        } else {
            text += &format!("{pipeline} && ");
        }
    }

    (tests > 0).then(|| text + &"; fi".repeat(tests))
}

fn with_operator(part: &Part<'_>) -> String {
    format!("{} {} ", part.text, part.operator)
}
