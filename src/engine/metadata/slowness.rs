//! Slow brokers in the metadata. [`crate::health`] finds them.
//!
//! A slow broker stays active, but it leads a partition only if no other in-sync replica can, and it is in an ISR only if that
//! would be below `min.insync.replicas` without it. Each change of a partition keeps to this ([`super::election`]).

use super::change::{Change, Decided};
use super::command::VERSION_OF_SLOWNESS;
use super::fence_broker::check_broker;
use super::sweep::Sweep;
use super::{BrokerDefaults, BrokerEpoch, MetadataCommand, MetadataImage};
use crate::health::Cause;
use klamm_model::BrokerId;

impl MetadataImage {
    /// Whether the broker is much slower than its peers.
    pub fn is_slow(&self, id: BrokerId) -> bool {
        self.broker(id)
            .is_some_and(|broker| broker.slowness.is_some())
    }

    /// The slow brokers, each with the cause.
    pub fn slow_brokers(&self) -> impl Iterator<Item = (BrokerId, Cause)> + '_ {
        self.brokers()
            .filter_map(|broker| Some((broker.id, broker.slowness?)))
    }

    /// Whether the broker is active and not slow.
    pub fn is_fit(&self, id: BrokerId) -> bool {
        self.is_active(id) && !self.is_slow(id)
    }

    /// Whether all brokers know slowness. Leaders of earlier builds would keep proposing a slow follower for their ISRs.
    pub fn knows_slowness(&self) -> bool {
        (self.brokers()).all(|broker| broker.metadata_version_max >= Some(VERSION_OF_SLOWNESS))
    }

    /// Changes that repeat the verdicts on slow brokers. New partitions need that, since they start with all replicas in sync.
    pub fn repeated_verdicts(&self) -> impl Iterator<Item = Change> + '_ {
        let slow = self.brokers().filter(|broker| broker.slowness.is_some());
        slow.map(|broker| Change::SetSlowness {
            broker: broker.id,
            epoch: broker.epoch,
            slowness: broker.slowness,
        })
    }
}

/// Marks a broker as slow and takes its partitions away, or with `None` removes the mark. The leaders then add it to their
/// ISRs again. Returns no commands if there is nothing to change.
pub fn set_slowness(
    image: &MetadataImage,
    broker: BrokerId,
    epoch: BrokerEpoch,
    slowness: Option<Cause>,
    defaults: &BrokerDefaults,
) -> Decided {
    let mark = MetadataCommand::ChangeBrokerState {
        id: broker,
        epoch,
        state: check_broker(image, broker, epoch)?,
        slowness,
    };
    let mut marked = image.clone();
    marked.replay(&mark);
    let is_news = marked.broker(broker) != image.broker(broker);
    let mut commands = Vec::from_iter(is_news.then_some(mark));
    if slowness.is_some() {
        let sweep = Sweep::new(&marked, defaults);
        commands.extend(sweep.run(|partition| partition.isr.contains(&broker), |_| ()));
    }
    Ok(commands)
}
