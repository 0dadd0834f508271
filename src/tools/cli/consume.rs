//! `klamm consume`: writes a topic's records to stdout.

mod alone;
mod ends;
mod format;
mod group;
mod printer;

use std::future::Future;
use std::time::Duration;

use clap::ValueEnum;

use klamm_client::{Batches, ClientError, Consumer, StartAt};
use klamm_inspect::records::{Condition, position};
use klamm_serdes::PlainFormat;

use super::choices::Isolation;
use super::connection::Bootstrap;
use super::error::CliError;
use super::schema::{AvroJsonArg, RegistryAddress};
use crate::output::{Stdout, warn};
use format::Format;

pub use ends::requested_partitions;

/// Longest wait of a poll. Between polls the command checks whether everything is read.
const POLL_TIMEOUT: Duration = Duration::from_millis(500);

/// Read the records of topics
///
/// Writes the value of each record, followed by a newline. Without --follow the command
/// ends at the offsets where the partitions ended when it started. Records are ordered within a
/// partition, but not between partitions. A record without a value becomes an empty line;
/// --output json distinguishes it from an empty value. A file or a pipe gets the values byte for
/// byte. On a terminal, values with a schema are shown as JSON, and control characters as escapes.
///
/// The command fails when a topic is deleted, or when a broker is unreachable for 30 seconds. With
/// --follow it prints a message and keeps trying, and reads a topic that is created again from its beginning.
///
/// With --group the command joins a consumer group: it shares the topics' partitions with the other
/// members, starts at the group's committed offsets, and waits for new records. It commits the
/// offsets of the records that it has written. Ctrl-C or SIGTERM makes it commit and leave the
/// group.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The topics to read
    #[arg(required = true, value_name = "TOPIC")]
    topics: Vec<String>,
    /// Join this consumer group
    #[arg(short, long, value_name = "GROUP")]
    group: Option<String>,
    /// Where to start: beginning, end, an offset, an age such as 1h, or a time such as 2026-01-31T12:00:00Z (the
    /// first record at or after it). With --group only beginning and end are allowed, and apply to
    /// partitions without a committed offset
    #[arg(long, default_value = "beginning", value_name = "WHERE", value_parser = start, allow_negative_numbers = true)]
    from: StartAt,
    /// Stop before this offset, age or time, given as for --from
    #[arg(long, value_name = "WHERE", value_parser = position, conflicts_with_all = ["group", "follow"])]
    until: Option<StartAt>,
    /// Start with the newest N records that pass the filters, in the order of their timestamps
    #[arg(short, long, value_name = "N", conflicts_with_all = ["group", "from"])]
    last: Option<usize>,
    /// Read only this partition; repeat the option for several [default: all]
    #[arg(short, long = "partition", value_name = "N", conflicts_with = "group")]
    partitions: Vec<i32>,
    /// Print only records that pass this filter; repeat the option to require several
    ///
    /// A filter is a field, an operator and a text, such as key=42 or 'value.customer.city~Berlin'. The fields are key,
    /// value, a path into their JSON, header.NAME and timestamp. The operators are = (equals), ~ (contains) and =~ (matches a
    /// regular expression); a ! before one negates it. <, <=, > and >= compare numbers, times or texts. Comparisons can be
    /// joined, as in 'key=a or key=b and value.n>1'. Any other text is looked for in keys, values and headers.
    #[arg(long = "filter", value_name = "FILTER")]
    filters: Vec<Condition>,
    /// Stop after printing N records
    #[arg(short = 'n', long, value_name = "N")]
    max: Option<u64>,
    /// Wait for new records at the end, until Ctrl-C
    #[arg(short = 'F', long)]
    follow: bool,
    /// Which records of transactions to read
    #[arg(long, value_enum, default_value_t = Isolation::Committed, value_name = "LEVEL")]
    isolation: Isolation,
    /// Print only the values, or each record as a line of JSON with partition, offset, timestamp (in
    /// milliseconds), key, value and headers, with --group or several topics also topic. Keys and values with a schema
    /// from the registry are printed as JSON too. Other bytes that aren't UTF-8
    /// are printed as {"base64": …}. `klamm produce --input json` reads these lines
    #[arg(short, long, value_enum, default_value_t = Form::Value, value_name = "FORM")]
    output: Form,
    /// Print each record as a line in this format, such as '%p:%o\t%k\t%v'
    ///
    /// %k key, %v value, %h headers, %t topic, %p partition, %o offset, %T timestamp in milliseconds, %D timestamp as
    /// a date, %K and %V the sizes of key and value (-1 for none), %% a percent sign, \t a tab, \n a newline.
    #[arg(short, long, value_name = "FORMAT", conflicts_with = "output")]
    format: Option<Format>,
    /// Don't decode keys and values by their schemas. With --output json, this exports a topic byte for byte
    #[arg(long)]
    raw: bool,
    /// Show what keys and values mean: a connector's decimals and times as text and without their envelope, and old
    /// records with the field names of the latest schema
    #[arg(long, conflicts_with = "raw")]
    interpret: bool,
    /// Show and filter binary keys in this format: string, short, integer, long, float, double, boolean or uuid, as
    /// Kafka's serializers write them, or messagepack or hex
    #[arg(long, value_name = "FORMAT")]
    key_format: Option<PlainFormat>,
    /// Like --key-format, for values. A file or a pipe then gets them decoded too
    #[arg(long, value_name = "FORMAT")]
    value_format: Option<PlainFormat>,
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

/// Users of kcat and rpk expect a negative offset to count from the end.
fn start(text: &str) -> Result<StartAt, String> {
    position(text).map_err(|error| match text.parse::<i64>() {
        Ok(offset) => format!(
            "{error}; --last {} reads the newest records",
            offset.unsigned_abs()
        ),
        Err(_) => error,
    })
}

pub async fn run(args: Args) -> Result<(), CliError> {
    let mut out = Stdout::open()?;
    let result = match &args.group {
        Some(name) => group::consume(&args, name, &mut out).await,
        None => until_ctrl_c(args.follow, alone::consume(&args, &mut out)).await,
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

impl Args {
    /// `None` after an error that is worth another poll.
    async fn poll(&self, consumer: &mut Consumer) -> Result<Option<Batches>, CliError> {
        match consumer.poll(POLL_TIMEOUT).await {
            Ok(batches) => Ok(Some(batches)),
            // Without a group, --follow waits for a deleted topic, and says so itself.
            Err(error) if error.is_unknown_topic() && self.follow && self.group.is_none() => {
                Ok(None)
            }
            Err(error) => {
                warn(&format!("{}; retrying", self.retriable(error)?));
                Ok(None)
            }
        }
    }

    /// Returns the error if the command should retry after it: with --follow or --group it waits for a broker to come back.
    fn retriable(&self, error: ClientError) -> Result<ClientError, CliError> {
        if error.is_unknown_topic() {
            let topics = self.topics.join(", ");
            let reason = format!("topic {topics} can no longer be read: {error}");
            return Err(CliError::failed(reason));
        }
        match (self.follow || self.group.is_some()) && error.is_retriable() {
            true => Ok(error),
            false => Err(error.into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use klamm_model::ErrorCode;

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
}
