//! [`Schemas`]: the registry's schemas, each fetched once.

use std::future::Future;
use std::sync::{Arc, Mutex, RwLock, mpsc};

use foldhash::HashMap;
use klamm_model::{lock, read_lock, write_lock};
use klamm_schema::protobuf::logical::with_options;
use klamm_schema::{Schema, SchemaIdentifier};
use klamm_serdes::{RegistryClient, SchemaSource, SerdesError};
use klamm_streams::format::FormatError;

/// The registry's answer for another user's schema, and to most users also for one that doesn't exist.
const FORBIDDEN: u32 = 40301;

/// A subject's versions with their ids.
type History = Arc<[(u32, Schema)]>;

/// Clones share the cache.
#[derive(Clone)]
pub struct Schemas {
    /// The client with which schemas are fetched.
    pub registry: RegistryClient,
    known: Arc<RwLock<HashMap<SchemaIdentifier, Arc<Schema>>>>,
    histories: Arc<Mutex<HashMap<String, History>>>,
}

impl Schemas {
    /// Begins with an empty cache.
    pub fn new(registry: RegistryClient) -> Schemas {
        Schemas {
            registry,
            known: Arc::default(),
            histories: Arc::default(),
        }
    }

    pub(crate) fn get(&self, id: SchemaIdentifier) -> Result<Arc<Schema>, FormatError> {
        if let Some(schema) = read_lock(&self.known).get(&id) {
            return Ok(schema.clone());
        }
        let mut registry = self.registry.clone();
        match wait_for(async move { registry.schema(id).await }) {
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

    /// It is fetched again unless it has the needed versions.
    pub(crate) fn history(
        &self,
        subject: &str,
        needed: [SchemaIdentifier; 2],
    ) -> Result<History, FormatError> {
        let histories = || lock(&self.histories);
        let known = histories().get(subject).cloned().unwrap_or_default();
        if needed
            .iter()
            .all(|id| known.iter().any(|it| SchemaIdentifier::Id(it.0) == *id))
        {
            return Ok(known);
        }
        let (mut registry, name) = (self.registry.clone(), subject.to_owned());
        let history = match wait_for(async move { registry.history(&name).await }) {
            Ok(history) => History::from(history),
            Err(SerdesError::Refused(FORBIDDEN, _)) => known,
            Err(error) => {
                return Err(FormatError::Unavailable(format!(
                    "can't get the versions of {subject}: {error}"
                )));
            }
        };
        histories().insert(subject.into(), history.clone());
        Ok(history)
    }

    /// Gives a result the subject by which readers recognise the keys of its inputs. Returns whether it has one now.
    pub async fn copy_key_subject(
        &self,
        inputs: &[String],
        result: &str,
    ) -> Result<bool, SerdesError> {
        for input in inputs {
            match self
                .registry
                .copy_latest(&format!("{input}-key"), &format!("{result}-key"))
                .await
            {
                Ok(false) => {}
                // It has another schema. That is enough, since each key names its own.
                Err(SerdesError::Refused(409 | 40901, _)) => return Ok(true),
                outcome => return outcome,
            }
        }
        Ok(false)
    }

    /// Puts a schema into the cache.
    pub fn add(&self, id: SchemaIdentifier, schema: Schema) -> Arc<Schema> {
        let schema = match schema {
            Schema::Protobuf(schema) => Schema::Protobuf(with_options(schema)),
            other => other,
        };
        let mut known = write_lock(&self.known);
        known.entry(id).or_insert(schema.into()).clone()
    }

    /// `None` if there is no such subject.
    pub async fn latest(&self, subject: &str) -> Result<Option<(u32, Arc<Schema>)>, SerdesError> {
        match self
            .registry
            .clone()
            .encoder(subject, None, Default::default())
            .await
        {
            Ok(it) => Ok(Some((
                it.id(),
                self.add(SchemaIdentifier::Id(it.id()), it.schema().clone()),
            ))),
            Err(SerdesError::UnknownSubject(_) | SerdesError::Refused(40401 | 40402, _)) => {
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }
}

/// Decoding isn't async, so the rare request blocks its thread.
fn wait_for<T: Send + 'static>(
    request: impl Future<Output = Result<T, SerdesError>> + Send + 'static,
) -> Result<T, SerdesError> {
    let (reply, answer) = mpsc::channel();
    tokio::spawn(async move { _ = reply.send(request.await) });
    let answer = tokio::task::block_in_place(|| answer.recv());
    answer.unwrap_or_else(|ended| Err(SerdesError::Source(ended.into())))
}
