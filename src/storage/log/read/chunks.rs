//! Checksums of a read's chunks, with which a part of it can be checked if it has to be read again.

use klamm_record::checksum::{crc32c, crc32c_append};

/// The CRC-32C of a chunk. It may start from any value, so a chunk within a batch can share that batch's computation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ChunkChecksum {
    seed: u32,
    crc: u32,
}

impl ChunkChecksum {
    /// The size of each chunk but the last.
    pub const BYTES: usize = 32 << 10;

    /// The checksum of a chunk that is in memory.
    pub fn of(chunk: &[u8]) -> ChunkChecksum {
        let crc = crc32c(chunk);
        ChunkChecksum { seed: 0, crc }
    }

    /// Whether these are the bytes that the checksum was computed from.
    pub fn matches(self, chunk: &[u8]) -> bool {
        crc32c_append(self.seed, chunk) == self.crc
    }
}

/// The checksums of consecutive bytes.
#[derive(Clone, Debug, Default)]
pub(super) struct Chunks {
    pub bytes: usize,
    pub checksums: Vec<ChunkChecksum>,
}

impl Chunks {
    /// Adds bytes of a batch whose checksum so far is `crc`, and returns the batch's new checksum. A chunk that begins within
    /// the batch starts from that checksum, so one computation serves both.
    pub fn add(&mut self, mut bytes: &[u8], mut crc: u32) -> u32 {
        while !bytes.is_empty() {
            let filled = self.bytes % ChunkChecksum::BYTES;
            let (part, rest) = bytes.split_at(bytes.len().min(ChunkChecksum::BYTES - filled));
            let unfinished = self.checksums.pop_if(|_| filled > 0);
            let mut chunk = unfinished.unwrap_or(ChunkChecksum { seed: crc, crc });
            let continued = crc32c_append(crc, part);
            chunk.crc = match chunk.crc == crc {
                true => continued,
                false => crc32c_append(chunk.crc, part),
            };
            self.checksums.push(chunk);
            self.bytes += part.len();
            (bytes, crc) = (rest, continued);
        }
        crc
    }
}
