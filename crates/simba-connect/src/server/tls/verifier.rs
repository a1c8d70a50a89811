//! Verifies a server: its certificate as far as the URL asks, and always that it has the certificate's key.
//!
//! rustls decides, except that a certificate which is itself trusted needs no chain. `openssl req -x509`
//! marks a self-signed certificate as a CA, and rustls accepts no such certificate from a server.

use rustls::{
    CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
    client::{
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_cert_signed_by_trust_anchor, verify_server_name,
    },
    crypto::{WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key},
    pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer, UnixTime},
    server::ParsedCertificate,
};
use webpki::RawPublicKeyEntity;
use x509_cert::{
    Certificate,
    der::{Decode, Encode, oid::db::rfc5280::ID_KP_SERVER_AUTH},
    ext::pkix::ExtendedKeyUsage,
};

use super::{cryptography, old_form::with_advice};
use crate::CertificateCheck;

#[derive(Debug)]
pub(super) struct Verifier {
    check: CertificateCheck,
    /// The certificates that need no chain.
    pinned: Vec<CertificateDer<'static>>,
    roots: RootCertStore,
    algorithms: WebPkiSupportedAlgorithms,
}

impl Verifier {
    pub(super) fn new(
        check: CertificateCheck,
        legacy_certificates: bool,
        trusted: &[CertificateDer<'static>],
    ) -> Self {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(trusted.iter().cloned());
        let algorithms = cryptography().signature_verification_algorithms;
        let pinned = if legacy_certificates { trusted.to_vec() } else { Vec::new() };
        Self { check, pinned, roots, algorithms }
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        server: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if self.check == CertificateCheck::Nothing {
            return Ok(ServerCertVerified::assertion());
        }

        let parsed = || ParsedCertificate::try_from(server).map_err(with_advice);
        if self.pinned.contains(server) {
            verify_dates_and_purpose(server, now)?;
        } else {
            let Self { roots, algorithms, .. } = self;
            verify_server_cert_signed_by_trust_anchor(&parsed()?, roots, intermediates, now, algorithms.all)
                .map_err(with_advice)?;
        }

        if self.check == CertificateCheck::Identity {
            verify_server_name(&parsed()?, host).map_err(with_advice)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    // The signatures matter even if the certificate is not verified: SCRAM's channel binding relies on them.
    fn verify_tls12_signature(
        &self,
        message: &[u8],
        server: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let key = public_key(server)?;
        let key = RawPublicKeyEntity::try_from(&key).map_err(|_| CertificateError::BadEncoding)?;
        let schemes = self.algorithms.mapping.iter().filter(|(scheme, _)| *scheme == signed.scheme);
        let mut algorithms = schemes.flat_map(|(_, algorithms)| *algorithms);
        let is_valid =
            algorithms.any(|algorithm| key.verify_signature(*algorithm, message, signed.signature()).is_ok());
        if is_valid {
            Ok(HandshakeSignatureValid::assertion())
        } else {
            Err(CertificateError::BadSignature.into())
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        server: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature_with_raw_key(message, &public_key(server)?, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

/// rustls checks these only together with the chain.
fn verify_dates_and_purpose(der: &CertificateDer<'_>, now: UnixTime) -> Result<(), CertificateError> {
    let certificate = Certificate::from_der(der).map_err(|_| CertificateError::BadEncoding)?;
    let (fields, validity) = (certificate.tbs_certificate(), certificate.tbs_certificate().validity());

    let [from, until] =
        [validity.not_before, validity.not_after].map(|time| time.to_unix_duration().as_secs());
    if !(from..=until).contains(&now.as_secs()) {
        return Err(CertificateError::Expired);
    }

    let mut usages = fields.filter_extensions::<ExtendedKeyUsage>();
    let is_for_servers =
        usages.all(|usage| usage.is_ok_and(|(_, usage)| usage.0.contains(&ID_KP_SERVER_AUTH)));
    if is_for_servers { Ok(()) } else { Err(CertificateError::InvalidPurpose) }
}

/// The key in a certificate of any version.
pub(super) fn public_key(der: &CertificateDer<'_>) -> Result<SubjectPublicKeyInfoDer<'static>, Error> {
    ParsedCertificate::try_from(der).map(|parsed| parsed.subject_public_key_info()).or_else(|refusal| {
        let key = Certificate::from_der(der)
            .and_then(|old| old.tbs_certificate().subject_public_key_info().to_der());
        key.map(Into::into).map_err(|_| refusal)
    })
}
