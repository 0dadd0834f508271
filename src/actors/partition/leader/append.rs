//! Appends producers' batches, and keeps those with acks=all waiting until they are committed or late.

use std::time::{Duration, Instant};

use actix::prelude::*;
use smallvec::SmallVec;

use super::{PartitionLeader, is_failure};
use crate::latency::{MAILBOX_WAIT, REPLICATION};
use crate::partition::messages::{Append, AppendItem, AppendReceipt, AppendResult, AppendTicket};
use crate::partition::traffic::Appended;
use klamm_engine::replica::{Acks, Commit};
use klamm_engine::tier::Recovery;
use klamm_model::{ErrorCode, Refusal, Timestamp, Uptime};
use klamm_record::Batch;
use klamm_storage::log::{AppendError, AppendedBatch};

/// How often waiting appends are checked for their deadlines.
const EXPIRY_INTERVAL: Duration = Duration::from_millis(500);

/// Most messages have a single batch.
type Few<T> = SmallVec<[T; 1]>;

/// A batch that is in the log, and isn't committed yet.
pub(super) struct Waiting {
    pub ticket: AppendTicket,
    receipt: AppendReceipt,
    since: Instant,
}

impl Waiting {
    /// The answer for the producer.
    pub fn committed(self) -> (AppendTicket, AppendResult) {
        REPLICATION.observe(self.since.elapsed());
        (self.ticket, Ok(self.receipt))
    }
}

#[derive(PartialEq)]
pub(super) enum Expiry {
    Off,
    Scheduled,
}

impl Handler<Append> for PartitionLeader {
    type Result = ();

    fn handle(&mut self, message: Append, context: &mut Self::Context) {
        self.status.message_handled();
        MAILBOX_WAIT.observe(message.sent.elapsed());
        for trace in message.items.iter().flat_map(|it| &it.ticket.trace) {
            let mut milestones = trace.milestones();
            (milestones.sent, milestones.received) = (Some(message.sent), Some(Instant::now()));
        }
        let items = self.hold_unverified(message.items, context);
        if !items.is_empty() {
            self.append(items, context);
        }
    }
}

impl PartitionLeader {
    /// Writes the batches, and answers those that needn't wait for the commit.
    pub(super) fn append(&mut self, items: Vec<AppendItem>, context: &mut Context<Self>) {
        let now = Timestamp::now();
        let mut answers = Vec::new();
        let mut failed = 0;
        let mut batches = Few::with_capacity(items.len());
        let mut offsets = Few::with_capacity(items.len());
        let mut tickets = Few::with_capacity(items.len());
        for item in items {
            match self.admit(&item, &batches) {
                Ok(()) => {
                    batches.push(item.batch);
                    offsets.push(item.expected_offset);
                    tickets.push((self.acks_for(item.acks), item.deadline, item.ticket));
                }
                Err(refusal) => {
                    failed += u64::from(is_failure(refusal.code));
                    answers.push((item.ticket, Err(refusal.into())));
                }
            }
        }
        let epoch = self.replica.epoch();
        let end = self.keeper.log.end_offset();
        let mut appended = Appended {
            requests: (answers.len() + batches.len()) as u64,
            failed,
            ..Appended::default()
        };
        let log = &mut self.keeper.log;
        // Records that are acknowledged before their sync must survive the process.
        let prepared = match tickets.iter().all(|(acks, ..)| *acks == Acks::All) {
            true => Ok(()),
            false => log.pause_direct_writes(),
        };
        let results = match prepared.and_then(|()| log.append_at(&batches, &offsets, epoch, now)) {
            Ok(results) => results,
            Err(error) => {
                let refusal = self.append_failed(&error, context);
                let refused = tickets.into_iter().map(|(_, _, ticket)| ticket);
                answers.extend(refused.map(|ticket| (ticket, Err(refusal.clone().into()))));
                self.gauges.appended(appended);
                AppendTicket::answer_all(answers);
                return;
            }
        };
        if self.keeper.log.end_offset() > end {
            self.appends_fail_since = None;
        }
        appended.records = (self.keeper.log.end_offset() - end) as u64;
        let released = self
            .replica
            .appended(self.keeper.log.end_offset(), Uptime::now());
        for (((acks, deadline, ticket), result), batch) in
            tickets.into_iter().zip(results).zip(&batches)
        {
            match result {
                Ok(at) => {
                    appended.bytes += batch.bytes().len() as u64;
                    if let Some(trace) = &ticket.trace {
                        self.traces.add(at.next_offset, trace);
                    }
                    answers.extend(self.settle(acks, deadline, ticket, at));
                }
                Err(error) => answers.push((ticket, refuse_batch(&error, &mut appended))),
            }
        }
        self.gauges.appended(appended);
        // Before the answers, after which a producer may ask for the log's end at once.
        self.release(released);
        AppendTicket::answer_all(answers);
        self.commit_appended(context);
    }

    /// A leader that is about to be deposed as slow doesn't acknowledge records that its successor may never get.
    fn acks_for(&self, asked: Acks) -> Acks {
        let may_be_deposed = self.pushing.replicator.tally.is_verdict_near()
            && self.replica.membership().in_sync.len() > 1;
        match asked {
            Acks::Leader if may_be_deposed && self.replica.admit(Acks::All).is_ok() => Acks::All,
            asked => asked,
        }
    }

    /// Starts to sync and to replicate what was appended.
    pub(super) fn commit_appended(&mut self, context: &mut Context<Self>) {
        let is_slow = |follower| self.isr.image().is_slow(follower);
        self.replica.begin_race(is_slow, Uptime::now());
        self.keeper.appended(context);
        self.push_all(context);
        self.schedule_expiry(context);
    }

    /// `admitted` are the batches that will be written before it.
    fn admit(&self, item: &AppendItem, admitted: &[Batch]) -> Result<(), Refusal> {
        match self.recovery {
            Some(Recovery::Download) if item.batch.is_copy() => {
                self.replica.check_epoch(item.leader_epoch)?
            }
            _ => self.check_serving(item.leader_epoch)?,
        }
        self.check_uploads_allow_writes()?;
        self.replica.admit(item.acks)?;
        let producer = item.batch.header().producer_id;
        let is_known = || {
            let mut producers = admitted.iter().rev().map(|it| it.header().producer_id);
            self.keeper.log.knows_producer(producer) || producers.any(|id| id == producer)
        };
        if item.needs_known_producer && !is_known() {
            // With this code all clients send the batch again.
            let message = "the producer's previous batch wasn't appended";
            return Err(Refusal::new(ErrorCode::NotEnoughReplicas, message));
        }
        Ok(())
    }

    /// Returns the answer for a batch that is in the log, unless it has to wait for the commit.
    pub(super) fn settle(
        &mut self,
        acks: Acks,
        deadline: Uptime,
        ticket: AppendTicket,
        appended: AppendedBatch,
    ) -> Option<(AppendTicket, AppendResult)> {
        let receipt = AppendReceipt {
            base_offset: appended.base_offset,
            log_append_time: appended.log_append_time,
            log_start_offset: self.keeper.tiering.log_start(&self.keeper.log),
        };
        if acks != Acks::All {
            self.replica.acknowledged_early(appended.next_offset);
            return Some((ticket, Ok(receipt)));
        }
        let waiting = Waiting {
            ticket,
            receipt,
            since: Instant::now(),
        };
        match self
            .replica
            .wait_for_commit(appended.next_offset, deadline, waiting)
        {
            Commit::Done(done) => Some(done.committed()),
            Commit::Waits => None,
        }
    }

    fn schedule_expiry(&mut self, context: &mut Context<Self>) {
        if self.expiry == Expiry::Off && self.replica.waiting_producers() > 0 {
            self.expiry = Expiry::Scheduled;
            self.keeper
                .timers
                .run_later(context, EXPIRY_INTERVAL, |leader, context| {
                    leader.expiry = Expiry::Off;
                    leader.expire();
                    leader.schedule_expiry(context);
                });
        }
    }

    fn expire(&mut self) {
        let expired = self.replica.expire(Uptime::now());
        let late = Refusal::new(
            ErrorCode::RequestTimedOut,
            "the leader has written the records, but they were not committed in time",
        );
        let expired = expired.into_iter();
        AppendTicket::answer_all(expired.map(|w| (w.ticket, Err(late.clone().into()))));
    }
}

/// Returns the answer for a batch that the log refused, and counts it if it is a failure.
fn refuse_batch(error: &AppendError, appended: &mut Appended) -> AppendResult {
    // A refused offset is an answer, not a failure.
    let is_answer = matches!(error, AppendError::UnexpectedOffset { .. });
    appended.failed += u64::from(!is_answer);
    Err(Refusal::new(error.code(), error.to_string()).into())
}
