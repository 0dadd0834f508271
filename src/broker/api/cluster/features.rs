//! The cluster's features and their levels (KIP-584), by which Kafka's clients and tools know what a cluster supports.
//! A feature that isn't listed is disabled.

use std::ops::RangeInclusive;

use klamm_engine::metadata::{METADATA_VERSION, MetadataImage};
use klamm_model::BrokerId;

/// Kafka's `metadata.version` 4.4-IV2, whose features the cluster supports.
const RELEASE_LEVEL: i16 = 33;

/// Kafka's features that are always enabled. Each has only one level.
const KAFKA_FEATURES: [(&str, i16); 7] = [
    // Replicas outside of the ISR that can become leader without loss (KIP-966).
    ("eligible.leader.replicas.version", 1),
    // The consumer group protocol (KIP-848).
    ("group.version", 1),
    // Voters can be added and removed (KIP-853).
    ("kraft.version", 1),
    ("metadata.version", RELEASE_LEVEL),
    // Share groups (KIP-932), with dead letters (KIP-1191).
    ("share.version", 2),
    // Streams groups (KIP-1071).
    ("streams.version", 1),
    // Each transaction has its own epoch, and the broker adds partitions to it (KIP-890).
    ("transaction.version", 2),
];

/// Klamm's own feature, which determines the records that may be written to the metadata.
const KLAMM_METADATA_VERSION: &str = "klamm.metadata.version";

/// A feature of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Feature {
    pub name: &'static str,
    /// The levels that this broker's build supports.
    pub supported: RangeInclusive<i16>,
    /// The current level.
    pub level: i16,
}

/// All features of the cluster.
pub fn features(image: &MetadataImage, node: BrokerId) -> Vec<Feature> {
    let level = |version: u16| i16::try_from(version).unwrap_or(i16::MAX);
    let known = image.broker(node).and_then(|b| b.metadata_version_max);
    let own = Feature {
        name: KLAMM_METADATA_VERSION,
        supported: 1..=level(known.unwrap_or(METADATA_VERSION)),
        level: level(image.metadata_version()),
    };
    let kafkas = KAFKA_FEATURES.into_iter().map(|(name, level)| Feature {
        name,
        supported: level..=level,
        level,
    });
    kafkas.chain([own]).collect()
}
