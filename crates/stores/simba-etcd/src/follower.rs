//! The requests with which a waiter follows a queue. [`simba_connect::queue`] decides when to make them.
//!
//! Finding the two nearest places means reading the whole queue. If a thousand sessions did that as they
//! join, etcd would answer nothing else for seconds. But any two earlier places show that a session is not at
//! the front. So it takes them from a sample of the queue, and from a larger one when they leave.

use std::{collections::HashMap, sync::Arc};

use simba_backend::{Hint, HintSink};
use simba_connect::queue::{Event, Place, Places, Queues, View, Waiter};
use tonic::Status;

use crate::{
    layout::Layout,
    queue::{pass_first, places},
    records::name,
    rpc::{
        Client, KeyValue, RangeRequest, TxnRequest, behind, count_at, get, get_range, none_made_before,
        range_request::SortOrder, read_at,
    },
    watches::{Deletions, Watch, Watches},
};

/// The most names that one notification lists. Beyond that, the engine retries all candidates.
const LISTED: usize = 64;

pub(crate) struct EtcdQueues {
    pub(crate) layout: Layout,
    pub(crate) places: Arc<Places>,
    pub(crate) client: Client,
    pub(crate) watches: Watches,
}

impl Queues for EtcdQueues {
    type Error = Status;
    type Watches = (HashMap<String, Watch>, Deletions);
    // The second waiter loses its turn if the guard of a crashed owner still lasts.
    const PASSES_BEHIND: usize = 1;

    async fn list(&self, waiter: &Waiter) -> Result<(Vec<Place>, usize), Status> {
        let samples = self.layout.queue_samples(waiter.session, &waiter.name);
        let joined = waiter.place.created;
        let all: &str = &samples[2];
        let mut tried: usize = 0;

        let last_two = |sample: &str| {
            let last = places(sample, SortOrder::Descend, 2);
            get_range(RangeRequest { max_create_revision: joined - 1, ..last })
        };
        let count = get_range(RangeRequest { count_only: true, ..places(all, SortOrder::None, 0) });
        let place = |key: &KeyValue| Place { key: key.key_text(), created: key.create_revision };

        loop {
            // A session that is the first of its samples reads the whole queue at once.
            let compare = samples[tried..2].iter().map(|sample| none_made_before(sample, joined)).collect();
            let [success, failure] =
                [all, &samples[tried]].map(|sample| vec![last_two(sample), count.clone()]);
            let read = self.client.clone().call(TxnRequest { compare, success, failure }).await?;

            let ahead: Vec<Place> = read_at(&read.responses, 0).iter().map(place).collect();
            match ahead.len() {
                2 => return Ok((ahead, count_at(&read.responses, 1).max(2))),
                count if read.succeeded => return Ok((ahead, count)),
                _ => tried += 1,
            }
        }
    }

    async fn read(
        &self,
        waiter: &Waiter,
        ahead: &[Place],
        with_lease: bool,
        (open, deletions): &mut Self::Watches,
    ) -> Result<View, Status> {
        let holder: String = self.layout.holder(&waiter.name);
        let mut watched: Vec<&String> = ahead.iter().map(|place| &place.key).collect();
        watched.extend(with_lease.then_some(&holder));

        open.retain(|key, _| watched.contains(&key));
        for key in watched {
            if !open.contains_key(key) {
                open.insert(key.clone(), self.watches.open(key, Vec::new(), deletions).await);
            }
        }

        let mut reads = vec![get(&holder), get(&waiter.place.key)];
        reads.extend(ahead.iter().map(|place| get(&place.key)));
        let found = self.client.clone().txn(reads).await?;

        // A session that has left and joined again has the same key, and stands behind this one.
        let exists = |place: &Place, at: usize| {
            read_at(&found.responses, at).first().is_some_and(|key| key.create_revision == place.created)
        };
        let ahead = ahead.iter().zip(2..).filter(|(place, at)| exists(place, *at));
        Ok(View {
            ahead: ahead.map(|(place, _)| place.clone()).collect(),
            has_place: exists(&waiter.place, 1),
            is_free: read_at(&found.responses, 0).is_empty(),
            version: found.header.as_ref().map_or(0, |header| header.revision),
        })
    }

    async fn next_event(&self, waiter: &Waiter, (_, deletions): &mut Self::Watches) -> Event {
        // Each watch has one key.
        match deletions.next().await.pop() {
            Some(key) if key.key_text() == self.layout.holder(&waiter.name) => Event::Freed(key.mod_revision),
            Some(key) => Event::Left(key.key_text()),
            None => Event::Changed,
        }
    }

    async fn pass_first(&self, waiter: &Waiter, version: i64) -> Result<bool, Status> {
        pass_first(self.client.clone(), &self.layout, &waiter.name, waiter.place.created, version).await
    }

    async fn report_releases(&self, with_keys: bool, sink: &HintSink) -> Result<!, Status> {
        let named = self.layout.holders();
        let keyed = self.layout.keyed_holders();
        let mut open = Vec::new();
        let mut deletions = Deletions::default();
        for prefix in [&named].into_iter().chain(with_keys.then_some(&keyed)) {
            open.push(self.watches.open(prefix, behind(prefix), &deletions).await);
        }

        sink.send(Hint::Missed);
        loop {
            let freed: Vec<KeyValue> = deletions.next().await;
            if freed.len() > LISTED {
                sink.send(Hint::Missed);
                continue;
            }

            for key in &freed {
                match name(key, &named).or_else(|_| name(key, &keyed)) {
                    Ok(name) if self.places.is_queued(&name) => {}
                    name => sink.send(name.map_or(Hint::Missed, Hint::Freed)),
                }
            }
        }
    }

    fn places(&self) -> &Places {
        &self.places
    }
}
