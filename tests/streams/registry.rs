//! Records whose schemas are in the registry.

use std::collections::BTreeMap;

use klamm::serdes::{NewSchema, RegistryClient, SchemaType};
use klamm_harness::Setup;
use klamm_harness::http::http_address;
use klamm_streams::format::{Format, Registered, Text};
use klamm_streams::{Timestamp, Topic, Topology};
use serde::{Deserialize, Serialize};

use crate::app::{App, await_records, numbers};
use crate::topics::{record, write};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Order {
    total_cents: u64,
}

/// Writes orders with the schema, and reads them again. `encoded` is an order of 5 cents.
async fn round_trip(schema_type: SchemaType, schema: &str, encoded: &str) {
    let app = App::new(1).await;
    let registry = RegistryClient::new(&app.node.http.to_string());
    let format = || Registered::values(&registry, "orders");
    let topology = Topology::new();
    topology
        .stream(&numbers("in"))
        .map_values(|total_cents| Order { total_cents })
        .to(&Topic::new(
            "orders",
            Text,
            format().schema(NewSchema::new(schema_type, schema)),
        ));
    topology
        .stream(&Topic::new("orders", Text, format()))
        .map_values(|order: Order| order.total_cents)
        .to(&numbers("out"));
    let instance = app
        .start(&topology, app.config().dead_letters("dead"))
        .await;
    app.send(&["a=5", "a=0"]).await;
    await_records(&instance, 4).await;
    assert_eq!(app.read("dead", 0).await, [""; 0]);
    app.expect(&["a=5", "a=0"]).await;
    assert_eq!(
        app.read("orders", 2).await[0],
        format!("a=\0\0\0\0\x01{encoded}")
    );

    let unreadable = ["no schema=5", "unknown schema=\0\0\0\0\x09\0"];
    write(&app.client, unreadable.map(|it| record("orders", it))).await;
    assert_eq!(await_records(&instance, 6).await.counters.dead_letters, 2);
}

#[tokio::test]
async fn avro() {
    let schema = r#"{"type": "record", "name": "Order", "fields": [{"name": "total_cents", "type": "long"}]}"#;
    round_trip(SchemaType::Avro, schema, "\x0a").await;
}

#[tokio::test]
async fn protobuf() {
    let schema = r#"syntax = "proto3"; message Order { uint64 total_cents = 1; }"#;
    round_trip(SchemaType::Protobuf, schema, "\0\x08\x05").await;
}

#[tokio::test]
async fn json_schema() {
    let schema = r#"{"type": "object", "properties": {"total_cents": {"type": "integer"}}}"#;
    round_trip(SchemaType::Json, schema, r#"{"total_cents":5}"#).await;
}

#[test]
fn nested_protobuf_is_read_into_the_type_that_wrote_it() {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Cart {
        by_id: BTreeMap<i64, Order>,
        paid_at: Option<Timestamp>,
        item_ids: Vec<u64>,
        #[serde(rename = "zipCode")]
        zip: String,
    }
    let schema = r#"syntax = "proto3";
        message Cart { map<int64, Order> by_id = 1; optional int64 paid_at = 2; repeated uint64 item_ids = 3; string zip_code = 4; }
        message Order { uint64 total_cents = 1; }"#;
    let cart = Cart {
        by_id: [(-1, Order { total_cents: 5 })].into(),
        paid_at: Some(Timestamp(7)),
        item_ids: vec![u64::MAX],
        zip: "01067".into(),
    };
    let broker = Setup::new().start();
    let registry = RegistryClient::new(&http_address(&broker).to_string());
    let format =
        Registered::values(&registry, "carts").schema(NewSchema::new(SchemaType::Protobuf, schema));
    let mut bytes = Vec::new();
    format.encode(&cart, &mut bytes).unwrap();
    assert_eq!(cart, format.decode(&bytes).unwrap());
}

#[test]
fn another_version_is_read_as_the_own_schema() {
    let broker = Setup::new().start();
    let registry = RegistryClient::new(&http_address(&broker).to_string());
    let [old, new] = ["amt", "amount"].map(|name| {
        let schema = format!("syntax = 'proto3'; message Row {{ int32 {name} = 1; }}");
        Registered::values(&registry, "t").schema(NewSchema::new(SchemaType::Protobuf, schema))
    });
    let row = |name: &str| BTreeMap::from([(name.to_owned(), 10)]);
    let mut bytes = Vec::new();
    old.encode(&row("amt"), &mut bytes).unwrap();
    assert_eq!(new.decode(&bytes), Ok(row("amount")));
}
