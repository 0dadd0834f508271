//! Reads the JSON text of a schema or a record into a tree.

use std::mem::replace;

use super::json::Json;
use crate::SchemaError;
use crate::json::document::{NodeId, ROOT, Value};
use crate::json::parse::{Dialect, parse_as};

/// Reads the text of a schema. The error's place is a line and a column.
pub fn read(text: &str) -> Result<Json, SchemaError> {
    read_with(text, |it| Json::Double(it.parse().unwrap_or(f64::NAN)))
}

/// Reads a record, whose numbers keep all their digits.
pub fn read_record(text: &str) -> Result<Json, SchemaError> {
    read_with(text, Json::Fraction)
}

/// `fraction` converts a number with a decimal point or an exponent.
fn read_with(text: &str, fraction: fn(Box<str>) -> Json) -> Result<Json, SchemaError> {
    let nodes = parse_as(Dialect::Avro, text)?.nodes;
    let mut values = vec![Json::Null; nodes.len()];
    // Children come after their parents, so going backwards needs no recursion.
    for (index, node) in nodes.into_iter().enumerate().rev() {
        let mut take = |child: NodeId| replace(&mut values[child as usize], Json::Null);
        values[index] = match node.value {
            Value::Null => Json::Null,
            Value::Bool(value) => Json::Bool(value),
            Value::Number(number) if number.contains(['.', 'e', 'E']) => fraction(number),
            Value::Number(number) => {
                (number.parse()).map_or(Json::BigInteger(number), Json::Integer)
            }
            Value::String(text) => Json::Text(text.into()),
            Value::Array(items) => Json::Array(items.into_iter().map(take).collect()),
            Value::Object(object) => {
                let members = object.members.into_iter();
                let members = members.map(|(name, child)| (name.into(), take(child)));
                Json::Object(Box::new(members.collect()))
            }
        };
    }
    Ok(values.swap_remove(ROOT as usize))
}
