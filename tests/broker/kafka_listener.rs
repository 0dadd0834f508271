//! The Kafka listener, byte by byte: it has the same topics as the native one, and behaves as Kafka's clients expect.

use bytes::Bytes;
use klamm::model::ErrorCode;
use klamm::protocol::{ApiKey, api_versions, fetch, metadata, produce};
use klamm_harness::Setup;
use klamm_harness::batches::batch;
use klamm_harness::requests::{ACKS_ALL, fetch_request, only_partition, produce_request};
use klamm_harness::wire::{Event, Wire, framed, kafka_frame, kafka_response};

fn heard(wire: &mut Wire) -> Bytes {
    match wire.next_event().unwrap() {
        Event::Frame(frame) => frame,
        Event::Closed => panic!("the broker closed the connection"),
    }
}

#[test]
fn both_listeners_return_the_same_bytes_of_a_batch() {
    let broker = Setup::new().start();
    let (mut native, mut kafka) = (broker.connect(), broker.connect_kafka());
    native.create_topic("both", 1, &[]);
    let sent = batch(&["through Kafka's"]);
    let result = kafka.produce("both", 0, ACKS_ALL, sent.clone());
    assert_eq!(
        (result.error_code, result.base_offset.0),
        (ErrorCode::None, 0)
    );

    let read = |wire: &mut Wire| wire.fetch("both", 0, 0).records.0;
    let (from_native, from_kafka) = (read(&mut native), read(&mut kafka));
    assert_eq!(from_native, from_kafka);
    // Offset and leader epoch are the leader's to stamp; everything else is as it was sent.
    assert_eq!(from_native[16..], sent[16..]);
}

/// franz-go and kafkajs know the broker's versions from other connections, and have large batches after a fail-over.
#[test]
fn a_connection_may_begin_with_a_large_produce() {
    let broker = Setup::new().start();
    broker.connect().create_topic("t", 1, &[]);
    let large = batch(&[vec![b'v'; 900 * 1024]]);
    let result = broker.connect_kafka().produce("t", 0, ACKS_ALL, large);
    assert_eq!(result.error_code, ErrorCode::None);
}

#[test]
fn answers_come_in_the_order_of_the_requests() {
    let broker = Setup::new().start();
    let mut wire = broker.connect_kafka();
    broker.connect().create_topic("t", 1, &[]);
    // The fetch waits for the produce behind it, and everybody else waits for the fetch.
    let wait = fetch::Request {
        max_wait_ms: 60_000,
        min_bytes: 1,
        ..fetch_request("t", 0, 0)
    };
    let fetched = wire.send::<fetch::Api>(&wait).unwrap();
    let asked = wire
        .send::<metadata::Api>(&metadata::Request::default())
        .unwrap();
    let request = produce_request("t", 0, ACKS_ALL, batch(&["a"]));
    let produced = wire.send::<produce::Api>(&request).unwrap();
    // acks=0 has no answer, and holds up nobody.
    wire.send::<produce::Api>(&produce_request("t", 0, 0, batch(&["b"])))
        .unwrap();
    let last = wire
        .send::<metadata::Api>(&metadata::Request::default())
        .unwrap();
    assert_eq!(wire.correlation_ids(4), [fetched, asked, produced, last]);
}

#[test]
fn each_version_of_api_versions_and_metadata_is_answered() {
    let broker = Setup::new().start();
    let mut wire = broker.connect_kafka();
    broker.connect().create_topic("t", 3, &[]);
    for version in 0..=4 {
        let request = api_versions::Request {
            client_software_name: "tests".into(),
            client_software_version: "1".into(),
            ..Default::default()
        };
        wire.send_bytes(&kafka_frame::<api_versions::Api>(version, 5, &request))
            .unwrap();
        let frame = heard(&mut wire);
        let (id, response) = kafka_response::<api_versions::Api>(version, &frame).unwrap();
        assert_eq!((id, response.error_code), (5, ErrorCode::None));
        let keys: Vec<i16> = response.api_keys.iter().map(|api| api.api_key).collect();
        assert!(
            keys.is_sorted() && keys.contains(&(ApiKey::Produce as i16)),
            "{keys:?}"
        );
        assert!(
            keys.iter().all(|key| *key < 1000),
            "our own APIs are not Kafka's: {keys:?}"
        );
    }
    for version in 0..=13 {
        let request = metadata::Request {
            topics: None,
            ..Default::default()
        };
        wire.send_bytes(&kafka_frame::<metadata::Api>(version, 6, &request))
            .unwrap();
        let frame = heard(&mut wire);
        let (_, response) = kafka_response::<metadata::Api>(version, &frame).unwrap();
        assert_eq!(
            response.topics.len(),
            1,
            "version {version} asks for all topics"
        );
        assert_eq!(response.topics[0].partitions.len(), 3);
        assert_eq!(response.brokers[0].port, i32::from(broker.kafka.port()));
    }
}

#[test]
fn an_invalid_request_ends_the_connection_unless_it_is_a_greeting_of_a_later_version() {
    let broker = Setup::new().start();
    let header = |key: i16, version: i16| {
        let mut bytes = [key, version].map(i16::to_be_bytes).concat();
        bytes.extend(b"\0\0\0\x07\0\x05tests");
        bytes
    };
    let mut wire = broker.connect_kafka();
    wire.send_bytes(&framed(
        &[header(ApiKey::ApiVersions as i16, 99), vec![1, 2, 3]].concat(),
    ))
    .unwrap();
    let frame = heard(&mut wire);
    let (id, response) = kafka_response::<api_versions::Api>(0, &frame).unwrap();
    assert_eq!(
        (id, response.error_code),
        (7, ErrorCode::UnsupportedVersion)
    );
    // The client greets again, on the same connection.
    wire.call::<api_versions::Api>(&api_versions::Request::default());

    for (what, bytes) in [
        ("an unknown API", header(9999, 0)),
        (
            "an API of our own",
            header(ApiKey::DescribeActors as i16, 0),
        ),
        ("an unknown version", header(ApiKey::Metadata as i16, 99)),
        (
            "a version that is only advertised",
            header(ApiKey::Produce as i16, 0),
        ),
        (
            "an array of 2^31-1",
            [header(3, 1), vec![0x7f, 0xff, 0xff, 0xff]].concat(),
        ),
        (
            "an overlong varint",
            [header(3, 9), vec![0, 0xff, 0xff, 0xff, 0xff, 0xff, 1]].concat(),
        ),
        (
            "invalid UTF-8",
            [header(3, 1), b"\0\0\0\x01\0\x01\xff".to_vec()].concat(),
        ),
        (
            "a negative length",
            [header(3, 1), b"\0\0\0\x01\xff\xfd".to_vec()].concat(),
        ),
        ("an empty body", header(0, 7)),
        ("half a header", b"\0\x03\0".to_vec()),
    ] {
        let mut wire = broker.connect_kafka();
        wire.send_bytes(&framed(&bytes)).unwrap();
        wire.expect_close(what);
    }
    broker
        .connect_kafka()
        .call::<metadata::Api>(&metadata::Request::default());
}

/// A fetch in a session.
fn in_session(id: i32, epoch: i32, request: fetch::Request) -> fetch::Request {
    fetch::Request {
        session_id: id,
        session_epoch: epoch,
        ..request
    }
}

#[test]
fn a_fetch_session_contains_only_changes() {
    let broker = Setup::new().start();
    let mut wire = broker.connect_kafka();
    wire.create_topic("t", 3, &[]);
    let mut all = fetch_request("t", 0, 0);
    let first = all.topics[0].partitions[0].clone();
    for partition in 1..3 {
        let mut next = first.clone();
        next.partition = partition;
        all.topics[0].partitions.push(next);
    }
    let opened = wire.call::<fetch::Api>(&in_session(0, 0, all));
    let id = opened.session_id;
    assert!(id > 0, "a session is given");
    assert_eq!(
        opened.responses[0].partitions.len(),
        3,
        "the first answer is full"
    );

    let nothing = fetch::Request {
        topics: Vec::new(),
        ..fetch_request("t", 0, 0)
    };
    let quiet = wire.call::<fetch::Api>(&in_session(id, 1, nothing.clone()));
    assert_eq!(
        (quiet.session_id, quiet.responses.len()),
        (id, 0),
        "nothing is new"
    );

    wire.produce("t", 1, ACKS_ALL, batch(&["a"]));
    let news = wire.call::<fetch::Api>(&in_session(id, 2, nothing.clone()));
    let partitions = &news.responses[0].partitions;
    assert_eq!((partitions.len(), partitions[0].partition_index), (1, 1));

    let stale = wire.call::<fetch::Api>(&in_session(id, 2, nothing.clone()));
    assert_eq!(stale.error_code, ErrorCode::InvalidFetchSessionEpoch);
    // A session ends with its connection.
    let mut other = broker.connect_kafka();
    let unknown = other.call::<fetch::Api>(&in_session(id, 3, nothing));
    assert_eq!(unknown.error_code, ErrorCode::FetchSessionIdNotFound);
}

/// The codes are those of Kafka's `FetchSession` and `ReplicaManager`.
#[test]
fn a_fetch_session_reports_a_deleted_topic_and_continues_with_the_new_one() {
    let broker = Setup::new().start();
    let mut wire = broker.connect();
    let by_id = |id| {
        let mut request = fetch_request("", 0, 0);
        request.topics[0].topic_id = id;
        request
    };
    let nothing = fetch::Request {
        topics: Vec::new(),
        ..fetch_request("", 0, 0)
    };
    let code = |response: fetch::Response| response.responses[0].partitions[0].error_code;
    wire.create_topic("t", 1, &[]);
    let first = wire.topic("t").topic_id;
    let opened = wire.call::<fetch::Api>(&in_session(0, 0, by_id(first)));
    let session = opened.session_id;
    assert_eq!(code(opened), ErrorCode::None);

    assert_eq!(wire.delete_topic("t"), ErrorCode::None);
    let deleted = wire.call::<fetch::Api>(&in_session(session, 1, nothing.clone()));
    assert_eq!(code(deleted), ErrorCode::UnknownTopicOrPartition);
    wire.create_topic("t", 1, &[]);
    let replaced = wire.call::<fetch::Api>(&in_session(session, 2, nothing.clone()));
    assert_eq!(code(replaced), ErrorCode::InconsistentTopicId);
    let mut other = broker.connect();
    let unknown = other.call::<fetch::Api>(&in_session(0, 0, by_id(first)));
    assert_eq!(code(unknown), ErrorCode::UnknownTopicId);

    // As the Java client does when it has new metadata.
    wire.append("t", &["a"]);
    let mut next = by_id(wire.topic("t").topic_id);
    next.forgotten_topics_data.push(fetch::ForgottenTopic {
        topic: String::new(),
        topic_id: first,
        partitions: vec![0],
    });
    let data = only_partition(wire.call::<fetch::Api>(&in_session(session, 3, next)));
    assert_eq!(data.error_code, ErrorCode::None);
    assert!(!data.records.0.is_empty());
    let quiet = wire.call::<fetch::Api>(&in_session(session, 4, nothing));
    assert_eq!(quiet.responses.len(), 1, "of the new one alone");

    let by_name = wire.call::<fetch::Api>(&in_session(session, 5, fetch_request("t", 0, 0)));
    assert_eq!(by_name.error_code, ErrorCode::FetchSessionTopicIdError);
}

#[test]
fn a_fetch_of_no_partition_is_answered_at_once() {
    let broker = Setup::new().start();
    let mut wire = broker.connect_kafka();
    wire.create_topic("t", 1, &[]);
    let opened = wire.call::<fetch::Api>(&in_session(0, 0, fetch_request("t", 0, 0)));
    // With the last epoch the Java client ends its session when it closes, and waits for the answer.
    for (id, epoch) in [(0, -1), (opened.session_id, -1)] {
        let nothing = fetch::Request {
            max_wait_ms: 60_000,
            min_bytes: 1,
            topics: Vec::new(),
            ..fetch_request("t", 0, 0)
        };
        // There is nothing that could come, so the answer is there before the time is over.
        let answer = wire.call::<fetch::Api>(&in_session(id, epoch, nothing));
        assert_eq!(answer.error_code, ErrorCode::None);
    }
}

#[test]
fn fetches_as_a_follower_are_refused() {
    let broker = Setup::new().start();
    let mut wire = broker.connect_kafka();
    wire.create_topic("t", 1, &[]);
    let with_bytes_at = fetch::Request {
        replica_id: klamm::model::BrokerId(1),
        ..fetch_request("t", 0, 0)
    };
    let response = wire.call::<fetch::Api>(&with_bytes_at);
    assert_eq!(response.error_code, ErrorCode::ClusterAuthorizationFailed);
    let partition = &response.responses[0].partitions[0];
    assert_eq!(
        partition.error_code,
        ErrorCode::ClusterAuthorizationFailed,
        "for versions without an error of the whole"
    );
    let foreign = fetch::Request {
        cluster_id: Some("another".into()),
        ..fetch_request("t", 0, 0)
    };
    let response = wire.call::<fetch::Api>(&foreign);
    assert_eq!(response.error_code, ErrorCode::InconsistentClusterId);
}
