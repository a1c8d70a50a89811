//! What a schedule keeps in the store besides its claims: the formats, and their readers and writers.
//!
//! Processes of other versions share these formats, so a format may only gain fields.

pub(super) mod definition;
pub(super) mod history;
pub(super) mod patterns;
pub(super) mod warnings;
