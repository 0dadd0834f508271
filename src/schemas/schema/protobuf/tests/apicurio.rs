//! Explains each verdict that differs from Apicurio's, by writing messages with one schema and reading them with the other.

use super::parse;
use super::properties::{misread, pair};
use super::random::Random;
use crate::SchemaType;
use crate::oracle::apicurio::{Case, cases, class_in, explain};
use crate::oracle::seeds;

/// Parts of Apicurio's reasons, and their classes. They count only if the reader gets all values right.
const HARMLESS: [(&str, &str); 4] = [
    ("Field type changed", "another type with the same encoding"),
    ("Field label changed", "another label"),
    ("Field name changed", "field renamed or removed"),
    ("removed without reservation", "field renamed or removed"),
];

#[test]
#[ignore = "run it with: just apicurio-verdicts"]
fn disagreements_are_explained() {
    let pairs = seeds(3_000).filter_map(pair);
    explain(&cases(SchemaType::Protobuf, pairs), class_of);
}

fn class_of(case: &Case) -> Option<&'static str> {
    let reasons = case.theirs.as_ref().ok()?;
    if reasons.is_empty() {
        let is_about_oneofs = case.ours.iter().all(|one| one.kind.ends_with("_ONEOF"));
        return (is_about_oneofs && loses_values(case, 500))
            .then_some("fields moved into one oneof");
    }
    class_in(&HARMLESS, reasons).filter(|_| !loses_values(case, 10))
}

fn loses_values(case: &Case, tries: usize) -> bool {
    let (reader, writer) = (parse(&case.reader), parse(&case.writer));
    let mut random = Random(0);
    (0..tries).any(|_| misread(&mut random, &reader, &writer).is_some())
}
