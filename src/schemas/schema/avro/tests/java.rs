//! The same verdicts and texts as Apache Avro for Java. The tests need `java`, `mvn` and its registry.

use super::{random, record, reference, verdict};
use crate::avro::AvroSchema;
use crate::oracle::{judge, seeds};
use std::collections::BTreeSet;

/// Errors that are none here.
const ONLY_JAVA: [&str; 2] = [
    // A record without a namespace has a field with one, which contains the record again. Versions before 1.12 know it.
    "Undefined schema",
    // A default for a union with a record around this place.
    "Schema fields not set yet",
];

fn refuses_alone(answer: &str) -> bool {
    ONLY_JAVA.iter().any(|error| answer.contains(error))
}

fn pairs() -> Vec<[String; 2]> {
    seeds(20_000).map(random::pair).collect()
}

#[test]
#[ignore = "run it with: just avro-java"]
fn java_agrees() {
    let pairs = pairs();
    let mut compatible = 0;
    let mut elsewhere = 0;
    compare(&pairs, |ours, java, context| {
        compatible += usize::from(java.is_empty());
        elsewhere += usize::from(!same_verdict(ours, java, context));
    });
    let count = pairs.len();
    println!(
        "{count} pairs, {compatible} compatible; in {elsewhere} Java gives another place for a difference"
    );
    assert!(elsewhere < pairs.len() / 100);
}

/// A text that lacks a character may have other names, or be no schema.
#[test]
#[ignore = "run it with: just avro-java"]
fn java_refuses_the_same_texts() {
    let mut pairs = pairs();
    for (seed, text) in pairs.iter_mut().flatten().enumerate() {
        let places: Vec<usize> = text.char_indices().map(|(at, _)| at).collect();
        text.remove(places[seed * 7919 % places.len()]);
    }
    compare(&pairs, |_, _, _| {});
}

/// A record with a field of each type that a reference defines.
#[test]
#[ignore = "run it with: just avro-java"]
fn java_knows_the_same_references() {
    let mut input = String::new();
    let mut expected = Vec::new();
    for [text, _] in pairs().into_iter().take(2000) {
        let Ok(defining) = AvroSchema::parse(&text, &[]) else {
            continue;
        };
        let named = defining.types.iter().filter(|(_, one)| one.named.is_some());
        let names: BTreeSet<&str> = named.map(|(_, one)| one.full_name()).collect();
        let fields = names.iter().enumerate();
        let fields =
            fields.map(|(index, name)| format!(r#"{{"name":"f{index}","type":"{name}"}}"#));
        let using = record(&fields.collect::<Vec<_>>().join(","));
        let schema = AvroSchema::parse(&using, &[reference("any", &text, &[])]).expect(&using);
        input.push_str(&format!("{using}\t{using}\t{text}\n"));
        expected.push(schema.text().to_owned());
    }
    for (ours, answer) in expected.iter().zip(judge("avro", input)) {
        let java = answer.split('\t').next().unwrap_or_default();
        assert!(ours == java || refuses_alone(java), "{ours}\n{java}");
    }
}

/// Compares texts and errors, and gives the verdicts on valid pairs, Java's second.
fn compare(pairs: &[[String; 2]], mut judge_pair: impl FnMut(&str, &str, &str)) {
    let input: String = pairs.iter().map(|pair| pair.join("\t") + "\n").collect();
    let answers = judge("avro", input);
    assert_eq!(answers.len(), pairs.len());
    let mut others = Vec::new();
    for ([reader, writer], answer) in pairs.iter().zip(answers) {
        let fields: Vec<&str> = answer.split('\t').collect();
        let schemas = [reader, writer].map(|text| AvroSchema::parse(text, &[]));
        for ((schema, java), text) in schemas.iter().zip(&fields).zip([reader, writer]) {
            let agrees = match schema {
                Ok(schema) => schema.text() == *java || refuses_alone(java),
                Err(_) => java.starts_with('!'),
            };
            if !agrees {
                others.push(format!(
                    "{text}\nJava: {java}\nhere: {}",
                    schema
                        .as_ref()
                        .map_or_else(ToString::to_string, |schema| schema.text().to_owned())
                ));
            }
        }
        if let ([Ok(reader), Ok(writer)], false) = (&schemas, fields[2] == "!") {
            let context = format!("{}\nreads\n{}\n{answer}", reader.text(), writer.text());
            judge_pair(&verdict(reader, writer), fields[2], &context);
        }
    }
    assert!(
        others.is_empty(),
        "{} differ, such as\n{}",
        others.len(),
        others
            .iter()
            .take(9)
            .cloned()
            .collect::<Vec<_>>()
            .join("\n\n")
    );
}

/// Panics if the kinds of the differences aren't the same. Java repeats those of types that occur several times, and gives places
/// from within a union for some.
fn same_verdict(ours: &str, java: &str, context: &str) -> bool {
    if java.starts_with('!') {
        assert_eq!(ours.split(' ').next(), Some("NAME_MISMATCH"), "{context}");
        return true;
    }
    let sorted = |text: &str| {
        let mut all: Vec<String> = text.split(", ").map(str::to_owned).collect();
        all.sort_unstable();
        all.dedup();
        all
    };
    let kinds = |all: &[String]| {
        let kinds = all.iter().filter_map(|one| one.split_once(' '));
        let mut kinds: Vec<String> = kinds.map(|(kind, _)| kind.to_owned()).collect();
        kinds.dedup();
        kinds
    };
    let (ours, java) = (sorted(ours), sorted(java));
    assert_eq!(kinds(&ours), kinds(&java), "{context}\n{ours:?}");
    ours == java
}
