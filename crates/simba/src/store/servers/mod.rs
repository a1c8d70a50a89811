//! Stores on servers: how to open each, and how to reopen it with reloaded credentials.

mod reload;
mod same_store;

use simba_backend::DynBackend;
use std::sync::{Arc, Mutex};

pub use self::reload::ServerStore;
use self::reload::{IntoDyn, OpenStore, ReloadingStore};
use super::{kinds::KINDS, options::StoreOptions};
use crate::{error::Error, runtime::wait::lock};

type Open = fn(&str, &StoreOptions) -> Result<Arc<dyn DynBackend>, Error>;

/// The stores of other crates, by their URL schemes.
static REGISTERED: Mutex<Vec<(&str, Open)>> = Mutex::new(Vec::new());

/// Makes URLs with this scheme open a store of another crate, in the whole process. Like the built-in stores,
/// it then gets the settings, [reloaded credentials](StoreOptions::renewed_url) and protection from panics in
/// its driver.
///
/// # Errors
/// [`Error::Url`] if another store has the scheme.
pub fn register_store<S: ServerStore>(scheme: &'static str) -> Result<(), Error> {
    let mut stores = lock(&REGISTERED);
    if KINDS.iter().any(|kind| kind.schemes.contains(&scheme))
        || stores.iter().any(|(taken, _)| *taken == scheme)
    {
        let text = format!(
            "cannot register the URL scheme {scheme:?}: another store already uses it; choose another scheme"
        );
        return Err(Error::Url(text.into()));
    }
    stores.push((scheme, |url, options| open::<S>(url, options, |store| Arc::new(store))));
    Ok(())
}

pub(super) fn registered(scheme: &str) -> Option<Open> {
    lock(&REGISTERED).iter().find(|(known, _)| *known == scheme).map(|(_, open)| *open)
}

/// Returns the store at the URL of a server, without connecting to it.
pub(super) fn open<S: ServerStore>(
    url: &str,
    options: &StoreOptions,
    into_dyn: IntoDyn<S>,
) -> Result<Arc<dyn DynBackend>, Error> {
    let options = &StoreOptions { password_source: options.password_source.unshared(), ..options.clone() };
    Ok(ReloadingStore::wrap(OpenStore::at(url, options, None, into_dyn)?, options))
}

#[cfg(feature = "postgres")]
impl ServerStore for simba_sql::postgres::PostgresBackend {
    fn at(url: &str, options: &StoreOptions, before: Option<&Self>) -> Result<Self, Error> {
        let config = configured!(simba_sql::postgres::PostgresConfig, url, options, create, password_source);
        Ok(match before {
            Some(before) => before.renewed(config),
            None => Self::new(config),
        }?)
    }
}

#[cfg(feature = "mysql")]
impl ServerStore for simba_sql::mysql::MysqlBackend {
    fn at(url: &str, options: &StoreOptions, _before: Option<&Self>) -> Result<Self, Error> {
        Ok(Self::new(configured!(simba_sql::mysql::MysqlConfig, url, options, create, password_source))?)
    }
}

#[cfg(feature = "redis")]
impl ServerStore for simba_redis::RedisBackend {
    fn at(url: &str, options: &StoreOptions, before: Option<&Self>) -> Result<Self, Error> {
        let config = configured!(simba_redis::RedisConfig, url, options, password_source);
        Ok(match before {
            Some(before) => before.renewed(config),
            None => Self::new(config),
        }?)
    }
}

#[cfg(feature = "etcd")]
impl ServerStore for simba_etcd::EtcdBackend {
    fn at(url: &str, options: &StoreOptions, before: Option<&Self>) -> Result<Self, Error> {
        use simba_etcd::EtcdConfig;

        let url: &str = &options.with_placeholder_password(url);
        let config = EtcdConfig::from_url(url).map_err(|error| Error::Url(error.to_string().into()))?;
        if let (Some(there), Some(here)) = (config.namespace_set(), &options.namespace)
            && there != here
        {
            let text = format!(
                "the URL of the etcd store has the namespace {there}, but the namespace {here} is set too; set only one"
            );
            return Err(Error::Url(text.into()));
        }
        let config = configured!(EtcdConfig, url, options, password_source);
        Ok(match before {
            Some(before) => before.renewed(config),
            None => Self::new(config),
        }?)
    }
}

#[cfg(feature = "zookeeper")]
impl ServerStore for simba_zookeeper::ZooKeeperBackend {
    fn at(url: &str, options: &StoreOptions, before: Option<&Self>) -> Result<Self, Error> {
        let url: &str = &options.with_placeholder_password(url);
        let config = configured!(simba_zookeeper::ZooKeeperConfig, url, options, create, password_source);
        Ok(match before {
            Some(before) => before.renewed(config),
            None => Self::new(config),
        }?)
    }
}

#[cfg(feature = "kubernetes")]
impl ServerStore for simba_kubernetes::KubernetesBackend {
    fn at(url: &str, options: &StoreOptions, before: Option<&Self>) -> Result<Self, Error> {
        let leases =
            simba_kubernetes::Leases::new(configured!(simba_kubernetes::KubernetesConfig, url, options));
        Ok(match before {
            Some(before) => before.reloaded(leases),
            None => Self::new(leases),
        })
    }
}

#[cfg(feature = "bucket")]
impl ServerStore for simba_bucket::BucketBackend {
    fn at(url: &str, options: &StoreOptions, before: Option<&Self>) -> Result<Self, Error> {
        let bucket = simba_bucket::Bucket::new(configured!(simba_bucket::BucketConfig, url, options))?;
        Ok(match before {
            Some(before) => before.reloaded(bucket),
            None => Self::new(bucket),
        })
    }
}
