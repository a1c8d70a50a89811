//! The conformance suite on a real server, without waiting for leases: it moves the clocks of the nodes,
//! which alone decide on expiry.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use simba_backend::{DynBackend, Examination, Failure};
use simba_observed::{
    Change, Content, Features, Host, Listed, Object, ObjectStore, Observed, Revision, SystemHost,
};

/// The system's clocks, and the time that a test has skipped.
#[derive(Clone, Debug, Default)]
pub(crate) struct Clocks(SystemHost, Arc<Mutex<Duration>>);

impl Clocks {
    pub(crate) fn advance(&self, by: Duration) {
        *self.1.lock().unwrap() += by;
    }

    pub(crate) fn backend(&self, store: impl ObjectStore) -> Arc<dyn DynBackend> {
        Arc::new(Observed::with_host(Ageless(store), self.clone()))
    }
}

impl Host for Clocks {
    fn now(&self) -> Duration {
        self.0.now() + *self.1.lock().unwrap()
    }

    fn unix_millis(&self) -> u64 {
        self.0.unix_millis() + u64::try_from(self.1.lock().unwrap().as_millis()).unwrap()
    }
}

/// Hides the server's timestamps, which know nothing of the skipped time.
#[derive(Debug)]
struct Ageless<S>(S);

fn ageless(mut object: Object) -> Object {
    object.age = None;
    object
}

impl<S: ObjectStore> ObjectStore for Ageless<S> {
    fn place(&self) -> String {
        self.0.place()
    }

    fn features(&self) -> Features {
        self.0.features()
    }

    async fn get(&self, key: &str) -> Result<Option<Object>, Failure> {
        Ok(self.0.get(key).await?.map(ageless))
    }

    async fn get_many(&self, keys: &[String]) -> Result<Vec<Option<Object>>, Failure> {
        Ok(self.0.get_many(keys).await?.into_iter().map(|found| found.map(ageless)).collect())
    }

    async fn put(
        &self,
        key: &str,
        content: &Content,
        replaces: Option<&Revision>,
    ) -> Result<Option<Revision>, Failure> {
        self.0.put(key, content, replaces).await
    }

    async fn list(&self, directory: &str) -> Result<Vec<Listed>, Failure> {
        self.0.list(directory).await
    }

    async fn list_prefix(&self, directory: &str, prefix: &str) -> Result<Vec<Listed>, Failure> {
        self.0.list_prefix(directory, prefix).await
    }

    async fn delete(&self, key: &str, revision: &Revision) -> Result<bool, Failure> {
        self.0.delete(key, revision).await
    }

    async fn watch(&self, directories: &[&str], report: &(dyn Fn(Change<'_>) + Send + Sync)) -> Failure {
        self.0.watch(directories, report).await
    }

    async fn examine(&self) -> Examination {
        self.0.examine().await
    }
}

/// The cases that make thousands of requests here. Only the thorough run has them.
pub(crate) fn is_large(case: &str) -> bool {
    [
        "thousand",
        "name_by_name",
        "opposite_orders",
        "every_list_fits",
        "the_list_is_complete",
        "at_any_poll",
        "of_eight",
    ]
    .iter()
    .any(|part| case.contains(part))
}
