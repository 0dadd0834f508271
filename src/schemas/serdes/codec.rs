//! Encodes and decodes the keys and values of records.

use std::collections::{HashMap, HashSet};
use std::future::Future;

use klamm_record::RecordView;
use klamm_schema::{AvroJson, Framed, RecordPart, Schema, SchemaError, SchemaIdentifier};

use crate::SerdesError;

/// After this many unknown ids, a topic without its own subject is assumed to hold other data, and the source isn't
/// asked again.
const UNKNOWN_IDS_MAX: usize = 20;

/// Provides a [`Decoder`] with schemas. Implementations can use `async fn`, and need no cache.
pub trait SchemaSource {
    /// The schema with its references resolved, or `None` if it doesn't exist.
    fn schema(
        &mut self,
        id: SchemaIdentifier,
    ) -> impl Future<Output = Result<Option<Schema>, SerdesError>> + Send;

    /// Whether the subject exists. A deleted one counts, because records outlive it.
    fn has_subject(
        &mut self,
        subject: &str,
    ) -> impl Future<Output = Result<bool, SerdesError>> + Send;
}

/// Turns JSON into keys or values of one schema.
#[derive(Clone, Debug)]
pub struct Encoder {
    id: u32,
    schema: Schema,
    form: AvroJson,
}

impl Encoder {
    /// Encodes with a schema that is registered under this id.
    pub fn new(id: u32, schema: Schema, form: AvroJson) -> Encoder {
        Encoder { id, schema, form }
    }

    /// The id of its schema.
    pub fn id(&self) -> u32 {
        self.id
    }

    /// Its schema.
    pub fn schema(&self) -> &Schema {
        &self.schema
    }

    /// The key or value that the JSON text describes, with the schema's id as its prefix.
    pub fn encode(&self, json: &str) -> Result<Vec<u8>, SchemaError> {
        // Some editors begin a file with a byte order mark.
        let json = json.trim_start_matches('\u{feff}');
        let data = self.schema.encode(json, self.form)?;
        Ok(SchemaIdentifier::Id(self.id).frame(&data))
    }

    /// Like [`Encoder::encode`], for what a person has typed: a string needs no quotes.
    pub fn encode_text(&self, text: &str) -> Result<Vec<u8>, SchemaError> {
        let as_string =
            |error| (self.encode(&serde_json::Value::from(text).to_string())).map_err(|_| error);
        self.encode(text).or_else(as_string)
    }
}

/// Turns keys and values into JSON. It fetches each schema once.
#[derive(Debug)]
pub struct Decoder<Source> {
    source: Source,
    form: AvroJson,
    schemas: HashMap<SchemaIdentifier, Schema>,
    /// What [`Decoder::detect`] has looked up: the ids that don't exist, and whether subjects do.
    unknown: HashSet<SchemaIdentifier>,
    subjects: HashMap<String, bool>,
}

impl<Source: SchemaSource> Decoder<Source> {
    /// `form` says how Avro data is written in JSON.
    pub fn new(source: Source, form: AvroJson) -> Self {
        Decoder {
            source,
            form,
            schemas: HashMap::new(),
            unknown: HashSet::new(),
            subjects: HashMap::new(),
        }
    }

    /// The JSON text of the record's key or value, or `None` if that is null or names no schema. After an error the
    /// call can be repeated, and asks the source again.
    pub async fn decode(
        &mut self,
        record: &RecordView<'_>,
        part: RecordPart,
    ) -> Result<Option<String>, SerdesError> {
        let Some(framed) = unframe(record, part) else {
            return Ok(None);
        };
        let (id, form) = (framed.schema, self.form);
        let schema = self.schema(id).await?;
        let schema = schema.ok_or(SerdesError::UnknownSchema(id))?;
        let json = schema.decode(&framed.data(), form);
        json.map(Some).map_err(|it| SerdesError::Mismatch(id, it))
    }

    /// Like [`Decoder::decode`], for a topic that may hold anything. It remembers the schemas and subjects that don't
    /// exist, and returns `None` for their records.
    ///
    /// Other data can begin with a zero byte too, as most numbers do. So the data must have a subject by one of the
    /// naming strategies: `TOPIC-key` or `TOPIC-value`, the record's name, or `TOPIC-` and that name.
    pub async fn detect(
        &mut self,
        topic: &str,
        record: &RecordView<'_>,
        part: RecordPart,
    ) -> Result<Option<String>, SerdesError> {
        let Some(framed) = unframe(record, part) else {
            return Ok(None);
        };
        let (id, data, form) = (framed.schema, framed.data(), self.form);
        let has_topic_subject = self.has_subject(format!("{topic}-{part}")).await?;
        let may_ask = has_topic_subject || self.unknown.len() < UNKNOWN_IDS_MAX;
        if may_ask && !self.unknown.contains(&id) && self.schema(id).await?.is_none() {
            self.unknown.insert(id);
        }
        let Some(schema) = self.schemas.get(&id) else {
            return Ok(None);
        };
        let json = schema.decode(&data, form);
        if has_topic_subject {
            return json.map(Some).map_err(|it| SerdesError::Mismatch(id, it));
        }
        let Some((json, name)) = json.ok().zip(schema.record_name(&data)) else {
            return Ok(None);
        };
        let (in_topic, name) = (format!("{topic}-{name}"), name.into_owned());
        let has_subject = self.has_subject(in_topic).await? || self.has_subject(name).await?;
        Ok(has_subject.then_some(json))
    }

    async fn schema(&mut self, id: SchemaIdentifier) -> Result<Option<&Schema>, SerdesError> {
        if !self.schemas.contains_key(&id) {
            let found = self.source.schema(id).await?;
            self.schemas.extend(found.map(|schema| (id, schema)));
        }
        Ok(self.schemas.get(&id))
    }

    async fn has_subject(&mut self, subject: String) -> Result<bool, SerdesError> {
        if let Some(exists) = self.subjects.get(&subject) {
            return Ok(*exists);
        }
        let exists = self.source.has_subject(&subject).await?;
        self.subjects.insert(subject, exists);
        Ok(exists)
    }
}

fn unframe<'a>(record: &RecordView<'a>, part: RecordPart) -> Option<Framed<'a>> {
    let bytes = match part {
        RecordPart::Key => record.key?,
        RecordPart::Value => record.value?,
    };
    part.unframe(bytes, record.headers.raw())
}
