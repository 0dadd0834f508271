//! The columns that a JSON Schema describes.

use klamm_converters::connect_schema;
use klamm_schema::json::{JsonSchema, Part};
use klamm_sql_data::{Field, TimeKind, Type};

use super::markers::SQL_TYPE;
use super::{Nesting, connect};

pub fn type_of(schema: &JsonSchema) -> Type {
    if let Some(schema) = connect_schema(schema) {
        return connect::field_of("", &schema).kind;
    }
    schema
        .outline()
        .map_or(Type::Text, |it| translate(it.root(), &mut Nesting::new()))
}

/// A type that holds the values of the schema itself, and of all that it combines.
fn translate<'a>(part: Part<'a>, nesting: &mut Nesting<Part<'a>>) -> Type {
    nesting.enter(part, |nesting| {
        let combined = ["allOf", "anyOf", "oneOf"]
            .into_iter()
            .filter_map(|it| part.get(it));
        let others = combined
            .flat_map(Part::items)
            .chain(part.target())
            .filter(|it| says_type(*it));
        let mut kinds = Vec::from_iter(
            type_names(part)
                .into_iter()
                .map(|name| of_name(name, part, nesting)),
        );
        // An object without properties may get them from the others.
        kinds.retain(|it| *it != Type::Text || type_names(part) != ["object"]);
        kinds.extend(others.map(|it| translate(it, nesting)));
        let widest = kinds.into_iter().reduce(|mut one, other| {
            one.widen(other);
            one
        });
        widest.unwrap_or(Type::Text)
    })
}

/// Whether it is more than `null`, or a constraint such as `required`.
fn says_type(part: Part<'_>) -> bool {
    let keywords = ["$ref", "allOf", "anyOf", "oneOf", "enum", "const"];
    !type_names(part).is_empty() || keywords.iter().any(|it| part.get(it).is_some())
}

fn type_names(part: Part<'_>) -> Vec<&str> {
    match part.get("type") {
        Some(names) => names
            .items()
            .chain([names])
            .filter_map(Part::as_str)
            .filter(|it| *it != "null")
            .collect(),
        None => Vec::from_iter(part.get("properties").map(|_| "object")),
    }
}

fn of_name<'a>(name: &str, part: Part<'a>, nesting: &mut Nesting<Part<'a>>) -> Type {
    if let Some(exact) = part
        .get(SQL_TYPE)
        .and_then(|it| serde_json::from_str(&it.to_json()).ok())
    {
        return exact;
    }
    let mut inner = |keyword| {
        part.get(keyword)
            .map_or(Type::Text, |it| translate(it, nesting))
    };
    match (name, part.get("format").and_then(Part::as_str)) {
        ("boolean", _) => Type::Boolean,
        ("integer", _) => Type::Bigint,
        ("number", _) => Type::Double,
        ("string", Some("date-time")) => Type::Timestamp,
        ("string", Some("date")) => Type::Date,
        ("array", _) if part.get("prefixItems").is_none() => Type::List(inner("items").into()),
        ("object", _) => match part.get("properties") {
            Some(properties) => Type::of_fields(
                properties
                    .members()
                    .map(|(name, it)| field(name, it, translate(it, nesting))),
            ),
            None if part.get("additionalProperties").is_some_and(says_type) => {
                Type::Map(inner("additionalProperties").into())
            }
            None => Type::Text,
        },
        _ => Type::Text,
    }
}

/// A `date-time` always has an offset.
fn field(name: &str, part: Part<'_>, kind: Type) -> Field {
    let time_kind = part
        .get(SQL_TYPE)
        .map_or(TimeKind::Instant, |_| TimeKind::Local);
    Field {
        time_kind: (kind == Type::Timestamp).then_some(time_kind),
        ..Field::new(name, kind)
    }
}
