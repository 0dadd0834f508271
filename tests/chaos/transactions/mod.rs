//! Transactions that run during the whole test, in both protocols. Writers write each of theirs to several partitions
//! of a topic ("all or none"). A group copies that topic to another one, with its offsets in its transactions ("copy").
//! Some transactions are aborted on purpose.

mod history;
mod worker;

use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::process::Child;
use std::time::{Duration, Instant};

use klamm::model::Outcome;
use klamm_harness::mixed_writers::PARTITIONS;
use klamm_harness::raw_cluster::RawCluster;
use klamm_harness::{Cluster, WAIT_MAX, process};
use rustix::process::Signal;
use tempfile::TempDir;

use crate::groups::{COORDINATORS, OFFSETS_TOPIC};
use crate::journal;
use crate::member::Library;
use crate::member_fault::Members;
use crate::readers::Readers;
use history::{Fate, Partition, Transaction, Violation, check_atomic, check_copy, check_reader};
use worker::{Entry, Task, WORKERS, Workload};

/// The writers' topic.
pub const SOURCE: &str = "transfers";
/// The copiers' topic.
pub const COPY: &str = "transfers-copy";
const GROUP: &str = "copiers";
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// A transactional id. When its process ends, another one takes its place.
struct Worker {
    task: Task,
    process: Option<Child>,
}

pub struct Transactions {
    workers: Vec<Worker>,
    /// Of the source topic's committed records.
    readers: Option<Readers>,
    raw: RawCluster,
    journals: TempDir,
}

impl Transactions {
    pub async fn start(cluster: &Cluster) -> Transactions {
        let client = cluster.client().await;
        for topic in [SOURCE, COPY] {
            cluster.create_partitions(&client, topic, PARTITIONS).await;
            cluster.await_in_sync(topic).await;
        }
        let journals = tempfile::tempdir().unwrap();
        let worker = |(worker, (_, library, _))| Worker {
            task: Task {
                worker,
                run: 0,
                bootstrap: match library {
                    Library::Librdkafka => cluster.kafka_bootstrap(),
                    Library::Klamm => cluster.bootstrap(),
                },
                journals: journals.path().into(),
            },
            process: None,
        };
        let mut workers: Vec<Worker> = WORKERS.into_iter().enumerate().map(worker).collect();
        workers.iter_mut().for_each(Worker::start);
        Transactions {
            workers,
            readers: Some(Readers::start(cluster, SOURCE).await),
            raw: RawCluster::of(cluster),
            journals,
        }
    }

    /// Waits until each worker has committed another transaction, and all that are open now have ended.
    pub fn await_progress(&mut self) {
        let sizes: Vec<u64> = self.workers.iter().map(Worker::journal_size).collect();
        for (worker, size) in self.workers.iter_mut().zip(sizes) {
            let (begun, commit) = (Instant::now(), Entry::Ended(Outcome::Commit).to_string());
            while !worker.journal_from(size).contains(&commit) {
                worker.assert_running();
                if begun.elapsed() > WAIT_MAX {
                    self.journals.disable_cleanup(true);
                    let (name, kept) = (worker.task.name(), self.journals.path());
                    panic!("{name} commits nothing more; the journals are in {kept:?}");
                }
                std::thread::sleep(POLL_INTERVAL);
            }
        }
        for partition in 0..PARTITIONS {
            self.raw.await_decided(SOURCE, partition);
            self.raw.await_decided(COPY, partition);
        }
    }

    /// Kills the writers. Only their timeout ends the transactions that they leave open.
    pub fn kill_writers(&mut self) {
        let is_writer = |worker: &&mut Worker| worker.task.workload() == Workload::AllOrNone;
        let writers = self.workers.iter_mut().filter(is_writer);
        writers.for_each(Worker::kill);
    }

    /// After [`Self::kill_writers`]: waits for the copy and for the end of all transactions, and checks the history.
    pub async fn stop_and_check(mut self, cluster: &Cluster) {
        let source = self.read(SOURCE);
        let is_copied = await_copied(cluster, &source).await;
        self.workers.iter_mut().for_each(Worker::leave);
        let copy = self.read(COPY);
        for partition in 0..COORDINATORS {
            self.raw.await_stable(OFFSETS_TOPIC, partition);
        }
        let seen = self.readers.take().expect("they run").stop().await;
        let seen: Vec<Partition> = seen.into_iter().map(as_text).collect();
        let written = self.transactions(Workload::AllOrNone);
        if let Err((what, violation)) = check(&written, &source, &seen, &copy) {
            self.journals.disable_cleanup(true);
            let journals = self.journals.path();
            panic!("{what}: {violation:?}; the journals are in {journals:?}");
        }
        assert!(is_copied, "the copiers haven't committed their offsets");
        println!(
            "transactions: all or none {}; copy {}; {} records copied once, 0 violations, none hangs",
            summary(&written),
            summary(&self.transactions(Workload::Copy)),
            copy.iter().map(Vec::len).sum::<usize>(),
        );
    }

    /// The committed records of each partition, once its last stable offset is its high watermark.
    fn read(&self, topic: &str) -> Vec<Partition> {
        let read = |partition| as_text(self.raw.read_stable(topic, partition).committed);
        (0..PARTITIONS).map(read).collect()
    }

    fn transactions(&self, workload: Workload) -> Vec<Transaction> {
        let workers = self.workers.iter();
        let workers = workers.filter(|worker| worker.task.workload() == workload);
        workers.flat_map(Worker::transactions).collect()
    }
}

fn check(
    written: &[Transaction],
    source: &[Partition],
    seen: &[Partition],
    copy: &[Partition],
) -> Result<(), (String, Violation)> {
    check_atomic(written, source).map_err(|found| (SOURCE.into(), found))?;
    for (number, source) in source.iter().enumerate() {
        check_reader(source, &seen[number])
            .map_err(|found| (format!("the reader of {SOURCE}-{number}"), found))?;
        check_copy(source, &copy[number]).map_err(|found| (format!("{COPY}-{number}"), found))?;
    }
    Ok(())
}

/// Waits until the copiers' offsets are past these records. Returns whether they are.
async fn await_copied(cluster: &Cluster, source: &[Partition]) -> bool {
    let (admin, begun) = (cluster.client().await.admin(), Instant::now());
    while begun.elapsed() < WAIT_MAX {
        let offsets = admin.group_offsets(GROUP).await.unwrap_or_default();
        let is_copied = |(partition, records): (i32, &Partition)| {
            let next = offsets.get(&(SOURCE.to_owned(), partition));
            next.map(|offset| offset.0) > records.last().map(|(offset, _)| *offset)
        };
        if (0..).zip(source).all(is_copied) {
            return true;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    false
}

/// The values without their padding.
fn as_text(records: Vec<(i64, Vec<u8>)>) -> Partition {
    let text = |value: &[u8]| String::from_utf8_lossy(value).trim_end().to_owned();
    let records = records.into_iter();
    records.map(|(at, value)| (at, text(&value))).collect()
}

fn summary(transactions: &[Transaction]) -> String {
    let count = |fate| transactions.iter().filter(|it| it.fate == fate).count();
    let [committed, aborted, unknown] = [Fate::Committed, Fate::Aborted, Fate::Unknown].map(count);
    format!("{committed} committed, {aborted} aborted, {unknown} unknown")
}

impl Members for Transactions {
    const COUNT: usize = WORKERS.len();

    fn name(&self, member: usize) -> &str {
        self.workers[member].task.name()
    }

    fn start_member(&mut self, member: usize) {
        self.workers[member].start();
    }

    fn kill(&mut self, member: usize) {
        self.workers[member].kill();
    }

    fn leave(&mut self, member: usize) {
        self.workers[member].leave();
    }

    fn pause(&mut self, member: usize) {
        self.workers[member].signal(Signal::STOP);
    }

    fn resume(&mut self, member: usize) {
        self.workers[member].signal(Signal::CONT);
    }
}

impl Worker {
    fn start(&mut self) {
        self.task.run += 1;
        self.process = Some(self.task.start());
    }

    fn kill(&mut self) {
        if let Some(mut process) = self.process.take() {
            // An error means that it has ended already.
            let _ = process.kill();
            let _ = process.wait();
        }
    }

    fn leave(&mut self) {
        if let Some(mut process) = self.process.take() {
            drop(process.stdin.take());
            let status = process.wait().unwrap();
            assert!(status.success(), "{}: {status}", self.task.name());
        }
    }

    fn signal(&self, signal: Signal) {
        if let Some(process) = &self.process {
            process::signal(process, signal);
        }
    }

    fn assert_running(&mut self) {
        let status = self.process.as_mut().and_then(|it| it.try_wait().unwrap());
        assert_eq!(status, None, "{} has failed", self.task.name());
    }

    /// Of the current process. 0 until it has created the file.
    fn journal_size(&self) -> u64 {
        let metadata = self.task.journal(self.task.run).metadata();
        metadata.map_or(0, |metadata| metadata.len())
    }

    fn journal_from(&self, position: u64) -> String {
        let mut text = String::new();
        if let Ok(mut file) = File::open(self.task.journal(self.task.run)) {
            file.seek(SeekFrom::Start(position)).unwrap();
            file.read_to_string(&mut text).unwrap();
        }
        text
    }

    /// Those of all its processes, in order. The records are those that a writer has.
    fn transactions(&self) -> Vec<Transaction> {
        let mut all: Vec<Transaction> = Vec::new();
        for run in 1..=self.task.run {
            let before = all.len();
            for (_, entry) in journal::read(&self.task.journal(run)).unwrap() {
                match entry {
                    Entry::Begins(outcome) => all.push(Transaction {
                        writer: self.task.name().into(),
                        records: self.task.records(run, (all.len() - before) as u64),
                        fate: match outcome {
                            Outcome::Commit => Fate::Unknown,
                            Outcome::Abort => Fate::Aborted,
                        },
                    }),
                    Entry::Ended(Outcome::Commit) => {
                        all.last_mut().expect("it has begun").fate = Fate::Committed;
                    }
                    Entry::Ended(Outcome::Abort) | Entry::Failed(_) => {}
                }
            }
        }
        all
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        self.kill();
    }
}
