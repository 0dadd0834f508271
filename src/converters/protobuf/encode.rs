//! Writes values in Protobuf's binary encoding, by a [`Plan`].

use prost_reflect::prost::encoding::{encode_key, encode_varint, encoded_len_varint, WireType};
use prost_reflect::Kind;

use super::plan::{Label, MessagePlan, Plan, Shape, Slot, Source};
use crate::fault::{Converted, Fault};
use crate::logical;
use crate::nulls::Nulls;
use klamm_connect::{Field, Schema, Struct, Value};
use klamm_wire::varint;

/// Writes a value without its field's key and its length.
pub fn write_content(plan: &Plan, value: &Value, out: &mut Vec<u8>) -> Converted<()> {
    match &plan.shape {
        _ if value.is_null() => Err(Fault::new("an array in Protobuf can't hold null")),
        Shape::Scalar(kind) => write_scalar(kind, &plan.schema, value, out),
        Shape::Logical(logical) => logical.write(value, out),
        Shape::Wrapper(slot) => write_field(slot, value, out),
        Shape::Message(message) => {
            write_message(message, logical::to_struct(&plan.schema, value)?, out)
        }
        Shape::Entries(_) => Err(Fault::mismatch(&plan.schema, value)),
    }
}

fn write_message(plan: &MessagePlan, record: &Struct, out: &mut Vec<u8>) -> Converted<()> {
    for &source in &plan.unmatched {
        let (field, value) = resolve(record, source, Nulls::Keep)?;
        if !value.is_null() {
            return Err(Fault::new("the Protobuf schema lacks it").in_field(&field.name));
        }
    }
    let mut has_member = vec![false; plan.oneofs.len()];
    for (source, slot) in &plan.fields {
        let (field, value) = resolve(record, *source, plan.nulls)?;
        let oneof = plan
            .oneofs
            .iter()
            .position(|tags| !value.is_null() && tags.contains(&slot.tag));
        if oneof.is_some_and(|oneof| std::mem::replace(&mut has_member[oneof], true)) {
            return Err(Fault::new("another member of its oneof is set too").in_field(&field.name));
        }
        write_field(slot, value, out).map_err(|fault| fault.in_field(&field.name))?;
    }
    Ok(())
}

fn resolve(record: &Struct, (index, member): Source, nulls: Nulls) -> Converted<(&Field, &Value)> {
    let (field, value) = (&record.schema().fields()[index], &record.values()[index]);
    let in_field = |fault: Fault| fault.in_field(&field.name);
    let value = nulls.apply(&field.schema, value).map_err(in_field)?;
    Ok(match member {
        None => (field, value),
        Some(member) if value.is_null() => (&field.schema.fields()[member], value),
        Some(member) => {
            let union = logical::to_struct(&field.schema, value).map_err(in_field)?;
            (&field.schema.fields()[member], &union.values()[member])
        }
    })
}

fn write_field(slot: &Slot, value: &Value, out: &mut Vec<u8>) -> Converted<()> {
    let Slot { tag, label, plan } = slot;
    match (label, &plan.shape, value) {
        (Label::Required, _, Value::Null) => Err(Fault::mismatch(&plan.schema, value)),
        (_, _, Value::Null) => Ok(()),
        (_, Shape::Entries(slots), Value::Map(entries)) => each(entries, |(key, value)| {
            delimited(*tag, out, |out| {
                write_field(&slots[0], key, out).and_then(|()| write_field(&slots[1], value, out))
            })
        }),
        (Label::Packed, _, Value::Array(items)) if !items.is_empty() => {
            delimited(*tag, out, |out| {
                each(items, |item| write_content(plan, item, out))
            })
        }
        (Label::Repeated | Label::Packed, _, Value::Array(items)) => {
            each(items, |item| write_single(slot, item, out))
        }
        (Label::Repeated | Label::Packed, ..) => Err(Fault::new(format!(
            "a repeated field's value is {}",
            value.description()
        ))),
        _ => write_single(slot, value, out),
    }
}

fn write_single(
    Slot { tag, label, plan }: &Slot,
    value: &Value,
    out: &mut Vec<u8>,
) -> Converted<()> {
    let start = out.len();
    let wire_type = match &plan.shape {
        Shape::Scalar(kind) => kind.wire_type(),
        _ => WireType::LengthDelimited,
    };
    if wire_type == WireType::LengthDelimited {
        delimited(*tag, out, |out| write_content(plan, value, out))?;
    } else {
        encode_key(*tag, wire_type, out);
        write_content(plan, value, out)?;
    }
    // After the key, zero and empty values have only zero bytes.
    let after_key = &out[start + encoded_len_varint(u64::from(*tag) << 3)..];
    if *label == Label::Implicit && after_key.iter().all(|&byte| byte == 0) {
        out.truncate(start);
    }
    Ok(())
}

fn each<T>(items: &[T], mut write: impl FnMut(&T) -> Converted<()>) -> Converted<()> {
    let mut items = items.iter().enumerate();
    items.try_for_each(|(index, item)| write(item).map_err(|fault| fault.in_item(index)))
}

/// Writes a field whose content follows its length.
fn delimited(
    tag: u32,
    out: &mut Vec<u8>,
    write: impl FnOnce(&mut Vec<u8>) -> Converted<()>,
) -> Converted<()> {
    encode_key(tag, WireType::LengthDelimited, out);
    let start = out.len();
    write(out)?;
    let length = out.len() - start;
    encode_varint(length as u64, out);
    out[start..].rotate_left(length);
    Ok(())
}

fn write_scalar(kind: &Kind, schema: &Schema, value: &Value, out: &mut Vec<u8>) -> Converted<()> {
    match (kind, value) {
        (Kind::Bool, &Value::Boolean(value)) => out.push(value.into()),
        (Kind::Float, Value::Float32(number)) => out.extend(number.to_le_bytes()),
        (Kind::Double, &Value::Float32(number)) => out.extend(f64::from(number).to_le_bytes()),
        (Kind::Double, Value::Float64(number)) => out.extend(number.to_le_bytes()),
        (Kind::String, Value::String(text)) => out.extend_from_slice(text.as_bytes()),
        (Kind::Bytes, Value::Bytes(bytes)) => out.extend_from_slice(bytes),
        (Kind::Enum(known), Value::String(text)) => {
            let unknown = || Fault::new("the string isn't a symbol of the Protobuf schema's enum");
            encode_varint(
                known.get_value_by_name(text).ok_or_else(unknown)?.number() as u64,
                out,
            );
        }
        _ => {
            let number = logical::to_integer(schema.kind(), value);
            let written = write_integer(
                kind,
                number.ok_or_else(|| Fault::mismatch(schema, value))?,
                out,
            );
            written.map_err(|_| Fault::new(format!("the number doesn't fit {kind:?}")))?;
        }
    }
    Ok(())
}

fn write_integer(
    kind: &Kind,
    number: i64,
    out: &mut Vec<u8>,
) -> Result<(), std::num::TryFromIntError> {
    match kind {
        Kind::Int32 | Kind::Enum(_) => encode_varint(i32::try_from(number)? as u64, out),
        Kind::Uint32 => encode_varint(u32::try_from(number)?.into(), out),
        Kind::Uint64 => encode_varint(number.try_into()?, out),
        Kind::Sint32 => varint::append(out, i32::try_from(number)?.into()),
        Kind::Sint64 => varint::append(out, number),
        Kind::Fixed32 => out.extend(u32::try_from(number)?.to_le_bytes()),
        Kind::Sfixed32 => out.extend(i32::try_from(number)?.to_le_bytes()),
        Kind::Fixed64 => out.extend(u64::try_from(number)?.to_le_bytes()),
        Kind::Sfixed64 => out.extend(number.to_le_bytes()),
        _ => encode_varint(number as u64, out),
    }
    Ok(())
}
