//! Configs of topics, brokers and other resources, described and changed as Kafka's tools do it.

use std::collections::BTreeMap;

use klamm::model::ErrorCode;
use klamm::protocol::describe_configs::{
    ConfigSource, DescribeConfigsResource, DescribeConfigsResourceResult, DescribeConfigsResult,
    RESOURCE_BROKER, RESOURCE_TOPIC,
};
use klamm::protocol::incremental_alter_configs::{
    AlterConfigOp, AlterConfigsResource, AlterableConfig,
};
use klamm::protocol::list_config_resources::{
    RESOURCE_BROKER_LOGGER, RESOURCE_CLIENT_METRICS, RESOURCE_GROUP,
};
use klamm::protocol::{describe_configs, incremental_alter_configs};
use klamm_harness::Setup;
use klamm_harness::wire::Wire;

use crate::kafka_apis::ask;

const UNKNOWN_RESOURCE: i8 = 64;

fn describe(
    wire: &mut Wire,
    version: i16,
    resource: (i8, &str),
    keys: Option<&[&str]>,
) -> DescribeConfigsResult {
    let keys = keys.map(|keys| keys.iter().map(|key| key.to_string()).collect());
    let request = describe_configs::Request {
        resources: vec![DescribeConfigsResource {
            resource_type: resource.0,
            resource_name: resource.1.into(),
            configuration_keys: keys,
        }],
        include_synonyms: version >= 1,
        include_documentation: false,
    };
    let mut response = ask::<describe_configs::Api>(wire, version, &request);
    response.results.remove(0)
}

fn by_name(described: DescribeConfigsResult) -> BTreeMap<String, DescribeConfigsResourceResult> {
    assert_eq!(described.error_code, ErrorCode::None);
    let configs = described.configs.into_iter();
    configs
        .map(|config| (config.name.clone(), config))
        .collect()
}

/// Changes one config, and returns the result.
pub fn alter(
    wire: &mut Wire,
    resource: (i8, &str),
    name: &str,
    value: Option<&str>,
) -> (ErrorCode, String) {
    let operation = match value {
        Some(_) => AlterConfigOp::Set,
        None => AlterConfigOp::Delete,
    };
    let request = incremental_alter_configs::Request {
        resources: vec![AlterConfigsResource {
            resource_type: resource.0,
            resource_name: resource.1.into(),
            configs: vec![AlterableConfig {
                name: name.into(),
                config_operation: operation as i8,
                value: value.map(str::to_owned),
            }],
        }],
        validate_only: false,
    };
    let mut response = ask::<incremental_alter_configs::Api>(wire, 1, &request);
    let answer = response.responses.remove(0);
    (answer.error_code, answer.error_message.unwrap_or_default())
}

#[test]
fn a_topic_keeps_what_tools_set_although_it_has_no_effect() {
    let broker = Setup::new().start();
    let mut wire = broker.connect_kafka();
    // As Kafka Streams creates a changelog.
    let settings = [
        ("cleanup.policy", "compact"),
        ("message.timestamp.type", "CreateTime"),
        ("segment.index.bytes", "52428800"),
    ];
    wire.create_topic("t", 1, &settings);
    let topic = (RESOURCE_TOPIC, "t");
    let done = (ErrorCode::None, String::new());
    assert_eq!(alter(&mut wire, topic, "flush.messages", Some("7")), done);
    for never_set in ["flush.ms", "message.format.version"] {
        assert_eq!(alter(&mut wire, topic, never_set, None), done);
    }
    let described = by_name(describe(&mut wire, 4, topic, None));
    let value = |name: &str| described[name].value.as_deref().unwrap();
    assert_eq!(value("segment.index.bytes"), "52428800");
    assert_eq!(value("flush.messages"), "7");
    assert_eq!(value("flush.ms"), i64::MAX.to_string());

    let largest = Some("2147483647");
    assert_eq!(alter(&mut wire, topic, "max.message.bytes", largest), done);
    let (code, _) = alter(&mut wire, topic, "remote.storage.enable", Some("true"));
    assert_eq!(code, ErrorCode::InvalidConfig);
}

#[test]
fn no_names_ask_for_all_configs_whether_the_list_is_null_or_empty() {
    let broker = Setup::new().start();
    let mut wire = broker.connect_kafka();
    wire.create_topic("t", 1, &[]);
    for version in 1..=4 {
        for resource in [(RESOURCE_TOPIC, "t"), (RESOURCE_BROKER, "1")] {
            let all = describe(&mut wire, version, resource, None);
            assert!(all.configs.len() > 30, "{}", all.configs.len());
            assert_eq!(describe(&mut wire, version, resource, Some(&[])), all);
            let name = all.configs[3].name.as_str();
            let one = describe(&mut wire, version, resource, Some(&[name]));
            assert_eq!(one.configs, all.configs[3..4]);
        }
    }
}

#[test]
fn a_broker_describes_its_settings_under_kafkas_names() {
    let setup = Setup::new().with("topics.num_partitions", 3);
    let broker = setup.start();
    let mut wire = broker.connect_kafka();
    let own = describe(&mut wire, 4, (RESOURCE_BROKER, "1"), None);
    let count = own.configs.len();
    let own = by_name(own);
    assert_eq!(own.len(), count, "each is told once");
    let address = format!("PLAINTEXT://127.0.0.1:{}", broker.kafka.port());
    for (name, expected) in [
        ("advertised.listeners", address.as_str()),
        ("auto.create.topics.enable", "true"),
        ("broker.id", "1"),
        ("default.replication.factor", "1"),
        ("group.max.session.timeout.ms", "1800000"),
        ("log.retention.hours", "168"),
        ("log.retention.ms", "604800000"),
        ("message.max.bytes", "1048588"),
        ("min.insync.replicas", "1"),
        ("node.id", "1"),
        ("num.partitions", "3"),
        ("offsets.topic.num.partitions", "50"),
        ("process.roles", "broker,controller"),
    ] {
        assert_eq!(own[name].value.as_deref(), Some(expected), "{name}");
        let is_dynamic = [
            "default.replication.factor",
            "log.retention.ms",
            "message.max.bytes",
            "min.insync.replicas",
        ]
        .contains(&name);
        assert_eq!(own[name].read_only, !is_dynamic, "{name}");
    }
    assert!(own["log.dirs"].value.as_deref().unwrap().starts_with('/'));
    let sources = |name: &str| {
        let synonyms = own[name].synonyms.iter();
        let synonyms = synonyms.map(|synonym| (synonym.value.clone().unwrap(), synonym.source));
        (own[name].config_source, synonyms.collect::<Vec<_>>())
    };
    let set = ConfigSource::StaticBrokerConfig as i8;
    let default = ConfigSource::DefaultConfig as i8;
    let both = vec![("3".to_owned(), set), ("1".to_owned(), default)];
    assert_eq!(sources("num.partitions"), (set, both));
    let only_default = vec![("true".to_owned(), default)];
    assert_eq!(sources("delete.topic.enable"), (default, only_default));

    let broker = (RESOURCE_BROKER, "1");
    let (code, message) = alter(&mut wire, broker, "num.partitions", Some("5"));
    let expected = "Cannot update these configs dynamically: [num.partitions]";
    assert_eq!((code, &*message), (ErrorCode::InvalidRequest, expected));
    for other in ["2", "one"] {
        let refused = describe(&mut wire, 4, (RESOURCE_BROKER, other), None);
        assert_eq!(refused.error_code, ErrorCode::InvalidRequest);
    }
}

#[test]
fn configs_of_groups_loggers_and_client_metrics_can_be_set() {
    let broker = Setup::new().start();
    let mut wire = broker.connect_kafka();
    let cases = [
        (
            (RESOURCE_GROUP, "g"),
            "consumer.session.timeout.ms",
            "45000",
        ),
        ((RESOURCE_CLIENT_METRICS, "m"), "interval.ms", "300000"),
        ((RESOURCE_BROKER_LOGGER, "1"), "root", "INFO"),
    ];
    for (resource, name, value) in cases {
        let described = by_name(describe(&mut wire, 4, resource, None));
        assert_eq!(described[name].value.as_deref(), Some(value));
        assert_eq!(alter(&mut wire, resource, name, None).0, ErrorCode::None);
        let (code, message) = alter(&mut wire, resource, name, Some(value));
        assert!(code.is_ok(), "{name}: {message}");
        let (code, message) = alter(&mut wire, resource, "no.such", Some("1"));
        assert!(!code.is_ok() && message.contains("no.such"), "{message}");
    }
    let invalid = [
        (RESOURCE_GROUP, ""),
        (RESOURCE_CLIENT_METRICS, ""),
        (RESOURCE_BROKER_LOGGER, ""),
        (RESOURCE_BROKER_LOGGER, "7"),
        (UNKNOWN_RESOURCE, "x"),
    ];
    for resource in invalid {
        let refused = describe(&mut wire, 4, resource, None);
        assert_eq!(
            refused.error_code,
            ErrorCode::InvalidRequest,
            "{resource:?}"
        );
    }
}

#[test]
fn a_resource_that_is_named_twice_is_refused_and_the_others_are_changed() {
    let broker = Setup::new().start();
    let mut wire = broker.connect_kafka();
    wire.create_topic("t", 1, &[]);
    wire.create_topic("u", 1, &[]);
    let change = |name: &str| AlterConfigsResource {
        resource_type: RESOURCE_TOPIC,
        resource_name: name.into(),
        configs: vec![AlterableConfig {
            name: "retention.ms".into(),
            config_operation: AlterConfigOp::Set as i8,
            value: Some("5".into()),
        }],
    };
    let request = incremental_alter_configs::Request {
        resources: vec![change("t"), change("u"), change("t")],
        validate_only: false,
    };
    let response = ask::<incremental_alter_configs::Api>(&mut wire, 1, &request);
    let answers = response.responses.iter();
    let answers: Vec<_> = answers.map(|a| (&*a.resource_name, a.error_code)).collect();
    let expected = [
        ("t", ErrorCode::InvalidRequest),
        ("u", ErrorCode::None),
        ("t", ErrorCode::InvalidRequest),
    ];
    assert_eq!(answers, expected);
}
