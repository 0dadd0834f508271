//! The sender of one partition: keeps several batches in flight, and reports their outcomes in order.
//!
//! Ordering and exactly-once delivery rely on the broker refusing sequence gaps (KIP-98). Each batch of an
//! idempotent producer carries sequence numbers, and a partition that knows the producer refuses a batch that is
//! out of sequence. After a retriable failure the sender waits for the answers to all batches behind the failed
//! one, mostly OUT_OF_ORDER_SEQUENCE_NUMBER. Then it resends every undelivered batch, byte for byte and in the
//! same order. The broker recognises a batch that it had appended after all, and answers with its offset.
//!
//! A partition that doesn't know the producer accepts any first batch (KIP-360), so the second batch must not
//! arrive before the first. The first batch is therefore sent alone, and so is the first one after a failure,
//! since the topic may have been recreated.
//!
//! A leader that hangs keeps its connections open and never answers. When an answer is late, the sender checks
//! whether another broker leads the partition by now, and resends the unanswered batches to that one.
//!
//! A batch that is given up leaves a sequence gap, after which the broker would refuse everything. The partition
//! then continues under a new producer identity. It does so at once if the broker has certainly appended neither
//! this batch nor the ones behind it. Otherwise those fail too, since it isn't known whether they were appended.

mod identity;
mod outcomes;
mod recovery;
mod transaction;

use std::collections::VecDeque;
use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;

use tokio::time::error::Elapsed;
use tokio::time::{Instant, sleep_until, timeout_at};

use super::attempt::{Failure, SentBatch, outcome, transmit};
use super::buffer::{Batch, Partition, Take};
use super::record::Appended;
use super::transaction::Progress;
use super::{Acks, Identity, Shared};
use crate::{ClientError, ProduceError};
use identity::IdentitySource;
use klamm_model::BrokerId;
use klamm_protocol::produce;

/// Why a batch failed whose answer didn't come before its delivery timeout.
const NO_ANSWER: &str = "the broker did not answer";

pub(super) struct Sender {
    shared: Arc<Shared>,
    partition: Arc<Partition>,
    /// The topic's number of partitions, shared with the code that picks a partition for each record.
    partition_count: Arc<AtomicUsize>,
    /// Oldest first. Outcomes are reported from the front.
    sent: VecDeque<SentBatch>,
    identity: Option<Identity>,
    next_sequence: i32,
    identity_source: IdentitySource,
    sequence_check: SequenceCheck,
    /// The transaction that all its batches belong to.
    transaction: Option<Arc<Progress>>,
    /// The broker that the last batch was sent to.
    leader: BrokerId,
}

/// Whether the partition refuses a sequence gap, which it does once it knows this producer's identity.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SequenceCheck {
    Enforced,
    Unconfirmed,
}

/// A broker's answer, or why there is none.
type Answer = Result<produce::Response, ClientError>;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Transmitted {
    Yes,
    No,
}

impl Sender {
    pub(super) fn new(
        shared: Arc<Shared>,
        partition: Arc<Partition>,
        partition_count: Arc<AtomicUsize>,
    ) -> Sender {
        Sender {
            shared,
            partition,
            partition_count,
            sent: VecDeque::new(),
            identity: None,
            next_sequence: 0,
            identity_source: IdentitySource::Shared,
            sequence_check: SequenceCheck::Unconfirmed,
            transaction: None,
            leader: BrokerId::NONE,
        }
    }

    /// How many batches may be in flight.
    fn window(&self) -> usize {
        match self.sends_alone() {
            true => 1,
            false => self.shared.config.window(),
        }
    }

    /// Whether the next batch has to be answered before another one is sent.
    fn sends_alone(&self) -> bool {
        self.shared.config.is_idempotent() && self.sequence_check == SequenceCheck::Unconfirmed
    }

    /// Runs until the producer is closed and the outcome of every batch is known.
    pub(super) async fn run(mut self) {
        self.send_all().await;
    }

    async fn send_all(&mut self) {
        loop {
            let mut send_at = None;
            while self.sent.len() < self.window() {
                match self.partition.take(self.linger()) {
                    Take::Batch(batch) => self.start(batch).await,
                    Take::Later(at) => {
                        send_at = Some(at);
                        break;
                    }
                    Take::Empty => break,
                    Take::Closed if self.sent.is_empty() => return,
                    Take::Closed => break,
                }
            }
            let has_room = self.sent.len() < self.window();
            let partition = self.partition.clone();
            let linger_over = or_pending(send_at.map(sleep_until));
            let sent_to = self.sent.front().and_then(|first| first.sent_to);
            let leader_replaced =
                leader_replaced(self.shared.clone(), self.partition.clone(), sent_to);
            tokio::select! {
                answer = self.first_answer() => self.handle_response(answer).await,
                () = leader_replaced => self.fail_over().await,
                () = linger_over => {}
                () = partition.changed.notified(), if has_room => {}
            }
        }
    }

    /// The answer to the first batch, or an error at its delivery timeout. Never completes if no batch is in
    /// flight. Cancel-safe.
    async fn first_answer(&mut self) -> Result<Answer, Elapsed> {
        let deadline = self.sent.front().map(|it| self.deadline(it.opened_at));
        let first = self.sent.front_mut().zip(deadline);
        let answer = first.and_then(|(first, deadline)| {
            let call = first.call.as_mut()?;
            Some(timeout_at(deadline, call.answer()))
        });
        or_pending(answer).await
    }

    /// Waits until no batch is in flight.
    async fn await_all(&mut self) {
        while self.sent.front().is_some_and(|first| first.call.is_some()) {
            let answer = self.first_answer().await;
            self.handle_response(answer).await;
        }
    }

    /// How long a batch waits for more records. While no batch is in flight, it is sent at once; with
    /// [`Acks::None`] none ever is, so every batch waits.
    fn linger(&self) -> Option<Duration> {
        let config = &self.shared.config;
        let waits = !self.sent.is_empty() || config.acks == Acks::None;
        waits.then_some(config.linger)
    }

    fn deadline(&self, opened_at: Instant) -> Instant {
        let throttled_at = self.shared.throttled.last_delivery(self.leader);
        let since = throttled_at.map_or(opened_at, |at| at.max(opened_at));
        since + self.shared.config.delivery_timeout
    }

    /// Builds a batch and sends it.
    async fn start(&mut self, mut batch: Batch) {
        let mut sent = SentBatch::new(&batch);
        let first_sequence = self.next_sequence;
        let stamp = match self.next_stamp(sent.records, sent.opened_at).await {
            Ok(stamp) => stamp,
            Err(error) => return self.resolve_unsent(sent, error).await,
        };
        let codec = self.shared.config.codec;
        let built = match self.transaction {
            Some(_) => batch.builder.build_transactional(codec, stamp),
            None => batch.builder.build(codec, stamp),
        };
        match built {
            Ok(bytes) => sent.bytes = bytes,
            Err(error) => {
                self.next_sequence = first_sequence;
                let error = ClientError::Invalid(format!("can't build a batch: {error}"));
                return self.resolve_unsent(sent, error.into()).await;
            }
        }
        self.sent.push_back(sent);
        match self.transmit(self.sent.len() - 1).await {
            Transmitted::Yes => self.resolve_appended(),
            Transmitted::No => self.recover().await,
        }
    }

    /// Fails a batch that can't be sent, but only after the earlier ones have their outcomes:
    /// [`Producer::flush`](crate::Producer::flush) relies on that order. In a transaction they fail with it.
    async fn resolve_unsent(&mut self, unsent: SentBatch, error: ProduceError) {
        if self.transaction.is_none() {
            self.await_all().await;
        }
        self.resolve(unsent, Err(error));
    }

    /// Sends the batch at this index to the partition's leader, or records why that failed.
    async fn transmit(&mut self, at: usize) -> Transmitted {
        let deadline = self.sent.get(at).map(|sent| self.deadline(sent.opened_at));
        let Some((sent, deadline)) = self.sent.get_mut(at).zip(deadline) else {
            return Transmitted::Yes;
        };
        let transactional_id = self
            .transaction
            .as_ref()
            .map(|it| &*it.stamp.transactional_id);
        let transmitted = transmit(&self.shared, &self.partition, &sent.bytes, transactional_id);
        match timeout_at(deadline, transmitted).await {
            Ok(Ok((leader, call))) => {
                self.leader = leader;
                sent.failure = None;
                sent.sent_to = Some((leader, Instant::now()));
                if call.is_none() {
                    sent.appended = Some(Appended::UNKNOWN);
                }
                sent.call = call;
                Transmitted::Yes
            }
            Ok(Err(error)) => {
                sent.failure = Some(Failure::from(error));
                Transmitted::No
            }
            Err(_) => {
                sent.failure = Some(Failure::not_sent());
                Transmitted::No
            }
        }
    }

    /// Handles the answer to the first batch.
    async fn handle_response(&mut self, answer: Result<Answer, Elapsed>) {
        let Some(first) = self.sent.front_mut() else {
            return;
        };
        let Ok(answer) = answer else {
            // A throttled delivery to another partition may have moved the deadline.
            let opened_at = first.opened_at;
            if Instant::now() >= self.deadline(opened_at) {
                self.give_up_all(NO_ANSWER.into());
            }
            return;
        };
        let is_throttled = answer.as_ref().is_ok_and(|it| it.throttle_time_ms > 0);
        first.record_outcome(outcome(answer));
        if is_throttled && first.appended.is_some() {
            self.shared.throttled.note(self.leader);
        }
        match first.appended {
            Some(_) => self.resolve_appended(),
            None => self.recover().await,
        }
    }

    /// Resends the unanswered batches to the partition's new leader.
    async fn fail_over(&mut self) {
        for sent in self.sent.iter_mut().filter(|sent| sent.call.is_some()) {
            sent.record_outcome(Err(Failure::leader_replaced()));
        }
        self.recover().await;
    }
}

/// Returns when an answer is late and another broker than `sent_to` leads the partition. Never returns if nothing
/// was sent, nor without idempotence: the new leader couldn't recognise a batch that it already has.
async fn leader_replaced(
    shared: Arc<Shared>,
    partition: Arc<Partition>,
    sent_to: Option<(BrokerId, Instant)>,
) {
    match sent_to.filter(|_| shared.config.is_idempotent()) {
        Some((sent_to, since)) => {
            let (client, topic) = (&shared.client, &partition.topic);
            client
                .leader_replaced(topic, partition.index, sent_to, since)
                .await;
        }
        None => std::future::pending().await,
    }
}

/// The future's output; never completes if there is none.
async fn or_pending<F: Future>(future: Option<F>) -> F::Output {
    match future {
        Some(future) => future.await,
        None => std::future::pending().await,
    }
}
