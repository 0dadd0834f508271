//! Checks that bytes are a message, without building it: decoded, it could take hundreds of times its size.
//!
//! Like every Protobuf reader, it accepts unknown fields and unknown values of enums.

use std::collections::BTreeMap;
use std::fmt::Display;

use prost_reflect::prost::encoding::{
    DecodeContext, WireType, decode_key, decode_varint, skip_field,
};
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor, Syntax};

use crate::SchemaError;

/// How deep messages may be nested, as in Google's libraries.
const DEPTH_MAX: usize = 100;

type Checked = Result<(), SchemaError>;

pub fn validate(descriptor: &MessageDescriptor, mut data: &[u8]) -> Checked {
    Validator::default().message(descriptor, &mut data, None, 0)
}

#[derive(Default)]
struct Validator {
    /// By the full name of their message, since a record can have millions of one type.
    required: BTreeMap<String, Vec<FieldDescriptor>>,
}

impl Validator {
    /// Reads up to the end of the data, or of the group with this number.
    fn message(
        &mut self,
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
        let mut missing = self.required_fields(descriptor);
        while group.is_some() || !data.is_empty() {
            let (number, wire_type) = decode_key(data).map_err(|error| failed(&error))?;
            if wire_type == WireType::EndGroup && group == Some(number) {
                break;
            }
            missing.retain(|field| field.number() != number);
            match descriptor.get_field(number) {
                Some(known) => self.field(&known, wire_type, data, depth)?,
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

    fn required_fields(&mut self, message: &MessageDescriptor) -> Vec<FieldDescriptor> {
        if message.parent_file().syntax() == Syntax::Proto3 {
            return Vec::new();
        }
        if let Some(fields) = self.required.get(message.full_name()) {
            return fields.clone();
        }
        let fields: Vec<_> = message.fields().filter(|it| it.is_required()).collect();
        self.required
            .insert(message.full_name().into(), fields.clone());
        fields
    }

    fn field(
        &mut self,
        field: &FieldDescriptor,
        wire_type: WireType,
        data: &mut &[u8],
        depth: usize,
    ) -> Checked {
        let (kind, number, name) = (field.kind(), field.number(), field.full_name());
        let wrong_type = || SchemaError::new("the field has the wrong wire type", name);
        match (&kind, wire_type) {
            (Kind::Message(inner), WireType::StartGroup) if field.is_group() => {
                self.message(inner, data, Some(number), depth + 1)
            }
            (Kind::Message(inner), WireType::LengthDelimited) if !field.is_group() => {
                self.message(inner, &mut delimited(data, name)?, None, depth + 1)
            }
            (Kind::String, WireType::LengthDelimited) => {
                let text = std::str::from_utf8(delimited(data, name)?);
                text.map(drop)
                    .map_err(|_| SchemaError::new("a string isn't UTF-8", name))
            }
            (Kind::Message(_), _) => Err(wrong_type()),
            _ if wire_type == kind.wire_type() => skip(wire_type, number, data, name),
            (_, WireType::LengthDelimited) if field.is_list() => {
                let mut packed = delimited(data, name)?;
                while !packed.is_empty() {
                    skip(kind.wire_type(), number, &mut packed, name)?;
                }
                Ok(())
            }
            _ => Err(wrong_type()),
        }
    }
}

fn delimited<'d>(data: &mut &'d [u8], place: &str) -> Result<&'d [u8], SchemaError> {
    let length = decode_varint(data).ok();
    let bytes = length.and_then(|length| data.split_off(..usize::try_from(length).ok()?));
    bytes.ok_or_else(|| SchemaError::new("the data is truncated", place))
}

fn skip(wire_type: WireType, number: u32, data: &mut &[u8], place: &str) -> Checked {
    let skipped = skip_field(wire_type, number, data, DecodeContext::default());
    skipped.map_err(|error| SchemaError::new(error.to_string(), place))
}
