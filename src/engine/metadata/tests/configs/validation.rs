//! Which settings are valid.

use super::*;
use crate::metadata::topic_config::check_settings;
use klamm_model::ErrorCode as E;

#[test]
fn every_config_accepts_its_default_and_the_catalogue_is_sorted() {
    for keys in [TOPIC_CONFIG_KEYS, &BROKER_CONFIG_KEYS] {
        for key in keys {
            assert_eq!(key.check(key.default), Ok(()), "{}", key.name);
        }
        assert!(keys.windows(2).all(|pair| pair[0].name < pair[1].name));
    }
}

/// A config's name, a value, and part of the refusal's message.
const INVALID_SETTINGS: &[(&str, &str, &str)] = &[
    ("retention.ms", "soon", "Not a number of type LONG"),
    ("retention.ms", "-2", "at least -1"),
    ("retention.ms", "9223372036854775808", "Not a number"),
    ("segment.bytes", "2147483648", "Not a number of type INT"),
    ("segment.bytes", "1000", "at least 1048576"),
    ("segment.ms", "0", "at least 1"),
    ("min.insync.replicas", "0", "at least 1"),
    ("max.message.bytes", "", "Not a number of type INT"),
    (
        "message.timestamp.type",
        "createtime",
        "CreateTime, LogAppendTime",
    ),
    ("compression.type", "zst", "snappy, gzip, producer"),
    ("compression.type", "none", "uncompressed, zstd"),
    (
        "compression.gzip.level",
        "0",
        "between 1 and 9 or equal to -1",
    ),
    (
        "compression.gzip.level",
        "10",
        "between 1 and 9 or equal to -1",
    ),
    ("compression.gzip.level", "high", "Not a number of type INT"),
    ("compression.lz4.level", "0", "at least 1"),
    ("compression.lz4.level", "18", "no more than 17"),
    ("compression.zstd.level", "-131073", "at least -131072"),
    ("compression.zstd.level", "23", "no more than 22"),
    ("cleanup.policy", "compact,tomorrow", "value tomorrow for"),
    ("cleanup.policy", "compact,later", "compact, delete"),
    ("min.cleanable.dirty.ratio", "1.5", "no more than 1"),
    ("min.cleanable.dirty.ratio", "NaN", "type DOUBLE"),
    ("cleanup.policy", "compact,", "must not be empty"),
    ("unclean.leader.election.enable", "perhaps", "true or false"),
    (
        "leader.replication.throttled.replicas",
        "0",
        "the literal '*'",
    ),
    ("flush.messages", "0", "at least 1"),
    ("segment.index.bytes", "3", "at least 4"),
    ("local.retention.ms", "-3", "at least -2"),
    ("preallocate", "maybe", "true or false"),
    ("message.format.version", "3.0", "Unknown topic config name"),
    ("no.such.thing", "1", "Unknown topic config name"),
];

#[test]
fn a_setting_that_is_not_valid_is_refused_with_key_and_value() {
    for &(name, value, words) in INVALID_SETTINGS {
        let settings = set(&[(name, value)]);
        let refusal = check_settings(&settings, &MetadataLimits::default()).unwrap_err();
        assert_eq!(refusal.code, E::InvalidConfig);
        assert!(refusal.message.contains(name), "{refusal}");
        assert!(refusal.message.contains(words), "{refusal}");
    }

    let lags = set(&[
        ("min.compaction.lag.ms", "1001"),
        ("max.compaction.lag.ms", "1000"),
    ]);
    let refusal = check_settings(&lags, &MetadataLimits::default()).unwrap_err();
    assert!(refusal.message.contains("(1001) > "), "{refusal}");
    let long = set(&[("retention.ms", &"1".repeat(40_000))]);
    let refusal = check_settings(&long, &MetadataLimits::default()).unwrap_err();
    assert!(refusal.message.len() < 200, "{refusal}");
}

/// As `ConfigCommand --describe --all` of Apache Kafka 4.3.1 tells them.
#[test]
fn all_of_kafkas_topic_configs_are_taken_and_described() {
    let settings = set(&[
        ("cleanup.policy", "compact"),
        ("compression.gzip.level", "9"),
        ("compression.lz4.level", "1"),
        ("compression.type", "lz4"),
        ("compression.zstd.level", "22"),
        ("delete.retention.ms", "1"),
        ("file.delete.delay.ms", "1000"),
        ("flush.messages", "1"),
        ("flush.ms", "1000"),
        ("follower.replication.throttled.replicas", "*"),
        ("index.interval.bytes", "1"),
        ("leader.replication.throttled.replicas", "0:1"),
        ("local.retention.bytes", "-1"),
        ("local.retention.ms", "5"),
        ("max.compaction.lag.ms", "9"),
        ("max.message.bytes", "1"),
        ("message.timestamp.after.max.ms", "1"),
        ("message.timestamp.before.max.ms", "1"),
        ("message.timestamp.type", "LogAppendTime"),
        ("min.cleanable.dirty.ratio", "0.1"),
        ("min.compaction.lag.ms", "1"),
        ("min.insync.replicas", "2"),
        ("preallocate", "true"),
        ("remote.copy.lag.bytes", "1"),
        ("remote.copy.lag.ms", "1"),
        ("remote.log.copy.disable", "true"),
        ("remote.log.delete.on.disable", "true"),
        ("remote.storage.enable", "false"),
        ("retention.bytes", "1"),
        ("retention.ms", "1"),
        ("segment.bytes", "52428800"),
        ("segment.index.bytes", "52428800"),
        ("segment.jitter.ms", "1"),
        ("segment.ms", "1"),
        ("unclean.leader.election.enable", "true"),
    ]);
    assert_eq!(
        check_settings(&settings, &MetadataLimits::default()),
        Ok(())
    );
    let defaults = BrokerDefaults::default();
    let described = TopicConfig::describe(&settings, &defaults);
    let described = described.map(|entry| (entry.key.name.to_owned(), entry.value));
    assert_eq!(described.collect::<BTreeMap<_, _>>(), settings);
}

#[test]
fn the_extreme_sizes_that_kafka_accepts_are_accepted() {
    let extremes = set(&[
        ("max.message.bytes", "2147483647"),
        ("retention.bytes", "-2"),
    ]);
    assert_eq!(
        check_settings(&extremes, &MetadataLimits::default()),
        Ok(())
    );
    let config = TopicConfig::resolve(&extremes, &BrokerDefaults::default());
    assert_eq!(config.retention_bytes, None);
}

#[test]
fn a_brokers_defaults_are_checked_like_a_topics_settings() {
    let refused = |name, value: &str| BrokerDefaults::new([(name, value.to_string())]).unwrap_err();
    assert!(
        refused("log.segment.bytes", "1")
            .message
            .contains("segment.bytes")
    );
    assert!(
        refused("segment.bytes", "2000000")
            .message
            .contains("Unknown")
    );
}
