//! The URLs of stores as other clients of the same servers write them.
//!
//! | written | by | means |
//! |---|---|---|
//! | `http://a:2379,https://b:2379`, `a:2379,b:2379` | etcd's clients | `etcd://` or `etcds://` and the hosts |
//! | `etcd://` without a host | | what `ETCDCTL_ENDPOINTS` and etcdctl's other variables say |
//! | `a:2181,b:2181/path` | ZooKeeper's clients | `zk://` and the same |
//! | `postgresql+asyncpg://..` | SQLAlchemy | the same without the driver; see `driver_url.rs` |
//!
//! All that follows sees only Simba's own form. So one store has one name, however it is written.

use std::env;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use simba_backend::trim_url;

use super::driver_url::without_driver;
use crate::error::Error;

/// Normalizes a store's URL, and removes stray characters from copy and paste. It also accepts the connection
/// strings of other etcd and ZooKeeper clients, such as `https://one:2379,https://two:2379` and
/// `zk1:2181,zk2:2181/app`, and the URLs of SQLAlchemy, such as `postgresql+asyncpg://app@db/app`. Other
/// input is returned unchanged.
///
/// # Errors
/// [`Error::Url`] for hosts that do not show which kind of store they are. Its text never shows a password.
///
/// ```
/// assert_eq!(simba::usual_url("http://one:2379,http://two:2379")?, "etcd://one:2379,two:2379");
/// assert_eq!(simba::usual_url("zk1:2181,zk2:2181/app")?, "zk://zk1:2181,zk2:2181/app");
/// # Ok::<(), simba::Error>(())
/// ```
pub fn usual_url(url: &str) -> Result<String, Error> {
    usual(trim_url(url), |name| env::var(name).ok().filter(|value| !value.is_empty()))
}

fn refuse(why: &str) -> Error {
    Error::Url(why.into())
}

fn usual(url: &str, variable: impl Fn(&str) -> Option<String>) -> Result<String, Error> {
    if let Some(url) = without_driver(url, &variable)? {
        return Ok(url);
    }

    let etcdctl = variable("ETCDCTL_ENDPOINTS");
    let etcdctl = etcdctl.as_deref().map(trim_url);
    if let Some(behind) = without_hosts(url) {
        return match etcdctl {
            Some(endpoints) => of_etcdctl(endpoints, behind, url.starts_with("etcds"), variable),
            None => Err(refuse(
                "the URL of the etcd store has no host, and ETCDCTL_ENDPOINTS is not set; write etcd://host:2379",
            )),
        };
    }
    if etcdctl == Some(url) {
        return of_etcdctl(url, "", false, variable);
    }

    if url.starts_with("http://") || url.starts_with("https://") {
        let (hosts, is_encrypted) = endpoints(url)?;
        return Ok(format!("{}://{hosts}", if is_encrypted == Some(true) { "etcds" } else { "etcd" }));
    }

    // ZooKeeper's clients accept spaces after the commas.
    let compact = url.replace(", ", ",");
    match hosts_alone(&compact) {
        None => Ok(url.to_owned()),
        Some(Servers::Etcd) => Ok(format!("etcd://{compact}")),
        Some(Servers::ZooKeeper) => Ok(format!("zk://{compact}")),
        Some(Servers::Unknown) => Err(refuse(
            "the store URL has hosts but no scheme; write postgres://, mysql://, redis://, etcd:// or zk:// before them",
        )),
    }
}

/// If an etcd URL has no hosts, returns the rest of it: the namespace and the parameters.
fn without_hosts(url: &str) -> Option<&str> {
    let rest = url.strip_prefix("etcd:").or_else(|| url.strip_prefix("etcds:"))?;
    let rest = rest.trim_prefix("//");
    (rest.is_empty() || rest.starts_with(['/', '?'])).then_some(rest)
}

/// The URL for etcdctl's own variables. `behind` has the namespace and the parameters.
fn of_etcdctl(
    hosts: &str,
    behind: &str,
    needs_tls: bool,
    variable: impl Fn(&str) -> Option<String>,
) -> Result<String, Error> {
    let (hosts, is_encrypted) = endpoints(hosts)?;
    let files = [("ca", "ETCDCTL_CACERT"), ("cert", "ETCDCTL_CERT"), ("key", "ETCDCTL_KEY")];
    let files: Vec<_> = files.into_iter().filter_map(|(name, from)| Some((name, variable(from)?))).collect();
    let is_secure =
        variable("ETCDCTL_INSECURE_TRANSPORT").is_some_and(|value| value.starts_with(['f', 'F', '0']));
    let is_encrypted = needs_tls || is_encrypted.unwrap_or(is_secure || !files.is_empty());

    let mut url = if is_encrypted { "etcds://" } else { "etcd://" }.to_owned();
    if let Some(user) = variable("ETCDCTL_USER") {
        let (user, password) = match (variable("ETCDCTL_PASSWORD"), user.split_once(':')) {
            (Some(password), _) => (user, password),
            (None, Some((user, password))) => (user.to_owned(), password.to_owned()),
            (None, None) => {
                return Err(refuse(
                    "ETCDCTL_USER contains no password; set ETCDCTL_PASSWORD, or write user:password",
                ));
            }
        };
        url += &format!("{}:{}@", escaped(&user), escaped(&password));
    }
    url += &format!("{hosts}{behind}");

    // etcdctl does not look at the files either if no endpoint speaks TLS. Those of the URL take precedence.
    let is_given = |name: &str| behind.split(['?', '&']).any(|one| one.starts_with(&format!("{name}=")));
    for (name, path) in files.iter().filter(|(name, _)| is_encrypted && !is_given(name)) {
        let before = if url.contains('?') { '&' } else { '?' };
        url += &format!("{before}{name}={}", escaped(path));
    }

    Ok(url)
}

/// Returns etcd's endpoints without their schemes, and whether the schemes ask for TLS.
fn endpoints(text: &str) -> Result<(String, Option<bool>), Error> {
    let scheme = |text: &str| {
        text.starts_with("https://").then_some(true).or(text.starts_with("http://").then_some(false))
    };
    let without = |text: &str| text.split_once("://").map_or(text, |(_, rest)| rest).to_owned();

    let mut is_encrypted = scheme(text);
    let whole = without(text);
    let (login, hosts) =
        whole.rsplit_once('@').map_or((None, &*whole), |(login, hosts)| (Some(login), hosts));

    let mut plain = Vec::new();
    for endpoint in hosts.split(',').map(str::trim) {
        if let (Some(one), Some(other)) = (is_encrypted, scheme(endpoint))
            && one != other
        {
            return Err(refuse("the etcd endpoints mix http and https; use the same scheme for all"));
        }
        is_encrypted = is_encrypted.or(scheme(endpoint));

        let host = without(endpoint).trim_end_matches('/').to_owned();
        if !has_port(&host) {
            return Err(refuse("an etcd endpoint needs a port; write http://host:2379, or etcd://host"));
        }
        plain.push(host);
    }

    let login = login.map_or_default(|login| format!("{login}@"));
    Ok((login + &plain.join(","), is_encrypted))
}

/// Whether the host at the beginning of a text has a port.
fn has_port(text: &str) -> bool {
    let host = text.split(['/', '?']).next().unwrap_or_default();
    host.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok())
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Servers {
    Etcd,
    ZooKeeper,
    Unknown,
}

/// Guesses the kind of store from a text that has only hosts with ports, and perhaps a path.
fn hosts_alone(text: &str) -> Option<Servers> {
    let (hosts, path) = text.split_once('/').map_or((text, None), |(hosts, path)| (hosts, Some(path)));
    let port = |host: &str| {
        let (name, port) = host.rsplit_once(':')?;
        let fits = |c: char| c.is_ascii_alphanumeric() || "._-[]:".contains(c);
        (!name.is_empty() && name.chars().all(fits)).then(|| port.parse::<u16>().ok())?
    };
    let ports: Vec<u16> = hosts.split(',').map(port).collect::<Option<_>>()?;

    // These look like `host:port`, but begin with a scheme.
    if ["sqlite:", "memory:", "k8s:"].iter().any(|kind| text.starts_with(kind)) {
        return None;
    }

    match ports.first()? {
        2379 => Some(Servers::Etcd),
        2181 => Some(Servers::ZooKeeper),
        // The ports of other stores, whose own error messages give advice.
        3306 | 5432 | 6379 | 26379 => None,
        // Only the clients of ZooKeeper write a path behind bare hosts.
        _ if path.is_some() => Some(Servers::ZooKeeper),
        _ => Some(Servers::Unknown),
    }
}

/// Writes each character as `%XX` that could mean something in a URL.
fn escaped(text: &str) -> String {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

    utf8_percent_encode(text, RESERVED).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    const ETCDCTL: [(&str, &str); 5] = [
        ("ETCDCTL_ENDPOINTS", "https://a:2379,https://b:2379"),
        ("ETCDCTL_USER", "app:p@ss/w"),
        ("ETCDCTL_CACERT", "/etc/my ca.pem"),
        ("ETCDCTL_CERT", "/c"),
        ("ETCDCTL_KEY", "/k"),
    ];

    fn with(url: &str, set: &[(&str, &str)]) -> Result<String, String> {
        let variable =
            |name: &str| set.iter().find(|(set, _)| *set == name).map(|(_, value)| (*value).to_owned());
        usual(url, variable).map_err(|error| error.to_string())
    }

    #[test]
    fn a_store_has_one_name_however_its_clients_write_it() {
        for (written, usual) in [
            ("http://a:2379", "etcd://a:2379"),
            ("http://a:2379/", "etcd://a:2379"),
            ("https://a:2379,https://b:2379/", "etcds://a:2379,b:2379"),
            ("https://a:2379,b:2379", "etcds://a:2379,b:2379"),
            (
                "http://app:x@a:2379,http://b:2379/staging?versions=any",
                "etcd://app:x@a:2379,b:2379/staging?versions=any",
            ),
            ("etcd:2379", "etcd://etcd:2379"),
            ("a:2379,b:2379", "etcd://a:2379,b:2379"),
            ("a:2181", "zk://a:2181"),
            ("zookeeper:2181/app", "zk://zookeeper:2181/app"),
            ("a:2181, b:2181/app", "zk://a:2181,b:2181/app"),
            ("a:2181,b:2181,c:2181/app/one", "zk://a:2181,b:2181,c:2181/app/one"),
            ("127.0.0.1:40123/app", "zk://127.0.0.1:40123/app"),
            ("[::1]:2181/app", "zk://[::1]:2181/app"),
            ("etcd://a", "etcd://a"),
            ("zk://a:2181/app", "zk://a:2181/app"),
            ("sqlite:2181", "sqlite:2181"),
            ("redis:6379", "redis:6379"),
            ("memory:", "memory:"),
            ("hunter2", "hunter2"),
        ] {
            assert_eq!(with(written, &[]).as_deref(), Ok(usual), "{written}");
        }
        for (written, word) in [
            ("http://a:2379,https://b:2379", "http"),
            ("a:7000", "zk://"),
            ("http://a", "http://host:2379"),
            ("https://app:hunter2@a,b:2379", "port"),
            ("etcd://", "ETCDCTL_ENDPOINTS"),
        ] {
            let error = with(written, &[]).unwrap_err();
            assert!(error.contains(word) && !error.contains("hunter2"), "{written}: {error}");
        }
    }

    #[test]
    fn the_variables_of_etcdctl_never_weaken_tls() {
        for endpoint in ["a:2379", "http://a:2379"] {
            assert_eq!(with("etcds://", &[("ETCDCTL_ENDPOINTS", endpoint)]).as_deref(), Ok("etcds://a:2379"));
        }
        let secure = [("ETCDCTL_ENDPOINTS", "a:2379"), ("ETCDCTL_INSECURE_TRANSPORT", "false")];
        assert_eq!(with("etcd://", &secure).as_deref(), Ok("etcds://a:2379"));
        let own = with("etcd://?ca=/own", &ETCDCTL).unwrap();
        assert!(own.ends_with("?ca=/own&cert=%2Fc&key=%2Fk"), "{own}");
    }

    #[test]
    fn the_variables_of_etcdctl_belong_to_its_endpoints_alone() {
        let login = "etcds://app:p%40ss%2Fw@a:2379,b:2379";
        let files = "ca=%2Fetc%2Fmy%20ca.pem&cert=%2Fc&key=%2Fk";
        let whole = format!("{login}?{files}");
        assert_eq!(with("https://a:2379,https://b:2379", &ETCDCTL), Ok(whole.clone()));
        assert_eq!(with("etcd:", &ETCDCTL), Ok(whole));
        assert_eq!(
            with("etcd:///staging?versions=any", &ETCDCTL),
            Ok(format!("{login}/staging?versions=any&{files}"))
        );
        assert_eq!(with("https://c:2379", &ETCDCTL).as_deref(), Ok("etcds://c:2379"));
        assert_eq!(with("etcd://c", &ETCDCTL).as_deref(), Ok("etcd://c"));
        let plain = [("ETCDCTL_ENDPOINTS", "a:2379"), ("ETCDCTL_USER", "app"), ("ETCDCTL_PASSWORD", "x:y")];
        assert_eq!(with("a:2379", &plain).as_deref(), Ok("etcd://app:x%3Ay@a:2379"));
        assert!(with("a:2379", &plain[..2]).unwrap_err().contains("ETCDCTL_PASSWORD"));
    }
}
