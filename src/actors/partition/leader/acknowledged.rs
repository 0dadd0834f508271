//! Lets a client see the records that it has written with acks=1, as on a Kafka without other replicas.
//!
//! They are readable only after their sync, which is under way when they are acknowledged. So a request that would tell
//! where the log ends waits for that sync first. It asks the leader only if [`PartitionGauges`] says that there is one.
//!
//! [`PartitionGauges`]: crate::partition::PartitionGauges

use actix::prelude::*;
use tokio::sync::oneshot;

use super::PartitionLeader;
use klamm_model::Offset;

/// Waits until the records that are acknowledged by now are synced. The sender is dropped then, or when they can't be.
#[derive(Message)]
#[rtype(result = "()")]
pub struct AwaitAcknowledged(pub oneshot::Sender<()>);

/// A request that waits for a sync up to this offset.
pub(super) struct SyncWaiter {
    until: Offset,
    done: oneshot::Sender<()>,
}

impl PartitionLeader {
    /// To be called when the replica has changed.
    pub(super) fn release_sync_waiters(&mut self) {
        let is_unsynced = self.replica.acknowledged_unsynced().is_some();
        self.gauges.set_acknowledged_unsynced(is_unsynced);
        let synced = self.keeper.log.synced_offset();
        (self.sync_waiters).retain(|it| is_unsynced && it.until > synced && !it.done.is_closed());
    }
}

impl Handler<AwaitAcknowledged> for PartitionLeader {
    type Result = ();

    fn handle(&mut self, AwaitAcknowledged(done): AwaitAcknowledged, _: &mut Self::Context) {
        self.status.message_handled();
        let until = self.replica.acknowledged_unsynced();
        if let Some(until) = until.filter(|_| self.keeper.can_sync()) {
            self.sync_waiters.retain(|it| !it.done.is_closed());
            self.sync_waiters.push(SyncWaiter { until, done });
        }
    }
}
