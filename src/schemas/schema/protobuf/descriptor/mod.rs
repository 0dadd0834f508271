//! Turns a descriptor into a [tree](super::tree), so that it can be printed as `.proto` text.
//!
//! The text is the one that Confluent's registry makes of a descriptor: types have their full names, a map is a
//! repeated message with the option `map_entry`, and of all custom options only Confluent's own remain.

mod options;

use std::borrow::Cow;
use std::collections::{HashMap, HashSet};

use indexmap::IndexMap;
use prost_reflect::{DynamicMessage, Value as Reflected};

use super::builtin;
use super::tree::{
    Enum, EnumValue, Extend, Extensions, Field, FieldType, File, Group, Import, ImportKind, Label,
    Message, Method, MethodType, Numbers, Oneof, Reserved, ReservedItem, Service,
};
use crate::SchemaError;
use options::{field_options, options};

/// Field types by their numbers in descriptors, from 1.
pub const TYPES: [&str; 18] = [
    "double", "float", "int64", "uint64", "int32", "fixed64", "fixed32", "bool", "string", "group",
    "message", "bytes", "uint32", "enum", "sfixed32", "sfixed64", "sint32", "sint64",
];

/// The `type` of a field.
pub const DOUBLE: i32 = 1;
/// The `type` of a field.
pub const FLOAT: i32 = 2;
const STRING: i32 = 9;
const GROUP: i32 = 10;
const BYTES: i32 = 12;

/// Reads an encoded `FileDescriptorProto`.
pub fn to_tree(bytes: &[u8]) -> Result<File, SchemaError> {
    let file = DynamicMessage::decode(builtin::file_descriptor_type(), bytes)
        .map_err(|error| SchemaError::new(error.to_string(), "/"))?;
    // Confluent's registry stores the descriptor of a file with an edition as proto2.
    let syntax = text(&file, "syntax").filter(|syntax| syntax != "editions");
    if syntax
        .as_deref()
        .is_some_and(|syntax| !matches!(syntax, "proto2" | "proto3"))
    {
        let message = "the syntax is neither proto2 nor proto3";
        return Err(SchemaError::new(message, "/syntax"));
    }
    let is_proto3 = syntax.as_deref() == Some("proto3");
    Ok(File {
        package: text(&file, "package").filter(|package| !package.is_empty()),
        imports: imports(&file),
        options: options(&file),
        messages: messages(&file, "message_type", is_proto3),
        enums: children(&file, "enum_type").map(enumeration).collect(),
        extends: extends(&file, is_proto3),
        services: children(&file, "service").map(service).collect(),
        syntax,
    })
}

fn imports(file: &DynamicMessage) -> Vec<Import> {
    let public = numbers(file, "public_dependency");
    let weak = numbers(file, "weak_dependency");
    let paths = values(file, "dependency")
        .iter()
        .filter_map(Reflected::as_str);
    let imports = paths.enumerate().map(|(index, path)| Import {
        kind: if public.contains(&(index as i32)) {
            ImportKind::Public
        } else if weak.contains(&(index as i32)) {
            ImportKind::Weak
        } else {
            ImportKind::Plain
        },
        path: path.to_owned(),
    });
    imports.collect()
}

fn messages(parent: &DynamicMessage, field: &str, is_proto3: bool) -> Vec<Message> {
    children(parent, field)
        .map(|child| message(child, is_proto3))
        .collect()
}

fn message(descriptor: &DynamicMessage, is_proto3: bool) -> Message {
    let mut message = Message {
        name: name(descriptor),
        reserved: reserved(descriptor, 1),
        options: options(descriptor),
        extensions: children(descriptor, "extension_range")
            .map(extensions)
            .collect(),
        extends: extends(descriptor, is_proto3),
        messages: messages(descriptor, "nested_type", is_proto3),
        enums: children(descriptor, "enum_type").map(enumeration).collect(),
        ..Message::default()
    };
    let oneofs = children(descriptor, "oneof_decl").map(|oneof| Oneof {
        name: name(oneof),
        options: options(oneof),
        ..Oneof::default()
    });
    let mut oneofs: Vec<Oneof> = oneofs.collect();
    let mut bodies = group_bodies(descriptor, &mut message.messages);
    for descriptor in children(descriptor, "field") {
        let is_optional = flag(descriptor, "proto3_optional");
        let index = number(descriptor, "oneof_index").filter(|_| !is_optional);
        let oneof = index.and_then(|index| oneofs.get_mut(index as usize));
        let mut field = field(descriptor, is_proto3);
        let (fields, groups) = match oneof {
            Some(oneof) => {
                field.label = None;
                (&mut oneof.fields, &mut oneof.groups)
            }
            None => (&mut message.fields, &mut message.groups),
        };
        match group_name(descriptor).and_then(|name| bodies.remove(&name)) {
            Some(body) => groups.push(Group {
                label: field.label,
                number: field.number,
                options: field.options,
                body,
            }),
            None => fields.push(field),
        }
    }
    // A oneof that is still empty belongs to an optional field of proto3.
    oneofs.retain(|oneof| !oneof.fields.is_empty() || !oneof.groups.is_empty());
    message.oneofs = oneofs;
    message
}

/// Takes the messages that belong to groups out of the others, by their names.
fn group_bodies(
    descriptor: &DynamicMessage,
    messages: &mut Vec<Message>,
) -> HashMap<String, Message> {
    let groups: HashSet<String> = children(descriptor, "field")
        .filter_map(group_name)
        .collect();
    let bodies = messages.extract_if(.., |message| groups.contains(&message.name));
    bodies.map(|body| (body.name.clone(), body)).collect()
}

fn group_name(field: &DynamicMessage) -> Option<String> {
    let type_name = text(field, "type_name").filter(|_| number(field, "type") == Some(GROUP))?;
    Some(type_name.rsplit('.').next()?.to_owned())
}

fn field(descriptor: &DynamicMessage, is_proto3: bool) -> Field {
    let kind = number(descriptor, "type").unwrap_or(1);
    let scalar = || TYPES.get((kind - 1) as usize).copied().unwrap_or_default();
    let label = match number(descriptor, "label") {
        Some(3) => Some(Label::Repeated),
        Some(2) if !is_proto3 => Some(Label::Required),
        _ if !is_proto3 || flag(descriptor, "proto3_optional") => Some(Label::Optional),
        _ => None,
    };
    Field {
        label,
        kind: FieldType::Named(
            text(descriptor, "type_name").unwrap_or_else(|| scalar().to_owned()),
        ),
        name: name(descriptor),
        number: number(descriptor, "number").unwrap_or_default(),
        options: field_options(descriptor, is_proto3),
    }
}

/// One for each extended message.
fn extends(parent: &DynamicMessage, is_proto3: bool) -> Vec<Extend> {
    let mut extends: IndexMap<String, Extend> = IndexMap::new();
    for descriptor in children(parent, "extension") {
        let message = text(descriptor, "extendee").unwrap_or_default();
        let extend = extends.entry(message.clone()).or_default();
        extend.message = message;
        extend.fields.push(field(descriptor, is_proto3));
    }
    extends.into_values().collect()
}

fn enumeration(descriptor: &DynamicMessage) -> Enum {
    let values = children(descriptor, "value").map(|value| EnumValue {
        name: name(value),
        number: number(value, "number").unwrap_or_default(),
        options: options(value),
    });
    Enum {
        name: name(descriptor),
        reserved: reserved(descriptor, 0),
        options: options(descriptor),
        values: values.collect(),
    }
}

/// `beyond` is how far the end of a range lies behind its last number: 1 in messages, 0 in enums.
fn reserved(descriptor: &DynamicMessage, beyond: i32) -> Vec<Reserved> {
    let ranges = children(descriptor, "reserved_range");
    let ranges = ranges.map(|child| ReservedItem::Numbers(range(child, beyond)));
    let names = values(descriptor, "reserved_name").iter();
    let names = names.filter_map(|name| Some(ReservedItem::Name(name.as_str()?.to_owned())));
    let items = ranges.chain(names);
    items.map(|item| Reserved { items: vec![item] }).collect()
}

fn extensions(descriptor: &DynamicMessage) -> Extensions {
    Extensions {
        ranges: vec![range(descriptor, 1)],
        options: options(descriptor),
    }
}

fn range(descriptor: &DynamicMessage, beyond: i32) -> Numbers {
    let first = number(descriptor, "start").unwrap_or_default();
    let end = number(descriptor, "end").unwrap_or_default();
    Numbers::shortest(first, end.saturating_sub(beyond))
}

fn service(descriptor: &DynamicMessage) -> Service {
    let side = |method: &DynamicMessage, name, streaming| MethodType {
        is_stream: flag(method, streaming),
        message: text(method, name).unwrap_or_default(),
    };
    let methods = children(descriptor, "method").map(|method| Method {
        name: name(method),
        input: side(method, "input_type", "client_streaming"),
        output: side(method, "output_type", "server_streaming"),
        options: options(method),
    });
    Service {
        name: name(descriptor),
        options: options(descriptor),
        methods: methods.collect(),
    }
}

fn name(descriptor: &DynamicMessage) -> String {
    text(descriptor, "name").unwrap_or_default()
}

fn text(descriptor: &DynamicMessage, field: &str) -> Option<String> {
    Some(present(descriptor, field)?.as_str()?.to_owned())
}

fn number(descriptor: &DynamicMessage, field: &str) -> Option<i32> {
    let value = present(descriptor, field)?;
    value.as_i32().or(value.as_enum_number())
}

fn flag(descriptor: &DynamicMessage, field: &str) -> bool {
    present(descriptor, field).and_then(Reflected::as_bool) == Some(true)
}

fn numbers(descriptor: &DynamicMessage, field: &str) -> HashSet<i32> {
    let numbers = values(descriptor, field).iter();
    numbers.filter_map(Reflected::as_i32).collect()
}

fn children<'a>(
    descriptor: &'a DynamicMessage,
    field: &str,
) -> impl Iterator<Item = &'a DynamicMessage> + use<'a> {
    let values = values(descriptor, field).iter();
    values.filter_map(Reflected::as_message)
}

fn values<'a>(descriptor: &'a DynamicMessage, field: &str) -> &'a [Reflected] {
    present(descriptor, field)
        .and_then(Reflected::as_list)
        .unwrap_or_default()
}

/// The value of a field, if it is set.
fn present<'a>(descriptor: &'a DynamicMessage, field: &str) -> Option<&'a Reflected> {
    match descriptor.get_field_by_name(field) {
        Some(Cow::Borrowed(value)) => Some(value),
        _ => None,
    }
}
