//! The mapping to and from Protobuf.

use super::random::Random;
use super::server::Server;
use super::*;
use klamm_schema::protobuf::ProtobufSchema;

/// What the converter reads of a record that another producer wrote, and that record.
async fn read(
    server: &Server,
    settings: &str,
    schema: &str,
    json: &str,
) -> (Result<Data>, Vec<u8>) {
    let message = ProtobufSchema::parse(schema, &[])
        .unwrap()
        .encode(json)
        .unwrap();
    let bytes = [server.register("Protobuf", schema), message].concat();
    (
        decode(
            &mut server.converter(&format!("Protobuf{settings}")),
            &bytes,
        )
        .await,
        bytes,
    )
}

/// Whether Protobuf can tell all of its values apart. It has no nested lists, and null is an empty list.
pub fn has_exact_form(schema: &Schema, is_in_list: bool) -> bool {
    match schema.kind() {
        Type::Array(_) | Type::Map(..) if is_in_list || schema.is_optional() => false,
        Type::Array(items) => !items.is_optional() && has_exact_form(items, true),
        Type::Map(_, values) => has_exact_form(values, true),
        _ => schema
            .fields()
            .iter()
            .all(|field| has_exact_form(&field.schema, false)),
    }
}

#[tokio::test]
async fn the_schema_has_confluents_types() {
    let server = Server::new();
    let mut protobuf = server.converter("Protobuf");
    let bytes = encode(&mut protobuf, &order()).await.unwrap().unwrap();
    let expected = r#"syntax = "proto3"; package shop;
        import "confluent/type/decimal.proto"; import "google/type/date.proto"; import "google/protobuf/timestamp.proto";
        message Order {
          int64 id = 1;
          int32 count = 2 [(confluent.field_meta) = { params: [{ key: "connect.type", value: "int16" }] }];
          confluent.type.Decimal price = 3 [(confluent.field_meta) = { params: [{ key: "scale", value: "2" }] }];
          google.type.Date day = 4; google.protobuf.Timestamp at = 5; string note = 6; repeated string tags = 7;
          repeated ConnectDefault1Entry sizes = 8; Address billing = 9; Address delivery = 10;
          message ConnectDefault1Entry { int32 key = 1; double value = 2; }
          message Address { string city = 1; }
        }"#;
    assert_eq!(
        server.schema_of(&bytes),
        ProtobufSchema::parse(expected, &[]).unwrap().text()
    );
    let read = decode(&mut protobuf, bytes).await.unwrap();
    assert_eq!(
        plain_json(&read),
        plain_json(&order()).replace(r#""note":null"#, r#""note":"""#)
    );
    assert_eq!(read.value.get("count"), Some(&Value::Int16(-3)));
    assert_eq!(
        read.schema.unwrap().fields()[2].schema.parameter("scale"),
        Some("2")
    );
}

#[tokio::test]
async fn random_records_come_back_and_have_the_librarys_bytes() {
    let server = Server::new();
    let records = (0..).map(|seed| (seed, Random::new(seed).record()));
    for (seed, data) in records
        .filter(|(_, data)| has_exact_form(data.schema.as_ref().unwrap(), false))
        .take(100)
    {
        let nulls = if seed % 2 == 0 { "optional" } else { "wrapper" };
        let mut protobuf = server.converter(&format!(
            "Protobuf;ignore.default.for.nullables=true;{nulls}.for.nullables=true"
        ));
        let bytes = encode(&mut protobuf, &data).await.unwrap().unwrap();
        assert_eq!(
            plain_json(&decode(&mut protobuf, &bytes).await.unwrap()),
            plain_json(&data),
            "seed {seed}"
        );
        let library = ProtobufSchema::parse(&server.schema_of(&bytes), &[]).unwrap();
        assert_eq!(
            library
                .encode(&library.decode(&bytes[5..]).unwrap())
                .unwrap(),
            bytes[5..],
            "seed {seed}"
        );
    }
}

#[tokio::test]
async fn a_primitive_is_a_wrapper() {
    let mut protobuf = Server::new().converter("Protobuf");
    let text = Data::new(&of(Type::String), "a");
    assert_eq!(
        encode(&mut protobuf, &text).await.unwrap().unwrap()[5..],
        [2, 14, 10, 1, b'a']
    );
    for data in [text, Data::new(&of(Type::Int64), 0_i64)] {
        assert_eq!(round_trip(&mut protobuf, &data).await.value, data.value);
    }
}

#[tokio::test]
async fn oneofs_enums_and_maps_are_read_and_written_again() {
    let schema = r#"syntax = "proto3"; package shop;
        message Pay {
          sint32 delta = 4; State state = 1; map<string, uint32> unit_counts = 2; repeated fixed64 ids = 3;
          oneof by { string iban = 6; int32 card = 5; }
          optional bool is_late = 7;
          enum State { OPEN = 0; PAID = 1; }
        }"#;
    let json = r#"{"delta":-1,"state":"PAID","unit_counts":{"a":4294967295},"ids":[1,2],"card":0}"#;
    let server = Server::new();
    let (data, bytes) = read(&server, "", schema, json).await;
    let data = data.unwrap();
    let rest =
        r#""delta":-1,"state":"PAID","unit_counts":{"a":4294967295},"ids":[1,2],"is_late":null}"#;
    assert_eq!(
        plain_json(&data),
        format!(r#"{{"by_0":{{"iban":null,"card":0}},{rest}"#)
    );
    assert_eq!(
        encode(&mut server.converter_for("Protobuf", schema), &data)
            .await
            .unwrap()
            .unwrap(),
        bytes
    );
    let mut generating = server.converter("Protobuf;optional.for.nullables=true");
    assert_eq!(
        plain_json(&round_trip(&mut generating, &data).await),
        plain_json(&data)
    );

    let flat = read(
        &server,
        ";flatten.unions=true;int.for.enums=true",
        schema,
        json,
    )
    .await
    .0
    .unwrap();
    assert_eq!(
        plain_json(&flat),
        format!(
            r#"{{"iban":null,"card":0,{}"#,
            rest.replace(r#""PAID""#, "1")
        )
    );
    let too_large = read(&server, "", schema, r#"{"ids":["9223372036854775808"]}"#)
        .await
        .0;
    assert_eq!(
        data_error(too_large),
        "field ids[0]: the number doesn't fit INT64"
    );
}

#[tokio::test]
async fn what_a_message_cannot_hold_is_refused() {
    let server = Server::new();
    let schema = r#"syntax = "proto3"; message Row { uint32 id = 1; repeated string tags = 2; oneof by { bool a = 3; bool b = 4; } }"#;
    let mut protobuf = server.converter_for("Protobuf", schema);
    let flag = |name| (name, of(Type::Boolean), false.into());
    let tags = of(Type::Array(of(Type::String).optional()));
    for (data, expected) in [
        (
            record("Row", [("id", of(Type::Int32), (-1).into())]),
            "field id: the number doesn't fit uint32",
        ),
        (
            record("Row", [flag("id")]),
            "field id: BOOLEAN can't be written as the Protobuf schema's uint32",
        ),
        (
            record("Row", [flag("other")]),
            "field other: the Protobuf schema lacks it",
        ),
        (
            record("Row", [flag("a"), flag("b")]),
            "field b: another member of its oneof is set too",
        ),
        (
            record("Row", [("tags", tags, vec![Value::Null].into())]),
            "field tags[0]: an array in Protobuf can't hold null",
        ),
    ] {
        assert_eq!(data_error(encode(&mut protobuf, &data).await), expected);
    }
    let odd = record("Row", [flag("a = 1; bool b")]);
    assert!(
        data_error(encode(&mut server.converter("Protobuf"), &odd).await)
            .ends_with("scrub.invalid.names=true")
    );
}

#[tokio::test]
async fn recursive_messages_are_read() {
    let schema = r#"syntax = "proto3"; import "google/protobuf/struct.proto"; message Row { google.protobuf.Struct free = 1; }"#;
    let (data, _) = read(
        &Server::new(),
        "",
        schema,
        r#"{"free":{"a":[{"b":"deep"}]}}"#,
    )
    .await;
    assert!(plain_json(&data.unwrap()).contains(r#""string_value":"deep""#));
}

#[tokio::test]
async fn empty_messages_do_not_expand_without_bound() {
    let fields = String::from_iter((1..=1000).map(|tag| format!("bool f{tag} = {tag};")));
    let schema = format!(
        r#"syntax = "proto3"; message Row {{ repeated Wide all = 1; }} message Wide {{ {fields} }}"#
    );
    let server = Server::new();
    let record = [
        server.register("Protobuf", &schema),
        vec![0],
        [10, 0].repeat(1100),
    ]
    .concat();
    let read = decode(&mut server.converter("Protobuf"), record)
        .await
        .map(drop);
    assert!(data_error(read).ends_with("too many values for its size"));
}

#[tokio::test]
async fn entries_with_a_repeated_value_are_no_map() {
    let schema = r#"syntax = "proto3"; message Row { repeated LogEntry log = 1; }
        message LogEntry { string key = 1; repeated int32 value = 2; }"#;
    let json = r#"{"log":[{"key":"a","value":[1]},{"key":"a","value":[2]}]}"#;
    let (data, _) = read(&Server::new(), "", schema, json).await;
    assert_eq!(plain_json(&data.unwrap()), json);
}

#[tokio::test]
async fn each_record_is_read_as_the_message_that_it_names() {
    let server = Server::new();
    let schema = r#"syntax = "proto3"; message A { int32 a = 1; } message B { bool b = 1; }"#;
    let (prefix, mut protobuf) = (
        server.register("Protobuf", schema),
        server.converter("Protobuf"),
    );
    for (path, json) in [(&[0][..], r#"{"a":1}"#), (&[2, 2], r#"{"b":true}"#)].repeat(2) {
        let data = decode(&mut protobuf, [&prefix, path, &[8, 1]].concat()).await;
        assert_eq!(plain_json(&data.unwrap()), json);
    }
    let error = data_error(decode(&mut protobuf, prefix).await);
    assert!(error.ends_with("valid message indexes"), "{error}");
}
