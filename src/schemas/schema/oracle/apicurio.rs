//! Compares verdicts of compatibility with those of Apicurio Registry 2.3.1.
//!
//! Its rules aren't Confluent's, so the tests of each format sort the disagreements into the classes of
//! `docs/internals/adr/0031-compatibility-rules.md`.

use std::collections::BTreeMap;

use serde_json::json;

use crate::{Difference, Schema, SchemaType};

/// Two schemas, and both verdicts on whether the reader is compatible with the writer.
#[derive(Debug)]
pub struct Case {
    pub reader: String,
    pub writer: String,
    pub ours: Vec<Difference>,
    /// Apicurio's reasons to refuse the reader, or the exception that it has thrown.
    pub theirs: Result<Vec<String>, String>,
}

impl Case {
    /// Whether both accept the reader, or both refuse it.
    fn is_agreed(&self) -> bool {
        matches!(&self.theirs, Ok(reasons) if reasons.is_empty() == self.ours.is_empty())
    }

    fn outcome(&self) -> &'static str {
        match (
            self.ours.is_empty(),
            self.theirs.as_ref().map(Vec::is_empty),
        ) {
            (true, Ok(true)) => "both accept",
            (false, Ok(false)) => "both refuse",
            (true, Ok(false)) => "only Apicurio refuses",
            (false, Ok(true)) => "only Klamm refuses",
            (_, Err(_)) => "Apicurio throws",
        }
    }
}

/// Gets both verdicts on each pair of a reader and a writer.
pub fn cases(format: SchemaType, pairs: impl Iterator<Item = [String; 2]>) -> Vec<Case> {
    let pairs: Vec<_> = pairs.collect();
    let line =
        |[reader, writer]: &[String; 2]| json!([format.name(), reader, writer]).to_string() + "\n";
    let answers = super::judge("apicurio", pairs.iter().map(line).collect());
    assert_eq!(answers.len(), pairs.len());
    let parse = |text: &str| Schema::parse(format, text, &[]).expect(text);
    let cases = pairs
        .into_iter()
        .zip(answers)
        .map(|([reader, writer], answer)| Case {
            ours: parse(&reader).differences_from(&parse(&writer)),
            theirs: serde_json::from_str(&answer).expect(&answer),
            reader,
            writer,
        });
    cases.collect()
}

/// Looks up reasons in a table of their parts and classes. Gives the class that is first in the table, or none if a reason
/// is unknown.
pub fn class_in(
    table: &[(&str, &'static str)],
    reasons: impl IntoIterator<Item = impl AsRef<str>>,
) -> Option<&'static str> {
    let row = |reason: &str| table.iter().position(|(part, _)| reason.contains(part));
    let rows: Option<Vec<usize>> = reasons
        .into_iter()
        .map(|reason| row(reason.as_ref()))
        .collect();
    Some(table[rows?.into_iter().min()?].1)
}

/// Prints a table of the outcomes and classes. Panics if `class_of` has no class for a disagreement.
pub fn explain(cases: &[Case], class_of: impl Fn(&Case) -> Option<&'static str>) {
    let mut counts = BTreeMap::<_, usize>::new();
    let mut unexplained = Vec::new();
    for case in cases {
        let class = if case.is_agreed() {
            Some("")
        } else {
            class_of(case)
        };
        match class {
            Some(class) => *counts.entry((case.outcome(), class)).or_default() += 1,
            None => unexplained.push(case),
        }
    }
    println!(
        "\n| Of {} pairs | Outcome | Class |\n|--:|---|---|",
        cases.len()
    );
    for ((outcome, class), count) in counts {
        println!("| {count} | {outcome} | {class} |");
    }
    unexplained.sort_by_key(|case| case.reader.len() + case.writer.len());
    if let Some(shortest) = unexplained.first() {
        panic!(
            "{} disagreements are unexplained, such as {shortest:#?}",
            unexplained.len()
        );
    }
}
