//! Records to JSON and back.

use prost_reflect::prost::encoding::bytes;
use prost_reflect::{DynamicMessage, SerializeOptions};

use super::{parse, proto3};

const EVENT: &str = r#"import "google/protobuf/any.proto"; import "google/protobuf/timestamp.proto";
    message Event { int32 id = 1; repeated google.protobuf.Any details = 2; google.protobuf.Timestamp at = 3; }"#;

/// A field with a length.
fn field(number: u32, data: &[u8]) -> Vec<u8> {
    let mut encoded = Vec::new();
    bytes::encode(number, &data.to_vec(), &mut encoded);
    encoded
}

fn detail(name: &str, data: &[u8]) -> Vec<u8> {
    field(
        2,
        &[field(1, format!("t/{name}").as_bytes()), field(2, data)].concat(),
    )
}

#[test]
fn a_value_without_a_json_form_does_not_hide_the_others() {
    let data = [
        b"\0\x08\x07".to_vec(),
        detail("shop.Unknown", b"abc"),
        detail("Event", b"\x08\x01"),
        detail("Event", b"\xff"),
        field(3, b"\x08\x80\x80\x80\x80\x80\x20"),
    ];
    let expected = concat!(
        r#"{"id":7,"details":[{"@type":"t/shop.Unknown","value":"YWJj"},"#,
        r#"{"@type":"t/Event","id":1,"details":[]},{"@type":"t/Event","value":"/w=="}],"#,
        r#""at":{"seconds":"1099511627776","nanos":0}}"#
    );
    assert_eq!(
        parse(&proto3(EVENT)).decode(&data.concat()).unwrap(),
        expected
    );
}

#[test]
fn values_of_any_within_each_other_are_unpacked_only_so_far() {
    let nested = (0..3_000).fold(Vec::new(), |inner, _| detail("Event", &inner));
    let json = parse(&proto3(EVENT)).decode(&[&[0], &*nested].concat());
    assert_eq!(json.unwrap().matches("@type").count(), 32);
}

#[test]
fn the_json_is_that_of_the_library() {
    let schema = parse(
        r#"import "google/protobuf/any.proto"; import "google/protobuf/struct.proto";
        import "google/protobuf/duration.proto";
        message M {
          optional bool b = 1; optional sint32 i = 2; optional uint64 long_one = 3; repeated float f = 4;
          repeated double d = 5; optional string s = 6; optional bytes raw = 7; repeated E e = 8;
          map<int64, E> m = 9; optional M inner = 10; optional int32 absent = 11;
          repeated google.protobuf.Any any = 12; optional google.protobuf.Struct free = 13;
          optional google.protobuf.NullValue nothing = 14;
          extensions 100 to 200;
        }
        enum E { A = 1; } extend M { optional int32 more = 100; }"#,
    );
    let json = r#"{"b":true,"i":-1,"longOne":"18446744073709551615","f":[0.1,"NaN"],"d":[1e300,"-Infinity"],
        "s":"\"{","raw":"/w==","e":["A",5],"m":{"-3":"A"},"inner":{},"free":{"a":[null,1.5]},"nothing":null,"[more]":2,
        "any":[{"@type":"type.googleapis.com/M","i":1},{"@type":"type.googleapis.com/google.protobuf.Duration","value":"1.5s"}]}"#;
    let data = schema.encode(json).unwrap();
    let (descriptor, message) = schema.split(&data).unwrap();
    let mut expected = serde_json::Serializer::new(Vec::new());
    let options = SerializeOptions::new().skip_default_fields(false);
    let message = DynamicMessage::decode(descriptor, message).unwrap();
    message
        .serialize_with_options(&mut expected, &options)
        .unwrap();
    assert_eq!(
        schema.decode(&data),
        Ok(String::from_utf8(expected.into_inner()).unwrap())
    );
}

#[test]
fn a_number_with_many_digits_becomes_the_nearest_double() {
    let schema = parse("message M { optional double d = 1; }");
    let data = schema.encode(r#"{"d":0.9215686321258545}"#).unwrap();
    assert!(data.ends_with(&0.9215686321258545_f64.to_le_bytes()));
}

#[test]
fn a_value_that_does_not_fit_is_refused_with_its_field() {
    let schema = parse(
        "message Order { repeated Item items = 1; }
         message Item { required int32 count = 1; optional float weight = 2; }",
    );
    for (json, message, place) in [
        (
            r#"{"items":[{"count":1},{"count":"x"}]}"#,
            "invalid digit",
            "/items/1/count",
        ),
        (
            r#"{"items":[{"count":1.5}]}"#,
            "expected integer",
            "/items/0/count",
        ),
        (
            r#"{"items":[{"count":1,"weight":1e39}]}"#,
            "out of range",
            "/items/0/weight",
        ),
        (r#"{"items":[{"cuont":1}]}"#, "'cuont'", "/items/0"),
        (
            r#"{"items":[{}]}"#,
            "the required field Item.count is missing",
            "Item",
        ),
        (r#"{"items":"#, "EOF", "line 1, column 9"),
    ] {
        let error = schema.encode(json).expect_err(json);
        assert!(error.message.contains(message), "{error}");
        assert_eq!(error.place, place, "{error}");
    }
}

#[test]
fn a_number_that_would_be_rounded_or_clamped_is_refused() {
    let schema = super::parse(&super::proto3(
        "message M { uint64 u = 1; repeated int64 i = 2; map<string, float> f = 3; M m = 4; }",
    ));
    let encode = |json| super::super::json::encode(&schema.message(&[0]).unwrap(), json);
    for (json, place) in [
        (r#"{"u": 18446744073709551616}"#, "/u"),
        (r#"{"i": [1, -9223372036854775809]}"#, "/i/1"),
        (r#"{"m": {"i": [9007199254740993.0]}}"#, "/m/i/0"),
        (r#"{"f": {"k": "1e40"}}"#, "/f/k"),
    ] {
        let error = encode(json).unwrap_err().to_string();
        assert!(error.contains(&format!("(at {place})")), "{json}: {error}");
    }
    encode(r#"{"u": 18446744073709551615, "i": [1e3], "f": {"k": "Infinity"}}"#).unwrap();
}
