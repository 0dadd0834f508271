//! Runs Debezium and Klamm on one database, and compares their records.

use std::io::{BufRead, BufReader, Write};
use std::process::{Child, Command, Stdio};
use std::sync::LazyLock;
use std::sync::mpsc::{self, Receiver};

use klamm_connect::Data;
use klamm_converters::{Converter, Environment, Part};
use regex::Regex;
use serde_json::{Value as Json, json};

use super::*;
use crate::postgres::server::repository_file;

const TABLES: &str = include_str!("../../../../../../tests/connect/debezium/tables.sql");
const CHANGES: &str = include_str!("../../../../../../tests/connect/debezium/changes.sql");
const HEARTBEATS: &str = "__debezium-heartbeat.db";

/// In some modes Debezium has null for these when they are unchanged, and Klamm has a placeholder.
const UNLIKE: (&str, &str) = (
    "column.exclude.list",
    r"public\.large\.(blobs?|dates), public.keys.SECRET",
);

/// Debezium's snapshot has the rows of a partitioned table twice: as its own, and as those of its partitions.
const ONLY_PARTITIONS: (&str, &str) = ("table.exclude.list", "public.parts");

const CONFIGS: [&[(&str, &str)]; 5] = [
    &[ONLY_PARTITIONS],
    &[
        ("decimal.handling.mode", "string"),
        ("time.precision.mode", "connect"),
        ("binary.handling.mode", "hex"),
        ("interval.handling.mode", "string"),
        ("hstore.handling.mode", "map"),
        ("include.unknown.datatypes", "true"),
        ("schema.name.adjustment.mode", "avro"),
        ("field.name.adjustment.mode", "avro"),
        ("skipped.operations", "none"),
        ("provide.transaction.metadata", "true"),
        // Debezium counts a message under a name that has the address of a Java object.
        ("message.prefix.exclude.list", "out.*"),
        UNLIKE,
        ONLY_PARTITIONS,
    ],
    &[
        ("decimal.handling.mode", "double"),
        ("time.precision.mode", "isostring"),
        ("binary.handling.mode", "base64"),
        ("schema.name.adjustment.mode", "avro_unicode"),
        ("field.name.adjustment.mode", "avro_unicode"),
        ("skipped.operations", "d"),
        ("unavailable.value.placeholder", "hex:3f3f"),
        ("topic.delimiter", "-"),
        ("topic.naming.strategy", keys::UNICODE_TOPICS),
        ("schema.exclude.list", "later"),
        UNLIKE,
        ONLY_PARTITIONS,
    ],
    &[
        ("time.precision.mode", "nanoseconds"),
        ("binary.handling.mode", "base64-url-safe"),
        ("table.include.list", "public.(key.*|others|times.*)"),
        ("message.key.columns", "public.keyless:a;public.keys:b,a"),
        ("tombstones.on.delete", "false"),
        (
            "column.truncate.to.2.chars",
            "public.others.(words|short|blob),public.keyless.b",
        ),
        ("column.truncate.to.4.chars", "public.others.padded"),
        ("extended.headers.enabled", "false"),
        ("skip.messages.without.change", "true"),
        ("heartbeat.interval.ms", "600000"),
    ],
    &[
        ("time.precision.mode", "adaptive_time_microseconds"),
        ("table.include.list", "public.(keys|parts|times)"),
        ("column.mask.with.4.chars", "public.keys.(note|secret)"),
        ("snapshot.include.collection.list", "public.(parts|times)"),
        ("publication.name", "filtered"),
        ("publication.autocreate.mode", "filtered"),
        ("publish.via.partition.root", "true"),
    ],
];

/// The JVM, and the lines that each of its connectors has written.
struct Debezium {
    process: Child,
    output: Receiver<Json>,
    lines: [Vec<Json>; CONFIGS.len()],
}

impl Debezium {
    fn start() -> Debezium {
        let mut command = Command::new(repository_file("tests/connect/debezium/debezium.sh"));
        let mut process = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let (lines, (sender, output)) = (
            BufReader::new(process.stdout.take().unwrap()).lines(),
            mpsc::channel(),
        );
        std::thread::spawn(move || {
            lines
                .map_while(Result::ok)
                .try_for_each(|line| sender.send(line.parse().unwrap()))
        });
        Debezium {
            process,
            output,
            lines: Default::default(),
        }
    }

    fn run(&mut self, index: usize, config: &Config) {
        let mut config = json!(config);
        config["name"] = index.to_string().into();
        config["slot.name"] = format!("debezium{index}").into();
        config["connector.class"] = SOURCE.plugin.class.into();
        config["poll.interval.ms"] = "20".into();
        // A connector waits for minutes if another has registered metrics of the same name.
        config["custom.metric.tags"] = format!("index={index}").into();
        writeln!(self.process.stdin.as_ref().unwrap(), "{config}").unwrap();
    }

    /// Returns the connector's records up to the first whose value has this text, without heartbeats.
    fn until(&mut self, index: usize, part: &str) -> Vec<Json> {
        loop {
            let lines = &self.lines[index];
            if let Some(last) = lines
                .iter()
                .position(|line| line["value"].as_str().is_some_and(|it| it.contains(part)))
            {
                return lines[..=last]
                    .iter()
                    .filter(|line| line["topic"] != HEARTBEATS)
                    .cloned()
                    .collect();
            }
            let line = self
                .output
                .recv_timeout(WAIT_MAX * 2)
                .expect("Debezium continues");
            self.lines[line["connector"]
                .as_str()
                .unwrap()
                .parse::<usize>()
                .unwrap()]
            .push(line);
        }
    }
}

impl Drop for Debezium {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Removes the times at which events were made, and what tells two snapshots or two runs apart.
fn comparable(line: &Json) -> String {
    static VOLATILE: LazyLock<[Regex; 2]> = LazyLock::new(|| {
        let always = r#"("op":"."|"payload":\{)(,?"ts_.s":\d+)+|(runId.*"payload":)"[^"]+""#;
        let in_snapshots = r#""(?:ts_.s|txId|lsn)":\d+|"sequence":"\[.*?\]""#;
        [always, in_snapshots].map(|it| Regex::new(it).unwrap())
    });
    let text = |json: &Json| json.as_str().unwrap_or("null").to_owned();
    let headers = line["headers"]
        .as_array()
        .unwrap()
        .iter()
        .map(|it| format!("{}={}", text(&it[0]), text(&it[1])));
    let all: Vec<_> = ["topic", "key", "value"]
        .iter()
        .map(|it| text(&line[it]))
        .chain(headers)
        .collect();
    let all = VOLATILE[0]
        .replace_all(&all.join("\n"), "$1$3")
        .into_owned();
    match all.contains(r#""op":"r""#) {
        true => VOLATILE[1].replace_all(&all, "").into(),
        false => all,
    }
}

/// As `Debezium.java` writes it.
async fn line(task: &Task, record: &Record) -> Json {
    let config = Config::from([("replace.null.with.default".into(), "false".into())]);
    let environment = Environment {
        sandbox: task.sandbox.clone(),
        registry: None,
    };
    let mut converter = Converter::new("JsonConverter", &config, Part::Value, &environment)
        .ok()
        .unwrap();
    let mut convert = async |data: &Data| {
        let mut text = Vec::new();
        converter
            .encode("", data, &mut text)
            .await
            .unwrap()
            .then(|| String::from_utf8(text).unwrap())
    };
    let mut headers = Vec::new();
    for header in &record.headers {
        headers.push(json!([&*header.name, convert(&header.data).await]));
    }
    json!({"topic": &*record.topic, "key": convert(&record.key).await, "value": convert(&record.value).await, "headers": headers})
}

/// Describes the differences.
async fn compare(task: &Task, records: &[Record], expected: &[Json]) -> Vec<String> {
    let mut differences = Vec::new();
    for (record, expected) in records.iter().zip(expected) {
        let (ours, theirs) = (comparable(&line(task, record).await), comparable(expected));
        if ours != theirs {
            let same = ours
                .chars()
                .zip(theirs.chars())
                .take_while(|(a, b)| a == b)
                .count();
            let excerpt = |text: &str| {
                text.chars()
                    .skip(same.saturating_sub(80))
                    .take(200)
                    .collect::<String>()
            };
            differences.push(format!(
                "{} {:?}\n   Klamm: {}\nDebezium: {}",
                record.topic,
                task.config["slot.name"],
                excerpt(&ours),
                excerpt(&theirs)
            ));
        }
    }
    differences
}

/// Starts at each of Debezium's offsets, and expects the record that Debezium wrote next.
async fn take_over(server: &PostgreSql, config: &[(&str, &str)], lines: &[Json]) -> Vec<String> {
    let mut differences = Vec::new();
    let changes = lines
        .windows(2)
        .filter(|pair| pair[0]["offset"]["snapshot_completed"] != false);
    // The records of one change share a position.
    let place = |line: &Json| {
        ["lsn", "lsn_events_processed", "messageType"].map(|key| line["offset"][key].clone())
    };
    for pair in changes.filter(|pair| {
        place(&pair[0]) != place(&pair[1]) && pair[0]["offset"]["messageType"] != "TRUNCATE"
    }) {
        let mut task = Task::new(server, config);
        task.set("slot.name", "left_behind");
        task.offsets = vec![(
            Properties::from([("server".into(), "db".into())]),
            serde_json::from_value(pair[0]["offset"].clone()).unwrap(),
        )];
        let mut records = Vec::new();
        while records.is_empty() {
            records = task.poll().await.unwrap().records;
        }
        differences.extend(compare(&task, &records, &pair[1..]).await);
    }
    differences
}

#[tokio::test]
#[ignore = "needs PostgreSQL and Java"]
async fn records_equal_those_of_debezium_across_restarts_and_from_its_offsets() {
    let mut debezium = Debezium::start();
    let mut server = PostgreSql::start();
    server.sql(TABLES);
    server
        .sql("ALTER SYSTEM SET max_replication_slots = 20; ALTER SYSTEM SET max_wal_senders = 30;");
    // Only one task is polled at a time, so the others may be silent for long.
    server.sql("ALTER SYSTEM SET wal_sender_timeout = 0");
    // A hundred logins with SCRAM would take seconds.
    server.write("pg_hba.conf", "host all all all trust");
    server.restart();

    let mut tasks = Vec::new();
    for (index, config) in CONFIGS.iter().enumerate() {
        let mut task = Task::new(&server, config);
        task.set("slot.name", &format!("klamm{index}"));
        task.set("max.batch.size", "7");
        // Klamm goes first, so that it creates the publications.
        while task.is_in_snapshot() {
            task.read(task.records.len() + 1).await;
            task.stop();
        }
        if index == 0 {
            server.sql("SELECT pg_create_logical_replication_slot('left_behind', 'pgoutput')");
        }
        debezium.run(index, &task.config);
        debezium.until(index, r#""snapshot":"last""#);
        tasks.push(task);
    }

    let mut differences = Vec::new();
    for (part, changes) in CHANGES.split("-- pause\n").enumerate() {
        server.sql(changes);
        for (index, task) in tasks.iter_mut().enumerate() {
            let expected = debezium.until(index, &format!(r#""b":"pause","a":{part}"#));
            let events = |task: &Task| {
                task.records
                    .iter()
                    .filter(|it| it.topic != HEARTBEATS)
                    .cloned()
                    .collect::<Vec<_>>()
            };
            let is_last = |it: &Record| {
                it.key.value.get("b") == Some(&"pause".into())
                    && it.key.value.get("a") == Some(&(part as i32).into())
            };
            while !task.records.iter().any(is_last) {
                let before = events(task).len();
                task.step().await;
                // The second config is restarted after each batch.
                if index == 1 && events(task).len() > before {
                    task.stop();
                }
            }
            match (part, index) {
                (0, 0 | 1) => {
                    differences.extend(take_over(&server, CONFIGS[index], &expected).await)
                }
                (0, _) => {}
                _ => {
                    assert!(events(task).len() >= expected.len(), "{index}");
                    differences.extend(compare(task, &events(task), &expected).await);
                }
            }
        }
    }
    let heartbeat = tasks[3]
        .records
        .iter()
        .find(|it| it.topic == HEARTBEATS)
        .unwrap();
    let expected = debezium.lines[3]
        .iter()
        .find(|it| it["topic"] == HEARTBEATS)
        .unwrap();
    differences.extend(
        compare(
            &tasks[3],
            std::slice::from_ref(heartbeat),
            std::slice::from_ref(expected),
        )
        .await,
    );
    assert!(
        differences.is_empty(),
        "{} differences:\n{}",
        differences.len(),
        differences[..differences.len().min(20)].join("\n\n")
    );
}
