//! [`Selection`]: which parts of a record become columns.

use std::borrow::Cow;
use std::collections::HashSet;

use klamm_connect::{ConfigError, Error, Record, Result, Schema, Settings, Type, Value};

use super::names::{KEEP_CASE, Name, Naming};
use super::types::{Meaning, Unit};

const ORIGIN_COLUMNS: [&str; 3] = ["__connect_topic", "__connect_partition", "__connect_offset"];

/// A part of a record, and its column.
pub struct Field {
    pub column: Name,
    pub schema: Schema,
    pub meaning: Meaning,
    pub is_key: bool,
    place: Place,
}

#[derive(Clone, Copy)]
enum Place {
    /// The whole key, or its field with this index.
    Key(Option<usize>),
    Value(Option<usize>),
    Topic,
    Partition,
    Offset,
}

impl Field {
    /// The type of a new column for it.
    pub fn column_type(&self) -> String {
        self.meaning.column_type(&self.schema)
    }

    /// Its value in a record that has the schemas from which it was selected.
    pub fn value<'a>(&self, record: &'a Record) -> Result<Cow<'a, Value>> {
        let within = |whole: &'a Value, index| match (whole, index) {
            (_, None) => Some(Cow::Borrowed(whole)),
            (Value::Struct(fields), Some(index)) => fields.values().get(index).map(Cow::Borrowed),
            _ => None,
        };
        let origin = record.origin.as_ref();
        let value = match self.place {
            Place::Key(index) => within(&record.key.value, index),
            Place::Value(index) => within(&record.value.value, index),
            Place::Topic => origin.map(|it| Cow::Owned(it.partition.topic.clone().into())),
            Place::Partition => origin.map(|it| Cow::Owned(it.partition.partition.into())),
            Place::Offset => origin.map(|it| Cow::Owned(it.offset.into())),
        };
        value.ok_or_else(|| Error::data("the record doesn't match its schema"))
    }
}

type Part<'a> = (&'a str, Schema, Place);

#[derive(PartialEq)]
enum KeyMode {
    None,
    Origin,
    Key,
    Value,
}

pub struct Selection {
    key_mode: KeyMode,
    key_names: Vec<String>,
    /// Empty allows all.
    allowed: Vec<String>,
    string_column: String,
    timestamps: Vec<String>,
    timestamp_unit: Unit,
}

impl Selection {
    pub fn new(settings: &Settings) -> Result<Selection, ConfigError> {
        let list = |key| settings.list(key).map(str::to_owned).collect::<Vec<_>>();
        let key_mode = match settings.text("pk.mode") {
            "kafka" => KeyMode::Origin,
            "record_key" => KeyMode::Key,
            "record_value" => KeyMode::Value,
            _ => KeyMode::None,
        };
        let key_names = match (&key_mode, list("pk.fields")) {
            (KeyMode::Origin, names) if names.is_empty() => ORIGIN_COLUMNS.map(Into::into).into(),
            (KeyMode::Origin, names) if names.len() != ORIGIN_COLUMNS.len() => {
                let message = "must be empty or name three columns if pk.mode is kafka";
                return Err(ConfigError::new("pk.fields", message));
            }
            (_, names) => names,
        };
        Ok(Selection {
            key_mode,
            key_names,
            allowed: list("fields.whitelist"),
            string_column: settings.text("string.output.value.column.name").into(),
            timestamps: list("timestamp.fields.list"),
            timestamp_unit: match settings.text("timestamp.precision.mode") {
                "nanoseconds" => Unit::Nanos,
                _ => Unit::Micros,
            },
        })
    }

    /// Whether a field of the value with this name is written.
    pub fn allows(&self, name: &str) -> bool {
        self.allowed.is_empty() || self.allowed.iter().any(|allowed| allowed == name)
    }

    /// Fails for a record that lacks the key which the config needs.
    pub fn check_key(&self, record: &Record) -> Result<()> {
        match self.key_mode == KeyMode::Key && record.key.value.is_null() {
            true => Err(Error::data(
                "the record has no key, but pk.mode is record_key",
            )),
            false => Ok(()),
        }
    }

    /// The fields of records like this one, those of the primary key first. A tombstone has no others.
    pub fn fields(&self, record: &Record, naming: &Naming) -> Result<Vec<Field>> {
        let keys = self.key_parts(record)?;
        let mut values = self.value_parts(record)?;
        if self.key_mode != KeyMode::None && keys.is_empty() {
            return Err(Error::data("the primary key would have no columns"));
        }
        values.retain(|(name, _, place)| {
            matches!(place, Place::Value(None)) || keys.iter().all(|(key, ..)| key != name)
        });
        let (key_count, mut seen) = (keys.len(), HashSet::new());
        let parts = keys.into_iter().chain(values).enumerate();
        let fields = parts.map(|(index, (name, schema, place))| {
            let column = naming.name(name)?;
            if !seen.insert(column.clone()) {
                return Err(Error::data(format!(
                    "two fields have the column {column}; if only their case differs, {KEEP_CASE}"
                )));
            }
            Ok(Field {
                column,
                meaning: self.meaning(name, &schema),
                schema,
                is_key: index < key_count,
                place,
            })
        });
        match fields.collect::<Result<Vec<_>>>()? {
            fields if fields.is_empty() => Err(Error::data(
                "no field is left to write; see fields.whitelist",
            )),
            fields => Ok(fields),
        }
    }

    fn meaning(&self, name: &str, schema: &Schema) -> Meaning {
        let is_listed = self.timestamps.iter().any(|it| it == name);
        match (Meaning::of(schema), schema.kind()) {
            (Meaning::Plain, Type::Int64) if is_listed => Meaning::Instant(self.timestamp_unit),
            (Meaning::Plain, Type::String) if is_listed => Meaning::TimestampText,
            (meaning, _) => meaning,
        }
    }

    fn key_parts<'a>(&'a self, record: &'a Record) -> Result<Vec<Part<'a>>> {
        match self.key_mode {
            KeyMode::None => Ok(Vec::new()),
            KeyMode::Origin => Ok(vec![
                (&self.key_names[0], Schema::of(Type::String), Place::Topic),
                (
                    &self.key_names[1],
                    Schema::of(Type::Int32),
                    Place::Partition,
                ),
                (&self.key_names[2], Schema::of(Type::Int64), Place::Offset),
            ]),
            KeyMode::Value => {
                self.named_parts(required(&record.value.schema, "value")?, Place::Value)
            }
            KeyMode::Key => match (required(&record.key.schema, "key")?, &self.key_names[..]) {
                (schema, _) if has_columns(schema) => self.named_parts(schema, Place::Key),
                (schema, [name]) => Ok(vec![(name, schema.clone(), Place::Key(None))]),
                _ => Err(Error::data(
                    "the key isn't a struct, so pk.fields has to name exactly one column",
                )),
            },
        }
    }

    /// The fields in `pk.fields`, or all.
    fn named_parts<'a>(
        &'a self,
        schema: &'a Schema,
        place: fn(Option<usize>) -> Place,
    ) -> Result<Vec<Part<'a>>> {
        if self.key_names.is_empty() {
            return Ok(parts(schema, place).collect());
        }
        let find = |name: &String| {
            let part = parts(schema, place).find(|(field, ..)| field == name);
            part.ok_or_else(|| Error::data(format!("the record lacks {name:?} of pk.fields")))
        };
        self.key_names.iter().map(find).collect()
    }

    fn value_parts<'a>(&'a self, record: &'a Record) -> Result<Vec<Part<'a>>> {
        if record.value.value.is_null() {
            return Ok(Vec::new());
        }
        let schema = required(&record.value.schema, "value")?;
        match schema.kind() {
            Type::Struct(_) => Ok(parts(schema, Place::Value)
                .filter(|(name, ..)| self.allows(name))
                .collect()),
            Type::String => {
                let schema = schema.clone().optional();
                Ok(vec![(&self.string_column, schema, Place::Value(None))])
            }
            _ => Err(Error::data(format!(
                "the value is {}, but a row needs a struct or a string",
                record.value.value.description()
            ))),
        }
    }
}

/// Whether it is a struct other than one of Debezium's logical types.
fn has_columns(schema: &Schema) -> bool {
    matches!(schema.kind(), Type::Struct(_)) && Meaning::of(schema) == Meaning::Plain
}

fn parts(schema: &Schema, place: fn(Option<usize>) -> Place) -> impl Iterator<Item = Part<'_>> {
    let fields = schema.fields().iter().enumerate();
    fields.map(move |(index, field)| (&*field.name, field.schema.clone(), place(Some(index))))
}

fn required<'a>(schema: &'a Option<Schema>, part: &str) -> Result<&'a Schema> {
    schema.as_ref().ok_or_else(|| {
        Error::data(format!(
            "the {part} has no schema; use a {part}.converter that provides one, \
             such as JsonConverter with schemas.enable=true"
        ))
    })
}
