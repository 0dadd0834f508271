//! Writes DER, the encoding of certificates and keys.

pub const INTEGER: u8 = 0x02;
pub const OCTET_STRING: u8 = 0x04;
pub const OBJECT_ID: u8 = 0x06;
pub const SEQUENCE: u8 = 0x30;
/// `[0] EXPLICIT`.
pub const EXPLICIT_0: u8 = 0xa0;

/// A value with this tag, whose contents are the parts.
pub fn value(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let contents = parts.concat();
    let length = contents.len().to_be_bytes();
    let digits = &length[contents.len().leading_zeros() as usize / 8..];
    match contents.len() {
        short @ ..0x80 => [&[tag, short as u8][..], &contents].concat(),
        _ => [&[tag, 0x80 | digits.len() as u8][..], digits, &contents].concat(),
    }
}
