//! Parses URLs: those of this crate, and those that other clients of Redis and Valkey accept.
//!
//! Several URLs can lead to the same keys. [`RedisConfig::plain_url`] is the same for all of them.

use std::path::PathBuf;

use simba_backend::trim_url;
use simba_connect::{
    CertificateCheck, Endpoint, Password, StoreKind, StoreUrl, Tls, TlsParameters, UrlError,
};

use crate::config::{RedisConfig, Tokens, Topology};

const KIND: StoreKind = StoreKind {
    name: "Redis",
    example: "redis://host:6379, redis+sentinel://host,host/master or redis+cluster://host,host, with rediss for TLS, or \
              unix:///path/of/socket",
};

/// The parameters of other clients, with our names. `redis-py` and its relatives write `ssl_..`.
const SPELLINGS: [(&str, &str); 18] = [
    ("sslcacerts", "ca"),
    ("sslca", "ca"),
    ("ca", "ca"),
    ("sslcertfile", "cert"),
    ("cert", "cert"),
    ("sslkeyfile", "key"),
    ("key", "key"),
    ("sslcertreqs", "ssl_cert_reqs"),
    ("sslcheckhostname", "ssl_check_hostname"),
    ("skipverify", "skip_verify"),
    ("db", "db"),
    ("database", "db"),
    ("user", "user"),
    ("username", "user"),
    ("pass", "password"),
    ("password", "password"),
    // The version of the protocol. It changes nothing that Simba reads.
    ("protocol", "protocol"),
    ("prefix", "prefix"),
];

/// The parameters that a user may want, for messages.
const KNOWN: &str = "prefix, tokens, restart_wait, broadcast, db, ca, cert, key, legacy_certificates";

/// The topology that the URL's scheme selects.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Form {
    Alone,
    Sentinel,
    Cluster,
    Socket,
}

fn form(scheme: &str) -> Result<(bool, Form), UrlError> {
    if scheme == "unix" {
        return Ok((false, Form::Socket));
    }
    let (kind, form) = scheme.split_once('+').map_or((scheme, None), |(kind, form)| (kind, Some(form)));
    let tls = match kind {
        "redis" | "valkey" => false,
        "rediss" | "valkeys" => true,
        _ => return Err(KIND.refuse("it must begin with redis, valkey or unix")),
    };
    let form = match form {
        None => Form::Alone,
        Some("sentinel") => Form::Sentinel,
        Some("cluster") => Form::Cluster,
        Some("unix") if !tls => Form::Socket,
        Some("unix") => return Err(KIND.refuse("a Unix socket does not use TLS")),
        Some(_) => return Err(KIND.refuse("redis may be followed by +sentinel, +cluster or +unix only")),
    };
    Ok((tls, form))
}

/// The servers, and the database that the path names.
fn place(url: &StoreUrl<'_>, form: Form) -> Result<(Topology, Vec<Endpoint>, Option<String>), UrlError> {
    if form == Form::Socket {
        if !url.has_no_host() || url.path.is_empty() {
            return Err(KIND.refuse("the socket path after unix:// must begin with a slash"));
        }
        let path = PathBuf::from(format!("/{}", url.decoded_path()));
        return Ok((Topology::Alone, vec![Endpoint::Socket(path)], None));
    }

    let addresses = url.addresses(if form == Form::Sentinel { 26379 } else { 6379 })?;
    if form == Form::Alone && addresses.len() > 1 {
        return Err(KIND.refuse("several hosts need redis+sentinel: or redis+cluster:"));
    }

    let path = url.decoded_path();
    let mut path = path.split('/').filter(|part| !part.is_empty()).map(str::to_owned);
    let topology = match form {
        Form::Sentinel => {
            let master = path.next();
            Topology::Sentinel(
                master.ok_or_else(|| KIND.refuse("the name of the master is missing after the hosts"))?,
            )
        }
        Form::Cluster => Topology::Cluster,
        Form::Alone | Form::Socket => Topology::Alone,
    };

    let db = path.next();
    if path.next().is_some() {
        return Err(KIND.refuse("the part after the hosts is too long"));
    }

    Ok((topology, addresses.into_iter().map(Endpoint::Tcp).collect(), db))
}

/// The database number, from the path or from a parameter.
fn database_number(parameter: Option<String>, path: Option<String>) -> Result<i64, UrlError> {
    let number = |text: String| match text.parse::<u32>() {
        Ok(number) => Ok(i64::from(number)),
        Err(_) => Err(KIND.refuse("the database must be a number")),
    };
    Ok(one_of("databases", parameter.map(number).transpose()?, path.map(number).transpose()?)?.unwrap_or(0))
}

/// Merges a value that the URL can give in two places. The two must agree.
fn one_of<T: PartialEq>(what: &str, one: Option<T>, other: Option<T>) -> Result<Option<T>, UrlError> {
    match (one, other) {
        (Some(one), Some(other)) if one != other => Err(KIND.refuse(format!("it has two {what}; keep one"))),
        (one, other) => Ok(one.or(other)),
    }
}

/// The user or the password, from before the host or from a parameter.
fn login(url: &mut StoreUrl<'_>, name: &str) -> Result<Option<String>, UrlError> {
    let before = if name == "user" { url.user.take() } else { url.password.take() };
    let parameter = url.take_parameter(name).filter(|text| !text.is_empty());
    one_of(&format!("values for the {name}"), before, parameter)
}

fn read_tls(url: &mut StoreUrl<'_>, tls: bool, insecure: bool) -> Result<Option<Tls>, UrlError> {
    let files = url.take_tls_files(tls)?;
    let legacy_certificates = url.take_legacy_certificates()?;

    let mut flag = |name: &str| {
        let value = url.take_parameter(name).map(|value| value.to_ascii_lowercase().replace("cert_", ""));
        match value.as_deref() {
            None => Ok(None),
            // For a client, Python's `optional` means the same as `required`.
            Some("true" | "1" | "yes" | "required" | "optional") => Ok(Some(true)),
            Some("false" | "0" | "no" | "none") => Ok(Some(false)),
            Some(_) => Err(KIND.refuse(format!("{name} must be true or false, or required or none"))),
        }
    };

    let checks_name = flag("ssl_check_hostname")?;
    let verifies =
        [flag("ssl_cert_reqs")?, flag("skip_verify")?.map(|skips| !skips), insecure.then_some(false)];
    let demands = verifies.contains(&Some(true)) || checks_name == Some(true);
    if !tls && (demands || insecure) {
        return Err(
            KIND.refuse("#insecure and the parameters that verify a certificate require TLS; use rediss")
        );
    }

    let check = match (verifies.contains(&Some(false)), checks_name) {
        (true, _) if demands => {
            return Err(KIND.refuse("it both requires and disables certificate verification; keep one"));
        }
        (true, _) => CertificateCheck::Nothing,
        (false, Some(false)) => CertificateCheck::Authority,
        (false, _) => CertificateCheck::Identity,
    };

    let parameters = TlsParameters { ca_only: Some("ssl_check_hostname=false"), ..TlsParameters::USUAL };
    Ok(tls.then(|| Tls::new(files, check, parameters).legacy_certificates(legacy_certificates)))
}

fn set(config: &mut RedisConfig, url: &StoreUrl<'_>, name: &str, value: &str) -> Result<(), UrlError> {
    match (name, value) {
        ("prefix", _) => {
            let prefix = KIND.prefix(value)?;
            if config.topology == Topology::Cluster && !has_one_tag(value) {
                return Err(KIND.refuse(
                    "a Cluster needs all keys in one hash slot: give the prefix exactly one {tag}, such as {simba}:",
                ));
            }
            config.prefix = prefix;
        }
        ("tokens", "counter") => config.tokens = Tokens::Counter,
        ("tokens", "clock") => config.tokens = Tokens::Clock,
        ("tokens", _) => return Err(KIND.refuse("tokens must be counter or clock")),
        ("restart_wait", _) => config.restart_wait = KIND.switch(name, value)?,
        ("broadcast", _) => config.broadcast = KIND.switch(name, value)?,
        ("protocol", _) => {}
        _ => return Err(url.unknown(name, KNOWN)),
    }
    Ok(())
}

fn has_one_tag(prefix: &str) -> bool {
    let inside = prefix.split_once('{').and_then(|(_, rest)| rest.split_once('}'));
    inside.is_some_and(|(tag, rest)| !tag.is_empty() && !rest.contains(['{', '}']) && !tag.contains('{'))
}

impl RedisConfig {
    /// Parses a URL:
    ///
    /// | form | store |
    /// |---|---|
    /// | `redis://[USER:PASSWORD@]HOST[:PORT][/DB]` | one server |
    /// | `redis+sentinel://[USER:PASSWORD@]HOST[:PORT],HOST../MASTER[/DB]` | the master that the Sentinels report |
    /// | `redis+cluster://[USER:PASSWORD@]HOST[:PORT],HOST..` | the master of one hash slot of a Cluster |
    /// | `unix://[USER:PASSWORD@]/PATH[?db=DB]` | one server, at its socket on this host |
    ///
    /// Write `rediss` instead of `redis` for TLS. `valkey` means the same as `redis`. Parameters:
    ///
    /// | parameter | values |
    /// |---|---|
    /// | `prefix` | the prefix of all keys; by default `simba:`, in a Cluster `{simba}:` |
    /// | `tokens` | `clock` (the default) or `counter`; see [`Tokens`] |
    /// | `restart_wait` | `on` (the default) or `off`; see [`restart_wait`](Self::restart_wait) |
    /// | `broadcast` | `on` (the default) or `off`: whether waiting clients are notified of releases |
    /// | `ca` | with `rediss`: a PEM file of the CAs to trust instead of those of the system |
    /// | `cert`, `key` | with `rediss`: PEM files of the client certificate and its key |
    /// | `legacy_certificates` | `on` (the default), or `off` to accept only the certificates that rustls accepts |
    ///
    /// The parameters of `redis-py` and `redis-rs` for the database, the credentials and TLS work too, and so
    /// does `#insecure`.
    ///
    /// # Errors
    /// [`UrlError`] says what is wrong with the URL. It does not show the URL, which may hold a password.
    pub fn from_url(url: &str) -> Result<Self, UrlError> {
        let text = trim_url(url);
        let (text, insecure) = text.strip_suffix("#insecure").map_or((text, false), |rest| (rest, true));
        let mut url = StoreUrl::read(KIND, text)?;
        let (tls, form) = form(url.scheme)?;
        url.respell(&SPELLINGS)?;

        let (topology, servers, db) = place(&url, form)?;
        let tls = read_tls(&mut url, tls, insecure)?;
        let user = login(&mut url, "user")?;
        let password = login(&mut url, "password")?.map(Password);
        let prefix = if topology == Topology::Cluster { "{simba}:" } else { "simba:" }.to_owned();

        let db = database_number(url.take_parameter("db"), db)?;
        if topology == Topology::Cluster && db != 0 {
            return Err(KIND.refuse("a Cluster has one database only: remove the database number"));
        }

        let mut config = Self {
            topology,
            servers,
            user,
            password,
            password_source: Default::default(),
            db,
            tls,
            prefix,
            namespace: None,
            tokens: Tokens::default(),
            restart_wait: true,
            broadcast: true,
        };

        for (name, value) in &url.parameters {
            set(&mut config, &url, name, value)?;
        }
        Ok(config)
    }

    /// The shortest equivalent URL, without credentials and TLS. All URLs that lead to the same leases
    /// through the same hosts give the same result.
    ///
    /// ```
    /// use simba_redis::RedisConfig;
    ///
    /// let plain = |url: &str| RedisConfig::from_url(url).map(|config| config.plain_url());
    /// assert_eq!(plain("valkeys://app:secret@leases:6379/0?ca=/ca.pem")?, "redis://leases");
    /// assert_eq!(plain("redis://leases?db=2")?, plain("redis://leases/2")?);
    /// # Ok::<(), simba_redis::UrlError>(())
    /// ```
    #[must_use]
    pub fn plain_url(&self) -> String {
        let (place, db) = self.plain_place();
        let mut parameters = Vec::new();
        if let Some(db) = db {
            parameters.push(format!("db={db}"));
        }

        let usual = if self.topology == Topology::Cluster { "{simba}:" } else { "simba:" };
        if self.prefix != usual {
            parameters.push(format!("prefix={}", self.prefix));
        }
        if self.tokens == Tokens::Counter {
            parameters.push("tokens=counter".to_owned());
        }
        if !self.broadcast {
            parameters.push("broadcast=off".to_owned());
        }

        let query = if parameters.is_empty() { "" } else { "?" };
        format!("{place}{query}{}", parameters.join("&"))
    }

    /// The URL without its parameters, and the database number if only a parameter can carry it.
    fn plain_place(&self) -> (String, Option<i64>) {
        let db = Some(self.db).filter(|db| *db != 0);
        if let [Endpoint::Socket(path)] = self.servers.as_slice() {
            // The same socket can have several paths, such as /var/run and /run.
            let found = path.canonicalize().unwrap_or_else(|_| path.clone());
            return (format!("unix://{}", found.display()), db);
        }

        let (form, port, master) = match &self.topology {
            Topology::Alone => ("redis", ":6379", None),
            Topology::Sentinel(master) => ("redis+sentinel", ":26379", Some(master.clone())),
            Topology::Cluster => ("redis+cluster", ":6379", None),
        };
        let hosts = self.servers.iter().map(|server| {
            let host = server.to_string().to_ascii_lowercase();
            host.strip_suffix(port).map(str::to_owned).unwrap_or(host)
        });
        let hosts: Vec<_> = hosts.collect();

        let path = master.into_iter().chain(db.map(|db| db.to_string()));
        (path.fold(format!("{form}://{}", hosts.join(",")), |url, part| format!("{url}/{part}")), None)
    }
}

#[cfg(test)]
mod tests {
    use simba_connect::Address;

    use super::*;

    fn config(url: &str) -> RedisConfig {
        RedisConfig::from_url(url).unwrap_or_else(|error| panic!("{url}: {error}"))
    }

    #[test]
    fn own_urls() {
        let one = config("redis://app:p%40ss+w@cache:7000/3?tokens=counter&broadcast=off");
        assert_eq!(one.servers, [Endpoint::Tcp(Address { host: "cache".into(), port: 7000 })]);
        assert_eq!(
            (one.user.as_deref(), one.password.as_ref().map(|one| &*one.0)),
            (Some("app"), Some("p@ss+w"))
        );
        assert_eq!(
            (one.db, one.tokens, one.broadcast, one.tls.is_some()),
            (3, Tokens::Counter, false, false)
        );
        let one = config("rediss+sentinel://:x@a,b:1,[::1]:2/main/1");
        assert_eq!(one.topology, Topology::Sentinel("main".into()));
        let hosts: Vec<_> = one.servers.iter().map(ToString::to_string).collect();
        assert_eq!(hosts, ["a:26379", "b:1", "[::1]:2"]);
        assert!(one.tls.is_some() && one.db == 1 && one.user.is_none());
        assert_eq!(config("redis+cluster://a,b").prefix(), "{simba}:");
        let spaced = config("redis://a").namespace("staging".parse().unwrap());
        assert_eq!(spaced.prefix(), "simba:staging/");
    }

    #[test]
    fn urls_of_other_clients_lead_to_the_same_leases() {
        for (url, same) in [
            ("valkey://H:6379/0", "redis://h"),
            ("valkeys://:pw@h?ssl_ca_certs=/ca&protocol=3", "rediss://h"),
            ("rediss://h:6379/#insecure", "redis://h"),
            ("redis://h/02", "redis://h?db=2"),
            ("redis://h/2?db=2", "redis://h/2"),
            (
                "unix://app:pw@/nowhere/r.sock?db=2",
                "redis+unix:///nowhere/r.sock?database=2&user=app&pass=pw",
            ),
            ("valkey+unix:///nowhere/r%2Esock", "unix:///nowhere/r.sock"),
            ("redis+sentinel://a:26379,b/main/0", "valkey+sentinel://a,b:26379/main"),
            ("redis://h?prefix=simba:&tokens=clock&restart_wait=off", "redis://h"),
        ] {
            assert_eq!(config(url).plain_url(), config(same).plain_url(), "{url}");
        }
        for (url, other) in [
            ("redis://h/1", "redis://h"),
            ("redis://h?prefix=x", "redis://h"),
            ("unix:///nowhere/a?db=1", "unix:///nowhere/a"),
            ("unix:///nowhere/a", "unix:///nowhere/b"),
            ("redis://h:6380", "redis://h"),
        ] {
            assert_ne!(config(url).plain_url(), config(other).plain_url(), "{url}");
        }
        let login = config("unix:///nowhere/a?username=app&password=p%40ss");
        assert_eq!(
            (login.user.as_deref(), login.password.as_ref().map(|one| &*one.0)),
            (Some("app"), Some("p@ss"))
        );
        assert_eq!(config("redis://app@h").user.as_deref(), Some("app"));
    }

    #[test]
    fn certificates_are_checked_unless_the_url_says_otherwise() {
        let check = |url: &str| config(url).tls.map(|tls| tls.check);
        for (url, expected) in [
            ("redis://h", None),
            ("rediss://h", Some(CertificateCheck::Identity)),
            ("rediss://h?ssl_cert_reqs=required", Some(CertificateCheck::Identity)),
            ("rediss://h?ssl_cert_reqs=CERT_NONE", Some(CertificateCheck::Nothing)),
            ("rediss://h?ssl_cert_reqs=optional", Some(CertificateCheck::Identity)),
            ("rediss://h?ca=/ca#insecure", Some(CertificateCheck::Authority)),
            ("redis://h?ssl_cert_reqs=none", None),
            ("rediss://h/0#insecure", Some(CertificateCheck::Nothing)),
            ("rediss://h?skip_verify=true", Some(CertificateCheck::Nothing)),
            ("rediss://h?ssl_check_hostname=false", Some(CertificateCheck::Authority)),
        ] {
            assert_eq!(check(url), expected, "{url}");
        }
    }

    #[test]
    fn refusals_say_what_to_write_and_never_show_a_password() {
        for (url, word) in [
            ("redis:x:hunter2", "no ://"),
            ("http://a:hunter2@b", "redis"),
            ("redis://a:hunter2@", "host is missing"),
            ("redis://a:hunter2@h:99999", "port"),
            ("redis://a:hunter2@h,i", "several hosts"),
            ("redis+sentinel://a:hunter2@h", "master"),
            ("redis://a:hunter2@h?pool=3", "\"pool\" is not known"),
            ("redis://a:hunter2@h/x", "must be a number"),
            ("redis://a:hunter2@h/1?db=2", "two databases"),
            ("redis://a:hunter2@h?password=hunter22", "two values"),
            ("redis://a:hunter2@h?tokens=uuid", "counter or clock"),
            ("redis://a:hunter2@h?ca=/x", "require a TLS connection"),
            ("redis://a:hunter2@h#insecure", "rediss"),
            ("redis://a:hunter2@h?ssl_cert_reqs=required", "use rediss"),
            ("redis://a:hunter2@h?ssl_check_hostname=true", "use rediss"),
            ("rediss://a:hunter2@h?ssl_cert_reqs=required&skip_verify=true", "keep one"),
            ("rediss+unix:///a?pass=hunter2", "does not use TLS"),
            ("unix://a/b?pass=hunter2", "must begin with a slash"),
            ("redis+cluster://a:hunter2@h/1", "one database"),
            ("redis+cluster://a:hunter2@h?prefix=simba:", "{tag}"),
            ("redis+cluster://a:hunter2@h?prefix={a}{b}:", "{tag}"),
            ("redis+other://a:hunter2@h", "+sentinel, +cluster"),
        ] {
            let error = RedisConfig::from_url(url).map(drop).unwrap_err().to_string();
            assert!(error.contains(word) && error.contains("write redis://"), "{url}: {error}");
            assert!(!error.contains("hunter2"), "{error}");
        }
    }
}
