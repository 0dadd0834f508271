//! Decides whether the other side's certificate is trusted: an authority in the trust file has signed it, or it is in
//! that file itself, as self-signed certificates are.

use std::sync::{Arc, Once};

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, RootCertStore,
    SignatureScheme,
};
use x509_parser::extensions::ExtendedKeyUsage;
use x509_parser::parse_x509_certificate;

use super::certificate::Validity;
use super::version_1::{Version1, verify_tls12_signature, verify_tls13_signature};
use super::{TlsError, TlsFile, crypto_provider};

/// A server's check of client certificates. A client needn't show one.
#[derive(Debug)]
pub struct TrustedClients {
    listed: Vec<CertificateDer<'static>>,
    authorities: Arc<RootCertStore>,
    /// `None` without authorities.
    chains: Option<Arc<dyn ClientCertVerifier>>,
    /// Clients choose their certificate by them.
    issuers: Vec<DistinguishedName>,
    algorithms: WebPkiSupportedAlgorithms,
    warned: Once,
}

impl TrustedClients {
    /// A certificate that isn't an authority's admits only itself. Otherwise its owner could sign any user's name.
    pub fn new(file: &TlsFile) -> Result<TrustedClients, TlsError> {
        let listed = file.trusted()?;
        let (authorities, clients): (Vec<_>, Vec<_>) = listed.iter().cloned().partition(may_sign);
        let authorities = Arc::new(file.as_roots(authorities)?);
        let chains = (!authorities.is_empty()).then(|| {
            WebPkiClientVerifier::builder_with_provider(authorities.clone(), crypto_provider())
                .build()
        });
        let mut issuers = authorities.subjects();
        issuers.extend(clients.iter().filter_map(issuer));
        Ok(TrustedClients {
            listed,
            authorities,
            chains: chains.transpose().map_err(|error| file.error(error))?,
            issuers,
            algorithms: crypto_provider().signature_verification_algorithms,
            warned: Once::new(),
        })
    }
}

impl ClientCertVerifier for TrustedClients {
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.issuers
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        if !self.listed.contains(certificate) {
            match (Version1::parse(certificate), &self.chains) {
                (Some(it), _) => it.verify_issuer(&self.authorities.roots, &self.algorithms)?,
                (None, Some(chains)) => {
                    return chains.verify_client_cert(certificate, intermediates, now);
                }
                (None, None) => return Err(CertificateError::UnknownIssuer.into()),
            }
        } else if may_sign(certificate) {
            self.warned.call_once(|| {
                log::warn!(
                    "a client presented a certificate that is a CA in tls.ca_file, so its owner \
                     can impersonate any user: reissue it with basicConstraints=CA:FALSE"
                );
            });
        }
        check_time_and_purpose(certificate, now, |it| it.client_auth)?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

/// A client's check of the server's certificate.
#[derive(Debug)]
pub struct TrustedServers {
    listed: Vec<CertificateDer<'static>>,
    chains: Arc<WebPkiServerVerifier>,
    authorities: Arc<RootCertStore>,
    algorithms: WebPkiSupportedAlgorithms,
    accepts_any_name: bool,
}

impl TrustedServers {
    pub fn new(file: &TlsFile) -> Result<TrustedServers, TlsError> {
        let listed = file.trusted()?;
        let authorities = Arc::new(file.as_roots(listed.iter().cloned())?);
        let chains =
            WebPkiServerVerifier::builder_with_provider(authorities.clone(), crypto_provider())
                .build();
        let chains = chains.map_err(|error| file.error(error))?;
        Ok(TrustedServers {
            listed,
            chains,
            authorities,
            algorithms: crypto_provider().signature_verification_algorithms,
            accepts_any_name: false,
        })
    }

    pub fn with_any_name(self) -> TrustedServers {
        TrustedServers {
            accepts_any_name: true,
            ..self
        }
    }
}

impl ServerCertVerifier for TrustedServers {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        // A certificate of version 1 has no subject alternative name, so it will only do if any name does.
        if let Some(parsed) = Version1::parse(certificate).filter(|_| self.accepts_any_name) {
            if !self.listed.contains(certificate) {
                parsed.verify_issuer(&self.authorities.roots, &self.algorithms)?;
            }
            check_time_and_purpose(certificate, now, |it| it.server_auth)?;
            return Ok(ServerCertVerified::assertion());
        }
        // Both ways check the name last.
        let verified = if self.listed.contains(certificate) {
            check_time_and_purpose(certificate, now, |it| it.server_auth)?;
            verify_server_name(&ParsedCertificate::try_from(certificate)?, name)
        } else {
            (self.chains)
                .verify_server_cert(certificate, intermediates, name, ocsp_response, now)
                .map(drop)
        };
        match verified {
            Err(Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
            )) if self.accepts_any_name => {}
            other => other?,
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.chains.supported_verify_schemes()
    }
}

/// A certificate that names no purposes is for all.
fn check_time_and_purpose(
    certificate: &CertificateDer<'_>,
    now: UnixTime,
    has_purpose: fn(&ExtendedKeyUsage<'_>) -> bool,
) -> Result<(), CertificateError> {
    let (_, parsed) =
        parse_x509_certificate(certificate).map_err(|_| CertificateError::BadEncoding)?;
    Validity::of_parsed(&parsed).check(now)?;
    match parsed.extended_key_usage() {
        Ok(purposes) if purposes.as_ref().is_none_or(|it| has_purpose(it.value)) => Ok(()),
        _ => Err(CertificateError::InvalidPurpose),
    }
}

/// The basic constraints say so, or else the key usage. A self-signed certificate that has neither is a root too: one of
/// version 1, or as `keytool` makes it.
fn may_sign(certificate: &CertificateDer<'_>) -> bool {
    // rustls judges one that can't be parsed here.
    let Ok((_, parsed)) = parse_x509_certificate(certificate) else {
        return true;
    };
    match (parsed.basic_constraints(), parsed.key_usage()) {
        (Ok(Some(constraints)), _) => constraints.value.ca,
        (_, Ok(Some(usage))) => usage.value.key_cert_sign(),
        _ => parsed.subject().as_raw() == parsed.issuer().as_raw(),
    }
}

fn issuer(certificate: &CertificateDer<'_>) -> Option<DistinguishedName> {
    let (_, parsed) = parse_x509_certificate(certificate).ok()?;
    Some(parsed.issuer().as_raw().to_vec().into())
}
