//! A queue consumer's share session on one broker. It has its own connection, so dropping it releases its records.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use super::membership::Member;
use crate::ClientError;
use crate::admin::{check_code, millis};
use crate::connection::Connection;
use klamm_model::queue::AcknowledgeType;
use klamm_model::{Offset, PartitionId};
use klamm_protocol::consumer_group_heartbeat::TopicPartitions;
use klamm_protocol::share_acknowledge::{
    self, AcknowledgePartition, AcknowledgeTopic, AcknowledgementBatch,
};
use klamm_protocol::share_fetch::{self, CLOSE_EPOCH, OPEN_EPOCH, RECORD_LIMIT};

pub(super) type Offsets = BTreeMap<PartitionId, BTreeSet<Offset>>;

#[derive(Debug)]
pub(super) struct Session {
    pub connection: Arc<Connection>,
    member: Arc<Member>,
    epoch: i32,
    partitions: BTreeSet<PartitionId>,
}

impl Session {
    pub fn new(connection: Arc<Connection>, member: Arc<Member>) -> Session {
        Session {
            connection,
            member,
            epoch: OPEN_EPOCH,
            partitions: BTreeSet::new(),
        }
    }

    pub async fn fetch(
        &mut self,
        partitions: BTreeSet<PartitionId>,
        records_max: usize,
        wait: Duration,
    ) -> Result<share_fetch::Response, ClientError> {
        let forgotten = |id: &PartitionId| TopicPartitions {
            topic_id: id.topic_id,
            partitions: vec![id.partition],
        };
        let request = share_fetch::Request {
            group_id: Some(self.member.group().into()),
            member_id: Some(self.member.id.clone()),
            share_session_epoch: self.next_epoch(),
            max_wait_ms: millis(wait),
            max_records: records_max.try_into().unwrap_or(i32::MAX),
            share_acquire_mode: RECORD_LIMIT,
            topics: partitions
                .difference(&self.partitions)
                .map(|id| topic(*id, Vec::new()))
                .collect(),
            forgotten_topics_data: self
                .partitions
                .difference(&partitions)
                .map(forgotten)
                .collect(),
            ..Default::default()
        };
        self.partitions = partitions;
        let mut response = self
            .connection
            .call::<share_fetch::Api>(&request, wait)
            .await?;
        check_code(
            "the leader",
            "ShareFetch",
            response.error_code,
            response.error_message.take(),
        )?;
        Ok(response)
    }

    /// After the outer error the session is lost. The inner one is that of a partition.
    pub async fn acknowledge(
        &mut self,
        offsets: Offsets,
        kind: AcknowledgeType,
    ) -> Result<Result<(), ClientError>, ClientError> {
        let topics = offsets.into_iter().map(|(id, offsets)| {
            let offsets = Vec::from_iter(offsets);
            let batches = offsets
                .chunk_by(|a, b| *a + 1 == *b)
                .map(|run| AcknowledgementBatch {
                    first_offset: run[0],
                    last_offset: run[run.len() - 1],
                    acknowledge_types: vec![kind as i8],
                });
            topic(id, batches.collect())
        });
        let request = share_acknowledge::Request {
            group_id: Some(self.member.group().into()),
            member_id: Some(self.member.id.clone()),
            share_session_epoch: self.next_epoch(),
            is_renew_ack: kind == AcknowledgeType::Renew,
            topics: topics.collect(),
        };
        let response = self
            .connection
            .call::<share_acknowledge::Api>(&request, Duration::ZERO)
            .await?;
        let check = |code, message| check_code("the leader", "ShareAcknowledge", code, message);
        check(response.error_code, response.error_message)?;
        let mut partitions = response.responses.into_iter().flat_map(|it| it.partitions);
        Ok(partitions.try_for_each(|it| check(it.error_code, it.error_message)))
    }

    /// If this fails, the end of the connection closes it.
    pub async fn close(mut self) {
        self.epoch = CLOSE_EPOCH;
        _ = self
            .acknowledge(Offsets::new(), AcknowledgeType::Release)
            .await;
    }

    fn next_epoch(&mut self) -> i32 {
        let next = self.epoch.checked_add(1).unwrap_or(1);
        std::mem::replace(&mut self.epoch, next)
    }
}

fn topic(id: PartitionId, acknowledgement_batches: Vec<AcknowledgementBatch>) -> AcknowledgeTopic {
    AcknowledgeTopic {
        topic_id: id.topic_id,
        partitions: vec![AcknowledgePartition {
            partition_index: id.partition,
            acknowledgement_batches,
        }],
    }
}
