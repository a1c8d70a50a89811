//! The state that all endpoints share.

use std::sync::Arc;

use simba::Simba;

use crate::{range::Ranges, scrapes::Scrapes, store::Store};

#[derive(Clone)]
pub(crate) struct App {
    /// The node that answers. None if a store is looked at from outside.
    pub(crate) node: Option<Simba>,
    /// Where the store is, for people.
    pub(crate) place: Arc<str>,
    pub(crate) store: Arc<Store>,
    pub(crate) scrapes: Arc<Scrapes>,
    pub(crate) ranges: Ranges,
}
