//! Where a URL leads, on any built-in store. Whatever compares stores does so here.

use simba_backend::Namespace;
use simba_connect::Destination;

use super::{kinds::KINDS, options::StoreOptions, usual_url::usual_url};
use crate::error::Error;

/// Returns where a URL leads, without connecting. It is `None` for an invalid URL, for `memory:`, and for the
/// stores of other crates.
///
/// ```
/// # #[cfg(feature = "postgres")] {
/// let at = |url: &str| simba::destination(url, None).expect("a valid URL");
/// let store = at("postgres://app@db/app");
///
/// assert!(store.is_same_store(&at("postgresql://ops@db:5432?dbname=app")));
/// assert!(!store.is_same_store(&at("postgres://app@db/app?schema=leases")));
/// # }
/// ```
#[must_use]
pub fn destination(url: &str, namespace: Option<&Namespace>) -> Option<Destination> {
    // The password may come from elsewhere.
    let mut options = StoreOptions::default().password(|| Ok(String::new()));
    options.namespace = namespace.cloned();

    ask_store(&usual_url(url).ok()?, &options).ok()?
}

fn ask_store(url: &str, options: &StoreOptions) -> Result<Option<Destination>, Error> {
    let (scheme, _) = url.split_once(':').unwrap_or_default();
    let kind = KINDS.iter().find(|kind| kind.schemes.contains(&scheme));

    Ok(match kind.map(|kind| kind.feature) {
        Some("sqlite") => sqlite_file(url)
            .map(|file| Destination::new("sqlite", [file.display()]).within(options.namespace.as_ref())),
        #[cfg(feature = "postgres")]
        Some("postgres") => {
            Some(configured!(simba_sql::postgres::PostgresConfig, url, options).destination())
        }
        #[cfg(feature = "mysql")]
        Some("mysql") => Some(configured!(simba_sql::mysql::MysqlConfig, url, options).destination()),
        #[cfg(feature = "redis")]
        Some("redis") => Some(configured!(simba_redis::RedisConfig, url, options).destination()),
        #[cfg(feature = "etcd")]
        Some("etcd") => {
            let url = &options.with_placeholder_password(url);
            Some(configured!(simba_etcd::EtcdConfig, url, options).destination())
        }
        #[cfg(feature = "zookeeper")]
        Some("zookeeper") => {
            let url = &options.with_placeholder_password(url);
            Some(configured!(simba_zookeeper::ZooKeeperConfig, url, options).destination())
        }
        #[cfg(feature = "kubernetes")]
        Some("kubernetes") => {
            Some(configured!(simba_kubernetes::KubernetesConfig, url, options).destination())
        }
        #[cfg(feature = "bucket")]
        Some("bucket") => Some(configured!(simba_bucket::BucketConfig, url, options).destination()),
        _ => None,
    })
}

/// A SQLite URL has no parameters.
fn sqlite_file(url: &str) -> Option<std::path::PathBuf> {
    cfg_select! {
        feature = "sqlite" => std::path::absolute(simba_sql::sqlite::SqliteConfig::from_url(url).ok()?.path()).ok(),
        _ => Some(url).and(None),
    }
}

#[cfg(test)]
#[cfg(all(
    feature = "sqlite",
    feature = "postgres",
    feature = "mysql",
    feature = "redis",
    feature = "etcd",
    feature = "zookeeper",
    feature = "kubernetes",
    feature = "bucket"
))]
mod tests {
    use super::*;

    /// Each line is a store, with the spellings of its URL.
    const STORES: &str = "\
        postgres://a@db/app postgresql://b:s@DB:5432/app?broadcast=off&terminate=off&sslmode=require&application_name=x \
            postgres://app@db postgres:///?host=db&user=a&dbname=app postgres://a@x,db/app?schema=public
        postgres://a@db/app?schema=leases postgres://a@db/app?options=-csearch_path%3Dleases,public
        postgres://a@db/app?schema=Leases
        postgres://a@db/app?dbname=other postgres://other@db postgres://app@db?user=other
        postgres://a@db/app?port=6000 postgres://a@db:6000/app
        postgres://a@db/app?host=localhost postgres://a@db/app?hostaddr=127.0.0.1
        postgres://a@/app?host=/nowhere postgres://a@%2Fnowhere/app
        postgres://a@/app?host=/nowhere&port=6000
        mysql://a@db/app mariadb://b:s@DB:3306/app?sslMode=REQUIRED&terminate=off&broadcast=off
        mysql://a@db/other
        mysql://a@localhost/app?socket=/nowhere/x mysql://a@/app?unix_socket=/nowhere/x
        mysql://a@localhost/app?socket=/nowhere/y
        redis://db valkeys://a@db:6379/0?tokens=clock&broadcast=off&prefix=simba:
        redis://db/1 redis://db?db=1
        redis://db?prefix=x
        redis+sentinel://a,b/main redis+sentinel://b/main/0
        redis+sentinel://a,b/other
        etcd://a,b etcds://u@b?versions=any&prefix=simba/ http://b:2379
        etcd://a/staging
        etcd://a?prefix=x
        zk://a zks://u@a/simba?tick=500 a:2181
        zk://a/x
        k8s:a?kubeconfig=/nowhere/x kubernetes://a?kubeconfig=/nowhere/x
        k8s:b?kubeconfig=/nowhere/x
        k8s:a?kubeconfig=/nowhere/y
        k8s:a?kubeconfig=/nowhere/x&context=c
        k8s:a?kubeconfig=/nowhere/x&server=https://b
        s3://b s3://key:secret@b/simba?region=x&ca=/x
        s3://b/x
        s3://b?endpoint=https://h s3://b?endpoint=https://H:443/
        gs://b
        az://one:key@b az://one:rotated@b
        az://two:key@b
        sqlite:/nowhere/x.db sqlite:///nowhere/x.db
        sqlite:/nowhere/X.db";

    #[test]
    fn urls_are_the_same_store_only_if_they_lead_to_the_same_leases() {
        let at = |url: &str| destination(url, None).expect(url);
        let urls = || STORES.lines().flat_map(|store| store.split_whitespace().map(move |url| (store, url)));

        for (store, url) in urls() {
            let one = at(url);
            for (other_store, other_url) in urls() {
                let other = at(other_url);
                let shares_key = one.keys().any(|key| other.keys().any(|other| key == other));

                assert_eq!(one.is_same_store(&other), store == other_store, "{url} {other_url}");
                assert_eq!(shares_key, store == other_store, "{url} {other_url}");
            }

            let in_namespace = destination(url, Some(&"tests".parse().unwrap())).unwrap();
            assert!(!one.is_same_store(&in_namespace), "{url}");
        }
    }
}
