//! Decodes records by their schemas. Where that fails, it reports the cause once, and the bytes are shown instead.

use std::collections::HashSet;
use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::Arc;

use serde_json::value::RawValue;

use klamm_record::RecordView;
use klamm_serdes::{
    AvroJson, Decoder, RecordPart, RegistryClient, Schema, SchemaError, SchemaIdentifier,
    SchemaSource, SerdesError,
};

/// A record with its place, and with what its schemas make of it.
pub struct Record<'a> {
    pub topic: &'a str,
    pub partition: i32,
    pub view: RecordView<'a>,
    /// `None` if the key has no schema, or doesn't match it.
    pub decoded_key: Option<Box<RawValue>>,
    pub decoded_value: Option<Box<RawValue>>,
}

impl<'a> Record<'a> {
    /// A record that isn't decoded.
    pub fn raw(topic: &'a str, partition: i32, view: RecordView<'a>) -> Record<'a> {
        Record {
            topic,
            partition,
            view,
            decoded_key: None,
            decoded_value: None,
        }
    }

    /// The key as people see it: its JSON if it has a schema, and otherwise its bytes.
    pub fn key(&self) -> Option<&[u8]> {
        let decoded = self.decoded_key.as_ref();
        decoded.map(|it| it.get().as_bytes()).or(self.view.key)
    }

    /// Like [`Record::key`].
    pub fn value(&self) -> Option<&[u8]> {
        let decoded = self.decoded_value.as_ref();
        decoded.map(|it| it.get().as_bytes()).or(self.view.value)
    }
}

/// Why some records aren't decoded.
pub enum Notice {
    /// The registry isn't asked again.
    NoRegistry(SerdesError),
    InvalidSchema(SchemaIdentifier, SerdesError),
    Mismatch(RecordPart, SchemaIdentifier, SchemaError),
}

impl fmt::Display for Notice {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Notice::NoRegistry(error) => write!(
                out,
                "can't get the records' schemas, so bytes are shown instead: {error}"
            ),
            Notice::InvalidSchema(id, error) => {
                write!(out, "records with schema {id} are shown as bytes: {error}")
            }
            Notice::Mismatch(part, id, error) => write!(
                out,
                "a {part} doesn't match its schema {id}, so it is shown as bytes: {error}"
            ),
        }
    }
}

type Report = Arc<dyn Fn(Notice) + Send + Sync>;

/// The default decodes nothing.
#[derive(Default)]
pub struct Decoding {
    decoder: Option<(Decoder<Tolerant>, Report)>,
    /// The schemas for which a mismatch has been reported.
    mismatches: HashSet<SchemaIdentifier>,
    has_given_up: Arc<AtomicBool>,
}

impl Decoding {
    pub fn new(
        registry: RegistryClient,
        form: AvroJson,
        report: impl Fn(Notice) + Send + Sync + 'static,
    ) -> Decoding {
        let report: Report = Arc::new(report);
        let has_given_up = Arc::<AtomicBool>::default();
        let source = Tolerant {
            registry,
            has_given_up: has_given_up.clone(),
            report: report.clone(),
        };
        Decoding {
            decoder: Some((Decoder::new(source, form), report)),
            mismatches: HashSet::new(),
            has_given_up,
        }
    }

    /// Whether the registry has failed. A filter then sees bytes where it should see JSON, and may miss records.
    pub fn lacks_schemas(&self) -> bool {
        self.has_given_up.load(Ordering::Relaxed)
    }

    pub async fn decode<'a>(
        &mut self,
        topic: &'a str,
        partition: i32,
        view: RecordView<'a>,
    ) -> Record<'a> {
        let mut record = Record::raw(topic, partition, view);
        // Most records are ruled out here, without the large future below.
        if self.decoder.is_some() && may_have_schema(&view) {
            record.decoded_key = Box::pin(self.json(topic, &view, RecordPart::Key)).await;
            record.decoded_value = Box::pin(self.json(topic, &view, RecordPart::Value)).await;
        }
        record
    }

    async fn json(
        &mut self,
        topic: &str,
        record: &RecordView<'_>,
        part: RecordPart,
    ) -> Option<Box<RawValue>> {
        let (decoder, report) = self.decoder.as_mut()?;
        match decoder.detect(topic, record, part).await {
            Ok(json) => return RawValue::from_string(json?).ok(),
            Err(SerdesError::Mismatch(id, error)) if self.mismatches.insert(id) => {
                report(Notice::Mismatch(part, id, error));
            }
            Err(_) => {}
        }
        None
    }
}

fn may_have_schema(view: &RecordView<'_>) -> bool {
    let is_framed = |part: RecordPart, bytes: Option<&[u8]>| {
        bytes.is_some_and(|bytes| part.unframe(bytes, view.headers.raw()).is_some())
    };
    is_framed(RecordPart::Value, view.value) || is_framed(RecordPart::Key, view.key)
}

/// A registry whose errors become notices. It isn't asked again after a request has failed.
struct Tolerant {
    registry: RegistryClient,
    has_given_up: Arc<AtomicBool>,
    report: Report,
}

impl Tolerant {
    fn registry(&mut self) -> Option<&mut RegistryClient> {
        (!self.has_given_up.load(Ordering::Relaxed)).then_some(&mut self.registry)
    }

    fn give_up<T: Default>(&mut self, error: SerdesError) -> Result<T, SerdesError> {
        (self.report)(Notice::NoRegistry(error));
        self.has_given_up.store(true, Ordering::Relaxed);
        Ok(T::default())
    }
}

impl SchemaSource for Tolerant {
    async fn schema(&mut self, id: SchemaIdentifier) -> Result<Option<Schema>, SerdesError> {
        let Some(registry) = self.registry() else {
            return Ok(None);
        };
        match registry.schema(id).await {
            Err(error @ SerdesError::InvalidSchema(_)) => {
                (self.report)(Notice::InvalidSchema(id, error));
                Ok(None)
            }
            found => found.or_else(|error| self.give_up(error)),
        }
    }

    async fn has_subject(&mut self, name: &str) -> Result<bool, SerdesError> {
        match self.registry() {
            Some(registry) => (registry.has_subject(name).await).or_else(|it| self.give_up(it)),
            None => Ok(false),
        }
    }
}
