//! The actor that leads: it owns the log, and answers the requests that wait for it.
//!
//! An append writes to the page cache and never waits for the disk. A sync answers all producers whose records it has
//! covered ([`LogKeeper`]). Reads are planned here, and carried out by the requester.
//!
//! When the actor panics, its in-memory state of the log isn't used again: the supervisor opens the log from disk, and
//! starts another leader in the next leader epoch.

mod acknowledged;
mod append;
mod append_errors;
mod beyond_end;
mod delete_records;
mod isr;
mod locate;
mod recovery;
mod replicate;
#[cfg(test)]
pub(crate) mod tests;
mod transactions;
mod uploads;

use std::sync::Arc;

use actix::prelude::*;

use super::closing::{close, sleep};
use super::isolation::readable_to;
use super::log_keeper::{Cleaning, Due, LogActor, LogKeeper, Synced, refusal};
use super::messages::{
    AppendItem, AppendTicket, Close, ListProducers, Read, ReadFrom, ReadReply, Rested, Sleep,
    Update,
};
use super::planned_read::PlannedRead;
use super::read_watch::ReadPublisher;
use super::replica::{CorruptionReporter, PartitionGauges, ReplicaContext};
use super::trace::AppendedTraces;
use crate::exit_guard::ExitGuard;
use crate::replication::Replicator;
use crate::status::ActorStatus;
use klamm_engine::replica::{
    LeaderReplica, LeaderStart, Membership, ReadsBeyondEnd, Released, ReplicaSelector,
    Verifications, nearest, reachable_rack,
};
use klamm_engine::supervision::Assignment;
use klamm_engine::tier::Recovery;
use klamm_model::{BrokerId, ErrorCode, LeaderEpoch, Offset, Refusal, Timestamp, Uptime};
use klamm_storage::log::LogError;

use acknowledged::SyncWaiter;
use append::{Expiry, Waiting};
use delete_records::Deletion;
use replicate::Pushing;

pub use acknowledged::AwaitAcknowledged;
pub use delete_records::{DeleteRecords, Deleted};
pub use isr::{IsrProposer, Metadata};
pub(super) use locate::{NOTHING_FOUND, found_at};
pub use recovery::RestoreMarker;
pub use replicate::FollowerReplied;
pub use transactions::{AppendMarker, MarkerRequest, TransactionVerifier};
pub use uploads::{FindLogEnd, ReadStable, StableRead, Survey, SurveyLog};

/// The actor.
pub struct PartitionLeader {
    node: BrokerId,
    pushing: Pushing,
    isr: IsrProposer,
    selector: ReplicaSelector,
    readers: ReadPublisher,
    keeper: LogKeeper,
    replica: LeaderReplica<Waiting>,
    beyond_end: ReadsBeyondEnd,
    deletions: Vec<Deletion>,
    sync_waiters: Vec<SyncWaiter>,
    verifications: Verifications<AppendItem>,
    expiry: Expiry,
    traces: AppendedTraces,
    gauges: Arc<PartitionGauges>,
    status: Arc<ActorStatus>,
    exit_guard: ExitGuard,
    corruption: CorruptionReporter,
    /// Since when all appends have failed because of the disk.
    appends_fail_since: Option<Uptime>,
    /// Set while the log lacks records that the bucket has.
    recovery: Option<Recovery>,
}

impl PartitionLeader {
    pub fn new(
        keeper: LogKeeper,
        assignment: &Assignment,
        replicator: Replicator,
        isr: IsrProposer,
        selector: ReplicaSelector,
        context: ReplicaContext,
    ) -> Self {
        let node = assignment.partition.leader;
        let start = LeaderStart {
            node,
            epoch: assignment.epoch(),
            rule: keeper.settings.commit_rule,
            selector,
            log_end: keeper.log.end_offset(),
            synced: keeper.log.synced_offset(),
            high_watermark: keeper.log.high_watermark(),
        };
        let replica = LeaderReplica::new(start, membership(assignment), Uptime::now());
        let mut leader = PartitionLeader {
            node,
            pushing: Pushing::new(context.id, replicator, assignment),
            isr,
            selector,
            keeper,
            replica,
            readers: ReadPublisher::new(context.read_watch),
            beyond_end: ReadsBeyondEnd::default(),
            deletions: Vec::new(),
            sync_waiters: Vec::new(),
            verifications: Verifications::default(),
            expiry: Expiry::Off,
            traces: AppendedTraces::default(),
            gauges: context.gauges,
            status: context.status,
            exit_guard: context.exit_guard,
            corruption: context.corruption,
            appends_fail_since: None,
            recovery: None,
        };
        leader.recovery = leader.needed_recovery();
        leader.set_flush_limits(assignment);
        leader.update_high_watermark();
        leader
    }

    fn set_flush_limits(&mut self, assignment: &Assignment) {
        self.keeper.set_flush_limits(assignment.config.flush);
        self.replica.set_flush_limits(self.keeper.flush_limits());
    }

    /// Answers those whom the high watermark has reached.
    fn release(&mut self, released: Released<Waiting>) {
        self.update_high_watermark();
        AppendTicket::answer_all(released.into_iter().map(Waiting::committed));
    }

    fn begin_epoch(&mut self, assignment: &Assignment) {
        let log = &self.keeper.log;
        let start = LeaderStart {
            node: self.node,
            epoch: assignment.epoch(),
            rule: self.keeper.settings.commit_rule,
            selector: self.selector,
            log_end: log.end_offset(),
            synced: log.synced_offset(),
            high_watermark: self.replica.high_watermark(),
        };
        // This drops the waiting tickets, so producers learn that the leader has changed.
        self.replica = LeaderReplica::new(start, membership(assignment), Uptime::now());
        self.beyond_end = ReadsBeyondEnd::default();
        self.verifications = Verifications::default();
        self.recovery = self.needed_recovery();
        self.update_high_watermark();
    }

    fn update_high_watermark(&mut self) {
        let high_watermark = self.replica.high_watermark();
        self.keeper.log.set_high_watermark(high_watermark);
        if self.recovery == Some(Recovery::Download) && self.needed_recovery().is_none() {
            self.recovery = None;
        }
        match self.recovery {
            None => self.readers.publish(self.replica.epoch(), &self.keeper.log),
            Some(_) => self.readers.withdraw(),
        }
        self.update_gauges();
        self.release_sync_waiters();
    }

    fn find_read(&mut self, read: &Read, context: &mut Context<Self>) -> Result<ReadFrom, Refusal> {
        self.check_serving(read.current_leader_epoch)?;
        self.check_end(read.offset, context)?;
        match self.nearer_replica(read) {
            Some(replica) => Ok(ReadFrom::Replica(replica)),
            None => self.plan_read(read).map(Box::new).map(ReadFrom::Here),
        }
    }

    fn nearer_replica(&self, read: &Read) -> Option<BrokerId> {
        let rack = read.rack.as_ref()?;
        if self.selector == ReplicaSelector::Leader {
            return None;
        }
        let image = self.isr.image();
        let rack_of = |id| reachable_rack(image.broker(id)?, rack.listener);
        nearest(
            &rack.name,
            self.node,
            self.replica.readable_at(read.offset),
            rack_of,
        )
    }

    fn plan_read(&self, read: &Read) -> Result<PlannedRead, Refusal> {
        // A new leader may not know yet up to where its predecessor has committed. A reader that is already there
        // waits.
        let upper = readable_to(&self.keeper.log, read.isolation);
        self.keeper
            .log
            .plan_read(read.offset, upper, read.bytes_max, read.first)
            .map(|plan| PlannedRead::new(plan, &self.corruption).for_client(&self.gauges))
            .map_err(|error| self.refusal("read the log", &error))
    }

    /// `operation` is a verb, as for [`refusal`].
    fn refusal(&self, operation: &str, error: &LogError) -> Refusal {
        self.corruption.report_if_corrupt(error);
        refusal(self.status.name(), operation, error)
    }

    fn update_gauges(&self) {
        let (epoch, high_watermark) = (self.replica.epoch(), self.replica.high_watermark());
        (self.gauges).update(self.node, epoch, high_watermark, &self.keeper.log);
    }
}

/// Whether Kafka counts a request with this error as failed. The others are a part of normal operation.
fn is_failure(code: ErrorCode) -> bool {
    !matches!(
        code,
        ErrorCode::NotLeaderOrFollower
            | ErrorCode::FencedLeaderEpoch
            | ErrorCode::UnknownLeaderEpoch
            | ErrorCode::OffsetOutOfRange
            | ErrorCode::OffsetNotAvailable
            | ErrorCode::KafkaStorageError
    )
}

fn membership(assignment: &Assignment) -> Membership {
    let partition = &assignment.partition;
    Membership {
        replicas: partition.replicas.to_vec(),
        in_sync: partition.isr.to_vec(),
        partition_epoch: partition.partition_epoch.0,
        min_in_sync: partition.min_in_sync(assignment.config.min_insync_replicas),
        has_eligible_leaders: !partition.eligible_leaders.is_empty(),
    }
}

impl Actor for PartitionLeader {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        #[cfg(feature = "chaos")]
        self.status.faults.connect(context.address().recipient());
        self.keeper.started(context);
        self.recover(context);
        self.push_all(context);
    }
}

impl LogActor for PartitionLeader {
    fn keeper(&mut self) -> &mut LogKeeper {
        &mut self.keeper
    }

    fn replicated_to(&self) -> Offset {
        self.replica.replicated_to()
    }

    fn log_start_moved(&mut self) {
        self.update_high_watermark();
    }

    fn retention_checked(&mut self, now: Timestamp) {
        match self.recovery {
            None if self.keeper.tiering.is_on() => self.expire_backlog(now),
            None if self.keeper.tiering.awaits_backup() => self.hasten_backup(now),
            _ => {}
        }
    }

    fn log_closed(&mut self) {
        let released = self.replica.synced(self.keeper.log.end_offset());
        self.release(released);
    }

    fn idle_in(&mut self, context: &mut Context<Self>) -> Option<LeaderEpoch> {
        // Retention may just have moved the log's start, which the followers need.
        self.push_all(context);
        let image = self.isr.image();
        let is_idle = self.deletions.is_empty()
            && self.recovery.is_none()
            && self.verifications.is_empty()
            && self
                .replica
                .may_sleep(|membership, id| membership.admits(id, &image));
        is_idle.then(|| self.replica.epoch())
    }

    fn fell_asleep(&mut self) {
        self.exit_guard.release();
        self.readers.leave_published();
    }
}

impl Handler<Synced> for PartitionLeader {
    type Result = ();

    fn handle(&mut self, synced: Synced, context: &mut Self::Context) {
        self.status.message_handled();
        match self.keeper.synced(synced, context) {
            Ok(synced) => {
                self.traces.synced(synced);
                let released = self.replica.synced(synced);
                self.release(released);
                self.push_all(context);
            }
            Err(refusal) => {
                self.sync_waiters.clear();
                let refused = self.replica.sync_refused().into_iter();
                AppendTicket::answer_all(refused.map(|w| (w.ticket, Err(refusal.clone().into()))));
            }
        }
    }
}

impl Handler<Read> for PartitionLeader {
    type Result = MessageResult<Read>;

    fn handle(&mut self, read: Read, context: &mut Self::Context) -> Self::Result {
        let found = self.find_read(&read, context);
        let reply = ReadReply::new(&self.keeper.log, read.isolation, found);
        self.gauges
            .fetched(!matches!(&reply.found, Err(refusal) if !is_failure(refusal.code)));
        self.readers.add_reader_of(read);
        MessageResult(reply)
    }
}

impl Handler<ListProducers> for PartitionLeader {
    type Result = MessageResult<ListProducers>;

    fn handle(&mut self, _: ListProducers, _: &mut Self::Context) -> Self::Result {
        MessageResult(self.keeper.log.active_producers())
    }
}

impl Handler<Due<Self>> for PartitionLeader {
    type Result = ();

    fn handle(&mut self, due: Due<Self>, context: &mut Self::Context) {
        due.run(self, context);
    }
}

impl Handler<Cleaning> for PartitionLeader {
    type Result = ();

    fn handle(&mut self, cleaning: Cleaning, _: &mut Self::Context) {
        self.status.message_handled();
        if let Cleaning::Ended(Err(error)) = &cleaning {
            self.corruption.report_if_corrupt(error);
        }
        self.keeper.cleaning(cleaning);
    }
}

impl Handler<Update> for PartitionLeader {
    type Result = ();

    /// In another epoch it acts as another leader with the same log, and waiting requests have to be repeated.
    fn handle(&mut self, update: Update, context: &mut Self::Context) {
        let Update { assignment, log } = update;
        self.keeper.log.set_config(log);
        self.keeper.tiering.config = assignment.config.clone();
        self.pushing.configure(&assignment.config);
        if assignment.epoch() > self.replica.epoch() {
            self.begin_epoch(&assignment);
            self.recover(context);
        } else {
            let released = self.replica.assign(membership(&assignment), Uptime::now());
            self.release(released);
        }
        self.set_flush_limits(&assignment);
        self.keeper.sync_if_due(context);
        self.answer_deletions();
        self.push_all(context);
    }
}

impl Handler<Close> for PartitionLeader {
    type Result = AtomicResponse<Self, Result<(), Refusal>>;

    fn handle(&mut self, Close(closing): Close, _: &mut Self::Context) -> Self::Result {
        self.exit_guard.release();
        close(closing)
    }
}

impl Handler<Sleep> for PartitionLeader {
    type Result = AtomicResponse<Self, Option<Rested>>;

    fn handle(&mut self, _: Sleep, _: &mut Self::Context) -> Self::Result {
        sleep()
    }
}

#[cfg(feature = "chaos")]
impl Handler<crate::chaos::Fault> for PartitionLeader {
    type Result = ();

    fn handle(&mut self, fault: crate::chaos::Fault, context: &mut Self::Context) {
        crate::chaos::apply(fault, self, context);
    }
}
