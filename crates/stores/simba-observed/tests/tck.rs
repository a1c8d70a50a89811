//! The conformance suite on objects in memory, with an exact clock.

mod support;

use std::{
    process::ExitCode,
    sync::{Arc, Mutex},
    time::Duration,
};

use simba_backend::{DynBackend, Examination, Failure};
use simba_observed::{Change, Content, Features, Host, Listed, Object, ObjectStore, Observed, Revision};
use simba_tck::backend::{Store, run};
use tokio::sync::{RwLock, mpsc};

use support::Objects;

#[derive(Clone, Debug, Default)]
struct Memory {
    objects: Arc<Objects>,
    now: Arc<Mutex<Duration>>,
    watchers: Arc<Mutex<Vec<mpsc::UnboundedSender<String>>>>,
    /// Requests wait while a test holds it.
    gate: Arc<RwLock<()>>,
}

impl Memory {
    /// Yields before the reply, so that calls interleave and can be dropped halfway.
    async fn serve<T>(&self, act: impl FnOnce(&Objects) -> T) -> Result<T, Failure> {
        drop(self.gate.read().await);
        let reply: T = act(&self.objects);
        tokio::task::yield_now().await;
        Ok(reply)
    }

    async fn write(
        &self,
        key: &str,
        body: Option<&str>,
        replaces: Option<&Revision>,
    ) -> Result<Option<Revision>, Failure> {
        self.serve(|objects| {
            let written: Revision = objects.write(key, body, |current| current == replaces)?;
            self.watchers.lock().unwrap().retain(|watcher| watcher.send(key.to_owned()).is_ok());
            Some(written)
        })
        .await
    }
}

impl Host for Memory {
    fn now(&self) -> Duration {
        *self.now.lock().unwrap()
    }

    fn unix_millis(&self) -> u64 {
        self.now().as_millis().try_into().unwrap()
    }
}

impl ObjectStore for Memory {
    fn place(&self) -> String {
        "memory".into()
    }

    fn features(&self) -> Features {
        let mut features = Features::default();
        features.watch = true;
        features.keyed_locks = true;
        features.read_batch = 8;
        features
    }

    async fn get(&self, key: &str) -> Result<Option<Object>, Failure> {
        self.serve(|objects| objects.get(key, 0)).await
    }

    async fn put(
        &self,
        key: &str,
        content: &Content,
        replaces: Option<&Revision>,
    ) -> Result<Option<Revision>, Failure> {
        self.write(key, Some(&content.body), replaces).await
    }

    async fn list(&self, directory: &str) -> Result<Vec<Listed>, Failure> {
        self.serve(|objects| objects.list(directory)).await
    }

    async fn delete(&self, key: &str, revision: &Revision) -> Result<bool, Failure> {
        Ok(self.write(key, None, Some(revision)).await?.is_some())
    }

    async fn watch(&self, directories: &[&str], report: &(dyn Fn(Change<'_>) + Send + Sync)) -> Failure {
        let (watcher, mut keys) = mpsc::unbounded_channel();
        self.watchers.lock().unwrap().push(watcher);
        report(Change::Began);
        loop {
            let key: String = keys.recv().await.expect("the store keeps the sender");
            if directories.iter().any(|directory| key.starts_with(&format!("{directory}/"))) {
                let body: Option<String> = self.objects.get(&key, 0).map(|object| object.body);
                report(Change::Object { key: &key, body: body.as_deref() });
            }
        }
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

    fn hold(&self) -> Option<Box<dyn Send>> {
        Some(Box::new(Arc::clone(&self.gate).try_write_owned().ok()?))
    }

    fn exact(&self) -> bool {
        true
    }
}

fn main() -> ExitCode {
    run(|| Box::new(Memory::default()))
}
