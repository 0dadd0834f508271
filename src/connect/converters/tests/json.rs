//! What the comparison with Java doesn't show: limits, caches, and values that don't match their schemas.

use super::*;
use crate::fault::DEPTH_MAX;

fn errors(description: &str, part: Part) -> String {
    Error::from(try_converter(description, part, None).err().unwrap()).to_string()
}

#[test]
fn a_config_error_names_the_key_and_the_allowed_values() {
    for (description, expected) in [
        (
            "Json;decimal.format=hex",
            "decimal.format: must be one of: BASE64, NUMERIC",
        ),
        (
            "Json;schema.enable=false",
            "schema.enable: unknown key; did you mean schemas.enable?",
        ),
        (
            r#"Json;schema.content={"type":"int"}"#,
            "schema.content: the type \"int\" isn't one of: boolean, int8",
        ),
        (
            "String;converter.encoding=klingon",
            "converter.encoding: must be a character set such as UTF-8",
        ),
        (
            "SimpleHeader",
            ": must be one of: org.apache.kafka.connect.json.JsonConverter",
        ),
    ] {
        let errors = errors(description, Part::Value);
        assert!(errors.starts_with(expected), "{errors}");
    }
    assert!(!errors("Avro", Part::Header).contains("Avro"));
    converter("String;schemas.enable=false;schema.registry.url=http://127.0.0.1:8081");
}

#[test]
fn a_converter_and_its_futures_can_be_sent() {
    fn is_send(_: impl Send) {}
    let mut json = converter("Json");
    is_send(json.encode(TOPIC, &Data::default(), &mut Vec::new()));
    is_send(json.decode(TOPIC, None));
    assert_eq!(json.class(), "org.apache.kafka.connect.json.JsonConverter");
    is_send(json);
}

#[tokio::test]
async fn a_known_schema_is_not_parsed_again() {
    let mut json = converter("Json");
    let mut records = Vec::new();
    for name in ["b", "a", "ab", "c"] {
        let bytes = encode(
            &mut json,
            &record(name, [("id", of(Type::Int8), 1_i8.into())]),
        )
        .await;
        let bytes = bytes.unwrap().unwrap();
        records.push((
            decode(&mut json, &bytes).await.unwrap().schema.unwrap(),
            bytes,
            name,
        ));
    }
    for (first, bytes, name) in records {
        let again = decode(&mut json, bytes).await.unwrap().schema.unwrap();
        assert_eq!(again.name(), Some(name));
        assert!(std::ptr::eq(first.kind(), again.kind()));
    }
}

#[tokio::test]
async fn the_cache_of_schemas_is_bounded() {
    let mut json = converter("Json");
    let envelope =
        |version| format!(r#"{{"schema":{{"type":"int8","version":{version}}},"payload":1}}"#);
    let first = decode(&mut json, envelope(0))
        .await
        .unwrap()
        .schema
        .unwrap();
    for version in 1..3000 {
        let schema = decode(&mut json, envelope(version))
            .await
            .unwrap()
            .schema
            .unwrap();
        assert_eq!(schema.version(), Some(version));
    }
    let again = decode(&mut json, envelope(0))
        .await
        .unwrap()
        .schema
        .unwrap();
    assert!(!std::ptr::eq(first.kind(), again.kind()));
}

#[tokio::test]
async fn nesting_is_bounded() {
    let (mut plain, mut json) = (converter("Json;schemas.enable=false"), converter("Json"));
    let nested = |depth: usize| r#"{"a":"#.repeat(depth) + "1" + &"}".repeat(depth);
    assert_eq!(
        plain_json(&decode(&mut plain, nested(DEPTH_MAX)).await.unwrap()),
        nested(DEPTH_MAX)
    );
    let error = data_error(decode(&mut plain, nested(100_000)).await);
    assert!(
        error.ends_with("…: the nesting is deeper than 200 levels"),
        "{error}"
    );

    let envelope = |depth: usize| {
        let schema =
            r#"{"type":"array","items":"#.repeat(depth) + r#"{"type":"int8"}"# + &"}".repeat(depth);
        format!(
            r#"{{"schema":{schema},"payload":{}1{}}}"#,
            "[".repeat(depth),
            "]".repeat(depth)
        )
    };
    let deepest = decode(&mut json, envelope(DEPTH_MAX - 2)).await.unwrap();
    assert_eq!(round_trip(&mut json, &deepest).await, deepest);
    assert!(data_error(decode(&mut json, envelope(100_000)).await).contains("200 levels"));
}

#[tokio::test]
async fn missing_fields_and_defaults_do_not_expand_without_bound() {
    let fields =
        (0..1000).map(|index| format!(r#"{{"field":"f{index}","type":"int8","optional":true}}"#));
    let wide = format!(
        r#"{{"type":"struct","fields":[{}]}}"#,
        Vec::from_iter(fields).join(",")
    );
    let long = format!(r#"{{"type":"string","default":"{}"}}"#, "a".repeat(32_000));
    for (schema, item) in [(wide, "{}"), (long, "null")] {
        let items = vec![item; 2000].join(",");
        let record =
            format!(r#"{{"schema":{{"type":"array","items":{schema}}},"payload":[{items}]}}"#);
        let read = decode(&mut converter("Json"), record).await.map(drop);
        assert!(data_error(read).ends_with("too many values for its size"));
    }
}

#[tokio::test]
async fn no_beginning_of_a_record_is_read_as_a_record() {
    let mut json = converter("Json");
    let bytes = encode(&mut json, &order()).await.unwrap().unwrap();
    assert_eq!(decode(&mut json, &bytes).await, Ok(order()));
    for length in 0..bytes.len() {
        data_error(decode(&mut json, &bytes[..length]).await);
    }
}

#[tokio::test]
async fn the_usual_mistakes_get_a_hint() {
    let mut json = converter("Json");
    assert!(
        data_error(decode(&mut json, r#"{"id":1}"#).await).ends_with("set schemas.enable=false")
    );
    assert!(data_error(decode(&mut json, b"\0\0\0\0\x01\x02").await).contains("AvroConverter"));
}

#[tokio::test]
async fn a_value_that_does_not_match_its_schema_is_not_written() {
    let mut json = converter("Json");
    for (schema, value, expected) in [
        (
            of(Type::Int32),
            1_i64.into(),
            "field a: the schema says INT32, but the value is an int64",
        ),
        (
            of(Type::String),
            Value::Null,
            "field a: a required value is null or missing",
        ),
        (
            Schema::decimal(1),
            decimal("0.25"),
            "field a: a decimal with scale 2 doesn't fit scale 1",
        ),
        (
            of(Type::Array(of(Type::Int8))),
            vec![1_i8.into(), true.into()].into(),
            "field a[1]: the schema says INT8, but the value is a boolean",
        ),
        (
            order().schema.unwrap(),
            record("Other", []).value,
            "field a: the struct has other fields than its schema",
        ),
    ] {
        assert_eq!(
            data_error(encode(&mut json, &record("Row", [("a", schema, value)])).await),
            expected
        );
    }
    let bytes = Data::schemaless(Bytes::from("a"));
    assert_eq!(
        data_error(encode(&mut converter("String"), &bytes).await),
        "bytes can't be written as text"
    );
}

#[test]
fn plain_json_keeps_null_and_has_both_forms_of_decimals() {
    let unit = of(Type::String).optional().with_default("kg");
    let data = record(
        "Row",
        [
            ("price", Schema::decimal(2), decimal("12.50")),
            ("unit", unit, Value::Null),
        ],
    );
    assert_eq!(plain_json(&data), r#"{"price":12.50,"unit":null}"#);
    let mut json = Vec::new();
    crate::write_json_base64(&data, &mut json).unwrap();
    assert_eq!(json, br#"{"price":"BOI=","unit":null}"#);
}

/// The schema of an array whose default has 2^`levels` structs.
fn doubling_default(levels: usize) -> String {
    (0..levels).fold(r#""type":"int8","optional":true"#.into(), |inner, _| {
        let items = format!(r#"{{"type":"struct","fields":[{{"field":"a",{inner}}}]}}"#);
        format!(r#""type":"array","items":{items},"default":[{{}},{{}}]"#)
    })
}

#[tokio::test]
async fn the_defaults_of_a_schema_are_no_larger_than_its_text() {
    let envelope = |levels| {
        format!(
            r#"{{"schema":{{{}}},"payload":[]}}"#,
            doubling_default(levels)
        )
    };
    let mut json = converter("Json");
    decode(&mut json, envelope(3)).await.unwrap();
    let read = decode(&mut json, envelope(14)).await.map(drop);
    assert!(data_error(read).ends_with("too many values for its size"));
}

/// A sink would write each of these as gigabytes.
#[tokio::test]
async fn long_names_and_large_exponents_count_as_values() {
    let name = "a".repeat(100_000);
    let named = format!(
        r#"{{"type":"struct","fields":[{{"field":"{name}","type":"int8","optional":true}}]}}"#
    );
    let decimal = r#"{"type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}}"#;
    for (schema, item) in [(&*named, "{}"), (decimal, "1e149999")] {
        let items = vec![item; 20_000].join(",");
        let record =
            format!(r#"{{"schema":{{"type":"array","items":{schema}}},"payload":[{items}]}}"#);
        let read = decode(&mut converter("Json"), record).await.map(drop);
        assert!(data_error(read).ends_with("too many values for its size"));
    }
}

#[tokio::test]
async fn a_wide_struct_is_read_in_any_order() {
    let fields = (0..1000).map(|index| format!(r#"{{"field":"f{index}","type":"int32"}}"#));
    let members = (0..1000)
        .rev()
        .map(|index| format!(r#""f{index}":{index}"#));
    let record = format!(
        r#"{{"payload":{{{}}},"schema":{{"type":"struct","fields":[{}]}}}}"#,
        Vec::from_iter(members).join(","),
        Vec::from_iter(fields).join(",")
    );
    let data = decode(&mut converter("Json"), record).await.unwrap();
    let expected = Struct::new(&data.schema.unwrap(), (0..1000).map(Value::Int32).collect());
    assert_eq!(data.value, expected.into());
}

#[tokio::test]
async fn the_cache_tells_apart_defaults_of_zero_and_minus_zero() {
    let mut json = converter("Json");
    for (default, text) in [(0.0, "0.0"), (-0.0, "-0.0")] {
        let data = Data::new(&of(Type::Float64).with_default(default), 1.0);
        let bytes = encode(&mut json, &data).await.unwrap().unwrap();
        assert!(bytes.ends_with(format!(r#":{text}}},"payload":1.0}}"#).as_bytes()));
    }
}

/// The caches of transforms and sinks compare them. Each level must not double the time.
#[tokio::test]
async fn schemas_with_nested_defaults_can_be_compared() {
    let schema = (0..60).fold(r#""type":"int8","default":1"#.into(), |inner: String, _| {
        format!(r#""type":"struct","fields":[{{"field":"a",{inner}}}],"default":{{}}"#)
    });
    let envelope = format!(r#"{{"schema":{{{schema}}},"payload":null}}"#);
    let first = decode(&mut converter("Json"), &envelope).await.unwrap();
    let second = decode(&mut converter("Json"), &envelope).await.unwrap();
    assert!(first.schema == second.schema);
}

#[tokio::test]
async fn numbers_without_a_schema_keep_their_digits() {
    let mut json = converter("Json;schemas.enable=false");
    let kept = "[169299987.35345112,12.50,100000000.5,0.1,-0.0,7,92233720368547758070,1.00000000000000000001E-30]";
    for (read, written) in [(kept, kept), ("[1e3,1.5e-9]", "[1000.0,1.5E-9]")] {
        let data = decode(&mut json, read).await.unwrap();
        assert_eq!(encode(&mut json, &data).await.unwrap().unwrap(), written);
    }
    let price = decode(&mut json, "12.50").await.unwrap();
    let double = encode(&mut converter("Double"), &price).await.unwrap();
    assert_eq!(double.unwrap(), 12.5f64.to_be_bytes()[..]);
}
