//! The values that apply: the topic's, the broker's or the default, and how they are described.

use std::collections::BTreeSet;

use super::*;
use crate::metadata::throttles::ThrottledReplicas;
use crate::metadata::topic_config::check_settings;

#[test]
fn a_mirror_has_no_retention_until_its_cut_over() {
    let mut settings = BTreeMap::from([("klamm.mirror.source".into(), "a/b".into())]);
    let config = TopicConfig::resolve(&settings, &BrokerDefaults::default());
    assert_eq!(config.mirror_source.as_deref(), Some("a/b"));
    assert_eq!(config.retention_ms, None);
    settings.insert("klamm.mirror.cut.over".into(), "True".into());
    let config = TopicConfig::resolve(&settings, &BrokerDefaults::default());
    assert_eq!(config.mirror_source, None);
    assert_eq!(config.retention_ms, Some(604_800_000));
}

#[test]
fn without_settings_kafkas_defaults_hold() {
    let config = TopicConfig::resolve(&BTreeMap::new(), &BrokerDefaults::default());
    let expected = TopicConfig {
        delay_ms_max: None,
        decompressed_record_bytes_max: None,
        tier: None,
        cleanup_policy: CleanupPolicy::Delete,
        compression: Compression::Producer,
        delete_retention_ms: 86_400_000,
        flush: crate::replica::FlushLimits::NONE,
        follower_throttled: ThrottledReplicas::These(BTreeSet::new()),
        index_interval_bytes: 4_096,
        leader_throttled: ThrottledReplicas::These(BTreeSet::new()),
        max_compaction_lag_ms: i64::MAX,
        max_message_bytes: 1_048_588,
        message_timestamp_after_max_ms: 3_600_000,
        message_timestamp_before_max_ms: i64::MAX,
        message_timestamp_type: TimestampType::CreateTime,
        min_cleanable_dirty_millionths: 500_000,
        min_compaction_lag_ms: 0,
        min_insync_replicas: 1,
        mirror_source: None,
        retention_bytes: None,
        retention_ms: Some(604_800_000),
        schema_rules: Default::default(),
        segment_bytes: 1 << 30,
        segment_ms: 604_800_000,
    };
    assert_eq!(config, expected);
}

#[test]
fn a_value_is_described_in_its_normal_form() {
    let settings = set(&[
        ("cleanup.policy", " compact , delete,compact"),
        ("min.cleanable.dirty.ratio", "1"),
        ("preallocate", "TRUE"),
        ("retention.ms", " 007 "),
    ]);
    assert_eq!(
        check_settings(&settings, &MetadataLimits::default()),
        Ok(())
    );
    let defaults = BrokerDefaults::default();
    let described = TopicConfig::describe(&settings, &defaults);
    let set = described.filter(|entry| entry.origin == ConfigOrigin::Topic);
    let values: Vec<String> = set.map(|entry| entry.value).collect();
    assert_eq!(values, ["compact,delete", "1.0", "true", "7"]);
}

#[test]
fn a_topic_without_a_policy_keeps_everything_once_all_nodes_know_that() {
    let none = set(&[("cleanup.policy", ""), ("retention.ms", "5")]);
    assert_eq!(check_settings(&none, &MetadataLimits::default()), Ok(()));
    let defaults = BrokerDefaults::new([("log.retention.bytes", "9".into())]).unwrap();
    let config = TopicConfig::resolve(&none, &defaults);
    assert_eq!((config.retention_ms, config.retention_bytes), (None, None));
    let needed = |configs| {
        let command = MetadataCommand::SetTopicConfigs {
            id: topic_id(1),
            set: configs,
            removed: BTreeSet::new(),
        };
        command.needs()
    };
    assert_eq!(needed(none), 6);
    // Earlier builds refuse these, and then every other change of a topic that has them.
    for new in [
        ("flush.ms", "5"),
        ("compression.type", "zstd"),
        ("compression.lz4.level", "5"),
    ] {
        assert_eq!(needed(set(&[new])), 6, "{new:?}");
    }
    let known = [
        ("cleanup.policy", "delete"),
        ("compression.type", "producer"),
    ];
    assert_eq!(needed(set(&known)), 1);
}

#[test]
fn the_compression_of_a_topic_is_its_type_with_the_level_of_that_codec() {
    let levels = [
        ("compression.gzip.level", "-1"),
        ("compression.lz4.level", "17"),
        ("compression.zstd.level", "-5"),
    ];
    let cases = [
        ("producer", Compression::Producer, Compression::Producer),
        (
            "uncompressed",
            Compression::Uncompressed,
            Compression::Uncompressed,
        ),
        (
            "gzip",
            Compression::Gzip { level: -1 },
            Compression::Gzip { level: -1 },
        ),
        ("snappy", Compression::Snappy, Compression::Snappy),
        (
            "lz4",
            Compression::Lz4 { level: 9 },
            Compression::Lz4 { level: 17 },
        ),
        (
            "zstd",
            Compression::Zstd { level: 3 },
            Compression::Zstd { level: -5 },
        ),
    ];
    let defaults = BrokerDefaults::default();
    for (name, without_level, with_level) in cases {
        let mut settings = set(&[("compression.type", name)]);
        let config = TopicConfig::resolve(&settings, &defaults);
        assert_eq!(config.compression, without_level);
        settings.extend(set(&levels));
        assert_eq!(
            check_settings(&settings, &MetadataLimits::default()),
            Ok(())
        );
        let config = TopicConfig::resolve(&settings, &defaults);
        assert_eq!(config.compression, with_level);
    }
}

#[test]
fn a_topics_own_setting_counts_before_the_brokers_and_that_before_the_default() {
    let broker = [
        ("log.retention.ms", "1000".to_string()),
        ("log.segment.bytes", "2000000".to_string()),
    ];
    let defaults = BrokerDefaults::new(broker).unwrap();
    let settings = set(&[
        ("retention.ms", "-1"),
        ("message.timestamp.type", "LogAppendTime"),
    ]);
    let config = TopicConfig::resolve(&settings, &defaults);
    assert_eq!(config.retention_ms, None);
    assert_eq!(config.segment_bytes, 2_000_000);
    assert_eq!(config.message_timestamp_type, TimestampType::LogAppendTime);

    let described: BTreeMap<_, _> = TopicConfig::describe(&settings, &defaults)
        .map(|entry| (entry.key.name, entry))
        .collect();
    let of_kafka = TOPIC_CONFIG_KEYS.iter().filter(|key| {
        !["confluent.", "errors.", "klamm.", "max.decompressed."]
            .iter()
            .any(|it| key.name.starts_with(it))
    });
    assert_eq!(described.len(), of_kafka.count());
    let retention = &described["retention.ms"];
    assert_eq!(
        (retention.value.as_str(), retention.origin),
        ("-1", ConfigOrigin::Topic)
    );
    let synonyms: Vec<_> = retention
        .synonyms
        .iter()
        .map(|s| (s.name, s.value.as_str()))
        .collect();
    let expected = [
        ("retention.ms", "-1"),
        ("log.retention.ms", "1000"),
        ("log.retention.ms", "604800000"),
    ];
    assert_eq!(synonyms, expected);
    assert_eq!(
        described["segment.bytes"].origin,
        ConfigOrigin::StaticBroker
    );
    assert_eq!(described["segment.ms"].origin, ConfigOrigin::Default);
}

#[test]
fn a_value_that_a_later_version_has_stored_counts_as_not_set() {
    let settings = set(&[("cleanup.policy", "tomorrow"), ("retention.ms", "P1D")]);
    let defaults = BrokerDefaults::default();
    let config = TopicConfig::resolve(&settings, &defaults);
    assert_eq!(config.retention_ms, Some(604_800_000));
    let mut entries = TopicConfig::describe(&settings, &defaults);
    assert!(entries.all(|entry| entry.origin == ConfigOrigin::Default));
}

/// Else old records of a compacted topic would go.
#[test]
fn a_list_that_an_earlier_build_has_taken_counts_without_its_empty_items() {
    let settings = set(&[("cleanup.policy", "compact,")]);
    let defaults = BrokerDefaults::default();
    let config = TopicConfig::resolve(&settings, &defaults);
    assert_eq!(config.cleanup_policy, CleanupPolicy::Compact);
    let mut entries = TopicConfig::describe(&settings, &defaults);
    let policy = entries.find(|entry| entry.key.name == "cleanup.policy");
    assert_eq!(policy.unwrap().value, "compact");
}
