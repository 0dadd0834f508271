//! The whole client with a fake broker, and what the tests of its parts share.

use std::assert_matches;
use std::time::Duration;

use super::fake_broker::{FakeBroker, TOPIC};
use super::*;
use klamm_model::{ErrorCode, Offset};
use klamm_protocol::list_offsets::LATEST_TIMESTAMP;
use klamm_record::Codec;

/// A client with short pauses between retries.
pub(super) async fn client(broker: &FakeBroker) -> Client {
    let config = ClientConfig {
        retry_backoff: Duration::from_millis(2),
        retry_backoff_max: Duration::from_millis(20),
        ..ClientConfig::from(broker.address.as_str())
    };
    Client::connect(config).await.unwrap()
}

/// Small batches, so that several are in flight.
pub(super) fn small_batches() -> ProducerConfig {
    ProducerConfig {
        batch_bytes: 300,
        linger: Duration::from_millis(1),
        ..ProducerConfig::default()
    }
}

#[tokio::test]
async fn a_change_is_sent_to_one_broker_only() {
    let brokers = FakeBroker::start_split(1).await;
    let say_controller = |id| {
        for broker in &brokers {
            broker.state().view.as_mut().unwrap().controller = klamm_model::BrokerId(id);
        }
    };
    // A controller that can't be reached.
    say_controller(3);
    for broker in &brokers {
        broker.state().create_delay = Duration::from_millis(1500);
    }
    let admin = client(&brokers[0]).await.admin();
    let topic = NewTopic {
        name: "new".into(),
        ..NewTopic::default()
    };
    admin.create_topic(&topic).await.unwrap();
    let created = || brokers.each_ref().map(|it| it.state().created.len());
    assert_eq!(created().iter().sum::<usize>(), 1);

    say_controller(2);
    let before = created();
    admin.create_topic(&topic).await.unwrap();
    assert_eq!(created(), [before[0], before[1] + 1], "the new controller");
}

#[tokio::test]
async fn an_unknown_topic_or_broker_is_named() {
    let broker = FakeBroker::start(1).await;
    let client = client(&broker).await;
    let producer = client.producer(ProducerConfig::default());
    let error = producer.send(ProducerRecord::to("nope")).await.unwrap_err();
    assert_eq!(error.to_string(), "topic nope: UNKNOWN_TOPIC_OR_PARTITION");

    let nobody = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = nobody.local_addr().unwrap().to_string();
    drop(nobody);
    let error = Client::connect(address.as_str()).await.unwrap_err();
    assert!(
        error.to_string().contains(&address) && error.is_retriable(),
        "{error}"
    );
}

/// Polls until it has this many records. Returns their partitions, offsets and values.
pub(super) async fn read(consumer: &mut Consumer, records: usize) -> Vec<(i32, i64, String)> {
    let mut read = Vec::new();
    while read.len() < records {
        for batch in &consumer.poll(Duration::from_secs(10)).await.unwrap() {
            for record in batch.records() {
                let value = String::from_utf8(record.value.unwrap().to_vec()).unwrap();
                read.push((batch.partition(), record.offset.0, value));
            }
        }
    }
    read
}

pub(super) async fn fill(client: &Client, records: usize, codec: Codec) {
    let config = ProducerConfig {
        codec,
        ..small_batches()
    };
    let producer = client.producer(config);
    for i in 0..records {
        let value = i.to_string();
        producer
            .send(ProducerRecord::to(TOPIC).value(value.as_bytes()))
            .await
            .unwrap();
    }
    producer.flush().await;
}

#[tokio::test]
async fn records_of_every_codec_are_consumed() {
    for codec in Codec::ALL {
        let broker = FakeBroker::start(3).await;
        let client = client(&broker).await;
        fill(&client, 1000, codec).await;
        let config = ConsumerConfig {
            partition_bytes_max: 1000,
            buffer_bytes: 5000,
            ..ConsumerConfig::default()
        };
        let mut consumer = client.consumer(config);
        let partitions = consumer
            .assign_topic(TOPIC, StartAt::Beginning)
            .await
            .unwrap();
        assert_eq!(partitions, [0, 1, 2]);
        let mut values: Vec<usize> = Vec::new();
        let mut next = [0; 3];
        for (partition, offset, value) in read(&mut consumer, 1000).await {
            assert_eq!(offset, next[partition as usize], "no gap, no step back");
            next[partition as usize] += 1;
            values.push(value.parse().unwrap());
        }
        values.sort();
        assert_eq!(values, (0..1000).collect::<Vec<_>>(), "{codec:?}");
        for partition in 0..3 {
            let end = consumer.high_watermark(TOPIC, partition);
            assert_eq!(end, consumer.position(TOPIC, partition));
        }
    }
}

#[tokio::test]
async fn a_seek_drops_what_was_fetched_ahead() {
    let broker = FakeBroker::start(1).await;
    let client = client(&broker).await;
    fill(&client, 200, Codec::None).await;
    let mut consumer = client.consumer(ConsumerConfig::default());
    consumer.assign(TOPIC, 0, StartAt::Beginning).await.unwrap();
    read(&mut consumer, 1).await;
    // The offsets lie within batches.
    for wanted in [100, 3, 199] {
        consumer
            .seek(TOPIC, 0, StartAt::Offset(Offset(wanted)))
            .await
            .unwrap();
        assert_eq!(read(&mut consumer, 1).await[0].1, wanted);
    }
    consumer.seek(TOPIC, 0, StartAt::End).await.unwrap();
    assert!(
        consumer
            .poll(Duration::from_millis(50))
            .await
            .unwrap()
            .is_empty()
    );
    fill(&client, 1, Codec::None).await;
    assert_eq!(
        read(&mut consumer, 1).await[0].1,
        200,
        "a long poll is woken"
    );
    // A long poll waits at the end now. Its response must be dropped after the seek.
    assert!(
        consumer
            .poll(Duration::from_millis(50))
            .await
            .unwrap()
            .is_empty()
    );
    consumer
        .seek(TOPIC, 0, StartAt::Offset(Offset(150)))
        .await
        .unwrap();
    let offsets = |read: Vec<(i32, i64, String)>| read.into_iter().map(|record| record.1);
    let read_again = read(&mut consumer, 51).await;
    assert!(offsets(read_again).eq(150..=200));
    for next in 201..205 {
        fill(&client, 1, Codec::None).await;
        assert!(
            offsets(read(&mut consumer, 1).await).eq([next]),
            "each once"
        );
    }
}

#[tokio::test]
async fn an_offset_out_of_range_follows_the_reset_policy() {
    let broker = FakeBroker::start(1).await;
    let client = client(&broker).await;
    fill(&client, 50, Codec::None).await;
    broker.state().logs[0].start = 20;
    for (policy, first) in [(OffsetReset::Earliest, 20), (OffsetReset::Latest, 50)] {
        let mut consumer = client.consumer(ConsumerConfig {
            offset_reset: policy,
            ..ConsumerConfig::default()
        });
        consumer
            .assign(TOPIC, 0, StartAt::Offset(Offset(5)))
            .await
            .unwrap();
        if policy == OffsetReset::Latest {
            assert!(
                consumer
                    .poll(Duration::from_millis(100))
                    .await
                    .unwrap()
                    .is_empty()
            );
            assert_eq!(consumer.position(TOPIC, 0), Some(Offset(first)));
        } else {
            assert_eq!(read(&mut consumer, 1).await[0].1, first);
        }
    }
    let mut consumer = client.consumer(ConsumerConfig::default());
    consumer
        .assign(TOPIC, 0, StartAt::Offset(Offset(5)))
        .await
        .unwrap();
    let error = consumer.poll(Duration::from_secs(10)).await.unwrap_err();
    assert_eq!(error.code(), Some(ErrorCode::OffsetOutOfRange));
    consumer.seek(TOPIC, 0, StartAt::Beginning).await.unwrap();
    assert_eq!(read(&mut consumer, 1).await[0].1, 20, "a seek begins anew");
}

#[tokio::test]
async fn fetching_continues_after_errors_and_stops_at_corruption() {
    let broker = FakeBroker::start(1).await;
    let client = client(&broker).await;
    fill(&client, 50, Codec::None).await;
    broker.state().fetch_error = Some(ErrorCode::NotLeaderOrFollower);
    let mut consumer = client.consumer(ConsumerConfig::default());
    consumer.assign(TOPIC, 0, StartAt::Beginning).await.unwrap();
    assert!(
        consumer
            .poll(Duration::from_millis(50))
            .await
            .unwrap()
            .is_empty()
    );
    broker.state().fetch_error = None;
    assert_eq!(read(&mut consumer, 50).await.len(), 50);

    {
        let mut state = broker.state();
        let batch = &state.logs[0].batches[0];
        let mut bytes = batch.bytes().to_vec();
        let last = bytes.len() - 1;
        bytes[last] ^= 1;
        // Corrupted after the append, so that only the checksum shows it.
        let rotten = klamm_record::Batch::corrupt(bytes.into(), *batch.header());
        state.logs[0].batches[0] = rotten;
    }
    consumer.seek(TOPIC, 0, StartAt::Beginning).await.unwrap();
    let error = consumer.poll(Duration::from_secs(10)).await.unwrap_err();
    assert_matches!(error, ClientError::Corrupt { .. }, "{error}");
    assert!(!error.is_retriable());
}

#[tokio::test]
async fn list_offsets_is_retried_until_the_new_leader_is_ready() {
    let broker = FakeBroker::start(1).await;
    let client = client(&broker).await;
    fill(&client, 10, Codec::None).await;
    broker.state().refused_list_offsets = 3;
    let end = client.admin().list_offset(TOPIC, 0, LATEST_TIMESTAMP).await;
    assert_eq!(end.unwrap(), Offset(10));
}

#[tokio::test]
async fn the_leaders_of_many_topics_are_looked_up_together_also_for_a_retry() {
    let broker = FakeBroker::start(1).await;
    let admin = client(&broker).await.admin();
    let names = Vec::from_iter((0..50).map(|number| format!("topic-{number}")));
    broker.state().aliases = names.clone();
    broker.state().refused_list_offsets = 1;
    broker.state().metadata_requests = 0;
    let wanted = names
        .into_iter()
        .map(|it| ((it.into(), 0), LATEST_TIMESTAMP));
    let found = admin.find_offsets(wanted.collect()).await;
    assert_eq!(found.values().flatten().count(), 50);
    assert_eq!(broker.state().metadata_requests, 2);
}

#[tokio::test]
async fn missing_topics_and_leaders_are_not_waited_for_partition_by_partition() {
    let broker = FakeBroker::start(1).await;
    let admin = client(&broker).await.admin();
    let wanted = |topic: &str, count| {
        (0..count)
            .map(|it| ((topic.into(), it), LATEST_TIMESTAMP))
            .collect()
    };
    broker.state().logs[0].leaderless = true;
    broker.state().metadata_requests = 0;
    let found = admin.find_online_offsets(wanted(TOPIC, 1)).await;
    assert_eq!(found.values().filter(|it| it.is_err()).count(), 1);
    assert!(broker.state().metadata_requests <= 2);

    let found = admin.find_offsets(wanted("deleted", 30)).await;
    assert_eq!(found.values().filter(|it| it.is_err()).count(), 30);
    // Half a second has room for fewer than 60 retries, with two requests each.
    assert!(broker.state().metadata_requests < 200);
}

#[tokio::test]
async fn responses_match_their_requests_in_any_order() {
    let broker = FakeBroker::start(1).await;
    let client = client(&broker).await;
    fill(&client, 10, Codec::None).await;
    let calls: Vec<_> = (0..50)
        .map(|_| {
            let client = client.clone();
            tokio::spawn(async move { client.admin().describe_topic(TOPIC).await })
        })
        .collect();
    for call in calls {
        assert_eq!(&*call.await.unwrap().unwrap().name, TOPIC);
    }
}

#[tokio::test]
async fn callers_that_wait_for_one_connection_share_its_failure() {
    let broker = FakeBroker::start(1).await;
    let config = ClientConfig {
        connect_timeout: Duration::from_millis(100),
        ..ClientConfig::from(broker.address.as_str())
    };
    let client = Client::connect(config).await.unwrap();
    // New connections get no answer from now on.
    broker.state().completes_handshake = false;
    let broker_id = klamm_model::BrokerId(1);
    let attempts: Vec<_> = (0..50)
        .map(|_| {
            let client = client.clone();
            tokio::spawn(async move {
                let connection = client.broker(broker_id, connection::Purpose::Fetch);
                connection.await.map(drop)
            })
        })
        .collect();
    for attempt in attempts {
        let error = attempt.await.unwrap().unwrap_err();
        assert!(error.is_retriable(), "{error}");
    }
    let connections = broker.state().connections;
    assert!(connections <= 3, "{connections} for one that never came");
}
