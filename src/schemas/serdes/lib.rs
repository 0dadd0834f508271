//! Converts keys and values between JSON and Avro, Protobuf or JSON Schema, in Confluent's wire format. The package
//! `klamm` has this crate as `klamm::serdes`, with the feature `serdes`.
//!
//! An [`Encoder`] is made from one schema, and a [`Decoder`] gets its schemas from a [`SchemaSource`], so neither needs
//! HTTP. [`RegistryClient`] provides both from any registry with Confluent's REST API.
//!
//! ```no_run
//! # mod klamm { pub mod serdes { pub use klamm_serdes::*; } }
//! use klamm::serdes::{AvroJson, Decoder, RecordPart, RegistryClient};
//!
//! # async fn run(record: klamm_record::RecordView<'_>) -> Result<(), Box<dyn std::error::Error>> {
//! let mut registry = RegistryClient::new("127.0.0.1:8081");
//! let encoder = registry.encoder("orders-value", None, AvroJson::Readable).await?;
//! let value = encoder.encode(r#"{"id": 7}"#)?;
//!
//! let mut decoder = Decoder::new(registry, AvroJson::Readable);
//! println!("{:?}", decoder.decode(&record, RecordPart::Value).await?);
//! # Ok(())
//! # }
//! ```

mod codec;
mod error;
mod incompatibility;
mod latest;
mod plain;
mod registry;

pub use codec::{Decoder, Encoder, SchemaSource};
pub use error::SerdesError;
pub use klamm_rest::Login;
pub use klamm_schema::{
    AvroJson, RecordPart, Reference, Schema, SchemaError, SchemaIdentifier, SchemaType,
};
pub use latest::LatestVersions;
pub use plain::{PlainError, PlainFormat};
pub use registry::{Compatibility, NewSchema, RegistryClient, SchemaReference, SubjectVersion};
