//! Requests that write and read partitions.

use klamm::model::Offset;
use klamm::protocol as api;
use klamm::record::ProducerStamp;
use klamm_harness::batches;
use klamm_harness::requests::{ACKS_ALL, fetch_request, produce_request};

use super::super::world::{ALTERED, MISSING, OPEN};
use super::*;

pub fn produce(asker: &mut Asker, world: &World) {
    use api::produce::*;
    for (version, label, topics) in both_ways(world, 12) {
        let one = produce_request("", 0, ACKS_ALL, batches::batch(&["value"]));
        let topics = topics.map(|(name, id)| {
            with!(TopicProduceData, name: name.into(), topic_id: id,
            partition_data: one.topic_data[0].partition_data.clone())
        });
        asker.ask_in::<Api>(
            version,
            label,
            Request {
                topic_data: topics.into(),
                ..one
            },
        );
    }
    let stamp = ProducerStamp {
        producer_id: world.producers[OPEN].id,
        producer_epoch: world.producers[OPEN].epoch,
        base_sequence: 0,
    };
    let mut request = produce_request(ORDERS, 0, ACKS_ALL, batches::transactional("value", stamp));
    asker.ask_in::<Api>(11, "transactional without an id", request.clone());
    request.transactional_id = Some(OPEN.into());
    asker.ask_in::<Api>(11, "transactional", request);
}

pub fn fetch(asker: &mut Asker, world: &World) {
    use api::fetch::*;
    for (version, label, topics) in both_ways(world, 12) {
        let one = fetch_request("", 0, 0);
        let topics = topics.map(|(name, id)| {
            with!(FetchTopic, topic: name.into(), topic_id: id,
            partitions: one.topics[0].partitions.clone())
        });
        asker.ask_in::<Api>(
            version,
            label,
            Request {
                topics: topics.into(),
                ..one
            },
        );
    }
}

pub fn list_offsets(asker: &mut Asker, _: &World) {
    use api::list_offsets::*;
    let partitions = || vec![with!(ListOffsetsPartition, timestamp: LATEST_TIMESTAMP)];
    let topics = each(
        &TOPICS,
        |name| with!(ListOffsetsTopic, name: name, partitions: partitions()),
    );
    asker.ask::<Api>("", with!(Request, topics: topics, timeout_ms: 10_000));
}

pub fn delete_records(asker: &mut Asker, _: &World) {
    use api::delete_records::*;
    let partitions = || vec![with!(DeleteRecordsPartition, offset: Offset(1))];
    let topics = each(
        &[ALTERED, MISSING],
        |name| with!(DeleteRecordsTopic, name: name, partitions: partitions()),
    );
    asker.ask::<Api>("", with!(Request, topics: topics, timeout_ms: 10_000));
}

pub fn offset_for_leader_epoch(asker: &mut Asker, _: &World) {
    use api::offset_for_leader_epoch::*;
    let topics = each(
        &TOPICS,
        |name| with!(OffsetForLeaderTopic, topic: name, partitions: vec![Default::default()]),
    );
    // It claims to be a follower, which gives no right.
    asker.ask::<Api>(
        "",
        with!(Request, topics: topics, replica_id: klamm::model::BrokerId(2)),
    );
}

pub fn describe_producers(asker: &mut Asker, _: &World) {
    use api::describe_producers::*;
    let topics = each(
        &[ALTERED, OTHER, MISSING],
        |name| with!(TopicRequest, name: name, partition_indexes: vec![0]),
    );
    asker.ask::<Api>("", Request { topics });
}
