//! The URL: the servers, and how to use them.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use simba_backend::Namespace;
use simba_connect::{
    Address, CertificateCheck, Deadline, Destination, Password, StoreKind, StoreUrl, Tls, TlsParameters,
    UrlError, credentials::PasswordSource,
};

use crate::layout::Layout;

const KIND: StoreKind = StoreKind {
    name: "ZooKeeper",
    example: "zk://host:2181,host:2181/path or zk://user:password@host/path, or zks:// for TLS",
};

/// The configuration of a ZooKeeper store. Its `Debug` output shows no password.
///
/// ```
/// use simba_zookeeper::ZooKeeperConfig;
///
/// let config = ZooKeeperConfig::from_url("zk://app:secret@zk1.example,zk2.example:2182/leases")?;
/// assert!(!format!("{config:?}").contains("secret"));
/// # Ok::<(), simba_zookeeper::UrlError>(())
/// ```
#[derive(Clone, Debug)]
#[must_use = "a configuration does nothing until it is passed to a backend"]
pub struct ZooKeeperConfig {
    pub(crate) addresses: Vec<Address>,
    pub(crate) user: Option<(String, Password)>,
    pub(crate) password_source: PasswordSource,
    pub(crate) tls: Option<Tls>,
    pub(crate) chroot: String,
    pub(crate) namespace: Option<Namespace>,
    /// The servers' `tickTime`, if the URL names it.
    pub(crate) tick: Option<Duration>,
    pub(crate) broadcast: bool,
    pub(crate) create: bool,
    pub(crate) responsive: LastProbe,
}

// Users' programs may rely on this trait, and a mutex without poisoning does not implement it.
impl std::panic::RefUnwindSafe for ZooKeeperConfig {}
impl std::panic::UnwindSafe for ZooKeeperConfig {}

/// The servers that responded to the last probe, and when that result expires.
type LastProbe = Arc<Mutex<Option<(Vec<Address>, Deadline)>>>;

const PORT: u16 = 2181;
/// The servers have no port for TLS by default. This is the one in their guide.
const PORT_WITH_TLS: u16 = 2281;
/// The longest path. Directories and names come after it.
const MAX_PATH: usize = 256;
const MAX_TICK_MILLIS: u64 = 60_000;

impl ZooKeeperConfig {
    /// Parses a URL: `zk://[USER:PASSWORD@]HOST[:PORT][,HOST[:PORT]..][/PATH]`.
    ///
    /// * Without a path all znodes are below `/simba`.
    /// * With a user the connection uses the scheme `digest`, and only that user has access to the znodes
    ///   that it creates.
    /// * With `zks` the connection uses TLS and the servers' `secureClientPort`, 2281 by default. The
    ///   server's certificate must name the host.
    ///
    /// | parameter | default | meaning |
    /// |---|---|---|
    /// | `tick` | detected | the servers' `tickTime` in milliseconds; a value below theirs makes leases unsafe, see the [limits](crate#limits) |
    /// | `broadcast` | `on` | `off` finds releases by polling only |
    /// | `ca` | the system's | a PEM file of the CAs to trust |
    /// | `cert`, `key` | none | PEM files of the client certificate and its key |
    /// | `legacy_certificates` | `on` | `off` accepts only the certificates that rustls accepts |
    ///
    /// # Errors
    /// [`UrlError`] says what is wrong. It never shows the URL, which may hold a password.
    pub fn from_url(url: &str) -> Result<Self, UrlError> {
        let mut url = StoreUrl::read(KIND, url)?;
        let (speaks_tls, port) = match url.scheme {
            "zk" | "zookeeper" => (false, PORT),
            "zks" => (true, PORT_WITH_TLS),
            _ => return Err(KIND.refuse("it does not begin with zk or zks")),
        };

        let user = url.login()?.map(|(name, password)| (name, Password(password)));
        if user.as_ref().is_some_and(|(name, _)| name.contains(':')) {
            return Err(KIND.refuse("a digest user name must not contain a colon"));
        }

        let files = url.take_tls_files(speaks_tls)?;
        let tls = Tls::new(files, CertificateCheck::Identity, TlsParameters::USUAL);
        let tls = tls.legacy_certificates(url.take_legacy_certificates()?);

        let mut config = Self {
            addresses: url.addresses(port)?,
            user,
            password_source: Default::default(),
            tls: speaks_tls.then_some(tls),
            chroot: chroot(url.path)?,
            namespace: None,
            tick: None,
            broadcast: true,
            create: true,
            responsive: Arc::default(),
        };

        for (name, value) in url.parameters {
            config.parameter(&name, &value)?;
        }

        Ok(config)
    }

    fn parameter(&mut self, name: &str, value: &str) -> Result<(), UrlError> {
        match (name, value) {
            ("tick", _) => {
                let millis = value.parse().ok().filter(|millis| (1..=MAX_TICK_MILLIS).contains(millis));
                let millis = millis.ok_or_else(|| {
                    KIND.refuse("tick must be the servers' tickTime, 1 to 60000 milliseconds")
                })?;
                self.tick = Some(Duration::from_millis(millis));
            }
            ("broadcast", _) => self.broadcast = KIND.switch(name, value)?,
            _ => return Err(KIND.unknown(name, "tick, broadcast, ca, cert, key, legacy_certificates")),
        }
        Ok(())
    }

    /// Where this configuration leads.
    pub fn destination(&self) -> Destination {
        // A field with `_` selects no other leases.
        let Self {
            addresses,
            chroot,
            namespace,
            tls,
            user: _,
            password_source: _,
            tick: _,
            broadcast: _,
            create: _,
            responsive: _,
        } = self;

        // The two default ports belong to one server.
        let servers = addresses.iter().map(|address| match address.port {
            PORT_WITH_TLS if tls.is_some() => Address { port: PORT, ..address.clone() },
            _ => address.clone(),
        });

        Destination::new("zookeeper", servers).within(Some(chroot)).within(namespace.as_ref())
    }

    simba_connect::config_setters!(password_source, namespace, create, broadcast);

    /// The root znode, which holds all others.
    #[must_use]
    pub fn base(&self) -> String {
        match &self.namespace {
            Some(namespace) => format!("{}/ns/{namespace}", self.chroot),
            None => self.chroot.clone(),
        }
    }

    pub(crate) fn layout(&self) -> Layout {
        Layout::new(self.base())
    }

    /// Whether the connections authenticate, with a password or a certificate.
    pub(crate) fn has_login(&self) -> bool {
        self.user.is_some() || self.tls.as_ref().is_some_and(|tls| tls.files.identity.is_some())
    }

    /// The servers, in the form of the client library.
    pub(crate) fn hosts(&self) -> String {
        let hosts: Vec<_> = self.addresses.iter().map(ToString::to_string).collect();
        hosts.join(",")
    }

    /// The servers' addresses, for messages.
    pub(crate) fn display_name(&self) -> String {
        format!("ZooKeeper at {}", self.hosts())
    }
}

fn chroot(path: &str) -> Result<String, UrlError> {
    let path = path.trim_matches('/');
    if path.is_empty() {
        return Ok("/simba".to_owned());
    }

    let fits = |part: &str| {
        !part.is_empty()
            && part != "."
            && part != ".."
            && part.bytes().all(|b| b.is_ascii_alphanumeric() || b"._:-".contains(&b))
    };
    if path.len() > MAX_PATH || !path.split('/').all(fits) {
        return Err(KIND.refuse(
            "the path must be znode names of A-Z a-z 0-9 . _ : - with / between them, 256 characters at most",
        ));
    }
    if path.split('/').next() == Some("zookeeper") {
        return Err(KIND.refuse("/zookeeper is reserved by ZooKeeper; choose another path"));
    }

    Ok(format!("/{path}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls() {
        let config =
            ZooKeeperConfig::from_url("zk://app:p%40ss+w@a,b:7000,[::1]:2/x/y?tick=500&broadcast=off")
                .unwrap();
        assert_eq!(config.hosts(), "a:2181,b:7000,[::1]:2");
        assert_eq!(config.user, Some(("app".into(), Password("p@ss+w".into()))));
        assert_eq!(
            (config.base().as_str(), config.tick, config.broadcast),
            ("/x/y", Some(Duration::from_millis(500)), false)
        );

        let plain = ZooKeeperConfig::from_url("zk://a").unwrap();
        assert_eq!((plain.base().as_str(), plain.tick, plain.broadcast), ("/simba", None, true));
        assert!(plain.tls.is_none());

        let config = ZooKeeperConfig::from_url("zks://a,b:1/?ca=/a&cert=/b&key=/c").unwrap();
        let identity = Some(("/b".into(), "/c".into()));
        assert_eq!(
            config.tls.clone().unwrap().files,
            simba_connect::TlsFiles { ca: Some("/a".into()), identity }
        );
        assert_eq!(config.hosts(), "a:2281,b:1");

        let spaced = plain.namespace("staging".parse().unwrap());
        assert_eq!(spaced.base(), "/simba/ns/staging");
    }

    #[test]
    fn refusals_say_what_to_write_and_never_show_a_password() {
        for (url, word) in [
            ("zk:x:hunter2", "no ://"),
            ("http://a:hunter2@b", "begin with zk"),
            ("zk://a:hunter2@", "host is missing"),
            ("zk://a:hunter2@h:99999", "port"),
            ("zk://hunter2@h", "user and a password"),
            ("zk://a:hunter2@h/x/../y", "the path"),
            ("zk://a:hunter2@h/zookeeper/x", "is reserved"),
            ("zk://a:hunter2@h?pool=3", "\"pool\" is not known"),
            ("zk://a:hunter2@h?tick=0", "tickTime"),
            ("zk://a:hunter2@h?broadcast=maybe", "on or off"),
            ("zk://a:hunter2@h#x", "%23"),
            ("zk://a:hunter2@h?ca=/x", "require a TLS connection"),
            ("zks://a:hunter2@h?cert=/x", "must be set together"),
        ] {
            let error = ZooKeeperConfig::from_url(url).unwrap_err().to_string();
            assert!(error.contains(word) && error.contains("write zk://"), "{url}: {error}");
            assert!(!error.contains("hunter2"), "{error}");
        }
    }
}
