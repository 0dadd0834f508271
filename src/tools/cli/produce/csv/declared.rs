//! The types that a schema gives to columns. They win over what the cells look like.

use std::collections::HashMap;

use klamm_schema::Schema;
use klamm_schema::avro::model::{Kind, Primitive, TypeId, Types};
use klamm_schema::json::Part;
use klamm_value::Logical;

use super::types::Type;

/// References may form a cycle, or branch at each step.
const PARTS_MAX: usize = 64;

/// By name. `None` if the cells have to show the type, since the field takes several.
pub type Fields = HashMap<String, Option<Type>>;

/// `None` if the schema has no fields.
pub fn fields(schema: &Schema) -> Option<Fields> {
    Some(match schema {
        Schema::Avro(schema) => {
            let types = schema.types();
            let Kind::Record(record) = &types.get(schema.root()).kind else {
                return None;
            };
            record
                .fields
                .iter()
                .map(|(name, it)| (name.clone(), of_avro(types, it.field_type)))
                .collect()
        }
        Schema::Protobuf(schema) => {
            let message = schema.message(&[0]).ok()?;
            let fields = message.fields().flat_map(|it| {
                [it.name(), it.json_name()].map(|name| (name.to_owned(), of_protobuf(it.kind())))
            });
            fields.collect()
        }
        Schema::Json(schema) => {
            let outline = schema.outline().ok()?;
            let parts = expanded(outline.root(), &["allOf"]).into_iter();
            let properties = parts
                .filter_map(|it| it.get("properties"))
                .flat_map(Part::members);
            properties
                .map(|(name, it)| (name.to_owned(), of_json(it)))
                .collect()
        }
    })
}

fn of_avro(types: &Types, id: TypeId) -> Option<Type> {
    let known = types.get(id);
    Some(match (known.logical(), &known.kind) {
        (Some(Logical::Decimal { .. } | Logical::BigDecimal), _) => Type::Decimal,
        (Some(time), Kind::Primitive(Primitive::Int | Primitive::Long)) => Type::Time(time),
        (_, Kind::Primitive(Primitive::Int | Primitive::Long)) => Type::Integer,
        (_, Kind::Primitive(Primitive::Float | Primitive::Double)) => Type::Float,
        (_, Kind::Primitive(Primitive::Boolean)) => Type::Flag,
        (_, Kind::Union(branches)) => {
            match Vec::from_iter(branches.iter().filter(|it| !types.is_null(**it)))[..] {
                [only] => match of_avro(types, *only)? {
                    Type::RequiredText if branches.len() > 1 => Type::Text,
                    other => other,
                },
                _ => return None,
            }
        }
        (_, Kind::Primitive(Primitive::Null)) => Type::Text,
        _ => Type::RequiredText,
    })
}

fn of_protobuf(kind: prost_reflect::Kind) -> Option<Type> {
    use prost_reflect::Kind::*;
    match kind {
        String | Bytes => Some(Type::Text),
        Bool => Some(Type::Flag),
        Float | Double => Some(Type::Float),
        Message(it) if it.parent_file().name() == "google/protobuf/wrappers.proto" => {
            of_protobuf(it.get_field(1)?.kind())
        }
        Message(_) | Enum(_) => None,
        _ => Some(Type::Integer),
    }
}

fn of_json(property: Part<'_>) -> Option<Type> {
    let mut names = Vec::new();
    for part in expanded(property, &["allOf", "anyOf", "oneOf"]) {
        let types = part
            .get("type")
            .into_iter()
            .flat_map(|it| it.items().chain([it]));
        names.extend(types.filter_map(Part::as_str));
        let has_texts = part
            .get("enum")
            .is_some_and(|it| it.items().all(|it| it.as_str().is_some()));
        names.extend(has_texts.then_some("string"));
    }
    let is_nullable = names.contains(&"null");
    names.retain(|it| *it != "null");
    names.dedup();
    match names[..] {
        ["string"] if is_nullable => Some(Type::Text),
        ["string"] => Some(Type::RequiredText),
        ["integer"] => Some(Type::Integer),
        ["number"] => Some(Type::Decimal),
        ["boolean"] => Some(Type::Flag),
        _ => None,
    }
}

/// The part, and those that it refers to or lists under these keywords.
fn expanded<'a>(part: Part<'a>, keywords: &[&str]) -> Vec<Part<'a>> {
    let mut parts = vec![part];
    for index in 0..PARTS_MAX {
        let Some(&part) = parts.get(index) else { break };
        let listed = keywords
            .iter()
            .filter_map(|it| part.get(it))
            .flat_map(Part::items);
        parts.extend(listed.chain(part.target()));
    }
    parts
}
