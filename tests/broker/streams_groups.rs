//! Streams groups (KIP-1071) by single requests. `tests/kafka/tools-streams.sh` has a real application, and the engine's
//! tests have random histories.

use klamm::engine::group::streams::StatusCode;
use klamm::model::ErrorCode;
use klamm::protocol::list_config_resources::RESOURCE_GROUP;
use klamm::protocol::offset_commit::OffsetCommitRequestTopic;
use klamm::protocol::streams_group_heartbeat::*;
use klamm::protocol::{delete_groups, find_coordinator, offset_commit, streams_group_describe};
use klamm_harness::wire::Wire;
use klamm_harness::{Broker, Setup, eventually};

use crate::configs::alter;
use crate::kafka_apis::ask;

const GROUP: &str = "app";

pub fn join(group: &str, member: &str, subtopologies: Vec<Subtopology>) -> Request {
    Request {
        group_id: group.into(),
        member_id: member.into(),
        rebalance_timeout_ms: 60_000,
        topology: Some(Topology {
            epoch: 0,
            subtopologies,
        }),
        active_tasks: Some(Vec::new()),
        standby_tasks: Some(Vec::new()),
        warmup_tasks: Some(Vec::new()),
        process_id: Some(member.into()),
        ..Default::default()
    }
}

/// The heartbeat that confirms an answer.
fn after(answer: &Response) -> Request {
    Request {
        group_id: GROUP.into(),
        member_id: answer.member_id.clone(),
        member_epoch: answer.member_epoch,
        endpoint_information_epoch: answer.endpoint_information_epoch,
        active_tasks: answer.active_tasks.clone(),
        standby_tasks: answer.standby_tasks.clone(),
        warmup_tasks: answer.warmup_tasks.clone(),
        ..Default::default()
    }
}

fn reading(topics: &[&str]) -> Subtopology {
    Subtopology {
        subtopology_id: "0".into(),
        source_topics: topics.iter().map(ToString::to_string).collect(),
        ..Default::default()
    }
}

fn internal(name: &str) -> Vec<TopicInfo> {
    vec![TopicInfo {
        name: name.into(),
        ..Default::default()
    }]
}

fn setup() -> Setup {
    Setup::new().with("groups.offsets_topic_num_partitions", 1)
}

fn start(setup: &Setup) -> (Broker, Wire) {
    let broker = setup.start();
    let mut wire = broker.connect_kafka();
    alter(
        &mut wire,
        (RESOURCE_GROUP, GROUP),
        "streams.initial.rebalance.delay.ms",
        Some("0"),
    );
    eventually("the coordinator is ready", || {
        wire.call::<find_coordinator::Api>(&find_coordinator::Request {
            coordinator_keys: vec![GROUP.into()],
            ..Default::default()
        });
        !describe(&mut wire).error_code.is_retriable()
    });
    (broker, wire)
}

fn describe(wire: &mut Wire) -> streams_group_describe::DescribedGroup {
    let request = streams_group_describe::Request {
        group_ids: vec![GROUP.into()],
        ..Default::default()
    };
    wire.call::<streams_group_describe::Api>(&request)
        .groups
        .remove(0)
}

fn beat(wire: &mut Wire, request: &Request) -> Response {
    let answer = wire.call::<Api>(request);
    assert!(answer.error_code.is_ok(), "{answer:?}");
    answer
}

fn status(answer: &Response, code: StatusCode) -> Option<&str> {
    answer
        .status
        .iter()
        .flatten()
        .find(|it| it.status_code == code as i8)
        .map(|it| &*it.status_detail)
}

fn active(answer: &Response) -> Vec<&[i32]> {
    answer
        .active_tasks
        .iter()
        .flatten()
        .map(|it| &it.partitions[..])
        .collect()
}

fn commit(wire: &mut Wire, member: &str, epoch: i32, partition_index: i32) -> ErrorCode {
    let partitions = vec![offset_commit::OffsetCommitRequestPartition {
        partition_index,
        ..Default::default()
    }];
    let request = offset_commit::Request {
        group_id: GROUP.into(),
        member_id: member.into(),
        generation_id_or_member_epoch: epoch,
        topics: vec![OffsetCommitRequestTopic {
            name: "orders".into(),
            partitions,
            ..Default::default()
        }],
        ..Default::default()
    };
    ask::<offset_commit::Api>(wire, 9, &request).topics[0].partitions[0].error_code
}

#[test]
fn tasks_are_assigned_once_the_topics_exist_and_survive_a_restart() {
    let setup = setup();
    let (broker, mut wire) = start(&setup);
    wire.create_topic("orders", 2, &[]);
    let rekey = Subtopology {
        repartition_sink_topics: vec!["by-user".into()],
        ..reading(&["orders"])
    };
    let enrich = Subtopology {
        subtopology_id: "1".into(),
        repartition_source_topics: internal("by-user"),
        state_changelog_topics: internal("state"),
        copartition_groups: vec![CopartitionGroup {
            source_topics: vec![0],
            repartition_source_topics: vec![0],
            ..Default::default()
        }],
        ..reading(&["users"])
    };
    let mut answer = beat(&mut wire, &join(GROUP, "a", vec![rekey, enrich]));
    assert_eq!(
        status(&answer, StatusCode::MissingSourceTopics),
        Some("Source topics users are missing.")
    );
    assert_eq!(describe(&mut wire).group_state, "NotReady");

    wire.create_topic("users", 3, &[]);
    eventually("there are tasks", || {
        answer = beat(&mut wire, &after(&answer));
        !active(&answer).is_empty()
    });
    assert_eq!(active(&answer), [&[0, 1][..], &[0, 1, 2]]);
    let before = describe(&mut wire);
    let enrich = before
        .topology
        .clone()
        .unwrap()
        .subtopologies
        .unwrap()
        .remove(1);
    assert_eq!(
        (
            enrich.repartition_source_topics[0].partitions,
            enrich.state_changelog_topics[0].partitions
        ),
        (3, 3)
    );

    drop(broker);
    let (_broker, mut wire) = start(&setup);
    assert_eq!(beat(&mut wire, &after(&answer)), answer);
    assert_eq!(describe(&mut wire), before);
}

#[test]
fn a_task_moves_with_its_endpoint_and_its_right_to_commit() {
    let setup = setup();
    let (_broker, mut wire) = start(&setup);
    wire.create_topic("orders", 2, &[]);
    wire.create_topic("narrow", 1, &[]);
    // This makes a classic group, which the first member takes over.
    assert_eq!(commit(&mut wire, "", -1, 0), ErrorCode::None);
    let joining = |name: &str| Request {
        user_endpoint: Some(Endpoint {
            host: name.into(),
            port: 65_000,
        }),
        ..join(GROUP, name, vec![reading(&["narrow", "orders"])])
    };
    let first = beat(&mut wire, &joining("a"));
    let b = beat(&mut wire, &joining("b"));
    let a = beat(&mut wire, &after(&first));
    assert!(active(&beat(&mut wire, &after(&b))).is_empty());
    assert_eq!(commit(&mut wire, "a", a.member_epoch, 1), ErrorCode::None);

    let a = beat(&mut wire, &after(&a));
    assert_eq!(active(&beat(&mut wire, &after(&b))), [[1]]);
    assert_eq!(
        [0, 1].map(|partition| commit(&mut wire, "a", first.member_epoch, partition)),
        [ErrorCode::None, ErrorCode::StaleMemberEpoch]
    );

    let a = beat(&mut wire, &after(&a));
    let served = a
        .partitions_by_user_endpoint
        .iter()
        .flatten()
        .flat_map(|it| {
            it.active_partitions.iter().map(|topic| {
                format!(
                    "{} {} {:?}",
                    it.user_endpoint.host, topic.topic, topic.partitions
                )
            })
        });
    assert_eq!(
        Vec::from_iter(served),
        ["a narrow [0]", "a orders [0]", "b orders [1]"]
    );
    assert_eq!(
        beat(&mut wire, &after(&a)).partitions_by_user_endpoint,
        None
    );
}

#[test]
fn a_shutdown_and_a_topology_last_until_all_members_have_left() {
    let setup = setup();
    let (_broker, mut wire) = start(&setup);
    let [a, b] =
        ["a", "b"].map(|name| beat(&mut wire, &join(GROUP, name, vec![reading(&["old"])])));
    let leave = |answer| Request {
        member_epoch: -1,
        ..after(answer)
    };
    beat(
        &mut wire,
        &Request {
            shutdown_application: true,
            ..leave(&a)
        },
    );
    assert!(
        status(
            &beat(&mut wire, &after(&b)),
            StatusCode::ShutdownApplication
        )
        .is_some()
    );
    let changed = join(GROUP, "c", vec![reading(&["new"])]);
    assert_eq!(
        wire.call::<Api>(&changed).error_code,
        ErrorCode::InvalidRequest
    );

    beat(&mut wire, &leave(&b));
    let c = beat(&mut wire, &changed);
    assert_eq!(status(&c, StatusCode::ShutdownApplication), None);
    assert_eq!(
        status(&c, StatusCode::MissingSourceTopics),
        Some("Source topics new are missing.")
    );

    beat(&mut wire, &leave(&c));
    wire.call::<delete_groups::Api>(&delete_groups::Request {
        groups_names: vec![GROUP.into()],
    });
    assert_eq!(describe(&mut wire).error_code, ErrorCode::GroupIdNotFound);
}

#[test]
fn unsuitable_topics_are_named_in_a_status() {
    let setup = setup();
    let (_broker, mut wire) = start(&setup);
    wire.create_topic("one", 1, &[]);
    wire.create_topic("two", 2, &[]);
    let joined = Subtopology {
        copartition_groups: vec![CopartitionGroup {
            source_topics: vec![0, 1],
            ..Default::default()
        }],
        ..reading(&["one", "two"])
    };
    let narrow = Subtopology {
        state_changelog_topics: internal("one"),
        ..reading(&["two"])
    };
    let replicated = Subtopology {
        state_changelog_topics: vec![TopicInfo {
            name: "state".into(),
            replication_factor: 3,
            ..Default::default()
        }],
        ..reading(&["two"])
    };
    for (part, code, detail) in [
        (
            joined,
            StatusCode::IncorrectlyPartitionedTopics,
            "one=1, two=2",
        ),
        (
            narrow,
            StatusCode::IncorrectlyPartitionedTopics,
            "expected 2, found 1",
        ),
        (
            replicated,
            StatusCode::MissingInternalTopics,
            "state can't be created",
        ),
    ] {
        let answer = beat(&mut wire, &join(detail, "a", vec![part]));
        assert!(
            status(&answer, code).is_some_and(|it| it.contains(detail)),
            "{answer:?}"
        );
    }
}

#[test]
fn an_invalid_topology_makes_no_group() {
    let setup = setup();
    let (_broker, mut wire) = start(&setup);
    let numbered = |id: u64| Subtopology {
        subtopology_id: id.to_string(),
        ..reading(&["t"])
    };
    let unwritten = Subtopology {
        repartition_source_topics: internal("r"),
        ..numbered(0)
    };
    let misjoined = Subtopology {
        copartition_groups: vec![CopartitionGroup {
            source_topics: vec![-1],
            ..Default::default()
        }],
        ..numbered(0)
    };
    let single = [
        reading(&[]),
        reading(&["a b"]),
        reading(&["__consumer_offsets"]),
        numbered(u64::MAX),
        unwritten,
        misjoined,
    ]
    .map(|it| vec![it]);
    for parts in single
        .into_iter()
        .chain([vec![numbered(0); 2], (0..1_001).map(numbered).collect()])
    {
        let answer = wire.call::<Api>(&join(GROUP, "a", parts));
        assert_eq!(
            answer.error_code,
            ErrorCode::StreamsInvalidTopology,
            "{answer:?}"
        );
    }
    assert_eq!(describe(&mut wire).error_code, ErrorCode::GroupIdNotFound);
}
