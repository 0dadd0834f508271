//! What the comparison with Java doesn't show: messages, refusals, and the sharing of schemas and values.

use std::assert_matches;

use klamm_connect::{
    Config, Data, ErrorKind, Field, Record, Schema, Struct, Type, Value, Warnings,
};

use crate::{Chain, Pattern, keys, owns};

/// From lines of `key=value`.
fn config(text: &str) -> Config {
    let pairs = text.lines().filter_map(|line| line.trim().split_once('='));
    pairs
        .map(|(key, value)| (key.into(), value.into()))
        .collect()
}

/// A transform with the alias `t`, from its keys without their prefix.
fn single(keys: &str) -> Config {
    let prefixed = config(keys)
        .into_iter()
        .map(|(key, value)| (format!("transforms.t.{key}"), value));
    prefixed.chain(config("transforms=t")).collect()
}

#[track_caller]
fn assert_refused(config: Config, beginnings: &[&str]) {
    let errors = Chain::new(&config).err().expect("the config is accepted");
    assert_eq!(errors.len(), beginnings.len(), "{errors:?}");
    for (error, beginning) in errors.iter().zip(beginnings) {
        assert!(error.to_string().starts_with(beginning), "{error}");
    }
}

fn apply(config: Config, value: impl Into<Data>) -> Result<Value, String> {
    let result = Chain::new(&config).unwrap().apply(Record::new("t", value));
    result
        .map(|record| record.unwrap().value.value)
        .map_err(|failure| failure.error.to_string())
}

#[test]
fn all_errors_of_a_config_name_their_keys() {
    let text = "transforms=a, b, c, a, d, e, f
        transforms.a.type=Cast
        transforms.b.type=com.example.Own
        transforms.d.type=MaskField$Value
        transforms.d.feilds=x
        transforms.e.type=Filter
        transforms.e.predicate=q
        transforms.f.type=Filter
        transforms.f.negate=true
        transforms.forgotten.type=Filter
        predicates=p
        predicates.p.type=HasHeaderKey";
    assert_refused(
        config(text),
        &[
            "predicates.p.name: this key is required",
            "transforms.forgotten.type: this key wouldn't act",
            "transforms.a.type: must be Cast$Key or Cast$Value",
            "transforms.b.type: com.example.Own isn't built in, so it needs one of Java's workers",
            "transforms.c.type: this key is required",
            "transforms: a is listed twice",
            "transforms.d.feilds: unknown key; did you mean fields?",
            "transforms.d.fields: this key is required",
            "transforms.e.predicate: predicates doesn't list q",
            "transforms.f.negate: there is no predicate",
        ],
    );
}

#[test]
fn refuses_patterns_that_it_cannot_honour() {
    let deep = format!("{}a{}", "(".repeat(100_000), ")".repeat(100_000));
    for regex in [
        r"(a)\1",
        "(?x)a b",
        "(.*)+",
        r"\R",
        r"\p{IsGreek}",
        r"(?i)\p{Lower}",
        "(a{1000}){1000}",
        &deep,
    ] {
        assert!(Pattern::new(regex).unwrap_err().contains("isn't supported"));
    }
    for replacement in ["$2", "${name}", "$", r"a\"] {
        assert_refused(
            single(&format!(
                "type=RegexRouter\nregex=(a)\nreplacement={replacement}"
            )),
            &["transforms.t.replacement: "],
        );
    }
    assert_refused(
        single("type=TimestampRouter\ntimestamp.format=yyyy-qq"),
        &["transforms.t.timestamp.format: q isn't"],
    );
    for format in ["YYYY-MM-dd", "yyyy-ww", "EEE HH", "HH hh"] {
        let keys = format!("type=TimestampConverter$Value\ntarget.type=unix\nformat={format}");
        assert_refused(single(&keys), &["transforms.t.format: text can't be read"]);
    }
}

#[test]
fn debeziums_former_keys_choose_what_becomes_of_a_delete() {
    let row = Schema::of_struct([]).optional();
    let fields = ["before", "after"].map(|name| Field::new(name, row.clone()));
    let envelope = Schema::of_struct(fields).with_name("t.Envelope");
    let delete = Struct::new(
        &envelope,
        vec![Struct::new(&row, vec![]).into(), Value::Null],
    );
    for (keys, expected) in [
        ("drop.tombstones=true", ["dropped", "dropped"]),
        ("drop.tombstones=false", ["dropped", "null"]),
        ("delete.handling.mode=none", ["null", "dropped"]),
        (
            "delete.handling.mode=rewrite\ndrop.tombstones=false",
            ["a struct", "null"],
        ),
        (
            "delete.tombstone.handling.mode=tombstone\ndrop.tombstones=true",
            ["null", "dropped"],
        ),
    ] {
        let mut chain =
            Chain::new(&single(&format!("type=ExtractNewRecordState\n{keys}"))).unwrap();
        let outcomes = [delete.clone().into(), Data::default()].map(|value| {
            let record = chain.apply(Record::new("t", value)).unwrap();
            record.map_or("dropped", |it| it.value.value.description())
        });
        assert_eq!(outcomes, expected, "{keys}");
    }
}

#[test]
fn a_named_time_zone_is_an_error_instead_of_a_wrong_time() {
    let config = single("type=TimestampConverter$Value\ntarget.type=unix\nformat=HH:mm z");
    let error = apply(config, Data::schemaless("12:00 PST")).unwrap_err();
    assert_eq!(
        error,
        "transform t: the text doesn't match the pattern HH:mm z at byte 6"
    );
}

#[test]
fn a_pattern_that_backtracks_without_end_fails() {
    let pattern = Pattern::new("(?:(?=a)a|a)+(?=b)").unwrap();
    assert_eq!(
        pattern.matches(&"a".repeat(249)).unwrap_err().kind(),
        ErrorKind::Data
    );
}

#[test]
fn a_failure_names_the_class_the_alias_and_the_field() {
    let value = Data::schemaless(Value::Map(vec![("age".into(), "old".into())]));
    let failure = Chain::new(&single("type=Cast$Value\nspec=age:int8"))
        .unwrap()
        .apply(Record::new("t", value))
        .unwrap_err();
    assert_eq!(
        (failure.class, failure.error.kind()),
        (
            "org.apache.kafka.connect.transforms.Cast$Value",
            ErrorKind::Data
        )
    );
    assert_eq!(
        failure.error.to_string(),
        "transform t: field age: the text isn't a number of type INT8"
    );
}

/// Java gives `00:00:00.000Z`.
#[test]
fn a_date_before_1970_survives_a_cast_to_text() {
    let date = Data::new(&Schema::date(), Value::Date(-365));
    assert_eq!(
        apply(single("type=Cast$Value\nspec=string"), date),
        Ok("1969-01-01".into())
    );
}

/// Java gives `b` the value of `a`.
#[test]
fn an_excluded_field_does_not_return_through_a_rename() {
    let schema =
        Schema::of_struct(["a", "b"].map(|name| Field::new(name, Schema::of(Type::String))));
    let value = Struct::new(&schema, vec!["secret".into(), "public".into()]);
    let result = apply(
        single("type=ReplaceField$Value\nexclude=a\nrenames=a:b"),
        value,
    )
    .unwrap();
    assert_eq!(result.get("b"), Some(&"public".into()));
}

#[test]
fn records_share_derived_schemas_and_keep_their_allocations() {
    let text = "transforms=a,a.b,c,d
        transforms.a.type=Flatten$Value
        transforms.a.b.type=ReplaceField$Value
        transforms.a.b.exclude=id
        transforms.c.type=InsertField$Value
        transforms.c.topic.field=topic
        transforms.d.type=Cast$Value
        transforms.d.spec=topic:boolean";
    let mut chain = Chain::new(&config(text)).unwrap();
    let schema = Schema::of_struct([
        Field::new("id", Schema::of(Type::Int32)),
        Field::new("list", Schema::of(Type::Array(Schema::of(Type::Int32)))),
    ]);
    let [first, second] = [1, 2].map(|id| {
        let list = vec![Value::Int32(id)];
        let address = list.as_ptr();
        let record = Record::new("t", Struct::new(&schema, vec![id.into(), list.into()]));
        let data = chain.apply(record).unwrap().unwrap().value;
        assert_matches!(
            data.value.get("list"), Some(Value::Array(list)) if list.as_ptr() == address
        );
        data.schema.unwrap()
    });
    assert!(std::ptr::eq(first.fields(), second.fields()));
}

#[test]
fn lists_the_keys_of_an_incomplete_config() {
    let found = keys(&config("transforms=t,u\ntransforms.t.type=HoistField$Key"));
    let names: Vec<_> = found.iter().map(|(name, _)| name.as_str()).collect();
    for name in [
        "transforms",
        "transforms.t.field",
        "transforms.t.negate",
        "transforms.u.type",
        "predicates",
    ] {
        assert!(names.contains(&name) && owns(name), "{name}");
    }
    assert!(!owns("transformsx") && !owns("topic"));
}

#[test]
fn flatten_does_not_repeat_a_long_name_without_bound() {
    let (long, names) = ("a".repeat(100_000), (0..1000).map(|it| it.to_string()));
    let map = Value::Map(names.clone().map(|it| (it.into(), 1.into())).collect());
    let inner = Schema::of_struct(names.map(|it| Field::new(it, Schema::of(Type::Int32))));
    let outer = Schema::of_struct([Field::new(&*long, inner.optional())]);
    for data in [
        Data::schemaless(Value::Map(vec![(long.into(), map)])),
        Struct::new(&outer, vec![Value::Null]).into(),
    ] {
        let error = apply(single("type=Flatten$Value"), data).map(drop);
        assert_eq!(
            error.unwrap_err(),
            "transform t: the joined names exceed 16 MiB"
        );
    }
}

#[test]
fn a_null_column_routes_by_its_default() {
    let shard = Schema::of(Type::String).optional().with_default("main");
    let row = Schema::of_struct([Field::new("shard", shard)]).optional();
    let envelope = Schema::of_struct(["before", "after"].map(|it| Field::new(it, row.clone())));
    let event = Struct::new(
        &envelope.with_name("t.Envelope"),
        vec![Value::Null, Struct::new(&row, vec![Value::Null]).into()],
    );
    let mut chain =
        Chain::new(&single("type=ExtractNewRecordState\nroute.by.field=shard")).unwrap();
    let routed = chain.apply(Record::new("t", event)).unwrap().unwrap();
    assert_eq!(routed.topic, "main");
}

#[test]
fn a_field_that_is_lost_as_in_java_gets_one_warning() {
    let map =
        |entries: [(&str, Value); 1]| Value::Map(entries.map(|(key, it)| (key.into(), it)).into());
    let value = Value::Map(vec![
        ("a".into(), map([("b", 1.into())])),
        ("a.b".into(), 2.into()),
        ("c".into(), Value::Map(Vec::new())),
    ]);
    for (keys, expected) in [
        (
            "type=Flatten$Value",
            &[
                "topic t, field a.b: Flatten gives two fields this name, so one is lost",
                "topic t, field c: Flatten leaves out an empty map",
            ][..],
        ),
        (
            "type=ReplaceField$Value\nrenames=a:c",
            &["topic t: ReplaceField gives two fields the same name, so one is lost"],
        ),
        ("type=ReplaceField$Value\nrenames=a:c,c:a\nexclude=a.b", &[]),
    ] {
        let (mut chain, (sender, lines)) = (
            Chain::new(&single(keys)).unwrap(),
            std::sync::mpsc::channel(),
        );
        chain.set_warnings(Warnings::new(move |line| {
            sender.send(line.to_owned()).unwrap()
        }));
        for _ in 0..2 {
            chain
                .apply(Record::new("t", Data::schemaless(value.clone())))
                .unwrap();
        }
        assert_eq!(Vec::from_iter(lines.try_iter()), expected);
    }
}

#[test]
fn has_confluents_simple_transforms() {
    let confluent = |keys: &str| single(&format!("type=io.confluent.connect.transforms.{keys}"));
    let run = |keys: &str, value| {
        Chain::new(&confluent(keys))
            .unwrap()
            .apply(Record::new("t", Data::schemaless(value)))
            .ok()
    };
    let result = |keys, value| run(keys, value).flatten().map(|it| it.value.value);
    let map = |name: &str, value| Value::Map(vec![(name.into(), value)]);

    assert_eq!(result("TombstoneHandler", 1.into()), Some(1.into()));
    assert!(run("TombstoneHandler", Value::Null).unwrap().is_none());
    assert!(run("TombstoneHandler\nbehavior=fail", Value::Null).is_none());
    assert_eq!(
        result("Flatten$Value", map("a", map("b", 1.into()))),
        Some(map("a.b", 1.into()))
    );
    assert_eq!(
        result("ReplaceField$Value\nrenames=a:b", map("a", 1.into())),
        Some(map("b", 1.into()))
    );
    assert_refused(
        confluent("ReplaceField$Value\nexclude=a.b"),
        &["transforms.t.exclude: nested"],
    );

    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), Default::default());
    std::io::Write::write_all(&mut encoder, b"ab").unwrap();
    let (gzip, bytes) = (encoder.finish().unwrap(), |it: &[u8]| {
        Value::Bytes(it.to_vec().into())
    });
    assert_eq!(
        result("GzipDecompress$Value", bytes(&gzip.repeat(2))),
        Some(bytes(b"abab"))
    );
    assert!(run("GzipDecompress$Value", bytes(&gzip[..gzip.len() - 1])).is_none());

    for (format, time) in [("", 86_400_000.into()), ("dd/MM/yyyy", "02/01/1970".into())] {
        let keys = format!(
            "MessageTimestampRouter\nmessage.timestamp.keys=a,b\nmessage.timestamp.format={format}"
        );
        assert_eq!(
            run(&keys, map("b", time)).flatten().unwrap().topic,
            "t-1970.01.02"
        );
        assert!(run(&keys, map("b", "soon".into())).is_none());
    }
}

#[test]
fn former_names_mean_what_they_did() {
    let map = |names: &[&str]| Value::Map(names.iter().map(|&it| (it.into(), 1.into())).collect());
    for keys in ["blacklist=a", "whitelist=b"] {
        let config = single(&format!("type=ReplaceField$Value\n{keys}"));
        assert_eq!(
            apply(config, Data::schemaless(map(&["a", "b"]))),
            Ok(map(&["b"]))
        );
    }
    let row = Schema::of_struct([]).optional();
    let fields = [
        Field::new("before", row.clone()),
        Field::new("after", row.clone()),
        Field::new("op", Schema::of(Type::String)),
    ];
    let envelope = Schema::of_struct(fields).with_name("t.Envelope");
    let delete = Struct::new(
        &envelope,
        vec![Struct::new(&row, vec![]).into(), Value::Null, "d".into()],
    );
    for (class, is_kept) in [
        ("UnwrapFromEnvelope", false),
        ("ExtractNewRecordState", true),
    ] {
        let result = Chain::new(&single(&format!("type={class}")))
            .unwrap()
            .apply(Record::new("t", delete.clone()));
        assert_eq!(result.ok().unwrap().is_some(), is_kept);
    }
}
