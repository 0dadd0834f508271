//! Fetch, ListOffsets and OffsetForLeaderEpoch.

use klamm::model::{ErrorCode, LeaderEpoch, Offset, Timestamp};
use klamm::protocol::list_offsets::{ListOffsetsPartition, ListOffsetsTopic};
use klamm::protocol::offset_for_leader_epoch::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use klamm::protocol::{fetch, list_offsets, offset_for_leader_epoch};
use klamm_harness::Setup;
use klamm_harness::requests::fetch_request;

use super::ask;

#[test]
fn a_leader_epoch_ends_where_the_next_one_began() {
    let setup = Setup::new();
    let broker = setup.start();
    let mut wire = broker.connect_kafka();
    wire.create_topic("t", 1, &[]);
    wire.append("t", &["a", "b"]);
    let mut end = |current: i32, asked: i32| {
        let request = offset_for_leader_epoch::Request {
            topics: vec![OffsetForLeaderTopic {
                topic: "t".into(),
                partitions: vec![OffsetForLeaderPartition {
                    partition: 0,
                    current_leader_epoch: LeaderEpoch(current),
                    leader_epoch: LeaderEpoch(asked),
                }],
            }],
            ..Default::default()
        };
        let response = wire.call::<offset_for_leader_epoch::Api>(&request);
        let end = &response.topics[0].partitions[0];
        (end.error_code, end.leader_epoch.0, end.end_offset)
    };
    assert_eq!(end(-1, 0), (ErrorCode::None, 0, Offset(2)));
    assert_eq!(
        end(-1, 5),
        (ErrorCode::None, -1, Offset::NONE),
        "nobody knows it"
    );
    assert_eq!(end(-1, -1), (ErrorCode::None, -1, Offset::NONE));
    assert_eq!(end(9, 0).0, ErrorCode::UnknownLeaderEpoch);
}

#[test]
fn the_newest_fetch_and_list_offsets_are_served() {
    let broker = Setup::new().start();
    let mut wire = broker.connect_kafka();
    wire.create_topic("t", 1, &[]);
    wire.append("t", &["a"]);
    let mut request = fetch_request("", 0, 0);
    request.topics[0].topic_id = wire.topic("t").topic_id;
    let fetched = ask::<fetch::Api>(&mut wire, 18, &request);
    assert!(!fetched.responses[0].partitions[0].records.0.is_empty());

    // Without remote storage nothing waits to be uploaded, and nothing has been.
    for (timestamp, offset) in [
        (-1, Offset(1)),
        (-2, Offset(0)),
        (-5, Offset::NONE),
        (-6, Offset::NONE),
    ] {
        let request = list_offsets::Request {
            topics: vec![ListOffsetsTopic {
                name: "t".into(),
                partitions: vec![ListOffsetsPartition {
                    timestamp: Timestamp(timestamp),
                    ..Default::default()
                }],
            }],
            ..Default::default()
        };
        let listed = ask::<list_offsets::Api>(&mut wire, 11, &request);
        let found = &listed.topics[0].partitions[0];
        assert_eq!(
            (found.error_code, found.offset),
            (ErrorCode::None, offset),
            "{timestamp}"
        );
    }
}
