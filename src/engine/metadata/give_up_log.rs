//! A broker gives up its corrupt log of one partition. It then copies the log again from replicas that have all of it.
//!
//! The broker leaves the ISR and the eligible leaders. If it was the leader, another replica takes over. The leader
//! epoch is bumped in any case: what the broker acknowledged in earlier epochs no longer counts, and it has
//! acknowledged nothing in the new one. So once the broker sees this change in the metadata, nothing relies on its log
//! any more (ADR 0006).

use serde::{Deserialize, Serialize};

use super::change::Decided;
use super::election::{Terms, settle};
use super::fence_broker::{HasKept, check_broker};
use super::sweep::{Sweep, of_topic};
use super::{BrokerDefaults, BrokerEpoch, MetadataImage, PartitionChange, Refusal};
use klamm_model::{BrokerId, ErrorCode, PartitionId};

/// What a broker can still do with its corrupt log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum CorruptLog {
    /// It serves the undamaged part. Only an in-sync replica takes over: an eligible leader first gets the chance to copy
    /// what was written with acks=1.
    #[default]
    Open,
    /// Nothing. While it leads, no other replica can join the ISR, so an eligible leader may take over too.
    Offline,
}

impl CorruptLog {
    pub(super) fn is_open(&self) -> bool {
        *self == CorruptLog::Open
    }
}

/// Decides whether a broker may give up its log of a partition.
///
/// | refused with | because |
/// |---|---|
/// | BROKER_ID_NOT_REGISTERED, STALE_BROKER_EPOCH | the broker isn't registered, or not with this epoch |
/// | UNKNOWN_TOPIC_OR_PARTITION | the broker has no replica of the partition |
/// | ELIGIBLE_LEADERS_NOT_AVAILABLE | no other active broker is known to have the whole log |
pub fn give_up_log(
    image: &MetadataImage,
    broker: BrokerId,
    epoch: BrokerEpoch,
    id: PartitionId,
    log: CorruptLog,
    defaults: &BrokerDefaults,
) -> Decided {
    check_broker(image, broker, epoch)?;
    let topic = image.topic(id.topic_id);
    let known = topic.and_then(|topic| Some((topic, topic.partition(id.partition)?)));
    let Some((topic, now)) = known.filter(|(_, now)| now.replicas.contains(&broker)) else {
        let message = format!("Broker {broker} has no replica of {id}.");
        return Err(Refusal::new(ErrorCode::UnknownTopicOrPartition, message));
    };
    let may_lead = |id: BrokerId| id != broker && image.is_active(id);
    let has_successor = |among: &[BrokerId]| among.iter().copied().any(may_lead);
    let has_eligible_successor =
        !log.is_open() && now.isr == [broker] && has_successor(&now.eligible_leaders);
    if !has_successor(&now.isr) && !has_eligible_successor {
        let message = format!("Only broker {broker} is known to have all records of {id}.");
        return Err(Refusal::new(
            ErrorCode::EligibleLeadersNotAvailable,
            message,
        ));
    }
    let sweep = Sweep {
        may_lead: Box::new(may_lead),
        ..Sweep::new(image, defaults)
    };
    let terms = Terms {
        has_lost: Some((broker, HasKept::Something)),
        ..sweep.terms(topic, None)
    };
    let mut wanted = now.clone();
    wanted.isr = now.isr.without(broker);
    let mut change = settle(id.partition, now, wanted, &terms).unwrap_or(PartitionChange {
        partition: id.partition,
        seen: now.partition_epoch,
        ..PartitionChange::default()
    });
    change.leader = change.leader.or(Some(now.leader));
    Ok(of_topic(topic, vec![change]).into_iter().collect())
}
