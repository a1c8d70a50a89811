//! Reads and writes the objects. The key `DIRECTORY/NAME` is the object `PREFIX/DIRECTORY/NAME.json`.

use std::{collections::BTreeMap, fmt, sync::Arc};

use object_store::{
    Error, GetOptions, ObjectMeta, ObjectStoreExt, PutMode, PutPayload, UpdateVersion,
    list::PaginatedListOptions, path::Path,
};
use parking_lot::{Mutex, MutexGuard};
use simba_backend::{
    Effect, Examination, Failure, FailureKind, Finding, Level, Schema, Survives, TokenPromise,
};
use simba_connect::foreign_response;
use simba_observed::{Content, Listed, Object, ObjectStore, Revision};

use crate::{
    BucketConfig,
    clients::{Client, Clients},
    clouds,
    config::Cloud,
    http::Http,
};

/// Azure does not keep a dot at the end of a name.
const SUFFIX: &str = ".json";

/// The objects below one prefix of a bucket.
pub struct Bucket {
    config: BucketConfig,
    clients: Clients,
    http: Http,
    /// For the directories that were listed whole: each object as it was last read. While its ETag stays, a
    /// listing need not read it.
    listed: Mutex<BTreeMap<String, Option<Object>>>,
}

// Programs may rely on this, and a mutex without poisoning does not imply it.
impl std::panic::RefUnwindSafe for Bucket {}
impl std::panic::UnwindSafe for Bucket {}

/// Without the client, which would show its credentials.
impl fmt::Debug for Bucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Bucket").field(&self.http.place()).finish()
    }
}

/// Google compares the version, and the others the ETag.
fn revision(e_tag: Option<&str>, version: Option<&str>) -> Revision {
    Revision::new(format!("{}\n{}", e_tag.unwrap_or_default(), version.unwrap_or_default()))
}

/// The permissions for a KMS key appear only if one is named, because other servers than Amazon's refuse
/// them.
fn policy(key: Option<&String>) -> String {
    let statement = |key: &String| {
        let arn = if key.starts_with("arn:") { key.clone() } else { format!("arn:aws:kms:*:*:key/{key}") };
        let allow = serde_json::json!({ "Effect": "Allow", "Action": ["kms:GenerateDataKey", "kms:Decrypt"], "Resource": [arn] });
        format!(",\n    {allow}")
    };
    include_str!("policy.json").replace("\n  ]", &format!("{}\n  ]", key.map_or_default(statement)))
}

impl Bucket {
    /// Creates the store, without a request. It reads the environment and the cloud's files of credentials
    /// now.
    ///
    /// # Errors
    /// Those settings are incomplete or malformed.
    pub fn new(config: BucketConfig) -> Result<Self, Failure> {
        let (clients, http) = clouds::open(&config, &clouds::environment()).map_err(|why| {
            Failure::new(FailureKind::Unsuitable, Effect::None, format!("cannot use {config}: {why}"))
        })?;
        Ok(Self { config, clients, http, listed: Mutex::default() })
    }

    fn listed(&self) -> MutexGuard<'_, BTreeMap<String, Option<Object>>> {
        self.listed.lock()
    }

    /// Makes a request. Returns `None` if the object is missing, or its condition is not met.
    async fn request<T, F>(
        &self,
        send: impl Fn(Arc<Box<dyn Client>>) -> F + Sync,
    ) -> Result<Option<T>, Failure>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let attempt = |client| async {
            match send(client).await {
                // `AlreadyExists` may also mean that another write is in progress.
                Err(
                    Error::NotFound { .. }
                    | Error::Precondition { .. }
                    | Error::AlreadyExists { .. }
                    | Error::NotModified { .. },
                ) => Ok(None),
                result => result.map(Some).map_err(|error| self.http.explain(&error)),
            }
        };

        self.clients.with(attempt).await
    }

    pub(crate) fn parse(text: &str) -> Result<Path, Failure> {
        Path::parse(text).map_err(|error| {
            Failure::new(
                FailureKind::Unsuitable,
                Effect::None,
                format!("{text:?} is no key of an object: {error}"),
            )
        })
    }

    fn path(&self, key: &str) -> Result<Path, Failure> {
        Self::parse(&format!("{}/{key}{SUFFIX}", self.config.root()))
    }

    /// The bytes of an object, and the object without its body.
    pub(crate) async fn read(
        &self,
        path: &Path,
        options: GetOptions,
    ) -> Result<Option<(Vec<u8>, Object)>, Failure> {
        let options: &GetOptions = &options;
        let found = self.request(|client| async move { client.get_opts(path, options.clone()).await });
        let Some(found) = found.await? else { return Ok(None) };
        let mut object =
            Object::new("", revision(found.meta.e_tag.as_deref(), found.meta.version.as_deref()));
        object.age = self.http.age(found.meta.last_modified.timestamp());
        Ok(Some((found.bytes().await.map_err(|error| self.http.explain(&error))?.into(), object)))
    }

    pub(crate) async fn write(
        &self,
        path: &Path,
        bytes: Vec<u8>,
        replaces: Option<&Revision>,
    ) -> Result<Option<Revision>, Failure> {
        let part = |text: &str| (!text.is_empty()).then(|| text.to_owned());
        let mode: PutMode = replaces.map_or(PutMode::Create, |revision| {
            let (e_tag, version) = revision.tag.split_once('\n').unwrap_or_default();
            PutMode::Update(UpdateVersion { e_tag: part(e_tag), version: part(version) })
        });
        let payload = &PutPayload::from(bytes);
        let mode = &mode;
        let written = self.request(|client| async move {
            client.put_opts(path, payload.clone(), mode.clone().into()).await
        });
        Ok(written.await?.map(|written| revision(written.e_tag.as_deref(), written.version.as_deref())))
    }
}

impl ObjectStore for Bucket {
    fn place(&self) -> String {
        self.http.place().to_owned()
    }

    async fn get(&self, key: &str) -> Result<Option<Object>, Failure> {
        let Some((bytes, mut object)) = self.read(&self.path(key)?, GetOptions::default()).await? else {
            return Ok(None);
        };
        object.body = String::from_utf8_lossy_owned(bytes);
        if let Some(known) = self.listed().get_mut(key) {
            *known = Some(object.clone());
        }
        Ok(Some(object))
    }

    async fn put(
        &self,
        key: &str,
        content: &Content,
        replaces: Option<&Revision>,
    ) -> Result<Option<Revision>, Failure> {
        self.write(&self.path(key)?, content.body.clone().into(), replaces).await
    }

    async fn list(&self, directory: &str) -> Result<Vec<Listed>, Failure> {
        self.list_prefix(directory, "").await
    }

    async fn list_prefix(&self, directory: &str, prefix: &str) -> Result<Vec<Listed>, Failure> {
        let start: String = format!("{}/{directory}/", self.config.root());
        let wanted = &format!("{start}{prefix}");
        let mut found = Vec::new();
        let mut page_token = None;
        loop {
            let options = &PaginatedListOptions { page_token, ..PaginatedListOptions::default() };
            let page = self
                .request(|client| async move { client.list_paginated(Some(wanted), options.clone()).await });
            let page =
                page.await?.ok_or_else(|| foreign_response(self.place(), "a listing without objects"))?;
            found.extend(page.result.objects);
            page_token = page.page_token.filter(|token| !token.is_empty());
            if page_token.is_none() {
                break;
            }
        }

        let entry = |meta: &ObjectMeta| {
            let name: &str = meta
                .location
                .as_ref()
                .strip_prefix(&start)?
                .strip_suffix(SUFFIX)
                .filter(|name| !name.contains('/'))?;
            let mut entry = Listed::new(format!("{directory}/{name}"));
            entry.age = self.http.age(meta.last_modified.timestamp());

            // Sessions come and go, and only views list a whole directory of other objects.
            if prefix.is_empty() && directory != "session" {
                let e_tag = meta.e_tag.as_deref().map(|tag| tag.trim_matches('"'));
                let is_same = |known: &Object| {
                    known.revision.tag.lines().next().map(|tag| tag.trim_matches('"')) == e_tag
                };
                entry.object = self.listed().entry(entry.key.clone()).or_default().clone().filter(is_same);
            }
            Some(entry)
        };

        Ok(found.iter().filter_map(entry).collect())
    }

    /// Not all servers have conditional deletes.
    async fn delete(&self, key: &str, _revision: &Revision) -> Result<bool, Failure> {
        let path: &Path = &self.path(key)?;
        Ok(self.request(|client| async move { client.delete(path).await }).await?.is_some())
    }

    fn reconnect(&self) {
        self.http.reconnect();
    }

    async fn examine(&self) -> Examination {
        if let Err(failure) = self.list("meta").await {
            return Examination::failed(failure.message, "");
        }
        let mut findings = vec![Finding::ok(format!("{} can be listed", self.place()))];
        if let Err(failure) = self.delete("meta/none", &Revision::new("")).await {
            findings.push(Finding::new(Level::Warn, format!("session objects will pile up: {failure}"), ""));
        }
        let text =
            "each node rewrites one object at each renewal, and a deleted lease object loses its token";
        let advice =
            "turn off versioning, and let no lifecycle rule or sync delete current objects below this prefix";
        findings.push(Finding::new(Level::Note, text, advice));
        let reason: String = "the bucket stores each write before it replies, but replication to another bucket is asynchronous".into();
        Examination {
            findings,
            tokens: Some(TokenPromise { survives: Survives::Crash, reason, advice: String::new() }),
        }
    }

    fn schema(&self) -> Option<Schema> {
        let grants: &str = match self.config.cloud {
            Cloud::Amazon => &policy(clouds::environment().get("AWS_SSE_KMS_KEY_ID")),
            Cloud::Google => {
                "gcloud storage buckets add-iam-policy-binding gs://{bucket} --member=MEMBER --role=roles/storage.objectUser\n"
            }
            Cloud::Azure => {
                "az role assignment create --assignee PRINCIPAL --role 'Storage Blob Data Contributor' \\\n  \
                 --scope STORAGE_ACCOUNT_ID/blobServices/default/containers/{bucket}\n"
            }
        };
        let grants: String =
            grants.replace("{bucket}", &self.config.bucket).replace("{root}", &self.config.root());
        Some(Schema {
            version: 1,
            sql: "# Simba needs only an existing bucket.\n".into(),
            grants: Some(grants),
        })
    }
}
