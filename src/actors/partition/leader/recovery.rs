//! A leader whose log lacks uploaded records, after a restore or an unclean election. It serves nobody until it has caught up
//! with the bucket, or it would give their offsets to other records.

use actix::prelude::*;

use super::PartitionLeader;
use crate::partition::log_epochs::LogEpochs;
use crate::partition::log_keeper::run_blocking;
use klamm_engine::tier::Recovery;
use klamm_model::{
    ErrorCode, LeaderEpoch, Marker, Offset, Refusal, Timestamp, TransactionVersion, Uptime,
};
use klamm_storage::log::LogError;

/// Appends a backup's marker for a transaction that is still open in the log. Its coordinator has long finished.
#[derive(Message)]
#[rtype(result = "Result<(), Refusal>")]
pub struct RestoreMarker {
    pub epoch: LeaderEpoch,
    pub offset: Offset,
    pub marker: Marker,
}

impl PartitionLeader {
    pub(super) fn needed_recovery(&self) -> Option<Recovery> {
        let image = self.isr.image();
        image
            .remote()
            .log_to_reach(self.pushing.partition, self.node)
            .recovery(&LogEpochs(&self.keeper.log))
    }

    /// Fails unless a request for this leader epoch can be served now.
    pub(super) fn check_serving(&self, believed: LeaderEpoch) -> Result<(), Refusal> {
        self.replica.check_epoch(believed)?;
        match self.recovery {
            None => Ok(()),
            // The backup was given up meanwhile.
            Some(Recovery::Download) if self.needed_recovery().is_none() => Ok(()),
            Some(_) => Err(Refusal::new(
                ErrorCode::NotLeaderOrFollower,
                "the partition's leader is still restoring its records from the bucket",
            )),
        }
    }

    /// Resets the log if it has to. Downloads are appended by the service for tiering.
    pub(super) fn recover(&mut self, context: &mut Context<Self>) {
        let Some(Recovery::Reset(offset)) = self.recovery else {
            return;
        };
        if let end @ Offset(1..) = self.keeper.log.end_offset() {
            let name = self.status.name();
            log::warn!(
                "partition {name}: the log ends at offset {end} without records that the bucket has: continuing at offset {offset}"
            );
        }
        self.gauges.expect_cut(Offset::ZERO);
        let job = self.keeper.log.begin_reset(offset, Timestamp::now());
        context.wait(run_blocking(move || job?.run()).into_actor(self).map(
            |begun, leader, context| {
                let reset = leader.keeper.log.complete_reset(begun);
                leader.continue_after(reset, context);
            },
        ));
    }

    fn continue_after(&mut self, reset: Result<(), LogError>, context: &mut Context<Self>) {
        if let Err(error) = reset {
            self.refusal("reset the log", &error);
            return context.stop();
        }
        self.replica
            .restart_at(self.keeper.log.end_offset(), Uptime::now());
        self.recovery = self.needed_recovery();
        self.update_high_watermark();
        self.recover(context);
        self.push_all(context);
    }
}

impl Handler<RestoreMarker> for PartitionLeader {
    type Result = Result<(), Refusal>;

    fn handle(&mut self, ask: RestoreMarker, context: &mut Self::Context) -> Self::Result {
        self.replica.check_epoch(ask.epoch)?;
        let log = &self.keeper.log;
        if self.recovery != Some(Recovery::Download) || log.end_offset() != ask.offset {
            return Err(ErrorCode::NotLeaderOrFollower.into());
        }
        let appended = self.append_marker(&ask.marker, TransactionVersion::V1, context)?;
        let released = self.replica.appended(appended.next_offset, Uptime::now());
        self.release(released);
        self.commit_appended(context);
        Ok(())
    }
}
