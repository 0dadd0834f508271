//! Parses schemas with those that they refer to, and remembers the ones that were needed last.

use std::collections::{HashMap, HashSet};
use std::mem;
use std::sync::{Arc, Mutex, MutexGuard};

use klamm_model::lock;
use klamm_schema::json::JsonSchema;
use klamm_schema::protobuf::ProtobufSchema;
use klamm_schema::{Reference, Schema, SchemaError, SchemaType};

use crate::state::State;
use crate::{ApiError, SchemaReference, names};

/// Of the texts that are remembered parsed, with those that they refer to, in two halves. A parsed schema is some ten times
/// as large as its text.
const TEXT_BYTES_MAX: usize = 1 << 20;

/// A single schema up to this size is remembered all the same, as a half of its own.
const SCHEMA_BYTES_MAX: usize = 2 << 20;

/// Added to the length of each text, so that small ones are bounded too.
const ENTRY_BYTES: usize = 512;

/// How deep references of references can go.
const REFERENCE_LEVELS_MAX: usize = 100;

/// Of all texts that a schema refers to, each as often as it is referred to.
const REFERENCE_BYTES_MAX: usize = 16 << 20;

/// How strict the rules for a schema are.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Rules {
    /// All of today's.
    New,
    /// Those that every version of the registry had.
    Stored,
    /// As `Stored`, but any JSON is a JSON schema, and a Protobuf schema needs only a valid grammar.
    Imported,
}

/// The inputs that a parsed schema depends on. The context matters only with references.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Source {
    context: String,
    rules: Rules,
    schema_type: SchemaType,
    text: Arc<str>,
    references: Box<[SchemaReference]>,
}

/// A cache of two generations: when the younger one is full, the older one goes.
#[derive(Debug, Default)]
pub(crate) struct ParsedSchemas(Mutex<Generations>);

#[derive(Debug, Default)]
struct Generations {
    young: HashMap<Source, Parsed>,
    young_bytes: usize,
    old: HashMap<Source, Parsed>,
}

#[derive(Debug)]
struct Parsed {
    schema: Arc<Schema>,
    /// Of its text and those that it refers to.
    bytes: usize,
}

impl ParsedSchemas {
    /// Parses a schema of `subject`, which its references are relative to.
    pub fn parse(
        &self,
        state: &State,
        rules: Rules,
        subject: &str,
        schema_type: &str,
        text: &Arc<str>,
        references: &[SchemaReference],
    ) -> Result<Arc<Schema>, ApiError> {
        let Some(schema_type) = SchemaType::from_name(schema_type) else {
            let message = format!("Invalid schema type {schema_type}");
            return Err(ApiError::invalid_schema(message));
        };
        let context = match references {
            [] => "",
            _ => names::context(subject),
        };
        let source = Source {
            context: context.to_owned(),
            rules,
            schema_type,
            text: text.clone(),
            references: references.into(),
        };
        if let Some(schema) = self.generations().find(&source) {
            return Ok(schema);
        }
        let mut resolver = Resolver {
            state,
            resolved: HashSet::new(),
            bytes_left: REFERENCE_BYTES_MAX,
        };
        let schema = resolver
            .resolve(subject, references, REFERENCE_LEVELS_MAX)
            .and_then(|references| {
                let schema = parse(rules, schema_type, text, &references);
                schema.map_err(|error| error.to_string())
            })
            .map_err(|reason| {
                let name = schema_type.name();
                let message = format!("Invalid schema of type {name}, details: {reason}");
                ApiError::invalid_schema(message)
            })?;
        let schema = Arc::new(schema);
        let parsed = Parsed {
            schema: schema.clone(),
            bytes: text.len() + ENTRY_BYTES + REFERENCE_BYTES_MAX - resolver.bytes_left,
        };
        self.generations().add(source, parsed);
        Ok(schema)
    }

    /// For when a schema that others refer to can have gone.
    pub fn clear(&mut self) {
        *self.generations() = Generations::default();
    }

    fn generations(&self) -> MutexGuard<'_, Generations> {
        lock(&self.0)
    }
}

impl Generations {
    fn find(&mut self, source: &Source) -> Option<Arc<Schema>> {
        if let Some(parsed) = self.young.get(source) {
            return Some(parsed.schema.clone());
        }
        let (source, parsed) = self.old.remove_entry(source)?;
        let schema = parsed.schema.clone();
        self.add(source, parsed);
        Some(schema)
    }

    fn add(&mut self, source: Source, parsed: Parsed) {
        if parsed.bytes > SCHEMA_BYTES_MAX {
            return;
        }
        if self.young_bytes + parsed.bytes > TEXT_BYTES_MAX / 2 {
            self.old = mem::take(&mut self.young);
            self.young_bytes = 0;
        }
        self.young_bytes += parsed.bytes;
        self.young.insert(source, parsed);
    }
}

fn parse(
    rules: Rules,
    schema_type: SchemaType,
    text: &str,
    references: &[Reference],
) -> Result<Schema, SchemaError> {
    match (rules, schema_type) {
        (Rules::New, _) => Schema::parse(schema_type, text, references),
        (Rules::Imported, SchemaType::Json) => JsonSchema::unchecked(text).map(Schema::Json),
        (Rules::Imported, SchemaType::Protobuf) => ProtobufSchema::parse(text, references)
            .or_else(|_| ProtobufSchema::unchecked(text))
            .map(Schema::Protobuf),
        _ => Schema::parse_stored(schema_type, text, references),
    }
}

/// Says which reference leads nowhere.
pub(crate) fn missing_reference(reference: &SchemaReference) -> String {
    let (subject, version) = (&reference.subject, reference.version);
    format!("No schema reference found for subject \"{subject}\" and version {version}")
}

/// Finds the texts that a schema refers to, with what those refer to.
struct Resolver<'a> {
    state: &'a State,
    /// Versions whose own references are in the result already. Formats look them up by name, so once is enough.
    resolved: HashSet<(String, u32)>,
    bytes_left: usize,
}

impl Resolver<'_> {
    fn resolve(
        &mut self,
        subject: &str,
        references: &[SchemaReference],
        levels_left: usize,
    ) -> Result<Vec<Reference>, String> {
        if levels_left == 0 && !references.is_empty() {
            return Err(format!(
                "References are nested more than {REFERENCE_LEVELS_MAX} levels deep"
            ));
        }
        let mut resolved = Vec::with_capacity(references.len());
        for reference in references {
            let (target, Some(version)) = self.state.target(subject, reference) else {
                return Err(missing_reference(reference));
            };
            let text = &version.content.text;
            let bytes_left = self.bytes_left.checked_sub(text.len() + ENTRY_BYTES);
            self.bytes_left = bytes_left.ok_or_else(|| {
                format!(
                    "The referenced schemas are larger than {REFERENCE_BYTES_MAX} bytes in total"
                )
            })?;
            let inner = match self.resolved.insert((target.clone(), version.number)) {
                true => self.resolve(&target, &version.content.references, levels_left - 1)?,
                false => Vec::new(),
            };
            resolved.push(Reference {
                name: reference.name.clone(),
                text: text.to_string(),
                references: inner,
            });
        }
        Ok(resolved)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cache_is_bounded() {
        let mut parsed = ParsedSchemas::default();
        let state = State::default();
        let parse = |parsed: &ParsedSchemas, number: usize| {
            let text = format!("{{\"type\":\"fixed\",\"name\":\"F\",\"size\":{number}}}").into();
            parsed
                .parse(&state, Rules::New, "a", "AVRO", &text, &[])
                .unwrap()
        };
        let first = parse(&parsed, 0);
        assert!(Arc::ptr_eq(&first, &parse(&parsed, 0)));
        for number in 1..20_000 {
            parse(&parsed, number);
            let generations = parsed.generations();
            let entries = generations.young.len() + generations.old.len();
            assert!(entries <= TEXT_BYTES_MAX / ENTRY_BYTES);
        }
        assert!(!Arc::ptr_eq(&first, &parse(&parsed, 0)));
        parsed.clear();
        assert!(parsed.generations().young.is_empty());
    }
}
