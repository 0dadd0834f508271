//! Compares fields and their types.

use std::collections::HashSet;

use prost_reflect::{
    Cardinality, FieldDescriptor, Kind, MessageDescriptor, OneofDescriptor, Syntax,
};

use super::{Comparison, Pair};

/// Types whose values are encoded alike.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Encoding {
    Number,
    SignedNumber,
    Text,
    Fixed32,
    Fixed64,
    Float,
    Double,
}

impl Comparison<'_> {
    pub fn field(&mut self, reader: &FieldDescriptor, writer: &FieldDescriptor, path: &str) {
        match (reader.kind(), writer.kind()) {
            _ if reader.is_map() != writer.is_map() => self.kind_changed(reader, writer, path),
            (Kind::Message(now), Kind::Message(before)) if reader.is_map() => {
                for part in [
                    MessageDescriptor::map_entry_key_field,
                    MessageDescriptor::map_entry_value_field,
                ] {
                    self.kind(&part(&now), &part(&before), path);
                }
            }
            (now, _) => {
                if self.kind(reader, writer, path) && is_numeric(&now) {
                    self.label(reader, writer, path);
                }
            }
        }
    }

    /// Whether both are scalars that are encoded alike.
    fn kind(&mut self, reader: &FieldDescriptor, writer: &FieldDescriptor, path: &str) -> bool {
        let (now, before) = (reader.kind(), writer.kind());
        match (encoding(&now), encoding(&before)) {
            (Some(encoding_now), Some(encoding_before)) => {
                if encoding_now != encoding_before {
                    let message = type_message(reader, writer);
                    self.add("FIELD_SCALAR_KIND_CHANGED", path, message);
                }
                encoding_now == encoding_before
            }
            (None, None) if reader.is_group() == writer.is_group() => {
                if let (Some(now), Some(before)) = (now.as_message(), before.as_message()) {
                    self.message_type(now, before, path);
                }
                false
            }
            _ => {
                self.kind_changed(reader, writer, path);
                false
            }
        }
    }

    fn kind_changed(&mut self, reader: &FieldDescriptor, writer: &FieldDescriptor, path: &str) {
        self.add("FIELD_KIND_CHANGED", path, type_message(reader, writer));
    }

    /// Only where both are written: a field of proto3 without a label may become repeated.
    fn label(&mut self, reader: &FieldDescriptor, writer: &FieldDescriptor, path: &str) {
        let (Some(now), Some(before)) = (label(reader), label(writer)) else {
            return;
        };
        if now != before {
            let message = format!(
                "the field `{}` changed from {before} to {now}",
                writer.name()
            );
            self.add("FIELD_NUMERIC_LABEL_CHANGED", path, message);
        }
    }

    /// Types that both schemas define themselves are compared where they are defined.
    fn message_type(&mut self, reader: &MessageDescriptor, writer: &MessageDescriptor, path: &str) {
        if local_name(reader) != local_name(writer) {
            let message = format!(
                "the type changed from `{}` to `{}`",
                writer.full_name(),
                reader.full_name()
            );
            self.add("FIELD_NAMED_TYPE_CHANGED", path, message);
            return;
        }
        if reader.parent_file() == *self.reader && writer.parent_file() == *self.writer {
            return;
        }
        let names = (reader.full_name().to_owned(), writer.full_name().to_owned());
        let pair = self.pairs.entry(names).or_insert_with(|| Pair {
            reader: reader.clone(),
            writer: writer.clone(),
            is_incompatible: false,
            uses: Vec::new(),
        });
        pair.uses.push((path.to_owned(), self.current));
    }

    pub fn removed_field(&mut self, field: &FieldDescriptor, gone: &HashSet<String>, path: &str) {
        let path = path_of(field, path);
        match oneof_of(field) {
            Some(oneof) if gone.contains(oneof.name()) => {}
            Some(oneof) => {
                let message = format!(
                    "`{}` was removed from the oneof `{}`",
                    field.name(),
                    oneof.name()
                );
                self.add("ONEOF_FIELD_REMOVED", &path, message);
            }
            None if field.is_required() => {
                let message = format!("the required field `{}` was removed", field.name());
                self.add("REQUIRED_FIELD_REMOVED", &path, message);
            }
            None => {}
        }
    }
}

/// The oneof that the schema has, not the one that the compiler makes for an optional field.
pub fn oneof_of(field: &FieldDescriptor) -> Option<OneofDescriptor> {
    field
        .containing_oneof()
        .filter(|oneof| !oneof.is_synthetic())
}

/// `/Message/3`, or `/Message/oneof/3`.
pub fn path_of(field: &FieldDescriptor, message: &str) -> String {
    match oneof_of(field) {
        Some(oneof) => format!("{message}/{}/{}", oneof.name(), field.number()),
        None => format!("{message}/{}", field.number()),
    }
}

/// The name without the package.
pub fn local_name(message: &MessageDescriptor) -> &str {
    let name = message.full_name();
    let inner = name.strip_prefix(message.package_name());
    inner
        .and_then(|inner| inner.strip_prefix('.'))
        .unwrap_or(name)
}

fn encoding(kind: &Kind) -> Option<Encoding> {
    Some(match kind {
        Kind::Int32 | Kind::Int64 | Kind::Uint32 | Kind::Uint64 | Kind::Bool | Kind::Enum(_) => {
            Encoding::Number
        }
        Kind::Sint32 | Kind::Sint64 => Encoding::SignedNumber,
        Kind::String | Kind::Bytes => Encoding::Text,
        Kind::Fixed32 | Kind::Sfixed32 => Encoding::Fixed32,
        Kind::Fixed64 | Kind::Sfixed64 => Encoding::Fixed64,
        Kind::Float => Encoding::Float,
        Kind::Double => Encoding::Double,
        Kind::Message(_) => return None,
    })
}

fn is_numeric(kind: &Kind) -> bool {
    encoding(kind).is_some_and(|encoding| encoding != Encoding::Text)
}

/// The label as the schema has it.
fn label(field: &FieldDescriptor) -> Option<&'static str> {
    match field.cardinality() {
        Cardinality::Repeated => Some("repeated"),
        Cardinality::Required => Some("required"),
        Cardinality::Optional => {
            let is_explicit = match field.parent_file().syntax() {
                Syntax::Proto2 => field.containing_oneof().is_none(),
                Syntax::Proto3 => field
                    .containing_oneof()
                    .is_some_and(|oneof| oneof.is_synthetic()),
            };
            is_explicit.then_some("optional")
        }
    }
}

fn type_message(reader: &FieldDescriptor, writer: &FieldDescriptor) -> String {
    let (now, before) = (type_name(reader), type_name(writer));
    format!(
        "the type of `{}` changed from {before} to {now}",
        writer.name()
    )
}

fn type_name(field: &FieldDescriptor) -> String {
    match field.kind() {
        Kind::Message(_) if field.is_map() => "a map".to_owned(),
        Kind::Message(message) => format!("`{}`", message.full_name()),
        Kind::Enum(item) => format!("`{}`", item.full_name()),
        scalar => format!("{scalar:?}"),
    }
}
