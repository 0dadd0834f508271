//! A state that is rebuilt from a compacted topic has every key.

use klamm::client::replay::{Replay, Until};
use klamm::client::{Client, ConsumerConfig, NewTopic, ProducerConfig, ProducerRecord, StartAt};
use klamm::model::Offset;
use klamm_harness::{Node, WAIT_MAX};

use crate::{POLL, client};

const TOPIC: &str = "state";

/// The keys, of one letter each.
async fn replay_keys(client: &Client, until: Until) -> String {
    let one_batch_at_a_time = ConsumerConfig {
        poll_bytes_max: 1,
        ..ConsumerConfig::default()
    };
    let mut replay = Replay::new(client.consumer(one_batch_at_a_time), TOPIC);
    replay.start(0, StartAt::Beginning, until).await.unwrap();
    let mut keys = String::new();
    while replay.reached_end().is_none() {
        for batch in replay.poll(POLL).await.unwrap() {
            keys.extend(batch.records().map(|it| char::from(it.key.unwrap()[0])));
        }
    }
    keys
}

#[tokio::test]
async fn a_key_is_found_although_compaction_has_replaced_it_beyond_the_end() {
    let broker = Node::start_with(&[("KLAMM__LOG__CLEANER_BACKOFF_MS", "10")]);
    let client = client(&broker).await;
    let configs = [
        ("cleanup.policy", "compact"),
        ("min.cleanable.dirty.ratio", "0"),
        ("segment.ms", "1"),
    ];
    let topic = NewTopic {
        name: TOPIC.into(),
        configs: configs
            .map(|(key, value)| (key.into(), value.into()))
            .into(),
        ..NewTopic::default()
    };
    client.admin().create_topic(&topic).await.unwrap();
    let producer = client.producer(ProducerConfig::default());
    let write = async |key: &str| {
        let record = ProducerRecord::to(TOPIC).key(key.as_bytes()).value(b"1");
        producer.send(record).await.unwrap().await.unwrap();
    };
    for key in ["a", "b", "a"] {
        write(key).await;
    }

    // The end that a reader would have seen before the last write.
    let end = Offset(2);
    let compacted = async {
        while replay_keys(&client, Until::Offset(end)).await != "b" {
            write("c").await;
        }
    };
    tokio::time::timeout(WAIT_MAX, compacted).await.unwrap();
    let keys = replay_keys(&client, Until::CaughtUp(end)).await;
    assert!(keys.starts_with("ba"), "{keys}");
}
