//! [`Type`]: what a topic's column can hold. Definitions of continuous queries store it as JSON.

use std::fmt::{self, Display};
use std::sync::Arc;

use datafusion::arrow::datatypes::{self as arrow, DataType, TimeUnit::Microsecond};
use serde::{Deserialize, Serialize};

/// The greatest precision of a decimal, which has 128 bits.
pub const DECIMAL_DIGITS_MAX: u8 = 38;
/// The length of a day in the unit of times and timestamps.
pub const MICROS_PER_DAY: i64 = 86_400_000_000;

/// Each also allows null.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Type {
    /// True or false.
    Boolean,
    /// A signed integer of 64 bits.
    Bigint,
    /// A float of 64 bits.
    Double,
    /// With its precision and scale.
    Decimal(u8, i8),
    /// Takes any other value as JSON.
    Text,
    /// A sample had only null here. It is text, but takes only strings: numbers would be compared as text.
    Unknown,
    /// Binary data.
    Bytes,
    /// Days since 1970.
    Date,
    /// Microseconds since midnight.
    Time,
    /// Microseconds since 1970, of an instant or a local time.
    Timestamp,
    /// The microseconds between two times. Only the result of a continuous query has such a column.
    Interval,
    /// With the type of its items.
    List(Box<Type>),
    /// Its keys are text.
    Map(Box<Type>),
    /// Named fields.
    Struct(Struct),
}

/// The fields of a record, or of a value within one.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Struct {
    /// The fields, in the order of a row's values.
    pub fields: Vec<Field>,
    /// Whether a query uses it as a whole, so that an unknown member of its JSON would be missing from the result.
    pub is_closed: bool,
}

/// A column, or a field of a struct.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Field {
    /// The name by which queries select the field.
    pub name: String,
    /// The field's type.
    #[serde(rename = "type")]
    pub kind: Type,
    /// Whether the type is a guess from a sample. No value is then converted or rounded to fit it.
    pub is_inferred: bool,
    /// Whether that had integers that a double can't hold.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_large_integers: bool,
    /// Whether its doubles were integers when a continuous query began. The query goes on computing with them as before.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_widened: bool,
    /// A query has declared it without quotes.
    pub ignores_case: bool,
    /// Set if `name` is from an earlier version of the schema.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub current_name: Option<String>,
    /// For a timestamp, if it is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_kind: Option<TimeKind>,
    /// The struct in which a date or a decimal is stored, for a query that names its fields.
    #[serde(skip)]
    pub parts: Option<Type>,
}

/// What a timestamp stands for.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TimeKind {
    /// A point in time, whatever the zone.
    Instant,
    /// A date and a time without a zone.
    Local,
}

impl Field {
    /// A field whose type is certain, and whose name is matched exactly.
    pub fn new(name: impl Into<String>, kind: Type) -> Field {
        Field {
            name: name.into(),
            kind,
            is_inferred: false,
            has_large_integers: false,
            is_widened: false,
            ignores_case: false,
            current_name: None,
            time_kind: None,
            parts: None,
        }
    }

    /// The field, and the same under its former name if it has one.
    pub fn with_former_name(self, former: Option<&str>) -> Vec<Field> {
        let former = former.map(|name| Field {
            name: name.into(),
            current_name: Some(self.name.clone()),
            ..self.clone()
        });
        [self].into_iter().chain(former).collect()
    }

    /// Whether a record's member with this name belongs to the field.
    #[inline]
    pub fn has_name(&self, name: &str) -> bool {
        self.name == name || (self.ignores_case && equal_ignoring_case(&self.name, name))
    }

    /// Arrow's field, which allows null.
    pub fn to_arrow(&self) -> arrow::Field {
        arrow::Field::new(&self.name, self.kind.to_arrow(), true)
    }
}

fn equal_ignoring_case(one: &str, other: &str) -> bool {
    // Σ has another lowercase form at the end of a word.
    let fold = |letter| if letter == 'ς' { 'σ' } else { letter };
    let [one, other] = [one, other].map(|name| name.chars().flat_map(char::to_lowercase).map(fold));
    one.eq(other)
}

impl Struct {
    /// Searches from `expected` on, since records usually have their fields in the same order.
    #[inline]
    pub fn find(&self, name: &str, expected: usize) -> Option<usize> {
        let is_it = |field: &Field| field.has_name(name);
        let (before, after) = self.fields.split_at(expected);
        (after.iter().position(is_it).map(|index| expected + index))
            .or_else(|| before.iter().position(is_it))
    }

    /// Whether it has each of the other's fields, at any depth.
    pub fn has_names_of(&self, other: &Struct) -> bool {
        other.fields.iter().all(|wanted| {
            let found = self.fields.iter().find(|it| wanted.has_name(&it.name));
            found.is_some_and(|it| it.kind.has_names_of(&wanted.kind))
        })
    }

    /// Adds the fields that it lacks, and widens the others.
    pub fn merge(&mut self, fields: Vec<Field>) {
        for field in fields {
            match self.find(&field.name, 0) {
                Some(index) => {
                    let known = &mut self.fields[index];
                    known.time_kind = known.time_kind.filter(|it| Some(*it) == field.time_kind);
                    known.kind.widen(field.kind);
                }
                None => self.fields.push(field),
            }
        }
    }
}

impl Type {
    /// A struct needs a field, so one without any is JSON text.
    pub fn of_fields(fields: impl IntoIterator<Item = Field>) -> Type {
        match Vec::from_iter(fields) {
            fields if fields.is_empty() => Type::Text,
            fields => Type::Struct(Struct {
                fields,
                is_closed: false,
            }),
        }
    }

    /// A struct's fields, and none for any other type.
    pub fn into_fields(self) -> Vec<Field> {
        match self {
            Type::Struct(it) => it.fields,
            _ => Vec::new(),
        }
    }

    fn has_names_of(&self, other: &Type) -> bool {
        match (self, other) {
            (Type::Struct(one), Type::Struct(other)) => one.has_names_of(other),
            (Type::List(one), Type::List(other)) | (Type::Map(one), Type::Map(other)) => {
                one.has_names_of(other)
            }
            _ => true,
        }
    }

    /// Makes it hold the other type's values too.
    pub fn widen(&mut self, other: Type) {
        match (self, other) {
            (one, other) if *one == other => {}
            (Type::Struct(one), Type::Struct(other)) => one.merge(other.fields),
            (Type::List(one), Type::List(other)) | (Type::Map(one), Type::Map(other)) => {
                one.widen(*other)
            }
            (Type::Double, Type::Bigint | Type::Decimal(..)) | (Type::Timestamp, Type::Date) => {}
            (one @ Type::Date, Type::Timestamp) => *one = Type::Timestamp,
            (one @ (Type::Bigint | Type::Decimal(..)), Type::Double) => *one = Type::Double,
            (Type::Decimal(digits, scale), Type::Decimal(_, other)) => {
                (*digits, *scale) = (DECIMAL_DIGITS_MAX, other.max(*scale))
            }
            (Type::Decimal(digits, _), Type::Bigint) => *digits = DECIMAL_DIGITS_MAX,
            (one @ Type::Bigint, Type::Decimal(_, scale)) => {
                *one = Type::Decimal(DECIMAL_DIGITS_MAX, scale)
            }
            (one, _) => *one = Type::Text,
        }
    }

    /// Lets it take any value where the sample had none. That suits a column that is only passed on.
    pub fn accept_unknown(&mut self) {
        match self {
            Type::Unknown => *self = Type::Text,
            Type::List(item) => item.accept_unknown(),
            _ => {}
        }
    }

    /// The struct that it is, or that its items are.
    pub fn inner_struct(&mut self) -> Option<&mut Struct> {
        match self {
            Type::Struct(it) => Some(it),
            Type::List(item) | Type::Map(item) => item.inner_struct(),
            _ => None,
        }
    }

    /// The type of Arrow's arrays with such values.
    pub fn to_arrow(&self) -> DataType {
        match self {
            Type::Boolean => DataType::Boolean,
            Type::Bigint => DataType::Int64,
            Type::Double => DataType::Float64,
            Type::Decimal(precision, scale) => DataType::Decimal128(*precision, *scale),
            Type::Text | Type::Unknown => DataType::Utf8,
            Type::Bytes => DataType::Binary,
            Type::Date => DataType::Date32,
            Type::Time => DataType::Time64(Microsecond),
            Type::Timestamp => DataType::Timestamp(Microsecond, None),
            Type::Interval => DataType::Duration(Microsecond),
            Type::List(item) => DataType::new_list(item.to_arrow(), true),
            Type::Map(value) => {
                let pair = vec![
                    arrow::Field::new("key", DataType::Utf8, false),
                    arrow::Field::new("value", value.to_arrow(), true),
                ];
                DataType::Map(
                    Arc::new(arrow::Field::new_struct("entries", pair, false)),
                    false,
                )
            }
            Type::Struct(it) => DataType::Struct(it.fields.iter().map(Field::to_arrow).collect()),
        }
    }

    /// Like [`Type::from_arrow`], for a whole column of a result.
    pub fn of_result(kind: &DataType) -> Option<Type> {
        match kind {
            DataType::Duration(_) => Some(Type::Interval),
            _ => Type::from_arrow(kind),
        }
    }

    /// The type to which such values can be cast, if there is one.
    pub fn from_arrow(kind: &DataType) -> Option<Type> {
        Some(match kind {
            DataType::Boolean => Type::Boolean,
            _ if kind.is_integer() => Type::Bigint,
            _ if kind.is_floating() => Type::Double,
            &DataType::Decimal128(precision, scale @ 0..) => Type::Decimal(precision, scale),
            DataType::Null | DataType::Utf8 | DataType::LargeUtf8 | DataType::Utf8View => {
                Type::Text
            }
            DataType::Binary | DataType::LargeBinary | DataType::BinaryView => Type::Bytes,
            DataType::Date32 => Type::Date,
            DataType::Time64(_) => Type::Time,
            DataType::Timestamp(..) => Type::Timestamp,
            DataType::List(item) => Type::List(Type::from_arrow(item.data_type())?.into()),
            DataType::Map(pair, _) => Type::Map(
                Type::from_arrow(pair.data_type())?
                    .into_fields()
                    .pop()?
                    .kind
                    .into(),
            ),
            DataType::Struct(fields) => {
                let field = |it: &arrow::FieldRef| {
                    Some(Field::new(it.name(), Type::from_arrow(it.data_type())?))
                };
                Type::of_fields(fields.iter().map(field).collect::<Option<Vec<_>>>()?)
            }
            _ => return None,
        })
    }
}

impl Display for Type {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Type::Unknown => write!(f, "TEXT"),
            Type::Bytes => write!(f, "BYTEA"),
            Type::List(item) => write!(f, "{item}[]"),
            Type::Map(value) => write!(f, "MAP<TEXT, {value}>"),
            Type::Struct(it) => {
                let fields = it
                    .fields
                    .iter()
                    .map(|it| format!("{} {}", it.name, it.kind));
                write!(f, "STRUCT<{}>", Vec::from_iter(fields).join(", "))
            }
            simple => f.write_str(&format!("{simple:?}").to_uppercase()),
        }
    }
}
