//! The sorted names of all leases, kept between listings.
//!
//! ZooKeeper returns all children of a node or none, in no order. Fetching and sorting them for each page
//! makes a listing quadratic.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use simba_backend::{InspectQuery, LeaseName};
use simba_connect::Deadline;
use zookeeper_client::Stat;

/// How long a listing may pause between two pages, and still continue with the names of its first page.
const MAX_PAGE_GAP: Duration = Duration::from_secs(10);

/// The most listings whose next page is expected.
const LISTINGS: usize = 8;

pub(crate) type Sorted = Arc<[LeaseName]>;

#[derive(Debug, Default)]
pub(crate) struct Names(Mutex<Cache>);

#[derive(Debug, Default)]
struct Cache {
    /// The state of their parent node, read before the names. It changes with each new name.
    parent: Option<Stat>,
    names: Sorted,
    /// The last names of pages that have a successor.
    cursors: Vec<(LeaseName, Deadline)>,
}

impl Names {
    /// The names for a page that continues a listing. They may lack names that were created since its first
    /// page.
    pub(crate) fn continued(&self, query: &InspectQuery) -> Option<Sorted> {
        let mut cache = self.0.lock();
        cache.cursors.retain(|(_, until)| !until.left().is_zero());
        let at = cache.cursors.iter().position(|(last, _)| Some(last) == query.after.as_ref())?;
        cache.cursors.remove(at);
        Some(Arc::clone(&cache.names))
    }

    /// The names, if none was created or deleted since they were read.
    pub(crate) fn current(&self, parent: Stat) -> Option<Sorted> {
        let cache = self.0.lock();
        (cache.parent == Some(parent)).then(|| Arc::clone(&cache.names))
    }

    /// Without the state of their parent, the names serve only one listing.
    pub(crate) fn keep(&self, parent: Option<Stat>, mut names: Vec<LeaseName>) -> Sorted {
        names.sort_unstable();
        let names = Sorted::from(names);

        let mut cache = self.0.lock();
        // A call that was overtaken must not give its older names to the later pages of another listing.
        if cache.parent.zip(parent).is_none_or(|(kept, read)| kept.pzxid > read.pzxid) {
            cache.cursors.clear();
        }
        cache.parent = parent;
        cache.names = Arc::clone(&names);
        names
    }

    /// The names of one page, and whether more follow.
    pub(crate) fn page(&self, all: &Sorted, query: &InspectQuery) -> (Vec<LeaseName>, bool) {
        let first = all.partition_point(|name| {
            name.as_str() < query.prefix.as_str() || query.after.as_ref().is_some_and(|after| name <= after)
        });
        let mut rest = all[first..].iter().take_while(|name| name.as_str().starts_with(&query.prefix));
        let limit = usize::try_from(query.limit.max(1)).unwrap_or(usize::MAX);
        let page: Vec<LeaseName> = rest.by_ref().take(limit).cloned().collect();
        let more = rest.next().is_some();
        let mut cache = self.0.lock();
        let is_kept = cache.cursors.len() < LISTINGS && Arc::ptr_eq(all, &cache.names);
        // A page of one name is a lookup, which nobody continues.
        if let Some(last) = page.last().filter(|_| more && is_kept && limit > 1) {
            cache.cursors.push((last.clone(), Deadline::after(MAX_PAGE_GAP)));
        }
        (page, more)
    }
}
