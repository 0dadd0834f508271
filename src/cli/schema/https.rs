//! A profile's certificates in the form that the HTTP client takes.

use std::path::Path;

use klamm_config::text_file;
use klamm_transport::rustls::pki_types::CertificateDer;
use klamm_transport::{crypto_provider, ClientTls, PemFile};
use ureq::tls::{Certificate, ClientCert, PrivateKey, RootCerts, TlsConfig};

use crate::error::CliError;
use crate::profile::Profile;

/// Trusts the profile's authorities, or else the system's, and shows the profile's certificate.
pub fn of_profile(profile: &Profile) -> Result<TlsConfig, CliError> {
    let authorities = match &profile.ca_file {
        Some(file) => certificates(file)?,
        None => converted(&rustls_native_certs::load_native_certs().certs),
    };
    let own = match (&profile.certificate_file, &profile.key_file) {
        (Some(certificate), Some(key)) => Some(client_certificate(certificate, key)?),
        (None, None) => None,
        _ => {
            let rule = "a profile needs both certificate_file and key_file, or neither";
            return Err(CliError::failed(rule));
        }
    };
    Ok(config(authorities, own))
}

/// For an address with `http://`, which may redirect. The HTTP client panics there if it has no settings for TLS.
pub fn trusting_nobody() -> TlsConfig {
    config(Vec::new(), None)
}

fn config(authorities: Vec<Certificate<'static>>, own: Option<ClientCert>) -> TlsConfig {
    TlsConfig::builder()
        .unversioned_rustls_crypto_provider(crypto_provider())
        .root_certs(RootCerts::from(authorities))
        .client_cert(own)
        .build()
}

fn client_certificate(certificate_file: &Path, key_file: &Path) -> Result<ClientCert, CliError> {
    // The HTTP client panics if the key isn't the certificate's.
    ClientTls::unverified().with_certificate(certificate_file, key_file)?;
    // The HTTP client takes a key only as PEM.
    let in_file = |reason: &str| CliError::failed(format!("{}: {reason}", key_file.display()));
    let pem = text_file::read(key_file).map_err(|reason| in_file(&reason))?;
    let key = PrivateKey::from_pem(pem.as_bytes());
    let key = key.map_err(|_| in_file("it has no private key in PEM"))?;
    let chain = certificates(certificate_file)?;
    Ok(ClientCert::new_with_certs(&chain, key))
}

/// At least one.
fn certificates(file: &Path) -> Result<Vec<Certificate<'static>>, CliError> {
    Ok(converted(&PemFile::read(file)?.certificates()?))
}

fn converted(all: &[CertificateDer<'_>]) -> Vec<Certificate<'static>> {
    Vec::from_iter(all.iter().map(|it| Certificate::from_der(it).to_owned()))
}
