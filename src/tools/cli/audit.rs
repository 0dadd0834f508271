//! `klamm audit`: prints the events of the audit topic.

use std::time::Duration;

use serde_json::value::{RawValue, Value};

use klamm_client::{Client, ClientError, Consumer, ConsumerConfig, StartAt};
use klamm_model::{AUDIT_TOPIC, Offset, Principal, Timestamp};
use klamm_protocol::list_offsets::LATEST_TIMESTAMP;

use super::acl::bare_name;
use super::choices::{duration, time};
use super::connection::Bootstrap;
use super::consume::until_ctrl_c;
use super::error::CliError;
use super::output::{Format, Output, Stdout, warn};

/// Longest wait of a poll.
const POLL_TIMEOUT: Duration = Duration::from_millis(500);

/// Print the audit log: logins, denials and changes
///
/// It also has the first read and write of a topic in each hour. Events are printed in the
/// order in which they were written. Brokers record them if audit.enabled is set. The command needs
/// permission to read the topic __klamm_audit. With --output json each event is one line of JSON.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Only events since a duration ago, such as 30m or 7d, or since a time such as 2026-01-31T12:00:00Z [default: all]
    #[arg(long, value_name = "WHEN", value_parser = since)]
    since: Option<Timestamp>,
    /// Only what this user has done. Failed logins have no user
    #[arg(long, value_name = "NAME", value_parser = bare_name)]
    user: Option<String>,
    /// Wait for new events at the end, until Ctrl-C
    #[arg(long)]
    follow: bool,
    #[command(flatten)]
    output: Output,
    #[command(flatten)]
    bootstrap: Bootstrap,
}

pub async fn run(args: Args) -> Result<(), CliError> {
    until_ctrl_c(args.follow, print_events(&args)).await
}

async fn print_events(args: &Args) -> Result<(), CliError> {
    let client = args.bootstrap.connect().await?;
    let topic = client.admin().describe_topic(AUDIT_TOPIC).await;
    if !topic.map_err(explain)?.is_internal {
        return Err(CliError::failed(format!(
            "the topic {AUDIT_TOPIC} was created by a user, so its records aren't audit events: delete it, and the brokers create their own"
        )));
    }
    let (mut consumer, end) = open(args, &client).await.map_err(explain)?;
    let end = if args.follow { Offset(i64::MAX) } else { end };
    let mut out = Stdout::open()?;
    while consumer.position(AUDIT_TOPIC, 0).is_none_or(|it| it < end) {
        let batches = match consumer.poll(POLL_TIMEOUT).await {
            Ok(batches) => batches,
            Err(error) if args.follow && error.is_retriable() && !error.is_unknown_topic() => {
                warn(&format!("{error}; retrying"));
                continue;
            }
            Err(error) => return Err(explain(error)),
        };
        let records = (&batches).into_iter().flat_map(|batch| batch.records());
        for record in records.filter(|record| record.offset < end) {
            let json = String::from_utf8_lossy(record.value.unwrap_or_default());
            match serde_json::from_str::<Value>(&json) {
                Ok(event) if event["event"].is_string() => args.print(&event, &json, &mut out)?,
                _ => warn(&format!(
                    "the record at offset {} isn't an audit event",
                    record.offset
                )),
            }
        }
        out.flush()?;
    }
    Ok(())
}

/// Also returns the offset at which the topic ends now.
async fn open(args: &Args, client: &Client) -> Result<(Consumer, Offset), ClientError> {
    let admin = client.admin();
    let end = admin.list_offset(AUDIT_TOPIC, 0, LATEST_TIMESTAMP).await?;
    let mut consumer = client.consumer(ConsumerConfig::default());
    let start = args.since.map_or(StartAt::Beginning, StartAt::Time);
    consumer.assign(AUDIT_TOPIC, 0, start).await?;
    Ok((consumer, end))
}

fn explain(error: ClientError) -> CliError {
    match error.is_unknown_topic() {
        true => CliError::failed(format!(
            "there is no topic {AUDIT_TOPIC}: brokers create it if their config has audit.enabled = true, and enough brokers are running for its replicas"
        )),
        false => error.into(),
    }
}

impl Args {
    /// Prints the event if it is wanted.
    fn print(&self, event: &Value, json: &str, out: &mut Stdout) -> Result<(), CliError> {
        // A record has the time at which it was written, which may be much later than its event.
        let happened = event["time"].as_str().and_then(|it| time(it).ok());
        let is_by = |user: &String| event["principal"] == Principal::user(user).as_str();
        let is_wanted = happened >= self.since && self.user.as_ref().is_none_or(is_by);
        match self.output.output {
            _ if !is_wanted => Ok(()),
            Format::Json => out.json(&serde_json::from_str::<&RawValue>(json).ok()),
            Format::Table => out.line(&readable(event)),
        }
    }
}

/// Parses an RFC 3339 time, or a duration before now.
fn since(text: &str) -> Result<Timestamp, String> {
    let ago = |ago: Duration| {
        Timestamp::now()
            .0
            .saturating_sub_unsigned(ago.as_millis() as u64)
    };
    let since = duration(text)
        .map(|it| Timestamp(ago(it)))
        .or_else(|_| time(text));
    let expected = "expected a duration such as 30m or 7d, or a time such as 2026-01-31T12:00:00Z";
    Ok(since.map_err(|_| expected)?.max(Timestamp(0)))
}

fn readable(event: &Value) -> String {
    let field = |name: &str| match &event[name] {
        Value::Null => "-".to_owned(),
        value => word(value),
    };
    let [time, node, principal, address, name] =
        ["time", "node", "principal", "address", "event"].map(field);
    let mut line = format!("{time} node {node} {principal} {address} {name}");
    add_pairs(&mut line, "", &event["details"]);
    add_pairs(&mut line, "before.", &event["before"]);
    if event["outcome"].is_string() {
        line += &format!(" -> {}", field("outcome"));
    } else if event["api"].is_string() {
        line += &format!(" in {}", field("api"));
    }
    if event["count"].as_u64() > Some(1) {
        line += &format!(" ({} times)", field("count"));
    }
    line
}

/// Adds `name=value` for each field, with dots between the names of nested ones.
fn add_pairs(line: &mut String, prefix: &str, object: &Value) {
    for (name, value) in object.as_object().into_iter().flatten() {
        let name = format!("{prefix}{}", word(&name.as_str().into()));
        match value {
            Value::Object(_) => add_pairs(line, &format!("{name}."), value),
            _ => *line += &format!(" {name}={}", word(value)),
        }
    }
}

/// Text is quoted unless it is plain, so that a client's text can't look like other fields.
fn word(value: &Value) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "._-:@/,+*".contains(c);
    match value {
        Value::String(text) if !text.is_empty() && text.chars().all(is_plain) => text.clone(),
        Value::String(text) => format!("{text:?}"),
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_event_is_one_line_in_which_a_clients_text_is_quoted() {
        let event = json!({
            "time": "2026-01-31T12:00:00.000Z", "node": 1, "count": 3, "event": "create_topic",
            "principal": "User:a b", "address": "::1", "api": "CreateTopics", "outcome": "INVALID_CONFIG",
            "details": { "configs": { "x=1 y": "\n\u{202e}" } }, "before": { "isr": [1, 2] },
        });
        assert_eq!(
            readable(&event),
            r#"2026-01-31T12:00:00.000Z node 1 "User:a b" ::1 create_topic configs."x=1 y"="\n\u{202e}" before.isr=[1,2] -> INVALID_CONFIG (3 times)"#
        );
    }

    #[test]
    fn since_is_a_duration_or_a_time() {
        let before = Timestamp::now().0;
        let an_hour_later = since("1h").unwrap().0 + 3_600_000;
        assert!((before..=Timestamp::now().0).contains(&an_hour_later));
        assert_eq!(since("1970-01-01T00:00:01Z"), Ok(Timestamp(1000)));
        assert_eq!(since("99999999h"), Ok(Timestamp(0)));
        assert!(since("2d").unwrap() < since("47h").unwrap());
        assert!(since("-1h").is_err() && since("yesterday").is_err());
    }
}
