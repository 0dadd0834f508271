//! [`RegistryHandle`]: starts the registry when it is needed. Until then it would only cost a connection.

use std::sync::Arc;

use klamm_registry::ApiError;
use tokio::sync::{Notify, SetOnce};

use super::{SchemaRegistry, SharedState, TOPIC};
use crate::broker::Broker;

/// Exists from the start of the process.
#[derive(Default)]
pub struct RegistryHandle {
    /// Empty until the registry has started.
    pub(super) state: Arc<SharedState>,
    /// `None` where it can't run.
    running: SetOnce<Option<SchemaRegistry>>,
    wanted: Notify,
}

impl RegistryHandle {
    /// Starts the registry once there are schemas, or somebody asks for them.
    pub async fn start_when_needed(self: Arc<Self>, broker: Arc<Broker>) {
        let mut images = broker.context.images.clone();
        tokio::select! {
            _ = images.wait_for(|image| image.topic_by_name(TOPIC).is_some()) => {}
            () = self.wanted.notified() => {}
        }
        let start = |client| SchemaRegistry::start(client, self.state.clone(), &broker.context);
        let _ = self.running.set(broker.client().await.cloned().map(start));
    }

    /// Waits until the registry has started.
    pub(super) async fn running(&self) -> Result<&SchemaRegistry, ApiError> {
        self.wanted.notify_one();
        let disabled = || ApiError::new(503, "the schema registry needs listeners.native.enabled");
        self.running.wait().await.as_ref().ok_or_else(disabled)
    }
}
