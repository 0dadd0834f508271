//! Transactions of the client library against a real broker.

use std::time::Duration;

use klamm::client::{
    Client, ConsumerConfig, Isolation, Producer, ProducerConfig, ProducerRecord, StartAt,
    Transaction, TransactionConfig, TransactionError,
};
use klamm::model::Offset;
use klamm::protocol::list_offsets::LATEST_TIMESTAMP;
use klamm_harness::Node;
use tokio::time::{sleep, timeout};

use super::groups::TEST_TIMEOUT;
use super::{client, create};

mod failover;
mod offsets;

const OUT: &str = "out";

/// A broker with the topic [`OUT`] of two partitions.
async fn start() -> (Node, Client) {
    let broker = Node::start_with(&[
        ("KLAMM__GROUPS__INITIAL_REBALANCE_DELAY_MS", "0"),
        ("KLAMM__GROUPS__OFFSETS_TOPIC_NUM_PARTITIONS", "1"),
        ("KLAMM__TRANSACTIONS__STATE_LOG_NUM_PARTITIONS", "2"),
    ]);
    let client = client(&broker).await;
    create(&client, OUT, 2).await;
    (broker, client)
}

/// A transaction that has delivered this value to both partitions.
async fn write(producer: &Producer, value: &str) -> Transaction {
    let transaction = producer.begin().await.unwrap();
    for partition in 0..2 {
        let record = ProducerRecord::to(OUT).partition(partition);
        let delivery = transaction.send(record.value(value.as_bytes())).await;
        delivery.unwrap().await.unwrap();
    }
    transaction
}

async fn until(what: &str, holds: impl AsyncFn() -> bool) {
    let waiting = async {
        while !holds().await {
            sleep(Duration::from_millis(5)).await;
        }
    };
    timeout(TEST_TIMEOUT, waiting).await.expect(what);
}

async fn until_none_is_open(client: &Client) {
    until("all transactions are complete", async || {
        let listed = client.admin().list_transactions(None).await.unwrap();
        let partitions = [(OUT.into(), 0), (OUT.into(), 1)].into();
        let open = client.admin().open_transactions(&partitions).await.unwrap();
        open.is_empty() && !listed.iter().any(|it| it.is_open())
    })
    .await;
}

/// The values of a partition up to where it ends now for such a consumer.
async fn read(client: &Client, partition: i32, isolation: Isolation) -> Vec<String> {
    let admin = client.admin().with_isolation(isolation);
    let end = admin
        .list_offset(OUT, partition, LATEST_TIMESTAMP)
        .await
        .unwrap();
    let mut consumer = client.consumer_with_isolation(ConsumerConfig::default(), isolation);
    consumer
        .assign(OUT, partition, StartAt::Beginning)
        .await
        .unwrap();
    let mut values = Vec::new();
    while consumer.position(OUT, partition) < Some(end) {
        let polled = timeout(TEST_TIMEOUT, consumer.poll(2 * TEST_TIMEOUT)).await;
        for batch in &polled.expect("a poll returns at the end").unwrap() {
            let records = batch.records();
            values
                .extend(records.map(|it| String::from_utf8_lossy(it.value.unwrap()).into_owned()));
        }
    }
    values
}

/// What both partitions have when no transaction is open any more.
async fn committed(client: &Client) -> Vec<String> {
    until_none_is_open(client).await;
    let values = read(client, 0, Isolation::ReadCommitted).await;
    assert_eq!(read(client, 1, Isolation::ReadCommitted).await, values);
    values
}

#[tokio::test]
async fn consumers_get_the_records_of_committed_transactions() {
    let (_broker, client) = start().await;
    let producer = client.producer(ProducerConfig::default());
    write(&producer, "first").await.commit().await.unwrap();
    write(&producer, "aborted").await.abort().await.unwrap();
    write(&producer, "second").await.commit().await.unwrap();
    let open = write(&producer, "dropped").await;
    assert_eq!(
        read(&client, 0, Isolation::ReadCommitted).await,
        ["first", "second"]
    );
    let all = read(&client, 0, Isolation::ReadUncommitted).await;
    assert_eq!(all, ["first", "aborted", "second", "dropped"]);
    drop(open);
    assert_eq!(committed(&client).await, ["first", "second"]);

    // The end is before an open transaction, so that a consumer gets all of it.
    let open = write(&producer, "third").await;
    let mut consumer = client.consumer(ConsumerConfig::default());
    consumer.assign(OUT, 0, StartAt::End).await.unwrap();
    assert_eq!(consumer.position(OUT, 0), Some(Offset(8)));
    open.commit().await.unwrap();
    assert_eq!(consumer.poll(TEST_TIMEOUT).await.unwrap().records_len(), 1);
    assert_eq!(consumer.end_offset(OUT, 0), Some(Offset(10)));
}

#[tokio::test]
async fn the_batches_of_a_transaction_are_in_flight_together_and_stay_in_order() {
    let (_broker, client) = start().await;
    let producer = client.producer(ProducerConfig {
        batch_bytes: 1,
        ..ProducerConfig::default()
    });
    let values: Vec<String> = (0..60).map(|number| number.to_string()).collect();
    for some in values.chunks(12) {
        let transaction = producer.begin().await.unwrap();
        for (value, partition) in some.iter().flat_map(|value| [(value, 0), (value, 1)]) {
            let record = ProducerRecord::to(OUT).partition(partition);
            transaction
                .send(record.value(value.as_bytes()))
                .await
                .unwrap();
        }
        transaction.commit().await.unwrap();
    }
    assert_eq!(committed(&client).await, values);
}

#[tokio::test]
async fn a_newer_producer_fences_the_older_one() {
    let (_broker, client) = start().await;
    let named = || client.transactional_producer(ProducerConfig::default(), "app");
    let (old, new) = (named(), named());
    let open = write(&old, "old").await;
    write(&new, "new").await.commit().await.unwrap();
    let fenced = TransactionError::Fenced {
        transactional_id: "app".into(),
    };
    assert_eq!(open.commit().await, Err(fenced.clone()));
    assert_eq!(old.begin().await.unwrap_err(), fenced);

    // One without an open transaction learns it from its next record.
    write(&named(), "newest").await.commit().await.unwrap();
    let late = new.begin().await.unwrap();
    late.send(ProducerRecord::to(OUT).value(b"late"))
        .await
        .unwrap();
    assert_eq!(late.commit().await, Err(fenced));
    assert_eq!(committed(&client).await, ["new", "newest"]);
}

#[tokio::test]
async fn a_producer_goes_on_after_a_timeout() {
    let (_broker, client) = start().await;
    let config = TransactionConfig {
        timeout: Duration::from_millis(200),
        ..TransactionConfig::default()
    };
    let timed_out = Err(TransactionError::TimedOut {
        timeout: config.timeout,
    });
    let producer = client.transactional_producer(ProducerConfig::default(), config);
    let record = ProducerRecord::to(OUT).partition(0).value(b"slow");
    for sends_again in [false, true, false] {
        let slow = producer.begin().await.unwrap();
        // On a slow machine the timeout may come first.
        let _ = slow.send(record).await.unwrap().await;
        until("the coordinator aborts it", async || {
            let admin = client.admin();
            let described = admin.describe_transaction(slow.transactional_id()).await;
            let described = described.unwrap().unwrap();
            described.timed_out && described.state == "CompleteAbort"
        })
        .await;
        if sends_again {
            let _ = slow.send(record).await;
        }
        assert_eq!(slow.commit().await, timed_out);
    }
    assert!(committed(&client).await.is_empty());

    let endless = TransactionConfig {
        timeout: Duration::MAX,
        ..TransactionConfig::default()
    };
    let producer = client.transactional_producer(ProducerConfig::default(), endless);
    let error = producer.begin().await.unwrap_err().to_string();
    assert!(error.contains("transactions.max_timeout_ms"), "{error}");
}

#[tokio::test]
async fn a_made_up_name_ends_with_its_connection_and_a_given_one_outlasts_a_restart() {
    let (mut broker, client) = start().await;
    let unnamed = client.producer(ProducerConfig::default());
    let named = client.transactional_producer(ProducerConfig::default(), "app");
    let before = write(&unnamed, "before").await;
    let name = before.transactional_id().to_owned();
    before.commit().await.unwrap();
    let open = write(&named, "across").await;
    broker.kill_and_restart();
    open.commit().await.unwrap();

    let after = write(&unnamed, "after").await;
    assert_ne!(after.transactional_id(), name);
    after.commit().await.unwrap();
    assert_eq!(committed(&client).await, ["before", "across", "after"]);
}
