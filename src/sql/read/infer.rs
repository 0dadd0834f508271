//! [`Sample`]: finds a topic's columns in some of its records.

use indexmap::{IndexMap, IndexSet};
use klamm_converters::{text_of, Converted, Lexer};
use klamm_record::RecordView;
use klamm_schema::protobuf::decode_message_path;
use klamm_schema::{RecordPart, Schema, SchemaIdentifier};
use klamm_serdes::{SchemaSource, SerdesError};
use klamm_streams::format::FormatError;

use super::decoder::unframe;
use super::json::{exact_timestamp, EXACT_INTEGER_MAX};
use super::{avro, json_schema, protobuf, Schemas, Source, DEPTH_MAX, FIELDS_MAX};
use crate::continuous::TABLE_NAMESPACE;
use crate::data::{Field, Type, DECIMAL_DIGITS_MAX};

/// Binary data can seem to name any number of schemas.
const SCHEMAS_MAX: usize = 100;

#[derive(Default)]
pub struct Sample {
    json: Members,
    /// Each with what would be the paths of its messages, if it is Protobuf.
    schemas: IndexMap<SchemaIdentifier, IndexSet<Vec<i32>>>,
    has_values: bool,
    has_framed_keys: bool,
}

type Members = IndexMap<String, Shape>;

/// What the JSON values in one place have in common.
#[derive(Default)]
enum Shape {
    #[default]
    Null,
    Boolean,
    Number {
        largest_integer: u128,
        has_fraction: bool,
    },
    Timestamp,
    Array(Box<Shape>),
    Object(Members),
    Anything,
}

impl Sample {
    /// A malformed record is left for the query to report.
    pub fn add(&mut self, record: &RecordView<'_>) {
        self.has_framed_keys |= unframe(RecordPart::Key, record).is_some();
        self.has_values |= record.value.is_some();
        if let Some(framed) = unframe(RecordPart::Value, record) {
            let paths = self.schemas.entry(framed.schema).or_default();
            paths.extend(decode_message_path(&framed.data()).map(|(path, _)| path));
            paths.truncate(SCHEMAS_MAX);
            self.schemas.truncate(SCHEMAS_MAX);
        } else if let Some(Ok(text)) = record.value.map(|it| text_of(it.to_vec().into())) {
            let (mut lexer, mut check) = (Lexer::new(&text), Lexer::new(&text));
            if lexer.peek() == b'{' && check.skip_value().is_ok() && check.end().is_ok() {
                _ = add_members(&mut self.json, &mut lexer, 0);
                self.json.truncate(FIELDS_MAX);
            }
        }
    }

    /// Asks the registry only if the records may have schemas.
    pub async fn into_source(self, topic: &str, schemas: &Schemas) -> anyhow::Result<Source> {
        let mut source = Source {
            topic: topic.into(),
            ..Source::default()
        };
        if !self.has_values || !self.schemas.is_empty() {
            let latest = match schemas.latest(&format!("{topic}-value")).await {
                Err(SerdesError::Unreachable(..)) if !self.has_values => None,
                answer => answer?,
            };
            if let Some(schema) = &latest {
                let name = schema.record_name(&[0]).unwrap_or_default();
                (source.is_latest, source.has_value_schema) =
                    (name.starts_with(TABLE_NAMESPACE), true);
                let mut paths: IndexSet<_> = self.schemas.values().flatten().cloned().collect();
                paths.extend(paths.is_empty().then(|| vec![0]));
                source.add_schema(schema, &paths);
            }
            let mut are_all_known = !self.schemas.is_empty();
            for (id, paths) in &self.schemas {
                match schemas.get(*id) {
                    Ok(schema) => source.add_schema(&schema, paths),
                    Err(FormatError::Malformed(_)) => are_all_known = false,
                    Err(error) => return Err(error.into()),
                }
            }
            source.has_value_schema |= are_all_known;
        }
        if self.has_framed_keys || (!self.has_values && source.has_value_schema) {
            source.has_key_schema = schemas
                .registry
                .clone()
                .has_subject(&format!("{topic}-key"))
                .await?;
        }
        let mut inferred = Shape::Object(self.json).into_type().into_fields();
        inferred.retain(|it| source.value.find(&it.name, 0).is_none());
        source.value.fields.extend(inferred);
        Ok(source)
    }
}

impl Source {
    /// Adds the schema's fields. `paths` chooses among Protobuf's messages.
    pub fn add_schema(&mut self, schema: &Schema, paths: &IndexSet<Vec<i32>>) {
        let mut add = |kind: Type| self.value.merge(kind.into_fields());
        match schema {
            Schema::Avro(schema) => add(avro::type_of(schema)),
            Schema::Json(schema) => add(json_schema::type_of(schema)),
            Schema::Protobuf(schema) => paths
                .iter()
                .flat_map(|it| schema.message(it))
                .map(protobuf::type_of)
                .for_each(add),
        }
    }
}

fn add_members(members: &mut Members, lexer: &mut Lexer<'_>, depth: usize) -> Converted<()> {
    let mut object = lexer.open()?;
    while let Some(name) = lexer.next_member(&mut object)? {
        match members.get_mut(&*name) {
            Some(shape) => shape.add(lexer, depth + 1)?,
            None => members
                .entry(name.into())
                .or_default()
                .add(lexer, depth + 1)?,
        }
    }
    Ok(())
}

impl Shape {
    fn add(&mut self, lexer: &mut Lexer<'_>, depth: usize) -> Converted<()> {
        if lexer.skip_word("null") {
            return Ok(());
        }
        if let Shape::Null = self {
            *self = match lexer.peek() {
                b't' | b'f' => Shape::Boolean,
                b'-' | b'0'..=b'9' => Shape::Number {
                    largest_integer: 0,
                    has_fraction: false,
                },
                b'"' => Shape::Timestamp,
                b'[' if depth < DEPTH_MAX => Shape::Array(Box::default()),
                b'{' if depth < DEPTH_MAX => Shape::Object(Members::new()),
                _ => Shape::Anything,
            };
        }
        match (&mut *self, lexer.peek()) {
            (Shape::Boolean, b't' | b'f') => _ = lexer.boolean()?,
            (
                Shape::Number {
                    largest_integer,
                    has_fraction,
                },
                b'-' | b'0'..=b'9',
            ) => match lexer.number()? {
                number if number.is_integer => {
                    // One less for a negative number, since types hold one more of those.
                    let size = number
                        .text
                        .parse()
                        .map_or(u128::MAX, |it: i128| it.max(!it) as u128);
                    *largest_integer = size.max(*largest_integer);
                }
                _ => *has_fraction = true,
            },
            (Shape::Timestamp, b'"') if exact_timestamp(&lexer.clone().string()?).is_some() => {
                _ = lexer.string()?
            }
            (Shape::Array(item), b'[') => {
                let mut array = lexer.open()?;
                while lexer.next_item(&mut array)? {
                    item.add(lexer, depth + 1)?;
                }
            }
            (Shape::Object(members), b'{') if members.len() <= FIELDS_MAX => {
                add_members(members, lexer, depth)?
            }
            _ => {
                *self = Shape::Anything;
                lexer.skip_value()?;
            }
        }
        Ok(())
    }

    fn into_type(self) -> Type {
        match self {
            Shape::Null => Type::Unknown,
            Shape::Timestamp => Type::Timestamp,
            Shape::Boolean => Type::Boolean,
            Shape::Number {
                largest_integer,
                has_fraction,
            } => match has_fraction {
                true if largest_integer < EXACT_INTEGER_MAX => Type::Double,
                false if largest_integer <= i64::MAX as u128 => Type::Bigint,
                false if largest_integer < 10_u128.pow(DECIMAL_DIGITS_MAX.into()) - 1 => {
                    Type::Decimal(DECIMAL_DIGITS_MAX, 0)
                }
                _ => Type::Text,
            },
            Shape::Array(item) => Type::List(item.into_type().into()),
            Shape::Object(members) if members.len() <= FIELDS_MAX => {
                Type::of_fields(members.into_iter().map(|(name, shape)| Field {
                    is_inferred: true,
                    ..Field::new(name, shape.into_type())
                }))
            }
            _ => Type::Text,
        }
    }
}
