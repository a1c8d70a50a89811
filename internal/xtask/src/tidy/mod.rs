//! Tidy: the rules of this repository that no compiler checks. Each check has a test that shows that it can
//! fail.

mod crates;
mod guarantees;
mod layers;
mod limits;
mod links;
mod release;
mod shell;
mod test_files;
mod text;

use std::fs;

use crate::git::tracked_paths;

/// A file as tidy looks at it.
pub(crate) struct Source {
    pub(crate) path: String,
    pub(crate) text: String,
}

impl Source {
    fn is_rust(&self) -> bool {
        self.path.ends_with(".rs")
    }
}

/// Every fault found, each with the file and what to do.
pub(crate) fn run() -> Vec<String> {
    let sources = match tracked() {
        Ok(sources) => sources,
        Err(error) => return vec![error],
    };
    let mut faults = crates::check();
    faults.extend(sources.iter().flat_map(text::check));
    faults.extend(sources.iter().flat_map(release::check));
    faults.extend(sources.iter().flat_map(shell::check));
    let words = guarantees::words(&sources);
    faults.extend(guarantees::check(&sources, &words));
    faults.extend(layers::check(&sources));
    faults.extend(limits::check(&sources));
    faults.extend(links::check(&sources));
    faults.extend(test_files::check(&sources));
    faults.extend(crate::mutants::check(std::path::Path::new("."), |test| words.contains(test)));
    faults
}

fn tracked() -> Result<Vec<Source>, String> {
    // A picture has no text, and pages link to it.
    let text = |path: &str| Some(String::from_utf8(fs::read(path).ok()?).unwrap_or_default());
    let read = |path: String| text(&path).map(|text| Source { path, text });
    Ok(tracked_paths()?.into_iter().filter_map(read).collect())
}
