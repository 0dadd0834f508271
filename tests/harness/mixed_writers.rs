//! Writers of both protocols, which continue whatever happens to the nodes.

use std::collections::VecDeque;
use std::fs::File;
use std::future::Future;
use std::io::Write;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use klamm_client::{ProducerConfig, ProducerRecord};
use klamm_model::Timestamp;
use rdkafka::ClientContext;
use rdkafka::config::RDKafkaLogLevel;
use rdkafka::producer::{FutureProducer, FutureRecord};
use tokio::task::JoinHandle;

use crate::acknowledgements::Acknowledgements;
use crate::history::{Outcome, Sent};
use crate::{Cluster, WAIT_MAX};

/// The topic of all writers.
pub const TOPIC: &str = "orders";
pub const PARTITIONS: i32 = 3;
/// Some hundred of them fill a segment of the chaos tests.
const VALUE_BYTES: usize = 512;
/// Records of one writer without an acknowledgement.
const IN_FLIGHT: usize = 8;
/// A writer's pause after each record. It keeps the history small enough for a run of hours.
const PAUSE: Duration = Duration::from_millis(2);

/// Keeps librdkafka from writing duplicates. With several requests in flight, and the second of two batches refused
/// because the first one was, it starts a new producer epoch and sends the first one again, which may be in the log
/// already (confluentinc/librdkafka#4953).
pub const ONE_REQUEST: (&str, &str) = ("max.in.flight.requests.per.connection", "1");

/// For each partition a writer with Klamm's client and one with librdkafka. Both are idempotent, with acks=all.
pub struct MixedWriters {
    stop: Arc<AtomicBool>,
    /// By writer: 2n and 2n + 1 are Klamm's and librdkafka's of partition n.
    acknowledgements: Vec<Arc<Acknowledgements>>,
    tasks: Vec<JoinHandle<Vec<Sent>>>,
}

impl MixedWriters {
    /// `librdkafka`: more settings of its producers.
    pub async fn start(cluster: &Cluster, librdkafka: &[(&str, &str)]) -> MixedWriters {
        let mut writers = MixedWriters {
            stop: Arc::default(),
            acknowledgements: Vec::new(),
            tasks: Vec::new(),
        };
        for partition in 0..PARTITIONS {
            for (number, library) in [Library::Klamm, Library::Librdkafka]
                .into_iter()
                .enumerate()
            {
                let writer = 2 * partition as usize + number;
                let log = writers.log_of(writer);
                let producer = library.producer(cluster, writer, librdkafka).await;
                let running = log.run(producer, partition);
                writers.tasks.push(tokio::spawn(running));
            }
        }
        writers
    }

    fn log_of(&mut self, writer: usize) -> WriterLog {
        let acknowledgements = Arc::<Acknowledgements>::default();
        self.acknowledgements.push(acknowledgements.clone());
        WriterLog {
            writer,
            stop: self.stop.clone(),
            acknowledgements,
            sent: Vec::new(),
        }
    }

    /// Waits until so many more records of each writer are acknowledged.
    pub async fn await_all(&self, records: usize) {
        let before = self.counts();
        let start = Instant::now();
        loop {
            let now = self.counts();
            let has_more = |(now, before): (&usize, &usize)| *now >= before + records;
            if now.iter().zip(&before).all(has_more) {
                return;
            }
            assert!(
                start.elapsed() < WAIT_MAX,
                "of each writer's records {before:?} were acknowledged, and {now:?} are after {WAIT_MAX:?}"
            );
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }

    fn counts(&self) -> Vec<usize> {
        let counts = self
            .acknowledgements
            .iter()
            .map(|acknowledgements| acknowledgements.count());
        counts.collect()
    }

    /// The longest time between two acknowledgements of one writer.
    pub fn longest_gap_since(&self, writer: usize, since: Instant) -> Duration {
        self.acknowledgements[writer].longest_gap_since(since)
    }

    /// Returns what was sent to each partition, once the outcome of every record is known.
    pub async fn stop(self) -> Vec<Vec<Sent>> {
        self.stop.store(true, SeqCst);
        let mut sent: Vec<Vec<Sent>> = (0..PARTITIONS).map(|_| Vec::new()).collect();
        for (writer, task) in self.tasks.into_iter().enumerate() {
            sent[writer / 2].extend(task.await.unwrap());
        }
        sent
    }
}

/// The library of a producer.
#[derive(Clone, Copy)]
enum Library {
    Klamm,
    Librdkafka,
}

impl Library {
    async fn producer(
        self,
        cluster: &Cluster,
        writer: usize,
        settings: &[(&str, &str)],
    ) -> Producer {
        match self {
            Library::Klamm => {
                let config = ProducerConfig {
                    delivery_timeout: 2 * WAIT_MAX,
                    ..ProducerConfig::default()
                };
                Producer::Klamm(cluster.client().await.producer(config))
            }
            Library::Librdkafka => {
                Producer::Librdkafka(librdkafka(&cluster.kafka_bootstrap(), writer, settings))
            }
        }
    }
}

enum Producer {
    Klamm(klamm_client::Producer),
    Librdkafka(FutureProducer<SequenceLog>),
}

/// A record's offset; a negative number if it is acknowledged without one; `None` if its outcome is unknown.
type Delivery = Pin<Box<dyn Future<Output = Option<i64>> + Send>>;

impl Producer {
    async fn send(&self, partition: i32, value: &[u8]) -> Delivery {
        match self {
            Producer::Klamm(producer) => {
                let record = ProducerRecord::to(TOPIC).partition(partition).value(value);
                let sent = producer.send(record).await;
                Box::pin(async move { Some(sent.ok()?.await.ok()?.offset.0) })
            }
            Producer::Librdkafka(producer) => {
                let record = FutureRecord::<(), _>::to(TOPIC)
                    .partition(partition)
                    .payload(value);
                let sent = producer.send_result(record);
                let sent = sent.map_err(|(error, _)| error);
                Box::pin(async move { Some(sent.ok()?.await.ok()?.ok()?.offset) })
            }
        }
    }
}

/// One writer, and what it has sent.
struct WriterLog {
    writer: usize,
    stop: Arc<AtomicBool>,
    acknowledgements: Arc<Acknowledgements>,
    sent: Vec<Sent>,
}

impl WriterLog {
    async fn run(mut self, producer: Producer, partition: i32) -> Vec<Sent> {
        let mut open = VecDeque::new();
        while !self.stop.load(SeqCst) {
            let value = format!("writer {} record {}", self.writer, self.sent.len());
            let value = format!("{value:VALUE_BYTES$}").into_bytes();
            open.push_back((self.sent.len(), producer.send(partition, &value).await));
            self.sent.push(Sent {
                writer: self.writer,
                value,
                sends: 1,
                outcome: Outcome::Unknown,
            });
            if open.len() == IN_FLIGHT {
                self.finish(open.pop_front()).await;
            }
            tokio::time::sleep(PAUSE).await;
        }
        while !open.is_empty() {
            self.finish(open.pop_front()).await;
        }
        self.sent
    }

    async fn finish(&mut self, delivery: Option<(usize, Delivery)>) {
        let Some((number, delivery)) = delivery else {
            return;
        };
        if let Some(offset) = delivery.await {
            self.sent[number].outcome = match offset {
                0.. => Outcome::Acknowledged(offset),
                _ => Outcome::AcknowledgedSomewhere,
            };
            self.acknowledgements.add();
        }
    }
}

/// Logs how librdkafka uses sequence numbers, such as why it starts a new epoch, into the directory that
/// `KLAMM_WRITERS_LOG` names. Without the variable it logs nothing.
struct SequenceLog(Option<Mutex<File>>);

impl SequenceLog {
    fn from_environment(writer: usize) -> SequenceLog {
        let dir = std::env::var_os("KLAMM_WRITERS_LOG").map(PathBuf::from);
        let file = dir.map(|dir| File::create(dir.join(format!("writer-{writer}.log"))).unwrap());
        SequenceLog(file.map(Mutex::new))
    }
}

impl ClientContext for SequenceLog {
    fn log(&self, _: RDKafkaLogLevel, facility: &str, message: &str) {
        if let SequenceLog(Some(file)) = self {
            let now = Timestamp::now();
            writeln!(file.lock().unwrap(), "{now} {facility} {message}").unwrap();
        }
    }
}

fn librdkafka(
    bootstrap: &str,
    writer: usize,
    settings: &[(&str, &str)],
) -> FutureProducer<SequenceLog> {
    let mut config = rdkafka::ClientConfig::new();
    let context = SequenceLog::from_environment(writer);
    if context.0.is_some() {
        config.set("debug", "eos");
    }
    let fixed = [
        ("bootstrap.servers", bootstrap),
        ("enable.idempotence", "true"),
        ("linger.ms", "2"),
        ("retry.backoff.ms", "10"),
        ("retry.backoff.max.ms", "100"),
        ("reconnect.backoff.ms", "10"),
        ("reconnect.backoff.max.ms", "200"),
        ("socket.timeout.ms", "10000"),
        ("message.timeout.ms", "120000"),
    ];
    for (key, value) in fixed.iter().chain(settings) {
        config.set(*key, *value);
    }
    config.create_with_context(context).unwrap()
}
