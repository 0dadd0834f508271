//! Registers the broker with the active controller.
//!
//! It does so at its start, and again with each new active controller. A controller of an earlier build ignores fields
//! that it doesn't know. So during a rolling upgrade the next controller must get the registration again.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::NodeError;
use super::membership::JOIN_TIMEOUT;
use super::versions::Versions;
use klamm_actors::controller::ControllerHandle;
use klamm_config::Config;
use klamm_engine::metadata::change::{Change, Decided};
use klamm_engine::metadata::register_broker::{BrokerRegistration, PreviousRun};
use klamm_engine::metadata::{Endpoint, MetadataImage};
use klamm_model::{BrokerId, ClusterId, Incarnation, PartitionId};
use klamm_raft::{Leadership, Raft};

/// The delay between two attempts to register.
const REGISTER_RETRY_DELAY: Duration = Duration::from_millis(100);
/// The interval between warnings that this node's metadata is behind.
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// The registration of this run of the broker.
pub fn registration(
    config: &Config,
    endpoints: Vec<Endpoint>,
    cluster_id: &ClusterId,
    incarnation: Incarnation,
    (previous_run, lost): (PreviousRun, BTreeSet<PartitionId>),
    runs: Vec<Incarnation>,
    versions: &Versions,
) -> BrokerRegistration {
    BrokerRegistration {
        cluster_id: Some(cluster_id.clone()),
        id: config.node.id,
        incarnation,
        endpoints,
        rack: config.node.rack.clone(),
        past: previous_run,
        lost,
        metadata_version_max: Some(versions.metadata_max),
        runs,
    }
}

/// Registers this run of the broker.
pub struct Registrar {
    pub controller: ControllerHandle,
    pub raft: Raft,
    pub registration: BrokerRegistration,
}

impl Registrar {
    /// Registers the broker, and returns when this node's metadata contains the registration.
    pub async fn register(&self) -> Result<(), NodeError> {
        let deadline = Instant::now() + JOIN_TIMEOUT;
        let mut refused = None;
        loop {
            match self.send().await {
                Ok(_) => break,
                // Another node may be the controller now, or the outcome may be unknown. Registering twice is harmless.
                Err(refusal) if refusal.code.is_retriable() && Instant::now() < deadline => {
                    if refused.as_ref() != Some(&refusal) {
                        log::info!(
                            "can't register with the active controller yet, retrying: {refusal}"
                        );
                        refused = Some(refusal);
                    }
                    sleep(REGISTER_RETRY_DELAY).await;
                }
                Err(refusal) => return Err(NodeError::Registration(refusal)),
            }
        }
        let BrokerRegistration {
            id, incarnation, ..
        } = self.registration;
        await_registration(self.raft.image(), id, incarnation).await;
        Ok(())
    }

    /// Registers the broker again with each new active controller. Returns when Raft stops.
    pub async fn repeat(&self) {
        let no_leader = Leadership::Follower { leader: None };
        let mut leadership = self.raft.leadership();
        // The controller may have changed while this service was down.
        leadership.mark_changed();
        while leadership.changed().await.is_ok() {
            let is_led = *leadership.borrow_and_update() != no_leader;
            if is_led {
                self.catch_up().await;
            }
            // If there is another leader in the meantime, the outer loop continues with that one.
            while is_led && self.is_registered() && matches!(leadership.has_changed(), Ok(false)) {
                match self.send().await {
                    Ok(_) => break,
                    Err(refusal) if refusal.code.is_retriable() => {
                        sleep(REGISTER_RETRY_DELAY).await;
                    }
                    Err(refusal) => {
                        log::warn!("the active controller rejected this broker: {refusal}");
                        break;
                    }
                }
            }
        }
    }

    /// Waits for the latest metadata, in which another process may have replaced this one.
    async fn catch_up(&self) {
        let mut quorum = None;
        loop {
            if quorum.is_none() {
                quorum = self.controller.quorum().await.ok();
            }
            if quorum
                .as_ref()
                .is_some_and(|it| self.raft.has_caught_up_with(it))
            {
                return;
            }
            sleep(REGISTER_RETRY_DELAY).await;
        }
    }

    async fn send(&self) -> Decided {
        let change = Change::RegisterBroker(self.registration.clone());
        self.controller.change_one(change).await
    }

    /// Whether this run is still registered. An unregistered broker must not return before its next start.
    fn is_registered(&self) -> bool {
        let image = self.raft.image().borrow().clone();
        image.has_registered(self.registration.id, self.registration.incarnation)
    }
}

/// Waits without a timeout until this node's metadata contains the registration of this run. According to earlier
/// metadata the broker may still lead partitions that have other leaders now.
async fn await_registration(
    mut images: watch::Receiver<Arc<MetadataImage>>,
    broker: BrokerId,
    incarnation: Incarnation,
) {
    loop {
        let known = images.wait_for(|image| image.has_registered(broker, incarnation));
        // Fails if Raft has stopped, which also ends the start.
        if timeout(WARNING_INTERVAL, known).await.is_ok() {
            return;
        }
        log::warn!("this broker is registered, but its copy of the metadata is behind: waiting");
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use uuid::Uuid;

    use super::*;
    use klamm_engine::metadata::MetadataCommand;

    #[tokio::test]
    async fn the_registration_of_an_earlier_run_is_not_enough() {
        const NODE: BrokerId = BrokerId(1);
        let run = |n| Incarnation(Uuid::from_u128(n));
        let registered = |n| {
            let mut image = MetadataImage::default();
            image.replay(&MetadataCommand::RegisterBroker {
                id: NODE,
                incarnation: run(n),
                endpoints: Vec::new(),
                rack: None,
                state: Default::default(),
                metadata_version_max: None,
            });
            Arc::new(image)
        };
        let (images, known) = watch::channel(registered(1));
        let waiting = await_registration(known, NODE, run(2));
        tokio::pin!(waiting);
        assert!(waiting.as_mut().now_or_never().is_none());
        images.send_replace(registered(2));
        assert!(waiting.now_or_never().is_some());
    }
}
