//! [`Registered`]: Avro, Protobuf and JSON Schema, by a schema registry.

use std::collections::HashMap;
use std::future::Future;
use std::sync::{Arc, OnceLock, RwLock};

use klamm_model::{read_lock, write_lock};
use klamm_serdes::{
    AvroJson, Encoder, NewSchema, RecordPart, RegistryClient, Schema, SchemaIdentifier,
    SchemaSource, SchemaType, SerdesError,
};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::protobuf_json::ProtobufJson;
use super::{Format, FormatError, RecordView};

/// Any of serde's types as Avro, Protobuf or JSON Schema, in Confluent's wire format. The type must match the JSON that
/// `klamm consume` shows for such records. With Protobuf, it may also have the schema's own field names, and 64-bit integers
/// as numbers.
///
/// A record is read with the schema that it names. It is written with the latest version of the topic's subject as of the
/// first write, unless [`Registered::schema`] gives another.
pub struct Registered {
    registry: RegistryClient,
    subject: String,
    part: RecordPart,
    own_schema: Option<NewSchema>,
    encoder: OnceLock<Encoder>,
    schemas: RwLock<HashMap<SchemaIdentifier, Arc<Schema>>>,
}

impl Registered {
    /// For the keys of this topic.
    pub fn keys(registry: &RegistryClient, topic: &str) -> Registered {
        Registered::new(registry, topic, RecordPart::Key)
    }

    /// For the values of this topic.
    pub fn values(registry: &RegistryClient, topic: &str) -> Registered {
        Registered::new(registry, topic, RecordPart::Value)
    }

    fn new(registry: &RegistryClient, topic: &str, part: RecordPart) -> Registered {
        Registered {
            registry: registry.clone(),
            subject: format!("{topic}-{part}"),
            part,
            own_schema: None,
            encoder: OnceLock::new(),
            schemas: RwLock::default(),
        }
    }

    /// Writes with this schema, and registers it first. Records of other versions are read as this one, so renamed and added
    /// fields match the type.
    pub fn schema(mut self, schema: NewSchema) -> Registered {
        self.own_schema = Some(schema);
        self
    }

    fn encoder(&self) -> Result<&Encoder, FormatError> {
        if let Some(encoder) = self.encoder.get() {
            return Ok(encoder);
        }
        let id = match &self.own_schema {
            Some(schema) => wait_for(self.registry.register(&self.subject, schema))?,
            None => wait_for(self.registry.get(&self.subject, None))?.id,
        };
        let schema = self.fetch(SchemaIdentifier::Id(id))?;
        Ok(self
            .encoder
            .get_or_init(|| Encoder::new(id, schema, AvroJson::Readable)))
    }

    fn fetch(&self, id: SchemaIdentifier) -> Result<Schema, FormatError> {
        let schema = wait_for(self.registry.clone().schema(id))?;
        schema.ok_or_else(|| FormatError::malformed(SerdesError::UnknownSchema(id)))
    }

    fn resolve(&self, writer: Schema) -> Result<Schema, FormatError> {
        let Some(own) = self.own_schema.clone() else {
            return Ok(writer);
        };
        let reader = wait_for(self.registry.clone().parse_new(own))?;
        let history = wait_for(self.registry.clone().history(&self.subject))?;
        let history = Vec::from_iter(history.iter().map(|(_, version)| version));
        writer
            .read_as(&reader, &history)
            .map_err(FormatError::malformed)
    }

    /// The schema by which records with this id are decoded.
    fn look_up(&self, id: SchemaIdentifier) -> Result<Arc<Schema>, FormatError> {
        let known = read_lock(&self.schemas).get(&id).cloned();
        if let Some(schema) = known {
            return Ok(schema);
        }
        let schema = Arc::new(self.resolve(self.fetch(id)?)?);
        let mut schemas = write_lock(&self.schemas);
        Ok(schemas.entry(id).or_insert(schema).clone())
    }

    fn read<T: DeserializeOwned>(
        &self,
        bytes: &[u8],
        record: Option<&RecordView<'_>>,
    ) -> Result<T, FormatError> {
        let headers = record.into_iter().flat_map(|it| it.headers.raw());
        let framed = self.part.unframe(bytes, headers);
        let framed = framed.ok_or_else(|| FormatError::malformed("it doesn't name a schema"))?;
        let schema = self.look_up(framed.schema)?;
        let json = schema.decode(&framed.data(), AvroJson::Readable);
        let json = json.map_err(FormatError::malformed)?;
        let data = match schema.schema_type() {
            SchemaType::Protobuf => json.parse().map(ProtobufJson).and_then(T::deserialize),
            _ => serde_json::from_str(&json),
        };
        data.map_err(FormatError::malformed)
    }
}

impl<T: Serialize + DeserializeOwned> Format<T> for Registered {
    fn encode(&self, data: &T, out: &mut Vec<u8>) -> Result<(), FormatError> {
        let json = serde_json::to_string(data).map_err(FormatError::malformed)?;
        out.extend(
            self.encoder()?
                .encode(&json)
                .map_err(FormatError::malformed)?,
        );
        Ok(())
    }

    fn decode(&self, bytes: &[u8]) -> Result<T, FormatError> {
        self.read(bytes, None)
    }

    fn decode_in(&self, bytes: Option<&[u8]>, record: &RecordView<'_>) -> Result<T, FormatError> {
        self.read(bytes.ok_or_else(FormatError::null)?, Some(record))
    }
}

/// Formats aren't async, and may be called within any runtime. So the rare request gets a thread and a runtime of its own.
fn wait_for<T: Send>(
    request: impl Future<Output = Result<T, SerdesError>> + Send,
) -> Result<T, FormatError> {
    let run = || {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build();
        runtime
            .map_err(|error| SerdesError::Source(error.into()))?
            .block_on(request)
    };
    let outcome = std::thread::scope(|scope| scope.spawn(run).join());
    let outcome = outcome.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
    outcome.map_err(|error| FormatError::Unavailable(format!("the schema registry: {error}")))
}
