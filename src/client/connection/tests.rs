//! Tests of `connection`.

use std::assert_matches;

use super::*;
use crate::fake_broker::{FakeBroker, Fault, TOPIC};
use klamm_protocol::{Records, produce};

/// A Produce request with this many bytes of records.
fn produce(bytes: usize) -> produce::Request {
    produce::Request {
        acks: 1,
        timeout_ms: 0,
        topic_data: vec![produce::TopicProduceData {
            name: TOPIC.into(),
            partition_data: vec![produce::PartitionProduceData {
                index: 0,
                records: Records(vec![0; bytes].into()),
                ..Default::default()
            }],
            ..Default::default()
        }],
        ..Default::default()
    }
}

async fn open(broker: &FakeBroker) -> Arc<Connection> {
    let config = ClientConfig {
        request_timeout: Duration::from_millis(50),
        ..ClientConfig::from(broker.address.as_str())
    };
    Connection::open(&broker.address, &config, &Security::default())
        .await
        .unwrap()
}

/// Waits until the connection's task has ended.
async fn end(connection: &Connection) {
    tokio::time::timeout(Duration::from_secs(20), connection.outgoing.closed())
        .await
        .expect("the task ends");
    assert!(connection.is_lost());
}

#[tokio::test]
async fn an_abandoned_request_times_out_too() {
    let broker = FakeBroker::start(1).await;
    broker.script(|_| Fault::Silence);
    let connection = open(&broker).await;
    let request = produce(1);
    let call = connection.begin::<produce::Api>(&request, Duration::ZERO);
    drop(call.await.unwrap());
    end(&connection).await;
    let in_flight_max = ClientConfig::default().in_flight_max;
    assert_eq!(connection.in_flight.available_permits(), in_flight_max);
}

#[tokio::test]
async fn a_timeout_ends_a_connection_whose_peer_does_not_read() {
    let broker = FakeBroker::start(1).await;
    broker.state().held = true;
    let connection = open(&broker).await;
    let request = produce(64 << 20);
    let call = connection.call::<produce::Api>(&request, Duration::ZERO);
    let error = call.await.unwrap_err();
    assert_matches!(error, ClientError::Timeout { .. }, "{error}");
    end(&connection).await;
}
