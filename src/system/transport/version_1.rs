//! Certificates of X.509 version 1, which rustls doesn't parse. `openssl x509 -req` makes them before OpenSSL 3.2.
//!
//! They have no extensions, so there is little to check: the time, and one signature by a trusted authority. rustls's
//! algorithms verify all signatures.

use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{self, WebPkiSupportedAlgorithms};
use rustls::pki_types::{
    CertificateDer, SignatureVerificationAlgorithm, SubjectPublicKeyInfoDer, TrustAnchor,
};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error};
use webpki::{RawPublicKeyEntity, spki_for_anchor};
use x509_parser::certificate::X509Certificate;
use x509_parser::parse_x509_certificate;
use x509_parser::x509::X509Version;

use super::der;
use super::explain::refused;

const UNKNOWN_ISSUER: &str = "it is X.509 version 1, and neither it nor its direct issuer is in the CA file; add one of \
    them there, or sign it again with an extension, such as basicConstraints=CA:FALSE";
const CONSTRAINED_ISSUER: &str = "it is X.509 version 1, and its CA has name constraints; sign it again with an \
    extension, such as basicConstraints=CA:FALSE";
const WRONG_SIGNATURE: &str = "its signature doesn't match the trusted CA, or uses SHA-1 or MD5; check the CA \
    file, or sign it again with SHA-256";

pub struct Version1<'a>(X509Certificate<'a>);

impl<'a> Version1<'a> {
    /// `None` for any other certificate.
    pub fn parse(certificate: &'a CertificateDer<'_>) -> Option<Version1<'a>> {
        let (rest, parsed) = parse_x509_certificate(certificate).ok()?;
        let is_plain = rest.is_empty() && parsed.extensions().is_empty();
        (is_plain && parsed.version() == X509Version::V1).then_some(Version1(parsed))
    }

    pub fn public_key(&self) -> SubjectPublicKeyInfoDer<'a> {
        self.0.tbs_certificate.subject_pki.raw.into()
    }

    /// Fails unless one of the authorities has signed it directly, and has no name constraints.
    pub fn verify_issuer(
        &self,
        authorities: &[TrustAnchor<'_>],
        algorithms: &WebPkiSupportedAlgorithms,
    ) -> Result<(), Error> {
        let (signed, signature) = (
            self.0.tbs_certificate.as_ref(),
            &self.0.signature_value.data,
        );
        let is_named = |it: &&TrustAnchor| {
            der::value(der::SEQUENCE, &[&it.subject]) == self.0.issuer().as_raw()
        };
        let mut reason = UNKNOWN_ISSUER;
        for authority in authorities.iter().filter(is_named) {
            if authority.name_constraints.is_some() {
                return Err(refused(CONSTRAINED_ISSUER));
            }
            if is_signed_by(
                &spki_for_anchor(authority),
                algorithms.all,
                signed,
                signature,
            ) {
                return Ok(());
            }
            reason = WRONG_SIGNATURE;
        }
        Err(refused(reason))
    }
}

/// Checks that the other side of a handshake of TLS 1.2 has the key of its certificate, which may be of any version.
pub fn verify_tls12_signature(
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signed: &DigitallySignedStruct,
    algorithms: &WebPkiSupportedAlgorithms,
) -> Result<HandshakeSignatureValid, Error> {
    let Some(key) = key_unless_rustls_parses(certificate) else {
        return crypto::verify_tls12_signature(message, certificate, signed, algorithms);
    };
    let of_scheme = algorithms
        .mapping
        .iter()
        .find(|(it, _)| *it == signed.scheme);
    let of_scheme = of_scheme.map_or(&[][..], |(_, algorithms)| algorithms);
    match is_signed_by(&key, of_scheme, message, signed.signature()) {
        true => Ok(HandshakeSignatureValid::assertion()),
        false => Err(CertificateError::BadSignature.into()),
    }
}

/// The same for TLS 1.3.
pub fn verify_tls13_signature(
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signed: &DigitallySignedStruct,
    algorithms: &WebPkiSupportedAlgorithms,
) -> Result<HandshakeSignatureValid, Error> {
    match key_unless_rustls_parses(certificate) {
        Some(key) => crypto::verify_tls13_signature_with_raw_key(message, &key, signed, algorithms),
        None => crypto::verify_tls13_signature(message, certificate, signed, algorithms),
    }
}

fn key_unless_rustls_parses<'a>(
    certificate: &'a CertificateDer<'_>,
) -> Option<SubjectPublicKeyInfoDer<'a>> {
    ParsedCertificate::try_from(certificate).err()?;
    let (_, parsed) = parse_x509_certificate(certificate).ok()?;
    Some(parsed.tbs_certificate.subject_pki.raw.into())
}

/// With any of the algorithms that fits the key.
fn is_signed_by(
    key: &SubjectPublicKeyInfoDer<'_>,
    algorithms: &[&dyn SignatureVerificationAlgorithm],
    message: &[u8],
    signature: &[u8],
) -> bool {
    RawPublicKeyEntity::try_from(key).is_ok_and(|key| {
        let mut all = algorithms.iter();
        all.any(|it| key.verify_signature(*it, message, signature).is_ok())
    })
}
