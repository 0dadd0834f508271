//! Recovery after a batch has failed: finds out which batches were appended, and resends the others.

use std::ops::ControlFlow;
use std::sync::atomic::Ordering;

use tokio::time::error::Elapsed;
use tokio::time::{Instant, sleep_until, timeout_at};

use super::{NO_ANSWER, Sender, SequenceCheck, Transmitted, leader_replaced};
use crate::ProduceError;
use crate::producer::attempt::{Failure, Metadata, SentBatch, count_if_removed, outcome};
use klamm_model::ErrorCode;

/// How a pause between two attempts ended.
enum BackOff {
    Over,
    /// The batch's delivery timeout comes first.
    TimedOut,
    /// The topic was recreated without this partition, and has this many now.
    PartitionRemoved(usize),
}

impl Sender {
    /// Waits for the answers to all batches in flight, then resends those that weren't appended. Repeats that until
    /// all are sent or given up.
    pub(super) async fn recover(&mut self) {
        let mut failures = 0;
        loop {
            if self.collect_answers().await.is_err() {
                return self.give_up_all(NO_ANSWER.into());
            }
            self.resolve_appended();
            let Some(first) = self.sent.front_mut() else {
                return;
            };
            // Without a failure the first batch only waited for the ones before it.
            if let Some(failure) = first.failure.take() {
                self.sequence_check = SequenceCheck::Unconfirmed;
                if self.handle_failure(failure, &mut failures).await.is_break() {
                    return;
                }
            }
            if self.transmit_all().await == Transmitted::Yes {
                return;
            }
        }
    }

    /// Prepares the next attempt after the first batch has failed. Breaks if there is to be none.
    async fn handle_failure(&mut self, failure: Failure, failures: &mut u32) -> ControlFlow<()> {
        let Some(first) = self.sent.front() else {
            return ControlFlow::Break(());
        };
        if let Some(error) = self.ends_transaction(&failure) {
            self.fail_all(&error);
            return ControlFlow::Break(());
        }
        match failure {
            Failure::Fatal(ErrorCode::OutOfOrderSequenceNumber, message) => {
                return self.handle_sequence_gap(message).await;
            }
            Failure::Fatal(code, message) => self.fail_partition(code, message),
            // Brokers before KIP-360 answer this to a producer's first batch.
            Failure::UnknownProducer(message) if first.begins_sequence() => {
                self.fail_partition(ErrorCode::UnknownProducerId, message);
            }
            // An earlier attempt may have been appended: under a new identity the batch could be there twice.
            Failure::UnknownProducer(message) if first.in_doubt => {
                self.give_up_all(format!(
                    "the broker no longer knows this producer: {message}"
                ));
            }
            Failure::UnknownProducer(_) => {
                self.renew_identity().await;
                return ControlFlow::Continue(());
            }
            // The topic's rules or the ACLs may have changed since an earlier attempt was appended.
            Failure::Refused(code, message)
                if first.in_doubt && (code == ErrorCode::InvalidRecord || code.is_denial()) =>
            {
                self.give_up_all(format!("{code}: {message}"));
            }
            Failure::Refused(code, message) => {
                *failures = 0;
                let refused = ProduceError::Refused {
                    topic: self.partition.topic.to_string(),
                    partition: self.partition.index,
                    code,
                    message,
                };
                self.refuse_first(refused).await;
                return ControlFlow::Continue(());
            }
            Failure::NotSendable(error) if first.in_doubt => self.give_up_all(error.to_string()),
            Failure::NotSendable(error) => {
                self.refuse_first(error.into()).await;
                return ControlFlow::Continue(());
            }
            Failure::Retry { error, metadata } | Failure::NotAppended { error, metadata } => {
                *failures += 1;
                let deadline = self.deadline(first.opened_at);
                match self.back_off(*failures, deadline, metadata).await {
                    BackOff::Over => return ControlFlow::Continue(()),
                    BackOff::TimedOut => self.give_up_all(error),
                    BackOff::PartitionRemoved(count) => self.leave_partition(count),
                }
            }
        }
        ControlFlow::Break(())
    }

    /// The partition misses records before the first batch. It has lost them, unless it has appended a later batch.
    async fn handle_sequence_gap(&mut self, message: String) -> ControlFlow<()> {
        if let Err(error) = self.resolve_doubts(1).await {
            self.give_up_all(error);
            return ControlFlow::Break(());
        }
        if self.sent.iter().all(|sent| sent.appended.is_none()) {
            self.fail_partition(ErrorCode::OutOfOrderSequenceNumber, message);
            return ControlFlow::Break(());
        }
        // The topic was recreated while these batches were in flight, and the first one arrived too early. It wasn't
        // appended, or the later one wouldn't have been accepted as the start of a sequence.
        self.renew_identity().await;
        ControlFlow::Continue(())
    }

    /// Waits before the next attempt, and refreshes stale metadata.
    async fn back_off(&self, failures: u32, deadline: Instant, metadata: Metadata) -> BackOff {
        let config = self.shared.client.config();
        let retry_at = Instant::now()
            + match self.transaction {
                Some(_) => config.quick_backoff(failures),
                None => config.backoff(failures),
            };
        if retry_at >= deadline {
            return BackOff::TimedOut;
        }
        sleep_until(retry_at).await;
        if metadata == Metadata::Stale {
            // If this fails, the next attempt fails too and reports the reason.
            let removed = count_if_removed(&self.shared, &self.partition, retry_at);
            if let Ok(Some(count)) = timeout_at(deadline, removed).await {
                return BackOff::PartitionRemoved(count);
            }
        }
        BackOff::Over
    }

    /// Resends the batches that aren't appended, up to the first that can't be sent. Sends only the first of them if
    /// it [has to be alone](Sender::sends_alone). Returns whether all were sent.
    async fn transmit_all(&mut self) -> Transmitted {
        // The failures of later batches follow from that of the first.
        self.sent.iter_mut().for_each(|sent| sent.failure = None);
        for at in 0..self.sent.len() {
            if self.sent[at].appended.is_some() {
                continue;
            }
            self.shared.counters.retries.fetch_add(1, Ordering::Relaxed);
            if self.transmit(at).await == Transmitted::No {
                return Transmitted::No;
            }
            if self.sends_alone() && at + 1 < self.sent.len() {
                return Transmitted::No;
            }
        }
        self.resolve_appended();
        Transmitted::Yes
    }

    /// Records the outcome of every batch in flight. Fails if the first batch that isn't appended reaches its delivery
    /// timeout before. Doesn't wait for a broker that has lost the leadership.
    async fn collect_answers(&mut self) -> Result<(), Elapsed> {
        for at in 0..self.sent.len() {
            let Some(mut call) = self.sent[at].call.take() else {
                continue;
            };
            let mut sent = self.sent.iter();
            let first = sent.find(|sent| sent.appended.is_none());
            let opened_at = first.map_or_else(Instant::now, |first| first.opened_at);
            let sent_to = self.sent[at].sent_to;
            let outcome = tokio::select! {
                answer = timeout_at(self.deadline(opened_at), call.answer()) => outcome(answer?),
                () = leader_replaced(self.shared.clone(), self.partition.clone(), sent_to) => {
                    Err(Failure::leader_replaced())
                }
            };
            self.sent[at].record_outcome(outcome);
        }
        Ok(())
    }

    /// Fails the first batch, which the broker will never accept, and prepares the others to be resent.
    async fn refuse_first(&mut self, refused: ProduceError) {
        let Some(first) = self.sent.pop_front() else {
            return;
        };
        // An earlier attempt may have appended it, and then the later ones too.
        let in_doubt = first.in_doubt;
        let error = refused.to_string();
        self.resolve(first, Err(refused));
        if !self.shared.config.is_idempotent() {
            return;
        }
        if in_doubt {
            return self.give_up_all(error);
        }
        if let Err(error) = self.resolve_doubts(0).await {
            return self.give_up_all(error);
        }
        self.renew_identity().await;
    }

    /// Finds out for each batch from index `from` on whether an earlier attempt has appended it, since under a new
    /// identity it would be appended again. It resends the batch unchanged: the broker recognises one that it has,
    /// and refuses one behind a gap.
    async fn resolve_doubts(&mut self, from: usize) -> Result<(), String> {
        let mut failures = 0;
        loop {
            let mut rest = self.sent.iter().skip(from);
            let is_in_doubt = |sent: &SentBatch| sent.in_doubt && sent.appended.is_none();
            let Some(at) = rest.position(is_in_doubt).map(|at| from + at) else {
                return Ok(());
            };
            self.transmit(at).await;
            if self.collect_answers().await.is_err() {
                return Err(NO_ANSWER.into());
            }
            let sent = &mut self.sent[at];
            let (error, metadata) = match sent.failure.take() {
                // The broker has appended it.
                None => continue,
                // The broker hasn't.
                Some(Failure::Fatal(ErrorCode::OutOfOrderSequenceNumber, _)) => {
                    sent.in_doubt = false;
                    continue;
                }
                Some(
                    Failure::Retry { error, metadata } | Failure::NotAppended { error, metadata },
                ) => (error, metadata),
                Some(
                    Failure::Fatal(_, message)
                    | Failure::Refused(_, message)
                    | Failure::UnknownProducer(message),
                ) => return Err(message),
                Some(Failure::NotSendable(error)) => return Err(error.to_string()),
            };
            failures += 1;
            let deadline = self.deadline(self.sent[at].opened_at);
            match self.back_off(failures, deadline, metadata).await {
                BackOff::Over => {}
                BackOff::TimedOut | BackOff::PartitionRemoved(_) => return Err(error),
            }
        }
    }
}
