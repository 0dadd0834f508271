//! Topics that are created, extended and deleted while clients use them.

use std::time::Duration;

use klamm_harness::Node;
use rdkafka::Offset;
use rdkafka::admin::{AdminOptions, NewPartitions};
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use rdkafka::producer::{FutureProducer, Producer};
use rskafka::client::error::{Error, ProtocolError};
use rskafka::client::partition::{Compression, UnknownTopicHandling};

use crate::entry::Entry;
use crate::exchange::create_topic;
use crate::library::{
    WAIT, admin, consumer_at, next, next_event, offer, rdkafka, rskafka, rskafka_client,
    rskafka_record, send,
};
use crate::report::{Client, Row};

fn no_auto_creation() -> Node {
    Node::start_with(&[("KLAMM__TOPICS__AUTO_CREATE_TOPICS_ENABLE", "false")])
}

fn is_unknown_topic(error: &Error) -> bool {
    let unknown = ProtocolError::UnknownTopicOrPartition;
    matches!(error, Error::ServerError { protocol_error, .. } if *protocol_error == unknown)
}

/// A producer that already knows the cause refuses the record at once.
async fn error_of_sending(producer: &FutureProducer, topic: &str, entry: &Entry) -> KafkaError {
    match offer(producer, topic, 0, entry) {
        Ok(sent) => sent.await.unwrap().unwrap_err().0,
        Err(error) => error,
    }
}

/// Which of them it is depends on what librdkafka hears first: the answer to its request, or that
/// the metadata has no such topic any more.
fn says_unknown(error: &KafkaError) -> bool {
    let expected = [
        RDKafkaErrorCode::UnknownTopicOrPartition,
        RDKafkaErrorCode::UnknownTopic,
        RDKafkaErrorCode::UnknownPartition,
    ];
    let code = error.rdkafka_error_code();
    code.is_some_and(|code| expected.contains(&code))
}

#[tokio::test]
async fn rdkafka_creates_a_topic_by_producing_to_it() {
    let row = Row::new(
        Client::Rdkafka,
        "producing to an unknown topic creates it, and consuming from it doesn't",
    );
    let broker = Node::start();
    let asking: BaseConsumer = rdkafka(&broker, &[("group.id", "none")]);
    let asked = asking.fetch_metadata(Some("new"), WAIT).unwrap();
    let error = asked.topics()[0].error().map(RDKafkaErrorCode::from);
    assert_eq!(error, Some(RDKafkaErrorCode::UnknownTopicOrPartition));
    let producer: FutureProducer = rdkafka(&broker, &[]);
    let sent = send(&producer, "new", 0, &Entry::value("first")).await;
    assert_eq!(sent.unwrap().unwrap().offset, 0);
    let asked = asking.fetch_metadata(Some("new"), WAIT).unwrap();
    assert_eq!(asked.topics()[0].partitions().len(), 1);
    row.works();
}

#[tokio::test]
async fn rskafka_creates_a_topic_by_asking_for_it() {
    let row = Row::new(Client::Rskafka, "requesting an unknown topic creates it");
    let broker = Node::start();
    let partition = rskafka(&broker, "new", 0).await;
    let record = rskafka_record(&Entry::value("first"));
    let produced = partition.produce(vec![record], Compression::NoCompression);
    assert_eq!(produced.await.unwrap(), [0]);
    row.works();
}

#[tokio::test]
async fn rdkafka_finds_partitions_that_were_added() {
    let row = Row::new(
        Client::Rdkafka,
        "a running producer and consumer use added partitions after the next metadata refresh",
    );
    let broker = Node::start();
    create_topic(&broker, "grows", 1).await;
    let producer: FutureProducer = rdkafka(&broker, &[]);
    let first = send(&producer, "grows", 0, &Entry::value("in the first")).await;
    assert_eq!(first.unwrap().unwrap().offset, 0);
    let new = [NewPartitions::new("grows", 3)];
    let admin = admin(&broker);
    let grown = admin.create_partitions(&new, &AdminOptions::new()).await;
    assert_eq!(grown.unwrap(), [Ok("grows".to_owned())]);

    let asked = producer.client().fetch_metadata(Some("grows"), WAIT);
    assert_eq!(asked.unwrap().topics()[0].partitions().len(), 3);
    let entry = Entry::value("in the third");
    let last = send(&producer, "grows", 2, &entry).await.unwrap().unwrap();
    assert_eq!((last.partition, last.offset), (2, 0));
    let consumer = consumer_at(&broker, "grows", 2, Offset::Offset(0), &[]);
    assert_eq!(next(&consumer), entry);
    row.works();
}

#[tokio::test]
async fn rskafka_finds_partitions_that_were_added() {
    let row = Row::new(
        Client::Rskafka,
        "a running client uses added partitions after the next metadata refresh",
    );
    let broker = Node::start();
    create_topic(&broker, "grows", 1).await;
    let client = rskafka_client(&broker).await;
    let third = || client.partition_client("grows", 2, UnknownTopicHandling::Error);
    let error = third().await.unwrap_err().to_string();
    assert!(error.contains("partition 2 in topic \"grows\""), "{error}");
    let new = [NewPartitions::new("grows", 3)];
    let admin = admin(&broker);
    let grown = admin.create_partitions(&new, &AdminOptions::new()).await;
    assert_eq!(grown.unwrap(), [Ok("grows".to_owned())]);

    // The client refreshes a topic's metadata only when forced to.
    client.list_topics().await.unwrap();
    let partition = third().await.unwrap();
    let record = rskafka_record(&Entry::value("in the third"));
    let produced = partition.produce(vec![record], Compression::NoCompression);
    assert_eq!(produced.await.unwrap(), [0]);
    row.works();
}

#[tokio::test]
async fn rdkafka_gets_an_error_when_its_topic_is_deleted() {
    let row = Row::new(
        Client::Rdkafka,
        "producer and consumer of a deleted topic get the error that it is unknown, and those of other topics continue",
    );
    let broker = no_auto_creation();
    for topic in ["goes", "stays"] {
        create_topic(&broker, topic, 1).await;
    }
    // How long the client hopes that the topic is only late.
    let hope = ("topic.metadata.propagation.max.ms", "100");
    let refresh = ("topic.metadata.refresh.interval.ms", "100");
    let producer: FutureProducer = rdkafka(&broker, &[hope, refresh]);
    let entry = Entry::value("before");
    let sent = send(&producer, "goes", 0, &entry).await;
    sent.unwrap().unwrap();
    let consumer = consumer_at(&broker, "goes", 0, Offset::Offset(0), &[hope, refresh]);
    assert_eq!(next(&consumer), entry);

    let admin = admin(&broker);
    let deleted = admin.delete_topics(&["goes"], &AdminOptions::new()).await;
    assert_eq!(deleted.unwrap(), [Ok("goes".to_owned())]);
    let mut error = error_of_sending(&producer, "goes", &entry).await;
    // librdkafka's own error for a record that is still queued when it drops the partition.
    if error.rdkafka_error_code() == Some(RDKafkaErrorCode::BrokerDestroy) {
        error = error_of_sending(&producer, "goes", &entry).await;
    }
    assert!(says_unknown(&error), "{error}");
    let error = next_event(&consumer).unwrap_err();
    assert!(says_unknown(&error), "{error}");

    let sent = send(&producer, "stays", 0, &entry).await;
    assert_eq!(sent.unwrap().unwrap().offset, 0);
    row.works();
}

#[tokio::test]
async fn rdkafka_goes_on_when_its_topic_is_made_again() {
    let row = Row::new(
        Client::Rdkafka,
        "an idempotent producer continues by itself after its topic was deleted and created again",
    );
    let broker = no_auto_creation();
    let admin = admin(&broker);
    create_topic(&broker, "again", 1).await;
    let producer: FutureProducer = rdkafka(&broker, &[("enable.idempotence", "true")]);
    for round in 0..3 {
        let entries = (0..5).map(|number| Entry::value(&format!("{round}: {number}")));
        let entries: Vec<Entry> = entries.collect();
        let sent = entries.iter().map(|e| send(&producer, "again", 0, e));
        let sent: Vec<_> = sent.collect();
        if round > 0 {
            // Time for an attempt while there is no topic: what is tried again is what librdkafka won't give another
            // sequence. Without such an attempt this shows less, and holds too.
            tokio::time::sleep(Duration::from_millis(100)).await;
            create_topic(&broker, "again", 1).await;
        }
        for (delivery, offset) in sent.into_iter().zip(0..) {
            assert_eq!(delivery.await.unwrap().unwrap().offset, offset);
        }
        let consumer = consumer_at(&broker, "again", 0, Offset::Offset(0), &[]);
        for entry in &entries {
            assert_eq!(next(&consumer), *entry);
        }
        let deleted = admin.delete_topics(&["again"], &AdminOptions::new()).await;
        assert_eq!(deleted.unwrap(), [Ok("again".to_owned())]);
    }
    assert!(producer.client().fatal_error().is_none());
    row.works();
}

#[tokio::test]
async fn rskafka_gets_an_error_when_its_topic_is_deleted() {
    let row = Row::new(
        Client::Rskafka,
        "producer and consumer of a deleted topic get the error that it is unknown, and those of other topics continue",
    );
    let broker = no_auto_creation();
    for topic in ["goes", "stays"] {
        create_topic(&broker, topic, 1).await;
    }
    let client = rskafka_client(&broker).await;
    let goes = rskafka(&broker, "goes", 0).await;
    let record = || vec![rskafka_record(&Entry::value("before"))];
    let produced = goes.produce(record(), Compression::NoCompression);
    assert_eq!(produced.await.unwrap(), [0]);

    // Its consumer waits at the end while the topic is deleted.
    let (waited, deleted) = tokio::join!(
        biased;
        goes.fetch_records(1, 1..1_000_000, 30_000),
        async { client.controller_client().unwrap().delete_topic("goes", 5_000).await },
    );
    deleted.unwrap();
    let produced = goes.produce(record(), Compression::NoCompression).await;
    for error in [waited.unwrap_err(), produced.unwrap_err()] {
        assert!(is_unknown_topic(&error), "{error}");
    }
    let stays = rskafka(&broker, "stays", 0).await;
    let produced = stays.produce(record(), Compression::NoCompression);
    assert_eq!(produced.await.unwrap(), [0]);
    row.works();
}
