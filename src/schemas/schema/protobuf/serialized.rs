//! Writes a schema as an encoded descriptor, as clients in Python and JavaScript want it.

use std::collections::HashSet;

use base64::prelude::{BASE64_STANDARD, Engine};
use prost_reflect::prost::Message;
use prost_reflect::{DynamicMessage, ReflectMessage, Value};

use super::compile::Compiled;
use super::descriptor::{DOUBLE, FLOAT};
use super::strict::written_name;
use super::tree::print_float;
use super::{builtin, names};

/// In base64. Imports that nobody gave are left out, since the client couldn't find them either.
pub fn serialize(schema: &Compiled) -> String {
    let bytes = schema.file.encode_to_vec();
    let decoded = DynamicMessage::decode(builtin::file_descriptor_type(), bytes.as_slice());
    let bytes = match decoded {
        Ok(mut file) => {
            if !schema.missing_imports.is_empty() {
                remove_imports(&mut file, &schema.missing_imports);
            }
            for field in ["message_type", "enum_type", "extension"] {
                clean_fields(&mut file, field);
            }
            file.encode_to_vec()
        }
        Err(_) => bytes,
    };
    BASE64_STANDARD.encode(bytes)
}

fn remove_imports(file: &mut DynamicMessage, missing: &[String]) {
    let missing: HashSet<&str> = missing.iter().map(String::as_str).collect();
    // The lists of public and weak imports have places in the list of all.
    let mut new_places = Vec::new();
    let mut kept = 0;
    let mut imports = take_list(file, "dependency");
    imports.retain(|import| {
        let is_known = !missing.contains(import.as_str().unwrap_or_default());
        new_places.push(is_known.then_some(Value::I32(kept)));
        if is_known {
            kept += 1;
        }
        is_known
    });
    file.set_field_by_name("dependency", Value::List(imports));
    for field in ["public_dependency", "weak_dependency"] {
        let places = take_list(file, field);
        let places = places.iter().filter_map(|place| {
            let place = usize::try_from(place.as_i32()?).ok()?;
            new_places.get(place)?.clone()
        });
        file.set_field_by_name(field, Value::List(places.collect()));
    }
}

/// The compiler gives each field its name in JSON. Only names that the schema sets itself belong into its text, which
/// may be made of this descriptor again.
fn clean_fields(parent: &mut DynamicMessage, field: &str) {
    let mut children = take_list(parent, field);
    for child in children.iter_mut().filter_map(Value::as_message_mut) {
        if child.descriptor().name() == "DescriptorProto" {
            for field in ["field", "nested_type", "enum_type", "extension"] {
                clean_fields(child, field);
            }
            continue;
        }
        if child.descriptor().name() == "EnumDescriptorProto" {
            clean_fields(child, "value");
        }
        if child.has_field_by_name("type_name") && child.has_field_by_name("default_value") {
            restore_name(child, "default_value");
        }
        restore_name(child, "name");
        if has_derived_name(child) {
            child.clear_field_by_name("json_name");
        }
        if let Some(default) = long_default(child) {
            child.set_field_by_name("default_value", Value::String(default));
        }
    }
    parent.set_field_by_name(field, Value::List(children));
}

fn restore_name(descriptor: &mut DynamicMessage, field: &str) {
    if let Some(Value::String(name)) = descriptor.get_field_by_name_mut(field) {
        name.truncate(written_name(name).len());
    }
}

fn has_derived_name(field: &DynamicMessage) -> bool {
    let text = |name| field.get_field_by_name(name);
    let (Some(name), Some(json_name)) = (text("name"), text("json_name")) else {
        return false;
    };
    json_name.as_str() == Some(&names::json_name(name.as_str().unwrap_or_default()))
}

/// A default value with an exponent instead of dozens of digits, which clients refuse.
fn long_default(field: &DynamicMessage) -> Option<String> {
    let default = field.get_field_by_name("default_value")?;
    let digits = default.as_str().filter(|digits| digits.len() > 20)?;
    let kind = field.get_field_by_name("type")?.as_enum_number()?;
    let number = digits.parse::<f64>().ok()?;
    matches!(kind, DOUBLE | FLOAT).then(|| print_float(number))
}

fn take_list(message: &mut DynamicMessage, field: &str) -> Vec<Value> {
    match message.take_field_by_name(field) {
        Some(Value::List(values)) => values,
        _ => Vec::new(),
    }
}
