//! The kind of access that a call needs.

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Access {
    /// As `Server`, and a call with the wrong number of arguments (error 1318) succeeds without results.
    Probe,
    /// A connection only; the tables need not exist.
    Server,
    Read,
    Write,
    /// As `Write`, for a new session: it needs the whole schema, and may install it.
    Session,
    /// As `Session`, for `simba schema apply`.
    Repair,
}
