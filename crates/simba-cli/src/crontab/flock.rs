//! `flock` and similar programs keep jobs apart on one host only. So jobs that share a lock file also get a
//! `lock`.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

use super::command::{file_name, is_in, slug};

/// They lock the first file in their arguments.
const OTHER_LOCKERS: &str = "lockf setlock lckdo with-lock-ex lockrun lockfile lockfile-create dotlockfile";

/// A call of `flock` or a similar program.
struct Flock {
    /// For `solo`, a name for its port.
    file: PathBuf,
    is_exclusive: bool,
    follows_sleep: bool,
}

/// The calls in a command, also those within quotes.
fn calls(command: &str) -> Vec<Flock> {
    let separates = |c: char| c.is_whitespace() || ";&|()".contains(c);
    let command = command.split(" #").next().unwrap_or(command).replace(['"', '\''], "");
    let mut words = command.split(separates).filter(|word| !word.is_empty());

    let mut directory = PathBuf::from("~");
    let mut found = Vec::new();
    let mut follows_sleep = false;
    while let Some(word) = words.next() {
        let lock = match file_name(word) {
            "cd" => {
                directory = resolve(&directory, words.next().unwrap_or("~"));
                continue;
            }
            "sleep" => {
                follows_sleep = true;
                continue;
            }
            "flock" => flock_file(&mut words, &command, &directory),
            "solo" | "solo.pl" => solo_port(words.clone()).map(|port| (format!("solo-{port}").into(), true)),
            program if is_in(OTHER_LOCKERS, program) => {
                first_file(words.clone()).map(|file| (resolve(&directory, file), true))
            }
            _ => continue,
        };
        found.extend(lock.map(|(file, is_exclusive)| Flock { file, is_exclusive, follows_sleep }));
    }
    found
}

fn solo_port<'a>(words: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    words.flat_map(|word| word.split('=')).skip_while(|word| *word != "-port").nth(1)
}

/// Skips the options, whose values are numbers.
fn first_file<'a>(words: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let mut words = words.map(|word| word.trim_start_matches("--lockfile="));
    words.find(|word| !word.starts_with('-') && word.parse::<u32>().is_err())
}

/// Returns the file, and whether the lock is exclusive.
fn flock_file<'a>(
    words: &mut impl Iterator<Item = &'a str>,
    command: &str,
    directory: &Path,
) -> Option<(PathBuf, bool)> {
    let mut is_exclusive = true;
    let mut word = words.next()?;
    while word.starts_with('-') {
        let letters = if word.starts_with("--") { "" } else { word };
        if word == "--shared" || letters.contains('s') {
            is_exclusive = false;
        }
        if matches!(word, "--wait" | "--timeout" | "--conflict-exit-code") || letters.ends_with(['w', 'E']) {
            words.next();
        }
        word = words.next()?;
    }

    // A descriptor, as in `( flock 9; work ) 9>file`.
    let file = if word.parse::<u16>().is_ok() {
        let (_, target) = command.split_once(&format!("{word}>"))?;
        target.trim_start_matches(['>', ' ']).split([' ', ';', '&']).next()?
    } else {
        word
    };
    Some((resolve(directory, file), is_exclusive))
}

/// Gives the usual spellings of one path the same form.
fn resolve(directory: &Path, path: &str) -> PathBuf {
    let path = path.replace(['{', '}'], "").replace("$HOME", "~");
    let path = path.replace("/var/run/", "/run/").replace("/var/lock/", "/run/lock/");
    if path.starts_with(['~', '$']) { path.into() } else { directory.join(path) }
}

/// The names of the locks for the files that several jobs use.
pub(super) struct SharedLocks {
    names: BTreeMap<PathBuf, String>,
    /// The locks that some line takes only after a sleep. A job would hold its `lock` during that sleep.
    after_sleep: BTreeSet<String>,
}

impl SharedLocks {
    pub(super) fn find(commands: &[&str]) -> Self {
        let lines: Vec<Vec<Flock>> = commands.iter().map(|command| calls(command)).collect();

        let mut users = BTreeMap::<&Path, BTreeSet<usize>>::new();
        for (line, calls) in lines.iter().enumerate() {
            for call in calls {
                users.entry(&call.file).or_default().insert(line);
            }
        }

        let mut names = BTreeMap::new();
        let mut stems = BTreeSet::new();
        for Flock { file, .. } in lines.iter().flatten().filter(|call| call.is_exclusive) {
            if names.contains_key(file) || users[file.as_path()].len() < 2 {
                continue;
            }

            // No imported job has a dot in its name, so no job is named like this lock.
            let stem = slug(&file.file_stem().unwrap_or_default().to_string_lossy());
            let mut name = format!("{stem}.lock");
            if !stems.insert(stem.clone()) {
                name = format!("{stem}.{}.lock", names.len() + 1);
            }
            names.insert(file.clone(), name);
        }

        let delayed = lines.iter().flatten().filter(|call| call.follows_sleep);
        let after_sleep = delayed.filter_map(|call| names.get(&call.file).cloned()).collect();
        Self { names, after_sleep }
    }

    /// A lock of this command that any line takes after a sleep.
    pub(super) fn after_sleep(&self, command: &str) -> Option<&str> {
        self.of(command).into_iter().find(|name| self.after_sleep.contains(*name))
    }

    pub(super) fn of(&self, command: &str) -> Vec<&str> {
        let mut names: Vec<&str> =
            calls(command).iter().filter_map(|call| Some(self.names.get(&call.file)?.as_str())).collect();
        names.dedup();
        names
    }
}
