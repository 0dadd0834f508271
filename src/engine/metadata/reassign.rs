//! AlterPartitionReassignments: moves a partition to other replicas (KIP-455).
//!
//! During a reassignment, the replica list holds the target replicas, followed by the ones to be removed. Once the
//! added replicas are in sync, the others are removed; `super::election` checks for this at each change of the
//! partition. The whole state is in the metadata, so a reassignment continues after a restart or a controller failover.
//!
//! A second reassignment replaces the first. Replicas that the first one was adding and the second doesn't want stay
//! until the second is complete. They are listed both as adding and as removing, because they may have records that no
//! other replica has yet.

use serde::{Deserialize, Serialize};

use super::change::Decided;
use super::create_topics::check_assignment;
use super::election::settle;
use super::sweep::{Sweep, of_topic};
use super::{BrokerDefaults, BrokerList, MetadataImage, Partition, Refusal, Topic, TopicConfig};
use klamm_model::{BrokerId, Collect, ErrorCode, Pinning, TopicPartition};

/// The requested replicas of one partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reassignment {
    /// If there is no such partition, the reassignment is refused.
    pub partition: TopicPartition,
    /// The target replicas, with the preferred leader first. `None` cancels the current reassignment.
    pub replicas: Option<Vec<BrokerId>>,
}

/// Whether a reassignment may change the number of replicas (KIP-860).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReplicationFactor {
    /// The number may change. This is Kafka's default.
    MayChange,
    /// A reassignment that changes the number is refused.
    Stays,
}

/// Decides one reassignment. Returns no commands if nothing changes.
///
/// | refused with | because |
/// |---|---|
/// | UNKNOWN_TOPIC_OR_PARTITION | there is no such partition |
/// | INVALID_REPLICA_ASSIGNMENT | no replicas, a duplicate, an unregistered broker, or no possible leader or too few complete replicas afterwards |
/// | INVALID_REPLICATION_FACTOR | the number of replicas would change, which the request doesn't allow |
/// | NO_REASSIGNMENT_IN_PROGRESS | there is no reassignment to cancel |
/// | UNSUPPORTED_VERSION | the cluster's metadata version doesn't support reassignments |
pub fn reassign_partition(
    image: &MetadataImage,
    asked: &Reassignment,
    factor: ReplicationFactor,
    pinning: Pinning,
    defaults: &BrokerDefaults,
) -> Decided {
    if !image.has_fencing() {
        let version = image.metadata_version();
        let message = format!("Metadata version {version} doesn't support reassignments.");
        return Err(Refusal::new(ErrorCode::UnsupportedVersion, message));
    }
    let name = &asked.partition;
    let topic = image.topic_by_name(name.topic.as_str());
    let Some((topic, now)) = topic.and_then(|t| Some((t, t.partition(name.partition)?))) else {
        let message = format!("Unable to find partition {name}.");
        return Err(Refusal::new(ErrorCode::UnknownTopicOrPartition, message));
    };
    let wanted = match (&asked.replicas, pinning) {
        (_, Pinning::Release) => Partition {
            is_pinned: false,
            ..now.clone()
        },
        (Some(target), _) => Partition {
            is_pinned: now.is_pinned || pinning == Pinning::Pin,
            ..moved(image, now, target, factor)?
        },
        (None, _) => cancelled(now)?,
    };
    let inherited = defaults.for_topic(&topic.name, topic.id);
    let allows_loss = TopicConfig::allows_unclean_election(&topic.configs, &inherited);
    let loses_records = !allows_loss && leaves_fewer_complete(now, &wanted.replicas, 1);
    // It is elected as soon as the logs are compared.
    let has_successor = (wanted.replicas.iter())
        .any(|id| image.is_active(*id) && (allows_loss || now.eligible_leaders.contains(id)));
    let sweep = Sweep::new(image, defaults);
    let terms = sweep.terms(topic, None);
    let copies_min = wanted.min_in_sync(terms.min_insync_replicas);
    let risks_records = !allows_loss && leaves_fewer_complete(now, &wanted.replicas, copies_min);
    let change = settle(name.partition, now, wanted, &terms);
    let loses_leader =
        |leader| leader == BrokerId::NONE && now.leader != BrokerId::NONE && !has_successor;
    let loses_leader = (change.as_ref()).is_some_and(|it| it.leader.is_some_and(loses_leader));
    if loses_leader || loses_records {
        let message = format!(
            "After this change, no replica with all records of {name} would be able to lead it."
        );
        return Err(Refusal::new(ErrorCode::InvalidReplicaAssignment, message));
    }
    if risks_records {
        let message = format!(
            "After this change, fewer than {copies_min} replicas would have all records of {name}. Wait until the \
             original replicas are in sync, or reassign it to others."
        );
        return Err(Refusal::new(ErrorCode::InvalidReplicaAssignment, message));
    }
    let changes = change.into_iter().collect();
    Ok(of_topic(topic, changes).into_iter().collect())
}

/// Whether `replicas` lacks one that has all committed records, and keeps fewer than `min` of those.
fn leaves_fewer_complete(now: &Partition, replicas: &[BrokerId], min: usize) -> bool {
    let complete = now.isr.iter().chain(&now.eligible_leaders);
    let kept = complete.clone().filter(|id| replicas.contains(id)).count();
    kept < min.min(complete.count())
}

/// The partition at the start of its reassignment to these replicas.
fn moved(
    image: &MetadataImage,
    now: &Partition,
    target: &[BrokerId],
    factor: ReplicationFactor,
) -> Result<Partition, Refusal> {
    check_assignment(image, target, target.len())?;
    let goal = now.target_replicas().len();
    if factor == ReplicationFactor::Stays && goal != target.len() {
        let message = format!(
            "The replication factor is changed from {goal} to {}",
            target.len()
        );
        return Err(Refusal::new(ErrorCode::InvalidReplicationFactor, message));
    }
    let before = now.original_replicas().collect_set();
    let is_kept = |id: &BrokerId| target.contains(id);
    let going = now.replicas.filtered(|id| !is_kept(id));
    let new = target.iter().filter(|id| !before.contains(id));
    let superseded = going.iter().filter(|id| !before.contains(id));
    Ok(Partition {
        adding_replicas: new.chain(superseded).copied().collect(),
        replicas: target.iter().chain(&going).copied().collect(),
        removing_replicas: going,
        ..now.clone()
    })
}

/// The partition without the replicas that the current reassignment was adding.
fn cancelled(now: &Partition) -> Result<Partition, Refusal> {
    if !now.is_reassigning() {
        let message = "No partition reassignment is in progress.";
        return Err(Refusal::new(ErrorCode::NoReassignmentInProgress, message));
    }
    let replicas: BrokerList = now.original_replicas().collect();
    Ok(Partition {
        isr: now.isr.filtered(|id| replicas.contains(id)),
        replicas,
        adding_replicas: BrokerList::default(),
        removing_replicas: BrokerList::default(),
        ..now.clone()
    })
}

/// The partitions with a reassignment in progress.
pub fn reassigning(
    image: &MetadataImage,
) -> impl Iterator<Item = (&Topic, impl Iterator<Item = (i32, &Partition)>)> {
    image.topics().filter_map(|topic| {
        let mut under_way = topic
            .partitions
            .numbered()
            .filter(|(_, partition)| partition.is_reassigning())
            .peekable();
        under_way.peek()?;
        Some((&**topic, under_way))
    })
}
