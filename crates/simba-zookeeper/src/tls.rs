//! Connections with TLS, and advice for failed handshakes.

use std::{
    io,
    path::PathBuf,
    sync::{Arc, Mutex, PoisonError},
};

use rustls::{CertificateError, ClientConfig, RootCertStore};
use rustls_pki_types::{CertificateDer, PrivateKeyDer, ServerName, pem::PemObject};
use simba_backend::{Effect, Failure, FailureKind};
use simba_store::{Address, TlsFiles, cryptography};
use tokio::net::TcpStream;
use tokio_rustls::{TlsConnector, client::TlsStream};

/// Reloads the TLS files for each connection, because operators rotate certificates while a session lives.
#[derive(Clone)]
pub(crate) struct ReloadingTls {
    files: TlsFiles,
    last: Arc<Mutex<TlsConnector>>,
}

impl ReloadingTls {
    pub(crate) fn new(files: &TlsFiles) -> Result<Self, Failure> {
        Ok(Self { files: files.clone(), last: Arc::new(Mutex::new(connector(files)?)) })
    }

    /// Uses the files as they are now, or their last readable state while somebody writes them.
    pub(crate) fn connector(&self) -> TlsConnector {
        let read = connector(&self.files);
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        if let Ok(read) = read {
            *last = read;
        }
        last.clone()
    }
}

/// Uses the files as they are now.
pub(crate) fn connector(files: &TlsFiles) -> Result<TlsConnector, Failure> {
    let unfit = |text: String| Failure::new(FailureKind::Unsuitable, Effect::None, text);
    let refused = |path: &PathBuf, error: &dyn std::fmt::Display| {
        unfit(format!("cannot use the file {}: {error}", path.display()))
    };
    let read = |path: &PathBuf| -> Result<Vec<CertificateDer<'static>>, Failure> {
        let pem = simba_store::read_file(path).map_err(|error| refused(path, &error))?;
        let found: Vec<_> = CertificateDer::pem_slice_iter(&pem)
            .collect::<Result<_, _>>()
            .map_err(|error| refused(path, &error))?;
        if found.is_empty() { Err(refused(path, &"it holds no certificate")) } else { Ok(found) }
    };
    let mut roots = RootCertStore::empty();
    if let Some(path) = &files.ca {
        for certificate in read(path)? {
            roots.add(certificate).map_err(|error| refused(path, &error))?;
        }
    } else {
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        if roots.is_empty() {
            return Err(unfit(
                "this system has no certificates of authorities; name a file with ?ca=".into(),
            ));
        }
    }
    // A program may have no provider, or several.
    let provider = Arc::new(cryptography());
    let builder = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(|error| unfit(format!("cannot set up TLS: {error}")))?
        .with_root_certificates(roots);
    let config = match &files.identity {
        Some((cert, key)) => {
            let pem = simba_store::read_file(key).map_err(|error| refused(key, &error))?;
            let secret = PrivateKeyDer::from_pem_slice(&pem).map_err(|error| refused(key, &error))?;
            builder.with_client_auth_cert(read(cert)?, secret).map_err(|error| refused(key, &error))?
        }
        None => builder.with_no_client_auth(),
    };
    Ok(TlsConnector::from(Arc::new(config)))
}

/// Connects to one server, or says why not and what to do.
pub(crate) async fn dial(connector: &TlsConnector, at: &Address) -> Result<TlsStream<TcpStream>, String> {
    let unreachable =
        |error: io::Error| format!("{at}: {error}; check that it runs and that this host can reach it");
    let stream = TcpStream::connect((at.host.as_str(), at.port)).await.map_err(unreachable)?;
    stream.set_nodelay(true).map_err(unreachable)?;
    let name = ServerName::try_from(at.host.clone())
        .map_err(|_| format!("{at}: no certificate can have this name; write another one in the URL"))?;
    connector.connect(name, stream).await.map_err(|error| format!("{at}: {error}; {}", advice(&error)))
}

/// What a person can do about a failed connection.
pub(crate) fn advice(error: &io::Error) -> &'static str {
    match refusal(error) {
        Some(rustls::Error::InvalidCertificate(
            CertificateError::UnknownIssuer | CertificateError::BadSignature,
        )) => "name the file of the authority that has signed the server's certificate, as ?ca=FILE",
        Some(rustls::Error::InvalidCertificate(
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
        )) => "write the host in the URL as the server's certificate names it",
        Some(rustls::Error::InvalidCertificate(_)) => "the server needs another certificate",
        Some(rustls::Error::AlertReceived(_)) => {
            "it may need a certificate: name its files, as ?cert=FILE&key=FILE"
        }
        _ => "check that this port is its secureClientPort, or write zk:// for a port without TLS",
    }
}

/// The error of TLS itself, if it is one.
pub(crate) fn refusal(error: &io::Error) -> Option<&rustls::Error> {
    error.get_ref()?.downcast_ref()
}
