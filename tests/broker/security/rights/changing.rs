//! ACLs that change while clients work, and the mode that only reports.

use klamm::model::{ResourceType, TopicId};
use klamm::protocol::{
    ApiKey, consumer_group_heartbeat, describe_actors, fetch, find_coordinator, list_denials,
    metadata,
};
use klamm_harness::requests::{ACKS_ALL, fetch_request, only_partition};
use klamm_harness::{WAIT_MAX, batches};

use super::answers::{Asker, codes, when_ready};
use super::probes::probe;
use super::world::{ORDERS, World};
use super::*;
use Operation::{Describe, Read, Write};

#[test]
fn a_right_that_ends_stops_a_waiting_fetch_a_session_and_a_producer() {
    let (broker, mut admin) = start("acls");
    admin.create_topic("t", 1, &[]);
    set_acls(
        &mut admin,
        &[Read, Write].map(|it| allow(it, Resource::topic("t"))),
    );
    let mut alice = log_in(&broker, Encoding::MessagePack);
    alice.append("t", &["first"]);
    let opening = fetch::Request {
        session_epoch: 0,
        ..fetch_request("t", 0, 1)
    };
    let session_id = alice.call::<fetch::Api>(&opening).session_id;
    assert_ne!(session_id, 0);
    // It names no partition, and would wait for longer than the test does.
    let in_session = |epoch| {
        with!(fetch::Request, session_id: session_id, session_epoch: epoch, min_bytes: 1,
        max_wait_ms: 2 * WAIT_MAX.as_millis() as i32)
    };
    alice.send::<fetch::Api>(&in_session(1)).unwrap();
    // The native listener answers later requests while the Fetch waits.
    assert_eq!(alice.topic("t").error_code, ErrorCode::None);

    set_acls(&mut admin, &[]);
    let began = std::time::Instant::now();
    let stopped = only_partition(alice.receive::<fetch::Api>().unwrap().1.unwrap());
    assert_eq!(stopped.error_code, ErrorCode::TopicAuthorizationFailed);
    assert!(
        began.elapsed() < WAIT_MAX / 2,
        "it has waited for its timeout"
    );
    admin.append("t", &["second"]);
    let next = only_partition(alice.call::<fetch::Api>(&in_session(2)));
    assert_eq!(
        (next.error_code, next.records.0.len()),
        (ErrorCode::TopicAuthorizationFailed, 0)
    );
    let refused = alice.produce("t", 0, ACKS_ALL, batches::batch(&["third"]));
    let message =
        "User:alice may not write topic t; see: klamm acl explain --user alice write topic t";
    assert_eq!(refused.error_message.as_deref(), Some(message));

    set_acls(&mut admin, &[allow(Read, Resource::topic("t"))]);
    let again = only_partition(alice.call::<fetch::Api>(&in_session(3)));
    assert_eq!(
        batches::records(&again.records.0),
        [(1, b"second".to_vec())]
    );
}

/// A member that subscribes to all topics that begin with `t`, and takes what it is assigned.
struct Member {
    wire: Wire,
    request: consumer_group_heartbeat::Request,
}

impl Member {
    fn new(wire: Wire, id: &str) -> Member {
        let request = with!(consumer_group_heartbeat::Request, group_id: "g".into(), member_id: id.into(),
            rebalance_timeout_ms: 60_000, subscribed_topic_regex: Some("t.*".into()), topic_partitions: Some(vec![]));
        Member { wire, request }
    }

    /// Returns the topics that it has after a heartbeat. Only the first one has the expression.
    fn beat(&mut self) -> BTreeSet<TopicId> {
        let response =
            when_ready::<consumer_group_heartbeat::Api>(&mut self.wire, Some(1), &self.request);
        assert_eq!(response.error_code, ErrorCode::None);
        self.request.member_epoch = response.member_epoch;
        self.request.subscribed_topic_regex = None;
        if let Some(assignment) = response.assignment {
            self.request.topic_partitions = Some(assignment.topic_partitions);
        }
        let owned = self.request.topic_partitions.iter().flatten();
        owned.map(|it| it.topic_id).collect()
    }
}

#[test]
fn a_regular_expression_has_only_topics_that_its_members_may_describe() {
    let setup = setup("acls");
    let (broker, mut admin) = start_with(&setup);
    let [t1, t2] = ["t1", "t2"].map(|name| admin.try_create_topic(name, 2, &[]).topic_id);
    let find = with!(find_coordinator::Request, coordinator_keys: vec!["g".into()]);
    when_ready::<find_coordinator::Api>(&mut admin, None, &find);
    let acls = |topics: &[&str]| {
        let topics = topics
            .iter()
            .map(|name| allow(Describe, Resource::topic(name)));
        Vec::from_iter(topics.chain([allow(Read, Resource::group("g"))]))
    };
    set_acls(&mut admin, &acls(&["t1"]));

    let mut of_admin = Member::new(broker.connect_kafka(), "admin");
    assert_eq!(of_admin.beat(), [t1, t2].into());
    let mut of_alice = Member::new(log_in(&broker, Encoding::Kafka), "alice");
    let mut settle = |expected: &[TopicId]| {
        let expected = BTreeSet::from_iter(expected.iter().copied());
        eventually("both have the topics", || {
            let admins = of_admin.beat();
            let alices = of_alice.beat();
            assert!(alices.is_subset(&expected), "alice has {alices:?}");
            alices == expected && admins.is_subset(&expected)
        });
    };
    settle(&[t1]);
    admin.create_topic("t3", 2, &[]);
    settle(&[t1]);
    set_acls(&mut admin, &acls(&["t2"]));
    settle(&[t2]);

    // A new coordinator hears from the administrator first, and doesn't know alice's rights yet.
    broker.stop();
    let broker = setup.start();
    of_admin.wire = broker.connect_kafka();
    let epoch = of_admin.request.member_epoch;
    assert_eq!(of_admin.beat(), [t2].into());
    assert_eq!(of_admin.request.member_epoch, epoch, "no rebalance");
    let mut admin = broker.connect_kafka();
    set_acls(&mut admin, &acls(&[]));
    of_alice.wire = log_in(&broker, Encoding::Kafka);
    assert_eq!(of_alice.beat(), [].into());

    // Another member keeps the topic in the group by its name.
    set_acls(&mut admin, &acls(&["t1"]));
    of_admin.request.subscribed_topic_names = Some(vec!["t1".into()]);
    let settle = |of_admin: &mut Member, of_alice: &mut Member, expected: &[TopicId]| {
        eventually("alice has the topics", || {
            of_admin.beat();
            of_alice.beat().iter().eq(expected)
        });
    };
    settle(&mut of_admin, &mut of_alice, &[t1]);
    set_acls(&mut admin, &acls(&[]));
    settle(&mut of_admin, &mut of_alice, &[]);

    // A member changes to an expression that is resolved already.
    of_alice.request.subscribed_topic_regex = Some(String::new());
    of_alice.beat();
    eventually("the other member has all topics", || {
        of_admin.beat().len() == 3
    });
    of_alice.request.subscribed_topic_regex = Some("t.*".into());
    eventually("the expression has lost its topics", || {
        assert!(of_alice.beat().is_empty());
        of_admin.beat() == [t1].into()
    });
}

/// Sends the probes of all APIs, and returns the labels of those with a denial.
fn denied(broker: &Broker, world: &World) -> Vec<String> {
    let mut asker = Asker::new(log_in(broker, Encoding::Kafka), Encoding::Kafka);
    for api in ApiKey::ALL
        .iter()
        .filter(|api| api.kafka_versions().is_some())
    {
        probe(*api, &mut asker, world);
    }
    let denials = BTreeSet::from([29, 30, 31, 53]);
    asker
        .answers
        .retain(|it| !codes(&it.response).is_disjoint(&denials));
    asker.answers.into_iter().map(|it| it.label).collect()
}

/// The ACLs that allow what a broker has counted.
fn counted(broker: &Broker) -> Vec<Acl> {
    let listed = broker
        .connect()
        .call::<list_denials::Api>(&Default::default());
    assert_eq!((listed.error_code, listed.unlisted), (ErrorCode::None, 0));
    let acls = listed.denials.iter().map(|denial| {
        let kind = ResourceType::from_code(denial.resource_type).unwrap();
        let name = &denial.resource_name;
        allow(
            Operation::from_code(denial.operation).unwrap(),
            Resource { kind, name },
        )
    });
    acls.collect()
}

#[test]
fn report_mode_allows_everything_and_counts_the_acls_that_are_missing() {
    let (reporting, admin) = start("report");
    let mut world = World::new(admin);
    set_acls(&mut world.admin, &[allow(Write, Resource::topic(ORDERS))]);
    let mut alice = log_in(&reporting, Encoding::MessagePack);
    let all = alice.call::<metadata::Api>(&with!(metadata::Request, topics: None));
    assert!(all.topics.len() > 3);
    alice.append(ORDERS, &["allowed"]);
    assert_eq!(
        counted(&reporting),
        [],
        "neither a listing nor what is allowed"
    );
    assert_eq!(alice.fetch(ORDERS, 0, 0).error_code, ErrorCode::None);
    assert_eq!(counted(&reporting), [allow(Read, Resource::topic(ORDERS))]);
    reporting.wait_for_log(
        "Fetch from 127.0.0.1 would be denied: User:alice may not read topic p-orders",
    );
    assert!(
        !alice
            .call::<describe_actors::Api>(&Default::default())
            .actors
            .is_empty()
    );

    set_acls(&mut world.admin, &[]);
    assert_eq!(denied(&reporting, &world), [""; 0]);
    let (enforcing, admin) = start("acls");
    let mut world = World::new(admin);
    set_acls(&mut world.admin, &counted(&reporting));
    // No ACL allows these, and no client sends them.
    let invalid = [
        "Produce transactional without an id",
        "AddPartitionsToTxn internal",
    ];
    assert_eq!(denied(&enforcing, &world), invalid);
}
