//! What a store must provide.

use std::{fmt, future::Future, time::Duration};

use futures_util::future::try_join_all;
use simba_backend::{Effect, Examination, Failure, FailureKind, Schema};

/// A store of small text objects with conditional writes.
///
/// A key is `DIRECTORY/NAME`, at most 200 characters of `A-Za-z0-9._:-`, and of `@+~=%#` for keyed locks.
/// Keys differ if their bytes do. A body is JSON, usually below 1 kB and always below 128 kB.
///
/// The caller limits the time of each request by dropping its future, and retries what failed. Turn off the
/// driver's own retries.
///
/// # Errors
/// Each request fails with [`FailureKind::Busy`] if the store is throttling, and with [`Effect::Unknown`] if
/// it may have written.
pub trait ObjectStore: fmt::Debug + Send + Sync + 'static {
    /// Where the objects are, for messages. It must not contain a secret.
    fn place(&self) -> String;

    /// The store's options and limits. The value never changes.
    fn features(&self) -> Features {
        Features::default()
    }

    /// Reads an object. Use a strongly consistent read: a stale one may cost a term or a scheduled run,
    /// although never exclusion.
    fn get(&self, key: &str) -> impl Future<Output = Result<Option<Object>, Failure>> + Send;

    /// Reads up to [`Features::read_batch`] objects, in the order of their keys.
    fn get_many(&self, keys: &[String]) -> impl Future<Output = Result<Vec<Option<Object>>, Failure>> + Send {
        try_join_all(keys.iter().map(|key| self.get(key)).collect::<Vec<_>>())
    }

    /// Replaces the object if it has the revision `replaces`. Without a revision, creates the object if there
    /// is none. The check and the write must be one atomic, durable step.
    ///
    /// Returns the new revision, or `None` if the condition failed. No two bodies are equal, so a revision
    /// may be a hash of the body.
    fn put(
        &self,
        key: &str,
        content: &Content,
        replaces: Option<&Revision>,
    ) -> impl Future<Output = Result<Option<Revision>, Failure>> + Send;

    /// Lists all objects of a directory, in any order.
    fn list(&self, directory: &str) -> impl Future<Output = Result<Vec<Listed>, Failure>> + Send;

    /// Lists at least the objects of a directory whose names begin with `prefix`. Implement it if that costs
    /// less than listing all.
    fn list_prefix(
        &self,
        directory: &str,
        prefix: &str,
    ) -> impl Future<Output = Result<Vec<Listed>, Failure>> + Send {
        let _unused = prefix;
        self.list(directory)
    }

    /// Deletes the object if it has this revision, and returns whether it did. A store may ignore the
    /// revision unless it claims [`Features::keyed_locks`].
    fn delete(&self, key: &str, revision: &Revision) -> impl Future<Output = Result<bool, Failure>> + Send;

    /// Reports the changes in these directories until it cannot continue. Called only if the store claims
    /// [`Features::watch`].
    fn watch(
        &self,
        directories: &[&str],
        report: &(dyn Fn(Change<'_>) + Send + Sync),
    ) -> impl Future<Output = Failure> + Send {
        let _unused = (directories, report);
        std::future::ready(Failure::new(FailureKind::Unsuitable, Effect::None, "this store has no watch"))
    }

    /// A request got no reply in time. Later requests should use new connections, because the pooled ones may
    /// be half-open.
    fn reconnect(&self) {}

    /// How much longer the server wants no requests, and the refusal in which it said so. Only renewals are
    /// sent meanwhile.
    fn retry_after(&self) -> Option<(Duration, Failure)> {
        None
    }

    /// Like [`retry_after`](Self::retry_after), for one kind of request. Simba calls only this. The default
    /// pauses all kinds together; implement it if the server may refuse one kind and serve the others.
    fn retry_after_for(&self, kind: RequestKind) -> Option<(Duration, Failure)> {
        let _unused = kind;
        self.retry_after()
    }

    /// Checks the store's settings and permissions for `simba doctor`, and says what its tokens survive.
    fn examine(&self) -> impl Future<Output = Examination> + Send;

    /// What `simba schema` prints.
    fn schema(&self) -> Option<Schema> {
        None
    }
}

/// The kinds of requests that a server may throttle separately.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum RequestKind {
    /// A read, write or delete of one object. Renewals and claims need only these.
    Object,
    /// A listing, or a read of several objects.
    List,
    /// A watch.
    Watch,
}

/// The options and limits of an [`ObjectStore`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Features {
    /// The store implements [`ObjectStore::watch`].
    pub watch: bool,
    /// Objects can be deleted without losing their tokens: deletes are conditional, a deleted object cannot
    /// be replaced, and each revision has a [`number`](Revision::number).
    pub keyed_locks: bool,
    /// How many objects one request of [`ObjectStore::get_many`] reads. The default is 1.
    pub read_batch: usize,
    /// The least time between two attempts for a lease. The default is one second.
    pub min_poll_interval: Duration,
    /// Every server of this kind obeys the conditions of writes. Otherwise each process tests that with three
    /// more writes, and the first ones on a store also with simultaneous writes.
    pub obeys_conditions: bool,
}

impl Default for Features {
    fn default() -> Self {
        Self {
            watch: false,
            keyed_locks: false,
            read_batch: 1,
            min_poll_interval: Duration::from_secs(1),
            obeys_conditions: false,
        }
    }
}

/// The version of an object, such as an ETag.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Revision {
    /// What the store needs for a conditional write.
    pub tag: String,
    /// The number of the write, if the store numbers all its writes in rising order. Tokens then rise even if
    /// an object is deleted.
    pub number: Option<u64>,
    /// What tells the object from a copy of it. A copy on another server has unrelated numbers.
    pub object_id: Option<String>,
}

impl Revision {
    /// Creates a revision without a number.
    pub fn new(tag: impl Into<String>) -> Self {
        Self { tag: tag.into(), number: None, object_id: None }
    }
}

/// An object as it was read.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Object {
    /// The body as it was written.
    pub body: String,
    /// Its revision.
    pub revision: Revision,
    /// The time since its last write by the server's own timestamps, rounded up by at most two seconds. It is
    /// only a hint. Without it the writer's wall clock is compared with the reader's.
    pub age: Option<Duration>,
}

impl Object {
    /// Creates an object of unknown age.
    pub fn new(body: impl Into<String>, revision: Revision) -> Self {
        Self { body: body.into(), revision, age: None }
    }
}

/// What to write.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Content {
    /// The body. A store needs to keep nothing else.
    pub body: String,
    /// The node that holds this lease or session, for the store's own tools.
    pub holder: Option<String>,
}

/// An entry of a directory.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Listed {
    /// The key, with its directory.
    pub key: String,
    /// As [`Object::age`].
    pub age: Option<Duration>,
    /// The object, if the listing contains it. That saves a read.
    pub object: Option<Object>,
}

impl Listed {
    /// Creates an entry that has only its key.
    pub fn new(key: impl Into<String>) -> Self {
        Self { key: key.into(), age: None, object: None }
    }
}

/// What a watch reports. It only speeds up candidates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change<'a> {
    /// The watch has begun, and may have missed earlier changes.
    Began,
    /// An object was replaced or deleted.
    Object {
        /// Its key.
        key: &'a str,
        /// Its new body; `None` if it was deleted.
        body: Option<&'a str>,
    },
}
