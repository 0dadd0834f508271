//! AlterPartition: a leader proposes a new ISR for partitions that it leads (KIP-497).
//!
//! A proposal is valid only for the state that it is based on. So it contains the leader epoch, the partition epoch,
//! and the broker epoch of each member (KIP-903): a member that has restarted since the leader found it in sync may
//! have a different disk. Brokers that are fenced or shutting down can't join the ISR (KIP-841). Otherwise a broker
//! that was just removed could be added again.
//!
//! Unlike in Kafka, a leader may remove itself from the ISR. A leader that can't serve its log steps down this way, and
//! another in-sync replica takes over.

use serde::{Deserialize, Serialize};

use super::change::{Change, Decided};
use super::election::settle;
use super::fence_broker::check_broker;
use super::narration::list;
use super::sweep::{Sweep, of_topic};
use super::{BrokerDefaults, BrokerEpoch, BrokerState, MetadataImage, Partition, Refusal};
use klamm_model::{BrokerId, ErrorCode, LeaderEpoch, PartitionEpoch, PartitionId};

/// A proposed member of the ISR, with the broker epoch in which the leader found it in sync.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IsrMember {
    /// One of the partition's replicas.
    pub broker: BrokerId,
    /// If the broker has registered again since, it doesn't count as in sync (KIP-903).
    pub epoch: BrokerEpoch,
}

/// A leader's proposed ISR for one partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IsrChange {
    /// The requesting broker must be its leader.
    pub partition: PartitionId,
    /// The leader epoch of the requesting leader.
    pub leader_epoch: LeaderEpoch,
    /// The last partition epoch that the leader has seen.
    pub partition_epoch: PartitionEpoch,
    /// The proposed members. The leader isn't one of them if it steps down.
    pub isr: Vec<IsrMember>,
}

impl IsrChange {
    /// Whether it is based on this state of its partition. If not, it can't take effect any more.
    pub fn applies_to(&self, partition: &Partition) -> bool {
        (self.leader_epoch, self.partition_epoch)
            == (partition.leader_epoch, partition.partition_epoch)
    }
}

/// What the answer to a proposal means for the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IsrOutcome {
    /// The proposal was committed, or another change has overtaken it. Newer metadata are about to arrive.
    Superseded,
    /// It will never take effect.
    Refused,
    /// It may still take effect, so the leader has to repeat it unchanged.
    Unknown,
}

impl IsrOutcome {
    /// Interprets the controller's answer.
    pub fn of(decided: &Decided) -> IsrOutcome {
        match decided.as_ref().map_err(|refusal| refusal.code) {
            Ok(commands) if commands.is_empty() => IsrOutcome::Refused,
            Ok(_) | Err(ErrorCode::InvalidUpdateVersion | ErrorCode::FencedLeaderEpoch) => {
                IsrOutcome::Superseded
            }
            Err(ErrorCode::IneligibleReplica | ErrorCode::InvalidRequest) => IsrOutcome::Refused,
            Err(_) => IsrOutcome::Unknown,
        }
    }
}

/// Decides a leader's proposal.
///
/// | refused with | because |
/// |---|---|
/// | BROKER_ID_NOT_REGISTERED, STALE_BROKER_EPOCH | the leader isn't registered with this epoch |
/// | UNKNOWN_TOPIC_ID, UNKNOWN_TOPIC_OR_PARTITION | there is no such partition |
/// | NOT_CONTROLLER | an epoch is higher than ours, so this node is no longer the active controller |
/// | FENCED_LEADER_EPOCH, INVALID_UPDATE_VERSION | the leader epoch or the partition epoch is out of date |
/// | INVALID_REQUEST | another broker leads, or the ISR is empty, has duplicates or non-replicas |
/// | INELIGIBLE_REPLICA | a member is fenced, shutting down, not registered, or has restarted |
pub fn alter_partition(
    image: &MetadataImage,
    leader: BrokerId,
    broker_epoch: BrokerEpoch,
    proposal: &IsrChange,
    defaults: &BrokerDefaults,
) -> Decided {
    check_broker(image, leader, broker_epoch)?;
    let id = proposal.partition;
    let topic = image.topic(id.topic_id).ok_or(ErrorCode::UnknownTopicId)?;
    let now = topic.partition(id.partition);
    let now = now.ok_or(ErrorCode::UnknownTopicOrPartition)?;
    check(image, leader, proposal, now)?;
    let sweep = Sweep::new(image, defaults);
    let mut wanted = now.clone();
    wanted.isr = proposal.isr.iter().map(|member| member.broker).collect();
    if !wanted.isr.contains(&leader) && image.compares_logs() {
        // A leader that steps down hasn't seen the logs of successors from outside the ISR.
        wanted.isr = wanted.isr.filtered(|id| now.isr.contains(id));
    }
    let change = settle(id.partition, now, wanted, &sweep.terms(topic, None));
    let changes = change.into_iter().collect();
    Ok(of_topic(topic, changes).into_iter().collect())
}

/// The request of a leader that can't serve its log: an ISR without itself. `None` if the broker isn't the leader, or
/// if no other replica is in sync.
pub fn step_down(
    image: &MetadataImage,
    leader: BrokerId,
    partition: PartitionId,
) -> Option<Change> {
    let isr = image.partition(partition)?.isr.iter().copied();
    hand_over(image, leader, partition, isr.filter(|id| *id != leader))
}

/// The request of a leader that can't open its log, so that no other replica can join the ISR: an eligible leader takes
/// its place there. That one has all committed records, but may lack later ones that were written with acks=1.
pub fn step_down_for_eligible_leader(
    image: &MetadataImage,
    leader: BrokerId,
    partition: PartitionId,
) -> Option<Change> {
    let eligible = image.partition(partition)?.eligible_leaders.iter().copied();
    let successor = eligible.filter(|id| image.is_active(*id)).take(1);
    hand_over(image, leader, partition, successor)
}

/// Proposes the successors as the ISR.
fn hand_over(
    image: &MetadataImage,
    leader: BrokerId,
    partition: PartitionId,
    successors: impl Iterator<Item = BrokerId>,
) -> Option<Change> {
    let now = image.partition(partition).filter(|p| p.leader == leader)?;
    let in_sync = |broker: BrokerId| {
        let epoch = image.broker(broker)?.epoch;
        Some(IsrMember { broker, epoch })
    };
    let isr: Vec<IsrMember> = successors.filter_map(in_sync).collect();
    let proposal = IsrChange {
        partition,
        leader_epoch: now.leader_epoch,
        partition_epoch: now.partition_epoch,
        isr,
    };
    (!proposal.isr.is_empty()).then_some(Change::AlterPartition {
        leader,
        broker_epoch: image.broker(leader)?.epoch,
        proposal,
    })
}

/// Checks the proposal against the current state of the partition. The order of the checks is the same as in Kafka.
fn check(
    image: &MetadataImage,
    leader: BrokerId,
    proposal: &IsrChange,
    now: &Partition,
) -> Result<(), Refusal> {
    let refuse = |code, message: String| Err(Refusal::new(code, message));
    let (theirs, ours) = (proposal.leader_epoch, now.leader_epoch);
    if theirs > ours || proposal.partition_epoch > now.partition_epoch {
        let message = "The partition's epoch is newer than the one known here.";
        return refuse(ErrorCode::NotController, message.into());
    }
    if theirs < ours {
        let message = format!("The leader epoch is {ours}, not {theirs}.");
        return refuse(ErrorCode::FencedLeaderEpoch, message);
    }
    if leader != now.leader {
        let message = format!("The leader is broker {}, not {leader}.", now.leader);
        return refuse(ErrorCode::InvalidRequest, message);
    }
    let epoch = now.partition_epoch;
    if proposal.partition_epoch < epoch {
        let message = format!(
            "The partition epoch is {epoch}, not {}.",
            proposal.partition_epoch
        );
        return refuse(ErrorCode::InvalidUpdateVersion, message);
    }
    let members: Vec<BrokerId> = proposal.isr.iter().map(|member| member.broker).collect();
    let is_once = |(at, id): (usize, &BrokerId)| !members[..at].contains(id);
    let are_replicas = members.iter().all(|id| now.replicas.contains(id));
    if !are_replicas || !members.iter().enumerate().all(is_once) {
        let message = format!(
            "The ISR ({}) has duplicates, or brokers that aren't among the replicas ({}).",
            list(&members),
            list(&now.replicas)
        );
        return refuse(ErrorCode::InvalidRequest, message);
    }
    if members.is_empty() {
        let message = "The ISR is empty.";
        return refuse(ErrorCode::InvalidRequest, message.into());
    }
    for member in &proposal.isr {
        if let Some(why) = ineligible(image, *member) {
            let message = format!("Broker {} {why}.", member.broker);
            return refuse(ErrorCode::IneligibleReplica, message);
        }
    }
    Ok(())
}

/// The reason why the broker can't be in sync. `None` if it can.
fn ineligible(image: &MetadataImage, member: IsrMember) -> Option<String> {
    let Some(known) = image.broker(member.broker) else {
        return Some("is not registered".into());
    };
    match known.state {
        BrokerState::Fenced => Some("is fenced".into()),
        BrokerState::ShuttingDown => Some("is shutting down".into()),
        BrokerState::Unfenced if known.epoch != member.epoch => Some(format!(
            "is registered in epoch {}, not in {}",
            known.epoch, member.epoch
        )),
        BrokerState::Unfenced => None,
    }
}
