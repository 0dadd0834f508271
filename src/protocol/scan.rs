//! Checks a MessagePack value before serde decodes it.
//!
//! A malicious message could make the decoded structs far larger than itself, or overflow the
//! decoder's stack. The scan walks over the markers, without recursion or allocation. It checks that
//! all bytes of each length are present, limits the nesting and the number of values, and refuses types
//! that no message contains (maps, extensions). It skips payloads, so a typical message takes some tens
//! of nanoseconds, whatever its size.

use klamm_model::plural;
use thiserror::Error;

/// Maximum nesting of arrays. The deepest message has 8 levels.
pub const DEPTH_MAX: usize = 32;
/// Maximum number of values in a request. A list element takes up to about 40 times as much memory as
/// on the wire (an empty string: 24 bytes instead of 1), so a decoded request takes some megabytes in
/// addition to its frame. A Produce request can have 40,000 partitions.
pub const REQUEST_VALUES_MAX: usize = 256 * 1024;
/// Maximum number of values in a response: enough for Metadata of 500,000 partitions.
pub const RESPONSE_VALUES_MAX: usize = 16 * 1024 * 1024;
/// Longest `bin` in a message without payloads: a topic ID.
const ID_BYTES: usize = 16;

/// Whether a message may contain long `bin` values. Where none is expected, serde would accept one as
/// a list of small integers, and decode it to four times its size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Payload {
    /// Long `bin` values are allowed.
    Bytes,
    /// Only IDs are allowed.
    None,
}

/// Why a message is malformed or exceeds a limit. `at` is the position in the frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[allow(missing_docs)] // The messages describe the variants.
pub enum ScanError {
    #[error("the message ends in the middle of a value")]
    Cut,
    #[error(
        "the value at byte {at} has length {length}, but the message has only {} left", plural(.left, "byte")
    )]
    Length {
        at: usize,
        length: usize,
        left: usize,
    },
    #[error("the message is nested deeper than {DEPTH_MAX} levels at byte {at}")]
    Depth { at: usize },
    #[error("the message has more than {values_max} values")]
    Values { values_max: usize },
    #[error("the value at byte {at} is a map or an extension, which the protocol doesn't use")]
    Kind { at: usize },
    #[error("the binary value at byte {at} is longer than this API allows")]
    UnexpectedPayload { at: usize },
    #[error("the frame has {} after the message", plural(.0, "extra byte"))]
    Trailing(usize),
}

/// Checks that `bytes` is exactly one value within all limits.
pub fn scan(bytes: &[u8], values_max: usize, payload: Payload) -> Result<(), ScanError> {
    // The number of missing elements of each open array, the innermost last.
    let mut open = [0usize; DEPTH_MAX];
    let mut depth = 0;
    let mut at = 0;
    let mut values = 0;
    loop {
        values += 1;
        if values > values_max {
            return Err(ScanError::Values { values_max });
        }
        let value = read_value(bytes, at)?;
        if payload == Payload::None && value.is_bin && value.skip > ID_BYTES {
            return Err(ScanError::UnexpectedPayload { at });
        }
        let left = bytes.len() - value.from;
        let length = value.skip.max(value.elements);
        if length > left {
            return Err(ScanError::Length { at, length, left });
        }
        if value.elements > 0 {
            if depth == DEPTH_MAX {
                return Err(ScanError::Depth { at });
            }
            open[depth] = value.elements;
            depth += 1;
            at = value.from;
            continue;
        }
        at = value.from + value.skip;
        while depth > 0 {
            open[depth - 1] -= 1;
            if open[depth - 1] > 0 {
                break;
            }
            depth -= 1;
        }
        if depth == 0 {
            return match bytes.len() - at {
                0 => Ok(()),
                trailing => Err(ScanError::Trailing(trailing)),
            };
        }
    }
}

/// The marker and length of a value.
pub(super) struct Value {
    /// Position of the content.
    pub from: usize,
    /// Size of the content; 0 for an array.
    pub skip: usize,
    /// Number of elements that follow, if it is an array.
    pub elements: usize,
    pub is_bin: bool,
}

#[inline(always)]
pub(super) fn read_value(bytes: &[u8], at: usize) -> Result<Value, ScanError> {
    let marker = *bytes.get(at).ok_or(ScanError::Cut)?;
    let length = |width: usize| -> Result<usize, ScanError> {
        let field = bytes.get(at + 1..at + 1 + width).ok_or(ScanError::Cut)?;
        Ok(field.iter().fold(0, |sum, byte| sum << 8 | *byte as usize))
    };
    let content = |width: usize, skip: usize| Value {
        from: at + 1 + width,
        skip,
        elements: 0,
        is_bin: false,
    };
    let bin = |width: usize, skip: usize| Value {
        is_bin: true,
        ..content(width, skip)
    };
    let array = |width: usize, elements: usize| Value {
        elements,
        ..content(width, 0)
    };
    Ok(match marker {
        // Small integers, nil, false, true.
        0x00..=0x7f | 0xe0..=0xff | 0xc0 | 0xc2 | 0xc3 => content(0, 0),
        0x90..=0x9f => array(0, (marker & 0x0f) as usize),
        0xa0..=0xbf => content(0, (marker & 0x1f) as usize),
        0xc4 => bin(1, length(1)?),
        0xc5 => bin(2, length(2)?),
        0xc6 => bin(4, length(4)?),
        // Unsigned and signed integers and floats of 1, 2, 4 and 8 bytes.
        0xcc | 0xd0 => content(0, 1),
        0xcd | 0xd1 => content(0, 2),
        0xca | 0xce | 0xd2 => content(0, 4),
        0xcb | 0xcf | 0xd3 => content(0, 8),
        0xd9 => content(1, length(1)?),
        0xda => content(2, length(2)?),
        0xdb => content(4, length(4)?),
        0xdc => array(2, length(2)?),
        0xdd => array(4, length(4)?),
        0x80..=0x8f | 0xc1 | 0xc7..=0xc9 | 0xd4..=0xd8 | 0xde | 0xdf => {
            return Err(ScanError::Kind { at });
        }
    })
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use proptest::prelude::*;

    fn scan_small(bytes: &[u8]) -> Result<(), ScanError> {
        scan(bytes, 1000, Payload::Bytes)
    }

    #[test]
    fn lengths_beyond_the_end_are_refused() {
        for marker in [0xdbu8, 0xc6, 0xdd] {
            let bytes = [marker, 0x7f, 0xff, 0xff, 0xff, 0xc0];
            let error = scan_small(&bytes).unwrap_err();
            assert_matches!(error, ScanError::Length { .. }, "{marker:#x}: {error}");
        }
        assert_eq!(
            scan_small(&[0x92, 1]),
            Err(ScanError::Length {
                at: 0,
                length: 2,
                left: 1
            })
        );
        assert_eq!(scan_small(&[]), Err(ScanError::Cut));
        assert_eq!(
            scan_small(&[0xcd, 1]),
            Err(ScanError::Length {
                at: 0,
                length: 2,
                left: 1
            })
        );
        assert_eq!(scan_small(&[0xdc, 1]), Err(ScanError::Cut));
    }

    #[test]
    fn all_limits_are_enforced() {
        let mut deepest = vec![0x91; DEPTH_MAX];
        deepest.push(0xc0);
        assert_eq!(scan_small(&deepest), Ok(()));
        deepest.insert(0, 0x91);
        assert_matches!(scan_small(&deepest), Err(ScanError::Depth { .. }));

        let mut many = vec![0xdc, 1000u16.to_be_bytes()[0], 1000u16.to_be_bytes()[1]];
        many.extend([0xc0; 1000]);
        assert_eq!(
            scan_small(&many),
            Err(ScanError::Values { values_max: 1000 })
        );

        for kind in [0x80u8, 0xc1, 0xc7, 0xd4, 0xde, 0xdf] {
            assert_eq!(scan_small(&[kind, 0, 0]), Err(ScanError::Kind { at: 0 }));
        }
        assert_eq!(scan_small(&[0x90, 0xc0]), Err(ScanError::Trailing(1)));
    }

    #[test]
    fn long_binary_values_need_permission() {
        let mut bytes = vec![0xc4, 17];
        bytes.extend([0; 17]);
        assert_eq!(scan(&bytes, 10, Payload::Bytes), Ok(()));
        let refused = scan(&bytes, 10, Payload::None);
        assert_eq!(refused, Err(ScanError::UnexpectedPayload { at: 0 }));
    }

    proptest! {
        /// An independent decoder agrees that accepted values are well-formed.
        #[test]
        fn accepted_bytes_are_one_complete_value(bytes in proptest::collection::vec(any::<u8>(), 0..64)) {
            if scan_small(&bytes).is_ok() {
                let mut rest = &bytes[..];
                let mut deserializer = rmp_serde::Deserializer::new(&mut rest);
                let skipped = serde::de::IgnoredAny::deserialize(&mut deserializer);
                // Only invalid UTF-8 is left to serde.
                prop_assert!(skipped.is_ok());
                prop_assert!(rest.is_empty());
            }
        }
    }

    use serde::Deserialize;
}
