//! What a schema's values mean, and the type of a column for them.

use klamm_connect::{Schema, Type, logical};
use klamm_value::Logical;
pub use klamm_value::Unit;

/// The logical types of Kafka Connect, Debezium and Avro.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Meaning {
    /// No more than its schema's type says.
    Plain,
    /// A string that is the text of this type of PostgreSQL.
    Text(&'static str),
    /// Likewise, but it begins with a year as ISO 8601 counts them.
    Iso(&'static str),
    /// A string that the config declares a timestamp. It may have an offset.
    TimestampText,
    /// A decimal, or a struct with its `scale` and unscaled `value`.
    Decimal,
    /// Days since 1970.
    Date,
    /// The time since midnight.
    Time(Unit),
    /// The time since 1970 in UTC.
    Instant(Unit),
    /// A date and a time without a zone, counted as if they were in UTC.
    LocalTimestamp(Unit),
    Duration(Unit),
    /// Bytes with the least significant bit first.
    Bits,
    /// A struct with `x` and `y`.
    Point,
    /// A struct with `wkb` and `srid`, for this type of PostGIS.
    Shape(&'static str),
}

impl Meaning {
    pub fn of(schema: &Schema) -> Meaning {
        let stored = schema.meaning().filter(|_| *schema.kind() != Type::String);
        match (stored, schema.name().unwrap_or_default()) {
            (Some(Logical::BigDecimal), _) | (_, logical::DECIMAL) => Meaning::Decimal,
            (Some(Logical::Date), _) => Meaning::Date,
            (Some(Logical::Time(unit)), _) => Meaning::Time(unit),
            (Some(Logical::Timestamp(unit)), _) => Meaning::Instant(unit),
            (Some(Logical::LocalTimestamp(unit)), _) => Meaning::LocalTimestamp(unit),
            // JsonSchemaConverter has it where a schema allows anything.
            (_, "klamm.Json") => Meaning::Text("json"),
            (_, name) => name
                .strip_prefix("io.debezium.")
                .map_or(Meaning::Plain, Meaning::of_debezium),
        }
    }

    fn of_debezium(name: &str) -> Meaning {
        match name {
            "time.MicroDuration" => Meaning::Duration(Unit::Micros),
            "time.NanoDuration" => Meaning::Duration(Unit::Nanos),
            "time.ZonedTimestamp" => Meaning::Iso("timestamptz"),
            "time.IsoTimestamp" => Meaning::Iso("timestamp"),
            "time.IsoDate" => Meaning::Iso("date"),
            "time.IsoTime" => Meaning::Text("time"),
            "time.ZonedTime" => Meaning::Text("timetz"),
            "time.Interval" => Meaning::Text("interval"),
            // Unlike jsonb, it keeps the text as it is.
            "data.Json" => Meaning::Text("json"),
            "data.Uuid" => Meaning::Text("uuid"),
            "data.Xml" => Meaning::Text("xml"),
            "data.Bits" => Meaning::Bits,
            "data.geometry.Point" => Meaning::Point,
            "data.geometry.Geometry" => Meaning::Shape("geometry"),
            "data.geometry.Geography" => Meaning::Shape("geography"),
            _ => Meaning::Plain,
        }
    }

    /// The type of a new column.
    pub fn column_type(self, schema: &Schema) -> String {
        let name = match self {
            Meaning::Text(name) | Meaning::Iso(name) | Meaning::Shape(name) => name,
            Meaning::Decimal => "numeric",
            Meaning::Date => "date",
            Meaning::Time(_) => "time",
            Meaning::Instant(_) | Meaning::LocalTimestamp(_) | Meaning::TimestampText => {
                "timestamp"
            }
            Meaning::Duration(_) => "interval",
            Meaning::Bits => match bit_count(schema) {
                Some(count) => return format!("bit({count})"),
                None => "varbit",
            },
            Meaning::Point => "point",
            Meaning::Plain => match schema.kind() {
                Type::Boolean => "boolean",
                Type::Int8 | Type::Int16 => "smallint",
                Type::Int32 => "integer",
                Type::Int64 => "bigint",
                Type::Float32 => "real",
                Type::Float64 => "double precision",
                Type::String => "text",
                Type::Bytes => "bytea",
                Type::Array(items) => match Meaning::of(items).column_type(items) {
                    name if name != "jsonb" && !name.ends_with("[]") => return name + "[]",
                    // PostgreSQL's arrays of arrays have to be rectangular.
                    _ => "jsonb",
                },
                Type::Map(..) | Type::Struct(_) => "jsonb",
            },
        };
        name.to_owned()
    }
}

/// The length of a schema of [`Meaning::Bits`]. For an unlimited one, Debezium has more than PostgreSQL allows.
pub fn bit_count(schema: &Schema) -> Option<usize> {
    const BITS_MAX: usize = 83_886_080;
    let count = schema.parameter("length")?.parse().ok();
    count.filter(|count| (1..=BITS_MAX).contains(count))
}

/// The traits of a column's type that decide how a value is written.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Target {
    /// What the column holds, or its elements if it is an array.
    pub kind: TargetKind,
    pub is_array: bool,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum TargetKind {
    Number,
    Money,
    /// A single `timestamp`, which the statement can convert from another zone.
    Timestamp,
    /// The other types that ignore a zone in their text, such as `time`.
    Zoneless,
    /// The other types whose text may have dates.
    Dated,
    Bytes,
    /// With the length, if it is fixed.
    Bits(Option<usize>),
    Hstore,
    Other,
}

impl Target {
    /// What follows a parameter. The text of `money` depends on the server's locale, but that of `numeric` doesn't. Other
    /// types get no cast, which would silently cut a text that is too long.
    pub fn cast(self) -> &'static str {
        match (self.kind, self.is_array) {
            (TargetKind::Money, false) => "::numeric::money",
            (TargetKind::Money, true) => "::numeric[]::money[]",
            _ => "",
        }
    }

    /// The target of a column that has [`Meaning::column_type`].
    pub fn of_new_column(column_type: &str) -> Target {
        Target {
            kind: match column_type.trim_end_matches("[]") {
                "bytea" => TargetKind::Bytes,
                "timestamp" | "time" => TargetKind::Zoneless,
                _ => TargetKind::Other,
            },
            is_array: column_type.ends_with("[]"),
        }
    }
}
