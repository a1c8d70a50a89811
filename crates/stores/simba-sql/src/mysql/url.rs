//! Parses URLs, with the parameters of the usual clients.
//!
//! Several URLs can lead to the same tables. [`MysqlConfig::plain_url`] is the same for all of them.

use std::path::PathBuf;

use simba_connect::{
    CertificateCheck, Endpoint, Password, StoreKind, StoreUrl, Tls, TlsParameters, UrlError,
};

use super::config::MysqlConfig;

const KIND: StoreKind = StoreKind { name: "MySQL", example: "mysql://user@host:3306/database" };

const TLS: TlsParameters =
    TlsParameters { files: ["ssl-ca", "ssl-cert", "ssl-key"], ca_only: Some("ssl-mode=verify_ca") };

/// Whether connections are encrypted, from the weakest to the strictest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Mode {
    Off,
    /// If the server can, and without a check of its certificate.
    Preferred,
    On(CertificateCheck),
}

/// The parameters of the `mysql` client, of its library, of Connector/J and of drivers for Python, Ruby and
/// Go, with our names.
const SPELLINGS: [(&str, &str); 9] = [
    ("sslmode", "ssl-mode"),
    ("usessl", "useSSL"),
    ("tls", "tls"),
    ("sslca", "ca"),
    ("sslrootcert", "ca"),
    ("sslcert", "cert"),
    ("sslkey", "key"),
    ("socket", "socket"),
    ("unixsocket", "socket"),
];

const KNOWN: &str = "ssl-mode, ssl-ca, ssl-cert, ssl-key, socket, terminate, broadcast";

/// The socket, or the first host and the others.
fn servers(url: &mut StoreUrl<'_>) -> Result<(Endpoint, Vec<Endpoint>), UrlError> {
    let socket = url.take_parameter("socket").map(PathBuf::from);
    let hosts = if socket.is_some() && url.has_no_host() { Vec::new() } else { url.addresses(3306)? };
    let Some(path) = socket else {
        let mut hosts = hosts.into_iter().map(Endpoint::Tcp);
        let first = hosts.next().ok_or_else(|| KIND.refuse("the host is missing"))?;
        return Ok((first, hosts.collect()));
    };
    if !path.is_absolute() {
        return Err(
            KIND.refuse("the socket path must begin with a slash, as in ?socket=/run/mysqld/mysqld.sock")
        );
    }
    if hosts.iter().any(|host| !host.host.eq_ignore_ascii_case("localhost")) {
        return Err(KIND.refuse("a Unix socket is local: use localhost as the host"));
    }
    Ok((Endpoint::Socket(path), Vec::new()))
}

/// The TLS settings, and whether a server without TLS is accepted too. Of several parameters the strictest
/// counts.
fn read_tls(url: &mut StoreUrl<'_>, server: &Endpoint) -> Result<(Option<Tls>, bool), UrlError> {
    let mut wanted = None;
    for name in ["ssl-mode", "useSSL", "tls"] {
        wanted = wanted.max(url.take_parameter(name).map(|value| mode_of(name, &value)).transpose()?);
    }

    let files = url.take_tls_files(wanted != Some(Mode::Off)).map_err(|_| {
        KIND.refuse(
            "ssl-ca, ssl-cert and ssl-key need ssl-mode=verify_identity, and the last two must be set together",
        )
    })?;

    let mode = match wanted {
        // The `mysql` client does the same without a mode.
        _ if files.ca.is_some() => wanted.unwrap_or(Mode::Off).max(Mode::On(CertificateCheck::Authority)),
        None if files.identity.is_some() => Mode::On(CertificateCheck::Identity),
        _ => wanted.unwrap_or(Mode::Preferred),
    };

    match (server, mode) {
        (Endpoint::Socket(_), Mode::On(_)) => {
            Err(KIND.refuse("a Unix socket does not use TLS: remove ssl-mode"))
        }
        (Endpoint::Socket(_), _) | (_, Mode::Off) => Ok((None, true)),
        (_, Mode::Preferred) => Ok((Some(Tls::new(files, CertificateCheck::Nothing, TLS)), true)),
        (_, Mode::On(check)) => Ok((Some(Tls::new(files, check, TLS)), false)),
    }
}

fn mode_of(name: &str, value: &str) -> Result<Mode, UrlError> {
    Ok(match (name, &*value.to_ascii_lowercase().replace('-', "_")) {
        (_, "disabled" | "disable" | "false") => Mode::Off,
        (_, "preferred" | "prefer") => Mode::Preferred,
        (_, "required" | "require" | "trust" | "skip_verify") | ("useSSL", "true") => {
            Mode::On(CertificateCheck::Nothing)
        }
        (_, "verify_ca") => Mode::On(CertificateCheck::Authority),
        (_, "verify_identity" | "verify_full") | ("tls", "true") => Mode::On(CertificateCheck::Identity),
        _ => {
            let modes = "disabled, preferred, required, verify_ca or verify_identity";
            return Err(KIND.refuse(format!("{name} has an unknown value; set ssl-mode to {modes}")));
        }
    })
}

impl MysqlConfig {
    /// Parses `mysql://USER[:PASSWORD]@HOST[:PORT][,HOST..]/DATABASE` or `mariadb://..`. Of several hosts the
    /// store uses the first that accepts writes. Parameters:
    ///
    /// | parameter | values |
    /// |---|---|
    /// | `ssl-mode` | `disabled`, `preferred` (the default), `required`, `verify_ca`, or `verify_identity`, which checks the certificate and the host name |
    /// | `ssl-ca` | a PEM file of the CAs to trust instead of the system's; `verify_ca` needs it |
    /// | `ssl-cert`, `ssl-key` | PEM files of the client certificate and its key |
    /// | `socket` | the path of the server's socket, with `localhost` as the host |
    /// | `terminate` | `on` (the default) or `off`: see [`terminate`](Self::terminate) |
    /// | `broadcast` | `on` (the default) or `off`: see [`broadcast`](Self::broadcast) |
    ///
    /// The spellings of other clients work too, such as `sslMode`, `ssl_ca` and `unix_socket`.
    ///
    /// # Errors
    /// [`UrlError`] says what is wrong with the URL. It does not show the URL, which may hold a password.
    pub fn from_url(url: &str) -> Result<Self, UrlError> {
        let mut url = StoreUrl::read(KIND, url)?;
        // The last one is that of Ruby's driver.
        if !matches!(url.scheme, "mysql" | "mariadb" | "mysql2") {
            return Err(KIND.refuse("it must begin with mysql or mariadb"));
        }
        url.respell(&SPELLINGS)?;

        let (server, others) = servers(&mut url)?;
        let (tls, tls_is_optional) = read_tls(&mut url, &server)?;
        let mut switch = |name| url.take_parameter(name).map_or(Ok(true), |value| KIND.switch(name, &value));
        let terminate = switch("terminate")?;
        let broadcast = switch("broadcast")?;

        // Each connection has its own character set, so those of other clients change nothing.
        url.parameters.retain(|(name, _)| !matches!(&**name, "charset" | "encoding" | "collation"));
        if let Some((name, _)) = url.parameters.first() {
            return Err(KIND.unknown(name, KNOWN));
        }

        let database = Some(url.decoded_path()).filter(|path| !path.is_empty());
        let database = database.ok_or_else(|| KIND.refuse("the database is missing"))?;
        if database.contains('/') {
            return Err(KIND.refuse("use one database only"));
        }

        let user = url.user.ok_or_else(|| KIND.refuse("the user is missing"))?;
        let password = url.password.map(Password);

        Ok(Self {
            server,
            others,
            user,
            password,
            password_source: Default::default(),
            database,
            tls,
            tls_is_optional,
            offers_tls: Default::default(),
            namespace: None,
            create: true,
            terminate,
            broadcast,
        })
    }

    /// The shortest URL of the same tables, without credentials and without TLS. It is the same for every URL
    /// of them with this server.
    ///
    /// ```
    /// use simba_sql::mysql::MysqlConfig;
    ///
    /// let config = MysqlConfig::from_url("mariadb://app:secret@DB.example:3306/app?ssl-mode=required")?;
    /// assert_eq!(config.plain_url(), "mysql://db.example/app");
    /// # Ok::<(), simba_sql::mysql::UrlError>(())
    /// ```
    #[must_use]
    pub fn plain_url(&self) -> String {
        let database = &self.database;
        if let Endpoint::Socket(path) = &self.server {
            // The same socket can have several paths, such as /var/run and /run.
            let found = path.canonicalize().unwrap_or_else(|_| path.clone());
            return format!("mysql:///{database}?socket={}", found.display());
        }
        let hosts = self.hosts().to_ascii_lowercase();
        let hosts: Vec<_> = hosts.split(',').map(|host| host.trim_suffix(":3306")).collect();
        format!("mysql://{}/{database}", hosts.join(","))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(url: &str) -> MysqlConfig {
        MysqlConfig::from_url(url).unwrap_or_else(|error| panic!("{url}: {error}"))
    }

    fn mode(config: &MysqlConfig) -> Mode {
        match &config.tls {
            None => Mode::Off,
            Some(_) if config.tls_is_optional => Mode::Preferred,
            Some(tls) => Mode::On(tls.check),
        }
    }

    #[test]
    fn own_urls() {
        let one = config("mariadb://app:p%40s+s@[::1]:7000/leases?ssl-mode=VERIFY_IDENTITY&ssl-ca=/ca.pem");
        assert_eq!(one.display_name(), "MySQL at [::1]:7000/leases");
        assert_eq!((one.user.as_str(), one.password.as_ref().map(|one| &*one.0)), ("app", Some("p@s+s")));
        assert_eq!(mode(&one), Mode::On(CertificateCheck::Identity));
        assert!(one.tls.unwrap().files.ca.is_some());
        let plain = config("mysql://app@h/x");
        assert_eq!((mode(&plain), plain.password.as_ref()), (Mode::Preferred, None));
        assert_eq!(plain.display_name(), "MySQL at h:3306/x");
    }

    #[test]
    fn tls_as_each_client_spells_it() {
        let nothing = Mode::On(CertificateCheck::Nothing);
        let authority = Mode::On(CertificateCheck::Authority);
        let identity = Mode::On(CertificateCheck::Identity);
        for (parameters, tls) in [
            ("ssl-mode=REQUIRED", nothing),
            ("sslmode=require", nothing),
            ("ssl_mode=PREFERRED", Mode::Preferred),
            ("sslMode=VERIFY_CA", authority),
            ("sslmode=verify-full", identity),
            ("ssl-mode=DISABLED", Mode::Off),
            ("ssl_ca=/ca", authority),
            ("ssl-mode=required&ssl-ca=/ca", authority),
            ("ssl-mode=verify_identity&ssl_ca=/ca&ssl_cert=/c&ssl_key=/k", identity),
            ("useSSL=true", nothing),
            ("useSSL=false&tls=true", identity),
            ("ssl-mode=required&tls=true", identity),
            ("sslMode=VERIFY_IDENTITY&useSSL=true", identity),
            ("useSSL=false", Mode::Off),
            ("tls=true", identity),
            ("tls=skip-verify", nothing),
        ] {
            assert_eq!(mode(&config(&format!("mysql://a@h/x?{parameters}"))), tls, "{parameters}");
        }
    }

    #[test]
    fn one_store_has_one_plain_url() {
        for (url, same) in [
            ("mariadb://a:b@H:3306/x?ssl-mode=required", "mysql://h/x"),
            ("mysql://a@h/my%2Dapp", "mysql://h/my-app"),
            ("mysql2://a@h/x?encoding=utf8mb4", "mysql://h/x"),
            ("mysql://a@h,I:3306,j:7/x", "mysql://h,i,j:7/x"),
            ("mysql://a@localhost/x?socket=/nowhere/s", "mysql:///x?socket=/nowhere/s"),
            ("mysql://a@/x?unix_socket=%2Fnowhere%2Fs", "mysql:///x?socket=/nowhere/s"),
        ] {
            assert_eq!(config(url).plain_url(), same);
        }
    }

    #[test]
    fn refusals_say_what_to_write_and_never_show_a_password() {
        for (url, word) in [
            ("mysql:x:hunter2", "no ://"),
            ("http://a:hunter2@b/x", "mysql or mariadb"),
            ("mysql://a:hunter2@/x", "host is missing"),
            ("mysql://a:hunter2@h", "database is missing"),
            ("mysql://h/x", "user is missing"),
            ("mysql://a:hunter2@h:99999/x", "port"),
            ("mysql://a:hunter2@h,/x", "host is missing"),
            ("mysql://a:hunter2?x=1@h/x", "%3F"),
            ("mysql://a:hun#ter2@h/x", "%23"),
            ("mysql://a:hunter2@h/x?pool=3", "\"pool\" is not known"),
            ("mysql://a:hunter2@h/x?ssl-mode=maybe", "verify_identity"),
            ("mysql://a:hunter2@h/x?ssl-mode=disabled&ssl-ca=/x", "ssl-mode=verify_identity"),
            ("mysql://a:hunter2@h/x?ssl-cert=/x", "must be set together"),
            ("mysql://a:hunter2@h/x?socket=/s", "localhost"),
            ("mysql://a:hunter2@localhost/x?socket=s", "slash"),
            ("mysql://a:hunter2@localhost/x?socket=/s&ssl-mode=required", "remove ssl-mode"),
        ] {
            let error = MysqlConfig::from_url(url).map(drop).unwrap_err().to_string();
            assert!(error.contains(word) && error.contains("write mysql://"), "{url}: {error}");
            assert!(!error.contains("hunter2") && !error.contains("ter2"), "{error}");
        }
    }
}
