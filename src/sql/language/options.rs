//! [`Options`]: what `WITH (…)` sets for a continuous query.

use std::collections::BTreeSet;
use std::fmt::{self, Display};
use std::time::Duration;

use anyhow::{Context, Error, Result, anyhow, bail};
use clap::ValueEnum;
use datafusion::arrow::compute::kernels::cast_utils::parse_interval_month_day_nano;
use klamm_model::TopicName;
use klamm_sql_data::Field;
use klamm_sql_functions::interval_micros;
use serde::{Deserialize, Serialize};

/// What `WITH (…)` sets for a continuous query. `None` means that an option isn't set.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Options {
    /// Whether a single task runs the query, so that a record's effects on all keys appear together.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub consistent: Option<bool>,
    /// The topic for the records and rows that fail.
    pub dead_letters: Option<String>,
    /// The result's format.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub format: Option<Encoding>,
    /// For how long windows and joins wait for delayed records.
    pub grace: Option<Duration>,
    /// After this time without records, a partition no longer holds event time back.
    pub idle_timeout: Option<Duration>,
    /// The columns of the result's key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<Vec<String>>,
    /// The topic for the records that are late.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub late_records: Option<String>,
    /// The number of the result's partitions.
    pub partitions: Option<i32>,
    /// Set by `INSERT INTO`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target: Option<Target>,
}

/// The format of a continuous query's result.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "snake_case")]
pub enum Encoding {
    /// Avro, after the schema's id.
    Avro,
    /// Plain JSON, with the schema's id in a header.
    Json,
    /// Protobuf, after the schema's id.
    Protobuf,
}

/// Where `INSERT INTO` writes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Target {
    /// The topic's name.
    pub topic: String,
    /// As the statement lists them, if it does.
    pub columns: Vec<String>,
    /// Those that the stream had when the query was created.
    pub fields: Vec<Field>,
    /// The names of those that its schema declares as local times.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub local_times: BTreeSet<String>,
}

impl Options {
    pub(super) fn set(&mut self, name: &str, value: &str) -> Result<()> {
        match name {
            "consistent" => {
                self.consistent = Some(
                    value
                        .to_lowercase()
                        .parse()
                        .map_err(|_| anyhow!("consistent must be true or false"))?,
                )
            }
            "dead_letters" => self.dead_letters = Some(parse_topic(value)?),
            "format" => {
                self.format = Some(
                    Encoding::from_str(value, true)
                        .map_err(|_| anyhow!("format must be avro, json or protobuf"))?,
                )
            }
            "grace" => self.grace = Some(parse_duration(value)?),
            "idle_timeout" => self.idle_timeout = Some(parse_duration(value)?),
            "key" => {
                self.key = Some(
                    value
                        .split(',')
                        .map(|it| it.trim().trim_matches('"').into())
                        .collect(),
                )
            }
            "late_records" => self.late_records = Some(parse_topic(value)?),
            "partitions" => {
                self.partitions = Some(
                    value
                        .parse()
                        .map_err(|_| anyhow!("partitions must be a number"))?,
                )
            }
            _ => bail!(
                "there is no option {name}, only consistent, dead_letters, format, grace, idle_timeout, key, late_records and partitions"
            ),
        }
        Ok(())
    }
}

impl Display for Options {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let duration = |name, it: Duration| format!("{name} = '{} seconds'", it.as_secs_f64());
        // An insert has those of its stream.
        let is_own = self.target.is_none();
        let options = [
            self.consistent.map(|it| format!("consistent = {it}")),
            self.dead_letters
                .as_ref()
                .map(|it| format!("dead_letters = '{it}'")),
            self.format
                .filter(|_| is_own)
                .map(|it| format!("format = '{it:?}'").to_lowercase()),
            self.grace.map(|it| duration("grace", it)),
            self.idle_timeout.map(|it| duration("idle_timeout", it)),
            self.key
                .as_ref()
                .filter(|_| is_own)
                .map(|it| format!("key = '{}'", it.join(", ").replace('\'', "''"))),
            self.late_records
                .as_ref()
                .map(|topic| format!("late_records = '{topic}'")),
            self.partitions.map(|it| format!("partitions = {it}")),
        ];
        match Vec::from_iter(options.into_iter().flatten()).join(", ") {
            none if none.is_empty() => Ok(()),
            options => write!(f, " WITH ({options})"),
        }
    }
}

impl Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let columns = Vec::from_iter(
            self.columns
                .iter()
                .map(|it| format!("\"{}\"", it.replace('"', "\"\""))),
        );
        match columns.is_empty() {
            true => write!(f, "\"{}\"", self.topic),
            false => write!(f, "\"{}\" ({})", self.topic, columns.join(", ")),
        }
    }
}

fn parse_topic(name: &str) -> Result<String> {
    Ok(name.parse::<TopicName>().map_err(Error::msg)?.to_string())
}

/// Takes `10s` as well as `1 minute`.
pub fn parse_duration(text: &str) -> Result<Duration> {
    let micros = parse_interval_month_day_nano(text)
        .ok()
        .and_then(interval_micros);
    let micros = micros.and_then(|it| it.try_into().ok());
    micros.map(Duration::from_micros).with_context(|| {
        format!("expected a duration such as '30 seconds' or '2 days', found '{text}'")
    })
}
