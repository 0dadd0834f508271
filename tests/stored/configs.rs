//! Topics that were changed or deleted, and the configs of topics, brokers and groups.

use klamm::client::ConfigScope;
use klamm::model::ErrorCode;
use klamm::protocol::incremental_alter_configs::AlterConfigOp;
use klamm_harness::batches::batch;
use klamm_harness::requests::ACKS_ALL;

use crate::Subject;
use crate::fixture::Release;
use crate::server::Server;

pub const SUBJECT: Subject = Subject {
    since: Release(0, 1, 0),
    write,
    check,
    resume,
};

const TOPIC: &str = "configured";
const DELETED: &str = "deleted";
const CREATED_WITH: [(&str, &str); 2] = [
    ("message.timestamp.type", "LogAppendTime"),
    ("retention.bytes", "123456789"),
];

/// The configs that are set later.
fn changes(release: Release) -> Vec<(ConfigScope, &'static str, &'static str)> {
    let topic = ConfigScope::Topic(TOPIC.into());
    let mut changes = vec![(topic, "max.message.bytes", "5000")];
    if release >= Release(0, 3, 0) {
        let group = ConfigScope::Group("configured".into());
        changes.push((group, "consumer.session.timeout.ms", "54321"));
        changes.push((ConfigScope::AllBrokers, "message.max.bytes", "765432"));
    }
    if release >= Release(0, 4, 0) {
        let subscription = ConfigScope::ClientMetrics("shop".into());
        changes.push((subscription, "interval.ms", "15000"));
    }
    changes
}

fn write(server: &Server) {
    server.create_topic(DELETED, 1, &[]);
    server.wire().append(DELETED, &["gone"]);
    assert!(server.wire().delete_topic(DELETED).is_ok());
    server.create_topic(TOPIC, 1, &CREATED_WITH);
    server.with_client(async |client| {
        let admin = client.admin();
        admin.create_partitions(TOPIC, 3).await.unwrap();
        for (scope, key, value) in changes(server.release) {
            let change = [(key.into(), AlterConfigOp::Set, Some(value.into()))];
            admin.alter_configs_of(&scope, &change).await.unwrap();
        }
    });
}

fn check(server: &Server) {
    let mut wire = server.wire();
    assert_eq!(wire.topic(TOPIC).partitions.len(), 3);
    let unknown = ErrorCode::UnknownTopicOrPartition;
    assert_eq!(wire.topic(DELETED).error_code, unknown);
    let first = CREATED_WITH.map(|(key, value)| (ConfigScope::Topic(TOPIC.into()), key, value));
    server.with_client(async |client| {
        for (scope, key, value) in first.into_iter().chain(changes(server.release)) {
            let configs = client.admin().describe_configs_of(&scope).await.unwrap();
            let config = configs.into_iter().find(|config| config.name == key);
            let stored = config.and_then(|config| config.value);
            assert_eq!(stored.as_deref(), Some(value), "{key} of {scope}");
        }
    });
}

fn resume(server: &Server) {
    let large = batch(&[[0; 5000]]);
    let refused = server.wire().produce(TOPIC, 0, ACKS_ALL, large);
    assert_eq!(refused.error_code, ErrorCode::MessageTooLarge);
    server.create_topic(DELETED, 1, &[]);
    assert_eq!(server.wire().append(DELETED, &["new"]), 0);
}
