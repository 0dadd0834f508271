//! Protobuf's types as columns, and its messages as rows.

use klamm_converters::{Converted, Fault};
use klamm_schema::protobuf::{ProtobufSchema, logical as well_known};
use klamm_sql_data::{Field, Struct, Type, Value};
use prost_reflect::prost::encoding::{DecodeContext, decode_key, skip_field};
use prost_reflect::prost::{DecodeError, Message};
use prost_reflect::{
    DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, ReflectMessage, Value as Proto,
};

use super::{Nesting, json, logical};

/// The digits of the largest `uint64`.
const UINT64_DIGITS: u8 = 20;

pub fn type_of(schema: &ProtobufSchema, message: MessageDescriptor) -> Type {
    translate(schema, Kind::Message(message), &mut Nesting::new())
}

fn translate(
    schema: &ProtobufSchema,
    kind: Kind,
    nesting: &mut Nesting<MessageDescriptor>,
) -> Type {
    let message = match kind {
        Kind::Message(message) => message,
        Kind::Bool => return Type::Boolean,
        Kind::Double | Kind::Float => return Type::Double,
        Kind::Uint64 | Kind::Fixed64 => return Type::Decimal(UINT64_DIGITS, 0),
        Kind::String | Kind::Enum(_) => return Type::Text,
        Kind::Bytes => return Type::Bytes,
        _ => return Type::Bigint,
    };
    match (
        message.full_name().strip_prefix("google.protobuf."),
        wrapped(&message),
    ) {
        (_, Some(field)) => translate(schema, field.kind(), nesting),
        (Some("Timestamp"), _) => Type::Timestamp,
        (Some("Duration" | "FieldMask" | "ListValue" | "Struct" | "Value"), _) => Type::Text,
        _ if message.fields().len() == 0 => Type::Text,
        _ if message.is_map_entry() => {
            let values = columns_of(schema, &message.map_entry_value_field(), nesting).pop();
            Type::Map(values.map_or(Type::Text, |it| it.kind).into())
        }
        _ => nesting.enter(message.clone(), |nesting| {
            Type::Struct(Struct {
                fields: message
                    .fields()
                    .flat_map(|it| columns_of(schema, &it, nesting))
                    .collect(),
                is_closed: false,
            })
        }),
    }
}

/// None for a field that only the reader has, and two for a renamed one.
fn columns_of(
    schema: &ProtobufSchema,
    field: &FieldDescriptor,
    nesting: &mut Nesting<MessageDescriptor>,
) -> Vec<Field> {
    let Some(written) = schema.as_written(field) else {
        return Vec::new();
    };
    let stored = translate(schema, field.kind(), nesting);
    let mut column = logical::field(field.name(), stored, well_known::of_field(&written));
    if field.is_list() {
        let list = |item: Type| Type::List(item.into());
        (column.kind, column.parts) = (list(column.kind), column.parts.map(list));
    }
    let is_unused = |name: &&str| field.parent_message().get_field_by_name(name).is_none();
    column.with_former_name(Some(written.name()).filter(is_unused))
}

/// The only field of a wrapper such as `StringValue`.
fn wrapped(message: &MessageDescriptor) -> Option<FieldDescriptor> {
    let is_wrapper =
        message.package_name() == "google.protobuf" && message.name().ends_with("Value");
    message.get_field_by_name("value").filter(|_| is_wrapper)
}

pub fn read(
    schema: &ProtobufSchema,
    data: &[u8],
    fields: &Struct,
    row: &mut [Value<'_>],
) -> Converted<()> {
    let (descriptor, content) = schema.split(data)?;
    let message = decode_only(schema, fields, descriptor, content).map_err(Fault::new)?;
    fill(schema, &message, fields, row)
}

fn decode_only(
    schema: &ProtobufSchema,
    columns: &Struct,
    descriptor: MessageDescriptor,
    mut data: &[u8],
) -> Result<DynamicMessage, DecodeError> {
    let mut needed = Vec::new();
    for field in columns
        .fields
        .iter()
        .filter_map(|it| field_of(schema, &descriptor, it))
    {
        match field.containing_oneof() {
            // Each member clears the others.
            Some(oneof) => needed.extend(oneof.fields().map(|it| it.number())),
            None => needed.push(field.number()),
        }
    }
    needed.sort_unstable();
    let mut message = DynamicMessage::new(descriptor);
    while !data.is_empty() {
        let (number, wire_type) = decode_key(&mut data)?;
        let context = DecodeContext::default();
        match needed.binary_search(&number).is_ok() {
            true => message.merge_field(number, wire_type, &mut data, context)?,
            false => skip_field(wire_type, number, &mut data, context)?,
        }
    }
    Ok(message)
}

fn field_of(
    schema: &ProtobufSchema,
    message: &MessageDescriptor,
    column: &Field,
) -> Option<FieldDescriptor> {
    let had_name = |it: &FieldDescriptor| {
        schema
            .as_written(it)
            .is_some_and(|it| column.has_name(it.name()))
    };
    (message.get_field_by_name(column.current_name.as_ref().unwrap_or(&column.name)))
        .or_else(|| message.fields().find(|it| column.has_name(it.name())))
        .or_else(|| message.fields().find(had_name))
}

fn fill(
    schema: &ProtobufSchema,
    message: &DynamicMessage,
    of: &Struct,
    row: &mut [Value<'_>],
) -> Converted<()> {
    let descriptor = message.descriptor();
    for (column, cell) in of.fields.iter().zip(row) {
        let field = field_of(schema, &descriptor, column);
        if let Some(field) = field.filter(|it| !it.supports_presence() || message.has_field(it)) {
            *cell = convert(
                schema,
                &message.get_field(&field),
                &field.kind(),
                &column.kind,
            )
            .map_err(|it| it.in_field(&column.name))?;
        }
    }
    Ok(())
}

fn convert(
    schema: &ProtobufSchema,
    value: &Proto,
    declared: &Kind,
    kind: &Type,
) -> Converted<Value<'static>> {
    let as_json = match (value, declared, kind) {
        (&Proto::I32(number), _, Type::Bigint) => return Ok(Value::Integer(number.into())),
        (&Proto::I64(number), _, Type::Bigint) => return Ok(Value::Integer(number)),
        (&Proto::F64(number), _, Type::Double) => return Ok(Value::float(number)),
        (Proto::String(text), _, Type::Text) => return Ok(Value::text(text.clone())),
        (Proto::Bytes(bytes), _, Type::Bytes) => return Ok(Value::bytes(bytes)),
        (Proto::Bytes(bytes), _, Type::Text) => return Ok(Value::readable(bytes).into_owned()),
        (Proto::List(items), _, Type::List(kind)) => {
            return items
                .iter()
                .map(|it| convert(schema, it, declared, kind))
                .collect::<Converted<_>>()
                .map(Value::List);
        }
        (Proto::Map(entries), Kind::Message(entry), Type::Map(kind)) => {
            let (declared, mut pairs) = (entry.map_entry_value_field().kind(), Vec::new());
            for (key, value) in entries {
                let key = convert(schema, &key.clone().into(), &Kind::String, &Type::Text)?;
                pairs.push(Value::List(vec![
                    key,
                    convert(schema, value, &declared, kind)?,
                ]));
            }
            pairs.sort();
            return Ok(Value::List(pairs));
        }
        (Proto::Message(message), ..)
            if well_known::of_message(&message.descriptor())
                .is_some_and(|it| logical::applies(it, kind)) =>
        {
            return logical::convert(well_known::read(message), kind);
        }
        (Proto::Message(message), _, Type::Struct(of)) => {
            let mut fields = vec![Value::Null; of.fields.len()];
            return fill(schema, message, of, &mut fields).map(|()| Value::List(fields));
        }
        (Proto::Message(message), ..) => match wrapped(&message.descriptor()) {
            Some(field) => return convert(schema, &message.get_field(&field), &field.kind(), kind),
            None => serde_json::to_string(message).map_err(Fault::new)?,
        },
        (&Proto::EnumNumber(number), Kind::Enum(symbols), Type::Text) => {
            return Ok(Value::text(
                symbols.get_value(number).map_or(number.to_string(), |it| {
                    klamm_schema::protobuf::written_name(it.name()).into()
                }),
            ));
        }
        (Proto::Bool(it), ..) => it.to_string(),
        (Proto::I32(it) | Proto::EnumNumber(it), ..) => it.to_string(),
        (Proto::I64(it), ..) => it.to_string(),
        (Proto::U32(it), ..) => it.to_string(),
        (Proto::U64(it), ..) => it.to_string(),
        // In quotes, since they may be infinite.
        (Proto::F32(it), ..) => format!("\"{it}\""),
        (Proto::F64(it), ..) => format!("\"{it}\""),
        (Proto::String(it), ..) => serde_json::to_string(it).map_err(Fault::new)?,
        _ => {
            return Err(Fault::new(format!(
                "its schema has another type than {kind}"
            )));
        }
    };
    json::convert(&as_json, kind)
}
