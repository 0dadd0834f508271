//! Decodes records by their schemas, or in the formats that the user names. Where that fails, it reports the cause once, and the bytes are shown instead.

use std::collections::HashSet;
use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::Arc;

use serde_json::value::RawValue;

use klamm_record::RecordView;
use klamm_serdes::{
    AvroJson, Decoder, PlainError, PlainFormat, RecordPart, RegistryClient, Schema, SchemaError,
    SchemaIdentifier, SchemaSource, SerdesError,
};

/// The formats that the user has named. They take the place of schemas.
#[derive(Clone, Copy, Debug, Default)]
pub struct Formats {
    pub key: Option<PlainFormat>,
    pub value: Option<PlainFormat>,
}

impl Formats {
    fn of(self, part: RecordPart) -> Option<PlainFormat> {
        match part {
            RecordPart::Key => self.key,
            RecordPart::Value => self.value,
        }
    }
}

/// What the bytes are that people see of a key or a value.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Shown {
    Stored,
    BySchema,
    /// The JSON that a format has made.
    Json,
    /// Hexadecimal digits without quotes.
    Digits,
}

/// A record with its place, and with what its schemas make of it.
pub struct Record<'a> {
    pub topic: &'a str,
    pub partition: i32,
    pub view: RecordView<'a>,
    /// `None` if the key has neither a schema nor a format, or doesn't match it.
    pub decoded_key: Option<Box<RawValue>>,
    pub decoded_value: Option<Box<RawValue>>,
    formats: Formats,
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
            formats: Formats::default(),
        }
    }

    /// The key as people see it: decoded if possible, and otherwise its bytes.
    pub fn key(&self) -> Option<&[u8]> {
        Some(self.shown(RecordPart::Key)?.0)
    }

    /// Like [`Record::key`].
    pub fn value(&self) -> Option<&[u8]> {
        Some(self.shown(RecordPart::Value)?.0)
    }

    pub(super) fn shown(&self, part: RecordPart) -> Option<(&[u8], Shown)> {
        let decoded = match part {
            RecordPart::Key => &self.decoded_key,
            RecordPart::Value => &self.decoded_value,
        };
        let Some(json) = decoded.as_deref().map(RawValue::get) else {
            return Some((stored(&self.view, part)?, Shown::Stored));
        };
        Some(match self.formats.of(part) {
            Some(PlainFormat::Hex | PlainFormat::Uuid) => {
                (json.trim_matches('"').as_bytes(), Shown::Digits)
            }
            Some(_) => (json.as_bytes(), Shown::Json),
            None => (json.as_bytes(), Shown::BySchema),
        })
    }
}

fn stored<'a>(view: &RecordView<'a>, part: RecordPart) -> Option<&'a [u8]> {
    match part {
        RecordPart::Key => view.key,
        RecordPart::Value => view.value,
    }
}

/// Why some records aren't decoded.
pub enum Notice {
    /// The registry isn't asked again.
    NoRegistry(SerdesError),
    InvalidSchema(SchemaIdentifier, SerdesError),
    Mismatch(RecordPart, SchemaIdentifier, SchemaError),
    OtherFormat(RecordPart, PlainError),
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
        for (part, decoded) in [
            (RecordPart::Key, &mut record.decoded_key),
            (RecordPart::Value, &mut record.decoded_value),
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
        }
        record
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
