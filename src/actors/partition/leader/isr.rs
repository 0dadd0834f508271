//! Changes of the ISR: the leader proposes them to the controller, and applies them when they come with the metadata.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use actix::prelude::*;
use async_trait::async_trait;

use super::PartitionLeader;
use crate::controller::ControllerHandle;
use klamm_engine::metadata::MetadataImage;
use klamm_engine::metadata::alter_partition::{IsrChange, IsrMember, IsrOutcome};
use klamm_engine::metadata::change::{Change, Decided};
use klamm_engine::replica::{IsrProposal, Membership};
use klamm_model::{BrokerId, Incarnation, PartitionEpoch, Uptime, millis};

/// How soon a proposal with an unknown outcome is repeated.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// The cluster's metadata, as a leader reads and changes them.
#[async_trait]
pub trait Metadata: Send + Sync {
    /// The latest that this node knows.
    fn image(&self) -> Arc<MetadataImage>;

    /// Returns when the active controller has decided.
    async fn change(&self, change: Change) -> Decided;
}

#[async_trait]
impl Metadata for ControllerHandle {
    fn image(&self) -> Arc<MetadataImage> {
        self.latest_image()
    }

    async fn change(&self, change: Change) -> Decided {
        self.change_one(change).await
    }
}

/// A leader's state and settings for proposing ISR changes.
pub struct IsrProposer {
    metadata: Arc<dyn Metadata>,
    /// A follower that lags for longer isn't in sync: `replica.lag.time.max.ms`.
    lag_max: Duration,
    /// The incarnation in which each follower has last acknowledged something.
    pub(super) incarnations: HashMap<BrokerId, Incarnation>,
}

impl IsrProposer {
    pub fn new(metadata: Arc<dyn Metadata>, lag_max: Duration) -> IsrProposer {
        IsrProposer {
            metadata,
            lag_max,
            incarnations: HashMap::new(),
        }
    }

    pub(super) fn metadata(&self) -> Arc<dyn Metadata> {
        self.metadata.clone()
    }

    /// The latest metadata that this node knows.
    pub(super) fn image(&self) -> Arc<MetadataImage> {
        self.metadata.image()
    }
}

impl PartitionLeader {
    /// Proposes another ISR if followers have joined or fallen behind.
    pub(super) fn propose_isr(&mut self, context: &mut Context<Self>) {
        let lag_max_ms = millis(self.isr.lag_max);
        let may_join = |membership: &Membership, id| membership.admits(id, &self.isr.image());
        let now = Uptime::now();
        let Some(proposal) = self.replica.propose_isr(lag_max_ms, now, may_join) else {
            return;
        };
        match self.alter_partition(&proposal) {
            Some(change) => self.propose(proposal, change, context),
            None => {
                // A member has restarted since its last acknowledgement, and may have lost records.
                let released = self.replica.isr_refused();
                self.release(released);
            }
        }
    }

    /// A repeated proposal has the same `change`: it names the incarnations in which the members were in sync.
    fn propose(&mut self, proposal: IsrProposal, change: Change, context: &mut Context<Self>) {
        let metadata = self.isr.metadata.clone();
        let proposed = change.clone();
        let decided = async move { metadata.change(proposed).await };
        context.spawn(
            decided
                .into_actor(self)
                .map(move |decided, leader, context| {
                    leader.isr_decided(proposal, change, decided, context);
                }),
        );
    }

    /// The proposal with the broker epoch of each member (KIP-903). `None` if a member has restarted since its last
    /// acknowledgement.
    pub(super) fn alter_partition(&self, proposal: &IsrProposal) -> Option<Change> {
        let image = self.isr.metadata.image();
        let member = |id: &BrokerId| {
            let broker = image.broker(*id)?;
            let acknowledged_in = self.isr.incarnations.get(id);
            let is_same = *id == self.node || acknowledged_in == Some(&broker.incarnation);
            is_same.then_some(IsrMember {
                broker: *id,
                epoch: broker.epoch,
            })
        };
        Some(Change::AlterPartition {
            leader: self.node,
            broker_epoch: image.broker(self.node)?.epoch,
            proposal: IsrChange {
                partition: self.pushing.partition,
                leader_epoch: proposal.leader_epoch,
                partition_epoch: PartitionEpoch(proposal.partition_epoch),
                isr: proposal.isr.iter().map(member).collect::<Option<_>>()?,
            },
        })
    }

    fn isr_decided(
        &mut self,
        proposal: IsrProposal,
        change: Change,
        decided: Decided,
        context: &mut Context<Self>,
    ) {
        if self.replica.proposed() != Some(&proposal) {
            // Newer metadata have made it obsolete.
            return;
        }
        match IsrOutcome::of(&decided) {
            IsrOutcome::Superseded => {}
            IsrOutcome::Refused => {
                let released = self.replica.isr_refused();
                self.release(released);
            }
            IsrOutcome::Unknown => {
                context.run_later(RETRY_INTERVAL, move |leader, context| {
                    if leader.replica.proposed() == Some(&proposal) {
                        leader.propose(proposal, change, context);
                    }
                });
            }
        }
        if let Err(refusal) = decided {
            let name = self.status.name();
            log::info!("partition {name}: the ISR was not changed: {refusal}");
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
    use uuid::Uuid;

    use super::super::tests::{NODE, WAIT_MAX, lead_beside, registered};
    use super::*;
    use crate::peer::PeerIdentity;
    use crate::replication::FollowerReply;
    use klamm_engine::replica::Ack;
    use klamm_model::{ErrorCode, LeaderEpoch, Offset};

    const FOLLOWER: BrokerId = BrokerId(2);

    /// A controller that never answers in time, so that no outcome is known.
    struct Unreachable {
        image: Mutex<Arc<MetadataImage>>,
        changes: UnboundedSender<Change>,
    }

    #[async_trait]
    impl Metadata for Unreachable {
        fn image(&self) -> Arc<MetadataImage> {
            self.image.lock().unwrap().clone()
        }

        async fn change(&self, change: Change) -> Decided {
            self.changes.send(change).unwrap();
            Err(ErrorCode::RequestTimedOut.into())
        }
    }

    #[actix_rt::test]
    async fn a_repeated_proposal_names_the_incarnations_in_which_the_members_were_in_sync() {
        let (first, second) = (7, 8);
        let image = registered(&MetadataImage::default(), NODE, 1);
        let image = registered(&image, FOLLOWER, first);
        let first_epoch = image.broker(FOLLOWER).unwrap().epoch;
        let (sender, mut changes) = unbounded_channel();
        let metadata = Arc::new(Unreachable {
            image: Mutex::new(Arc::new(image)),
            changes: sender,
        });

        let leader = lead_beside(FOLLOWER, metadata.clone());
        let acknowledge = |incarnation, end| {
            let from = PeerIdentity {
                node: FOLLOWER,
                incarnation: Incarnation(Uuid::from_u128(incarnation)),
                version: 1,
            };
            let ack = Ack {
                leader_epoch: LeaderEpoch(0),
                written: Offset(end),
                synced: Offset(end),
                log_start: Offset(0),
                high_watermark: None,
            };
            leader.follower_replied(&from, FollowerReply::Ack(ack));
        };
        acknowledge(first, 1);
        let change = changes.recv().await.unwrap();

        // The follower comes back with an empty disk before the leader repeats its proposal.
        let image = registered(&metadata.image(), FOLLOWER, second);
        assert_ne!(image.broker(FOLLOWER).unwrap().epoch, first_epoch);
        *metadata.image.lock().unwrap() = Arc::new(image);
        acknowledge(second, 0);
        let again = tokio::time::timeout(WAIT_MAX, changes.recv())
            .await
            .unwrap();
        assert_eq!(again, Some(change.clone()));
        let Change::AlterPartition { proposal, .. } = change else {
            panic!("{change:?}");
        };
        let follower = proposal.isr.iter().find(|member| member.broker == FOLLOWER);
        assert_eq!(follower.unwrap().epoch, first_epoch);
    }
}
