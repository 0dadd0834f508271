//! [`Source`]: how a topic is read as a table.

use std::sync::Arc;
use std::time::Duration;

use datafusion::arrow::datatypes::{Schema, SchemaRef};
use klamm_model::TopicId;
use klamm_sql_data::{Field, Struct, TimeKind, Type};
use serde::{Deserialize, Serialize};

use super::{Format, Formats, Layout};

/// A continuous query stores it, so that its columns stay the same.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Source {
    /// The topic's name.
    pub topic: String,
    /// Tells the topic from an earlier one with the same name.
    pub topic_id: TopicId,
    /// Whether it has only the latest value of each key.
    pub is_latest: bool,
    /// Other keys can begin with a zero byte too, as most numbers do.
    pub has_key_schema: bool,
    /// Whether values name their schemas.
    pub has_value_schema: bool,
    /// The ids of the schemas as which values are read, the newest first. Each kind of record has one.
    #[serde(default)]
    pub readers: Vec<u32>,
    /// The formats that the query names.
    #[serde(default)]
    pub formats: Formats,
    /// Whether the values are in JsonConverter's envelope.
    #[serde(default)]
    pub envelopes: Envelopes,
    /// The fields of the values.
    pub value: Struct,
    /// The columns after the value's fields.
    pub metadata: Vec<Metadata>,
    /// Set if the topic is a continuous query's result.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub written_by: Option<WrittenBy>,
    /// Set if the query reads change events with the columns of their table's newest layout.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub layout: Option<Layout>,
}

/// What is known about the continuous query whose result a topic is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct WrittenBy {
    /// Whether each partition has the order of one partition of the chain's first input.
    pub is_ordered: bool,
    /// For how long the chain's windows and joins hold rows back.
    pub delay: Duration,
}

/// Whether the values are in JsonConverter's envelope, and how the query sees them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Envelopes {
    /// The values have no envelope.
    #[default]
    None,
    /// The columns are `schema` and `payload`.
    Kept,
    /// The columns are the payload's fields.
    Removed,
}

/// A column that every topic has.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Metadata {
    /// `_key`.
    Key,
    /// `_value`: the whole value as text.
    Value,
    /// `_headers`.
    Headers,
    /// `_partition`.
    Partition,
    /// `_offset`.
    Offset,
    /// `_timestamp`.
    Timestamp,
}

impl Metadata {
    /// All these columns, in the order in which `DESCRIBE` lists them.
    pub const ALL: [Metadata; 6] = {
        use Metadata::*;
        [Key, Value, Headers, Partition, Offset, Timestamp]
    };

    /// The column with exactly this name.
    pub fn named(name: &str) -> Option<Metadata> {
        Metadata::ALL.into_iter().find(|it| it.field().name == name)
    }

    /// The column's name and type.
    pub fn field(self) -> Field {
        match self {
            Metadata::Key => Field::new("_key", Type::Text),
            Metadata::Value => Field::new("_value", Type::Text),
            Metadata::Headers => Field::new("_headers", Type::Map(Type::Text.into())),
            Metadata::Partition => Field::new("_partition", Type::Bigint),
            Metadata::Offset => Field::new("_offset", Type::Bigint),
            Metadata::Timestamp => Field {
                time_kind: Some(TimeKind::Instant),
                ..Field::new("_timestamp", Type::Timestamp)
            },
        }
    }
}

impl Source {
    /// The value's fields, and then the metadata. A field with a name such as `_key` becomes `value._key`.
    pub fn columns(&self) -> impl Iterator<Item = Field> + '_ {
        let fields = self
            .value
            .fields
            .iter()
            .map(|field| match Metadata::named(&field.name) {
                Some(_) => Field::new(format!("value.{}", field.name), field.kind.clone()),
                None => field.clone(),
            });
        fields.chain(self.metadata.iter().map(|it| match self.format_of(*it) {
            Some(format) => Field::new(it.field().name, format.column_type()),
            None => it.field(),
        }))
    }

    pub(crate) fn format_of(&self, column: Metadata) -> Option<Format> {
        match column {
            Metadata::Key => self.formats.key,
            Metadata::Value => self.formats.value,
            _ => None,
        }
    }

    /// The [columns](Self::columns) as Arrow's schema.
    pub fn schema(&self) -> SchemaRef {
        Arc::new(Schema::new(Vec::from_iter(
            self.columns().map(|it| it.to_arrow()),
        )))
    }

    /// The same with only these columns, in their original order.
    pub fn project(&self, columns: Option<&[usize]>) -> Source {
        let mut is_kept = (0..).map(|index| columns.is_none_or(|it| it.contains(&index)));
        let mut projected = self.clone();
        projected
            .value
            .fields
            .retain(|_| is_kept.next() == Some(true));
        projected.metadata.retain(|_| is_kept.next() == Some(true));
        projected
    }
}
