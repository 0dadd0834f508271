//! [`InsertField`]: adds fields with the record's metadata, or with fixed text.

use klamm_connect::{
    ConfigError, Data, Error, Field, Key, Record, Result, Schema, Settings, Struct, Text, Type,
    Value,
};

use super::PartTransform;
use super::maps::Object;
use super::structs::{self, Nulls};
use crate::cache::Cache;

pub struct InsertField {
    insertions: Vec<(Field, Content)>,
    nulls: Nulls,
    schemas: Cache<Schema, Schema>,
}

enum Content {
    Topic,
    Partition,
    Offset,
    Timestamp,
    Fixed(Text),
}

impl InsertField {
    pub const KEYS: &[Key] = &[
        Key::string(
            "topic.field",
            "The field for the topic. Each field is optional unless its name ends with !.",
        ),
        Key::string("partition.field", "The field for the partition."),
        Key::string(
            "offset.field",
            "The field for the offset, which only a sink's records have.",
        ),
        Key::string("timestamp.field", "The field for the timestamp."),
        Key::string("static.field", "The field for static.value."),
        Key::string("static.value", "Text that is added to each record."),
        Nulls::KEY,
    ];

    pub fn create(settings: &Settings) -> Result<Box<dyn PartTransform>, ConfigError> {
        if settings.get("static.field").is_some() && !settings.contains("static.value") {
            return Err(ConfigError::new(
                "static.value",
                "static.field requires this key",
            ));
        }
        let offered = [
            ("topic.field", Schema::of(Type::String), Content::Topic),
            (
                "partition.field",
                Schema::of(Type::Int32),
                Content::Partition,
            ),
            ("offset.field", Schema::of(Type::Int64), Content::Offset),
            ("timestamp.field", Schema::timestamp(), Content::Timestamp),
            (
                "static.field",
                Schema::of(Type::String),
                Content::Fixed(settings.text("static.value").into()),
            ),
        ];
        let chosen = offered.into_iter().filter_map(|(key, schema, content)| {
            Some((field(settings.get(key)?, schema), content))
        });
        let insertions: Vec<_> = chosen.collect();
        if insertions.is_empty() {
            let message =
                "set this key, topic.field, partition.field, offset.field or timestamp.field";
            return Err(ConfigError::new("static.field", message));
        }
        Ok(Box::new(InsertField {
            insertions,
            nulls: Nulls::of(settings),
            schemas: Cache::default(),
        }))
    }
}

fn field(written: &str, schema: Schema) -> Field {
    match written.strip_suffix('!') {
        Some(name) => Field::new(name, schema),
        None => Field::new(
            written.strip_suffix('?').unwrap_or(written),
            schema.optional(),
        ),
    }
}

impl Content {
    fn of(&self, record: &Record) -> Result<Value> {
        Ok(match self {
            Content::Topic => record.topic.clone().into(),
            Content::Partition => record.partition.into(),
            Content::Offset => match &record.origin {
                Some(origin) => origin.offset.into(),
                None => {
                    return Err(Error::data(
                        "offset.field needs a sink, since a source's record has no offset",
                    ));
                }
            },
            Content::Timestamp => record.timestamp.map(Value::Timestamp).into(),
            Content::Fixed(text) => text.clone().into(),
        })
    }
}

impl PartTransform for InsertField {
    fn apply(&mut self, data: Data, record: &mut Record) -> Result<Data> {
        if data.value.is_null() {
            return Ok(data);
        }
        if data.schema.is_none() {
            let mut object = Object::open(data.value)?;
            for (field, content) in &self.insertions {
                match content.of(record)? {
                    Value::Null => {}
                    Value::Timestamp(millis) => *object.entry(&field.name) = millis.into(),
                    value => *object.entry(&field.name) = value,
                }
            }
            return Ok(object.close());
        }
        let (source, mut values) = structs::open(data.value)?;
        let schema = self.schemas.get(&source, || {
            let added = self.insertions.iter().map(|(field, _)| field);
            structs::derive(
                &source,
                source.fields().iter().chain(added).cloned().collect(),
            )
        })?;
        self.nulls.settle(source.fields().iter().zip(&mut values))?;
        values.reserve_exact(self.insertions.len());
        for (_, content) in &self.insertions {
            values.push(content.of(record)?);
        }
        Ok(Struct::new(schema, values).into())
    }
}
