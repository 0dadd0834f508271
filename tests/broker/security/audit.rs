//! The audit topic: its events, its protection, and `klamm audit`.

use std::fs::read_to_string;
use std::net::TcpListener;
use std::process::{Child, Command};

use rustix::process::Signal;
use serde_json::{Value, json};

use klamm::client::{
    Admin, Client, ClientError, ConfigScope, Credentials, Election, NewToken, PartitionTarget,
    Resource as Configurable, Security,
};
use klamm::model::{
    AUDIT_TOPIC, Acl, AclFilter, BrokerId, ErrorCode, Offset, Operation, Principal, QuotaEntity,
    QuotaKind, Resource, RoleChange, ScramMechanism, Timestamp,
};
use klamm::protocol::incremental_alter_configs::AlterConfigOp;
use klamm::protocol::offset_delete::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
use klamm::protocol::{alter_configs, delete_topics, offset_delete};
use klamm_harness::batches::batch;
use klamm_harness::binary::klamm;
use klamm_harness::http::{get, http_address, register_schema, request};
use klamm_harness::requests::delete_request;
use klamm_harness::security::{Certificates, create_user};
use klamm_harness::wire::Wire;
use klamm_harness::{Broker, Cluster, Setup, eventually};

const PASSWORD: &str = "s3cret-pw";

fn audited() -> Setup {
    Setup::new()
        .with("audit.enabled", true)
        .with("groups.offsets_topic_num_partitions", 1)
}

fn secured() -> Setup {
    audited()
        .with("listeners.native.authentication", r#""none,scram""#)
        .with("security.authorization", r#""acls""#)
        .with("security.super_users", r#""User:ANONYMOUS""#)
}

fn command(address: &str, args: &[&str]) -> Command {
    let mut command = klamm();
    command.args(["audit", "--bootstrap", address]).args(args);
    command
}

fn printed(address: &str, args: &[&str]) -> String {
    String::from_utf8(command(address, args).output().unwrap().stdout).unwrap()
}

/// Whether the event has these fields, also in nested objects.
fn has(event: &Value, fields: &Value) -> bool {
    match fields.as_object() {
        Some(fields) => fields.iter().all(|(name, it)| has(&event[name], it)),
        None => event == fields,
    }
}

/// Is killed when it is dropped.
struct Follower(Child);

impl Drop for Follower {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

struct Events(Vec<Value>);

impl Events {
    /// All events, as soon as one has these fields.
    fn until(address: impl ToString, last: Value) -> Events {
        let mut events = Events(Vec::new());
        eventually(&format!("the audit has {last}"), || {
            let lines = printed(&address.to_string(), &["--output", "json"]);
            events = Events(lines.lines().map(|it| it.parse().unwrap()).collect());
            events.count(&last) > 0
        });
        events
    }

    fn count(&self, fields: &Value) -> usize {
        self.0.iter().filter(|event| has(event, fields)).count()
    }

    fn assert_once(&self, expected: Value) {
        for fields in expected.as_array().unwrap() {
            assert_eq!(self.count(fields), 1, "{fields} in\n{}", self.text());
        }
    }

    fn text(&self) -> String {
        self.0.iter().map(|event| format!("{event}\n")).collect()
    }
}

async fn admin(broker: &Broker) -> Admin {
    let client = Client::connect(&*broker.address.to_string()).await;
    client.unwrap().admin()
}

async fn set_config(admin: &Admin, topic: &str, name: &str, value: &str) -> Option<ErrorCode> {
    let change = [(name.into(), AlterConfigOp::Set, Some(value.into()))];
    let topic = Configurable::Topic(topic.into());
    admin.alter_configs(&topic, &change).await.err()?.code()
}

/// Returns whether the broker has written all events. When it stops, it waits only two seconds for that.
fn cause_events_and_stop(mut broker: Broker) -> bool {
    let mut root = broker.connect();
    create_user(&mut root, "alice", PASSWORD);
    root.create_topic("orders", 1, &[]);
    for mut wire in [broker.connect(), broker.connect_kafka()] {
        wire.append("orders", &["a"]);
        wire.read_all("orders", 0);
    }
    let wrong = Credentials::scram(ScramMechanism::Sha256, "alice", "s3cret-wrong");
    assert!(!broker.connect().try_log_in(&wrong).error_code.is_ok());
    let mut alice = broker.connect();
    alice.log_in("alice", PASSWORD);
    for _ in 0..50 {
        assert!(alice.fetch(AUDIT_TOPIC, 0, 0).error_code.is_denial());
    }
    Events::until(broker.address, json!({ "event": "denied" }));
    broker.signal(Signal::TERM);
    assert!(broker.wait().success());
    !broker.log().contains("an audit event wasn't written")
}

#[test]
fn logins_denials_and_first_accesses_are_recorded_and_survive_a_stop() {
    // An access is the first one again in each hour of the clock.
    let hour = || Timestamp::now().0 / 3_600_000;
    let mut setup = secured();
    let is_written = (0..3).any(|_| {
        setup = secured();
        let began = hour();
        cause_events_and_stop(setup.start()) && hour() == began
    });
    assert!(is_written, "each stop has lost events");

    let broker = setup.start();
    let events = Events::until(broker.address, json!({ "event": "stop" }));
    let denied = json!({ "operation": "read", "resource_name": AUDIT_TOPIC });
    let expected = json!([
        { "event": "login", "node": 1, "principal": "User:alice", "address": "127.0.0.1",
          "details": { "listener": "native", "method": "SCRAM-SHA-256" } },
        { "event": "login_failed", "principal": null, "address": "127.0.0.1" },
        { "event": "denied", "count": 1, "principal": "User:alice", "api": "Fetch", "details": denied },
        { "event": "denied", "count": 49, "details": denied },
        { "event": "write" },
        { "event": "read", "principal": "User:ANONYMOUS", "details": { "topic": "orders" } },
    ]);
    events.assert_once(expected);
    assert!(!events.text().contains("s3cret") && !events.text().contains("Klamm:node"));

    let address = broker.address.to_string();
    let of_alice = printed(&address, &["--user", "alice", "--since", "1h"]);
    let last = " node 1 User:alice 127.0.0.1 denied operation=read resource_name=__klamm_audit \
                resource_type=topic in Fetch (49 times)\n";
    assert!(of_alice.ends_with(last), "{of_alice}");
    assert_eq!(of_alice.lines().count(), 3);
    assert_eq!(printed(&address, &["--since", "2999-01-01T00:00:00Z"]), "");

    let file = tempfile::NamedTempFile::new().unwrap();
    let mut follow = command(&address, &["--follow"]);
    let _follower = Follower(follow.stdout(file.reopen().unwrap()).spawn().unwrap());
    let has_printed = |text| read_to_string(file.path()).unwrap().contains(text);
    eventually("the old events are printed", || has_printed(" start "));
    broker.connect().create_topic("later", 1, &[]);
    eventually("a new one is", || has_printed("topic=later -> ok\n"));
}

#[tokio::test]
async fn changes_of_topics_and_groups_are_recorded_with_the_state_before() {
    let broker = audited().start();
    let (admin, mut wire) = (admin(&broker).await, broker.connect_kafka());
    wire.create_topic("t", 1, &[("retention.ms", "90000")]);
    wire.try_create_topic("t", 1, &[]);
    wire.try_create_topic("secret", 1, &[("ssl.key.password", PASSWORD)]);
    wire.append("t", &["a", "b", "c"]);
    admin.create_partitions("t", 2).await.unwrap();
    assert_eq!(set_config(&admin, "t", "retention.ms", "80000").await, None);
    admin.delete_records("t", 0, Offset(2)).await.unwrap();
    let first = [("t".to_owned(), 0)];
    let elected = admin.elect_leaders(Election::Preferred, Some(&first));
    elected.await.unwrap();
    let target = PartitionTarget {
        topic: "t".into(),
        partition: 0,
        replicas: Some(vec![BrokerId(1)]),
    };
    admin.reassign_partitions(&[target]).await.unwrap();
    let offsets = [(("t".into(), 0), Offset(3)), (("t".into(), 1), Offset(0))];
    admin.set_group_offsets("g", &offsets.into()).await.unwrap();
    wire.call::<offset_delete::Api>(&offset_delete::Request {
        group_id: "g".into(),
        topics: vec![OffsetDeleteRequestTopic {
            name: "t".into(),
            partitions: vec![OffsetDeleteRequestPartition { partition_index: 1 }],
        }],
    });
    admin.delete_group("g").await.unwrap();
    wire.delete_topic("t");

    let events = Events::until(broker.address, json!({ "event": "delete_topic" }));
    let expected = json!([
        { "event": "create_topic", "principal": "User:ANONYMOUS", "api": "CreateTopics", "outcome": "ok",
          "details": { "topic": "t", "partitions": 1, "configs": { "retention.ms": "90000" } } },
        { "event": "create_topic", "outcome": "TOPIC_ALREADY_EXISTS" },
        { "outcome": "INVALID_CONFIG", "details": { "configs": { "ssl.key.password": "(hidden)" } } },
        { "event": "create_partitions", "details": { "partitions": 2 }, "before": { "partitions": 1 } },
        { "event": "alter_topic_configs", "details": { "set": { "retention.ms": "80000" } },
          "before": { "retention.ms": "90000" } },
        { "event": "delete_records", "outcome": "ok", "details": { "offset": 2 },
          "before": { "log_start_offset": 0 } },
        { "event": "elect_leader", "outcome": "ELECTION_NOT_NEEDED", "before": { "leader": 1 } },
        { "event": "reassign_partition", "details": { "replicas": [1] }, "before": { "replicas": [1] } },
        { "event": "delete_offsets", "outcome": "ok", "details": { "partitions": ["t-1"] },
          "before": { "offsets": { "t-0": null, "t-1": 0 } } },
        { "event": "delete_group", "outcome": "ok", "before": { "offsets": { "t-0": 3, "t-1": null } } },
        { "event": "delete_topic", "before": { "partitions": 2, "configs": { "retention.ms": "80000" } } },
    ]);
    events.assert_once(expected);
    let (_, metrics) = get(http_address(&broker), "/metrics");
    assert!(metrics.contains("\nklamm_audit_lost_events_total 0\n"));
}

#[tokio::test]
async fn changes_of_settings_and_log_levels_are_recorded() {
    let broker = audited().start();
    let admin = admin(&broker).await;
    for (scope, name, value) in [
        (ConfigScope::AllBrokers, "message.max.bytes", "1"),
        (
            ConfigScope::Group("g".into()),
            "consumer.session.timeout.ms",
            "9000",
        ),
        (ConfigScope::Loggers(BrokerId(1)), "root", "off"),
    ] {
        let change = (name.into(), AlterConfigOp::Set, Some(value.into()));
        admin.alter_configs_of(&scope, &[change]).await.unwrap();
    }
    let events = Events::until(broker.address, json!({ "event": "alter_log_levels" }));
    let expected = json!([
        { "event": "alter_broker_configs", "details": { "set": { "message.max.bytes": "1" } } },
        { "event": "alter_group_configs", "details": { "group": "g", "set": { "consumer.session.timeout.ms": "9000" } } },
        { "event": "alter_log_levels", "details": { "set": { "root": "OFF" } }, "before": { "root": "INFO" } },
    ]);
    events.assert_once(expected);
}

#[tokio::test]
async fn changes_of_rights_tokens_and_schemas_are_recorded_without_secrets() {
    let certificates = Certificates::new();
    let setup = secured().with_certificates(&certificates);
    let broker = setup.with("listeners.native.tls", r#""optional""#).start();
    let tls = Security::default().with_tls(certificates.trusted());
    let client = Client::connect_with(&*broker.address.to_string(), tls).await;
    let (admin, alice) = (client.unwrap().admin(), Principal::user("alice"));
    create_user(&mut broker.connect(), "alice", PASSWORD);
    let acls = ["a", "b"].map(|it| Acl::allow(alice.clone(), Operation::Read, Resource::topic(it)));
    admin.create_acls(&acls).await.unwrap();
    admin.delete_acls(&AclFilter::default()).await.unwrap();
    for rate in [Some(1000.0), None] {
        let (user, limit) = (
            QuotaEntity::User(None),
            [(QuotaKind::ProducerByteRate, rate)],
        );
        admin.alter_quotas(&user, &limit).await.unwrap();
    }
    let membership = RoleChange {
        role: "ops".into(),
        member: alice,
        is_member: true,
    };
    admin.alter_roles(&[membership]).await.unwrap();
    let new = NewToken {
        user: Some("job".into()),
        roles: vec!["ops".into()],
        lifetime: None,
    };
    let token = admin.create_token(&new).await.unwrap();
    admin.revoke_tokens().await.unwrap();
    let http = http_address(&broker);
    register_schema(http, "s", r#""int""#);
    for level in ["NONE", "FULL"] {
        let body = json!({ "compatibility": level }).to_string();
        request(http, "PUT", "/config/s", &body).unwrap();
    }
    request(http, "DELETE", "/subjects/s", "").unwrap();

    let events = Events::until(broker.address, json!({ "event": "delete_subject" }));
    let expected = json!([
        { "event": "set_password", "details": { "user": "alice" }, "before": { "exists": false } },
        { "event": "create_acl", "details": { "principal": "User:alice", "resource_name": "b" } },
        { "event": "delete_acl", "before": { "resource_name": "a", "operation": "read" } },
        { "event": "delete_acl", "before": { "resource_name": "b" } },
        { "event": "alter_quotas", "details": { "quotas": { "producer_byte_rate": null } },
          "before": { "producer_byte_rate": 1000.0 } },
        { "event": "add_role_member", "details": { "role": "ops" }, "before": { "is_member": false } },
        { "event": "create_token", "outcome": "ok",
          "details": { "user": "job", "roles": ["ops"], "expires_ms": token.expires } },
        { "event": "set_token_key", "api": "RevokeTokens", "before": { "exists": true } },
        { "event": "register_schema", "principal": "User:ANONYMOUS", "details": { "subject": "s", "id": 1 } },
        { "event": "set_schema_config", "details": { "set": { "compatibility": "FULL" } },
          "before": { "compatibilityLevel": "NONE" } },
        { "event": "delete_subject", "outcome": "ok", "before": { "versions": [1] } },
    ]);
    events.assert_once(expected);
    assert!(!events.text().contains(&token.secret) && !events.text().contains(PASSWORD));
}

/// What no node allows, whether its audit is on or off.
async fn assert_unchangeable(broker: &Broker) {
    let (admin, refused) = (admin(broker).await, ErrorCode::InvalidTopicException);
    let mut wire = broker.connect_kafka();
    let produced = wire.produce(AUDIT_TOPIC, 0, -1, batch(&["forged"]));
    assert_eq!(produced.error_code, refused);
    let deleted = admin.delete_records(AUDIT_TOPIC, 0, Offset(1)).await;
    assert_eq!(deleted.unwrap_err().code(), Some(refused));
    let added = admin.create_partitions(AUDIT_TOPIC, 2).await;
    assert_eq!(added.unwrap_err().code(), Some(refused));
    for name in ["retention.ms", "retention.bytes", "max.message.bytes"] {
        assert_eq!(
            set_config(&admin, AUDIT_TOPIC, name, "1").await,
            Some(refused)
        );
    }
    let reset = wire.call::<alter_configs::Api>(&alter_configs::Request {
        resources: vec![alter_configs::AlterConfigsResource {
            resource_type: 2,
            resource_name: AUDIT_TOPIC.into(),
            configs: Vec::new(),
        }],
        validate_only: false,
    });
    assert_eq!(reset.responses[0].error_code, refused);
    let throttle = "leader.replication.throttled.replicas";
    assert_eq!(set_config(&admin, AUDIT_TOPIC, throttle, "*").await, None);
}

async fn retention(broker: &Broker) -> Option<String> {
    let (admin, topic) = (admin(broker).await, Configurable::Topic(AUDIT_TOPIC.into()));
    let mut configs = admin.describe_configs(&topic).await.unwrap().into_iter();
    configs.find(|it| it.name == "retention.ms")?.value
}

#[tokio::test]
async fn no_super_user_changes_the_topic_but_the_config_does() {
    let data = tempfile::tempdir().unwrap();
    let broker = secured().with_data_in(data.path()).start();
    let mut wire = broker.connect_kafka();
    let created = wire.try_create_topic(AUDIT_TOPIC, 1, &[("retention.ms", "1")]);
    assert_eq!(created.error_code, ErrorCode::InvalidTopicException);
    let colliding = wire.try_create_topic("__klamm.audit", 1, &[]).error_message;
    assert!(colliding.unwrap().contains("can't create the audit topic"));
    Events::until(broker.address, json!({ "event": "start" }));
    assert_unchangeable(&broker).await;
    let topic = wire.topic(AUDIT_TOPIC);
    assert!(topic.is_internal);
    wire.create_topic("other", 1, &[]);
    let mut request = delete_request(AUDIT_TOPIC);
    let by_id = delete_topics::DeleteTopicState {
        name: None,
        topic_id: topic.topic_id,
    };
    request
        .topics
        .extend([delete_request("other").topics.remove(0), by_id]);
    let deleted = wire.call::<delete_topics::Api>(&request).responses;
    let refused = ErrorCode::InvalidTopicException;
    let codes = Vec::from_iter(deleted.iter().map(|it| it.error_code));
    assert_eq!(codes, [refused, ErrorCode::None, refused]);
    let attempt = json!({ "event": "delete_topic", "outcome": "INVALID_TOPIC_EXCEPTION" });
    Events::until(broker.address, attempt);
    assert_eq!(retention(&broker).await.unwrap(), "2592000000");
    broker.stop();

    let setup = audited().with_data_in(data.path());
    let broker = setup.with("audit.retention_ms", -1).start();
    Events::until(broker.address, json!({ "details": { "retention_ms": -1 } }));
    assert_eq!(retention(&broker).await.unwrap(), "-1");
    let refused = delete_with_confirmation(&broker).await.unwrap_err();
    assert_eq!(refused.code(), Some(ErrorCode::InvalidTopicException));
    broker.stop();

    let broker = Setup::new().with_data_in(data.path()).start();
    assert_unchangeable(&broker).await;
    let unconfirmed = broker.connect().delete_topic(AUDIT_TOPIC);
    assert_eq!(unconfirmed, ErrorCode::InvalidTopicException);
    delete_with_confirmation(&broker).await.unwrap();
}

async fn delete_with_confirmation(broker: &Broker) -> Result<(), ClientError> {
    let admin = Client::connect(&*broker.address.to_string()).await?.admin();
    let id = admin.describe_topic(AUDIT_TOPIC).await?.id;
    admin.delete_internal_topic(AUDIT_TOPIC, id).await
}

#[test]
fn a_users_topic_of_that_name_stays_theirs_and_events_wait_or_are_counted_as_lost() {
    let data = tempfile::tempdir().unwrap();
    let broker = Setup::new().with_data_in(data.path()).start();
    let output = command(&broker.address.to_string(), &[]).output().unwrap();
    assert!(String::from_utf8_lossy(&output.stderr).contains("audit.enabled = true"));
    let mut wire = broker.connect();
    wire.create_topic(AUDIT_TOPIC, 2, &[]);
    wire.append(AUDIT_TOPIC, &["mine"]);
    let output = command(&broker.address.to_string(), &[]).output().unwrap();
    assert!(String::from_utf8_lossy(&output.stderr).contains("was created by a user"));
    broker.stop();

    let mut broker = audited().with_data_in(data.path()).start();
    let again = broker.connect().try_create_topic(AUDIT_TOPIC, 1, &[]);
    assert_eq!(again.error_code, ErrorCode::TopicAlreadyExists);
    broker.connect().create_topic("unwritten", 1, &[]);
    broker.signal(Signal::TERM);
    broker.wait_for_log(r#""topic":"unwritten""#);
    assert!(broker.wait().success());
    let broker = audited().with_data_in(data.path()).start();
    broker.connect().create_topic("before-a-crash", 1, &[]);
    broker.kill();

    let setup = audited().with_data_in(data.path());
    let broker = setup.with("audit.queue_bytes_max", 256 * 1024).start();
    let mut wire = broker.connect();
    assert_eq!(wire.append(AUDIT_TOPIC, &["still mine"]), 1);
    // It has taken the event of the start from the queue by now.
    wire.kill_service("audit_writer");
    let refuse = |wire: &mut Wire, number| wire.delete_topic(&format!("{number:01000}"));
    (0..50).for_each(|number| assert!(!refuse(&mut wire, number).is_ok()));
    assert_eq!(wire.read_all(AUDIT_TOPIC, 0).len(), 2);
    assert_eq!(wire.delete_topic(AUDIT_TOPIC), ErrorCode::None);

    let deleted = json!({ "event": "delete_topic", "outcome": "ok" });
    Events::until(broker.address, deleted.clone());
    let events = Events::until(broker.address, json!({ "event": "lost" }));
    let created = |topic| json!({ "event": "create_topic", "details": { "topic": topic } });
    events.assert_once(json!([created("unwritten"), deleted]));
    // The crash may come between saving its outcome and removing its provisional event.
    assert!((1..=2).contains(&events.count(&created("before-a-crash"))));
    assert_eq!(events.count(&json!({ "event": "start" })), 3);
    let lost = 51 - events.count(&json!({ "event": "delete_topic" }));
    events.assert_once(json!([{ "event": "lost", "details": { "refused_changes": lost } }]));
    let (_, metrics) = get(http_address(&broker), "/metrics");
    assert!(metrics.contains(&format!("\nklamm_audit_lost_events_total {lost}\n")));
}

/// As behind a port mapping, or with no native listener at all.
#[test]
fn the_audit_does_not_depend_on_the_native_listener() {
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let unreachable = format!("\"{}\"", silent.local_addr().unwrap());
    for setup in [
        audited().with("listeners.native.advertised", unreachable),
        audited().with("listeners.native.enabled", false),
    ] {
        let broker = setup.start();
        let address = http_address(&broker);
        eventually("the event of the start is written", || {
            let (_, metrics) = get(address, "/metrics");
            metrics.contains("\nklamm_audit_records_total 1\n")
        });
    }
}

#[tokio::test]
async fn all_nodes_write_to_one_replicated_topic_also_after_its_leader_has_failed() {
    let settings = [("KLAMM__AUDIT__ENABLED", "true")];
    let mut cluster = Cluster::start_with(3, |_, _, address| address.into(), &settings);
    for node in 1..=3 {
        Events::until(
            cluster.bootstrap(),
            json!({ "event": "start", "node": node }),
        );
    }
    cluster.await_in_sync(AUDIT_TOPIC).await;
    let leader = cluster.leader(&cluster.client().await, AUDIT_TOPIC).await;
    cluster.node(leader).kill();
    let other = BrokerId(leader.0 % 3 + 1);
    let address = cluster.node(other).address.clone();
    let mut wire = Wire::connect(address.parse().unwrap()).unwrap();
    wire.delete_topic("missing");
    let events = Events::until(address, json!({ "event": "delete_topic", "node": other }));
    assert_eq!(events.count(&json!({ "event": "start" })), 3);
}
