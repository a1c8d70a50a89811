//! The public modules that show the minor types by topic. They only re-export.
//!
//! A program with `use simba::*` imports their names too. So none is called `metrics`, `lock` or `settings`,
//! which could hide a crate or clash with a module of that program.

pub mod connecting;
pub mod inspecting;
pub mod leading;
pub mod locking;
pub mod observing;
