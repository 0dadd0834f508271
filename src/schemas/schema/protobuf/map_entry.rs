//! Messages that are the entries of a map, as texts made of descriptors have them.

use super::names::is_scalar;
use super::tree::{FieldType, Message, Value};

/// Whether it has the option `map_entry`.
pub fn is_map_entry(message: &Message) -> bool {
    message.options.iter().any(|option| {
        option.is_standard("map_entry") && option.value == Value::Word("true".to_owned())
    })
}

/// The map that the entries are for: the key has the number 1, the value 2.
pub fn map_type(entry: &Message) -> Option<FieldType> {
    let type_of = |number| match &entry.fields.iter().find(|it| it.number == number)?.kind {
        FieldType::Named(name) => Some(name.clone()),
        FieldType::Map { .. } => None,
    };
    let (key, value) = (type_of(1)?, type_of(2)?);
    let is_key = is_scalar(&key) && !matches!(&*key, "double" | "float" | "bytes");
    (is_key && entry.fields.len() == 2).then_some(FieldType::Map { key, value })
}
