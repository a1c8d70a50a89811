//! What every command needs from the operating system: a clock, a runtime, signals and the shell.

pub(crate) mod clock;
pub(crate) mod runtime;
pub(crate) mod shell;
pub(crate) mod signals;
