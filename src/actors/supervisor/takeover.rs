//! A supervisor takes over what the previous one has left, or the previous run of the broker.

use super::{NodeResources, Supervisor};
use crate::partition::{HandleFactory, PartitionHandle};
use klamm_engine::metadata::{MetadataImage, Topic};
use klamm_engine::supervision::{ExistingReplica, has_moved_away};
use klamm_model::PartitionId;
use klamm_storage::replica_table::StoredLog;

impl Supervisor {
    /// The replicas of partitions that have left this node meanwhile, and the logs of those that have moved to another one.
    pub(super) fn obsolete_replicas(&self, image: &MetadataImage) -> Vec<PartitionHandle> {
        let NodeResources {
            node, incarnation, ..
        } = *self.resources;
        let is_here = |id| {
            image
                .partition(id)
                .is_some_and(|it| it.replicas.contains(&node))
        };
        let known = self.resources.partitions.current();
        let replicas = known.partitions().filter(|handle| !is_here(handle.id()));
        let logs = (self.resources.logs.logs().into_iter())
            .filter(|id| has_moved_away(image, node, incarnation, *id) && known.by_id(id).is_none())
            .filter_map(|id| Some(self.factory.handle(id, &image.topic(id.topic_id)?.name)));
        replicas.cloned().chain(logs).collect()
    }
}

/// The handle of a partition, and what is behind it.
pub(super) fn find(
    resources: &NodeResources,
    factory: &HandleFactory,
    id: PartitionId,
    topic: &Topic,
) -> (PartitionHandle, ExistingReplica) {
    if let Some(handle) = resources.partitions.current().by_id(&id) {
        return (
            handle.clone(),
            handle.existing_replica(topic.partition(id.partition)),
        );
    }
    let found = match resources.logs.get(id) {
        StoredLog::Nothing => ExistingReplica::New,
        StoredLog::Summarized(summary) => ExistingReplica::Stored(Some(summary)),
        StoredLog::Unknown => ExistingReplica::Stored(None),
    };
    (factory.handle(id, &topic.name), found)
}
