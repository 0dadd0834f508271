//! The record of a message.

use std::collections::BTreeMap;

use base64::prelude::{BASE64_STANDARD, Engine};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use klamm_connect::{Data, Field, Record, Schema, Struct, Text, Type, Value};

use super::listen::Received;
use super::parse::{Element, Format, parse};

/// As rsyslog names them.
const FACILITIES: [&str; 24] = [
    "kern", "user", "mail", "daemon", "auth", "syslog", "lpr", "news", "uucp", "cron", "authpriv",
    "ftp", "ntp", "audit", "alert", "clock", "local0", "local1", "local2", "local3", "local4",
    "local5", "local6", "local7",
];
const SEVERITIES: [&str; 8] = [
    "emerg", "alert", "crit", "err", "warning", "notice", "info", "debug",
];

pub struct RecordBuilder {
    topic: Text,
    zone: TimeZone,
    key_schema: Schema,
    schema: Schema,
}

impl RecordBuilder {
    pub fn new(topic: Text, zone: TimeZone) -> RecordBuilder {
        let string = || Schema::of(Type::String);
        let map_of = |values| Schema::of(Type::Map(string(), values));
        let fields = [
            ("format", string()),
            ("facility", string().optional()),
            ("severity", string().optional()),
            ("timestamp", Schema::timestamp().optional()),
            ("timestamp_text", string().optional()),
            ("hostname", string().optional()),
            ("app_name", string().optional()),
            ("proc_id", string().optional()),
            ("msg_id", string().optional()),
            (
                "structured_data",
                map_of(map_of(Schema::of(Type::Array(string())))),
            ),
            ("message", string()),
            ("sender", string()),
            ("truncated", Schema::of(Type::Boolean)),
            // Text, since not every converter can write bytes, and a sender must not be able to fail the task.
            ("base64", string().optional()),
        ];
        RecordBuilder {
            topic,
            zone,
            key_schema: string(),
            schema: Schema::of_struct(fields.map(|(name, schema)| Field::new(name, schema)))
                .with_name("klamm.Syslog"),
        }
    }

    pub fn build(&self, received: Received, now: Timestamp) -> Record {
        let Received { frame, sender, .. } = received;
        let (text, invalid_bytes) = match Text::from_utf8(frame.bytes.clone()) {
            Ok(text) => (text, None),
            Err(_) => (
                String::from_utf8_lossy(&frame.bytes).into_owned().into(),
                Some(BASE64_STANDARD.encode(&frame.bytes)),
            ),
        };
        let message = parse(&text, &self.zone, now);
        let part = |part: Option<&str>| {
            part.map(|it| {
                if it.is_empty() {
                    Text::new()
                } else {
                    text.slice_ref(it)
                }
            })
        };
        let format = match message.format {
            Format::Rfc5424 => "rfc5424",
            Format::Rfc3164 => "rfc3164",
            Format::Raw => "raw",
        };
        let priority = message.priority.map(usize::from);
        let values = vec![
            Text::from_static(format).into(),
            priority
                .map(|it| Text::from_static(FACILITIES[it / 8]))
                .into(),
            priority
                .map(|it| Text::from_static(SEVERITIES[it % 8]))
                .into(),
            (message.timestamp)
                .map(|(time, _)| Value::Timestamp(time.as_millisecond()))
                .into(),
            part(message.timestamp.map(|(_, text)| text)).into(),
            part(message.hostname).into(),
            part(message.app_name).into(),
            part(message.proc_id).into(),
            part(message.msg_id).into(),
            structured_data(&message.structured_data),
            part(Some(message.text)).into(),
            sender.clone().into(),
            frame.is_truncated.into(),
            invalid_bytes.into(),
        ];
        let key = Data::new(&self.key_schema, part(message.hostname).unwrap_or(sender));
        Record::new(self.topic.clone(), Struct::new(&self.schema, values)).with_key(key)
    }
}

/// Ids, their parameters, and all values of each.
fn structured_data(elements: &[Element<'_>]) -> Value {
    let mut merged: BTreeMap<&str, BTreeMap<&str, Vec<Value>>> = BTreeMap::new();
    for (id, parameters) in elements {
        let element = merged.entry(id).or_default();
        for (name, value) in parameters {
            element.entry(name).or_default().push(Value::from(&**value));
        }
    }
    let elements = merged.into_iter().map(|(id, parameters)| {
        let parameters = parameters
            .into_iter()
            .map(|(name, values)| (name.into(), values.into()));
        (id.into(), Value::Map(parameters.collect()))
    });
    Value::Map(elements.collect())
}
