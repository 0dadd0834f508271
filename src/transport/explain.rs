//! Says in plain words why a certificate isn't accepted, and what helps.

use std::io;

use rustls::{AlertDescription, CertificateError, Error};

/// The message of an error of a TLS connection.
pub fn explain(error: &io::Error) -> String {
    match error.get_ref().and_then(|inner| inner.downcast_ref::<Error>()) {
        Some(Error::InvalidCertificate(error)) => format!("invalid peer certificate: {}", of_certificate(error)),
        Some(Error::AlertReceived(alert)) if concerns_certificate(*alert) => format!(
            "the other side doesn't accept this side's certificate ({alert:?}): check its CA file, and the certificate's \
             validity"
        ),
        _ => error.to_string(),
    }
}

pub(crate) fn of_certificate(error: &CertificateError) -> String {
    // rustls has no variants for the last two.
    let is = |name: &str| matches!(error, CertificateError::Other(other) if format!("{other:?}").contains(name));
    match error {
        CertificateError::UnknownIssuer | CertificateError::BadSignature => {
            "no trusted authority has signed it; check the CA file, and that the port is the right one".into()
        }
        _ if is("CaUsedAsEndEntity") => {
            "it is an authority's; a self-signed one needs the extension basicConstraints=CA:FALSE".into()
        }
        _ if is("UnsupportedCertVersion") => {
            "it is X.509 version 1; sign it again with an extension, such as extendedKeyUsage".into()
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
