//! The metadata's quorum and its voters.

use klamm::model::{BrokerId, DirectoryId, ErrorCode};
use klamm::protocol::{add_raft_voter, describe_quorum, remove_raft_voter};
use klamm_harness::Setup;

use super::ask;

#[test]
fn the_quorum_of_the_metadata_is_described_and_no_other_in_each_version() {
    let broker = Setup::new().start();
    let mut wire = broker.connect_kafka();
    let request = |topic: &str, partitions: &[i32]| {
        let partitions = partitions.iter().copied();
        let partitions =
            partitions.map(|partition_index| describe_quorum::PartitionData { partition_index });
        describe_quorum::Request {
            topics: vec![describe_quorum::TopicData {
                topic_name: topic.into(),
                partitions: partitions.collect(),
            }],
        }
    };
    let metadata = request(describe_quorum::METADATA_TOPIC, &[0]);
    for version in 0..=2 {
        let response = ask::<describe_quorum::Api>(&mut wire, version, &metadata);
        assert_eq!(response.error_code, ErrorCode::None);
        let quorum = &response.topics[0].partitions[0];
        assert_eq!(
            (quorum.error_code, quorum.leader_id),
            (ErrorCode::None, BrokerId(1))
        );
        assert!(
            quorum.leader_epoch > 0 && quorum.high_watermark > 0,
            "{quorum:?}"
        );
        let [voter] = &quorum.current_voters[..] else {
            panic!("{quorum:?}");
        };
        assert_eq!(voter.replica_id, BrokerId(1));
        assert!(voter.log_end_offset >= quorum.high_watermark);
        assert_eq!(voter.last_caught_up_timestamp.0 > 0, version >= 1);
        assert_eq!(
            voter.replica_directory_id != DirectoryId::NONE,
            version >= 2
        );
        let listeners = response.nodes.iter().flat_map(|node| &node.listeners);
        let ports: Vec<u16> = listeners.map(|listener| listener.port).collect();
        assert_eq!(
            ports,
            if version >= 2 {
                vec![broker.kafka.port()]
            } else {
                vec![]
            }
        );
    }
    let others = [
        request("t", &[0]),
        request(describe_quorum::METADATA_TOPIC, &[1]),
        request(describe_quorum::METADATA_TOPIC, &[0, 1]),
    ];
    for other in others {
        let response = ask::<describe_quorum::Api>(&mut wire, 2, &other);
        let partitions = response.topics[0].partitions.iter();
        let codes: Vec<ErrorCode> = partitions.map(|p| p.error_code).collect();
        let asked = other.topics[0].partitions.len();
        assert_eq!(codes, vec![ErrorCode::UnknownTopicOrPartition; asked]);
    }
}

#[test]
fn invalid_changes_of_the_voters_are_refused() {
    let broker = Setup::new().start();
    let mut wire = broker.connect_kafka();
    let invalid = ErrorCode::InvalidRequest;
    let known = DirectoryId::random();
    let cases = [
        (
            None,
            BrokerId(-1),
            known,
            invalid,
            "didn't include a valid voter",
        ),
        (
            None,
            BrokerId(2),
            DirectoryId::NONE,
            invalid,
            "didn't include a valid voter",
        ),
        (
            Some("another".to_owned()),
            BrokerId(2),
            known,
            ErrorCode::InconsistentClusterId,
            "The given id \"another\" doesn't match the cluster id",
        ),
    ];
    for (cluster_id, voter_id, voter_directory_id, code, reason) in cases {
        let request = remove_raft_voter::Request {
            cluster_id: cluster_id.clone(),
            voter_id,
            voter_directory_id,
        };
        let removed = ask::<remove_raft_voter::Api>(&mut wire, 0, &request);
        assert_eq!(removed.error_code, code);
        assert!(removed.error_message.unwrap().contains(reason));
        let request = add_raft_voter::Request {
            cluster_id,
            voter_id,
            voter_directory_id,
            ..Default::default()
        };
        for version in 0..=1 {
            let added = ask::<add_raft_voter::Api>(&mut wire, version, &request);
            assert_eq!(added.error_code, code);
            assert!(added.error_message.unwrap().contains(reason));
        }
    }
}
