//! Runs cases in the test drivers of both libraries.

use std::io::{Seek, Write};
use std::process::{Command, Stdio};

use super::FOLDER;
use super::builder::{build, parse, show, topic};
use super::case::Case;
use crate::{Counters, Record, TestDriver};

/// What has followed from one record.
pub struct Step {
    /// Each is a key, value and timestamp.
    pub results: Vec<String>,
    /// How many records have been late or without a key so far.
    pub dropped: u64,
}

pub fn in_klamm(case: &Case) -> (Vec<Step>, Counters) {
    let mut driver = TestDriver::new(&build(&case.topology), "test").unwrap();
    let describe =
        |it: &Record<_, _>| format!("{} {} {}", show(&it.key), show(&it.value), it.timestamp.0);
    let steps = Vec::from_iter(case.records.iter().map(|record| {
        let [name, key, value, time] = Vec::from_iter(record.split(' ')).try_into().unwrap();
        driver
            .send(
                &topic(name),
                parse(key),
                parse(value),
                time.parse().unwrap(),
            )
            .unwrap();
        let (results, counters) = (driver.read(&topic("out")).unwrap(), driver.counters());
        Step {
            results: results.iter().map(describe).collect(),
            dropped: counters.late + counters.without_key,
        }
    }));
    (steps, driver.counters())
}

/// All in one JVM.
pub fn in_kafka<'a>(cases: impl Iterator<Item = &'a Case>) -> Vec<Vec<Step>> {
    let mut input = tempfile::tempfile().unwrap();
    for case in cases {
        writeln!(input, "{}\t{}", case.topology, case.records.join("\t")).unwrap();
    }
    input.rewind().unwrap();
    let mut judge = Command::new(format!("{FOLDER}/judge.sh"));
    let output = judge
        .stdin(input)
        .stderr(Stdio::inherit())
        .output()
        .unwrap();
    assert!(output.status.success());
    let step = |text: &str| {
        let (results, dropped) = text.split_once(';').unwrap();
        Step {
            results: results.split_terminator(", ").map(String::from).collect(),
            dropped: dropped.parse().unwrap(),
        }
    };
    let lines = str::from_utf8(&output.stdout).unwrap().lines();
    lines.map(|it| it.split('\t').map(step).collect()).collect()
}
