//! Whose corrupt log may be given up, and what follows from that.

use super::*;
use crate::metadata::fence_broker::{fence_broker, unfence_broker};
use crate::metadata::give_up_log::{CorruptLog, give_up_log};
use klamm_model::{ErrorCode, LeaderEpoch, PartitionId};

const ID: PartitionId = PartitionId {
    topic_id: TopicId(Uuid::from_u128(1)),
    partition: 0,
};

/// One partition on the first of three brokers, all of them in sync.
fn replicated(replicas: &[i32]) -> MetadataImage {
    let mut image = cluster(3);
    image.replay(&create("t", 1, &[replicas]));
    image
}

fn give_up(image: &mut MetadataImage, broker: i32) -> Result<(), ErrorCode> {
    give_up_as(image, broker, CorruptLog::Open)
}

fn give_up_as(image: &mut MetadataImage, broker: i32, log: CorruptLog) -> Result<(), ErrorCode> {
    let id = BrokerId(broker);
    let epoch = image.broker(id).unwrap().epoch;
    let decided = give_up_log(image, id, epoch, ID, log, &BrokerDefaults::default());
    let commands = decided.map_err(|refusal| refusal.code)?;
    commands.iter().for_each(|command| image.replay(command));
    Ok(())
}

/// Leader, leader epoch, ISR and eligible leaders.
fn state(image: &MetadataImage) -> (i32, i32, Vec<i32>, usize) {
    let now = image.partition(ID).unwrap();
    let isr = now.isr.iter().map(|id| id.0).collect();
    let LeaderEpoch(epoch) = now.leader_epoch;
    (now.leader.0, epoch, isr, now.eligible_leaders.len())
}

#[test]
fn a_given_up_log_leaves_the_isr_and_the_leader_epoch_always_rises() {
    let mut image = replicated(&[1, 2, 3]);
    give_up(&mut image, 3).unwrap();
    assert_eq!(state(&image), (1, 1, vec![1, 2], 0));
    // It has gone already, and may have been told of the epoch before.
    give_up(&mut image, 3).unwrap();
    assert_eq!(state(&image), (1, 2, vec![1, 2], 0));
    give_up(&mut image, 1).unwrap();
    assert_eq!(state(&image), (2, 3, vec![2], 0));
}

/// One partition on two brokers, which must both be in sync.
fn needing_both() -> MetadataImage {
    let mut image = replicated(&[1, 2]);
    image.replay(&MetadataCommand::SetTopicConfigs {
        id: topic_id(1),
        set: BTreeMap::from([("min.insync.replicas".into(), "2".into())]),
        removed: Default::default(),
    });
    image
}

#[test]
fn with_too_few_in_sync_it_is_no_eligible_leader_either() {
    let mut image = needing_both();
    give_up(&mut image, 2).unwrap();
    assert_eq!(state(&image), (1, 1, vec![1], 0));
}

#[test]
fn an_active_eligible_leader_takes_over_from_an_offline_log_but_not_from_an_open_one() {
    let mut image = needing_both();
    let (other, defaults) = (BrokerId(2), BrokerDefaults::default());
    let epoch = image.broker(other).unwrap().epoch;
    let nobody = Err(ErrorCode::EligibleLeadersNotAvailable);

    let fenced = fence_broker(&image, other, epoch, &defaults).unwrap();
    fenced.iter().for_each(|command| image.replay(command));
    assert_eq!(give_up_as(&mut image, 1, CorruptLog::Offline), nobody);

    let unfenced = unfence_broker(&image, other, epoch, &defaults).unwrap();
    unfenced.iter().for_each(|command| image.replay(command));
    assert_eq!(state(&image), (1, 0, vec![1], 1));
    assert_eq!(give_up_as(&mut image, 1, CorruptLog::Open), nobody);
    give_up_as(&mut image, 1, CorruptLog::Offline).unwrap();
    assert_eq!(
        state(&image),
        (-1, 1, vec![], 1),
        "its log is examined first"
    );
}

#[test]
fn the_last_complete_log_and_the_logs_of_others_cannot_be_given_up() {
    let mut image = replicated(&[1, 2]);
    give_up(&mut image, 1).unwrap();
    let before = state(&image);
    let nobody = Err(ErrorCode::EligibleLeadersNotAvailable);
    assert_eq!(give_up(&mut image, 2), nobody);
    assert_eq!(
        give_up(&mut image, 3),
        Err(ErrorCode::UnknownTopicOrPartition)
    );
    let old = BrokerEpoch(-1);
    let defaults = BrokerDefaults::default();
    let refused = give_up_log(&image, BrokerId(1), old, ID, CorruptLog::Open, &defaults);
    assert_eq!(refused.unwrap_err().code, ErrorCode::StaleBrokerEpoch);
    assert_eq!(state(&image), before);
    // The other in-sync replica is unavailable.
    let mut image = replicated(&[1, 2]);
    let epoch = image.broker(BrokerId(2)).unwrap().epoch;
    image.replay(&MetadataCommand::ChangeBrokerState {
        id: BrokerId(2),
        epoch,
        state: BrokerState::Fenced,
        slowness: None,
    });
    assert_eq!(give_up(&mut image, 1), nobody);
}
