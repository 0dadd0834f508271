//! Tags, which are a property of records and fields. The path of a record is its name, with or without its namespace.

use super::json::{Json, Properties};
use super::{AvroSchema, read};
use crate::tags::{Entity, PATH_BYTES_MAX, PROPERTY, Visitor};

impl AvroSchema {
    pub(crate) fn visit_tags(&self, visitor: Visitor) -> String {
        // The text was written from a valid schema.
        let mut schema = read::read(&self.text).unwrap_or(Json::Null);
        visit_type(&mut schema, "", visitor);
        schema.to_text()
    }
}

fn visit_type(json: &mut Json, namespace: &str, visitor: Visitor) {
    match json {
        Json::Array(branches) => {
            for branch in branches {
                visit_type(branch, namespace, visitor);
            }
        }
        Json::Object(members) => match members.get("type").and_then(Json::as_text) {
            Some("record" | "error") => visit_record(members, namespace, visitor),
            Some("array") => visit_member(members, "items", namespace, visitor),
            Some("map") => visit_member(members, "values", namespace, visitor),
            _ => {}
        },
        _ => {}
    }
}

fn visit_member(members: &mut Properties, key: &str, namespace: &str, visitor: Visitor) {
    if let Some(member) = members.get_mut(key) {
        visit_type(member, namespace, visitor);
    }
}

fn visit_record(record: &mut Properties, outer: &str, visitor: Visitor) {
    let namespace = text(record, "namespace").unwrap_or_else(|| outer.to_owned());
    let name = text(record, "name").unwrap_or_default();
    let full_name = format!("{namespace}.{name}");
    if full_name.len() > PATH_BYTES_MAX {
        return;
    }
    let paths = [full_name.trim_start_matches('.'), &name];
    visit_tags(record, &paths.map(Entity::record), visitor);
    let Some(Json::Array(fields)) = record.get_mut("fields") else {
        return;
    };
    for field in fields {
        if let Json::Object(field) = field {
            let name = text(field, "name").unwrap_or_default();
            let entities = paths.map(|path| Entity::field(path, &name));
            visit_tags(field, &entities, visitor);
            visit_member(field, "type", &namespace, visitor);
        }
    }
}

fn visit_tags(members: &mut Properties, entities: &[Entity], visitor: Visitor) {
    let before = members
        .get(PROPERTY)
        .and_then(Json::as_array)
        .unwrap_or_default();
    let before = Vec::from_iter(before.iter().filter_map(Json::as_text).map(str::to_owned));
    match visitor(entities, &before) {
        None => None,
        Some(tags) if tags.is_empty() => members.shift_remove(PROPERTY),
        Some(tags) => members.insert(
            PROPERTY.to_owned(),
            Json::Array(tags.into_iter().map(Json::Text).collect()),
        ),
    };
}

fn text(members: &Properties, key: &str) -> Option<String> {
    Some(members.get(key)?.as_text()?.to_owned())
}
