//! What a client checks of the server, with the meanings that `sslmode` has for libpq.

use std::{
    fmt::Display,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, PoisonError},
};

use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
    client::{
        WebPkiServerVerifier,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_name,
    },
    crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature},
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime, pem::PemObject},
    server::ParsedCertificate,
};
use simba_backend::{Effect, Failure, FailureKind};
use simba_store::{CertificateCheck, cryptography, read_file};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::config::{PostgresConfig, Roots, Tls};

/// Reloads the TLS files for each connection, because operators rotate certificates while a session lives.
pub(crate) struct ReloadingTls(Mutex<MakeRustlsConnect>);

impl ReloadingTls {
    pub(crate) fn new(config: &PostgresConfig) -> Result<Self, Failure> {
        Ok(Self(Mutex::new(MakeRustlsConnect::new(client(config)?))))
    }

    /// Uses the files as they are now, or their last readable state while somebody writes them.
    pub(crate) fn now(&self, config: &PostgresConfig) -> MakeRustlsConnect {
        let mut last = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Ok(read) = client(config) {
            *last = MakeRustlsConnect::new(read);
        }
        last.clone()
    }
}

fn unfit(text: String) -> Failure {
    Failure::new(FailureKind::Unsuitable, Effect::None, text)
}

fn client(config: &PostgresConfig) -> Result<ClientConfig, Failure> {
    // A program may have no default provider, or several.
    let provider = Arc::new(cryptography());
    let fault = |error: &dyn Display| unfit(format!("cannot set up TLS: {error}"));
    let builder = ClientConfig::builder_with_provider(Arc::clone(&provider))
        .with_safe_default_protocol_versions()
        .map_err(|error| fault(&error))?;
    let verifier = Verifier::new(&config.tls, provider)?;
    let builder = builder.dangerous().with_custom_certificate_verifier(Arc::new(verifier));
    let Some((cert, key)) = &config.tls.identity else { return Ok(builder.with_no_client_auth()) };
    let refused = |what: &str, path: &PathBuf, error: &dyn Display| {
        unfit(format!("cannot use the {what} {}: {error}", path.display()))
    };
    let chain = certificates(cert).map_err(|error| refused("sslcert", cert, &error))?;
    let secret = read_file(key).map_err(|error| refused("sslkey", key, &error))?;
    let secret = PrivateKeyDer::from_pem_slice(&secret).map_err(|error| refused("sslkey", key, &error))?;
    builder.with_client_auth_cert(chain, secret).map_err(|error| refused("sslcert", cert, &error))
}

fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, Box<dyn std::error::Error>> {
    let pem = read_file(path)?;
    Ok(CertificateDer::pem_slice_iter(&pem).collect::<Result<_, _>>()?)
}

#[derive(Debug)]
struct Verifier {
    check: CertificateCheck,
    authorities: Option<Arc<WebPkiServerVerifier>>,
    /// The certificates of the file. One may be the server's own, which has signed itself.
    named: Vec<CertificateDer<'static>>,
    provider: Arc<CryptoProvider>,
}

impl Verifier {
    fn new(tls: &Tls, provider: Arc<CryptoProvider>) -> Result<Self, Failure> {
        if tls.check == CertificateCheck::Nothing {
            return Ok(Self { check: tls.check, authorities: None, named: Vec::new(), provider });
        }
        let (has_system, file) = match &tls.roots {
            Roots::System { more } => (true, more.as_ref()),
            Roots::File(path) => (false, Some(path)),
        };
        let mut roots = RootCertStore::empty();
        if has_system {
            roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        }
        let mut named = Vec::new();
        if let Some(path) = file {
            let refused = |error: &dyn Display| {
                unfit(format!("cannot use the sslrootcert {}: {error}", path.display()))
            };
            named = certificates(path).map_err(|error| refused(&error))?;
            if named.is_empty() {
                return Err(refused(&"it has no certificate"));
            }
            for certificate in &named {
                roots.add(certificate.clone()).map_err(|error| refused(&error))?;
            }
        }
        if roots.is_empty() {
            return Err(unfit("this system has no trusted authorities; name a file with sslrootcert".into()));
        }
        let authorities =
            WebPkiServerVerifier::builder_with_provider(Arc::new(roots), Arc::clone(&provider)).build();
        let authorities = authorities.map_err(|error| unfit(format!("cannot set up TLS: {error}")))?;
        Ok(Self { check: tls.check, authorities: Some(authorities), named, provider })
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let Some(authorities) = &self.authorities else { return Ok(ServerCertVerified::assertion()) };
        let verified = if self.named.contains(end_entity) {
            verify_server_name(&ParsedCertificate::try_from(end_entity)?, server_name)
                .map(|()| ServerCertVerified::assertion())
        } else {
            authorities.verify_server_cert(end_entity, intermediates, server_name, ocsp_response, now)
        };
        match verified {
            // The name is checked last.
            Err(Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
            )) if self.check == CertificateCheck::Authority => Ok(ServerCertVerified::assertion()),
            verified => verified,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        if self.check == CertificateCheck::Nothing {
            return Ok(HandshakeSignatureValid::assertion());
        }
        verify_tls12_signature(message, cert, dss, &self.provider.signature_verification_algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        if self.check == CertificateCheck::Nothing {
            return Ok(HandshakeSignatureValid::assertion());
        }
        verify_tls13_signature(message, cert, dss, &self.provider.signature_verification_algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}
