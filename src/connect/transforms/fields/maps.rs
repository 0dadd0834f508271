//! [`Object`]: a map without a schema.

use std::mem::take;

use klamm_connect::{Data, Error, Result, Text, Value, java};

/// Java's transforms return a `HashMap`, whose order decides the bytes of a key, and so its partition. To keep records in
/// their partitions, an object's entries end up in that order.
pub struct Object {
    pub entries: Vec<(Value, Value)>,
    /// The initial capacity of Java's map.
    capacity: usize,
}

impl Object {
    /// Sized like a copy of the map in Java 17.
    pub fn open(value: Value) -> Result<Object> {
        let entries = entries(value)?;
        Ok(Object {
            capacity: entries.len() * 4 / 3 + 1,
            entries,
        })
    }

    pub fn with_capacity(capacity: usize) -> Object {
        Object {
            entries: Vec::with_capacity(capacity),
            capacity,
        }
    }

    /// The value of an entry, which is added as null if it is missing.
    pub fn entry(&mut self, name: &Text) -> &mut Value {
        let index = self
            .entries
            .iter()
            .position(|(key, _)| key.as_str() == Some(name));
        let index = index.unwrap_or_else(|| {
            self.entries.push((name.clone().into(), Value::Null));
            self.entries.len() - 1
        });
        &mut self.entries[index].1
    }

    /// Replaces the value of an entry, which counts as null if it is missing.
    pub fn convert(
        &mut self,
        name: &Text,
        convert: impl FnOnce(Value) -> Result<Value>,
    ) -> Result<()> {
        let value = self.entry(name);
        *value = convert(take(value)).map_err(super::in_field(name))?;
        Ok(())
    }

    /// A name that occurs twice keeps its later value.
    pub fn close(mut self) -> Data {
        java::hash_map_order_with_capacity(&mut self.entries, self.capacity);
        Data::schemaless(Value::Map(self.entries))
    }
}

/// The order in which Java iterates over a set of configured fields, and so adds those that an object lacks.
pub fn in_hash_order<'a>(names: impl IntoIterator<Item = &'a Text>) -> Vec<Text> {
    let mut entries = names
        .into_iter()
        .map(|it| (it.clone().into(), Value::Null))
        .collect();
    java::hash_map_order(&mut entries);
    entries.into_iter().flat_map(|(key, _)| name(key)).collect()
}

/// The entries of a map.
pub fn entries(value: Value) -> Result<Vec<(Value, Value)>> {
    match value {
        Value::Map(entries) => Ok(entries),
        other => Err(not_a_map(&other)),
    }
}

pub fn not_a_map(value: &Value) -> Error {
    Error::data(format!(
        "expected a map, since there is no schema, but found {}",
        value.description()
    ))
}

/// The key of an entry that is treated as a field.
pub fn name(key: Value) -> Result<Text> {
    match key {
        Value::String(name) => Ok(name),
        other => Err(Error::data(format!(
            "the name of a field is {}",
            other.description()
        ))),
    }
}
