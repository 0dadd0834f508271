//! Coordinators, authorized operations and elections.

use klamm::model::{BrokerId, ErrorCode};
use klamm::protocol::describe_configs::{DescribeConfigsResource, RESOURCE_TOPIC};
use klamm::protocol::find_coordinator::{KEY_GROUP, KEY_TRANSACTION};
use klamm::protocol::{
    describe_cluster, describe_configs, elect_leaders, find_coordinator, metadata, produce,
};
use klamm_harness::Setup;
use klamm_harness::batches::batch;
use klamm_harness::requests::{ACKS_ALL, produce_request};

use super::ask;

#[test]
fn groups_and_transactions_have_coordinators_in_each_version() {
    let broker = Setup::new().start();
    let mut wire = broker.connect_kafka();
    for version in 0..=6 {
        let mut ask = |key_type| {
            let request = find_coordinator::Request {
                coordinator_keys: vec!["group".into()],
                key_type,
                ..Default::default()
            };
            let response = ask::<find_coordinator::Api>(&mut wire, version, &request);
            assert_eq!(response.coordinators.len(), 1);
            response.coordinators[0].clone()
        };
        let returned = ask(KEY_GROUP);
        assert_eq!(
            (returned.error_code, returned.node_id),
            (ErrorCode::None, BrokerId(1))
        );
        assert_eq!(returned.error_message, None);
        if version >= 1 {
            let returned = ask(KEY_TRANSACTION);
            assert_eq!(returned.node_id, BrokerId(1), "version {version}");
        }
    }
    // The topic of offsets is there by now, and is the broker's own.
    let request = metadata::Request {
        topics: None,
        ..Default::default()
    };
    let response = ask::<metadata::Api>(&mut wire, 9, &request);
    let topic = &response.topics[0];
    assert_eq!(topic.name.as_deref(), Some("__consumer_offsets"));
    assert_eq!((topic.is_internal, topic.partitions.len()), (true, 50));
    let request = describe_configs::Request {
        resources: vec![DescribeConfigsResource {
            resource_type: RESOURCE_TOPIC,
            resource_name: "__consumer_offsets".into(),
            configuration_keys: Some(vec!["cleanup.policy".into()]),
        }],
        ..Default::default()
    };
    let described = wire.call::<describe_configs::Api>(&request);
    let policy = described.results[0].configs[0].value.as_deref();
    assert_eq!(policy, Some("compact"));
    let to_it = produce_request("__consumer_offsets", 0, ACKS_ALL, batch(&["a"]));
    let produced = wire.call::<produce::Api>(&to_it);
    let refused = produced.responses[0].partition_responses[0].error_code;
    assert_eq!(refused, ErrorCode::InvalidTopicException);
}

#[test]
fn every_operation_is_authorized() {
    let broker = Setup::new().start();
    let mut wire = broker.connect_kafka();
    wire.create_topic("t", 1, &[]);
    // The authorized operations that Kafka 4.3.1 returns without an authorizer.
    const ALL_OF_A_TOPIC: i32 = 3576;
    const ALL_OF_A_CLUSTER: i32 = 8096;
    let request = metadata::Request {
        topics: None,
        include_topic_authorized_operations: true,
        include_cluster_authorized_operations: true,
        ..Default::default()
    };
    let response = ask::<metadata::Api>(&mut wire, 10, &request);
    assert_eq!(
        response.topics[0].topic_authorized_operations,
        ALL_OF_A_TOPIC
    );
    assert_eq!(response.cluster_authorized_operations, ALL_OF_A_CLUSTER);
    let unasked = wire.call::<metadata::Api>(&metadata::Request::default());
    assert_eq!(unasked.cluster_authorized_operations, i32::MIN);

    let request = describe_cluster::Request {
        include_cluster_authorized_operations: true,
        ..Default::default()
    };
    let cluster = wire.call::<describe_cluster::Api>(&request);
    assert_eq!(cluster.cluster_authorized_operations, ALL_OF_A_CLUSTER);
    assert_eq!(cluster.controller_id, BrokerId(1));
    let controllers = describe_cluster::Request {
        endpoint_type: 2,
        ..Default::default()
    };
    let cluster = wire.call::<describe_cluster::Api>(&controllers);
    assert_eq!(cluster.error_code, ErrorCode::MismatchedEndpointType);
}

#[test]
fn elections_are_answered_for_each_partition_as_kafka_does_in_each_version() {
    let broker = Setup::new().start();
    let mut wire = broker.connect_kafka();
    wire.create_topic("t", 2, &[]);
    let request = |election_type, topics: Option<&[(&str, &[i32])]>| elect_leaders::Request {
        election_type,
        topic_partitions: topics.map(|topics| {
            let topics = topics.iter();
            let topics = topics.map(|(topic, partitions)| elect_leaders::TopicPartitions {
                topic: (*topic).into(),
                partitions: partitions.to_vec(),
            });
            topics.collect()
        }),
        timeout_ms: 1_000,
    };
    type Returned = Vec<(String, i32, ErrorCode)>;
    let returned = |response: &elect_leaders::Response| -> Returned {
        let topics = response.replica_election_results.iter();
        let returned = topics.flat_map(|topic| {
            let of = |p: &elect_leaders::PartitionResult| {
                (topic.topic.clone(), p.partition_id, p.error_code)
            };
            topic.partition_result.iter().map(of)
        });
        returned.collect()
    };
    let unknown = ErrorCode::UnknownTopicOrPartition;
    let asked: &[(&str, &[i32])] = &[("t", &[0, 1, 2]), ("u", &[0]), ("no topic", &[0])];
    for version in 0..=2 {
        for election in [
            elect_leaders::ELECTION_PREFERRED,
            elect_leaders::ELECTION_UNCLEAN,
        ] {
            let request = request(election, Some(asked));
            let response = ask::<elect_leaders::Api>(&mut wire, version, &request);
            assert_eq!(response.error_code, ErrorCode::None);
            let expected: Returned = vec![
                ("t".into(), 0, ErrorCode::ElectionNotNeeded),
                ("t".into(), 1, ErrorCode::ElectionNotNeeded),
                ("t".into(), 2, unknown),
                ("u".into(), 0, unknown),
                ("no topic".into(), 0, unknown),
            ];
            assert_eq!(returned(&response), expected, "version {version}");
        }
        let all = ask::<elect_leaders::Api>(&mut wire, version, &request(0, None));
        assert_eq!(returned(&all), []);
    }
    let strange = ask::<elect_leaders::Api>(&mut wire, 2, &request(7, Some(&[("t", &[0])])));
    assert_eq!(strange.error_code, ErrorCode::InvalidRequest);
    assert_eq!(
        returned(&strange),
        [("t".to_owned(), 0, ErrorCode::InvalidRequest)]
    );
    let many = vec![0; 100_001];
    let many = ask::<elect_leaders::Api>(&mut wire, 2, &request(0, Some(&[("t", &many)])));
    assert_eq!(
        (many.error_code, returned(&many)),
        (ErrorCode::InvalidRequest, vec![])
    );
}
