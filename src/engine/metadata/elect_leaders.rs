//! ElectLeaders (KIP-460). A preferred election makes the preferred replica (the first one) the leader if it is in
//! sync. An unclean election gives a partition without a leader a replica that may lack committed records.

use serde::{Deserialize, Serialize};

use super::change::Decided;
use super::election::{Election, settle};
use super::sweep::{Sweep, of_topic};
use super::{BrokerDefaults, MetadataImage, Partition, Refusal, Topic};
use klamm_model::{BrokerId, ErrorCode, TopicPartition};

/// The type of a requested election.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ElectionType {
    /// Elects the first replica.
    Preferred,
    /// Elects a leader for a partition without one, even if committed records are lost.
    Unclean,
}

impl ElectionType {
    /// Whether the partition already has the leader that this election asks for.
    fn is_satisfied(self, partition: &Partition) -> bool {
        match self {
            ElectionType::Preferred => partition.replicas.first() == Some(&partition.leader),
            ElectionType::Unclean => partition.leader != BrokerId::NONE,
        }
    }

    /// The refusal for an election without a candidate.
    fn unavailable(self) -> Refusal {
        match self {
            ElectionType::Preferred => Refusal::new(
                ErrorCode::PreferredLeaderNotAvailable,
                "The preferred replica isn't in sync, or its broker isn't running.",
            ),
            ElectionType::Unclean => Refusal::new(
                ErrorCode::EligibleLeadersNotAvailable,
                "No replica that could lead is running.",
            ),
        }
    }
}

/// The partitions that don't have the leader that the election asks for, whether or not it can be elected.
pub fn needing_election(
    image: &MetadataImage,
    election: ElectionType,
) -> impl Iterator<Item = TopicPartition> + '_ {
    image.topics().flat_map(move |topic| {
        let needing = topic
            .partitions
            .numbered()
            .filter(move |(_, now)| !election.is_satisfied(now));
        needing.map(|(partition, _)| TopicPartition {
            topic: topic.name.clone(),
            partition,
        })
    })
}

/// The partitions whose preferred replica could lead, but doesn't.
pub fn not_led_by_preferred(image: &MetadataImage) -> impl Iterator<Item = TopicPartition> + '_ {
    needing_election(image, ElectionType::Preferred).filter(|name| {
        let topic = image.topic_by_name(name.topic.as_str());
        let partition = topic.and_then(|topic| topic.partition(name.partition));
        let can_serve = |id| topic.is_some_and(|topic| !image.remote().lacks_bucket_for(topic, id));
        partition.is_some_and(|now| {
            let preferred = now.replicas.first();
            preferred.is_some_and(|id| now.isr.contains(id) && image.is_fit(*id) && can_serve(*id))
        })
    })
}

/// Decides one election.
///
/// | refused with | because |
/// |---|---|
/// | UNKNOWN_TOPIC_OR_PARTITION | there is no such partition |
/// | ELECTION_NOT_NEEDED | the preferred replica is already the leader; for an unclean election: there is a leader |
/// | PREFERRED_LEADER_NOT_AVAILABLE | the preferred replica isn't in sync, isn't active, is slow, or lacks its topic's bucket |
/// | ELIGIBLE_LEADERS_NOT_AVAILABLE | none of the replicas is active |
pub fn elect_leader(
    image: &MetadataImage,
    election: ElectionType,
    name: &TopicPartition,
    defaults: &BrokerDefaults,
) -> Decided {
    let (topic, now) = partition_to_elect_for(image, election, name)?;
    let sweep = Sweep::new(image, defaults);
    let rule = match election {
        ElectionType::Preferred => Election::Preferred,
        ElectionType::Unclean => Election::Unclean,
    };
    let terms = sweep.terms(topic, Some(rule));
    let change = settle(name.partition, now, now.clone(), &terms);
    let elects = |leader: BrokerId| match election {
        ElectionType::Preferred => now.replicas.first() == Some(&leader),
        ElectionType::Unclean => leader != BrokerId::NONE,
    };
    let change = change.filter(|change| change.leader.is_some_and(elects));
    let change = change.ok_or_else(|| match (election, now.replicas.first()) {
        (ElectionType::Preferred, Some(id)) if image.remote().lacks_bucket_for(topic, *id) => {
            Refusal::new(
                ErrorCode::PreferredLeaderNotAvailable,
                "The preferred replica's broker hasn't reached the bucket.",
            )
        }
        (ElectionType::Preferred, Some(id)) if image.is_slow(*id) => Refusal::new(
            ErrorCode::PreferredLeaderNotAvailable,
            "The preferred replica's broker is slow.",
        ),
        _ => election.unavailable(),
    })?;
    Ok(of_topic(topic, vec![change]).into_iter().collect())
}

/// Refused if there is no such partition, or if it doesn't need the election.
pub(super) fn partition_to_elect_for<'a>(
    image: &'a MetadataImage,
    election: ElectionType,
    name: &TopicPartition,
) -> Result<(&'a Topic, &'a Partition), Refusal> {
    let topic = image.topic_by_name(name.topic.as_str());
    let Some((topic, now)) = topic.and_then(|t| Some((t, t.partition(name.partition)?))) else {
        let message = format!("There is no partition {name}.");
        return Err(Refusal::new(ErrorCode::UnknownTopicOrPartition, message));
    };
    if election.is_satisfied(now) {
        let message = "Leader election not needed for topic partition.";
        return Err(Refusal::new(ErrorCode::ElectionNotNeeded, message));
    }
    Ok((topic, now))
}
