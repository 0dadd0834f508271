//! PostgreSQL's types as Debezium's: for each its schema, and how its text becomes a value.

mod collections;
mod defaults;
mod geometry;
mod loss;
mod numeric;
mod placeholder;
mod temporal;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE};
use bytes::Bytes;
use klamm_connect::{ConfigError, Schema, Settings, Struct, Text, Type, Value};
use serde::{Deserialize, Serialize};

use super::keys::EXACT;
use super::options;
use crate::postgres::markers;
pub use defaults::default;
use loss::Loss;
use numeric::DecimalMode;
use temporal::TimeMode;

/// Debezium has no arrays of these, even with `include.unknown.datatypes`.
const WITHOUT_ARRAYS: [&str; 8] = [
    "bit",
    "varbit",
    "money",
    "name",
    "interval",
    "xml",
    "point",
    "refcursor",
];

/// A column's type, with domains resolved. For an array, most fields describe its elements.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct DataType {
    /// The column's own type and modifier.
    pub declared: (u32, i32),
    /// The name in `pg_type`. Empty for enums, composite types and ranges that users have defined.
    pub name: String,
    /// The length or precision in PostgreSQL's encoding, or -1. For `money`, the locale's digits after the point.
    pub modifier: i32,
    pub is_builtin: bool,
    pub is_domain: bool,
    pub is_array: bool,
    pub is_array_of_domain: bool,
    /// Whether an array has had a null, although Debezium's schema for it allows none.
    pub has_null_elements: bool,
    /// The labels, if it is an enum.
    pub labels: Option<Vec<String>>,
}

impl DataType {
    /// The labels in a value that the enum isn't known to have.
    pub fn unknown_labels(&self, text: &Text) -> Vec<Text> {
        let Some(labels) = &self.labels else {
            return Vec::new();
        };
        let is_unknown = |text: &Text| !labels.iter().any(|label| text == label);
        match self.is_array {
            true => collections::elements(text, self.delimiter())
                .into_iter()
                .flatten()
                .flatten()
                .filter(is_unknown)
                .collect(),
            false => is_unknown(text).then(|| text.clone()).into_iter().collect(),
        }
    }

    /// Widens the type so that its schema admits this value, and tells whether that was needed.
    pub fn admit(&mut self, text: &Text) -> bool {
        let unknown = self.unknown_labels(text);
        for label in &unknown {
            self.labels
                .iter_mut()
                .filter(|it| !it.iter().any(|it| label == it))
                .for_each(|it| it.push(label.to_string()));
        }
        let has_first_null = self.has_required_elements()
            && collections::elements(text, self.delimiter()).is_some_and(|it| it.contains(&None));
        self.has_null_elements |= has_first_null;
        has_first_null || !unknown.is_empty()
    }

    /// What separates the elements of an array.
    fn delimiter(&self) -> char {
        match self.name.as_str() {
            "box" => ';',
            "geometry" | "geography" => ':',
            _ => ',',
        }
    }

    /// Debezium's arrays allow null, except arrays of domains and of types that users have defined.
    fn has_required_elements(&self) -> bool {
        self.is_array
            && !self.has_null_elements
            && (self.name.is_empty() || self.is_array_of_domain)
    }
}

/// The settings that choose the forms of values.
pub struct Modes {
    pub binary: BinaryMode,
    decimal: DecimalMode,
    money_scale: i32,
    time: TimeMode,
    has_interval_strings: bool,
    has_hstore_maps: bool,
    includes_unknown: bool,
    is_exact: bool,
    placeholder: Bytes,
}

impl Modes {
    pub fn new(settings: &Settings) -> Result<Modes, ConfigError> {
        Ok(Modes {
            binary: match settings.text("binary.handling.mode") {
                "base64" => BinaryMode::Base64,
                "base64-url-safe" => BinaryMode::Base64UrlSafe,
                "hex" => BinaryMode::Hex,
                _ => BinaryMode::Bytes,
            },
            decimal: DecimalMode::named(settings.text("decimal.handling.mode")),
            money_scale: settings.integer("money.fraction.digits"),
            time: TimeMode::named(settings.text("time.precision.mode")),
            has_interval_strings: options::choice(settings, "interval.handling.mode", "string")
                == "string",
            has_hstore_maps: settings.text("hstore.handling.mode") == "map",
            includes_unknown: settings.boolean("include.unknown.datatypes"),
            is_exact: settings.text(EXACT) == "true",
            placeholder: markers::placeholder(settings)?.into(),
        })
    }
}

#[derive(Clone, Copy, PartialEq)]
pub enum BinaryMode {
    Bytes,
    Base64,
    Base64UrlSafe,
    Hex,
}

impl BinaryMode {
    pub fn schema(self) -> Schema {
        Schema::of(if self == BinaryMode::Bytes {
            Type::Bytes
        } else {
            Type::String
        })
    }

    pub fn value(self, bytes: Bytes) -> Value {
        match self {
            BinaryMode::Bytes => bytes.into(),
            BinaryMode::Base64 => STANDARD.encode(bytes).into(),
            BinaryMode::Base64UrlSafe => URL_SAFE.encode(bytes).into(),
            BinaryMode::Hex => hex::encode(bytes).into(),
        }
    }
}

type Parser = Box<dyn Fn(&Text) -> Option<Value> + Send + Sync>;

/// Reads the values of one type.
pub struct Codec {
    pub schema: Schema,
    /// What Debezium puts into a required field whose value the log doesn't have.
    pub zero: Value,
    /// What values may lose in the schema.
    pub losses: Vec<Loss>,
    parser: Parser,
    is_hstore: bool,
}

impl Codec {
    /// `zero` is the text of [`Codec::zero`].
    fn new(
        schema: Schema,
        zero: &'static str,
        parser: impl Fn(&Text) -> Option<Value> + Send + Sync + 'static,
    ) -> Codec {
        let zero = parser(&Text::from_static(zero)).unwrap_or_default();
        Codec {
            schema,
            zero,
            losses: Vec::new(),
            parser: Box::new(parser),
            is_hstore: false,
        }
    }

    fn with_loss(mut self, loss: Loss) -> Codec {
        self.losses.push(loss);
        self
    }

    /// `None` for a type whose columns are left out.
    pub fn of(data_type: &DataType, modes: &Modes) -> Option<Codec> {
        let unknown = || modes.includes_unknown.then(|| unknown(modes.binary));
        if !data_type.is_array {
            return scalar(data_type, modes).or_else(unknown);
        }
        let element = match data_type.is_array_of_domain {
            true => unknown(),
            false if WITHOUT_ARRAYS.contains(&data_type.name.as_str()) => None,
            false => scalar(data_type, modes).or_else(unknown),
        };
        Some(collections::array(element?, data_type))
    }

    /// Like [`Codec::of`], but it includes all types.
    pub fn of_any(data_type: &DataType, modes: &Modes) -> Codec {
        Codec::of(data_type, modes).unwrap_or_else(|| unknown(modes.binary))
    }

    /// `None` if the schema can't hold the value.
    pub fn parse(&self, text: &Text) -> Option<Value> {
        (self.parser)(text)
    }
}

fn scalar(data_type: &DataType, modes: &Modes) -> Option<Codec> {
    let (modifier, binary) = (data_type.modifier, modes.binary);
    if let Some(labels) = &data_type.labels {
        return Some(string(enumeration(&labels.join(","))));
    }
    Some(match data_type.name.as_str() {
        "bool" => Codec::new(Schema::of(Type::Boolean), "f", |text| {
            Some(text.starts_with('t').into())
        }),
        "int2" => number::<i16>(Type::Int16),
        "int4" => number::<i32>(Type::Int32),
        "int8" | "oid" => number::<i64>(Type::Int64),
        "float4" => number::<f32>(Type::Float32),
        "float8" => number::<f64>(Type::Float64),
        "numeric" => numeric::numeric(modifier, modes.decimal),
        "money" => numeric::money(modifier, modes.money_scale, modes.decimal),
        "bit" => numeric::bits(modifier),
        "varbit" if modes.is_exact => string(Schema::of(Type::String)),
        "varbit" if modifier == 1 => numeric::bits(modifier),
        "varbit" => numeric::bits(modifier).with_loss(Loss::LeadingZeros),
        "text" | "varchar" | "bpchar" | "char" | "name" | "citext" | "isbn" | "inet" | "cidr"
        | "macaddr" | "macaddr8" | "int4range" | "int8range" | "numrange" | "daterange"
        | "tsrange" | "tstzrange" => string(Schema::of(Type::String)),
        "json" | "jsonb" => string(semantic(Type::String, "data.Json")),
        "xml" => string(semantic(Type::String, "data.Xml")),
        "uuid" => string(semantic(Type::String, "data.Uuid")),
        "ltree" => string(semantic(Type::String, "data.Ltree")),
        "tsvector" => string(semantic(Type::String, "data.Tsvector")),
        "bytea" => Codec::new(binary.schema(), "\\x", move |text| {
            Some(binary.value(hex::decode(text.strip_prefix("\\x")?).ok()?.into()))
        }),
        "date" => temporal::date(modes.time),
        "time" => temporal::time(modifier, modes.time),
        "timetz" if modes.is_exact => temporal::time_in_own_zone(),
        "timetz" => temporal::zoned_time().with_loss(Loss::Zone),
        "timestamp" => temporal::timestamp(modifier, modes.time),
        "timestamptz" => temporal::zoned_timestamp(modifier),
        "interval" if modes.has_interval_strings => temporal::interval_string(),
        "interval" => temporal::interval_micros(),
        "hstore" if modes.has_hstore_maps => collections::hstore_map(),
        "hstore" => collections::hstore_json(),
        "vector" => collections::vector("data.DoubleVector", number::<f64>(Type::Float64)),
        "halfvec" => collections::vector("data.FloatVector", number::<f32>(Type::Float32)),
        "sparsevec" => collections::sparse_vector(),
        name => return geometry::codec(name),
    })
}

/// One of Debezium's semantic types.
fn semantic(kind: Type, name: &str) -> Schema {
    Schema::of(kind)
        .with_name(format!("io.debezium.{name}"))
        .with_version(1)
}

fn structure<const N: usize>(schema: &Schema, values: [Value; N]) -> Value {
    Struct::new(schema, values.into()).into()
}

/// `allowed` has commas between the labels.
pub fn enumeration(allowed: &str) -> Schema {
    semantic(Type::String, "data.Enum").with_parameter("allowed", allowed)
}

fn string(schema: Schema) -> Codec {
    Codec::new(schema, "", |text| Some(text.clone().into()))
}

fn number<T: std::str::FromStr + Into<Value>>(kind: Type) -> Codec {
    Codec::new(Schema::of(kind), "0", |text| {
        text.parse::<T>().ok().map(Into::into)
    })
}

fn unknown(binary: BinaryMode) -> Codec {
    Codec::new(binary.schema(), "", move |text| {
        Some(binary.value(text.as_bytes().clone()))
    })
}
