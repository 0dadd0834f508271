//! Integers of variable length: seven bits a byte, the lowest first.
//!
//! Records and Avro use signed ones in zigzag encoding, which keeps small numbers of either sign short. Kafka's
//! flexible messages use unsigned ones for lengths and tags. Produce reads several for each record, so the common
//! cases are inlined.

use std::ops::Deref;

use thiserror::Error;

/// The maximum size of a 32-bit number.
pub const VARINT_BYTES_MAX: usize = 5;
/// The maximum size of a 64-bit number.
pub const VARLONG_BYTES_MAX: usize = 10;

/// Why a varint can't be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum VarintError {
    /// The input ends before the last byte.
    #[error("the varint is truncated")]
    Truncated,
    /// It has more bytes than its type allows.
    #[error("the varint has more than {0} bytes")]
    TooLong(u8),
    /// Its value doesn't fit its type.
    #[error("the varint has more than {0} bits")]
    Overflow(u8),
}

/// Maps 0, -1, 1, -2 and so on to 0, 1, 2, 3.
#[inline]
pub fn zigzag(value: i64) -> u64 {
    ((value << 1) ^ (value >> 63)) as u64
}

/// The inverse of [`zigzag`].
#[inline]
pub fn unzigzag(value: u64) -> i64 {
    (value >> 1) as i64 ^ -((value & 1) as i64)
}

/// The size of a signed number in bytes.
#[inline]
pub fn len(value: i64) -> usize {
    let bits = 64 - (zigzag(value) | 1).leading_zeros() as usize;
    bits.div_ceil(7)
}

/// Calls `put` with each byte of an unsigned number.
#[inline]
pub fn write_unsigned(mut value: u64, mut put: impl FnMut(u8)) {
    while value >= 0x80 {
        put(value as u8 | 0x80);
        value >>= 7;
    }
    put(value as u8);
}

/// Writes a signed number at the start of `out`, and returns its size. Panics if `out` is too short.
#[inline]
pub fn write(out: &mut [u8], value: i64) -> usize {
    let mut len = 0;
    write_unsigned(zigzag(value), |byte| {
        out[len] = byte;
        len += 1;
    });
    len
}

/// Appends bytes after their length, as in Avro.
#[inline]
pub fn append_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    append(out, bytes.len() as i64);
    out.extend_from_slice(bytes);
}

/// Appends a signed number.
#[inline]
pub fn append(out: &mut Vec<u8>, value: i64) {
    write_unsigned(zigzag(value), |byte| out.push(byte));
}

/// An encoded number. Dereferences to its bytes.
pub struct Encoded {
    bytes: [u8; VARLONG_BYTES_MAX],
    len: usize,
}

impl Deref for Encoded {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        &self.bytes[..self.len]
    }
}

/// Encodes a signed number without an allocation.
#[inline]
pub fn encode(value: i64) -> Encoded {
    let mut bytes = [0; VARLONG_BYTES_MAX];
    let len = write(&mut bytes, value);
    Encoded { bytes, len }
}

/// Reads a signed 64-bit number from the front of `bytes`.
#[inline(always)]
pub fn read_i64(bytes: &mut &[u8]) -> Result<i64, VarintError> {
    match **bytes {
        [first, ref rest @ ..] if first < 0x80 => {
            *bytes = rest;
            Ok(unzigzag(first as u64))
        }
        [first, second, ref rest @ ..] if second < 0x80 => {
            *bytes = rest;
            Ok(unzigzag((first & 0x7f) as u64 | (second as u64) << 7))
        }
        _ => {
            let (value, rest) = read_long(bytes)?;
            *bytes = rest;
            Ok(value)
        }
    }
}

/// Takes the slice by value, so that the caller can keep its own in registers.
#[inline(never)]
fn read_long(mut bytes: &[u8]) -> Result<(i64, &[u8]), VarintError> {
    Ok((read_with(|| next_byte(&mut bytes))?, bytes))
}

/// Reads a signed 32-bit number. It may be padded to the size of a 64-bit one.
#[inline]
pub fn read_i32(bytes: &mut &[u8]) -> Result<i32, VarintError> {
    i32::try_from(read_i64(bytes)?).map_err(|_| VarintError::Overflow(32))
}

/// Reads an unsigned 32-bit number.
#[inline]
pub fn read_u32(bytes: &mut &[u8]) -> Result<u32, VarintError> {
    let (value, _) = read_bits(VARINT_BYTES_MAX, || next_byte(bytes))?;
    u32::try_from(value).map_err(|_| VarintError::Overflow(32))
}

/// Like [`read_i64`], but drops the bits beyond 64, as Avro does.
#[inline]
pub fn read_wrapping(bytes: &mut &[u8]) -> Option<i64> {
    let (value, _) = read_bits(VARLONG_BYTES_MAX, || next_byte(bytes)).ok()?;
    Some(unzigzag(value))
}

/// Reads a signed 64-bit number whose bytes `next` returns one by one.
#[inline]
pub fn read_with<E: From<VarintError>>(next: impl FnMut() -> Result<u8, E>) -> Result<i64, E> {
    match read_bits(VARLONG_BYTES_MAX, next)? {
        (value, false) => Ok(unzigzag(value)),
        (_, true) => Err(VarintError::Overflow(64).into()),
    }
}

/// Returns the lowest 64 bits, and whether any higher one is set.
#[inline]
fn read_bits<E: From<VarintError>>(
    bytes_max: usize,
    mut next: impl FnMut() -> Result<u8, E>,
) -> Result<(u64, bool), E> {
    let mut value = 0;
    for at in 0..bytes_max {
        let byte = next()?;
        value |= u64::from(byte & 0x7f) << (7 * at);
        if byte < 0x80 {
            return Ok((value, at == VARLONG_BYTES_MAX - 1 && byte > 1));
        }
    }
    Err(VarintError::TooLong(bytes_max as u8).into())
}

#[inline]
fn next_byte(bytes: &mut &[u8]) -> Result<u8, VarintError> {
    let first = bytes.split_off_first();
    first.copied().ok_or(VarintError::Truncated)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn numbers_have_the_bytes_of_the_specification() {
        for (value, bytes) in [
            (0i64, &[0x00u8][..]),
            (-1, &[0x01]),
            (1, &[0x02]),
            (63, &[0x7e]),
            (-64, &[0x7f]),
            (64, &[0x80, 0x01]),
            (8191, &[0xfe, 0x7f]),
            (-8193, &[0x81, 0x80, 0x01]),
            (i32::MAX as i64, &[0xfe, 0xff, 0xff, 0xff, 0x0f]),
            (i32::MIN as i64, &[0xff, 0xff, 0xff, 0xff, 0x0f]),
            (
                i64::MIN,
                &[0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01],
            ),
        ] {
            let mut out = Vec::new();
            append(&mut out, value);
            assert_eq!(out, bytes, "{value}");
            assert_eq!(len(value), bytes.len());
        }
    }

    #[test]
    fn each_format_has_its_own_limits() {
        use VarintError::{Overflow, TooLong, Truncated};
        let ending = |count, last| [vec![0xff; count], vec![last]].concat();
        for (bytes, as_i64, as_u32, as_avro) in [
            (vec![], Err(Truncated), Err(Truncated), None),
            (vec![0x80], Err(Truncated), Err(Truncated), None),
            (ending(4, 0x0f), Ok(-1 << 31), Ok(u32::MAX), Some(-1 << 31)),
            (
                ending(4, 0x1f),
                Ok(-1 << 32),
                Err(Overflow(32)),
                Some(-1 << 32),
            ),
            (ending(5, 0), Ok(-1 << 34), Err(TooLong(5)), Some(-1 << 34)),
            (
                ending(9, 3),
                Err(Overflow(64)),
                Err(TooLong(5)),
                Some(i64::MIN),
            ),
            (ending(10, 0), Err(TooLong(10)), Err(TooLong(5)), None),
        ] {
            assert_eq!(read_i64(&mut &bytes[..]), as_i64, "{bytes:?}");
            assert_eq!(read_u32(&mut &bytes[..]), as_u32, "{bytes:?}");
            assert_eq!(read_wrapping(&mut &bytes[..]), as_avro, "{bytes:?}");
        }
        assert_eq!(read_i32(&mut &encode(1 << 31)[..]), Err(Overflow(32)));
    }

    proptest! {
        #[test]
        fn every_number_reads_back(value: i64, shift in 0..64) {
            let value = value >> shift;
            let mut out = [0xaa; VARLONG_BYTES_MAX];
            let written = write(&mut out, value);
            let mut rest = &out[..];
            prop_assert_eq!(read_i64(&mut rest).unwrap(), value);
            prop_assert_eq!(rest.len(), out.len() - written);
        }
    }
}
