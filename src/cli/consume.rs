//! `klamm consume`: writes a topic's records to stdout.

mod decoding;
mod ends;
mod group;

use std::collections::btree_map::{BTreeMap, Entry};
use std::future::Future;
use std::ops::Range;
use std::time::{Duration, Instant};

use clap::ValueEnum;

use klamm_client::{Batches, Client, ClientError, Consumer, ConsumerConfig, StartAt};
use klamm_model::{ErrorCode, Offset};
use klamm_record::RecordView;
use klamm_serdes::RecordPart;

use super::choices::{time, Isolation};
use super::connection::Bootstrap;
use super::error::CliError;
use super::json_record::JsonRecord;
use super::schema::{AvroJsonArg, RegistryAddress};
use crate::output::{warn, Stdout};
use decoding::Decoding;

/// Longest wait of a poll. Between polls the command checks whether everything is read.
const POLL_TIMEOUT: Duration = Duration::from_millis(500);
/// With --follow, how often the command looks for new partitions.
const PARTITIONS_CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Read a topic's records
///
/// Writes the value of each record, followed by a newline. Without --follow or --max the command
/// ends at the offsets where the partitions ended when it started. Records are ordered within a
/// partition, but not between partitions. A record without a value becomes an empty line;
/// --output json distinguishes it from an empty value. A file or a pipe gets the values byte for
/// byte; on a terminal, control characters are shown as escapes.
///
/// The command fails when the topic is deleted, or when a broker is unreachable for 30 seconds;
/// with --follow it prints a message then and keeps trying.
///
/// With --group the command joins a consumer group: it shares the topics' partitions with the other
/// members, starts at the group's committed offsets, and waits for new records. It commits the
/// offsets of the records that it has written. Ctrl-C or SIGTERM makes it commit and leave the
/// group.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The topic to read; --group allows several
    #[arg(required = true, value_name = "TOPIC")]
    topics: Vec<String>,
    /// Join this consumer group
    #[arg(long, value_name = "GROUP")]
    group: Option<String>,
    /// Where to start: beginning, end, an offset, or a time such as 2026-01-31T12:00:00Z (the
    /// first record at or after it). With --group only beginning and end are allowed, and apply to
    /// partitions without a committed offset
    #[arg(long, default_value = "beginning", value_name = "WHERE", value_parser = start_at)]
    from: StartAt,
    /// Read only this partition; repeat the option for several [default: all]
    #[arg(long = "partition", value_name = "N", conflicts_with = "group")]
    partitions: Vec<i32>,
    /// Stop after N records
    #[arg(long, value_name = "N")]
    max: Option<u64>,
    /// Wait for new records at the end, until Ctrl-C
    #[arg(long)]
    follow: bool,
    /// Which records of transactions to read
    #[arg(long, value_enum, default_value_t = Isolation::Committed, value_name = "LEVEL")]
    isolation: Isolation,
    /// Print only the values, or each record as a line of JSON with partition, offset, timestamp (in
    /// milliseconds), key, value and headers, with --group also topic. Keys and values with a schema
    /// from the registry are printed as JSON too. Other bytes that aren't UTF-8
    /// are printed as {"base64": …}
    #[arg(long, value_enum, default_value_t = Form::Value, value_name = "FORM")]
    output: Form,
    #[command(flatten)]
    avro_json: AvroJsonArg,
    #[command(flatten)]
    registry: RegistryAddress,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Form {
    Value,
    Json,
}

pub async fn run(args: Args) -> Result<(), CliError> {
    let mut out = Stdout::open()?;
    let result = match &args.group {
        Some(name) => group::consume(&args, name, &mut out).await,
        None => until_ctrl_c(args.follow, consume(&args, &mut out)).await,
    };
    out.flush()?;
    result
}

/// Ctrl-C is the normal end of a command that follows a topic, and interrupts any other.
pub async fn until_ctrl_c(
    follows: bool,
    read: impl Future<Output = Result<(), CliError>>,
) -> Result<(), CliError> {
    tokio::select! {
        // In this order, so that a stream of records can't delay Ctrl-C.
        biased;
        _ = tokio::signal::ctrl_c() => follows.then_some(()).ok_or(CliError::Interrupted),
        read = read => read,
    }
}

async fn consume(args: &Args, out: &mut Stdout) -> Result<(), CliError> {
    let [topic] = &args.topics[..] else {
        let message = "reading several topics requires --group";
        return Err(CliError::Usage(message.to_owned()));
    };
    let client = args.bootstrap.connect().await?;
    // The ends at the start: records written later aren't waited for.
    let mut ends = ends::find(args, topic, &client.admin()).await?;
    let mut consumer =
        client.consumer_with_isolation(ConsumerConfig::default(), args.isolation.into());
    let starts = ends.iter().map(|(partition, end)| match args.from {
        // With --follow a partition may not have reached the offset yet. Records below it are
        // skipped when they arrive.
        StartAt::Offset(from) => (*partition, StartAt::Offset(from.min(*end))),
        start => (*partition, start),
    });
    consumer.assign_partitions(topic, starts).await?;
    let mut printer = Printer::new(args)?;
    let mut left = args.max.unwrap_or(u64::MAX);
    let mut partitions_checked = Instant::now();
    while left > 0 && (args.follow || !has_reached(&consumer, topic, &ends)) {
        let is_check_due = partitions_checked.elapsed() >= PARTITIONS_CHECK_INTERVAL;
        if args.follow && args.partitions.is_empty() && is_check_due {
            add_partitions(topic, &client, &mut consumer, &mut ends).await?;
            partitions_checked = Instant::now();
        }
        let Some(batches) = args.poll(&mut consumer).await? else {
            continue;
        };
        for batch in &batches {
            let partition = batch.partition();
            let wanted = args.wanted_offsets(ends.get(&partition).copied());
            for record in batch.records() {
                if left == 0 || record.offset >= wanted.end {
                    break;
                }
                if record.offset >= wanted.start {
                    printer.print(topic, partition, &record, out).await?;
                    left -= 1;
                }
            }
        }
        if args.follow {
            out.flush()?;
        }
    }
    Ok(())
}

impl Args {
    /// `None` after an error that is worth another poll.
    async fn poll(&self, consumer: &mut Consumer) -> Result<Option<Batches>, CliError> {
        match consumer.poll(POLL_TIMEOUT).await {
            Ok(batches) => Ok(Some(batches)),
            Err(error) => {
                warn(&format!("{}; retrying", self.retriable(error)?));
                Ok(None)
            }
        }
    }

    /// Returns the error if the command should retry after it. With --follow or --group it waits for
    /// a broker to come back, but never for a deleted topic.
    fn retriable(&self, error: ClientError) -> Result<ClientError, CliError> {
        match error.code() {
            Some(ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId) => {
                let topics = self.topics.join(", ");
                let reason = format!("topic {topics} can no longer be read: {error}");
                Err(CliError::failed(reason))
            }
            _ if (self.follow || self.group.is_some()) && error.is_retriable() => Ok(error),
            _ => Err(error.into()),
        }
    }

    /// The offsets to write of a partition that ended at `end` when the command started.
    fn wanted_offsets(&self, end: Option<Offset>) -> Range<Offset> {
        let start = match self.from {
            StartAt::Offset(from) => from,
            _ => Offset::ZERO,
        };
        let end = match self.follow {
            true => Offset(i64::MAX),
            false => end.unwrap_or(Offset::ZERO),
        };
        start..end
    }
}

/// Also reads partitions that the topic has got since the start.
async fn add_partitions(
    topic: &str,
    client: &Client,
    consumer: &mut Consumer,
    ends: &mut BTreeMap<i32, Offset>,
) -> Result<(), CliError> {
    // After an error the next poll says what is wrong.
    let Ok(described) = client.admin().describe_topic(topic).await else {
        return Ok(());
    };
    for partition in described.partitions.iter().map(|it| it.index) {
        if let Entry::Vacant(new) = ends.entry(partition) {
            let start = StartAt::Beginning;
            consumer.assign(topic, partition, start).await?;
            new.insert(Offset::ZERO);
        }
    }
    Ok(())
}

/// Whether every partition is read up to its end offset.
fn has_reached(consumer: &Consumer, topic: &str, ends: &BTreeMap<i32, Offset>) -> bool {
    ends.iter().all(|(partition, end)| {
        let position = consumer.position(topic, *partition);
        position.is_some_and(|position| position >= *end)
    })
}

/// Writes records in the form that the arguments ask for.
struct Printer {
    /// `None` if only the values are printed, as they are.
    decoding: Option<Decoding>,
    /// With --group there may be several.
    shows_topic: bool,
}

impl Printer {
    fn new(args: &Args) -> Result<Printer, CliError> {
        let registry = match args.output {
            Form::Value => None,
            Form::Json => Some(args.registry.client(args.bootstrap.profile()?)?),
        };
        Ok(Printer {
            decoding: registry.map(|it| Decoding::new(it, args.avro_json.into())),
            shows_topic: args.group.is_some(),
        })
    }

    async fn print(
        &mut self,
        topic: &str,
        partition: i32,
        record: &RecordView<'_>,
        out: &mut Stdout,
    ) -> Result<(), CliError> {
        let Some(decoding) = &mut self.decoding else {
            return out.data(record.value.unwrap_or_default());
        };
        let key = decoding.json(topic, record, RecordPart::Key).await;
        let value = decoding.json(topic, record, RecordPart::Value).await;
        let mut record = JsonRecord::new(partition, record).with_decoded([key, value]);
        record.topic = self.shows_topic.then_some(topic);
        out.json(&record)
    }
}

/// Parses `beginning`, `end`, an offset, or an RFC 3339 time.
fn start_at(text: &str) -> Result<StartAt, String> {
    match text {
        "beginning" => return Ok(StartAt::Beginning),
        "end" => return Ok(StartAt::End),
        _ => {}
    }
    if let Ok(offset) = text.parse::<i64>() {
        return match offset >= 0 {
            true => Ok(StartAt::Offset(Offset(offset))),
            false => Err("an offset can't be negative".into()),
        };
    }
    time(text).map(StartAt::Time).map_err(|error| {
        format!(
            "expected beginning, end, an offset, or a time such as 2026-01-31T12:00:00Z ({error})"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use klamm_model::Timestamp;

    #[test]
    fn only_follow_retries_and_only_after_retriable_errors() {
        #[derive(clap::Parser)]
        struct Command {
            #[command(flatten)]
            args: Args,
        }
        let args = |args: &[&str]| {
            let command = [&["consume", "t"], args].concat();
            <Command as clap::Parser>::parse_from(command).args
        };
        let (once, follow) = (args(&[]), args(&["--follow"]));
        let unreachable = ClientError::Connect {
            address: "broker:7070".into(),
            reason: "refused".into(),
        };
        assert!(follow.retriable(unreachable.clone()).is_ok());
        assert!(once.retriable(unreachable).is_err());
        let deleted = ClientError::Topic {
            topic: "t".into(),
            code: ErrorCode::UnknownTopicOrPartition,
            message: String::new(),
        };
        for args in [once, follow] {
            let error = args.retriable(deleted.clone()).unwrap_err().to_string();
            assert!(
                error.starts_with("topic t can no longer be read"),
                "{error}"
            );
            let invalid = ClientError::Invalid("no".into());
            assert!(args.retriable(invalid).is_err());
        }
    }

    #[test]
    fn start_positions_are_parsed() {
        assert_eq!(start_at("beginning"), Ok(StartAt::Beginning));
        assert_eq!(start_at("end"), Ok(StartAt::End));
        assert_eq!(start_at("42"), Ok(StartAt::Offset(Offset(42))));
        let time = Ok(StartAt::Time(Timestamp(1_769_860_800_500)));
        assert_eq!(start_at("2026-01-31T12:00:00.5Z"), time);
        assert_eq!(start_at("2026-01-31T14:00:00.5+02:00"), time);
        for wrong in ["-1", "yesterday", "2026-13-01T00:00:00Z", ""] {
            assert!(start_at(wrong).is_err(), "{wrong:?}");
        }
    }
}
