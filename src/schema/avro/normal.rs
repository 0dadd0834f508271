//! Normalizes the parts of a schema, for `normalize=true`.

use super::json::{Json, Properties};
use super::logical;
use super::name::Name;
use super::types::{Kind, Primitive, Type, TypeId, Types};

/// Properties in the order of their names, within their values too.
pub fn sorted(properties: &Properties) -> Properties {
    let mut sorted = Json::Object(Box::new(properties.clone()));
    sorted.sort();
    match sorted {
        Json::Object(sorted) => *sorted,
        _ => Properties::new(),
    }
}

/// As [`sorted`], but a valid logical type comes first, with its precision and scale.
pub fn type_properties(written: &Type) -> Properties {
    let sorted = sorted(&written.properties);
    let first = logical::keys(written);
    let first = first.iter().filter_map(|key| sorted.get_key_value(*key));
    let first: Properties = first
        .map(|(key, value)| (key.clone(), value.clone()))
        .collect();
    // Keys that are already in `first` keep their position.
    first.into_iter().chain(sorted.clone()).collect()
}

/// Aliases are sorted as Java gives them: with their namespaces, or a dot if they have none and the type has one.
pub fn alias_order(alias: &Name, name: &Name) -> String {
    match (alias.space(), name.space()) {
        (None, Some(_)) => format!(".{}", alias.full()),
        _ => alias.full().to_owned(),
    }
}

/// Sorts maps, and writes whole numbers with a fraction where the type has one.
pub fn default(value: &Json, id: TypeId, types: &Types) -> Json {
    let mut value = value.clone();
    value.sort();
    with_fractions(&mut value, id, types);
    value
}

fn with_fractions(value: &mut Json, id: TypeId, types: &Types) {
    match &types.get(id).kind {
        Kind::Primitive(Primitive::Float | Primitive::Double) => {
            if let Json::Integer(number) = value {
                *value = Json::Double(*number as f64);
            }
        }
        Kind::Array(part) => {
            if let Json::Array(elements) = value {
                elements
                    .iter_mut()
                    .for_each(|element| with_fractions(element, *part, types));
            }
        }
        Kind::Map(part) => {
            if let Json::Object(members) = value {
                members
                    .values_mut()
                    .for_each(|member| with_fractions(member, *part, types));
            }
        }
        Kind::Record(record) => {
            if let Json::Object(members) = value {
                for (name, member) in members.iter_mut() {
                    if let Some(field) = record.fields.get(name) {
                        with_fractions(member, field.field_type, types);
                    }
                }
            }
        }
        Kind::Union(branches) => {
            if let Some(branch) = branches
                .iter()
                .find(|branch| can_be(value, **branch, types))
            {
                with_fractions(value, *branch, types);
            }
        }
        Kind::Primitive(_) | Kind::Fixed(_) | Kind::Enum(_) => {}
    }
}

/// Java takes the first type of a union whose JSON form looks like the value.
fn can_be(value: &Json, id: TypeId, types: &Types) -> bool {
    match (value, &types.get(id).kind) {
        (Json::Integer(_), Kind::Primitive(kind)) => {
            (Primitive::Int..=Primitive::Double).contains(kind)
        }
        (Json::Array(_), Kind::Array(_)) | (Json::Object(_), Kind::Map(_) | Kind::Record(_)) => {
            true
        }
        _ => false,
    }
}
