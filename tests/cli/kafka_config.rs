//! A broker that runs with Kafka's `server.properties`, or with the variables of Kafka's images.

use std::fs;
use std::process::Command;

use klamm::client::{Credentials, ScramMechanism};
use klamm::model::ErrorCode;
use klamm::protocol::metadata;
use klamm_harness::Setup;
use klamm_harness::batches::batch;
use klamm_harness::binary::klamm;
use klamm_harness::http::{http_address, request_with};
use klamm_harness::node::free_address;
use klamm_harness::requests::ACKS_ALL;
use klamm_harness::rng::noise;
use klamm_harness::wire::Wire;
use serde_json::json;
use tempfile::TempDir;

use super::{Broker, data_dir, failure, stderr};

/// Klamm's own ports are free ones in all these tests.
const OWN_PORTS: [&str; 3] = ["NATIVE", "HTTP", "PEER"];

struct Deployment {
    directory: TempDir,
    address: String,
}

impl Deployment {
    /// A `server.properties` with a listener, a data directory and these further lines.
    fn new(protocol: &str, lines: &str) -> Deployment {
        let (directory, address) = (data_dir(), free_address());
        let properties = format!(
            "node.id=7\r\nlisteners=OUT://{address}\r\nlistener.security.protocol.map=OUT:{protocol}\r\nlog.dirs=logs\r\n{lines}"
        );
        fs::write(directory.path().join("server.properties"), properties).unwrap();
        Deployment { directory, address }
    }

    fn klamm(&self, line: &str) -> Command {
        let mut command = klamm();
        command.args(line.split(' ')).current_dir(&self.directory);
        command
            .envs(OWN_PORTS.map(|name| (format!("KLAMM__LISTENERS__{name}__BIND"), "127.0.0.1:0")));
        command.env_remove("RUST_LOG");
        command
    }

    fn start(&self, arguments: &str, variables: &[(&str, &str)]) -> Broker {
        let mut command = self.klamm(&format!("server {arguments}"));
        command.envs(variables.iter().copied());
        let process = Setup::new().try_start_by(command).unwrap();
        let address = process.address.to_string();
        Broker { process, address }
    }

    fn connect(&self) -> Wire {
        Wire::kafka(self.address.parse().unwrap()).unwrap()
    }
}

/// A setting of a new topic, as `klamm topic describe` tells it.
fn topic_setting(broker: &Broker, topic: &str, name: &str) -> String {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let configs = runtime.block_on(async {
        let admin = klamm::client::Client::connect(&*broker.address)
            .await
            .unwrap()
            .admin();
        admin
            .describe_configs(&klamm::client::Resource::Topic(topic.into()))
            .await
            .unwrap()
    });
    configs
        .into_iter()
        .find(|config| config.name == name)
        .unwrap()
        .value
        .unwrap()
}

#[test]
fn the_file_and_the_imported_toml_run_the_same_broker() {
    let lines = "log.retention.hours = -1\nnum.partitions: 3\nlog.cleanup.policy=compact\nnum.io.threads=8\n\
                 delete.topic.enable=FALSE\ngroup.share.delivery.count.limit=7\n";
    let deployment = Deployment::new("PLAINTEXT", lines);
    let imported = deployment
        .klamm("config import server.properties")
        .output()
        .unwrap();
    assert!(
        stderr(&imported).contains("without effect"),
        "{}",
        stderr(&imported)
    );
    fs::write(
        deployment.directory.path().join("klamm.toml"),
        imported.stdout,
    )
    .unwrap();
    for (topic, file) in [("first", "server.properties"), ("second", "klamm.toml")] {
        let broker = deployment.start(&format!("--config {file}"), &[]);
        broker.output_of(&format!("topic create {topic}"));
        assert_eq!(deployment.connect().topic(topic).partitions.len(), 3);
        assert_eq!(
            deployment.connect().topic("first").partitions[0]
                .leader_id
                .0,
            7
        );
        assert_eq!(topic_setting(&broker, topic, "retention.ms"), "-1");
        assert_eq!(topic_setting(&broker, topic, "cleanup.policy"), "compact");
        let limit = broker.output_of("config show --group jobs share.delivery.count.limit");
        assert!(limit.contains(" 7 "), "{limit}");
        assert_eq!(
            deployment.connect().delete_topic(topic),
            ErrorCode::TopicDeletionDisabled
        );
    }
    assert!(deployment.directory.path().join("logs").is_dir());
}

#[test]
fn variables_count_only_with_the_flag_and_get_a_warning_without_it() {
    let deployment = Deployment::new("PLAINTEXT", "log.retention.hours=1\n");
    let variables = [
        ("KAFKA_LOG_RETENTION_HOURS", "-1"),
        ("KAFKA_CREATE_TOPICS", "orders:2:1,users:1:1:compact"),
        ("CLUSTER_ID", "MkU3OEVBNTcwNTJENDM2Qk"),
    ];
    let mut broker = deployment.start("--config server.properties", &variables);
    let warning = broker
        .process
        .wait_for_log("ignoring Kafka's broker settings");
    assert!(warning.contains("KAFKA_LOG_RETENTION_HOURS"), "{warning}");
    broker.output_of("topic create early");
    assert_eq!(topic_setting(&broker, "early", "retention.ms"), "3600000");
    broker.kill();

    let broker = deployment.start("--config server.properties --kafka-env", &variables);
    let all = metadata::Request {
        topics: None,
        ..Default::default()
    };
    let described = deployment.connect().call::<metadata::Api>(&all);
    assert_eq!(described.cluster_id, "MkU3OEVBNTcwNTJENDM2Qk");
    assert_eq!(deployment.connect().topic("orders").partitions.len(), 2);
    assert_eq!(topic_setting(&broker, "orders", "retention.ms"), "-1");
    assert_eq!(topic_setting(&broker, "users", "cleanup.policy"), "compact");
}

#[test]
fn the_users_of_a_jaas_config_log_in_and_no_port_admits_anybody_else() {
    let lines = "sasl.enabled.mechanisms=PLAIN\ninter.broker.listener.name=OUT\n\
                 listener.name.out.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \\\n  \
                 user_alice=\"secret\";\n";
    let deployment = Deployment::new("SASL_PLAINTEXT", lines);
    let broker = deployment.start("--config server.properties", &[]);
    let log_in = |user, password| {
        deployment
            .connect()
            .try_log_in(&Credentials::plain(user, password))
            .error_code
    };
    assert_eq!(log_in("alice", "secret"), ErrorCode::None);
    assert_eq!(
        log_in("alice", "wrong"),
        ErrorCode::SaslAuthenticationFailed
    );
    assert_eq!(log_in("bob", "secret"), ErrorCode::SaslAuthenticationFailed);
    assert!(
        deployment
            .connect()
            .ask::<metadata::Api>(&Default::default())
            .is_err()
    );

    assert!(!broker.run(&["topic", "list"]).status.success());
    let scram = Credentials::scram(ScramMechanism::Sha256, "alice", "secret");
    assert_eq!(
        broker.process.connect().try_log_in(&scram).error_code,
        ErrorCode::None
    );
    let status = |headers: &[&str]| {
        request_with(
            http_address(&broker.process),
            "GET",
            "/subjects",
            headers,
            "",
        )
        .unwrap()
        .0
    };
    assert_eq!(status(&[]), 401);
    assert_eq!(status(&["Authorization: Basic YWxpY2U6c2VjcmV0"]), 200);
}

#[test]
fn kafkas_data_directory_is_refused_and_stays_as_it_is() {
    let deployment = Deployment::new("PLAINTEXT", "");
    let logs = deployment.directory.path().join("logs");
    fs::create_dir_all(logs.join("orders-0")).unwrap();
    fs::write(
        logs.join("meta.properties"),
        "version=1\nnode.id=7\ndirectory.id=J8aAPcfLQt2bqs1JT_rMgQ\n",
    )
    .unwrap();
    fs::write(logs.join("orders-0/00000000000000000000.log"), "").unwrap();
    let mut server = deployment.klamm("server --config server.properties");
    let message = failure(&server.env("RUST_LOG", "off").output().unwrap());
    assert!(message.contains("klamm mirror"), "{message}");
    assert_eq!(fs::read_dir(&logs).unwrap().count(), 2);
    assert_eq!(fs::read_dir(logs.join("orders-0")).unwrap().count(), 1);
}

#[test]
fn a_topic_may_allow_batches_of_any_size_and_the_listener_still_limits_them() {
    let deployment = Deployment::new("PLAINTEXT", "socket.request.max.bytes=2000000\n");
    let _broker = deployment.start("--config server.properties", &[]);
    let mut wire = deployment.connect();
    wire.create_topic("large", 1, &[("max.message.bytes", "2147483647")]);
    wire.append("large", &[noise(1_900_000)]);
    let nearly_a_request = batch(&[noise(1_999_000)]);
    assert_eq!(
        wire.produce("large", 0, ACKS_ALL, nearly_a_request)
            .error_code,
        ErrorCode::MessageTooLarge
    );
}

#[test]
fn a_pattern_can_match_no_topic_that_clients_may_not_read() {
    let deployment = Deployment::new("PLAINTEXT", "");
    let broker = deployment.start("--config server.properties", &[]);
    let config =
        json!({"connector.class": "klamm.SyslogSource", "listen": free_address(), "topic": "logs"});
    let connector = &json!({"name": "syslog", "config": config}).to_string();
    let headers = ["Content-Type: application/json"];
    let answer = request_with(
        http_address(&broker.process),
        "POST",
        "/connectors",
        &headers,
        connector,
    )
    .unwrap();
    let all = metadata::Request {
        topics: None,
        ..Default::default()
    };
    let has_private_topic = |mut wire: Wire| {
        let mut topics = wire.call::<metadata::Api>(&all).topics.into_iter();
        topics.any(|topic| topic.name.as_deref() == Some("_klamm_connect"))
    };
    assert!(has_private_topic(broker.process.connect()), "{answer:?}");
    assert!(!has_private_topic(deployment.connect()));
}
