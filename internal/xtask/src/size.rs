//! `cargo xtask size`: lines of product code per crate, without tests, comments and blank lines.
//!
//! It reads lines and not syntax, and relies on the indentation of rustfmt to find the end of a test-only
//! item.

use std::{
    collections::BTreeMap,
    fs,
    process::{Command, ExitCode},
};

use crate::{git::tracked_paths, steps::say};

/// The lines of one crate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Lines {
    rust: i64,
    /// SQL, Lua, JavaScript, CSS and Python with its docstrings.
    other: i64,
}

/// Prints the table, with the change since a commit if one is given.
pub(crate) fn run(since: Option<&str>) -> ExitCode {
    let counted = count(None).and_then(|now| Ok((now, since.map(|rev| count(Some(rev))).transpose()?)));
    let (now, before) = match counted {
        Ok(counted) => counted,
        Err(why) => {
            eprintln!("xtask: cannot count lines: {why}");
            return ExitCode::FAILURE;
        }
    };
    say!("{:16} {:>7} {:>18} {:>7}", "crate", "Rust", "other languages", since.map_or("", |_| "change"));
    for (name, Lines { rust, other }) in &now {
        let old = before.as_ref().map(|before| before.get(name).copied().unwrap_or_default());
        let change = old.map_or_default(|old| format!("{:+}", rust + other - old.rust - old.other));
        say!("{name:16} {rust:>7} {other:>18} {change:>7}");
    }
    ExitCode::SUCCESS
}

/// The lines of each crate and, last, their total: in a commit, or in the working tree.
fn count(commit: Option<&str>) -> Result<BTreeMap<String, Lines>, String> {
    let paths: Vec<String> = match commit {
        Some(commit) => git(&["ls-tree", "-r", "--name-only", commit])?.lines().map(str::to_owned).collect(),
        None => tracked_paths()?,
    };
    let mut crates = BTreeMap::<String, Lines>::new();
    for path in &paths {
        let in_crates = path.strip_prefix("crates/stores/").or(path.strip_prefix("crates/"));
        let in_crate = in_crates.and_then(|rest| rest.split_once("/src/"));
        let in_python = path.strip_prefix("python/src/").or(path.strip_prefix("python/simba_lease/"));
        let Some((name, file)) = in_crate.or(in_python.map(|file| ("python", file))) else { continue };
        let text = match commit {
            Some(commit) => git(&["show", &format!("{commit}:{path}")])?,
            // A file that is deleted but still tracked has no lines.
            None => fs::read_to_string(path).unwrap_or_default(),
        };
        let found = lines_of(file, &text);
        for row in [name, "total"] {
            let sum = crates.entry(row.to_owned()).or_default();
            *sum = Lines { rust: sum.rust + found.rust, other: sum.other + found.other };
        }
    }
    Ok(crates)
}

fn git(args: &[&str]) -> Result<String, String> {
    let output = Command::new("git").args(args).output().map_err(|error| format!("git: {error}"))?;
    if output.status.success() {
        Ok(String::from_utf8_lossy_owned(output.stdout))
    } else {
        Err(String::from_utf8_lossy(&output.stderr).trim_end().to_owned())
    }
}

fn lines_of(file: &str, text: &str) -> Lines {
    let code = |lines: Vec<&str>, comment: &str| {
        let lines = lines.into_iter().map(str::trim);
        lines.filter(|line| !line.is_empty() && !line.starts_with(comment)).map(|_| 1).sum()
    };
    match file.rsplit('.').next() {
        _ if file.ends_with("tests.rs") => Lines::default(),
        Some("rs") => Lines { rust: code(without_tests(text), "//"), other: 0 },
        Some("sql" | "lua") => Lines { rust: 0, other: code(text.lines().collect(), "--") },
        Some("py" | "pyi") => Lines { rust: 0, other: code(text.lines().collect(), "#") },
        Some("js") => Lines { rust: 0, other: code(text.lines().collect(), "//") },
        Some("css") => Lines { rust: 0, other: code(text.lines().collect(), "/*") },
        _ => Lines::default(),
    }
}

/// The lines outside of the items that only tests compile.
fn without_tests(text: &str) -> Vec<&str> {
    let indent = |line: &str| line.len() - line.trim_start().len();
    let mut kept = Vec::new();
    let mut lines = text.lines();
    while let Some(line) = lines.next() {
        if ["#[cfg(test)]", "#[cfg(all(test,"].iter().any(|start| line.trim_start().starts_with(start)) {
            lines.find(|end| indent(end) == indent(line) && end.ends_with(['}', ';', ',']));
        } else {
            kept.push(line);
        }
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tests_comments_and_blank_lines_do_not_count() {
        let rust = [
            "//! A header.",
            "",
            "impl A {",
            "    #[cfg(test)]",
            "    fn only_for_tests() {",
            "        one();",
            "    }",
            "    /// Counts.",
            "    fn product() {} // still code",
            "}",
            "#[cfg(all(test, not(loom)))]",
            "mod tests {",
            "    fn a() {}",
            "}",
            "const AFTER: u8 = 1;",
        ];
        assert_eq!(lines_of("a.rs", &rust.join("\n")), Lines { rust: 4, other: 0 });
        assert_eq!(lines_of("a/tests.rs", "fn a() {}"), Lines::default());
        assert_eq!(lines_of("a.sql", "-- why\n\nselect 1;\n"), Lines { rust: 0, other: 1 });
    }
}
