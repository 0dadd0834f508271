//! What the active controller changes by itself when nodes join: it makes some of them voters, and gives the internal
//! topics the replicas that they couldn't have on fewer nodes.

use crate::metadata::alter_configs::{ConfigChange, TopicConfigChanges};
use crate::metadata::change::Change;
use crate::metadata::internal_topics::{INTERNAL_TOPICS, InternalTopic, InternalTopicSettings};
use crate::metadata::placement::Placement;
use crate::metadata::reassign::{Reassignment, ReplicationFactor};
use crate::metadata::voters::{MetadataReplica, QuorumStatus};
use crate::metadata::{MetadataImage, Topic, VERSION_OF_VOTER_CHANGES};
use klamm_model::{Collect, Pinning, TopicPartition};

const MIN_IN_SYNC: &str = "min.insync.replicas";

/// The size that the cluster should grow to.
#[derive(Clone, Copy, Debug)]
pub struct Growth {
    /// The number of voters. Further ones, which an operator has added, stay.
    pub voters: usize,
    /// Whether the operator has set that number. Otherwise a cluster that could still be downgraded only replaces lost copies.
    pub is_requested: bool,
    /// Their `nodes` is ignored.
    pub internal_topics: InternalTopicSettings,
}

impl Growth {
    /// The changes to make now, in order.
    pub fn due(&self, image: &MetadataImage, quorum: &QuorumStatus) -> Vec<Change> {
        if let Some(removal) = lost_copy(image, quorum) {
            return vec![removal];
        }
        if !self.is_requested && image.metadata_version() < VERSION_OF_VOTER_CHANGES {
            return Vec::new();
        }
        match self.promotion(image, quorum) {
            Some(change) => vec![change],
            None => self.replication(image),
        }
    }

    /// An even number of voters tolerates no more failures than one fewer, and two tolerate none. So an odd number grows
    /// only when there are two candidates.
    fn promotion(&self, image: &MetadataImage, quorum: &QuorumStatus) -> Option<Change> {
        let is_candidate = |it: &&MetadataReplica| {
            it.is_caught_up
                && image.is_active(it.id)
                && !quorum.has_voter(it.id)
                && !image.is_cordoned(it.id)
                && !image.is_retired(it.directory)
        };
        let candidates = quorum.observers.iter().filter(is_candidate);
        let voters = quorum.voters.len();
        if voters >= self.voters || candidates.clone().count() < 1 + voters % 2 {
            return None;
        }
        let rack = |it: &MetadataReplica| image.broker(it.id)?.rack.as_deref();
        let in_rack = |it| {
            quorum
                .voters
                .iter()
                .filter(|voter| rack(voter) == rack(it))
                .count()
        };
        let best = candidates.min_by_key(|it| (in_rack(it), it.id))?;
        Some(Change::AddVoter(best.into()))
    }

    /// Only in a cluster that has changed its voters: in any other, an operator has chosen the replication factors.
    fn replication(&self, image: &MetadataImage) -> Vec<Change> {
        let voters = image.voters().map_or(0, |voters| voters.len());
        let is_usable = |id| image.is_active(id) && !image.is_cordoned(id);
        let usable = image.brokers().filter(|it| is_usable(it.id)).count();
        if voters.is_multiple_of(2) || usable < voters {
            return Vec::new();
        }
        let settings = InternalTopicSettings {
            nodes: i16::try_from(voters).unwrap_or(i16::MAX),
            ..self.internal_topics
        };
        let topics = INTERNAL_TOPICS.iter().filter_map(|declared| {
            let topic = image.topic_by_name(declared.name)?;
            Some((InternalTopic::of(declared.name, topic.id)?, topic))
        });
        let changes = topics.map(|(declared, topic)| replicate(image, topic, declared, &settings));
        changes.flatten().collect()
    }
}

/// A voter whose node runs with another copy of the metadata has lost its disk. Once it is removed, the new copy is a
/// candidate like any other.
fn lost_copy(image: &MetadataImage, quorum: &QuorumStatus) -> Option<Change> {
    let running = quorum
        .observers
        .iter()
        .filter(|it| it.is_caught_up && image.is_active(it.id));
    let running = running.map(|it| it.id).collect_set();
    let mut lost = quorum
        .voters
        .iter()
        .filter(|it| !it.is_caught_up && running.contains(&it.id));
    Some(Change::RemoveVoter(lost.next()?.into()))
}

/// Gives a topic the replicas and the `min.insync.replicas` with which it would be created now. Writes continue, since a
/// partition never needs more replicas in sync than it had before its reassignment.
fn replicate(
    image: &MetadataImage,
    topic: &Topic,
    declared: &InternalTopic,
    settings: &InternalTopicSettings,
) -> Vec<Change> {
    let new = declared.new_topic(settings, topic.id);
    let factor = usize::try_from(new.replication_factor).unwrap_or(0);
    let mut lacking = topic
        .partitions
        .numbered()
        .filter(|(_, it)| !it.is_reassigning() && it.replicas.len() < factor)
        .peekable();
    if lacking.peek().is_none() {
        return Vec::new();
    }
    let mut placement = Placement::new(image, Some(topic));
    let reassignments = lacking.map(|(number, partition)| Reassignment {
        partition: TopicPartition {
            topic: topic.name.clone(),
            partition: number,
        },
        replicas: Some(placement.extend(partition.replicas.to_vec(), factor)),
    });
    let reassign = Change::ReassignPartitions {
        pinning: Pinning::Keep,
        factor: ReplicationFactor::MayChange,
        partitions: reassignments.collect(),
    };
    let wanted = new
        .configs
        .into_iter()
        .find(|(name, _)| name == MIN_IN_SYNC);
    let number = |text: &String| text.parse::<usize>().ok();
    let is_higher = |it: &String| number(it) > topic.configs.get(MIN_IN_SYNC).and_then(number);
    let raise = wanted
        .and_then(|(_, value)| value)
        .filter(is_higher)
        .map(|value| {
            Change::AlterTopicConfigs(vec![TopicConfigChanges {
                topic: topic.name.to_string(),
                changes: vec![(MIN_IN_SYNC.to_owned(), ConfigChange::Set(value))],
            }])
        });
    raise.into_iter().chain([reassign]).collect()
}
