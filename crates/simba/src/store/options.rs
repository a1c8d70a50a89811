//! The options of a store that are not part of its URL.

use simba_backend::Namespace;
use simba_connect::{
    credentials::{PasswordSource, run},
    platform::shell,
};
use std::{fmt, io, panic::AssertUnwindSafe, sync::Arc};

/// Options for [`Simba::builder_with`](crate::Simba::builder_with), in addition to the store's URL.
///
/// ```
/// let options = simba::StoreOptions::default().namespace("staging".parse()?).create(false);
/// # let _options = options;
/// # Ok::<(), simba::NameError>(())
/// ```
#[derive(Clone)]
#[must_use = "options do nothing by themselves"]
pub struct StoreOptions {
    pub(crate) namespace: Option<Namespace>,
    pub(super) create: bool,
    pub(super) renewed_url: Option<UrlReader>,
    pub(super) password_source: PasswordSource,
    #[cfg(feature = "sqlite")]
    pub(super) sqlite_sharing: crate::sqlite::Sharing,
}

/// Reads the URL as it is now.
pub(super) type UrlReader = Arc<AssertUnwindSafe<Box<dyn Fn() -> io::Result<String> + Send + Sync>>>;

impl fmt::Debug for StoreOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StoreOptions")
            .field("namespace", &self.namespace)
            .field("create", &self.create)
            .field("renewed_url", &self.renewed_url.is_some())
            .finish_non_exhaustive()
    }
}

impl Default for StoreOptions {
    fn default() -> Self {
        Self {
            namespace: None,
            create: true,
            renewed_url: None,
            password_source: PasswordSource::default(),
            #[cfg(feature = "sqlite")]
            sqlite_sharing: crate::sqlite::Sharing::default(),
        }
    }
}

impl StoreOptions {
    /// Separates the names from those of other namespaces in the same store.
    pub fn namespace(mut self, namespace: Namespace) -> Self {
        self.namespace = Some(namespace);
        self
    }

    /// Whether the first session creates missing tables or a missing file. The default is `true`.
    pub const fn create(mut self, create: bool) -> Self {
        self.create = create;
        self
    }

    /// When a SQLite store shares its file with an application. Other stores ignore it.
    #[cfg(feature = "sqlite")]
    pub const fn sqlite_sharing(mut self, sharing: crate::sqlite::Sharing) -> Self {
        self.sqlite_sharing = sharing;
        self
    }

    /// The [namespace](Self::namespace), for a [`ServerStore`](super::ServerStore).
    #[must_use]
    pub const fn namespace_set(&self) -> Option<&Namespace> {
        self.namespace.as_ref()
    }

    /// Whether to [create](Self::create) a missing store, for a [`ServerStore`](super::ServerStore).
    #[must_use]
    pub const fn creates(&self) -> bool {
        self.create
    }

    /// The source of the [passwords](Self::password), for a [`ServerStore`](super::ServerStore).
    #[must_use]
    pub const fn password_source(&self) -> &PasswordSource {
        &self.password_source
    }

    /// Takes the store's password from a function instead of the URL, for passwords that expire, such as the
    /// tokens of a cloud's IAM.
    ///
    /// `fetch` may block. It is called before the first login, every five minutes, and after the store has
    /// refused a login, with backoff. While it is slow or fails, logins use the last password. SQLite,
    /// Kubernetes and buckets have no password, and never call it.
    ///
    /// ```
    /// let options = simba::StoreOptions::default().password(|| std::fs::read_to_string("/run/secrets/db"));
    /// # let _options = options;
    /// ```
    pub fn password(mut self, fetch: impl Fn() -> io::Result<String> + Send + Sync + 'static) -> Self {
        self.password_source = PasswordSource::new(fetch);
        self
    }

    /// Like [`password`](Self::password), with a shell command that prints the password. It is killed after a
    /// minute, with its children.
    pub fn password_command(self, command: impl Into<String>) -> Self {
        let command: String = command.into();
        self.password(move || {
            run(&mut shell(&command), false)
                .map_err(|error| io::Error::other(format!("the password command failed: {error}")))
        })
    }

    /// Reloads the store's URL after the store has denied access, so that a rotated password takes effect
    /// without a restart, and open sessions continue.
    ///
    /// `read` returns the current URL. It may block, and is called at most once a second. Only the
    /// credentials, the hosts and the TLS parameters may change, and one host must stay. For another store,
    /// or other parameters, restart the program.
    ///
    /// ```
    /// # #[cfg(feature = "memory")] {
    /// # let file = std::env::temp_dir().join(format!("simba-url-{}", std::process::id()));
    /// # std::fs::write(&file, "memory:")?;
    /// let url = std::fs::read_to_string(&file)?;
    /// let options = simba::StoreOptions::default().renewed_url(move || std::fs::read_to_string(&file));
    /// let simba = simba::Simba::builder_with(url.trim(), &options)?.build()?;
    /// # }
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    pub fn renewed_url(mut self, read: impl Fn() -> io::Result<String> + Send + Sync + 'static) -> Self {
        self.renewed_url = Some(Arc::new(AssertUnwindSafe(Box::new(read))));
        self
    }

    /// Gives the URL's user a placeholder for a password that comes from elsewhere. The URLs of etcd and
    /// ZooKeeper have no user without a password.
    #[cfg(any(feature = "etcd", feature = "zookeeper"))]
    pub(super) fn with_placeholder_password(&self, url: &str) -> String {
        match url.split_once('@') {
            Some((login, rest)) if self.password_source.is_set() && login.matches(':').count() == 1 => {
                format!("{login}:-@{rest}")
            }
            _ => url.to_owned(),
        }
    }
}

/// The configuration that a URL holds, with the options that this kind of store has.
#[cfg(any(
    feature = "sqlite",
    feature = "postgres",
    feature = "mysql",
    feature = "redis",
    feature = "etcd",
    feature = "zookeeper",
    feature = "kubernetes",
    feature = "bucket"
))]
macro_rules! configured {
    ($config:ty, $url:expr, $options:expr $(, $option:ident)*) => {{
        let config = <$config>::from_url($url).map_err(|error| Error::Url(error.to_string().into()))?;
        $(let config = config.$option($options.$option.clone());)*
        match &$options.namespace {
            Some(namespace) => config.namespace(namespace.clone()),
            None => config,
        }
    }};
}
