//! [`Flatten`]: lifts the fields of nested structs or maps to the top.

use indexmap::IndexMap;
use klamm_connect::{
    ConfigError, Data, Error, Field, Key, Record, Result, Schema, Settings, Struct, Text, Type,
    Value,
};

use super::structs::{self, Nulls};
use super::{maps, PartTransform};
use crate::cache::Cache;

pub struct Flatten {
    delimiter: Delimiter,
    schemas: Cache<Schema, Schema>,
}

impl Flatten {
    pub const KEYS: &[Key] =
        &[Key::string("delimiter", "What joins the names of nested fields.").default(".")];

    pub fn create(settings: &Settings) -> Result<Box<dyn PartTransform>, ConfigError> {
        Ok(Box::new(Flatten {
            delimiter: Delimiter(settings.text("delimiter").into()),
            schemas: Cache::default(),
        }))
    }
}

impl PartTransform for Flatten {
    fn apply(&mut self, data: Data, _: &mut Record) -> Result<Data> {
        if data.value.is_null() {
            return Ok(data);
        }
        if data.schema.is_none() {
            let mut flat = IndexMap::new();
            self.delimiter
                .add_entries("", maps::entries(data.value)?, &mut flat)?;
            let entries = flat.into_iter().map(|(name, value)| (name.into(), value));
            return Ok(Data::schemaless(Value::Map(entries.collect())));
        }
        let (source, values) = structs::open(data.value)?;
        let schema = self.schemas.get(&source, || {
            let mut fields = Vec::new();
            self.delimiter.add_fields("", &source, &mut fields)?;
            structs::derive(&source, fields)
        })?;
        let mut flat = Vec::with_capacity(schema.fields().len());
        add_values(&source, Some(values), &mut flat)?;
        Ok(Struct::new(schema, flat).into())
    }
}

struct Delimiter(String);

impl Delimiter {
    fn join(&self, prefix: &str, name: Text) -> Text {
        match prefix {
            "" => name,
            _ => [prefix, &self.0, &name].concat().into(),
        }
    }

    fn add_entries(
        &self,
        prefix: &str,
        entries: Vec<(Value, Value)>,
        flat: &mut IndexMap<Text, Value>,
    ) -> Result<()> {
        for (key, value) in entries {
            let name = self.join(prefix, maps::name(key)?);
            match value {
                Value::Map(nested) => self.add_entries(&name, nested, flat)?,
                Value::Struct(_)
                | Value::Decimal(_)
                | Value::Date(_)
                | Value::Time(_)
                | Value::Timestamp(_) => {
                    return Err(Error::data(format!(
                        "field {name}: can't flatten {} without a schema",
                        value.description()
                    )));
                }
                _ => drop(flat.insert(name, value)),
            }
        }
        Ok(())
    }

    /// A field is optional if its parent is, and takes its default from the parent's unless it has one.
    fn add_fields(&self, prefix: &str, parent: &Schema, flat: &mut Vec<Field>) -> Result<()> {
        for field in parent.fields() {
            let name = self.join(prefix, field.name.clone());
            let inherited = || parent.default()?.get(&field.name);
            let default = field.schema.default().or_else(inherited).cloned();
            let schema = structs::optional_like(field.schema.clone(), parent).with_default(default);
            match schema.kind() {
                Type::Struct(_) => self.add_fields(&name, &schema, flat)?,
                Type::Map(..) => {
                    return Err(Error::data(format!(
                        "field {name}: can't flatten a map that has a schema"
                    )))
                }
                _ => flat.push(Field { name, schema }),
            }
        }
        Ok(())
    }
}

/// All fields of a struct that is null, which has no `values`, are null.
fn add_values(schema: &Schema, values: Option<Vec<Value>>, flat: &mut Vec<Value>) -> Result<()> {
    let nulls = if values.is_some() {
        Nulls::Replace
    } else {
        Nulls::Keep
    };
    let mut values = values.unwrap_or_default().into_iter();
    for field in schema.fields() {
        match (field.schema.kind(), values.next().unwrap_or_default()) {
            (Type::Struct(_), Value::Null) => add_values(&field.schema, None, flat)?,
            (Type::Struct(_), nested) => {
                add_values(&field.schema, Some(structs::open(nested)?.1), flat)?
            }
            (_, value) => flat.push(nulls.resolve(field, value)),
        }
    }
    Ok(())
}
