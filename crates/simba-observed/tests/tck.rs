//! The conformance suite on objects in memory, with an exact clock.

mod support;

use std::{
    process::ExitCode,
    sync::{Arc, Mutex},
    time::Duration,
};

use simba_backend::{DynBackend, Examination, Failure};
use simba_observed::{Content, Features, Host, Listed, Object, ObjectStore, Observed, Revision};
use simba_tck::backend::{Store, run};

use support::Objects;

#[derive(Clone, Debug, Default)]
struct Memory {
    objects: Arc<Objects>,
    now: Arc<Mutex<Duration>>,
}

impl Host for Memory {
    fn now(&self) -> Duration {
        *self.now.lock().unwrap()
    }

    fn unix_millis(&self) -> u64 {
        self.now().as_millis().try_into().unwrap()
    }
}

/// Each request yields, so that calls interleave and can be dropped halfway.
impl ObjectStore for Memory {
    fn place(&self) -> String {
        "memory".into()
    }

    fn features(&self) -> Features {
        let mut features = Features::default();
        features.keyed_locks = true;
        features
    }

    async fn get(&self, key: &str) -> Result<Option<Object>, Failure> {
        let found = self.objects.get(key, 0);
        tokio::task::yield_now().await;
        Ok(found)
    }

    async fn put(
        &self,
        key: &str,
        content: &Content,
        replaces: Option<&Revision>,
    ) -> Result<Option<Revision>, Failure> {
        let written = self.objects.write(key, Some(&content.body), |present| present == replaces);
        tokio::task::yield_now().await;
        Ok(written)
    }

    async fn list(&self, directory: &str) -> Result<Vec<Listed>, Failure> {
        Ok(self.objects.list(directory))
    }

    async fn delete(&self, key: &str, revision: &Revision) -> Result<bool, Failure> {
        Ok(self.objects.write(key, None, |present| present == Some(revision)).is_some())
    }

    async fn examine(&self) -> Examination {
        support::examination()
    }
}

impl Store for Memory {
    fn handle(&self) -> Arc<dyn DynBackend> {
        Arc::new(Observed::with_host(self.clone(), self.clone()))
    }

    fn advance(&self, by: Duration) {
        *self.now.lock().unwrap() += by;
    }

    fn reopen(&self) -> bool {
        true
    }

    fn exact(&self) -> bool {
        true
    }
}

fn main() -> ExitCode {
    run(|| Box::new(Memory::default()))
}
