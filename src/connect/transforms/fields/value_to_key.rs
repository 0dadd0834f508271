//! [`ValueToKey`]: makes the key from fields of the value.

use klamm_connect::{
    ConfigError, Data, Key, Record, Result, Schema, Settings, Struct, Text, Value,
};

use super::maps::{self, Object};
use super::names;
use super::structs::{self, Nulls};
use crate::cache::Cache;
use crate::transform::{Transform, Verdict};

pub struct ValueToKey {
    fields: Vec<Text>,
    nulls: Nulls,
    /// The key's schema, and the positions of its fields in the value.
    plans: Cache<Schema, (Schema, Vec<usize>)>,
}

impl ValueToKey {
    pub const KEYS: &[Key] = &[
        Key::list("fields", "The fields of the value that make up the key.").required(),
        Nulls::KEY,
    ];

    pub fn create(settings: &Settings) -> Result<Box<dyn Transform>, ConfigError> {
        Ok(Box::new(ValueToKey {
            fields: names(settings, "fields"),
            nulls: Nulls::of(settings),
            plans: Cache::default(),
        }))
    }

    fn key_of_map(&self, value: &Value) -> Data {
        let mut key = Object::with_capacity(self.fields.len());
        let entries = self
            .fields
            .iter()
            .map(|name| (name.clone().into(), value.get(name).cloned().into()));
        key.entries.extend(entries);
        key.close()
    }

    fn key_of_struct(&mut self, value: &Struct) -> Result<Struct> {
        let source = value.schema();
        let (schema, positions) = self.plans.get(source, || {
            let positions = self
                .fields
                .iter()
                .map(|name| structs::position(source, name));
            let positions = positions.collect::<Result<Vec<_>>>()?;
            Ok((
                Schema::of_struct(positions.iter().map(|&at| source.fields()[at].clone())),
                positions,
            ))
        })?;
        self.nulls.assemble(
            schema,
            positions
                .iter()
                .map(|&at| value.values()[at].clone())
                .collect(),
        )
    }
}

impl Transform for ValueToKey {
    fn apply(&mut self, record: &mut Record) -> Result<Verdict> {
        record.key = match (&record.value.schema, &record.value.value) {
            (None, map @ Value::Map(_)) => self.key_of_map(map),
            (None, other) => return Err(maps::not_a_map(other)),
            (Some(_), Value::Struct(value)) => self.key_of_struct(value)?.into(),
            (Some(_), other) => return Err(structs::not_a_struct(other)),
        };
        Ok(Verdict::Keep)
    }
}
