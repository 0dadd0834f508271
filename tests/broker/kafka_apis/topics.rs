//! Topics by name and by id.

use klamm::model::{ErrorCode, TopicId};
use klamm::protocol::delete_topics::DeleteTopicState;
use klamm::protocol::describe_configs::RESOURCE_TOPIC;
use klamm::protocol::describe_topic_partitions::TopicRequest;
use klamm::protocol::{
    create_topics, delete_topics, describe_topic_partitions, fetch, list_config_resources,
    metadata, produce,
};
use klamm_harness::Setup;
use klamm_harness::batches::batch;
use klamm_harness::requests::{ACKS_ALL, fetch_request, produce_request};
use klamm_harness::wire::Wire;

use super::ask;

#[test]
fn topics_are_written_to_and_read_by_their_id() {
    let broker = Setup::new().start();
    let mut wire = broker.connect_kafka();
    wire.create_topic("t", 1, &[]);
    let id = wire.topic("t").topic_id;
    let unknown = TopicId::random();
    for (topic_id, code) in [(id, ErrorCode::None), (unknown, ErrorCode::UnknownTopicId)] {
        let mut request = produce_request("", 0, ACKS_ALL, batch(&["a"]));
        request.topic_data[0].topic_id = topic_id;
        let response = ask::<produce::Api>(&mut wire, 13, &request);
        let topic = &response.responses[0];
        assert_eq!(
            topic.topic_id, topic_id,
            "a response names topics as its request did"
        );
        assert_eq!(topic.partition_responses[0].error_code, code);

        let mut request = fetch_request("", 0, 0);
        request.topics[0].topic_id = topic_id;
        let response = ask::<fetch::Api>(&mut wire, 17, &request);
        let topic = &response.responses[0];
        assert_eq!(topic.topic_id, topic_id);
        assert_eq!(topic.partitions[0].error_code, code);
        assert_eq!(
            topic.partitions[0].records.0.is_empty(),
            topic_id == unknown
        );
    }
}

#[test]
fn each_unknown_id_of_a_fetch_gets_its_own_error() {
    let broker = Setup::new().start();
    let mut wire = broker.connect_kafka();
    let mut request = fetch_request("", 0, 0);
    request.topics[0].topic_id = TopicId::random();
    let mut other = request.topics[0].clone();
    other.topic_id = TopicId::random();
    request.topics.push(other);
    let response = ask::<fetch::Api>(&mut wire, 17, &request);
    let topics = response.responses.iter();
    let codes: Vec<_> = topics.map(|topic| topic.partitions[0].error_code).collect();
    assert_eq!(codes, [ErrorCode::UnknownTopicId; 2]);
}

#[test]
fn topic_partitions_are_described_page_by_page() {
    let broker = Setup::new().start();
    let mut wire = broker.connect_kafka();
    wire.create_topic("a", 3, &[]);
    wire.create_topic("b", 4, &[]);
    let mut returned = Vec::new();
    let mut request = describe_topic_partitions::Request {
        response_partition_limit: 2,
        ..Default::default()
    };
    for _ in 0..10 {
        let response = wire.call::<describe_topic_partitions::Api>(&request);
        let mut page = 0;
        for topic in &response.topics {
            assert_eq!(topic.error_code, ErrorCode::None);
            page += topic.partitions.len();
            let name = topic.name.clone().unwrap();
            let partitions = topic.partitions.iter();
            returned.extend(partitions.map(|p| (name.clone(), p.partition_index)));
        }
        assert!(page <= 2, "{page} partitions in one answer");
        request.cursor = response.next_cursor;
        if request.cursor.is_none() {
            break;
        }
    }
    let all = (0..3)
        .map(|p| ("a".to_owned(), p))
        .chain((0..4).map(|p| ("b".to_owned(), p)));
    assert_eq!(returned, all.collect::<Vec<_>>());

    let missing = describe_topic_partitions::Request {
        topics: ["b", "no-such-topic", "a/b"]
            .map(|name| TopicRequest { name: name.into() })
            .into(),
        ..Default::default()
    };
    let response = wire.call::<describe_topic_partitions::Api>(&missing);
    let codes: Vec<ErrorCode> = response.topics.iter().map(|t| t.error_code).collect();
    let (invalid, none) = (ErrorCode::InvalidTopicException, ErrorCode::None);
    assert_eq!(codes, [invalid, none, ErrorCode::UnknownTopicOrPartition]);
}

#[test]
fn a_topic_is_deleted_by_its_name_or_its_id_and_not_by_both() {
    let broker = Setup::new().start();
    let mut wire = broker.connect_kafka();
    let id = |wire: &mut Wire, name: &str| {
        wire.create_topic(name, 1, &[]);
        wire.topic(name).topic_id
    };
    let [a, b, c, d, e] = ["a", "b", "c", "d", "e"].map(|name| id(&mut wire, name));
    let gone = TopicId::random();
    let asked = [
        // Its own id, and that of another one.
        (Some("a"), a),
        (Some("a"), b),
        (None, TopicId::NONE),
        (Some("b"), TopicId::NONE),
        (Some("b"), TopicId::NONE),
        (None, c),
        (None, c),
        // One topic by its name and by its id.
        (Some("d"), TopicId::NONE),
        (None, d),
        (None, e),
        (None, gone),
        (Some("no-such"), TopicId::NONE),
    ];
    let topics = asked.iter().map(|(name, topic_id)| DeleteTopicState {
        name: name.map(str::to_owned),
        topic_id: *topic_id,
    });
    let request = delete_topics::Request {
        topics: topics.collect(),
        timeout_ms: 10_000,
        ..Default::default()
    };
    let deleted = ask::<delete_topics::Api>(&mut wire, 6, &request);
    let returned = deleted.responses.iter();
    let returned = returned.map(|r| (r.name.as_deref(), r.topic_id, r.error_code));
    let invalid = ErrorCode::InvalidRequest;
    let expected = [
        (Some("a"), a, invalid),
        (Some("a"), b, invalid),
        (None, TopicId::NONE, invalid),
        (Some("b"), TopicId::NONE, invalid),
        (None, c, invalid),
        (Some("d"), TopicId::NONE, invalid),
        (None, d, invalid),
        (Some("e"), e, ErrorCode::None),
        (None, gone, ErrorCode::UnknownTopicId),
        (
            Some("no-such"),
            TopicId::NONE,
            ErrorCode::UnknownTopicOrPartition,
        ),
    ];
    assert_eq!(returned.collect::<Vec<_>>(), expected);
    let request = list_config_resources::Request {
        resource_types: vec![RESOURCE_TOPIC],
    };
    let left = ask::<list_config_resources::Api>(&mut wire, 1, &request);
    let left = left
        .config_resources
        .iter()
        .map(|topic| &*topic.resource_name);
    assert_eq!(left.collect::<Vec<_>>(), ["a", "b", "c", "d"]);
}

#[test]
fn metadata_by_id_creates_no_topic_and_contains_no_other() {
    let broker = Setup::new().start();
    let mut wire = broker.connect_kafka();
    wire.create_topic("t", 1, &[]);
    let id = wire.topic("t").topic_id;
    let mut ask = |topic_id, name: &str| {
        let request = metadata::Request {
            topics: Some(vec![metadata::MetadataRequestTopic {
                topic_id,
                name: Some(name.into()),
            }]),
            allow_auto_topic_creation: true,
            ..Default::default()
        };
        let returned = ask::<metadata::Api>(&mut wire, 12, &request)
            .topics
            .remove(0);
        (returned.error_code, returned.name)
    };
    let unknown = (ErrorCode::UnknownTopicId, None);
    assert_eq!(ask(id, "new"), (ErrorCode::None, Some("t".into())));
    assert_eq!(ask(TopicId::random(), "t"), unknown);
    assert_eq!(ask(TopicId::random(), "new"), unknown);
    let all = wire.call::<metadata::Api>(&metadata::Request::default());
    assert_eq!(all.topics.len(), 1);
}

#[test]
fn the_name_of_the_metadata_log_is_refused_for_a_topic() {
    let broker = Setup::new().start();
    let mut wire = broker.connect_kafka();
    let request = create_topics::Request {
        topics: vec![create_topics::CreatableTopic {
            name: "__cluster_metadata".into(),
            num_partitions: 1,
            replication_factor: 1,
            ..Default::default()
        }],
        ..Default::default()
    };
    let created = wire.call::<create_topics::Api>(&request);
    assert_eq!(created.topics[0].error_code, ErrorCode::InvalidRequest);
}
