//! Requests of share groups.

use super::super::answers::Asker;
use super::super::world::*;
use super::each;
use klamm::protocol as api;

const MEMBER: &str = "member";

pub fn share_group_heartbeat(asker: &mut Asker, _: &World) {
    use api::share_group_heartbeat::*;
    for (label, topics) in [("", &TOPICS[..1]), ("with three", &TOPICS[..])] {
        asker.ask::<Api>(
            label,
            with!(Request, group_id: CONSUMERS.into(), member_id: MEMBER.into(),
                subscribed_topic_names: Some(each(topics, |name| name))),
        );
    }
}

pub fn share_group_describe(asker: &mut Asker, _: &World) {
    use api::share_group_describe::*;
    asker.ask::<Api>(
        "",
        with!(Request, group_ids: each(&[MISSING, OTHER_GROUP], |id| id)),
    );
}

pub fn share_fetch(asker: &mut Asker, world: &World) {
    use api::share_fetch::*;
    let topic = with!(api::share_acknowledge::AcknowledgeTopic, topic_id: world.ids[OTHER], partitions: vec![Default::default()]);
    let request = with!(Request, group_id: Some(MISSING.into()), member_id: Some(MEMBER.into()),
        max_records: 1, batch_size: 1, min_bytes: 1, max_wait_ms: 3_000, topics: vec![topic]);
    asker.ask::<Api>("", request);
}

pub fn share_acknowledge(asker: &mut Asker, _: &World) {
    use api::share_acknowledge::*;
    asker.ask::<Api>(
        "",
        with!(Request, group_id: Some(MISSING.into()), member_id: Some(MEMBER.into())),
    );
}

pub fn describe_share_group_offsets(asker: &mut Asker, _: &World) {
    use api::describe_share_group_offsets::*;
    let topics = each(
        &[MISSING],
        |name| with!(RequestTopic, topic_name: name, partitions: vec![0]),
    );
    let group = with!(RequestGroup, group_id: MISSING.into(), topics: Some(topics));
    asker.ask::<Api>("", with!(Request, groups: vec![group]));
}

pub fn alter_share_group_offsets(asker: &mut Asker, _: &World) {
    use api::alter_share_group_offsets::*;
    // Kafka would tell the id of an existing topic to a caller without rights.
    let topics = each(
        &[MISSING],
        |name| with!(RequestTopic, topic_name: name, partitions: vec![Default::default()]),
    );
    asker.ask::<Api>(
        "",
        with!(Request, group_id: "p-queue".into(), topics: topics),
    );
}

pub fn delete_share_group_offsets(asker: &mut Asker, _: &World) {
    use api::delete_share_group_offsets::*;
    let topics = each(&[ORDERS], |name| with!(RequestTopic, topic_name: name));
    asker.ask::<Api>("", with!(Request, group_id: MISSING.into(), topics: topics));
}

pub fn prepare_queue(asker: &mut Asker, _: &World) {
    use api::prepare_queue::*;
    asker.ask::<Api>(
        "",
        with!(Request, group_id: "p-queue".into(), topic: ORDERS.into()),
    );
}
