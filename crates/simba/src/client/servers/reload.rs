//! Reloads the credentials of a store on servers. Every call to a backend goes through [`ReloadingStore::around`]:
//! * A panic in the backend becomes the failure of the call.
//! * After the store refuses a call, the URL is read again, because operators rotate passwords while a program runs.
//!
//! An operator may write the new URL before or after changing the password on the server. So the old URL stays in use until the store
//! refuses it, and the new one replaces it only after a call with it has succeeded. Sessions live in the store, so they continue.

use simba_backend::{
    Backend, Effect, Examination, Failure, FailureKind, HintSink, InspectQuery, SchemaState,
};
use simba_core::Instant;
use std::{fmt, future::Future, sync::Arc, time::Duration};
use tokio::sync::watch;

use super::same_store::is_same_store;
use crate::{
    client::{store_options::StoreOptions, usual_url::usual_url},
    clock::{BootClock, Clock},
    error::Error,
    user_code::{caught, caught_call, of_store},
};

/// The least time between two reads of the URL.
const PAUSE: Duration = Duration::from_secs(1);

/// The limit of each call that tests a new URL. A login may take longer than the calls of a short lease.
const TEST: Duration = Duration::from_secs(5);

/// A server-based store to which [`register_store`](crate::register_store) can assign a URL scheme. Clones share its connections.
pub trait ServerStore: Backend + Clone {
    /// Returns the store at a URL, without connecting to it. After a reload of the credentials, `before` is the store that this one
    /// replaces; it takes over whatever the running sessions need.
    ///
    /// # Errors
    /// [`Error::Url`], whose text must not show a password.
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
    current: watch::Sender<Arc<OpenStore<S>>>,
    /// When the URL was read last. Locked while it is being read and tested.
    last_read: tokio::sync::Mutex<Option<Instant>>,
}

impl<S: fmt::Debug> fmt::Debug for ReloadingStore<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.current.borrow().store.fmt(f)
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
        Arc::clone(&self.current.borrow())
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
            self.current.send_replace(next);
        }
        Ok(other(self.current()))
    }

    /// The store at the URL as it is now; `None` if the URL is the same.
    async fn changed(&self, before: &OpenStore<S>) -> Result<Option<Arc<OpenStore<S>>>, String> {
        let Some(read) = self.options.renewed_url.clone() else { return Ok(None) };
        let unreadable = |why: &dyn fmt::Display| format!("cannot reload the store URL: {why}");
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
            return Err("the URL now points to a different store or has different parameters; restart this node to use it".into());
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
            current: watch::Sender::new(Arc::new(OpenStore { url: url.to_owned(), store })),
            last_read: tokio::sync::Mutex::default(),
        }))
    }

    fn inner(&self) -> S {
        self.0.current.borrow().store.clone()
    }

    /// Makes a call. If the store refuses it, and accepts the URL as it is now, makes it again within the same limit.
    async fn around<T: Send, F>(
        &self,
        limit: Duration,
        act: impl Fn(S, Duration) -> F + Send,
    ) -> Result<T, Failure>
    where
        F: Future<Output = Result<T, Failure>> + Send,
    {
        let until = BootClock.now().saturating_add(limit);
        let left = || until.saturating_since(BootClock.now());
        let used = self.0.current();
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
    simba_backend::forward_calls!();

    async fn examine(&self, limit: Duration) -> Examination {
        let examined = caught(self.inner().examine(limit)).await;
        examined.unwrap_or_else(|panic| Examination::failed(of_store(&panic).message, ""))
    }

    /// Moves to the new store after a reload. A store joins queues only while its own watch listens.
    async fn watch(&self, sink: HintSink) -> Failure {
        let mut stores = self.0.current.subscribe();
        loop {
            let used = Arc::clone(&stores.borrow_and_update());
            let ended = tokio::select! {
                ended = caught(used.store.watch(sink.clone())) => ended.unwrap_or_else(|panic| of_store(&panic)),
                _ = stores.changed() => continue,
            };
            if is_refusal(&ended) {
                drop(Arc::clone(&self.0).reload(used).await);
            }
            return ended;
        }
    }
}
