//! Mutants: mistakes that somebody could make in the product. For each, a test must fail.
//!
//! The files `tests/mutants.toml` of the crates list them. This module copies the repository, writes every
//! mistake behind a switch, builds the copy once, and runs the tests of each mutant twice: they must pass
//! without the mistake and fail with it. So the product's own code holds no mistake and no switch.

mod edit;
mod list;

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
    process::Command,
    sync::{Mutex, OnceLock, PoisonError},
    thread,
};

use crate::{
    suites::{self, ENDED_AFTER, Program},
    tiers::FULL_BUILD,
};
use edit::Edit;
use list::{Mutant, SIMULATION, Trial};

/// Checks the lists without a build: each original text occurs exactly once, and `exists` knows each test.
pub(crate) fn check(root: &Path, exists: impl Fn(&str) -> bool) -> Vec<String> {
    let mutants = match list::read(root) {
        Ok(mutants) => mutants,
        Err(faults) => return faults,
    };
    let mut faults = edits(root, &mutants).err().unwrap_or_default();
    for Mutant { listed_in, name, trials, .. } in &mutants {
        for Trial { test, .. } in trials.iter().filter(|trial| !trial.is_simulation()) {
            // The name of a conformance case is its clause and its function, as in `C5_close_frees`.
            let case = test.strip_prefix('C').and_then(|rest| Some(rest.split_once('_')?.1));
            if !exists(case.or(test.rsplit("::").next()).unwrap_or_default()) {
                faults.push(format!("{listed_in}: mutant {name:?}: there is no test {test}"));
            }
        }
    }
    faults
}

/// Runs the mutants whose name or suite begins with one of these words, or all; returns what went wrong.
pub(crate) fn run(root: &Path, wanted: &[String]) -> Vec<String> {
    let all = match list::read(root) {
        Ok(all) => all,
        Err(faults) => return faults,
    };
    let edits = match edits(root, &all) {
        Ok(edits) => edits,
        Err(faults) => return faults,
    };
    let is_wanted = |(mutant, trial): &Chosen<'_>| {
        wanted.is_empty()
            || wanted.iter().any(|word| mutant.name.starts_with(word) || trial.suite.starts_with(word))
    };
    let trials = all.iter().flat_map(|mutant| mutant.trials.iter().map(move |trial| (mutant, trial)));
    let chosen: Vec<Chosen<'_>> = trials.filter(is_wanted).collect();
    if chosen.is_empty() {
        return vec![format!("no mutant has a name or suite that begins with {}", wanted.join(" or "))];
    }
    match Copy::make(root, &edits).and_then(|copy| copy.build(&chosen)) {
        Ok(programs) => judge(&chosen, &programs),
        Err(fault) => vec![fault],
    }
}

type Chosen<'a> = (&'a Mutant, &'a Trial);

/// The edits of each file. A mutant's number is its place in the list, beginning with 1.
fn edits(root: &Path, mutants: &[Mutant]) -> Result<BTreeMap<PathBuf, Vec<Edit>>, Vec<String>> {
    let mut files: BTreeMap<PathBuf, Vec<Edit>> = BTreeMap::new();
    let mut faults = Vec::new();
    for (mutant, number) in mutants.iter().zip(1..) {
        for change in &mutant.changes {
            let text = fs::read_to_string(root.join(&change.file)).unwrap_or_default();
            match edit::locate(&text, change, number) {
                Ok(edit) => files.entry(change.file.clone()).or_default().push(edit),
                Err(why) => faults.push(format!("{}: mutant {:?}: {why}", mutant.listed_in, mutant.name)),
            }
        }
    }
    if faults.is_empty() { Ok(files) } else { Err(faults) }
}

/// A copy of the repository in which every mistake stands behind a switch.
struct Copy {
    tree: PathBuf,
    /// Where the programs go, so that they replace none without mistakes.
    target: PathBuf,
    /// Where the tests have compiled the dependencies already.
    cache: PathBuf,
}

impl Copy {
    fn make(root: &Path, edits: &BTreeMap<PathBuf, Vec<Edit>>) -> Result<Self, String> {
        let own = root.join("target/mutants");
        let copy = Self { tree: own.join("tree"), target: own.join("build"), cache: root.join("target") };

        let files = crate::git::tracked_paths()?;
        let mut manifests = BTreeSet::new();
        for file in files.iter().map(Path::new) {
            let Ok(bytes) = fs::read(root.join(file)) else { continue };
            if file.extension().is_some_and(|extension| extension == "rs") {
                let text = String::from_utf8_lossy(&bytes);
                let switched = edit::apply(&text, edits.get(file).map_or(&[], Vec::as_slice))?;
                let switched = edit::switch_texts(file, switched, edits);
                if switched != text {
                    let mut candidates = file.ancestors().map(|directory| directory.join("Cargo.toml"));
                    manifests.extend(candidates.find(|manifest| root.join(manifest).exists()));
                }
                copy.write(file, switched.as_bytes())?;
            } else {
                copy.write(file, &bytes)?;
            }
        }

        copy.add_switch(&manifests)?;
        copy.remove_others(&files.iter().map(PathBuf::from).collect());
        Ok(copy)
    }

    /// Writes a file unless it is the same already, so that cargo builds only what has changed.
    fn write(&self, file: &Path, bytes: &[u8]) -> Result<(), String> {
        let path = self.tree.join(file);
        if fs::read(&path).is_ok_and(|there| there == bytes) {
            return Ok(());
        }
        let written = path.parent().map_or(Ok(()), fs::create_dir_all).and_then(|()| fs::write(&path, bytes));
        written.map_err(|error| format!("cannot write {}: {error}", path.display()))
    }

    /// Adds the crate with the switch, and makes it a dependency in these manifests.
    fn add_switch(&self, manifests: &BTreeSet<PathBuf>) -> Result<(), String> {
        let directory = Path::new(edit::SWITCH_CRATE);
        self.write(&directory.join("Cargo.toml"), edit::SWITCH_MANIFEST.as_bytes())?;
        self.write(&directory.join("src/lib.rs"), edit::SWITCH_SOURCE.as_bytes())?;
        for manifest in manifests {
            let text = fs::read_to_string(self.tree.join(manifest)).unwrap_or_default();
            let up = "../".repeat(manifest.iter().count() - 1);
            let line = format!("[dependencies]\nsimba-mutant = {{ path = \"{up}{}\" }}", edit::SWITCH_CRATE);
            let changed = if text.contains("[dependencies]") {
                text.replacen("[dependencies]", &line, 1)
            } else {
                format!("{text}\n{line}\n")
            };
            self.write(manifest, changed.as_bytes())?;
        }
        Ok(())
    }

    /// Removes what an earlier copy had and this one has not.
    fn remove_others(&self, kept: &BTreeSet<PathBuf>) {
        let mut directories = vec![self.tree.clone()];
        while let Some(directory) = directories.pop() {
            for path in fs::read_dir(&directory)
                .into_iter()
                .flatten()
                .filter_map(Result::ok)
                .map(|entry| entry.path())
            {
                let relative = path.strip_prefix(&self.tree).unwrap_or(&path);
                let is_own = kept.contains(relative) || relative.starts_with(edit::SWITCH_CRATE);
                if path.is_dir() {
                    directories.push(path);
                } else if !is_own {
                    drop(fs::remove_file(&path));
                }
            }
        }
    }

    fn build(&self, chosen: &[Chosen<'_>]) -> Result<Vec<Program>, String> {
        let adjust = |command: &mut Command| {
            command.env("CARGO_TARGET_DIR", &self.target).env("CARGO_BUILD_BUILD_DIR", &self.cache);
            command.env("RUSTC_WORKSPACE_WRAPPER", concat!(env!("CARGO_MANIFEST_DIR"), "/mutant-rustc"));
            suites::lean(command);
        };

        let tested = chosen.iter().filter(|(_, trial)| !trial.is_simulation());
        let targets: BTreeSet<String> = tested.map(|(_, trial)| trial.cargo_target()).collect();
        let mut programs = Vec::new();
        if !targets.is_empty() {
            // Fewer packages would have other features, and compile the dependencies again.
            let mut args = FULL_BUILD.to_vec();
            args.extend(targets.iter().map(String::as_str));
            programs = suites::build(&self.tree, &args, adjust)?;
        }

        if chosen.iter().any(|(_, trial)| trial.is_simulation()) {
            let mut command =
                crate::steps::cargo(&["build", "--quiet", "--profile", "sim", "-p", "simba-sim"]);
            command.current_dir(&self.tree);
            adjust(&mut command);
            if !command.status().is_ok_and(|status| status.success()) {
                return Err("the simulator does not build with the mutants".into());
            }
            programs.push(Program {
                package: "simba-sim".into(),
                target: SIMULATION.into(),
                path: self.target.join("sim/simba-sim"),
                directory: self.tree.clone(),
            });
        }
        Ok(programs)
    }
}

/// Runs each trial without and with its mistake, several at once.
fn judge(chosen: &[Chosen<'_>], programs: &[Program]) -> Vec<String> {
    let faults = Mutex::new(Vec::new());
    let left = Mutex::new(chosen.iter());
    // Several mutants may have the same test, which passes or fails without them once and for all.
    let sound: BTreeMap<&Trial, OnceLock<Result<(), String>>> =
        chosen.iter().map(|(_, trial)| (*trial, OnceLock::new())).collect();
    let next = || left.lock().unwrap_or_else(PoisonError::into_inner).next();
    let workers = 2 * thread::available_parallelism().map_or(1, usize::from);

    thread::scope(|scope| {
        for _ in 0..workers {
            scope.spawn(|| {
                while let Some((mutant, trial)) = next() {
                    let passes = || sound[trial].get_or_init(|| pass(trial, programs)).clone();
                    let verdict = passes().and_then(|()| fail(trial, programs, mutant.number));
                    let word = if verdict.is_ok() { "caught" } else { "MISSED" };
                    println!("{word}  {}  by {} {}", mutant.name, trial.suite, trial.test);
                    if let Err(why) = verdict {
                        let text = format!("{}: mutant {:?}: {why}", mutant.listed_in, mutant.name);
                        faults.lock().unwrap_or_else(PoisonError::into_inner).push(text);
                    }
                }
            });
        }
    });

    faults.into_inner().unwrap_or_else(PoisonError::into_inner)
}

/// The test must pass without a mistake. Worlds without mistakes are what the long simulation runs.
fn pass(trial: &Trial, programs: &[Program]) -> Result<(), String> {
    let Trial { suite, test } = trial;
    if trial.is_simulation() {
        return Ok(());
    }
    match run_one(trial, programs, 0)? {
        (Some(0), text) if text.contains("running 0 tests") => Err(format!("{suite} has no test {test:?}")),
        (Some(0), _) => Ok(()),
        (_, text) => Err(format!("{suite} {test} fails without it too:\n{text}")),
    }
}

/// The test must fail with the mistake.
fn fail(trial: &Trial, programs: &[Program], mutant: u32) -> Result<(), String> {
    match run_one(trial, programs, mutant)? {
        (Some(0), _) => Err(format!("{} {} passes with it", trial.suite, trial.test)),
        // The simulator's code for a wrong command line.
        (Some(2), text) if trial.is_simulation() => Err(format!("the simulator does not run: {text}")),
        _ => Ok(()),
    }
}

/// Runs a test with this mutant; returns its exit code and what it printed.
fn run_one(trial: &Trial, programs: &[Program], mutant: u32) -> Result<(Option<i32>, String), String> {
    let named = |program: &&Program| {
        if trial.is_simulation() { program.target == SIMULATION } else { program.name() == trial.suite }
    };
    let program = programs.iter().find(named).ok_or(format!("there is no test program {}", trial.suite))?;
    let mut command = program.command(ENDED_AFTER);
    if trial.is_simulation() {
        command.arg("catch").args(trial.test.split_whitespace());
    } else {
        command.args(["--exact", &trial.test]);
    }
    let output = command.env(edit::SWITCH_VARIABLE, mutant.to_string()).output();
    let output = output.map_err(|error| format!("cannot run {}: {error}", program.path.display()))?;
    if output.status.code() == Some(124) {
        return Err(format!("its test did not end within {ENDED_AFTER} s"));
    }
    Ok((output.status.code(), String::from_utf8_lossy_owned(output.stdout)))
}
