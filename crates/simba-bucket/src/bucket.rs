//! Reads and writes the objects. The key `DIRECTORY/NAME` is the object `PREFIX/DIRECTORY/NAME.json`.

use std::fmt;

use futures_util::TryStreamExt;
use object_store::{Error, GetOptions, ObjectMeta, ObjectStoreExt, PutMode, UpdateVersion, path::Path};
use simba_backend::{
    Effect, Examination, Failure, FailureKind, Finding, Level, Schema, Survives, TokenPromise,
};
use simba_observed::{Content, Listed, Object, ObjectStore, Revision};

use crate::{BucketConfig, clouds, config::Cloud, http::Http};

/// Azure does not keep a dot at the end of a name.
const SUFFIX: &str = ".json";

/// The objects below one prefix of a bucket.
pub struct Bucket {
    config: BucketConfig,
    client: Box<dyn object_store::ObjectStore>,
    http: Http,
}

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

impl Bucket {
    /// Creates the store, without a request. It reads the environment and the cloud's files of credentials now.
    ///
    /// # Errors
    /// Those settings are incomplete or malformed.
    pub fn new(config: BucketConfig) -> Result<Self, Failure> {
        let (client, http) = clouds::open(&config, &clouds::environment()).map_err(|why| {
            Failure::new(FailureKind::Unsuitable, Effect::None, format!("cannot use {config}: {why}"))
        })?;
        Ok(Self { config, client, http })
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
        let found = match self.client.get_opts(path, options).await {
            Err(Error::NotFound { .. }) => return Ok(None),
            found => found.map_err(|error| self.http.explain(&error))?,
        };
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
        match self.client.put_opts(path, bytes.into(), mode.into()).await {
            Ok(written) => Ok(Some(revision(written.e_tag.as_deref(), written.version.as_deref()))),
            // `AlreadyExists` may also mean that another write is in progress.
            Err(Error::Precondition { .. } | Error::AlreadyExists { .. } | Error::NotModified { .. }) => {
                Ok(None)
            }
            Err(Error::NotFound { .. }) if replaces.is_some() => Ok(None),
            Err(error) => Err(self.http.explain(&error)),
        }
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
        object.body = String::from_utf8_lossy(&bytes).into_owned();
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
        let start: String = format!("{}/{directory}/", self.config.root());
        let found: Vec<ObjectMeta> = self
            .client
            .list(Some(&Self::parse(&start)?))
            .try_collect()
            .await
            .map_err(|error| self.http.explain(&error))?;
        let entry = |meta: &ObjectMeta| {
            let name: &str = meta
                .location
                .as_ref()
                .strip_prefix(&start)?
                .strip_suffix(SUFFIX)
                .filter(|name| !name.contains('/'))?;
            let mut entry = Listed::new(format!("{directory}/{name}"));
            entry.age = self.http.age(meta.last_modified.timestamp());
            Some(entry)
        };
        Ok(found.iter().filter_map(entry).collect())
    }

    /// Not all servers have conditional deletes.
    async fn delete(&self, key: &str, _revision: &Revision) -> Result<bool, Failure> {
        match self.client.delete(&self.path(key)?).await {
            Err(Error::NotFound { .. }) => Ok(false),
            deleted => deleted.map(|()| true).map_err(|error| self.http.explain(&error)),
        }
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
        let advice = "turn off versioning or expire old versions, and let no lifecycle rule delete current objects below this prefix";
        findings.push(Finding::new(Level::Note, text, advice));
        let reason: String = "the bucket stores each write before it replies, but replication to another bucket is asynchronous".into();
        Examination {
            findings,
            tokens: Some(TokenPromise { survives: Survives::Crash, reason, advice: String::new() }),
        }
    }

    fn schema(&self) -> Option<Schema> {
        let grants: &str = match self.config.cloud {
            Cloud::Amazon => include_str!("policy.json"),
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
