//! Verifies the server certificates that OpenSSL accepts and rustls does not: X.509 version 1, those without
//! a subject alternative name, and those marked as a CA. The recipes in the manuals of PostgreSQL and MySQL
//! produce them.
//!
//! It does not evaluate name constraints, so it trusts no CA that has them.

use rustls::{
    CertificateError, Error, RootCertStore,
    client::verify_server_name,
    pki_types::{
        CertificateDer, ServerName, SignatureVerificationAlgorithm, SubjectPublicKeyInfoDer, TrustAnchor,
        UnixTime,
    },
    server::ParsedCertificate,
};
use webpki::{RawPublicKeyEntity, anchor_from_trusted_cert, spki_for_anchor};
use x509_cert::{
    Certificate,
    der::{
        Any, Decode, Encode,
        oid::{AssociatedOid, db::rfc4519::COMMON_NAME, db::rfc5280::ID_KP_SERVER_AUTH},
    },
    ext::pkix::{BasicConstraints, ExtendedKeyUsage, KeyUsage, SubjectAltName},
};

type Algorithm = &'static dyn SignatureVerificationAlgorithm;

/// The same limit as in rustls.
const MAX_INTERMEDIATES: u8 = 6;

pub(super) fn applies_to(server: &Certificate) -> bool {
    !has_alternative_names(server) || may_sign(server, 0)
}

fn has_alternative_names(certificate: &Certificate) -> bool {
    certificate.tbs_certificate.filter::<SubjectAltName>().next().is_some()
}

/// Follows the signatures from the server's certificate to a trusted CA.
pub(super) fn verify_chain(
    mut certificate: Certificate,
    intermediates: &[CertificateDer<'_>],
    roots: &RootCertStore,
    now: UnixTime,
    algorithms: &[Algorithm],
) -> Result<(), CertificateError> {
    for below in 0..=MAX_INTERMEDIATES {
        verify_usable(&certificate, now)?;
        let is_issuer = |ca: &TrustAnchor<'_>| has_signed(ca, &certificate, algorithms) == Some(true);
        if roots.roots.iter().any(is_issuer) {
            return Ok(());
        }
        let issuers =
            intermediates.iter().filter(|der| anchor_from_trusted_cert(der).is_ok_and(|ca| is_issuer(&ca)));
        let issuer = issuers.filter_map(|der| Certificate::from_der(der).ok()).find(|ca| may_sign(ca, below));
        certificate = issuer.ok_or(CertificateError::UnknownIssuer)?;
    }
    Err(CertificateError::UnknownIssuer)
}

/// Verifies that a certificate is valid now, may be used for a server, and demands nothing that this module
/// does not know.
pub(super) fn verify_usable(certificate: &Certificate, now: UnixTime) -> Result<(), CertificateError> {
    let fields = &certificate.tbs_certificate;
    let [from, until] =
        [fields.validity.not_before, fields.validity.not_after].map(|time| time.to_unix_duration());
    if !(from.as_secs()..=until.as_secs()).contains(&now.as_secs()) {
        return Err(CertificateError::Expired);
    }
    let mut usages = fields.filter::<ExtendedKeyUsage>();
    if !usages.all(|usage| usage.is_ok_and(|(_, usage)| usage.0.contains(&ID_KP_SERVER_AUTH))) {
        return Err(CertificateError::InvalidPurpose);
    }
    let known = [BasicConstraints::OID, KeyUsage::OID, ExtendedKeyUsage::OID, SubjectAltName::OID];
    if fields.extensions.iter().flatten().any(|one| one.critical && !known.contains(&one.extn_id)) {
        return Err(CertificateError::UnhandledCriticalExtension);
    }
    Ok(())
}

/// Whether a certificate is that of a CA which may have `below` intermediate CAs under it.
fn may_sign(ca: &Certificate, below: u8) -> bool {
    let Ok(Some((_, limits))) = ca.tbs_certificate.get::<BasicConstraints>() else { return false };
    let mut usages = ca.tbs_certificate.filter::<KeyUsage>();
    let signs_certificates = usages.all(|usage| usage.is_ok_and(|(_, usage)| usage.key_cert_sign()));
    limits.ca && signs_certificates && limits.path_len_constraint.is_none_or(|max| below <= max)
}

fn has_signed(ca: &TrustAnchor<'_>, certificate: &Certificate, algorithms: &[Algorithm]) -> Option<bool> {
    let fields = &certificate.tbs_certificate;
    if ca.name_constraints.is_some() || Any::encode_from(&fields.issuer).ok()?.value() != ca.subject.as_ref()
    {
        return None;
    }
    let id = Any::encode_from(&fields.signature).ok()?;
    let message = fields.to_der().ok()?;
    let key = spki_for_anchor(ca);
    let signature = certificate.signature.as_bytes()?;
    let mut algorithms = algorithms.iter().filter(|one| one.signature_alg_id().as_ref() == id.value());
    Some(algorithms.any(|algorithm| signs(&key, *algorithm, &message, signature)))
}

/// Whether `signature` is that of `key` for `message`.
pub(super) fn signs(
    key: &SubjectPublicKeyInfoDer<'_>,
    algorithm: Algorithm,
    message: &[u8],
    signature: &[u8],
) -> bool {
    RawPublicKeyEntity::try_from(key)
        .and_then(|key| key.verify_signature(algorithm, message, signature))
        .is_ok()
}

/// Verifies the host name. The common name counts only in a certificate without alternative names. A wildcard
/// stands for one label.
pub(super) fn verify_name(server: &CertificateDer<'_>, host: &ServerName<'_>) -> Result<(), Error> {
    let Some(parsed) = Certificate::from_der(server).ok().filter(|parsed| !has_alternative_names(parsed))
    else {
        return verify_server_name(&ParsedCertificate::try_from(server)?, host);
    };
    let mut subject = parsed.tbs_certificate.subject.0.iter().flat_map(|part| part.0.iter());
    let name =
        subject.find(|part| part.oid == COMMON_NAME).map(|part| String::from_utf8_lossy(part.value.value()));
    let text = host.to_str();
    let wildcard = text.split_once('.').filter(|_| matches!(host, ServerName::DnsName(_)));
    let mut accepted =
        wildcard.map(|(_, domain)| format!("*.{domain}")).into_iter().chain([text.to_string()]);
    if name.as_ref().is_some_and(|name| accepted.any(|one| one.eq_ignore_ascii_case(name))) {
        return Ok(());
    }
    let presented = name.into_iter().map(|name| format!("CommonName({name:?})")).collect();
    Err(CertificateError::NotValidForNameContext { expected: host.to_owned(), presented }.into())
}
