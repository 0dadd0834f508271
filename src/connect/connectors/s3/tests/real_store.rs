//! The sink writes to MinIO, and Python's libraries read the files.

use klamm_connect::{AddressRules, Decimal, Field, Schema, Struct, Type};
use serde_json::json;

use super::minio::Minio;
use super::*;

fn settings_for(server: &Minio, changes: &str) -> Settings {
    let login = server.config().map(|(key, value)| format!("{key}={value}"));
    settings(&format!(
        "{} s3.retry.backoff.ms=1 {changes}",
        login.join(" ")
    ))
}

async fn open(server: &Minio, changes: &str, context: TaskContext) -> (S3Sink, Option<i64>) {
    let mut sink = S3Sink::start(&settings_for(server, changes), context)
        .await
        .unwrap();
    let positions = sink.open(&[partition("t", 0)]).await.unwrap();
    (sink, positions.into_values().next())
}

fn decimal(text: &str) -> Value {
    text.parse::<Decimal>().unwrap().into()
}

fn scalars() -> Struct {
    row([
        ("flag", Schema::of(Type::Boolean), true.into()),
        ("tiny", Schema::of(Type::Int8), (-8_i8).into()),
        ("small", Schema::of(Type::Int16), 16_i16.into()),
        ("long", Schema::of(Type::Int64), i64::MIN.into()),
        ("float", Schema::of(Type::Float32), 1.5_f32.into()),
        ("double", Schema::of(Type::Float64), 0.1.into()),
        ("text", Schema::of(Type::String), "ä\n😀".into()),
        (
            "bytes",
            Schema::of(Type::Bytes),
            Value::Bytes(vec![0, 255].into()),
        ),
        ("price", Schema::decimal(2), decimal("-1.5")),
        ("day", Schema::date(), Value::Date(-1)),
        ("time", Schema::time(), Value::Time(3_723_004)),
        ("at", Schema::timestamp(), Value::Timestamp(1001)),
        (
            "absent",
            Schema::of(Type::Int32).optional().with_default(5),
            Value::Null,
        ),
    ])
}

/// Enough records for several blocks and pages, with nulls and empty lists at each level, and how Python shows them.
/// The second doesn't match the schema, in its last field.
fn nested(has_map_as_pairs: bool) -> (Vec<Data>, Vec<serde_json::Value>) {
    let list_of = |items: Schema| Schema::of(Type::Array(items));
    let numbers = list_of(Schema::of(Type::Int32).optional()).optional();
    let item = Schema::of_struct([Field::new("numbers", numbers.clone())])
        .with_name("Item")
        .optional();
    let schema = Schema::of_struct([
        Field::new("items", list_of(item.clone()).optional()),
        Field::new(
            "map",
            Schema::of(Type::Map(Schema::of(Type::String), numbers)),
        ),
        Field::new("id", Schema::of(Type::String)),
    ]);
    let (mut records, mut expected) = (Vec::new(), Vec::new());
    for n in 0..3000 {
        let lists = [
            (Value::Null, json!(null)),
            (Value::Array(vec![]), json!([])),
        ];
        let full = (
            Value::Array(vec![n.into(), Value::Null, 1.into()]),
            json!([n, null, 1]),
        );
        let (list, list_json) = lists.get(n as usize % 3).unwrap_or(&full).clone();
        let one = Value::from(Struct::new(&item, vec![list.clone()]));
        let items = Value::Array(vec![one.clone(), Value::Null, one]);
        let full = (
            items,
            json!([{ "numbers": list_json }, null, { "numbers": list_json }]),
        );
        let (items, items_json) = lists.get(n as usize % 5).unwrap_or(&full).clone();
        let keys = &["a", "b"][..n as usize % 7 % 3];
        let map = Value::Map(keys.iter().map(|&key| (key.into(), list.clone())).collect());
        let map_json: serde_json::Value = match has_map_as_pairs {
            true => keys.iter().map(|key| json!([key, list_json])).collect(),
            false => keys.iter().map(|&key| (key, list_json.clone())).collect(),
        };
        let id = (n != 1).then(|| format!("{n:030}"));
        records.push(Struct::new(&schema, vec![items, map, id.clone().into()]).into());
        expected.extend(id.map(|id| json!({ "items": items_json, "map": map_json, "id": id })));
    }
    (records, expected)
}

#[tokio::test]
#[ignore = "needs MinIO"]
async fn independent_readers_get_the_records_back() {
    let formats = [
        (
            JSON,
            "s3.compression.type=gzip json.decimal.format=NUMERIC",
            "json.gz",
        ),
        (AVRO, "avro.codec=null", "avro"),
        (AVRO, "avro.codec=deflate", "avro"),
        (AVRO, "avro.codec=snappy", "avro"),
        (AVRO, "avro.codec=zstandard", "avro"),
        (PARQUET, "parquet.codec=snappy", "snappy.parquet"),
        (PARQUET, "parquet.codec=gzip", "gz.parquet"),
        (PARQUET, "parquet.codec=none", "parquet"),
    ];
    let server = Minio::start();
    for (index, (format, changes, _)) in formats.iter().enumerate() {
        let changes = format!(
            "format.class={format} {changes} flush.size=9999 topics.dir=out/{index} klamm.journal.dir=_{index} \
             store.kafka.keys=true keys.format.class={format}"
        );
        let reports = Arc::<Reports>::default();
        let (mut sink, _) = open(&server, &changes, reports.context()).await;
        let mut values = nested(false).0;
        values.push(scalars().into());
        let records = values.into_iter().zip(0..).map(|(value, offset)| {
            record_at(&partition("t", 0), offset, value)
                .with_key(Data::new(&Schema::of(Type::Int64), offset))
        });
        sink.put(records.collect()).await.unwrap();
        rotate(&mut sink).await.unwrap();
        reports.assert_rejected(&[(1, "id")]);
    }

    let files = server.files("out/");
    for (index, (format, changes, extension)) in formats.into_iter().enumerate() {
        let read = |suffix: &str| -> Vec<_> {
            let path =
                |offset| format!("out/{index}/t/partition=0/t+0+{offset:010}.{suffix}{extension}");
            let found = [0, 3000]
                .into_iter()
                .filter_map(|offset| files.get(&path(offset)));
            found
                .flat_map(|file| file["records"].as_array().unwrap().clone())
                .collect()
        };
        let mut scalars = json!({
            "flag": true, "tiny": -8, "small": 16, "long": i64::MIN, "float": 1.5, "double": 0.1, "text": "ä\n😀",
            "bytes": "bytes 00ff", "price": "Decimal -1.50", "day": "date 1969-12-31", "time": "time 01:02:03.004000",
            "at": "datetime 1970-01-01 00:00:01.001000+00:00", "absent": null,
        });
        if format == JSON {
            let plain =
                json!({ "bytes": "AP8=", "price": -1.5, "day": -1, "time": 3_723_004, "at": 1001 });
            (scalars.as_object_mut().unwrap()).extend(plain.as_object().unwrap().clone());
        }
        let (values, mut expected) = (read(""), nested(format == PARQUET).1);
        expected.push(scalars);
        assert_eq!(values.len(), expected.len(), "{changes}");
        for (value, expected) in values.iter().zip(&expected) {
            assert_eq!(value, expected, "{changes}");
        }
        let key = |offset| {
            if format == PARQUET {
                json!({ "key": offset })
            } else {
                json!(offset)
            }
        };
        assert!(
            read("keys.")
                .into_iter()
                .eq((0..=3000).filter(|it| *it != 1).map(key)),
            "{changes}"
        );
    }
}

#[tokio::test]
#[ignore = "needs MinIO"]
async fn a_zombie_and_a_killed_store_double_nothing() {
    let (mut server, t) = (Minio::start(), partition("t", 0));
    let changes = format!(
        "partitioner.class={BY_FIELD} partition.field.name=f s3.ssea.name=aws:kms s3.sse.kms.key.id=test-key \
         s3.acl.canned=private"
    );
    let records = |offsets: std::ops::Range<i64>| {
        let value = |n: i64| object([("f", "a+b ?#%/ä".into()), ("n", n.into())]);
        offsets.map(|n| record_at(&t, n, value(n))).collect()
    };
    let (mut zombie, _) = open(&server, &format!("{changes} flush.size=2"), context()).await;
    zombie.put(records(0..3)).await.unwrap();
    let (mut sink, start) = open(&server, &changes, context()).await;
    assert_eq!(start, Some(2));
    sink.put(records(2..5)).await.unwrap();
    assert_eq!(
        zombie.put(records(3..6)).await.unwrap_err().kind(),
        ErrorKind::Retriable
    );

    server.kill();
    assert_eq!(
        sink.put(records(5..8)).await.unwrap_err().kind(),
        ErrorKind::Retriable
    );
    server.restart();
    let (mut sink, start) = open(&server, &changes, context()).await;
    assert_eq!(start, Some(5));
    sink.put(records(5..8)).await.unwrap();

    // The store returns the id by which the last file is recognised.
    S3Sink::forget_offsets(&settings_for(&server, &changes), None, context())
        .await
        .unwrap();
    let (mut sink, start) = open(&server, &changes, context()).await;
    assert_eq!(start, None);
    sink.put(records(5..8)).await.unwrap();

    let files = server.files("topics/");
    let path = |offset| format!("topics/t/f=a+b ?#%25%2Fä/t+0+{offset:010}.json");
    assert_eq!(
        files.keys().cloned().collect::<Vec<_>>(),
        [0, 2, 5].map(path)
    );
    let written = files
        .values()
        .flat_map(|file| file["records"].as_array().unwrap());
    assert!(written.map(|record| record["n"].as_i64().unwrap()).eq(0..8));
    assert!(files.values().all(|file| file["encryption"] == "aws:kms"));
}

#[tokio::test]
#[ignore = "needs MinIO"]
async fn reads_objects_beyond_the_limit_of_a_response_and_explains_refusals() {
    let server = Minio::start();
    let store = Store::new(
        &settings_for(&server, "s3.send.digest=true"),
        &context().sandbox,
    )
    .unwrap();
    let large = bytes::Bytes::from("seven..".repeat(klamm_connect::RESPONSE_BYTES_MAX / 6));
    let version = store
        .write(&"large".into(), None, large.clone(), None)
        .await
        .unwrap();
    assert!(store.read(&"large".into()).await.unwrap() == version.map(|it| (it, large)));

    let mut confined = context();
    confined.sandbox = confined.sandbox.dialing(AddressRules::from_iter([]));
    for (changes, context, cause) in [
        (
            "aws.secret.access.key=wrong",
            context(),
            "SignatureDoesNotMatch",
        ),
        ("s3.bucket.name=missing", context(), "s3.bucket.name"),
        ("", confined, "connect.hosts"),
    ] {
        let error = S3Sink::start(&settings_for(&server, changes), context)
            .await
            .err()
            .unwrap();
        assert!(
            error.kind() == ErrorKind::Fatal && error.to_string().contains(cause),
            "{error:?}"
        );
    }
}

#[tokio::test]
#[ignore = "needs MinIO"]
async fn parquet_stays_readable_for_types_that_it_lacks() {
    let (server, reports) = (Minio::start(), Arc::<Reports>::default());
    let changes = format!("format.class={PARQUET}");
    let (mut sink, _) = open(&server, &changes, reports.context()).await;
    let with_digits =
        |scale, digits| Schema::decimal(scale).with_parameter("connect.decimal.precision", digits);
    let (nothing, t) = (row([]), partition("t", 0));
    let record = |offset, narrow| {
        let value = row([
            ("narrow", with_digits(0, "3"), decimal(narrow)),
            ("wide", with_digits(1, "100"), decimal("1.5")),
            ("hundreds", with_digits(-2, "1"), decimal("7e2")),
            (
                "nothing",
                nothing.schema().clone().optional(),
                nothing.clone().into(),
            ),
        ]);
        record_at(&t, offset, value)
    };
    let schemaless = record_at(&t, 3, Data::schemaless(1));
    let records = vec![
        record(0, "-999"),
        record(1, "1000"),
        record(2, "0.5"),
        schemaless,
    ];
    sink.put(records).await.unwrap();
    reports.assert_rejected(&[(1, "3 digits"), (2, "scale"), (3, "needs a schema")]);
    let files = Vec::from_iter(server.files("topics/").into_values());
    let expected = json!([{ "narrow": "Decimal -999", "wide": "1.5", "hundreds": "Decimal 700", "nothing": true }]);
    assert_eq!((files.len(), &files[0]["records"]), (1, &expected));
}
