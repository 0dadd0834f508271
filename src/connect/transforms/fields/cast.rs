//! [`Cast`]: changes the primitive type of fields, or of the whole.

use std::mem::take;

use indexmap::IndexMap;
use klamm_connect::{
    ConfigError, Data, Error, Field, Key, Record, Result, Schema, Settings, Text, Type, Value, java,
};

use super::maps::{Object, in_hash_order};
use super::structs::{self, Nulls, optional_like};
use super::{PartTransform, in_field, numbers};
use crate::cache::Cache;

const TARGETS: [Type; 8] = [
    Type::Int8,
    Type::Int16,
    Type::Int32,
    Type::Int64,
    Type::Float32,
    Type::Float64,
    Type::Boolean,
    Type::String,
];

pub struct Cast;

impl Cast {
    pub const KEYS: &[Key] = &[
        Key::list(
            "spec",
            "Fields with their new types, such as id:int64,price:string, or one type for the \
             whole.",
        )
        .required(),
        Nulls::KEY,
    ];

    pub fn create(settings: &Settings) -> Result<Box<dyn PartTransform>, ConfigError> {
        let items: Vec<_> = settings.list("spec").collect();
        let mut targets = IndexMap::new();
        for item in &items {
            match item.split_once(':') {
                Some((field, name)) => drop(targets.insert(field.trim().into(), target(name)?)),
                None if items.len() == 1 => {
                    return Ok(Box::new(CastWhole {
                        target: target(item)?,
                        schemas: Cache::default(),
                    }));
                }
                None => {
                    return Err(ConfigError::new(
                        "spec",
                        "must be one type, or a list of field:type",
                    ));
                }
            }
        }
        let order = in_hash_order(targets.keys());
        targets.sort_by_cached_key(|name, _| order.iter().position(|other| other == name));
        Ok(Box::new(CastFields {
            targets,
            nulls: Nulls::of(settings),
            plans: Cache::default(),
        }))
    }
}

fn target(name: &str) -> Result<Type, ConfigError> {
    let found = TARGETS
        .into_iter()
        .find(|kind| kind.name().eq_ignore_ascii_case(name.trim()));
    found.ok_or_else(|| {
        let known = TARGETS.map(|kind| kind.name().to_lowercase()).join(", ");
        ConfigError::new(
            "spec",
            format!("can't cast to {name:?}; the types are: {known}"),
        )
    })
}

struct CastWhole {
    target: Type,
    schemas: Cache<Schema, Schema>,
}

impl PartTransform for CastWhole {
    fn apply(&mut self, data: Data, _: &mut Record) -> Result<Data> {
        match &data.schema {
            _ if data.value.is_null() => Ok(data),
            None => Ok(Data::schemaless(cast_schemaless(data.value, &self.target)?)),
            Some(source) => {
                let schema = self.schemas.get(source, || {
                    let default = cast_default(source, &self.target)?;
                    Ok(source
                        .clone()
                        .with_type(self.target.clone())
                        .with_default(default))
                })?;
                Ok(Data::new(schema, cast(data.value, &self.target)?))
            }
        }
    }
}

struct CastFields {
    targets: IndexMap<Text, Type>,
    nulls: Nulls,
    plans: Cache<Schema, Plan>,
}

struct Plan {
    schema: Schema,
    /// The positions of the fields to cast.
    positions: Vec<usize>,
}

impl Plan {
    fn new(source: &Schema, targets: &IndexMap<Text, Type>) -> Result<Plan> {
        let (mut fields, mut positions) = (source.fields().to_vec(), Vec::new());
        for (position, Field { name, schema }) in fields.iter_mut().enumerate() {
            if let Some(target) = targets.get(name) {
                let default = cast_default(schema, target).map_err(in_field(name))?;
                *schema = optional_like(Schema::of(target.clone()), schema).with_default(default);
                positions.push(position);
            }
        }
        Ok(Plan {
            schema: optional_like(structs::derive(source, fields)?, source),
            positions,
        })
    }
}

impl PartTransform for CastFields {
    fn apply(&mut self, data: Data, _: &mut Record) -> Result<Data> {
        if data.value.is_null() {
            return Ok(data);
        }
        if data.schema.is_none() {
            let mut object = Object::open(data.value)?;
            for (name, target) in &self.targets {
                object.convert(name, |value| cast_schemaless(value, target))?;
            }
            return Ok(object.close());
        }
        let (source, mut values) = structs::open(data.value)?;
        let plan = self
            .plans
            .get(&source, || Plan::new(&source, &self.targets))?;
        for &position in &plan.positions {
            let (field, value) = (&plan.schema.fields()[position], &mut values[position]);
            *value = cast(take(value), field.schema.kind()).map_err(in_field(&field.name))?;
        }
        Ok(self.nulls.assemble(&plan.schema, values)?.into())
    }
}

fn cast_default(schema: &Schema, target: &Type) -> Result<Value> {
    cast(schema.default().cloned().unwrap_or_default(), target)
}

fn cast_schemaless(value: Value, target: &Type) -> Result<Value> {
    let value = value.rounded().into_owned();
    match value {
        Value::Decimal(_) | Value::Date(_) | Value::Time(_) | Value::Timestamp(_) => {
            Err(Error::data(format!(
                "can't cast {} without a schema",
                value.description()
            )))
        }
        _ => cast(value, target),
    }
}

fn cast(value: Value, target: &Type) -> Result<Value> {
    let found = value.description();
    let result = match (value, target) {
        (value @ Value::Null, _) | (value @ Value::String(_), Type::String) => Some(value),
        (Value::Array(_) | Value::Map(_) | Value::Struct(_), _) => None,
        (value, Type::String) => Some(java::to_text(&value).into()),
        (Value::String(text), _) => {
            let invalid =
                || Error::data(format!("the text isn't a number of type {}", target.name()));
            return numbers::parse(&text, target).ok_or_else(invalid);
        }
        (Value::Date(number) | Value::Time(number), _) => numbers::convert(&number.into(), target),
        (Value::Timestamp(number), _) => numbers::convert(&number.into(), target),
        (value, _) => numbers::convert(&value, target),
    };
    result.ok_or_else(|| Error::data(format!("can't cast {found} to {}", target.name())))
}
