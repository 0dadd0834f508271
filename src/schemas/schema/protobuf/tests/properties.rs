//! What must hold for every schema, tried with random ones.

use prost_reflect::prost::Message as _;
use prost_reflect::prost_types::{DescriptorProto, FileDescriptorProto};
use prost_reflect::{DynamicMessage, Kind, MapKey, MessageDescriptor, ReflectMessage, Value};

use super::random::{Maker, Random};
use super::{ProtobufSchema, parse};
use crate::protobuf::printer::print;
use crate::protobuf::tree::{Field, FieldType, File, Label, Message, Oneof};

const SEEDS: std::ops::Range<u64> = 0..80;

#[test]
fn a_printed_schema_has_the_same_descriptor() {
    for seed in SEEDS {
        let text = print(&Maker::new(seed).file());
        let schema = parse(&text);
        assert_eq!(schema.text(), text);
        let serialized = parse(&schema.serialized());
        let again = parse(serialized.text());
        assert_eq!(descriptor(&serialized), descriptor(&schema), "{text}");
        assert_eq!(descriptor(&again), descriptor(&schema), "{text}");
    }
}

#[test]
fn a_comment_ends_with_any_kind_of_line_end() {
    for end in ["\n", "\r\n", "\r"] {
        let text = ["// Orders", "syntax = \"proto3\";", "message Order {}"].join(end);
        assert!(parse(&text).text().contains("message Order"), "{end:?}");
    }
}

/// With nested messages in the order of their names: the text has groups behind the fields.
fn descriptor(schema: &ProtobufSchema) -> FileDescriptorProto {
    fn sort(messages: &mut [DescriptorProto]) {
        messages.sort_by(|left, right| left.name().cmp(right.name()));
        messages
            .iter_mut()
            .for_each(|message| sort(&mut message.nested_type));
    }
    let mut descriptor = schema.file().file_descriptor_proto().clone();
    sort(&mut descriptor.message_type);
    descriptor
}

#[test]
fn the_normal_text_is_the_same_for_the_same_meaning() {
    for seed in SEEDS {
        let mut maker = Maker::new(seed);
        let mut file = maker.file();
        let schema = parse(&print(&file));
        let normal = schema.normalized_text();
        for message in &mut file.messages {
            maker.random.shuffle(&mut message.fields);
            maker.random.shuffle(&mut message.oneofs);
        }
        let shuffled = parse(&print(&file));
        let serialized = parse(&schema.serialized());
        for same in [shuffled, serialized, parse(&normal)] {
            assert_eq!(same.normalized_text(), normal, "{}", schema.text());
            assert_eq!(same.differences_from(&schema), []);
        }
    }
}

#[test]
fn compatible_readers_understand_what_was_written() {
    let mut compatible = 0;
    let mut random = Random(0);
    for texts in SEEDS.filter_map(pair) {
        let [reader, writer] = texts.map(|text| parse(&text));
        if reader.differences_from(&writer).is_empty() {
            compatible += 1;
            let misread = misread(&mut random, &reader, &writer);
            assert_eq!(misread, None, "{}\n{}", writer.text(), reader.text());
        }
    }
    assert!(compatible > 20, "only {compatible}");
}

/// A reader's schema, and the writer's from which a few changes have made it. `None` if they have made it invalid.
pub(super) fn pair(seed: u64) -> Option<[String; 2]> {
    let mut maker = Maker::new(seed);
    let mut file = maker.file();
    let writer = print(&file);
    for _ in 0..1 + maker.random.below(3) {
        change(&mut maker, &mut file);
    }
    let reader = print(&file);
    ProtobufSchema::parse(&reader, &[]).ok()?;
    Some([reader, writer])
}

/// Writes a random message of each top-level type, and describes the first that the reader refuses or gets other values from.
pub(super) fn misread(
    random: &mut Random,
    reader: &ProtobufSchema,
    writer: &ProtobufSchema,
) -> Option<String> {
    writer.file().messages().find_map(|written_as| {
        let name = written_as.full_name();
        let Some(read_as) = reader.file().parent_pool().get_message_by_name(name) else {
            return Some(format!("{name} is gone"));
        };
        let written = random_message(random, &written_as, 0);
        match DynamicMessage::decode(read_as, written.encode_to_vec().as_slice()) {
            Ok(read) if keeps(&written, &read) => None,
            Ok(read) => Some(format!("{written} is read as {read}")),
            Err(error) => Some(format!("{written}: {error}")),
        }
    })
}

/// Changes one field somewhere. A repeated field never becomes a single one: Confluent's registry allows that although
/// it loses values.
fn change(maker: &mut Maker, file: &mut File) {
    let place = maker.random.below(file.messages.len());
    let message: &mut Message = &mut file.messages[place];
    if message.fields.is_empty() || maker.random.one_in(5) {
        let number = 50 + maker.random.below(9) as i32;
        message.fields.push(maker.field(number, false));
        return;
    }
    let place = maker.random.below(message.fields.len());
    let field: &mut Field = &mut message.fields[place];
    match maker.random.below(6) {
        0 => {
            message.fields.remove(place);
        }
        1 => field.name.push('x'),
        2 if matches!(field.kind, FieldType::Named(_)) => field.label = Some(Label::Repeated),
        3 if field.label != Some(Label::Repeated) && matches!(field.kind, FieldType::Named(_)) => {
            let mut field = message.fields.remove(place);
            field.label = None;
            match message
                .oneofs
                .first_mut()
                .filter(|_| maker.random.one_in(3))
            {
                Some(oneof) => oneof.fields.push(field),
                None => message.oneofs.push(Oneof {
                    name: format!("new{}", field.number),
                    options: Vec::new(),
                    fields: vec![field],
                    groups: Vec::new(),
                }),
            }
        }
        _ => {
            field.options.clear();
            field.kind = FieldType::Named(maker.type_name());
        }
    }
}

fn random_message(random: &mut Random, kind: &MessageDescriptor, depth: usize) -> DynamicMessage {
    let mut message = DynamicMessage::new(kind.clone());
    for field in kind.fields() {
        if random.one_in(4) || (depth > 3 && field.kind().as_message().is_some()) {
            continue;
        }
        let value = if field.is_map() {
            let kind = field.kind();
            let entry = kind
                .as_message()
                .map(MessageDescriptor::map_entry_value_field);
            let value = entry.map(|entry| random_value(random, &entry.kind(), depth));
            Value::Map(
                value
                    .into_iter()
                    .map(|value| (MapKey::String("k".to_owned()), value))
                    .collect(),
            )
        } else if field.is_list() {
            let count = random.below(3);
            Value::List(
                (0..count)
                    .map(|_| random_value(random, &field.kind(), depth))
                    .collect(),
            )
        } else {
            random_value(random, &field.kind(), depth)
        };
        message.set_field(&field, value);
    }
    message
}

/// Numbers are 0 or 1, so that they mean the same in each type.
fn random_value(random: &mut Random, kind: &Kind, depth: usize) -> Value {
    let number = random.below(2);
    match kind {
        Kind::Double => Value::F64(number as f64),
        Kind::Float => Value::F32(number as f32),
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => Value::I32(number as i32),
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => Value::I64(number as i64),
        Kind::Uint32 | Kind::Fixed32 => Value::U32(number as u32),
        Kind::Uint64 | Kind::Fixed64 => Value::U64(number as u64),
        Kind::Bool => Value::Bool(number == 1),
        Kind::String => Value::String(format!("text {number}")),
        Kind::Bytes => Value::Bytes(format!("text {number}").into()),
        Kind::Enum(_) => Value::EnumNumber(number as i32),
        Kind::Message(kind) => Value::Message(random_message(random, kind, depth + 1)),
    }
}

/// Whether each field that both know has the same value.
fn keeps(written: &DynamicMessage, read: &DynamicMessage) -> bool {
    written.fields().all(|(field, value)| {
        let known = read.descriptor().get_field(field.number());
        known.is_none_or(|known| means_same(value, &read.get_field(&known)))
    })
}

fn means_same(written: &Value, read: &Value) -> bool {
    match (written, read) {
        (Value::Message(written), Value::Message(read)) => keeps(written, read),
        (Value::List(written), Value::List(read)) => {
            written.len() == read.len()
                && written
                    .iter()
                    .zip(read)
                    .all(|(written, read)| means_same(written, read))
        }
        (Value::Map(written), Value::Map(read)) => {
            let mut entries = written.iter();
            entries.all(|(key, value)| read.get(key).is_some_and(|read| means_same(value, read)))
        }
        // A field without presence doesn't write its default value.
        (single, Value::List(read)) => match &read[..] {
            [] => integer(single) == Some(0),
            [read] => means_same(single, read),
            _ => false,
        },
        (Value::String(text), Value::Bytes(bytes)) | (Value::Bytes(bytes), Value::String(text)) => {
            text.as_bytes() == &bytes[..]
        }
        (written, read) => {
            written == read || (integer(written).is_some() && integer(written) == integer(read))
        }
    }
}

fn integer(value: &Value) -> Option<i64> {
    match value {
        Value::Bool(value) => Some((*value).into()),
        Value::I32(value) | Value::EnumNumber(value) => Some((*value).into()),
        Value::I64(value) => Some(*value),
        Value::U32(value) => Some((*value).into()),
        Value::U64(value) => i64::try_from(*value).ok(),
        _ => None,
    }
}
