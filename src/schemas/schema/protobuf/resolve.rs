//! Schema resolution for Protobuf, where a field is its number. See [`Schema::read_as`](crate::Schema::read_as).

use std::collections::HashMap;

use prost_reflect::prost_types::field_descriptor_proto::{Label, Type};
use prost_reflect::prost_types::{DescriptorProto, EnumDescriptorProto, FieldDescriptorProto};
use prost_reflect::{
    DescriptorPool, EnumDescriptor, FieldDescriptor, FileDescriptor, Kind, MessageDescriptor,
};

use super::compatibility::fields::local_name;
use crate::SchemaError;

/// The reader's message for each full name of the writer's.
type Pairs = HashMap<String, (MessageDescriptor, MessageDescriptor)>;

pub fn resolve(
    writer: &FileDescriptor,
    reader: &FileDescriptor,
) -> Result<FileDescriptor, SchemaError> {
    let pairs = pair_messages(writer.parent_pool(), reader.parent_pool());
    if pairs.is_empty() {
        return Ok(writer.clone());
    }
    let mut files = Vec::from_iter(writer.parent_pool().file_descriptor_protos().cloned());
    for file in &mut files {
        let package = file.package().to_owned();
        adapt_all(&mut file.message_type, &package, &pairs);
    }
    let mut pool = DescriptorPool::new();
    let built = pool.add_file_descriptor_protos(files);
    built
        .map_err(|error| SchemaError::new(format!("the schemas can't be matched: {error}"), "/"))?;
    Ok(pool.get_file_by_name(writer.name()).expect("it was added"))
}

/// Matches messages by their full names, or without the package if that was renamed.
fn pair_messages(writer: &DescriptorPool, reader: &DescriptorPool) -> Pairs {
    let is_own =
        |it: &MessageDescriptor| !it.package_name().starts_with("google.") && !it.is_map_entry();
    let is_new = |it: &MessageDescriptor| writer.get_message_by_name(it.full_name()).is_none();
    let moved = reader.all_messages().filter(is_own).filter(is_new);
    let moved: HashMap<_, _> = moved.map(|it| (local_name(&it).to_owned(), it)).collect();
    let pair = |written: MessageDescriptor| {
        let wanted = reader.get_message_by_name(written.full_name());
        let wanted = wanted.or_else(|| moved.get(local_name(&written)).cloned())?;
        let name = written.full_name().to_owned();
        (have_same_encodings(&written, &wanted) && !is_renumbered_by_connect(&written, &wanted))
            .then_some((name, (written, wanted)))
    };
    writer
        .all_messages()
        .filter(is_own)
        .filter_map(pair)
        .collect()
}

/// Otherwise the change wasn't compatible, and equal numbers mean nothing.
fn have_same_encodings(written: &MessageDescriptor, wanted: &MessageDescriptor) -> bool {
    let encoding = |it: &FieldDescriptor| (it.kind().wire_type(), it.kind().as_message().is_some());
    written.fields().all(|field| {
        wanted
            .get_field(field.number())
            .is_none_or(|it| encoding(&it) == encoding(&field))
    })
}

/// Kafka Connect numbers fields by their position, so dropping a column gives its number to the next one. Only the names
/// identify the fields then.
fn is_renumbered_by_connect(written: &MessageDescriptor, wanted: &MessageDescriptor) -> bool {
    let name = written.name();
    let has_moved = |field: FieldDescriptor| {
        let namesake = wanted.get_field_by_name(field.name());
        namesake.is_some_and(|it| it.number() != field.number())
    };
    (["Envelope", "Key", "Source", "Value"].contains(&name) || name.starts_with("ConnectDefault"))
        && written.fields().any(has_moved)
}

fn adapt_all(messages: &mut [DescriptorProto], scope: &str, pairs: &Pairs) {
    for message in messages {
        let name = format!("{scope}.{}", message.name());
        adapt_all(&mut message.nested_type, &name, pairs);
        if let Some((written, wanted)) = pairs.get(name.trim_start_matches('.')) {
            adapt(message, written, wanted);
        }
    }
}

fn adapt(message: &mut DescriptorProto, written: &MessageDescriptor, wanted: &MessageDescriptor) {
    message.reserved_name.clear();
    message.reserved_range.clear();
    let has_free_name = |it: &FieldDescriptor| {
        wanted.get_field_by_name(it.name()).is_none()
            && wanted.get_field_by_json_name(it.json_name()).is_none()
    };
    let removed = written
        .fields()
        .filter(|it| wanted.get_field(it.number()).is_none());
    let removed = removed.filter(has_free_name);
    message.field = removed
        .map(|it| it.field_descriptor_proto().clone())
        .collect();
    for field in wanted.fields() {
        let types = &mut message.nested_type;
        message
            .field
            .extend(match written.get_field(field.number()) {
                Some(written) => Some(adapt_field(&written, &field, types)),
                None if field.supports_presence() => None,
                None => Some(added_field(&field, types)),
            });
    }
}

/// Integers keep the writer's type, so that a narrower reader doesn't cut them.
fn adapt_field(
    written: &FieldDescriptor,
    wanted: &FieldDescriptor,
    types: &mut Vec<DescriptorProto>,
) -> FieldDescriptorProto {
    let mut field = FieldDescriptorProto {
        name: Some(wanted.name().into()),
        json_name: Some(wanted.json_name().into()),
        default_value: None,
        ..written.field_descriptor_proto().clone()
    };
    if written.is_list() != wanted.is_list() && !written.is_map() && !wanted.is_map() {
        field.set_label(label_of(wanted));
        (field.oneof_index, field.proto3_optional, field.options) = (None, None, None);
    }
    match (written.kind(), wanted.kind()) {
        (from, Kind::Enum(symbols)) => set_enum(&mut field, &symbols, from.as_enum(), types),
        (Kind::Enum(_) | Kind::Bool, _) | (_, Kind::Bool | Kind::String | Kind::Bytes) => {
            (field.r#type, field.type_name) = (wanted.field_descriptor_proto().r#type, None);
        }
        _ => {}
    }
    field
}

/// A field that the data lacks, and that therefore has its default. An empty list or map needs no real type of items.
fn added_field(wanted: &FieldDescriptor, types: &mut Vec<DescriptorProto>) -> FieldDescriptorProto {
    let mut field = wanted.field_descriptor_proto().clone();
    match wanted.kind() {
        Kind::Enum(symbols) => set_enum(&mut field, &symbols, None, types),
        Kind::Message(entry) if wanted.is_map() => {
            let mut entry = entry.descriptor_proto().clone();
            entry.field.iter_mut().for_each(make_string);
            entry.name = Some(holder_name(&field));
            field.type_name = entry.name.clone();
            types.push(entry);
        }
        Kind::Message(_) => make_string(&mut field),
        _ => {}
    }
    field
}

/// Gives the field the reader's symbols, and the writer's for numbers that the reader lacks.
fn set_enum(
    field: &mut FieldDescriptorProto,
    wanted: &EnumDescriptor,
    written: Option<&EnumDescriptor>,
    types: &mut Vec<DescriptorProto>,
) {
    if written.is_some_and(|it| it.enum_descriptor_proto() == wanted.enum_descriptor_proto()) {
        return;
    }
    let mut symbols = EnumDescriptorProto {
        reserved_name: Vec::new(),
        reserved_range: Vec::new(),
        ..wanted.enum_descriptor_proto().clone()
    };
    let others = written.into_iter().flat_map(|it| {
        it.values()
            .filter_map(|value| it.get_value(value.number()).filter(|first| *first == value))
    });
    let others = others.filter(|it| {
        wanted
            .get_value(it.number())
            .or(wanted.get_value_by_name(it.name()))
            .is_none()
    });
    symbols
        .value
        .extend(others.map(|it| it.enum_value_descriptor_proto().clone()));
    field.set_type(Type::Enum);
    field.type_name = Some(format!("{}.{}", holder_name(field), wanted.name()));
    // Symbols share the scope around their enum.
    types.push(DescriptorProto {
        name: Some(holder_name(field)),
        enum_type: vec![symbols],
        ..DescriptorProto::default()
    });
}

fn holder_name(field: &FieldDescriptorProto) -> String {
    format!("_TypeOfField{}", field.number())
}

fn make_string(field: &mut FieldDescriptorProto) {
    field.set_type(Type::String);
    field.type_name = None;
}

fn label_of(field: &FieldDescriptor) -> Label {
    match field.is_list() {
        true => Label::Repeated,
        false => Label::Optional,
    }
}
