//! The screen of `simba top`.
//!
//! `simba-axum` chooses what people see of a store, for its page and for this. Here it becomes lines for a
//! terminal.

mod frame;
mod parts;
mod terminal;
mod text;

pub(crate) use frame::{Move, View, frame, whole};
pub(crate) use terminal::{Input, Terminal};
pub(crate) use text::{Line, Piece, printable};
