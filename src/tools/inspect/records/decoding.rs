//! Decodes records by their schemas, or in the formats that the user names. Where that fails, it reports the cause once, and the bytes are shown instead.

use std::collections::HashSet;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::value::RawValue;

use super::interpreter::Interpreter;
use super::record::{Formats, Record, stored};
use klamm_record::RecordView;
use klamm_serdes::{
    AvroJson, Decoder, PlainError, PlainFormat, RecordPart, RegistryClient, Schema, SchemaError,
    SchemaIdentifier, SchemaSource, SerdesError,
};

/// Why some records aren't decoded.
pub enum Notice {
    /// The registry isn't asked again.
    NoRegistry(SerdesError),
    InvalidSchema(SchemaIdentifier, SerdesError),
    Mismatch(RecordPart, SchemaIdentifier, SchemaError),
    OtherFormat(RecordPart, PlainError),
    NotInterpreted(SchemaIdentifier, SerdesError),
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
            Notice::NotInterpreted(id, error) => write!(
                out,
                "records with schema {id} are shown and filtered only as they were written: {error}"
            ),
            Notice::OtherFormat(part, error) => write!(
                out,
                "{part}s in another format are shown and filtered as bytes: {error}"
            ),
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
    interpreter: Option<Interpreter>,
    /// The schemas for which a mismatch has been reported.
    mismatches: HashSet<SchemaIdentifier>,
    has_given_up: Arc<AtomicBool>,
    formats: Formats,
    /// Each is called for the first key or value that isn't in its format.
    report_key: Option<Report>,
    report_value: Option<Report>,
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
            has_given_up,
            ..Decoding::default()
        }
    }

    /// Also finds out what keys and values mean, which filters need.
    pub fn interpreting(self, registry: RegistryClient) -> Decoding {
        Decoding {
            interpreter: Some(Interpreter::new(registry)),
            ..self
        }
    }

    pub fn with_formats(
        self,
        formats: Formats,
        report: impl Fn(Notice) + Send + Sync + 'static,
    ) -> Decoding {
        let report: Report = Arc::new(report);
        Decoding {
            formats,
            report_key: Some(report.clone()),
            report_value: Some(report),
            ..self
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
        record.formats = self.formats;
        for (part, decoded, interpreted) in [
            (
                RecordPart::Key,
                &mut record.decoded_key,
                &mut record.interpreted_key,
            ),
            (
                RecordPart::Value,
                &mut record.decoded_value,
                &mut record.interpreted_value,
            ),
        ] {
            let Some(bytes) = stored(&view, part) else {
                continue;
            };
            *decoded = match self.formats.of(part) {
                Some(format) => self.in_format(format, bytes, part),
                // Most records are ruled out here, without the large future below.
                None if self.decoder.is_none()
                    || part.unframe(bytes, view.headers.raw()).is_none() =>
                {
                    None
                }
                None => Box::pin(self.json(topic, &view, part)).await,
            };
            let json = match (&mut self.interpreter, self.formats.of(part), decoded) {
                (Some(interpreter), None, None) => interpreter.envelope(bytes),
                (Some(_), None, Some(_)) => Box::pin(self.interpret(topic, &view, part)).await,
                _ => None,
            };
            *interpreted = json.and_then(|it| RawValue::from_string(it).ok());
        }
        record
    }

    async fn interpret(
        &mut self,
        topic: &str,
        view: &RecordView<'_>,
        part: RecordPart,
    ) -> Option<String> {
        let (interpreter, (_, report)) = self.interpreter.as_mut().zip(self.decoder.as_ref())?;
        let framed = part.unframe(stored(view, part)?, view.headers.raw())?;
        let json = interpreter
            .registered(format!("{topic}-{part}"), framed.schema, &framed.data())
            .await;
        json.map_err(|error| report(Notice::NotInterpreted(framed.schema, error)))
            .ok()?
    }

    fn in_format(
        &mut self,
        format: PlainFormat,
        bytes: &[u8],
        part: RecordPart,
    ) -> Option<Box<RawValue>> {
        let report = match part {
            RecordPart::Key => &mut self.report_key,
            RecordPart::Value => &mut self.report_value,
        };
        match format.decode(bytes) {
            // Text is shown and exported as it is.
            Ok(_) if format == PlainFormat::String => None,
            Ok(json) => RawValue::from_string(json).ok(),
            Err(error) => {
                report.take()?(Notice::OtherFormat(part, error));
                None
            }
        }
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
