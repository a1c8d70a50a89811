//! Lets reads share a call to the store.
//!
//! # The problem
//! A node that takes over ten thousand schedules reads the claim, the pause and the history of each.
//!
//! # Wrong answers
//! * *Read everything ahead, while the node stands by.* The former leader writes until it releases the lease.
//! * *Collect reads for some milliseconds.* A single schedule would wait for nothing.
//!
//! # The idea
//! A read joins one that still waits in the driver's queue, and adds its name to it. So no reply is older
//! than its request, a single read goes out at once, and the batches grow when the store falls behind.
//!
//! If a batch fails, each of its callers reads alone. So an unreadable value affects no other name, and a
//! link that is too slow for a batch still works.

use simba_backend::{Claim, DynBackend, Failure, LeaseName, Record, RecordKind, RecordPage, RecordQuery};
use simba_core::call_queue::{End, Kind};
use std::{
    any::Any,
    collections::BTreeSet,
    future::Future,
    mem::take,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::sync::broadcast;

use super::{
    direct_calls::or_closed,
    input::{Access, Input},
    shared::Shared,
    timeout::bounded,
};
use crate::{error::Error, runtime::wait::lock};

/// The most records in one call. They are much larger than claims.
pub(crate) const RECORD_PAGE: u32 = 100;

/// The most records in one call to a store that reads `read_batch` names at once.
pub(crate) fn record_batch(read_batch: usize) -> usize {
    read_batch.min(RECORD_PAGE as usize)
}

/// A read that has not gone out yet.
struct WaitingRead<T> {
    names: Mutex<BTreeSet<LeaseName>>,
    reply: broadcast::Sender<Reply<T>>,
}

#[derive(Clone)]
struct Reply<T> {
    result: Result<T, Failure>,
    /// How many names were read.
    names: usize,
}

/// Which reads can share a call.
struct Request {
    kind: Kind,
    /// Equal for reads that differ only in their names.
    key: String,
    name: Option<LeaseName>,
    max_names: usize,
    limit: Duration,
}

impl Shared {
    /// Makes a read, or joins one with the same `key`. Returns `None` if the driver is gone.
    pub(crate) async fn read_store<T: Clone + Send + Sync + 'static, F>(
        &self,
        key: String,
        limit: Duration,
        read: impl FnOnce(Arc<dyn DynBackend>) -> F + Send + 'static,
    ) -> Option<Result<T, Failure>>
    where
        F: Future<Output = Result<T, Failure>> + Send + 'static,
    {
        let request = Request { kind: Kind::Other, key, name: None, max_names: 1, limit };
        let reply = self.join(request, |store, _| read(store))?.recv().await.ok()?;
        Some(reply.result)
    }

    pub(crate) async fn last_claim(&self, name: LeaseName) -> Result<Option<Claim>, Failure> {
        let limit = self.timing.renew();
        let max_names = self.store.profile.read_batch.map_or(1, usize::from);
        let read = async move |store: Arc<dyn DynBackend>, names: Vec<LeaseName>| {
            store.claims_of(&names, limit).await.map(Arc::new)
        };

        let claims = or_closed(self.read_named(Kind::ReadClaim, "claim", &name, max_names, read).await)?;
        Ok(claims.get(&name).copied())
    }

    pub(crate) async fn record(&self, kind: RecordKind, name: &LeaseName) -> Result<Option<Record>, Error> {
        let limit = self.timing.renew();
        let max_names = record_batch(self.store.profile.read_batch.map_or(1, usize::from));
        let read = async move |store: Arc<dyn DynBackend>, names: Vec<LeaseName>| {
            read_records(&*store, kind, &names, limit).await.map(Arc::new)
        };

        let reply = self.read_named(Kind::ReadRecords, kind.as_str(), name, max_names, read).await;
        let records = reply.ok_or(Error::Closed)??;
        Ok(records.iter().find(|record| record.name == *name).cloned())
    }

    /// Returns what `read` has found for this name, and perhaps for others.
    async fn read_named<T: Clone + Send + Sync + 'static, F>(
        &self,
        kind: Kind,
        what: &str,
        name: &LeaseName,
        max_names: usize,
        read: impl FnOnce(Arc<dyn DynBackend>, Vec<LeaseName>) -> F + Copy + Send + 'static,
    ) -> Option<Result<T, Failure>>
    where
        F: Future<Output = Result<T, Failure>> + Send + 'static,
    {
        let limit = self.timing.renew();
        let request = |key, max_names| Request { kind, key, name: Some(name.clone()), max_names, limit };

        if max_names > 1 {
            let reply = self.join(request(format!("{kind:?} {what}"), max_names), read)?.recv().await.ok()?;
            if reply.result.is_ok() || reply.names == 1 {
                return Some(reply.result);
            }
        }

        let reply = self.join(request(format!("{kind:?} {what} of {name}"), 1), read)?.recv().await.ok()?;
        Some(reply.result)
    }

    /// Adds the request to a read that waits and has room, or else queues a new one.
    fn join<T: Clone + Send + Sync + 'static, F>(
        &self,
        Request { kind, key, name, max_names, limit }: Request,
        read: impl FnOnce(Arc<dyn DynBackend>, Vec<LeaseName>) -> F + Send + 'static,
    ) -> Option<broadcast::Receiver<Reply<T>>>
    where
        F: Future<Output = Result<T, Failure>> + Send + 'static,
    {
        // A child's copy of the table may be locked for ever.
        self.check_process().ok()?;
        let mut reads = lock(&self.waiting_reads);

        if let Some(waiting) =
            reads.get(&key).and_then(|read| read.upgrade()?.downcast::<WaitingRead<T>>().ok())
        {
            let mut names = lock(&waiting.names);
            if name.as_ref().is_none_or(|name| names.len() < max_names || names.contains(name)) {
                names.extend(name);
                return Some(waiting.reply.subscribe());
            }
        }

        let (reply, result) = broadcast::channel(1);
        let waiting = Arc::new(WaitingRead { names: Mutex::new(name.into_iter().collect()), reply });
        let entry = Arc::downgrade(&(Arc::clone(&waiting) as Arc<dyn Any + Send + Sync>));
        reads.insert(key.clone(), entry.clone());
        drop(reads);

        let reads = Arc::clone(&self.waiting_reads);
        let task = async move |access: Access| {
            // Nobody joins from here on. If this read is full, a later one has taken its key.
            {
                let mut reads = lock(&reads);
                if reads.get(&key).is_some_and(|latest| latest.ptr_eq(&entry)) {
                    reads.remove(&key);
                }
            }
            if waiting.reply.receiver_count() == 0 {
                return End::Unmeasured;
            }

            let names = Vec::from_iter(take(&mut *lock(&waiting.names)));
            let count = names.len();
            let result = async { bounded(limit, read(access?.0, names)).await }.await;

            let end = End::of(&result);
            drop(waiting.reply.send(Reply { result, names: count }));
            end
        };

        self.send(Input::Call(kind, Box::new(move |access| Box::pin(task(access)))));
        Some(result)
    }
}

async fn read_records(
    store: &dyn DynBackend,
    kind: RecordKind,
    names: &[LeaseName],
    limit: Duration,
) -> Result<RecordPage, Failure> {
    match names {
        [name] => store.read_records(&RecordQuery::one(kind, name), limit).await,
        _ => store.records_of(kind, names, limit).await,
    }
}
