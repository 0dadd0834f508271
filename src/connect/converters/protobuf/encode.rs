//! Writes values in Protobuf's binary encoding, by a [`Plan`].

use prost_reflect::Kind;
use prost_reflect::prost::encoding::{WireType, encode_key, encode_varint, encoded_len_varint};

use super::plan::{Label, MessagePlan, Plan, Shape, Slot, Source};
use crate::fault::{Converted, Fault};
use crate::logical;
use crate::nulls::Nulls;
use klamm_connect::{Field, Losses, Schema, Struct, Value};
use klamm_wire::varint;

const NULL_AS_ZERO: &str = "null is written as zero or empty, unless the Protobuf field is optional; see optional.for.nullables";
const NULL_AS_EMPTY: &str =
    "null is written as an empty array or map, since Protobuf can't tell them apart";

pub struct Writer<'a> {
    pub out: &'a mut Vec<u8>,
    pub losses: Losses<'a>,
}

impl Writer<'_> {
    /// Writes a value without its field's key and its length.
    pub fn content(&mut self, plan: &Plan, value: &Value) -> Converted<()> {
        match &plan.shape {
            _ if value.is_null() => Err(Fault::new("an array in Protobuf can't hold null")),
            Shape::Scalar(kind) => write_scalar(kind, &plan.schema, value, self.out),
            Shape::Logical(logical) => logical.write(value, self.out),
            Shape::Wrapper(slot) => self.field(slot, value),
            Shape::Message(message) => {
                self.message(message, logical::to_struct(&plan.schema, value)?)
            }
            Shape::Entries(_) => Err(Fault::mismatch(&plan.schema, value)),
        }
    }

    fn message(&mut self, plan: &MessagePlan, record: &Struct) -> Converted<()> {
        for &source in &plan.unmatched {
            let (field, value) = resolve(record, source, Nulls::Keep)?;
            if !value.is_null() {
                return Err(Fault::new("the Protobuf schema lacks it").in_field(&field.name));
            }
        }
        let mut has_member = vec![false; plan.oneofs.len()];
        for (source, slot) in &plan.fields {
            let (field, value) = resolve(record, *source, plan.nulls)?;
            let is_set_in = |tags: &Vec<u32>| !value.is_null() && tags.contains(&slot.tag);
            let oneof = plan.oneofs.iter().position(is_set_in);
            if oneof.is_some_and(|oneof| std::mem::replace(&mut has_member[oneof], true)) {
                return Err(
                    Fault::new("another member of its oneof is set too").in_field(&field.name)
                );
            }
            self.field(slot, value)
                .map_err(|fault| fault.in_field(&field.name))?;
        }
        Ok(())
    }

    fn field(&mut self, slot: &Slot, value: &Value) -> Converted<()> {
        match (slot.label, &slot.plan.shape, value) {
            (_, _, Value::Null) => self.null(slot),
            (_, Shape::Entries(slots), Value::Map(entries)) => each(entries, |(key, value)| {
                self.delimited(slot.tag, |it| {
                    it.field(&slots[0], key)?;
                    it.field(&slots[1], value)
                })
            }),
            (Label::Packed, _, Value::Array(items)) if !items.is_empty() => self
                .delimited(slot.tag, |it| {
                    each(items, |item| it.content(&slot.plan, item))
                }),
            (Label::Repeated | Label::Packed, _, Value::Array(items)) => {
                each(items, |item| self.single(slot, item))
            }
            (Label::Repeated | Label::Packed, ..) => {
                let found = value.description();
                Err(Fault::new(format!("a repeated field's value is {found}")))
            }
            _ => self.single(slot, value),
        }
    }

    /// Null is a missing field, which only an optional one can tell from zero or empty.
    fn null(&self, slot: &Slot) -> Converted<()> {
        match slot.label {
            Label::Required => return Err(Fault::mismatch(&slot.plan.schema, &Value::Null)),
            Label::Implicit => self.losses.report_in(&slot.name, NULL_AS_ZERO),
            Label::Repeated | Label::Packed => self.losses.report_in(&slot.name, NULL_AS_EMPTY),
            Label::Optional => {}
        }
        Ok(())
    }

    fn single(&mut self, slot: &Slot, value: &Value) -> Converted<()> {
        let start = self.out.len();
        match &slot.plan.shape {
            Shape::Scalar(kind) if kind.wire_type() != WireType::LengthDelimited => {
                encode_key(slot.tag, kind.wire_type(), self.out);
                self.content(&slot.plan, value)?;
            }
            _ => self.delimited(slot.tag, |it| it.content(&slot.plan, value))?,
        }
        // After the key, zero and empty values have only zero bytes.
        let after_key = &self.out[start + encoded_len_varint(u64::from(slot.tag) << 3)..];
        if slot.label == Label::Implicit && after_key.iter().all(|&byte| byte == 0) {
            self.out.truncate(start);
        }
        Ok(())
    }

    /// Writes a field whose content follows its length.
    fn delimited(
        &mut self,
        tag: u32,
        write: impl FnOnce(&mut Self) -> Converted<()>,
    ) -> Converted<()> {
        encode_key(tag, WireType::LengthDelimited, self.out);
        let start = self.out.len();
        write(self)?;
        let length = self.out.len() - start;
        encode_varint(length as u64, self.out);
        self.out[start..].rotate_left(length);
        Ok(())
    }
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

fn each<T>(items: &[T], mut write: impl FnMut(&T) -> Converted<()>) -> Converted<()> {
    let mut items = items.iter().enumerate();
    items.try_for_each(|(index, item)| write(item).map_err(|fault| fault.in_item(index)))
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
            let symbol = klamm_schema::protobuf::enum_value(known, text).ok_or_else(unknown)?;
            encode_varint(symbol.number() as u64, out);
        }
        _ => {
            let number = logical::to_integer(schema.kind(), value);
            let number = number.ok_or_else(|| Fault::mismatch(schema, value))?;
            let written = write_integer(kind, number, out);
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
