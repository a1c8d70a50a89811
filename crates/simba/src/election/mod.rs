//! Elections: their terms, the work that runs under them, and the callbacks that hear of them.
//!
//! The driver reports the state changes of an election to its `reporter`. That updates what the handles share
//! (`contender`), and fills the `mailbox`, which one task reads: the `runner` of the work, or the dispatcher
//! of a `listener`.

// First, so that rustdoc lists the main methods of `Term` before those for subtasks.
mod term;

mod builder;
mod contender;
pub(crate) mod crash_loop;
pub(crate) mod fence;
mod handle;
mod leader;
mod leadership;
mod listener;
mod mailbox;
mod overrun;
mod reporter;
mod retire;
mod run;
mod runner;
mod scope;
mod subtask;
mod task;
#[cfg(test)]
mod tests;
mod work;

pub use builder::ElectionBuilder;
pub(crate) use contender::{Contender, Finisher};
pub use handle::{Election, LeadershipWatch, Terms};
pub use leader::Leader;
pub use leadership::{Leadership, TermEvent};
pub use listener::Listener;
pub(crate) use scope::{AttemptLink, Leftovers, Scope, end_of_grace};
pub(crate) use subtask::Subtask;
pub use term::{Revoked, Term};
pub use work::{Flow, Interrupt, OnError, WorkOutput};
