//! The file and the environment.

use std::path::Path;

use klamm::config::{Config, FlushPolicy, TimestampType};
use klamm::model::BrokerId;

use super::parse;

#[test]
fn the_environment_overrides_the_file_and_the_file_the_defaults() {
    let config = parse(
        "[node]\nid = 7\ndata_dir = \"/srv/klamm\"\n[log]\nflush = \"os\"",
        &[
            ("KLAMM__NODE__ID", "9"),
            ("KLAMM__NODE__RACK", "007"),
            ("KLAMM__LISTENERS__NATIVE__BIND", "127.0.0.1:0"),
            ("KLAMM__LOG__RETENTION_MS", "-1"),
            ("KLAMM__LOG__MESSAGE_TIMESTAMP_TYPE", "LogAppendTime"),
            ("KLAMM__TOPICS__AUTO_CREATE_TOPICS_ENABLE", "false"),
            ("KLAMM_BOOTSTRAP", "elsewhere:1"),
        ],
    )
    .unwrap();
    assert_eq!(config.node.id, BrokerId(9));
    assert_eq!(config.node.rack.as_deref(), Some("007"));
    assert_eq!(config.node.data_dir, Path::new("/srv/klamm"));
    assert_eq!(config.listeners.native.bind.address.port(), 0);
    assert_eq!(config.log.flush, FlushPolicy::Os);
    assert_eq!(config.log.retention_ms, -1);
    assert_eq!(
        config.log.message_timestamp_type,
        TimestampType::LogAppendTime
    );
    assert!(!config.topics.auto_create_topics_enable);
    assert_eq!(
        config.log.segment_bytes,
        Config::default().log.segment_bytes
    );
}

#[test]
fn a_file_that_is_missing_or_no_toml_is_refused_with_its_name() {
    let error = Config::load(Some(Path::new("no/such/file.toml"))).unwrap_err();
    assert!(error.to_string().contains("no/such/file.toml"), "{error}");

    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("broken.toml");
    std::fs::write(&path, "[node\nid = 1").unwrap();
    let error = Config::load(Some(&path)).unwrap_err().to_string();
    assert!(error.contains("broken.toml"), "{error}");
    assert!(!error.contains('\n'), "{error}");
}

#[test]
fn words_in_the_environment_are_read_in_any_case_and_named_when_they_are_wrong() {
    let create = "KLAMM__TOPICS__AUTO_CREATE_TOPICS_ENABLE";
    let config = parse("", &[(create, "FALSE")]).unwrap();
    assert!(!config.topics.auto_create_topics_enable);
    let error = parse("", &[("KLAMM__LOG__FLUSH", "")]).unwrap_err();
    let error = error.to_string();
    assert!(error.contains("log.flush must be synced or os"), "{error}");
}
