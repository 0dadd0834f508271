//! The metadata with which one node continues when a majority of the voters is lost for good.

use super::change::{Change, ChangeSettings};
use super::voters::Voter;
use super::{
    BrokerEpoch, MetadataCommand, MetadataImage, Partition, Refusal, VERSION_OF_VOTER_CHANGES,
};
use klamm_model::{BrokerId, LeaderEpoch};

/// The lost voters may have given out producer ids and leader epochs that clients still use. These many are skipped.
const PRODUCER_IDS_SKIPPED: i64 = 1_000_000_000;
const LEADER_EPOCHS_SKIPPED: i32 = 1_000;

/// What a partition has left.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Remains {
    /// A replica that had all committed records.
    Everything,
    /// Only replicas that were out of sync.
    Part,
    /// No replica.
    Nothing,
}

impl Remains {
    /// Without these brokers, as far as the metadata knows.
    pub fn of(partition: &Partition, lost: &[BrokerId]) -> Remains {
        let any_survives = |ids: &[BrokerId]| ids.iter().any(|id| !lost.contains(id));
        if any_survives(&partition.isr) || any_survives(&partition.eligible_leaders) {
            Remains::Everything
        } else if any_survives(&partition.replicas) {
            Remains::Part
        } else {
            Remains::Nothing
        }
    }
}

/// The image with `survivor` as its only voter, and without the lost brokers. Their replicas stay assigned to them.
pub fn recover(
    before: &MetadataImage,
    survivor: (BrokerId, Voter),
    lost: &[BrokerId],
    settings: &ChangeSettings,
) -> Result<MetadataImage, Refusal> {
    let mut image = before.clone();
    image.replay(&MetadataCommand::SetMetadataVersion {
        version: VERSION_OF_VOTER_CHANGES,
    });
    image.replay(&MetadataCommand::AllocateProducerIds {
        broker: survivor.0,
        broker_epoch: BrokerEpoch(-1),
        up_to: before
            .next_producer_id()
            .saturating_add(PRODUCER_IDS_SKIPPED),
    });
    image.replay(&MetadataCommand::SetVoters {
        voters: [survivor].into(),
        retired: None,
    });
    for topic in before.topics() {
        for (number, partition) in topic.partitions.numbered() {
            let epoch = partition
                .leader_epoch
                .0
                .saturating_add(LEADER_EPOCHS_SKIPPED);
            image.replay(&MetadataCommand::ChangePartitionLeader {
                partition: topic.partition_id(number),
                leader: partition.leader,
                leader_epoch: LeaderEpoch(epoch),
            });
        }
    }
    let brokers = lost.iter().filter_map(|id| before.broker(*id));
    let fence = brokers.clone().map(|it| Change::FenceBroker {
        broker: it.id,
        epoch: it.epoch,
    });
    let unregister = brokers.map(|it| Change::UnregisterBroker { broker: it.id });
    for change in fence.chain(unregister) {
        let mut is_unfinished = true;
        while is_unfinished {
            let decided = change.decide(&image, settings);
            is_unfinished = change.is_unfinished(&decided);
            for commands in decided {
                commands?.iter().for_each(|command| image.replay(command));
            }
        }
    }
    Ok(image)
}
