//! Deliberate breaks of what the last release promised. Each is a file `breaks/NAME.toml`:
//!
//! ```toml
//! step = "Name a settings file with `--config`"
//!
//! [[edit]]
//! file = "7b17a35/command.txt"
//! was = "env -u SIMBA_URL simba config show --json"
//! now = "env -u SIMBA_URL simba config show --config simba.toml --json"
//! ```
//!
//! `step` quotes the words of `UPGRADING.md` that tell users what to do. Each edit replaces all occurrences
//! of a text in a transcript, a list of flags or `python.txt`, but only for today's version. Prefer an edit
//! that takes the step to one that deletes a line, because the test then shows that the step works.

use std::fs;

use serde::Deserialize;

use crate::old::{path, recorded};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Break {
    step: String,
    edit: Vec<Edit>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Edit {
    /// Relative to `data`.
    file: String,
    was: String,
    now: String,
}

impl Break {
    /// The steps from the last release are the first section of `UPGRADING.md`. Line breaks do not matter.
    fn has_step_in(&self, upgrading: &str) -> bool {
        let words = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
        let steps = upgrading.split("\n## From ").nth(1).unwrap_or_default();
        !self.step.trim().is_empty() && words(steps).contains(&words(&self.step))
    }
}

/// All breaks, in the order of their file names.
fn all() -> Vec<(String, Break)> {
    let entries = fs::read_dir(path("breaks")).expect("the directory of the breaks");
    let mut names: Vec<String> =
        entries.map(|entry| entry.expect("a file").file_name().to_string_lossy().into_owned()).collect();
    names.retain(|name| name != "README.md");
    names.sort();

    let read = |name: String| {
        let file = format!("breaks/{name}");
        let text = fs::read_to_string(path(&file)).expect("a file");
        let parsed = toml::from_str(&text).unwrap_or_else(|error| panic!("{file}: {error}"));
        (file, parsed)
    };
    names.into_iter().map(read).collect()
}

fn edited(file: &str, mut text: String, breaks: &[(String, Break)]) -> String {
    for (name, found) in breaks {
        for edit in found.edit.iter().filter(|edit| edit.file == file) {
            assert!(text.contains(&edit.was), "{name}: data/{file} lacks {:?}", edit.was);
            text = text.replace(&edit.was, &edit.now);
        }
    }
    text
}

/// The text of `data/FILE` with the edits of all breaks: what today's version must do.
pub(crate) fn promised(file: &str) -> String {
    edited(file, recorded(file), &all())
}

#[test]
fn every_break_has_its_step_in_upgrading() {
    let upgrading = fs::read_to_string(path("../../UPGRADING.md")).expect("UPGRADING.md");
    let unexplained = all().into_iter().filter(|(_, found)| !found.has_step_in(&upgrading));

    let faults: Vec<_> = unexplained.map(|(name, found)| format!("{name}: {}", found.step)).collect();
    assert!(faults.is_empty(), "UPGRADING.md lacks these steps:\n{}", faults.join("\n"));
}

#[test]
fn every_edit_applies() {
    for (name, found) in all() {
        for Edit { file, .. } in found.edit {
            assert!(file.ends_with(".txt"), "{name}: to change {file}, edit the transcript that uses it");
            assert_ne!(promised(&file), recorded(&file), "{name} changes nothing");
        }
    }
}

fn example(step: &str) -> Break {
    let edit = Edit { file: "a/flags.txt".into(), was: "--old".into(), now: "--new".into() };
    Break { step: step.into(), edit: vec![edit] }
}

#[test]
fn only_a_step_from_the_last_release_counts() {
    let upgrading = "# Upgrading\n\n## From 2\n\n* Write `--new`\n  instead.\n\n## From 1\n\n* Restart.\n";

    assert!(example("Write `--new` instead").has_step_in(upgrading));
    for step in ["Write `--other`", "Restart", " "] {
        assert!(!example(step).has_step_in(upgrading), "{step}");
    }
}

#[test]
fn an_edit_changes_only_its_file() {
    let breaks = [("a.toml".to_owned(), example(""))];

    assert_eq!(edited("a/flags.txt", "--old -q --old".into(), &breaks), "--new -q --new");
    assert_eq!(edited("b/flags.txt", "--old".into(), &breaks), "--old");
}

#[test]
#[should_panic(expected = "data/a/flags.txt lacks")]
fn an_edit_whose_text_is_missing_is_refused() {
    edited("a/flags.txt", "-q".into(), &[("a.toml".to_owned(), example(""))]);
}
