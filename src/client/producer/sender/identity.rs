//! The producer identity and sequence numbers of a partition's batches.

use tokio::time::{Instant, sleep, timeout_at};

use super::{Sender, SequenceCheck};
use crate::ProduceError;
use crate::producer::identity::Identity;
use crate::producer::transaction::Progress;
use klamm_model::ErrorCode;
use klamm_record::{ProducerStamp, restamp, sequence_after};

/// The identity that the next batch gets.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum IdentitySource {
    /// The one that all partitions start with.
    Shared,
    /// A new one, since a batch was given up and left a gap in the sequence of the shared one.
    Own,
}

impl Sender {
    /// The identity and sequence numbers for the next batch. Requests an identity if there is none, until the
    /// deadline.
    pub(super) async fn next_stamp(
        &mut self,
        records: i32,
        opened_at: Instant,
    ) -> Result<ProducerStamp, ProduceError> {
        if Instant::now() >= self.deadline(opened_at) {
            return Err(
                self.timed_out("it was never sent, because earlier batches took too long".into())
            );
        }
        if let Some(transaction) = &self.transaction {
            if transaction.has_failed() || !transaction.stamp.try_use() {
                return Err(Progress::undelivered(&self.partition));
            }
            let identity = Identity {
                producer_id: transaction.stamp.producer.id,
                producer_epoch: transaction.stamp.producer.epoch,
            };
            return Ok(self.stamp(identity, records));
        }
        if !self.shared.config.is_idempotent() {
            return Ok(ProducerStamp::NONE);
        }
        let identity = match self.identity {
            Some(identity) => identity,
            None => self.request_identity(opened_at).await?,
        };
        self.identity = Some(identity);
        Ok(self.stamp(identity, records))
    }

    fn stamp(&mut self, identity: Identity, records: i32) -> ProducerStamp {
        let base_sequence = self.next_sequence;
        self.next_sequence = sequence_after(base_sequence, records);
        identity.stamp(base_sequence)
    }

    async fn request_identity(&self, opened_at: Instant) -> Result<Identity, ProduceError> {
        let mut failures = 0;
        loop {
            let sent_to = async {
                match self.identity_source {
                    IdentitySource::Shared => self.shared.identity().await,
                    IdentitySource::Own => Identity::request(&self.shared.client).await,
                }
            };
            let Ok(answer) = timeout_at(self.deadline(opened_at), sent_to).await else {
                return Err(self.timed_out("no broker assigned a producer id in time".into()));
            };
            match answer {
                Ok(identity) => return Ok(identity),
                Err(error) if !error.is_retriable() => return Err(error.into()),
                Err(error) if Instant::now() >= self.deadline(opened_at) => {
                    return Err(self.timed_out(error.to_string()));
                }
                Err(_) => {
                    failures += 1;
                    sleep(self.shared.client.config().backoff(failures)).await;
                }
            }
        }
    }

    /// Starts a new sequence under a new identity, since some of the assigned numbers won't be used.
    pub(super) fn restart_sequence(&mut self) {
        self.identity = None;
        self.identity_source = IdentitySource::Own;
        self.next_sequence = 0;
        self.sequence_check = SequenceCheck::Unconfirmed;
    }

    /// Gives all batches that aren't appended new sequence numbers under a new identity. Only for batches that the
    /// broker has certainly not appended.
    pub(super) async fn renew_identity(&mut self) {
        self.restart_sequence();
        let Some(first) = self.sent.front() else {
            return;
        };
        let identity = match self.request_identity(first.opened_at).await {
            Ok(identity) => identity,
            Err(ProduceError::Client(error)) if error.code().is_some_and(ErrorCode::is_denial) => {
                return self.fail_all(&error.into());
            }
            Err(error) => return self.give_up_all(error.to_string()),
        };
        self.identity = Some(identity);
        for at in 0..self.sent.len() {
            if self.sent[at].appended.is_some() {
                continue;
            }
            let stamp = self.stamp(identity, self.sent[at].records);
            let sent = &mut self.sent[at];
            sent.in_doubt = false;
            sent.failure = None;
            match restamp(&sent.bytes, stamp) {
                Ok(bytes) => sent.bytes = bytes,
                Err(error) => {
                    return self.fail_partition(ErrorCode::InvalidRecord, error.to_string());
                }
            }
        }
    }
}
