//! The mapping to and from JSON Schema.

use serde_json::json;

use super::random::Random;
use super::server::Server;
use super::*;

async fn read(schema: serde_json::Value, json: &str) -> Result<Data> {
    let server = Server::new();
    let prefix = server.register("JsonSchema", &schema.to_string());
    decode(
        &mut server.converter("JsonSchema"),
        [&prefix, json.as_bytes()].concat(),
    )
    .await
}

#[tokio::test]
async fn the_schema_has_confluents_keywords() {
    let server = Server::new();
    let bytes = encode(&mut server.converter("JsonSchema"), &order())
        .await
        .unwrap()
        .unwrap();
    let expected = concat!(
        r#"{"id":7,"count":-3,"price":"BOI=","day":20000,"at":1700000000123,"note":null,"tags":["a","b"],"#,
        r#""sizes":[{"key":1,"value":0.5}],"billing":{"city":"Zürich"},"delivery":null}"#,
    );
    assert_eq!(&bytes[5..], expected.as_bytes());
    let schema: serde_json::Value = serde_json::from_str(&server.schema_of(&bytes)).unwrap();
    let properties = &schema["properties"];
    assert_eq!(schema["title"], "shop.Order");
    assert_eq!(
        properties["count"],
        json!({ "type": "integer", "connect.index": 1, "connect.type": "int16" })
    );
    assert_eq!(
        properties["note"],
        json!({ "connect.index": 5, "oneOf": [{ "type": "null" }, { "type": "string" }] })
    );
    let price = json!({
        "type": "string", "title": "org.apache.kafka.connect.data.Decimal", "connect.index": 2, "connect.version": 1,
        "connect.type": "bytes", "connect.parameters": { "scale": "2" },
    });
    assert_eq!(properties["price"], price);
}

#[tokio::test]
async fn random_records_are_valid_and_come_back_with_their_schemas() {
    let server = Server::new();
    for seed in 0..300 {
        let mut random = Random::new(seed);
        let (data, decimals) = (random.record(), random.pick(&["base64", "numeric"]));
        let description = format!(
            "JsonSchema;ignore.default.for.nullables=true;json.fail.invalid.schema=true;decimal.format={decimals}"
        );
        let read = round_trip(&mut server.converter(&description), &data).await;
        assert_eq!(plain_json(&read), plain_json(&data), "seed {seed}");
        let (read, written) = (read.schema.unwrap(), data.schema.unwrap());
        assert_eq!(
            (read.name(), read.kind()),
            (written.name(), written.kind()),
            "seed {seed}"
        );
    }
}

#[tokio::test]
async fn schemas_as_people_write_them_are_read() {
    let schema = json!({
        "$defs": { "Base": { "properties": { "id": { "type": "integer" } }, "required": ["id"] } },
        "allOf": [{ "$ref": "#/$defs/Base" }],
        "properties": {
            "a": { "type": ["string", "null"] },
            "b": { "enum": ["x", "y"], "default": "x" },
            "c": { "type": "object", "additionalProperties": { "type": "number" } },
            "d": { "type": "object" },
            "e": { "type": "array" },
            "f": { "type": "boolean" },
        },
    });
    let data = read(
        schema.clone(),
        r#"{"id":1,"a":"z","c":{"k":1},"d":{"free": [1]},"e":[1,"2"]}"#,
    )
    .await
    .unwrap();
    let expected = r#"{"a":"z","b":"x","c":{"k":1.0},"d":"{\"free\": [1]}","e":["1","\"2\""],"f":null,"id":1}"#;
    assert_eq!(plain_json(&data), expected);
    let again = encode(&mut Server::new().converter("JsonSchema"), &data)
        .await
        .unwrap()
        .unwrap();
    assert_eq!(
        &again[5..],
        br#"{"a":"z","b":"x","c":{"k":1.0},"d":{"free": [1]},"e":[1,"2"],"f":null,"id":1}"#
    );
    assert_eq!(
        data_error(read(schema, "{}").await),
        "field id: a required value is null or missing"
    );
}

#[tokio::test]
async fn a_union_takes_the_member_that_keeps_the_most() {
    let object = |kind: &str, field: &str| json!({ "properties": { "kind": { "const": kind }, field: { "type": "integer" } } });
    let members = [
        json!({ "type": "integer" }),
        json!({ "type": "number" }),
        object("a", "x"),
        object("b", "x"),
        object("b", "y"),
    ];
    for (json, member) in [
        ("1", 0),
        ("1.5", 1),
        (r#"{"kind":"a","x":1}"#, 2),
        (r#"{"kind":"b","x":1}"#, 3),
        (r#"{"kind":"b","y":1}"#, 4),
    ] {
        let data = read(json!({ "anyOf": members }), json).await.unwrap();
        assert!(
            !data
                .value
                .get(&format!("io.confluent.connect.json.OneOf.field.{member}"))
                .unwrap()
                .is_null(),
            "{json}"
        );
        let again = encode(&mut Server::new().converter("JsonSchema"), &data)
            .await
            .unwrap()
            .unwrap();
        assert_eq!(&again[5..], json.as_bytes());
    }
    assert_eq!(
        data_error(read(json!({ "anyOf": members }), "true").await),
        "the value fits no member of the union"
    );
}

#[tokio::test]
async fn a_recursive_schema_is_read_to_a_depth() {
    let schema = json!({ "type": "object", "properties": { "next": { "$ref": "#" } } });
    let list = |length: usize| r#"{"next":"#.repeat(length) + "null" + &"}".repeat(length);
    assert_eq!(
        plain_json(&read(schema.clone(), &list(32)).await.unwrap()),
        list(32)
    );
    assert!(
        data_error(read(schema, &list(33)).await)
            .contains("a recursive type is nested more deeply")
    );
}

#[tokio::test]
async fn json_is_validated_against_a_chosen_schema() {
    let server = Server::new();
    let mut converter = server.converter_for(
        "JsonSchema",
        r#"{"properties":{"id":{"type":"integer","minimum":1}}}"#,
    );
    let row = |id: i64| Data::schemaless(Value::Map(vec![("id".into(), id.into())]));
    assert_eq!(
        plain_json(&round_trip(&mut converter, &row(1)).await),
        r#"{"id":1}"#
    );
    assert!(data_error(encode(&mut converter, &row(0)).await).ends_with("(at /id)"));
    assert!(
        data_error(encode(&mut server.converter("JsonSchema"), &row(1)).await)
            .contains("use.latest.version=true")
    );
}

#[tokio::test]
async fn nested_objects_decide_between_the_members_of_a_union() {
    let object = |field: &str| json!({ "properties": { "detail": { "properties": { field: { "type": "integer" } } } } });
    let data = read(
        json!({ "oneOf": [object("x"), object("y")] }),
        r#"{"detail":{"y":1}}"#,
    )
    .await;
    assert!(plain_json(&data.unwrap()).ends_with(r#"field.1":{"detail":{"y":1}}}"#));
}

#[tokio::test]
async fn the_type_may_be_in_any_member_of_all_of() {
    let schema = json!({ "allOf": [{ "minLength": 1 }, { "type": "string" }] });
    assert_eq!(read(schema, r#""a""#).await.unwrap().value, "a".into());
}

#[tokio::test]
async fn a_missing_member_gets_its_default_even_if_nulls_are_kept() {
    let server = Server::new();
    let unit = json!({ "type": ["string", "null"], "default": "kg" });
    let schema = json!({ "properties": { "missing": unit, "null": unit } });
    let prefix = server.register("JsonSchema", &schema.to_string());
    let mut converter = server.converter("JsonSchema;ignore.default.for.nullables=true");
    let data = decode(&mut converter, [&prefix[..], br#"{"null":null}"#].concat()).await;
    assert_eq!(
        plain_json(&data.unwrap()),
        r#"{"missing":"kg","null":null}"#
    );
}

#[tokio::test]
async fn a_decimal_is_not_written_for_a_schema_with_another_scale() {
    let server = Server::new();
    let row = |scale, text| record("Row", [("price", Schema::decimal(scale), decimal(text))]);
    round_trip(&mut server.converter("JsonSchema"), &row(2, "1.25")).await;
    let mut latest =
        server.converter("JsonSchema;auto.register.schemas=false;use.latest.version=true");
    assert_eq!(
        data_error(encode(&mut latest, &row(3, "1.250")).await),
        "field price: the decimal has scale 3, but the JSON schema says 2"
    );
}
