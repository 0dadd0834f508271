//! Where files are, when they end, and which configs are refused.

use std::time::Duration;

use klamm_connect::{Schema, Type};

use super::*;

/// Writes the records, and ends the last files.
async fn write(changes: &str, records: Vec<Record>) -> (Bucket, Arc<Reports>) {
    let (bucket, reports) = (Bucket::default(), Arc::<Reports>::default());
    let mut sink = bucket.sink(changes, reports.context());
    sink.open(&[partition("t", 0), partition("u", 0)])
        .await
        .unwrap();
    sink.put(records).await.unwrap();
    rotate(&mut sink).await.unwrap();
    (bucket, reports)
}

fn records(values: impl IntoIterator<Item = Data>) -> Vec<Record> {
    let numbered = values.into_iter().zip(0..);
    numbered
        .map(|(value, offset)| record_at(&partition("t", 0), offset, value))
        .collect()
}

#[tokio::test]
async fn field_values_and_topics_stay_text_in_paths() {
    let long = "x".repeat(300);
    let values: [Value; 7] = [
        "../a/b".into(),
        "50% \n=\u{0}ä".into(),
        "".into(),
        Value::Null,
        7.into(),
        1.5.into(),
        long.into(),
    ];
    let mut records = records(values.map(|it| object([("a", object([("b", it)]).value)])));
    records[4].topic = "..".into();
    let changes = format!("partitioner.class={BY_FIELD} partition.field.name=a.b");
    let (bucket, reports) = write(&changes, records).await;
    let expected = [
        "topics/%2E%2E/a.b=7/t+0+0000000004.json",
        "topics/t/a.b=..%2Fa%2Fb/t+0+0000000000.json",
        "topics/t/a.b=/t+0+0000000002.json",
        "topics/t/a.b=50%25 %0A%3D%00ä/t+0+0000000001.json",
        "topics/t/a.b=null/t+0+0000000003.json",
    ];
    assert_eq!(bucket.paths().await, expected);
    reports.assert_rejected(&[(5, "is a float64"), (6, "too long")]);
}

#[tokio::test]
async fn two_topics_can_share_a_directory() {
    let mut records = [
        numbers(&partition("t", 0), [5]),
        numbers(&partition("u", 0), [5]),
    ]
    .concat();
    records[1].topic = "t".into();
    let changes = "topics.dir=/a/b/ file.delim=_ filename.offset.zero.pad.width=2";
    let expected = [
        "a/b/t/partition=0/t_0_05.json",
        "a/b/t/partition=0/u_0_05.json",
    ];
    assert_eq!(write(changes, records).await.0.paths().await, expected);
}

#[tokio::test]
async fn directories_by_time() {
    let by_time = format!("partitioner.class={BY_TIME} partition.duration.ms=900000 path.format");
    let cases: [(String, Value, &str); 6] = [
        (
            format!("partitioner.class={BY_DAY}"),
            Value::Timestamp(-1),
            "year=1969/month=12/day=31",
        ),
        (
            format!("partitioner.class={BY_HOUR} timezone=Europe/Vienna"),
            "2026-06-30T22:30:00Z".into(),
            "year=2026/month=07/day=01/hour=00",
        ),
        (
            format!("{by_time}='at'=YYYYMMdd/HH-mm/"),
            "2026-01-02T03:44:59".into(),
            "at=20260102/03-30",
        ),
        (
            format!("{by_time}=yy/M/d/HHmm timezone=+05:30"),
            "0".into(),
            "70/1/1/0530",
        ),
        (
            format!("{by_time}=xxxx-ww/EEE/MMM/DDD locale=en-US"),
            "2027-01-01".into(),
            "2026-53/Fri/Jan/001",
        ),
        (format!("{by_time}='it''s%Y'"), 0_i64.into(), "it's%Y"),
    ];
    for (changes, time, directory) in cases {
        let times = [
            time,
            "soon".into(),
            i64::MAX.into(),
            1_767_225_600_i64.into(),
        ];
        let records = records(times.map(|time| object([("timestamp", time)])));
        let (bucket, reports) = write(
            &format!("{changes} timestamp.extractor=RecordField"),
            records,
        )
        .await;
        assert_eq!(
            bucket.paths().await,
            [format!("topics/t/{directory}/t+0+0000000000.json")]
        );
        reports.assert_rejected(&[
            (1, "ISO 8601"),
            (2, "milliseconds"),
            (3, "looks like seconds"),
        ]);
    }
}

#[tokio::test]
async fn debeziums_dates_and_timestamps_are_read_in_their_units() {
    use klamm_connect::{Field, Schema, Struct, Type};
    for (name, kind, value) in [
        ("Date", Type::Int32, Value::Int32(20_635)),
        (
            "MicroTimestamp",
            Type::Int64,
            Value::Int64(1_782_871_200_000_000),
        ),
    ] {
        let time = Schema::of(kind).with_name(format!("io.debezium.time.{name}"));
        let schema = Schema::of_struct([Field::new("timestamp", time)]);
        let settings = format!("partitioner.class={BY_DAY} timestamp.extractor=RecordField");
        let (bucket, _) = write(
            &settings,
            records([Struct::new(&schema, vec![value]).into()]),
        )
        .await;
        assert_eq!(
            bucket.paths().await,
            ["topics/t/year=2026/month=07/day=01/t+0+0000000000.json"]
        );
    }
}

#[tokio::test]
async fn files_end_by_the_time_of_their_records() {
    let daily = format!("partitioner.class={BY_DAY} rotate.interval.ms=1000");
    let cases = [
        (
            "rotate.interval.ms=1000".into(),
            [0, 999, 1000, 5],
            vec!["0\n1\n", "2\n3\n"],
        ),
        (daily.clone(), [0, -1, 1, 2], vec!["1\n", "0\n", "2\n3\n"]),
        (
            daily + " rotate.file.on.partition.change=false",
            [0, -1, 1, 2],
            vec!["1\n", "0\n2\n3\n"],
        ),
    ];
    for (changes, times, expected) in cases {
        let mut records = numbers(&partition("t", 0), 0..4);
        records
            .iter_mut()
            .zip(times)
            .for_each(|(record, time)| record.timestamp = Some(time));
        let changes = format!("{changes} flush.size=100 timestamp.extractor=Record");
        let files = write(&changes, records).await.0.files().await;
        assert_eq!(files.values().collect::<Vec<_>>(), expected, "{changes}");
    }
}

#[tokio::test]
async fn files_end_by_the_clock_without_another_record() {
    let hour_ms = 3_600_000;
    let cases = [
        (format!("rotate.interval.ms={}", 5 * hour_ms), 300),
        (format!("rotate.schedule.interval.ms={hour_ms}"), 50),
        (
            format!("rotate.schedule.interval.ms={hour_ms} timezone=+05:30"),
            20,
        ),
        (format!("rotate.schedule.interval.ms={}", 7 * hour_ms), 110),
    ];
    for (changes, minutes) in cases {
        let (bucket, orders) = (Bucket::default(), partition("orders", 0));
        let (mut sink, _) = bucket.open(&changes, &orders).await;
        assert_eq!(sink.flush_deadline(), None);
        let now = Now {
            wall: "2026-03-01T22:10:00Z".parse().unwrap(),
            ..Now::read()
        };
        sink.add(&mut numbers(&orders, [0])[0], now).await.unwrap();
        let deadline = now.instant + Duration::from_secs(minutes * 60);
        assert_eq!(sink.flush_deadline(), Some(deadline), "{changes}");
        for (time, files) in [(now.instant, 0), (deadline, 1)] {
            let partition = sink.partitions.get_mut(&orders).unwrap();
            partition.flush(None, time).await.unwrap();
            assert_eq!(bucket.files().await.len(), files);
        }
    }
}

#[tokio::test]
async fn a_new_schema_ends_a_file_that_has_one() {
    for (format, files) in [(JSON, 1), (AVRO, 2), (PARQUET, 2)] {
        let values =
            ["a", "a", "b"].map(|name| row([(name, Schema::of(Type::Int32), 1.into())]).into());
        let (bucket, reports) = write(&format!("format.class={format}"), records(values)).await;
        reports.assert_rejected(&[]);
        assert_eq!(bucket.files().await.len(), files, "{format}");
    }
}

#[tokio::test]
async fn memory_is_bounded_however_many_files_are_open() {
    let (bucket, limit) = (Bucket::default(), 100_000);
    let changes = format!(
        "partitioner.class={BY_FIELD} partition.field.name=n flush.size=1000000 klamm.buffer.bytes={limit}"
    );
    let mut sink = bucket.sink(&changes, context());
    let partitions: Vec<_> = (0..50).map(|number| partition("t", number)).collect();
    sink.open(&partitions).await.unwrap();
    for offset in 0..40 {
        let value = object([("n", offset.into()), ("text", "x".repeat(500).into())]);
        let records = partitions
            .iter()
            .map(|it| record_at(it, offset, value.clone()));
        sink.put(records.collect()).await.unwrap();
        let counted = sink.buffered_bytes;
        sink.recount();
        assert_eq!(counted, sink.buffered_bytes);
    }
    let open_records = 50 * 40 - bucket.files().await.len();
    assert!((1..=limit / 500).contains(&open_records), "{open_records}");
}

#[tokio::test]
async fn tombstones_keys_and_headers() {
    let mut records = records([Data::schemaless("a"), Data::default()]);
    for (record, key) in records.iter_mut().zip(["k", "l"]) {
        *record = record
            .clone()
            .with_key(Data::schemaless(key))
            .with_header("h", Data::schemaless(7));
    }
    write("", records.clone())
        .await
        .1
        .assert_rejected(&[(1, "behavior.on.null.values")]);
    write("behavior.on.null.values=ignore", records.clone())
        .await
        .1
        .assert_rejected(&[]);

    // The value of the third is fine, but its key isn't bytes.
    records.push(
        record_at(&partition("t", 0), 2, Data::schemaless("c")).with_key(Data::schemaless(1)),
    );
    let changes = format!(
        "behavior.on.null.values=write store.kafka.keys=true keys.format.class={BYTES} \
         format.bytearray.separator=\\t store.kafka.headers=true headers.format.class={JSON}"
    );
    let (bucket, reports) = write(&changes, records).await;
    reports.assert_rejected(&[(2, "the record's key")]);
    let headers = "[{\"key\":\"h\",\"value\":\"7\"}]\n";
    let expected = [
        ("topics/t/partition=0/t+0+0000000000.headers.json", headers),
        ("topics/t/partition=0/t+0+0000000000.json", "\"a\"\n"),
        ("topics/t/partition=0/t+0+0000000000.keys.bin", "k\t"),
        ("topics/t/tombstone/t+0+0000000001.headers.json", headers),
        ("topics/t/tombstone/t+0+0000000001.keys.bin", "l\t"),
    ];
    assert_eq!(
        bucket.files().await,
        expected
            .map(|(path, text)| (path.into(), text.into()))
            .into()
    );
}

#[tokio::test]
async fn a_wrong_config_names_its_key() {
    let by_time = format!("partitioner.class={BY_TIME} partition.duration.ms=1");
    let cases = [
        (
            "s3.credentials.provider.class=Default",
            "s3.credentials.provider.class",
        ),
        ("aws.access.key.id=ä\u{1}", "aws.access.key.id"),
        ("aws.access.key.id=", "aws.access.key.id"),
        ("aws.secret.access.key=", "aws.secret.access.key"),
        ("klamm.credentials=node", "klamm.credentials"),
        ("s3.bucket.name=a/b", "s3.bucket.name"),
        ("s3.region=x/y", "s3.region"),
        ("store.url=127.0.0.1:9000", "store.url"),
        ("store.url=http://user:word@127.0.0.1", "store.url"),
        ("store.url=http://127.0.0.1:99999", "store.url"),
        ("s3.path.style.access.enabled=false", "store.url"),
        ("s3.sse.kms.key.id=k", "s3.ssea.name"),
        ("topics.dir=a/../b", "topics.dir"),
        ("klamm.journal.dir=/", "klamm.journal.dir"),
        ("file.delim=/", "file.delim"),
        ("timezone=Mars/Olympus", "timezone"),
        ("behavior.on.null.values=write", "store.kafka.keys"),
        (
            &format!("format.class={AVRO} s3.compression.type=gzip"),
            "s3.compression.type",
        ),
        (
            &format!("partitioner.class={BY_FIELD}"),
            "partition.field.name",
        ),
        (
            &format!("partitioner.class={BY_TIME} path.format=YYYY"),
            "partition.duration.ms",
        ),
        (&by_time, "path.format"),
        (&format!("{by_time} path.format=year=YYYY"), "path.format"),
        (&format!("{by_time} path.format=YYYY//MM"), "path.format"),
        (
            &format!("{by_time} path.format=MMMM locale=de"),
            "path.format",
        ),
    ];
    for (changes, key) in cases {
        let errors = S3Sink::validate(&settings(changes), &context().sandbox).await;
        assert_eq!(
            errors.iter().map(|it| &it.key).collect::<Vec<_>>(),
            [key],
            "{changes}"
        );
    }
}

#[tokio::test]
async fn older_records_get_the_newest_schema_unless_they_would_lose_a_field() {
    let data = |version, fields: &[&str]| {
        let field =
            |name: &&str| klamm_connect::Field::new(*name, Schema::of(Type::Int32).with_default(7));
        let schema = Schema::of_struct(fields.iter().map(field)).with_version(version);
        Data::from(klamm_connect::Struct::new(
            &schema,
            vec![version.into(); fields.len()],
        ))
    };
    let mixed = [data(3, &["a", "b"]), data(2, &["a"]), data(1, &["a", "c"])];
    for (mode, files) in [("NONE", 3), ("BACKWARD", 2), ("FULL", 2), ("FORWARD", 3)] {
        let changes = format!("format.class={AVRO} schema.compatibility={mode}");
        let (bucket, reports) = write(&changes, records(mixed.clone())).await;
        assert_eq!(bucket.paths().await.len(), files, "{mode}");
        reports.assert_rejected(&[]);
    }
    let [mut newest, mut older, _] = mixed;
    projection::conform(&mut older, &mut newest.schema, Ordering::Less);
    assert_eq!(
        ["a", "b"].map(|name| older.value.get(name).unwrap().as_i64()),
        [Some(2), Some(7)]
    );
}
