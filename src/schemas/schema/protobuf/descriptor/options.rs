//! The options in a descriptor.

use prost_reflect::{DynamicMessage, Kind, MapKey, ReflectMessage, Value as Reflected};

use super::{BYTES, DOUBLE, FLOAT, STRING, number, present, text};
use crate::protobuf::parser;
use crate::protobuf::tree::{Setting, Value, print_float};

/// The parameters that Confluent writes with their value first.
const VALUE_FIRST: [&str; 2] = ["precision", "scale"];

/// Those of a file, a message, an enum and so on.
pub fn options(descriptor: &DynamicMessage) -> Vec<Setting> {
    let Some(options) = present(descriptor, "options").and_then(Reflected::as_message) else {
        return Vec::new();
    };
    let mut settings: Vec<(u32, Setting)> = Vec::new();
    for (field, value) in options.fields() {
        let single = std::slice::from_ref(value);
        for value in value.as_list().unwrap_or(single) {
            let setting = Setting::standard(field.name(), to_value(value, &field.kind()));
            settings.push((rank(options, field.number()), setting));
        }
    }
    settings.sort_by_key(|(rank, _)| *rank);
    let extensions = options.extensions().map(|(extension, value)| {
        Setting::extension(extension.full_name(), to_value(value, &extension.kind()))
    });
    let extensions = extensions.filter(|setting| setting.value != Value::Map(Vec::new()));
    settings
        .into_iter()
        .map(|(_, setting)| setting)
        .chain(extensions)
        .collect()
}

/// Confluent's registry writes some options before others with a lower number.
fn rank(options: &DynamicMessage, number: u32) -> u32 {
    match (options.descriptor().name(), number) {
        // `java_generate_equals_and_hash` and `java_string_check_utf8`, before `optimize_for`.
        ("FileOptions", 20 | 27) => 8,
        // `java_multiple_files`
        ("FileOptions", 10) => 8,
        // `jstype`, before `deprecated`.
        ("FieldOptions", 6) => 2,
        _ => number,
    }
}

/// Also the default value and the name in JSON.
pub fn field_options(descriptor: &DynamicMessage, is_proto3: bool) -> Vec<Setting> {
    let mut settings = options(descriptor);
    if let Some(default) = text(descriptor, "default_value").filter(|_| !is_proto3) {
        let value = match number(descriptor, "type") {
            Some(STRING) => Value::Text(default.into_bytes()),
            Some(BYTES) => Value::Text(parser::unescape(&default)),
            Some(DOUBLE | FLOAT) => Value::from_word(match default.parse::<f64>() {
                Ok(number) if number.is_finite() => print_float(number),
                _ => default,
            }),
            _ => Value::from_word(default),
        };
        settings.push(Setting::standard("default", value));
    }
    if let Some(name) = text(descriptor, "json_name") {
        settings.push(Setting::standard("json_name", Value::Text(name.into())));
    }
    settings
}

fn to_value(value: &Reflected, kind: &Kind) -> Value {
    match value {
        Reflected::Bool(value) => Value::Word(value.to_string()),
        Reflected::I32(number) => Value::Number(number.to_string()),
        Reflected::I64(number) => Value::Number(number.to_string()),
        Reflected::U32(number) => Value::Number(number.to_string()),
        Reflected::U64(number) => Value::Number(number.to_string()),
        Reflected::F32(number) => Value::from_word(print_float((*number).into())),
        Reflected::F64(number) => Value::from_word(print_float(*number)),
        Reflected::String(text) => Value::Text(text.clone().into_bytes()),
        Reflected::Bytes(bytes) => Value::Text(bytes.to_vec()),
        Reflected::EnumNumber(number) => {
            let known = kind.as_enum().and_then(|kind| kind.get_value(*number));
            match known {
                Some(known) => Value::Word(known.name().to_owned()),
                None => Value::Number(number.to_string()),
            }
        }
        Reflected::Message(message) => {
            let fields = message.fields();
            let entry = |(field, value): (prost_reflect::FieldDescriptor, _)| {
                (field.name().to_owned(), to_value(value, &field.kind()))
            };
            Value::Map(fields.map(entry).collect())
        }
        Reflected::List(values) => {
            Value::List(values.iter().map(|value| to_value(value, kind)).collect())
        }
        Reflected::Map(entries) => {
            let mut entries: Vec<_> = entries.iter().collect();
            entries.sort_by(|left, right| left.0.cmp(right.0));
            Value::List(entries.into_iter().map(to_entry).collect())
        }
    }
}

/// All maps in options are from strings to strings.
fn to_entry((key, value): (&MapKey, &Reflected)) -> Value {
    let text = |text: Option<&str>| Value::Text(text.unwrap_or_default().into());
    let mut entry = vec![
        ("key".to_owned(), text(key.as_str())),
        ("value".to_owned(), text(value.as_str())),
    ];
    if key.as_str().is_some_and(|key| VALUE_FIRST.contains(&key)) {
        entry.reverse();
    }
    Value::Map(entry)
}
