//! Explains each verdict that differs from Apicurio's.
//!
//! Apicurio asks the `SchemaValidator` of Avro 1.11.1. Confluent's registry asks `SchemaCompatibility`, and `java` checks that
//! we agree with it on these pairs.

use serde_json::{Value, json};

use super::{parse, random};
use crate::SchemaType;
use crate::avro::AvroSchema;
use crate::avro::types::{Kind, Types};
use crate::oracle::apicurio::{Case, cases, class_in, explain};
use crate::oracle::seeds;

/// Parts of Apicurio's exceptions, and their classes.
const EXCEPTIONS: [(&str, &str); 6] = [
    ("StackOverflowError", "recursive record"),
    ("NullPointerException", "null pointer"),
    ("Invalid default for field", "default of a later branch"),
    ("Schema fields not set yet", "default of a later branch"),
    ("Duplicate field", "alias makes a duplicate"),
    ("Duplicate in union", "alias makes a duplicate"),
];

#[test]
#[ignore = "run it with: just apicurio-verdicts"]
fn disagreements_are_explained() {
    // A few have a default that contains itself.
    let is_valid = |text: &String| AvroSchema::parse(text, &[]).is_ok();
    let pairs = seeds(10_000)
        .map(random::pair)
        .filter(|pair| pair.iter().all(is_valid));
    explain(&cases(SchemaType::Avro, pairs), class_of);
}

fn class_of(case: &Case) -> Option<&'static str> {
    match &case.theirs {
        Err(exception) => class_in(&EXCEPTIONS, [exception]),
        Ok(reasons) if reasons.is_empty() => why_we_refuse(case),
        Ok(_) => {
            let reader = parse(&case.reader);
            if has_alias_in_use(&reader.types) {
                return Some("alias that is also a name");
            }
            has_namesakes_in_union(&reader.types).then_some("branches with the same short name")
        }
    }
}

/// Removes one cause after the other from the reader. The class is that after whose removal we accept it too.
fn why_we_refuse(case: &Case) -> Option<&'static str> {
    if case
        .ours
        .iter()
        .all(|one| one.message.contains("matches more than one"))
    {
        return Some("field matches twice");
    }
    let writer = parse(&case.writer);
    let is_accepted = |reader: &Value| {
        parse(&reader.to_string())
            .differences_from(&writer)
            .is_empty()
    };
    let mut reader: Value = case.reader.parse().expect("JSON");
    amend(&mut reader, "enum", &|one| {
        one["default"] = one["symbols"][0].clone()
    });
    if is_accepted(&reader) {
        return Some("enum symbol removed");
    }
    let named = writer.types.iter().filter(|(_, one)| one.named.is_some());
    let names: Vec<&str> = named.map(|(_, one)| one.full_name()).collect();
    amend(&mut reader, "record", &|one| one["aliases"] = json!(names));
    is_accepted(&reader).then_some("record renamed")
}

/// Changes each definition of a kind of type.
fn amend(schema: &mut Value, kind: &str, change: &impl Fn(&mut Value)) {
    if schema["type"] == kind {
        change(schema);
    }
    let visit = |part| amend(part, kind, change);
    match schema {
        Value::Array(parts) => parts.iter_mut().for_each(visit),
        Value::Object(parts) => parts.values_mut().for_each(visit),
        _ => {}
    }
}

/// Whether an alias has the short name of another type, or the name of another field of its record.
fn has_alias_in_use(types: &Types) -> bool {
    let named = || types.iter().filter_map(|(_, one)| one.named.as_ref());
    let of_type = named().any(|one| {
        let mut others = named().filter(|other| other.name != one.name);
        others.any(|other| {
            one.aliases
                .iter()
                .any(|alias| alias.short() == other.name.short())
        })
    });
    let of_field = types.iter().any(|(_, one)| match &one.kind {
        Kind::Record(record) => record.fields.iter().any(|(name, field)| {
            let mut aliases = field.aliases.iter();
            aliases.any(|alias| alias != name && record.fields.contains_key(alias))
        }),
        _ => false,
    });
    of_type || of_field
}

fn has_namesakes_in_union(types: &Types) -> bool {
    types.iter().any(|(_, one)| {
        let Kind::Union(branches) = &one.kind else {
            return false;
        };
        let named = branches
            .iter()
            .filter_map(|id| types.get(*id).named.as_ref());
        let names: Vec<&str> = named.map(|named| named.name.short()).collect();
        (0..names.len()).any(|at| names[..at].contains(&names[at]))
    })
}
