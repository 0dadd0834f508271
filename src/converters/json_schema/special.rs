//! The values whose JSON differs from JsonConverter's.

use std::collections::HashMap;

use super::{ANY, ENUM, ONE_OF};
use crate::fault::{Converted, Fault};
use crate::json::lexer::Lexer;
use crate::json::read::Reader;
use crate::json::write::Writer;
use crate::logical;
use crate::registry::expansion::{beyond_cut, is_cut};
use klamm_connect::java::hash_map_order;
use klamm_connect::{Field, Schema, Type, Value};

pub enum Special<'a> {
    /// A struct with one field set, which is written as that field's value.
    Union,
    /// A map that is written as an array of objects with a `key` and a `value`.
    Entries(&'a Schema, &'a Schema),
    /// A string that holds JSON, which is written as that JSON.
    Any,
    Cut,
}

impl Special<'_> {
    pub fn of(schema: &Schema) -> Option<Special<'_>> {
        match schema.kind() {
            Type::Struct(_) if schema.name() == Some(ONE_OF) => Some(Special::Union),
            Type::Struct(_) if is_cut(schema) => Some(Special::Cut),
            Type::Map(keys, values) if keys.is_optional() || *keys.kind() != Type::String => {
                Some(Special::Entries(keys, values))
            }
            Type::String if schema.name() == Some(ANY) => Some(Special::Any),
            _ => None,
        }
    }
}

pub fn is_special(schema: &Schema) -> bool {
    Special::of(schema).is_some()
}

/// Returns `false` if the value is written as usual.
pub fn write_special(out: &mut Writer<'_>, schema: &Schema, value: &Value) -> Converted<bool> {
    match (Special::of(schema), value) {
        (Some(Special::Union), Value::Struct(_)) => {
            match logical::union_member(logical::to_struct(schema, value)?)? {
                Some((index, member)) => out.value(Some(&schema.fields()[index].schema), member)?,
                None => out.value(Some(schema), &Value::Null)?,
            }
        }
        (Some(Special::Entries(keys, values)), Value::Map(entries)) => {
            out.raw("[");
            for (index, (key, value)) in entries.iter().enumerate() {
                out.raw(r#"{"key":"#);
                out.value(Some(keys), key)
                    .map_err(|fault| fault.in_item(index))?;
                out.raw(r#","value":"#);
                out.value(Some(values), value)
                    .map_err(|fault| fault.in_item(index))?;
                out.raw("},");
            }
            out.close(b']');
        }
        (Some(Special::Any), Value::String(text)) => {
            let mut lexer = Lexer::new(text);
            out.raw(lexer.skip_value()?);
            lexer.end()?;
        }
        _ => return Ok(false),
    }
    Ok(true)
}

/// Reads a value other than null, of a schema that [`is_special`].
pub fn read_special(reader: &mut Reader<'_>, schema: &Schema) -> Converted<Value> {
    match Special::of(schema) {
        Some(Special::Union) => {
            reader.allowance.spend(schema.fields().len())?;
            let index = choose_member(&reader.lexer, schema.fields())?;
            let member = reader.value(&schema.fields()[index].schema)?;
            Ok(logical::union_of(schema, index, member))
        }
        Some(Special::Entries(keys, values)) => read_entries(reader, keys, values),
        Some(Special::Any) => Ok(reader.lexer.skip_value()?.into()),
        Some(Special::Cut) | None => Err(beyond_cut()),
    }
}

fn read_entries(reader: &mut Reader<'_>, keys: &Schema, values: &Schema) -> Converted<Value> {
    let invalid = || Fault::new("this map must be an array of objects with a key and a value");
    if reader.lexer.peek() != b'[' {
        return Err(invalid());
    }
    let fields = [
        Field::new("key", keys.clone()),
        Field::new("value", values.clone()),
    ];
    let (mut array, mut entries) = (reader.lexer.open()?, Vec::new());
    while reader.lexer.next_item(&mut array)? {
        if reader.lexer.peek() != b'{' {
            return Err(invalid());
        }
        let entry = reader
            .fields(&fields)
            .map_err(|fault| fault.in_item(entries.len()))?;
        entries.push(<[Value; 2]>::try_from(entry).map_err(|_| invalid())?.into());
    }
    hash_map_order(&mut entries);
    Ok(Value::Map(entries))
}

/// What the next value is like. It is examined once, however many members the union has.
struct Sample<'a> {
    text: &'a str,
    /// The members of an object, with their texts.
    members: HashMap<String, &'a str>,
}

/// The first of the members that fit the next value best.
fn choose_member(lexer: &Lexer<'_>, members: &[Field]) -> Converted<usize> {
    let text = lexer.clone().skip_value()?;
    let mut sample = Sample {
        text,
        members: HashMap::new(),
    };
    let mut lexer = Lexer::new(text);
    if lexer.peek() == b'{' {
        let mut object = lexer.open()?;
        while let Some(name) = lexer.next_member(&mut object)? {
            sample.members.insert(name.into(), lexer.skip_value()?);
        }
    }
    let fits = members.iter().enumerate().rev();
    let fits = fits.filter_map(|(index, member)| Some((index, sample.fit(&member.schema)?)));
    let best = fits.max_by_key(|&(_, fit)| fit).map(|(index, _)| index);
    best.ok_or_else(|| Fault::new("the value fits no member of the union"))
}

impl Sample<'_> {
    /// `None` if it can't be of this schema. An object fits a struct the better, the more of its members that keeps.
    fn fit(&self, schema: &Schema) -> Option<usize> {
        match Special::of(schema) {
            Some(Special::Any | Special::Cut) => return Some(self.members.len()),
            Some(Special::Union) => {
                return schema
                    .fields()
                    .iter()
                    .filter_map(|it| self.fit(&it.schema))
                    .max()
            }
            _ if !is_possible(schema, self.text) => return None,
            _ => {}
        }
        let Type::Struct(fields) = schema.kind() else {
            return Some(self.members.len() + 1);
        };
        let mut kept = 0;
        for Field { name, schema } in fields {
            match self.members.get(&**name) {
                Some(&"null") => kept += 1,
                Some(text) if is_possible(schema, text) => kept += 1,
                None if schema.is_optional() || schema.default().is_some() => {}
                _ => return None,
            }
        }
        Some(kept + usize::from(kept == self.members.len()))
    }
}

/// Judges by the kind of the JSON value, and by an enum's symbols.
fn is_possible(schema: &Schema, json: &str) -> bool {
    let is_number = json.starts_with(|first: char| first == '-' || first.is_ascii_digit());
    match (Special::of(schema), schema.kind()) {
        (Some(Special::Entries(..)), _) | (None, Type::Array(_)) => json.starts_with('['),
        (Some(_), _) => true,
        (_, Type::Boolean) => json.starts_with(['t', 'f']),
        (_, Type::Float32 | Type::Float64) => is_number,
        (_, Type::Map(..) | Type::Struct(_)) => json.starts_with('{'),
        (_, Type::Bytes) => json.starts_with('"') || (is_number && logical::is_decimal(schema)),
        (_, Type::String) => Lexer::new(json).string().is_ok_and(|text| {
            schema.parameter(ENUM).is_none()
                || schema.parameter(&format!("{ENUM}.{text}")).is_some()
        }),
        _ => json
            .parse()
            .is_ok_and(|number| logical::from_integer(schema, number).is_ok()),
    }
}
