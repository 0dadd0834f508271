//! A transactional producer in its own process, so that it can be killed and paused.
//!
//! After any failure it starts again with new clients, as an application does that can't tell what became of its
//! transaction. The test's binary starts itself as a worker, as it does for a group member.

mod klamm_client;
mod librdkafka;

use std::env;
use std::error::Error;
use std::fmt;
use std::path::PathBuf;
use std::process::Child;
use std::str::FromStr;
use std::time::Duration;

use klamm::model::Outcome;
use klamm_harness::mixed_writers::PARTITIONS;

use crate::journal::Journal;
use crate::member::{Library, end_of_input, program};

/// Shorter than some faults.
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(4);
/// The pause after each transaction. It keeps the history small enough for a run of hours.
const PAUSE: Duration = Duration::from_millis(10);
/// The longest that a copier collects records for a transaction.
const POLL: Duration = Duration::from_millis(50);
/// Some thousand of them fill a segment.
const VALUE_BYTES: usize = 512;
/// One transaction in so many is aborted on purpose.
const ABORT_INTERVAL: u64 = 5;

type Failure = Box<dyn Error>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Workload {
    /// Each transaction writes to several partitions of the source topic.
    AllOrNone,
    /// A member of the group that copies the source topic, with its offsets in the transactions.
    Copy,
}

/// Workload, library and transactional id. librdkafka speaks the classic protocol, Klamm's client that of KIP-890.
pub const WORKERS: [(Workload, Library, &str); 4] = [
    (Workload::AllOrNone, Library::Librdkafka, "writer-v1"),
    (Workload::AllOrNone, Library::Klamm, "writer-v2"),
    (Workload::Copy, Library::Librdkafka, "copier-v1"),
    (Workload::Copy, Library::Klamm, "copier-v2"),
];

/// A line of a worker's journal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Entry {
    /// The next transaction begins, and is meant to end so. They are numbered from 0 in each process.
    Begins(Outcome),
    /// Its end was acknowledged.
    Ended(Outcome),
    /// The worker starts again with new clients, for this reason.
    Failed(String),
}

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Entry::Begins(outcome) => write!(f, "begins {outcome:?}"),
            Entry::Ended(outcome) => write!(f, "ended {outcome:?}"),
            Entry::Failed(reason) => write!(f, "failed {}", reason.replace('\n', " ")),
        }
    }
}

impl FromStr for Entry {
    type Err = String;

    fn from_str(line: &str) -> Result<Entry, String> {
        let outcome = |word| Outcome::from_committed(word == "Commit");
        match line.split_once(' ') {
            Some(("begins", word)) => Ok(Entry::Begins(outcome(word))),
            Some(("ended", word)) => Ok(Entry::Ended(outcome(word))),
            Some(("failed", reason)) => Ok(Entry::Failed(reason.into())),
            _ => Err(format!("{line:?} is no entry")),
        }
    }
}

/// The parameters of a worker's process.
pub struct Task {
    /// Its place in [`WORKERS`].
    pub worker: usize,
    /// The processes of a worker are numbered from 1.
    pub run: usize,
    pub bootstrap: String,
    pub journals: PathBuf,
}

const WORKER: &str = "KLAMM_WORKER";
const RUN: &str = "KLAMM_WORKER_RUN";
const BOOTSTRAP: &str = "KLAMM_WORKER_BOOTSTRAP";
const JOURNALS: &str = "KLAMM_WORKER_JOURNALS";

impl Task {
    pub fn workload(&self) -> Workload {
        WORKERS[self.worker].0
    }

    /// The transactional id.
    pub fn name(&self) -> &'static str {
        WORKERS[self.worker].2
    }

    pub fn journal(&self, run: usize) -> PathBuf {
        self.journals.join(format!("{}.{run}", self.name()))
    }

    /// The partitions and values that a writer's transaction has: two partitions or all, and the first one twice.
    pub fn records(&self, run: usize, number: u64) -> Vec<(i32, String)> {
        let count = 2 + number % 2;
        let record = |index: u64| {
            let partition = (number + index % count) % PARTITIONS as u64;
            let value = format!("{}.{run} transaction {number} record {index}", self.name());
            (partition as i32, value)
        };
        (0..=count).map(record).collect()
    }

    pub fn start(&self) -> Child {
        program("transactions::worker::run_worker")
            .env(WORKER, self.worker.to_string())
            .env(RUN, self.run.to_string())
            .env(BOOTSTRAP, &self.bootstrap)
            .env(JOURNALS, &self.journals)
            .spawn()
            .expect("the worker starts")
    }

    /// `None` if the process isn't started as a worker.
    fn from_environment() -> Option<Task> {
        Some(Task {
            worker: env::var(WORKER).ok()?.parse().ok()?,
            run: env::var(RUN).ok()?.parse().ok()?,
            bootstrap: env::var(BOOTSTRAP).ok()?,
            journals: env::var(JOURNALS).ok()?.into(),
        })
    }
}

#[test]
#[ignore = "not a test, but the process of a worker"]
fn run_worker() {
    let task = Task::from_environment().expect("a test has started this process");
    let mut worker = Worker {
        journal: Journal::create(&task.journal(task.run)),
        must_leave: Box::new(end_of_input()),
        begun: 0,
        task,
    };
    while !worker.must_leave() {
        let worked = match WORKERS[worker.task.worker] {
            (Workload::AllOrNone, Library::Librdkafka, _) => librdkafka::write(&mut worker),
            (Workload::AllOrNone, Library::Klamm, _) => klamm_client::write(&mut worker),
            (Workload::Copy, Library::Librdkafka, _) => librdkafka::copy(&mut worker),
            (Workload::Copy, Library::Klamm, _) => klamm_client::copy(&mut worker),
        };
        if let Err(failure) = worked {
            worker.journal.append(&Entry::Failed(failure.to_string()));
            std::thread::sleep(POLL);
        }
    }
}

/// What a worker keeps from one set of clients to the next.
struct Worker {
    task: Task,
    journal: Journal,
    must_leave: Box<dyn Fn() -> bool>,
    /// The number of transactions so far.
    begun: u64,
}

impl Worker {
    fn must_leave(&self) -> bool {
        (self.must_leave)()
    }

    /// Notes the next transaction, and returns how it is meant to end.
    fn begin(&mut self) -> Outcome {
        self.begun += 1;
        let outcome = Outcome::from_committed(!self.begun.is_multiple_of(ABORT_INTERVAL));
        self.journal.append(&Entry::Begins(outcome));
        outcome
    }

    /// The records of the transaction that has begun.
    fn records(&self) -> Vec<(i32, Vec<u8>)> {
        let records = self.task.records(self.task.run, self.begun - 1).into_iter();
        let padded = |(partition, value)| (partition, format!("{value:VALUE_BYTES$}").into_bytes());
        records.map(padded).collect()
    }

    fn ended(&mut self, outcome: Outcome) {
        self.journal.append(&Entry::Ended(outcome));
        // Every second transaction follows at once, while the markers of this one are written.
        if self.begun.is_multiple_of(2) {
            std::thread::sleep(2 * PAUSE);
        }
    }
}
