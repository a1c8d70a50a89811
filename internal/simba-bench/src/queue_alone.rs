//! What limits a handover: the contending clients' calls to the store's queue, without engines or terms.
//!
//! Each session renews and retries as often as a client does. A thousand of them give the store more work that way than their turns do.

use std::{slice, sync::Arc, time::Duration};

use simba::{
    Timing,
    backend::{
        Acquired, DynBackend, Grant, Hint, HintSink, KeepAlive, LeaseName, Outcome, Owned, SessionId, Version,
    },
};
use tokio::{
    runtime::{Builder, Handle, Runtime},
    sync::Notify,
};

use crate::{
    load::{Rival, contention},
    store::{self, LIMIT},
    table::Result,
};

/// A session whose connections have a thread of their own, as a client's have.
#[derive(Clone)]
struct Waiter {
    thread: Handle,
    store: Arc<dyn DynBackend>,
    session: SessionId,
    name: LeaseName,
    called: Arc<Notify>,
}

pub(crate) fn take_turns(runtime: &Runtime, url: &str, count: usize) -> Result<String> {
    let name: LeaseName = LeaseName::new(&format!("queue-{count}"))?;
    let thread = |_| Ok(Builder::new_multi_thread().worker_threads(1).enable_all().build()?);
    let threads: Vec<Runtime> = (0..count).map(thread).collect::<Result<_>>()?;
    let waiters: Vec<Waiter> =
        threads.iter().map(|thread| Waiter::open(thread, url, &name)).collect::<Result<_>>()?;
    Ok(runtime.block_on(contention(waiters, || None)))
}

impl Waiter {
    fn open(thread: &Runtime, url: &str, name: &LeaseName) -> Result<Self> {
        let store: Arc<dyn DynBackend> = simba::open_store(url, &simba::StoreOptions::default())?;
        let (session, called): (SessionId, Arc<Notify>) = (store::open(thread, &store)?, Arc::default());
        let (watched, begins, calls) = (Arc::clone(&store), Arc::clone(&called), Arc::clone(&called));
        let sink: HintSink = HintSink::new(move |hint| {
            if hint == Hint::Missed {
                begins.notify_one();
            }
        })
        .with_turns(move |turn| {
            if turn.after.is_zero() {
                calls.notify_one();
            }
        });
        thread.spawn(async move { watched.watch(sink).await });
        thread.block_on(called.notified());
        thread.spawn(renew(Arc::clone(&store), session));
        Ok(Self { thread: thread.handle().clone(), store, session, name: name.clone(), called })
    }

    async fn wait(self) -> (Self, Grant) {
        let timing: Timing = Timing::default();
        let mean_retry: Duration = (timing.renew() + timing.retry_jitter()) / 2;
        loop {
            let reply =
                self.store.acquire_or_queue(self.session, slice::from_ref(&self.name), &[], LIMIT).await;
            if let Ok(Acquired::Judged { outcomes, .. }) = reply
                && let [Outcome::Won { token }] = *outcomes
            {
                let grant: Grant = Grant { name: self.name.clone(), token };
                return (self, grant);
            }
            drop(tokio::time::timeout(mean_retry, self.called.notified()).await);
        }
    }
}

async fn renew(store: Arc<dyn DynBackend>, session: SessionId) {
    let mut known: Version = Version::default();
    loop {
        tokio::time::sleep(Timing::default().renew()).await;
        let reply = store.keep_alive(session, Some(known), LIMIT).await;
        if let Ok(KeepAlive::Alive { owned: Owned::Listed { version, .. }, .. }) = reply {
            known = version;
        }
    }
}

impl Rival for Waiter {
    type Held = (Self, Grant);

    async fn acquire(&self) -> Self::Held {
        self.thread.spawn(self.clone().wait()).await.expect("the thread runs")
    }

    async fn release((Self { thread, store, session, .. }, grant): Self::Held) {
        let release = async move { store.release(session, &[grant], LIMIT).await };
        thread.spawn(release).await.expect("the thread runs").expect("a reply");
    }
}
