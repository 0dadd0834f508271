//! `klamm::serdes`, as a Rust program uses it.

use std::assert_matches;
use std::sync::{Arc, OnceLock};

use klamm::model::Timestamp;
use klamm::record::{Batch, BatchBuilder, Codec, ProducerStamp};
use klamm::serdes::{
    AvroJson, Decoder, Encoder, NewSchema, RecordPart, RegistryClient, Schema, SchemaIdentifier,
    SchemaReference, SchemaSource, SchemaType, SerdesError,
};
use klamm_harness::Setup;
use klamm_harness::http::http_address;
use serde_json::json;

const ORDER: &str = r#"{"type":"record","name":"Order","fields":[{"name":"id","type":"long"}]}"#;
const JSON: &str = r#"{"id":7}"#;
const FORM: AvroJson = AvroJson::Readable;

async fn decode(
    decoder: &mut Decoder<impl SchemaSource>,
    value: &[u8],
) -> Result<Option<String>, SerdesError> {
    let mut batch = BatchBuilder::default();
    batch.append(Timestamp(0), None, Some(value), &[]);
    let batch = Batch::parse(batch.build(Codec::None, ProducerStamp::NONE).unwrap()).unwrap();
    let records = batch.records(1024).unwrap();
    let record = (&records).into_iter().next().unwrap().unwrap();
    decoder.decode(&record, RecordPart::Value).await
}

#[tokio::test]
async fn a_schema_is_registered_and_used_over_http_in_a_task() {
    let broker = Setup::new().start();
    let mut registry = RegistryClient::new(&http_address(&broker).to_string());
    let task = tokio::spawn(async move {
        let (subject, schema) = ("orders-value", NewSchema::new(SchemaType::Avro, ORDER));
        let missing = registry.get(subject, None).await;
        assert_matches!(missing, Err(SerdesError::Refused(40401, _)));
        let id = registry.register(subject, &schema).await.unwrap();
        assert_eq!(registry.list().await.unwrap()[0].id, id);
        let other = NewSchema::new(SchemaType::Avro, ORDER.replace("long", "string"));
        assert!(!registry.check(subject, &other).await.unwrap().is_compatible);

        let encoder = registry.encoder(subject, None, FORM).await.unwrap();
        let value = encoder.encode(JSON).unwrap();
        assert_eq!(registry.delete(subject, Some(1)).await.unwrap(), [1]);
        let mut decoder = Decoder::new(registry.clone(), FORM);
        assert_eq!(decode(&mut decoder, &value).await.unwrap().unwrap(), JSON);
        let truncated = decode(&mut decoder, &value[..5]).await;
        assert_matches!(truncated, Err(SerdesError::Mismatch(..)));
        assert_eq!(decode(&mut decoder, b"text").await.unwrap(), None);
        assert_eq!(registry.purge(subject, None).await.unwrap(), [1]);
    });
    task.await.unwrap();
}

#[tokio::test]
async fn a_referenced_version_that_was_purged_and_registered_again_is_read_again() {
    let broker = Setup::new().start();
    let mut registry = RegistryClient::new(&http_address(&broker).to_string());
    let mut outer = NewSchema::new(SchemaType::Avro, r#"{"type":"array","items":"Price"}"#);
    outer.references.push(SchemaReference {
        name: "Price".into(),
        subject: "price".into(),
        version: 1,
    });
    // Avro writes the fields in the schema's order, each as twice its value.
    for (names, encoded) in [(["amount", "fee"], [20, 2]), (["fee", "amount"], [2, 20])] {
        let fields = names.map(|name| json!({ "name": name, "type": "int" }));
        let price = json!({ "type": "record", "name": "Price", "fields": fields });
        let price = NewSchema::new(SchemaType::Avro, price.to_string());
        registry.register("price", &price).await.unwrap();
        registry.register("prices", &outer).await.unwrap();

        let encoder = registry.encoder("prices", None, FORM).await.unwrap();
        let value = encoder.encode(r#"[{"amount":10,"fee":1}]"#).unwrap();
        assert_eq!(value[6..8], encoded);
        for subject in ["prices", "price"] {
            registry.delete(subject, None).await.unwrap();
            registry.purge(subject, None).await.unwrap();
        }
    }
}

/// Has one schema for every id, once it is set.
#[derive(Clone, Default)]
struct InMemory(Arc<OnceLock<Schema>>);

impl SchemaSource for InMemory {
    async fn schema(&mut self, _: SchemaIdentifier) -> Result<Option<Schema>, SerdesError> {
        Ok(self.0.get().cloned())
    }

    async fn has_subject(&mut self, _: &str) -> Result<bool, SerdesError> {
        Ok(true)
    }
}

#[tokio::test]
async fn a_source_needs_no_http_and_is_asked_again_for_a_schema_that_it_lacked() {
    let schema = Schema::parse(SchemaType::Avro, ORDER, &[]).unwrap();
    let value = Encoder::new(3, schema.clone(), FORM).encode(JSON).unwrap();
    assert_eq!(value, b"\0\0\0\0\x03\x0e");
    let source = InMemory::default();
    let mut decoder = Decoder::new(source.clone(), FORM);
    let early = decode(&mut decoder, &value).await;
    assert_matches!(early, Err(SerdesError::UnknownSchema(_)));
    source.0.set(schema).unwrap();
    assert_eq!(decode(&mut decoder, &value).await.unwrap().unwrap(), JSON);
}
