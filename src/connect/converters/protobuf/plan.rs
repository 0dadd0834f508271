//! Matches one of Kafka Connect's schemas with a message, once, so that writing a value needs no look-up.
//!
//! The message is the generated one, or any that the config chooses. Fields are matched by name.

use prost_reflect::{Cardinality, FieldDescriptor, Kind, MessageDescriptor};

use super::known::{self, Logical};
use super::{Options, is_union};
use crate::fault::{Converted, Fault};
use crate::logical::{is_decimal, is_integer};
use crate::nulls::Nulls;
use klamm_connect::{Schema, Type};

/// How a single value is written.
pub struct Plan {
    pub schema: Schema,
    pub shape: Shape,
}

pub enum Shape {
    /// A number, a boolean, a string, bytes or an enum.
    Scalar(Kind),
    Logical(Logical),
    Wrapper(Box<Slot>),
    Message(MessagePlan),
    /// A map, as repeated messages with a key and a value.
    Entries(Box<[Slot; 2]>),
}

pub struct MessagePlan {
    /// In the order of their numbers, as Protobuf's libraries write them.
    pub fields: Vec<(Source, Slot)>,
    /// The struct's fields that the message lacks, which have to be null.
    pub unmatched: Vec<Source>,
    /// The numbers of the fields of each `oneof`, of which only one may be set.
    pub oneofs: Vec<Vec<u32>>,
    pub nulls: Nulls,
}

/// The index of a struct's field and, if that is a union, the index of its member.
pub type Source = (usize, Option<usize>);

/// A field of a message.
pub struct Slot {
    pub name: String,
    pub tag: u32,
    pub label: Label,
    pub plan: Plan,
}

#[derive(Clone, Copy, PartialEq)]
pub enum Label {
    /// Zero and empty values are left out.
    Implicit,
    Optional,
    Required,
    Repeated,
    Packed,
}

pub fn message(schema: &Schema, message: &MessageDescriptor, options: Options) -> Converted<Plan> {
    single(schema, Kind::Message(message.clone()), options)
}

fn single(schema: &Schema, kind: Kind, options: Options) -> Converted<Plan> {
    let shape = match (schema.kind(), &kind) {
        (Type::Struct(_), Kind::Message(message)) => {
            Some(Shape::Message(fields(schema, message, options)?))
        }
        (Type::Map(keys, values), Kind::Message(entry)) => {
            match entry
                .get_field_by_name("key")
                .zip(entry.get_field_by_name("value"))
            {
                Some((key, value)) => Some(Shape::Entries(Box::new([
                    slot(keys, &key, options)?,
                    slot(values, &value, options)?,
                ]))),
                None => None,
            }
        }
        (_, Kind::Message(message)) => {
            match message.get_field(1).filter(|_| known::is_wrapper(message)) {
                Some(value) => Some(Shape::Wrapper(Box::new(slot(schema, &value, options)?))),
                None => Logical::of_schema(schema)
                    .filter(|&it| Logical::of_message(message) == Some(it))
                    .map(Shape::Logical),
            }
        }
        _ => fits(schema, &kind).then(|| Shape::Scalar(kind.clone())),
    };
    let mismatch = || {
        Fault::new(format!(
            "{} can't be written as the Protobuf schema's {kind:?}",
            schema.kind().name()
        ))
    };
    Ok(Plan {
        schema: schema.clone(),
        shape: shape.ok_or_else(mismatch)?,
    })
}

fn fits(schema: &Schema, kind: &Kind) -> bool {
    match (schema.kind(), kind) {
        (Type::Boolean, Kind::Bool)
        | (Type::Float32, Kind::Float | Kind::Double)
        | (Type::Float64, Kind::Double) => true,
        (Type::String, Kind::String | Kind::Enum(_)) => true,
        // Plain bytes would lose the scale.
        (Type::Bytes, Kind::Bytes) => !is_decimal(schema),
        (_, Kind::Bool | Kind::Float | Kind::Double | Kind::String | Kind::Bytes) => false,
        (ours, _) => is_integer(ours),
    }
}

fn slot(schema: &Schema, field: &FieldDescriptor, options: Options) -> Converted<Slot> {
    let (label, single_schema) = match (schema.kind(), field.cardinality()) {
        _ if field.is_group() => return Err(Fault::new("groups can't be written")),
        (Type::Array(items), Cardinality::Repeated) if !matches!(items.kind(), Type::Map(..)) => {
            match field.is_packed() {
                true => (Label::Packed, items),
                false => (Label::Repeated, items),
            }
        }
        (Type::Map(..), Cardinality::Repeated) => (Label::Repeated, schema),
        (Type::Map(..), _) | (_, Cardinality::Repeated) => {
            return Err(Fault::new(
                "a field has to be repeated exactly if its value is an array or a map",
            ));
        }
        (_, Cardinality::Required) => (Label::Required, schema),
        _ if field.supports_presence() => (Label::Optional, schema),
        _ => (Label::Implicit, schema),
    };
    Ok(Slot {
        name: field.name().to_owned(),
        tag: field.number(),
        label,
        plan: single(single_schema, field.kind(), options)?,
    })
}

fn fields(
    schema: &Schema,
    message: &MessageDescriptor,
    options: Options,
) -> Converted<MessagePlan> {
    let oneofs = message.oneofs().filter(|oneof| oneof.fields().len() > 1);
    let mut plan = MessagePlan {
        fields: Vec::new(),
        unmatched: Vec::new(),
        oneofs: oneofs
            .map(|oneof| oneof.fields().map(|it| it.number()).collect())
            .collect(),
        nulls: options.nulls,
    };
    for (index, field) in schema.fields().iter().enumerate() {
        let members = match is_union(&field.schema) {
            true => Vec::from_iter(field.schema.fields().iter().zip((0..).map(Some))),
            false => vec![(field, None)],
        };
        for (field, member) in members {
            let Some(target) = message.get_field_by_name(&options.name(&field.name)) else {
                plan.unmatched.push((index, member));
                continue;
            };
            let slot = slot(&field.schema, &target, options)
                .map_err(|fault| fault.in_field(&field.name))?;
            plan.fields.push(((index, member), slot));
        }
    }
    plan.fields.sort_by_key(|(_, slot)| slot.tag);
    if let Some(pair) = plan
        .fields
        .windows(2)
        .find(|pair| pair[0].1.tag == pair[1].1.tag)
    {
        return Err(Fault::new(format!(
            "two fields have the name of field number {}",
            pair[0].1.tag
        )));
    }
    let is_lacking = |field: &FieldDescriptor| {
        !plan
            .fields
            .iter()
            .any(|(_, slot)| slot.tag == field.number())
    };
    match message
        .fields()
        .find(|field| field.cardinality() == Cardinality::Required && is_lacking(field))
    {
        Some(field) => Err(
            Fault::new("the Protobuf schema requires it, but the record lacks it")
                .in_field(field.name()),
        ),
        None => Ok(plan),
    }
}
