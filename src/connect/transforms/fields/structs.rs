//! Takes structs apart and derives their schemas.

use std::collections::HashSet;

use klamm_connect::{Error, Field, Key, Result, Schema, Settings, Struct, Type, Value};

/// What becomes of a null in a field that has a default.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Nulls {
    Replace,
    Keep,
}

impl Nulls {
    pub const KEY: Key = Key::boolean(
        "replace.null.with.default",
        "Whether a null becomes the default of its field.",
    )
    .default("true");

    pub fn of(settings: &Settings) -> Nulls {
        match settings.boolean(Nulls::KEY.name) {
            true => Nulls::Replace,
            false => Nulls::Keep,
        }
    }

    /// A field's value, or its default.
    pub fn resolve(self, field: &Field, value: Value) -> Value {
        match (self, value) {
            (Nulls::Replace, Value::Null) => field.schema.default().cloned().unwrap_or_default(),
            (_, value) => value,
        }
    }

    /// Resolves the values of these fields. Fails if a required field stays null.
    pub fn settle<'a>(
        self,
        fields: impl IntoIterator<Item = (&'a Field, &'a mut Value)>,
    ) -> Result<()> {
        for (field, value) in fields.into_iter().filter(|(_, value)| value.is_null()) {
            *value = self.resolve(field, Value::Null);
            if value.is_null() && !field.schema.is_optional() {
                return Err(Error::data(format!(
                    "the required field {} is null",
                    field.name
                )));
            }
        }
        Ok(())
    }

    /// A struct of these values, once they are settled.
    pub fn assemble(self, schema: &Schema, mut values: Vec<Value>) -> Result<Struct> {
        self.settle(schema.fields().iter().zip(&mut values))?;
        Ok(Struct::new(schema, values))
    }
}

/// The schema and the values of a struct.
pub fn open(value: Value) -> Result<(Schema, Vec<Value>)> {
    match value {
        Value::Struct(it) => Ok((it.schema().clone(), it.into_values())),
        other => Err(not_a_struct(&other)),
    }
}

pub fn not_a_struct(value: &Value) -> Error {
    Error::data(format!(
        "expected a struct, but found {}",
        value.description()
    ))
}

/// The position of a field that has to exist.
pub fn position(schema: &Schema, name: &str) -> Result<usize> {
    schema
        .field_index(name)
        .ok_or_else(|| Error::data(format!("there is no field {name}")))
}

/// A required struct without a default, which has the template's name, version, doc and parameters.
pub fn derive(template: &Schema, fields: Vec<Field>) -> Result<Schema> {
    let mut names = HashSet::new();
    if let Some(twice) = fields.iter().find(|field| !names.insert(&*field.name)) {
        return Err(Error::data(format!(
            "two fields would be named {}",
            twice.name
        )));
    }
    Ok(template
        .clone()
        .with_type(Type::Struct(fields))
        .required()
        .with_default(Value::Null))
}

/// The schema, which allows null if the other does.
pub fn optional_like(schema: Schema, other: &Schema) -> Schema {
    match other.is_optional() {
        true => schema.optional(),
        false => schema,
    }
}

/// Some of a struct's fields, in their order and possibly under other names.
pub struct Selection {
    schema: Schema,
    is_kept: Vec<bool>,
}

impl Selection {
    /// `choose` returns the new form of a field, or `None` to leave it out.
    pub fn new(source: &Schema, choose: impl Fn(&Field) -> Option<Field>) -> Result<Selection> {
        let chosen: Vec<_> = source.fields().iter().map(choose).collect();
        Ok(Selection {
            is_kept: chosen.iter().map(Option::is_some).collect(),
            schema: derive(source, chosen.into_iter().flatten().collect())?,
        })
    }

    pub fn apply(&self, mut values: Vec<Value>, nulls: Nulls) -> Result<Struct> {
        let mut is_kept = self.is_kept.iter();
        values.retain(|_| is_kept.next() == Some(&true));
        nulls.assemble(&self.schema, values)
    }
}
