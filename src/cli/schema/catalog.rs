//! Gets schemas from a registry, with all that they refer to.

use std::collections::HashMap;

use percent_encoding::{utf8_percent_encode, NON_ALPHANUMERIC};
use serde::Deserialize;

use klamm_schema::{Reference, Schema, SchemaIdentifier, SchemaType};

use super::http::Registry;
use super::reference::NamedVersion;
use crate::error::CliError;
use crate::output::warn;

/// References of references.
const DEPTH_MAX: usize = 100;

/// References are relative to the context of their schema, unless the registry names it in each.
const QUALIFIED: &str = "referenceFormat=qualified";

/// A schema as the registry stores it.
#[derive(Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Stored {
    /// Absent if it was asked for by its id.
    #[serde(default)]
    id: u32,
    schema: String,
    schema_type: Option<String>,
    #[serde(default)]
    references: Vec<NamedVersion>,
}

impl Stored {
    fn parse(&self, references: &[Reference]) -> Result<Schema, CliError> {
        let schema_type = match self.schema_type.as_deref().unwrap_or_default() {
            "" => SchemaType::Avro,
            name => SchemaType::from_name(name)
                .ok_or_else(|| CliError::failed(format!("there are no {name} schemas here")))?,
        };
        let schema = Schema::parse_stored(schema_type, &self.schema, references);
        schema
            .map_err(|error| CliError::failed(format!("the registry's schema is invalid: {error}")))
    }
}

/// A subject, and the number of one of its versions.
type VersionKey = (String, u32);

/// A registry, of which each referenced version is fetched only once.
pub struct Catalog {
    pub registry: Registry,
    referenced: HashMap<VersionKey, Stored>,
}

impl Catalog {
    pub fn new(registry: Registry) -> Catalog {
        Catalog {
            registry,
            referenced: HashMap::new(),
        }
    }

    /// `None` if the registry doesn't have it, and after a warning if it is invalid.
    pub fn find(&mut self, schema: SchemaIdentifier) -> Result<Option<Schema>, CliError> {
        let kind = match schema {
            SchemaIdentifier::Id(_) => "ids",
            SchemaIdentifier::Guid(_) => "guids",
        };
        let stored: Option<Stored> =
            (self.registry).find(&["schemas", kind, &schema.to_string()], QUALIFIED)?;
        let Some(stored) = stored else {
            return Ok(None);
        };
        let references = self.resolve(&stored.references, &mut HashMap::new(), 0)?;
        let report = |error: &CliError| {
            warn(&format!(
                "records with the schema {schema} are shown as bytes: {error}"
            ))
        };
        Ok(stored.parse(&references).inspect_err(report).ok())
    }

    /// The id and the schema of a version, which is a number or `latest`.
    pub fn version(&mut self, subject: &str, version: &str) -> Result<(u32, Schema), CliError> {
        let path = ["subjects", subject, "versions", version];
        let stored: Stored = self.registry.get(&path, QUALIFIED)?;
        Ok((stored.id, self.parse(&stored)?))
    }

    /// The schema that has this id in a subject. Each context has its own ids.
    pub fn of_subject(&mut self, subject: &str, id: u32) -> Result<Schema, CliError> {
        let subject = utf8_percent_encode(subject, NON_ALPHANUMERIC);
        let query = format!("subject={subject}&{QUALIFIED}");
        let stored = (self.registry).get(&["schemas", "ids", &id.to_string()], &query)?;
        self.parse(&stored)
    }

    fn parse(&mut self, stored: &Stored) -> Result<Schema, CliError> {
        stored.parse(&self.resolve(&stored.references, &mut HashMap::new(), 0)?)
    }

    /// `resolved` has the versions whose references are in the result already, each with its depth. Formats take the
    /// least deep reference of a name, so a version is resolved again only nearer to the top.
    fn resolve(
        &mut self,
        references: &[NamedVersion],
        resolved: &mut HashMap<VersionKey, usize>,
        depth: usize,
    ) -> Result<Vec<Reference>, CliError> {
        if depth == DEPTH_MAX && !references.is_empty() {
            return Err(CliError::failed(format!(
                "the schema's references go more than {DEPTH_MAX} levels deep"
            )));
        }
        let found = references.iter().map(|reference| {
            let key = (reference.subject.clone(), reference.version);
            let stored = self.referenced(&key)?;
            let least_depth = resolved.entry(key).or_insert(usize::MAX);
            let is_nearest = depth < *least_depth;
            *least_depth = depth.min(*least_depth);
            Ok(Reference {
                name: reference.name.clone(),
                references: match is_nearest {
                    true => self.resolve(&stored.references, resolved, depth + 1)?,
                    false => Vec::new(),
                },
                text: stored.schema,
            })
        });
        found.collect()
    }

    fn referenced(&mut self, key: &VersionKey) -> Result<Stored, CliError> {
        if let Some(stored) = self.referenced.get(key) {
            return Ok(stored.clone());
        }
        let path = ["subjects", &key.0, "versions", &key.1.to_string()];
        let stored: Stored = (self.registry).get(&path, &format!("deleted=true&{QUALIFIED}"))?;
        self.referenced.insert(key.clone(), stored.clone());
        Ok(stored)
    }
}
