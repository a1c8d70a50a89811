//! Worlds that have found a fault, as files.

use std::path::Path;

use crate::{report::guarded, swarm::Options, world::Plan};

/// Where the files are.
pub const DIRECTORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/corpus");

/// One world.
#[derive(Clone, Debug)]
pub struct Entry {
    /// The file's name.
    pub file: String,
    /// The invariant that it broke.
    pub rule: String,
    /// The world.
    pub options: Options,
}

/// Reads every file of a directory, in the order of their names.
///
/// # Errors
/// What cannot be read, and where.
pub fn load(directory: &Path) -> Result<Vec<Entry>, String> {
    let files = std::fs::read_dir(directory).map_err(|error| format!("{}: {error}", directory.display()))?;
    let mut paths: Vec<_> = files.filter_map(Result::ok).map(|file| file.path()).collect();
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "toml"));
    paths.sort();
    paths.iter().map(|path| read(path)).collect()
}

fn read(path: &Path) -> Result<Entry, String> {
    let file = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let text = std::fs::read_to_string(path).map_err(|error| format!("{file}: {error}"))?;
    let mut entry = Entry { file: file.clone(), rule: String::new(), options: Options::default() };
    for line in text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let (key, value) = line.split_once('=').ok_or_else(|| format!("{file}: no value in {line:?}"))?;
        let value = value.trim().trim_matches('"');
        match key.trim() {
            "options" => {
                entry.options = Options::from_line(line).map_err(|error| format!("{file}: {error}"))?
            }
            "rule" => entry.rule = value.into(),
            "commit" | "reason" => {}
            other => {
                return Err(format!("{file}: {other:?} is unknown; use rule, commit, reason, options"));
            }
        }
    }
    if entry.rule.is_empty() || entry.options == Options::default() {
        return Err(format!("{file}: rule and options are needed"));
    }
    Ok(entry)
}

impl Entry {
    /// Simulates the world, which must break nothing any more.
    ///
    /// # Errors
    /// What it breaks.
    pub fn check(&self) -> Result<(), String> {
        match guarded(&Plan::of(self.options.clone())).violation {
            Some(violation) => Err(format!("breaks {}: {}", violation.rule, violation.text)),
            None => Ok(()),
        }
    }
}
