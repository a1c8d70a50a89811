//! TLS for all stores: loads the files that a URL names, verifies the server's certificate, and explains a
//! failed handshake.

mod advice;
mod cryptography;
mod old_form;
mod verifier;

use std::{
    error::Error,
    fmt, io,
    path::{Path, PathBuf},
    sync::Arc,
};

use parking_lot::Mutex;
use rustls::{
    ClientConfig, RootCertStore,
    client::danger::ServerCertVerifier,
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, pem::PemObject},
    sign::{CertifiedKey, SingleCertAndKey},
};
use simba_backend::{Effect, Failure, FailureKind};
use tokio::net::TcpStream;
use tokio_rustls::{TlsConnector, client::TlsStream};

use self::verifier::{Verifier, public_key};
pub use self::{
    advice::{tls_cause, tls_error},
    cryptography::cryptography,
};
use crate::{CertificateCheck, TlsFiles, read_file};

/// The names of a store's URL parameters, for error messages.
#[derive(Clone, Copy, Debug)]
pub struct TlsParameters {
    /// The parameter names for the CA, the client certificate and its key.
    pub files: [&'static str; 3],
    /// The setting that verifies the CA but not the host name, if the store has one.
    pub ca_only: Option<&'static str>,
}

impl TlsParameters {
    /// The parameters of [`StoreUrl::take_tls_files`](crate::StoreUrl::take_tls_files).
    pub const USUAL: Self = Self { files: ["ca", "cert", "key"], ca_only: None };
}

/// The TLS settings of a store.
#[derive(Clone, Debug)]
pub struct Tls {
    /// The files that the URL names.
    pub files: TlsFiles,
    /// What the client verifies.
    pub check: CertificateCheck,
    parameters: TlsParameters,
    is_identity_optional: bool,
    legacy_certificates: bool,
    last: Arc<Mutex<Option<Arc<LoadedTls>>>>,
}

// Programs may rely on this, and a mutex without poisoning does not imply it.
impl std::panic::RefUnwindSafe for Tls {}
impl std::panic::UnwindSafe for Tls {}

/// The contents of the files. A driver takes the first of these forms that it accepts.
pub struct LoadedTls {
    /// The complete configuration.
    pub client: Arc<ClientConfig>,
    /// The verifier of that configuration.
    pub verifier: Arc<dyn ServerCertVerifier>,
    /// The trusted CAs.
    pub cas: Vec<CertificateDer<'static>>,
    /// The files of the client certificate and its key.
    pub identity: Option<(Vec<u8>, Vec<u8>)>,
}

impl fmt::Debug for LoadedTls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LoadedTls").finish_non_exhaustive()
    }
}

impl Tls {
    /// Settings that verify at least `check`. A CA that the user names is always verified.
    #[must_use]
    pub fn new(files: TlsFiles, check: CertificateCheck, parameters: TlsParameters) -> Self {
        let check = if files.ca.is_some() { check.max(CertificateCheck::Authority) } else { check };
        Self {
            files,
            check,
            parameters,
            is_identity_optional: false,
            legacy_certificates: true,
            last: Arc::default(),
        }
    }

    /// Goes without the client certificate while its file does not exist, as libpq does. A certificate that
    /// has been used once stays required.
    #[must_use]
    pub fn with_optional_identity(self) -> Self {
        Self { is_identity_optional: true, ..self }
    }

    /// Sets whether a server's certificate that is itself trusted needs no chain. By default it needs none.
    #[doc(hidden)]
    #[must_use]
    pub fn legacy_certificates(self, legacy_certificates: bool) -> Self {
        Self { legacy_certificates, last: Arc::default(), ..self }
    }

    /// The client certificate and key of a new connection.
    fn identity(&self) -> Option<&(PathBuf, PathBuf)> {
        let was_used = self.last.lock().as_ref().is_some_and(|last| last.identity.is_some());
        self.files
            .identity
            .as_ref()
            .filter(|(cert, _)| !self.is_identity_optional || was_used || !is_missing(cert))
    }

    /// Reads the files. Call it for each connection, so that renewed files take effect. While a file is being
    /// replaced and cannot be used, it returns the last usable contents.
    ///
    /// # Errors
    /// The files have never been usable, or the settings would accept every certificate of a public CA.
    pub fn load(&self) -> Result<Arc<LoadedTls>, Failure> {
        let read = self.read();
        let mut last = self.last.lock();
        match read {
            Ok(read) => Ok(Arc::clone(last.insert(Arc::new(read)))),
            Err(why) => last.clone().ok_or_else(|| Failure::new(FailureKind::Unsuitable, Effect::None, why)),
        }
    }

    fn read(&self) -> Result<LoadedTls, String> {
        let [ca, cert, key] = self.parameters.files;
        let Self { files, check, .. } = self;
        let cas = match (&files.ca, *check) {
            (Some(path), _) => parse_file(ca, path, certificates)?.0,
            (None, CertificateCheck::Nothing) => Vec::new(),
            (None, CertificateCheck::Identity) => system_cas()?,
            (None, CertificateCheck::Authority) => {
                let setting = self.parameters.ca_only.unwrap_or("this setting");
                return Err(format!(
                    "{setting} does not verify the host name, so it needs your own CA: anybody can get a certificate from a public one; \
                     specify the CA with ?{ca}=FILE, or verify the host name too"
                ));
            }
        };

        let loaded = |pair| LoadedTls::new(*check, self.legacy_certificates, cas, pair);
        let Some((cert_path, key_path)) = self.identity() else { return loaded(None) };
        let (chain, cert_file) = parse_file(cert, cert_path, certificates)?;
        let (pair, key_file) = parse_file(key, key_path, |file| key_pair(chain, file))?;
        Ok(LoadedTls { identity: Some((cert_file, key_file)), ..loaded(Some(pair))? })
    }
}

impl LoadedTls {
    fn new(
        check: CertificateCheck,
        legacy_certificates: bool,
        cas: Vec<CertificateDer<'static>>,
        pair: Option<CertifiedKey>,
    ) -> Result<Self, String> {
        let verifier = Arc::new(Verifier::new(check, legacy_certificates, &cas));
        let builder = ClientConfig::builder_with_provider(Arc::new(cryptography()))
            .with_safe_default_protocol_versions()
            .map_err(|error| format!("cannot set up TLS: {error}"))?
            .dangerous()
            .with_custom_certificate_verifier(verifier.clone());
        let client = match pair {
            Some(pair) => builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(pair))),
            None => builder.with_no_client_auth(),
        };
        Ok(Self { client: client.into(), verifier, cas, identity: None })
    }

    /// For a store whose settings hold the certificates themselves: the CAs as DER, by default those of the
    /// system, and the client certificate and its key as PEM.
    ///
    /// # Errors
    /// The client certificate or its key is unusable.
    pub fn from_contents(
        check: CertificateCheck,
        legacy_certificates: bool,
        cas: Option<Vec<Vec<u8>>>,
        identity: Option<(Vec<u8>, Vec<u8>)>,
    ) -> Result<Self, String> {
        let cas = match cas {
            Some(cas) => cas.into_iter().map(Into::into).collect(),
            None if check == CertificateCheck::Nothing => Vec::new(),
            None => system_cas()?,
        };
        let pair = identity.as_ref().map(|(cert, key)| key_pair(certificates(cert)?, key)).transpose();
        let pair = pair.map_err(|error| format!("the client certificate or its key is unusable: {error}"))?;
        Ok(Self { identity, ..Self::new(check, legacy_certificates, cas, pair)? })
    }

    /// Encrypts a connection to `host`.
    ///
    /// # Errors
    /// The handshake failed; [`Tls::explain`] says why.
    pub async fn handshake(&self, host: &str, stream: TcpStream) -> io::Result<TlsStream<TcpStream>> {
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        TlsConnector::from(Arc::clone(&self.client)).connect(name, stream).await
    }
}

/// Whether a file is known not to exist. One that this user cannot reach may exist.
#[must_use]
pub fn is_missing(path: &Path) -> bool {
    path.metadata()
        .is_err_and(|error| matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory))
}

type Parsed<T> = Result<T, Box<dyn Error>>;

/// Returns a file parsed, and as it is.
fn parse_file<T>(
    name: &str,
    path: &Path,
    parse: impl FnOnce(&[u8]) -> Parsed<T>,
) -> Result<(T, Vec<u8>), String> {
    let parsed = read_file(path).map_err(Box::<dyn Error>::from).and_then(|file| Ok((parse(&file)?, file)));
    parsed.map_err(|error| format!("cannot use the {name} file {}: {error}", path.display()))
}

/// The certificates of a PEM file, or the one of a DER file.
fn certificates(file: &[u8]) -> Parsed<Vec<CertificateDer<'static>>> {
    let mut found = CertificateDer::pem_slice_iter(file).collect::<Result<Vec<_>, _>>()?;
    if found.is_empty() {
        found.push(file.to_vec().into());
    }
    let is_valid = found.iter().all(is_certificate);
    if is_valid { Ok(found) } else { Err("it contains no certificate, or a corrupt one".into()) }
}

fn is_certificate(der: &CertificateDer<'_>) -> bool {
    RootCertStore::empty().add(der.clone()).is_ok()
}

fn system_cas() -> Result<Vec<CertificateDer<'static>>, String> {
    let is_overridden = ["SSL_CERT_FILE", "SSL_CERT_DIR"].iter().any(|name| std::env::var_os(name).is_some());
    let found = if cfg!(target_os = "macos") && crate::platform::is_forked() && !is_overridden {
        // The keychain needs the Security framework, which can crash after a fork.
        rustls_native_certs::load_certs_from_paths(Some(Path::new("/etc/ssl/cert.pem")), None)
    } else {
        rustls_native_certs::load_native_certs()
    };

    // Without any CA, MySQL's driver would trust its own list of public ones.
    let cas: Vec<_> = found.certs.into_iter().filter(is_certificate).collect();
    if cas.is_empty() && is_overridden {
        return Err("SSL_CERT_FILE or SSL_CERT_DIR is set, but leads to no CA certificate; correct the path, or unset it".into());
    }
    Ok(cas)
}

/// Joins a certificate and its key. rustls compares the two only for X.509 version 3, and refuses other
/// versions.
fn key_pair(chain: Vec<CertificateDer<'static>>, file: &[u8]) -> Parsed<CertifiedKey> {
    let key = PrivateKeyDer::from_pem_slice(file).or_else(|_| PrivateKeyDer::try_from(file.to_vec()));
    let key = key.map_err(|_| "it contains no private key, or one that needs a passphrase")?;
    let pair = CertifiedKey::new(chain, cryptography().key_provider.load_private_key(key)?);
    let matches = pair.key.public_key() == Some(public_key(pair.end_entity_cert()?)?);
    if matches { Ok(pair) } else { Err("it does not match the client certificate".into()) }
}
