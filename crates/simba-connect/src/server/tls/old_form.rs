//! Certificates of an old form that rustls refuses, and how to reissue them.

use std::{error::Error, fmt, sync::Arc};

use rustls::{CertificateError as Fault, OtherError};

const REISSUE: &str = "reissue it with subjectAltName=DNS:HOST (or IP:ADDRESS) and basicConstraints=CA:FALSE, \
    for example with openssl x509 -req -extfile FILE";

/// What rustls objects to in a certificate that OpenSSL may accept. It carries its own advice, because
/// Kubernetes has no [`Tls`](super::Tls) to explain it.
#[derive(Debug)]
pub(super) enum OldForm {
    NoAlternativeName,
    Version1,
    MarkedAsCa,
}

impl fmt::Display for OldForm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoAlternativeName => {
                write!(f, "the server's certificate has no subject alternative name; {REISSUE}")
            }
            Self::Version1 => {
                write!(
                    f,
                    "the server's certificate or that of an intermediate CA is X.509 version 1; {REISSUE}"
                )
            }
            Self::MarkedAsCa => write!(
                f,
                "the server's certificate is marked as a CA; {REISSUE}; or trust it: put the certificate itself into the CA file, \
                 without legacy_certificates=off in the URL"
            ),
        }
    }
}

impl Error for OldForm {}

/// Adds advice to a refusal by rustls, if the cause is the certificate's old form.
pub(super) fn with_advice(refusal: rustls::Error) -> rustls::Error {
    let form = match &refusal {
        rustls::Error::InvalidCertificate(Fault::NotValidForNameContext { presented, .. })
            if presented.is_empty() =>
        {
            OldForm::NoAlternativeName
        }
        rustls::Error::InvalidCertificate(Fault::Other(other)) => match other.0.downcast_ref() {
            Some(webpki::Error::UnsupportedCertVersion) => OldForm::Version1,
            Some(webpki::Error::CaUsedAsEndEntity) => OldForm::MarkedAsCa,
            _ => return refusal,
        },
        _ => return refusal,
    };

    OtherError(Arc::new(form)).into()
}
