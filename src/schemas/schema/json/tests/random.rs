//! If there is no difference, the reader accepts each value that the writer accepts. Random schemas, changes and values try to
//! disprove it.
//!
//! The schemas leave out what Confluent's rules pass over: see `changes_without_a_rule` in `verdicts`.

use serde_json::{Map, Value, json};

use super::{differences, parse, validator::accepts};

/// A generator of numbers that repeats itself for the same seed.
struct Random(u64);

impl Random {
    fn below(&mut self, limit: usize) -> usize {
        self.0 = self
            .0
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        (self.0 >> 33) as usize % limit
    }

    fn one_in(&mut self, chance: usize) -> bool {
        self.below(chance) == 0
    }

    fn pick<'t, T>(&mut self, items: &'t [T]) -> &'t T {
        &items[self.below(items.len())]
    }
}

const TYPES: [&str; 7] = [
    "null", "boolean", "string", "integer", "number", "array", "object",
];
const NAMES: [&str; 4] = ["a", "b", "c", "d"];

fn schema(random: &mut Random, depth: usize) -> Value {
    match random.below(if depth == 0 { 10 } else { 16 }) {
        0 => json!(true),
        1 => json!({}),
        2 => json!({"enum": values(random)}),
        3 => json!({"const": scalar(random)}),
        4 => json!({"type": [random.pick(&TYPES), random.pick(&TYPES)]}),
        10 => json!({"anyOf": schemas(random, depth - 1)}),
        11 => json!({"allOf": schemas(random, depth - 1)}),
        12 => json!({"not": schema(random, depth - 1)}),
        13 => json!({"oneOf": schemas(random, depth - 1)}),
        _ => {
            let name = *random.pick(&TYPES);
            typed(random, name, depth)
        }
    }
}

fn schemas(random: &mut Random, depth: usize) -> Vec<Value> {
    let count = 1 + random.below(3);
    (0..count).map(|_| schema(random, depth)).collect()
}

fn values(random: &mut Random) -> Vec<Value> {
    let count = 1 + random.below(3);
    (0..count).map(|_| scalar(random)).collect()
}

fn typed(random: &mut Random, name: &str, depth: usize) -> Value {
    let mut keywords = Map::new();
    keywords.insert("type".to_owned(), json!(name));
    let limits: &[&str] = match name {
        "string" => &["minLength", "maxLength"],
        "integer" | "number" => &[
            "minimum",
            "maximum",
            "exclusiveMinimum",
            "exclusiveMaximum",
            "multipleOf",
        ],
        "array" => &["minItems", "maxItems"],
        "object" => &["minProperties", "maxProperties"],
        _ => &[],
    };
    for limit in limits {
        if random.one_in(4) {
            keywords.insert((*limit).to_owned(), json!(1 + random.below(4)));
        }
    }
    if name == "array" && depth > 0 {
        array(random, &mut keywords, depth - 1);
    }
    if name == "object" && depth > 0 {
        object(random, &mut keywords, depth - 1);
    }
    Value::Object(keywords)
}

fn array(random: &mut Random, keywords: &mut Map<String, Value>, depth: usize) {
    match random.below(3) {
        0 => drop(keywords.insert("items".to_owned(), schema(random, depth))),
        1 => {
            keywords.insert("items".to_owned(), json!(schemas(random, depth)));
            if random.one_in(2) {
                keywords.insert("additionalItems".to_owned(), further(random, depth));
            }
        }
        _ => {}
    }
    if random.one_in(5) {
        keywords.insert("uniqueItems".to_owned(), json!(true));
    }
}

fn object(random: &mut Random, keywords: &mut Map<String, Value>, depth: usize) {
    let names: Vec<&str> = NAMES.into_iter().filter(|_| random.one_in(2)).collect();
    let properties = names
        .iter()
        .map(|name| ((*name).to_owned(), schema(random, depth)));
    let properties: Map<String, Value> = properties.collect();
    let required: Vec<&str> = names.into_iter().filter(|_| random.one_in(3)).collect();
    keywords.insert("properties".to_owned(), Value::Object(properties));
    keywords.insert("required".to_owned(), json!(required));
    if random.one_in(2) {
        keywords.insert("additionalProperties".to_owned(), further(random, depth));
    }
    if random.one_in(5) {
        let (name, other) = (*random.pick(&NAMES), *random.pick(&NAMES));
        keywords.insert("dependencies".to_owned(), json!({name: [other]}));
    }
}

fn further(random: &mut Random, depth: usize) -> Value {
    match random.one_in(2) {
        true => json!(false),
        false => schema(random, depth),
    }
}

/// The schema with one part replaced, added or removed, or with more such changes.
fn change(random: &mut Random, old: &Value, depth: usize) -> Value {
    let mut new = old.clone();
    match &mut new {
        Value::Object(keywords) if !keywords.is_empty() && !random.one_in(6) => {
            let names: Vec<String> = keywords.keys().cloned().collect();
            let name = random.pick(&names).clone();
            match (name.as_str(), &mut keywords[&name]) {
                ("type" | "enum" | "const" | "required" | "dependencies", _) => {
                    return wrap(random, old, depth);
                }
                ("properties", Value::Object(properties)) => {
                    let name = *random.pick(&NAMES);
                    match properties.get(name) {
                        Some(_) if random.one_in(3) => {
                            properties.remove(name);
                            remove_required(keywords, name);
                        }
                        Some(property) => {
                            let changed = change(random, property, depth.saturating_sub(1));
                            properties.insert(name.to_owned(), changed);
                        }
                        None => {
                            let added = schema(random, depth.saturating_sub(1));
                            properties.insert(name.to_owned(), added);
                        }
                    }
                }
                (_, Value::Array(schemas)) => {
                    let position = random.below(schemas.len() + 1);
                    match schemas.get(position) {
                        Some(_) if random.one_in(4) && schemas.len() > 1 => {
                            schemas.remove(position);
                        }
                        Some(part) => {
                            schemas[position] = change(random, part, depth.saturating_sub(1))
                        }
                        None => schemas.push(schema(random, depth.saturating_sub(1))),
                    }
                }
                (_, Value::Number(limit)) => {
                    let moved = limit.as_u64().unwrap_or(1) as usize + random.below(3);
                    keywords[&name] = json!(moved.max(2) - 1);
                }
                (_, part) if name != "uniqueItems" && random.one_in(2) => {
                    *part = change(random, part, depth.saturating_sub(1))
                }
                ("items", _) => {
                    keywords.remove("additionalItems");
                    keywords.remove("items");
                }
                ("not", _) => {}
                _ => drop(keywords.remove(&name)),
            }
        }
        _ => return wrap(random, old, depth),
    }
    if random.one_in(3) {
        return change(random, &new, depth);
    }
    new
}

fn remove_required(keywords: &mut Map<String, Value>, name: &str) {
    if let Some(Value::Array(required)) = keywords.get_mut("required") {
        required.retain(|other| other != name);
    }
}

fn wrap(random: &mut Random, old: &Value, depth: usize) -> Value {
    match random.below(5) {
        0 => json!({"anyOf": [schema(random, depth), old]}),
        1 => json!({"allOf": [old]}),
        2 => json!({"oneOf": [old]}),
        3 => json!({"not": {"not": old}}),
        _ => schema(random, depth),
    }
}

fn scalar(random: &mut Random) -> Value {
    match random.below(5) {
        0 => Value::Null,
        1 => json!(random.one_in(2)),
        2 => json!("xxxxx"[..random.below(6)]),
        3 => json!(random.below(7)),
        _ => json!(random.below(14) as f64 / 2.0 + 0.25),
    }
}

/// Often accepted by the schema.
fn value(random: &mut Random, schema: &Value) -> Value {
    let parts = |keyword: &str| schema.get(keyword).and_then(Value::as_array);
    for keyword in ["anyOf", "oneOf", "allOf"] {
        if let Some(parts) = parts(keyword) {
            let part = random.pick(parts);
            return value(random, part);
        }
    }
    if let Some(values) = parts("enum") {
        return random.pick(values).clone();
    }
    if let Some(constant) = schema.get("const") {
        return constant.clone();
    }
    let types = match schema.get("type") {
        Some(Value::Array(types)) => types.clone(),
        Some(name) => vec![name.clone()],
        None => TYPES.map(Value::from).to_vec(),
    };
    match random.pick(&types).as_str() {
        Some("array") => {
            let item = |random: &mut Random, position| match schema.get("items") {
                Some(Value::Array(tuple)) => {
                    let further = schema.get("additionalItems").unwrap_or(&Value::Null);
                    value(random, tuple.get(position).unwrap_or(further))
                }
                items => value(random, items.unwrap_or(&Value::Null)),
            };
            let count = random.below(5);
            (0..count).map(|position| item(random, position)).collect()
        }
        Some("object") => {
            let names: Vec<&str> = NAMES.into_iter().filter(|_| !random.one_in(3)).collect();
            let members = names.into_iter().map(|name| {
                let listed = schema
                    .get("properties")
                    .and_then(|properties| properties.get(name));
                let further = schema.get("additionalProperties").unwrap_or(&Value::Null);
                (name.to_owned(), value(random, listed.unwrap_or(further)))
            });
            Value::Object(members.collect())
        }
        Some("null") => Value::Null,
        Some("boolean") => json!(random.one_in(2)),
        Some("string") => json!("xxxxx"[..random.below(6)]),
        Some("integer") => json!(random.below(7)),
        _ => scalar(random),
    }
}

/// The text of a random schema.
pub(super) fn text(seed: u64) -> String {
    json!({"items": schema(&mut Random(seed), 3)}).to_string()
}

/// A reader's schema, and the writer's from which a few changes have made it.
pub(super) fn pair(seed: u64) -> [Value; 2] {
    let mut random = Random(seed);
    let old = schema(&mut random, 3);
    [change(&mut random, &old, 2), old]
}

/// Endless values, of which the schema accepts many.
pub(super) fn samples(schema: &Value) -> impl Iterator<Item = Value> + '_ {
    let mut random = Random(0);
    std::iter::repeat_with(move || value(&mut random, schema))
}

/// Whether a required property accepts anything. The rules allow for such a property to be new.
fn requires_anything(schema: &Value) -> bool {
    let property = |name: &Value| schema.get("properties")?.get(name.as_str()?);
    let accepts_anything = |property: &Value| *property == json!(true) || *property == json!({});
    let required = schema.get("required").and_then(Value::as_array);
    let mut required = required.into_iter().flatten().filter_map(property);
    required.any(accepts_anything)
        || match schema {
            Value::Array(items) => items.iter().any(requires_anything),
            Value::Object(members) => members.values().any(requires_anything),
            _ => false,
        }
}

/// How many pairs were compatible, and how many values their writers accept.
fn check(seeds: std::ops::Range<u64>) -> (usize, usize) {
    let (mut compatible, mut accepted) = (0, 0);
    for seed in seeds {
        let mut random = Random(seed);
        let old = schema(&mut random, 3);
        let new = change(&mut random, &old, 2);
        if requires_anything(&old) || requires_anything(&new) {
            continue;
        }
        let [writer, reader] = [&old, &new].map(|schema| parse(&schema.to_string()));
        assert_eq!(
            differences(&writer, &parse(&old.to_string())),
            [""; 0],
            "{old}"
        );
        if !differences(&reader, &writer).is_empty() {
            continue;
        }
        compatible += 1;
        for _ in 0..20 {
            let value = value(&mut random, &old);
            if accepts(&old, &value) {
                accepted += 1;
                assert!(
                    accepts(&new, &value),
                    "seed {seed}\nold {old}\nnew {new}\nvalue {value}"
                );
            }
        }
    }
    (compatible, accepted)
}

#[test]
fn no_difference_means_that_values_stay_valid() {
    let (compatible, accepted) = check(0..3_000);
    assert!(compatible > 500, "only {compatible} pairs were compatible");
    assert!(accepted > 5_000, "only {accepted} values were valid");
}

#[test]
#[ignore = "takes minutes: cargo test --release -p klamm-schema random -- --ignored"]
fn no_difference_means_that_values_stay_valid_for_long() {
    check(0..2_000_000);
}
