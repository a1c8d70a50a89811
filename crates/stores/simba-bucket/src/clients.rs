//! A client for each set of credentials. `object_store` alone fetches them in the middle of a request, and
//! fails it if the fetch fails.

use std::{fmt::Debug, sync::Arc, time::Duration};

use object_store::{CredentialProvider, ObjectStore, list::PaginatedListStore};
use parking_lot::Mutex;
use simba_connect::credentials::{Credentials, Fetched, on_thread, unavailable};

use crate::http::Http;

/// How often a provider is asked. It answers from its cache until minutes before the expiry.
const CREDENTIALS_POLL: Duration = Duration::from_secs(10);

pub(crate) trait Client: ObjectStore + PaginatedListStore {}

impl<S: ObjectStore + PaginatedListStore> Client for S {}

pub(crate) type Clients = Credentials<Box<dyn Client>>;

pub(crate) type Provider<C> = Arc<dyn CredentialProvider<Credential = C>>;

#[derive(Debug)]
struct Fixed<C>(Arc<C>);

#[async_trait::async_trait]
impl<C: Debug + Send + Sync> CredentialProvider for Fixed<C> {
    type Credential = C;

    async fn get_credential(&self) -> object_store::Result<Arc<C>> {
        Ok(Arc::clone(&self.0))
    }
}

/// `find` reads the files of credentials, at first and after each refusal. `build` keeps the endpoint,
/// whatever they say by then.
pub(crate) fn refreshed<C: Debug + Send + Sync + 'static, S: Client>(
    http: Http,
    is_anonymous: bool,
    find: impl Fn() -> Result<Provider<C>, String> + Clone + Send + Sync + 'static,
    build: impl Fn(Provider<C>) -> object_store::Result<S> + Clone + Send + Sync + 'static,
) -> Clients {
    let last: Arc<Mutex<Option<Provider<C>>>> = Arc::default();
    Credentials::new(move |is_refused: bool| {
        let http = http.clone();
        let find = find.clone();
        let build = build.clone();
        let last = Arc::clone(&last);
        async move {
            let last = || last.lock();
            let known: Option<Provider<C>> = last().take().filter(|_| !is_refused);
            let provider: Provider<C> = match known {
                Some(known) => known,
                None => on_thread(move || find().map_err(unavailable)).await?,
            };

            let client = if is_anonymous {
                build(Arc::clone(&provider))
            } else {
                provider.get_credential().await.and_then(|credential| build(Arc::new(Fixed(credential))))
            };
            let value: Box<dyn Client> = Box::new(client.map_err(|error| http.explain(&error))?);

            *last() = Some(provider);
            Ok(Fetched { value, refresh_in: CREDENTIALS_POLL })
        }
    })
}
