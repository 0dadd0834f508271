//! Says in plain words why a certificate isn't accepted, and what helps.

use std::io;
use std::sync::Arc;

use rustls::{AlertDescription, CertificateError, Error, OtherError};

use super::TlsError;

/// The message of an error of a TLS connection.
pub fn explain(error: &io::Error) -> String {
    match error
        .get_ref()
        .and_then(|inner| inner.downcast_ref::<Error>())
    {
        Some(Error::InvalidCertificate(error)) => {
            format!("invalid peer certificate: {}", of_certificate(error))
        }
        Some(Error::AlertReceived(alert)) if concerns_certificate(*alert) => format!(
            "the peer rejected our certificate ({alert:?}): check the peer's CA file and the certificate's validity period"
        ),
        _ => error.to_string(),
    }
}

/// The error for a certificate that is refused for a reason that rustls doesn't know.
pub(crate) fn refused(reason: &str) -> Error {
    CertificateError::Other(OtherError(Arc::new(TlsError(reason.into())))).into()
}

pub(crate) fn of_certificate(error: &CertificateError) -> String {
    // rustls has no variants for these.
    let is = |name: &str| matches!(error, CertificateError::Other(other) if format!("{other:?}").contains(name));
    match error {
        CertificateError::UnknownIssuer | CertificateError::BadSignature => {
            "it isn't signed by a trusted CA; check the CA file and the port. A CA needs \
             basicConstraints=CA:TRUE, and a self-signed certificate must be in that file itself"
                .into()
        }
        CertificateError::UnsupportedSignatureAlgorithmContext { .. } => {
            "its signature uses an unsupported algorithm, such as SHA-1 or MD5; \
             sign it again with SHA-256"
                .into()
        }
        CertificateError::InvalidPurpose => {
            "its extendedKeyUsage doesn't allow this use; a client needs clientAuth, \
             and a server needs serverAuth"
                .into()
        }
        CertificateError::Other(OtherError(reason)) if reason.is::<TlsError>() => {
            reason.to_string()
        }
        _ if is("CaUsedAsEndEntity") => {
            "it is a CA certificate, or self-signed with basicConstraints=CA:TRUE, \
             and isn't in the CA file; add it there, or reissue it with CA:FALSE"
                .into()
        }
        _ if is("UnsupportedCertVersion") => {
            "it isn't X.509 version 3; sign it again with an extension: \
             subjectAltName for a server, or basicConstraints=CA:TRUE for an intermediate CA"
                .into()
        }
        error => error.to_string(),
    }
}

fn concerns_certificate(alert: AlertDescription) -> bool {
    use AlertDescription::*;
    matches!(
        alert,
        BadCertificate
            | CertificateExpired
            | CertificateUnknown
            | DecryptError
            | UnknownCA
            | UnsupportedCertificate
    )
}
