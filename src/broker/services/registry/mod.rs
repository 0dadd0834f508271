//! The Schema Registry: Confluent's REST API over the topic `_schemas`.
//!
//! | File | Purpose |
//! |---|---|
//! | `routes` | from HTTP to a request of the core ([`klamm_registry`]), and back |
//! | `audit` | describes changes for the audit |
//! | `query` | a request with its caller, whose rights it checks |
//! | `state` | the schemas that this node knows, shared between threads |
//! | `store` | replays `_schemas` into the state |
//! | `validator` | checks the records of producers |
//! | `writer` | appends this node's changes to `_schemas` |
//!
//! There is no leader among the registries: see [`StateTopic`](crate::StateTopic).

mod audit;
mod query;
mod routes;
mod state;
mod store;
mod validator;
mod writer;

use std::sync::Arc;
use std::time::Duration;

use klamm_actors::service::OnFailure;
use klamm_model::SCHEMAS_TOPIC as TOPIC;
use klamm_registry::{Answer, ApiError};
use tokio::sync::SetOnce;
use tokio::time::timeout;

use crate::{NodeHandle, Setup};
use query::Query;
use state::SharedState;
use store::Store;
use writer::WriterHandle;

pub(crate) use routes::plain_response;

/// How long a request waits for the latest changes before it is tried on the schemas that this node knows.
const FRESHNESS_WAIT: Duration = Duration::from_secs(3);

pub fn install(setup: &mut Setup<'_>) -> Arc<SchemaRegistry> {
    let (writer, mut mailbox) = writer::mailbox();
    let registry = Arc::new(SchemaRegistry {
        state: Arc::default(),
        store: SetOnce::new(),
        is_wanted: SetOnce::new(),
        writer,
    });
    routes::mount(setup, registry.clone());

    let (this, node) = (registry.clone(), setup.node.clone());
    let replay = async move || this.open_when_needed(&node).await.replay().await;
    setup
        .services
        .start("schema_replay", OnFailure::Restart, replay);
    let this = registry.clone();
    let write = async move || writer::run(this.store.wait().await, &mut mailbox).await;
    setup
        .services
        .start("schema_writer", OnFailure::Restart, write);
    registry
}

/// The registry of this node. It stays idle until it is needed, since it would only cost a connection.
pub struct SchemaRegistry {
    /// Empty until `_schemas` is replayed.
    state: Arc<SharedState>,
    store: SetOnce<Store>,
    /// Set by the first request or validation that needs the store.
    is_wanted: SetOnce<()>,
    writer: WriterHandle,
}

impl SchemaRegistry {
    /// Opens the store once there are schemas, or somebody asks for them.
    async fn open_when_needed(&self, node: &NodeHandle) -> &Store {
        let broker = node.serving().await;
        let mut images = broker.context.cluster.images.clone();
        tokio::select! {
            _ = images.wait_for(|image| image.topic_by_name(TOPIC).is_some()) => {}
            _ = self.is_wanted.wait() => {}
        }
        // After a restart it is open already.
        let _ = self.store.set(Store::new(broker, self.state.clone()));
        self.store.wait().await
    }

    /// Waits until the store is open.
    async fn store(&self) -> &Store {
        let _ = self.is_wanted.set(());
        self.store.wait().await
    }

    /// A request sees all changes that any node has acknowledged. While `_schemas` can't be read, the known schemas are
    /// still served, but nothing is reported as missing.
    async fn answer(&self, query: Query) -> Result<Answer, ApiError> {
        let store = self.store().await;
        if let Some(answer) = self.state.look_up_id(&query) {
            return Ok(answer);
        }
        let query = Arc::new(query);
        let caught_up = timeout(FRESHNESS_WAIT, store.catch_up()).await;
        let mut decided = store.decide(&query).await;
        if decided.is_err() && !matches!(caught_up, Ok(Ok(()))) {
            store.catch_up().await?;
            decided = store.decide(&query).await;
        }
        let (decision, _) = decided?;
        if decision.records.is_empty() {
            return Ok(decision.answer);
        }
        self.writer.change(query).await
    }
}

fn panicked(panic: actix_rt::task::JoinError) -> ApiError {
    ApiError::store(format!("internal error in the schema registry: {panic}"))
}
