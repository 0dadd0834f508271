//! Records in Protobuf's binary encoding, and their JSON.

use prost_reflect::prost::Message;
use prost_reflect::{DynamicMessage, MessageDescriptor, SerializeOptions};
use serde_json::{Deserializer, Serializer};

use crate::SchemaError;

/// Returns the JSON text, on one line. It has all fields, also those with their default value.
pub fn decode(message: &MessageDescriptor, data: &[u8]) -> Result<String, SchemaError> {
    let message = DynamicMessage::decode(message.clone(), data).map_err(failed)?;
    let options = SerializeOptions::new().skip_default_fields(false);
    let mut json = Vec::new();
    let written = message.serialize_with_options(&mut Serializer::new(&mut json), &options);
    written.map_err(failed)?;
    String::from_utf8(json).map_err(failed)
}

/// Appends the message that the JSON text describes.
pub fn encode(
    message: &MessageDescriptor,
    json: &str,
    bytes: &mut Vec<u8>,
) -> Result<(), SchemaError> {
    let mut reader = Deserializer::from_str(json);
    let message = DynamicMessage::deserialize(message.clone(), &mut reader).map_err(failed)?;
    reader.end().map_err(failed)?;
    message.encode(bytes).map_err(failed)
}

fn failed(error: impl std::fmt::Display) -> SchemaError {
    SchemaError::new(error.to_string(), "/")
}
