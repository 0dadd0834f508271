//! Changes of the metadata that the supervisor asks the controller for. Their effect comes with the next metadata.

use std::sync::Arc;
use std::time::Duration;

use actix::prelude::*;

use super::{NodeResources, Supervisor};
use klamm_engine::metadata::alter_partition::{step_down, step_down_for_eligible_leader};
use klamm_engine::metadata::change::Change;
use klamm_engine::metadata::give_up_log::CorruptLog;
use klamm_model::{ErrorCode, LeaderEpoch, PartitionId, Refusal};

impl Supervisor {
    /// Asks for another leader, because the log can't be opened here.
    pub(super) fn step_down(&self, id: PartitionId) {
        let (name, resources) = (self.name(id), self.resources.clone());
        actix_rt::spawn(async move {
            let image = resources.raft.image().borrow().clone();
            let change = step_down(&image, resources.node, id)
                .or_else(|| step_down_for_eligible_leader(&image, resources.node, id));
            let Some(change) = change else {
                // By now this node doesn't lead, or no other replica can.
                return;
            };
            if let Err(refusal) = resources.controller.change_one(change).await {
                log::warn!(
                    "partition {name}: can't open the log here, and no other replica can lead yet: {refusal}"
                );
            }
        });
    }

    /// Asks for the leader epoch after `seen`, once `after` has passed.
    pub(super) fn raise_epoch(
        &self,
        id: PartitionId,
        seen: LeaderEpoch,
        after: Duration,
        context: &mut Context<Self>,
    ) {
        let raised = raised_epoch(self.resources.clone(), id, seen, after);
        let raised = raised.into_actor(self);
        context.spawn(raised.map(move |raised, supervisor, context| {
            let Err(refusal) = raised else {
                return;
            };
            if let ErrorCode::FencedLeaderEpoch | ErrorCode::UnknownTopicOrPartition = refusal.code
            {
                // This node has old metadata. The newer ones tell it what to do.
                return;
            }
            let name = supervisor.name(id);
            log::warn!("partition {name}: can't get a new leader epoch, retrying: {refusal}");
            let effect = supervisor.core.epoch_refused(id, seen, after);
            supervisor.carry_out(effect, None, context);
        }));
    }

    /// Asks that this replica's corrupt log may be rebuilt from another replica, once `after` has passed.
    pub(super) fn give_up_log(
        &self,
        id: PartitionId,
        after: Duration,
        context: &mut Context<Self>,
    ) {
        context.run_later(after, move |supervisor, context| {
            // It may have been rebuilt meanwhile.
            if let Some(log) = supervisor.core.corrupt_log(id) {
                supervisor.give_up_log_now(id, log, context);
            }
        });
    }

    fn give_up_log_now(&self, id: PartitionId, log: CorruptLog, context: &mut Context<Self>) {
        let given_up = given_up_log(self.resources.clone(), id, log).into_actor(self);
        context.spawn(given_up.map(move |given_up, supervisor, context| {
            if let Err(refusal) = given_up {
                let name = supervisor.name(id);
                log::warn!(
                    "partition {name}: can't rebuild the corrupt log from another replica: \
                     {refusal}"
                );
                let effect = supervisor.core.give_up_refused(id);
                supervisor.carry_out(effect, None, context);
            }
        }));
    }
}

async fn raised_epoch(
    resources: Arc<NodeResources>,
    id: PartitionId,
    seen: LeaderEpoch,
    after: Duration,
) -> Result<(), Refusal> {
    tokio::time::sleep(after).await;
    let change = Change::ChangeLeader {
        partition: id,
        leader: resources.node,
        seen,
    };
    resources.controller.change_one(change).await.map(|_| ())
}

async fn given_up_log(
    resources: Arc<NodeResources>,
    id: PartitionId,
    log: CorruptLog,
) -> Result<(), Refusal> {
    let image = resources.raft.image().borrow().clone();
    let broker = image.broker(resources.node);
    let epoch = broker.ok_or(ErrorCode::BrokerIdNotRegistered)?.epoch;
    let change = Change::GiveUpLog {
        broker: resources.node,
        epoch,
        partition: id,
        log,
    };
    resources.controller.change_one(change).await.map(|_| ())
}
