//! Reads a URL as libpq does, so that a URL that works for `psql` works for Simba.
//!
//! # Two hosts, one URL
//! libpq fills gaps of a URL from the environment. Two hosts with the same URL could then use two databases,
//! and one lease would have two owners. So a URL with a host and a user is complete, and no variable changes
//! where it leads. Where a URL has a gap, the identity of the store shows the place that was found.

use std::{
    collections::BTreeMap,
    env,
    path::{Path, PathBuf},
};

use form_urlencoded::{Serializer, byte_serialize};
use simba_connect::{
    Address, CertificateCheck, SIGNS_OF_LIFE, StoreKind, StoreUrl, Tls, TlsFiles, TlsParameters, UrlError,
    is_missing, platform::HOME,
};
use tokio_postgres::config::{ChannelBinding, Config, Host, SslMode};

use super::config::{PostgresConfig, is_socket};
use crate::postgres_schema::SchemaName;

const KIND: StoreKind = StoreKind { name: "PostgreSQL", example: "postgres://user@host:5432/database" };

const TLS: TlsParameters =
    TlsParameters { files: ["sslrootcert", "sslcert", "sslkey"], ca_only: Some("sslmode=verify-ca") };

/// Parameters for the driver. They have no fields of their own, so [`PostgresConfig::destination`] reads
/// those that select tables from the driver's settings.
const FOR_DRIVER: [&str; 4] = ["application_name", "connect_timeout", "dbname", "options"];

/// Further parameters that are used.
const USED: [&str; 19] = [
    "broadcast",
    "channel_binding",
    "host",
    "hostaddr",
    "legacy_certificates",
    "passfile",
    "password",
    "port",
    "schema",
    "ssl",
    "sslcert",
    "sslcrl",
    "sslcrldir",
    "sslkey",
    "sslmode",
    "sslrootcert",
    "sslsni",
    "terminate",
    "user",
];

/// Parameters of libpq that change nothing here. None of them adds security.
const IGNORED: [&str; 10] = [
    "client_encoding",
    "fallback_application_name",
    "keepalives",
    "keepalives_count",
    "keepalives_idle",
    "keepalives_interval",
    "load_balance_hosts",
    "sslcompression",
    "ssl_max_protocol_version",
    "tcp_user_timeout",
];

const NO_KERBEROS: &str = "Kerberos is not supported; use a password or a certificate";
const VERIFY: &str = "remove it, and authenticate the server with sslmode=verify-full";

/// Parameters of which Simba honours only some values or none: the name, the environment variable if it can
/// ask for security, those values, and what to do about the others.
const LIMITED: [(&str, &str, &[&str], &str); 14] = [
    ("currentSchema", "", &[], "write schema=SCHEMA instead"),
    ("gssdelegation", "", &[], NO_KERBEROS),
    ("gssencmode", "PGGSSENCMODE", &["disable", "prefer"], VERIFY),
    ("gsslib", "", &[], NO_KERBEROS),
    ("krbsrvname", "", &[], NO_KERBEROS),
    ("replication", "", &[], "remove it"),
    ("require_auth", "PGREQUIREAUTH", &[], VERIFY),
    ("requirepeer", "PGREQUIREPEER", &[], "remove it, and protect the socket's directory"),
    ("service", "", &[], "write its host, port, user and database into the URL"),
    ("ssl_min_protocol_version", "PGSSLMINPROTOCOLVERSION", &["TLSv1", "TLSv1.1", "TLSv1.2"], "use TLSv1.2"),
    ("sslcertmode", "PGSSLCERTMODE", &["allow", "disable"], VERIFY),
    (
        "sslnegotiation",
        "",
        &["postgres"],
        "remove it: Simba always negotiates TLS with an SSLRequest, as older clients do",
    ),
    ("sslpassword", "", &[], "use a key file without a passphrase"),
    ("target_session_attrs", "", &["any", "read-write", "primary"], "leases need the primary"),
];

/// The values of `sslmode`, from the weakest to the strictest.
const MODES: [&str; 6] = ["disable", "allow", "prefer", "require", "verify-ca", "verify-full"];

/// The parameters of a URL, and the variables that stand for missing ones.
struct UrlParameters<'a> {
    parameters: BTreeMap<String, String>,
    variable: &'a dyn Fn(&str) -> Option<String>,
}

impl UrlParameters<'_> {
    fn check(&self, url: &StoreUrl<'_>) -> Result<(), UrlError> {
        for (name, variable, honoured, instead) in LIMITED {
            if self.either(name, variable).is_some_and(|value| !honoured.contains(&&*value)) {
                let source = if self.get(name).is_some() { name } else { variable };
                let except = if honoured.is_empty() { "" } else { " with this value" };
                return Err(KIND.refuse(format!("{source} is not supported{except}: {instead}")));
            }
        }

        let known = [&FOR_DRIVER[..], &USED, &IGNORED, &LIMITED.map(|(name, ..)| name)].concat();
        match self.parameters.keys().find(|name| !known.contains(&name.as_str())) {
            Some(name) => Err(url.unknown(name, &[&FOR_DRIVER[..], &USED].concat().join(", "))),
            None => Ok(()),
        }
    }

    fn get(&self, name: &str) -> Option<&str> {
        self.parameters.get(name).map(String::as_str)
    }

    fn variable(&self, name: &str) -> Option<String> {
        (self.variable)(name).filter(|value| !value.is_empty())
    }

    /// The value of a parameter, or else of a variable.
    fn either(&self, parameter: &str, variable: &str) -> Option<String> {
        self.get(parameter).map(str::to_owned).or_else(|| self.variable(variable))
    }

    /// A file in the directory where libpq looks for the usual ones.
    fn usual_file(&self, name: &str) -> Option<PathBuf> {
        let home = self.variable(HOME)?;
        Some(Path::new(&home).join(".postgresql").join(name)).filter(|path| path.is_file())
    }

    /// The file that a parameter or a variable names, or else the usual one.
    fn file(&self, parameter: &str, variable: &str, usual: &str) -> Option<PathBuf> {
        self.either(parameter, variable).map(PathBuf::from).or_else(|| self.usual_file(usual))
    }
}

impl PostgresConfig {
    /// Parses `postgres://[USER[:PASSWORD]@][HOST[:PORT][,HOST..]][/DATABASE]`, with the parameters and the
    /// semantics of libpq. Of several hosts, the store uses the one that accepts writes.
    ///
    /// | parameter | values |
    /// |---|---|
    /// | `sslmode` | `disable`, `prefer` (the default; `allow` means the same), `require`, `verify-ca` or `verify-full` |
    /// | `sslrootcert`, `sslcert`, `sslkey` | PEM files |
    /// | `legacy_certificates` | `on` (the default), or `off` to accept only the certificates that rustls accepts |
    /// | `host`, `hostaddr`, `port`, `dbname`, `user`, `password`, `passfile` | what the URL leaves out |
    /// | `options`, `application_name`, `channel_binding`, `connect_timeout` | as for libpq |
    /// | `schema` | the schema of Simba's tables; by default the `search_path` finds them |
    /// | `broadcast` | `on` (the default), or `off` behind a pooler: whether waiting clients are notified of releases |
    /// | `terminate` | `on` (the default) or `off`: see [`terminate`](Self::terminate) |
    ///
    /// It reads `PGHOST`, `PGPORT`, `PGDATABASE` and `PGUSER` if the URL names no host or no user, and
    /// `PGPASSWORD`, `PGPASSFILE`, `PGCHANNELBINDING` and libpq's `PGSSL..` environment variables for what it
    /// leaves out. It refuses a security setting that it cannot honour.
    ///
    /// # Errors
    /// [`UrlError`] says what is wrong with the URL. It does not show the URL, which may hold a password.
    pub fn from_url(url: &str) -> Result<Self, UrlError> {
        parse(url, &|name| env::var(name).ok())
    }
}

/// Parses a URL. `variable` returns a variable of the environment.
fn parse(text: &str, variable: &dyn Fn(&str) -> Option<String>) -> Result<PostgresConfig, UrlError> {
    let url = StoreUrl::read(KIND, text)?;
    if !matches!(url.scheme, "postgres" | "postgresql") {
        return Err(KIND.refuse("it must begin with postgres or postgresql"));
    }

    let switch = |parameter: &str| {
        let given = url.parameters.iter().rfind(|(name, _)| name == parameter);
        given.map_or(Ok(true), |(name, value)| KIND.switch(name, value))
    };
    let broadcast = switch("broadcast")?;
    let terminate = switch("terminate")?;

    // libpq takes an empty value for a missing one.
    let parameters = url.parameters.iter().filter(|(name, value)| !value.is_empty() || name == "ssl");
    let mut given = UrlParameters { parameters: parameters.cloned().collect(), variable };
    // A plus sign in a password is not a space.
    let password = StoreUrl::read(KIND, &text.replace('+', "%2B"))?.take_parameter("password");
    given.parameters.extend(password.filter(|one| !one.is_empty()).map(|one| ("password".to_owned(), one)));
    given.check(&url)?;

    let (mut server, hosts) = server_and_hosts(&url, &given)?;
    let tls = tls(&given, &hosts, &mut server)?;
    let tls = tls.legacy_certificates(switch("legacy_certificates")?);
    let sends_host_name = given.either("sslsni", "PGSSLSNI").is_none_or(|value| value.starts_with('1'));

    server.keepalives_idle(SIGNS_OF_LIFE);
    if server.get_application_name().is_none() {
        server.application_name("simba");
    }

    let passwords = given.either("passfile", "PGPASSFILE").map(PathBuf::from);
    let passwords = passwords.or_else(|| given.variable(HOME).map(|home| Path::new(&home).join(".pgpass")));

    let schema = given.get("schema").map(str::parse::<SchemaName>).transpose();
    let schema = schema.map_err(|error| KIND.refuse(error.to_string()))?;

    Ok(PostgresConfig {
        server,
        hosts,
        tls,
        sends_host_name,
        passwords,
        password_source: Default::default(),
        broadcast,
        namespace: None,
        create: true,
        terminate,
        schema,
    })
}

/// The hosts, the database and the login, and what the driver parses by itself.
fn server_and_hosts(
    url: &StoreUrl<'_>,
    given: &UrlParameters<'_>,
) -> Result<(Config, Vec<Address>), UrlError> {
    let (authority, path) = url.place.split_once('/').unwrap_or((url.place, ""));
    let (login, written) = authority.rsplit_once('@').unwrap_or(("", authority));
    let user = given.get("user").or(url.user.as_deref());
    let is_complete = user.is_some() && (!written.is_empty() || given.get("host").is_some());
    let gap = |variable: &str| if is_complete { None } else { given.variable(variable) };

    let unreadable = |_| {
        KIND.refuse(
            "the user, password, host, port, database or a parameter cannot be parsed; percent-encode special characters as %XX, and \
             use a number for connect_timeout",
        )
    };
    let listed: Config =
        format!("postgres://{}", hosts(written, given, &gap)?).parse().map_err(unreadable)?;
    let hosts = listed.get_hosts().iter().zip(listed.get_ports()).map(|(host, &port)| match host {
        Host::Tcp(name) => Address { host: name.clone(), port },
        #[cfg(unix)]
        Host::Unix(path) => Address { host: path.display().to_string(), port },
    });

    let pairs = FOR_DRIVER.iter().filter_map(|name| given.get(name).map(|value| (*name, value)));
    // The driver decodes %20, but not a plus sign.
    let pairs = Serializer::new(String::new()).extend_pairs(pairs).finish().replace('+', "%20");
    let mut server: Config = format!("postgres://{login}@/{path}?{pairs}").parse().map_err(unreadable)?;
    if let (None, Some(database)) = (server.get_dbname(), gap("PGDATABASE")) {
        server.dbname(database);
    }

    let user = user.map(str::to_owned).or_else(|| given.variable("PGUSER"));
    let user = user.or_else(|| whoami::username().ok());
    server.user(user.ok_or_else(|| KIND.refuse("the user is missing, and this process has no user name"))?);

    let password = given.get("password").map(str::to_owned).or_else(|| match &url.password {
        None => given.variable("PGPASSWORD"),
        Some(_) => None,
    });
    if let Some(password) = password {
        server.password(password);
    }

    Ok((server, hosts.collect()))
}

/// The hosts with their ports, as the driver parses them. `gap` returns a variable if the URL is not
/// complete.
fn hosts(
    written: &str,
    given: &UrlParameters<'_>,
    gap: &dyn Fn(&str) -> Option<String>,
) -> Result<String, UrlError> {
    let escaped = |list: &str| list.split(',').map(escape).collect::<Vec<_>>().join(",");
    let list = match (given.get("host"), given.get("hostaddr")) {
        (Some(_), Some(_)) => return Err(KIND.refuse("set only one of host and hostaddr")),
        (Some(list), None) | (None, Some(list)) => escaped(list),
        (None, None) if written.is_empty() || written.starts_with(':') => {
            let usual = || escape(usual_directory());
            let found = gap("PGHOSTADDR").or_else(|| gap("PGHOST")).map_or_else(usual, |list| escaped(&list));
            // Only a port was written.
            if written.is_empty() { found } else { format!("{found}{written}") }
        }
        (None, None) => written.to_owned(),
    };

    let hosts: Vec<(&str, Option<&str>)> = list.split(',').map(split_port).collect();
    if hosts.iter().any(|(host, _)| host.is_empty()) {
        return Err(KIND.refuse("a host is missing"));
    }

    let has_ports = hosts.iter().any(|(_, port)| port.is_some());
    let ports = given.get("port").map(str::to_owned).or_else(|| if has_ports { None } else { gap("PGPORT") });
    let Some(ports) = ports else { return Ok(list) };
    let ports: Vec<&str> = ports.split(',').collect();
    if ports.len() != 1 && ports.len() != hosts.len() {
        return Err(KIND.refuse("there must be one port, or one for each host"));
    }

    let port = |index: usize| ports.get(index).or(ports.first()).copied().unwrap_or_default();
    let with_ports = hosts.iter().enumerate().map(|(index, (host, _))| format!("{host}:{}", port(index)));
    Ok(with_ports.collect::<Vec<_>>().join(","))
}

fn split_port(host: &str) -> (&str, Option<&str>) {
    match host.rsplit_once(':') {
        Some((host, port)) if !port.contains(']') => (host, Some(port)),
        _ => (host, None),
    }
}

/// Encodes a host from a parameter for the authority of a URL.
fn escape(host: &str) -> String {
    if host.contains(':') && !host.starts_with(['/', '[']) {
        return format!("[{host}]");
    }
    byte_serialize(host.as_bytes()).collect()
}

/// The directory of the server's socket on Debian and Red Hat, or else PostgreSQL's own default.
fn usual_directory() -> &'static str {
    let packaged = "/var/run/postgresql";
    if Path::new(packaged).is_dir() { packaged } else { "/tmp" }
}

/// The stricter one of `sslmode` and `ssl`, which drivers for other languages use.
fn ssl_mode(given: &UrlParameters<'_>) -> Result<Option<&'static str>, UrlError> {
    let old =
        given.variable("PGREQUIRESSL").filter(|value| value.starts_with('1')).map(|_| "require".to_owned());
    let own = given.either("sslmode", "PGSSLMODE").or(old);
    let foreign = match given.get("ssl") {
        Some("true" | "1") => Some("require"),
        Some("false" | "0") => None,
        other => other,
    };

    let mut strictest = None;
    for wanted in own.as_deref().into_iter().chain(foreign) {
        let rank = MODES.iter().position(|mode| *mode == wanted);
        let unknown = || KIND.refuse(format!("sslmode and ssl must be one of {}", MODES.join(", ")));
        strictest = strictest.max(Some(rank.ok_or_else(unknown)?));
    }

    if strictest.is_none() && given.variable("PGSERVICE").is_some() {
        return Err(KIND.refuse(
            "Simba does not read the service that PGSERVICE names, which may require TLS: add its sslmode",
        ));
    }

    Ok(strictest.map(|rank| MODES[rank]))
}

/// Sets whether `server` encrypts, and returns what to verify.
fn tls(given: &UrlParameters<'_>, hosts: &[Address], server: &mut Config) -> Result<Tls, UrlError> {
    let binding = match given.either("channel_binding", "PGCHANNELBINDING").as_deref() {
        Some("disable") => ChannelBinding::Disable,
        Some("prefer") | None => ChannelBinding::Prefer,
        Some("require") => ChannelBinding::Require,
        Some(_) => return Err(KIND.refuse("channel_binding must be disable, prefer or require")),
    };

    let named = given.either("sslrootcert", "PGSSLROOTCERT");
    let is_system = named.as_deref() == Some("system");
    let mode = match ssl_mode(given)? {
        None | Some("verify-full") if is_system => "verify-full",
        mode @ (None | Some("disable"))
            if given
                .get("sslrootcert")
                .is_some_and(|ca| mode.is_none() || is_system || !is_missing(ca.as_ref())) =>
        {
            return Err(KIND.refuse("sslrootcert needs sslmode=verify-full"));
        }
        Some(mode) if is_system && mode != "disable" => {
            return Err(KIND.refuse(
                "sslrootcert=system needs sslmode=verify-full, because anyone can get a certificate from a public CA",
            ));
        }
        mode => mode.unwrap_or("prefer"),
    };

    // libpq never encrypts a socket.
    let mode = if hosts.iter().all(is_socket) { "disable" } else { mode };
    let (encryption, check) = match mode {
        "disable" => (SslMode::Disable, CertificateCheck::Nothing),
        "allow" | "prefer" => (SslMode::Prefer, CertificateCheck::Nothing),
        "require" => (SslMode::Require, CertificateCheck::Nothing),
        "verify-ca" => (SslMode::Require, CertificateCheck::Authority),
        _ => (SslMode::Require, CertificateCheck::Identity),
    };
    server.ssl_mode(encryption).channel_binding(binding);

    let ca = match encryption {
        _ if is_system || mode == "disable" => None,
        SslMode::Require => given.file("sslrootcert", "PGSSLROOTCERT", "root.crt"),
        // The environment's CA may be that of another server. libpq then connects without TLS, so it protects
        // nothing.
        _ => given.get("sslrootcert").map(PathBuf::from),
    };

    let has_ca = ca.is_some();
    if (has_ca || check != CertificateCheck::Nothing)
        && let Some(source) = revocation_list(given, has_ca)
    {
        let why = "remove it: Simba does not read certificate revocation lists";
        return Err(KIND.refuse(format!("{source} is not supported: {why}")));
    }

    let identity = identity(given).filter(|_| mode != "disable");
    Ok(Tls::new(TlsFiles { ca, identity }, check, TLS).with_optional_identity())
}

/// The setting or file from which libpq takes a revocation list when it verifies the server. It ignores a
/// missing file.
fn revocation_list(given: &UrlParameters<'_>, has_ca: bool) -> Option<&'static str> {
    let source = |name, variable| if given.get(name).is_some() { name } else { variable };
    match (given.either("sslcrl", "PGSSLCRL"), given.either("sslcrldir", "PGSSLCRLDIR")) {
        (_, Some(_)) => Some(source("sslcrldir", "PGSSLCRLDIR")),
        (Some(file), None) => (!is_missing(file.as_ref())).then(|| source("sslcrl", "PGSSLCRL")),
        (None, None) => given.usual_file("root.crl").filter(|_| has_ca).map(|_| "~/.postgresql/root.crl"),
    }
}

/// The client certificate and its key. libpq ignores a key without a certificate.
fn identity(given: &UrlParameters<'_>) -> Option<(PathBuf, PathBuf)> {
    if given.either("sslcertmode", "PGSSLCERTMODE").as_deref() == Some("disable") {
        return None;
    }
    let cert = given.file("sslcert", "PGSSLCERT", "postgresql.crt")?;
    let usual_key =
        || Path::new(&given.variable(HOME).unwrap_or_else(|| "~".into())).join(".postgresql/postgresql.key");
    Some((cert, given.either("sslkey", "PGSSLKEY").map_or_else(usual_key, PathBuf::from)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(variables: &[(&str, &str)], url: &str) -> Result<PostgresConfig, String> {
        let variable = |wanted: &str| {
            variables.iter().find(|(name, _)| *name == wanted).map(|(_, value)| (*value).to_owned())
        };
        parse(url, &variable).map_err(|error| error.to_string())
    }

    #[test]
    fn urls() {
        let url = "postgresql://app:p%40ss@a,b:7000/leases?sslmode=verify-full&sslrootcert=/ca.pem&application_name=x+y";
        let config = with(&[], url).unwrap();
        assert_eq!(config.display_name(), "PostgreSQL at a:5432,b:7000/leases");
        assert_eq!(config.server.get_password(), Some(&b"p@ss"[..]));
        assert_eq!(config.server.get_application_name(), Some("x y"));
        assert!(config.broadcast);
        let plain = with(&[], "postgres://app@h?broadcast=off").unwrap();
        assert!(!plain.broadcast);
        assert_eq!(plain.server.get_application_name(), Some("simba"));
    }

    #[test]
    fn a_place_can_be_written_in_several_ways() {
        for (url, place) in [
            ("postgres://app@/db?host=/run/pg", "/run/pg:5432/db"),
            ("postgres://app@%2Frun%2Fpg/db", "/run/pg:5432/db"),
            ("postgres://app@/db?host=/run/pg&port=6000", "/run/pg:6000/db"),
            ("postgres:///db?user=app&host=h", "h:5432/db"),
            ("postgres://app@a,b/db?port=6000", "a:6000,b:6000/db"),
            ("postgres://app@ignored/db?host=a,b&port=1,2", "a:1,b:2/db"),
            ("postgres://app@/db?hostaddr=::1", "::1:5432/db"),
            ("postgres://app@[::1]:7/db", "::1:7/db"),
            ("postgres://app@h/ignored?dbname=db", "h:5432/db"),
        ] {
            assert_eq!(with(&[], url).map(|config| config.place()).as_deref(), Ok(place), "{url}");
        }
        let local = with(&[], "postgres:///db").unwrap();
        std::assert_matches!(&local.hosts[..], [one] if is_socket(one), "{local:?}");
        assert!(local.server.get_user().is_some_and(|user| !user.is_empty()));
    }

    #[test]
    fn variables_fill_gaps_and_lead_a_complete_url_nowhere_else() {
        let variables = [
            ("PGHOST", "other"),
            ("PGPORT", "6000"),
            ("PGDATABASE", "others"),
            ("PGUSER", "eve"),
            ("PGPASSWORD", "pw"),
        ];
        for (url, place, user) in [
            ("postgres://app@h", "h:5432/app", "app"),
            ("postgres://app@h:7/db", "h:7/db", "app"),
            ("postgres://", "other:6000/others", "eve"),
            ("postgres:///db", "other:6000/db", "eve"),
            ("postgres://h:7/db", "h:7/db", "eve"),
        ] {
            let config = with(&variables, url).unwrap();
            assert_eq!((&*config.place(), config.server.get_user()), (place, Some(user)), "{url}");
            assert_eq!(config.server.get_password(), Some(&b"pw"[..]));
        }
        let own = with(&variables, "postgres://app:own@h").unwrap();
        assert_eq!(own.server.get_password(), Some(&b"own"[..]));
    }

    #[test]
    fn modes_of_tls() {
        for (parameters, mode, check) in [
            ("sslmode=prefer", SslMode::Prefer, CertificateCheck::Nothing),
            ("sslmode=require", SslMode::Require, CertificateCheck::Nothing),
            ("ssl=true", SslMode::Require, CertificateCheck::Nothing),
            ("ssl=1&sslmode=disable", SslMode::Require, CertificateCheck::Nothing),
            ("ssl=verify-full&sslmode=require", SslMode::Require, CertificateCheck::Identity),
            ("ssl=true&sslmode=verify-full", SslMode::Require, CertificateCheck::Identity),
            ("sslmode=allow", SslMode::Prefer, CertificateCheck::Nothing),
            ("sslmode=disable", SslMode::Disable, CertificateCheck::Nothing),
            ("ssl=false", SslMode::Prefer, CertificateCheck::Nothing),
            ("channel_binding=require", SslMode::Prefer, CertificateCheck::Nothing),
            ("sslcert=/c&sslkey=/k", SslMode::Prefer, CertificateCheck::Nothing),
            ("sslmode=prefer&sslrootcert=/ca", SslMode::Prefer, CertificateCheck::Authority),
            ("sslmode=require&sslrootcert=/ca", SslMode::Require, CertificateCheck::Authority),
            ("sslmode=verify-ca", SslMode::Require, CertificateCheck::Authority),
            ("sslmode=verify-full", SslMode::Require, CertificateCheck::Identity),
            ("sslrootcert=system", SslMode::Require, CertificateCheck::Identity),
            ("sslmode=&application_name=x", SslMode::Prefer, CertificateCheck::Nothing),
        ] {
            let config = with(&[], &format!("postgres://app@h?{parameters}")).unwrap();
            assert_eq!((config.server.get_ssl_mode(), config.tls.check), (mode, check), "{parameters}");
        }
        let wanted = with(&[("PGSSLMODE", "verify-full")], "postgres://app@h").unwrap();
        assert_eq!(wanted.tls.check, CertificateCheck::Identity);
    }

    #[test]
    fn a_security_setting_is_honoured_or_refused() {
        for (parameter, variable, value) in [
            ("gssencmode", "PGGSSENCMODE", "require"),
            ("gssencmode", "PGGSSENCMODE", "REQUIRE"),
            ("require_auth", "PGREQUIREAUTH", "scram-sha-256"),
            ("requirepeer", "PGREQUIREPEER", "postgres"),
            ("ssl_min_protocol_version", "PGSSLMINPROTOCOLVERSION", "TLSv1.3"),
            ("sslcertmode", "PGSSLCERTMODE", "require"),
            ("service", "PGSERVICE", "app"),
        ] {
            let error = with(&[], &format!("postgres://app@h?{parameter}={value}")).unwrap_err();
            assert!(error.contains(parameter), "{error}");
            let error = with(&[(variable, value)], "postgres://app@h").unwrap_err();
            assert!(error.contains(variable), "{error}");
        }
        for (parameter, variable) in [("sslcrl", "PGSSLCRL"), ("sslcrldir", "PGSSLCRLDIR")] {
            let url = "postgres://app@h?sslmode=verify-full";
            assert!(with(&[], &format!("{url}&{parameter}=/")).unwrap_err().contains(parameter));
            assert!(with(&[(variable, "/")], url).unwrap_err().contains(variable));
        }
        assert!(with(&[("PGSERVICE", "app")], "postgres://app@h?sslmode=require").is_ok());
        let private =
            with(&[("PGSSLSNI", "0")], "postgres://app@h?sslcert=/c&sslkey=/k&sslcertmode=disable").unwrap();
        assert!(!private.sends_host_name && private.tls.files.identity.is_none());
    }

    #[test]
    fn refusals_say_what_to_write_and_never_show_a_password() {
        for (url, word) in [
            ("postgres:x:hunter2", "no ://"),
            ("http://a:hunter2@b", "postgres"),
            ("postgres://a:hunter2@h,,i/x", "host is missing"),
            ("postgres://a:hunter2@h:99999/x", "cannot be parsed"),
            ("postgres://a:hunter2?x=1@h/x", "%3F"),
            ("postgres://a:hun#ter2@h/x", "%23"),
            ("postgres://a:hunter2@h?pool=3", "\"pool\" is not known"),
            ("postgres://a:hunter2@h?sslmode=strict", "verify-full"),
            ("postgres://a:hunter2@h?sslrootcert=/", "sslmode=verify-full"),
            ("postgres://a:hunter2@h?sslmode=require&sslrootcert=system", "sslmode=verify-full"),
            ("postgres://a:hunter2@h?broadcast=1", "on or off"),
            ("postgres://a:hunter2@h?connect_timeout=x", "a number for connect_timeout"),
            ("postgres://a:hunter2@h?service=app", "write its host"),
            ("postgres://a:hunter2@h?target_session_attrs=standby", "primary"),
            ("postgres://a:hunter2@a,b,c?port=1,2", "one for each host"),
        ] {
            let error = with(&[], url).unwrap_err();
            assert!(error.contains(word) && error.contains("write postgres://"), "{url}: {error}");
            assert!(!error.contains("hunter2") && !error.contains("ter2"), "{error}");
        }
    }
}
