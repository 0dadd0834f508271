//! What the converters for Avro, JSON Schema and Protobuf share: each record names its schema in a registry.
//!
//! A [`Mapping`] is the pure part of such a converter. [`RegistryConverter`] asks the registry once for each topic and
//! schema, and keeps the function that the mapping makes of the answer.

mod connection;
pub mod expansion;
mod keys;
pub mod names;

use std::borrow::Cow;

use bytes::Bytes;

use crate::cache::Cache;
use crate::fault::{Converted, Fault};
use crate::{Environment, Part};
use connection::{INCOMPATIBLE, failure};
use klamm_connect::{
    ConfigError, Data, Error, ErrorKind, Losses, Result, Schema, Settings, Text, Type, Value,
    Warnings,
};
use klamm_serdes::{
    AvroJson, LatestVersions, NewSchema, RecordPart, RegistryClient, SchemaIdentifier,
    SchemaSource, SchemaType, SerdesError,
};

pub use connection::refuse_password_in_url;
pub use keys::STRATEGIES;
pub(crate) use keys::with_common_keys;
/// A schema in one of the registry's formats.
pub use klamm_serdes::Schema as Registered;

/// Appends what follows the schema's id.
pub type Encode = Box<dyn Fn(&Value, &mut Vec<u8>, Losses<'_>) -> Converted<()> + Send + Sync>;
/// Reads the content of a record.
pub type Decode = Box<dyn Fn(Bytes, Losses<'_>) -> Converted<Value> + Send + Sync>;
/// Which of a Protobuf schema's messages a record holds. It is empty if the record names none, as in the other formats.
pub type MessagePath = Vec<i32>;

/// Translates between Kafka Connect's schemas and those of one format.
pub trait Mapping: Send + Sync {
    fn schema_type(&self) -> SchemaType;

    /// The schema to register for data of this schema.
    fn generate(&self, schema: Option<&Schema>) -> Converted<Registered>;

    /// `target` is either the generated schema, or any that the config chooses.
    fn encoder(&self, schema: Option<&Schema>, target: Registered) -> Converted<Encode>;

    /// Separates the message's path from the content, in what follows the schema's id.
    fn split(&self, data: Bytes) -> (MessagePath, Bytes) {
        (MessagePath::new(), data)
    }

    /// The schema of the values, and how they are read. `version` is that of `source` in its subject.
    fn decoder(
        &self,
        source: Registered,
        message: &[i32],
        version: Option<i32>,
    ) -> Converted<(Option<Schema>, Decode)>;

    /// Whether null with this schema is written as a tombstone.
    fn is_tombstone(&self, schema: &Schema) -> bool {
        schema.is_optional()
    }

    /// The error for a registered schema in another format.
    fn wrong_format(&self, found: &Registered) -> Fault {
        let (found, expected) = (found.schema_type().name(), self.schema_type().name());
        Fault::new(format!(
            "the schema's type is {found}, but the converter is for {expected}"
        ))
    }
}

/// With which schema a source writes.
#[derive(Clone, Copy, PartialEq)]
pub enum Target {
    Register,
    LookUp,
    Id(u32),
    Latest,
}

impl Target {
    /// The keys take precedence in the same order as in Confluent's serialisers.
    pub fn of(settings: &Settings) -> Target {
        match u32::try_from(settings.integer::<i64>("use.schema.id")) {
            _ if settings.boolean("auto.register.schemas") => Target::Register,
            Ok(id) => Target::Id(id),
            _ if settings.boolean("use.latest.version") => Target::Latest,
            _ => Target::LookUp,
        }
    }
}

/// What a subject is named after, in the order of [`STRATEGIES`].
#[derive(Clone, Copy, PartialEq)]
enum Strategy {
    Topic,
    Record,
    TopicAndRecord,
}

pub struct RegistryConverter {
    mapping: Box<dyn Mapping>,
    client: RegistryClient,
    part: RecordPart,
    strategy: Strategy,
    target: Target,
    /// `None` if a sink reads each record as it was written.
    latest: Option<LatestVersions>,
    /// The last record's topic, kept so that a key of the caches needs no allocation.
    topic: Text,
    /// Each function comes with the bytes that name its schema.
    encoders: Cache<(Text, Option<Schema>), (Vec<u8>, Encode)>,
    decoders: Cache<(Text, SchemaIdentifier, MessagePath), (Option<Schema>, Decode)>,
}

impl RegistryConverter {
    pub fn new(
        mapping: Box<dyn Mapping>,
        settings: &Settings,
        part: Part,
        environment: &Environment,
    ) -> Result<RegistryConverter, ConfigError> {
        let part = match part {
            Part::Key => RecordPart::Key,
            _ => RecordPart::Value,
        };
        let strategy = settings.text(&format!("{part}.subject.name.strategy"));
        Ok(RegistryConverter {
            mapping,
            client: connection::client(settings, environment)?,
            part,
            strategy: match STRATEGIES.iter().position(|class| *class == strategy) {
                Some(1) => Strategy::Record,
                Some(2) => Strategy::TopicAndRecord,
                _ => Strategy::Topic,
            },
            target: Target::of(settings),
            latest: settings
                .boolean("use.latest.version")
                .then(LatestVersions::default),
            topic: Text::new(),
            encoders: Cache::default(),
            decoders: Cache::default(),
        })
    }

    pub async fn encode(
        &mut self,
        topic: &str,
        data: &Data,
        out: &mut Vec<u8>,
        warnings: &Warnings,
    ) -> Result<bool> {
        let schema = data.schema.as_ref();
        if data.value.is_null() && schema.is_none_or(|it| self.mapping.is_tombstone(it)) {
            return Ok(false);
        }
        let key = (self.share(topic), data.schema.clone());
        let (prefix, encode) = match self.encoders.get(&key) {
            Some(encoder) => encoder,
            None => {
                let (id, target) = Box::pin(self.find_target(topic, schema)).await?;
                let bytes = footprint(&target, schema);
                let encode = self.mapping.encoder(schema, target)?;
                let prefix = SchemaIdentifier::Id(id).frame(&[]);
                self.encoders.insert(key, (prefix, encode), bytes)
            }
        };
        out.extend_from_slice(prefix);
        encode(&data.value, out, warnings.about(topic))?;
        Ok(true)
    }

    async fn find_target(&self, topic: &str, schema: Option<&Schema>) -> Result<(u32, Registered)> {
        let name = match schema.map(Schema::kind) {
            _ if self.strategy == Strategy::Topic => None,
            Some(Type::Struct(_)) => record_name(&self.mapping.generate(schema)?, &[0]),
            _ => None,
        };
        let subject = self.subject(topic, name).ok_or_else(|| {
            Error::data(
                "the subject is named after the record, which has to be a struct with a name",
            )
        })?;
        let failed = |error| match error {
            SerdesError::Refused(INCOMPATIBLE, _) => Error::data(format!(
                "subject {subject}: {error}; if its consumers can cope, run klamm schema compatibility {subject} NONE, which accepts any change"
            )),
            error => failure(error).context(format_args!("subject {subject}")),
        };
        let (mut client, form) = (self.client.clone(), AvroJson::default());
        let chosen = match self.target {
            Target::Latest => client.encoder(&subject, None, form).await,
            Target::Id(id) => client.encoder_by_id(&subject, id, form).await,
            Target::Register | Target::LookUp => {
                let generated = self.mapping.generate(schema)?;
                let new = NewSchema::new(generated.schema_type(), generated.text());
                let id = match self.target {
                    Target::Register => client.register(&subject, &new).await,
                    _ => client.look_up(&subject, &new).await,
                };
                return Ok((id.map_err(failed)?, generated));
            }
        };
        chosen
            .map(|it| (it.id(), it.schema().clone()))
            .map_err(failed)
    }

    /// Splits a key or value into the identifier of its schema and the rest.
    pub fn unframe<'a>(
        &self,
        bytes: Bytes,
        headers: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)>,
    ) -> Result<(SchemaIdentifier, Bytes)> {
        // Shortens the headers' lifetime to that of the bytes.
        let headers = headers.map(|(name, value)| (name as &[u8], value as Option<&[u8]>));
        let framed = self.part.unframe(&bytes, headers).ok_or_else(|| {
            Error::data(
                "unknown magic byte: the record doesn't begin with a schema's id, \
                 so it needs another converter",
            )
        })?;
        let data = match framed.data() {
            Cow::Borrowed(rest) => bytes.slice_ref(rest),
            joined => joined.into_owned().into(),
        };
        Ok((framed.schema, data))
    }

    pub async fn decode(
        &mut self,
        topic: &str,
        id: SchemaIdentifier,
        data: Bytes,
        warnings: &Warnings,
    ) -> Result<Data> {
        let (message, content) = self.mapping.split(data.clone());
        let key = (self.share(topic), id, message);
        let (schema, decode) = match self.decoders.get(&key) {
            Some(decoder) => decoder,
            None => {
                let found = Box::pin(self.find_source(topic, id, &data)).await;
                let in_schema = |error: Error| error.context(format_args!("schema {id}"));
                let (source, version) = found.map_err(in_schema)?;
                let decoder = self.mapping.decoder(source.clone(), &key.2, version);
                let decoder = decoder.map_err(|fault| in_schema(fault.into()))?;
                let bytes = footprint(&source, decoder.0.as_ref());
                self.decoders.insert(key, decoder, bytes)
            }
        };
        Ok(Data {
            value: decode(content, warnings.about(topic))?,
            schema: schema.clone(),
        })
    }

    /// The schema, and its version in the record's subject.
    async fn find_source(
        &mut self,
        topic: &str,
        id: SchemaIdentifier,
        data: &[u8],
    ) -> Result<(Registered, Option<i32>)> {
        let source = self.client.clone().schema(id).await.map_err(failure)?;
        let mut source = source.ok_or_else(|| Error::data("the registry doesn't have it"))?;
        let subject = self.subject(topic, record_name(&source, data));
        if let (Some(latest), Some(subject)) = (&mut self.latest, &subject) {
            let resolved = latest.resolve(&mut self.client, subject, &source).await;
            source = resolved.map_err(failure)?.unwrap_or(source);
        }
        let version = match (id, subject) {
            (SchemaIdentifier::Id(id), Some(subject)) => self.client.version_of(&subject, id).await,
            _ => Ok(None),
        };
        // Some registries don't tell the version, or not to this user.
        let version = match version.map_err(failure) {
            Err(error) if error.kind() == ErrorKind::Retriable => return Err(error),
            version => version.unwrap_or_default(),
        };
        Ok((source, version.and_then(|number| number.try_into().ok())))
    }

    fn subject(&self, topic: &str, record_name: Option<String>) -> Option<String> {
        match self.strategy {
            Strategy::Topic => Some(format!("{topic}-{}", self.part)),
            Strategy::Record => record_name,
            Strategy::TopicAndRecord => Some(format!("{topic}-{}", record_name?)),
        }
    }

    fn share(&mut self, topic: &str) -> Text {
        if *self.topic != *topic {
            self.topic = topic.into();
        }
        self.topic.clone()
    }
}

/// Roughly the memory that an entry of the caches takes.
fn footprint(registered: &Registered, schema: Option<&Schema>) -> usize {
    registered.text().len() + schema.map_or(0, Schema::footprint)
}

/// For Protobuf, `data` begins with the path of the message.
fn record_name(schema: &Registered, data: &[u8]) -> Option<String> {
    schema.record_name(data).map(String::from)
}
