//! Kafka Connect's converters between bytes and data with schemas.
//!
//! A [`Converter`] is chosen by the name of Java's class, and writes the same bytes. Where Java would silently change a
//! value, it fails instead, and names the field. What Java skips by design it skips too, with a warning.

mod allowance;
mod avro;
mod binary;
mod cache;
mod converter;
mod environment;
mod fault;
mod json;
mod json_schema;
mod logical;
mod nulls;
mod protobuf;
mod registry;
mod string;
#[cfg(test)]
mod tests;

pub use avro::{AvroEncoder, AvroOptions};
pub use converter::{CONVERTERS, Converter, Part};
pub use environment::{Environment, LocalRegistry};
pub use fault::{Converted, Fault};
pub use json::EnvelopeSchemas;
pub use json::encoding::text_of;
pub use json::meaning::{interpret_json, part_of, read_logical};
pub use json::read::base64;
pub use json::{read_json, write_json, write_json_base64};
pub use json_schema::{connect_schema, is_special};
