//! Panics of libraries, as messages of this program.
//!
//! The client returns such a panic as the failure of its call. A driver also has tasks of its own, whose
//! panics nobody can catch: a call then finds its connection closed, and only this message says why.

use std::{
    panic::{set_hook, take_hook},
    path::Path,
};

use parking_lot::Mutex;

use crate::output::log;

/// Reports the panics of libraries in one line each. Those of this program keep their usual form.
pub(crate) fn report_in_one_line() {
    let usual = take_hook();
    let last = Mutex::new(String::new());
    set_hook(Box::new(move |panic| {
        let Some(library) = panic.location().and_then(|at| library_of(at.file())) else {
            return usual(panic);
        };
        let why = panic.payload_as_str().unwrap_or("no message");
        let text = format!("the library {library} failed with an internal error: {why}");
        let mut last = last.lock();
        // A call that is retried fails in the same way.
        if *last != text {
            log::warn(&text);
            *last = text;
        }
    }));
}

/// The package of a source file that cargo has fetched, with its version, unless it is one of ours.
fn library_of(file: &str) -> Option<&str> {
    let (_, fetched) = file.split_once("registry/src/")?;
    let package = Path::new(fetched).iter().nth(1)?.to_str()?;
    (!package.starts_with("simba-")).then_some(package)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_library_is_what_cargo_has_fetched() {
        let fetched =
            |package: &str| format!("/home/a/.cargo/registry/src/index.crates.io-1/{package}/src/lib.rs");
        assert_eq!(library_of(&fetched("redis-1.8.1")), Some("redis-1.8.1"));
        assert_eq!(library_of(&fetched("simba-cli-0.1.0")), None);
        assert_eq!(library_of("crates/simba-cli/src/lib.rs"), None);
    }
}
