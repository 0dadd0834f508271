//! Normalizes the parts of a schema, for `normalize=true`.

use super::json::{Json, Properties};
use super::logical;
use super::name::Name;
use super::types::{Kind, Primitive, Type, TypeId, Types};

/// Sorts members by their names, within their values too.
pub fn sort_members(members: &mut Properties) {
    members.sort_unstable_keys();
    members.values_mut().for_each(sort);
}

fn sort(value: &mut Json) {
    match value {
        Json::Array(elements) => elements.iter_mut().for_each(sort),
        Json::Object(members) => sort_members(members),
        _ => {}
    }
}

/// Sorted, but a valid logical type comes first, with its precision and scale.
pub fn type_properties(written: &Type) -> Properties {
    let mut properties = written.properties.clone();
    sort_members(&mut properties);
    let first = logical::keys(written);
    let rank = |key: &str| first.iter().position(|it| *it == key).unwrap_or(usize::MAX);
    properties.sort_by_cached_key(|key, _| rank(key));
    properties
}

/// Aliases are sorted as Java gives them: with their namespaces, or a dot if they have none and the type has one.
pub fn alias_order(alias: &Name, name: &Name) -> String {
    match (alias.space(), name.space()) {
        (None, Some(_)) => format!(".{}", alias.full()),
        _ => alias.full().to_owned(),
    }
}

/// Sorts maps, and writes whole numbers with a fraction where the type has one.
pub fn default(mut value: Json, id: TypeId, types: &Types) -> Json {
    sort(&mut value);
    with_fractions(&mut value, id, types);
    value
}

fn with_fractions(value: &mut Json, id: TypeId, types: &Types) {
    match (&types.get(id).kind, &mut *value) {
        (Kind::Primitive(Primitive::Float | Primitive::Double), Json::Integer(number)) => {
            *value = Json::Double(*number as f64);
        }
        (Kind::Array(part), Json::Array(elements)) => {
            for element in elements {
                with_fractions(element, *part, types);
            }
        }
        (Kind::Map(part), Json::Object(members)) => {
            for member in members.values_mut() {
                with_fractions(member, *part, types);
            }
        }
        (Kind::Record(record), Json::Object(members)) => {
            for (name, member) in members.iter_mut() {
                if let Some(field) = record.fields.get(name) {
                    with_fractions(member, field.field_type, types);
                }
            }
        }
        (Kind::Union(branches), value) => {
            if let Some(branch) = branches.iter().find(|it| can_be(value, **it, types)) {
                with_fractions(value, *branch, types);
            }
        }
        _ => {}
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
