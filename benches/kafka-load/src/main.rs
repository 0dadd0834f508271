//! Load from librdkafka on any broker that speaks Kafka's protocol, for `benches/compare-kafka.sh`:
//! `cargo bench -p klamm-kafka-load -- produce --bootstrap 127.0.0.1:9092 --topic t --records 1000000`.
//!
//! Each command prints one line of `name=value` pairs. Latencies are in milliseconds. With a rate they count from the
//! time at which a record was due, so a stall counts for every record that it delayed. `busiest_thread` is the CPU
//! utilization of this process's busiest thread: near 1, the client is the bottleneck. `waiting` is the fraction of the
//! time that a consumer waited for a broker: if it stops fetching because its queue is full, the client is the
//! bottleneck too.

mod consume;
mod parallel;
mod produce;
mod report;
mod traffic;

use std::error::Error;
use std::future::Future;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::thread;
use std::time::{Duration, Instant};

use clap::{Parser, Subcommand};
use rdkafka::ClientConfig;
use rdkafka::admin::{AdminClient, AdminOptions, NewTopic, TopicReplication, TopicResult};
use rdkafka::client::DefaultClientContext;
use rdkafka::error::KafkaResult;

use consume::consume;
use produce::{end_to_end, produce};

/// The timeout for a call, and for any wait without progress.
const TIMEOUT: Duration = Duration::from_secs(60);
/// Time between two attempts to reach a broker that starts.
const READY_RETRY: Duration = Duration::from_millis(1);

type Failure = Box<dyn Error + Send + Sync>;

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    command: Option<Command>,
    /// Cargo's.
    #[arg(long, global = true, hide = true)]
    bench: bool,
}

#[derive(Subcommand)]
enum Command {
    /// Wait until the broker answers who it is
    Ready(Target),
    /// Create a topic
    Create {
        #[command(flatten)]
        target: Target,
        #[arg(long)]
        topic: String,
        #[arg(long, default_value_t = 1)]
        partitions: i32,
        /// A topic config, as name=value
        #[arg(long = "config")]
        configs: Vec<String>,
    },
    /// Delete a topic
    Delete {
        #[command(flatten)]
        target: Target,
        #[arg(long)]
        topic: String,
    },
    /// Produce and consume at once for some time; latencies leave out the first fifth of it
    Traffic(traffic::Args),
    /// Produce with acks=all; of a rate, the first fifth of the records doesn't count
    Produce {
        #[command(flatten)]
        target: Target,
        #[arg(long)]
        topic: String,
        #[arg(long)]
        records: u64,
        #[arg(long, default_value_t = 100)]
        size: usize,
        /// Records a second [default: as many as it takes]
        #[arg(long)]
        rate: Option<f64>,
    },
    /// Read from the beginning
    Consume {
        #[command(flatten)]
        target: Target,
        #[arg(long)]
        topic: String,
        #[arg(long)]
        records: u64,
        /// Each reads all records, and all begin together
        #[arg(long, default_value_t = 1)]
        consumers: u64,
    },
    /// One record at a time, from producer to consumer, and a fifth more before those that count
    EndToEnd {
        #[command(flatten)]
        target: Target,
        #[arg(long)]
        topic: String,
        #[arg(long)]
        records: u64,
        #[arg(long, default_value_t = 100)]
        size: usize,
    },
}

#[derive(clap::Args)]
struct Target {
    #[arg(long)]
    bootstrap: String,
    /// A setting of librdkafka, as name=value
    #[arg(long = "set")]
    settings: Vec<String>,
}

impl Target {
    fn client(&self) -> Result<ClientConfig, Failure> {
        let mut client = ClientConfig::new();
        client.set("bootstrap.servers", &self.bootstrap);
        for setting in &self.settings {
            let (name, value) = name_and_value(setting)?;
            client.set(name, value);
        }
        Ok(client)
    }
}

fn name_and_value(text: &str) -> Result<(&str, &str), Failure> {
    let split = text.split_once('=');
    split.ok_or_else(|| format!("{text:?} is not name=value").into())
}

fn main() -> Result<(), Failure> {
    match Args::parse().command {
        // `cargo bench` runs everything that is in this directory.
        None => println!("kafka_load: see --help; it needs a broker"),
        Some(Command::Ready(target)) => ready(&target.bootstrap)?,
        Some(Command::Create {
            target,
            topic,
            partitions,
            configs,
        }) => create(&target, &topic, partitions, &configs)?,
        Some(Command::Delete { target, topic }) => delete(&target, &topic)?,
        Some(Command::Traffic(args)) => traffic::run(&args)?,
        Some(Command::Produce {
            target,
            topic,
            records,
            size,
            rate,
        }) => produce(&target, &topic, records, size, rate)?,
        Some(Command::Consume {
            target,
            topic,
            records,
            consumers,
        }) => consume(&target, &topic, records, consumers)?,
        Some(Command::EndToEnd {
            target,
            topic,
            records,
            size,
        }) => end_to_end(&target, &topic, records, size)?,
    }
    Ok(())
}

/// Waits until the broker answers a Metadata request with itself in it. It uses a raw socket: a library that waits
/// between its attempts would blur the time.
fn ready(address: &str) -> Result<(), Failure> {
    let begin = Instant::now();
    loop {
        match asks_metadata(address) {
            Ok(true) => return Ok(()),
            _ if begin.elapsed() < TIMEOUT => thread::sleep(READY_RETRY),
            Ok(false) => return Err("the broker names no broker".into()),
            Err(error) => return Err(error.into()),
        }
    }
}

/// Whether the answer names any broker.
fn asks_metadata(address: &str) -> std::io::Result<bool> {
    // Metadata version 1 with correlation id 7, no client id, and no topic.
    const REQUEST: [u8; 18] = [0, 0, 0, 14, 0, 3, 0, 1, 0, 0, 0, 7, 0xff, 0xff, 0, 0, 0, 0];
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.write_all(&REQUEST)?;
    // Its length, the correlation id, and the number of brokers.
    let mut answer = [0; 12];
    stream.read_exact(&mut answer)?;
    Ok(answer[8..] != [0; 4])
}

fn create(
    target: &Target,
    topic: &str,
    partitions: i32,
    configs: &[String],
) -> Result<(), Failure> {
    let admin: AdminClient<DefaultClientContext> = target.client()?.create()?;
    // As many replicas as the broker makes by default.
    let mut new = NewTopic::new(topic, partitions, TopicReplication::Fixed(-1));
    for config in configs {
        let (name, value) = name_and_value(config)?;
        new = new.set(name, value);
    }
    complete(admin.create_topics([&new], &admin_options()))?;
    // Kafka answers before the leaders serve.
    let deadline = Instant::now() + TIMEOUT;
    for partition in 0..partitions {
        while let Err(error) = admin.inner().fetch_watermarks(topic, partition, TIMEOUT) {
            if Instant::now() > deadline {
                return Err(error.into());
            }
            thread::sleep(READY_RETRY);
        }
    }
    Ok(())
}

fn delete(target: &Target, topic: &str) -> Result<(), Failure> {
    let admin: AdminClient<DefaultClientContext> = target.client()?.create()?;
    complete(admin.delete_topics(&[topic], &admin_options()))
}

fn admin_options() -> AdminOptions {
    AdminOptions::new().operation_timeout(Some(TIMEOUT))
}

fn complete(request: impl Future<Output = KafkaResult<Vec<TopicResult>>>) -> Result<(), Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread().build()?;
    for result in runtime.block_on(request)? {
        result.map_err(|(topic, code)| format!("{topic}: {code}"))?;
    }
    Ok(())
}
