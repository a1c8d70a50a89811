//! Reloads the credentials of a store on servers. Every call to a backend goes
//! through [`ReloadingStore::around`]:
//! * A panic in the backend becomes the failure of the call.
//! * After the store refuses a call, the URL is read again, because operators rotate passwords while a
//!   program runs.
//!
//! An operator may write the new URL before or after changing the password on the server. So the old URL
//! stays in use until the store refuses it, and the new one replaces it only after a call with it has
//! succeeded. Sessions live in the store, so they continue.
//!
//! Only [`OpenStore::at`] knows the store's type, so the rest is compiled once for all stores.

use simba_backend::{
    Backend, BoxFuture, DynBackend, Effect, Examination, Failure, FailureKind, HintSink, InspectQuery,
    LeaseQuery, SchemaState,
};
use simba_core::Instant;
use std::{fmt, future::Future, sync::Arc, time::Duration};
use tokio::sync::watch;

use super::same_store::is_interchangeable;
use crate::{
    clock::{BootClock, Clock},
    error::Error,
    runtime::user_code::{caught, caught_call, driver_panicked},
    store::{options::StoreOptions, usual_url::usual_url},
};

/// The least time between two reads of the URL. A burst of denied calls then causes one read.
const MIN_RELOAD_INTERVAL: Duration = Duration::from_secs(1);

/// The limit of each call that tests a new URL. A login may take longer than the calls of a short lease.
const TEST_TIMEOUT: Duration = Duration::from_secs(5);

/// A server-based store to which [`register_store`](crate::connecting::register_store) can assign a URL
/// scheme. Clones share its connections.
pub trait ServerStore: Backend + Clone {
    /// Returns the store at a URL, without connecting to it. After a reload of the credentials, `before` is
    /// the store that this one replaces; it takes over whatever the running sessions need.
    ///
    /// # Errors
    /// [`Error::Url`], whose text must not show a password.
    fn at(url: &str, options: &StoreOptions, before: Option<&Self>) -> Result<Self, Error>;
}

type Store = Arc<dyn DynBackend>;

/// Erases the type of a store. The crate that defines this function compiles the store's futures.
pub(super) type IntoDyn<S> = fn(S) -> Store;

/// Opens another URL of the same type of store. With `true`, the new store takes over the sessions of the old
/// one.
type Reopen = Box<dyn Fn(&str, &StoreOptions, bool) -> Result<OpenStore, Error> + Send + Sync>;

/// A store, and the URL that led to it.
pub(super) struct OpenStore {
    url: String,
    store: Store,
    reopen: Reopen,
}

impl OpenStore {
    pub(super) fn at<S: ServerStore>(
        url: &str,
        options: &StoreOptions,
        before: Option<&S>,
        into_dyn: IntoDyn<S>,
    ) -> Result<Self, Error> {
        let typed = S::at(url, options, before)?;
        let store = into_dyn(typed.clone());
        let reopen: Reopen = Box::new(move |url, options, inherits| {
            Self::at(url, options, inherits.then_some(&typed), into_dyn)
        });
        Ok(Self { url: url.to_owned(), store, reopen })
    }
}

pub(super) struct ReloadingStore(Arc<Source>);

struct Source {
    options: StoreOptions,
    /// The one that the store has accepted last.
    current: watch::Sender<Arc<OpenStore>>,
    /// When the URL was read last. Locked while it is being read and tested.
    last_read: tokio::sync::Mutex<Option<Instant>>,
}

impl fmt::Debug for ReloadingStore {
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

impl Source {
    fn current(&self) -> Arc<OpenStore> {
        Arc::clone(&self.current.borrow())
    }

    /// Uses the URL as it is now, if the store accepts it. Returns the store to use instead of the one that
    /// was refused, if there is one. An error says why the new URL cannot be used.
    async fn reload(self: Arc<Self>, refused: Arc<OpenStore>) -> Result<Option<Store>, String> {
        let other =
            |current: Arc<OpenStore>| (!Arc::ptr_eq(&current, &refused)).then(|| current.store.clone());
        if let Some(store) = other(self.current()) {
            return Ok(Some(store));
        }
        let Ok(mut last_read) = self.last_read.try_lock() else { return Ok(None) };
        let now = BootClock.now();
        if last_read.is_some_and(|at| now.saturating_since(at) < MIN_RELOAD_INTERVAL) {
            return Ok(other(self.current()));
        }
        *last_read = Some(now);
        let Some(next) = self.changed(&refused).await? else { return Ok(None) };
        if accepts(&*next.store).await {
            self.current.send_replace(next);
        }
        Ok(other(self.current()))
    }

    /// The store at the URL as it is now; `None` if the URL is the same.
    async fn changed(&self, before: &OpenStore) -> Result<Option<Arc<OpenStore>>, String> {
        let Some(read) = self.options.renewed_url.clone() else { return Ok(None) };
        let unreadable = |why: &dyn fmt::Display| format!("cannot reload the store URL: {why}");
        let url = tokio::task::spawn_blocking(move || (read.0)()).await;
        let url = url.map_err(|_| unreadable(&"the function that reads it panicked"))?;
        let url = usual_url(&url.map_err(|error| unreadable(&error))?).map_err(|error| error.to_string())?;
        if url == before.url {
            return Ok(None);
        }
        let open =
            |inherits| (before.reopen)(&url, &self.options, inherits).map_err(|error| error.to_string());
        if !is_interchangeable(&url, &before.url) {
            // A file that is just being written may hold half a URL.
            open(false)?;
            return Err("the URL now points to a different store or has different parameters; restart this node to use it".into());
        }
        Ok(Some(Arc::new(open(true)?)))
    }
}

/// Whether the store accepts the login. A session may have to create the tables.
async fn accepts(store: &dyn DynBackend) -> bool {
    let one = LeaseQuery::page(InspectQuery { prefix: String::new(), after: None, limit: 1 });
    match store.check_schema(TEST_TIMEOUT).await {
        Ok(SchemaState::Missing) => true,
        Ok(_) => store.list_leases(&one, TEST_TIMEOUT).await.is_ok(),
        Err(_) => false,
    }
}

impl ReloadingStore {
    pub(super) fn wrap(first: OpenStore, options: &StoreOptions) -> Store {
        let options = options.clone();
        let current = watch::Sender::new(Arc::new(first));
        Arc::new(Self(Arc::new(Source { options, current, last_read: tokio::sync::Mutex::default() })))
    }

    /// Makes a call. If the store refuses it, and accepts the URL as it is now, makes it again within the
    /// same limit.
    async fn around<T: Send, F>(
        &self,
        limit: Duration,
        act: impl Fn(Store, Duration) -> F + Send,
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

macro_rules! reloading_calls {
    ($self:ident, $limit:ident; $($name:ident($($arg:ident: $type:ty),*) -> $reply:ty;)*) => {$(
        fn $name<'a>(&'a $self, $($arg: $type,)* $limit: Duration) -> BoxFuture<'a, Result<$reply, Failure>> {
            Box::pin($self.around($limit, move |store, limit| async move { store.$name($($arg,)* limit).await }))
        }
    )*};
}

impl DynBackend for ReloadingStore {
    simba_backend::with_calls!([reloading_calls] 'a);
    simba_backend::forward_properties!(self => &*self.0.current().store, DynBackend);

    fn examine(&self, limit: Duration) -> BoxFuture<'_, Examination> {
        Box::pin(async move {
            let examined = caught(self.0.current().store.examine(limit)).await;
            examined.unwrap_or_else(|panic| driver_panicked(&panic).into())
        })
    }

    /// Moves to the new store after a reload. A store joins queues only while its own watch listens.
    fn watch(&self, sink: HintSink) -> BoxFuture<'_, Failure> {
        Box::pin(async move {
            let mut stores = self.0.current.subscribe();
            loop {
                let used = Arc::clone(&stores.borrow_and_update());
                let ended = tokio::select! {
                    ended = caught(used.store.watch(sink.clone())) => ended.unwrap_or_else(|panic| driver_panicked(&panic)),
                    _ = stores.changed() => continue,
                };
                if is_refusal(&ended) {
                    drop(Arc::clone(&self.0).reload(used).await);
                }
                return ended;
            }
        })
    }
}
