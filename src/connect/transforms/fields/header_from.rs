//! [`HeaderFrom`]: moves or copies fields to headers.

use std::mem::take;

use klamm_connect::{
    ConfigError, Data, Header, Key, Record, Result, Schema, Settings, Struct, Text, Value,
};

use super::PartTransform;
use super::maps::Object;
use super::structs::{self, Nulls, Selection};
use crate::cache::Cache;

pub struct HeaderFrom {
    fields: Vec<Text>,
    /// One for each field.
    headers: Vec<Text>,
    moves: bool,
    nulls: Nulls,
    remainders: Cache<Schema, Selection>,
}

impl HeaderFrom {
    pub const KEYS: &[Key] = &[
        Key::list("fields", "The fields whose values become headers.").required(),
        Key::list("headers", "The names of the headers, one for each field.").required(),
        Key::choice(
            "operation",
            &["move", "copy"],
            "Whether the fields are removed.",
        )
        .required(),
        Nulls::KEY,
    ];

    pub fn create(settings: &Settings) -> Result<Box<dyn PartTransform>, ConfigError> {
        let [fields, headers] =
            ["fields", "headers"].map(|key| settings.list(key).map(Text::from).collect::<Vec<_>>());
        if fields.len() != headers.len() {
            return Err(ConfigError::new(
                "headers",
                format!(
                    "must have as many items as fields, which has {}",
                    fields.len()
                ),
            ));
        }
        Ok(Box::new(HeaderFrom {
            fields,
            headers,
            moves: settings.text("operation") == "move",
            nulls: Nulls::of(settings),
            remainders: Cache::default(),
        }))
    }

    /// The value for the header with this number. It is cloned only if it is needed again.
    fn obtain(&self, number: usize, value: &mut Value) -> Value {
        match self.moves && !self.fields[number + 1..].contains(&self.fields[number]) {
            true => take(value),
            false => value.clone(),
        }
    }

    fn apply_to_map(&self, mut object: Object, headers: &mut Vec<Header>) -> Data {
        for (number, (field, name)) in self.fields.iter().zip(&self.headers).enumerate() {
            let entry = object
                .entries
                .iter_mut()
                .find(|(key, _)| key.as_str() == Some(field));
            let data = Data::schemaless(entry.map(|(_, value)| self.obtain(number, value)));
            headers.push(Header {
                name: name.clone(),
                data,
            });
        }
        if self.moves {
            object
                .entries
                .retain(|(key, _)| !self.fields.iter().any(|field| key.as_str() == Some(field)));
        }
        object.close()
    }

    fn apply_to_struct(&mut self, value: Value, headers: &mut Vec<Header>) -> Result<Struct> {
        let (schema, mut values) = structs::open(value)?;
        for (number, (field, name)) in self.fields.iter().zip(&self.headers).enumerate() {
            let position = structs::position(&schema, field)?;
            let (field, mut value) = (
                &schema.fields()[position],
                self.obtain(number, &mut values[position]),
            );
            self.nulls.settle([(field, &mut value)])?;
            headers.push(Header {
                name: name.clone(),
                data: Data::new(&field.schema, value),
            });
        }
        if !self.moves {
            return Ok(Struct::new(&schema, values));
        }
        let remainder = || {
            Selection::new(&schema, |field| {
                (!self.fields.contains(&field.name)).then(|| field.clone())
            })
        };
        self.remainders
            .get(&schema, remainder)?
            .apply(values, self.nulls)
    }
}

impl PartTransform for HeaderFrom {
    fn apply(&mut self, data: Data, record: &mut Record) -> Result<Data> {
        match data.schema {
            None => Ok(self.apply_to_map(Object::open(data.value)?, &mut record.headers)),
            Some(_) => Ok(self
                .apply_to_struct(data.value, &mut record.headers)?
                .into()),
        }
    }
}
