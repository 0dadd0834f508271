//! Compares the transforms with Java's.
//!
//! The first line of `cases.jsonl` lists Kafka's classes with their keys. Each other line has a `chain` of configs, some
//! `records`, and Java's `answers`: `"refused"` for the config, or for each record `"failed"`, `"dropped"` or the parts
//! that have changed. To add a case, append a line without answers, and run the test against Java with `UPDATE_CASES=1`.

use std::collections::BTreeSet;
use std::process::{Command, Stdio};

use klamm_connect::{Config, Header, Origin, Record, TopicPartition};
use serde_json::{Value as Json, json};

use super::notation::{read_data, write_data};
use crate::{Chain, PREDICATES, TRANSFORMS};

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cases.jsonl");
/// The rounds of random cases in the file, each with a case for each transform.
const STORED_ROUNDS: usize = 12;
const FRESH_ROUNDS: usize = 100;

fn stored() -> String {
    std::fs::read_to_string(FILE).unwrap()
}

#[test]
fn has_kafkas_classes_and_keys() {
    let java: Json = stored().lines().next().unwrap().parse().unwrap();
    let plugins = TRANSFORMS
        .iter()
        .map(|it| it.plugin)
        .chain(PREDICATES.iter().map(|it| it.plugin));
    let kafkas = plugins.filter(|it| it.class.starts_with("org.apache."));
    let ours = kafkas.map(|it| {
        (
            it.class,
            json!(
                it.keys
                    .iter()
                    .map(|key| key.name)
                    .filter(|it| !["blacklist", "whitelist"].contains(it))
                    .collect::<BTreeSet<_>>()
            ),
        )
    });
    assert_eq!(ours.collect::<Json>(), java);
}

#[test]
fn gives_the_stored_answers() {
    assert_same_answers(&stored());
}

/// The oracle runs on Java 17. Later versions size some hash maps differently, which changes the order of their entries.
#[test]
#[ignore = "needs Maven and micromamba"]
fn java_gives_the_stored_answers_and_agrees_on_more_cases() {
    let folder = env!("CARGO_MANIFEST_DIR");
    let mut oracle = Command::new(format!("{folder}/../../../tests/connect/java/run.sh"));
    let rounds = (STORED_ROUNDS + FRESH_ROUNDS).to_string();
    oracle.args([
        &format!("{folder}/tests/java/Oracle.java"),
        FILE,
        "0",
        &rounds,
    ]);
    let output = oracle.stderr(Stdio::inherit()).output().unwrap();
    assert!(output.status.success());
    let answered = String::from_utf8(output.stdout).unwrap();
    let first_fresh = answered
        .find(&format!("{{\"seed\":{STORED_ROUNDS},"))
        .unwrap();
    if std::env::var_os("UPDATE_CASES").is_some() {
        std::fs::write(FILE, &answered[..first_fresh]).unwrap();
    }
    assert!(
        answered[..first_fresh] == stored(),
        "Java's answers differ from {FILE}"
    );
    assert_same_answers(&answered);
}

/// A decimal without a schema is usually a number of JSON, which Java would have read as a double. So `Cast` and `Flatten` take
/// it, although Java's refuse it, and `MaskField` gives it the mask of a double.
fn differs_by_a_bare_decimal(stages: &[Json], input: &Json, ours: &Json, java: &Json) -> bool {
    let has = |name: &str| {
        stages
            .iter()
            .any(|stage| family(stage["type"].as_str().unwrap()) == name)
    };
    let has_decimal =
        |data: &Json| data[0].is_null() && data[1].to_string().contains(r#"{"decimal":"#);
    let is_explained = match java == "failed" {
        true => has("Cast") || has("Flatten"),
        false => has("MaskField") && with_doubles(ours) == with_doubles(java),
    };
    is_explained && (has_decimal(&input["key"]) || has_decimal(&input["value"]))
}

/// The same JSON, but a decimal can't be told from a double with its value.
fn with_doubles(json: &Json) -> Json {
    let digits = json["decimal"].as_str().or(json["float64"].as_str());
    match (json, digits.and_then(|digits| digits.parse::<f64>().ok())) {
        (_, Some(number)) => json!({"double": number.to_string()}),
        (Json::Array(items), _) => items.iter().map(with_doubles).collect(),
        (Json::Object(fields), _) => fields
            .iter()
            .map(|(name, value)| (name, with_doubles(value)))
            .collect(),
        _ => json.clone(),
    }
}

fn assert_same_answers(cases: &str) {
    let (mut differences, mut changing) = (Vec::new(), BTreeSet::new());
    for case in cases
        .lines()
        .skip(1)
        .map(|line| line.parse::<Json>().unwrap())
    {
        let (stages, answers) = (case["chain"].as_array().unwrap(), &case["answers"]);
        let mut chain = match (Chain::new(&config(stages)), answers == "refused") {
            (Ok(chain), false) => chain,
            (Err(_), true) => continue,
            (ours, _) => {
                differences.push(format!(
                    "{}\n  errors of the config: {:?}",
                    case["chain"],
                    ours.err()
                ));
                continue;
            }
        };
        for (number, input) in case["records"].as_array().unwrap().iter().enumerate() {
            let result = chain.apply(read_record(input));
            let ours = match &result {
                Ok(Some(record)) => write_record(record),
                Ok(None) => json!("dropped"),
                Err(_) => json!("failed"),
            };
            let java = expected(input, &answers[number]);
            if ours != java && !differs_by_a_bare_decimal(stages, input, &ours, &java) {
                let cause = result
                    .err()
                    .map(|it| it.error.to_string())
                    .unwrap_or_default();
                differences.push(format!(
                    "{}\n  input {input}\n  Java  {java}\n  ours  {ours} {cause}",
                    case["chain"]
                ));
            } else if ours != "failed" && answers[number] != json!({}) {
                changing.extend(stages.iter().map(|it| family(it["type"].as_str().unwrap())));
            }
        }
    }
    let count = differences.len();
    assert!(
        count == 0,
        "{count} differences:\n{}",
        differences[..count.min(20)].join("\n")
    );
    assert_eq!(
        changing,
        TRANSFORMS
            .iter()
            .filter(|it| !it.plugin.class.starts_with("io.confluent."))
            .map(|it| family(it.plugin.class))
            .filter(|it| it != "UnwrapFromEnvelope")
            .collect(),
        "a transform has no effective case"
    );
}

/// The class without its package, `$Key` or `$Value`.
fn family(class: &str) -> String {
    class
        .rsplit('.')
        .next()
        .and_then(|name| name.split('$').next())
        .unwrap()
        .into()
}

fn config(stages: &[Json]) -> Config {
    fn add(config: &mut Config, list: &str, alias: &str, keys: &Json) {
        *config.entry(list.into()).or_default() += &format!("{alias},");
        for (key, value) in keys.as_object().unwrap() {
            config.insert(
                format!("{list}.{alias}.{key}"),
                value.as_str().unwrap_or(alias).into(),
            );
            if key == "predicate" {
                add(config, "predicates", alias, value);
            }
        }
    }
    let mut config = Config::new();
    for (number, keys) in stages.iter().enumerate() {
        add(&mut config, "transforms", &number.to_string(), keys);
    }
    config
}

/// Java's record as we write it, so that the digits of floats don't matter.
fn expected(input: &Json, answer: &Json) -> Json {
    let Some(changes) = answer.as_object() else {
        return answer.clone();
    };
    let mut record = input.clone();
    record.as_object_mut().unwrap().extend(changes.clone());
    write_record(&read_record(&record))
}

fn read_record(json: &Json) -> Record {
    let mut record = Record::new(
        json["topic"].as_str().unwrap_or("t"),
        read_data(&json["value"]),
    )
    .with_key(read_data(&json["key"]));
    record.partition = json["partition"].as_i64().map(|it| it as i32);
    record.timestamp = json["timestamp"].as_i64();
    let partition = TopicPartition {
        topic: "original".into(),
        partition: 9,
        topic_id: 1,
    };
    record.origin = json["offset"]
        .as_i64()
        .map(|offset| Origin { partition, offset });
    let headers = json["headers"].as_array().into_iter().flatten();
    record.headers.extend(headers.map(|it| Header {
        name: it[0].as_str().unwrap().into(),
        data: read_data(&it[1]),
    }));
    record
}

fn write_record(record: &Record) -> Json {
    json!({
        "topic": &*record.topic,
        "partition": record.partition,
        "offset": record.origin.as_ref().map(|it| it.offset),
        "timestamp": record.timestamp,
        "key": write_data(&record.key),
        "value": write_data(&record.value),
        "headers": record.headers.iter().map(|it| json!([&*it.name, write_data(&it.data)])).collect::<Json>(),
    })
}
