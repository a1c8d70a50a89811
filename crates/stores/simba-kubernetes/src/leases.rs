//! Reads and writes the Leases.

use std::{collections::BTreeMap, time::Duration};

use http::{Method, StatusCode};
use parking_lot::Mutex;
use serde_json::{Value, json};
use simba_backend::{Effect, Examination, Failure, FailureKind, Schema};
use simba_connect::{Deadline, no_answer, unreadable};
use simba_observed::{Change, Content, Features, Listed, Object, ObjectStore, RequestKind, Revision};
use tokio::sync::Notify;

use crate::{
    KubernetesConfig,
    connection::{Connector, Reply},
    doctor,
    layout::{Layout, preconditions, revision},
    login::resolve,
    manifests, watch,
};

/// The Leases of one Kubernetes namespace.
#[derive(Debug)]
pub struct Leases {
    connector: Connector,
    layout: Layout,
    /// Until when the namespace is assumed to exist.
    exists: Mutex<Option<Deadline>>,
    /// Ends the watch, which would take minutes to notice that its connection is half-open too.
    reconnected: Notify,
}

// Users' programs may rely on this trait, and a mutex without poisoning does not implement it.
impl std::panic::RefUnwindSafe for Leases {}

impl Leases {
    /// Creates the store. It reads the kubeconfig or the service account at its first request.
    #[must_use]
    pub fn new(config: KubernetesConfig) -> Self {
        Self {
            layout: Layout::new(config.namespace.as_ref()),
            connector: Connector::new(config),
            exists: Mutex::default(),
            reconnected: Notify::new(),
        }
    }

    /// A read in a missing namespace looks like one in an unused store. So after a read that has found
    /// nothing, ask once a minute.
    async fn check_namespace(&self, has_found: bool) -> Result<(), Failure> {
        let exists = || self.exists.lock();
        if !has_found {
            if exists().is_some_and(|until| !until.left().is_zero()) {
                return Ok(());
            }

            let path = format!("/api/v1/namespaces/{}", self.connector.namespace());
            let mut missing: Option<Failure> = None;
            // Simba's Role may not read namespaces. The server checks the namespace of a create before it
            // refuses an invalid Lease.
            for (method, path, body) in
                [(Method::GET, &*path, None), (Method::POST, "?dryRun=All", Some(json!({})))]
            {
                let (connection, response) = self.connector.send(&method, path, body.as_ref()).await?;
                let reply: Reply = connection.read(response).await?;
                match reply.status.as_u16() {
                    403 => {}
                    404 | 429 => missing = Some(connection.failure(&reply)),
                    _ => {
                        missing = None;
                        break;
                    }
                }
            }
            missing.map_or(Ok(()), Err)?;
        }

        *exists() = Some(Deadline::after(Duration::from_secs(60)));
        Ok(())
    }

    /// Without a resource version the list is consistent.
    async fn select(&self, selector: &str) -> Result<BTreeMap<String, Object>, Failure> {
        let reply: Reply = self.connector.request(Method::GET, &format!("?{selector}"), None).await?;
        let items =
            reply.json["items"].as_array().ok_or_else(|| unreadable(self.place(), "a list has no items"))?;
        self.check_namespace(!items.is_empty()).await?;
        let now = reply.date();
        let objects = items.iter().filter_map(|lease| self.layout.object(lease, now));
        Ok(objects.map(|(key, object)| (key.to_owned(), object)).collect())
    }
}

impl ObjectStore for Leases {
    fn place(&self) -> String {
        self.connector.place()
    }

    fn features(&self) -> Features {
        let mut features = Features::default();
        features.watch = true;
        features.keyed_locks = true;
        features.obeys_conditions = true;
        features.read_batch = 64;
        features.min_poll_interval = Duration::from_millis(250);
        features
    }

    async fn get(&self, key: &str) -> Result<Option<Object>, Failure> {
        let name: String = self.layout.name(key);
        let reply: Reply = self.connector.request(Method::GET, &name, None).await?;
        self.check_namespace(reply.status.is_success()).await?;
        if reply.status == StatusCode::NOT_FOUND {
            return Ok(None);
        }
        match self.layout.object(&reply.json, reply.date()) {
            Some((found, object)) if found == key => Ok(Some(object)),
            _ => {
                let text = format!(
                    "{}: the Lease {name} is not Simba's, or has lost its annotations; delete it",
                    self.place()
                );
                Err(Failure::new(FailureKind::Unsuitable, Effect::None, text))
            }
        }
    }

    async fn get_many(&self, keys: &[String]) -> Result<Vec<Option<Object>>, Failure> {
        if let [key] = keys {
            return Ok(vec![self.get(key).await?]);
        }
        let found = self.select(&self.layout.select_keys(keys)).await?;
        Ok(keys.iter().map(|key| found.get(key).cloned()).collect())
    }

    async fn put(
        &self,
        key: &str,
        content: &Content,
        replaces: Option<&Revision>,
    ) -> Result<Option<Revision>, Failure> {
        let (method, name) = if replaces.is_some() {
            (Method::PUT, self.layout.name(key))
        } else {
            (Method::POST, String::new())
        };

        let lease: Value = self.layout.lease(key, content, replaces);
        let reply: Reply =
            self.connector.request(method, &format!("{name}?fieldManager=simba"), Some(&lease)).await?;

        if reply.status.is_success() {
            return revision(&reply.json)
                .map(Some)
                .ok_or_else(|| unreadable(self.place(), "a Lease has no resource version"));
        }
        Ok(None)
    }

    async fn list(&self, directory: &str) -> Result<Vec<Listed>, Failure> {
        self.list_prefix(directory, "").await
    }

    async fn list_prefix(&self, directory: &str, prefix: &str) -> Result<Vec<Listed>, Failure> {
        let entry = |(key, object): (String, Object)| {
            let mut entry = Listed::new(key);
            entry.age = object.age;
            entry.object = Some(object);
            entry
        };
        Ok(self
            .select(&self.layout.select_directories(&[directory], prefix))
            .await?
            .into_iter()
            .map(entry)
            .collect())
    }

    async fn delete(&self, key: &str, revision: &Revision) -> Result<bool, Failure> {
        let options: Value = json!({ "preconditions": preconditions(revision) });
        let reply = self.connector.request(Method::DELETE, &self.layout.name(key), Some(&options)).await?;
        Ok(reply.status.is_success())
    }

    async fn watch(&self, directories: &[&str], report: &(dyn Fn(Change<'_>) + Send + Sync)) -> Failure {
        tokio::select! {
            Err(failure) = watch::run(&self.connector, &self.layout, directories, report) => failure,
            () = self.reconnected.notified() => no_answer(self.place(), Effect::None),
        }
    }

    fn reconnect(&self) {
        self.connector.reset();
        self.reconnected.notify_waiters();
    }

    fn retry_after(&self) -> Option<(Duration, Failure)> {
        self.retry_after_for(RequestKind::Object)
    }

    fn retry_after_for(&self, kind: RequestKind) -> Option<(Duration, Failure)> {
        self.connector.retry_after(kind)
    }

    async fn examine(&self) -> Examination {
        doctor::examine(&self.connector)
            .await
            .unwrap_or_else(|failure| Examination::failed(failure.message, ""))
    }

    fn schema(&self) -> Option<Schema> {
        let ours: &KubernetesConfig = &self.connector.config;
        let implied = || Some(resolve(ours.clone()).ok()?.0.default_namespace);
        Some(manifests::schema(
            ours.kubernetes_namespace.clone().or_else(implied).as_deref().unwrap_or("default"),
        ))
    }
}
