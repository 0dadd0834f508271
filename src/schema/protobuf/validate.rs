//! Checks that bytes are a message, without building it: decoded, it could take hundreds of times its size.
//!
//! Like every Protobuf reader, it accepts unknown fields and unknown values of enums.

use std::fmt::Display;

use prost_reflect::prost::encoding::{
    decode_key, decode_varint, skip_field, DecodeContext, WireType,
};
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor, Syntax};

use crate::SchemaError;

/// How deep messages may be nested, as in Google's libraries.
const DEPTH_MAX: usize = 100;

type Checked = Result<(), SchemaError>;

pub fn validate(descriptor: &MessageDescriptor, mut data: &[u8]) -> Checked {
    message(descriptor, &mut data, None, 0)
}

/// Reads up to the end of the data, or of the group with this number.
fn message(
    descriptor: &MessageDescriptor,
    data: &mut &[u8],
    group: Option<u32>,
    depth: usize,
) -> Checked {
    let failed =
        |reason: &dyn Display| SchemaError::new(reason.to_string(), descriptor.full_name());
    if depth > DEPTH_MAX {
        return Err(failed(&format!(
            "messages are nested more than {DEPTH_MAX} levels deep"
        )));
    }
    let mut missing = required_fields(descriptor);
    while group.is_some() || !data.is_empty() {
        let (number, wire_type) = decode_key(data).map_err(|error| failed(&error))?;
        if wire_type == WireType::EndGroup && group == Some(number) {
            break;
        }
        missing.retain(|field| field.number() != number);
        match descriptor.get_field(number) {
            Some(known) => field(&known, wire_type, data, depth)?,
            None => skip(wire_type, number, data, descriptor.full_name())?,
        }
    }
    match missing.first() {
        Some(field) => Err(failed(&format!(
            "the required field {} is missing",
            field.full_name()
        ))),
        None => Ok(()),
    }
}

fn required_fields(message: &MessageDescriptor) -> Vec<FieldDescriptor> {
    match message.parent_file().syntax() {
        Syntax::Proto3 => Vec::new(),
        _ => message
            .fields()
            .filter(FieldDescriptor::is_required)
            .collect(),
    }
}

fn field(field: &FieldDescriptor, wire_type: WireType, data: &mut &[u8], depth: usize) -> Checked {
    let (kind, number, name) = (field.kind(), field.number(), field.full_name());
    match (&kind, wire_type) {
        (Kind::Message(inner), WireType::StartGroup) if field.is_group() => {
            message(inner, data, Some(number), depth + 1)
        }
        (Kind::Message(inner), WireType::LengthDelimited) => {
            message(inner, &mut delimited(data, name)?, None, depth + 1)
        }
        (Kind::String, WireType::LengthDelimited) => {
            let text = std::str::from_utf8(delimited(data, name)?);
            text.map(drop)
                .map_err(|_| SchemaError::new("a string isn't UTF-8", name))
        }
        _ if wire_type == kind.wire_type() => skip(wire_type, number, data, name),
        (_, WireType::LengthDelimited) if field.is_list() => {
            let mut packed = delimited(data, name)?;
            while !packed.is_empty() {
                skip(kind.wire_type(), number, &mut packed, name)?;
            }
            Ok(())
        }
        _ => Err(SchemaError::new("the field has data of another type", name)),
    }
}

fn delimited<'d>(data: &mut &'d [u8], place: &str) -> Result<&'d [u8], SchemaError> {
    let length = decode_varint(data).ok();
    let bytes = length.and_then(|length| data.split_off(..usize::try_from(length).ok()?));
    bytes.ok_or_else(|| SchemaError::new("the data ends too early", place))
}

fn skip(wire_type: WireType, number: u32, data: &mut &[u8], place: &str) -> Checked {
    let skipped = skip_field(wire_type, number, data, DecodeContext::default());
    skipped.map_err(|error| SchemaError::new(error.to_string(), place))
}
