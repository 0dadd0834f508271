//! `klamm perf`.

use serde_json::Value;

use super::{Broker, data_dir, stderr};

#[test]
fn every_load_runs_and_reports_in_json() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    let json = |args: &[&str]| broker.json(&[&["perf"], args, &["--output", "json"]].concat());
    let produce = |args: &[&str]| {
        let base = [
            "produce",
            "--records",
            "5000",
            "--warm-up",
            "0",
            "--partitions",
            "2",
        ];
        json(&[&base, args].concat())
    };
    let written = produce(&["--batch-records", "100", "--producers", "3"]);
    assert_eq!(written["records"], 5000);
    assert_eq!(written["failed_records"], 0);
    assert!(written["latency"]["p99_us"].as_u64() > Some(0));
    assert_eq!(written["broker"]["process_id"], broker.process.id());
    assert!(written["broker"]["rss_peak_kib"].as_u64() > Some(1000));
    assert_eq!(
        produce(&["--rate", "20000", "--codec", "lz4"])["records"],
        5000
    );
    assert_eq!(produce(&["--acks", "1"])["records"], 5000);
    let unacknowledged = produce(&["--acks", "0", "--batch-records", "1000"]);
    assert_eq!(unacknowledged["latency"], Value::Null);

    // The command has also waited for the records sent with acks=0.
    let consume = ["consume", "--partitions", "2", "--consumers", "2"];
    for check in [&[][..], &["--check", "records"]] {
        assert_eq!(json(&[&consume, check].concat())["records"], 20_000);
    }
    let latency = json(&["latency", "--records", "200", "--in-flight", "16"]);
    assert_eq!(latency["records"], 200);
    // In less than a second a few ticks would decide.
    assert_eq!(latency["broker_cpu_us_per_record"], Value::Null);
    let paced = json(&[
        "latency",
        "--records",
        "50",
        "--rate",
        "500",
        "--topic",
        "paced",
    ]);
    assert!(paced["seconds"].as_f64() >= Some(0.09), "{paced}");
    for acks in ["all", "0"] {
        let one_batch =
            format!("produce --records 100 --rate 500 --warm-up 0 --topic paced --acks {acks}");
        let one_batch = json(&Vec::from_iter(one_batch.split(' ')));
        let rate = one_batch["records_per_s"].as_u64().unwrap();
        assert!(rate <= 500, "{one_batch}");
    }
    let idle = json(&["connections", "--idle", "20", "--seconds", "1"]);
    assert_eq!(idle["connections"], 20);
    let polling = [
        "connections",
        "--long-poll",
        "20",
        "--seconds",
        "1",
        "--max-wait-ms",
        "100",
    ];
    assert!(json(&polling)["polls"].as_u64() >= Some(20));
}

#[test]
fn a_load_that_leaves_out_partitions_says_so() {
    let dir = data_dir();
    let broker = Broker::start(dir.path());
    broker.stdout(&["topic", "create", "klamm-perf", "--partitions", "2"]);
    let warnings =
        |partitions| stderr(&broker.run(&["perf", "consume", "--partitions", partitions]));
    assert!(warnings("1").contains("only 1 of the 2 partitions"));
    assert_eq!(warnings("2"), "");
}
