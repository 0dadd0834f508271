//! What a schema's values mean, and the type of a column for them.

use klamm_connect::{logical, Schema, Type};

/// The unit of a number that is a time.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Unit {
    Millis,
    Micros,
    Nanos,
}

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
        match schema.name().unwrap_or_default() {
            logical::DECIMAL => Meaning::Decimal,
            logical::DATE => Meaning::Date,
            logical::TIME => Meaning::Time(Unit::Millis),
            logical::TIMESTAMP => Meaning::Instant(Unit::Millis),
            // JsonSchemaConverter has it where a schema allows anything.
            "klamm.Json" => Meaning::Text("json"),
            name => match (name.strip_prefix("io.debezium."), schema.kind()) {
                (Some(name), _) => Meaning::of_debezium(name),
                (None, Type::Int64) => schema
                    .parameter("logicalType")
                    .map_or(Meaning::Plain, Meaning::of_avro),
                (None, _) => Meaning::Plain,
            },
        }
    }

    fn of_avro(logical_type: &str) -> Meaning {
        match logical_type {
            "time-micros" => Meaning::Time(Unit::Micros),
            "timestamp-micros" => Meaning::Instant(Unit::Micros),
            "timestamp-nanos" => Meaning::Instant(Unit::Nanos),
            "local-timestamp-millis" => Meaning::LocalTimestamp(Unit::Millis),
            "local-timestamp-micros" => Meaning::LocalTimestamp(Unit::Micros),
            "local-timestamp-nanos" => Meaning::LocalTimestamp(Unit::Nanos),
            _ => Meaning::Plain,
        }
    }

    fn of_debezium(name: &str) -> Meaning {
        match name {
            "time.Date" => Meaning::Date,
            "time.Time" => Meaning::Time(Unit::Millis),
            "time.MicroTime" => Meaning::Time(Unit::Micros),
            "time.NanoTime" => Meaning::Time(Unit::Nanos),
            "time.Timestamp" => Meaning::LocalTimestamp(Unit::Millis),
            "time.MicroTimestamp" => Meaning::LocalTimestamp(Unit::Micros),
            "time.NanoTimestamp" => Meaning::LocalTimestamp(Unit::Nanos),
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
            "data.VariableScaleDecimal" => Meaning::Decimal,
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
    /// `timestamp` and `time`, which ignore an offset in their text.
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
