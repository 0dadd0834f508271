//! Reads certificates and keys from PEM files.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use rustls::RootCertStore;

use super::explain::of_certificate;
use super::{crypto_provider, TlsError};

/// Several times the size of a system's bundle of authorities.
const FILE_BYTES_MAX: u64 = 4 * 1024 * 1024;
const UTF8_MARK: &[u8] = b"\xef\xbb\xbf";
const UTF16_MARKS: [&[u8]; 2] = [b"\xff\xfe", b"\xfe\xff"];

/// The contents of a file at one moment.
#[derive(PartialEq)]
pub struct PemFile {
    path: PathBuf,
    bytes: Vec<u8>,
}

impl PemFile {
    /// Refuses a file that is too large, or in UTF-16.
    pub fn read(path: &Path) -> Result<PemFile, TlsError> {
        let mut bytes = Vec::new();
        File::open(path)
            .and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes))
            .map_err(|error| TlsError::in_file(path, error))?;
        if bytes.len() as u64 > FILE_BYTES_MAX {
            return Err(TlsError::in_file(path, "it has more than 4 MiB"));
        }
        if UTF16_MARKS.iter().any(|mark| bytes.starts_with(mark)) {
            return Err(TlsError::in_file(path, "it is UTF-16: save it as UTF-8"));
        }
        if bytes.starts_with(UTF8_MARK) {
            bytes.drain(..UTF8_MARK.len());
        }
        let path = path.to_owned();
        Ok(PemFile { path, bytes })
    }

    /// At least one.
    pub fn certificates(&self) -> Result<Vec<CertificateDer<'static>>, TlsError> {
        let all = CertificateDer::pem_slice_iter(&self.bytes).collect::<Result<Vec<_>, _>>();
        match all {
            Ok(all) if all.is_empty() => Err(self.lacks("certificate")),
            Ok(all) => Ok(all),
            Err(error) => Err(self.error(format!("it isn't valid PEM: {error}"))),
        }
    }

    /// The first private key. It must have no password.
    pub fn key(&self) -> Result<PrivateKeyDer<'static>, TlsError> {
        if String::from_utf8_lossy(&self.bytes).contains("ENCRYPTED") {
            return Err(self.error("the key has a password: remove it with \"openssl pkey\""));
        }
        PrivateKeyDer::from_pem_slice(&self.bytes).map_err(|error| match error {
            pem::Error::NoItemsFound => self.lacks("private key"),
            // The details may quote the key.
            _ => self.error("it isn't valid PEM"),
        })
    }

    /// The certificates as trusted authorities.
    pub fn roots(&self) -> Result<RootCertStore, TlsError> {
        let mut roots = RootCertStore::empty();
        for certificate in self.certificates()? {
            roots.add(certificate).map_err(|error| self.error(error))?;
        }
        Ok(roots)
    }

    /// The certificates with their key. Fails unless the key is that of the first.
    pub fn with_key(&self, key: &PemFile) -> Result<CertifiedKey, TlsError> {
        let pair = CertifiedKey::from_der(self.certificates()?, key.key()?, &crypto_provider());
        pair.map_err(|error| match error {
            rustls::Error::InconsistentKeys(_) => {
                let certificate = self.path.display();
                key.error(format!(
                    "it isn't the key of the first certificate in {certificate}"
                ))
            }
            rustls::Error::InvalidCertificate(error) => self.error(format!(
                "the first certificate can't be used: {}",
                of_certificate(&error)
            )),
            error => key.error(error),
        })
    }

    fn lacks(&self, what: &str) -> TlsError {
        self.error(format!(
            "it has no {what} in PEM. Convert DER, PKCS#12 and JKS files with openssl or keytool"
        ))
    }

    /// An error that names the file.
    pub fn error(&self, reason: impl std::fmt::Display) -> TlsError {
        TlsError::in_file(&self.path, reason)
    }
}
