//! Binary keys and values can be queried, and streams pass on keys and tombstones unchanged.

use klamm::client::ProducerRecord;
use klamm::record::Header;

use crate::server::Server;

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn a_stream_keeps_keys_with_a_schema_and_tombstones() {
    let server = Server::start();
    server.create("t", 1);
    server.write_file("key.avsc", r#""long""#);
    server
        .klamm(&["schema", "register", "t-key", "key.avsc"], "")
        .stdout();
    let with_key = |key: &'static [u8]| ProducerRecord::to("t").key(key);
    let id_in_header = [Header {
        key: "__key_schema_id",
        value: Some(b"\0\0\0\0\x01"),
    }];
    server.write([
        with_key(b"\0\0\0\0\x01\x02").value(br#"{"n":1}"#),
        with_key(b"\0\0\0\0\x01\x04").value(br#"{"n":2}"#),
        with_key(b"\0\0\0\0\x01\x02"),
        with_key(b"\x06")
            .value(br#"{"n":3}"#)
            .headers(&id_in_header),
    ]);
    server.run(
        "CREATE STREAM copied AS SELECT * FROM t; CREATE STREAM filtered AS SELECT * FROM t WHERE \
         _key <> '7'",
    );
    let _worker = server.worker("state");
    for topic in ["copied", "filtered"] {
        server.await_rows(&format!("SELECT count(*) FROM {topic}"), &["4"]);
        assert_eq!(
            server.rows(&format!("SELECT _key, n FROM latest({topic}) ORDER BY n")),
            ["2,2", "3,3"]
        );
        assert_eq!(server.consume(topic)[1]["key"], 2);
    }
}

#[test]
#[ignore = "needs `cargo build -p klamm-sql`"]
fn kafkas_serdes_and_message_pack_are_filtered_and_joined() {
    let server = Server::start();
    let [id, count] = [200_i64, 7].map(i64::to_be_bytes);
    server.create("counts", 1);
    server.create("users", 1);
    server.write([
        ProducerRecord::to("counts").key(&id).value(&count),
        // {"id": 200, "name": "Ana"}
        ProducerRecord::to("users").value(b"\x82\xa2id\xcc\xc8\xa4name\xa3Ana"),
    ]);
    let counts = "records(counts, key => 'long', value => 'LONG') c";
    let join = format!(
        "SELECT name, c._value + 1 AS n FROM {counts} JOIN records(users, value => 'messagepack') \
         u ON c._key = u.id"
    );
    assert_eq!(server.rows(&join), ["Ana,8"]);
    server.run(&format!(
        "CREATE STREAM joined AS {join}; CREATE STREAM large AS SELECT _key, _value AS n FROM \
         {counts} WHERE _key > 99"
    ));
    let _worker = server.worker("state");
    server.await_rows("SELECT * FROM joined", &["Ana,8"]);
    server.await_rows(
        "SELECT _key, n FROM latest(large, key => 'hex')",
        &["00000000000000c8,7"],
    );
    server
        .sql(&["SELECT * FROM records(counts, value => 'integer')"])
        .assert_refused(&["offset 0", "integer"]);
}
