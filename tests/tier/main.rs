//! Tiered storage, backups and restores, with real brokers. The bucket is a directory, except in [`s3`].
#![cfg(feature = "cli")]

mod brokers;
mod bucket;
#[path = "../connect/servers/minio.rs"]
mod minio;
mod proxy;
mod topic;

mod accidents;
mod archiver;
mod cluster_restore;
mod configs;
mod damage;
mod deleting;
mod disaster;
mod losses;
mod outage;
mod points;
mod reading;
mod removed;
mod replicas;
mod s3;
mod stores;
mod topic_restore;

use std::fmt::Debug;
use std::process::Command;
use std::time::{Duration, Instant};

use klamm_harness::WAIT_MAX;

/// The exit code of a command that has found problems.
const PROBLEMS: i32 = 3;

/// Repeats a request until its answer is the wanted one, and returns that.
#[track_caller]
fn poll<T: Debug>(mut ask: impl FnMut() -> T, is_wanted: impl Fn(&T) -> bool) -> T {
    let begun = Instant::now();
    loop {
        let answer = ask();
        if is_wanted(&answer) {
            return answer;
        }
        assert!(begun.elapsed() < WAIT_MAX, "it is still {answer:?}");
        std::thread::sleep(
            (begun.elapsed() / 4).clamp(Duration::from_millis(50), Duration::from_secs(1)),
        );
    }
}

/// A command's exit code, and its stdout followed by its stderr.
#[derive(Debug)]
struct Output {
    code: i32,
    text: String,
}

impl Output {
    fn of(mut command: Command, line: &str) -> Output {
        let output = command.args(line.split_whitespace()).output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        Output {
            code: output.status.code().expect(&text),
            text,
        }
    }

    #[track_caller]
    fn expect(&self, code: i32, part: &str) {
        assert!(
            self.code == code && self.text.contains(part),
            "expected {code} and {part:?}, got {}: {}",
            self.code,
            self.text
        );
    }
}
