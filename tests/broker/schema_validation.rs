//! Topics that accept only records with their schemas.

use klamm::client::{Client, ProducerConfig, ProducerRecord};
use klamm::model::{ErrorCode, Offset};
use klamm::protocol::produce::{self, PartitionProduceResponse};
use klamm::record::{Codec, ProducerStamp};
use klamm_harness::batches::{batch, compressed};
use klamm_harness::http::{get, http_address, register_schema};
use klamm_harness::requests::{ACKS_ALL, only_result, produce_request};
use klamm_harness::{Broker, Setup};

const VALUES: &str = "confluent.value.schema.validation";

/// Creates the topic `orders` for strings. Returns a valid value.
fn create_orders(broker: &Broker, validation: &str) -> Vec<u8> {
    (broker.connect()).create_topic("orders", 1, &[(VALUES, validation)]);
    let prefix = register_schema(http_address(broker), "orders-value", r#""string""#);
    [&prefix[..], b"\x02a"].concat()
}

fn refused_indexes(result: &PartitionProduceResponse) -> Vec<i32> {
    assert_eq!(result.error_code, ErrorCode::InvalidRecord, "{result:?}");
    (result.record_errors.iter())
        .map(|error| error.batch_index)
        .collect()
}

#[test]
fn a_batch_with_an_invalid_record_is_refused_with_the_index_of_that_record() {
    for (validation, expected) in [("True", &[1, 2][..]), ("payload", &[1, 2, 3])] {
        let broker = Setup::new().start();
        let valid = create_orders(&broker, validation);
        let values = [&valid[..], b"\0\0\0\0\x09\x02a", b"text", &valid[..6]];
        let mut wire = broker.connect_kafka();
        for (offset, codec) in (0..).zip([Codec::None, Codec::Lz4, Codec::Zstd]) {
            let mut produce = |values| {
                let batch = compressed(values, codec, ProducerStamp::NONE);
                wire.produce("orders", 0, ACKS_ALL, batch)
            };
            let refused = produce(&values);
            assert_eq!(refused_indexes(&refused), expected);
            let message = refused.error_message.unwrap();
            assert!(
                message.contains("record 1: its value has the schema 9"),
                "{message}"
            );
            assert_eq!(produce(&values[..1]).base_offset, Offset(offset));
        }
    }
}

#[tokio::test]
async fn keys_have_their_own_rule_and_null_passes() {
    let broker = Setup::new().start();
    let configs = [
        (VALUES, "true"),
        ("confluent.key.schema.validation", "true"),
    ];
    broker.connect().create_topic("orders", 1, &configs);
    let key = register_schema(http_address(&broker), "orders-key", r#""null""#);
    let client = Client::connect(broker.address.to_string().as_str())
        .await
        .unwrap();
    let producer = client.producer(ProducerConfig::default());
    let tombstone = |key| ProducerRecord::to("orders").key(key);
    let refused = producer.send(tombstone(&b"text"[..])).await.unwrap().await;
    let message = refused.unwrap_err().to_string();
    assert!(message.contains("its key has no schema id"), "{message}");
    producer
        .send(tombstone(&key[..]))
        .await
        .unwrap()
        .await
        .unwrap();
}

/// The first batches after a start may have to wait for the schemas.
#[test]
fn records_are_validated_in_order_after_a_restart_without_http() {
    let setup = Setup::new();
    let broker = setup.start();
    let valid = create_orders(&broker, "true");
    broker.stop();
    let broker = setup.with("listeners.http.enabled", false).start();
    let mut wire = broker.connect_kafka();
    for value in [&valid[..], b"text", &valid] {
        let request = produce_request("orders", 0, ACKS_ALL, batch(&[value]));
        wire.send::<produce::Api>(&request).unwrap();
    }
    for offset in [Offset(0), Offset::NONE, Offset(1)] {
        let result = only_result(wire.receive::<produce::Api>().unwrap().1.unwrap());
        assert_eq!(result.base_offset, offset, "{result:?}");
    }
}

#[test]
fn nothing_is_accepted_before_the_first_schema() {
    let broker = Setup::new().start();
    let mut wire = broker.connect_kafka();
    wire.create_topic("orders", 1, &[(VALUES, "true")]);
    let refused = wire.produce("orders", 0, ACKS_ALL, batch(&[b"\0\0\0\0\x01"]));
    assert_eq!(refused_indexes(&refused), [0]);
    broker.wait_for_log("orders-0 refused a batch: INVALID_RECORD");
    let (_, metrics) = get(http_address(&broker), "/metrics");
    assert!(metrics.contains(r#"failedproducerequests_total{topic="orders"} 1"#));
}
