//! The answers to group members of different versions, and the offsets of topics that are deleted.

use klamm::client::{Client, Resource};
use klamm::model::{ErrorCode, LeaderEpoch, Offset};
use klamm::protocol::create_partitions::CreatePartitionsTopic;
use klamm::protocol::delete_topics::DeleteTopicState;
use klamm::protocol::find_coordinator::KEY_GROUP;
use klamm::protocol::incremental_alter_configs::AlterConfigOp;
use klamm::protocol::offset_commit::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use klamm::protocol::offset_fetch::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchResponseGroup,
};
use klamm::protocol::{
    consumer_group_describe, consumer_group_heartbeat, create_partitions, delete_groups,
    delete_topics, find_coordinator, join_group, offset_commit, offset_delete, offset_fetch,
    sync_group,
};
use klamm_harness::wire::Wire;
use klamm_harness::{Broker, ENCODINGS, Setup, eventually};

use crate::kafka_apis::ask;

const GROUP: &str = "g";
const TOPIC: &str = "t";
/// The last version that has topics by name.
const BY_NAME: i16 = 9;

/// A broker that coordinates the group and has the topic.
fn start() -> (Broker, Wire) {
    let setup = Setup::new().with("groups.offsets_topic_num_partitions", 2);
    let broker = setup.start();
    let mut wire = broker.connect_kafka();
    wire.create_topic(TOPIC, 1, &[]);
    find_coordinator(&mut wire);
    (broker, wire)
}

fn find_coordinator(wire: &mut Wire) {
    let request = find_coordinator::Request {
        coordinator_keys: vec![GROUP.into()],
        key_type: KEY_GROUP,
        ..Default::default()
    };
    let found = wire.call::<find_coordinator::Api>(&request);
    assert_eq!(found.coordinators[0].error_code, ErrorCode::None);
}

/// Until the coordinator has begun.
fn join(wire: &mut Wire, member: &str) -> i32 {
    let request = consumer_group_heartbeat::Request {
        group_id: GROUP.into(),
        member_id: member.into(),
        rebalance_timeout_ms: 60_000,
        subscribed_topic_names: Some(vec![TOPIC.into()]),
        topic_partitions: Some(Vec::new()),
        ..Default::default()
    };
    loop {
        let joined = wire.call::<consumer_group_heartbeat::Api>(&request);
        match joined.error_code {
            ErrorCode::None => return joined.member_epoch,
            ErrorCode::CoordinatorLoadInProgress | ErrorCode::NotCoordinator => {}
            code => panic!("{code}: {:?}", joined.error_message),
        }
    }
}

fn commit(wire: &mut Wire, version: i16, member: &str, epoch: i32, offset: i64) -> ErrorCode {
    commit_to(wire, version, GROUP, (member, epoch), offset)
}

fn commit_to(
    wire: &mut Wire,
    version: i16,
    group: &str,
    (member, epoch): (&str, i32),
    offset: i64,
) -> ErrorCode {
    let request = offset_commit::Request {
        group_id: group.into(),
        member_id: member.into(),
        generation_id_or_member_epoch: epoch,
        topics: vec![OffsetCommitRequestTopic {
            name: TOPIC.into(),
            partitions: vec![OffsetCommitRequestPartition {
                partition_index: 0,
                committed_offset: Offset(offset),
                committed_leader_epoch: LeaderEpoch::NONE,
                committed_metadata: None,
            }],
            ..Default::default()
        }],
        ..Default::default()
    };
    loop {
        let answer = ask::<offset_commit::Api>(wire, version, &request);
        match answer.topics[0].partitions[0].error_code {
            ErrorCode::CoordinatorLoadInProgress | ErrorCode::NotCoordinator => {}
            code => return code,
        }
    }
}

fn fetch(
    wire: &mut Wire,
    version: i16,
    topics: Option<Vec<OffsetFetchRequestTopic>>,
) -> OffsetFetchResponseGroup {
    let request = offset_fetch::Request {
        groups: vec![OffsetFetchRequestGroup {
            group_id: GROUP.into(),
            member_epoch: -1,
            topics,
            ..Default::default()
        }],
        ..Default::default()
    };
    let mut answer = ask::<offset_fetch::Api>(wire, version, &request);
    answer.groups.remove(0)
}

fn its_partition() -> Option<Vec<OffsetFetchRequestTopic>> {
    Some(vec![OffsetFetchRequestTopic {
        name: TOPIC.into(),
        partition_indexes: vec![0],
        ..Default::default()
    }])
}

/// By naming the partition, and by asking for all that there is.
fn committed(wire: &mut Wire) -> (Offset, Vec<Offset>) {
    let mut offsets = |topics| {
        let returned = fetch(wire, BY_NAME, topics).topics;
        let returned = returned.iter().flat_map(|topic| &topic.partitions);
        returned
            .map(|partition| partition.committed_offset)
            .collect()
    };
    let named: Vec<Offset> = offsets(its_partition());
    (named[0], offsets(None))
}

/// As Apache Kafka 4.3.1 does.
#[test]
fn a_client_that_knows_no_member_epochs_does_not_commit_for_a_consumer() {
    let (_broker, mut wire) = start();
    let epoch = join(&mut wire, "a");
    for version in 2..=8 {
        let refused = commit(&mut wire, version, "a", epoch, 5);
        assert_eq!(refused, ErrorCode::UnsupportedVersion, "{version}");
        let refused = commit(&mut wire, version, "x", epoch, 5);
        assert_eq!(refused, ErrorCode::UnknownMemberId, "{version}");
    }
    assert_eq!(committed(&mut wire), (Offset::NONE, vec![]));
    let stale = commit(&mut wire, BY_NAME, "a", epoch + 1, 5);
    assert_eq!(stale, ErrorCode::StaleMemberEpoch);
    assert_eq!(commit(&mut wire, BY_NAME, "a", epoch, 5), ErrorCode::None);
    assert_eq!(committed(&mut wire), (Offset(5), vec![Offset(5)]));
}

/// As Apache Kafka 4.3.1 does.
#[test]
fn a_commit_to_a_missing_group_gets_the_error_of_its_version() {
    let (_broker, mut wire) = start();
    let old = commit(&mut wire, 8, "a", 1, 5);
    assert_eq!(old, ErrorCode::IllegalGeneration);
    let new = commit(&mut wire, BY_NAME, "a", 1, 5);
    assert_eq!(new, ErrorCode::GroupIdNotFound);
}

/// librdkafka forgets partitions that are told NOT_COORDINATOR; sarama, which asks in version 8, reads only them.
#[test]
fn offsets_of_another_coordinator_get_an_error_that_clients_retry() {
    let broker = Setup::new().start();
    // No group has had a coordinator yet.
    let mut wire = broker.connect_kafka();
    for (version, of_partition) in [
        (8, ErrorCode::NotCoordinator),
        (9, ErrorCode::UnstableOffsetCommit),
    ] {
        let returned = fetch(&mut wire, version, its_partition());
        assert_eq!(returned.error_code, ErrorCode::NotCoordinator);
        assert_eq!(returned.topics[0].partitions[0].error_code, of_partition);
    }
}

#[test]
fn a_recreated_topic_has_no_committed_offsets() {
    let (_broker, mut wire) = start();
    assert_eq!(commit(&mut wire, BY_NAME, "", -1, 5), ErrorCode::None);
    assert_eq!(committed(&mut wire), (Offset(5), vec![Offset(5)]));
    let delete = delete_topics::Request {
        topics: vec![DeleteTopicState {
            name: Some(TOPIC.into()),
            ..Default::default()
        }],
        ..Default::default()
    };
    let deleted = wire.call::<delete_topics::Api>(&delete);
    assert_eq!(deleted.responses[0].error_code, ErrorCode::None);
    wire.create_topic(TOPIC, 1, &[]);
    assert_eq!(committed(&mut wire), (Offset::NONE, vec![]));
    assert_eq!(commit(&mut wire, BY_NAME, "", -1, 1), ErrorCode::None);
    assert_eq!(committed(&mut wire), (Offset(1), vec![Offset(1)]));
}

#[test]
fn a_restarted_host_keeps_its_coordinators_and_replaces_those_that_failed_meanwhile() {
    let (broker, mut wire) = start();
    let epoch = join(&mut wire, "m");
    let mut admin = broker.connect();
    let coordinators = |admin: &mut Wire| admin.actors(Some("group_coordinator"));
    let handled = |admin: &mut Wire| {
        let coordinators = coordinators(admin).into_iter();
        Vec::from_iter(coordinators.map(|it| (it.name, it.messages_handled, it.restarts)))
    };
    admin.stall_service("offset_cleanup");
    let before = handled(&mut admin);
    admin.kill_service("group_coordinators");
    let after = handled(&mut admin);
    assert_eq!(after.len(), 2, "{after:?}");
    assert!(
        before.iter().zip(&after).all(|(old, new)| old <= new),
        "{before:?} {after:?}"
    );
    assert_eq!(commit(&mut wire, BY_NAME, "m", epoch, 5), ErrorCode::None);

    admin.stall_service("group_coordinators");
    for coordinator in coordinators(&mut admin) {
        let (kind, name) = (&coordinator.kind, &coordinator.name);
        eventually("it is killed", || {
            admin.inject(kind, name, "panic", 0).is_ok()
        });
    }
    admin.kill_service("group_coordinators");
    eventually("the offset is loaded again", || {
        fetch(&mut wire, BY_NAME, None).error_code.is_ok()
    });
    assert_eq!(committed(&mut wire).0, Offset(5));
}

#[test]
fn offsets_are_removed_for_a_topic_that_was_deleted_while_the_cleanup_was_down() {
    let (broker, mut wire) = start();
    assert_eq!(commit(&mut wire, BY_NAME, "", -1, 5), ErrorCode::None);
    let mut admin = broker.connect();
    let has_offset = |admin: &mut Wire| {
        let coordinators = admin.actors(Some("group_coordinator"));
        coordinators
            .iter()
            .any(|it| it.detail.contains("offsets 1"))
    };
    eventually("the offset is counted", || has_offset(&mut admin));
    admin.stall_service("offset_cleanup");
    assert_eq!(admin.delete_topic(TOPIC), ErrorCode::None);
    admin.kill_service("offset_cleanup");
    eventually("the offset is removed", || !has_offset(&mut admin));
}

/// Kafka takes offsets for it, and no members, for the sake of old clients.
#[test]
fn the_group_without_a_name_can_be_committed_to_and_deleted() {
    let (_broker, mut wire) = start();
    let code = commit_to(&mut wire, BY_NAME, "", ("", -1), 5);
    assert_eq!(code, ErrorCode::None);
    let described = wire.call::<consumer_group_describe::Api>(&consumer_group_describe::Request {
        group_ids: vec![String::new()],
        ..Default::default()
    });
    assert_eq!(described.groups[0].error_code, ErrorCode::InvalidGroupId);
    let offsets = wire.call::<offset_delete::Api>(&offset_delete::Request::default());
    assert_eq!(offsets.error_code, ErrorCode::InvalidGroupId);
    let mut delete = || {
        let request = delete_groups::Request {
            groups_names: vec![String::new()],
        };
        wire.call::<delete_groups::Api>(&request).results[0].error_code
    };
    assert_eq!(delete(), ErrorCode::None);
    assert_eq!(delete(), ErrorCode::GroupIdNotFound);
}

/// Groups would be looked for in other partitions than they lie in.
#[test]
fn the_topic_of_offsets_keeps_its_number_of_partitions() {
    let (broker, mut wire) = start();
    assert_eq!(commit(&mut wire, BY_NAME, "", -1, 5), ErrorCode::None);
    for encoding in ENCODINGS {
        let more = |name: &str| CreatePartitionsTopic {
            name: name.into(),
            count: 3,
            assignments: None,
        };
        let request = create_partitions::Request {
            topics: vec![more("__consumer_offsets"), more("unknown")],
            timeout_ms: 1_000,
            ..Default::default()
        };
        let mut wire = broker.connect_as(encoding);
        let answer = wire.call::<create_partitions::Api>(&request);
        let codes: Vec<_> = answer.results.iter().map(|it| it.error_code).collect();
        let expected = [
            ErrorCode::InvalidPartitions,
            ErrorCode::UnknownTopicOrPartition,
        ];
        assert_eq!(codes, expected);
        assert!(answer.results[0].error_message.is_some());
        assert_eq!(wire.topic("__consumer_offsets").partitions.len(), 2);
    }
    assert_eq!(committed(&mut wire), (Offset(5), vec![Offset(5)]));
}

/// Joins a group as its only member, and returns the answer to its SyncGroup, for which the group is written.
fn join_and_sync(wire: &mut Wire, group: &str, metadata_bytes: usize) -> ErrorCode {
    wire.begin_to_join(group, vec![0; metadata_bytes]);
    let joined = wire.receive::<join_group::Api>().unwrap().1.unwrap();
    assert_eq!(joined.error_code, ErrorCode::None);
    let request = sync_group::Request {
        group_id: group.into(),
        generation_id: joined.generation_id,
        member_id: joined.member_id,
        ..Default::default()
    };
    wire.call::<sync_group::Api>(&request).error_code
}

#[tokio::test]
async fn a_higher_max_message_bytes_makes_room_for_large_members_without_a_restart() {
    let setup = Setup::new().with("groups.offsets_topic_num_partitions", 1);
    let broker = setup.with("groups.initial_rebalance_delay_ms", 0).start();
    let mut wire = broker.connect();
    let too_large = join_and_sync(&mut wire, "before", 2_000_000);
    assert_eq!(too_large, ErrorCode::UnknownServerError);

    let client = Client::connect(&*broker.address.to_string()).await.unwrap();
    let topic = Resource::Topic("__consumer_offsets".into());
    let raise = [(
        "max.message.bytes".into(),
        AlterConfigOp::Set,
        Some("20000000".into()),
    )];
    client.admin().alter_configs(&topic, &raise).await.unwrap();
    // The supervisor applies changes in order, so the new config is in use once this topic has its leader.
    wire.create_topic(TOPIC, 1, &[]);
    for (group, bytes) in [("large", 8_000_000), ("larger", 16_000_000)] {
        assert_eq!(join_and_sync(&mut wire, group, bytes), ErrorCode::None);
    }
}
