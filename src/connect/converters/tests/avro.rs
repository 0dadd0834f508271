//! The mapping to and from Avro.

use super::random::Random;
use super::server::Server;
use super::*;
use crate::{AvroEncoder, AvroOptions};
use klamm_schema::AvroJson;
use klamm_schema::avro::AvroSchema;

/// What the converter reads of a record that another producer wrote, and that record.
async fn read(server: &Server, schema: &str, json: &str) -> (Result<Data>, Vec<u8>) {
    let datum = AvroSchema::parse(schema, &[])
        .unwrap()
        .encode(json, AvroJson::Standard)
        .unwrap();
    let bytes = [server.register("Avro", schema), datum].concat();
    (decode(&mut server.converter("Avro"), &bytes).await, bytes)
}

fn schema_text(schema: &Schema, options: AvroOptions) -> String {
    AvroEncoder::new(Some(schema), options)
        .unwrap()
        .schema_text()
        .into()
}

#[test]
fn the_schema_has_confluents_properties_in_its_order() {
    let expected = concat!(
        r#"{"type":"record","name":"Order","namespace":"shop","fields":[{"name":"id","type":"long"},"#,
        r#"{"name":"count","type":{"type":"int","connect.type":"int16"}},"#,
        r#"{"name":"price","type":{"type":"bytes","scale":2,"precision":64,"connect.version":1,"#,
        r#""connect.parameters":{"scale":"2"},"connect.name":"org.apache.kafka.connect.data.Decimal","logicalType":"decimal"}},"#,
        r#"{"name":"day","type":{"type":"int","connect.version":1,"#,
        r#""connect.name":"org.apache.kafka.connect.data.Date","logicalType":"date"}},"#,
        r#"{"name":"at","type":{"type":"long","connect.version":1,"#,
        r#""connect.name":"org.apache.kafka.connect.data.Timestamp","logicalType":"timestamp-millis"}},"#,
        r#"{"name":"note","type":["null","string"],"default":null},{"name":"tags","type":{"type":"array","items":"string"}},"#,
        r#"{"name":"sizes","type":{"type":"array","items":{"type":"record","name":"MapEntry","namespace":"io.confluent.connect.avro","#,
        r#""fields":[{"name":"key","type":"int"},{"name":"value","type":"double"}]}}},"#,
        r#"{"name":"billing","type":["null",{"type":"record","name":"Address","fields":[{"name":"city","type":"string"}],"#,
        r#""connect.name":"shop.Address"}],"default":null},"#,
        r#"{"name":"delivery","type":["null","Address"],"default":null}],"connect.name":"shop.Order"}"#,
    );
    assert_eq!(
        schema_text(&order().schema.unwrap(), AvroOptions::default()),
        expected
    );

    let unnamed = Schema::of_struct([Field::new(
        "unit",
        of(Type::String).optional().with_default("kg"),
    )]);
    let expected = concat!(
        r#"{"type":"record","name":"ConnectDefault","namespace":"io.confluent.connect.avro","fields":["#,
        r#"{"name":"unit","type":[{"type":"string","connect.default":"kg"},"null"],"default":"kg"}]}"#,
    );
    assert_eq!(schema_text(&unnamed, AvroOptions::default()), expected);
    let bare = AvroOptions {
        has_metadata: false,
        ..AvroOptions::default()
    };
    assert!(!schema_text(&order().schema.unwrap(), bare).contains("\"connect."));
}

#[tokio::test]
async fn random_records_come_back_with_their_schemas() {
    let mut avro = Server::new().converter("Avro;ignore.default.for.nullables=true");
    for seed in 0..300 {
        let data = Random::new(seed).record();
        let read = round_trip(&mut avro, &data).await;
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
async fn null_becomes_the_default_unless_that_is_switched_off() {
    let data = record(
        "Row",
        [(
            "unit",
            of(Type::String).optional().with_default("kg"),
            Value::Null,
        )],
    );
    assert_eq!(
        plain_json(&round_trip(&mut Server::new().converter("Avro"), &data).await),
        r#"{"unit":"kg"}"#
    );
}

#[tokio::test]
async fn primitives_and_schemaless_data_come_back() {
    let mut avro = Server::new().converter("Avro");
    let bytes = Data::new(&of(Type::Bytes), Bytes::from(vec![7; 200]));
    assert_eq!(
        encode(&mut avro, &bytes).await.unwrap().unwrap()[5..],
        [7; 200]
    );
    let schemaless =
        Data::schemaless(crate::read_json(r#"{"a":[1,2.5,null,true],"b":"c"}"#.into()).unwrap());
    for data in [
        bytes,
        Data::new(&of(Type::String).optional(), "a"),
        Data::new(&Schema::decimal(2), decimal("-1.28")),
        schemaless,
    ] {
        assert_eq!(round_trip(&mut avro, &data).await.value, data.value);
    }
    assert_eq!(
        encode(
            &mut avro,
            &Data::new(&of(Type::String).optional(), Value::Null)
        )
        .await,
        Ok(None)
    );
}

#[tokio::test]
async fn unions_enums_and_fixed_types_are_read_and_written_again() {
    let schema = r#"{"type":"record","name":"Pay","namespace":"shop","doc":"A payment","fields":[
        {"name":"by","type":["null","long","string",{"type":"record","name":"Card","fields":[{"name":"last","type":"int"}]}]},
        {"name":"state","type":{"type":"enum","name":"State","symbols":["OPEN","PAID"]},"default":"OPEN"},
        {"name":"hash","type":{"type":"fixed","name":"Hash","size":2}},
        {"name":"sum","type":{"type":"fixed","name":"Sum","size":4,"logicalType":"decimal","precision":9,"scale":2}},
        {"name":"note","type":["string","null"],"default":"none"}]}"#;
    let json = r#"{"by":{"shop.Card":{"last":7}},"state":"PAID","hash":"ab","sum":"\u00ff\u00ff\u00ff\u00fe","note":null}"#;
    let server = Server::new();
    let (data, bytes) = read(&server, schema, json).await;
    let data = data.unwrap();
    let expected = r#"{"by":{"long":null,"string":null,"Card":{"last":7}},"state":"PAID","hash":"YWI=","sum":-0.02,"note":null}"#;
    assert_eq!(plain_json(&data), expected);
    let fields = data.schema.as_ref().unwrap().fields();
    assert_eq!(
        fields[1]
            .schema
            .parameter("io.confluent.connect.avro.Enum.PAID"),
        Some("PAID")
    );
    assert_eq!(
        (fields[1].schema.default(), fields[4].schema.default()),
        (Some(&"OPEN".into()), None)
    );

    assert_eq!(
        encode(&mut server.converter_for("Avro", schema), &data)
            .await
            .unwrap()
            .unwrap(),
        bytes
    );
    let mut enhanced = server.converter("Avro;enhanced.avro.schema.support=true");
    let again = encode(&mut enhanced, &data).await.unwrap().unwrap();
    assert!(
        server
            .schema_of(&again)
            .contains(r#""symbols":["OPEN","PAID"]"#)
    );
    assert_eq!(
        plain_json(&decode(&mut enhanced, again).await.unwrap()),
        expected.replace("Card", "shop.Card")
    );
}

#[tokio::test]
async fn a_chosen_schema_is_matched_by_names_and_nothing_is_lost() {
    let schema = r#"{"type":"record","name":"Other","fields":[
        {"name":"price","type":{"type":"bytes","logicalType":"decimal","precision":9,"scale":3}},
        {"name":"unit","type":["string","null"],"default":"kg"},
        {"name":"id","type":"int"},
        {"name":"at","type":["null",{"type":"long","logicalType":"timestamp-micros"}],"default":null}]}"#;
    let mut avro = Server::new().converter_for("Avro", schema);
    let row = |id: Value, last: (&str, Schema, Value)| {
        record(
            "Row",
            [
                ("id", of(Type::Int64).optional(), id),
                ("price", Schema::decimal(2), decimal("1.25")),
                last,
            ],
        )
    };
    let note = |value: Value| ("note", of(Type::String).optional(), value);
    let read = round_trip(&mut avro, &row(7_i64.into(), note(Value::Null))).await;
    assert_eq!(
        plain_json(&read),
        r#"{"price":1.250,"unit":"kg","id":7,"at":null}"#
    );
    for (data, expected) in [
        (
            row(7_i64.into(), note("a".into())),
            "field note: the Avro schema lacks it",
        ),
        (
            row((1_i64 << 31).into(), note(Value::Null)),
            "field id: the number doesn't fit INT32",
        ),
        (
            row(Value::Null, note(Value::Null)),
            "field id: a required value is null or missing",
        ),
        (
            record("Row", []),
            "field price: the Avro schema requires it, but the record lacks it",
        ),
        (
            row(
                7_i64.into(),
                ("at", Schema::timestamp(), Value::Timestamp(1)),
            ),
            "field at: timestamp-millis can't be written as the Avro schema's timestamp-micros",
        ),
    ] {
        assert_eq!(data_error(encode(&mut avro, &data).await), expected);
    }
}

#[tokio::test]
async fn invalid_names_are_refused_or_scrubbed() {
    let server = Server::new();
    let data = record("my-db.Row", [("1st größe", of(Type::Int8), 1_i8.into())]);
    assert!(
        data_error(encode(&mut server.converter("Avro"), &data).await)
            .ends_with("set scrub.invalid.names=true")
    );
    let read = round_trip(
        &mut server.converter("Avro;scrub.invalid.names=true"),
        &data,
    )
    .await;
    assert_eq!(plain_json(&read), r#"{"x1st_gr_C3_B6_C3_9Fe":1}"#);
}

#[tokio::test]
async fn a_name_without_a_namespace_is_not_mistaken_for_another() {
    let inner = record("Row", [("n", of(Type::Int8), 1_i8.into())]);
    let field = |name| {
        (
            name,
            inner.schema.clone().unwrap().optional(),
            inner.value.clone(),
        )
    };
    let data = record("shop.Row", [field("a"), field("b")]);
    let read = round_trip(&mut Server::new().converter("Avro"), &data).await;
    assert_eq!(plain_json(&read), plain_json(&data));
}

#[tokio::test]
async fn a_recursive_type_is_read_to_a_depth() {
    let schema =
        r#"{"type":"record","name":"Node","fields":[{"name":"next","type":["null","Node"]}]}"#;
    let list = |length: usize| {
        r#"{"next":{"Node":"#.repeat(length - 1) + r#"{"next":null}"# + &"}}".repeat(length - 1)
    };
    let server = Server::new();
    let data = read(&server, schema, &list(32)).await.0.unwrap();
    assert_eq!(
        plain_json(&data),
        r#"{"next":"#.repeat(32) + "null" + &"}".repeat(32)
    );
    assert_eq!(
        plain_json(&round_trip(&mut server.converter("Avro"), &data).await),
        plain_json(&data)
    );
    assert!(
        data_error(read(&server, schema, &list(33)).await.0)
            .contains("a recursive type is nested more deeply")
    );
}

#[tokio::test]
async fn small_input_does_not_expand_without_bound() {
    let server = Server::new();
    let mut avro = server.converter("Avro");
    let nulls = [
        server.register("Avro", r#"{"type":"array","items":"null"}"#),
        vec![0xfe, 0xff, 0xff, 0xff, 0x7f, 0],
    ];
    assert!(data_error(decode(&mut avro, nulls.concat()).await).contains("too many"));

    let doubling = (0..40).fold(
        r#"{"type":"record","name":"R0","fields":[]}"#.to_owned(),
        |inner, level| {
            let fields =
                format!(r#"[{{"name":"a","type":{inner}}},{{"name":"b","type":"R{level}"}}]"#);
            format!(
                r#"{{"type":"record","name":"R{}","fields":{fields}}}"#,
                level + 1
            )
        },
    );
    assert!(
        data_error(decode(&mut avro, server.register("Avro", &doubling)).await)
            .contains("expands to more than")
    );

    let deep = (0..300).fold(Value::Null, |inner, _| vec![inner].into());
    let bytes = encode(&mut avro, &Data::schemaless(deep))
        .await
        .unwrap()
        .unwrap();
    assert!(data_error(decode(&mut avro, bytes).await).contains("200 levels"));
}

#[tokio::test]
async fn long_symbols_and_names_count_as_values() {
    let (server, long) = (Server::new(), "A".repeat(100_000));
    for items in [
        format!(r#"{{"type":"enum","name":"E","symbols":["{long}"]}}"#),
        format!(r#"{{"type":"record","name":"R","fields":[{{"name":"{long}","type":"int"}}]}}"#),
    ] {
        let prefix = server.register("Avro", &format!(r#"{{"type":"array","items":{items}}}"#));
        // A block of 1,024 items, and the end of the array.
        let record = [prefix, vec![0x80, 0x10], vec![0; 1025]].concat();
        let read = decode(&mut server.converter("Avro"), record)
            .await
            .map(drop);
        assert!(data_error(read).ends_with("too many values for its size"));
    }
}

#[tokio::test]
async fn each_use_of_a_large_type_counts() {
    let doc = "a".repeat(100_000);
    let fields = (0..1000).map(|index| format!(r#",{{"name":"f{index}","type":"Large"}}"#));
    let schema = format!(
        r#"{{"type":"record","name":"R","fields":[{{"name":"f","type":{{"type":"record","name":"Large","doc":"{doc}","fields":[]}}}}{}]}}"#,
        String::from_iter(fields)
    );
    let server = Server::new();
    let read = decode(
        &mut server.converter("Avro"),
        server.register("Avro", &schema),
    )
    .await;
    assert!(data_error(read.map(drop)).contains("expands to more than"));
}

#[tokio::test]
async fn logical_types_are_recognised_in_any_letter_case() {
    let schema = r#"{"type":"record","name":"R","fields":[
        {"name":"day","type":{"type":"int","logicalType":"Date"}},
        {"name":"sum","type":{"type":"bytes","logicalType":"DECIMAL","precision":3,"scale":2}}]}"#;
    let data = read(&Server::new(), schema, r#"{"day":1,"sum":"a"}"#)
        .await
        .0
        .unwrap();
    assert_eq!(data.value.get("day"), Some(&Value::Date(1)));
    assert_eq!(data.value.get("sum"), Some(&decimal("0.97")));
}

#[test]
fn null_is_the_first_branch_of_an_optional_struct_even_with_a_default() {
    let point = record("Point", [("x", of(Type::Int32), 1.into())]);
    let schema = point.schema.unwrap().optional().with_default(point.value);
    let text = schema_text(
        &Schema::of_struct([Field::new("at", schema)]),
        AvroOptions::default(),
    );
    assert!(
        text.contains(r#""type":["null",{"#) && text.ends_with(r#""default":{"x":1}}]}"#),
        "{text}"
    );
}

#[tokio::test]
async fn unusual_decimals_and_defaults_come_back() {
    let data = record(
        "Row",
        [
            ("hundreds", Schema::decimal(-2), decimal("12e2")),
            ("tiny", Schema::decimal(70), decimal("1e-70")),
            (
                "price",
                Schema::decimal(2).optional().with_default(decimal("-1.28")),
                decimal("0.01"),
            ),
            (
                "day",
                Schema::date().with_default(Value::Date(-1)),
                Value::Date(1),
            ),
            (
                "ratio",
                of(Type::Float64).with_default(f64::NAN),
                0.5.into(),
            ),
        ],
    );
    let read = round_trip(&mut Server::new().converter("Avro"), &data).await;
    assert_eq!(plain_json(&read), plain_json(&data));
    assert_eq!(
        read.schema.unwrap().fields()[..4],
        data.schema.unwrap().fields()[..4]
    );
}

#[tokio::test]
async fn a_decimal_gets_the_scale_in_the_parameters_of_a_chosen_schema() {
    let schema = r#"{"type":"bytes","connect.name":"org.apache.kafka.connect.data.Decimal","connect.parameters":{"scale":"3"}}"#;
    let mut avro = Server::new().converter_for("Avro", schema);
    let read = round_trip(&mut avro, &Data::new(&Schema::decimal(2), decimal("1.25"))).await;
    assert_eq!(read.value, decimal("1.250"));
}
