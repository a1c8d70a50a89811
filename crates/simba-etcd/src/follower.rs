//! Notifies a session of this process when the lease that it waits for becomes free.
//!
//! # The problem
//! etcd can tell every waiting client of a release. With forty clients on one lease, each release would cause forty
//! attempts, and one of them succeeds. But etcd can't choose one of them: whoever releases the lease would have to do so,
//! and a client that has crashed releases nothing.
//!
//! # The idea
//! Those who wait find out by themselves. Each watches only two places before its own. The first two of a queue watch
//! the lease too. So a release reaches two clients, however many wait: the first one tries at once, and the second one a
//! little later, in case the first one is paused.
//!
//! Finding the two nearest places means reading the whole queue. If a thousand sessions did that as they join, etcd would answer nothing else
//! for seconds. But any two earlier places show that a session is not at the front. So it takes them from a sample of the queue, and from a
//! larger one when they leave.
//!
//! A watch begins a moment after it was asked for. So every step first opens its watches, and then reads what they may
//! have missed.

use std::{collections::HashMap, convert::Infallible, future::pending, sync::Arc, time::Duration};

use simba_backend::{Hint, HintSink, Turn};
use tokio::sync::mpsc;
use tonic::Status;

use crate::{
    layout::{Layout, session_of},
    places::{Neighbour, Place, QueueKeys},
    queue::places,
    rpc::{
        Client, KeyValue, RangeRequest, TxnRequest, TxnResponse, count_at, get, get_range, none_made_before,
        range_request::SortOrder, read_at,
    },
    watches::Watches,
};

/// Follows the queue from one place.
#[derive(Clone)]
pub(crate) struct Follower {
    pub(crate) place: Place,
    pub(crate) layout: Layout,
    pub(crate) places: Arc<QueueKeys>,
    pub(crate) client: Client,
    pub(crate) watches: Watches,
    pub(crate) sink: HintSink,
}

/// What a read has found.
struct Sight {
    at: i64,
    /// Whether all places before this one exist.
    is_same: bool,
    has_place: bool,
    is_free: bool,
}

impl Follower {
    /// Notifies the session until the place is given up, and this future is dropped.
    pub(crate) async fn follow(mut self) -> Result<Infallible, Status> {
        let (before, ahead) = self.before().await?;
        tokio::select! {
            ended = self.clone().end_stalls(ahead) => ended,
            ended = self.move_up(before) => ended,
        }
    }

    async fn move_up(mut self, mut before: Vec<Neighbour>) -> Result<Infallible, Status> {
        let own = self.layout.place(self.place.session, &self.place.name);
        let holder = self.layout.holder(&self.place.name);
        let (deletions, mut deleted) = mpsc::unbounded_channel();
        let (mut lease, mut neighbours) = (None, HashMap::new());
        loop {
            neighbours.retain(|key, _| before.iter().any(|place| place.key == *key));
            for Neighbour { key: place, .. } in &before {
                if !neighbours.contains_key(place) {
                    let watch = self.watches.open(place, Vec::new(), &deletions).await;
                    neighbours.insert(place.clone(), watch);
                }
            }
            if before.len() < 2 && lease.is_none() {
                lease = Some(self.watches.open(&holder, Vec::new(), &deletions).await);
            }
            let sight = self.look(&before, &own, &holder).await?;
            if !sight.has_place {
                // The session is over, or has let its turn pass. Then its next attempt joins the queue again.
                self.places.lost(&self.place);
                self.sink.send(Hint::Freed(self.place.name.clone()));
                return pending().await;
            }
            if sight.is_same {
                let is_called = sight.is_free && lease.is_some();
                if is_called {
                    self.notify(&before, sight.at);
                }
                self.wait(&before, &holder, (sight.at, is_called), &mut deleted).await;
            }
            // Nobody joins a queue before others.
            before = if before.len() < 2 { Vec::new() } else { self.before().await?.0 };
        }
    }

    /// Two places before this one, the nearer first, and about how many there are in all. If there are fewer, all of them.
    async fn before(&mut self) -> Result<(Vec<Neighbour>, usize), Status> {
        let Place { session, ref name, joined } = self.place;
        let samples: [String; 3] = self.layout.queue_samples(session, name);
        let (all, mut tried): (&str, usize) = (&samples[2], 0);
        let last_two = |sample: &str| {
            get_range(RangeRequest {
                max_create_revision: joined - 1,
                ..places(sample, SortOrder::Descend, 2)
            })
        };
        let count = get_range(RangeRequest { count_only: true, ..places(all, SortOrder::None, 0) });
        let neighbour = |place: &KeyValue| {
            Some(Neighbour { key: String::from_utf8(place.key.clone()).ok()?, joined: place.create_revision })
        };
        loop {
            // A session that is the first of its samples reads the whole queue at once.
            let compare = samples[tried..2].iter().map(|sample| none_made_before(sample, joined)).collect();
            let [success, failure] =
                [all, &samples[tried]].map(|sample| vec![last_two(sample), count.clone()]);
            let read: TxnResponse = self.client.call(TxnRequest { compare, success, failure }).await?;
            let found: Vec<Neighbour> = read_at(&read.responses, 0).iter().filter_map(neighbour).collect();
            if read.succeeded || found.len() == 2 {
                self.places.stands_behind(&self.place, found.first().cloned());
                let ahead: usize =
                    if found.len() < 2 { found.len() } else { count_at(&read.responses, 1).max(2) };
                return Ok((found, ahead));
            }
            tried += 1;
        }
    }

    async fn look(&mut self, before: &[Neighbour], own: &str, holder: &str) -> Result<Sight, Status> {
        let success = before.iter().map(|place| place.key.as_str()).chain([own, holder]).map(get).collect();
        let found = self.client.call(TxnRequest { success, ..TxnRequest::default() }).await?;
        let exists = |at| !read_at(&found.responses, at).is_empty();
        // A session that has left and joined again has the same key, and stands behind this one.
        let stays = |(at, place): (usize, &Neighbour)| {
            read_at(&found.responses, at).first().is_some_and(|key| key.create_revision == place.joined)
        };
        Ok(Sight {
            at: found.header.as_ref().map_or(0, |header| header.revision),
            is_same: before.iter().enumerate().all(stays),
            has_place: exists(before.len()),
            is_free: !exists(before.len() + 1),
        })
    }

    /// Notifies the session at each release after the revision `seen`, until somebody before it has gone. The first one of the
    /// queue takes the lease when it is notified. If it has not, this returns at the next release.
    async fn wait(
        &self,
        before: &[Neighbour],
        holder: &str,
        (seen, mut is_called): (i64, bool),
        deleted: &mut mpsc::UnboundedReceiver<Vec<KeyValue>>,
    ) {
        while let Some(keys) = deleted.recv().await {
            for key in keys {
                if key.key == holder.as_bytes() {
                    if key.mod_revision <= seen {
                        continue;
                    }
                    if is_called && before.is_empty() {
                        return;
                    }
                    self.notify(before, key.mod_revision);
                    is_called = true;
                } else if before.iter().any(|place| place.key.as_bytes() == key.key) {
                    return;
                }
            }
        }
    }

    /// The lease is free at this revision.
    fn notify(&self, before: &[Neighbour], free_at: i64) {
        // A follower ends a moment after its session has left.
        if !self.places.all().contains(&self.place) {
            return;
        }
        let (wait, after) = if before.is_empty() {
            (Duration::ZERO, Duration::ZERO)
        } else {
            (Turn::LASTS, Turn::NEXT_AFTER)
        };
        self.places.turn(&self.place, free_at, wait, before.first().map(|place| place.key.clone()));
        let Place { session, name, .. } = &self.place;
        self.sink.call(Turn { session: session_of(*session), name: name.clone(), after });
    }
}
