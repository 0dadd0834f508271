//! JSON values as Java's Avro library keeps them: properties stay in their order, integers of any size stay whole, and
//! each value is written in one way only.

#![expect(missing_docs, reason = "the names are those of JSON")]

use indexmap::IndexMap;
use std::fmt::Write;

use crate::json::document::write_string;

/// A JSON value.
#[derive(Clone, Debug, PartialEq)]
pub enum Json {
    Null,
    Bool(bool),
    Integer(i64),
    /// The digits of an integer beyond 64 bits.
    BigInteger(Box<str>),
    /// A number that was written with a fraction or an exponent.
    Double(f64),
    /// The same in a record, where all digits may count: as it was written.
    Fraction(Box<str>),
    Text(String),
    Array(Vec<Json>),
    Object(Box<Properties>),
}

/// Members of an object in the order of the text. The order doesn't matter when two are compared.
pub type Properties = IndexMap<String, Json>;

impl From<&str> for Json {
    fn from(text: &str) -> Json {
        Json::Text(text.to_owned())
    }
}

impl Json {
    /// A member of an object. Other values have none.
    pub fn get(&self, key: &str) -> Option<&Json> {
        match self {
            Json::Object(members) => members.get(key),
            _ => None,
        }
    }

    pub fn as_text(&self) -> Option<&str> {
        match self {
            Json::Text(text) => Some(text),
            _ => None,
        }
    }

    pub fn as_array(&self) -> Option<&[Json]> {
        match self {
            Json::Array(elements) => Some(elements),
            _ => None,
        }
    }

    /// An integer that fits into 32 bits.
    pub fn as_i32(&self) -> Option<i32> {
        match self {
            Json::Integer(number) => i32::try_from(*number).ok(),
            _ => None,
        }
    }

    pub fn is_number(&self) -> bool {
        matches!(
            self,
            Json::Integer(_) | Json::BigInteger(_) | Json::Double(_) | Json::Fraction(_)
        )
    }

    /// For messages.
    pub fn kind(&self) -> &'static str {
        match self {
            Json::Null => "null",
            Json::Bool(_) => "a boolean",
            Json::Integer(_) | Json::BigInteger(_) => "an integer",
            Json::Double(_) | Json::Fraction(_) => "a number",
            Json::Text(_) => "a string",
            Json::Array(_) => "an array",
            Json::Object(_) => "an object",
        }
    }

    /// The value without white space.
    pub fn to_text(&self) -> String {
        let mut text = String::new();
        self.write(&mut text);
        text
    }

    /// Appends the value without white space.
    pub fn write(&self, out: &mut String) {
        match self {
            Json::Null => out.push_str("null"),
            Json::Bool(true) => out.push_str("true"),
            Json::Bool(false) => out.push_str("false"),
            Json::Integer(number) => {
                // Writing to a string never fails.
                let _ = write!(out, "{number}");
            }
            Json::BigInteger(digits) | Json::Fraction(digits) => out.push_str(digits),
            Json::Double(number) => write_double(*number, out),
            Json::Text(text) => write_string(text, out),
            Json::Array(elements) => {
                out.push('[');
                for (index, element) in elements.iter().enumerate() {
                    if index > 0 {
                        out.push(',');
                    }
                    element.write(out);
                }
                out.push(']');
            }
            Json::Object(members) => {
                out.push('{');
                for (index, (key, value)) in members.iter().enumerate() {
                    if index > 0 {
                        out.push(',');
                    }
                    write_string(key, out);
                    out.push(':');
                    value.write(out);
                }
                out.push('}');
            }
        }
    }
}

/// Appends a number as Java's `Double.toString` gives it: with an exponent below 0.001 and from 10,000,000 on.
fn write_double(number: f64, out: &mut String) {
    let size = number.abs();
    let _ = if number.is_nan() {
        write!(out, "\"NaN\"")
    } else if number.is_infinite() {
        write!(out, "\"{}Infinity\"", if number < 0.0 { "-" } else { "" })
    } else if size == 0.0 || (1e-3..1e7).contains(&size) {
        write!(out, "{number:?}")
    } else {
        let text = format!("{number:E}");
        match text.split_once('E') {
            Some((digits, exponent)) if !digits.contains('.') => {
                write!(out, "{digits}.0E{exponent}")
            }
            _ => write!(out, "{text}"),
        }
    };
}
