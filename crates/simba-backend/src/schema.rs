//! The tables of a store that needs some.

use alloc::{string::String, vec::Vec};

use crate::Finding;

/// The statements that create a store's tables and grant access to them, for applying them manually.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Schema {
    /// The schema version of this library.
    pub version: u32,
    /// The statements that create the tables. They run unchanged in the store's own command-line client.
    pub sql: String,
    /// The statements that grant a user exactly the privileges that leases need; `None` on a store without
    /// users.
    pub grants: Option<String>,
}

/// Whether a store has its tables.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SchemaState {
    /// The store needs no tables.
    NotNeeded,
    /// It has the tables of this version.
    Present,
    /// It has none of them, or [lacks a part](crate::Backend::missing_objects).
    Missing,
    /// It has damaged tables or those of another version, described here.
    Other(String),
}

/// A finding for the privileges that the user lacks, and for each table whose definition is unsafe.
pub type SchemaFindings = Vec<Finding>;

/// The kind and name of each object that an incomplete schema lacks, such as `table simba_lease`.
pub type MissingObjects = Vec<String>;
