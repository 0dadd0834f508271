//! The schema registry of a single broker.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};

use klamm::client::{Client, ProducerRecord};
use klamm::model::{ErrorCode, Offset};
use klamm_harness::batches::batch;
use klamm_harness::http::{http_address, register_schema, request};
use klamm_harness::requests::ACKS_ALL;
use klamm_harness::{Broker, Setup, WAIT_MAX, eventually};
use serde_json::{Value, json};

struct Registry {
    broker: Broker,
    address: SocketAddr,
}

impl Registry {
    fn start(setup: &Setup) -> Registry {
        let broker = setup.start();
        let address = http_address(&broker);
        let registry = Registry { broker, address };
        eventually("the registry answers", || {
            registry.call("GET", "/subjects", None).0 == 200
        });
        registry
    }

    fn call(&self, method: &str, path: &str, body: Option<Value>) -> (u16, Value) {
        let body = body.map_or(String::new(), |body| body.to_string());
        let (status, answer) = request(self.address, method, path, &body).unwrap();
        (status, serde_json::from_str(&answer).unwrap_or(Value::Null))
    }

    /// Sends a request line and headers. Returns the answer's head, in lower case, and its body.
    fn exchange(&self, line: &str, headers: &str) -> (String, String) {
        let mut stream = TcpStream::connect(self.address).unwrap();
        stream.set_read_timeout(Some(WAIT_MAX)).unwrap();
        let request = format!("{line} HTTP/1.1\r\nConnection: close\r\n{headers}\r\n");
        stream.write_all(request.as_bytes()).unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).unwrap();
        let (head, body) = answer.split_once("\r\n\r\n").unwrap();
        (head.to_lowercase(), body.to_owned())
    }

    fn register(&self, subject: &str, schema: &Value) -> (u16, Value) {
        let body = json!({ "schema": schema.to_string() });
        self.call("POST", &format!("/subjects/{subject}/versions"), Some(body))
    }
}

fn order(fields: Value) -> Value {
    json!({ "type": "record", "name": "Order", "fields": fields })
}

#[test]
fn schemas_are_registered_checked_and_kept_over_a_restart() {
    let setup = Setup::new();
    let registry = Registry::start(&setup);
    let first = order(json!([{ "name": "id", "type": "long" }]));
    let second = order(json!([
        { "name": "id", "type": "long" },
        { "name": "note", "type": "string", "default": "" },
    ]));
    let (status, registered) = registry.register("orders-value", &first);
    assert_eq!((status, &registered["id"]), (200, &json!(1)));
    assert_eq!(registry.register("orders-value", &first).1["id"], 1);
    assert_eq!(registry.register("orders-value", &second).1["id"], 2);
    let incompatible = order(json!([{ "name": "id", "type": "string" }]));
    let (status, refused) = registry.register("orders-value", &incompatible);
    assert_eq!(
        (status, &refused["error_code"]),
        (409, &json!(409)),
        "{refused}"
    );
    registry.broker.stop();

    let registry = Registry::start(&setup);
    let (_, versions) = registry.call("GET", "/subjects/orders-value/versions", None);
    assert_eq!(versions, json!([1, 2]));
    let (_, schema) = registry.call("GET", "/schemas/ids/2", None);
    assert_eq!(
        schema["schema"]
            .as_str()
            .map(serde_json::from_str::<Value>)
            .unwrap()
            .unwrap(),
        second
    );
    assert_eq!(
        registry.call("GET", "/schemas/ids/3", None).1["error_code"],
        40403
    );
}

#[test]
fn each_format_is_understood_and_bad_schemas_are_refused_with_their_place() {
    let registry = Registry::start(&Setup::new());
    for (schema_type, schema) in [
        (
            "JSON",
            r#"{"type": "object", "properties": {"id": {"type": "integer"}}}"#,
        ),
        (
            "PROTOBUF",
            "syntax = \"proto3\"; message Order { int64 id = 1; }",
        ),
    ] {
        let body = json!({ "schema": schema, "schemaType": schema_type });
        let path = format!("/subjects/{schema_type}/versions");
        let (status, answer) = registry.call("POST", &path, Some(body));
        assert_eq!(status, 200, "{answer}");
    }
    let unknown = order(json!([{ "name": "id", "type": "lnog" }]));
    let (status, refused) = registry.register("orders", &unknown);
    assert_eq!((status, &refused["error_code"]), (422, &json!(42201)));
    let message = refused["message"].as_str().unwrap();
    assert!(
        message.contains("lnog") && message.contains("/fields/0"),
        "{message}"
    );
}

/// As behind a port mapping, or with no native listener at all.
#[test]
fn the_registry_does_not_depend_on_the_native_listener() {
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let unreachable = format!("\"{}\"", silent.local_addr().unwrap());
    for setup in [
        Setup::new().with("listeners.native.advertised", unreachable),
        Setup::new().with("listeners.native.enabled", false),
    ] {
        let registry = Registry::start(&setup);
        let (status, answer) = registry.register("orders", &json!("long"));
        assert_eq!((status, &answer["id"]), (200, &json!(1)), "{answer}");
    }
}

/// The records that delete the versions are larger than a batch.
#[test]
fn a_subject_with_many_versions_can_be_deleted_for_good() {
    let setup = Setup::new().with("log.message_max_bytes", 2048);
    let registry = Registry::start(&setup);
    let any = json!({ "compatibility": "NONE" });
    assert_eq!(registry.call("PUT", "/config", Some(any)).0, 200);
    let numbers: Vec<u32> = (1..=40).collect();
    for size in &numbers {
        let schema = json!({ "type": "fixed", "name": "F", "size": size });
        assert_eq!(registry.register("orders", &schema).0, 200);
    }
    for path in ["/subjects/orders", "/subjects/orders?permanent=true"] {
        let deleted = registry.call("DELETE", path, None);
        assert_eq!(deleted, (200, json!(numbers)), "{path}");
    }
    let left = registry.call("GET", "/subjects?deleted=true", None);
    assert_eq!(left, (200, json!([])));
}

#[tokio::test]
async fn the_registry_starts_again_when_its_topic_is_deleted() {
    let registry = Registry::start(&Setup::new());
    registry.register("old", &json!("long"));
    let address = registry.broker.address.to_string();
    let admin = Client::connect(address.as_str()).await.unwrap().admin();
    let id = admin.describe_topic("_schemas").await.unwrap().id;
    admin.delete_internal_topic("_schemas", id).await.unwrap();
    eventually("the schemas are forgotten", || {
        registry.call("GET", "/subjects", None).1 == json!([])
    });
    let (status, answer) = registry.register("new", &json!("string"));
    assert_eq!(status, 200, "{answer}");
    assert_eq!(registry.call("GET", "/subjects", None).1, json!(["new"]));
}

#[test]
fn the_registry_starts_when_needed_after_its_idle_services_were_killed() {
    let broker = Setup::new().start();
    let mut wire = broker.connect();
    wire.kill_service("schema_replay");
    wire.kill_service("schema_writer");
    let prefix = register_schema(http_address(&broker), "orders", r#""long""#);
    assert_eq!(prefix, [0, 0, 0, 0, 1]);
}

#[test]
fn a_change_waits_for_the_replay_and_the_writer_to_restart() {
    let registry = Registry::start(&Setup::new());
    let mut wire = registry.broker.connect();
    registry.register("first", &json!("long"));
    for (id, service, schema) in [(2, "schema_writer", "int"), (3, "schema_replay", "string")] {
        assert!(wire.inject("service", service, "panic", 0).is_ok());
        let (status, answer) = registry.register(service, &json!(schema));
        assert_eq!((status, &answer["id"]), (200, &json!(id)), "{answer}");
        assert_eq!(wire.actor("service", service).restarts, 1);
    }
    let subjects = registry.call("GET", "/subjects", None).1;
    assert_eq!(subjects, json!(["first", "schema_replay", "schema_writer"]));
}

/// The new topic has the same end offset as the old one, so only its id shows that the state is out of date.
#[tokio::test]
async fn a_topic_that_is_replaced_while_the_replay_is_down_is_not_confused_with_the_old_one() {
    let registry = Registry::start(&Setup::new());
    let mut wire = registry.broker.connect();
    wire.create_topic(
        "orders",
        1,
        &[("confluent.value.schema.validation", "true")],
    );
    registry.register("orders-value", &json!("null"));
    let address = registry.broker.address.to_string();
    let client = Client::connect(address.as_str()).await.unwrap();
    let id = client.admin().describe_topic("_schemas").await.unwrap().id;

    assert!(
        wire.inject("service", "schema_replay", "stall", 2000)
            .is_ok()
    );
    client
        .admin()
        .delete_internal_topic("_schemas", id)
        .await
        .unwrap();
    wire.create_topic("_schemas", 1, &[]);
    let key = br#"{"keytype":"SCHEMA","subject":"orders-value","version":7,"magic":1}"#;
    let value = br#"{"subject":"orders-value","version":7,"id":2,"schema":"\"null\""}"#;
    let record = ProducerRecord::to("_schemas").key(key).value(value);
    client
        .appender("_schemas", 0)
        .append(Offset(0), &[record])
        .await
        .unwrap();

    let versions = registry.call("GET", "/subjects/orders-value/versions", None);
    assert_eq!(versions, (200, json!([7])));
    wire.kill_service("schema_replay");
    for (id, code) in [(1, ErrorCode::InvalidRecord), (2, ErrorCode::None)] {
        let produced = wire.produce("orders", 0, ACKS_ALL, batch(&[[0, 0, 0, 0, id]]));
        assert_eq!(produced.error_code, code, "schema {id}");
    }
}

#[tokio::test]
async fn a_topic_in_confluents_format_is_read_in_full_and_in_order() {
    let registry = Registry::start(&Setup::new());
    registry.broker.connect().create_topic("_schemas", 1, &[]);
    let key = |n| format!(r#"{{"keytype":"SCHEMA","subject":"s","version":{n},"magic":1}}"#);
    let value = |n| {
        let schema = json!({ "type": "fixed", "name": "F", "size": n }).to_string();
        json!({ "subject": "s", "version": n, "id": n, "schema": schema, "deleted": false })
    };
    let mut written: Vec<_> = (1..=500)
        .map(|n| (key(n), Some(value(n).to_string())))
        .collect();
    written.push((key(1), None));
    let records = written.iter().map(|(key, value)| ProducerRecord {
        value: value.as_deref().map(str::as_bytes),
        ..ProducerRecord::to("_schemas").key(key.as_bytes())
    });
    let records: Vec<_> = records.collect();
    let address = registry.broker.address.to_string();
    let client = Client::connect(address.as_str()).await.unwrap();
    client
        .appender("_schemas", 0)
        .append(Offset(0), &records)
        .await
        .unwrap();
    let versions = registry.call("GET", "/subjects/s/versions", None).1;
    assert_eq!(versions, json!((2..=500).collect::<Vec<_>>()));
}

#[test]
fn methods_and_headers_work_as_in_confluents_registry() {
    let registry = Registry::start(&Setup::new());
    let json = "Accept: text/html, application/json;q=0.5\r\n";
    for (line, headers, status, header, has_body) in [
        ("HEAD /subjects", "", 200, "content-length: 2", false),
        ("HEAD /subjects/a/versions", "", 404, "v1+json", false),
        (
            "OPTIONS /subjects",
            "",
            200,
            "allow: get, head, options",
            false,
        ),
        (
            "GET /subjects/a",
            "",
            405,
            "allow: post, delete, options",
            true,
        ),
        (
            "GET /subjects",
            json,
            200,
            "content-type: application/json",
            true,
        ),
    ] {
        let (head, body) = registry.exchange(line, headers);
        assert!(
            head.starts_with(&format!("http/1.1 {status}")),
            "{line}: {head}"
        );
        assert!(head.contains(header), "{line}: {head}");
        assert_eq!(!body.is_empty(), has_body, "{line}: {body}");
    }
}

#[test]
fn a_request_that_takes_too_long_gets_an_error_in_json() {
    let registry = Registry::start(&Setup::new().with("listeners.http.timeout_ms", 1000));
    let (_, body) = registry.exchange("POST /subjects/a/versions", "Content-Length: 10\r\n");
    let error: Value = serde_json::from_str(&body).expect(&body);
    assert_eq!(error["error_code"], 503);
}

#[test]
fn what_confluents_registry_accepts_is_registered() {
    let registry = Registry::start(&Setup::new());
    let protobuf = |text: &str| json!({"schemaType": "PROTOBUF", "schema": text});
    let mut importing = protobuf(r#"import "lib/dep.proto"; message M { optional Dep d = 1; }"#);
    importing["references"] = json!([{"name": "dep.proto", "subject": "dep", "version": 1}]);
    let alike = protobuf("message M { optional string user_id=1; optional string userId=2; }");
    let entity = json!({"entityPath": "M.d", "entityType": "sr_field"});
    let tags = json!({"tagsToAdd": [{"schemaEntity": entity, "tags": ["PII"]}]});
    let requests = [
        ("dep/versions", protobuf("message Dep {}").to_string()),
        ("importing/versions", importing.to_string()),
        ("alike/versions", alike.to_string()),
        (
            "marked/versions",
            format!("\u{feff}{}", protobuf("message M {}")),
        ),
        ("importing/versions/1/tags", tags.to_string()),
    ];
    let answers = requests.map(|(path, body)| {
        request(
            registry.address,
            "POST",
            &format!("/subjects/{path}"),
            &body,
        )
        .unwrap()
    });
    assert!(answers.iter().all(|it| it.0 == 200), "{answers:#?}");
}
