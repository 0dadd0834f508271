//! [`Value`]: one cell of a row.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::hash::{Hash, Hasher};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// One value for each column.
pub type Row = Vec<Value<'static>>;

/// The column's type says what it means. Both the short names and the order of the variants are stored.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Value<'a> {
    /// A missing value of any type.
    #[default]
    #[serde(rename = "n")]
    Null,
    /// True or false.
    #[serde(rename = "b")]
    Boolean(bool),
    /// Also a date or a time, in its type's unit.
    #[serde(rename = "i")]
    Integer(i64),
    /// A double.
    #[serde(rename = "f")]
    Float(Float),
    /// Without its point.
    #[serde(rename = "d")]
    Decimal(i128),
    /// Text, which may be borrowed from a record.
    #[serde(rename = "t")]
    Text(Cow<'a, str>),
    /// Binary data.
    #[serde(rename = "x")]
    Bytes(Box<Bytes>),
    /// A list's items, a struct's fields, or a map's pairs.
    #[serde(rename = "l")]
    List(Vec<Value<'a>>),
}

/// Has a total order, in which NaN equals itself.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Float(pub f64);

impl Ord for Float {
    #[inline]
    fn cmp(&self, other: &Float) -> Ordering {
        self.0.total_cmp(&other.0)
    }
}

impl PartialOrd for Float {
    #[inline]
    fn partial_cmp(&self, other: &Float) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Float {
    #[inline]
    fn eq(&self, other: &Float) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Float {}

impl Hash for Float {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.0.to_bits().hash(state);
    }
}

impl<'a> Value<'a> {
    /// A [`Value::Float`].
    #[inline]
    pub fn float(number: f64) -> Self {
        Value::Float(Float(number))
    }

    /// A [`Value::Text`].
    pub fn text(text: impl Into<Cow<'a, str>>) -> Self {
        Value::Text(text.into())
    }

    /// A [`Value::Bytes`] with a copy of the bytes.
    pub fn bytes(bytes: &[u8]) -> Self {
        Value::Bytes(Bytes::copy_from_slice(bytes).into())
    }

    /// The bytes as text. Text in another encoding keeps its ASCII, and binary data is hexadecimal.
    pub fn readable(bytes: &'a [u8]) -> Self {
        let is_binary = |byte: &u8| byte.is_ascii_control() && !byte.is_ascii_whitespace();
        match str::from_utf8(bytes) {
            Ok(text) => Value::text(text),
            Err(_) if bytes.iter().any(is_binary) || !bytes.iter().any(u8::is_ascii) => {
                Value::text(hexadecimal(bytes))
            }
            Err(_) => Value::text(String::from_iter(
                bytes
                    .utf8_chunks()
                    .map(|it| format!("{}{}", it.valid(), it.invalid().escape_ascii())),
            )),
        }
    }

    /// Whether the value is [`Value::Null`].
    #[inline]
    pub fn is_null(&self) -> bool {
        matches!(self, Value::Null)
    }

    /// `None` unless the value is a [`Value::Integer`].
    #[inline]
    pub fn as_integer(&self) -> Option<i64> {
        match self {
            Value::Integer(number) => Some(*number),
            _ => None,
        }
    }

    /// `None` unless the value is a [`Value::Text`].
    #[inline]
    pub fn as_text(&self) -> Option<&str> {
        match self {
            Value::Text(text) => Some(text),
            _ => None,
        }
    }

    /// None unless it is a list.
    #[inline]
    pub fn items(&self) -> &[Value<'a>] {
        match self {
            Value::List(items) => items,
            _ => &[],
        }
    }

    /// Copies any borrowed text.
    pub fn into_owned(self) -> Value<'static> {
        match self {
            Value::Null => Value::Null,
            Value::Boolean(it) => Value::Boolean(it),
            Value::Integer(it) => Value::Integer(it),
            Value::Float(it) => Value::Float(it),
            Value::Decimal(it) => Value::Decimal(it),
            Value::Text(it) => Value::text(it.into_owned()),
            Value::Bytes(it) => Value::Bytes(it),
            Value::List(it) => Value::List(it.into_iter().map(Value::into_owned).collect()),
        }
    }

    /// For keys, in which -0 and 0 are the same.
    #[inline]
    pub fn normalized(self) -> Self {
        match self {
            Value::Float(Float(number)) => Value::float(number + 0.0),
            Value::List(items) => Value::List(items.into_iter().map(Value::normalized).collect()),
            other => other,
        }
    }

    /// An estimate of its memory, which is also more than its stored form takes.
    #[inline]
    pub fn size(&self) -> usize {
        size_of::<Value>()
            + match self {
                Value::Text(text) => text.len(),
                Value::Bytes(bytes) => bytes.len(),
                Value::List(items) => Value::size_of_all(items),
                _ => 0,
            }
    }

    /// The sum of the values' [sizes](Self::size).
    #[inline]
    pub fn size_of_all(values: &[Value<'_>]) -> usize {
        values.iter().map(Value::size).sum()
    }

    /// Appends bytes that sort like the values of one type, and of which none is a prefix of another. They never begin with 0 or 255.
    pub fn write_sortable(&self, out: &mut Vec<u8>) {
        let write_bytes = |bytes: &[u8], out: &mut Vec<u8>| {
            for byte in bytes {
                out.push(*byte);
                out.extend((*byte == 0).then_some(1));
            }
            out.extend([0, 0]);
        };
        out.push(if self.is_null() { 1 } else { 2 });
        match self {
            Value::Null => {}
            Value::Boolean(it) => out.push((*it).into()),
            Value::Integer(it) => out.extend((it ^ i64::MIN).to_be_bytes()),
            Value::Decimal(it) => out.extend((it ^ i128::MIN).to_be_bytes()),
            Value::Float(Float(it)) => {
                let bits = it.to_bits() as i64;
                out.extend((bits ^ ((bits >> 63) | i64::MIN)).to_be_bytes());
            }
            Value::Text(it) => write_bytes(it.as_bytes(), out),
            Value::Bytes(it) => write_bytes(it, out),
            Value::List(items) => {
                items.iter().for_each(|it| it.write_sortable(out));
                out.push(0);
            }
        }
    }

    /// Appends the text of [`Self::to_json`].
    pub fn write_json(&self, out: &mut Vec<u8>) {
        let Value::List(items) = self else {
            return serde_json::to_writer(out, &self.to_json()).expect("memory can be written");
        };
        out.push(b'[');
        for (index, item) in items.iter().enumerate() {
            out.extend((index > 0).then_some(b','));
            item.write_json(out);
        }
        out.push(b']');
    }

    /// Without regard to its column's type, so times and decimals are integers.
    pub fn to_json(&self) -> serde_json::Value {
        match self {
            Value::Null => serde_json::Value::Null,
            Value::Boolean(it) => (*it).into(),
            Value::Integer(it) => (*it).into(),
            Value::Float(Float(it)) if it.is_finite() => (*it).into(),
            Value::Float(Float(it)) if it.is_nan() => format!("NaN {:x}", it.to_bits()).into(),
            Value::Float(Float(it)) => it.to_string().into(),
            Value::Decimal(it) => it.to_string().into(),
            Value::Text(it) => it.as_ref().into(),
            Value::Bytes(it) => hexadecimal(it).into(),
            Value::List(items) => items.iter().map(Value::to_json).collect(),
        }
    }
}

/// As PostgreSQL writes bytes.
fn hexadecimal(bytes: &[u8]) -> String {
    format!("\\x{}", hex::encode(bytes))
}
