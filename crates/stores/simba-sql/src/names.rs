//! Lease names as the tables hold them.

use simba_backend::{InspectQuery, LeaseName, Namespace};

/// The most names in one read. That takes a few milliseconds, for which a keep-alive may have to wait. From
/// 1,000 on, `MariaDB` turns the list into a temporary table.
pub(crate) const READ_BATCH: usize = 500;

/// The names of one namespace: `namespace/name`, or the name alone without one. Their characters need no
/// escape in SQL or JSON.
#[derive(Clone, Debug)]
pub(crate) struct StoredNames(pub(crate) Option<Namespace>);

impl StoredNames {
    pub(crate) fn key(&self, name: &LeaseName) -> String {
        crate::statements::lease_key(self.0.as_ref(), name)
    }

    pub(crate) fn prefix(&self) -> String {
        self.0.as_ref().map_or_default(|namespace| format!("{namespace}/"))
    }

    /// The name of a key; `None` if it is in another namespace.
    pub(crate) fn name(&self, key: &str) -> Option<LeaseName> {
        LeaseName::stored(key.strip_prefix(&*self.prefix())?).ok()
    }

    /// The first key that a page of leases may have. With [`end`](Self::end) it is all that a store has to
    /// read for the page, in the order of the primary key.
    pub(crate) fn first_after(&self, query: &InspectQuery) -> String {
        // No key is between this and the last one of the previous page: no name has this character, and it
        // sorts before those of names.
        let next = query.after.as_ref().map(|name| format!("{}!", self.key(name)));
        next.unwrap_or_default().max(format!("{}{}", self.prefix(), query.prefix))
    }

    /// After every key of an inspection: no name has this character, and it sorts after those of names. Keyed
    /// locks sort last, and need their prefix.
    pub(crate) fn end(&self, query: &InspectQuery) -> String {
        if query.prefix.is_empty() {
            return self.prefix() + LeaseName::KEYED;
        }
        format!("{}{}\u{7f}", self.prefix(), query.prefix)
    }
}
