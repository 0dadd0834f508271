//! [`Flatten`]: lifts the fields of nested structs or maps to the top.

use indexmap::IndexMap;
use klamm_connect::{
    ConfigError, Data, Error, Field, Key, Losses, Record, Result, Schema, Settings, Struct, Text,
    Type, Value, Warnings,
};

use super::structs::{self, Nulls};
use super::{PartTransform, maps};
use crate::cache::Cache;

/// Each nested field repeats the names of its parents, so a small record could fill the memory.
const JOINED_BYTES_MAX: usize = 16 << 20;

pub struct Flatten {
    delimiter: String,
    warnings: Warnings,
    schemas: Cache<Schema, Schema>,
}

impl Flatten {
    pub const KEYS: &[Key] =
        &[Key::string("delimiter", "What joins the names of nested fields.").default(".")];

    pub fn create(settings: &Settings) -> Result<Box<dyn PartTransform>, ConfigError> {
        Ok(Box::new(Flatten {
            delimiter: settings.text("delimiter").into(),
            warnings: Warnings::default(),
            schemas: Cache::default(),
        }))
    }
}

impl PartTransform for Flatten {
    fn apply(&mut self, data: Data, record: &mut Record) -> Result<Data> {
        if data.value.is_null() {
            return Ok(data);
        }
        let mut flattener = Flattener {
            delimiter: &self.delimiter,
            joined_bytes: 0,
            losses: self.warnings.about(&record.topic),
        };
        if data.schema.is_none() {
            let mut flat = IndexMap::new();
            flattener.add_entries("", maps::entries(data.value)?, &mut flat)?;
            let entries = flat.into_iter().map(|(name, value)| (name.into(), value));
            return Ok(Data::schemaless(Value::Map(entries.collect())));
        }
        let (source, values) = structs::open(data.value)?;
        let schema = self.schemas.get(&source, || {
            let mut fields = Vec::new();
            flattener.add_fields("", &source, &mut fields)?;
            structs::derive(&source, fields)
        })?;
        let mut flat = Vec::with_capacity(schema.fields().len());
        add_values(&source, Some(values), &mut flat)?;
        Ok(Struct::new(schema, flat).into())
    }

    fn set_warnings(&mut self, warnings: Warnings) {
        self.warnings = warnings;
    }
}

/// Flattens one map or one schema.
struct Flattener<'a> {
    delimiter: &'a str,
    joined_bytes: usize,
    losses: Losses<'a>,
}

impl Flattener<'_> {
    fn join(&mut self, prefix: &str, name: Text) -> Result<Text> {
        if prefix.is_empty() {
            return Ok(name);
        }
        let joined = [prefix, self.delimiter, &name].concat();
        self.joined_bytes += joined.len();
        if self.joined_bytes > JOINED_BYTES_MAX {
            let mebibytes = JOINED_BYTES_MAX >> 20;
            return Err(Error::data(format!(
                "the joined names exceed {mebibytes} MiB"
            )));
        }
        Ok(joined.into())
    }

    fn add_entries(
        &mut self,
        prefix: &str,
        entries: Vec<(Value, Value)>,
        flat: &mut IndexMap<Text, Value>,
    ) -> Result<()> {
        for (key, value) in entries {
            let name = self.join(prefix, maps::name(key)?)?;
            match value {
                Value::Map(nested) if nested.is_empty() => {
                    self.losses
                        .report_in(&name, "Flatten leaves out an empty map");
                }
                Value::Map(nested) => self.add_entries(&name, nested, flat)?,
                Value::Struct(_) | Value::Date(_) | Value::Time(_) | Value::Timestamp(_) => {
                    return Err(Error::data(format!(
                        "field {name}: can't flatten {} without a schema",
                        value.description()
                    )));
                }
                _ => {
                    if let (index, Some(_)) = flat.insert_full(name, value) {
                        let name = &flat.keys()[index];
                        self.losses
                            .report_in(name, "Flatten gives two fields this name, so one is lost");
                    }
                }
            }
        }
        Ok(())
    }

    /// A field is optional if its parent is, and takes its default from the parent's unless it has one.
    fn add_fields(&mut self, prefix: &str, parent: &Schema, flat: &mut Vec<Field>) -> Result<()> {
        for field in parent.fields() {
            let name = self.join(prefix, field.name.clone())?;
            let inherited = || parent.default()?.get(&field.name);
            let default = field.schema.default().or_else(inherited).cloned();
            let schema = structs::optional_like(field.schema.clone(), parent).with_default(default);
            match schema.kind() {
                Type::Struct(_) => self.add_fields(&name, &schema, flat)?,
                Type::Map(..) => {
                    return Err(Error::data(format!(
                        "field {name}: can't flatten a map that has a schema"
                    )));
                }
                _ => flat.push(Field { name, schema }),
            }
        }
        Ok(())
    }
}

/// `values` is `None` for a struct that is null. All of its fields are then null too.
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
