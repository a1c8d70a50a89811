//! The lists of mutants: `tests/mutants.toml` of each crate that has some.
//!
//! ```toml
//! [[mutant]]
//! name = "deadline-from-the-answer"
//! why = "A slow answer would lengthen the lease."
//! file = "src/deadline.rs"
//! original = "sent + remaining"
//! mistake = "received + remaining"
//! suite = "simba-core:rules"
//! test = "deadline::the_deadline_counts_from_the_send"
//! ```
//!
//! `original` stands exactly once in the file. Where it does not, `within` names a longer text that does, and
//! in which `original` stands once. `also` lists further changes of the same mutant, with the same four keys.
//!
//! `test` may be a list: then each of these tests must fail. `simulation = "--seeds 1..2"` asks the simulator
//! besides, or alone where there is no suite: with these arguments `simba-sim catch` must find a world that
//! shows the mistake.

use std::path::{Path, PathBuf};

use serde::Deserialize;

/// The suite that is the simulator.
pub(super) const SIMULATION: &str = "simulation";

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct List {
    mutant: Vec<Entry>,
}

#[derive(Debug, Deserialize)]
struct Entry {
    name: String,
    why: String,
    #[serde(default)]
    suite: String,
    #[serde(default)]
    test: Tests,
    simulation: Option<String>,
    #[serde(flatten)]
    change: Change,
    #[serde(default)]
    also: Vec<Change>,
}

#[derive(Debug, Deserialize)]
#[serde(untagged)]
enum Tests {
    One(String),
    Each(Vec<String>),
}

impl Default for Tests {
    fn default() -> Self {
        Self::Each(Vec::new())
    }
}

/// One text, and what the mistake makes of it.
#[derive(Clone, Debug, Deserialize)]
pub(super) struct Change {
    /// From the crate's directory in the list, from the repository's root once it is read.
    pub(super) file: PathBuf,
    #[serde(default)]
    pub(super) within: Option<String>,
    pub(super) original: String,
    pub(super) mistake: String,
}

/// A mistake, and the tests that must fail with it.
#[derive(Debug)]
pub(super) struct Mutant {
    /// Its place in the list of all, beginning with 1: how the switch knows it.
    pub(super) number: u32,
    pub(super) name: String,
    /// The file that lists it.
    pub(super) listed_in: String,
    pub(super) trials: Vec<Trial>,
    pub(super) changes: Vec<Change>,
}

/// A test that must fail.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Trial {
    /// `package:target`, or [`SIMULATION`].
    pub(super) suite: String,
    /// The full name of the test; for the simulator its arguments.
    pub(super) test: String,
}

impl Trial {
    pub(super) fn is_simulation(&self) -> bool {
        self.suite == SIMULATION
    }

    /// The argument with which cargo builds its suite.
    pub(super) fn cargo_target(&self) -> String {
        match self.suite.rsplit(':').next().unwrap_or_default() {
            "lib" => "--lib".into(),
            test => format!("--test={test}"),
        }
    }
}

/// Reads every list, in the order of their paths.
pub(super) fn read(root: &Path) -> Result<Vec<Mutant>, Vec<String>> {
    let files = crate::git::tracked_paths().map_err(|error| vec![error])?;
    let lists = files.iter().filter(|path| path.ends_with("/tests/mutants.toml"));
    let mut mutants: Vec<Mutant> = Vec::new();
    let mut faults = Vec::new();
    for path in lists {
        let text = std::fs::read_to_string(root.join(path)).unwrap_or_default();
        match parse(path, &text) {
            Ok(found) => mutants.extend(found),
            Err(fault) => faults.push(fault),
        }
    }
    for (number, place) in (1..).zip(0..mutants.len()) {
        mutants[place].number = number;
        let twin = mutants[..place].iter().find(|other| other.name == mutants[place].name);
        if let Some(twin) = twin {
            faults.push(format!(
                "{}: the mutant {:?} stands in {} too",
                mutants[place].listed_in, twin.name, twin.listed_in
            ));
        }
    }
    if faults.is_empty() { Ok(mutants) } else { Err(faults) }
}

fn parse(path: &str, text: &str) -> Result<Vec<Mutant>, String> {
    let list: List = toml::from_str(text).map_err(|error| format!("{path}: {error}"))?;
    let directory = Path::new(path.trim_end_matches("tests/mutants.toml"));
    let mutant = |entry: Entry| {
        let tests = match entry.test {
            Tests::One(test) => vec![test],
            Tests::Each(tests) => tests,
        };
        let trial = |test| Trial { suite: entry.suite.clone(), test };
        let simulated = entry.simulation.map(|test| Trial { suite: SIMULATION.into(), test });
        let trials: Vec<_> = tests.into_iter().map(trial).chain(simulated).collect();
        if entry.why.is_empty() || trials.is_empty() || trials.iter().any(|trial| trial.suite.is_empty()) {
            return Err(format!("{path}: mutant {:?} needs a reason and a test", entry.name));
        }
        let changes = std::iter::once(entry.change).chain(entry.also);
        Ok(Mutant {
            number: 0,
            name: entry.name,
            listed_in: path.to_owned(),
            trials,
            changes: changes.map(|change| Change { file: directory.join(&change.file), ..change }).collect(),
        })
    };
    list.mutant.into_iter().map(mutant).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_is_read_whole() {
        let text = "[[mutant]]\nname = 'a'\nwhy = 'b'\nfile = 'src/x.rs'\noriginal = '1'\nmistake = '2'\n\
                    suite = 'simba-core:rules'\ntest = 'c'\n[[mutant.also]]\nfile = 'src/y.rs'\noriginal = '3'\nmistake = ''\n";
        let found = parse("crates/simba-core/tests/mutants.toml", text).expect("a list");
        assert_eq!(found[0].trials[0].cargo_target(), "--test=rules");
        let files: Vec<_> = found[0].changes.iter().map(|change| change.file.display().to_string()).collect();
        assert_eq!(files, ["crates/simba-core/src/x.rs", "crates/simba-core/src/y.rs"]);
        let without_test = text.replace("test = 'c'\n", "");
        assert!(parse("x/tests/mutants.toml", &without_test).expect_err("no test").contains("needs"));
        let several = text.replace("test = 'c'", "test = ['c', 'd']\nsimulation = '--seeds 1..2'");
        let found = parse("x/tests/mutants.toml", &several).expect("three trials");
        let tests: Vec<_> = found[0].trials.iter().map(|trial| trial.test.as_str()).collect();
        assert_eq!(tests, ["c", "d", "--seeds 1..2"]);
        assert!(parse("x/tests/mutants.toml", "[[mutant]]\nname = 'a'").expect_err("a half").contains("why"));
    }
}
