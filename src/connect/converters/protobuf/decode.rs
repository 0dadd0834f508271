//! Reads a message into a value of the schema that was translated from it.

use bytes::Bytes;
use prost_reflect::Value as Source;
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, ReflectMessage};

use super::is_union;
use super::known::Logical;
use crate::allowance::Allowance;
use crate::fault::{Converted, Fault};
use crate::logical;
use crate::registry::expansion::{beyond_cut, is_cut};
use klamm_connect::{Field, Losses, Schema, Struct, Type, Value};

pub fn read(
    descriptor: MessageDescriptor,
    schema: &Schema,
    data: Bytes,
    losses: Losses<'_>,
) -> Converted<Value> {
    let allowance = Allowance::for_bytes(data.len());
    let message = DynamicMessage::decode(descriptor, data).map_err(Fault::new)?;
    Reader { allowance, losses }.message(&message, schema)
}

struct Reader<'a> {
    allowance: Allowance,
    losses: Losses<'a>,
}

impl Reader<'_> {
    fn message(&mut self, message: &DynamicMessage, schema: &Schema) -> Converted<Value> {
        let unknown = message.unknown_fields().map(|it| it.number());
        for number in unknown.chain(message.extensions().map(|(it, _)| it.number())) {
            let field = format!("{number} of {}", message.descriptor().name());
            self.losses
                .report_in(&field, "the message doesn't declare it, so it is skipped");
        }
        match (schema.kind(), Logical::of_schema(schema)) {
            (_, Some(logical)) => self.allowance.admit(logical.read(message)?),
            (Type::Struct(_), _) if is_cut(schema) => Err(beyond_cut()),
            (Type::Struct(_), _) => self.fields(message, schema).map(Value::from),
            // A wrapper.
            _ => self.field(message, "value", schema),
        }
    }

    fn fields(&mut self, message: &DynamicMessage, schema: &Schema) -> Converted<Struct> {
        self.allowance.spend(schema.fields().len())?;
        self.allowance.spend_on_names(schema.fields())?;
        let mut values = Vec::with_capacity(schema.fields().len());
        for Field { name, schema } in schema.fields() {
            values.push(if is_union(schema) {
                let union = self.fields(message, schema)?;
                let is_set = union.values().iter().any(|member| !member.is_null());
                is_set.then_some(union).into()
            } else {
                (self.field(message, name, schema)).map_err(|fault| fault.in_field(name))?
            });
        }
        Ok(Struct::new(schema, values))
    }

    /// A field that isn't set is null if Protobuf can tell, and otherwise zero or empty.
    fn field(&mut self, message: &DynamicMessage, name: &str, schema: &Schema) -> Converted<Value> {
        match message.descriptor().get_field_by_name(name) {
            Some(field) if message.has_field(&field) || !field.supports_presence() => {
                self.value(&message.get_field(&field), &field, schema)
            }
            _ => Ok(Value::Null),
        }
    }

    fn value(
        &mut self,
        source: &Source,
        field: &FieldDescriptor,
        schema: &Schema,
    ) -> Converted<Value> {
        let integer = |number| logical::from_integer(schema, number);
        match (source, schema.kind()) {
            (&Source::Bool(value), _) => Ok(value.into()),
            (&Source::I32(number), _) | (&Source::EnumNumber(number), Type::Int32) => {
                integer(number.into())
            }
            (&Source::U32(number), _) => integer(number.into()),
            (&Source::I64(number), _) => integer(number),
            (&Source::U64(number), kind) => {
                integer(number.try_into().map_err(|_| logical::out_of_range(kind))?)
            }
            (&Source::F32(number), _) => Ok(number.into()),
            (&Source::F64(number), _) => Ok(number.into()),
            (Source::String(text), _) => Ok(text.as_str().into()),
            (Source::Bytes(bytes), _) => Ok(bytes.clone().into()),
            (&Source::EnumNumber(number), _) => {
                self.allowance.admit(symbol(&field.kind(), number).into())
            }
            (Source::Message(inner), _) => {
                if Logical::of_schema(schema).is_some_and(|it| it.is_finer_than_millis(inner)) {
                    self.losses
                        .report_in(field.name(), "a time is truncated to milliseconds");
                }
                self.message(inner, schema)
            }
            (Source::List(items), Type::Array(schema)) => {
                let item = |(index, it)| {
                    self.value(it, field, schema)
                        .map_err(|fault| fault.in_item(index))
                };
                items
                    .iter()
                    .enumerate()
                    .map(item)
                    .collect::<Converted<_>>()
                    .map(Value::Array)
            }
            (Source::List(_) | Source::Map(_), Type::Map(keys, values)) => {
                self.map(source, field, keys, values)
            }
            _ => Err(Fault::expected(schema, "repeated")),
        }
    }

    /// `source` is one of Protobuf's maps, or a list of messages with a key and a value.
    fn map(
        &mut self,
        source: &Source,
        field: &FieldDescriptor,
        keys: &Schema,
        values: &Schema,
    ) -> Converted<Value> {
        let mut entries = Vec::new();
        for entry in source
            .as_list()
            .into_iter()
            .flatten()
            .filter_map(Source::as_message)
        {
            entries.push((
                self.field(entry, "key", keys)?,
                self.field(entry, "value", values)?,
            ));
        }
        if let (Some(map), Kind::Message(entry)) = (source.as_map(), field.kind()) {
            let (key_field, value_field) =
                (entry.map_entry_key_field(), entry.map_entry_value_field());
            // The library's order is random.
            let mut sorted = Vec::from_iter(map);
            sorted.sort_unstable_by_key(|(key, _)| *key);
            for (key, value) in sorted {
                let key = self.value(&key.clone().into(), &key_field, keys)?;
                entries.push((key, self.value(value, &value_field, values)?));
            }
        }
        Ok(logical::map_of(entries, self.losses))
    }
}

/// An unknown number gets the name that Java's library gives it.
fn symbol(kind: &Kind, number: i32) -> Option<String> {
    let known = kind.as_enum()?;
    Some(match known.get_value(number) {
        Some(symbol) => klamm_schema::protobuf::written_name(symbol.name()).to_owned(),
        None => format!("UNKNOWN_ENUM_VALUE_{}_{number}", known.name()),
    })
}
