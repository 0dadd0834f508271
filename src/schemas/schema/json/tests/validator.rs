//! A small validator, which decides whether a rule of compatibility told the truth.

use serde_json::{Map, Value};

/// Knows the keywords of draft 7 that `random` makes.
pub(super) fn accepts(schema: &Value, value: &Value) -> bool {
    let Value::Object(keywords) = schema else {
        return schema == &Value::Bool(true);
    };
    keywords.iter().all(|(keyword, limit)| {
        accepts_type(keyword, limit, value)
            && accepts_combination(keyword, limit, value)
            && match value {
                Value::String(text) => accepts_string(keyword, limit, text),
                Value::Number(number) => accepts_number(keyword, limit, number.as_f64()),
                Value::Array(items) => accepts_array(keywords, keyword, limit, items),
                Value::Object(members) => accepts_object(keywords, keyword, limit, members),
                _ => true,
            }
    })
}

fn accepts_type(keyword: &str, limit: &Value, value: &Value) -> bool {
    let is_of = |name: &Value| match name.as_str() {
        Some("null") => value.is_null(),
        Some("boolean") => value.is_boolean(),
        Some("string") => value.is_string(),
        Some("number") => value.is_number(),
        Some("integer") => value.as_f64().is_some_and(|number| number.fract() == 0.0),
        Some("array") => value.is_array(),
        Some("object") => value.is_object(),
        _ => false,
    };
    match (keyword, limit) {
        ("type", Value::Array(names)) => names.iter().any(is_of),
        ("type", name) => is_of(name),
        ("enum", values) => values
            .as_array()
            .is_some_and(|values| values.contains(value)),
        ("const", constant) => constant == value,
        _ => true,
    }
}

fn accepts_combination(keyword: &str, limit: &Value, value: &Value) -> bool {
    let count = || {
        let schemas = limit.as_array().into_iter().flatten();
        schemas.filter(|schema| accepts(schema, value)).count()
    };
    match keyword {
        "allOf" => Some(count()) == limit.as_array().map(Vec::len),
        // The rules don't ask whether a value fits two of them.
        "anyOf" | "oneOf" => count() > 0,
        "not" => !accepts(limit, value),
        _ => true,
    }
}

/// For `maxLength` and its like, whose second word is `what`.
fn is_within(keyword: &str, what: &str, limit: &Value, count: usize) -> bool {
    let limit = || limit.as_u64().unwrap_or(0) as usize;
    match keyword.strip_suffix(what) {
        Some("max") => count <= limit(),
        Some("min") => count >= limit(),
        _ => true,
    }
}

fn accepts_string(keyword: &str, limit: &Value, text: &str) -> bool {
    is_within(keyword, "Length", limit, text.chars().count())
}

fn accepts_number(keyword: &str, limit: &Value, number: Option<f64>) -> bool {
    let (Some(number), Some(limit)) = (number, limit.as_f64()) else {
        return true;
    };
    match keyword {
        "maximum" => number <= limit,
        "minimum" => number >= limit,
        "exclusiveMaximum" => number < limit,
        "exclusiveMinimum" => number > limit,
        "multipleOf" => (number / limit).fract() == 0.0,
        _ => true,
    }
}

fn accepts_array(
    keywords: &Map<String, Value>,
    keyword: &str,
    limit: &Value,
    items: &[Value],
) -> bool {
    let tuple = keywords.get("items").and_then(Value::as_array);
    match (keyword, limit) {
        ("items", Value::Array(tuple)) => {
            let mut pairs = tuple.iter().zip(items);
            pairs.all(|(schema, item)| accepts(schema, item))
        }
        ("items", schema) => items.iter().all(|item| accepts(schema, item)),
        ("additionalItems", schema) => {
            let length = tuple.map_or(items.len(), Vec::len);
            items.iter().skip(length).all(|item| accepts(schema, item))
        }
        ("uniqueItems", Value::Bool(true)) => {
            let mut positions = 0..items.len();
            positions.all(|position| !items[..position].contains(&items[position]))
        }
        _ => is_within(keyword, "Items", limit, items.len()),
    }
}

fn accepts_object(
    keywords: &Map<String, Value>,
    keyword: &str,
    limit: &Value,
    members: &Map<String, Value>,
) -> bool {
    let has = |name: &Value| name.as_str().is_some_and(|name| members.contains_key(name));
    let has_all = |names: &Value| names.as_array().into_iter().flatten().all(has);
    match (keyword, limit) {
        ("properties", Value::Object(schemas)) => {
            let mut schemas = schemas.iter();
            schemas
                .all(|(name, schema)| members.get(name).is_none_or(|value| accepts(schema, value)))
        }
        ("additionalProperties", schema) => {
            let listed = keywords.get("properties").and_then(Value::as_object);
            let is_listed = |name: &String| listed.is_some_and(|listed| listed.contains_key(name));
            let mut others = members.iter().filter(|(name, _)| !is_listed(name));
            others.all(|(_, value)| accepts(schema, value))
        }
        ("required", names) => has_all(names),
        ("dependencies", Value::Object(dependencies)) => {
            let mut active = dependencies
                .iter()
                .filter(|(name, _)| members.contains_key(*name));
            active.all(|(_, dependency)| match dependency {
                Value::Array(_) => has_all(dependency),
                schema => accepts(schema, &Value::Object(members.clone())),
            })
        }
        _ => is_within(keyword, "Properties", limit, members.len()),
    }
}
