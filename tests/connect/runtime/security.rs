//! Who may do what with connectors, and what stays secret.

use base64::prelude::{BASE64_STANDARD, Engine};
use klamm::model::{
    Acl, CONNECT_OFFSETS_TOPIC, CONNECT_TOPIC, ErrorCode, Operation, Principal, Resource,
};
use klamm::protocol::create_acls;
use klamm_harness::connect::append;
use klamm_harness::node::free_address;
use klamm_harness::security::create_user;
use klamm_harness::{Connect, Node, batches, eventually, http};
use serde_json::{Value, json};

use super::{file_source, start_node, wire, with};

const PASSWORD: &str = "correct-horse";

/// Unauthenticated callers are super users, which keeps the setup short.
fn secured(rights: &[(&str, Operation, Resource<'_>)]) -> Node {
    let node = start_node(&[
        ("KLAMM__LISTENERS__HTTP__AUTHENTICATION", "none,plain"),
        ("KLAMM__LISTENERS__HTTP__PLAIN_WITHOUT_TLS", "true"),
        ("KLAMM__SECURITY__AUTHORIZATION", "acls"),
        ("KLAMM__SECURITY__SUPER_USERS", "User:ANONYMOUS"),
    ]);
    let mut wire = wire(&node);
    for (user, operation, resource) in rights {
        create_user(&mut wire, user, PASSWORD);
        let creations = vec![(&Acl::allow(Principal::user(user), *operation, *resource)).into()];
        assert!(
            wire.call::<create_acls::Api>(&create_acls::Request { creations })
                .results[0]
                .error_code
                .is_ok()
        );
    }
    node
}

fn request_as(node: &Node, user: &str, method: &str, path: &str, body: &Value) -> (u16, String) {
    let login = format!(
        "Authorization: Basic {}",
        BASE64_STANDARD.encode(format!("{user}:{PASSWORD}"))
    );
    http::request_with(node.http, method, path, &[&login], &body.to_string()).unwrap()
}

#[test]
fn a_connector_belongs_to_the_user_who_has_configured_it() {
    let node = secured(&[
        ("alice", Operation::Write, Resource::CLUSTER),
        ("alice", Operation::All, Resource::topic("lines")),
        ("bob", Operation::Write, Resource::CLUSTER),
        ("viewer", Operation::DescribeConfigs, Resource::CLUSTER),
        ("admin", Operation::Alter, Resource::CLUSTER),
        ("app", Operation::All, Resource::topic("*")),
    ]);
    append(node.data_dir().join("files/input"), "1\n");
    let config = file_source("input", "lines");
    let status = |user, method, path: &str| request_as(&node, user, method, path, &config).0;
    assert_eq!(
        ["app", "viewer", "alice"].map(|user| status(user, "PUT", "/connectors/a/config")),
        [403, 403, 201]
    );
    assert_eq!(Connect::of(&node).await_texts("lines", 1), ["1"]);
    for path in [
        "",
        "/config",
        "/status",
        "/tasks",
        "/tasks/0/status",
        "/topics",
        "/offsets",
    ] {
        let statuses = ["app", "bob", "viewer", "admin", "alice"]
            .map(|user| status(user, "GET", &format!("/connectors/a{path}")));
        assert_eq!(statuses, [403, 403, 200, 200, 200], "{path}");
    }
    let lists =
        ["bob", "viewer"].map(|user| request_as(&node, user, "GET", "/connectors", &Value::Null).1);
    assert_eq!(lists, ["[]", r#"["a"]"#]);
    let changes = [
        "PUT config",
        "PATCH config",
        "PUT pause",
        "PUT resume",
        "POST restart",
        "POST tasks/0/restart",
        "PUT topics/reset",
        "PUT stop",
        "DELETE offsets",
        "DELETE ",
    ];
    for (method, path) in changes.map(|it| it.split_once(' ').unwrap()) {
        let statuses = ["app", "viewer", "bob"]
            .map(|user| status(user, method, &format!("/connectors/a/{path}")));
        assert_eq!(statuses, [403; 3], "{method} {path}");
    }

    // A validation would use her stored passwords.
    let (path, named) = (
        "/connector-plugins/FileStreamSource/config/validate",
        with(config.clone(), "name", "a"),
    );
    assert_eq!(
        ["bob", "alice"].map(|user| request_as(&node, user, "PUT", path, &named).0),
        [403, 200]
    );

    // The tasks keep Alice's rights, which the administrator lacks.
    assert_eq!(
        status("admin", "POST", "/connectors/a/tasks/0/restart"),
        204
    );
    append(node.data_dir().join("files/input"), "2\n");
    assert_eq!(Connect::of(&node).await_texts("lines", 2), ["1", "2"]);
    assert_eq!(status("admin", "DELETE", "/connectors/a"), 204);
}

#[test]
fn a_broker_whose_clients_need_a_login_offers_no_connectors_without_one() {
    let mut node = start_node(&[
        ("KLAMM__LISTENERS__NATIVE__AUTHENTICATION", "scram"),
        ("KLAMM__LISTENERS__KAFKA__AUTHENTICATION", "scram"),
    ]);
    for path in ["/connectors", "/connector-plugins"] {
        let (status, answer) = http::get(node.http, path);
        assert!(
            status == 403 && answer.contains("connect.allow_anonymous"),
            "{answer}"
        );
    }
    assert_eq!(http::get(node.http, "/"), (200, "{}".into()));
    node.configure(&[("KLAMM__CONNECT__ALLOW_ANONYMOUS", "true")]);
    node.kill_and_restart();
    assert_eq!(
        Connect::of(&node).ok("GET", "/connectors", &Value::Null),
        json!([])
    );
}

#[test]
fn not_even_a_super_user_creates_reads_or_writes_the_internal_topics() {
    let node = secured(&[]);
    let (mut wire, topics) = (wire(&node), [CONNECT_TOPIC, CONNECT_OFFSETS_TOPIC]);
    for topic in [CONNECT_TOPIC, CONNECT_OFFSETS_TOPIC, "_klamm.connect"] {
        assert_eq!(
            wire.try_create_topic(topic, 1, &[]).error_code,
            ErrorCode::InvalidTopicException
        );
    }
    append(node.data_dir().join("files/input"), "1\n");
    Connect::of(&node).start("a", &file_source("input", "lines"));
    for topic in topics {
        assert!(wire.topic(topic).is_internal);
        assert_eq!(
            wire.fetch(topic, 0, 0).error_code,
            ErrorCode::TopicAuthorizationFailed
        );
        let written = wire
            .try_produce(topic, 0, -1, batches::batch(&["forged"]))
            .unwrap();
        assert_eq!(written.error_code, ErrorCode::TopicAuthorizationFailed);
        assert_eq!(wire.delete_topic(topic), ErrorCode::InvalidTopicException);
    }
}

#[test]
fn secrets_are_used_but_never_shown() {
    const FROM_VARIABLE: &str = "hidden-host.localhost";
    let node = start_node(&[
        ("RUST_LOG", "klamm_worker=debug"),
        ("KLAMM__AUDIT__ENABLED", "true"),
        ("KLAMM__CONNECT__SECRET_VARIABLES", "REGISTRY_*"),
        ("KLAMM__CONNECT__HOSTS", "registry.localhost"),
        ("REGISTRY_HOST", FROM_VARIABLE),
    ]);
    let connect = Connect::of(&node);
    append(node.data_dir().join("files/input"), "1\n");
    let port = free_address().rsplit(':').next().unwrap().to_owned();
    let config = json!({
        "connector.class": "FileStreamSource", "file": "input", "topic": "lines",
        "value.converter": "io.confluent.connect.avro.AvroConverter",
        "value.converter.schema.registry.url": format!("http://${{env:REGISTRY_HOST}}:{port}"),
        "value.converter.basic.auth.credentials.source": "USER_INFO",
        "value.converter.basic.auth.user.info": format!("alice:{PASSWORD}"),
    });
    let mut seen = vec![connect.ok("PUT", "/connectors/a/config", &config)];
    // The sandbox's refusal names the host.
    assert!(
        connect
            .await_failure("a")
            .contains("connecting to [hidden]:")
    );

    let shown = connect.ok("GET", "/connectors/a/config", &Value::Null);
    assert_eq!(shown["value.converter.basic.auth.user.info"], "[hidden]");
    let edited = with(shown.clone(), "batch.size", 5);
    let validation = connect.ok(
        "PUT",
        "/connector-plugins/FileStreamSource/config/validate",
        &edited,
    );
    assert_eq!(validation["error_count"], 0);
    seen.extend([
        validation,
        connect.ok("PUT", "/connectors/a/config", &edited),
    ]);
    let path = "/connector-plugins/FileStreamSource/config/validate";
    seen.push(connect.ok("PUT", path, &config));
    let elsewhere = json!({ "value.converter.schema.registry.url": format!("http://registry.localhost:{port}") });
    let (status, refusal) = connect.request("PATCH", "/connectors/a/config", &elsewhere);
    assert!(
        status == 400 && refusal.to_string().contains("send the password again"),
        "{refusal}"
    );

    let misplaced = json!({ "transforms": "t", "transforms.t.type": "org.apache.kafka.connect.transforms.Cast$Value", "transforms.t.spec": "${env:REGISTRY_HOST}" });
    let (_, refusal) = connect.request("PATCH", "/connectors/a/config", &misplaced);
    assert!(refusal.to_string().contains("[hidden]"), "{refusal}");

    connect.await_failure("a");
    for path in [
        "/connectors?expand=info&expand=status",
        "/connectors/a",
        "/connectors/a/tasks",
    ] {
        seen.push(connect.ok("GET", path, &Value::Null));
    }
    connect.ok("DELETE", "/connectors/a", &Value::Null);
    eventually("the audit has its topic", || {
        wire(&node).topic("__klamm_audit").error_code.is_ok()
    });
    let audit = connect.read_until("__klamm_audit", |events| {
        events
            .iter()
            .any(|it| it.text().contains("delete_connector"))
    });
    seen.extend(audit.iter().map(|event| event.json()));
    let seen = format!("{} {}", Value::from(seen), node.log());
    for expected in ["create_connector", "alter_connector", "task a-0 failed"] {
        assert!(seen.contains(expected), "{expected}: {seen}");
    }
    assert!(
        !seen.contains(PASSWORD) && !seen.contains(FROM_VARIABLE),
        "{seen}"
    );
}

#[test]
fn a_later_user_of_the_same_name_owns_nothing() {
    let node = secured(&[
        ("alice", Operation::Write, Resource::CLUSTER),
        ("alice", Operation::All, Resource::topic("lines")),
    ]);
    let status = |method| {
        request_as(
            &node,
            "alice",
            method,
            "/connectors/a/config",
            &file_source("input", "lines"),
        )
        .0
    };
    assert_eq!(status("PUT"), 201);
    assert!(
        Connect::of(&node)
            .klamm(&["user", "delete", "alice", "--keep-acls"])
            .status()
            .unwrap()
            .success()
    );
    create_user(&mut wire(&node), "alice", PASSWORD);
    assert_eq!(
        request_as(&node, "alice", "GET", "/connectors", &Value::Null),
        (200, "[]".into())
    );
    assert_eq!(status("PATCH"), 403);
}

#[test]
fn configs_that_would_reach_others_or_stall_the_node_are_refused() {
    let node = start_node(&[]);
    let (connect, config) = (Connect::of(&node), file_source("input", "lines"));
    let refusal = |name: &str, config: &Value| {
        let (status, answer) =
            connect.request("PUT", &format!("/connectors/{name}/config"), config);
        assert_eq!(status, 400, "{answer}");
        answer.to_string()
    };
    assert!(refusal("a%20", &config).contains("end with a space"));
    let many_keys = (0..1_000).fold(config.clone(), |all, key| with(all, &key.to_string(), 1));
    assert!(refusal("a", &many_keys).contains("more than 1000 keys"));
    assert!(
        refusal("a", &with(config.clone(), "transforms", "t,".repeat(100)))
            .contains("more than 100 transforms")
    );
    append(node.data_dir().join("files/names"), "topic=lines\n");
    assert!(refusal("a", &with(config.clone(), "topic", "${file:names:topic}")).contains("names"));

    connect.apply("a", &config);
    let mirror = connect
        .klamm(&[
            "topic",
            "alter",
            CONNECT_TOPIC,
            "--config",
            "klamm.mirror.source=x",
        ])
        .output()
        .unwrap();
    assert!(
        String::from_utf8_lossy(&mirror.stderr).contains("can't be a mirror"),
        "{mirror:?}"
    );
}
