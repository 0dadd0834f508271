//! The same bytes as Kafka Connect's converters, and as Apache Avro for Java.
//!
//! A case is a line of fields with tabs between them: the converter that reads, the one that writes, the input, and
//! Java's answer. Where we differ on purpose, a fifth field has our answer, or the beginning of our error. Bytes are
//! percent-encoded. With `KLAMM_UPDATE_CASES=1`, `java_wrote_the_answers` writes the fourth fields and all of
//! `random.tsv`.

use std::collections::HashMap;
use std::ops::Range;

use percent_encoding::percent_decode_str;

use super::random::Random;
use super::server::Server;
use super::*;

const FILES: [(&str, &str); 2] = [
    ("cases.tsv", include_str!("cases.tsv")),
    ("random.tsv", include_str!("random.tsv")),
];

const WITH_NULLS: &str = "Json;replace.null.with.default=false";
const WRITERS: [&str; 6] = [
    "Json",
    WITH_NULLS,
    "Json;decimal.format=NUMERIC",
    "Json;schemas.enable=false",
    "String",
    "SimpleHeader",
];

fn escape(bytes: Option<&[u8]>) -> String {
    let Some(bytes) = bytes else {
        return "<null>".into();
    };
    let mut text = String::new();
    for chunk in bytes.utf8_chunks() {
        for character in chunk.valid().chars() {
            match character {
                '\0'..' ' | '\u{7f}' | '%' | '<' => text += &format!("%{:02X}", character as u8),
                _ => text.push(character),
            }
        }
        text.extend(chunk.invalid().iter().map(|byte| format!("%{byte:02X}")));
    }
    text
}

fn unescape(text: &str) -> Option<Bytes> {
    (text != "<null>").then(|| percent_decode_str(text).collect())
}

fn is_case(line: &&str) -> bool {
    !line.is_empty() && !line.starts_with('#')
}

fn judge(lines: Vec<String>) -> Vec<String> {
    ask("java/run.sh", "converters/Judge.java", lines)
}

/// The same lines with Java's answers.
fn answered(text: &str) -> String {
    let questions = text.lines().filter(is_case).map(|line| {
        let fields = Vec::from_iter(line.split('\t'));
        let input = unescape(fields[2]).map_or("null".into(), hex::encode);
        [fields[0], fields[1], &input].join("\t")
    });
    let mut answers = judge(questions.collect()).into_iter();
    let mut answer = |line: &str| {
        let answer = answers.next().unwrap();
        let answer =
            hex::decode(&answer).map_or(format!("<{answer}>"), |bytes| escape(Some(&bytes)));
        let mut fields = Vec::from_iter(line.split('\t'));
        fields.resize(fields.len().max(4), "");
        fields[3] = &answer;
        fields.join("\t")
    };
    let lines = text.lines().map(|line| {
        if is_case(&line) {
            answer(line)
        } else {
            line.into()
        }
    });
    lines.map(|line| line + "\n").collect()
}

/// Returns the number of cases.
async fn check(text: &str) -> usize {
    let (mut converters, mut failures) = (HashMap::new(), Vec::new());
    for line in text.lines().filter(is_case) {
        let fields = Vec::from_iter(line.split('\t'));
        for &name in &fields[..2] {
            converters.entry(name).or_insert_with(|| converter(name));
        }
        let written = match converters
            .get_mut(fields[0])
            .unwrap()
            .decode(TOPIC, unescape(fields[2]))
            .await
        {
            Ok(data) => encode(converters.get_mut(fields[1]).unwrap(), &data).await,
            Err(error) => Err(error),
        };
        let expected = fields[fields.len() - 1];
        let (is_right, ours) = match written {
            Ok(bytes) => (
                escape(bytes.as_deref()) == expected,
                escape(bytes.as_deref()),
            ),
            error => {
                let ours = format!("<error> {}", data_error(error));
                (
                    expected.starts_with("<error>") && ours.starts_with(expected),
                    ours,
                )
            }
        };
        if !is_right || fields.get(4) == fields.get(3) {
            failures.push(format!("{line}\n  ours: {ours}"));
        }
    }
    assert!(
        failures.is_empty(),
        "{} differ:\n{}",
        failures.len(),
        failures[..failures.len().min(40)].join("\n")
    );
    text.lines().filter(is_case).count()
}

async fn random_cases(seeds: Range<u64>) -> String {
    let (mut text, mut with_nulls) = (String::new(), converter(WITH_NULLS));
    for seed in seeds {
        let mut random = Random::new(seed);
        let writer = random.pick(&WRITERS);
        random.has_bytes = writer != "String";
        let data = random.data();
        let (reader, input) =
            match random.pick(&["Json", WITH_NULLS, WITH_NULLS, "Json;schemas.enable=false"]) {
                "Json;schemas.enable=false" if !has_decimals(&data) => {
                    ("Json;schemas.enable=false", Bytes::from(plain_json(&data)))
                }
                "Json" => (
                    "Json",
                    encode(&mut with_nulls, &data).await.unwrap().unwrap(),
                ),
                _ => (
                    WITH_NULLS,
                    encode(&mut with_nulls, &data).await.unwrap().unwrap(),
                ),
            };
        text += &format!("{reader}\t{writer}\t{}\n", escape(Some(&input)));
        let (number, length) = random.pick(&[("Double", 8), ("Float", 4)]);
        let bits = (random.bits() >> random.pick(&[0, 0, 0, 30, 60])).to_be_bytes();
        let bytes = String::from_iter(bits[8 - length..].iter().map(|byte| format!("%{byte:02X}")));
        text += &format!("{number}\tString\t{bytes}\n");
    }
    text
}

/// Without a schema, a decimal is read as an int64 or a float64, which may not hold it or which Java may print otherwise.
fn has_decimals(data: &Data) -> bool {
    format!("{:?}", data.schema).contains("Decimal")
}

#[tokio::test]
async fn the_answers_are_javas() {
    for (name, text) in FILES {
        assert!(check(text).await > 200, "{name}");
    }
}

#[tokio::test]
#[ignore = "needs Java"]
async fn java_wrote_the_answers() {
    let is_update = std::env::var_os("KLAMM_UPDATE_CASES").is_some();
    for ((name, stored), cases) in FILES
        .into_iter()
        .zip([FILES[0].1, &random_cases(0..200).await])
    {
        match answered(cases) {
            text if is_update => {
                std::fs::write(format!("{}/tests/{name}", env!("CARGO_MANIFEST_DIR")), text)
                    .unwrap()
            }
            text => assert_eq!(
                text.lines()
                    .zip(stored.lines())
                    .find(|(java, stored)| java != stored),
                None
            ),
        }
    }
}

#[tokio::test]
#[ignore = "needs Java"]
async fn java_agrees_on_more_random_cases() {
    assert_eq!(
        check(&answered(&random_cases(200..5200).await)).await,
        10_000
    );
}

#[tokio::test]
#[ignore = "needs Java"]
async fn apache_avro_prints_our_schemas_alike_and_writes_our_values_again() {
    let server = Server::new();
    let mut avro = server.converter("Avro;ignore.default.for.nullables=true");
    let (mut questions, mut written) = (Vec::new(), Vec::new());
    let schemaless =
        Data::schemaless(crate::read_json(r#"{"a":[1,2.5,null,true],"b":"c"}"#.into()).unwrap());
    for data in (0..500)
        .map(|seed| Random::new(seed).record())
        .chain([order(), schemaless])
    {
        let bytes = encode(&mut avro, &data).await.unwrap().unwrap();
        let schema = server.schema_of(&bytes);
        questions.push(format!("avro\t{schema}\t{}", hex::encode(&bytes[5..])));
        written.push((data, schema, bytes));
    }
    for (answer, (data, schema, bytes)) in judge(questions).into_iter().zip(written) {
        let (printed, again) = answer.split_once('\t').unwrap();
        assert_eq!(printed, schema);
        let again = [&bytes[..5], &hex::decode(again).unwrap()].concat();
        // The order of a map's entries may have changed.
        let as_tree =
            |data: &Data| serde_json::from_str::<serde_json::Value>(&plain_json(data)).unwrap();
        assert_eq!(
            as_tree(&decode(&mut avro, again).await.unwrap()),
            as_tree(&data),
            "{schema}"
        );
    }
}
