//! [`PgType`]: the types that clients see.

use datafusion::arrow::datatypes::DataType;

/// A type that isn't an array.
#[derive(Clone, Copy, Debug, PartialEq)]
#[expect(missing_docs, reason = "they have PostgreSQL's names")]
pub enum Scalar {
    Bool,
    Bytea,
    Name,
    Int8,
    Int2,
    Int4,
    Text,
    Oid,
    Json,
    Float4,
    Float8,
    Bpchar,
    Varchar,
    Date,
    Time,
    Timestamp,
    Timestamptz,
    Interval,
    Numeric,
    Uuid,
}

/// A type that clients see.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct PgType {
    /// The type of the value, or of an array's items.
    pub scalar: Scalar,
    /// With one dimension.
    pub is_array: bool,
}

/// In the order of [`Scalar`]: the OID, that of its arrays, its size if that is fixed, and its name in the SQL standard.
const FACTS: [(Scalar, u32, u32, i16, &str); 20] = [
    (Scalar::Bool, 16, 1000, 1, "boolean"),
    (Scalar::Bytea, 17, 1001, -1, "bytea"),
    (Scalar::Name, 19, 1003, 250, "name"),
    (Scalar::Int8, 20, 1016, 8, "bigint"),
    (Scalar::Int2, 21, 1005, 2, "smallint"),
    (Scalar::Int4, 23, 1007, 4, "integer"),
    (Scalar::Text, 25, 1009, -1, "text"),
    (Scalar::Oid, 26, 1028, 4, "oid"),
    (Scalar::Json, 114, 199, -1, "json"),
    (Scalar::Float4, 700, 1021, 4, "real"),
    (Scalar::Float8, 701, 1022, 8, "double precision"),
    (Scalar::Bpchar, 1042, 1014, -1, "character"),
    (Scalar::Varchar, 1043, 1015, -1, "character varying"),
    (Scalar::Date, 1082, 1182, 4, "date"),
    (Scalar::Time, 1083, 1183, 8, "time without time zone"),
    (
        Scalar::Timestamp,
        1114,
        1115,
        8,
        "timestamp without time zone",
    ),
    (
        Scalar::Timestamptz,
        1184,
        1185,
        8,
        "timestamp with time zone",
    ),
    (Scalar::Interval, 1186, 1187, 16, "interval"),
    (Scalar::Numeric, 1700, 1231, -1, "numeric"),
    (Scalar::Uuid, 2950, 2951, 16, "uuid"),
];

impl From<Scalar> for PgType {
    fn from(scalar: Scalar) -> PgType {
        PgType {
            scalar,
            is_array: false,
        }
    }
}

impl PgType {
    /// Each scalar type, followed by its array.
    pub fn all() -> impl Iterator<Item = PgType> {
        FACTS
            .iter()
            .flat_map(|it| [it.0.into(), PgType::from(it.0).array()])
    }

    /// `None` for an unknown OID.
    pub fn with_oid(oid: u32) -> Option<PgType> {
        PgType::all().find(|it| it.oid() == oid)
    }

    /// Finds a type by PostgreSQL's name or the SQL standard's, as in a cast.
    pub fn named(name: &str) -> Option<PgType> {
        match name.strip_suffix("[]") {
            Some(item) => PgType::named(item).map(PgType::array),
            None if name.eq_ignore_ascii_case("int") => Some(Scalar::Int4.into()),
            None => PgType::all()
                .find(|it| [it.name(), it.standard_name(-1)].contains(&name.to_lowercase())),
        }
    }

    /// `is_local` says whether a timestamp is a local time.
    pub fn of(kind: &DataType, is_local: bool) -> PgType {
        PgType::from(match kind {
            DataType::Boolean => Scalar::Bool,
            DataType::Int8 | DataType::Int16 | DataType::UInt8 => Scalar::Int2,
            DataType::Int32 | DataType::UInt16 => Scalar::Int4,
            _ if kind.is_integer() => Scalar::Int8,
            DataType::Float32 => Scalar::Float4,
            _ if kind.is_floating() => Scalar::Float8,
            _ if kind.is_numeric() => Scalar::Numeric,
            _ if kind.is_binary() => Scalar::Bytea,
            DataType::Date32 | DataType::Date64 => Scalar::Date,
            DataType::Time32(_) | DataType::Time64(_) => Scalar::Time,
            DataType::Timestamp(..) if is_local => Scalar::Timestamp,
            DataType::Timestamp(..) => Scalar::Timestamptz,
            DataType::Duration(_) | DataType::Interval(_) => Scalar::Interval,
            DataType::List(item) if !item.data_type().is_nested() => {
                return PgType::of(item.data_type(), is_local).array();
            }
            DataType::List(_) | DataType::Map(..) | DataType::Struct(_) => Scalar::Json,
            _ => Scalar::Text,
        })
    }

    /// The type of an array with such items.
    pub fn array(self) -> PgType {
        PgType {
            is_array: true,
            ..self
        }
    }

    /// The type of this array's items.
    pub fn item(self) -> PgType {
        self.scalar.into()
    }

    /// The number by which the protocol and the catalog name the type.
    pub fn oid(self) -> u32 {
        let (_, oid, array_oid, ..) = FACTS[self.scalar as usize];
        if self.is_array { array_oid } else { oid }
    }

    /// -1 if it varies.
    pub fn size(self) -> i16 {
        if self.is_array {
            -1
        } else {
            FACTS[self.scalar as usize].3
        }
    }

    /// As in `pg_type`.
    pub fn name(self) -> String {
        format!("{}{:?}", if self.is_array { "_" } else { "" }, self.scalar).to_lowercase()
    }

    /// With the digits that a [`modifier`] gives.
    pub fn standard_name(self, modifier: i32) -> String {
        let digits = match modifier {
            4.. => format!("({},{})", (modifier - 4) >> 16, (modifier - 4) & 0xffff),
            _ => String::new(),
        };
        format!(
            "{}{digits}{}",
            FACTS[self.scalar as usize].4,
            if self.is_array { "[]" } else { "" }
        )
    }
}

/// A decimal's precision and scale in one number, or else -1.
pub fn modifier(kind: &DataType) -> i32 {
    match *kind {
        DataType::Decimal128(precision, scale @ 0..) => {
            (i32::from(precision) << 16) + i32::from(scale) + 4
        }
        _ => -1,
    }
}
