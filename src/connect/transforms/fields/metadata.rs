//! [`SetSchemaMetadata`]: sets the name or the version of a struct's schema.

use klamm_connect::{
    ConfigError, Data, Error, Key, Record, Result, Schema, Settings, Text, Type, Value,
};

use super::PartTransform;
use super::structs::{Nulls, not_a_struct};
use crate::cache::Cache;

pub struct SetSchemaMetadata {
    name: Option<Text>,
    version: Option<i32>,
    nulls: Nulls,
    schemas: Cache<Schema, Schema>,
}

impl SetSchemaMetadata {
    pub const KEYS: &[Key] = &[
        Key::string("schema.name", "The new name."),
        Key::integer(
            "schema.version",
            i32::MIN as i64,
            i32::MAX as i64,
            "The new version.",
        ),
        Nulls::KEY,
    ];

    pub fn create(settings: &Settings) -> Result<Box<dyn PartTransform>, ConfigError> {
        let name = settings.get("schema.name").map(Text::from);
        let version = settings
            .contains("schema.version")
            .then(|| settings.integer("schema.version"));
        if name.is_none() && version.is_none() {
            return Err(ConfigError::new(
                "schema.name",
                "set this key or schema.version",
            ));
        }
        Ok(Box::new(SetSchemaMetadata {
            name,
            version,
            nulls: Nulls::of(settings),
            schemas: Cache::default(),
        }))
    }
}

impl PartTransform for SetSchemaMetadata {
    fn apply(&mut self, data: Data, _: &mut Record) -> Result<Data> {
        let source = match (&data.schema, &data.value) {
            (Some(_), Value::Struct(it)) => it.schema(),
            (Some(schema), _) if matches!(schema.kind(), Type::Struct(_)) => schema,
            (Some(_), other) => return Err(not_a_struct(other)),
            (None, Value::Null) => return Ok(data),
            (None, _) => return Err(Error::data("there is no schema to change")),
        };
        let schema = self.schemas.get(source, || {
            let named = self
                .name
                .iter()
                .cloned()
                .fold(source.clone(), Schema::with_name);
            Ok(self.version.into_iter().fold(named, Schema::with_version))
        })?;
        match data.value {
            Value::Struct(it) => Ok(self.nulls.assemble(schema, it.into_values())?.into()),
            value => Ok(Data::new(schema, value)),
        }
    }
}
