//! Translations of settings as people write them. `tests/kafka/tools-settings.sh` compares with Kafka itself.

mod images;
mod manual;
mod security;

use super::*;
use klamm_config::{Config, properties, to_toml};

const SECRET: (&str, &str) = ("KLAMM__CLUSTER__SECRET", "0123456789abcdef0123456789abcdef");

/// A valid config with its notices, or all refusals.
type Outcome = Result<(Config, String), String>;

fn translate(text: Option<&str>, variables: &[(&str, &str)]) -> Outcome {
    let variables = Variables::from_iter(
        variables
            .iter()
            .map(|(name, value)| (name.to_string(), value.to_string())),
    );
    let of_file = text.map(|text| properties::parse(text.as_bytes()).unwrap());
    let given = of_file.map(Given::of_properties).unwrap_or_default();
    let machine = Machine {
        host_name: Some("box".into()),
        variables: variables.clone(),
    };
    let translation = (given.with_variables(&variables))
        .and_then(|given| Translation::of(given, &machine))
        .map_err(|refusals| refusals.0.join("\n"))?;
    let config = Config::parse(Some(&to_toml(&translation.settings)), variables);
    let config = config.map_err(|error| translation.explain(&error))?;
    config.check_open_listeners().unwrap();
    Ok((config, translation.notices.join("\n")))
}

fn config(text: &str) -> Config {
    translate(Some(text), &[SECRET]).unwrap().0
}

#[track_caller]
fn assert_refused(text: &str, parts: &[&str]) {
    let refusal = translate(Some(text), &[]).unwrap_err();
    assert!(
        parts.iter().all(|part| refusal.contains(part)),
        "{text}: {refusal}"
    );
}

#[test]
fn the_smallest_unit_of_retention_counts_and_any_negative_number_keeps_everything() {
    for (text, ms) in [
        ("log.retention.hours=-1", -1),
        ("log.retention.hours=2 ", 7_200_000),
        ("log.retention.hours=2\nlog.retention.minutes=3", 180_000),
        ("log.retention.ms=-5\nlog.retention.minutes=3", -1),
    ] {
        assert_eq!(config(text).log.retention_ms, ms, "{text}");
    }
    assert_refused(
        "log.retention.hours=",
        &["log.retention.hours must be a whole number"],
    );
    assert_refused(
        "log.retention.hours=0",
        &["log.retention.hours: ", "-1 for no limit"],
    );
}

#[test]
fn every_setting_that_isnt_obeyed_is_named() {
    let text = "num.io.threads=8\nlog.retension.ms=5\nlog.preallocate=true\nssl.keystore.password=hush\n\
                group.max.size=2147483647\nlistener.name.gone.plain.sasl.jaas.config=hush";
    let (config, notices) = translate(Some(text), &[]).unwrap();
    for line in text.lines() {
        assert!(
            notices.contains(line.split('=').next().unwrap()),
            "{line}: {notices}"
        );
    }
    assert!(
        notices.contains("did you mean log.retention.ms?") && !notices.contains("hush"),
        "{notices}"
    );
    assert_eq!(config.groups.max_size, 100_000);
}

#[test]
fn all_refusals_come_at_once() {
    let text = "log.cleaner.enable=false\nlog.dirs=/a,/b\nauthorizer.class.name=com.example.Mine\nnum.partitions=many";
    assert_refused(
        text,
        &[
            "log.cleaner.enable",
            "log.dirs",
            "authorizer.class.name",
            "num.partitions",
        ],
    );
}

#[test]
fn own_keys_override_the_translation_and_are_checked() {
    let config = config("num.partitions=3\nklamm.topics.num_partitions=5\nklamm.log.flush=os");
    assert_eq!(config.topics.num_partitions, 5);
    assert_eq!(config.log.flush, klamm_config::FlushPolicy::Os);
    assert_refused("klamm.log.flsh=os", &["klamm.log.flsh: ", "doesn't exist"]);
}

#[test]
fn the_default_file_of_kafka_4_is_a_single_node_with_its_own_ports_on_loopback() {
    let text = "process.roles=broker,controller\nnode.id=1\ncontroller.quorum.bootstrap.servers=localhost:9093\n\
                listeners=PLAINTEXT://:9092,CONTROLLER://:9093\ncontroller.listener.names=CONTROLLER\n\
                advertised.listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093\nlog.dirs=/tmp/logs";
    let (config, notices) = translate(Some(text), &[]).unwrap();
    let listeners = &config.listeners;
    assert_eq!(listeners.kafka.bind.to_string(), "0.0.0.0:9092");
    assert_eq!(
        listeners.kafka.advertised.as_deref(),
        Some("localhost:9092")
    );
    assert!(
        listeners.native.bind.is_loopback()
            && listeners.http.bind.is_loopback()
            && listeners.peer.bind.is_loopback()
    );
    assert!(!config.cluster.is_configured());
    assert_eq!(notices, "");
}

const NODE_OF_THREE: &str =
    "controller.quorum.voters=1@a:9093,2@b:9093,3@c:9093\ncontroller.listener.names=CONTROLLER\n";

#[test]
fn voters_become_a_cluster_that_needs_a_secret() {
    let text = format!("{NODE_OF_THREE}node.id=2\nlisteners=PLAINTEXT://:9092,CONTROLLER://:9093");
    let config = config(&text);
    assert_eq!(
        String::from(config.cluster.nodes),
        "1@a:9093,2@b:9093,3@c:9093"
    );
    assert_eq!(config.listeners.peer.bind.to_string(), "0.0.0.0:9093");
    assert_eq!(
        config.listeners.kafka.advertised.as_deref(),
        Some("box:9092")
    );
    assert_refused(&text, &["KLAMM__CLUSTER__SECRET", "openssl rand"]);
}

#[test]
fn a_broker_that_doesnt_vote_gets_a_port_for_its_peers() {
    let config = config(&format!(
        "{NODE_OF_THREE}node.id=4\nprocess.roles=broker\nadvertised.listeners=PLAINTEXT://d:9092"
    ));
    assert_eq!(config.listeners.peer.advertised.as_deref(), Some("d:7170"));
    assert_eq!(config.cluster.voters().len(), 3);
}

#[test]
fn nodes_on_one_machine_get_ports_of_their_own() {
    let config =
        config("node.id=2\ncontroller.quorum.voters=1@localhost:1,2@localhost:2,3@localhost:3");
    assert_eq!(config.listeners.native.bind.to_string(), "127.0.0.1:7072");
    assert_eq!(config.listeners.http.bind.to_string(), "127.0.0.1:8083");
}

#[test]
fn a_node_that_may_have_peers_never_founds_a_cluster_of_its_own() {
    let controller =
        "listeners=PLAINTEXT://:9092,CONTROLLER://:9093\ncontroller.listener.names=CONTROLLER\n";
    for text in [
        &format!("{controller}controller.quorum.bootstrap.servers=other:9093"),
        &format!("{controller}controller.quorum.bootstrap.servers=localhost:9093,localhost:9094"),
        &format!("{controller}process.roles=controller"),
        "zookeeper.connect=zk:2181\nbroker.id=2",
        "zookeeper.connect=zk:2181\nbroker.id=1\noffsets.topic.replication.factor=3",
    ] {
        assert_refused(text, &["controller.quorum.voters"]);
    }
    let (_, notices) = translate(Some("zookeeper.connect=zk:2181\nbroker.id=1"), &[]).unwrap();
    assert!(notices.contains("runs alone"), "{notices}");
}

#[test]
fn listeners_of_any_name_get_sections() {
    let config = config(
        "listeners=KAFKA://:1,http://:2,In-Net://[::1]:3\n\
         listener.security.protocol.map=KAFKA:PLAINTEXT,HTTP:PLAINTEXT,IN-NET:plaintext\n\
         max.connections=9\nlistener.name.in-net.max.connections=5\nsocket.request.max.bytes=2147483647",
    );
    let listeners = config.listeners.for_clients();
    let found = Vec::from_iter(listeners.map(|(name, listener)| (name, listener.connections_max)));
    assert_eq!(
        found,
        [
            ("native", 20_000),
            ("in_net", 5),
            ("kafka_http", 9),
            ("kafka_kafka", 9)
        ]
    );
    assert_refused("listeners=INSIDE://:1", &["must map INSIDE"]);
    assert_refused(
        "listeners=PLAINTEXT://:1\nadvertised.listeners=SSL://a:2",
        &["has SSL"],
    );
    assert_refused(
        "advertised.listeners=PLAINTEXT://0.0.0.0:2",
        &["advertised.listeners: "],
    );
}

#[test]
fn kafkas_providers_fill_in_values() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("values"), "rack=north\n").unwrap();
    let text = format!(
        "config.providers=f,e\nconfig.providers.f.class={0}FileConfigProvider\nconfig.providers.e.class={0}EnvVarConfigProvider\n\
         broker.rack=${{f:{1}/values:rack}}-${{e:ROW}}",
        "org.apache.kafka.common.config.provider.",
        dir.path().display()
    );
    let (config, _) = translate(Some(&text), &[("ROW", "7")]).unwrap();
    assert_eq!(config.node.rack.as_deref(), Some("north-7"));
    assert_refused(
        &text,
        &["broker.rack can't be filled in: ROW doesn't exist"],
    );
}
