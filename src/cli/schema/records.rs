//! Reads and writes records whose schemas are in a registry.

use std::collections::HashMap;
use std::path::Path;

use serde::Deserialize;
use serde_json::value::RawValue;
use tokio::task::spawn_blocking;

use klamm_record::RecordView;
use klamm_schema::{Framed, RecordPart, Reference, Schema, SchemaIdentifier, SchemaType};

use super::http::Registry;
use super::{Registered, SchemaFile};
use crate::error::CliError;
use crate::output::warn;

/// References of references.
const DEPTH_MAX: usize = 100;
/// After this many, a topic without a subject of its own is taken to hold other data, and the registry is left alone.
const UNKNOWN_IDS_MAX: usize = 20;

/// A schema as the registry stores it.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Stored {
    schema: String,
    schema_type: Option<String>,
    #[serde(default)]
    references: Vec<StoredReference>,
}

#[derive(Deserialize)]
struct StoredReference {
    name: String,
    subject: String,
    version: u32,
}

fn find(registry: &Registry, schema: SchemaIdentifier) -> Result<Option<Schema>, CliError> {
    let kind = match schema {
        SchemaIdentifier::Id(_) => "ids",
        SchemaIdentifier::Guid(_) => "guids",
    };
    let stored = registry.find(&["schemas", kind, &schema.to_string()], "")?;
    stored.map(|stored| parse(registry, stored)).transpose()
}

fn parse(registry: &Registry, stored: Stored) -> Result<Schema, CliError> {
    let name = stored.schema_type.as_deref().unwrap_or_default();
    let schema_type = match name {
        "" => SchemaType::Avro,
        name => SchemaType::from_name(name)
            .ok_or_else(|| CliError::failed(format!("there are no {name} schemas here")))?,
    };
    let references = references(registry, stored.references, 0)?;
    let schema = Schema::parse_stored(schema_type, &stored.schema, &references);
    schema.map_err(|error| CliError::failed(format!("the registry's schema is invalid: {error}")))
}

fn references(
    registry: &Registry,
    stored: Vec<StoredReference>,
    depth: usize,
) -> Result<Vec<Reference>, CliError> {
    if depth == DEPTH_MAX {
        return Err(CliError::failed("the schema's references have no end"));
    }
    let found = stored.into_iter().map(|reference| {
        let version = reference.version.to_string();
        let path = ["subjects", &reference.subject, "versions", &version];
        let stored: Stored = registry.get(&path, "deleted=true")?;
        Ok(Reference {
            name: reference.name,
            text: stored.schema,
            references: references(registry, stored.references, depth + 1)?,
        })
    });
    found.collect()
}

/// Turns keys and values into JSON, if their topic has schemas.
///
/// Other data may begin with a zero byte too, such as most numbers. So there must be a subject for it by one of the
/// strategies: `TOPIC-key` or `TOPIC-value`, the record's name, or `TOPIC-` and that name.
pub struct RecordReader {
    /// `None` after it hasn't answered.
    registry: Option<Registry>,
    /// The subjects that were looked for, and whether they exist.
    subjects: HashMap<String, bool>,
    /// Without those that the registry doesn't have.
    known: HashMap<SchemaIdentifier, Option<Schema>>,
    unknown_ids: usize,
}

impl RecordReader {
    pub fn new(registry: Registry) -> RecordReader {
        RecordReader {
            registry: Some(registry),
            subjects: HashMap::new(),
            known: HashMap::new(),
            unknown_ids: 0,
        }
    }

    /// The key and the value in JSON. `None` for one that has no schema, or doesn't fit it.
    pub async fn read(
        &mut self,
        topic: &str,
        record: &RecordView<'_>,
    ) -> [Option<Box<RawValue>>; 2] {
        let unframe = |part: RecordPart, bytes| part.unframe(bytes, record.headers.raw());
        let key = record.key.and_then(|key| unframe(RecordPart::Key, key));
        let value = (record.value).and_then(|value| unframe(RecordPart::Value, value));
        [
            self.json(topic, RecordPart::Key, key).await,
            self.json(topic, RecordPart::Value, value).await,
        ]
    }

    async fn json(
        &mut self,
        topic: &str,
        part: RecordPart,
        framed: Option<Framed<'_>>,
    ) -> Option<Box<RawValue>> {
        let (id, data) = framed.map(|framed| (framed.schema, framed.data()))?;
        let has_topic_subject = self.has_subject(format!("{topic}-{part}")).await;
        let may_ask = has_topic_subject || self.unknown_ids < UNKNOWN_IDS_MAX;
        if may_ask && !self.known.contains_key(&id) {
            let schema = self.ask(move |registry| find(registry, id)).await.flatten();
            self.unknown_ids += usize::from(schema.is_none());
            self.known.insert(id, schema);
        }
        let schema = self.known.get(&id)?.as_ref()?;
        let json = schema.decode(&data).ok()?;
        if !has_topic_subject {
            let name = schema.record_name(&data)?.into_owned();
            if !self.has_subject(format!("{topic}-{name}")).await && !self.has_subject(name).await {
                return None;
            }
        }
        RawValue::from_string(json).ok()
    }

    async fn has_subject(&mut self, subject: String) -> bool {
        if let Some(exists) = self.subjects.get(&subject) {
            return *exists;
        }
        let wanted = subject.clone();
        let find = move |registry: &Registry| {
            // Records need their schemas also after these are deleted.
            let path = ["subjects", &wanted, "versions"];
            let versions = registry.find::<Vec<u32>>(&path, "deleted=true")?;
            Ok(versions.is_some())
        };
        let exists = self.ask(find).await.unwrap_or(false);
        self.subjects.insert(subject, exists);
        exists
    }

    /// Asks on another thread, so that a member of a group can go on with its heartbeats. `None` if the registry doesn't
    /// answer. It isn't asked again then.
    async fn ask<T: Send + 'static>(
        &mut self,
        question: impl FnOnce(&Registry) -> Result<T, CliError> + Send + 'static,
    ) -> Option<T> {
        let registry = self.registry.clone()?;
        match spawn_blocking(move || question(&registry)).await.ok()? {
            Ok(answer) => Some(answer),
            Err(error) => {
                warn(&format!(
                    "can't get the records' schemas, so bytes are shown instead: {error}"
                ));
                self.registry = None;
                None
            }
        }
    }
}

/// Turns JSON into keys or values of one schema.
pub struct RecordWriter {
    id: u32,
    schema: Schema,
}

impl RecordWriter {
    /// `which` is `latest`, a version of the subject, or a file, whose schema is registered there first.
    pub fn new(registry: &Registry, subject: &str, which: &str) -> Result<RecordWriter, CliError> {
        let is_version = which == "latest" || which.parse::<u32>().is_ok();
        let id = match is_version {
            true => {
                let path = ["subjects", subject, "versions", which];
                registry.get::<Registered>(&path, "")?.id
            }
            false => SchemaFile::new(subject, Path::new(which)).register(registry)?,
        };
        let schema = find(registry, SchemaIdentifier::Id(id))?;
        let schema = schema
            .ok_or_else(|| CliError::failed(format!("the registry has no schema with id {id}")))?;
        Ok(RecordWriter { id, schema })
    }

    /// The bytes of a value that the JSON text describes.
    pub fn write(&self, json: &[u8]) -> Result<Vec<u8>, String> {
        let json = std::str::from_utf8(json).map_err(|_| "it isn't UTF-8 text")?;
        // Some editors begin a file with a byte order mark.
        let json = json.trim_start_matches('\u{feff}');
        let data = self
            .schema
            .encode(json)
            .map_err(|error| error.to_string())?;
        Ok(SchemaIdentifier::Id(self.id).frame(&data))
    }
}
