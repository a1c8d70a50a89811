//! The URL: the members, and how to use them.

use simba_backend::Namespace;
use simba_connect::{
    Address, CertificateCheck, Destination, Password, StoreKind, StoreUrl, Tls, TlsParameters, UrlError,
    credentials::PasswordSource,
};

const KIND: StoreKind =
    StoreKind { name: "etcd", example: "etcd://host:2379,host:2379/namespace, or etcds:// for TLS" };

/// The configuration of an etcd store. Its `Debug` output shows no password.
///
/// ```
/// use simba_etcd::EtcdConfig;
///
/// let config = EtcdConfig::from_url("etcd://app:secret@one.example:2379,two.example:2379/staging")?;
/// assert_eq!(config.prefix(), "simba/staging/");
/// assert!(!format!("{config:?}").contains("secret"));
/// # Ok::<(), simba_etcd::UrlError>(())
/// ```
#[derive(Clone, Debug)]
#[must_use = "a configuration does nothing until it is passed to a backend"]
pub struct EtcdConfig {
    pub(crate) addresses: Vec<Address>,
    pub(crate) user: Option<(String, Password)>,
    pub(crate) password_source: PasswordSource,
    pub(crate) tls: Option<Tls>,
    pub(crate) prefix: String,
    pub(crate) namespace: Option<Namespace>,
    pub(crate) broadcast: bool,
    pub(crate) any_version: bool,
}

/// The port of a member for clients.
const PORT: u16 = 2379;

impl EtcdConfig {
    /// Parses a URL: `etcd://[USER:PASSWORD@]HOST[:PORT][,HOST[:PORT]..][/NAMESPACE]`. Write `etcds` if the
    /// members use TLS. List every member: if one fails, calls go to the next one in the URL, and to no
    /// other.
    ///
    /// | parameter | default | meaning |
    /// |---|---|---|
    /// | `prefix` | `simba/` | the prefix of all keys |
    /// | `broadcast` | `on` | `off` finds releases by polling only |
    /// | `versions` | `safe` | `any` accepts clusters of versions with [faulty leases](Self::any_version) |
    /// | `ca` | the system's | a PEM file of the CAs to trust |
    /// | `cert`, `key` | none | PEM files of the client certificate and its key |
    /// | `legacy_certificates` | `on` | `off` accepts only the certificates that rustls accepts |
    ///
    /// # Errors
    /// [`UrlError`] says what is wrong. It never shows the URL, which may hold a password.
    pub fn from_url(url: &str) -> Result<Self, UrlError> {
        let mut url = StoreUrl::read(KIND, url)?;
        let speaks_tls = match url.scheme {
            "etcd" => false,
            "etcds" => true,
            _ => return Err(KIND.refuse("it does not begin with etcd or etcds")),
        };

        let files = url.take_tls_files(speaks_tls)?;
        let tls = Tls::new(files, CertificateCheck::Identity, TlsParameters::USUAL);
        let tls = tls.legacy_certificates(url.take_legacy_certificates()?);

        let namespace = match url.path.trim_suffix('/') {
            "" => None,
            text => Some(Namespace::new(text).map_err(|error| KIND.refuse(error.to_string()))?),
        };

        let mut config = Self {
            addresses: url.addresses(PORT)?,
            user: url.login()?.map(|(name, password)| (name, Password(password))),
            password_source: Default::default(),
            tls: speaks_tls.then_some(tls),
            prefix: "simba/".to_owned(),
            namespace,
            broadcast: true,
            any_version: false,
        };

        for (name, value) in url.parameters {
            config.parameter(&name, &value)?;
        }

        Ok(config)
    }

    fn parameter(&mut self, name: &str, value: &str) -> Result<(), UrlError> {
        match (name, value) {
            ("prefix", _) => self.prefix = KIND.prefix(value)?,
            ("broadcast", _) => self.broadcast = KIND.switch(name, value)?,
            ("versions", "safe") => self.any_version = false,
            ("versions", "any") => self.any_version = true,
            ("versions", _) => return Err(KIND.refuse("versions must be safe or any")),
            _ => {
                return Err(
                    KIND.unknown(name, "prefix, broadcast, versions, ca, cert, key, legacy_certificates")
                );
            }
        }
        Ok(())
    }

    /// Where this configuration leads.
    pub fn destination(&self) -> Destination {
        // A field with `_` selects no other leases.
        let Self {
            addresses,
            prefix,
            namespace,
            tls: _,
            user: _,
            password_source: _,
            broadcast: _,
            any_version: _,
        } = self;

        Destination::new("etcd", addresses).within(Some(prefix)).within(namespace.as_ref())
    }

    simba_connect::config_setters!(password_source, namespace, broadcast);

    /// The namespace, if there is one.
    #[must_use]
    pub const fn namespace_set(&self) -> Option<&Namespace> {
        self.namespace.as_ref()
    }

    /// Whether to accept a cluster of a version with faulty leases. Such a cluster may expire a session that
    /// it has promised to keep. Then a lease may have two owners for a while.
    pub const fn any_version(mut self, any: bool) -> Self {
        self.any_version = any;
        self
    }

    /// The prefix of all keys. Without a namespace it is `simba//`, which cannot collide with the prefix of
    /// any namespace.
    #[must_use]
    pub fn prefix(&self) -> String {
        let namespace = self.namespace.as_ref().map_or("", Namespace::as_str);
        format!("{}{namespace}/", self.prefix)
    }

    /// Whether etcd may check the privileges of each call. It checks none of root's.
    pub(crate) fn has_checked_user(&self) -> bool {
        match &self.user {
            Some((name, _)) => name != "root",
            // Then the certificate may name the user.
            None => self.tls.as_ref().is_some_and(|tls| tls.files.identity.is_some()),
        }
    }

    /// The members' addresses, for messages.
    pub(crate) fn display_name(&self) -> String {
        let hosts: Vec<_> = self.addresses.iter().map(ToString::to_string).collect();
        format!("etcd at {}", hosts.join(","))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls() {
        let config = EtcdConfig::from_url(
            "etcds://app:p%40ss+w@one:7000,two,[::1]:3/staging?broadcast=off&versions=any",
        );
        let config = config.unwrap();
        let hosts: Vec<_> = config.addresses.iter().map(ToString::to_string).collect();
        assert_eq!(hosts, ["one:7000", "two:2379", "[::1]:3"]);
        assert_eq!(config.user, Some(("app".into(), Password("p@ss+w".into()))));
        assert!(config.tls.is_some() && config.any_version && !config.broadcast);
        assert_eq!(config.prefix(), "simba/staging/");
        let config = EtcdConfig::from_url("etcds://one/?ca=/a&cert=/b&key=/c&prefix=x/").unwrap();
        let identity = Some(("/b".into(), "/c".into()));
        assert_eq!(config.tls.unwrap().files, simba_connect::TlsFiles { ca: Some("/a".into()), identity });
        assert!(config.namespace.is_none());
        assert_eq!(EtcdConfig::from_url("etcd://one").unwrap().prefix(), "simba//");
    }

    #[test]
    fn refusals_say_what_to_write_and_never_show_a_password() {
        for (url, word) in [
            ("etcd:x:hunter2", "no ://"),
            ("http://a:hunter2@b", "begin with etcd"),
            ("etcd://a:hunter2@", "host is missing"),
            ("etcd://a:hunter2@h:99999", "port"),
            ("etcd://a:hunter2@h,,i", "host is missing"),
            ("etcd://:hunter2@h", "a user and a password"),
            ("etcd://a:hunter2@h/x/y", "namespace"),
            ("etcd://a:hunt/hunter2@h", "%2F"),
            ("etcd://a:hunter2@h?pool=3", "\"pool\" is not known"),
            ("etcd://a:hunter2@h?versions=old", "safe or any"),
            ("etcd://a:hunter2@h?ca=/x", "require a TLS connection"),
            ("etcds://a:hunter2@h?cert=/x", "must be set together"),
            ("etcd://a:hunter2@h?prefix=", "prefix"),
            ("etcd://a:hunter2@h i", "invalid character"),
        ] {
            let error = EtcdConfig::from_url(url).unwrap_err().to_string();
            assert!(error.contains(word) && error.contains("write etcd://"), "{url}: {error}");
            assert!(!error.contains("hunter2"), "{error}");
        }
    }
}
