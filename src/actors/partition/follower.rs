//! The actor that follows: it owns the log, and appends what the leader pushes.
//!
//! It acknowledges a push when the records are on disk, or with [`CommitRule::Written`] as soon as they are in the page
//! cache. The acknowledgement goes back on the connection on which the push came.

use std::sync::Arc;

use actix::prelude::*;
use bytes::Bytes;

use super::closing::{close, sleep};
use super::isolation::readable_to;
use super::log_epochs::LogEpochs;
use super::log_keeper::{Cleaning, Due, LogActor, LogKeeper, Synced, refusal, run_blocking};
use super::messages::{
    Close, DescribeHistory, DescribeTail, ListProducers, Read, ReadFrom, ReadReply, Rested, Sleep,
    Update,
};
use super::planned_read::PlannedRead;
use super::read_watch::ReadPublisher;
use super::replica::{CorruptionReporter, PartitionGauges, ReplicaContext};
use crate::controller::ControllerHandle;
use crate::exit_guard::ExitGuard;
use crate::peer::{Received, Session};
use crate::replication::{AckMessage, FollowerReply, PushMessage};
use crate::status::ActorStatus;
use klamm_engine::metadata::change::Change;
use klamm_engine::replica::{self, CommitRule, FollowerReplica, LogEnds, LogTail, PushOutcome};
use klamm_engine::supervision::Assignment;
use klamm_model::{LeaderEpoch, Offset, PartitionId, Refusal, Timestamp};
use klamm_protocol::peer::{ACKED_HIGH_WATERMARK_VERSION, Kind, encode_body};
use klamm_record::Batch;
use klamm_storage::log::LogError;
use klamm_storage::syncer::abort_if_fatal;

/// The actor.
pub struct PartitionFollower {
    id: PartitionId,
    readers: ReadPublisher,
    keeper: LogKeeper,
    replica: FollowerReplica,
    assignment: Assignment,
    /// The connection on which the last push came.
    leader: Option<Arc<Session>>,
    gauges: Arc<PartitionGauges>,
    status: Arc<ActorStatus>,
    exit_guard: ExitGuard,
    corruption: CorruptionReporter,
    controller: ControllerHandle,
    /// Whether a request to depose the leader is under way.
    is_deposing: bool,
}

/// A push, and the connection on which it came. It counts as in flight there until `_charge` is dropped.
#[derive(Message)]
#[rtype(result = "()")]
pub struct Pushed {
    pub message: PushMessage,
    pub from: Arc<Session>,
    pub _charge: Received,
}

/// The changes to the log that a push calls for.
struct Appending {
    /// Where to truncate it first.
    cut: Option<Offset>,
    batches: Vec<Batch>,
    /// The leader's log start offset.
    start: Offset,
}

impl PartitionFollower {
    pub fn new(
        mut keeper: LogKeeper,
        assignment: &Assignment,
        controller: ControllerHandle,
        replica: ReplicaContext,
    ) -> Self {
        keeper.set_flush_limits(assignment.config.flush);
        let high_watermark = keeper.log.high_watermark();
        let mut follower = PartitionFollower {
            id: replica.id,
            keeper,
            replica: FollowerReplica::new(assignment.epoch(), high_watermark),
            assignment: assignment.clone(),
            leader: None,
            readers: ReadPublisher::new(replica.read_watch),
            gauges: replica.gauges,
            status: replica.status,
            exit_guard: replica.exit_guard,
            corruption: replica.corruption,
            controller,
            is_deposing: false,
        };
        follower.replica.protect(assignment.protection);
        follower.publish();
        follower
    }

    fn publish(&self) {
        let (partition, log) = (&self.assignment.partition, &self.keeper.log);
        let (epoch, high_watermark) = (self.replica.epoch(), self.replica.high_watermark());
        (self.gauges).update(partition.leader, epoch, high_watermark, log);
        self.readers.publish(epoch, log);
    }

    fn take(&mut self, message: PushMessage, context: &mut Context<Self>) {
        let name = self.status.name();
        let batches = match Batch::parse_all(message.records.0) {
            Ok(batches) => batches,
            Err(error) => {
                return log::error!("partition {name}: the leader sent an invalid batch: {error}");
            }
        };
        let headers: Vec<_> = batches.iter().map(header).collect();
        let epochs = LogEpochs(&self.keeper.log);
        match self.replica.take(&message.push, &headers, &epochs) {
            PushOutcome::Append {
                restart_at,
                truncate_at,
                quarantine_from,
                first_new,
                log_start,
            } => {
                let appending = Appending {
                    cut: truncate_at,
                    batches: batches[first_new..].to_vec(),
                    start: log_start,
                };
                let write = move |follower: &mut Self, context: &mut Context<Self>| {
                    if restart_at.or(truncate_at).is_some() {
                        (follower.gauges).expect_cut(truncate_at.unwrap_or(Offset::ZERO));
                    }
                    match restart_at {
                        Some(offset) => {
                            follower.begin_anew(offset, message.seed, appending, context)
                        }
                        None => follower.carry_out(appending, context),
                    }
                };
                match quarantine_from.or(truncate_at) {
                    Some(_) => self.prepare_cut(truncate_at, quarantine_from, write, context),
                    None => write(self, context),
                }
            }
            PushOutcome::Mismatched(found) => self.reply(FollowerReply::Mismatch(found)),
            PushOutcome::LeaderLacksRecords => self.depose_leader(context),
            PushOutcome::StaleEpoch => {
                log::debug!("partition {name}: ignoring records from an earlier leader epoch")
            }
            PushOutcome::UnknownEpoch => log::debug!(
                "partition {name}: ignoring records from a leader epoch that this node doesn't know yet"
            ),
            PushOutcome::Malformed => {
                log::error!("partition {name}: the leader sent batches that aren't contiguous")
            }
        }
    }

    /// If the request fails, the leader's next push repeats it.
    fn depose_leader(&mut self, context: &mut Context<Self>) {
        if std::mem::replace(&mut self.is_deposing, true) {
            return;
        }
        log::error!(
            "partition {}: its leader, broker {}, lacks committed records below offset {}: keeping them, and taking the partition offline",
            self.status.name(),
            self.assignment.partition.leader,
            self.replica.high_watermark()
        );
        let controller = self.controller.clone();
        let change = Change::DeposeLeader {
            partition: self.id,
            follower: controller.node,
            seen: self.replica.epoch(),
        };
        let deposed = async move { controller.change_one(change).await }.into_actor(self);
        context.spawn(deposed.map(|_, follower, _| follower.is_deposing = false));
    }

    /// Reads what a truncation needs, and copies the end of the log to the quarantine, on another thread. Nothing else is
    /// handled until that is done.
    fn prepare_cut(
        &mut self,
        truncate_at: Option<Offset>,
        quarantine_from: Option<Offset>,
        then: impl FnOnce(&mut Self, &mut Context<Self>) + 'static,
        context: &mut Context<Self>,
    ) {
        let log = &mut self.keeper.log;
        let quarantine = quarantine_from.map(|offset| log.plan_quarantine(offset));
        let warm_up = truncate_at.map(|offset| log.plan_warm_up(offset));
        let prepared = run_blocking(move || {
            if let Some(job) = warm_up {
                job();
            }
            quarantine.map(|job| job?()).transpose()
        });
        context.wait(
            prepared
                .into_actor(self)
                .map(|prepared, follower, context| match prepared {
                    Ok(_) => then(follower, context),
                    Err(error) => follower.failed(&error, context),
                }),
        );
    }

    /// Replaces the log by an empty one, on another thread. Nothing else is handled until that is done.
    fn begin_anew(
        &mut self,
        offset: Offset,
        seed: Option<Bytes>,
        then: Appending,
        context: &mut Context<Self>,
    ) {
        let name = self.status.name();
        match self.keeper.tiering.is_on() {
            true => log::info!(
                "partition {name}: copying the leader's log from offset {offset}; earlier records are in the bucket"
            ),
            false => log::warn!(
                "partition {name}: the leader has deleted or compacted records that this log lacks: resetting the log to offset {offset}"
            ),
        }
        let job = match self.keeper.log.begin_reset(offset, Timestamp::now()) {
            Ok(job) => job,
            Err(error) => return self.failed(&error, context),
        };
        let begun = run_blocking(move || match seed {
            Some(seed) => job.seeded(&seed)?.run(),
            None => job.run(),
        });
        context.wait(begun.into_actor(self).map(move |begun, follower, context| {
            match follower.keeper.log.complete_reset(begun) {
                Ok(()) => follower.carry_out(then, context),
                Err(error) => follower.failed(&error, context),
            }
        }));
    }

    fn carry_out(&mut self, appending: Appending, context: &mut Context<Self>) {
        let Appending {
            mut cut,
            mut batches,
            start,
        } = appending;
        let log = &self.keeper.log;
        let first = batches.first();
        let first = first.filter(|first| cut == Some(first.header().base_offset));
        if let Some(rest) = first.and_then(|first| log.rest_of_empty_batch(first)) {
            cut = Some(rest.header().base_offset).filter(|cut| *cut < log.end_offset());
            batches[0] = rest;
        }
        if let Err(error) = self.append(cut, &batches, context) {
            return self.failed(&error, context);
        }
        self.keeper
            .log
            .set_high_watermark(self.replica.high_watermark());
        self.keeper.start_at(start);
        let waits = !batches.is_empty() && self.keeper.settings.commit_rule == CommitRule::Synced;
        if !waits {
            self.acknowledge();
        }
        self.publish();
    }

    fn append(
        &mut self,
        cut: Option<Offset>,
        batches: &[Batch],
        context: &mut Context<Self>,
    ) -> Result<(), LogError> {
        if let Some(offset) = cut {
            log::info!(
                "partition {}: truncating the log to offset {offset}, where it diverges from the leader's",
                self.status.name()
            );
            self.keeper.log.truncate_to(offset)?;
        }
        if !batches.is_empty() {
            (self.keeper.log).append_replicated(batches, Timestamp::now())?;
            self.keeper.appended(context);
        }
        Ok(())
    }

    /// A push could not be written. If the log is unusable, the replica ends, and the next one opens it again.
    fn failed(&mut self, error: &LogError, context: &mut Context<Self>) {
        abort_if_fatal(error);
        if self.keeper.error_log.allows() {
            log::error!(
                "partition {}: can't write the leader's records, retrying: {error}",
                self.status.name()
            );
        }
        self.replica.failed(self.keeper.log.high_watermark());
        if self.keeper.log.has_failed() {
            context.stop();
        }
    }

    fn acknowledge(&mut self) {
        if let Some(ack) = self.replica.ack(self.log_ends()) {
            self.send_ack(ack);
        }
    }

    fn send_ack(&mut self, mut ack: replica::Ack) {
        ack.written = self.keeper.flush_limits().written(ack.synced, ack.written);
        let version = self.leader.as_ref().map(|it| it.peer().version);
        if version < Some(ACKED_HIGH_WATERMARK_VERSION) {
            ack.high_watermark = None;
        }
        self.reply(FollowerReply::Ack(ack));
    }

    fn log_ends(&self) -> LogEnds {
        let log = &self.keeper.log;
        LogEnds {
            start: log.start_offset(),
            end: log.end_offset(),
            synced: log.synced_offset(),
        }
    }

    /// Up to the high watermark or the last stable offset that this replica knows.
    fn plan_read(&self, read: &Read) -> Result<PlannedRead, Refusal> {
        let (epoch, offset) = (read.current_leader_epoch, read.offset);
        self.replica.check_read(epoch, offset, self.log_ends())?;
        let log = &self.keeper.log;
        let upper = readable_to(log, read.isolation);
        let plan = log.plan_read(offset, upper, read.bytes_max, read.first);
        plan.map(|plan| PlannedRead::new(plan, &self.corruption).for_client(&self.gauges))
            .map_err(|error| {
                self.corruption.report_if_corrupt(&error);
                refusal(self.status.name(), "read the log", &error)
            })
    }

    /// Lost if the connection is closed: the leader then asks again on the next one.
    fn reply(&self, reply: FollowerReply) {
        let Some(leader) = &self.leader else {
            return;
        };
        let sent = encode_body(&AckMessage::new(self.id, reply))
            .map_err(|error| error.to_string())
            .and_then(|body| {
                let sent = leader.push(Kind::ACK, body);
                sent.map_err(|error| error.to_string())
            });
        if let Err(error) = sent {
            let name = self.status.name();
            log::debug!("partition {name}: can't reply to the leader: {error}");
        }
    }
}

fn header(batch: &Batch) -> replica::PushedBatch {
    replica::PushedBatch {
        base_offset: batch.header().base_offset,
        next_offset: batch.header().next_offset(),
        leader_epoch: batch.header().leader_epoch,
        may_lack_deletions: batch.header().may_lack_deletions(),
    }
}

impl Actor for PartitionFollower {
    type Context = Context<Self>;

    fn started(&mut self, context: &mut Self::Context) {
        #[cfg(feature = "chaos")]
        self.status.faults.connect(context.address().recipient());
        self.keeper.started(context);
    }
}

impl LogActor for PartitionFollower {
    fn keeper(&mut self) -> &mut LogKeeper {
        &mut self.keeper
    }

    fn replicated_to(&self) -> Offset {
        let partition = &self.assignment.partition;
        match partition.isr.len() < partition.replicas.len() {
            true => Offset::ZERO,
            false => self.replica.high_watermark(),
        }
    }

    fn log_start_moved(&mut self) {
        self.publish();
    }

    fn log_closed(&mut self) {
        self.publish();
    }

    /// The leader waits for the acknowledgement of the last sync.
    fn idle_in(&mut self, _: &mut Context<Self>) -> Option<LeaderEpoch> {
        let LogEnds { end, synced, .. } = self.log_ends();
        (synced == end).then(|| self.replica.epoch())
    }

    fn fell_asleep(&mut self) {
        self.exit_guard.release();
        self.readers.leave_published();
    }
}

impl Handler<Pushed> for PartitionFollower {
    type Result = ();

    fn handle(&mut self, pushed: Pushed, context: &mut Self::Context) {
        self.status.message_handled();
        // Each epoch has only one leader, so the sender is the leader of this epoch.
        if pushed.message.push.leader_epoch >= self.replica.epoch() {
            self.leader = Some(pushed.from);
        }
        self.take(pushed.message, context);
    }
}

impl Handler<Synced> for PartitionFollower {
    type Result = ();

    fn handle(&mut self, synced: Synced, context: &mut Self::Context) {
        self.status.message_handled();
        if self.keeper.synced(synced, context).is_err() {
            // The keeper tries again, and the leader gets its acknowledgement then.
            return;
        }
        let ack = self.replica.synced(self.log_ends());
        // Before the leader can commit these records, or `cluster verify` could report them as missing here.
        self.publish();
        if let Some(ack) = ack {
            self.send_ack(ack);
        }
    }
}

impl Handler<Due<Self>> for PartitionFollower {
    type Result = ();

    fn handle(&mut self, due: Due<Self>, context: &mut Self::Context) {
        due.run(self, context);
    }
}

impl Handler<Cleaning> for PartitionFollower {
    type Result = ();

    fn handle(&mut self, cleaning: Cleaning, _: &mut Self::Context) {
        self.status.message_handled();
        if let Cleaning::Ended(Err(error)) = &cleaning {
            self.corruption.report_if_corrupt(error);
        }
        self.keeper.cleaning(cleaning);
    }
}

impl Handler<Read> for PartitionFollower {
    type Result = MessageResult<Read>;

    fn handle(&mut self, read: Read, _: &mut Self::Context) -> Self::Result {
        let found = self.plan_read(&read).map(Box::new).map(ReadFrom::Here);
        let log = &self.keeper.log;
        let reply = ReadReply::new(log, read.isolation, found);
        self.readers.add_reader_of(read);
        MessageResult(reply)
    }
}

impl Handler<ListProducers> for PartitionFollower {
    type Result = MessageResult<ListProducers>;

    fn handle(&mut self, _: ListProducers, _: &mut Self::Context) -> Self::Result {
        MessageResult(self.keeper.log.active_producers())
    }
}

impl Handler<DescribeTail> for PartitionFollower {
    type Result = Option<LogTail>;

    fn handle(&mut self, DescribeTail(epoch): DescribeTail, _: &mut Self::Context) -> Self::Result {
        let tail = || LogTail::of(&LogEpochs(&self.keeper.log), self.replica.high_watermark());
        // The report may put this replica into the ISR, so it counts as an acknowledgement.
        let LogEnds { end, synced, .. } = self.log_ends();
        let is_durable = synced >= end || self.keeper.settings.commit_rule == CommitRule::Written;
        (is_durable && epoch == self.replica.epoch()).then(tail)
    }
}

impl Handler<DescribeHistory> for PartitionFollower {
    type Result = MessageResult<DescribeHistory>;

    fn handle(&mut self, _: DescribeHistory, _: &mut Self::Context) -> Self::Result {
        let log = LogEpochs(&self.keeper.log);
        MessageResult(LogTail::with_history(&log, self.replica.high_watermark()))
    }
}

impl Handler<Update> for PartitionFollower {
    type Result = ();

    fn handle(&mut self, Update { assignment, log }: Update, context: &mut Self::Context) {
        self.keeper.set_flush_limits(assignment.config.flush);
        self.keeper.sync_if_due(context);
        self.replica.assign(assignment.epoch());
        self.replica.protect(assignment.protection);
        self.keeper.tiering.config = assignment.config.clone();
        self.assignment = assignment;
        self.keeper.log.set_config(log);
        self.publish();
    }
}

impl Handler<Close> for PartitionFollower {
    type Result = AtomicResponse<Self, Result<(), Refusal>>;

    fn handle(&mut self, Close(closing): Close, _: &mut Self::Context) -> Self::Result {
        self.exit_guard.release();
        close(closing)
    }
}

impl Handler<Sleep> for PartitionFollower {
    type Result = AtomicResponse<Self, Option<Rested>>;

    fn handle(&mut self, _: Sleep, _: &mut Self::Context) -> Self::Result {
        sleep()
    }
}

#[cfg(feature = "chaos")]
impl Handler<crate::chaos::Fault> for PartitionFollower {
    type Result = ();

    fn handle(&mut self, fault: crate::chaos::Fault, context: &mut Self::Context) {
        crate::chaos::apply(fault, self, context);
    }
}
