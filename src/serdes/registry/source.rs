//! Gets schemas from a registry, with everything that they refer to.

use std::collections::HashMap;

use percent_encoding::{utf8_percent_encode, NON_ALPHANUMERIC};
use serde::Deserialize;

use klamm_schema::{AvroJson, Reference, Schema, SchemaIdentifier, SchemaType};

use super::{get_version, RegistryClient, Request, SchemaReference};
use crate::{Encoder, SchemaSource, SerdesError};

/// How deeply references may be nested.
const DEPTH_MAX: usize = 100;

/// References are relative to the context of their schema, unless the registry names it in each.
const QUALIFIED: &str = "referenceFormat=qualified";

/// A schema as the registry stores it.
#[derive(Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Stored {
    /// Absent if the schema was requested by its id.
    #[serde(default)]
    id: u32,
    schema: String,
    schema_type: Option<String>,
    #[serde(default)]
    references: Vec<SchemaReference>,
}

/// A subject, and the number of one of its versions.
type VersionKey = (String, i32);

/// The versions that one schema refers to, directly or not. They aren't kept for the next schema, since a subject's
/// version numbers start again after it was deleted permanently.
type Referenced = HashMap<VersionKey, Version>;

struct Version {
    stored: Stored,
    /// The smallest depth at which its own references were resolved.
    depth: usize,
}

impl SchemaSource for RegistryClient {
    async fn schema(&mut self, id: SchemaIdentifier) -> Result<Option<Schema>, SerdesError> {
        let kind = match id {
            SchemaIdentifier::Id(_) => "ids",
            SchemaIdentifier::Guid(_) => "guids",
        };
        let request = Request::get(&["schemas", kind, &id.to_string()], QUALIFIED);
        match self.send(request).await?.found()? {
            Some(stored) => self.parse(stored).await.map(Some),
            None => Ok(None),
        }
    }

    async fn has_subject(&mut self, subject: &str) -> Result<bool, SerdesError> {
        self.has_versions(subject, "deleted=true").await
    }
}

impl RegistryClient {
    /// An encoder for a version of a subject, or for its latest.
    pub async fn encoder(
        &mut self,
        subject: &str,
        version: Option<u32>,
        form: AvroJson,
    ) -> Result<Encoder, SerdesError> {
        let request = get_version(subject, version, QUALIFIED);
        let stored: Stored = self.send(request).await?.json()?;
        Ok(Encoder::new(stored.id, self.parse(stored).await?, form))
    }

    /// An encoder for the schema with this id in the subject's context. Each context has its own ids.
    pub async fn encoder_by_id(
        &mut self,
        subject: &str,
        id: u32,
        form: AvroJson,
    ) -> Result<Encoder, SerdesError> {
        let subject = utf8_percent_encode(subject, NON_ALPHANUMERIC);
        let query = format!("subject={subject}&{QUALIFIED}");
        let request = Request::get(&["schemas", "ids", &id.to_string()], &query);
        let stored = self.send(request).await?.json()?;
        Ok(Encoder::new(id, self.parse(stored).await?, form))
    }

    async fn parse(&mut self, stored: Stored) -> Result<Schema, SerdesError> {
        let invalid = SerdesError::InvalidSchema;
        let references = self
            .resolve(stored.references, &mut Referenced::new(), 0)
            .await?;
        let schema_type = match stored.schema_type.as_deref().unwrap_or_default() {
            "" => SchemaType::Avro,
            name => SchemaType::from_name(name)
                .ok_or_else(|| invalid(format!("the type {name} isn't supported")))?,
        };
        let schema = Schema::parse_stored(schema_type, &stored.schema, &references);
        schema.map_err(|error| invalid(error.to_string()))
    }

    /// Formats use the shallowest reference of a name, so a version is resolved again only closer to the top.
    async fn resolve(
        &mut self,
        references: Vec<SchemaReference>,
        known: &mut Referenced,
        depth: usize,
    ) -> Result<Vec<Reference>, SerdesError> {
        if depth == DEPTH_MAX && !references.is_empty() {
            let reason = format!("its references are nested more than {DEPTH_MAX} levels deep");
            return Err(SerdesError::InvalidSchema(reason));
        }
        let mut found = Vec::new();
        for reference in references {
            let key = (reference.subject, reference.version);
            let (stored, is_shallowest) = match known.get(&key) {
                Some(version) => (version.stored.clone(), depth < version.depth),
                None => (self.fetch_version(&key).await?, true),
            };
            let mut references = Vec::new();
            if is_shallowest {
                let version = Version {
                    stored: stored.clone(),
                    depth,
                };
                known.insert(key, version);
                references = Box::pin(self.resolve(stored.references, known, depth + 1)).await?;
            }
            found.push(Reference {
                name: reference.name,
                text: stored.schema,
                references,
            });
        }
        Ok(found)
    }

    async fn fetch_version(
        &mut self,
        (subject, version): &VersionKey,
    ) -> Result<Stored, SerdesError> {
        let path = ["subjects", subject, "versions", &version.to_string()];
        let request = Request::get(&path, &format!("deleted=true&{QUALIFIED}"));
        Ok(self.send(request).await?.json()?)
    }
}
