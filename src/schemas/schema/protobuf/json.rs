//! Records between Protobuf's binary encoding and its JSON.
//!
//! The library refuses to print a whole message if one value in it has no JSON form, such as an `Any` of an unknown type
//! or a `Timestamp` beyond the year 9999. So it prints only single well-known types here, and one that it refuses is
//! shown by its fields.

use base64::prelude::{BASE64_STANDARD, Engine};
use prost_reflect::prost::Message;
use prost_reflect::{DynamicMessage, Kind, MapKey, MessageDescriptor, ReflectMessage, Value};
use serde::Serialize;
use serde_path_to_error::{Path, Segment, Track};

use super::validate::validate;
use super::{enum_value, logical, numbers, written_name};
use crate::SchemaError;
use crate::json::document::escape_step;

const ANY: &str = "google.protobuf.Any";
const NULL_VALUE: &str = "google.protobuf.NullValue";

/// The messages besides `Any` whose JSON isn't an object of their fields.
const SPECIAL: [&str; 16] = [
    "BoolValue",
    "BytesValue",
    "DoubleValue",
    "Duration",
    "Empty",
    "FieldMask",
    "FloatValue",
    "Int32Value",
    "Int64Value",
    "ListValue",
    "StringValue",
    "Struct",
    "Timestamp",
    "UInt32Value",
    "UInt64Value",
    "Value",
];

/// The library limits how deep a message is, but each `Any` holds a message of its own. Deeper ones stay packed.
const UNPACKED_DEPTH_MAX: usize = 32;

/// Returns the JSON text, on one line. It has all fields, also those with their default value.
pub fn decode(
    message: &MessageDescriptor,
    data: &[u8],
    interprets: bool,
) -> Result<String, SchemaError> {
    let message = DynamicMessage::decode(message.clone(), data);
    let message = message.map_err(|error| SchemaError::new(error.to_string(), "/"))?;
    let mut printer = Printer {
        interprets,
        ..Printer::default()
    };
    printer.message(&message);
    Ok(printer.json)
}

/// The bytes of the message that the JSON text describes.
pub fn encode(descriptor: &MessageDescriptor, json: &str) -> Result<Vec<u8>, SchemaError> {
    let mut tree = serde_json::from_str(json);
    let renamed = tree
        .as_mut()
        .ok()
        .and_then(|tree| with_compiled_symbols(descriptor, tree));
    let mut reader = serde_json::Deserializer::from_str(renamed.as_deref().unwrap_or(json));
    let mut track = Track::new();
    let tracked = serde_path_to_error::Deserializer::new(&mut reader, &mut track);
    let message = DynamicMessage::deserialize(descriptor.clone(), tracked);
    let message = message.and_then(|message| reader.end().map(|()| message));
    let message = message.map_err(|error| located(&error, &track.path()))?;
    let mut tree = tree.map_err(|error| located(&error, &Track::new().path()))?;
    numbers::visit(descriptor, &mut tree, "", &mut |kind, json, path| {
        numbers::check(kind, json, path)
    })?;
    let data = message.encode_to_vec();
    // The library doesn't check that required fields are there.
    validate(descriptor, &data)?;
    Ok(data)
}

/// The JSON text with the names by which the library knows its enum values, if any of them differs.
fn with_compiled_symbols(
    descriptor: &MessageDescriptor,
    tree: &mut serde_json::Value,
) -> Option<String> {
    let mut is_changed = false;
    let visited = numbers::visit(descriptor, tree, "", &mut |kind, json, _| {
        let value = kind
            .as_enum()
            .and_then(|known| enum_value(known, json.as_str()?));
        if let Some(value) = value.filter(|it| *json != it.name()) {
            (*json, is_changed) = (value.name().into(), true);
        }
        Ok(())
    });
    (visited.is_ok() && is_changed).then(|| tree.to_string())
}

/// At its line and column if the text is no JSON, and otherwise at its field.
fn located(error: &serde_json::Error, path: &Path) -> SchemaError {
    let (line, column) = (error.line(), error.column());
    let message = error.to_string();
    let message = message.trim_end_matches(&format!(" at line {line} column {column}"));
    if !error.is_data() {
        return SchemaError::new(message, format!("line {line}, column {column}"));
    }
    let steps = path.iter().filter_map(|step| match step {
        Segment::Seq { index } => Some(index.to_string()),
        Segment::Map { key } => Some(escape_step(key)),
        _ => None,
    });
    SchemaError::new(message, format!("/{}", Vec::from_iter(steps).join("/")))
}

#[derive(Default)]
struct Printer {
    json: String,
    /// How many messages are open.
    depth: usize,
    /// See [`Schema::interpret`](crate::Schema::interpret).
    interprets: bool,
}

impl Printer {
    fn message(&mut self, message: &DynamicMessage) {
        if let Some(json) = special(message) {
            return self.json.push_str(&json);
        }
        let as_text =
            || logical::of_message(&message.descriptor())?.print(&logical::read(message)?);
        if let Some(text) = self.interprets.then(as_text).flatten() {
            return self.plain(text);
        }
        self.depth += 1;
        self.json.push('{');
        match message.descriptor().full_name() {
            ANY => self.any(message),
            _ => self.fields(message),
        }
        self.json.push('}');
        self.depth -= 1;
    }

    /// A message that can't be unpacked is shown as its bytes.
    fn any(&mut self, any: &DynamicMessage) {
        let (Some(url), Some(value)) = (any.get_field_by_number(1), any.get_field_by_number(2))
        else {
            return self.fields(any);
        };
        self.member("@type", &url, &Kind::String);
        let unpack = || {
            let (_, name) = url.as_str()?.rsplit_once('/')?;
            let descriptor = any.descriptor().parent_pool().get_message_by_name(name)?;
            DynamicMessage::decode(descriptor, value.as_bytes()?.clone()).ok()
        };
        match (self.depth <= UNPACKED_DEPTH_MAX).then(unpack).flatten() {
            Some(inner) if is_special(&inner) || inner.descriptor().full_name() == ANY => {
                self.key("value");
                self.message(&inner);
            }
            Some(inner) => self.fields(&inner),
            None => self.member("value", &value, &Kind::Bytes),
        }
    }

    fn fields(&mut self, message: &DynamicMessage) {
        for field in message.descriptor().fields() {
            if !field.supports_presence() || message.has_field(&field) {
                let name = if self.interprets {
                    field.name()
                } else {
                    field.json_name()
                };
                self.member(name, &message.get_field(&field), &field.kind());
            }
        }
        for (extension, value) in message.extensions() {
            self.member(extension.json_name(), value, &extension.kind());
        }
    }

    fn member(&mut self, name: &str, value: &Value, kind: &Kind) {
        self.key(name);
        self.value(value, kind);
    }

    fn key(&mut self, name: &str) {
        if !self.json.ends_with('{') {
            self.json.push(',');
        }
        self.plain(name);
        self.json.push(':');
    }

    fn value(&mut self, value: &Value, kind: &Kind) {
        match value {
            Value::Bool(value) => self.plain(value),
            Value::I32(number) => self.plain(number),
            Value::U32(number) => self.plain(number),
            Value::I64(number) => self.plain(number.to_string()),
            Value::U64(number) => self.plain(number.to_string()),
            Value::F32(number) => self.float(number, (*number).into()),
            Value::F64(number) => self.float(number, *number),
            Value::String(text) => self.plain(text),
            Value::Bytes(bytes) => self.plain(BASE64_STANDARD.encode(bytes)),
            Value::EnumNumber(number) => {
                match kind.as_enum().and_then(|it| it.get_value(*number)) {
                    Some(known) if known.parent_enum().full_name() == NULL_VALUE => self.plain(()),
                    Some(known) => self.plain(written_name(known.name())),
                    None => self.plain(number),
                }
            }
            Value::Message(message) => self.message(message),
            Value::List(values) => {
                self.json.push('[');
                for (index, value) in values.iter().enumerate() {
                    if index > 0 {
                        self.json.push(',');
                    }
                    self.value(value, kind);
                }
                self.json.push(']');
            }
            Value::Map(entries) => {
                let of_values = kind
                    .as_message()
                    .map(|entry| entry.map_entry_value_field().kind());
                let mut entries = Vec::from_iter(entries);
                entries.sort_unstable_by_key(|(key, _)| *key);
                self.json.push('{');
                for (key, value) in entries {
                    self.member(&key_text(key), value, of_values.as_ref().unwrap_or(kind));
                }
                self.json.push('}');
            }
        }
    }

    fn float(&mut self, number: impl Serialize, value: f64) {
        match value {
            f64::INFINITY => self.plain("Infinity"),
            f64::NEG_INFINITY => self.plain("-Infinity"),
            _ if value.is_nan() => self.plain("NaN"),
            _ => self.plain(number),
        }
    }

    fn plain(&mut self, value: impl Serialize) {
        // Numbers and strings can always be written.
        self.json += &serde_json::to_string(&value).unwrap_or_default();
    }
}

fn is_special(message: &DynamicMessage) -> bool {
    let descriptor = message.descriptor();
    let name = descriptor.full_name().strip_prefix("google.protobuf.");
    name.is_some_and(|name| SPECIAL.contains(&name))
}

/// The JSON of a well-known type, if this value has one.
fn special(message: &DynamicMessage) -> Option<String> {
    is_special(message).then(|| serde_json::to_string(message).ok())?
}

fn key_text(key: &MapKey) -> String {
    match key {
        MapKey::Bool(value) => value.to_string(),
        MapKey::I32(number) => number.to_string(),
        MapKey::I64(number) => number.to_string(),
        MapKey::U32(number) => number.to_string(),
        MapKey::U64(number) => number.to_string(),
        MapKey::String(text) => text.clone(),
    }
}
