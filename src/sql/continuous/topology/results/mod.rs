//! [`Results`]: the records that a continuous query writes, and their schemas.

mod avro;
mod json;
mod protobuf;

use std::collections::BTreeSet;
use std::sync::Arc;

use anyhow::Result;
use jiff::SignedDuration;
use jiff::civil::DateTime;
use klamm_schema::SchemaIdentifier;
use klamm_serdes::{NewSchema, SchemaType};
use klamm_sql_data::{Field, MICROS_PER_DAY, Row, Type, Value};
use klamm_sql_language::{Encoding, Kind};
use klamm_sql_operators::{Change, Check};
use klamm_sql_read::{STREAM_NAMESPACE, TABLE_NAMESPACE};

use super::input::InputRecord;

/// How a continuous query writes its rows as records.
#[derive(Clone)]
pub struct Results {
    /// Whether the records are a stream or a table.
    pub kind: Kind,
    /// The format of the records' values.
    pub value: Part,
    key: Key,
}

/// Where a result's key comes from.
pub enum KeyChoice {
    /// The input record's key, or else the row's id.
    Default,
    /// The column `_key`, which rows have after their fields.
    Selected,
    /// The fields with these indexes.
    Fields(Vec<usize>),
}

/// A [`KeyChoice`] with the schema that it needs.
#[derive(Clone)]
enum Key {
    Default,
    Selected,
    Fields(Vec<usize>, Part),
}

/// A key or a value.
#[derive(Clone)]
pub struct Part {
    /// The format in which the fields are written.
    pub encoding: Encoding,
    /// The fields, in the order of a row's values.
    pub fields: Vec<Field>,
    /// The schema's text, as the registry stores it.
    pub schema: String,
    /// The names of the timestamps that aren't instants.
    pub local_times: BTreeSet<String>,
}

/// The registry's ids for the schemas of a result.
#[derive(Clone, Copy, Default)]
pub struct SchemaIds {
    /// `None` if the key has no schema.
    pub key: Option<u32>,
    /// The id of the value's schema.
    pub value: u32,
}

impl Results {
    /// `local_times` names the timestamps that aren't instants. Fails for a field that the encoding can't hold.
    pub fn new(
        kind: Kind,
        encoding: Encoding,
        fields: &[Field],
        key: KeyChoice,
        local_times: &BTreeSet<String>,
    ) -> Result<Results> {
        let namespace = match kind {
            Kind::Stream => STREAM_NAMESPACE,
            Kind::Table => TABLE_NAMESPACE,
        };
        let part =
            |name, fields| Part::new(encoding, &format!("{namespace}{name}"), fields, local_times);
        let key = match key {
            KeyChoice::Fields(indexes) => {
                let fields = indexes.iter().map(|index| fields[*index].clone()).collect();
                Key::Fields(indexes, part("Key", fields)?)
            }
            KeyChoice::Selected => Key::Selected,
            KeyChoice::Default => Key::Default,
        };
        Ok(Results {
            kind,
            value: part("Row", fields.into())?,
            key,
        })
    }

    /// The indexes of the fields that make up the key, if any do.
    pub fn key_fields(&self) -> Option<&[usize]> {
        match &self.key {
            Key::Fields(indexes, _) => Some(indexes),
            _ => None,
        }
    }

    /// The check that refuses the rows that can't be written.
    pub fn to_check(&self) -> Check {
        let results = self.clone();
        Check::Fits(Arc::new(move |row| results.check(row)))
    }

    /// The key's schema, if the key consists of fields.
    pub fn key_schema(&self) -> Option<NewSchema> {
        match &self.key {
            Key::Fields(_, part) => Some(part.new_schema()),
            _ => None,
        }
    }

    /// JSON names its schemas in headers, so that it stays plain.
    pub(super) fn headers(
        &self,
        ids: SchemaIds,
    ) -> impl Iterator<Item = (&'static str, Vec<u8>)> + '_ {
        let all = [
            ("__key_schema_id", ids.key),
            ("__value_schema_id", Some(ids.value)),
        ];
        let needed = all
            .into_iter()
            .filter(|_| self.value.encoding == Encoding::Json);
        needed.filter_map(|(name, id)| Some((name, SchemaIdentifier::Id(id?).frame(&[]))))
    }

    /// Fails for a row that can't be written.
    fn check(&self, row: &Row) -> Result<(), String> {
        if matches!((self.kind, &self.key), (Kind::Stream, Key::Fields(..)))
            && row.iter().all(Value::is_null)
        {
            return Err(
                "a tombstone or an empty row has no columns for its key: filter it out, or create \
                 a table from latest(…)"
                    .into(),
            );
        }
        if let (Key::Fields(indexes, key), Encoding::Protobuf) = (&self.key, self.value.encoding) {
            let has_micros = |(index, field): (&usize, &Field)| {
                matches!(field.kind, Type::Time | Type::Timestamp)
                    && row[*index].as_integer().is_some_and(|it| it % 1000 != 0)
            };
            if indexes.iter().zip(&key.fields).any(has_micros) {
                return Err(
                    "its key has microseconds, which sinks cut off in Protobuf: use Avro".into(),
                );
            }
        }
        match self.value.encoding {
            Encoding::Avro => Ok(()),
            Encoding::Json | Encoding::Protobuf => self.value.check(row),
        }
    }

    /// The key and the value of a change's record. `input` is the record that it comes from, unless it has passed state.
    pub(super) fn record(
        &self,
        ids: SchemaIds,
        input: Option<InputRecord>,
        Change { id, old, new }: Change,
    ) -> (Option<Vec<u8>>, Option<Vec<u8>>) {
        let input = input.filter(|_| self.kind == Kind::Stream);
        let is_tombstone = input.as_ref().is_some_and(|it| it.is_tombstone);
        let row = new.as_deref().or(old.as_deref()).unwrap_or_default();
        let key = match (&self.key, row.last(), input) {
            (Key::Fields(indexes, part), ..) => {
                let values = Row::from_iter(indexes.iter().map(|it| row[*it].clone().normalized()));
                Some(part.encode(ids.key.unwrap_or_default(), &values))
            }
            (Key::Selected, Some(Value::Text(selected)), _) => Some(selected.as_bytes().into()),
            (Key::Selected, Some(Value::Bytes(selected)), _) => Some(selected.to_vec()),
            (Key::Selected, ..) => None,
            (Key::Default, _, Some(input)) => input.key,
            (Key::Default, _, None) => {
                let mut key = Vec::with_capacity(Value::size_of_all(&id));
                Value::List(id).write_json(&mut key);
                Some(key)
            }
        };
        // A tombstone is read as a row of nulls, so it stays one unless the query has computed something for it.
        let row = new.filter(|row| {
            !is_tombstone || !row[..self.value.fields.len()].iter().all(Value::is_null)
        });
        (key, row.map(|row| self.value.encode(ids.value, &row)))
    }
}

impl Part {
    fn new(
        encoding: Encoding,
        name: &str,
        fields: Vec<Field>,
        local_times: &BTreeSet<String>,
    ) -> Result<Part> {
        let schema = match encoding {
            Encoding::Avro => avro::record_schema(&fields, name, local_times).to_string(),
            Encoding::Json => json::schema(&fields, name, local_times),
            Encoding::Protobuf => protobuf::schema(&fields, name)?,
        };
        Ok(Part {
            encoding,
            fields,
            schema,
            local_times: local_times.clone(),
        })
    }

    /// The schema, for registering it.
    pub fn new_schema(&self) -> NewSchema {
        NewSchema::new(self.schema_type(), self.schema.clone())
    }

    /// The registry's name for the encoding.
    pub fn schema_type(&self) -> SchemaType {
        match self.encoding {
            Encoding::Avro => SchemaType::Avro,
            Encoding::Json => SchemaType::Json,
            Encoding::Protobuf => SchemaType::Protobuf,
        }
    }

    fn check(&self, row: &Row) -> Result<(), String> {
        let mut fields = row.iter().zip(&self.fields);
        fields.try_for_each(|(value, field)| {
            self.check_value(value, &field.kind)
                .map_err(|it| format!("{} has {it}", field.name))
        })
    }

    fn check_value(&self, value: &Value<'_>, kind: &Type) -> Result<(), &'static str> {
        let check_item = |item: &Value<'_>, kind| match item {
            Value::Null if self.encoding == Encoding::Protobuf => {
                Err("a null in a list or a map, which Protobuf can't hold")
            }
            _ => self.check_value(item, kind),
        };
        let mut items = value.items().iter();
        match (value, kind) {
            (Value::Integer(time), Type::Date | Type::Time | Type::Timestamp)
                if !is_in_calendar(*time, kind) =>
            {
                Err("a time that is out of range: only Avro holds years before 1 or after 9999")
            }
            (_, Type::List(kind)) => items.try_for_each(|it| check_item(it, kind)),
            (_, Type::Map(kind)) => items.try_for_each(|pair| check_item(&pair.items()[1], kind)),
            (_, Type::Struct(of)) => items
                .zip(&of.fields)
                .try_for_each(|(it, field)| self.check_value(it, &field.kind)),
            _ => Ok(()),
        }
    }

    fn encode(&self, schema_id: u32, row: &[Value<'_>]) -> Vec<u8> {
        let mut out = Vec::with_capacity(16 * row.len());
        if self.encoding != Encoding::Json {
            out.extend(SchemaIdentifier::Id(schema_id).frame(&[]));
        }
        match self.encoding {
            Encoding::Avro => avro::write_fields(row, &self.fields, &mut out),
            Encoding::Json => json::Writer {
                local_times: &self.local_times,
                out: &mut out,
            }
            .object(row, &self.fields),
            Encoding::Protobuf => protobuf::write_first_message(row, &self.fields, &mut out),
        }
        out
    }
}

fn is_in_calendar(time: i64, kind: &Type) -> bool {
    /// From 0001-01-01 to 9999-12-31.
    const DAYS: std::ops::RangeInclusive<i64> = -719_162..=2_932_896;
    match kind {
        Type::Date => DAYS.contains(&time),
        Type::Time => (0..MICROS_PER_DAY).contains(&time),
        _ => DAYS.contains(&time.div_euclid(MICROS_PER_DAY)),
    }
}

/// For a date, a time of day or a timestamp that [`is_in_calendar`].
fn civil_time(time: i64, kind: &Type) -> DateTime {
    let micros = if *kind == Type::Date {
        time * MICROS_PER_DAY
    } else {
        time
    };
    DateTime::constant(1970, 1, 1, 0, 0, 0, 0).saturating_add(SignedDuration::from_micros(micros))
}

/// In two's complement, with as few bytes as it takes.
fn decimal_bytes(unscaled: i128) -> Vec<u8> {
    let sign_bits = unscaled.leading_zeros().max(unscaled.leading_ones()) as usize;
    unscaled.to_be_bytes()[(sign_bits - 1) / 8..].into()
}

/// The name with only the characters that Avro and Protobuf allow.
pub fn identifier(name: &str) -> String {
    let prefix = if name.starts_with(|it: char| !it.is_ascii_digit()) {
        ""
    } else {
        "_"
    };
    format!(
        "{prefix}{}",
        name.replace(|it: char| !it.is_ascii_alphanumeric(), "_")
    )
}

/// A distinct [`identifier`] for each field.
fn identifiers(fields: &[Field]) -> impl Iterator<Item = String> + '_ {
    let mut taken = BTreeSet::from_iter(fields.iter().map(|it| it.name.clone()));
    fields.iter().map(move |field| {
        let plain = identifier(&field.name);
        let mut choices = [plain.clone()]
            .into_iter()
            .chain((2..).map(|number| format!("{plain}_{number}")));
        choices
            .find(|it| *it == field.name || taken.insert(it.clone()))
            .unwrap_or_default()
    })
}
