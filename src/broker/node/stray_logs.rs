//! Logs on disk that don't belong to a replica of this broker.

use klamm_engine::metadata::MetadataImage;
use klamm_engine::supervision::has_moved_away;
use klamm_model::{BrokerId, Incarnation, PartitionId};
use klamm_storage::data_dir::DataDir;
use klamm_storage::replica_table::ReplicaTable;
use klamm_storage::syncer::abort_if_fatal;

/// Removes the logs of deleted topics, and of partitions that were moved to other brokers, if a crash has prevented it
/// before. Logs of unknown topics are kept and logged, since the metadata may have been lost.
///
/// Must be called before any log is opened.
pub fn remove_stray_logs(
    image: &MetadataImage,
    data_dir: &DataDir,
    logs: &ReplicaTable,
    node: BrokerId,
    incarnation: Incarnation,
) {
    let is_here = |id: &PartitionId| {
        let partition = image.partition(*id);
        partition.is_some_and(|partition| partition.replicas.contains(&node))
    };
    for id in logs.logs().into_iter().filter(|id| !is_here(id)) {
        let dir = data_dir.log_dir(&id);
        let why = if image.was_deleted(id.topic_id) {
            "its topic was deleted"
        } else if has_moved_away(image, node, incarnation, id) {
            "its partition was moved to other brokers"
        } else {
            let owner = match image.partition(id) {
                Some(_) => "a partition without a known replica on this broker",
                None => "no topic",
            };
            log::warn!("{} belongs to {owner}, and is kept", dir.display());
            continue;
        };
        log::info!("removing {}: {why}", dir.display());
        if let Err(error) = logs.remove_log(data_dir, id) {
            abort_if_fatal(&error);
            log::error!("{error}; the next start tries again");
        }
    }
}
