//! [`Schemas`]: the registry's schemas, each fetched once.

use std::sync::{mpsc, Arc, PoisonError, RwLock};

use foldhash::HashMap;
use klamm_schema::{Schema, SchemaIdentifier};
use klamm_serdes::{RegistryClient, SchemaSource, SerdesError};
use klamm_streams::format::FormatError;

/// The registry's answer for another user's schema, and to most users also for one that doesn't exist.
const FORBIDDEN: u32 = 40301;

/// Clones share the cache.
#[derive(Clone)]
pub struct Schemas {
    pub registry: RegistryClient,
    known: Arc<RwLock<HashMap<SchemaIdentifier, Arc<Schema>>>>,
}

impl Schemas {
    pub fn new(registry: RegistryClient) -> Schemas {
        Schemas {
            registry,
            known: Arc::default(),
        }
    }

    /// Decoding isn't async, so the rare request blocks its thread.
    pub fn get(&self, id: SchemaIdentifier) -> Result<Arc<Schema>, FormatError> {
        if let Some(schema) = self
            .known
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .get(&id)
        {
            return Ok(schema.clone());
        }
        let (mut registry, (reply, answer)) = (self.registry.clone(), mpsc::channel());
        tokio::spawn(async move { _ = reply.send(registry.schema(id).await) });
        let answer = tokio::task::block_in_place(|| answer.recv());
        match answer.unwrap_or_else(|ended| Err(SerdesError::Source(ended.into()))) {
            Ok(Some(schema)) => Ok(self.add(id, schema)),
            Ok(None) => Err(FormatError::malformed(SerdesError::UnknownSchema(id))),
            Err(error @ (SerdesError::InvalidSchema(_) | SerdesError::Refused(FORBIDDEN, _))) => {
                Err(FormatError::Malformed(format!("schema {id}: {error}")))
            }
            Err(error) => Err(FormatError::Unavailable(format!(
                "can't get schema {id} (see --registry): {error}"
            ))),
        }
    }

    pub fn add(&self, id: SchemaIdentifier, schema: Schema) -> Arc<Schema> {
        let mut known = self.known.write().unwrap_or_else(PoisonError::into_inner);
        known.entry(id).or_insert(schema.into()).clone()
    }

    /// `None` if there is no such subject.
    pub async fn latest(&self, subject: &str) -> Result<Option<Arc<Schema>>, SerdesError> {
        match self
            .registry
            .clone()
            .encoder(subject, None, Default::default())
            .await
        {
            Ok(it) => Ok(Some(
                self.add(SchemaIdentifier::Id(it.id()), it.schema().clone()),
            )),
            Err(SerdesError::UnknownSubject(_) | SerdesError::Refused(40401 | 40402, _)) => {
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }
}
