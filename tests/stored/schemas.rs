//! Schemas of all formats, a reference, a deleted subject, and a subject's compatibility level.

use serde_json::{Value, json};

use crate::Subject;
use crate::fixture::Release;
use crate::server::Server;

pub const SUBJECT: Subject = Subject {
    since: Release(0, 2, 0),
    write,
    check,
    resume,
};

const MONEY: &str = "syntax = 'proto3'; message Money { int64 cents = 1; }";
const BILL: &str = "syntax = 'proto3'; import 'money.proto'; message Bill { Money sum = 1; }";

fn order(fields: Value) -> Value {
    let schema = json!({"type": "record", "name": "Order", "fields": fields});
    json!({"schema": schema.to_string()})
}

/// The subject, version and registration of the schemas with the ids 1, 2 and so on.
fn schemas() -> [(&'static str, i64, Value); 5] {
    let id = json!({"name": "id", "type": "long"});
    let note = json!({"name": "note", "type": "string", "default": ""});
    let click = json!({"schemaType": "JSON", "schema": r#"{"type":"object"}"#});
    let money = json!({"schemaType": "PROTOBUF", "schema": MONEY});
    let references = json!([{"name": "money.proto", "subject": "money", "version": 1}]);
    let bill = json!({"schemaType": "PROTOBUF", "schema": BILL, "references": references});
    [
        ("order", 1, order(json!([id]))),
        ("order", 2, order(json!([id, note]))),
        ("click", 1, click),
        ("money", 1, money),
        ("bill", 1, bill),
    ]
}

/// The id of the deleted subject's schema.
const DELETED_ID: i64 = 6;

fn register(server: &Server, subject: &str, schema: &Value) -> (u16, Value) {
    let path = format!("/subjects/{subject}/versions");
    server.connect().request("POST", &path, schema)
}

fn write(server: &Server) {
    for (id, (subject, _, schema)) in (1..).zip(schemas()) {
        let (_, answer) = register(server, subject, &schema);
        assert_eq!(answer["id"], id, "{answer}");
    }
    let (_, answer) = register(server, "deleted", &json!({"schema": r#""string""#}));
    assert_eq!(answer["id"], DELETED_ID, "{answer}");
    let http = server.connect();
    http.ok("DELETE", "/subjects/deleted", &Value::Null);
    http.ok("PUT", "/config/order", &json!({"compatibility": "FULL"}));
}

fn check(server: &Server) {
    let http = server.connect();
    for (id, (subject, version, schema)) in (1..).zip(schemas()) {
        let found = http.ok("POST", &format!("/subjects/{subject}"), &schema);
        assert!(found["id"] == id && found["version"] == version, "{found}");
    }
    let get = |path: &str| http.request("GET", path, &Value::Null);
    assert_eq!(get("/subjects/deleted/versions").0, 404);
    let (_, deleted) = get(&format!("/schemas/ids/{DELETED_ID}"));
    assert_eq!(deleted["schema"], r#""string""#);
    assert_eq!(get("/config/order").1["compatibilityLevel"], "FULL");
}

fn resume(server: &Server) {
    // The default level would allow it to drop a field without a default.
    let (status, answer) = register(server, "order", &order(json!([])));
    assert_eq!(status, 409, "{answer}");
    let (_, answer) = register(server, "new", &json!({"schema": r#""long""#}));
    assert!(answer["id"].as_i64() > Some(DELETED_ID), "{answer}");
}
