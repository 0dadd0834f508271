//! Protobuf schemas.
//!
//! A schema is kept twice: as a tree of what is written, from which its texts are made, and as descriptors, by which it
//! is checked and compared and by which records can be read.
//!
//! Differences from Confluent's registry:
//!
//! - It rounds numbers in options to three decimal places in the normal text. Here they keep their value.
//! - Its normal text has enum values with negative numbers first, which proto3 forbids. Here they come last.
//! - Its text lacks weak imports, and quotes around the default values of bytes. Here it has them.
//! - It doesn't compare groups. Here they are compared as messages.
//! - It takes invalid names, numbers and ranges, such as a name or a field number that is defined twice. Here such
//!   schemas can only be imported.

mod builtin;
mod compatibility;
mod compile;
mod descriptor;
mod json;
mod link;
pub mod logical;
mod map_entry;
mod message_path;
mod names;
mod normalize;
mod numbers;
mod parser;
mod printer;
mod reexport;
mod resolve;
mod serialized;
mod source;
mod strict;
mod symbols;
mod tags;
mod tree;
mod validate;
mod visit;

#[cfg(test)]
mod tests;

use std::sync::Arc;

use prost_reflect::{FieldDescriptor, FileDescriptor, MessageDescriptor};

use crate::{Difference, Reference, SchemaError};
use compile::Compiled;
use source::Source;

pub use message_path::{decode_message_path, encode_message_path};
pub use strict::written_name;
pub use symbols::enum_value;

/// A valid schema with its references.
#[derive(Clone, Debug)]
pub struct ProtobufSchema {
    text: Arc<str>,
    tree: Arc<tree::File>,
    /// The file whose messages records hold: this one, or the one that it stands for.
    messages: Arc<tree::File>,
    compiled: Compiled,
    /// After resolution, the descriptors by which records are decoded.
    resolved: Option<FileDescriptor>,
}

impl ProtobufSchema {
    /// See [`Schema::parse`](crate::Schema::parse). The text may also be an encoded `FileDescriptorProto` in base64.
    pub fn parse(text: &str, references: &[Reference]) -> Result<ProtobufSchema, SchemaError> {
        let source = Source::read(text)?;
        let compiled = compile::compile(&source, references)?;
        let tree = Arc::new(source.tree);
        Ok(ProtobufSchema {
            text: printer::print(&tree).into(),
            messages: reexport::imported_file(&tree, references).map_or(tree.clone(), Arc::new),
            tree,
            compiled,
            resolved: None,
        })
    }

    /// Takes any file with a valid grammar. Only its text is kept: it has no messages for records.
    pub fn unchecked(text: &str) -> Result<ProtobufSchema, SchemaError> {
        let tree = Source::read(text)?.tree;
        Ok(ProtobufSchema {
            text: printer::print(&tree).into(),
            tree: tree.into(),
            ..ProtobufSchema::parse(r#"syntax = "proto3";"#, &[])?
        })
    }

    /// See [`Schema::text`](crate::Schema::text).
    pub fn text(&self) -> &str {
        &self.text
    }

    /// See [`Schema::normalized_text`](crate::Schema::normalized_text).
    pub fn normalized_text(&self) -> String {
        let mut tree = tree::File::clone(&self.tree);
        normalize::normalize(&mut tree, &names::Names::new(&self.compiled.file));
        printer::print(&tree)
    }

    /// The encoded `FileDescriptorProto` in base64, which clients ask for with `format=serialized`.
    pub fn serialized(&self) -> String {
        serialized::serialize(&self.compiled)
    }

    /// See [`Schema::differences_from`](crate::Schema::differences_from).
    pub fn differences_from(&self, writer: &ProtobufSchema) -> Vec<Difference> {
        compatibility::differences(&self.compiled.file, &writer.compiled.file)
    }

    /// The descriptors of the schema, and through its pool those of its imports.
    pub fn file(&self) -> &FileDescriptor {
        &self.compiled.file
    }

    /// See [`Schema::decode`](crate::Schema::decode).
    pub fn decode(&self, data: &[u8]) -> Result<String, SchemaError> {
        let (message, data) = self.split(data)?;
        json::decode(&message, data, false)
    }

    pub(crate) fn interpret(&self, data: &[u8]) -> Result<String, SchemaError> {
        let (message, data) = self.split(data)?;
        json::decode(&message, data, true)
    }

    pub(crate) fn read_as(&self, reader: &ProtobufSchema) -> Result<ProtobufSchema, SchemaError> {
        Ok(ProtobufSchema {
            resolved: Some(resolve::resolve(self.file(), reader.file())?),
            ..self.clone()
        })
    }

    /// A field with the name and the options that it had before resolution. `None` if only the reader has it.
    pub fn as_written(&self, field: &FieldDescriptor) -> Option<FieldDescriptor> {
        let pool = self.file().parent_pool();
        pool.get_message_by_name(field.parent_message().full_name())?
            .get_field(field.number())
    }

    /// See [`Schema::validate`](crate::Schema::validate).
    pub fn validate(&self, data: &[u8]) -> Result<(), SchemaError> {
        let (message, data) = self.split(data)?;
        validate::validate(&message, data)
    }

    /// The message that the data begins by naming, and the rest of the data.
    pub fn split<'d>(&self, data: &'d [u8]) -> Result<(MessageDescriptor, &'d [u8]), SchemaError> {
        let (path, data) = decode_message_path(data).ok_or_else(|| {
            SchemaError::new("the data doesn't start with valid message indexes", "/")
        })?;
        Ok((self.message(&path)?, data))
    }

    /// See [`Schema::encode`](crate::Schema::encode).
    pub fn encode(&self, json: &str) -> Result<Vec<u8>, SchemaError> {
        let data = json::encode(&self.message(&[0])?, json)?;
        Ok([encode_message_path(&[0]), data].concat())
    }

    /// The message at a path from [`decode_message_path`].
    pub fn message(&self, path: &[i32]) -> Result<MessageDescriptor, SchemaError> {
        let name = self.message_name(path);
        let pool = self.resolved.as_ref().unwrap_or(self.file()).parent_pool();
        let message = name.and_then(|name| pool.get_message_by_name(&name));
        message.ok_or_else(|| SchemaError::new(format!("the schema has no message {path:?}"), "/"))
    }

    /// The full name of the message at a path from [`decode_message_path`].
    pub fn message_name(&self, path: &[i32]) -> Option<String> {
        message_path::name_at(&self.messages, path)
    }
}

/// The `.proto` text of an encoded `FileDescriptorProto`, in the form that the registry stores.
pub fn descriptor_text(descriptor: &[u8]) -> Result<String, SchemaError> {
    Ok(printer::print(&descriptor::to_tree(descriptor)?))
}
