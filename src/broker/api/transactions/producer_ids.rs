//! Producer ids, from a block that the controller has allocated to this broker (KIP-730).

use std::ops::Range;

use tokio::sync::Mutex;

use crate::{Cluster, Coordinators};
use klamm_engine::metadata::change::Change;
use klamm_engine::metadata::producer_ids::allocated;
use klamm_model::{ErrorCode, Refusal};

/// The rest of this broker's block of producer ids.
#[derive(Default)]
pub struct ProducerIds(Mutex<Range<i64>>);

/// An id that nobody else gets.
pub async fn next_id(coordinators: &Coordinators) -> Result<i64, Refusal> {
    let mut ids = coordinators.producer_ids.0.lock().await;
    if ids.is_empty() {
        *ids = next_block(&coordinators.cluster).await?;
    }
    ids.next()
        .ok_or_else(|| ErrorCode::UnknownServerError.into())
}

async fn next_block(cluster: &Cluster) -> Result<Range<i64>, Refusal> {
    let broker = cluster.node;
    let registered = cluster.image().broker(broker).map(|broker| broker.epoch);
    let change = Change::AllocateProducerIds {
        broker,
        broker_epoch: registered.unwrap_or_default(),
    };
    let commands = cluster.controller.change_one(change).await?;
    allocated(&commands).ok_or_else(|| ErrorCode::UnknownServerError.into())
}

/// The same for a transactional producer, which retries only the errors of coordinators.
pub async fn next_id_for_coordinator(coordinators: &Coordinators) -> Result<i64, Refusal> {
    let id = next_id(coordinators).await;
    id.map_err(|refusal| Refusal::new(ErrorCode::CoordinatorNotAvailable, refusal.to_string()))
}
