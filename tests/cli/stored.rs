//! What becomes of written records: who can read their files, and when retention deletes them.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;

use super::{Broker, data_dir, setup, stderr};

#[test]
fn expired_records_get_a_warning_and_their_deletion_is_logged() {
    let dir = data_dir();
    let process = setup(dir.path(), "127.0.0.1:0")
        .with("log.retention_check_interval_ms", 100)
        .start();
    let address = process.address.to_string();
    let broker = Broker { process, address };
    let lines = "{\"value\": 1, \"timestamp\": 1000}\n".repeat(2);
    for (topic, config, warnings) in [
        ("week", "retention.ms=7d", 1),
        ("kept", "retention.ms=forever", 0),
        ("compacted", "cleanup.policy=compact", 0),
        ("stamped", "message.timestamp.type=LogAppendTime", 0),
    ] {
        broker.output_of(&format!("topic create {topic} -c {config}"));
        let said = stderr(&broker.produce(topic, lines.as_bytes(), &["-i", "json", "-k", "k"]));
        assert_eq!(said.matches("may be deleted").count(), warnings, "{said}");
    }
    broker
        .process
        .wait_for_log("week-0: retention deleted offsets 0 to ");
    broker.output_of("topic alter week --config retention.ms=forever");
}

#[test]
fn only_a_new_data_directory_is_closed_to_other_users() {
    let parent = data_dir();
    let dir = parent.path().join("data");
    let mode = || dir.metadata().unwrap().permissions().mode() & 0o777;
    Broker::start(&dir).kill();
    assert_eq!(mode() & 0o007, 0);
    fs::set_permissions(&dir, Permissions::from_mode(0o755)).unwrap();
    Broker::start(&dir).process.wait_for_log("chmod 700");
    assert_eq!(mode(), 0o755);
}
