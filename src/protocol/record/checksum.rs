//! CRC-32C (Castagnoli): the checksum of record batches, of files, and of the frames between nodes.

use crc_fast::{CrcAlgorithm::Crc32Iscsi, Digest};

/// The same value as that of Java's `CRC32C`.
pub fn crc32c(bytes: &[u8]) -> u32 {
    crc_fast::crc32_iscsi(bytes)
}

/// The checksum of some earlier bytes, whose checksum is `crc`, and then `bytes`.
pub fn crc32c_append(crc: u32, bytes: &[u8]) -> u32 {
    let mut digest = Digest::new_with_init_state(Crc32Iscsi, u64::from(!crc));
    digest.update(bytes);
    digest.finalize() as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_implementation_agrees_however_the_bytes_are_split() {
        let bytes: Vec<u8> = (0..5_000u32).map(|n| ((n * 7919) >> 4) as u8).collect();
        for end in (0..300).chain([1_023, 1_024, 4_096, 5_000]) {
            let bytes = &bytes[..end];
            assert_eq!(crc32c(bytes), ::crc32c::crc32c(bytes), "{end} bytes");
            for seed in [0, 1, 0x1b2d_9c4e, u32::MAX] {
                let all = ::crc32c::crc32c_append(seed, bytes);
                let (first, rest) = bytes.split_at(end / 3);
                assert_eq!(crc32c_append(crc32c_append(seed, first), rest), all);
            }
        }
    }
}
