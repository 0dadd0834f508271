//! Keys with a password in PEM: PKCS#8, and OpenSSL's traditional format with the header `DEK-Info`.

use std::borrow::Cow;

use aes::{Aes128, Aes192, Aes256};
use cbc::cipher::block_padding::Pkcs7;
use cbc::cipher::{BlockCipherDecrypt, BlockModeDecrypt, KeyInit, KeyIvInit};
use des::TdesEde3;
use md5::{Digest, Md5};
use pem::Pem;
use rustls::pki_types::PrivateKeyDer;

use super::DecryptError::{self, Unsupported, WrongPassword};
use super::pkcs12::Store;

pub const REMEDY: &str = "encrypt the key again with \"openssl pkcs8 -topk8 -v2 aes256\"";
const PKCS8_LABEL: &str = "ENCRYPTED PRIVATE KEY";
const CIPHER_HEADER: &str = "DEK-Info";
/// The beginning of the initialization vector is the salt.
const SALT_BYTES: usize = 8;

/// The first encrypted key. `None` if there is none.
pub fn decrypt(
    file: &[u8],
    password: &str,
) -> Result<Option<PrivateKeyDer<'static>>, DecryptError> {
    for section in pem::parse_many(file).unwrap_or_default() {
        if section.tag() == PKCS8_LABEL {
            let store = Store::of_encrypted_key(section.contents(), password)?;
            return Ok(store.keys().next());
        }
        if let Some(header) = section.headers().get(CIPHER_HEADER) {
            return traditional(header, section.contents(), password).map(Some);
        }
    }
    Ok(None)
}

/// The file without keys in the traditional format, whose headers rustls can't skip.
pub fn without_key(file: &[u8]) -> Cow<'_, [u8]> {
    let is_key = |section: &Pem| section.headers().get(CIPHER_HEADER).is_some();
    match pem::parse_many(file) {
        Ok(mut sections) if sections.iter().any(is_key) => {
            sections.retain(|it| !is_key(it));
            pem::encode_many(&sections).into_bytes().into()
        }
        _ => file.into(),
    }
}

/// The header has the cipher and its initialization vector: `AES-256-CBC,1F0A…`.
fn traditional(
    header: &str,
    encrypted: &[u8],
    password: &str,
) -> Result<PrivateKeyDer<'static>, DecryptError> {
    let (cipher, vector) = header.split_once(',').unwrap_or((header, ""));
    let decrypt = match cipher {
        "AES-128-CBC" => decrypt_cbc::<Aes128>,
        "AES-192-CBC" => decrypt_cbc::<Aes192>,
        "AES-256-CBC" => decrypt_cbc::<Aes256>,
        "DES-EDE3-CBC" => decrypt_cbc::<TdesEde3>,
        _ => {
            return Err(Unsupported(format!(
                "the cipher {cipher:?} isn't supported: {REMEDY}"
            )));
        }
    };
    let vector = hex::decode(vector).map_err(|_| damaged())?;
    PrivateKeyDer::try_from(decrypt(password, &vector, encrypted)?).map_err(|_| WrongPassword)
}

/// The key is derived as by OpenSSL's `EVP_BytesToKey`, with one round of MD5.
fn decrypt_cbc<Cipher: BlockCipherDecrypt + KeyInit>(
    password: &str,
    vector: &[u8],
    encrypted: &[u8],
) -> Result<Vec<u8>, DecryptError> {
    let salt = vector.get(..SALT_BYTES).ok_or_else(damaged)?;
    let block_after = |previous: &[u8]| Md5::digest([previous, password.as_bytes(), salt].concat());
    let first = block_after(&[]);
    let key = [first, block_after(&first)].concat();
    let cipher = cbc::Decryptor::<Cipher>::new_from_slices(&key[..Cipher::key_size()], vector);
    let decrypted = cipher
        .map_err(|_| damaged())?
        .decrypt_padded_vec::<Pkcs7>(encrypted);
    decrypted.map_err(|_| WrongPassword)
}

fn damaged() -> DecryptError {
    Unsupported(format!("its {CIPHER_HEADER} header is malformed"))
}
