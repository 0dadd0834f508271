//! Measures the generator's own threads, and prints the result of a command.

use std::collections::HashMap;
use std::fs;
use std::time::Instant;

use hdrhistogram::Histogram;

use crate::Failure;

/// The largest latency that is recorded. The precision is three digits.
const MICROS_MAX: u64 = 60_000_000;
const DIGITS: u8 = 3;

pub fn histogram() -> Result<Histogram<u64>, Failure> {
    Ok(Histogram::new_with_bounds(1, MICROS_MAX, DIGITS)?)
}

/// A snapshot of the CPU time of each thread of this process.
pub struct Threads {
    since: Instant,
    nanos: HashMap<String, u64>,
}

impl Threads {
    /// Reads the kernel's counters. Empty if there are none.
    pub fn now() -> Threads {
        let nanos = |thread: fs::DirEntry| {
            let reported = fs::read_to_string(thread.path().join("schedstat")).ok()?;
            let nanos = reported.split(' ').next()?.parse().ok()?;
            Some((thread.file_name().into_string().ok()?, nanos))
        };
        let threads = fs::read_dir("/proc/self/task").into_iter().flatten();
        Threads {
            since: Instant::now(),
            nanos: threads.flatten().filter_map(nanos).collect(),
        }
    }

    /// The CPU utilization of the busiest thread since the snapshot.
    pub fn busiest(&self) -> f64 {
        let now = Threads::now();
        let before = |thread| self.nanos.get(thread).copied().unwrap_or(0);
        let had = now.nanos.iter().map(|(id, nanos)| nanos - before(id));
        had.max().unwrap_or(0) as f64 / self.since.elapsed().as_nanos() as f64
    }
}

pub enum Waited<'a> {
    /// The latency of each record, in microseconds.
    ForRecords(&'a Histogram<u64>),
    /// The fraction of the time spent waiting, if known.
    ForAnswers(Option<f64>),
}

pub fn report(records: u64, size: usize, seconds: f64, busiest: f64, waited: Waited<'_>) {
    let rate = records as f64 / seconds;
    let megabytes = rate * size as f64 / 1e6;
    print!("records={records} seconds={seconds:.3} records_s={rate:.0} mb_s={megabytes:.1}");
    print!(" busiest_thread={busiest:.2}");
    match waited {
        Waited::ForAnswers(None) => println!(),
        Waited::ForAnswers(Some(part)) => println!(" waiting={part:.2}"),
        Waited::ForRecords(micros) => println!(" {}", percentiles("", micros)),
    }
}

/// As `name=value` pairs whose names have this prefix.
pub fn percentiles(prefix: &str, micros: &Histogram<u64>) -> String {
    let at = |quantile| micros.value_at_quantile(quantile) as f64;
    let figures = [
        ("mean", micros.mean()),
        ("p50", at(0.5)),
        ("p99", at(0.99)),
        ("p999", at(0.999)),
    ];
    figures
        .map(|(name, micros)| format!("{prefix}{name}_ms={:.3}", micros / 1e3))
        .join(" ")
}
