//! Selects the page of a listing, for leases and for records.

use std::{collections::BTreeMap, ops::Bound};

use simba_backend::{InspectQuery, LeaseName};

/// The entries that have the query's prefix and follow its previous page.
pub(crate) fn in_range<'a, T>(
    all: &'a BTreeMap<LeaseName, T>,
    query: &InspectQuery,
) -> impl Iterator<Item = (&'a LeaseName, &'a T)> {
    let prefix = query.prefix.as_str();
    let after = query.after.as_ref().map(LeaseName::as_str).filter(|after| *after >= prefix);
    let from = after.map_or(Bound::Included(prefix), Bound::Excluded);

    all.range::<str, _>((from, Bound::Unbounded))
        .take_while(move |(name, _)| name.as_str().starts_with(prefix))
}
