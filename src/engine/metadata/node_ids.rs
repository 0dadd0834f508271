//! Reserves ids for nodes that are about to join, so that no two get the same one.

use super::change::Decided;
use super::voters::QuorumStatus;
use super::{MetadataCommand, MetadataImage, Refusal};
use klamm_model::{BrokerId, ErrorCode};

/// Reserves an id above `above`, and above all that the cluster has reserved or uses. Replicas count too, since they
/// stay assigned to an unregistered broker.
pub fn reserve_node_id(image: &MetadataImage, quorum: &QuorumStatus, above: BrokerId) -> Decided {
    let brokers = image.brokers().map(|broker| broker.id);
    let voters = quorum.voters.iter().map(|voter| voter.id);
    let replicas = image.brokers_with_replicas();
    let used = brokers
        .chain(voters)
        .chain(replicas)
        .chain(image.reserved_node_id);
    let Some(id) = used.fold(above, BrokerId::max).0.checked_add(1) else {
        let message =
            "The cluster uses the highest node ID, so new nodes need an ID of your choice.";
        return Err(Refusal::new(ErrorCode::InvalidRequest, message));
    };
    Ok(vec![MetadataCommand::ReserveNodeId { id: BrokerId(id) }])
}
