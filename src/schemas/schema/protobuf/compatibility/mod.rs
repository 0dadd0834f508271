//! Says why one schema can't read what was written with another.
//!
//! The rules and names are those of Confluent's registry. It also knows differences that do no harm, such as an added
//! field; they aren't told here.

pub mod fields;

use std::collections::{HashMap, HashSet};

use indexmap::IndexMap;
use prost_reflect::{FileDescriptor, MessageDescriptor, OneofDescriptor};

use crate::Difference;

/// All that makes them incompatible.
pub fn differences(reader: &FileDescriptor, writer: &FileDescriptor) -> Vec<Difference> {
    let mut comparison = Comparison {
        reader,
        writer,
        differences: Vec::new(),
        known: HashSet::new(),
        pairs: IndexMap::new(),
        current: None,
    };
    if reader.package_name() != writer.package_name() {
        let message = format!(
            "the package changed from `{}` to `{}`",
            writer.package_name(),
            reader.package_name()
        );
        comparison.add("PACKAGE_CHANGED", "/", message);
    }
    comparison.messages(reader.messages(), writer.messages(), "");
    comparison.imported_types();
    comparison.differences
}

struct Comparison<'a> {
    reader: &'a FileDescriptor,
    writer: &'a FileDescriptor,
    differences: Vec<Difference>,
    /// Kind and path of each difference so far.
    known: HashSet<(&'static str, String)>,
    /// Types of fields that come from an import in one schema or both, by the full names of the two types.
    pairs: IndexMap<(String, String), Pair>,
    /// The pair that is being compared.
    current: Option<usize>,
}

/// Two messages of which one stands where the other was.
struct Pair {
    reader: MessageDescriptor,
    writer: MessageDescriptor,
    is_incompatible: bool,
    /// The path of each field with this type, and the pair that the field is in.
    uses: Vec<(String, Option<usize>)>,
}

impl Comparison<'_> {
    fn add(&mut self, kind: &'static str, path: &str, message: impl Into<String>) {
        if let Some(current) = self.current {
            self.pairs[current].is_incompatible = true;
        }
        if self.known.insert((kind, path.to_owned())) {
            self.differences.push(Difference::new(kind, path, message));
        }
    }

    /// Messages that are next to each other.
    fn messages(
        &mut self,
        readers: impl Iterator<Item = MessageDescriptor>,
        writers: impl Iterator<Item = MessageDescriptor>,
        path: &str,
    ) {
        let readers: HashMap<String, MessageDescriptor> = readers
            .map(|message| (message.name().to_owned(), message))
            .collect();
        for writer in writers.filter(|message| !message.is_map_entry()) {
            let path = format!("{path}/{}", writer.name());
            match readers.get(writer.name()) {
                Some(reader) => self.message(reader, &writer, &path),
                None => self.add("MESSAGE_REMOVED", &path, "the message was removed"),
            }
        }
    }

    fn message(&mut self, reader: &MessageDescriptor, writer: &MessageDescriptor, path: &str) {
        for oneof in reader.oneofs().filter(|oneof| !oneof.is_synthetic()) {
            self.moved_into(&oneof, writer, path);
        }
        let gone = deleted_oneofs(reader, writer);
        for field in writer.fields() {
            match reader.get_field(field.number()) {
                Some(now) => self.field(&now, &field, &fields::path_of(&now, path)),
                None => self.removed_field(&field, &gone, path),
            }
        }
        for field in reader.fields().filter(|field| field.is_required()) {
            if writer.get_field(field.number()).is_none() {
                let message = format!("the required field `{}` was added", field.name());
                let path = fields::path_of(&field, path);
                self.add("REQUIRED_FIELD_ADDED", &path, message);
            }
        }
        self.messages(reader.child_messages(), writer.child_messages(), path);
    }

    /// Fields that could be set together exclude each other when they are in one oneof.
    fn moved_into(&mut self, oneof: &OneofDescriptor, writer: &MessageDescriptor, path: &str) {
        let mut from_message = 0;
        let mut from_oneofs = HashSet::new();
        for field in oneof.fields() {
            let Some(before) = writer.get_field(field.number()) else {
                continue;
            };
            match fields::oneof_of(&before) {
                Some(before) => {
                    from_oneofs.insert(before.name().to_owned());
                }
                None => from_message += 1,
            }
        }
        if from_message + from_oneofs.len() < 2 {
            return;
        }
        let path = format!("{path}/{}", oneof.name());
        if from_message > 1 {
            let message =
                format!("{from_message} fields that weren't in a oneof now exclude each other");
            self.add("MULTIPLE_FIELDS_MOVED_TO_ONEOF", &path, message);
        } else {
            let message = "a field now excludes those that were in the oneof before";
            self.add("FIELD_MOVED_TO_EXISTING_ONEOF", &path, message);
        }
    }

    /// Compares the types that come from imports, and blames the fields that have them.
    fn imported_types(&mut self) {
        let mut next = 0;
        while let Some((_, pair)) = self.pairs.get_index(next) {
            let (reader, writer) = (pair.reader.clone(), pair.writer.clone());
            let path = format!("/{}", fields::local_name(&reader).replace('.', "/"));
            self.current = Some(next);
            self.message(&reader, &writer, &path);
            next += 1;
        }
        let is_incompatible = |&place: &usize| self.pairs[place].is_incompatible;
        let mut waiting: Vec<usize> = (0..self.pairs.len()).filter(is_incompatible).collect();
        while let Some(place) = waiting.pop() {
            let name = self.pairs[place].reader.full_name().to_owned();
            for (path, user) in std::mem::take(&mut self.pairs[place].uses) {
                if let Some(user) = user.filter(|&user| !self.pairs[user].is_incompatible) {
                    waiting.push(user);
                }
                self.current = user;
                let message = format!("the imported type `{name}` is incompatible");
                self.add("FIELD_NAMED_TYPE_CHANGED", &path, message);
            }
        }
    }
}

/// A oneof may go as a whole, but not in part.
fn deleted_oneofs(reader: &MessageDescriptor, writer: &MessageDescriptor) -> HashSet<String> {
    let remaining = reader.oneofs().filter(|oneof| !oneof.is_synthetic());
    let remaining: HashSet<String> = remaining.map(|oneof| oneof.name().to_owned()).collect();
    let is_gone = |oneof: &OneofDescriptor| {
        let mut fields = oneof.fields();
        !remaining.contains(oneof.name())
            && fields.all(|field| reader.get_field(field.number()).is_none())
    };
    let gone = writer.oneofs().filter(is_gone);
    gone.map(|oneof| oneof.name().to_owned()).collect()
}
