//! What operators ask of a schedule, from any node: list, trigger, repair, cancel, pause, resume and retire.

pub(super) mod cancel;
pub(super) mod command_line;
pub(super) mod commands;
pub(super) mod difference;
pub(super) mod listing;
pub(super) mod mark_done;
pub(super) mod preview;
mod record;
pub(super) mod repair;
pub(super) mod trigger;
mod view;
