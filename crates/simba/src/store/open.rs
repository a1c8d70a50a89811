//! Opening the store at a URL.

use simba_backend::{DynBackend, Schema};
use std::sync::Arc;

use super::{
    kinds::{KINDS, StoreKind},
    options::StoreOptions,
    servers,
    usual_url::usual_url,
};
use crate::error::Error;

/// Returns the store at a URL, without connecting to it. See [`Simba::connect`](crate::Simba::connect) for
/// the URLs.
///
/// # Errors
/// [`Error::Url`] or [`Error::StoreNotCompiled`], whose texts never show a password. [`Error::Store`] if the
/// store is known to be unusable without connecting.
///
/// ```
/// # #[cfg(feature = "memory")] {
/// let store = simba::connecting::open_store("memory:", &simba::StoreOptions::default())?;
/// assert!(store.schema().is_none());
/// # }
/// # Ok::<(), simba::Error>(())
/// ```
pub fn open_store(url: &str, options: &StoreOptions) -> Result<Arc<dyn DynBackend>, Error> {
    let url = &*usual_url(url)?;
    // An unknown scheme is shown. In a list such as `host=db password=a:b` it would include the password.
    let Some((scheme, _rest)) = url.split_once(':').filter(|(scheme, _)| !scheme.contains(['=', '@'])) else {
        return Err(refuse("a store URL must begin with a scheme and a colon, such as sqlite: or postgres:"));
    };

    if let Some(open) = servers::registered(scheme) {
        return open(url, options);
    }

    let kind = KINDS.iter().find(|kind| kind.schemes.contains(&scheme));
    match kind.map(|kind| kind.feature) {
        #[cfg(feature = "memory")]
        Some("memory") => memory(_rest),
        #[cfg(feature = "sqlite")]
        Some("sqlite") => sqlite(url, options),
        #[cfg(feature = "postgres")]
        Some("postgres") => servers::open(url, options, simba_sql::postgres::into_dyn),
        #[cfg(feature = "mysql")]
        Some("mysql") => servers::open(url, options, simba_sql::mysql::into_dyn),
        #[cfg(feature = "redis")]
        Some("redis") => servers::open(url, options, simba_redis::into_dyn),
        #[cfg(feature = "etcd")]
        Some("etcd") => servers::open(url, options, simba_etcd::into_dyn),
        #[cfg(feature = "zookeeper")]
        Some("zookeeper") => servers::open(url, options, simba_zookeeper::into_dyn),
        #[cfg(feature = "kubernetes")]
        Some("kubernetes") => servers::open(url, options, simba_kubernetes::into_dyn),
        #[cfg(feature = "bucket")]
        Some("bucket") => servers::open(url, options, simba_bucket::into_dyn),
        _ => {
            let shown: String = scheme.chars().take(40).collect();
            Err(match kind {
                Some(_) => {
                    Error::StoreNotCompiled(refusal(&format!("{shown:?} is not compiled into this program")))
                }
                None => refuse(&format!("{shown:?} is not a known store type")),
            })
        }
    }
}

/// Returns the tables that Simba uses in this kind of store, or `None` if it uses none. It opens nothing, and
/// the store need not exist.
///
/// # Errors
/// [`Error::Url`], whose text never shows a password.
///
/// ```
/// # #[cfg(feature = "sqlite")] {
/// let schema = simba::connecting::store_schema("sqlite:/nowhere/simba.db")?.expect("tables");
/// assert!(schema.sql.contains("create table if not exists simba_lease"));
/// # }
/// # Ok::<(), simba::Error>(())
/// ```
pub fn store_schema(url: &str) -> Result<Option<Schema>, Error> {
    #[cfg(feature = "sqlite")]
    if usual_url(url)?.starts_with("sqlite:") {
        return Ok(Some(simba_sql::sqlite::schema::schema()));
    }
    // The password may come from elsewhere.
    Ok(open_store(url, &StoreOptions::default().password(|| Ok(String::new())))?.schema())
}

fn refuse(what: &str) -> Error {
    Error::Url(refusal(what))
}

/// Never shows the URL itself, which may hold a password.
fn refusal(what: &str) -> Box<str> {
    let list = |wanted: bool, show: fn(&StoreKind) -> String| {
        let found: Vec<_> = KINDS.iter().filter(|kind| kind.is_enabled == wanted).map(show).collect();
        if found.is_empty() { "none".to_owned() } else { found.join(", ") }
    };
    let enabled = list(true, |kind| format!("{:?}", kind.example).replace(' ', "\", \""));
    let absent = list(false, |kind| format!("{0} (feature \"{0}\" of simba-lease)", kind.feature));
    format!("{what}; this program supports: {enabled}; not compiled in: {absent}").into()
}

#[cfg(feature = "memory")]
fn memory(rest: &str) -> Result<Arc<dyn DynBackend>, Error> {
    use crate::clock::{BootClock, Clock};

    if !rest.is_empty() {
        return Err(refuse("a memory store takes no name, because each one is new; write memory:"));
    }
    Ok(simba_memory::into_dyn(simba_memory::MemoryBackend::new(|| BootClock.now().as_nanos())))
}

#[cfg(feature = "sqlite")]
fn sqlite(url: &str, options: &StoreOptions) -> Result<Arc<dyn DynBackend>, Error> {
    // This may be the URL of a server, with a password that must not be shown.
    if simba_backend::trim_url(url).starts_with("sqlite://") && url.contains('@') {
        return Err(refuse("a SQLite URL takes no user or host; write sqlite:/absolute/path.db"));
    }
    let config = configured!(simba_sql::sqlite::SqliteConfig, url, options, create);
    let store = simba_sql::sqlite::SqliteBackend::new(config.sharing(options.sqlite_sharing))?;
    Ok(simba_sql::sqlite::into_dyn(store))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_lists_what_there_is_and_never_shows_a_secret() {
        for url in ["cassandra://app:hunter2@db/app", "hunter2", "", ":", "sqlite2:hunter2"] {
            let error = open_store(url, &StoreOptions::default()).unwrap_err().to_string();
            assert!(!error.contains("hunter2"), "{error}");
            assert!(error.contains("not compiled in:"), "{error}");
        }
        let error = open_store("mongo:x", &StoreOptions::default()).unwrap_err().to_string();
        assert!(error.contains("\"mongo\" is not a known store type"), "{error}");
    }

    #[cfg(feature = "etcd")]
    #[test]
    fn a_namespace_is_named_once() {
        let space = |text: &str| StoreOptions::default().namespace(text.parse().unwrap());
        assert!(open_store("etcd://h/staging", &space("staging")).is_ok());
        assert!(open_store("etcd://h", &space("staging")).is_ok());
        let error = open_store("etcd://h/live", &space("staging")).unwrap_err().to_string();
        assert!(error.contains("live") && error.contains("staging"), "{error}");
    }

    #[cfg(feature = "sqlite")]
    #[test]
    fn a_server_like_url_of_a_file_does_not_show_its_password() {
        let error =
            open_store("sqlite://app:hunter2@db/app", &StoreOptions::default()).unwrap_err().to_string();
        assert!(!error.contains("hunter2") && error.contains("sqlite:/absolute/path.db"), "{error}");
    }

    #[cfg(not(feature = "sqlite"))]
    #[test]
    fn a_kind_that_is_left_out_is_named_with_its_feature() {
        let error = open_store("sqlite:/tmp/x", &StoreOptions::default()).unwrap_err();
        assert_eq!(error.kind(), crate::ErrorKind::StoreNotCompiled);

        let error = error.to_string();
        assert!(error.contains("\"sqlite\" is not compiled into this program"), "{error}");
        assert!(error.contains("sqlite (feature \"sqlite\" of simba-lease)"), "{error}");
    }
}
