//! Filters on records, such as `key=42`, `value.customer.city~Berlin` or `header.trace=~^ab or value.level=ERROR`.
//!
//! They can't run code, and take time in proportion to the record's size.

mod json_parts;
mod parse;
mod predicate;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering::Relaxed};

use super::Record;
use super::record::Shown;
use klamm_serdes::RecordPart;
use predicate::Predicate;

/// Records must meet all its conditions.
#[derive(Clone, Debug, Default)]
pub struct Filter(pub Vec<Condition>);

impl Filter {
    pub fn matches(&self, record: &Record<'_>) -> bool {
        let all_hold = |terms: &Vec<Term>| terms.iter().all(|it| it.holds_for(record));
        self.0.iter().all(|it| it.alternatives.iter().any(all_hold))
    }

    /// Says how the parts are read that were probably meant otherwise.
    pub fn doubts(&self) -> impl Iterator<Item = String> + '_ {
        self.terms().filter_map(|it| it.doubt.clone())
    }

    /// Names the parts that have found nothing to compare in the records so far.
    pub fn misses(&self) -> impl Iterator<Item = String> + '_ {
        self.terms().filter_map(|term| {
            let reason = match term.best.load(Relaxed) {
                it if it == Outcome::Missing as u8 => {
                    "the field is missing or null in each record that it was tested on"
                }
                it if it == Outcome::Binary as u8 => {
                    "the data is binary; choose the format of the keys or values, such as long"
                }
                it if it == Outcome::OtherType as u8 => {
                    "the field has another type, so they can't be compared"
                }
                _ => return None,
            };
            Some(format!("filter {}: {reason}", term.text))
        })
    }

    fn terms(&self) -> impl Iterator<Item = &Term> {
        self.0
            .iter()
            .flat_map(|it| it.alternatives.iter().flatten())
    }
}

/// Comparisons that are joined by `and` and `or`. Anything else is a text to look for in the key, the value and the headers.
#[derive(Clone, Debug)]
pub struct Condition {
    alternatives: Vec<Vec<Term>>,
}

#[derive(Clone, Debug)]
struct Term {
    text: String,
    field: Field,
    predicate: Predicate,
    is_negated: bool,
    doubt: Option<String>,
    /// The greatest [`Outcome`] so far, or 0.
    best: Arc<AtomicU8>,
}

#[derive(Clone, Debug, PartialEq)]
enum Field {
    Any,
    /// With the path to a part of its JSON, which may be empty.
    Part(RecordPart, Vec<String>),
    Header(String),
    /// As milliseconds since 1970.
    Timestamp,
}

/// How close a record comes to a match.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Outcome {
    Missing = 1,
    Binary,
    OtherType,
    Fails,
    Passes,
}

impl From<bool> for Outcome {
    fn from(passes: bool) -> Outcome {
        if passes {
            Outcome::Passes
        } else {
            Outcome::Fails
        }
    }
}

fn best(outcomes: impl Iterator<Item = Outcome>) -> Outcome {
    outcomes.max().unwrap_or(Outcome::Missing)
}

impl Term {
    fn holds_for(&self, record: &Record<'_>) -> bool {
        let (predicate, headers) = (&self.predicate, record.view.headers.raw());
        let outcome = match &self.field {
            Field::Any => {
                let meanings = [RecordPart::Value, RecordPart::Key].map(|it| record.meaning(it));
                let parts = [record.value(), record.key()].into_iter().chain(meanings);
                let mut parts = parts.chain(headers.map(|it| it.1)).flatten();
                parts
                    .any(|it| predicate.on_bytes(it) == Outcome::Passes)
                    .into()
            }
            Field::Part(part, path) => match record.shown(*part) {
                Some((bytes, shown)) => {
                    let meaning = record.meaning(*part);
                    match meaning.map_or(Outcome::Missing, |it| self.on_meaning(it, shown, path)) {
                        Outcome::Passes => Outcome::Passes,
                        // The order of base64 means nothing.
                        Outcome::Fails if predicate.is_ordering() => Outcome::Fails,
                        outcome => outcome.max(self.on_part(bytes, shown, path)),
                    }
                }
                None if path.is_empty() => predicate.on_absent(),
                None => Outcome::Missing,
            },
            Field::Timestamp => {
                predicate.on_json(&record.view.timestamp.0.to_string(), Shown::Json)
            }
            Field::Header(name) => {
                let named = headers.filter(|it| it.0 == name.as_bytes());
                best(named.map(|it| {
                    it.1.map_or_else(|| predicate.on_absent(), |it| predicate.on_bytes(it))
                }))
            }
        };
        if outcome as u8 > self.best.load(Relaxed) {
            self.best.store(outcome as u8, Relaxed);
        }
        (outcome == Outcome::Passes) != self.is_negated
    }

    /// JSON that is shown as it is stored has a meaning only if it is an envelope. A path may name its payload, or not.
    fn on_meaning(&self, json: &[u8], shown: Shown, path: &[String]) -> Outcome {
        let in_payload = path
            .split_first()
            .filter(|(step, _)| shown == Shown::Stored && *step == "payload");
        let paths = in_payload.map(|(_, rest)| rest).into_iter().chain([path]);
        best(paths.map(|path| self.on_part(json, Shown::BySchema, path)))
    }

    fn on_part(&self, bytes: &[u8], shown: Shown, path: &[String]) -> Outcome {
        // From then on it doesn't matter why a record fails, which saves time.
        let has_compared = self.best.load(Relaxed) >= Outcome::Fails as u8;
        let predicate = &self.predicate;
        let outcome = match shown {
            Shown::Stored if path.is_empty() => predicate.on_bytes(bytes),
            Shown::Digits if path.is_empty() => predicate.on_digits(bytes),
            _ if has_compared && !predicate.may_pass_within(bytes) => Outcome::Fails,
            _ => str::from_utf8(bytes).map_or(Outcome::Binary, |json| {
                self.on_path(
                    json.trim_start_matches('\u{feff}').trim_ascii(),
                    shown,
                    path,
                )
            }),
        };
        let is_binary = || bytes.contains(&0) || str::from_utf8(bytes).is_err();
        match !has_compared && outcome != Outcome::Passes && is_binary() {
            true => Outcome::Binary,
            false => outcome,
        }
    }

    /// A step into an array is an index. Any other step applies to each element, and so does the predicate.
    fn on_path(&self, json: &str, shown: Shown, path: &[String]) -> Outcome {
        let elements = json_parts::elements(json);
        let Some((step, rest)) = path.split_first() else {
            return best(
                elements
                    .chain([json])
                    .map(|it| self.predicate.on_json(it, shown)),
            );
        };
        if json.starts_with('{') {
            let fields = json_parts::fields(json, path).into_iter();
            return best(fields.map(|(steps, it)| self.on_path(it, shown, &path[steps..])));
        }
        match step.parse::<usize>() {
            Ok(index) => best(
                elements
                    .skip(index)
                    .take(1)
                    .map(|it| self.on_path(it, shown, rest)),
            ),
            // Only objects, so that the depth of the recursion depends on the path and not on the record.
            Err(_) => best(
                elements
                    .filter(|it| it.starts_with('{'))
                    .map(|it| self.on_path(it, shown, path)),
            ),
        }
    }
}
