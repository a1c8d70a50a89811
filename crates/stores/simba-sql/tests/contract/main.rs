//! What only `SQLite` can get wrong: files, processes, locks, the prompt, and the boot's clock.
#![cfg(feature = "sqlite")]

mod files;
mod processes;
mod prompt;
mod rig;
mod rules;
mod waiting;
mod watching;
