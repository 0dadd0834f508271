//! PKCS#12 (RFC 7292): the key stores and trust stores of Java, and the `.p12` and `.pfx` files of other tools.

use p12_keystore::error::Error;
use p12_keystore::{CertificateBag, Pkcs12Archive};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};

use super::DecryptError;
use crate::der::{EXPLICIT_0, INTEGER, OBJECT_ID, OCTET_STRING, SEQUENCE, value};

/// The first field of a file: the number 3.
const VERSION: &[u8] = &[INTEGER, 1, 3];
/// 1.2.840.113549.1.7.1
const DATA_ID: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x07\x01";
/// 1.2.840.113549.1.12.10.1.2
const ENCRYPTED_KEY_BAG_ID: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x0c\x0a\x01\x02";

pub fn is_pkcs12(bytes: &[u8]) -> bool {
    let [SEQUENCE, length @ 0x80..=0x84, rest @ ..] = bytes else {
        return false;
    };
    let fields = rest.get(usize::from(length - 0x80)..);
    fields.is_some_and(|it| it.starts_with(VERSION))
}

/// The decrypted contents of a file.
pub struct Store(Pkcs12Archive);

impl Store {
    pub fn open(bytes: &[u8], password: &str) -> Result<Store, DecryptError> {
        let remedy = "convert it to PEM with \"openssl pkcs12 -nodes\"";
        Store::decode(bytes, password, remedy)
    }

    /// A store with one encrypted key in PKCS#8. Such a key may use the ciphers of PKCS#12 besides those of PKCS#5.
    pub fn of_encrypted_key(key: &[u8], password: &str) -> Result<Store, DecryptError> {
        let typed = |id, contents: &[u8]| {
            value(
                SEQUENCE,
                &[&value(OBJECT_ID, &[id]), &value(EXPLICIT_0, &[contents])],
            )
        };
        let list_of =
            |item: &[u8]| typed(DATA_ID, &value(OCTET_STRING, &[&value(SEQUENCE, &[item])]));
        let bags = list_of(&typed(ENCRYPTED_KEY_BAG_ID, key));
        let file = value(SEQUENCE, &[VERSION, &list_of(&bags)]);
        Store::decode(&file, password, super::encrypted_key::REMEDY)
    }

    fn decode(bytes: &[u8], password: &str, remedy: &str) -> Result<Store, DecryptError> {
        let archive = Pkcs12Archive::from_pkcs12(bytes, password);
        archive.map(Store).map_err(|error| match error {
            Error::MacError(_)
            | Error::Pkcs5Error(_)
            | Error::UnpadError
            | Error::InvalidPrivateKey => DecryptError::WrongPassword,
            error => DecryptError::Unsupported(format!(
                "it is damaged, or its encoding or encryption isn't supported ({error}): {remedy}"
            )),
        })
    }

    pub fn keys(&self) -> impl ExactSizeIterator<Item = PrivateKeyDer<'static>> + '_ {
        let keys = self.0.keys.iter();
        keys.map(|bag| PrivatePkcs8KeyDer::from(bag.key.as_der().to_vec()).into())
    }

    /// The certificate of the key, or else the first, followed by those of its issuers.
    pub fn chain(&self) -> Vec<CertificateDer<'static>> {
        let all = &self.0.certs;
        let mut chain: Vec<&CertificateBag> = Vec::new();
        let mut next = all.iter().find(|it| self.has_key_of(it)).or(all.first());
        while let Some(bag) = next {
            chain.push(bag);
            let is_new = |it: &&CertificateBag| chain.iter().all(|known| known.cert != it.cert);
            let issuers = all
                .iter()
                .filter(|it| it.cert.subject() == bag.cert.issuer());
            next = { issuers }.find(is_new);
        }
        chain.into_iter().map(certificate).collect()
    }

    /// Those that Java has marked as trusted. Without any, those that have no key here. Without those, all.
    pub fn trusted(&self) -> Vec<CertificateDer<'static>> {
        let rank = |bag: &CertificateBag| (bag.trusted, !self.has_key_of(bag));
        let best = self.0.certs.iter().map(rank).max();
        let all = self.0.certs.iter().filter(|it| Some(rank(it)) == best);
        all.map(certificate).collect()
    }

    fn has_key_of(&self, certificate: &CertificateBag) -> bool {
        let mut ids = self.0.keys.iter().filter_map(|it| it.local_key_id.as_ref());
        ids.any(|id| certificate.local_key_id.as_ref() == Some(&id.0))
    }
}

fn certificate(bag: &CertificateBag) -> CertificateDer<'static> {
    bag.cert.as_der().to_vec().into()
}
