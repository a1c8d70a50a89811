//! `flock` keeps jobs apart on one host only. So jobs that share a lock file also get a `lock`.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use super::command::{file_name, slug};

/// A call of `flock`.
struct Flock {
    file: PathBuf,
    is_exclusive: bool,
}

/// The calls in a command, also those within quotes.
fn calls(command: &str) -> Vec<Flock> {
    let separates = |c: char| c.is_whitespace() || ";&|()".contains(c);
    let command = command.split(" #").next().unwrap_or(command).replace(['"', '\''], "");
    let mut words = command.split(separates).filter(|word| !word.is_empty());

    let mut directory = PathBuf::from("~");
    let mut found = Vec::new();
    while let Some(word) = words.next() {
        match file_name(word) {
            "cd" => directory = resolve(&directory, words.next().unwrap_or("~")),
            "flock" => found.extend(arguments(&mut words, &command, &directory)),
            _ => {}
        }
    }
    found
}

fn arguments<'a>(
    words: &mut impl Iterator<Item = &'a str>,
    command: &str,
    directory: &Path,
) -> Option<Flock> {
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
    Some(Flock { file: resolve(directory, file), is_exclusive })
}

/// Gives the usual spellings of one path the same form.
fn resolve(directory: &Path, path: &str) -> PathBuf {
    let path = path.replace(['{', '}'], "").replace("$HOME", "~");
    let path = path.replace("/var/run/", "/run/").replace("/var/lock/", "/run/lock/");
    if path.starts_with(['~', '$']) { path.into() } else { directory.join(path) }
}

/// The names of the locks for the files that several jobs use.
pub(super) struct SharedLocks(BTreeMap<PathBuf, String>);

impl SharedLocks {
    pub(super) fn find(commands: &[&str]) -> Self {
        let calls: Vec<Flock> = commands.iter().flat_map(|command| calls(command)).collect();

        let mut names = BTreeMap::new();
        for Flock { file, .. } in calls.iter().filter(|call| call.is_exclusive) {
            if names.contains_key(file) || calls.iter().filter(|call| call.file == *file).count() < 2 {
                continue;
            }

            // No imported job has a dot in its name, so no job is named like this lock.
            let stem = slug(&file.file_stem().unwrap_or_default().to_string_lossy());
            let mut name = format!("{stem}.lock");
            if names.values().any(|taken| *taken == name) {
                name = format!("{stem}.{}.lock", names.len() + 1);
            }
            names.insert(file.clone(), name);
        }
        Self(names)
    }

    pub(super) fn of(&self, command: &str) -> Vec<&str> {
        let mut names: Vec<&str> =
            calls(command).iter().filter_map(|call| Some(self.0.get(&call.file)?.as_str())).collect();
        names.dedup();
        names
    }
}
