//! Each break of the visible Rust API since the last release needs its step in `UPGRADING.md`.
//!
//! A step counts if it has the item in backticks, such as `Term::cancelled()` or `simba::open_store`. A
//! member needs its type. Modules and arguments are optional, because the checker often omits them.

use std::{
    collections::BTreeSet,
    fs,
    process::{Command, Stdio},
};

const COMPARE: &str = "internal/simba-promises/interface.sh";

/// The words with which the checker introduces an item.
const KINDS: &str = "associated const constant crate enum feature field function macro method mod proc static
    struct trait type union variant";

pub(crate) fn check() -> Vec<String> {
    let report = match Command::new(COMPARE).stderr(Stdio::inherit()).output() {
        Ok(output) if output.status.success() => String::from_utf8_lossy_owned(output.stdout),
        Ok(output) => return vec![format!("{COMPARE} has failed ({}); see above", output.status)],
        Err(error) => return vec![format!("cannot run {COMPARE}: {error}")],
    };

    match fs::read_to_string("UPGRADING.md") {
        Ok(upgrading) => unexplained(&report, &upgrading),
        Err(error) => vec![format!("cannot read UPGRADING.md: {error}")],
    }
}

/// A fault for each break in the report that the page does not mention.
fn unexplained(report: &str, upgrading: &str) -> Vec<String> {
    let mentioned = mentioned(upgrading);
    let mut faults = Vec::new();

    for failure in report.split("--- ").filter_map(|section| section.strip_prefix("failure ")) {
        let title = failure.lines().next().unwrap_or_default().trim_end_matches(" ---");
        let list = failure.split_once("Failed in:\n").map_or("", |(_, list)| list);
        let findings: Vec<&str> = list.lines().map_while(|line| line.strip_prefix("  ")).collect();
        if findings.is_empty() {
            faults.push(format!("cannot read which items have this failure: {failure}"));
        }

        for finding in findings {
            let name = short_name(&subject(finding));
            if !mentioned.contains(&name) {
                faults
                    .push(format!("restore `{name}`, or give it a step in UPGRADING.md: {title}: {finding}"));
            }
        }
    }
    faults
}

/// The items in backticks. Only the page's first section has the steps from the last release.
fn mentioned(upgrading: &str) -> BTreeSet<String> {
    let steps = upgrading.split("\n## From ").nth(1).unwrap_or_default();
    let spans = steps.lines().flat_map(|line| line.split('`').skip(1).step_by(2));
    spans.filter_map(|span| span.split(['(', '<', '!', ' ']).next()).map(short_name).collect()
}

/// The path of the item that a line of the checker is about.
fn subject(finding: &str) -> String {
    let is_kind = |word: &str| KINDS.split_whitespace().any(|kind| kind == word);
    let words: Vec<&str> =
        finding.split([' ', ',']).filter(|word| !word.is_empty() && !is_kind(word)).collect();

    match words[..] {
        [member, "of", owner, ..] => format!("{owner}::{member}"),
        [item, ..] => item.to_owned(),
        [] => finding.to_owned(),
    }
}

/// A path without its modules. A crate has one name, with hyphens or underscores.
fn short_name(path: &str) -> String {
    let segments: Vec<&str> =
        path.split([':', '.', '<', '>']).filter(|segment| !segment.is_empty()).collect();
    let first_type = segments.iter().position(|segment| segment.starts_with(char::is_uppercase));
    let start = first_type.unwrap_or(segments.len().saturating_sub(1));
    segments[start..].join("::").replace('-', "_")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(level: &str, finding: &str) -> String {
        format!(
            "\n--- {level} a_lint: its title ---\n\nDescription:\nWhy it matters.\n        ref: a link\n\n\
             Failed in:\n  {finding}\n"
        )
    }

    fn page(step: &str) -> String {
        format!("# Upgrading\n\n## From 2\n\n* Replace {step}.\n\n## From 1\n\n* Replace `Term::earlier`.\n")
    }

    #[test]
    fn a_break_passes_only_with_its_step() {
        for (finding, step) in [
            ("Term::cancelled, previously in file src/term.rs:7", "`Term::cancelled()`"),
            (
                "simba::Term::spawn takes 1 parameters in src/term.rs:7, but now takes 2",
                "`Term::spawn(work)`",
            ),
            ("function simba_axum::router, previously in file src/lib.rs:7", "`router`"),
            ("struct Job in file src/view.rs:7", "`simba_axum::view::Job<T>`"),
            ("mod simba_axum::view, previously in file src/lib.rs:7", "`simba_axum::view`"),
            ("variant Error:TooOld in src/error.rs:7", "`Error::TooOld`"),
            ("field limit of struct Options, previously in file src/lib.rs:7", "`Options::limit`"),
            ("field node of variant Error::Busy in src/error.rs:7", "`Error::Busy::node`"),
            ("field Options.limit in src/lib.rs:7", "`Options::limit`"),
            ("trait method simba_backend::Backend::records in file src/lib.rs:7", "`Backend::records`"),
            ("trait method <simba_backend::Backend>::close in file src/lib.rs:7", "`Backend::close`"),
            ("method release of trait Backend, previously in file src/lib.rs:7", "`Backend::release`"),
            ("type Term is no longer Send, in src/term.rs:7", "`Term`"),
            ("macro forward_calls, previously in file src/lib.rs:7", "`forward_calls!`"),
            ("crate simba_commit", "`simba-commit`"),
            ("feature simba-lease/metrics", "`simba-lease/metrics`"),
        ] {
            let report = report("failure", finding);

            assert_eq!(unexplained(&report, &page(step)), [""; 0]);
            assert_eq!(unexplained(&report, &page("`other`")).len(), 1, "{finding}");
        }
    }

    #[test]
    fn a_similar_name_or_an_older_step_does_not_count() {
        let report = report("failure", "Term::earlier, previously in file src/term.rs:7");

        for step in ["`Term`", "`earlier`", "`Tick::earlier`", "`Term::earlier_by`", "Term::earlier"] {
            assert!(unexplained(&report, &page(step)).concat().contains("restore `Term::earlier`"), "{step}");
        }
    }

    #[test]
    fn each_failure_is_reported_and_no_warning() {
        let report =
            report("failure", "A::a\n  A::b") + &report("warning", "A::c") + &report("failure", "A::d");
        let faults = unexplained(&report, &page("`A::b`"));

        let names: Vec<_> = faults.iter().filter_map(|fault| fault.split('`').nth(1)).collect();
        assert_eq!(names, ["A::a", "A::d"]);
    }

    #[test]
    fn a_failure_in_an_unknown_format_does_not_pass() {
        assert_eq!(unexplained("--- failure a_lint ---\nIn: A::a\n", &page("`A::a`")).len(), 1);
    }
}
