//! `klamm log`, which needs no broker, and the reports of damaged logs.

use std::fs;
use std::path::{Path, PathBuf};

use klamm_harness::log_files::log_dirs;
use serde_json::Value;

use super::{Broker, data_dir, stderr};

/// The directory of the only partition.
fn partition_dir(data_dir: &Path) -> PathBuf {
    let dirs = log_dirs(data_dir);
    assert_eq!(dirs.len(), 1, "{dirs:?}");
    dirs.into_iter().next().unwrap()
}

#[test]
fn a_log_is_verified_offline_up_to_its_first_bad_byte() {
    let dir = data_dir();
    let mut broker = Broker::start(dir.path());
    broker.stdout(&["topic", "create", "checked"]);
    for line in [b"first\n", b"other\n"] {
        broker.produce("checked", line, &[]);
    }
    broker.kill();
    let partition = partition_dir(dir.path());
    let partition = partition.to_str().unwrap();
    let verified = String::from_utf8(broker.stdout(&["log", "verify", partition])).unwrap();
    assert!(verified.contains("2 batches, 2 records"), "{verified}");

    let dump = String::from_utf8(broker.stdout(&["log", "dump", "--output", "json", partition]));
    let batches: Vec<Value> = dump
        .unwrap()
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    assert_eq!(batches[1]["base_offset"], 1);
    let records = broker.stdout(&["log", "dump", "--records", "--output", "json", partition]);
    assert!(
        String::from_utf8(records)
            .unwrap()
            .contains("\"value\":\"other\"")
    );

    let other = broker.failure(&["log", "verify", dir.path().to_str().unwrap()]);
    let reason = "has no .log files, so it isn't a partition's directory";
    assert!(other.contains(reason), "{other}");

    // One bit of the second batch's value.
    let file = batches[1]["file"].as_str().unwrap();
    let second = batches[1]["position"].as_u64().unwrap() as usize;
    let mut bytes = fs::read(file).unwrap();
    let end = second + batches[1]["bytes"].as_u64().unwrap() as usize;
    bytes[end - 2] ^= 1;
    fs::write(file, bytes).unwrap();
    let bad = broker.failure(&["log", "verify", partition]);
    assert!(bad.contains(&format!("byte {second},")), "{bad}");
    assert!(bad.contains("offset 1 "), "{bad}");
    assert!(bad.contains(file), "{bad}");
}

#[test]
fn a_journal_that_may_hold_more_records_is_mentioned() {
    let dir = data_dir();
    let mut broker = Broker::start(dir.path());
    broker.stdout(&["topic", "create", "checked"]);
    broker.produce("checked", b"first\n", &[]);
    broker.kill();
    let (partition, journal) = (partition_dir(dir.path()), dir.path().join("journal"));
    let warning = |command| stderr(&broker.run(&["log", command, partition.to_str().unwrap()]));
    fs::create_dir(&journal).unwrap();
    assert_eq!(warning("verify"), "");
    fs::write(journal.join("0-0.journal"), "").unwrap();
    for command in ["verify", "dump"] {
        assert!(
            warning(command).contains("may lack their last records"),
            "{command}"
        );
    }
}

#[test]
fn a_cluster_with_a_missing_log_is_not_healthy() {
    let dir = data_dir();
    let mut broker = Broker::start(dir.path());
    broker.stdout(&["topic", "create", "lost"]);
    broker.produce("lost", b"first\n", &[]);
    broker.kill();
    fs::remove_dir_all(partition_dir(dir.path())).unwrap();
    let problems = Broker::start(dir.path()).failure(&["cluster", "status", "--check"]);
    assert!(
        problems.contains("1 partition without a leader"),
        "{problems}"
    );
}
