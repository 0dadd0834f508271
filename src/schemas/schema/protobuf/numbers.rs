//! Finds numbers in a record's JSON that the library would round or clamp without an error.

use prost_reflect::{Kind, MessageDescriptor};
use serde_json::Value;

use crate::SchemaError;

/// From here on, a floating-point number can't tell neighbouring integers apart.
const EXACT_INTEGERS_END: f64 = (1_u64 << 53) as f64;

/// Gets a scalar with its type and its path.
type Visitor<'a> = &'a mut dyn FnMut(&Kind, &mut Value, &str) -> Result<(), SchemaError>;

/// Visits the scalars of a message, to which `path` leads.
pub fn visit(
    message: &MessageDescriptor,
    json: &mut Value,
    path: &str,
    visitor: Visitor,
) -> Result<(), SchemaError> {
    let Value::Object(members) = json else {
        // A wrapper, such as Int64Value, is written as its only field.
        let wrapped = message.get_field_by_name("value");
        return wrapped.map_or(Ok(()), |field| visitor(&field.kind(), json, path));
    };
    let packed = members.get("@type").and_then(Value::as_str);
    let packed = packed.and_then(|url| {
        message
            .parent_pool()
            .get_message_by_name(url.rsplit('/').next()?)
    });
    let message = packed.as_ref().unwrap_or(message);
    for (name, value) in members {
        let field = message.get_field_by_json_name(name);
        let Some(field) = field.or_else(|| message.get_field_by_name(name)) else {
            continue;
        };
        let path = format!("{path}/{name}");
        match (field.kind(), value) {
            (Kind::Message(entry), Value::Object(entries)) if field.is_map() => {
                let kind = entry.map_entry_value_field().kind();
                for (key, value) in entries {
                    visit_value(&kind, value, &format!("{path}/{key}"), visitor)?;
                }
            }
            (kind, Value::Array(items)) if field.is_list() => {
                for (index, item) in items.iter_mut().enumerate() {
                    visit_value(&kind, item, &format!("{path}/{index}"), visitor)?;
                }
            }
            (kind, value) => visit_value(&kind, value, &path, visitor)?,
        }
    }
    Ok(())
}

fn visit_value(
    kind: &Kind,
    json: &mut Value,
    path: &str,
    visitor: Visitor,
) -> Result<(), SchemaError> {
    match kind {
        Kind::Message(message) => visit(message, json, path, visitor),
        _ => visitor(kind, json, path),
    }
}

/// `json` is a scalar that the library has accepted.
pub fn check(kind: &Kind, json: &Value, path: &str) -> Result<(), SchemaError> {
    let float = json.as_f64().filter(|_| json.is_f64());
    let is_inexact = float.is_some_and(|it| it.abs() >= EXACT_INTEGERS_END);
    let digits = json
        .as_str()
        .filter(|text| text.contains(|c: char| c.is_ascii_digit()));
    let problem = match kind {
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 | Kind::Uint64 | Kind::Fixed64
            if is_inexact =>
        {
            "the number is out of range, or too large to be exact with a decimal point or an exponent"
        }
        Kind::Float if digits.is_some_and(|it| it.parse().is_ok_and(f32::is_infinite)) => {
            "the number is too large for a float"
        }
        Kind::Double if digits.is_some_and(|it| it.parse().is_ok_and(f64::is_infinite)) => {
            "the number is too large for a double"
        }
        _ => return Ok(()),
    };
    Err(SchemaError::new(problem, path))
}
