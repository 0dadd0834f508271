//! Random pairs of schemas that resemble each other, and what is true of all of them.

use super::verdict;
use crate::avro::AvroSchema;
use std::collections::BTreeSet;

const NAMES: [&str; 5] = ["A", "B", "C", "D", "E"];
const SPACES: [&str; 2] = ["m", "n.o"];
const FIELDS: [&str; 5] = ["a", "b", "c", "d", "e"];
const SYMBOLS: [&str; 4] = ["W", "X", "Y", "Z"];

/// A reader's and a writer's schema. The second has the same choices as the first but for a few.
pub fn pair(seed: u64) -> [String; 2] {
    [0, mix(seed, 1) % 40].map(|changes| Generator::new(mix(seed, 2), changes).schema())
}

/// Small numbers are frequent.
pub fn byte(seed: u64, at: u64) -> u8 {
    let drawn = mix(seed, at + 3);
    match drawn % 4 {
        0 => (drawn >> 8) as u8,
        _ => (drawn >> 8) as u8 % 8,
    }
}

/// The finalizer of `splitmix64`.
fn mix(seed: u64, salt: u64) -> u64 {
    let mut z = seed.wrapping_add(salt.wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15));
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

/// A type's text, and what a union knows it by.
struct Written {
    text: String,
    branch: String,
    /// Texts that are valid defaults.
    defaults: Vec<&'static str>,
}

struct Generator {
    seed: u64,
    /// How many in 256 choices differ from those that the seed makes.
    changes: u64,
    choices: u64,
    defined: BTreeSet<String>,
}

impl Generator {
    fn new(seed: u64, changes: u64) -> Generator {
        Generator {
            seed,
            changes,
            choices: 0,
            defined: BTreeSet::new(),
        }
    }

    fn schema(mut self) -> String {
        let seed = self.seed;
        match self.choose(seed, 0, 3) {
            0 => self.any_type(mix(seed, 1), None, 4).text,
            _ => self.record(mix(seed, 1), None, 5).text,
        }
    }

    /// A number below `count`. It depends on the seed of the place, so that a change elsewhere leaves it as it is.
    fn choose(&mut self, seed: u64, salt: u64, count: usize) -> usize {
        self.choices += 1;
        let chance = mix(self.seed ^ self.choices, 3);
        let choice = match chance % 256 < self.changes {
            true => chance >> 8,
            false => mix(seed, salt),
        };
        choice as usize % count
    }

    fn any_type(&mut self, seed: u64, space: Option<&str>, depth: usize) -> Written {
        let kinds = if depth == 0 { 9 } else { 20 };
        match self.choose(seed, 0, kinds) {
            0..=8 => self.primitive(seed),
            9 => self.enumeration(seed, space),
            10 => self.fixed(seed, space),
            11 => {
                let part = self.any_type(mix(seed, 1), space, depth - 1);
                unnamed(
                    "array",
                    format!(r#"{{"type":"array","items":{}}}"#, part.text),
                    vec!["[]"],
                )
            }
            12 => {
                let part = self.any_type(mix(seed, 1), space, depth - 1);
                let text = format!(r#"{{"type":"map","x":1.5,"values":{}}}"#, part.text);
                unnamed("map", text, vec!["{}"])
            }
            13..=15 => self.union(seed, space, depth),
            _ => self.record(seed, space, depth),
        }
    }

    fn primitive(&mut self, seed: u64) -> Written {
        const PRIMITIVES: [(&str, &str, &[&str]); 8] = [
            ("null", "", &["null"]),
            ("boolean", "", &["true", "false"]),
            ("int", "date", &["0", "-7"]),
            ("long", "timestamp-millis", &["1", "5000000000"]),
            ("float", "decimal", &["1.5", "3", "\"NaN\""]),
            ("double", "uuid", &["2.25E10", "0.0001", "\"1\""]),
            (
                "bytes",
                r#"decimal","scale":2,"precision":"9"#,
                &[r#""\u00ff""#],
            ),
            ("string", "uuid", &[r#""""#, r#""a \"b\" \n é""#]),
        ];
        let (word, logical, defaults) = PRIMITIVES[self.choose(seed, 1, 8)];
        let text = match self.choose(seed, 2, 5) {
            0 => format!(
                r#"{{"y":[null,{{"b":1,"a":"z"}}],"logicalType":"{logical}","type":"{word}"}}"#
            )
            .replace(r#":"9""#, ":9"),
            1 => format!(r#"{{"type":"{word}"}}"#),
            _ => format!("{word:?}"),
        };
        unnamed(word, text, defaults.to_vec())
    }

    fn union(&mut self, seed: u64, space: Option<&str>, depth: usize) -> Written {
        let mut branches: Vec<Written> = Vec::new();
        for index in 0..self.choose(seed, 1, 5) as u64 {
            let defined = self.defined.clone();
            let branch = self.any_type(mix(seed, 10 + index), space, depth - 1);
            if branch.branch != "union" && branches.iter().all(|one| one.branch != branch.branch) {
                branches.push(branch);
            } else {
                self.defined = defined;
            }
        }
        let texts: Vec<_> = branches.iter().map(|branch| branch.text.as_str()).collect();
        let text = format!("[{}]", texts.join(","));
        let defaults = branches.iter().flat_map(|branch| branch.defaults.clone());
        // Strings count as numbers only for a field that is a number.
        let defaults = defaults.filter(|default| !["\"NaN\"", "\"1\""].contains(default));
        unnamed("union", text, defaults.collect())
    }

    /// Attributes that begin a definition, and its namespace; or another use of a name that is defined.
    fn name(&mut self, seed: u64, space: Option<&str>) -> Result<(String, String), Written> {
        let short = NAMES[self.choose(seed, 20, NAMES.len())];
        let new_space = SPACES[self.choose(seed, 21, SPACES.len())];
        let inherited = space.filter(|_| self.choose(seed, 22, 3) > 0);
        let used = inherited.unwrap_or(new_space);
        let full = format!("{used}.{short}");
        if !self.defined.insert(full.clone()) {
            let word = if inherited.is_some() { short } else { &full };
            return Err(Written {
                text: format!("{word:?}"),
                branch: full,
                defaults: Vec::new(),
            });
        }
        let mut text = match inherited {
            Some(_) => format!(r#""name":"{short}""#),
            None => format!(r#""name":"{short}","namespace":"{used}""#),
        };
        if self.choose(seed, 23, 4) == 0 {
            let alias = NAMES[self.choose(seed, 24, NAMES.len())];
            let alias_space = ["", "m.", "n.o."][self.choose(seed, 25, 3)];
            text.push_str(&format!(r#","aliases":["{alias_space}{alias}"],"doc":"é""#));
        }
        Ok((text, used.to_owned()))
    }

    fn enumeration(&mut self, seed: u64, space: Option<&str>) -> Written {
        let (name, used) = match self.name(seed, space) {
            Ok(name) => name,
            Err(known) => return known,
        };
        let mut symbols = Vec::new();
        for (index, symbol) in SYMBOLS.iter().enumerate() {
            if symbols.is_empty() || self.choose(seed, 30 + index as u64, 3) > 0 {
                symbols.push(format!("{symbol:?}"));
            }
        }
        let default = match self.choose(seed, 40, 3) {
            0 => format!(r#","default":{}"#, symbols[0]),
            _ => String::new(),
        };
        let symbols = symbols.join(",");
        Written {
            text: format!(r#"{{"type":"enum",{name},"symbols":[{symbols}]{default}}}"#),
            branch: branch(&name, &used),
            defaults: vec![r#""W""#],
        }
    }

    fn fixed(&mut self, seed: u64, space: Option<&str>) -> Written {
        let (name, used) = match self.name(seed, space) {
            Ok(name) => name,
            Err(known) => return known,
        };
        let size = [4, 12, 16][self.choose(seed, 40, 3)];
        Written {
            text: format!(r#"{{"type":"fixed",{name},"size":{size},"logicalType":"duration"}}"#),
            branch: branch(&name, &used),
            defaults: vec![r#""abcd""#],
        }
    }

    fn record(&mut self, seed: u64, space: Option<&str>, depth: usize) -> Written {
        let (name, used) = match self.name(seed, space) {
            Ok(name) => name,
            Err(known) => return known,
        };
        let mut fields = Vec::new();
        for (index, field) in FIELDS.iter().enumerate() {
            let seed = mix(seed, 50 + index as u64);
            if self.choose(seed, 0, 2) == 0 {
                continue;
            }
            let written = self.any_type(mix(seed, 1), Some(&used), depth - 1);
            let mut text = format!(r#"{{"name":"{field}","type":{}"#, written.text);
            if !written.defaults.is_empty() && self.choose(seed, 2, 2) == 0 {
                let default = written.defaults[self.choose(seed, 3, written.defaults.len())];
                text.push_str(&format!(r#","default":{default}"#));
            }
            match self.choose(seed, 4, 12) {
                0 => text.push_str(r#","order":"descending","z":{"b":[],"a":{}}"#),
                1 => {
                    let alias = FIELDS[self.choose(seed, 5, FIELDS.len())];
                    text.push_str(&format!(r#","aliases":["{alias}"]"#));
                }
                _ => {}
            }
            fields.push(text + "}");
        }
        let fields = fields.join(",");
        Written {
            text: format!(r#"{{"type":"record",{name},"fields":[{fields}]}}"#),
            branch: branch(&name, &used),
            defaults: Vec::new(),
        }
    }
}

fn unnamed(word: &str, text: String, defaults: Vec<&'static str>) -> Written {
    Written {
        text,
        branch: word.to_owned(),
        defaults,
    }
}

/// The full name from the attributes that [`Generator::name`] gives.
fn branch(name: &str, space: &str) -> String {
    let short = name.split('"').nth(3).unwrap_or_default();
    format!("{space}.{short}")
}

#[test]
fn texts_stay_and_schemas_read_themselves() {
    for seed in 0..500 {
        for text in pair(seed) {
            let schema = AvroSchema::parse(&text, &[])
                .unwrap_or_else(|error| panic!("{seed}, {error}: {text}"));
            let again = AvroSchema::parse(schema.text(), &[]).expect(&text);
            assert_eq!(again.text(), schema.text(), "{seed}");
            assert_eq!(again.normalized_text(), schema.normalized_text(), "{seed}");
            let normal = AvroSchema::parse(&schema.normalized_text(), &[]).expect(&text);
            assert_eq!(normal.normalized_text(), schema.normalized_text(), "{seed}");
            // Only a field that has its own name as an alias, or that of another, can't read itself.
            if !text.contains("aliases") {
                assert_eq!(verdict(&schema, &again), "", "{seed}: {text}");
                assert_eq!(verdict(&normal, &schema), "", "{seed}: {text}");
            }
        }
    }
}

/// Cut texts and texts with a character less are refused or valid, but never a panic.
#[test]
fn broken_texts() {
    for seed in 0..100 {
        let [text, _] = pair(seed);
        let ends = text.char_indices().map(|(at, _)| at);
        for at in ends.step_by(7) {
            if at > 0 {
                assert!(
                    AvroSchema::parse(&text[..at], &[]).is_err(),
                    "{}",
                    &text[..at]
                );
            }
            let mut shorter = text.clone();
            shorter.remove(at);
            let _ = AvroSchema::parse(&shorter, &[]);
        }
    }
}
