//! Offsets that are committed as part of a transaction (KIP-447).

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};
use std::time::Duration;

use super::{GroupOffsets, offset_commit_topics};
use crate::coordinator::{Coordinator, Retries, refused};
use crate::{Client, ClientError};
use klamm_model::{ErrorCode, KEEP_OFFSET, ProducerIdentity};
use klamm_protocol::txn_offset_commit::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use klamm_protocol::{offset_commit, txn_offset_commit};

const USED: u8 = 1;
const RETIRED: u8 = 2;

/// What makes a request part of one transaction.
#[derive(Debug)]
pub(crate) struct TransactionStamp {
    pub transactional_id: Arc<str>,
    pub producer: ProducerIdentity,
    /// [`USED`] and [`RETIRED`]. The next transaction gets the same identity if this one hasn't used it, so nothing may
    /// use it for the first time after that was decided.
    state: AtomicU8,
    keeps_offsets: AtomicBool,
}

impl TransactionStamp {
    pub fn new(transactional_id: Arc<str>, producer: ProducerIdentity) -> TransactionStamp {
        TransactionStamp {
            transactional_id,
            producer,
            state: AtomicU8::new(0),
            keeps_offsets: AtomicBool::new(false),
        }
    }

    pub fn keep_offsets(&self) {
        self.keeps_offsets.store(true, Ordering::Relaxed);
    }

    /// To be called before a request is sent. Returns whether it may be.
    pub fn try_use(&self) -> bool {
        let used = |state| (state & RETIRED == 0).then_some(USED);
        (self.state)
            .try_update(Ordering::SeqCst, Ordering::SeqCst, used)
            .is_ok()
    }

    /// Forbids further requests. Returns whether there were any.
    pub fn retire(&self) -> bool {
        self.state.fetch_or(RETIRED, Ordering::SeqCst) & USED != 0
    }

    /// Sends what the plain request would commit, once.
    pub async fn commit_once(
        &self,
        coordinator: &Coordinator,
        plain: offset_commit::Request,
    ) -> Result<(), ClientError> {
        if !self.try_use() {
            return Err(ClientError::Invalid("the transaction has ended".into()));
        }
        let are_kept = self.keeps_offsets.load(Ordering::Relaxed);
        let topics = plain.topics.into_iter().map(|topic| {
            let partitions = topic.partitions.into_iter();
            let partitions = partitions.map(|it| TxnOffsetCommitRequestPartition {
                partition_index: it.partition_index,
                committed_offset: it.committed_offset,
                committed_leader_epoch: it.committed_leader_epoch,
                committed_metadata: are_kept
                    .then(|| KEEP_OFFSET.into())
                    .or(it.committed_metadata),
            });
            TxnOffsetCommitRequestTopic {
                name: topic.name,
                partitions: partitions.collect(),
                ..Default::default()
            }
        });
        let request = txn_offset_commit::Request {
            transactional_id: self.transactional_id.to_string(),
            group_id: plain.group_id,
            producer_id: self.producer.id,
            producer_epoch: self.producer.epoch,
            generation_id: plain.generation_id_or_member_epoch,
            member_id: plain.member_id,
            group_instance_id: plain.group_instance_id,
            topics: topics.collect(),
        };
        let call =
            coordinator.call::<txn_offset_commit::Api>(&request, Duration::ZERO, first_error);
        match first_error(&call.await?) {
            Some(code) => Err(refused(coordinator.key(), "TxnOffsetCommit", code)),
            None => Ok(()),
        }
    }

    /// Sends offsets of a group, without being its member.
    pub async fn commit_for_group(
        &self,
        client: &Client,
        coordinator: &Coordinator,
        offsets: &GroupOffsets,
    ) -> Result<(), ClientError> {
        if offsets.is_empty() {
            return Ok(());
        }
        let named = offsets.iter().map(|((t, p), offset)| (&**t, *p, *offset));
        let request = offset_commit::Request {
            group_id: coordinator.key().to_owned(),
            generation_id_or_member_epoch: -1,
            topics: offset_commit_topics(named),
            ..Default::default()
        };
        let mut retries = Retries::new(client, client.config().request_timeout);
        loop {
            match self.commit_once(coordinator, request.clone()).await {
                Err(error) if error.code() != Some(ErrorCode::UnknownTopicOrPartition) => {
                    retries.pause_after(error).await?;
                }
                result => return result,
            }
        }
    }
}

fn first_error(response: &txn_offset_commit::Response) -> Option<ErrorCode> {
    let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    let mut codes = partitions.map(|partition| partition.error_code);
    codes.find(|code| !code.is_ok())
}
