//! The attributes of types and fields.

use super::json::{Json, Properties};
use super::place::Place;
use super::types::Order;
use crate::SchemaError;

/// The attributes that Avro defines for a type. Other attributes are properties.
pub const SCHEMA_KEYS: &[&str] = &[
    "type",
    "name",
    "namespace",
    "doc",
    "aliases",
    "fields",
    "items",
    "values",
    "symbols",
    "size",
];

/// The same for fields.
pub const FIELD_KEYS: &[&str] = &["type", "name", "doc", "aliases", "order", "default"];

pub fn required<'j>(json: &'j Json, key: &str, place: &Place) -> Result<&'j Json, SchemaError> {
    json.get(key)
        .ok_or_else(|| place.error(format!("{key:?} is missing")))
}

pub fn required_name<'j>(json: &'j Json, place: &Place) -> Result<&'j str, SchemaError> {
    json.get("name")
        .and_then(Json::as_text)
        .ok_or_else(|| place.error("\"name\" is missing or not a string"))
}

pub fn order(json: &Json, place: &Place) -> Result<Order, SchemaError> {
    let Some(order) = json.get("order") else {
        return Ok(Order::Ascending);
    };
    match order.as_text().map(str::to_ascii_lowercase).as_deref() {
        Some("ascending") => Ok(Order::Ascending),
        Some("descending") => Ok(Order::Descending),
        Some("ignore") => Ok(Order::Ignore),
        _ => Err(place
            .key("order")
            .error("the order must be \"ascending\", \"descending\" or \"ignore\"")),
    }
}

pub fn aliases<'j>(json: &'j Json, place: &Place) -> Result<Vec<&'j str>, SchemaError> {
    let Some(aliases) = json.get("aliases") else {
        return Ok(Vec::new());
    };
    aliases
        .as_array()
        .and_then(|aliases| aliases.iter().map(Json::as_text).collect())
        .ok_or_else(|| {
            place
                .key("aliases")
                .error("aliases must be an array of strings")
        })
}

pub fn properties(json: &Json, known: &[&str]) -> Properties {
    let Json::Object(members) = json else {
        return Properties::new();
    };
    let others = members
        .iter()
        .filter(|(key, _)| !known.contains(&key.as_str()));
    others
        .map(|(key, value)| (key.clone(), value.clone()))
        .collect()
}
