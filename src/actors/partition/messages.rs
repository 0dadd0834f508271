//! The messages that a replica handles, and their answers.

use std::sync::Arc;
use std::time::Instant;

use actix::prelude::*;
use tokio::sync::Notify;
use tokio::sync::mpsc::UnboundedSender;

use super::leader::TransactionVerifier;
use super::planned_read::{FirstBatch, PlannedRead};
use super::trace::BatchTrace;
use klamm_engine::replica::{Acks, LogTail, Waiter};
use klamm_engine::supervision::Assignment;
use klamm_model::{
    BrokerId, ErrorCode, Isolation, LeaderEpoch, LogSummary, Offset, Refusal, Timestamp, Uptime,
};
use klamm_record::{Batch, RefusedRecord};
use klamm_storage::log::{AbortedTransactions, ActiveProducer, LogConfig, TimestampedOffset};

/// The metadata of the partition have changed.
#[derive(Clone, Message)]
#[rtype(result = "()")]
pub struct Update {
    pub assignment: Assignment,
    pub log: LogConfig,
}

/// Ends the replica. Answered when its log is closed.
#[derive(Message)]
#[rtype(result = "Result<(), Refusal>")]
pub struct Close(pub Closing);

/// Ends the replica if it has nothing to do. Answered when its log is closed, or with `None` if it keeps running.
#[derive(Message)]
#[rtype(result = "Option<Rested>")]
pub struct Sleep;

/// What a replica leaves when it falls asleep.
#[derive(Clone, Copy, Debug)]
pub struct Rested {
    pub summary: LogSummary,
    /// The last leader epoch that it knew.
    pub epoch: LeaderEpoch,
}

/// How to close the log when its replica ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Closing {
    /// It is synced, and waiting requests are answered.
    Keep,
    /// The topic is deleted, so nothing is synced any more.
    Discard,
}

/// Appends batches to one partition. A connection sends one message for all that it has read at once.
#[derive(Message)]
#[rtype(result = "()")]
pub struct Append {
    pub items: Vec<AppendItem>,
    pub sent: Instant,
}

/// One batch to append.
pub struct AppendItem {
    /// Its checksum and its records were checked.
    pub batch: Batch,
    /// When to answer.
    pub acks: Acks,
    /// The only leader epoch in which to append it; -1 for any.
    pub leader_epoch: LeaderEpoch,
    /// The only offset at which to append it; -1 for any.
    pub expected_offset: Offset,
    /// Whether to refuse it if its producer is unknown, because the batch before it may have failed.
    pub needs_known_producer: bool,
    /// Needed for a transactional batch.
    pub verifier: Option<Arc<dyn TransactionVerifier>>,
    /// Until when to wait for the in-sync replicas.
    pub deadline: Uptime,
    /// Gets the result.
    pub ticket: AppendTicket,
}

/// The outcome of one batch.
pub type AppendResult = Result<AppendReceipt, AppendRefusal>;

/// Why a batch isn't known to be appended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AppendRefusal {
    /// The error for the whole batch.
    pub refusal: Refusal,
    /// The invalid records, if some of them are the reason.
    pub records: Vec<RefusedRecord>,
}

impl From<Refusal> for AppendRefusal {
    fn from(refusal: Refusal) -> AppendRefusal {
        AppendRefusal {
            refusal,
            records: Vec::new(),
        }
    }
}

/// The place of an appended batch in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AppendReceipt {
    /// Of the batch's first record.
    pub base_offset: Offset,
    /// -1 where the topic keeps the producer's timestamps.
    pub log_append_time: Timestamp,
    /// Of the whole log.
    pub log_start_offset: Offset,
}

/// Tells the receiver of a result which batch it is for. The numbers are the receiver's own.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AppendKey {
    /// Number of the request.
    pub request: u64,
    /// Number of the batch in it.
    pub batch: usize,
}

/// Receives the results of appends.
pub trait AppendReplies: Send + Sync {
    /// Runs on the replica's thread, so it must not block.
    fn deliver(&self, results: Vec<(AppendKey, AppendResult)>);
}

impl AppendReplies for UnboundedSender<AppendResult> {
    fn deliver(&self, results: Vec<(AppendKey, AppendResult)>) {
        results
            .into_iter()
            .for_each(|(_, result)| _ = self.send(result));
    }
}

/// The obligation to answer one append. Dropped without an answer, by a panic or with a closed mailbox, it answers
/// that the outcome is unknown, so no producer waits in vain.
pub struct AppendTicket {
    to: Option<Arc<dyn AppendReplies>>,
    key: AppendKey,
    pub(super) trace: Option<Arc<BatchTrace>>,
}

impl AppendTicket {
    /// `to` gets the result, with this key.
    pub fn new(to: Arc<dyn AppendReplies>, key: AppendKey) -> Self {
        AppendTicket {
            to: Some(to),
            key,
            trace: None,
        }
    }

    /// With a trace, the partition records the batch's way in it.
    #[must_use]
    pub fn traced(mut self, trace: Option<Arc<BatchTrace>>) -> Self {
        self.trace = trace;
        self
    }

    /// Answers many tickets. Consecutive ones of the same receiver are delivered together.
    pub fn answer_all(answers: impl IntoIterator<Item = (AppendTicket, AppendResult)>) {
        let mut run: Vec<(AppendKey, AppendResult)> = Vec::new();
        let mut receiver: Option<Arc<dyn AppendReplies>> = None;
        for (mut ticket, result) in answers {
            if let Some(trace) = &ticket.trace {
                trace.milestones().answered = Some(Instant::now());
            }
            let to = ticket.to.take();
            let same = match (&receiver, &to) {
                (Some(a), Some(b)) => Arc::ptr_eq(a, b),
                _ => false,
            };
            if !same {
                if let Some(receiver) = receiver.take() {
                    receiver.deliver(std::mem::take(&mut run));
                }
                receiver = to;
            }
            run.push((ticket.key, result));
        }
        if let Some(receiver) = receiver {
            receiver.deliver(run);
        }
    }
}

impl Drop for AppendTicket {
    fn drop(&mut self) {
        if let Some(to) = self.to.take() {
            let lost = Refusal::new(
                ErrorCode::NotLeaderOrFollower,
                "the partition's leader stopped before it could answer; the records may be in the log",
            );
            to.deliver(vec![(self.key, Err(lost.into()))]);
        }
    }
}

/// A fetch that waits until there is more to read. Dropping it wakes the fetch too: when the replica ends, the fetch
/// asks the next one.
pub struct Reader(std::sync::Weak<Notify>);

impl Reader {
    /// Notifies `waiting` once, unless it was dropped before.
    pub fn new(waiting: &Arc<Notify>) -> Self {
        Reader(Arc::downgrade(waiting))
    }

    /// Notifies it now.
    pub fn wake(self) {
        drop(self);
    }
}

impl Waiter for Reader {
    fn is_gone(&self) -> bool {
        self.0.strong_count() == 0
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        if let Some(waiting) = self.0.upgrade() {
            waiting.notify_one();
        }
    }
}

/// Plans a read below the high watermark.
#[derive(Message)]
#[rtype(result = "ReadReply")]
pub struct Read {
    /// The epoch that the reader knows, which has to be the present one; -1 if it knows none.
    pub current_leader_epoch: LeaderEpoch,
    /// Where to begin.
    pub offset: Offset,
    /// The most to read.
    pub bytes_max: usize,
    /// Whether the first batch may exceed `bytes_max`.
    pub first: FirstBatch,
    /// Whether to stop at the last stable offset.
    pub isolation: Isolation,
    /// The reader's rack. With one, it may read from a follower, or be sent to one nearby.
    pub rack: Option<Rack>,
    /// Woken when the limit of its isolation advances: the high watermark, or the last stable offset.
    pub reader: Option<Reader>,
}

/// A reader's rack.
#[derive(Clone, Debug)]
pub struct Rack {
    /// As in `broker.rack`.
    pub name: Arc<str>,
    /// The listener that it uses. Some brokers may not have it.
    pub listener: &'static str,
}

/// The answer to a [`Read`].
pub struct ReadReply {
    /// As the replica knows it.
    pub high_watermark: Offset,
    /// All transactions below it are decided.
    pub last_stable_offset: Offset,
    /// The first offset that can be read.
    pub log_start_offset: Offset,
    /// Those of the whole log. `None` if there are none, or if the reader wants all records.
    pub aborted: Option<AbortedTransactions>,
    /// Where to read, or why not.
    pub found: Result<ReadFrom, Refusal>,
}

/// Where to read.
pub enum ReadFrom {
    /// Here. The requester carries the read out, so that it doesn't block the partition.
    Here(Box<PlannedRead>),
    /// The reader has everything so far.
    Nowhere,
    /// From this broker's replica, which is in the reader's rack (KIP-392).
    Replica(BrokerId),
    /// From the bucket, which hasn't delivered them yet, or has failed with this error.
    Bucket(Option<ErrorCode>),
}

/// Finds the offset for a timestamp, or the start or end of the log.
#[derive(Message)]
#[rtype(result = "Result<TimestampedOffset, Refusal>")]
pub struct FindOffset {
    /// As in [`Read`].
    pub current_leader_epoch: LeaderEpoch,
    /// As in [`klamm_protocol::list_offsets`].
    pub timestamp: Timestamp,
    /// Whether the log ends at the last stable offset.
    pub isolation: Isolation,
}

/// Lists the producers that the log remembers.
#[derive(Message)]
#[rtype(result = "Vec<ActiveProducer>")]
pub struct ListProducers;

/// Asks a follower where its log ends. `None` unless it is in this leader epoch.
#[derive(Message)]
#[rtype(result = "Option<LogTail>")]
pub struct DescribeTail(pub LeaderEpoch);

/// Asks a follower for the leader epochs of all its records.
#[derive(Message)]
#[rtype(result = "LogTail")]
pub struct DescribeHistory;

/// Finds the end of a leader epoch. `None` if the log doesn't know the epoch.
#[derive(Message)]
#[rtype(result = "Result<Option<EpochEnd>, Refusal>")]
pub struct FindEpochEnd {
    /// As in [`Read`].
    pub current_leader_epoch: LeaderEpoch,
    /// The epoch whose end is wanted.
    pub leader_epoch: LeaderEpoch,
}

/// The answer to a [`FindEpochEnd`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EpochEnd {
    /// The largest epoch in the log that isn't above the wanted one.
    pub leader_epoch: LeaderEpoch,
    /// The offset after its last record.
    pub end_offset: Offset,
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use super::*;

    #[derive(Default)]
    struct Receiver(Mutex<Vec<Vec<(AppendKey, AppendResult)>>>);

    impl AppendReplies for Receiver {
        fn deliver(&self, results: Vec<(AppendKey, AppendResult)>) {
            self.0.lock().unwrap().push(results);
        }
    }

    impl Receiver {
        fn ticket(self: &Arc<Self>, batch: usize) -> AppendTicket {
            AppendTicket::new(self.clone(), AppendKey { request: 7, batch })
        }

        /// The batches that each delivery was about.
        fn deliveries(&self) -> Vec<Vec<usize>> {
            let deliveries = self.0.lock().unwrap();
            let batches =
                |d: &Vec<(AppendKey, AppendResult)>| d.iter().map(|r| r.0.batch).collect();
            deliveries.iter().map(batches).collect()
        }
    }

    fn receipt() -> AppendResult {
        Ok(AppendReceipt {
            base_offset: Offset(3),
            log_append_time: Timestamp::NONE,
            log_start_offset: Offset::ZERO,
        })
    }

    #[test]
    fn consecutive_answers_for_one_receiver_are_delivered_together() {
        let (a, b) = (Arc::<Receiver>::default(), Arc::<Receiver>::default());
        let tickets = [a.ticket(0), a.ticket(1), b.ticket(2), a.ticket(3)];
        AppendTicket::answer_all(tickets.into_iter().map(|ticket| (ticket, receipt())));
        assert_eq!(a.deliveries(), [vec![0, 1], vec![3]]);
        assert_eq!(b.deliveries(), [vec![2]]);
    }

    #[test]
    fn a_dropped_ticket_answers_that_the_outcome_is_unknown() {
        let receiver = Arc::<Receiver>::default();
        drop(receiver.ticket(0));
        let deliveries = receiver.0.lock().unwrap();
        let (_, result) = &deliveries[0][0];
        let refusal = result.as_ref().unwrap_err();
        assert_eq!(refusal.refusal.code, ErrorCode::NotLeaderOrFollower);
        assert!(refusal.refusal.code.is_retriable());
    }

    #[test]
    fn a_ticket_is_answered_once() {
        let receiver = Arc::<Receiver>::default();
        AppendTicket::answer_all([(receiver.ticket(0), receipt())]);
        assert_eq!(receiver.deliveries(), [vec![0]]);
    }

    #[test]
    fn a_dropped_reader_wakes_its_fetch() {
        let waiting = Arc::new(Notify::new());
        drop(Reader::new(&waiting));
        let runtime = tokio::runtime::Builder::new_current_thread().build();
        runtime.unwrap().block_on(waiting.notified());
    }
}
