//! Fencing: the changes of partitions when a broker leaves, comes back, or has lost records.
//!
//! Each decision is one proposal of bounded size. If it affects more partitions than
//! [`super::CHANGES_PER_PROPOSAL_MAX`], the controller decides again on the resulting image, until there is nothing
//! left to do. The first proposal changes the state of the broker, so all decisions in between take the new state into
//! account. If the controller fails before the last one, the next controller finds what is left ([`unfinished`]).

use std::collections::BTreeSet;

use super::change::Change;
use super::sweep::Sweep;
use super::{
    Broker, BrokerDefaults, BrokerEpoch, BrokerState, MetadataCommand, MetadataImage, Partition,
    Refusal,
};
use klamm_model::{BrokerId, ErrorCode, PartitionId};

/// Fences a broker that doesn't respond or asks to be fenced. It leaves every ISR, and other replicas take over its
/// leaderships. Where the ISR falls below the minimum, the broker stays an eligible leader (KIP-966). The last in-sync
/// replica is remembered in any case. Returns no commands if there is nothing to change.
pub fn fence_broker(
    image: &MetadataImage,
    broker: BrokerId,
    epoch: BrokerEpoch,
    defaults: &BrokerDefaults,
) -> Result<Vec<MetadataCommand>, Refusal> {
    hold_back(
        broker,
        epoch,
        BrokerState::Fenced,
        Sweep::new(image, defaults),
    )
}

/// Like [`fence_broker`], but changes only these partitions.
pub(super) fn begin_fencing(
    image: &MetadataImage,
    broker: BrokerId,
    epoch: BrokerEpoch,
    partitions: &BTreeSet<PartitionId>,
    defaults: &BrokerDefaults,
) -> Result<Vec<MetadataCommand>, Refusal> {
    let sweep = Sweep {
        only: Some(partitions),
        ..Sweep::new(image, defaults)
    };
    hold_back(broker, epoch, BrokerState::Fenced, sweep)
}

/// Starts the controlled shutdown of a broker. Other replicas take over its leaderships and it can't join an ISR any
/// more, but it keeps serving until it may stop. Returns no commands if there is nothing to change, or if the broker is
/// fenced.
pub fn begin_controlled_shutdown(
    image: &MetadataImage,
    broker: BrokerId,
    epoch: BrokerEpoch,
    defaults: &BrokerDefaults,
) -> Result<Vec<MetadataCommand>, Refusal> {
    if check_broker(image, broker, epoch)? == BrokerState::Fenced {
        return Ok(Vec::new());
    }
    hold_back(
        broker,
        epoch,
        BrokerState::ShuttingDown,
        Sweep::new(image, defaults),
    )
}

fn hold_back(
    broker: BrokerId,
    epoch: BrokerEpoch,
    state: BrokerState,
    sweep: Sweep<'_>,
) -> Result<Vec<MetadataCommand>, Refusal> {
    let mut commands = Vec::from_iter(change_state(sweep.image, broker, epoch, state)?);
    let nothing = Loss::of_broker(broker, HasKept::Everything);
    commands.extend(take_away(sweep, &nothing));
    Ok(commands)
}

/// The command that gives a broker this state. `None` if it has that already.
fn change_state(
    image: &MetadataImage,
    broker: BrokerId,
    epoch: BrokerEpoch,
    state: BrokerState,
) -> Result<Option<MetadataCommand>, Refusal> {
    let is_news = check_broker(image, broker, epoch)? != state;
    let known = image.broker(broker).filter(|_| is_news);
    Ok(known.map(|known| known.changed_to(state)))
}

/// Unfences a broker that responds again. It becomes the leader of partitions that no other replica could lead. It
/// joins the other ISRs when their leaders find that it has caught up. Returns no commands if there is nothing to
/// change.
///
/// A broker that has started may have a different default of `min.insync.replicas`. Where that makes the ISR large
/// enough, the partition has no eligible leaders any more.
pub fn unfence_broker(
    image: &MetadataImage,
    broker: BrokerId,
    epoch: BrokerEpoch,
    defaults: &BrokerDefaults,
) -> Result<Vec<MetadataCommand>, Refusal> {
    let mut commands = Vec::from_iter(change_state(image, broker, epoch, BrokerState::Unfenced)?);
    let sweep = Sweep {
        may_lead: Box::new(|id| id == broker || image.is_active(id)),
        ..Sweep::new(image, defaults)
    };
    let is_orphan = |p: &Partition| p.leader == BrokerId::NONE && p.replicas.contains(&broker);
    let concerns = |p: &Partition| is_orphan(p) || !p.eligible_leaders.is_empty();
    commands.extend(sweep.run(concerns, |_| ()));
    Ok(commands)
}

/// The changes that complete those which were interrupted after their first step. A broker that isn't active must be in
/// no ISR, and one that is active may be able to lead a partition without a leader.
pub fn unfinished(image: &MetadataImage) -> Vec<Change> {
    let mut brokers = BTreeSet::new();
    for partition in image.topics().flat_map(|topic| &topic.partitions) {
        brokers.extend(partition.isr.iter().filter(|id| image.is_held_back(**id)));
        if partition.leader == BrokerId::NONE {
            brokers.extend(partition.replicas.iter().filter(|id| image.is_active(**id)));
        }
    }
    let change = |broker: BrokerId| {
        let Broker { epoch, state, .. } = **image.broker(broker)?;
        Some(match state {
            BrokerState::Fenced => Change::FenceBroker { broker, epoch },
            BrokerState::ShuttingDown => Change::ControlledShutdown { broker, epoch },
            BrokerState::Unfenced => Change::UnfenceBroker { broker, epoch },
        })
    };
    brokers.into_iter().filter_map(change).collect()
}

/// How many of its acknowledged records a restarted broker still has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HasKept {
    /// All acknowledged records.
    Everything,
    /// The ends of its logs may be missing.
    Something,
    /// Nothing: it has a different disk, or a copy from before its last run.
    Nothing,
}

/// The acknowledged records that a broker may have lost.
#[derive(Clone, Copy, Debug)]
pub struct Loss<'a> {
    /// The broker that may have lost records.
    pub broker: BrokerId,
    /// Applies to all partitions. If it is [`HasKept::Everything`], the partitions in `logs` still count as
    /// [`HasKept::Something`].
    pub kept: HasKept,
    /// The partitions whose logs are missing on the broker.
    pub logs: &'a BTreeSet<PartitionId>,
    /// The run of the broker that last used its disk, if it has just started.
    pub disk_of: Option<BrokerEpoch>,
}

impl Loss<'_> {
    /// A loss that is the same for all partitions.
    pub(super) fn of_broker(broker: BrokerId, kept: HasKept) -> Loss<'static> {
        static NO_LOGS: BTreeSet<PartitionId> = BTreeSet::new();
        Loss {
            broker,
            kept,
            logs: &NO_LOGS,
            disk_of: None,
        }
    }

    /// How much the broker has kept of this partition.
    pub(super) fn of(&self, partition: PartitionId) -> HasKept {
        match self.kept {
            // Not `Nothing`: if this broker is the last one that can lead, its log may be found again.
            HasKept::Everything if self.logs.contains(&partition) => HasKept::Something,
            kept => kept,
        }
    }

    fn is_none(&self) -> bool {
        self.kept == HasKept::Everything && self.logs.is_empty()
    }
}

/// The changes that remove the broker's leaderships and ISR memberships. If it may lack records, it also stops being an
/// eligible leader.
///
/// Other brokers that aren't active leave the same ISRs with it. One after the other, only the last would be eligible.
pub(super) fn take_away(sweep: Sweep<'_>, loss: &Loss<'_>) -> Vec<MetadataCommand> {
    let (image, Loss { broker, kept, .. }) = (sweep.image, *loss);
    let sweep = Sweep {
        may_lead: Box::new(|id| id != broker && image.is_active(id)),
        loss: Some(*loss),
        ..sweep
    };
    let last_run = image.broker(broker).map(|it| it.epoch).unwrap_or_default();
    let has_awaited_disk = |p: &Partition| Some(p.outage.waits_for_disk_of) == loss.disk_of;
    let concerns = |p: &Partition| {
        p.leader == broker
            || has_awaited_disk(p)
            || p.isr.contains(&broker)
            || (!loss.is_none() && p.eligible_leaders.contains(&broker))
            || (kept == HasKept::Nothing && p.last_known_leader == broker)
    };
    let wish = |p: &mut Partition| {
        p.isr = (p.isr).filtered(|id| *id != broker && !image.is_held_back(*id));
        if has_awaited_disk(p) {
            p.last_known_leader = broker;
        } else if kept == HasKept::Nothing && [p.leader, p.last_known_leader].contains(&broker) {
            p.last_known_leader = BrokerId::NONE;
            p.outage.waits_for_disk_of = last_run;
        }
    };
    sweep.run(concerns, wish)
}

/// The state of a broker. Refused unless the broker is registered with exactly this epoch.
pub(super) fn check_broker(
    image: &MetadataImage,
    broker: BrokerId,
    epoch: BrokerEpoch,
) -> Result<BrokerState, Refusal> {
    if !image.has_fencing() {
        let version = image.metadata_version();
        let message = format!("Metadata version {version} doesn't support fencing brokers.");
        return Err(Refusal::new(ErrorCode::UnsupportedVersion, message));
    }
    check_registration(image, broker, epoch)
}

/// Fails unless the broker is registered in this epoch.
pub(super) fn check_registration(
    image: &MetadataImage,
    broker: BrokerId,
    epoch: BrokerEpoch,
) -> Result<BrokerState, Refusal> {
    let Some(known) = image.broker(broker) else {
        let message = format!("Broker {broker} is not registered.");
        return Err(Refusal::new(ErrorCode::BrokerIdNotRegistered, message));
    };
    if known.epoch != epoch {
        let message = format!(
            "Broker {broker} is registered in epoch {}, not in {epoch}.",
            known.epoch
        );
        return Err(Refusal::new(ErrorCode::StaleBrokerEpoch, message));
    }
    Ok(known.state)
}
