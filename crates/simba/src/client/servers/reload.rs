//! Reloads the credentials of a store on servers. Every call to a backend goes through [`ReloadingStore::call`]:
//! * A panic in the backend becomes the failure of the call.
//! * After the store refuses a call, the URL is read again, because operators rotate passwords while a program runs.
//!
//! An operator may write the new URL before or after changing the password on the server. So the old URL stays in use until the store
//! refuses it, and the new one replaces it only after a call with it has succeeded. Sessions live in the store, so they continue.

use simba_backend::{
    Acquired, Backend, Capabilities, Claim, Claimed, Effect, Examination, Failure, FailureKind, FencingToken,
    Forced, ForgetQuery, Forgotten, Grant, HintSink, Identity, InspectQuery, Inspection, KeepAlive,
    LeaseName, Opened, Owner, PlannedInstant, Released, Repeat, Schema, SchemaState, SessionId, StoreId,
    Turnstile, Version,
};
use simba_core::Instant;
use std::{
    fmt,
    future::Future,
    sync::{Arc, Mutex},
    time::Duration,
};

use super::same_store::is_same_store;
use crate::{
    client::{store_options::StoreOptions, usual_url::usual_url},
    clock::{BootClock, Clock},
    error::Error,
    user_code::{caught, caught_call, of_store},
    wait::lock,
};

/// The least time between two reads of the URL.
const PAUSE: Duration = Duration::from_secs(1);

/// The limit of each call that tests a new URL. A login may take longer than the calls of a short lease.
const TEST: Duration = Duration::from_secs(5);

/// A store on servers. Clones share its connections.
pub(in crate::client) trait ServerStore: Backend + Clone {
    /// The store at a URL, without a connection. It takes over the sessions of `before`, and what that knows of the servers.
    fn at(url: &str, options: &StoreOptions, before: Option<&Self>) -> Result<Self, Error>;
}

/// A store, and the URL that led to it.
struct OpenStore<S> {
    url: String,
    store: S,
}

pub(super) struct ReloadingStore<S>(Arc<Source<S>>);

struct Source<S> {
    options: StoreOptions,
    /// The one that the store has accepted last.
    current: Mutex<Arc<OpenStore<S>>>,
    /// When the URL was read last. Locked while it is being read and tested.
    last_read: tokio::sync::Mutex<Option<Instant>>,
}

impl<S: fmt::Debug> fmt::Debug for ReloadingStore<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        lock(&self.0.current).store.fmt(f)
    }
}

/// Whether another login, or another certificate, may help. Then the store has not done the call.
fn is_refusal(failure: &Failure) -> bool {
    let kind =
        matches!(failure.kind, FailureKind::Denied | FailureKind::Unreachable | FailureKind::Unsuitable);
    kind && failure.effect == Effect::None
}

impl<S: ServerStore> Source<S> {
    fn current(&self) -> Arc<OpenStore<S>> {
        Arc::clone(&lock(&self.current))
    }

    /// Uses the URL as it is now, if the store accepts it. Returns the store to use instead of the one that was refused, if there is one.
    /// An error says why the new URL cannot be used.
    async fn reload(self: Arc<Self>, refused: Arc<OpenStore<S>>) -> Result<Option<S>, String> {
        let other =
            |current: Arc<OpenStore<S>>| (!Arc::ptr_eq(&current, &refused)).then(|| current.store.clone());
        if let Some(store) = other(self.current()) {
            return Ok(Some(store));
        }
        let Ok(mut last_read) = self.last_read.try_lock() else { return Ok(None) };
        let now = BootClock.now();
        if last_read.is_some_and(|at| now.saturating_since(at) < PAUSE) {
            return Ok(other(self.current()));
        }
        *last_read = Some(now);
        let Some(next) = self.changed(&refused).await? else { return Ok(None) };
        if accepts(&next.store).await {
            *lock(&self.current) = next;
        }
        Ok(other(self.current()))
    }

    /// The store at the URL as it is now; `None` if the URL is the same.
    async fn changed(&self, before: &OpenStore<S>) -> Result<Option<Arc<OpenStore<S>>>, String> {
        let Some(read) = self.options.renewed_url.clone() else { return Ok(None) };
        let unreadable = |why: &dyn fmt::Display| format!("cannot read the store's URL again: {why}");
        let url = tokio::task::spawn_blocking(move || (read.0)()).await;
        let url = url.map_err(|_| unreadable(&"the function that reads it panicked"))?;
        let url = usual_url(&url.map_err(|error| unreadable(&error))?).map_err(|error| error.to_string())?;
        if url == before.url {
            return Ok(None);
        }
        let open = |before| S::at(&url, &self.options, before).map_err(|error| error.to_string());
        if !is_same_store(&url, &before.url) {
            // A file that is just being written may hold half a URL.
            open(None)?;
            return Err("the URL has changed, and names another store or other parameters; restart this node to use it".into());
        }
        let store = open(Some(&before.store))?;
        Ok(Some(Arc::new(OpenStore { url, store })))
    }
}

/// Whether the store accepts the login. A session may have to create the tables.
async fn accepts(store: &impl Backend) -> bool {
    let one = InspectQuery { prefix: String::new(), after: None, limit: 1 };
    match store.check_schema(TEST).await {
        Ok(SchemaState::Missing) => true,
        Ok(_) => store.inspect(&one, TEST).await.is_ok(),
        Err(_) => false,
    }
}

impl<S: ServerStore> ReloadingStore<S> {
    pub(super) fn new(store: S, url: &str, options: &StoreOptions) -> Self {
        Self(Arc::new(Source {
            options: options.clone(),
            current: Mutex::new(Arc::new(OpenStore { url: url.to_owned(), store })),
            last_read: tokio::sync::Mutex::default(),
        }))
    }

    fn current(&self) -> Arc<OpenStore<S>> {
        self.0.current()
    }

    /// Makes a call. If the store refuses it, and accepts the URL as it is now, makes it again within the same limit.
    async fn call<T: Send, F>(
        &self,
        limit: Duration,
        act: impl Fn(S, Duration) -> F + Send,
    ) -> Result<T, Failure>
    where
        F: Future<Output = Result<T, Failure>> + Send,
    {
        let until = BootClock.now().saturating_add(limit);
        let left = || until.saturating_since(BootClock.now());
        let used = self.current();
        let refusal = match caught_call(act(used.store.clone(), limit)).await {
            Err(failure) if is_refusal(&failure) && self.0.options.renewed_url.is_some() => failure,
            answered => return answered,
        };
        // If this call runs out of time, the reload continues for later calls.
        let reload = tokio::spawn(Arc::clone(&self.0).reload(used));
        match tokio::time::timeout(left(), reload).await {
            Ok(Ok(Ok(Some(next)))) => caught_call(act(next, left())).await,
            Ok(Ok(Err(why))) => Err(Failure { message: format!("{refusal}; {why}"), ..refusal }),
            // The URL is the same, is still being tested, or is refused too.
            _ => Err(refusal),
        }
    }
}

impl<S: ServerStore> Backend for ReloadingStore<S> {
    fn capabilities(&self) -> Capabilities {
        self.current().store.capabilities()
    }

    async fn open(&self, lease: Duration, owner: &Owner, limit: Duration) -> Result<Opened, Failure> {
        self.call(limit, |store, limit| async move { store.open(lease, owner, limit).await }).await
    }

    async fn keep_alive(
        &self,
        session: SessionId,
        known: Option<Version>,
        limit: Duration,
    ) -> Result<KeepAlive, Failure> {
        self.call(limit, |store, limit| async move { store.keep_alive(session, known, limit).await }).await
    }

    async fn acquire(
        &self,
        session: SessionId,
        names: &[LeaseName],
        limit: Duration,
    ) -> Result<Acquired, Failure> {
        self.call(limit, |store, limit| async move { store.acquire(session, names, limit).await }).await
    }

    fn turnstile(&self) -> Option<Arc<dyn Turnstile>> {
        self.current().store.turnstile()
    }

    fn overlaps_from(&self) -> Option<usize> {
        self.current().store.overlaps_from()
    }

    fn keeps_queues(&self) -> bool {
        self.current().store.keeps_queues()
    }

    async fn acquire_or_queue(
        &self,
        session: SessionId,
        names: &[LeaseName],
        once: &[LeaseName],
        limit: Duration,
    ) -> Result<Acquired, Failure> {
        self.call(
            limit,
            |store, limit| async move { store.acquire_or_queue(session, names, once, limit).await },
        )
        .await
    }

    async fn leave_queues(
        &self,
        session: SessionId,
        names: &[LeaseName],
        limit: Duration,
    ) -> Result<(), Failure> {
        self.call(limit, |store, limit| async move { store.leave_queues(session, names, limit).await }).await
    }

    async fn release(
        &self,
        session: SessionId,
        grants: &[Grant],
        limit: Duration,
    ) -> Result<Released, Failure> {
        self.call(limit, |store, limit| async move { store.release(session, grants, limit).await }).await
    }

    async fn close(&self, session: SessionId, limit: Duration) -> Result<(), Failure> {
        self.call(limit, |store, limit| async move { store.close(session, limit).await }).await
    }

    async fn inspect(&self, query: &InspectQuery, limit: Duration) -> Result<Inspection, Failure> {
        self.call(limit, |store, limit| async move { store.inspect(query, limit).await }).await
    }

    async fn force_release(
        &self,
        name: &LeaseName,
        token: FencingToken,
        limit: Duration,
    ) -> Result<Forced, Failure> {
        self.call(limit, |store, limit| async move { store.force_release(name, token, limit).await }).await
    }

    async fn evict(&self, session: SessionId, limit: Duration) -> Result<bool, Failure> {
        self.call(limit, |store, limit| async move { store.evict(session, limit).await }).await
    }

    fn raises_tokens(&self) -> bool {
        self.current().store.raises_tokens()
    }

    async fn raise_token(
        &self,
        name: &LeaseName,
        above: FencingToken,
        limit: Duration,
    ) -> Result<FencingToken, Failure> {
        self.call(limit, |store, limit| async move { store.raise_token(name, above, limit).await }).await
    }

    async fn forget_tokens(&self, query: &ForgetQuery, limit: Duration) -> Result<Forgotten, Failure> {
        self.call(limit, |store, limit| async move { store.forget_tokens(query, limit).await }).await
    }

    async fn identify(&self, new: Option<StoreId>, limit: Duration) -> Result<Identity, Failure> {
        self.call(limit, |store, limit| async move { store.identify(new, limit).await }).await
    }

    async fn claim(
        &self,
        session: SessionId,
        grant: &Grant,
        planned: PlannedInstant,
        repeat: Repeat,
        limit: Duration,
    ) -> Result<Claimed, Failure> {
        self.call(
            limit,
            |store, limit| async move { store.claim(session, grant, planned, repeat, limit).await },
        )
        .await
    }

    async fn finish(&self, grant: &Grant, planned: PlannedInstant, limit: Duration) -> Result<bool, Failure> {
        self.call(limit, |store, limit| async move { store.finish(grant, planned, limit).await }).await
    }

    async fn last_claim(&self, name: &LeaseName, limit: Duration) -> Result<Option<Claim>, Failure> {
        self.call(limit, |store, limit| async move { store.last_claim(name, limit).await }).await
    }

    async fn examine(&self, limit: Duration) -> Examination {
        let used = self.current();
        let examined = caught(used.store.examine(limit)).await;
        examined.unwrap_or_else(|panic| Examination::failed(of_store(&panic).message, ""))
    }

    fn schema(&self) -> Option<Schema> {
        self.current().store.schema()
    }

    async fn check_schema(&self, limit: Duration) -> Result<SchemaState, Failure> {
        self.call(limit, |store, limit| async move { store.check_schema(limit).await }).await
    }

    async fn apply_schema(&self, limit: Duration) -> Result<(), Failure> {
        self.call(limit, |store, limit| async move { store.apply_schema(limit).await }).await
    }

    async fn watch(&self, sink: HintSink) -> Failure {
        let used = self.current();
        let ended = caught(used.store.watch(sink)).await.unwrap_or_else(|panic| of_store(&panic));
        if is_refusal(&ended) {
            drop(Arc::clone(&self.0).reload(used).await);
        }
        ended
    }
}
