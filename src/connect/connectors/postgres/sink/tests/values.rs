//! What arrives in the columns.

use klamm_connect::Decimal;

use super::*;

fn debezium(kind: Type, name: &str) -> Schema {
    Schema::of(kind).with_name(format!("io.debezium.{name}"))
}

fn bytes(bytes: &[u8]) -> Value {
    Value::Bytes(bytes.to_vec().into())
}

fn array(items: Schema) -> Schema {
    Schema::of(Type::Array(items.optional()))
}

fn map() -> Schema {
    Schema::of(Type::Map(Schema::of(Type::String), text()))
}

/// A schema and a value, the type of the column (with `new` if the sink creates it), and the text that PostgreSQL has.
#[rustfmt::skip]
fn cases() -> Vec<(Schema, Value, &'static str, &'static str)> {
    use Type::*;
    let decimal = Value::from("-0.0100".parse::<Decimal>().unwrap());
    let micros = || debezium(Int64, "time.MicroTimestamp");
    let zoned = || debezium(String, "time.ZonedTimestamp");
    let bits = |length: &str| debezium(Bytes, "data.Bits").with_parameter("length", length);
    let variable = row([("scale", Schema::of(Int32), 3.into()), ("value", Schema::of(Bytes), bytes(&[4, 210]))]);
    let point = row([("x", Schema::of(Float64), 1.5.into()), ("y", Schema::of(Float64), (-1e30).into())]);
    let shape = row([("wkb", Schema::of(Bytes), bytes(&[1, 2])), ("srid", Schema::of(Int32), 4326.into())]);
    let named = |it: &klamm_connect::Struct, name| debezium(it.schema().kind().clone(), name);
    let nested = row([("price", Schema::decimal(4), decimal.clone())]);
    let pairs = Value::Map(vec![("a\"".into(), "b\\".into()), ("c".into(), Value::Null)]);
    let texts = vec!["NULL".into(), Value::Null, "a,\"\\}".into(), "".into()];
    vec![
        (Schema::of(Boolean), true.into(), "new boolean", "t"),
        (Schema::of(Boolean), true.into(), "bit(1)", "1"),
        (Schema::of(Int8), (-8_i8).into(), "new smallint", "-8"),
        (Schema::of(Int64), i64::MIN.into(), "new bigint", "-9223372036854775808"),
        (Schema::of(Float32), 0.1_f32.into(), "new real", "0.1"),
        (Schema::of(Float32), f32::NAN.into(), "new real", "NaN"),
        (Schema::of(Float64), f64::NEG_INFINITY.into(), "new double precision", "-Infinity"),
        (Schema::of(Float64), 5e-324.into(), "new double precision", "5e-324"),
        (Schema::of(Bytes), bytes(&[0, 255]), "new bytea", "\\x00ff"),
        (Schema::of(Bytes), bytes(b"(1,2),(0,0)"), "box", "(1,2),(0,0)"),
        (text(), "\\x41".into(), "bytea", "\\x5c783431"),
        (text(), "10.0.0.1/8".into(), "inet", "10.0.0.1/8"),
        (Schema::decimal(4), decimal, "new numeric", "-0.0100"),
        (Schema::date(), Value::Date(-1), "new date", "1969-12-31"),
        (Schema::time(), Value::Time(3_723_004), "new time without time zone", "01:02:03.004"),
        (Schema::timestamp(), Value::Timestamp(-1), "new timestamp without time zone", "1969-12-31 18:59:59.999"),
        (Schema::timestamp(), Value::Timestamp(-1), "timestamptz", "1969-12-31 23:59:59.999+00"),
        (debezium(Int32, "time.Date"), (-719_163).into(), "new date", "0001-12-31 BC"),
        (debezium(Int32, "time.Date"), 2_932_897.into(), "date", "10000-01-01"),
        (debezium(Int32, "time.Date"), (-2_147_472_692).into(), "date", "infinity"),
        (debezium(Int32, "time.Date"), 2_146_033_979.into(), "date", "infinity"),
        (debezium(String, "time.IsoDate"), "-5877611-06-22Z".into(), "date", "-infinity"),
        (text(), "NEGATIVE_INFINITY".into(), "numeric", "-Infinity"),
        (debezium(Int32, "time.Date"), (-2_147_472_691).into(), "date", "-infinity"),
        (debezium(Int64, "time.MicroTime"), 86_400_000_000_i64.into(), "new time without time zone", "24:00:00"),
        (micros(), 1_700_000_000_000_001_i64.into(), "new timestamp without time zone", "2023-11-14 22:13:20.000001"),
        (micros(), (-62_135_596_800_000_001_i64).into(), "timestamp", "0001-12-31 23:59:59.999999 BC"),
        (micros(), 9_223_372_036_825_200_000_i64.into(), "timestamp", "infinity"),
        (micros(), 7_i64.into(), "bigint", "7"),
        (debezium(Int64, "time.Timestamp"), (-9_223_372_036_832_400_i64).into(), "timestamp", "-infinity"),
        (debezium(Int64, "time.NanoTimestamp"), 1000_i64.into(), "timestamp", "1970-01-01 00:00:00.000001"),
        (zoned(), "2026-01-02T03:04:05.6+01:00".into(), "new timestamp with time zone", "2026-01-02 02:04:05.6+00"),
        (zoned(), "-0043-03-15T12:00:00Z".into(), "timestamptz", "0044-03-15 12:00:00+00 BC"),
        (zoned(), "+10000-01-01T00:00:00Z".into(), "timestamptz", "10000-01-01 00:00:00+00"),
        (zoned(), "2026-01-02T03:04:05.6+01:00".into(), "timestamp", "2026-01-01 21:04:05.6"),
        (array(zoned()), vec!["2026-07-02T12:00:00Z".into()].into(), "timestamp[]", r#"{"2026-07-02 08:00:00"}"#),
        (text(), "2026-01-02 03:04:05 +0100".into(), "timestamp", "2026-01-01 21:04:05"),
        (text(), "Fri, 02 Jan 2026 03:04:05 +0100".into(), "timestamp", "2026-01-01 21:04:05"),
        (text(), "Fri Jan 2 03:04:05 PM 2026".into(), "timestamp", "2026-01-02 15:04:05"),
        (text(), "2026-03-08 02:30:00".into(), "timestamp", "2026-03-08 02:30:00"),
        (text(), "2026-01-02 12:00 EST".into(), "timestamptz", "2026-01-02 17:00:00+00"),
        (Schema::of(Int64).with_parameter("logicalType", "timestamp-micros"), 7_i64.into(), "text", "7"),
        (text(), "1.2.2026".into(), "date", "2026-02-01"),
        (text(), "[01/02/2026,03/04/2026)".into(), "daterange", "[2026-02-01,2026-04-03)"),
        (text(), "[1.5,10)".into(), "numrange", "[1.5,10)"),
        (text(), "-1 2:00:00".into(), "interval", "-1 days +02:00:00"),
        (text(), "-$1,234.50".into(), "money", "-$1,234.50"),
        (array(Schema::of(Float64)), vec![1.5.into()].into(), "money[]", "{$1.50}"),
        (debezium(String, "time.IsoTimestamp"), "2026-01-02T03:04:05Z".into(), "timestamp", "2026-01-02 03:04:05"),
        (debezium(String, "time.ZonedTime"), "01:02:03+02:00".into(), "time", "23:02:03"),
        (zoned(), "-infinity".into(), "timestamptz", "-infinity"),
        (debezium(String, "time.IsoDate"), "2026-01-02Z".into(), "new date", "2026-01-02"),
        (debezium(String, "time.IsoTime"), "01:02:03Z".into(), "new time without time zone", "01:02:03"),
        (debezium(String, "time.ZonedTime"), "01:02:03Z".into(), "new time with time zone", "01:02:03+00"),
        (debezium(Int64, "time.MicroDuration"), (-90_000_000_001_i64).into(), "new interval", "-25:00:00.000001"),
        (debezium(String, "time.Interval"), "P1Y-2M3DT0H0M-6.5S".into(), "new interval", "10 mons 3 days -00:00:06.5"),
        (debezium(String, "data.Json"), "{\"a\":  1}".into(), "new json", "{\"a\":  1}"),
        (debezium(String, "data.Json"), "{\"a\":\"b\"}".into(), "hstore", "\"a\"=>\"b\""),
        (debezium(String, "data.Uuid"), "0".repeat(32).into(), "new uuid", "00000000-0000-0000-0000-000000000000"),
        (bits("10"), bytes(&[5]), "new bit", "0000000101"),
        (bits("10"), bytes(&[5]), "varbit(10)", "101"),
        (bits("2147483647"), bytes(&[5]), "new bit varying", "101"),
        (bits("2147483647"), bytes(&[0, 1]), "bit(12)", "000100000000"),
        (named(&variable, "data.VariableScaleDecimal"), variable.into(), "new numeric", "1.234"),
        (named(&point, "data.geometry.Point"), point.into(), "new point", "(1.5,-1e+30)"),
        (named(&shape, "data.geometry.Geometry"), shape.into(), "text", "SRID=4326;0102"),
        (array(text()), texts.into(), "new text[]", r#"{"NULL",NULL,"a,\"\\}",""}"#),
        (array(Schema::of(Bytes)), vec![bytes(&[1])].into(), "new bytea[]", r#"{"\\x01"}"#),
        (array(micros()), vec![0_i64.into()].into(), "new timestamp without time zone[]", r#"{"1970-01-01 00:00:00"}"#),
        (array(array(Schema::of(Int32))), vec![vec![1.into()].into()].into(), "new jsonb", "[[1]]"),
        (array(array(Schema::of(Int32))), vec![vec![1.into()].into()].into(), "int[]", "{{1}}"),
        (map(), pairs.clone(), "new jsonb", r#"{"c": null, "a\"": "b\\"}"#),
        (map(), pairs, "hstore", r#""c"=>NULL, "a\""=>"b\\""#),
        (nested.schema().clone(), nested.into(), "new jsonb", r#"{"price": -0.0100}"#),
    ]
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn each_type_arrives_unchanged() {
    let (server, cases) = (PostgreSql::start(), cases());
    let names: Vec<_> = (0..cases.len()).map(|index| format!("c{index}")).collect();
    let cases = || names.iter().zip(&cases);
    let existing = cases().filter(|(_, case)| !case.2.starts_with("new "));
    let columns: Vec<_> = existing
        .map(|(name, case)| format!("{name} {}", case.2))
        .collect();
    server.sql(&format!(
        "CREATE EXTENSION hstore; CREATE TABLE a ({});
         ALTER USER postgres SET timezone = 'Asia/Tokyo';
         ALTER USER postgres SET timezone_abbreviations = 'Australia';
         ALTER USER postgres SET IntervalStyle = sql_standard;
         ALTER USER postgres SET array_nulls = off",
        columns.join(",")
    ));

    let mut fields: Vec<_> = cases()
        .map(|(name, it)| (&**name, it.0.clone(), it.1.clone()))
        .collect();
    fields.push(("listed", Schema::of(Type::Int64), 1_000_001_i64.into()));
    let changes = "auto.evolve=true db.timezone=America/New_York timestamp.fields.list=listed klamm.date.order=DMY";
    write(&server, changes, [to("a", 0, row(fields))])
        .await
        .assert_rejected(&[]);

    let queries = names
        .iter()
        .map(|it| format!("SELECT pg_typeof({it}), {it} FROM a;"));
    let answers = server.sql(&format!(
        "SET timezone = UTC; SET IntervalStyle = postgres; {}",
        queries.collect::<String>()
    ));
    assert_eq!(answers.lines().count(), names.len());
    for ((_, (_, value, column, text)), answer) in cases().zip(answers.lines()) {
        let (found_type, found) = answer.split_once('|').unwrap();
        let expected_type = column.strip_prefix("new ").unwrap_or(found_type);
        assert_eq!((found_type, found), (expected_type, *text), "{value:?}");
    }
    assert_eq!(
        server.sql("SELECT listed FROM a"),
        "1969-12-31 19:00:01.000001"
    );
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_placeholder_never_reaches_the_table() {
    const PLACEHOLDER: &str = "__debezium_unavailable_value";
    let server = PostgreSql::start();
    let numbers: Vec<Value> = PLACEHOLDER.bytes().map(|it| i32::from(it).into()).collect();
    let uuid = "b68a35a7-17ad-35b3-af2a-ae46edb4545a";
    let json = format!(r#"{{"{PLACEHOLDER}":"{PLACEHOLDER}"}}"#);
    let columns: [(_, _, Value, Value); 7] = [
        (
            "a",
            Schema::of(Type::String),
            "a".into(),
            PLACEHOLDER.into(),
        ),
        (
            "b",
            Schema::of(Type::Bytes),
            bytes(b"b"),
            bytes(PLACEHOLDER.as_bytes()),
        ),
        (
            "c",
            array(text()),
            vec!["c".into()].into(),
            vec![PLACEHOLDER.into()].into(),
        ),
        (
            "d",
            array(Schema::of(Type::Int32)),
            vec![4.into()].into(),
            numbers.into(),
        ),
        (
            "e",
            array(debezium(Type::String, "data.Uuid")),
            vec![].into(),
            vec![uuid.into()].into(),
        ),
        (
            "f",
            debezium(Type::String, "data.Json"),
            "6".into(),
            json.into(),
        ),
        (
            "g",
            map(),
            Value::Map(vec![]),
            Value::Map(vec![(PLACEHOLDER.into(), PLACEHOLDER.into())]),
        ),
    ];
    let record = |id, note: &str, is_unchanged: bool| {
        let large = columns
            .iter()
            .cloned()
            .map(|(name, schema, value, placeholder)| {
                (name, schema, if is_unchanged { placeholder } else { value })
            });
        to("a", id, row(large.chain([("note", text(), note.into())])))
    };
    let records = [
        record(1, "old", false),
        record(1, "new", true),
        record(1, PLACEHOLDER, true),
        record(2, "unknown", true),
    ];
    let reports = write(&server, &format!("{UPSERT} auto.create=true"), records).await;
    reports.assert_rejected(&[(3, "REPLICA IDENTITY FULL")]);
    let reports = write(
        &server,
        "pk.mode=record_key pk.fields=id",
        [record(3, "", true)],
    )
    .await;
    reports.assert_rejected(&[(0, "insert.mode is insert")]);
    assert_eq!(rows(&server, "a"), "1|a|\\x62|{c}|{4}|{}|6|{}|new");
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn text_keeps_its_meaning_or_gets_a_warning_or_is_rejected() {
    let server = PostgreSql::start();
    let tables = [
        ("m", "money"),
        ("t", "timestamp"),
        ("c", "time"),
        ("r", "real"),
        ("n", "numeric(9,2)"),
    ];
    server.sql(
        &tables
            .map(|(name, kind)| format!("CREATE TABLE {name} (id int, note {kind});"))
            .concat(),
    );
    let berlin = "db.timezone=Europe/Berlin";
    // The config, the table, the text, what is stored, and a part of the warning.
    #[rustfmt::skip]
    let cases = [
        ("", "t", "01/02/2026", "2026-01-02 00:00:00", "klamm.date.order"),
        ("", "t", "01-Feb-03", "2003-02-01 00:00:00", "klamm.date.order"),
        ("klamm.date.order=DMY", "t", "1/2/70 03:04+01", "1970-02-01 02:04:00", ""),
        ("", "t", "03:04 Jan 2, 2026", "2026-01-02 03:04:00", ""),
        ("", "t", "-0043-03-15T12:00:00Z", "0044-03-15 12:00:00 BC", ""),
        ("db.timezone=Etc/UTC", "t", "Jan 2, 2026 03:04 GMT", "2026-01-02 03:04:00", ""),
        ("db.timezone=+05:30", "t", "Jan 2, 2026 03:04 +0530", "2026-01-02 03:04:00", ""),
        (berlin, "t", "2026-01-02 03:04 Europe/Berlin", "2026-01-02 03:04:00", ""),
        (berlin, "t", "Thu Jul 02 03:04:05 CEST 2026", "2026-07-02 03:04:05", "local time"),
        (berlin, "t", "Fri, 02 Jan 2026 03:04:05 CET", "2026-01-02 03:04:05", "local time"),
        ("", "t", "Fri, 02 Jan 2026 09:04:05 JST", "2026-01-02 00:04:05", ""),
        ("", "t", "20260102 030405 EST", "2026-01-02 08:04:05", ""),
        ("", "t", "2016-12-31T23:59:60Z", "2017-01-01 00:00:00", ""),
        ("", "t", "9999-12-31T23:59:59+01:00", "9999-12-31 22:59:59", ""),
        ("db.timezone=CET", "t", "Thu Jul 02 03:04:05 UTC 2026", "2026-07-02 05:04:05", ""),
        ("db.timezone=-03:30", "t", "2026-01-02 12:00 Europe/Berlin", "2026-01-02 07:30:00", ""),
        ("", "t", "Fri Jan 02 2026 03:04:05 GMT+0100", "2026-01-02 02:04:05", ""),
        (berlin, "c", "24:00:00Z", "24:00:00", ""),
        ("", "r", "0.1", "0.1", ""),
        ("", "r", "1234567.89", "1.2345679e+06", "double precision"),
        ("", "n", "1.230", "1.23", ""),
        ("", "n", "1.239", "1.24", "scale"),
        ("", "m", "$ 1,234,567", "$1,234,567.00", ""),
        ("", "m", "($1,234.50)", "-$1,234.50", ""),
        ("", "m", "12,34", "$12.34", ""),
        ("", "m", "1,234", "$1,234.00", "lc_monetary"),
    ];
    for (changes, table, text, stored, warning) in cases {
        let reports = write(&server, changes, [note(table, 0, text)]).await;
        reports.assert_rejected(&[]);
        assert_eq!(
            server.sql(&format!("DELETE FROM {table} RETURNING note")),
            stored
        );
        let warnings = reports.warnings.lock().unwrap().concat();
        assert!(
            warnings.contains(warning) && warnings.is_empty() == warning.is_empty(),
            "{text}: {warnings}"
        );
    }
    let records = [
        note("m", 0, "12 €"),
        note("c", 1, "2026-01-02 03:04 Europe/Berlin"),
    ];
    write(&server, "", records)
        .await
        .assert_rejected(&[(0, "numeric"), (1, "time zone")]);
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_decimal_without_a_fraction_fits_an_integer_column() {
    let server = PostgreSql::start();
    server.sql("CREATE TABLE stock (id integer PRIMARY KEY, count integer)");
    let record = |id: i32, count: &str| {
        let count = count.parse::<Decimal>().unwrap();
        to(
            "stock",
            id,
            row([
                ("id", Schema::of(Type::Int32), id.into()),
                ("count", Schema::decimal(2), count.into()),
            ]),
        )
    };
    let reports = write(&server, "", [record(0, "12.00"), record(1, "12.50")]).await;
    reports.assert_rejected(&[(1, "integer")]);
    assert_eq!(rows(&server, "stock"), "0|12");
}
