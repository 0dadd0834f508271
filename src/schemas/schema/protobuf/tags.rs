//! Tags, which are part of the options `(confluent.message_meta)` and `(confluent.field_meta)`.
//!
//! The path of a message is its name after those of the messages around it, without the package.

use super::names::Names;
use super::normalize::normalize_options;
use super::tree::{File, Setting, Value};
use super::{ProtobufSchema, builtin, printer, visit};
use crate::tags::{Entity, Visitor};

const MESSAGE_META: &str = "confluent.message_meta";
const FIELD_META: &str = "confluent.field_meta";

impl ProtobufSchema {
    pub(crate) fn visit_tags(&self, visitor: Visitor) -> String {
        let mut file = File::clone(&self.tree);
        let package = file.package.take();
        visit::named_messages(&mut file, &mut |message, path| {
            let entity = Entity::record(path);
            visit_meta(&mut message.options, MESSAGE_META, &[entity], visitor);
            for field in &mut message.fields {
                let entity = Entity::field(path, &field.name);
                visit_meta(&mut field.options, FIELD_META, &[entity], visitor);
            }
            for oneof in &mut message.oneofs {
                let in_oneof = format!("{path}.{}", oneof.name);
                for field in &mut oneof.fields {
                    let entities = [path, &in_oneof].map(|path| Entity::field(path, &field.name));
                    visit_meta(&mut field.options, FIELD_META, &entities, visitor);
                }
            }
        });
        printer::print(&File { package, ..file })
    }
}

/// If the tags change, all assignments to the option become one.
fn visit_meta(options: &mut Vec<Setting>, option: &str, entities: &[Entity], visitor: Visitor) {
    let is_meta = |setting: &Setting| {
        let first = &setting.name[0];
        first.is_extension && first.name.trim_start_matches('.') == option
    };
    let mut merged: Vec<Setting> = options.iter().filter(|it| is_meta(it)).cloned().collect();
    normalize_options(&mut merged, &Names::of_pool(builtin::pool()), &[]);
    let mut meta = match merged.pop().map(|setting| setting.value) {
        Some(Value::Map(entries)) => entries,
        _ => Vec::new(),
    };
    let position = meta.iter().position(|(key, _)| key == "tags");
    let before = position.map_or(Vec::new(), |position| texts(meta.remove(position).1));
    let Some(tags) = visitor(entities, &before) else {
        return;
    };
    if !tags.is_empty() {
        let tags = tags.into_iter().map(|tag| Value::Text(tag.into()));
        meta.push(("tags".to_owned(), Value::List(tags.collect())));
    }
    options.retain(|setting| !is_meta(setting));
    if !meta.is_empty() {
        options.push(Setting::extension(option, Value::Map(meta)));
    }
}

fn texts(value: Value) -> Vec<String> {
    match value {
        Value::Text(text) => vec![String::from_utf8_lossy(&text).into_owned()],
        Value::List(values) => values.into_iter().flat_map(texts).collect(),
        _ => Vec::new(),
    }
}
