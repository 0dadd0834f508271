//! The differences between two schemas, with Confluent's names and places.

use super::compare::Pair;
use super::place::shorten;
use super::types::{TypeId, Types};
use crate::Difference;
use std::fmt;

/// After so many bytes of places, no more differences are reported. Two small schemas can have thousands of differences that
/// are thousands of levels deep, if their recursive types don't fit each other.
const MAX_BYTES: usize = 16 << 20;

// The kinds that Java's `SchemaCompatibility` has, as Confluent's registry names them.
pub const NAME_MISMATCH: &str = "NAME_MISMATCH";
pub const FIXED_SIZE_MISMATCH: &str = "FIXED_SIZE_MISMATCH";
pub const MISSING_ENUM_SYMBOLS: &str = "MISSING_ENUM_SYMBOLS";
pub const MISSING_DEFAULT: &str = "READER_FIELD_MISSING_DEFAULT_VALUE";
pub const TYPE_MISMATCH: &str = "TYPE_MISMATCH";
const MISSING_UNION_BRANCH: &str = "MISSING_UNION_BRANCH";

/// A reason why a pair of types is incompatible. The step leads to it from the pair.
pub enum Found {
    Difference(&'static str, Step, String),
    /// The reader's union has nothing for this type of the writer.
    MissingBranch(Step, TypeId),
    /// Another pair, by its number, is incompatible.
    Within(Step, usize),
}

/// The way from a type to one of its parts.
#[derive(Clone, Copy)]
pub enum Step {
    Here,
    Items,
    Values,
    /// In the writer's union.
    Branch(usize),
    Field(usize),
    FieldType(usize),
    Name,
    Size,
    Symbols,
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Step::Here => Ok(()),
            Step::Items => f.write_str("/items"),
            Step::Values => f.write_str("/values"),
            Step::Branch(index) => write!(f, "/{index}"),
            Step::Field(index) => write!(f, "/fields/{index}"),
            Step::FieldType(index) => write!(f, "/fields/{index}/type"),
            Step::Name => f.write_str("/name"),
            Step::Size => f.write_str("/size"),
            Step::Symbols => f.write_str("/symbols"),
        }
    }
}

/// All differences within the first pair. Those of a type that is defined once and used in several places are there once.
pub fn report(pairs: &[Pair], writer: &Types) -> Vec<Difference> {
    let mut differences = Vec::new();
    let mut reported = vec![false; pairs.len()];
    let mut bytes = 0;
    let mut path = String::new();
    let mut open = Vec::from_iter(pairs.first().map(|root| (0, root.found.iter())));
    while let Some((length, rest)) = open.last_mut() {
        path.truncate(*length);
        let (kind, step, message) = match rest.next() {
            None => {
                open.pop();
                continue;
            }
            Some(Found::Within(step, pair)) => {
                let is_known = std::mem::replace(&mut reported[*pair], true);
                let pair = &pairs[*pair];
                if !is_known || pair.reader.is_shared() || pair.writer.is_shared() {
                    path.push_str(&step.to_string());
                    open.push((path.len(), pair.found.iter()));
                }
                continue;
            }
            Some(Found::Difference(kind, step, message)) => (*kind, step, message.clone()),
            Some(Found::MissingBranch(step, missing)) => {
                let missing = writer.get(*missing).full_name();
                let message = format!(
                    "the reader's union has no branch that matches the writer's type {missing}"
                );
                (MISSING_UNION_BRANCH, step, shorten(message))
            }
        };
        path.push_str(&step.to_string());
        bytes += path.len();
        let place = if path.is_empty() { "/" } else { &path };
        differences.push(Difference::new(kind, place, message));
        if bytes > MAX_BYTES {
            break;
        }
    }
    differences
}
