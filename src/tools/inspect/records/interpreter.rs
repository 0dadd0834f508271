//! [`Interpreter`]: what a key or a value means, where that differs from how it was written. It gives old records the names
//! and defaults of the latest schema, removes JsonConverter's envelope, and writes decimals and times as text.

use std::collections::HashMap;

use klamm_converters::{EnvelopeSchemas, connect_schema, interpret_json};
use klamm_serdes::{
    LatestVersions, RegistryClient, Schema, SchemaIdentifier, SchemaSource, SerdesError,
};

/// An envelope names its schema within this many bytes.
const ENVELOPE_START_BYTES: usize = 32;

pub struct Interpreter {
    registry: RegistryClient,
    latest: LatestVersions,
    /// By subject and schema.
    plans: HashMap<(String, SchemaIdentifier), Plan>,
    envelopes: EnvelopeSchemas,
}

enum Plan {
    AsWritten,
    Binary(Box<Schema>),
    Json(klamm_connect::Schema),
}

impl Interpreter {
    pub fn new(registry: RegistryClient) -> Interpreter {
        Interpreter {
            registry,
            latest: LatestVersions::default(),
            plans: HashMap::new(),
            envelopes: EnvelopeSchemas::default(),
        }
    }

    /// `None` unless the bytes are JsonConverter's envelope.
    pub fn envelope(&mut self, bytes: &[u8]) -> Option<String> {
        const NAME: &[u8] = b"\"schema\"";
        bytes
            .windows(NAME.len())
            .take(ENVELOPE_START_BYTES)
            .find(|it| *it == NAME)?;
        let (schema, payload) = self.envelopes.open(str::from_utf8(bytes).ok()?)?;
        interpret_json(payload, &schema.ok()??).ok()
    }

    /// `None` if there is nothing to interpret. It fails at most once for each schema.
    pub async fn registered(
        &mut self,
        subject: String,
        id: SchemaIdentifier,
        data: &[u8],
    ) -> Result<Option<String>, SerdesError> {
        let key = (subject, id);
        if !self.plans.contains_key(&key) {
            self.plans.insert(key.clone(), Plan::AsWritten);
            let plan = Box::pin(self.plan(&key.0, id)).await?;
            self.plans.insert(key.clone(), plan);
        }
        Ok(match &self.plans[&key] {
            Plan::AsWritten => None,
            Plan::Binary(schema) => schema.interpret(data).ok(),
            Plan::Json(schema) => str::from_utf8(data)
                .ok()
                .and_then(|json| interpret_json(json, schema).ok()),
        })
    }

    async fn plan(&mut self, subject: &str, id: SchemaIdentifier) -> Result<Plan, SerdesError> {
        let writer = self.registry.schema(id).await?;
        let writer = writer.ok_or(SerdesError::UnknownSchema(id))?;
        let resolved = self.latest.resolve(&mut self.registry, subject, &writer);
        Ok(match (resolved.await?, &writer) {
            (_, Schema::Json(schema)) => connect_schema(schema).map_or(Plan::AsWritten, Plan::Json),
            (None, Schema::Avro(schema)) if !schema.resolved_text().contains("connect.name") => {
                Plan::AsWritten
            }
            (resolved, _) => Plan::Binary(resolved.unwrap_or(writer).into()),
        })
    }
}
