//! Blocks: the parts of an object that are read and checked as a whole.
//!
//! | Format | Bytes |
//! |---|---|
//! | plain | contents, 1, CRC-32C |
//! | encrypted | contents in AES-256-GCM, tag, nonce, 2, CRC-32C |
//!
//! The checksum and the tag also cover the object's name and the block's position, so a block in another place is noticed.

use std::num::NonZeroU32;
use std::path::Path;

use aws_lc_rs::aead::{AES_256_GCM, Aad, NONCE_LEN, Nonce, RandomizedNonceKey};
use aws_lc_rs::pbkdf2;
use bytes::{Buf, Bytes};
use klamm_config::text_file;
use klamm_engine::tier::{KeyId, ObjectName};
use klamm_record::checksum::{crc32c, crc32c_append};
use serde::Serialize;

const PLAIN: u8 = 1;
const ENCRYPTED: u8 = 2;
const KEY_CHARS_MIN: usize = 32;
/// Slows down guessing, in case the key isn't random.
const KEY_ITERATIONS: NonZeroU32 = NonZeroU32::new(10_000).unwrap();

/// Encrypts what may contain secrets.
pub struct BackupKey {
    pub id: KeyId,
    cipher: RandomizedNonceKey,
}

impl BackupKey {
    pub fn read(path: &Path) -> Result<BackupKey, String> {
        let failed = |reason| {
            format!(
                "remote.backup_key_file: can't use {}: {reason}",
                path.display()
            )
        };
        let text = String::from_iter(text_file::read(path).map_err(failed)?.split_whitespace());
        if text.len() < KEY_CHARS_MIN {
            return Err(failed(format!(
                "it needs at least {KEY_CHARS_MIN} random characters, as from `openssl rand -hex 32`"
            )));
        }
        let mut derived = [0; 40];
        pbkdf2::derive(
            pbkdf2::PBKDF2_HMAC_SHA512,
            KEY_ITERATIONS,
            b"klamm backup",
            text.as_bytes(),
            &mut derived,
        );
        let (key, mut id) = derived.split_at(AES_256_GCM.key_len());
        let cipher =
            RandomizedNonceKey::new(&AES_256_GCM, key).expect("the key has the right length");
        Ok(BackupKey {
            id: KeyId(id.get_u64()),
            cipher,
        })
    }
}

/// Adds a block to the end of an object.
pub fn append(object: &mut Vec<u8>, name: ObjectName, contents: &[u8], key: Option<&BackupKey>) {
    let start = object.len();
    let place = place(name, start as u64);
    object.extend_from_slice(contents);
    if let Some(key) = key {
        let sealed = key
            .cipher
            .seal_in_place_separate_tag(Aad::from(&place), &mut object[start..]);
        let (nonce, tag) = sealed.expect("a block is far below the cipher's limit");
        object.extend(tag.as_ref().iter().chain(nonce.as_ref()));
    }
    object.push(key.map_or(PLAIN, |_| ENCRYPTED));
    object.extend(crc32c_append(crc32c(&place), &object[start..]).to_be_bytes());
}

/// The same for a value, as MessagePack with the names of its fields.
pub fn append_value(
    object: &mut Vec<u8>,
    name: ObjectName,
    value: &impl Serialize,
    key: Option<&BackupKey>,
) {
    append(
        object,
        name,
        &rmp_serde::to_vec_named(value).expect("writing to memory can't fail"),
        key,
    );
}

/// The contents of a block, or why they can't be had. With a key, it must be encrypted.
pub fn open(
    block: Bytes,
    name: ObjectName,
    position: u64,
    key: Option<&BackupKey>,
) -> Result<Bytes, &'static str> {
    let place = place(name, position);
    let checked = block
        .split_last_chunk()
        .filter(|(rest, crc)| crc32c_append(crc32c(&place), rest) == u32::from_be_bytes(**crc));
    match (
        checked
            .ok_or("it is damaged, since its checksum is wrong")?
            .0,
        key,
    ) {
        ([contents @ .., PLAIN], None) => Ok(block.slice_ref(contents)),
        ([.., PLAIN], Some(_)) => Err("it should be encrypted, but isn't"),
        ([.., ENCRYPTED], None) => Err("it is encrypted, and remote.backup_key_file isn't set"),
        ([sealed @ .., ENCRYPTED], Some(key)) => decrypt(sealed, &place, key)
            .ok_or("it is encrypted with another key than that in remote.backup_key_file"),
        _ => Err("it has the format of a later release"),
    }
}

fn decrypt(sealed: &[u8], place: &[u8], key: &BackupKey) -> Option<Bytes> {
    let (sealed, nonce) = sealed.split_last_chunk::<NONCE_LEN>()?;
    let mut contents = sealed.to_vec();
    let len = key
        .cipher
        .open_in_place(Nonce::from(nonce), Aad::from(place), &mut contents)
        .ok()?
        .len();
    Some(Bytes::from(contents).slice(..len))
}

fn place(name: ObjectName, position: u64) -> Vec<u8> {
    format!("{name}@{position}").into_bytes()
}
