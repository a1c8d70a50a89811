//! Explains a failed handshake in terms of the store's URL.

use std::{error::Error, io, iter::successors};

use rustls::CertificateError as Fault;
use simba_backend::Cause;

use super::{Tls, old_form::OldForm};

impl Tls {
    /// Says what is wrong and what to do, if a certificate is the cause of a driver's error.
    #[must_use]
    pub fn explain(&self, error: &(dyn Error + 'static)) -> Option<String> {
        let [ca, cert, key] = self.parameters.files;
        let or_skip = self.parameters.ca_only.map(|setting| format!(", or skip this check with {setting}"));
        let or_skip = or_skip.unwrap_or_default();

        let fault = match tls_error(error)? {
            rustls::Error::InvalidCertificate(fault) => fault,
            rustls::Error::Other(other) => {
                let form: &OldForm = other.0.downcast_ref()?;
                let or_skip = if matches!(form, OldForm::NoAlternativeName) { &*or_skip } else { "" };
                return Some(format!("{form}{or_skip}"));
            }
            alert @ rustls::Error::AlertReceived(_) => {
                return Some(format!(
                    "{alert}; the server may need a client certificate: ?{cert}=FILE&{key}=FILE"
                ));
            }
            _ => return None,
        };

        let why = match fault {
            Fault::UnknownIssuer | Fault::BadSignature => {
                let trusted =
                    self.files.ca.as_ref().map_or("this system".into(), |path| path.to_string_lossy());
                &format!(
                    "is not signed by a CA of {trusted}; specify its CA file, or the certificate itself if it is self-signed, with ?{ca}=FILE"
                )
            }
            // MySQL's driver has its own verifier, so this and the other old forms arrive without advice.
            Fault::NotValidForNameContext { presented, .. } if presented.is_empty() => {
                return Some(format!("{}{or_skip}", OldForm::NoAlternativeName));
            }
            Fault::NotValidForNameContext { expected, presented } => &format!(
                "is for {}, not for {}; use a host name from the certificate in the URL{or_skip}",
                presented.join(", "),
                expected.to_str()
            ),
            Fault::Expired | Fault::ExpiredContext { .. } | Fault::NotValidYetContext { .. } => {
                "has expired or is not valid yet; renew it, or correct this host's clock"
            }
            Fault::UnsupportedSignatureAlgorithmContext { .. } => {
                "is signed with an unsupported algorithm, such as SHA-1; reissue it with SHA-256"
            }
            Fault::Other(other) => match other.0.downcast_ref() {
                Some(webpki::Error::UnsupportedCertVersion) => {
                    "or the client's is X.509 version 1, and this store's driver needs version 3; reissue it with an \
                     extension, such as a subjectAltName (openssl x509 -req -extfile FILE)"
                }
                Some(webpki::Error::CaUsedAsEndEntity) => {
                    "is marked as a CA, which this store's driver refuses; reissue it with basicConstraints=CA:FALSE"
                }
                _ => &format!("is invalid ({other}); reissue it"),
            },
            other => &format!("is invalid ({other}); reissue it"),
        };

        Some(format!("the server's certificate {why}"))
    }
}

/// [`Cause::Certificate`], if this client's rejection of a certificate is among the causes of an error.
#[must_use]
pub fn tls_cause(error: &(dyn Error + 'static)) -> Option<Cause> {
    match tls_error(error)? {
        rustls::Error::InvalidCertificate(_) => Some(Cause::Certificate),
        rustls::Error::Other(other) if other.0.is::<OldForm>() => Some(Cause::Certificate),
        _ => None,
    }
}

/// The TLS error among the causes of an error.
#[must_use]
pub fn tls_error<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a rustls::Error> {
    // The source of an I/O error skips the error that it wraps.
    let mut causes = successors(Some(error), |error| match error.downcast_ref::<io::Error>() {
        Some(error) => error.get_ref().map(|inner| inner as _),
        None => (*error).source(),
    });
    causes.find_map(|error| error.downcast_ref())
}
