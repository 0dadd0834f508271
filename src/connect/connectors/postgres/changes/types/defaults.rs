//! The defaults of columns as the defaults of their fields.

use klamm_connect::Value;

use super::{Codec, DataType};

const CLOCKS: [&str; 5] = [
    "CURRENT_TIMESTAMP",
    "CURRENT_TIME",
    "CURRENT_DATE",
    "LOCALTIME",
    "LOCALTIMESTAMP",
];

/// The value of a column's default expression. As in Debezium, only some types have one, and a function such as `now()`
/// counts as the type's zero.
pub fn default(data_type: &DataType, codec: &Codec, expression: &str) -> Option<Value> {
    let computed = match data_type.name.as_str() {
        _ if data_type.is_domain || data_type.is_array || expression.starts_with("NULL::") => {
            return None;
        }
        _ if data_type.labels.is_some() => None,
        "bool" => Some("false"),
        "int2" | "int4" | "int8" | "bit" | "varbit" => Some("0"),
        "float4" | "float8" | "numeric" => Some("0.0"),
        "text" | "varchar" | "bpchar" | "xml" => Some(""),
        "json" | "jsonb" => Some("{}"),
        "uuid" => Some("00000000-0000-0000-0000-000000000000"),
        "date" | "timestamp" | "timestamptz" => Some("1970-01-01"),
        "time" | "interval" => Some("00:00:00"),
        _ => return None,
    };
    let text = match is_call(expression) || CLOCKS.contains(&expression) {
        true => computed?.into(),
        false => first_literal(expression).unwrap_or_else(|| expression.into()),
    };
    codec.parse(&text.into())
}

fn is_call(expression: &str) -> bool {
    let expression = expression.strip_prefix('(').unwrap_or(expression);
    let rest = expression
        .trim_start_matches(|it: char| it.is_ascii_alphanumeric() || it == '_' || it == '.');
    rest.len() < expression.len() && rest.starts_with('(')
}

/// `it's` from `'it''s'::text`.
fn first_literal(expression: &str) -> Option<String> {
    let quoted = expression.split_once('\'')?.1.replace("''", "\0");
    Some(quoted.split_once('\'')?.0.replace('\0', "'"))
}
