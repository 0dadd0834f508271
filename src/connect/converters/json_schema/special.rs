//! The values whose JSON differs from JsonConverter's.

use super::union::choose_member;
use super::{ANY, ONE_OF};
use crate::fault::{Converted, Fault};
use crate::json::read::Reader;
use crate::json::write::Writer;
use crate::logical;
use crate::registry::expansion::{beyond_cut, is_cut};
use klamm_connect::{Schema, Type, Value};
use klamm_value::json::Lexer;

pub enum Special<'a> {
    /// A struct with one field set, which is written as that field's value.
    Union,
    /// A map that is written as an array of objects with a `key` and a `value`.
    Entries(&'a Schema, &'a Schema),
    /// A string that holds JSON, which is written as that JSON.
    Any,
    /// Where a recursive type ends.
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

/// Whether JsonSchemaConverter writes its values in a form of its own, as it does for unions.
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
            let index = choose_member(reader.lexer.clone(), schema.fields())?;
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
    let fields = logical::entry_fields(keys, values);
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
    Ok(logical::map_of(entries, reader.losses))
}
