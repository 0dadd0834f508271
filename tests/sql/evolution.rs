//! Queries give the same results before and after a compatible change of the schema.

use serde_json::{Value, json};

use crate::formats::avro;
use crate::server::Server;

/// Writes 10 as `amt`, creates two running sums, and writes 5 with each later version. The last one calls it `total`.
fn sum_across(file: &str, versions: [String; 3]) -> Server {
    let server = Server::start();
    let send =
        |index: usize, value: Value| server.send_encoded("t", file, &versions[index], &value);
    server.create("t", 1);
    // Like a query of release 0.3.0, this one doesn't know which version it reads.
    server.run("CREATE TABLE declared AS SELECT sum(amt) AS s FROM t AS t (amt BIGINT)");
    send(0, json!({"amt": 10}));
    server.run("CREATE TABLE running AS SELECT sum(amt) AS s FROM t");
    let _worker = server.worker("state");
    server.await_rows("SELECT s FROM running", &["10"]);
    send(1, json!({"amount": 5}));
    send(2, json!({"total": 5, "count": 3}));
    assert_eq!(
        server.rows("SELECT sum(amt), sum(amount), sum(total) FROM t"),
        ["20,20,20"]
    );
    server.await_rows("SELECT * FROM running, declared", &["20,20"]);
    server
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn a_field_of_protobuf_is_its_number() {
    let versions = [
        "int32 amt = 1;",
        "int64 amount = 1;",
        "int64 total = 1; int32 count = 2;",
    ];
    let server = sum_across(
        "a.proto",
        versions.map(|it| format!("syntax = 'proto3'; message Row {{ {it} }}")),
    );
    assert_eq!(server.rows("SELECT * FROM t"), ["10,0", "5,0", "5,3"]);
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn a_field_of_avro_has_its_aliases_and_its_default() {
    let versions = [
        json!([{"name": "amt", "type": "int"}]),
        json!([{"name": "amount", "type": "long", "aliases": ["amt"]}]),
        json!([{"name": "count", "type": "int", "default": 1}, {"name": "total", "type": ["null", "long"], "aliases": ["amount"]}]),
    ];
    let server = sum_across("a.avsc", versions.map(avro));
    assert_eq!(server.rows("SELECT * FROM t"), ["1,10", "1,5", "3,5"]);
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn a_message_of_another_subject_is_not_a_version() {
    let server = Server::start();
    let [order, user] = [("orders", "amount"), ("users", "age")].map(|(package, field)| {
        format!("syntax = 'proto3'; package {package}; message Created {{ int32 {field} = 1; }}")
    });
    server.create("t", 1);
    server.send_encoded("t", "a.proto", &order, &json!({"amount": 10}));
    server.write_file("b.proto", &user);
    server
        .klamm(&["schema", "register", "users.Created", "b.proto"], "")
        .stdout();
    server.send("t", &["\0\0\0\0\x02\0\x08\x07"]);
    assert_eq!(server.rows("SELECT sum(amount), sum(age) FROM t"), ["10,7"]);
}
