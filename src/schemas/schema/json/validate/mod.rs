//! Checks a record against its schema, as the schema's draft specifies. `compile` turns the schema into `rules` once, and
//! `run` applies them to each record. `docs/internals/adr/0032-json-validation.md` says why no library does this.
//!
//! A record is refused, with a message that names the limit, if it
//! - takes more than [`BASE_STEPS`] steps plus [`STEPS_PER_BYTE`] for each byte of the record, the schema and its references
//! - needs more than [`DEEPEST`] subschemas applied inside each other, as when they refer to each other in a circle
//! - is beyond the parser: more than 1,000 levels, a number of more than 1,000 characters or with an exponent beyond 32 bits,
//!   or half of a surrogate pair
//!
//! These can't be decided, and are never the reason for a refusal, not even under `not`, `oneOf` or `if`:
//! - a `$ref` to a meta-schema, or to a URL that isn't among the references; nothing is ever fetched
//! - a pattern with a backreference or with syntax that only Java has, and one beyond the sizes in `regex`
//! - a `multipleOf` of more than 36 significant digits
//!
//! `format` and the `content` keywords are annotations. Drafts and references are read as the registry reads them: only the
//! outermost `$schema` of a text counts, an unknown one means draft 7, `$vocabulary` is ignored, and an `$id` beside a `$ref`
//! changes the base address in every draft. Of a name that occurs twice in an object, the last value is checked.
//!
//! The record is parsed as a whole. For an array of single digits that takes about 35 times its size in memory.

mod assertions;
mod bits;
mod compile;
mod containers;
mod problem;
mod regex;
mod rules;
mod run;

#[cfg(test)]
mod tests;

use super::library::Library;
use super::{compact, parse::parse};
use crate::{Reference, SchemaError};
use rules::{Rules, Subschema};
use run::Run;

/// Steps that any record may take. A step is about one keyword, item or property, or one state of a pattern at one character.
const BASE_STEPS: usize = 100_000;

/// Further steps for each byte of the record and of the schema.
const STEPS_PER_BYTE: usize = 64;

/// Bytes that one step hashes, compares or counts.
const BYTES_PER_STEP: usize = 16;

/// Subschemas applied inside each other. They fit a stack of 2 MiB in a debug build, with room for the caller.
const DEEPEST: usize = 500;

/// A schema that is ready to check records.
#[derive(Debug)]
pub(super) struct Validator {
    rules: Rules,
    schema_bytes: usize,
}

impl Validator {
    /// Takes a schema that the registry has accepted, and its references as a flat list.
    pub(super) fn new(text: &str, references: &[Reference]) -> Validator {
        let Ok(library) = Library::new(text, references) else {
            return Validator::for_anything();
        };
        let lengths = references.iter().map(|reference| reference.text.len());
        Validator {
            rules: compile::compile(&library),
            schema_bytes: text.len() + lengths.sum::<usize>(),
        }
    }

    /// Accepts any JSON.
    pub(super) fn for_anything() -> Validator {
        let rules = Rules {
            schemas: vec![Subschema::default()],
            anchors: Vec::new(),
        };
        Validator {
            rules,
            schema_bytes: 0,
        }
    }

    /// The error is the first problem found.
    pub(super) fn validate(&self, data: &[u8]) -> Result<(), SchemaError> {
        let text =
            std::str::from_utf8(data).map_err(|error| SchemaError::new(error.to_string(), "/"))?;
        // A syntax error reads the same as when the record is encoded or decoded.
        let record = parse(text).map_err(|error| compact(data).err().unwrap_or(error))?;
        let steps = STEPS_PER_BYTE.saturating_mul(data.len() + self.schema_bytes);
        let budget = Budget(steps.saturating_add(BASE_STEPS));
        Run::check_record(&self.rules, &record, budget).map_err(|failure| {
            SchemaError::new(failure.problem.to_string(), record.pointer(failure.node))
        })
    }
}

/// The steps that are left for a record.
struct Budget(usize);

/// The budget is used up.
struct Exhausted;

impl Budget {
    fn spend(&mut self, steps: usize) -> Result<(), Exhausted> {
        self.0 = self.0.checked_sub(steps).ok_or(Exhausted)?;
        Ok(())
    }

    /// Pays for one pass over the text.
    fn read(&mut self, text: &str) -> Result<(), Exhausted> {
        self.spend(1 + text.len() / BYTES_PER_STEP)
    }
}
