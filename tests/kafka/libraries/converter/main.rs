//! The crate `schema_registry_converter` at its defaults: encodes or decodes values with a schema.
//!
//! ```text
//! converter write avro|json|protobuf REGISTRY TOPIC COUNT    prints each value as a line of hex
//! converter read avro|json|protobuf REGISTRY                 prints each such line of stdin as JSON
//! ```
//!
//! The crate has no Kafka client, so another program moves the values to and from the topic.

use prost::Message;
use schema_registry_converter::blocking::avro::{AvroDecoder, AvroEncoder};
use schema_registry_converter::blocking::json::{JsonDecoder, JsonEncoder};
use schema_registry_converter::blocking::proto_raw::{ProtoRawDecoder, ProtoRawEncoder};
use schema_registry_converter::blocking::schema_registry::SrSettings;
use schema_registry_converter::schema_registry_common::{
    SchemaType, SubjectNameStrategy, SuppliedSchema,
};
use serde::{Deserialize, Serialize};

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

const AVRO: &str = r#"{"type": "record", "name": "Order", "doc": "From Rust", "fields": [
    {"name": "id", "type": "long"},
    {"name": "note", "type": ["null", "string"], "default": null}]}"#;
const JSON: &str = r#"{"title": "Order", "description": "From Rust", "type": "object",
    "properties": {"id": {"type": "integer"}, "note": {"type": "string"}}, "required": ["id"]}"#;
const PROTOBUF: &str = r#"syntax = "proto3"; option java_package = "from.rust";
    message Order { int64 id = 1; string note = 2; }"#;

#[derive(Serialize, Deserialize, Message)]
struct Order {
    #[prost(int64, tag = "1")]
    id: i64,
    #[prost(string, optional, tag = "2")]
    note: Option<String>,
}

fn main() -> Result<()> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    match &args[..] {
        [action, format, url, topic, count] if action == "write" => {
            let registry = SrSettings::new(url.clone());
            for id in 1..=count.parse()? {
                let note = Some(format!("{id} Fässer"));
                let value = encode(format, registry.clone(), topic, &Order { id, note })?;
                println!("{}", to_hex(&value));
            }
        }
        [action, format, url] if action == "read" => {
            let registry = SrSettings::new(url.clone());
            for line in std::io::stdin().lines() {
                let order = decode(format, registry.clone(), &from_hex(&line?)?)?;
                println!("{}", serde_json::to_string(&order)?);
            }
        }
        _ => return Err(format!("unknown arguments {args:?}").into()),
    }
    Ok(())
}

/// The encoders register the schema that comes with the subject.
fn encode(format: &str, registry: SrSettings, topic: &str, order: &Order) -> Result<Vec<u8>> {
    let subject = |kind, text: &str| {
        let schema = SuppliedSchema::new(None, kind, text.into());
        SubjectNameStrategy::TopicNameStrategyWithSchema(topic.into(), false, schema)
    };
    Ok(match format {
        "avro" => {
            AvroEncoder::new(registry).encode_struct(order, &subject(SchemaType::Avro, AVRO))?
        }
        "json" => {
            let subject = subject(SchemaType::Json, JSON);
            JsonEncoder::new(registry).encode(&serde_json::to_value(order)?, &subject)?
        }
        "protobuf" => {
            let subject = subject(SchemaType::Protobuf, PROTOBUF);
            ProtoRawEncoder::new(registry).encode(&order.encode_to_vec(), "Order", &subject)?
        }
        _ => return Err(format!("unknown format {format}").into()),
    })
}

fn decode(format: &str, registry: SrSettings, value: &[u8]) -> Result<Order> {
    let value = Some(value);
    Ok(match format {
        "avro" => apache_avro::from_value(&AvroDecoder::new(registry).decode(value)?.value)?,
        "json" => {
            let decoded = JsonDecoder::new(registry).decode(value)?;
            serde_json::from_value(decoded.ok_or("no value")?.value)?
        }
        "protobuf" => {
            let decoded = ProtoRawDecoder::new(registry).decode(value)?;
            let decoded = decoded.ok_or("no value")?;
            assert_eq!(*decoded.full_name, "Order");
            Order::decode(&decoded.bytes[..])?
        }
        _ => return Err(format!("unknown format {format}").into()),
    })
}

fn to_hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn from_hex(text: &str) -> Result<Vec<u8>> {
    let byte = |digits| Ok(u8::from_str_radix(std::str::from_utf8(digits)?, 16)?);
    text.as_bytes().chunks(2).map(byte).collect()
}
