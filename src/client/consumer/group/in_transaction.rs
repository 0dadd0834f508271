//! A member's offsets in transactions, and its way back after an abort.

use std::sync::{Arc, Weak};

use super::commits::{Destination, Offsets};
use super::requests::fetch_offsets;
use super::{Commits, Group, assigned_offsets};
use crate::ClientError;
use crate::consumer::Shared;
use crate::consumer::state::{State, UpTo};
use crate::coordinator::Retries;
use crate::groups::{GroupOffsets, TransactionStamp};
use klamm_model::ErrorCode;

/// Offsets of a consumer that are pending in a transaction.
#[derive(Debug)]
pub(crate) struct SentOffsets {
    consumer: Weak<Shared>,
    offsets: Offsets,
}

impl SentOffsets {
    /// Adds them to a list with one entry for each consumer.
    pub fn add_to(self, all: &mut Vec<SentOffsets>) {
        match all.iter_mut().find(|it| it.consumer.ptr_eq(&self.consumer)) {
            Some(earlier) => earlier.offsets.extend(self.offsets),
            None => all.push(self),
        }
    }

    /// Tells the consumer that the transaction is committed, so that the next one needn't have these offsets.
    pub fn mark_committed(&self) {
        if let Some(consumer) = self.consumer.upgrade() {
            let mut state = consumer.state();
            for (key, offset) in &self.offsets {
                state.committed(key, *offset);
            }
        }
    }
}

impl Group {
    /// Sends these offsets, or else the positions, to a transaction.
    pub(in crate::consumer) async fn commit_in(
        &self,
        transaction: &TransactionStamp,
        chosen: Option<&GroupOffsets>,
    ) -> Result<SentOffsets, ClientError> {
        if self.config.commits != Commits::Explicit {
            let message = "the consumer needs Commits::Explicit, or it would also commit the offsets of aborted transactions";
            return Err(ClientError::Invalid(message.into()));
        }
        let shared = &self.committer.shared;
        if shared.state().has_lost_records() {
            return Err(ClientError::Refused {
                address: format!("group {}", self.config.group_id),
                api: "TxnOffsetCommit",
                code: ErrorCode::RebalanceInProgress,
                message: "a partition has moved to another member since its records were polled; \
                         rewind the consumer before the next transaction"
                    .into(),
            });
        }
        let offsets_to_commit = |state: &State| match chosen {
            Some(chosen) => assigned_offsets(state, chosen),
            None => Ok(state.uncommitted(UpTo::Position)),
        };
        let (epoch, timeout) = (self.channel.epoch(), shared.client.config().request_timeout);
        let to = Destination::Transaction(transaction);
        let offsets = self
            .committer
            .commit_to(to, epoch, timeout, offsets_to_commit);
        Ok(SentOffsets {
            offsets: offsets.await?,
            consumer: Arc::downgrade(shared),
        })
    }

    /// Moves all partitions back to their committed offsets.
    pub(in crate::consumer) async fn rewind(&self) -> Result<(), ClientError> {
        let shared = &self.committer.shared;
        let partitions = shared.state().assigned();
        let fetch = || fetch_offsets(&self.committer.coordinator, partitions.clone());
        let retries = Retries::new(&shared.client, self.config.max_poll_interval);
        let committed = match partitions.is_empty() {
            true => Offsets::new(),
            false => retries.run(fetch).await?,
        };
        shared.state().rewind(&committed);
        shared.wake_driver.notify_one();
        Ok(())
    }
}
