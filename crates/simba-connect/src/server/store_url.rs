//! URLs of stores on servers:
//! `SCHEME://[USER[:PASSWORD]@]HOST[:PORT][,HOST[:PORT]..][/PATH][?NAME=VALUE[&..]]`.
//!
//! No error shows the URL, which may hold a password.

use std::{error::Error, fmt, mem::take, path::PathBuf};

use simba_backend::{hidden_in, is_quote, trim_url};

/// A kind of store, as errors name it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoreKind {
    /// Its name.
    pub name: &'static str,
    /// Its URLs, as an example.
    pub example: &'static str,
}

/// Why a string is not the URL of a store. It never shows the string, which may hold a password.
///
/// ```
/// use simba_connect::{StoreKind, StoreUrl};
///
/// let cache = StoreKind { name: "Redis", example: "redis://host:6379" };
/// let error = StoreUrl::read(cache, "redis:secret").unwrap_err();
/// assert_eq!(
///     error.to_string(),
///     "the URL of the Redis store cannot be used: it has no ://; write redis://host:6379"
/// );
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UrlError {
    kind: StoreKind,
    fault: String,
}

impl fmt::Display for UrlError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { kind: StoreKind { name, example }, fault } = self;
        write!(f, "the URL of the {name} store cannot be used: {fault}; write {example}")
    }
}

impl Error for UrlError {}

/// The longest prefix of keys.
const MAX_PREFIX: usize = 64;

impl StoreKind {
    /// An error for a URL of this kind.
    #[must_use]
    pub fn refuse(self, fault: impl Into<String>) -> UrlError {
        UrlError { kind: self, fault: fault.into() }
    }

    /// An error for a parameter that this kind does not have.
    #[must_use]
    pub fn unknown(self, parameter: &str, known: &str) -> UrlError {
        // Without its equals sign, a parameter includes its value, which may be a password.
        let is_in_name = |c: &char| c.is_alphanumeric() || "_-.".contains(*c);
        let shown: String = parameter.chars().take_while(is_in_name).take(40).collect();

        self.refuse(format!(
            "the parameter {shown:?} is not known: remove it; the supported parameters are {known}"
        ))
    }

    /// Reads a parameter that is `on` or `off`.
    ///
    /// # Errors
    /// It is neither.
    pub fn switch(self, parameter: &str, value: &str) -> Result<bool, UrlError> {
        match value {
            "on" => Ok(true),
            "off" => Ok(false),
            _ => Err(self.refuse(format!("{parameter} must be on or off"))),
        }
    }

    /// Reads the prefix of all keys.
    ///
    /// # Errors
    /// It is empty, longer than 64 characters, or not visible ASCII.
    pub fn prefix(self, value: &str) -> Result<String, UrlError> {
        if (1..=MAX_PREFIX).contains(&value.len()) && value.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Ok(value.to_owned());
        }
        Err(self.refuse("the prefix must be 1 to 64 visible ASCII characters"))
    }
}

/// A host and its port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Address {
    /// A name, or an address without brackets.
    pub host: String,
    /// The port, never 0.
    pub port: u16,
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // An IPv6 address.
        if self.host.contains(':') {
            write!(f, "[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{}:{}", self.host, self.port)
        }
    }
}

/// A password, which `Debug` does not show.
#[derive(Clone, PartialEq, Eq)]
pub struct Password(pub String);

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("hidden")
    }
}

/// PEM files for TLS.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsFiles {
    /// The CAs to trust instead of those of the system.
    pub ca: Option<PathBuf>,
    /// The client certificate and its key.
    pub identity: Option<(PathBuf, PathBuf)>,
}

/// What a client verifies of a server's certificate. A stricter check compares as greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CertificateCheck {
    /// A trusted CA has signed it, and it names the host.
    Identity,
    /// The user's CA has signed it.
    Authority,
    /// Nothing: an attacker between the hosts can read the connection and change it.
    Nothing,
}

// The discriminants are public, and run the other way.
impl Ord for CertificateCheck {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        (*other as u8).cmp(&(*self as u8))
    }
}

impl PartialOrd for CertificateCheck {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

/// The parts of a URL, with `%XX` decoded.
///
/// ```
/// use simba_connect::{StoreKind, StoreUrl};
///
/// let kind = StoreKind { name: "etcd", example: "etcd://host:2379" };
/// let url = StoreUrl::read(kind, "etcd://app:p%40ss@one,two:7000/staging?broadcast=off")?;
/// assert_eq!((url.scheme, url.path), ("etcd", "staging"));
/// assert_eq!(url.login()?, Some(("app".into(), "p@ss".into())));
/// let hosts: Vec<_> = url.addresses(2379)?.iter().map(ToString::to_string).collect();
/// assert_eq!(hosts, ["one:2379", "two:7000"]);
/// assert_eq!(url.parameters, [("broadcast".into(), "off".into())]);
/// # Ok::<(), simba_connect::UrlError>(())
/// ```
#[derive(Clone)]
pub struct StoreUrl<'a> {
    kind: StoreKind,
    /// The part before `://`.
    pub scheme: &'a str,
    /// The part between that and the parameters, not decoded. It may hold a password.
    pub place: &'a str,
    /// The user, unless it is empty.
    pub user: Option<String>,
    /// The password, unless it is empty.
    pub password: Option<String>,
    hosts: &'a str,
    query: &'a str,
    /// The part after the first slash, not decoded.
    pub path: &'a str,
    /// The names and values behind the question mark, in their order.
    pub parameters: Vec<(String, String)>,
}

impl fmt::Debug for StoreUrl<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StoreUrl")
            .field("scheme", &self.scheme)
            .field("hosts", &self.hosts)
            .field("path", &self.path)
            .finish_non_exhaustive()
    }
}

impl<'a> StoreUrl<'a> {
    /// Parses a URL, without the whitespace, quotes and invisible characters around it.
    ///
    /// # Errors
    /// It has no `://`, a special character in a name or password is not written as `%XX`, or a character
    /// inside it may have come with a copy.
    pub fn read(kind: StoreKind, url: &'a str) -> Result<Self, UrlError> {
        let url = trim_url(url);
        if let Some(hidden) = hidden_in(url) {
            return Err(kind.refuse(format!("it has {hidden}")));
        }

        let (scheme, rest) = url.split_once("://").ok_or_else(|| kind.refuse("it has no ://"))?;
        let (place, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (authority, path) = place.split_once('/').unwrap_or((place, ""));

        // A special character in a password that is not written as %XX makes a host or a parameter of the
        // rest.
        if rest.contains('#')
            || query.contains('@')
            || path.contains('@')
            || authority.matches('@').count() > 1
        {
            let fault =
                "a /, ?, # or @ in a user name or password must be percent-encoded as %2F, %3F, %23, %40";
            return Err(kind.refuse(fault));
        }

        // A password may have them.
        let is_pasted = |part: &str| part.trim() != part || part.contains(is_quote);
        if path.split('/').chain(query.split(['&', '='])).any(is_pasted) {
            let fault = "after the hosts it has a quote, or whitespace around a path segment or parameter; remove it, or percent-encode it as %XX";
            return Err(kind.refuse(fault));
        }

        let (who, hosts) = authority.rsplit_once('@').unwrap_or(("", authority));
        if !is_escaped(who) {
            return Err(kind.refuse("a % in a user name or password must be percent-encoded as %25"));
        }
        let (user, password) = who.split_once(':').unwrap_or((who, ""));
        let text = |raw: &str| (!raw.is_empty()).then(|| decode(raw));
        let parameters = form_urlencoded::parse(query.as_bytes()).into_owned().collect();
        Ok(Self {
            kind,
            scheme,
            place,
            user: text(user),
            password: text(password),
            hosts,
            query,
            path,
            parameters,
        })
    }

    /// Like [`StoreKind::unknown`], but shows no name that may be the rest of a password.
    #[must_use]
    pub fn unknown(&self, parameter: &str, known: &str) -> UrlError {
        let names = form_urlencoded::parse(self.query.as_bytes()).map(|(name, _)| name);
        let mut earlier = names.take_while(|name| name != parameter);

        let is_password = |name: &str| {
            let name = name.to_ascii_lowercase();
            ["pass", "passwd", "password", "pwd"].iter().any(|end| name.ends_with(end))
        };
        if !earlier.any(|name| is_password(&name)) {
            return self.kind.unknown(parameter, known);
        }

        self.kind.refuse(format!(
            "a parameter after the password is not known: remove it, or percent-encode an & in the password as %26; \
             the supported parameters are {known}"
        ))
    }

    /// The user and the password, for servers that need both.
    ///
    /// # Errors
    /// One of them is missing.
    pub fn login(&self) -> Result<Option<(String, String)>, UrlError> {
        match (&self.user, &self.password) {
            (Some(user), Some(password)) => Ok(Some((user.clone(), password.clone()))),
            (None, None) => Ok(None),
            _ => {
                let fault = "before the @ there must be a user and a password, as in user:password@host";
                Err(self.kind.refuse(fault))
            }
        }
    }

    /// The servers; `port` is for those without one.
    ///
    /// # Errors
    /// A host is missing or has an impossible character, or a port is not a number from 1 to 65535.
    pub fn addresses(&self, port: u16) -> Result<Vec<Address>, UrlError> {
        self.hosts.split(',').map(|host| self.address(host, port)).collect()
    }

    fn address(&self, written: &str, usual: u16) -> Result<Address, UrlError> {
        let (host, port) = match written.rsplit_once(':') {
            Some((host, port)) if !port.contains(']') => (host, port.parse().unwrap_or(0)),
            _ => (written, usual),
        };
        if port == 0 {
            return Err(self.kind.refuse("a port must be a number from 1 to 65535"));
        }
        let host = host.trim_start_matches('[').trim_end_matches(']');
        if host.is_empty() {
            return Err(self.kind.refuse("a host is missing"));
        }
        if !host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._:-".contains(&byte)) {
            return Err(self
                .kind
                .refuse("a host has an invalid character; use only letters, digits, dots, colons, - and _"));
        }
        Ok(Address { host: host.to_owned(), port })
    }

    /// Whether the URL names no server, so that a socket of this host can be meant.
    #[must_use]
    pub const fn has_no_host(&self) -> bool {
        self.hosts.is_empty()
    }

    /// The part after the first slash, with `%XX` decoded.
    #[must_use]
    pub fn decoded_path(&self) -> String {
        decode(self.path)
    }

    /// Gives parameters that other programs spell in their own way the names of this store. Each pair is such
    /// a spelling, in lower case and without `-` and `_`, and the name.
    ///
    /// # Errors
    /// Two spellings of one parameter have different values.
    pub fn respell(&mut self, spellings: &[(&str, &str)]) -> Result<(), UrlError> {
        for (name, _) in &mut self.parameters {
            let plain = name.replace(['-', '_'], "").to_ascii_lowercase();
            if let Some((_, own)) = spellings.iter().find(|(spelling, _)| *spelling == plain) {
                (*own).clone_into(name);
            }
        }
        let names = spellings.iter().map(|(_, name)| name);
        for name in names {
            let mut values = self.parameters.iter().filter(|(one, _)| one == name).map(|(_, value)| value);
            let first = values.next();
            if values.any(|value| Some(value) != first) {
                return Err(self.kind.refuse(format!("{name} has two values; keep one")));
            }
        }
        Ok(())
    }

    /// Removes a parameter and returns its value.
    pub fn take_parameter(&mut self, wanted: &str) -> Option<String> {
        let (found, others) = take(&mut self.parameters).into_iter().partition(|(name, _)| name == wanted);
        self.parameters = others;
        let found: Vec<(String, String)> = found;
        found.into_iter().next_back().map(|(_, value)| value)
    }

    /// Removes the parameters `ca`, `cert` and `key`, and returns them.
    ///
    /// # Errors
    /// The servers do not use TLS, or the certificate or its key is missing.
    pub fn take_tls_files(&mut self, speaks_tls: bool) -> Result<TlsFiles, UrlError> {
        let [ca, cert, key] = ["ca", "cert", "key"].map(|name| self.take_parameter(name).map(PathBuf::from));
        if !speaks_tls && (ca.is_some() || cert.is_some() || key.is_some()) {
            return Err(self.kind.refuse("ca, cert and key require a TLS connection"));
        }
        let identity = match (cert, key) {
            (Some(cert), Some(key)) => Some((cert, key)),
            (None, None) => None,
            _ => return Err(self.kind.refuse("cert and key must be set together: one of them is missing")),
        };
        Ok(TlsFiles { ca, identity })
    }

    /// Removes the parameter `legacy_certificates`, and returns whether it is on, as it is by default.
    ///
    /// # Errors
    /// It is neither `on` nor `off`.
    #[doc(hidden)]
    pub fn take_legacy_certificates(&mut self) -> Result<bool, UrlError> {
        let name = "legacy_certificates";
        self.take_parameter(name).map_or(Ok(true), |value| self.kind.switch(name, &value))
    }
}

/// Whether two digits follow each `%`.
fn is_escaped(raw: &str) -> bool {
    let begins =
        |rest: &str| rest.as_bytes().get(..2).is_some_and(|two| two.iter().all(u8::is_ascii_hexdigit));
    raw.split('%').skip(1).all(begins)
}

/// Decodes `%XX`. A plus sign before the host stays one.
fn decode(raw: &str) -> String {
    percent_encoding::percent_decode_str(raw).decode_utf8_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    const KIND: StoreKind = StoreKind { name: "test", example: "test://host" };

    fn addresses(url: &str) -> Result<Vec<String>, String> {
        let found = StoreUrl::read(KIND, url).and_then(|url| url.addresses(1));
        found.map(|all| all.iter().map(ToString::to_string).collect()).map_err(|error| error.to_string())
    }

    #[test]
    fn hosts_and_ports() {
        assert_eq!(
            addresses("t://a,b:7000,[::1]:2,[::2]/x").unwrap(),
            ["a:1", "b:7000", "[::1]:2", "[::2]:1"]
        );
        for (url, part) in [
            ("t://a:hunter2@", "host is missing"),
            ("t://a:hunter2@h,,i", "host is missing"),
            ("t://a:hunter2@h:99999", "port"),
            ("t://a:hunter2@h:0", "port"),
            ("t://a:hunter2@h i", "invalid character"),
            ("t://a:hun/hunter2@h", "%2F"),
            ("t://a:hunter2@hunter2@h", "%40"),
            ("t://a:hun?hunter2@h", "%3F"),
            ("t://a:hun#hunter2@h", "%23"),
            ("t://a:hunter2%zz@h", "%25"),
            ("t://a:hunter2%@h", "%25"),
        ] {
            let error = addresses(url).unwrap_err();
            assert!(error.contains(part) && !error.contains("hunter2"), "{url}: {error}");
        }
    }

    /// Some have come with the copy, and would name another store.
    #[test]
    fn stray_characters_from_copy_and_paste_are_removed_or_refused() {
        let url = "t://a:p'w d@h/x?prefix=y";
        for pasted in [format!("\u{feff}{url}\r\n"), format!("\"{url}\" "), format!("{url}\u{a0}")] {
            let read = StoreUrl::read(KIND, &pasted).unwrap();
            assert_eq!((read.path, &*read.parameters[0].1), ("x", "y"), "{pasted:?}");
            assert_eq!(read.password.as_deref(), Some("p'w d"));
        }
        for (url, part) in [
            ("t://a:hunter2@h/x\u{200b}y", "U+200B"),
            ("t://a:hunter2@h\t/x", "U+0009"),
            ("t://a:hunter2@h/x ?prefix=y", "whitespace"),
            ("t://a:hunter2@h/x?prefix='y'&z=1", "a quote"),
            ("t://a:hunter2@h/\u{201c}x\u{201d}?z=1", "a quote"),
        ] {
            let error = StoreUrl::read(KIND, url).unwrap_err().to_string();
            assert!(error.contains(part) && !error.contains("hunter2"), "{url}: {error}");
        }
    }

    #[test]
    fn names_and_passwords() {
        let url = StoreUrl::read(KIND, "t://a%2Fb:p%40ss+w&x@h").unwrap();
        assert_eq!(url.login(), Ok(Some(("a/b".into(), "p@ss+w&x".into()))));
        assert!(!format!("{url:?}").contains("ss+w"));
        assert!(StoreUrl::read(KIND, "t://a@h").unwrap().login().is_err());
        assert_eq!(StoreUrl::read(KIND, "t://h").unwrap().login(), Ok(None));
    }

    #[test]
    fn parameters_as_other_programs_spell_them() {
        let read = |url: &str| {
            let mut url = StoreUrl::read(KIND, url).unwrap();
            url.respell(&[("sslca", "ca"), ("ca", "ca")]).map(|()| (url.take_parameter("ca"), url.parameters))
        };
        let other = vec![("x_y".to_owned(), "1".to_owned())];
        assert_eq!(read("t://h?ssl_ca=/a&x_y=1&ca=/a"), Ok((Some("/a".into()), other)));
        assert_eq!(read("t://h?sslCA=/a").unwrap().0.as_deref(), Some("/a"));
        assert!(read("t://h?ssl-ca=/a&ca=/b").unwrap_err().to_string().contains("ca has two values"));
    }

    #[test]
    fn files_for_tls() {
        let files = |url: &str, tls: bool| StoreUrl::read(KIND, url).unwrap().take_tls_files(tls);
        let identity = Some(("/b".into(), "/c".into()));
        assert_eq!(
            files("t://h?key=/c&x=1&ca=/a&cert=/b", true),
            Ok(TlsFiles { ca: Some("/a".into()), identity })
        );
        assert_eq!(files("t://h?x=1", false), Ok(TlsFiles::default()));
        assert!(files("t://h?ca=/a", false).unwrap_err().to_string().contains("require a TLS connection"));
        assert!(files("t://h?cert=/a", true).unwrap_err().to_string().contains("must be set together"));
    }
}
