//! Java's own key stores and trust stores: JKS, and the certificates of JCEKS.
//!
//! Only keys are encrypted, each with its own password. The store's password only guards a checksum. Java skips that checksum
//! if the password is missing, and this module always does.

use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use sha1::{Digest, Sha1};
use x509_parser::der_parser::parse_der;

use super::DecryptError;

const JKS_MAGIC: &[u8] = b"\xfe\xed\xfe\xed";
const JCEKS_MAGIC: &[u8] = b"\xce\xce\xce\xce";
const VERSION: u32 = 2;
const PRIVATE_KEY: u32 = 1;
const TRUSTED_CERTIFICATE: u32 = 2;
const DIGEST_BYTES: usize = 20;
const REMEDY: &str = "convert it with \"keytool -importkeystore -srckeystore FILE -destkeystore NEW.p12 -deststoretype PKCS12\"";

pub fn is_java_store(bytes: &[u8]) -> bool {
    bytes.starts_with(JKS_MAGIC) || bytes.starts_with(JCEKS_MAGIC)
}

/// The entries of a file.
pub struct JavaStore<'a> {
    entries: Vec<Entry<'a>>,
    is_jceks: bool,
}

struct Entry<'a> {
    /// `None` for a trusted certificate.
    encrypted_key: Option<&'a [u8]>,
    /// The entry's certificate, followed by its issuers.
    chain: Vec<&'a [u8]>,
}

impl<'a> JavaStore<'a> {
    pub fn parse(bytes: &'a [u8]) -> Result<JavaStore<'a>, DecryptError> {
        let unreadable =
            format!("it is a Java keystore that is damaged or has secret keys: {REMEDY}");
        Ok(JavaStore {
            entries: Reader(bytes)
                .entries()
                .ok_or(DecryptError::Unsupported(unreadable))?,
            is_jceks: bytes.starts_with(JCEKS_MAGIC),
        })
    }

    /// The certificate of the key, or else the first, followed by those of its issuers.
    pub fn chain(&self) -> Vec<CertificateDer<'static>> {
        let mut entries = self.entries.iter();
        let entry = entries.find(|entry| entry.encrypted_key.is_some());
        let chain = entry.or(self.entries.first()).map(|entry| &entry.chain);
        chain.into_iter().flatten().map(certificate).collect()
    }

    /// As in Java, the certificate of a key is trusted too.
    pub fn trusted(&self) -> Vec<CertificateDer<'static>> {
        let firsts = self.entries.iter().filter_map(|entry| entry.chain.first());
        firsts.map(certificate).collect()
    }

    pub fn keys(&self, password: &str) -> Result<Vec<PrivateKeyDer<'static>>, DecryptError> {
        let encrypted = self.entries.iter().filter_map(|entry| entry.encrypted_key);
        let decrypted = encrypted.map(|key| match self.is_jceks {
            true => Err(DecryptError::Unsupported(format!(
                "its key is encrypted for JCEKS: {REMEDY}"
            ))),
            false => decrypt(key, password).ok_or(DecryptError::WrongPassword),
        });
        decrypted.collect()
    }
}

fn certificate(der: &&[u8]) -> CertificateDer<'static> {
    der.to_vec().into()
}

/// The second field of `key_info` is a salt, the key masked with a chain of SHA-1 digests, and a digest of the key.
fn decrypt(key_info: &[u8], password: &str) -> Option<PrivateKeyDer<'static>> {
    let (_, key_info) = parse_der(key_info).ok()?;
    let protected = key_info.as_sequence().ok()?.get(1)?.as_slice().ok()?;
    let (salt, rest) = protected.split_first_chunk::<DIGEST_BYTES>()?;
    let (masked, check) = rest.split_last_chunk::<DIGEST_BYTES>()?;
    let password = Vec::from_iter(password.encode_utf16().flat_map(u16::to_be_bytes));
    let digest = |bytes: &[u8]| -> [u8; DIGEST_BYTES] {
        Sha1::new_with_prefix(&password)
            .chain_update(bytes)
            .finalize()
            .into()
    };
    let mask = std::iter::successors(Some(digest(salt)), |block| Some(digest(block)));
    let key = Vec::from_iter(
        masked
            .iter()
            .zip(mask.flatten())
            .map(|(byte, mask)| byte ^ mask),
    );
    (digest(&key) == *check).then(|| PrivatePkcs8KeyDer::from(key).into())
}

/// The rest of a file. Its methods return `None` if the file ends early.
struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn entries(mut self) -> Option<Vec<Entry<'a>>> {
        let (_magic, version) = (self.number()?, self.number()?);
        let count = self.number().filter(|_| version == VERSION)?;
        (0..count).map(|_| self.entry()).collect()
    }

    fn entry(&mut self) -> Option<Entry<'a>> {
        let (kind, _alias, _created) = (self.number()?, self.text()?, self.array::<8>()?);
        let (encrypted_key, certificates) = match kind {
            PRIVATE_KEY => (Some(self.bytes()?), self.number()?),
            TRUSTED_CERTIFICATE => (None, 1),
            _ => return None,
        };
        let chain = (0..certificates).map(|_| self.text().and_then(|_type| self.bytes()));
        Some(Entry {
            encrypted_key,
            chain: chain.collect::<Option<_>>()?,
        })
    }

    fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.0.split_off(..N)?.try_into().ok()
    }

    fn number(&mut self) -> Option<u32> {
        self.array().map(u32::from_be_bytes)
    }

    fn text(&mut self) -> Option<&'a [u8]> {
        let length = u16::from_be_bytes(self.array()?);
        self.0.split_off(..usize::from(length))
    }

    fn bytes(&mut self) -> Option<&'a [u8]> {
        let length = self.number()?;
        self.0.split_off(..length as usize)
    }
}
