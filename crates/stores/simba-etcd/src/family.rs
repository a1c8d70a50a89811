//! A client's cache of the families of keyed locks.

use std::collections::HashMap;

use simba_connect::Era;

/// The record of a family.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Family {
    pub(crate) era: Era,
    /// The revision that wrote it.
    pub(crate) written: i64,
}

/// The families that this client has used, by their names.
pub(crate) type Families = HashMap<String, Family>;
