//! Reads and writes records whose schemas are in a registry.

use std::collections::{HashMap, HashSet};
use std::path::Path;

use serde_json::value::RawValue;
use tokio::task::spawn_blocking;

use klamm_record::RecordView;
use klamm_schema::{AvroJson, Framed, RecordPart, Schema, SchemaIdentifier};

use super::catalog::Catalog;
use super::http::Registry;
use super::SchemaFile;
use crate::error::CliError;
use crate::output::warn;

/// After this many, a topic without a subject of its own is taken to hold other data, and the registry is left alone.
const UNKNOWN_IDS_MAX: usize = 20;

/// Turns keys and values into JSON, if their topic has schemas.
///
/// Other data may begin with a zero byte too, such as most numbers. So there must be a subject for it by one of the
/// strategies: `TOPIC-key` or `TOPIC-value`, the record's name, or `TOPIC-` and that name.
pub struct RecordReader {
    /// `None` after it hasn't answered.
    catalog: Option<Catalog>,
    form: AvroJson,
    /// The subjects that were looked for, and whether they exist.
    subjects: HashMap<String, bool>,
    /// Without those that the registry doesn't have.
    known: HashMap<SchemaIdentifier, Option<Schema>>,
    unknown_ids: usize,
    /// The schemas about whose records there has been a warning.
    misfits: HashSet<SchemaIdentifier>,
}

impl RecordReader {
    pub fn new(registry: Registry, form: AvroJson) -> RecordReader {
        RecordReader {
            catalog: Some(Catalog::new(registry)),
            form,
            subjects: HashMap::new(),
            known: HashMap::new(),
            unknown_ids: 0,
            misfits: HashSet::new(),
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
            let schema = self.ask(move |catalog| catalog.find(id)).await.flatten();
            self.unknown_ids += usize::from(schema.is_none());
            self.known.insert(id, schema);
        }
        let schema = self.known.get(&id)?.as_ref()?;
        let json = match schema.decode(&data, self.form) {
            Ok(json) => json,
            Err(error) => {
                if has_topic_subject && self.misfits.insert(id) {
                    warn(&format!(
                        "a {part} doesn't fit its schema {id}, so it is shown as bytes: {error}"
                    ));
                }
                return None;
            }
        };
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
        let find = move |catalog: &mut Catalog| {
            // Records need their schemas also after these are deleted.
            let path = ["subjects", &wanted, "versions"];
            let versions = catalog.registry.find::<Vec<u32>>(&path, "deleted=true")?;
            Ok(versions.is_some())
        };
        let exists = self.ask(find).await.unwrap_or(false);
        self.subjects.insert(subject, exists);
        exists
    }

    /// Asks on another thread, so that a member of a group can continue its heartbeats. `None` if the registry doesn't
    /// answer. It isn't asked again then.
    async fn ask<T: Send + 'static>(
        &mut self,
        question: impl FnOnce(&mut Catalog) -> Result<T, CliError> + Send + 'static,
    ) -> Option<T> {
        let mut catalog = self.catalog.take()?;
        match spawn_blocking(move || (question(&mut catalog), catalog))
            .await
            .ok()?
        {
            (Ok(answer), catalog) => {
                self.catalog = Some(catalog);
                Some(answer)
            }
            (Err(error), _) => {
                warn(&format!(
                    "can't get the records' schemas, so bytes are shown instead: {error}"
                ));
                None
            }
        }
    }
}

/// Turns JSON into keys or values of one schema.
pub struct RecordWriter {
    id: u32,
    schema: Schema,
    form: AvroJson,
}

impl RecordWriter {
    /// `which` is `latest`, a version of the subject, or a file, whose schema is registered there first.
    pub fn new(
        registry: &Registry,
        subject: &str,
        which: &str,
        form: AvroJson,
    ) -> Result<RecordWriter, CliError> {
        let mut catalog = Catalog::new(registry.clone());
        let (id, schema) = if which == "latest" || which.parse::<u32>().is_ok() {
            catalog.version(subject, which)?
        } else {
            let id = SchemaFile::new(subject, Path::new(which)).register(registry)?;
            (id, catalog.of_subject(subject, id)?)
        };
        Ok(RecordWriter { id, schema, form })
    }

    /// The bytes of a value that the JSON text describes.
    pub fn write(&self, json: &[u8]) -> Result<Vec<u8>, String> {
        let json = std::str::from_utf8(json).map_err(|_| "it isn't UTF-8 text")?;
        // Some editors begin a file with a byte order mark.
        let json = json.trim_start_matches('\u{feff}');
        let data = self
            .schema
            .encode(json, self.form)
            .map_err(|error| error.to_string())?;
        Ok(SchemaIdentifier::Id(self.id).frame(&data))
    }
}
