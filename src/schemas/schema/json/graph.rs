//! A schema in the form that the rules of compatibility need. Subschemas refer to each other by number, so they can be recursive.

use std::collections::{BTreeMap, BTreeSet};

use super::pattern::Pattern;
use klamm_value::Digits;

/// An index into [`Graph::schemas`].
pub(super) type SchemaId = u32;

/// The first subschema is the whole schema.
#[derive(Debug, Default)]
pub(super) struct Graph {
    pub(super) schemas: Vec<Schema>,
}

#[derive(Debug, Default)]
pub(super) struct Schema {
    pub(super) kind: Kind,
    pub(super) has_default: bool,
    /// Marked by Kafka Connect as bytes, whatever its type.
    pub(super) is_bytes: bool,
}

/// The kinds that Confluent's registry tells apart. Two different kinds are rarely compatible.
#[derive(Debug, Default)]
pub(super) enum Kind {
    /// Accepts everything.
    #[default]
    Any,
    /// Accepts nothing.
    Never,
    Null,
    Boolean,
    String(Strings),
    Number(Box<Numbers>),
    Object(Box<Objects>),
    Array(Box<Arrays>),
    /// The values in one form for equal ones.
    Enum(BTreeSet<Box<str>>),
    Const(Box<str>),
    Not(SchemaId),
    /// `if`, `then` and `else`, which the rules don't look into.
    Conditional,
    Combined(Criterion, Vec<Member>),
    /// Never to another reference, once the graph is complete.
    Reference(SchemaId),
    /// A part of JSON Schema's own schemas, by its address.
    Meta(Box<str>),
}

#[derive(Debug, Default)]
pub(super) struct Strings {
    pub(super) max_length: Option<i64>,
    pub(super) min_length: Option<i64>,
    pub(super) pattern: Option<Box<str>>,
}

#[derive(Debug, Default)]
pub(super) struct Numbers {
    pub(super) is_integer: bool,
    pub(super) maximum: Option<Digits>,
    pub(super) minimum: Option<Digits>,
    pub(super) exclusive_maximum: Option<Digits>,
    pub(super) exclusive_minimum: Option<Digits>,
    pub(super) multiple_of: Option<Digits>,
}

/// What is said about members or items beyond those that are named.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Additional {
    #[default]
    Allowed,
    Forbidden,
    Schema(SchemaId),
}

/// The properties that an object doesn't list, or the items beyond a tuple.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Others {
    pub(super) additional: Additional,
    pub(super) unevaluated: Option<SchemaId>,
}

#[derive(Debug, Default)]
pub(super) struct Objects {
    pub(super) properties: BTreeMap<Box<str>, SchemaId>,
    pub(super) required: BTreeSet<Box<str>>,
    pub(super) patterns: Vec<(Pattern, SchemaId)>,
    pub(super) others: Others,
    pub(super) dependent_names: BTreeMap<Box<str>, BTreeSet<Box<str>>>,
    pub(super) dependent_schemas: BTreeMap<Box<str>, SchemaId>,
    pub(super) max_properties: Option<i64>,
    pub(super) min_properties: Option<i64>,
}

#[derive(Debug, Default)]
pub(super) struct Arrays {
    /// For all items.
    pub(super) items: Option<SchemaId>,
    /// For the first items, one each.
    pub(super) tuple: Vec<SchemaId>,
    pub(super) others: Others,
    pub(super) max_items: Option<i64>,
    pub(super) min_items: Option<i64>,
    pub(super) max_contains: Option<i64>,
    pub(super) min_contains: Option<i64>,
    pub(super) is_unique: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Criterion {
    All,
    Any,
    One,
}

/// One of several combined subschemas.
#[derive(Clone, Copy, Debug)]
pub(super) struct Member {
    pub(super) schema: SchemaId,
    /// Equal for subschemas with equal text.
    pub(super) fingerprint: u64,
}
