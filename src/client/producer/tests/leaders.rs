//! A leader that hangs or is cut off, and its successor.

use super::*;
use crate::ClientConfig;
use crate::fake_broker::{FakeBroker, Fault};
use crate::tests::client;

#[tokio::test]
async fn a_leader_that_hangs_in_the_handshake_is_left_for_its_successor() {
    let broker = FakeBroker::start(1).await;
    let config = ClientConfig {
        connect_timeout: 10 * SHORT_TIMEOUT,
        ..ClientConfig::from(broker.address.as_str())
    };
    let client = Client::connect(config).await.unwrap();
    let hung = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    broker.state().led_at = Some(hung.local_addr().unwrap().port());
    let producer = client.producer(one_record_a_batch());
    let delivery = send_numbers(&producer, 0..1).await.remove(0);
    let _connection = hung.accept().await.unwrap();
    broker.state().led_at = None;
    let delivered = tokio::time::timeout(SHORT_TIMEOUT, delivery).await;
    delivered.expect("it goes to the new leader").unwrap();
    assert_eq!(broker.values(0), ["0"]);
}

#[tokio::test]
async fn batches_behind_a_failure_go_to_the_successor_of_a_hung_leader() {
    let (old, new) = (FakeBroker::start(1).await, FakeBroker::start(1).await);
    old.fail([Fault::Error(ErrorCode::NotEnoughReplicas)], Fault::Silence);
    old.state().held = true;
    let producer = client(&old).await.producer(one_record_a_batch());
    let deliveries = send_numbers(&producer, 0..3).await;
    while old.state().held_requests == 0 {
        tokio::task::yield_now().await;
    }
    let port = new.address.rsplit(':').next().unwrap().parse().unwrap();
    old.state().led_at = Some(port);
    old.release();
    for delivery in deliveries {
        let delivered = tokio::time::timeout(SHORT_TIMEOUT, delivery).await;
        delivered.expect("it goes to the new leader").unwrap();
    }
    assert_eq!(new.values(0), ["0", "1", "2"]);
}

#[tokio::test]
async fn a_partitioned_leader_is_left_for_its_successor() {
    let [old, new] = FakeBroker::start_split(1).await;
    old.state().held = true;
    let producer = client(&old).await.producer(one_record_a_batch());
    for delivery in send_numbers(&producer, 0..3).await {
        let delivered = tokio::time::timeout(SHORT_TIMEOUT, delivery).await;
        delivered.expect("it goes to the new leader").unwrap();
    }
    assert_eq!(new.values(0), ["0", "1", "2"]);
}
