//! The hashes by which Kafka's clients choose a key's partition.

use clap::ValueEnum;
use crc_fast::CrcAlgorithm::Crc32IsoHdlc;

use klamm_client::partition_of_key;

#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum Partitioner {
    /// The default of Java's client and of Klamm
    #[value(aliases = ["java", "murmur2_random"])]
    Murmur2,
    /// The default of librdkafka, and so of kcat and of Confluent's clients for Python, Go and .NET
    #[value(aliases = ["librdkafka", "consistent", "consistent_random"])]
    Crc32,
    /// The default of Sarama
    #[value(aliases = ["sarama", "fnv1a_random"])]
    Fnv1a,
}

impl Partitioner {
    /// `count` is the number of partitions, at least 1.
    pub fn partition(self, key: &[u8], count: usize) -> i32 {
        let hash = match self {
            Partitioner::Murmur2 => return partition_of_key(key, count as i32),
            Partitioner::Crc32 => crc_fast::checksum(Crc32IsoHdlc, key) as u32,
            Partitioner::Fnv1a => (fnv1a(key) as i32).unsigned_abs(),
        };
        (hash % count as u32) as i32
    }
}

fn fnv1a(bytes: &[u8]) -> u32 {
    bytes.iter().fold(0x811c_9dc5, |hash, byte| {
        (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193)
    })
}
