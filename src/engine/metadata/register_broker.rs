//! RegisterBroker: a broker joins the cluster, restarts, or updates its endpoints.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::fence_broker::{HasKept, Loss, take_away};
use super::metadata_version::check_knows;
use super::sweep::{Sweep, is_full};
use super::{
    Broker, BrokerDefaults, BrokerEpoch, BrokerState, Endpoint, MetadataCommand, MetadataImage,
    Refusal,
};
use klamm_model::{BrokerId, ClusterId, ErrorCode, Incarnation, PartitionId};

/// A broker's registration request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BrokerRegistration {
    /// The cluster that the broker belongs to, as far as it knows. `None` if it has never joined one.
    pub cluster_id: Option<ClusterId>,
    /// From the config file.
    pub id: BrokerId,
    /// Generated when the broker starts.
    pub incarnation: Incarnation,
    /// One for each listener; at least one.
    pub endpoints: Vec<Endpoint>,
    /// Kafka's `broker.rack`.
    pub rack: Option<String>,
    /// Determines whether the broker can still be an eligible leader.
    pub past: PreviousRun,
    /// The partitions whose logs are missing from the broker's disk. At most [`LOST_LOGS_MAX`].
    #[serde(default)]
    pub lost: BTreeSet<PartitionId>,
    /// The latest metadata version that the broker's build supports. `None` for builds that don't report it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metadata_version_max: Option<u16>,
    /// The last runs that have tried to register with this disk, ending with this one. Earlier builds report none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub runs: Vec<Incarnation>,
}

impl BrokerRegistration {
    /// How much it has kept of what the `last` registered run had acknowledged. If the epochs differ, there was another
    /// registration in between, which may have acknowledged more records (KIP-966).
    fn kept(&self, last: Option<&Arc<Broker>>) -> HasKept {
        match (self.past, last) {
            (PreviousRun::Unknown, _) => HasKept::Nothing,
            (PreviousRun::Kept(epoch), Some(last)) if epoch == last.epoch => HasKept::Everything,
            (_, Some(last)) if self.has_disk_from_before(last) => HasKept::Nothing,
            _ => HasKept::Something,
        }
    }

    /// The epoch alone doesn't show it, since a run can end before it has stored its own.
    fn has_disk_from_before(&self, run: &Broker) -> bool {
        let are_runs_stored =
            !self.runs.is_empty() && run.metadata_version_max >= Some(VERSION_WITH_STORED_RUNS);
        are_runs_stored
            && self.past.epoch() < Some(run.epoch)
            && !self.runs.contains(&run.incarnation)
    }
}

/// Builds that support this metadata version store each run on their disk before they register it.
const VERSION_WITH_STORED_RUNS: u16 = 14;

/// The most lost logs in a registration. A broker that has lost more reports that it isn't certain of any log.
pub const LOST_LOGS_MAX: usize = 10_000;

/// A broker's previous run, according to its disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum PreviousRun {
    /// Nothing. The disk is new or was wiped.
    #[default]
    Unknown,
    /// The broker was registered with this epoch. The ends of its logs may be lost, because there is no mark of a clean
    /// shutdown and acknowledged records weren't synced.
    Unclean(BrokerEpoch),
    /// The broker was registered with this epoch and has all records that it acknowledged. Either it was shut down
    /// cleanly, or it only acknowledges synced records.
    Kept(BrokerEpoch),
}

impl PreviousRun {
    fn epoch(self) -> Option<BrokerEpoch> {
        match self {
            PreviousRun::Kept(epoch) | PreviousRun::Unclean(epoch) => Some(epoch),
            PreviousRun::Unknown => None,
        }
    }
}

/// Registers a broker. Returns no commands if the registration is unchanged.
///
/// A new incarnation starts fenced: it leads no partition and is in no ISR until it is unfenced. Other replicas take
/// over the partitions that the previous incarnation led. If the broker isn't certain that it kept all records, it
/// isn't an eligible leader either. If there is no other eligible leader, it is still elected when it is unfenced, as
/// the last known leader, unless it has a different disk, or a copy from before its last run.
///
/// The leaderships and ISR memberships of the previous incarnation are removed first, in several steps if necessary.
/// While there are more of them than one proposal can change, only the removal is decided. The registration is part of
/// the last step.
///
/// For a partition whose log is missing, the broker is treated as one that may lack records. It starts an empty log
/// only once the metadata no longer relies on the broker for that partition (ADR 0006).
///
/// The only broker of a cluster would get all its partitions back at once. So it keeps them, in new leader epochs.
pub fn register_broker(
    image: &MetadataImage,
    broker: &BrokerRegistration,
    defaults: &BrokerDefaults,
) -> Result<Vec<MetadataCommand>, Refusal> {
    if let (Some(theirs), Some(ours)) = (&broker.cluster_id, image.cluster_id())
        && theirs != ours
    {
        let message = format!("Expected cluster ID {ours}, but got cluster ID {theirs}.");
        return Err(Refusal::new(ErrorCode::InconsistentClusterId, message));
    }
    if broker.id.0 < 0 {
        let message = format!("A broker id must be 0 or above, but is {}.", broker.id);
        return Err(Refusal::new(ErrorCode::InvalidRequest, message));
    }
    if broker.endpoints.is_empty() {
        let message = format!("Broker {} has no endpoint.", broker.id);
        return Err(Refusal::new(ErrorCode::InvalidRequest, message));
    }
    check_knows(image, broker)?;
    let unchanged = image.broker(broker.id).is_some_and(|known| {
        known.incarnation == broker.incarnation
            && known.endpoints == broker.endpoints
            && known.rack == broker.rack
            && known.metadata_version_max == broker.metadata_version_max
    });
    if unchanged {
        return Ok(Vec::new());
    }
    let known = image.broker(broker.id);
    let is_new_life = known.is_none_or(|known| known.incarnation != broker.incarnation);
    let loss = Loss {
        broker: broker.id,
        kept: broker.kept(known),
        logs: &broker.lost,
        disk_of: broker.past.epoch(),
    };
    let starts_fenced = image.has_fencing() && !continues_alone(image, &loss);
    let mut commands = Vec::new();
    if starts_fenced && is_new_life {
        let taken = take_away(Sweep::new(image, defaults), &loss);
        if is_full(&taken) {
            // Fence the previous incarnation, so that it isn't elected again for partitions just taken from it.
            commands.extend(known.and_then(fenced));
            commands.extend(taken);
            return Ok(commands);
        }
        commands.extend(taken);
    }
    commands.push(MetadataCommand::RegisterBroker {
        id: broker.id,
        incarnation: broker.incarnation,
        endpoints: broker.endpoints.clone(),
        rack: broker.rack.clone(),
        state: match starts_fenced {
            true => BrokerState::Fenced,
            false => BrokerState::Unfenced,
        },
        metadata_version_max: broker.metadata_version_max,
    });
    Ok(commands)
}

/// Whether the broker has its disk, wasn't fenced, and has no other broker to take over from it.
fn continues_alone(image: &MetadataImage, loss: &Loss<'_>) -> bool {
    let registered = image.brokers().map(|it| it.id);
    let mut all = registered.chain(image.brokers_with_replicas());
    loss.kept != HasKept::Nothing && image.is_active(loss.broker) && all.all(|id| id == loss.broker)
}

/// The command that fences a broker. `None` if it is already fenced.
fn fenced(known: &Arc<Broker>) -> Option<MetadataCommand> {
    (!known.is_fenced()).then(|| known.changed_to(BrokerState::Fenced))
}

/// Sets the id and the metadata version of a new cluster. Returns no commands if the cluster already has an id.
pub fn bootstrap_cluster(
    image: &MetadataImage,
    cluster_id: ClusterId,
    metadata_version: u16,
) -> Vec<MetadataCommand> {
    if image.cluster_id().is_some() {
        return Vec::new();
    }
    vec![MetadataCommand::BootstrapCluster {
        cluster_id,
        metadata_version,
    }]
}
