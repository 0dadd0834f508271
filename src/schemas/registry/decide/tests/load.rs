//! How long a registry needs to load and for large schemas, and how much memory.
//!
//! `cargo test --release -p klamm-registry load -- --ignored --nocapture --test-threads 1`

use std::time::{Duration, Instant};

use crate::Registry;

const VERSIONS: u32 = 100_000;

#[test]
#[ignore = "measures"]
fn loads_many_versions() {
    let records: Vec<(String, String)> = (0..VERSIONS).map(record).collect();
    let before = resident_kib();
    let cpu = cpu_time();
    let start = Instant::now();
    let mut registry = Registry::default();
    for (offset, (key, value)) in (0..).zip(&records) {
        registry
            .replay(offset, key.as_bytes(), Some(value.as_bytes()))
            .unwrap();
    }
    let (elapsed, cpu) = (start.elapsed(), cpu_time() - cpu);
    let mebibytes = (resident_kib() - before) / 1024;
    println!("{VERSIONS} versions in {elapsed:?}, of it {cpu:?} on a CPU, {mebibytes} MiB");

    let start = Instant::now();
    let request = super::read("GET /schemas/ids/5000", "").unwrap();
    for _ in 0..1000 {
        registry.decide(&request).unwrap();
    }
    println!("a schema by its id in {:?}", start.elapsed() / 1000);
}

/// The first version has no other to be compared with.
#[test]
#[ignore = "measures"]
fn takes_a_large_schema() {
    let schema = |fields: u32| {
        let fields: Vec<String> = (0..fields)
            .map(|field| {
                format!(r#"{{"name":"field_{field}","type":["null","string"],"default":null}}"#)
            })
            .collect();
        let text = format!(
            r#"{{"type":"record","name":"R","fields":[{}]}}"#,
            fields.join(",")
        );
        super::schema(&text, "")
    };
    let settings = crate::Settings {
        record_bytes_max: 10_000_000,
        ..crate::Settings::default()
    };
    let mut topic = super::Topic {
        registry: Registry::new(settings),
        ..super::Topic::default()
    };
    for (request, fields) in [
        ("POST /subjects/a/versions", 16_000),
        ("POST /subjects/a/versions", 16_001),
        ("POST /subjects/a", 16_000),
    ] {
        let body = schema(fields);
        let start = cpu_time();
        let (status, _) = topic.ask(request, &body);
        let elapsed = cpu_time() - start;
        println!(
            "{request} with {} KB: {status} after {elapsed:?} on a CPU",
            body.len() / 1000
        );
    }
}

/// Ten versions for each subject, with 1 KB of text each.
fn record(number: u32) -> (String, String) {
    let (subject, version) = (number / 10, number % 10 + 1);
    let fields: String = (0..20)
        .map(|field| {
            format!("{{\\\"name\\\":\\\"field_{number}_{field}\\\",\\\"type\\\":\\\"string\\\"}},")
        })
        .collect();
    let key = format!(
        "{{\"keytype\":\"SCHEMA\",\"subject\":\"topic-{subject}-value\",\"version\":{version},\"magic\":1}}"
    );
    let value = format!(
        "{{\"subject\":\"topic-{subject}-value\",\"version\":{version},\"id\":{},\"schema\":\
         \"{{\\\"type\\\":\\\"record\\\",\\\"name\\\":\\\"R\\\",\\\"fields\\\":[{fields}]}}\",\"deleted\":false}}",
        number + 1
    );
    (key, value)
}

/// Of this thread.
fn cpu_time() -> Duration {
    let statistics = std::fs::read_to_string("/proc/thread-self/schedstat").unwrap_or_default();
    let nanoseconds = statistics
        .split(' ')
        .next()
        .and_then(|number| number.parse().ok());
    Duration::from_nanos(nanoseconds.unwrap_or_default())
}

fn resident_kib() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    line.and_then(|line| line.trim().split(' ').next()?.parse().ok())
        .unwrap_or_default()
}
