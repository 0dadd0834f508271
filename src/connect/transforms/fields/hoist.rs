//! [`HoistField`]: wraps the whole in a struct or a map with one field.

use klamm_connect::{ConfigError, Data, Field, Key, Record, Result, Schema, Settings, Text, Value};

use super::PartTransform;
use super::structs::Nulls;
use crate::cache::Cache;

pub struct HoistField {
    name: Text,
    schemas: Cache<Schema, Schema>,
}

impl HoistField {
    pub const KEYS: &[Key] = &[Key::string("field", "The name of the only field.").required()];

    pub fn create(settings: &Settings) -> Result<Box<dyn PartTransform>, ConfigError> {
        Ok(Box::new(HoistField {
            name: settings.text("field").into(),
            schemas: Cache::default(),
        }))
    }
}

impl PartTransform for HoistField {
    fn apply(&mut self, data: Data, _: &mut Record) -> Result<Data> {
        let Some(source) = &data.schema else {
            return Ok(Data::schemaless(Value::Map(vec![(
                self.name.clone().into(),
                data.value,
            )])));
        };
        let wrap = || {
            Ok(Schema::of_struct([Field::new(
                self.name.clone(),
                source.clone(),
            )]))
        };
        Ok(Nulls::Keep
            .assemble(self.schemas.get(source, wrap)?, vec![data.value])?
            .into())
    }
}
