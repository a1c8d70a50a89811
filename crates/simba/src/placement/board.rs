//! The announcements in the store.
//!
//! Each page of an announcement is a record beside a marker lease, and counts while the term that wrote it
//! lasts. So it disappears with its node. A page never changes: the node takes another marker instead. So a
//! listing of the markers shows whether there is anything new to read.

use std::collections::{BTreeMap, BTreeSet};

use simba_backend::{
    FencingToken, HeldRecord, LeaseName, LeaseRecord, NodeLabel, Record, RecordError, RecordKind, SessionId,
};
use simba_core::{
    group::key_hash,
    placement::{Announcement, Ranking},
};

use crate::{
    client::Simba,
    error::Error,
    lock::{LockError, LockTerm},
};

/// The names of the leases under which nodes publish their preferences begin with this. No work runs under
/// them.
pub const PREFIX: &str = simba_core::own_leases::CANDIDATE_PREFIX;

pub(super) const PAGE: RecordKind = RecordKind::new("placement");

/// How many markers a node tries for a page in one round.
const MAX_TRIES: usize = 8;

/// Returns the page in a record, if the marker's current term has written it.
pub(super) fn page_of(marker: &LeaseRecord, record: &Record) -> Option<Announcement> {
    (record.token == Some(marker.token)).then(|| Announcement::parse(&record.text))
}

/// One term of a marker.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct PageId {
    marker: LeaseName,
    token: FencingToken,
    session: SessionId,
    node: NodeLabel,
}

/// The announcements that one client has published and read.
#[derive(Default)]
pub(super) struct Board {
    /// The client's markers, by the texts of their pages.
    own: BTreeMap<String, LockTerm>,
    /// The markers that were in use at the last listing, or that the client has tried since.
    taken: BTreeSet<String>,
    pages: BTreeMap<PageId, Announcement>,
    /// `None` if the pages have changed since it was computed.
    ranking: Option<Ranking>,
}

impl Board {
    /// Publishes the new pages before it withdraws the old ones, so that readers miss no offer. It withdraws
    /// them after a failure too, because they are no longer true.
    pub(super) async fn publish(&mut self, client: &Simba, pages: &[String]) -> Result<(), LockError> {
        self.own.retain(|_, marker| marker.is_valid());

        let mut result = Ok(());
        for page in pages {
            if result.is_ok() && !self.own.contains_key(page) {
                result = self.add(client, page).await;
            }
        }

        self.own.retain(|page, _| pages.contains(page));
        result
    }

    async fn add(&mut self, client: &Simba, page: &str) -> Result<(), LockError> {
        let Some(marker) = self.take_marker(client).await? else { return Ok(()) };

        let store = client.inspect_unchecked();
        let written = store.update_record(PAGE, marker.name(), Some(marker.token()), |_| Some(page.into()));
        match written.await {
            Ok(_) => drop(self.own.insert(page.into(), marker)),
            // The store has lost tokens. The next round tries again.
            Err(Error::Record(RecordError::Stale(seen))) => client.shared().raise_token(marker.name(), seen),
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }

    /// Takes one of the first free markers, because the store keeps every name for ever.
    async fn take_marker(&mut self, client: &Simba) -> Result<Option<LockTerm>, LockError> {
        // Nodes that publish at once choose different ones.
        let session = client.session().id.map_or(0, SessionId::get);
        let seed = usize::try_from(key_hash(&session.to_be_bytes()) >> 32).unwrap_or(0);

        for _ in 0..MAX_TRIES {
            let names = (1_u32..).map(|number| format!("{PREFIX}{number}"));
            let skipped = seed % (self.taken.len() + 4);
            let Some(name) = names.filter(|name| !self.taken.contains(name)).nth(skipped) else { break };

            let marker = client.lock(&name)?.note().observing(false).try_acquire().await?;
            self.taken.insert(name);
            if marker.is_some() {
                return Ok(marker);
            }
        }
        Ok(None)
    }

    /// Lists the markers and reads the new pages. Returns the ranking, and the owners of the markers.
    pub(super) async fn read(&mut self, client: &Simba) -> Result<(&Ranking, Vec<HeldRecord>), Error> {
        let store = client.inspect_unchecked();
        let listing = store.list(PREFIX, true).await?;

        let in_use = listing.leases.iter().chain(&listing.expiring).filter(|marker| marker.held.is_some());
        self.taken = in_use.map(|marker| marker.name.to_string()).collect();

        let mut listed = BTreeSet::new();
        for marker in &listing.leases {
            let Some(held) = &marker.held else { continue };
            let id = PageId {
                marker: marker.name.clone(),
                token: marker.token,
                session: held.session,
                node: held.owner.node.clone(),
            };

            if !self.pages.contains_key(&id)
                && let Some(record) = store.record(PAGE, &marker.name).await?
                && let Some(page) = page_of(marker, &record)
            {
                self.pages.insert(id.clone(), page);
                self.ranking = None;
            }
            listed.insert(id);
        }

        if self.pages.keys().any(|id| !listed.contains(id)) {
            self.pages.retain(|id, _| listed.contains(id));
            self.ranking = None;
        }

        let pages = self.pages.iter().map(|(id, page)| (&id.node, id.session, page));
        let ranking = self.ranking.get_or_insert_with(|| Ranking::new(pages));
        Ok((ranking, listing.leases.into_iter().filter_map(|marker| marker.held).collect()))
    }
}
