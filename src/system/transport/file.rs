//! Reads certificates and keys from files. The contents tell the format, whatever the name is: PEM, DER, PKCS#12 or JKS.

mod encrypted_key;
mod jks;
mod pkcs12;

use std::fmt;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use pem::{EncodeConfig, LineEnding, Pem};
use rustls::pki_types::pem::{Error as PemError, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use rustls::{InconsistentKeys, RootCertStore};
use x509_parser::parse_x509_certificate;

use super::explain::of_certificate;
use super::version_1::Version1;
use super::{TlsError, crypto_provider};
use jks::JavaStore;
use pkcs12::Store;

/// Several times the size of a system's bundle of authorities.
const FILE_BYTES_MAX: u64 = 4 * 1024 * 1024;
const UTF8_MARK: &[u8] = b"\xef\xbb\xbf";
const UTF16_MARKS: [&[u8]; 2] = [b"\xff\xfe", b"\xfe\xff"];

/// The contents of a file with certificates or a key at one moment, and its password if it has one.
#[derive(PartialEq)]
pub struct TlsFile {
    path: PathBuf,
    bytes: Vec<u8>,
    password: Option<String>,
}

/// Another name of [`TlsFile`].
pub type PemFile = TlsFile;

/// Why encrypted contents can't be read.
enum DecryptError {
    WrongPassword,
    /// With the cause and the remedy.
    Unsupported(String),
}

impl TlsFile {
    /// Reads the file. Refuses one that is too large or in UTF-16.
    pub fn read(path: impl AsRef<Path>) -> Result<TlsFile, TlsError> {
        let path = path.as_ref();
        TlsFile::read_from(path, open(path)?)
    }

    /// Like [`TlsFile::read`], for a file that is open already. `path` names it in errors.
    pub fn read_from(path: &Path, file: File) -> Result<TlsFile, TlsError> {
        let bytes = read_contents(path, file)?;
        Ok(TlsFile {
            path: path.to_owned(),
            bytes,
            password: None,
        })
    }

    /// Contents that come from elsewhere, such as a config's value. `name` stands for them in errors.
    pub fn of_bytes(name: impl Into<PathBuf>, bytes: Vec<u8>) -> TlsFile {
        TlsFile {
            path: name.into(),
            bytes,
            password: None,
        }
    }

    /// The password of a PKCS#12 file, or of a key that is encrypted or in a JKS file. Other files ignore it.
    pub fn with_password(self, password: impl Into<String>) -> TlsFile {
        let password = Some(password.into());
        TlsFile { password, ..self }
    }

    /// Whether it is encrypted, and lacks the right password.
    pub fn needs_password(&self) -> bool {
        let (bytes, password) = (&self.bytes[..], self.password());
        let error = if jks::is_java_store(bytes) {
            JavaStore::parse(bytes)
                .and_then(|store| store.keys(password))
                .err()
        } else if pkcs12::is_pkcs12(bytes) {
            Store::open(bytes, password).err()
        } else {
            encrypted_key::decrypt(bytes, password).err()
        };
        matches!(error, Some(DecryptError::WrongPassword))
    }

    /// Its certificates, at least one. For a key store these are the certificate of its key, followed by its issuers.
    pub fn certificates(&self) -> Result<Vec<CertificateDer<'static>>, TlsError> {
        self.select(Store::chain, |store| store.chain())
    }

    /// Its certificates when it is used as a trust store, at least one.
    pub fn trusted(&self) -> Result<Vec<CertificateDer<'static>>, TlsError> {
        self.select(Store::trusted, |store| store.trusted())
    }

    /// [`TlsFile::trusted`] in PEM.
    pub fn trusted_pem(&self) -> Result<String, TlsError> {
        let config = EncodeConfig::new().set_line_ending(LineEnding::LF);
        let encode =
            |it: &CertificateDer| pem::encode_config(&Pem::new("CERTIFICATE", &it[..]), config);
        Ok(self.trusted()?.iter().map(encode).collect())
    }

    /// [`TlsFile::trusted`] as a root store.
    pub fn roots(&self) -> Result<RootCertStore, TlsError> {
        self.as_roots(self.trusted()?)
    }

    pub(crate) fn as_roots(
        &self,
        certificates: impl IntoIterator<Item = CertificateDer<'static>>,
    ) -> Result<RootCertStore, TlsError> {
        let mut roots = RootCertStore::empty();
        for certificate in certificates {
            roots.add(certificate).map_err(|error| self.error(error))?;
        }
        Ok(roots)
    }

    /// The first private key.
    pub fn key(&self) -> Result<PrivateKeyDer<'static>, TlsError> {
        if let Some(mut keys) = self.keys_of_store()? {
            return match keys.len() {
                0 | 1 => keys.pop().ok_or_else(|| self.lacks("private key")),
                count => Err(self.error(format!(
                    "it has {count} keys: copy one to a file of its own with \"keytool \
                     -importkeystore -srcalias NAME\""
                ))),
            };
        }
        let decrypted = encrypted_key::decrypt(&self.bytes, self.password());
        if let Some(key) = decrypted.map_err(|error| self.undecrypted(error))? {
            return Ok(key);
        }
        PrivateKeyDer::from_pem_slice(&self.bytes).or_else(|error| match error {
            PemError::NoItemsFound => {
                PrivateKeyDer::try_from(self.bytes.clone()).map_err(|_| self.lacks("private key"))
            }
            // The details may quote the key.
            _ => Err(self.error("it isn't valid PEM")),
        })
    }

    /// The certificates with their key. Fails unless the key matches the first certificate.
    pub fn with_key(&self, key: &TlsFile) -> Result<CertifiedKey, TlsError> {
        let chain = self.certificates()?;
        let signing_key = crypto_provider().key_provider.load_private_key(key.key()?);
        let signing_key = signing_key.map_err(|_| {
            key.error(
                "its key must be RSA with 2,048 to 8,192 bits, ECDSA with P-256, P-384 or P-521, \
                 or Ed25519",
            )
        })?;
        let pair = CertifiedKey::new(chain, signing_key);
        let matched = match Version1::parse(&pair.cert[0]) {
            Some(it) if pair.key.public_key() == Some(it.public_key()) => Ok(()),
            Some(_) => Err(InconsistentKeys::KeyMismatch.into()),
            None => pair.keys_match(),
        };
        match matched {
            Ok(()) => Ok(pair),
            Err(rustls::Error::InvalidCertificate(error)) => Err(self.error(format!(
                "the first certificate can't be used: {}",
                of_certificate(&error)
            ))),
            Err(_) => Err(key.error(format!(
                "it isn't the key of the first certificate in {}",
                self.path.display()
            ))),
        }
    }

    /// An error that names the file.
    pub fn error(&self, reason: impl fmt::Display) -> TlsError {
        TlsError::in_file(&self.path, reason)
    }

    /// All certificates of a PEM or DER file. From a store, the function for its format selects the certificates.
    fn select(
        &self,
        of_store: fn(&Store) -> Vec<CertificateDer<'static>>,
        of_java_store: fn(&JavaStore) -> Vec<CertificateDer<'static>>,
    ) -> Result<Vec<CertificateDer<'static>>, TlsError> {
        let all = match self.store()? {
            Some(store) => of_store(&store),
            None if let Some(store) = self.java_store()? => of_java_store(&store),
            None if matches!(parse_x509_certificate(&self.bytes), Ok(([], _))) => {
                vec![self.bytes.clone().into()]
            }
            None => CertificateDer::pem_slice_iter(&encrypted_key::without_key(&self.bytes))
                .collect::<Result<_, _>>()
                .map_err(|error| self.error(format!("it isn't valid PEM: {error}")))?,
        };
        match all.is_empty() {
            true => Err(self.lacks("certificate")),
            false => Ok(all),
        }
    }

    /// `None` unless it is PKCS#12.
    fn store(&self) -> Result<Option<Store>, TlsError> {
        let store =
            pkcs12::is_pkcs12(&self.bytes).then(|| Store::open(&self.bytes, self.password()));
        store.transpose().map_err(|error| self.undecrypted(error))
    }

    /// `None` unless it is JKS or JCEKS.
    fn java_store(&self) -> Result<Option<JavaStore<'_>>, TlsError> {
        let store = jks::is_java_store(&self.bytes).then(|| JavaStore::parse(&self.bytes));
        store.transpose().map_err(|error| self.undecrypted(error))
    }

    /// `None` unless it is a store of either kind.
    fn keys_of_store(&self) -> Result<Option<Vec<PrivateKeyDer<'static>>>, TlsError> {
        let Some(store) = self.java_store()? else {
            return Ok(self.store()?.map(|store| store.keys().collect()));
        };
        let keys = store.keys(self.password());
        keys.map(Some).map_err(|error| self.undecrypted(error))
    }

    fn password(&self) -> &str {
        self.password.as_deref().unwrap_or_default()
    }

    fn undecrypted(&self, error: DecryptError) -> TlsError {
        match (error, &self.password) {
            (DecryptError::WrongPassword, None) => {
                self.error("it needs a password, but none was given")
            }
            (DecryptError::WrongPassword, Some(_)) => self.error("the password is wrong"),
            (DecryptError::Unsupported(reason), _) => self.error(reason),
        }
    }

    fn lacks(&self, what: &str) -> TlsError {
        self.error(format!("it has no {what} in PEM, DER or PKCS#12"))
    }
}

/// Without a byte order mark.
pub(crate) fn read_bytes(path: &Path) -> Result<Vec<u8>, TlsError> {
    read_contents(path, open(path)?)
}

fn open(path: &Path) -> Result<File, TlsError> {
    File::open(path).map_err(|error| TlsError::in_file(path, error))
}

fn read_contents(path: &Path, file: File) -> Result<Vec<u8>, TlsError> {
    let mut bytes = Vec::new();
    (file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes))
        .map_err(|error| TlsError::in_file(path, error))?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Err(TlsError::in_file(path, "it is larger than 4 MiB"));
    }
    if UTF16_MARKS.iter().any(|mark| bytes.starts_with(mark)) {
        return Err(TlsError::in_file(path, "it is UTF-16: save it as UTF-8"));
    }
    if bytes.starts_with(UTF8_MARK) {
        bytes.drain(..UTF8_MARK.len());
    }
    Ok(bytes)
}
