//! Writes values in Avro's binary encoding, by a [`Plan`].

use std::iter::repeat_n;

use super::plan::{Plan, Shape, Source};
use crate::fault::{Converted, Fault};
use crate::logical;
use klamm_connect::{Struct, Type, Value};
use klamm_wire::varint;

pub fn write(plan: &Plan, value: &Value, out: &mut Vec<u8>) -> Converted<()> {
    let Plan { schema, shape, .. } = plan;
    let mismatch = || Fault::mismatch(schema, value);
    if value.is_null() {
        varint::append(out, plan.null_branch.ok_or_else(mismatch)? as i64);
        return Ok(());
    }
    if let Some(branch) = plan.branch {
        varint::append(out, branch as i64);
    }
    match (shape, value) {
        (Shape::String, Value::String(text)) => varint::append_bytes(out, text.as_bytes()),
        (Shape::Int | Shape::Long, _) => {
            let number = logical::to_integer(schema.kind(), value).ok_or_else(mismatch)?;
            if matches!(shape, Shape::Int) && i32::try_from(number).is_err() {
                return Err(logical::out_of_range(&Type::Int32));
            }
            varint::append(out, number);
        }
        (Shape::Boolean, &Value::Boolean(value)) => out.push(value.into()),
        (Shape::Float, Value::Float32(number)) => out.extend(number.to_le_bytes()),
        (Shape::Double, &Value::Float32(number)) => out.extend(f64::from(number).to_le_bytes()),
        (Shape::Double, Value::Float64(number)) => out.extend(number.to_le_bytes()),
        (Shape::Bytes, _) => varint::append_bytes(out, &logical::to_bytes(schema, value)?),
        (&Shape::Fixed(size), _) => {
            write_fixed(&logical::to_bytes(schema, value)?, size, value, out)?
        }
        (Shape::Enum(symbols), Value::String(text)) => {
            let unknown = || Fault::new("the string isn't a symbol of the Avro schema's enum");
            varint::append(out, *symbols.get(&**text).ok_or_else(unknown)? as i64);
        }
        (Shape::Array(plan), Value::Array(items)) => {
            write_blocks(items, out, |item, out| write(plan, item, out))?
        }
        (Shape::Map(plans), Value::Map(entries)) => {
            write_blocks(entries, out, |(key, value), out| {
                write(&plans[0], key, out).and_then(|()| write(&plans[1], value, out))
            })?
        }
        (Shape::Record { fields, unmatched }, _) => {
            write_record(fields, unmatched, logical::to_struct(schema, value)?, out)?
        }
        (Shape::Union(members), _) => {
            match logical::union_member(logical::to_struct(schema, value)?)? {
                Some((index, member)) => write(&members[index], member, out)?,
                None => write(plan, &Value::Null, out)?,
            }
        }
        _ => return Err(mismatch()),
    }
    Ok(())
}

fn write_record(
    sources: &[Source],
    unmatched: &[usize],
    record: &Struct,
    out: &mut Vec<u8>,
) -> Converted<()> {
    let (fields, values) = (record.schema().fields(), record.values());
    if let Some(&index) = unmatched.iter().find(|&&index| !values[index].is_null()) {
        return Err(Fault::new("the Avro schema lacks it").in_field(&fields[index].name));
    }
    for source in sources {
        match source {
            Source::Default(encoded) => out.extend_from_slice(encoded),
            &Source::Field {
                index,
                ref plan,
                replaces_null,
            } => {
                let (field, value) = (&fields[index], &values[index]);
                let default = (replaces_null && value.is_null()).then(|| field.schema.default());
                let written = write(plan, default.flatten().unwrap_or(value), out);
                written.map_err(|fault| fault.in_field(&field.name))?;
            }
        }
    }
    Ok(())
}

/// A decimal is extended by its sign.
fn write_fixed(bytes: &[u8], size: usize, value: &Value, out: &mut Vec<u8>) -> Converted<()> {
    if bytes.len() > size || (bytes.len() < size && !matches!(value, Value::Decimal(_))) {
        let length = bytes.len();
        return Err(Fault::new(format!(
            "the value has {length} bytes, but the Avro schema says {size}"
        )));
    }
    let sign = if bytes.first() >= Some(&0x80) {
        0xff
    } else {
        0
    };
    out.extend(repeat_n(sign, size - bytes.len()));
    out.extend_from_slice(bytes);
    Ok(())
}

/// Writes the items of an array or a map, as one block.
pub fn write_blocks<T>(
    items: &[T],
    out: &mut Vec<u8>,
    write: impl Fn(&T, &mut Vec<u8>) -> Converted<()>,
) -> Converted<()> {
    if !items.is_empty() {
        varint::append(out, items.len() as i64);
    }
    for (index, item) in items.iter().enumerate() {
        write(item, out).map_err(|fault| fault.in_item(index))?;
    }
    varint::append(out, 0);
    Ok(())
}
