//! `INSERT INTO`, and results in each format as the input of other queries.

use serde_json::json;

use crate::server::Server;

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn values_become_records_in_the_topics_format() {
    let server = Server::start();
    server.create("plain", 1);
    server.run(
        "INSERT INTO plain (_key, n, city) VALUES ('a', 1, 'Os''lo'), ('b', 2, NULL); INSERT INTO \
         plain (_key, _value) VALUES ('b', NULL)",
    );
    assert_eq!(server.rows("SELECT * FROM latest(plain)"), ["1,Os'lo"]);

    server.run(
        "INSERT INTO plain (n, t) VALUES ('30', now()); INSERT INTO plain (n, t) VALUES (100, \
         '2000-01-02 10:00')",
    );
    assert_eq!(
        server.rows("SELECT max(n), min(t) FROM plain"),
        ["100,2000-01-02T10:00:00Z"]
    );
    server
        .sql(&["INSERT INTO plain (n) VALUES (true)"])
        .assert_refused(&["BIGINT"]);

    server
        .sql(&["INSERT INTO plain (code) VALUES ('007'), (1)"])
        .assert_refused(&["both text and numbers"]);
    let exact = "INSERT INTO plain (x) VALUES (-123456789012345678.91), (1); SELECT min(_value \
                 ->> 'x') FROM plain";
    assert!(server.run(exact).contains("-123456789012345678.91"));

    server.create("typed", 1);
    let schema = r#"{"type": "record", "name": "R", "fields": [{"name": "n", "type": "int"}]}"#;
    server.send_encoded("typed", "r.avsc", schema, &json!({"n": 1}));
    server
        .sql(&["INSERT INTO typed VALUES (2); INSERT INTO typed (N) VALUES (3), (NULL)"])
        .assert_refused(&["row 2"]);
    assert_eq!(server.rows("SELECT n FROM typed"), ["1", "2"]);
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn several_queries_write_one_stream_and_tables_read_it_in_each_format() {
    let server = Server::start();
    server.fill("web", &[r#"{"city":"Oslo","n":1}"#]);
    server.fill("shop", &[r#"{"n":2,"city":"Oslo"}"#]);
    server.run(
        "CREATE STREAM sales WITH (format = json, key = city) AS SELECT * FROM web; PAUSE sales;
         INSERT INTO sales SELECT * FROM shop;
         CREATE TABLE by_city WITH (format = protobuf, key = city) AS SELECT city, sum(n) AS n \
         FROM sales GROUP BY city;
         CREATE TABLE by_sum WITH (format = json, key = n) AS SELECT * FROM by_city",
    );
    for (statement, reason) in [
        ("INSERT INTO sales SELECT * FROM shop", "already"),
        (
            "INSERT INTO sales SELECT * FROM records(by_sum)",
            "its own results",
        ),
        (
            "INSERT INTO sales SELECT n, city FROM shop",
            "another order",
        ),
        ("INSERT INTO sales (n) SELECT n * 0.5 FROM shop", "BIGINT"),
        ("INSERT INTO sales VALUES ('Bonn', 1)", "its input"),
        ("DROP QUERY sales DELETE TOPIC", "first drop"),
    ] {
        server.sql(&[statement]).assert_refused(&[reason]);
    }
    let _worker = server.worker("state");
    server.await_rows("SELECT * FROM by_sum", &["Oslo,2"]);
    // The other query's records must not pass for its own.
    server.run("RESUME sales");
    server.await_rows("SELECT * FROM by_sum", &["Oslo,3"]);
    assert_eq!(
        server.objects("SELECT _key FROM by_city"),
        [json!({"_key": r#"{"city":"Oslo"}"#})]
    );
    let bytes = "SELECT _value FROM latest(by_sum, value => 'string')";
    assert_eq!(
        server.objects(bytes),
        [json!({"_value": r#"{"city":"Oslo","n":3}"#})]
    );
    assert!(
        server
            .sql(&["DROP QUERY by_city"])
            .stderr()
            .contains("by_sum reads its result")
    );

    server.send("web", &[r#"{"city":"Bonn","n":1.5,"gift":true}"#]);
    server.await_rows(
        "SELECT * FROM sales ORDER BY n",
        &["Oslo,1.0,", "Bonn,1.5,true", "Oslo,2.0,"],
    );
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn an_insert_writes_times_as_the_schema_of_its_stream_declares() {
    let server = Server::start();
    server.fill("t", &[r#"{"instant":"2026-07-01T02:00:00Z"}"#]);
    server.run(
        "CREATE STREAM times WITH (format = json) AS SELECT instant AS seen FROM t;
         INSERT INTO times SELECT instant AT TIME ZONE 'Europe/Oslo' AS seen FROM t",
    );
    let _worker = server.worker("state");
    server.await_rows(
        "SELECT _value ->> 'seen' FROM times ORDER BY 1",
        &["2026-07-01T02:00:00Z", "2026-07-01T04:00:00Z"],
    );
}
