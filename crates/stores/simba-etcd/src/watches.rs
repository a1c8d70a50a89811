//! Several watches on one stream.
//!
//! A proxy may confirm them in another order than it was asked for them. So each is requested when the one
//! before is confirmed.

use std::{
    collections::{HashMap, VecDeque},
    sync::Arc,
};

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{mpsc, oneshot};

use crate::rpc::{
    KeyValue, WatchCancelRequest, WatchCreateRequest, WatchRequest, WatchResponse, event,
    watch_create_request::FilterType, watch_request::RequestUnion,
};

/// The keys that some watches report as deleted.
pub(crate) struct Deletions(Sender, mpsc::UnboundedReceiver<Vec<KeyValue>>);

type Sender = mpsc::UnboundedSender<Vec<KeyValue>>;

impl Default for Deletions {
    fn default() -> Self {
        let (sender, receiver) = mpsc::unbounded_channel();
        Self(sender, receiver)
    }
}

impl Deletions {
    /// The keys of one response, in the order of their deletion.
    pub(crate) async fn next(&mut self) -> Vec<KeyValue> {
        self.1.recv().await.unwrap_or_default()
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Watches(Arc<Stream>);

#[derive(Debug)]
struct Stream {
    requests: mpsc::UnboundedSender<WatchRequest>,
    table: Mutex<Table>,
}

#[derive(Debug, Default)]
struct Table {
    /// The watches to create. Only the first has been requested.
    wanted: VecDeque<Wanted>,
    open: HashMap<i64, Sender>,
}

#[derive(Debug)]
struct Wanted {
    request: WatchCreateRequest,
    deletions: Sender,
    confirm: oneshot::Sender<Watch>,
}

/// A watch, until it is dropped.
#[derive(Debug)]
pub(crate) struct Watch {
    id: i64,
    stream: Watches,
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.stream.table().open.remove(&self.id);
        self.stream.request(RequestUnion::CancelRequest(WatchCancelRequest { watch_id: self.id }));
    }
}

impl Watches {
    /// The watches on a stream with these requests.
    pub(crate) fn new(requests: mpsc::UnboundedSender<WatchRequest>) -> Self {
        Self(Arc::new(Stream { requests, table: Mutex::default() }))
    }

    fn table(&self) -> MutexGuard<'_, Table> {
        self.0.table.lock()
    }

    /// Sends a request. A closed stream is ignored here, because its reader reports that.
    pub(crate) fn request(&self, of: RequestUnion) {
        drop(self.0.requests.send(WatchRequest { request_union: Some(of) }));
    }

    /// Watches for deletions of a key, or of all keys up to `range_end`. When this returns, the watch has
    /// begun. It waits for ever if the stream has ended.
    pub(crate) async fn open(&self, key: &str, range_end: Vec<u8>, deletions: &Deletions) -> Watch {
        let filters = vec![FilterType::Noput.into()];
        let request = WatchCreateRequest { key: key.into(), range_end, filters };
        let (confirm, confirmed) = oneshot::channel();
        {
            let mut table = self.table();
            table.wanted.push_back(Wanted { request, deletions: deletions.0.clone(), confirm });
            if table.wanted.len() == 1 {
                self.request_next(&table);
            }
        }
        match confirmed.await {
            Ok(watch) => watch,
            Err(_) => std::future::pending().await,
        }
    }

    fn request_next(&self, table: &Table) {
        if let Some(next) = table.wanted.front() {
            self.request(RequestUnion::CreateRequest(next.request.clone()));
        }
    }

    /// Handles a response of the member.
    ///
    /// # Errors
    /// Why etcd has ended a watch.
    pub(crate) fn take(&self, response: WatchResponse) -> Result<(), String> {
        let id = response.watch_id;
        if response.canceled {
            // etcd also confirms our own cancellation of a dropped watch.
            let is_dropped = !response.created && !self.table().open.contains_key(&id);
            return if is_dropped { Ok(()) } else { Err(response.cancel_reason) };
        }

        if response.created {
            let mut table = self.table();
            let confirmed = table.wanted.pop_front();
            self.request_next(&table);
            if let Some(Wanted { deletions, confirm, .. }) = confirmed {
                table.open.insert(id, deletions);
                drop(table);
                // If the caller has stopped waiting, this drops the watch, which cancels it.
                drop(confirm.send(Watch { id, stream: self.clone() }));
            }
        }

        let deleted = response.events.into_iter().filter(|event| event.r#type() == event::EventType::Delete);
        let deleted: Vec<KeyValue> = deleted.filter_map(|event| event.kv).collect();
        if !deleted.is_empty()
            && let Some(deletions) = self.table().open.get(&id)
        {
            drop(deletions.send(deleted));
        }

        Ok(())
    }
}
