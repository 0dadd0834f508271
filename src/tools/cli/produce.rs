//! `klamm produce`: writes each line of a file or of stdin as a record.

mod at_offset;
mod csv;
mod encoding;
mod entry;
mod input;
mod json_lines;
mod limit;
mod partitioner;
mod placement;
mod plain_lines;
mod separator;
mod stall;
mod transaction;

use std::cell::Cell;
use std::fmt;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Once};
use std::time::{Duration, Instant};

use clap::ValueEnum;
use indicatif::ProgressBar;

use klamm_client::{BatchOutcome, ProduceError, Producer, ProducerConfig, ProducerRecord};
use klamm_model::Operation;
use klamm_serdes::PlainFormat;

use super::choices::{Acks, Compression, duration};
use super::connection::Bootstrap;
use super::error::CliError;
use super::output::{counted, inform, per_second, thousands, warn};
use super::schema::RegistryAddress;
use super::suggest;
use encoding::Encoding;
use input::{Chunks, open, read_entries};
use limit::Limits;
use partitioner::Partitioner;
use placement::Placement;
use stall::watched;

/// The longest line. The topic's max.message.bytes is usually smaller.
const LINE_BYTES_MAX: usize = 8 * 1024 * 1024;
/// Space of a record beyond its line.
const RECORD_OVERHEAD_BYTES_MAX: usize = 1024;
/// Larger than the client's default: a file is read faster than it is sent, so batches fill up.
const BATCH_BYTES: usize = 256 * 1024;

/// Write each line of a file or of stdin to a topic as a record
///
/// The newline isn't part of the record; any other byte is. `klamm
/// consume` adds a newline after each value, so a file that ends with a newline comes back unchanged
/// from a topic with one partition. A byte order mark or a carriage return at the end of a line causes
/// a warning; see --text. UTF-16 input is refused, since its newlines have two bytes.
/// With --input, the file is a table or an export instead.
///
/// The command retries a record for two minutes, and says why while nothing is acknowledged. At the end
/// it prints the number of acknowledged records and the maximum latency. It fails if any record wasn't
/// acknowledged, and with --acks 0 if a broker closed the connection, which is how it refuses records.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The topic to write to
    topic: String,
    /// File to read; '-' is stdin [default: stdin]
    file: Option<PathBuf>,
    /// What the input is
    #[arg(short, long, value_enum, default_value_t = Input::Lines, value_name = "FORM")]
    input: Input,
    /// The key of records that have none in the input
    #[arg(short, long, conflicts_with_all = ["key_separator", "key_column"])]
    key: Option<String>,
    /// Add this header to each record; may be repeated
    #[arg(short = 'H', long = "header", value_name = "NAME=VALUE", value_parser = header)]
    headers: Vec<(String, String)>,
    /// Read no input, and write a record with this key and no value, which deletes the key from a compacted topic; may be
    /// repeated. Unless --partition or --partitioner is given, the topic is read to find the partitions that have the key
    #[arg(long = "tombstone", value_name = "KEY", conflicts_with_all = ["file", "input", "key", "key_separator", "value_schema"])]
    tombstones: Vec<String>,
    /// Write a line with an empty value as a record without a value
    #[arg(short = 'Z', long, conflicts_with = "input")]
    empty_as_tombstone: bool,
    #[command(flatten)]
    table: csv::Options,
    /// With --input json, choose partitions by the keys, and ignore those in the input
    #[arg(long, conflicts_with = "partition")]
    repartition: bool,
    /// Remove byte order marks, and the carriage returns of Windows line endings. A mark before a key is
    /// always removed, and so are both in lines of JSON
    #[arg(long)]
    text: bool,
    /// Separates key and value in each line, such as ':', '\t' or '\x1f'; a line without it becomes a
    /// record without a key
    #[arg(short = 'K', long, value_name = "STRING")]
    key_separator: Option<String>,
    /// The values are JSON, and are encoded with this schema of the subject TOPIC-value: latest, a
    /// version, or a file, whose schema is registered there first. Empty lines are skipped
    #[arg(long, value_name = "SCHEMA")]
    value_schema: Option<String>,
    /// Like --value-schema, for keys and the subject TOPIC-key
    #[arg(long, value_name = "SCHEMA")]
    key_schema: Option<String>,
    /// Write the keys in this format: short, integer, long, float, double, boolean or uuid, as Kafka's serializers do, or hex
    #[arg(long, value_name = "FORMAT", conflicts_with = "key_schema")]
    key_format: Option<PlainFormat>,
    /// Like --key-format, for values
    #[arg(long, value_name = "FORMAT", conflicts_with = "value_schema")]
    value_format: Option<PlainFormat>,
    /// The subject of --value-schema, if it isn't TOPIC-value
    #[arg(long, value_name = "SUBJECT", requires = "value_schema")]
    value_subject: Option<String>,
    /// The subject of --key-schema, if it isn't TOPIC-key
    #[arg(long, value_name = "SUBJECT", requires = "key_schema")]
    key_subject: Option<String>,
    /// The acknowledgement to wait for
    #[arg(long, value_enum, default_value_t = Acks::All)]
    acks: Acks,
    /// Compression of batches
    #[arg(short = 'z', long, value_enum, default_value_t = Compression::None, value_name = "CODEC")]
    compression: Compression,
    /// Write to this partition [default: chosen by the key; without a key, batches take turns]
    #[arg(short, long, value_name = "N")]
    partition: Option<i32>,
    /// The hash by which a key chooses its partition; use that of the topic's other producers [default: murmur2]
    #[arg(long, value_enum, value_name = "HASH", conflicts_with_all = ["partition", "expect_offset"])]
    partitioner: Option<Partitioner>,
    /// Write all lines together, and only if the first one gets this offset (in partition 0 without
    /// --partition)
    #[arg(long, value_name = "OFFSET", value_parser = clap::value_parser!(i64).range(0..), conflicts_with_all = ["acks", "compression"])]
    expect_offset: Option<i64>,
    /// Write all lines in one transaction, which is committed at the end of the input: consumers get
    /// all of them or none
    #[arg(long, conflicts_with_all = ["acks", "expect_offset"])]
    transaction: bool,
    /// How long the transaction may be open; at most the broker's transactions.max_timeout_ms
    #[arg(long, value_name = "DURATION", default_value = "15m", value_parser = duration, requires = "transaction")]
    transaction_timeout: Duration,
    #[command(flatten)]
    avro_json: super::schema::AvroJsonArg,
    #[command(flatten)]
    registry: RegistryAddress,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Input {
    /// Each line is a value
    Lines,
    /// Lines as `klamm consume --output json` prints them: objects with a value, and optionally key, headers, partition
    /// and timestamp
    #[value(alias = "jsonl")]
    Json,
    /// A table whose first row names the columns. Each row becomes a JSON object. Commas, semicolons, tabs or bars
    /// separate the cells
    Csv,
    /// The same, separated by tabs
    Tsv,
}

/// Parses `NAME=VALUE`, or `NAME:VALUE` as rpk and curl write it.
fn header(text: &str) -> Result<(String, String), String> {
    let with_colon = || {
        text.split_once(':')
            .map(|(name, value)| (name, value.trim_start()))
    };
    match text
        .split_once('=')
        .filter(|(name, _)| !name.contains(": "))
        .or_else(with_colon)
    {
        Some((name, value)) if !name.is_empty() => Ok((name.to_owned(), value.to_owned())),
        _ => Err("expected NAME=VALUE, such as source=import".to_owned()),
    }
}

impl Args {
    /// Refuses options that have no effect with this input.
    fn check(&self) -> Result<(), CliError> {
        let has_table_options = self.table != csv::Options::default();
        let has_keys = [&self.key, &self.key_separator, &self.table.key_column]
            .iter()
            .any(|it| it.is_some())
            || !self.tombstones.is_empty()
            || self.input == Input::Json;
        Err(CliError::Usage(String::from(match () {
            () if self.key_separator.as_deref() == Some("") => "--key-separator can't be empty",
            () if self.key_separator.is_some() && self.input != Input::Lines => {
                "--key-separator is for plain lines; a table has --key-column"
            }
            () if has_table_options && !self.is_table() => {
                "the options for columns need --input csv or --input tsv"
            }
            () if self.repartition && self.input != Input::Json => {
                "--repartition needs --input json"
            }
            () if self.key_schema.is_some() && !has_keys => {
                "--key-schema needs keys, from --key-separator, --key or --key-column"
            }
            () => return Ok(()),
        })))
    }

    fn is_table(&self) -> bool {
        matches!(self.input, Input::Csv | Input::Tsv)
    }

    /// The input file, or `None` for stdin.
    fn input_file(&self) -> Option<&Path> {
        self.file.as_deref().filter(|file| *file != Path::new("-"))
    }

    fn producer_config(&self, limit: &Limits) -> ProducerConfig {
        ProducerConfig {
            acks: self.acks.into(),
            codec: self.compression.codec(),
            batch_bytes: BATCH_BYTES.min(limit.bytes_max),
            record_bytes_max: LINE_BYTES_MAX + RECORD_OVERHEAD_BYTES_MAX,
            ..ProducerConfig::default()
        }
    }
}

pub async fn run(args: Args) -> Result<(), CliError> {
    args.check()?;
    let (source, progress) = open(&args)?;
    if args.key_schema.is_some() || args.value_schema.is_some() {
        // A mistyped topic must not leave a subject behind.
        let admin = args.bootstrap.admin().await?;
        suggest::topic(&admin, admin.describe_topic(&args.topic)).await?;
    }
    let encoding = Encoding::of(&args).await?;
    if let Some(expected) = args.expect_offset {
        return at_offset::append(&args, &encoding, source, expected).await;
    }
    if args.transaction {
        return transaction::produce(&args, &encoding, source, progress).await;
    }
    produce(&args, &encoding, source, progress).await
}

async fn produce(
    args: &Args,
    encoding: &Encoding,
    source: Box<dyn Read + Send>,
    progress: ProgressBar,
) -> Result<(), CliError> {
    let client = args.bootstrap.connect().await?;
    let topic = klamm_model::Resource::topic(&args.topic);
    let (bootstrap, admin) = (&args.bootstrap, client.admin());
    if args.acks == Acks::None && bootstrap.is_denied(&admin, Operation::Write, topic).await {
        return Err(CliError::failed(format!(
            "this user may not write to topic {}",
            args.topic
        )));
    }
    let limit = Limits::of_topic(args, &client).await;
    let placement = Placement::new(args, encoding, &client).await?;
    let max_latency = Arc::new(MaxLatency::default());
    let (latency, failure) = (max_latency.clone(), FirstFailure(Once::new()));
    let producer = client.producer(ProducerConfig {
        delivery_listener: Some(Arc::new(move |outcome| {
            latency.record(outcome);
            failure.report(outcome);
        })),
        ..args.producer_config(&limit)
    });
    let start = Instant::now();
    let mut chunks = read_entries(args, encoding, source)?;
    let queued = Cell::new(0);
    let send = async |record: ProducerRecord<'_>| {
        queued.set(queued.get() + 1);
        match producer.send(record).await {
            Ok(_) => Ok(()),
            Err(ProduceError::Client(error)) => Err(suggest::explain(&admin, error).await),
            Err(error) => Err(CliError::failed(error.to_string())),
        }
    };
    let (sent, flushed) = watched(
        args,
        &client,
        || answered_of(&producer, queued.get()),
        async {
            let settings = (args, encoding, &placement);
            let sent = tokio::select! {
                sent = send_all(settings, send, &limit, &mut chunks, &progress) => sent,
                _ = tokio::signal::ctrl_c() => Err(CliError::Interrupted),
            };
            let flushed = tokio::select! {
                () = producer.flush() => Ok(()),
                _ = tokio::signal::ctrl_c() => Err(CliError::Interrupted),
            };
            (sent, flushed)
        },
    )
    .await;
    progress.finish_and_clear();
    let stats = producer.stats();
    let seconds = start.elapsed().as_secs_f64();
    let (done, max_latency) = match args.acks {
        Acks::None => ("sent without acknowledgement", String::new()),
        _ => ("acknowledged", max_latency.to_string()),
    };
    inform(&format!(
        "{} {done}, {} failed, {seconds:.2} s, {} records/s{max_latency}",
        counted(stats.acknowledged, "record"),
        thousands(stats.failed),
        thousands(per_second(stats.acknowledged, seconds)),
    ));
    if sent.is_err() && stats.acknowledged > 0 && args.input != Input::Lines {
        warn(
            "these records stay written, so another run repeats them; --transaction writes all or none",
        );
    }
    sent.and(flushed)?;
    if let Some(error) = producer.first_error() {
        return Err(CliError::failed(error.to_string()));
    }
    match client.unacknowledged_loss().await {
        Some(error) => Err(CliError::failed(format!(
            "records may be lost: {error}. That is how a broker refuses records with --acks 0; --acks 1 shows its reason"
        ))),
        None => Ok(()),
    }
}

/// How many of the queued records have their outcome; `None` if all have.
fn answered_of(producer: &Producer, queued: u64) -> Option<u64> {
    let stats = producer.stats();
    Some(stats.acknowledged + stats.failed).filter(|answered| *answered < queued)
}

/// The longest time from reading a record to its acknowledgement, in microseconds.
#[derive(Debug, Default)]
struct MaxLatency(AtomicU64);

impl MaxLatency {
    fn record(&self, outcome: &BatchOutcome) {
        if outcome.result.is_ok() {
            let took = outcome.took.as_micros().try_into().unwrap_or(u64::MAX);
            self.0.fetch_max(took, Ordering::Relaxed);
        }
    }
}

/// Prints the first failure at once, since the rest of the input may take long.
struct FirstFailure(Once);

impl FirstFailure {
    fn report(&self, outcome: &BatchOutcome) {
        if let Err(error) = &outcome.result {
            self.0
                .call_once(|| warn(&format!("{error}; continuing with the remaining records")));
        }
    }
}

impl fmt::Display for MaxLatency {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match Duration::from_micros(self.0.load(Ordering::Relaxed)) {
            Duration::ZERO => Ok(()),
            max => write!(out, ", max latency {:.1} ms", max.as_secs_f64() * 1e3),
        }
    }
}

/// Queues every line. An error here means that the input can't be read or a record can't be queued;
/// records that fail later are counted by the producer.
async fn send_all(
    (args, encoding, placement): (&Args, &Encoding, &Placement<'_>),
    send: impl AsyncFn(ProducerRecord<'_>) -> Result<(), CliError>,
    limit: &Limits,
    chunks: &mut Chunks,
    progress: &ProgressBar,
) -> Result<(), CliError> {
    while let Some(chunk) = chunks.recv().await {
        let mut bytes = 0;
        for entry in chunk.map_err(|error| CliError::io(source_name(args), error))? {
            let (line, length) = (entry.line, entry.input_bytes);
            bytes += length as u64 + 1;
            let entry = (encoding.apply(entry)).map_err(|reason| refused(args, line, &reason))?;
            let headers = entry.headers(args);
            let record = entry.record(args, &headers);
            limit.check(args, &record).map_err(|reason| {
                let name = source_name(args);
                CliError::failed(format!(
                    "{name}: line {line} ({length} bytes) is too long: {reason}"
                ))
            })?;
            limit.warn_if_expired(args, &entry);
            for partition in placement.partitions(&record).await? {
                let sent = send(ProducerRecord {
                    partition,
                    ..record
                })
                .await;
                sent.map_err(|error| entry.explain(args, error))?;
            }
        }
        progress.inc(bytes);
    }
    Ok(())
}

fn refused(args: &Args, line: u64, reason: &str) -> CliError {
    CliError::failed(format!("{}: line {line}: {reason}", source_name(args)))
}

fn source_name(args: &Args) -> String {
    match args.input_file() {
        Some(path) => path.display().to_string(),
        None if !args.tombstones.is_empty() => "--tombstone".into(),
        None => "stdin".into(),
    }
}
