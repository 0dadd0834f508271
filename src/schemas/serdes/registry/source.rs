//! Gets schemas from a registry, with everything that they refer to.

use std::collections::HashMap;

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;

use klamm_schema::{AvroJson, Reference, Schema, SchemaIdentifier, SchemaType};

use super::{NewSchema, RegistryClient, Request, SchemaReference, get_version};
use crate::{Encoder, SchemaSource, SerdesError};

/// How deeply references may be nested.
const DEPTH_MAX: usize = 100;

/// How many of a subject's latest versions its history has.
const HISTORY_MAX: usize = 100;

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

impl Stored {
    fn schema_type(&self) -> Result<SchemaType, SerdesError> {
        match self.schema_type.as_deref().unwrap_or_default() {
            "" => Ok(SchemaType::Avro),
            name => SchemaType::from_name(name).ok_or_else(|| {
                SerdesError::InvalidSchema(format!("the type {name} isn't supported"))
            }),
        }
    }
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

    /// The subject's latest versions with their ids, the oldest first, for [`Schema::read_as`]. Deleted ones count too.
    pub async fn history(&mut self, subject: &str) -> Result<Vec<(u32, Schema)>, SerdesError> {
        let request = Request::get(&["subjects", subject, "versions"], "deleted=true");
        let versions: Vec<i32> = self.send(request).await?.found()?.unwrap_or_default();
        let mut history = Vec::new();
        for version in &versions[versions.len().saturating_sub(HISTORY_MAX)..] {
            let stored = self.fetch_version(&(subject.into(), *version)).await?;
            match (stored.id, self.parse(stored).await) {
                (_, Err(SerdesError::InvalidSchema(_))) => {}
                (id, schema) => history.push((id, schema?)),
            }
        }
        Ok(history)
    }

    pub(crate) async fn latest_id(&self, subject: &str) -> Result<Option<u32>, SerdesError> {
        let latest: Option<Stored> = self.send(get_version(subject, None, "")).await?.found()?;
        Ok(latest.map(|it| it.id))
    }

    /// Registers one subject's latest version under another. Returns whether there is such a version.
    pub async fn copy_latest(&self, from: &str, to: &str) -> Result<bool, SerdesError> {
        let Some::<Stored>(stored) = self
            .send(get_version(from, None, QUALIFIED))
            .await?
            .found()?
        else {
            return Ok(false);
        };
        let schema = NewSchema {
            schema_type: stored.schema_type()?,
            text: stored.schema,
            references: stored.references,
        };
        self.register(to, &schema).await.map(|_| true)
    }

    /// Parses a schema without registering it. Only its references come from the registry.
    pub async fn parse_new(&mut self, schema: NewSchema) -> Result<Schema, SerdesError> {
        let stored = Stored {
            id: 0,
            schema: schema.text,
            schema_type: Some(schema.schema_type.name().into()),
            references: schema.references,
        };
        self.parse(stored).await
    }

    /// The text of a referenced schema, with everything that it refers to, for [`Schema::parse`].
    pub async fn referenced(
        &mut self,
        reference: SchemaReference,
    ) -> Result<Vec<Reference>, SerdesError> {
        (self.resolve(vec![reference], &mut Referenced::new(), 0)).await
    }

    async fn parse(&mut self, stored: Stored) -> Result<Schema, SerdesError> {
        let schema_type = stored.schema_type()?;
        let references = self
            .resolve(stored.references, &mut Referenced::new(), 0)
            .await?;
        let schema = Schema::parse_stored(schema_type, &stored.schema, &references);
        schema.map_err(|error| SerdesError::InvalidSchema(error.to_string()))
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
