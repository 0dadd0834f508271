//! Explains each verdict that differs from Apicurio's, by looking for a witness: a value that the writer accepts and the reader
//! refuses.

use serde_json::{Value, json};

use super::{random, validator::accepts};
use crate::SchemaType;
use crate::oracle::apicurio::{Case, cases, class_in, explain};
use crate::oracle::seeds;

/// How many values of each schema are tried as a witness.
const SAMPLES: usize = 500;

/// Parts of Apicurio's exceptions, and their classes.
const EXCEPTIONS: [(&str, &str); 2] = [
    ("Value out of sequence", "boolean subschema"),
    ("NullPointerException", "null pointer"),
];

/// Parts of the reasons for which Apicurio may refuse without a witness, and their classes.
const THEIR_CAUTION: [(&str, &str); 7] = [
    ("SUBSCHEMA_TYPE_CHANGED", "another kind of schema"),
    ("COMBINED_TYPE_", "combination rearranged"),
    ("NOT_TYPE_", "combination rearranged"),
    ("PROPERTY_SCHEMAS_", "properties or items restated"),
    ("ADDITIONAL_PROPERTIES_", "properties or items restated"),
    ("ITEM_SCHEMAS_", "properties or items restated"),
    ("ADDITIONAL_ITEMS_", "properties or items restated"),
];

/// The same for our reasons. Confluent's rules compare keyword by keyword and branch by branch.
const OUR_CAUTION: [(&str, &str); 6] = [
    ("COMBINED_TYPE_SUBSCHEMAS_CHANGED", "combination rearranged"),
    ("SUM_TYPE_NARROWED", "combination rearranged"),
    ("PRODUCT_TYPE_EXTENDED", "combination rearranged"),
    ("NOT_TYPE_EXTENDED", "combination rearranged"),
    ("MAXIMUM_", "redundant bound"),
    ("MINIMUM_", "redundant bound"),
];

#[test]
#[ignore = "run it with: just apicurio-verdicts"]
fn disagreements_are_explained() {
    let pairs = seeds(10_000).map(|seed| random::pair(seed).map(as_draft_7));
    explain(&cases(SchemaType::Json, pairs), class_of);
}

/// Apicurio assumes draft 4 if a schema names none.
fn as_draft_7(schema: Value) -> String {
    let mut schema = if schema == true { json!({}) } else { schema };
    schema["$schema"] = json!("http://json-schema.org/draft-07/schema#");
    schema.to_string()
}

fn class_of(case: &Case) -> Option<&'static str> {
    let reasons = match &case.theirs {
        Ok(reasons) => reasons,
        Err(exception) => return class_in(&EXCEPTIONS, [exception]),
    };
    let [reader, writer]: [Value; 2] =
        [&case.reader, &case.writer].map(|text| text.parse().expect(text));
    let we_accept = case.ours.is_empty();
    match (we_accept, has_witness(&reader, &writer, exclusive)) {
        (false, true) => Some("a witness that Apicurio misses"),
        (false, false) => class_in(&OUR_CAUTION, case.ours.iter().map(|one| one.kind)),
        (true, false) => class_in(&THEIR_CAUTION, reasons),
        // The only gap in Confluent's rules that these pairs show. Any other witness is an error of ours.
        (true, true) => {
            (!has_witness(&reader, &writer, Value::clone)).then_some("overlapping oneOf")
        }
    }
}

/// Values are checked against what `meaning` makes of the schemas.
fn has_witness(reader: &Value, writer: &Value, meaning: fn(&Value) -> Value) -> bool {
    let samples = [writer, reader].map(|schema| random::samples(schema).take(SAMPLES));
    let (reader, writer) = (meaning(reader), meaning(writer));
    let mut values = samples.into_iter().flatten();
    values.any(|value| accepts(&writer, &value) && !accepts(&reader, &value))
}

/// Spells out that a value may fit only one branch of a `oneOf`. The validator, like Confluent's rules, doesn't check that.
fn exclusive(schema: &Value) -> Value {
    let mut schema: Value = match schema {
        Value::Array(items) => items.iter().map(exclusive).collect(),
        Value::Object(members) => members
            .iter()
            .map(|(name, part)| (name, exclusive(part)))
            .collect(),
        other => other.clone(),
    };
    if let Some(Value::Array(branches)) = schema.get_mut("oneOf") {
        let alone = (0..branches.len()).map(|position| {
            let mut others = branches.clone();
            let branch = others.remove(position);
            json!({"allOf": [branch], "not": {"anyOf": others}})
        });
        *branches = alone.collect();
    }
    schema
}
