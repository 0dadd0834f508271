//! [`EventRouter`]: turns the rows that an application inserts into its outbox table into the events that they describe.

use std::mem::take;

use klamm_connect::{
    ConfigError, Data, Error, Field, Header, Key, Record, Result, Schema, Settings, Text, Value,
    Warnings,
};

use super::is_envelope;
use super::payload::Expansion;
use crate::cache::Cache;
use crate::fields::structs::{self, Nulls};
use crate::pattern::Substitution;
use crate::transform::{Transform, Verdict};

const PLACEMENT: &str = "table.fields.additional.placement";

pub struct EventRouter {
    columns: Columns,
    additions: Vec<Addition>,
    skips_missing_additions: bool,
    fails_at_update: bool,
    makes_tombstones: bool,
    expansion: Option<Expansion>,
    topic: Substitution,
    topics: Cache<Text, Text>,
    warnings: Warnings,
}

/// The names of the outbox's columns.
struct Columns {
    id: String,
    key: String,
    payload: String,
    route: String,
    timestamp: Option<String>,
    version: Option<String>,
}

/// A further column that goes into the event.
struct Addition {
    column: String,
    place: Place,
    name: Text,
}

#[derive(PartialEq)]
enum Place {
    Header,
    Envelope,
    Partition,
}

impl EventRouter {
    #[rustfmt::skip]
    pub const KEYS: &[Key] = &[
        Key::string("table.field.event.id", "The column for the header id.").default("id"),
        Key::string("table.field.event.key", "The column for the key.").default("aggregateid"),
        Key::string("table.field.event.payload", "The column for the value.").default("payload"),
        Key::string("table.field.event.timestamp", "The column for the record's timestamp."),
        Key::string("table.field.event.schema.version", "The column for the version of the envelope's schema."),
        Key::list(PLACEMENT, "Further columns, as column:header, column:envelope or column:partition, with an optional :name."),
        Key::choice("table.field.additional.missing", &["error", "ignore"], "What happens if the table lacks such a column.").default("error"),
        Key::choice("table.op.invalid.behavior", &["warn", "error", "fatal"], "An update is dropped with a warning, unless this is fatal.").default("warn"),
        Key::boolean("table.expand.json.payload", "Whether a payload of JSON text becomes a struct.").default("false"),
        Key::choice("table.json.payload.null.behavior", &["ignore", "optional_bytes"], "Whether that struct has fields for nulls.").default("ignore"),
        Key::choice("table.json.payload.empty.array.behavior", &["ignore", "optional_string"], "Whether it has fields for empty arrays.").default("ignore"),
        Key::string("route.by.field", "The column from which the topic is made.").default("aggregatetype"),
        Key::string("route.topic.regex", "A regular expression for the whole of that column.").default("(?<routedByValue>.*)"),
        Key::string("route.topic.replacement", "The topic, with $1 or ${name} for a group.").default("outbox.event.${routedByValue}"),
        Key::boolean("route.tombstone.on.empty.payload", "Whether a null or blank payload makes a tombstone.").default("false"),
        Key::ignored("table.field.event.payload.id"),
        Key::ignored("table.field.event.type"),
        Key::ignored("tracing.*"),
    ];

    pub fn create(settings: &Settings) -> Result<Box<dyn Transform>, ConfigError> {
        Ok(Box::new(EventRouter {
            columns: Columns {
                id: settings.text("table.field.event.id").into(),
                key: settings.text("table.field.event.key").into(),
                payload: settings.text("table.field.event.payload").into(),
                route: settings.text("route.by.field").into(),
                timestamp: settings.get("table.field.event.timestamp").map(Into::into),
                version: settings
                    .get("table.field.event.schema.version")
                    .map(Into::into),
            },
            additions: settings
                .list(PLACEMENT)
                .map(Addition::parse)
                .collect::<Result<_, _>>()?,
            skips_missing_additions: settings.text("table.field.additional.missing") == "ignore",
            fails_at_update: settings.text("table.op.invalid.behavior") == "fatal",
            makes_tombstones: settings.boolean("route.tombstone.on.empty.payload"),
            expansion: settings
                .boolean("table.expand.json.payload")
                .then(|| Expansion::new(settings)),
            topic: Substitution::from_keys(
                settings,
                "route.topic.regex",
                "route.topic.replacement",
            )?,
            topics: Cache::default(),
            warnings: Warnings::default(),
        }))
    }

    fn route(&mut self, record: &mut Record, change: &Data) -> Result<()> {
        let row = &field(change, "after")?;
        let route = field(row, &self.columns.route)?.value;
        let route = route
            .as_str()
            .ok_or_else(|| wrong_type(&self.columns.route, "a string"))?;
        record.key = field(row, &self.columns.key)?;
        record.timestamp = self
            .timestamp(row)?
            .or(change.value.get("ts_ms").and_then(Value::as_i64));
        record.partition = None;
        record.headers.push(Header {
            name: Text::from_static("id"),
            data: field(row, &self.columns.id)?,
        });
        let added = self.place_additions(record, row)?;
        let payload = self.payload(row, &record.topic)?;
        let is_empty = payload.value.is_null()
            || payload
                .value
                .as_str()
                .is_some_and(|it| it.trim().is_empty());
        record.value = if is_empty && self.makes_tombstones {
            Data::default()
        } else if self.additions.iter().any(|it| it.place == Place::Envelope) {
            self.envelope(row, route, payload, added)?
        } else {
            payload
        };
        let topic = || Ok(self.topic.apply(route)?.unwrap_or_else(|| route.into()));
        record.topic = self.topics.get(&route.into(), topic)?.clone();
        Ok(())
    }

    fn timestamp(&self, row: &Data) -> Result<Option<i64>> {
        let Some(column) = &self.columns.timestamp else {
            return Ok(None);
        };
        let Data { schema, value } = field(row, column)?;
        let per_ms = match (schema.as_ref().and_then(Schema::name), &value) {
            (Some("io.debezium.time.Timestamp"), _) | (_, Value::Null) => 1,
            (Some("io.debezium.time.MicroTimestamp"), _) => 1000,
            (Some("io.debezium.time.NanoTimestamp"), _) => 1_000_000,
            _ => {
                return Err(wrong_type(
                    column,
                    "one of Debezium's timestamps without a zone",
                ));
            }
        };
        Ok(value.as_i64().map(|it| it / per_ms))
    }

    /// Returns those for the envelope.
    fn place_additions(&self, record: &mut Record, row: &Data) -> Result<Vec<(Text, Data)>> {
        let mut enveloped = Vec::new();
        for Addition {
            column,
            place,
            name,
        } in &self.additions
        {
            if self.skips_missing_additions && row.value.get(column).is_none() {
                continue;
            }
            let (name, data) = (name.clone(), field(row, column)?);
            match place {
                Place::Header => record.headers.push(Header { name, data }),
                Place::Envelope => enveloped.push((name, data)),
                Place::Partition => record.partition = int32(row, column)?,
            }
        }
        Ok(enveloped)
    }

    fn payload(&self, row: &Data, topic: &str) -> Result<Data> {
        let column = &self.columns.payload;
        let payload = field(row, column)?;
        let expanded = match (self.expansion, &payload.value) {
            (None, _) | (_, Value::Null) => return Ok(payload),
            (Some(expansion), Value::String(json)) => expansion.apply(column, json),
            _ => Err("it isn't a string"),
        };
        Ok(expanded.unwrap_or_else(|cause| {
            let warning = format!("a payload isn't expanded, since {cause}");
            self.warnings.about(topic).report_in(column, &warning);
            payload
        }))
    }

    fn envelope(
        &self,
        row: &Data,
        route: &str,
        payload: Data,
        added: Vec<(Text, Data)>,
    ) -> Result<Data> {
        let name = match row.schema.as_ref().and_then(Schema::name) {
            Some(name) => {
                let (namespace, last) = name.split_at(name.rfind('.').map_or(0, |dot| dot + 1));
                format!("{namespace}{route}.{last}")
            }
            None => route.into(),
        };
        let mut template = Schema::of_struct([]).with_name(name);
        if let Some(column) = &self.columns.version {
            template = int32(row, column)?
                .into_iter()
                .fold(template, Schema::with_version);
        }
        let parts = [(Text::from_static("payload"), payload)]
            .into_iter()
            .chain(added);
        let (fields, values) = parts
            .filter_map(|(name, data)| Some((Field::new(name, data.schema?), data.value)))
            .unzip();
        Ok(Nulls::Keep
            .assemble(&structs::derive(&template, fields)?, values)?
            .into())
    }
}

impl Transform for EventRouter {
    fn apply(&mut self, record: &mut Record) -> Result<Verdict> {
        if record.value.value.is_null() {
            return Ok(Verdict::Drop);
        } else if !is_envelope(&record.value) {
            return Ok(Verdict::Keep);
        }
        let change = take(&mut record.value);
        match change.value.get("op").and_then(Value::as_str) {
            Some("d" | "t") => {}
            Some("u") if self.fails_at_update => {
                return Err(Error::data("a row of the outbox has been updated"));
            }
            Some("u") => {
                (self.warnings.about(&record.topic)).report("updates of the outbox make no events")
            }
            _ => {
                return self
                    .route(record, &change)
                    .map(|()| Verdict::Keep)
                    .map_err(|error| {
                        Error::data(format!(
                            "{error}; if {} isn't an outbox, leave it out with a predicate",
                            record.topic
                        ))
                    });
            }
        }
        Ok(Verdict::Drop)
    }

    fn set_warnings(&mut self, warnings: Warnings) {
        self.warnings = warnings;
    }
}

impl Addition {
    fn parse(item: &str) -> Result<Addition, ConfigError> {
        let invalid = || {
            let message =
                format!("{item:?} must have the form column:header|envelope|partition[:name]");
            ConfigError::new(PLACEMENT, message)
        };
        let (column, place, name) = match item.split(':').collect::<Vec<_>>()[..] {
            [column, place] => (column, place, column),
            [column, place, name] => (column, place, name),
            _ => return Err(invalid()),
        };
        let place = match &*place.to_lowercase() {
            "header" => Place::Header,
            "envelope" => Place::Envelope,
            "partition" => Place::Partition,
            _ => return Err(invalid()),
        };
        Ok(Addition {
            column: column.into(),
            place,
            name: name.into(),
        })
    }
}

/// A struct's field, with its default in place of null.
fn field(data: &Data, name: &str) -> Result<Data> {
    let Value::Struct(parent) = &data.value else {
        return Err(structs::not_a_struct(&data.value));
    };
    let position = structs::position(parent.schema(), name)?;
    let field = &parent.schema().fields()[position];
    let value = Nulls::Replace.resolve(field, parent.values()[position].clone());
    Ok(Data::new(&field.schema, value))
}

fn int32(row: &Data, column: &str) -> Result<Option<i32>> {
    match field(row, column)?.value {
        Value::Null => Ok(None),
        Value::Int32(number) => Ok(Some(number)),
        _ => Err(wrong_type(column, "an int32")),
    }
}

fn wrong_type(column: &str, expected: &str) -> Error {
    Error::data(format!("the column {column} must be {expected}"))
}
