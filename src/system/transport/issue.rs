//! A certificate authority. All keys are ECDSA P-256.

use std::ops::Range;
use std::path::Path;
use std::time::{Duration, SystemTime};

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256,
};
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::sign::CertifiedKey;
use time::OffsetDateTime;

use super::{TlsError, TlsFile, crypto_provider};

const AUTHORITY_NAME: &str = "Klamm certificate authority";
/// A certificate is valid from this long ago, for machines whose clock is behind.
const CLOCK_SKEW: Duration = Duration::from_secs(60 * 60);

/// A certificate and its private key, both in PEM.
pub struct Issued {
    /// Public.
    pub certificate: String,
    /// Secret, in PKCS#8.
    pub key: String,
}

/// Signs certificates for servers and clients.
pub struct Authority(Issuer<'static, KeyPair>);

impl Authority {
    /// A new authority, with its own certificate and key.
    pub fn create(lifetime: Duration) -> Result<(Authority, Issued), TlsError> {
        let mut params = params(AUTHORITY_NAME, Vec::new(), from_now(lifetime))?;
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let key = new_key()?;
        let issued = Issued {
            certificate: params.self_signed(&key)?.pem(),
            key: key.serialize_pem(),
        };
        Ok((Authority(Issuer::new(params, key)), issued))
    }

    /// The authority in these PEM files.
    pub fn load(certificate_file: &Path, key_file: &Path) -> Result<Authority, TlsError> {
        let (certificate, key) = (TlsFile::read(certificate_file)?, TlsFile::read(key_file)?);
        let pair = certificate.with_key(&key)?;
        let signing_key = KeyPair::try_from(&key.key()?).map_err(|error| key.error(error))?;
        let issuer = Issuer::from_ca_cert_der(pair.end_entity_cert()?, signing_key);
        Ok(Authority(issuer.map_err(|error| certificate.error(error))?))
    }

    /// A certificate for a server with these names or IP addresses. It can't be used by a client.
    pub fn server(&self, hosts: &[String], lifetime: Duration) -> Result<Issued, TlsError> {
        let params = params("Klamm broker", hosts.to_vec(), from_now(lifetime))?;
        self.sign(params, ExtendedKeyUsagePurpose::ServerAuth)
    }

    /// A certificate for a client, whose subject is `CN=name`.
    pub fn client(&self, name: &str, lifetime: Duration) -> Result<Issued, TlsError> {
        let params = params(name, Vec::new(), from_now(lifetime))?;
        self.sign(params, ExtendedKeyUsagePurpose::ClientAuth)
    }

    pub(crate) fn sign(
        &self,
        mut params: CertificateParams,
        purpose: ExtendedKeyUsagePurpose,
    ) -> Result<Issued, TlsError> {
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![purpose];
        params.use_authority_key_identifier_extension = true;
        let key = new_key()?;
        Ok(Issued {
            certificate: params.signed_by(&key, &self.0)?.pem(),
            key: key.serialize_pem(),
        })
    }
}

pub(crate) fn self_signed() -> Result<CertifiedKey, TlsError> {
    let key = new_key()?;
    let certificate = CertificateParams::default().self_signed(&key)?;
    let key = PrivatePkcs8KeyDer::from(key.serialize_der());
    let chain = vec![certificate.der().clone()];
    Ok(CertifiedKey::from_der(
        chain,
        key.into(),
        &crypto_provider(),
    )?)
}

/// rcgen's default is P-384, with which a handshake takes longer.
fn new_key() -> Result<KeyPair, rcgen::Error> {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)
}

fn from_now(lifetime: Duration) -> Range<SystemTime> {
    let now = SystemTime::now();
    now - CLOCK_SKEW..now + lifetime
}

pub(crate) fn params(
    common_name: &str,
    hosts: Vec<String>,
    validity: Range<SystemTime>,
) -> Result<CertificateParams, TlsError> {
    let mut params = CertificateParams::new(hosts)?;
    params.distinguished_name = DistinguishedName::new();
    params
        .distinguished_name
        .push(DnType::CommonName, common_name);
    params.not_before = OffsetDateTime::from(validity.start);
    params.not_after = OffsetDateTime::from(validity.end);
    Ok(params)
}

impl From<rcgen::Error> for TlsError {
    fn from(error: rcgen::Error) -> TlsError {
        TlsError(format!("can't create a certificate: {error}"))
    }
}
