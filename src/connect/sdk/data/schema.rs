//! [`Schema`]: the type of a value, with its name, default and parameters.

use std::hash::{Hash, Hasher};
use std::mem::discriminant;
use std::sync::Arc;

use indexmap::IndexMap;
use klamm_value::Logical;

use super::{Text, Value};

/// The names of the schemas whose values have their own variant of [`Value`].
pub mod logical {
    /// Bytes, with the parameter [`SCALE`].
    pub const DECIMAL: &str = "org.apache.kafka.connect.data.Decimal";
    /// An int32.
    pub const DATE: &str = "org.apache.kafka.connect.data.Date";
    /// An int32.
    pub const TIME: &str = "org.apache.kafka.connect.data.Time";
    /// An int64.
    pub const TIMESTAMP: &str = "org.apache.kafka.connect.data.Timestamp";
    /// The parameter with a decimal's number of digits after the point.
    pub const SCALE: &str = "scale";
}

/// The types of Kafka Connect.
#[derive(Clone, Debug, PartialEq)]
#[expect(missing_docs, reason = "the names of the primitive types say it all")]
pub enum Type {
    Boolean,
    Int8,
    Int16,
    Int32,
    Int64,
    Float32,
    Float64,
    String,
    Bytes,
    /// An array, with the schema of its elements.
    Array(Schema),
    /// A map, with the schemas of its keys and its values.
    Map(Schema, Schema),
    /// A struct, with its fields, whose names are distinct.
    Struct(Vec<Field>),
}

impl Type {
    /// The name in Kafka Connect's messages, such as `INT32`.
    pub fn name(&self) -> &'static str {
        match self {
            Type::Boolean => "BOOLEAN",
            Type::Int8 => "INT8",
            Type::Int16 => "INT16",
            Type::Int32 => "INT32",
            Type::Int64 => "INT64",
            Type::Float32 => "FLOAT32",
            Type::Float64 => "FLOAT64",
            Type::String => "STRING",
            Type::Bytes => "BYTES",
            Type::Array(_) => "ARRAY",
            Type::Map(..) => "MAP",
            Type::Struct(_) => "STRUCT",
        }
    }
}

/// A field of a struct.
#[derive(Clone, Debug, PartialEq)]
pub struct Field {
    /// Any text.
    pub name: Text,
    /// The schema of its values.
    pub schema: Schema,
}

impl Field {
    /// A field with this name and schema.
    pub fn new(name: impl Into<Text>, schema: Schema) -> Field {
        Field {
            name: name.into(),
            schema,
        }
    }
}

/// Describes values. Clones are cheap, and so is comparing a schema with its clones. Make each schema once and give
/// clones of it to the records, because transforms and converters cache what they derive from it.
///
/// ```
/// use klamm_connect::{Field, Schema, Type};
///
/// let order = Schema::of_struct([
///     Field::new("id", Schema::of(Type::Int64)),
///     Field::new("note", Schema::of(Type::String).optional()),
/// ]).with_name("shop.Order");
/// assert_eq!(order.field_index("note"), Some(1));
/// ```
#[derive(Clone, Debug)]
pub struct Schema(Arc<Definition>);

#[derive(Clone, Debug, PartialEq)]
struct Definition {
    kind: Type,
    is_optional: bool,
    default: DefaultValue,
    name: Option<Text>,
    version: Option<i32>,
    doc: Option<Text>,
    parameters: IndexMap<String, String>,
}

/// Compared without the schemas of its structs, which its owner has compared already. That would double the time with
/// each level of nested defaults. Numbers are compared by their bits, so that a schema with NaN equals its copies.
#[derive(Clone, Debug)]
struct DefaultValue(Value);

impl PartialEq for DefaultValue {
    fn eq(&self, other: &DefaultValue) -> bool {
        is_same(&self.0, &other.0)
    }
}

fn is_same(one: &Value, other: &Value) -> bool {
    fn all<T>(one: &[T], other: &[T], is_same: fn(&T, &T) -> bool) -> bool {
        one.len() == other.len() && one.iter().zip(other).all(|(a, b)| is_same(a, b))
    }
    match (one, other) {
        (Value::Float32(a), Value::Float32(b)) => a.to_bits() == b.to_bits(),
        (Value::Float64(a), Value::Float64(b)) => a.to_bits() == b.to_bits(),
        (Value::Array(a), Value::Array(b)) => all(a, b, is_same),
        (Value::Map(a), Value::Map(b)) => {
            all(a, b, |a, b| is_same(&a.0, &b.0) && is_same(&a.1, &b.1))
        }
        (Value::Struct(a), Value::Struct(b)) => all(a.values(), b.values(), is_same),
        _ => one == other,
    }
}

impl Schema {
    /// A required value of this type.
    pub fn of(kind: Type) -> Schema {
        Schema(Arc::new(Definition {
            kind,
            is_optional: false,
            default: DefaultValue(Value::Null),
            name: None,
            version: None,
            doc: None,
            parameters: IndexMap::new(),
        }))
    }

    /// A required struct with these fields.
    pub fn of_struct(fields: impl IntoIterator<Item = Field>) -> Schema {
        Schema::of(Type::Struct(fields.into_iter().collect()))
    }

    /// The schema of a [`Value::Decimal`].
    pub fn decimal(scale: i32) -> Schema {
        Schema::logical(Type::Bytes, logical::DECIMAL)
            .with_parameter(logical::SCALE, scale.to_string())
    }

    /// The schema of a [`Value::Date`].
    pub fn date() -> Schema {
        Schema::logical(Type::Int32, logical::DATE)
    }

    /// The schema of a [`Value::Time`].
    pub fn time() -> Schema {
        Schema::logical(Type::Int32, logical::TIME)
    }

    /// The schema of a [`Value::Timestamp`].
    pub fn timestamp() -> Schema {
        Schema::logical(Type::Int64, logical::TIMESTAMP)
    }

    fn logical(kind: Type, name: &'static str) -> Schema {
        Schema::of(kind).with_name(name).with_version(1)
    }

    /// The same schema, but it allows null.
    pub fn optional(self) -> Schema {
        self.edit(|it| it.is_optional = true)
    }

    /// The same schema, but it doesn't allow null.
    pub fn required(self) -> Schema {
        self.edit(|it| it.is_optional = false)
    }

    /// The same name, version, doc and parameters with another type.
    pub fn with_type(self, kind: Type) -> Schema {
        self.edit(|it| it.kind = kind)
    }

    /// [`Value::Null`] removes the default.
    pub fn with_default(self, default: impl Into<Value>) -> Schema {
        self.edit(|it| it.default = DefaultValue(default.into()))
    }

    /// Sets the name.
    pub fn with_name(self, name: impl Into<Text>) -> Schema {
        self.edit(|it| it.name = Some(name.into()))
    }

    /// Sets the version.
    pub fn with_version(self, version: i32) -> Schema {
        self.edit(|it| it.version = Some(version))
    }

    /// Sets the description.
    pub fn with_doc(self, doc: impl Into<Text>) -> Schema {
        self.edit(|it| it.doc = Some(doc.into()))
    }

    /// Adds or replaces a parameter.
    pub fn with_parameter(self, name: impl Into<String>, value: impl Into<String>) -> Schema {
        self.edit(|it| drop(it.parameters.insert(name.into(), value.into())))
    }

    fn edit(mut self, change: impl FnOnce(&mut Definition)) -> Schema {
        change(Arc::make_mut(&mut self.0));
        self
    }

    /// The type.
    pub fn kind(&self) -> &Type {
        &self.0.kind
    }

    /// Whether it allows null.
    pub fn is_optional(&self) -> bool {
        self.0.is_optional
    }

    /// The default value, if it has one.
    pub fn default(&self) -> Option<&Value> {
        Some(&self.0.default.0).filter(|value| !value.is_null())
    }

    /// The name of a struct, or of a logical type.
    pub fn name(&self) -> Option<&str> {
        self.0.name.as_deref()
    }

    /// The version.
    pub fn version(&self) -> Option<i32> {
        self.0.version
    }

    /// The description.
    pub fn doc(&self) -> Option<&str> {
        self.0.doc.as_deref()
    }

    /// The parameters, in the order in which they were added.
    pub fn parameters(&self) -> impl ExactSizeIterator<Item = (&str, &str)> {
        (self.0.parameters.iter()).map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// The value of one parameter.
    pub fn parameter(&self, name: &str) -> Option<&str> {
        self.0.parameters.get(name).map(String::as_str)
    }

    /// The logical type of Kafka Connect or Debezium that its name stands for, or the one that AvroConverter has noted.
    pub fn meaning(&self) -> Option<Logical> {
        let number = |name: &str| self.parameter(name)?.parse().ok();
        let of_avro = self
            .parameter("logicalType")
            .filter(|_| *self.kind() == Type::Int64);
        let by_name = self.name().and_then(|it| Logical::of_connect(it, number));
        by_name.or_else(|| Logical::of_avro_long(of_avro?))
    }

    /// The fields of a struct. Other types have none.
    pub fn fields(&self) -> &[Field] {
        match self.kind() {
            Type::Struct(fields) => fields,
            _ => &[],
        }
    }

    /// The position of a field among [`Schema::fields`].
    pub fn field_index(&self, name: &str) -> Option<usize> {
        self.fields().iter().position(|field| field.name == name)
    }
}

impl PartialEq for Schema {
    fn eq(&self, other: &Schema) -> bool {
        Arc::ptr_eq(&self.0, &other.0) || self.0 == other.0
    }
}

impl Eq for Schema {}

/// Doesn't descend into the fields, so that a cache can look up each record's schema.
impl Hash for Schema {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (
            discriminant(self.kind()),
            self.name(),
            self.version(),
            self.fields().len(),
        )
            .hash(state);
    }
}
