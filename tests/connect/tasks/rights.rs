//! A task has the rights of its connector's user, as long as that user has them.

use std::assert_matches;

use base64::prelude::{BASE64_STANDARD, Engine};
use klamm::client::{GroupOffsets, ProducerConfig, TransactionError};
use klamm::model::{ErrorCode, Offset};
use klamm_harness::security::Certificates;
use klamm_harness::{eventually, http};
use serde_json::{Value, json};

use super::{Site, sink_offset};

const PASSWORD: &str = "correct-horse";

/// The user alice may create connectors. Unauthenticated callers are super users.
fn secured() -> Site {
    secured_with(&[])
}

fn secured_with(settings: &[(&str, &str)]) -> Site {
    let common = [
        ("KLAMM__LISTENERS__HTTP__AUTHENTICATION", "none,plain"),
        ("KLAMM__LISTENERS__HTTP__PLAIN_WITHOUT_TLS", "true"),
        ("KLAMM__SECURITY__AUTHORIZATION", "acls"),
        ("KLAMM__SECURITY__SUPER_USERS", "User:ANONYMOUS"),
        ("KLAMM__AUDIT__ENABLED", "true"),
    ];
    let site = Site::start_with(&[&common, settings].concat());
    site.admin(async |admin| admin.set_password("alice", PASSWORD).await);
    site.klamm("acl add --user alice write cluster");
    site
}

/// Configures the connector `c` as alice.
fn apply(site: &Site, config: &Value) {
    let login = format!(
        "Authorization: Basic {}",
        BASE64_STANDARD.encode(format!("alice:{PASSWORD}"))
    );
    let (status, body) = http::request_with(
        site.brokers.http,
        "PUT",
        "/connectors/c/config",
        &[&login],
        &config.to_string(),
    )
    .unwrap();
    assert!(status < 300, "{body}");
}

/// Starts a node, and configures the connector `c` with a token of alice that names the roles `staff` and `guests`.
fn configured_by_token(prepare: fn(&Site) -> Value) -> (Site, Certificates) {
    let certificates = Certificates::new();
    let [ca, certificate, key] =
        ["ca.crt", "node.crt", "node.key"].map(|it| certificates.file(it).display().to_string());
    let site = secured_with(&[
        ("KLAMM__TLS__CERTIFICATE_FILE", &certificate),
        ("KLAMM__TLS__KEY_FILE", &key),
        ("KLAMM__LISTENERS__NATIVE__TLS", "optional"),
        ("KLAMM__LISTENERS__HTTP__TLS", "optional"),
        ("KLAMM__LISTENERS__HTTP__AUTHENTICATION", "none,plain,token"),
    ]);
    let token = site.klamm(&format!(
        "token create --user alice --role staff --role guests --tls-ca {ca}"
    ));
    // The command would wait for a running task.
    let connector = json!({ "name": "c", "config": prepare(&site), "initial_state": "STOPPED" });
    site.append("token", &[token.trim()]);
    site.append("config", &[connector.to_string()]);
    let [token, config] = ["token", "config"].map(|it| site.file(it).display().to_string());
    site.klamm(&format!(
        "connect apply {config} --token-file {token} --tls-ca {ca}"
    ));
    site.connect.act("c", "resume");
    (site, certificates)
}

fn restart(site: &Site) {
    site.connect
        .ok("POST", "/connectors/c/tasks/0/restart", &Value::Null);
}

fn assert_fails(site: &Site, expected: &str) {
    let trace = site.connect.await_failure("c");
    assert!(trace.contains(expected), "{trace}");
}

fn grant_and_restart(site: &Site, acl: &str) {
    site.klamm(&format!("acl add {acl}"));
    restart(site);
}

fn await_audit(site: &Site, words: &[&str]) {
    eventually(&format!("the audit has {words:?}"), || {
        let events = site.klamm("audit --user alice");
        events
            .lines()
            .any(|line| words.iter().all(|word| line.contains(word)))
    });
}

#[test]
fn a_source_needs_the_rights_to_create_and_write_the_topic_that_its_transforms_choose() {
    let site = secured();
    site.klamm("acl add --user alice all topic t");
    site.append("t", &["a"]);
    let routed = json!({
        "transforms": "r",
        "transforms.r.type": "org.apache.kafka.connect.transforms.RegexRouter",
        "transforms.r.regex": "t",
        "transforms.r.replacement": "routed",
        "errors.tolerance": "all",
    });
    apply(&site, &site.source("t", routed));
    assert_fails(&site, "User:alice may not write topic routed");
    await_audit(
        &site,
        &[
            "denied",
            "operation=write",
            "resource_name=routed",
            "Connector",
        ],
    );
    grant_and_restart(&site, "--role writers write topic routed");
    assert_fails(&site, "may not write topic routed");
    site.klamm("role add writers alice");
    restart(&site);
    assert_fails(&site, "may not create topic routed");
    grant_and_restart(&site, "--user alice create topic routed");
    assert_eq!(site.connect.await_texts("routed", 1), ["a"]);
    await_audit(&site, &["create_topic", "routed"]);
    await_audit(&site, &["write topic=routed"]);

    site.klamm("role remove writers alice");
    assert_fails(&site, "may not write topic routed");
}

#[test]
fn a_sink_needs_the_rights_on_its_group_its_topics_and_its_dead_letter_topic() {
    let site = secured();
    for topic in ["in-own", "in-other", "dead"] {
        site.create_topic(topic, &[]);
        site.connect.produce(topic, [topic]);
    }
    // Its right is needed before there is anything to read.
    site.create_topic("in-empty", &[]);
    apply(&site, &site.sink(json!({ "topics": "in-empty" })));
    assert_fails(&site, "may not read group connect-c");
    grant_and_restart(&site, "--user alice read group connect-c");
    assert_fails(&site, "may not read topic in-empty");
    apply(
        &site,
        &site.sink(json!({ "topics.regex": "in-.*", "errors.deadletterqueue.topic.name": "dead" })),
    );
    assert_fails(&site, "may not write topic dead");
    grant_and_restart(&site, "--user alice write topic dead");
    site.connect.await_tasks("c", "RUNNING");
    site.klamm("acl add --user alice read topic in-own");
    site.await_offset("c", 1);
    assert_eq!(site.await_output(1), ["in-own"]);
    await_audit(&site, &["read topic=in-own"]);

    site.klamm("acl add --user alice describe topic in-empty");
    assert_fails(&site, "may not read topic in-empty");
    grant_and_restart(&site, "--user alice read topic in-empty");
    site.connect.await_tasks("c", "RUNNING");
    site.klamm("acl remove --user alice read group connect-c");
    assert_fails(&site, "may not read group connect-c");
}

#[test]
fn the_offsets_of_a_sink_are_read_and_changed_with_the_rights_of_its_user() {
    let site = secured();
    site.create_topic("t", &[]);
    let offsets = GroupOffsets::from([(("t".into(), 0), Offset(0))]);
    site.admin(async |admin| admin.set_group_offsets("connect-c", &offsets).await);
    apply(&site, &site.sink(json!({ "topics": "own" })));
    site.connect.act("c", "stop");

    let assert_refused = |method, expected: &str| {
        let (status, body) =
            site.connect
                .request(method, "/connectors/c/offsets", &sink_offset("t", 5));
        assert!(
            status == 400 && body.to_string().contains(expected),
            "{body}"
        );
    };
    assert_refused("GET", "may not describe group connect-c");
    assert_refused("DELETE", "may not read group connect-c");
    assert_refused("PATCH", "may not read group connect-c");
    site.klamm("acl add --user alice read group connect-c");
    assert_eq!(site.offsets("c"), json!([]));
    assert_refused("DELETE", "may not read topic t");
    assert_refused("PATCH", "may not read topic t");
    site.klamm("acl add --user alice describe topic t");
    assert_eq!(site.offsets("c"), sink_offset("t", 0)["offsets"]);
}

#[test]
fn a_client_with_all_transactional_ids_cannot_use_those_of_connectors() {
    let site = Site::start_with(&[
        ("KLAMM__SECURITY__AUTHORIZATION", "acls"),
        ("KLAMM__SECURITY__ALLOW_EVERYONE_IF_NO_ACL_FOUND", "true"),
    ]);
    site.klamm("acl add --user admin alter cluster");
    let begin = |id| {
        let producer = site
            .client
            .transactional_producer(ProducerConfig::default(), id);
        site.runtime
            .block_on(async { producer.begin().await.map(drop) })
    };
    begin("connect-c-0").unwrap();
    let refusal = begin("_klamm-connect-c-0").unwrap_err();
    assert_matches!(
        &refusal, TransactionError::NotBegun(it) if it.code() == Some(ErrorCode::ClusterAuthorizationFailed),
        "{refusal}"
    );
}

#[test]
fn the_registry_checks_the_rights_of_the_user() {
    let site = secured();
    site.create_topic("t", &[]);
    site.klamm("acl add --user alice read topic t");
    site.klamm("acl add --user alice read group connect-c");
    let prefix = http::register_schema(site.brokers.http, "other-value", r#""string""#);
    site.connect
        .produce("t", [[&prefix, &b"\x02a"[..]].concat()]);
    let avro =
        json!({ "topics": "t", "value.converter": "AvroConverter", "errors.tolerance": "all" });
    apply(&site, &site.sink(avro));
    assert_fails(&site, "403");
    grant_and_restart(&site, "--user alice read topic other");
    assert_eq!(site.await_output(1), ["a"]);
}

#[test]
fn the_roles_of_a_token_allow_a_task_nothing_but_can_deny_it_something() {
    let (site, _certificates) = configured_by_token(|site| {
        site.klamm("acl add --role staff all topic t");
        site.klamm("acl add --role guests --deny create topic t");
        site.append("t", &["a"]);
        site.source("t", json!({}))
    });
    assert_fails(&site, "may not write topic t");
    assert_fails(&site, "klamm role add");
    site.klamm("role add staff alice");
    restart(&site);
    assert_fails(&site, "may not create topic t");
    site.create_topic("t", &[]);
    restart(&site);
    assert_eq!(site.connect.await_texts("t", 1), ["a"]);

    site.klamm("role remove staff alice");
    assert_fails(&site, "may not write topic t");
    grant_and_restart(&site, "--user alice write topic t");
    site.append("t", &["b"]);
    assert_eq!(site.connect.await_texts("t", 2), ["a", "b"]);
    site.klamm("acl add --role guests --deny write topic t");
    assert_fails(&site, "may not write topic t");
}

#[test]
fn the_same_holds_for_patterns_and_in_the_registry() {
    let (site, _certificates) = configured_by_token(|site| {
        let prefix = http::register_schema(site.brokers.http, "other-value", r#""string""#);
        for topic in ["in-own", "in-staff", "in-denied"] {
            site.create_topic(topic, &[]);
            site.connect
                .produce(topic, [[&prefix, &b"\x02a"[..]].concat()]);
        }
        for acl in [
            "--user alice read group connect-c",
            "--user alice read topic in-own",
            "--user alice read topic in-denied",
            "--role guests --deny all topic in-denied",
            "--role staff read topic in-staff",
            "--role staff read topic other",
        ] {
            site.klamm(&format!("acl add {acl}"));
        }
        site.sink(json!({ "topics.regex": "in-.*", "value.converter": "AvroConverter" }))
    });
    assert_fails(&site, "403");
    site.klamm("acl add --role guests --deny all topic other");
    grant_and_restart(&site, "--user alice read topic other");
    assert_fails(&site, "403");
    site.klamm("acl remove --role guests --deny all topic other");
    restart(&site);
    site.await_offset("c", 1);
    assert_eq!(site.offsets("c"), sink_offset("in-own", 1)["offsets"]);
}

#[test]
fn a_deleted_user_stops_the_task_even_if_the_name_is_given_to_another() {
    let site = secured();
    apply(&site, &site.source("t", json!({})));
    site.connect.await_tasks("c", "RUNNING");
    site.admin(async |admin| admin.delete_user("alice").await);
    assert_fails(&site, "User:alice was deleted");
    site.admin(async |admin| admin.set_password("alice", PASSWORD).await);
    restart(&site);
    assert_fails(&site, "User:alice was deleted");
    site.connect.ok("DELETE", "/connectors/c", &Value::Null);
    apply(&site, &site.source("t", json!({})));
    site.connect.await_tasks("c", "RUNNING");
}

#[test]
fn not_even_a_super_user_writes_an_internal_topic() {
    let site = secured();
    for topic in [
        "_klamm_connect",
        "_klamm_connect_offsets",
        klamm::model::AUDIT_TOPIC,
        "_schemas",
    ] {
        site.append(topic, &["a"]);
        site.connect.apply(
            "c",
            &site.source(topic, json!({ "errors.tolerance": "all" })),
        );
        assert_fails(
            &site,
            &format!("connectors can't write the internal topic {topic}"),
        );
    }
}

#[test]
fn a_pattern_matches_no_internal_topic() {
    let site = Site::start();
    site.create_topic("t", &[]);
    site.connect.produce("t", ["a"]);
    site.connect
        .start("c", &site.sink(json!({ "topics.regex": ".*" })));

    site.await_offset("c", 1);
    assert_eq!(site.offsets("c"), sink_offset("t", 1)["offsets"]);
}

#[test]
fn the_quotas_of_the_user_apply() {
    let site = Site::start();
    site.klamm("quota set --user ANONYMOUS --client-id connector-producer-in-0 --produce 20kB");
    site.klamm("quota set --user ANONYMOUS --client-id connector-consumer-c-0 --consume 20kB");
    site.append("t", &vec!["x".repeat(1000); 1000]);
    site.connect
        .start("in", &site.source("t", json!({ "batch.size": 50 })));
    site.connect
        .start("c", &site.sink(json!({ "topics": "t" })));
    for quota in ["producer_byte_rate", "consumer_byte_rate"] {
        eventually(&format!("{quota} causes a pause"), || {
            let (_, metrics) = http::get(site.brokers.http, "/metrics");
            metrics.lines().any(|line| {
                line.contains("throttle") && line.contains(quota) && !line.ends_with(" 0")
            })
        });
    }
}
