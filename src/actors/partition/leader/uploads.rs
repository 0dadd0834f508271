//! The leader's part in uploads: it plans their reads, and limits what waits for them. The requests to the store are made
//! elsewhere, and hold no lease on the log.

use actix::prelude::*;

use super::PartitionLeader;
use crate::partition::log_epochs::LogEpochs;
use crate::partition::planned_read::{AbortedTransactions, FirstBatch, PlannedRead};
use klamm_engine::metadata::change::Change;
use klamm_engine::metadata::remote::RemoteCommand;
use klamm_engine::tier::{LocalLog, LogEnd};
use klamm_model::{ErrorCode, LeaderEpoch, Offset, Refusal, RetentionLimits, Timestamp};
use klamm_remote::CHUNK_BYTES;

/// Compares the log with the partition's pointer.
#[derive(Message)]
#[rtype(result = "Result<Survey, Refusal>")]
pub struct SurveyLog {
    pub epoch: LeaderEpoch,
    pub copy_lag: Option<RetentionLimits>,
}

pub struct Survey {
    pub log: LocalLog,
    /// Whether it continues the manifest.
    pub agrees: bool,
    /// Whether compaction may have removed records, whatever the topic's policy is now.
    pub was_compacted: bool,
    /// The leader epoch of its last record.
    pub last_epoch: Option<LeaderEpoch>,
    /// With a lag, the end of the segments that have waited long enough.
    pub due_to: Option<Offset>,
}

/// Asks where the log ends, and has it synced up to there, since uploads wait for that.
#[derive(Message)]
#[rtype(result = "Result<LogEnd, Refusal>")]
pub struct FindLogEnd;

/// Plans the read of one chunk of stable records.
#[derive(Clone, Copy, Message)]
#[rtype(result = "Result<StableRead, Refusal>")]
pub struct ReadStable {
    pub epoch: LeaderEpoch,
    pub from: Offset,
    pub limit: Option<Offset>,
}

pub struct StableRead {
    pub plan: PlannedRead,
    pub aborted: AbortedTransactions,
    /// Up to where reads could go at this moment.
    pub end: Offset,
    /// The size of the log from the requested offset on.
    pub backlog_bytes: u64,
}

impl PartitionLeader {
    /// Only producers are refused. Another leader wouldn't help, since all replicas keep the same backlog.
    pub(super) fn check_uploads_allow_writes(&self) -> Result<(), Refusal> {
        if self.gauges.demands.refuses_writes() {
            // With this code all clients send the batch again.
            let message = "the topic is being deleted";
            return Err(Refusal::new(ErrorCode::NotEnoughReplicas, message));
        }
        match self.keeper.tiering.is_on() && self.gauges.is_backlog_full() {
            true => Err(Refusal::new(
                ErrorCode::KafkaStorageError,
                "uploads to the bucket are failing, and the leader's disk is nearly full",
            )),
            false => Ok(()),
        }
    }

    /// Makes the upload of the records due that retention is waiting for.
    pub(super) fn hasten_backup(&self, now: Timestamp) {
        let log = &self.keeper.log;
        let expired = log.expired_to(log.retention(), now).ok().flatten();
        self.gauges.set_expired_to(expired.unwrap_or_default());
    }

    /// Applies the topic's total retention to records that aren't uploaded. The replicas delete them once the metadata say so.
    pub(super) fn expire_backlog(&self, now: Timestamp) {
        let (log, remote, mut limits) = (
            &self.keeper.log,
            self.keeper.tiering.remote(),
            self.keeper.tiering.config.retention(),
        );
        self.gauges
            .set_backlog(remote.end(), log.bytes_from(remote.end()));
        let expired = self
            .keeper
            .tiering
            .config
            .tier
            .and_then(|it| log.expired_locally_to(it.local_retention, now).ok()?);
        self.gauges.set_expired_to(expired.unwrap_or_default());
        if self.keeper.tiering.awaits_backup() {
            return;
        }
        let newest = remote
            .tier()
            .filter(|it| it.end > remote.deleted_to)
            .and_then(|it| it.newest);
        limits
            .ms
            .take_if(|ms| newest.is_some_and(|time| now - time <= *ms));
        let held = self.keeper.tiering.first_held(log, now);
        let before = match log.expired_to(limits, now) {
            Ok(Some(before)) if before.min(held) > remote.tiered_end() => before.min(held),
            Ok(_) => return,
            Err(error) => return drop(self.refusal("apply retention", &error)),
        };
        let (partition, epoch) = (self.pushing.partition, self.replica.epoch());
        let (metadata, name) = (self.isr.metadata(), self.status.name().to_owned());
        actix_rt::spawn(async move {
            // After an error, the next check asks again.
            if metadata
                .change(Change::Remote(RemoteCommand::DeleteRecords {
                    partition,
                    epoch,
                    before,
                }))
                .await
                .is_ok()
            {
                log::info!(
                    "partition {name}: retention deleted the offsets below {before}, before all of them were uploaded"
                );
            }
        });
    }
}

impl Handler<SurveyLog> for PartitionLeader {
    type Result = Result<Survey, Refusal>;

    fn handle(&mut self, ask: SurveyLog, _: &mut Self::Context) -> Self::Result {
        self.replica.check_epoch(ask.epoch)?;
        let (log, remote) = (&self.keeper.log, self.keeper.tiering.remote());
        let due_to = ask
            .copy_lag
            .map(|lag| log.expired_locally_to(lag, Timestamp::now()));
        let due_to = due_to
            .transpose()
            .map_err(|error| self.refusal("read the log", &error))?;
        Ok(Survey {
            log: self.gauges.local_log(remote.end()),
            last_epoch: log.epoch_of(log.end_offset() + -1),
            was_compacted: log.was_compacted(),
            agrees: !remote.diverges_from(&LogEpochs(log)),
            due_to: due_to.map(Option::unwrap_or_default),
        })
    }
}

impl Handler<FindLogEnd> for PartitionLeader {
    type Result = Result<LogEnd, Refusal>;

    fn handle(&mut self, _: FindLogEnd, context: &mut Self::Context) -> Self::Result {
        self.keeper.start_sync(context);
        let log = &self.keeper.log;
        let producers = match log.last_stable_offset() < log.end_offset() {
            true => log.active_producers(),
            false => Vec::new(),
        };
        let open = producers
            .iter()
            .filter_map(|active| Some((active.producer.id, active.open_from?)));
        Ok(LogEnd {
            offset: log.end_offset(),
            open_transactions: open.collect(),
        })
    }
}

impl Handler<ReadStable> for PartitionLeader {
    type Result = Result<StableRead, Refusal>;

    fn handle(&mut self, ask: ReadStable, _: &mut Self::Context) -> Self::Result {
        self.check_serving(ask.epoch)?;
        let log = &self.keeper.log;
        let end = ask
            .limit
            .into_iter()
            .fold(log.last_stable_offset().min(log.synced_offset()), Ord::min);
        let plan = log.plan_read(ask.from, end, CHUNK_BYTES, FirstBatch::Always);
        Ok(StableRead {
            plan: PlannedRead::new(
                plan.map_err(|error| self.refusal("read the log", &error))?,
                &self.corruption,
            ),
            aborted: log.aborted_transactions().clone(),
            end,
            backlog_bytes: log.bytes_from(ask.from),
        })
    }
}
