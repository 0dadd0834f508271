//! Rewrites a schema that Confluent's registry takes but a Protobuf compiler doesn't.
//!
//! Only what records need has to remain the same. Changed are:
//! - options whose definition nobody gave, and Protobuf's own if they are newer than the compiler: both go
//! - Confluent's own options, which may lack their import, be assigned in parts, or have lists as values
//! - enums of proto3 that don't begin with zero, or lack it
//! - reserved names and numbers, which may be used nevertheless
//! - options behind a single extension number, which `protox-parse` doesn't know
//! - fields whose names are the same in JSON, which get their own names there
//! - enum values that share a number without `allow_alias`, empty oneofs, and labels in oneofs

use std::collections::{HashMap, HashSet};

use prost_reflect::DescriptorPool;

use super::names::{Names, json_name};
use super::normalize::normalize_options;
use super::tree::{Enum, EnumValue, Field, File, Label, Message, Setting, Value};
use super::{builtin, visit};

/// The import for Confluent's options.
const CONFLUENT_META: &str = "confluent/meta.proto";

/// Follows the written name of a field or an enum value that had to be renamed.
pub const RENAMED: &str = "__renamed__";

/// The file means the same for records afterwards.
pub fn strict(file: &mut File) {
    let known = builtin::file_descriptor_type();
    let known = known.parent_pool();
    let mut has_extensions = false;
    visit::options(file, &mut |options, kind| {
        strict_options(options, kind, known);
        has_extensions |= options.iter().any(|option| option.name[0].is_extension);
    });
    if has_extensions {
        file.import(CONFLUENT_META);
    }
    let is_proto3 = file.syntax.as_deref() == Some("proto3");
    strict_enums(&mut file.enums, is_proto3);
    visit::messages(file, &mut |message| {
        message.reserved.clear();
        let oneofs = &mut message.oneofs;
        oneofs.retain(|oneof| !oneof.fields.is_empty() || !oneof.groups.is_empty());
        for field in oneofs.iter_mut().flat_map(|oneof| &mut oneof.fields) {
            field.label.take_if(|label| *label == Label::Optional);
        }
        separate_names(message, is_proto3);
        strict_enums(&mut message.enums, is_proto3);
        for item in &mut message.extensions {
            for range in &mut item.ranges {
                range.is_range |= !item.options.is_empty();
            }
        }
    });
}

/// Leaves only the options that say how records are encoded. The others may be repeated, or have values of a wrong type.
pub fn remove_inessential_options(file: &mut File) {
    visit::options(file, &mut |options, _| {
        let mut essential = vec!["packed", "map_entry", "allow_alias", "json_name"];
        options.retain(|option| {
            let position = essential.iter().position(|name| option.is_standard(name));
            position
                .map(|position| essential.swap_remove(position))
                .is_some()
        });
    });
}

/// The name that a field or an enum value has in the schema's text.
pub fn written_name(compiled: &str) -> &str {
    compiled
        .rsplit_once(RENAMED)
        .map_or(compiled, |(written, _)| written)
}

/// In proto3 the compiler also refuses names that differ only in underscores and letter case.
fn separate_names(message: &mut Message, is_proto3: bool) {
    let mut uses: HashMap<Vec<u8>, usize> = HashMap::new();
    for field in message.all_fields() {
        *uses.entry(name_in_json(field)).or_default() += 1;
    }
    let (mut written, mut folded) = (HashSet::new(), HashSet::new());
    for field in message.all_fields() {
        // The very same name twice remains an error.
        if !written.insert(field.name.clone()) {
            continue;
        }
        let in_json = name_in_json(field);
        let is_ambiguous = uses[&in_json] > 1;
        let is_similar = is_proto3 && !folded.insert(field.name.replace('_', "").to_lowercase());
        if is_ambiguous {
            let own = Value::Text(field.name.clone().into());
            set(&mut field.options, "json_name", own);
        } else if is_similar {
            set(&mut field.options, "json_name", Value::Text(in_json));
        }
        if is_similar {
            field.name = format!("{}{RENAMED}{}", field.name, field.number);
        }
    }
}

fn name_in_json(field: &Field) -> Vec<u8> {
    let option = field.options.iter().find(|it| it.is_standard("json_name"));
    match option.map(|option| &option.value) {
        Some(Value::Text(name)) => name.clone(),
        _ => json_name(&field.name).into(),
    }
}

/// Gives one of Protobuf's own options this value alone.
fn set(options: &mut Vec<Setting>, name: &str, value: Value) {
    options.retain(|option| !option.is_standard(name));
    options.push(Setting::standard(name, value));
}

fn strict_enums(enums: &mut [Enum], is_proto3: bool) {
    for item in enums {
        item.reserved.clear();
        let numbers: HashSet<i32> = item.values.iter().map(|value| value.number).collect();
        if numbers.len() < item.values.len() {
            set(&mut item.options, "allow_alias", Value::Word("true".into()));
        }
        if is_proto3 && !numbers.is_empty() && !numbers.contains(&0) {
            item.values.push(EnumValue {
                name: format!("{}_ZERO_", item.name),
                number: 0,
                options: Vec::new(),
            });
        }
        if is_proto3 {
            item.values.sort_by_key(|value| value.number != 0);
        }
    }
}

/// `known` has the types of options, with Confluent's.
fn strict_options(options: &mut Vec<Setting>, kind: &str, known: &DescriptorPool) {
    let kind = known.get_message_by_name(&format!("google.protobuf.{kind}"));
    let is_field = |name: &str| {
        let field = kind.as_ref().and_then(|kind| kind.get_field_by_name(name));
        field.is_some() || matches!(name, "default" | "json_name")
    };
    options.retain(|option| {
        let first = &option.name[0];
        !option.is_custom() && (first.is_extension || is_field(&first.name))
    });
    normalize_options(options, &Names::of_pool(known), &[]);
    for part in options.iter_mut().map(|option| &mut option.name[0]) {
        // In a package such as `io.confluent`, a name without a dot would mean another option.
        if part.is_extension && !part.name.starts_with('.') {
            part.name.insert(0, '.');
        }
    }
}
