//! Share groups: their members, and what they have yet to do.

use std::time::Duration;

use super::{Admin, GroupMember, check_code, check_partition, members, only_result};
use crate::coordinator::Retries;
use crate::{ClientError, GroupOffsets};
use klamm_model::{ErrorCode, Offset};
use klamm_protocol::alter_share_group_offsets as alter;
use klamm_protocol::{
    describe_share_group_offsets as offsets, prepare_queue, share_group_describe as describe,
};

/// A share coordinator may be failing over.
const PREPARE_TIME_MAX: Duration = Duration::from_secs(30);

/// A share group.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Queue {
    /// In no particular order.
    pub members: Vec<GroupMember>,
    /// By topic and number.
    pub partitions: Vec<QueuePartition>,
}

/// A share group's progress in one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct QueuePartition {
    /// The topic's name.
    pub topic: String,
    /// The partition's number.
    pub partition: i32,
    /// All earlier records are finished. `None` before the first fetch.
    pub start: Option<Offset>,
    /// The number of unfinished offsets, if the leader has answered.
    pub lag: Option<i64>,
    /// How many of them members hold. `None` unless members have recently fetched.
    pub locked: Option<i64>,
    /// How many wait for their time or their key. `None` likewise, or if that depends on records that the leader hasn't read.
    pub delayed: Option<i64>,
    /// The member that holds the first locked record.
    pub oldest_holder: Option<String>,
    /// How many records members have accepted since the last reset. `None` like `lag`, and with brokers before 0.5.0.
    pub accepted: Option<i64>,
    /// How many were rejected, or have reached the delivery limit. `None` likewise.
    pub failed: Option<i64>,
    /// How many offsets were deleted before they were finished. `None` likewise.
    pub lost: Option<i64>,
}

impl Admin {
    /// Describes a share group. `None` if there is none of this name.
    pub async fn describe_queue(&self, group: &str) -> Result<Option<Queue>, ClientError> {
        let request = describe::Request {
            group_ids: vec![group.into()],
            ..Default::default()
        };
        let response = self.call_coordinator::<describe::Api>(group, &request, |it| {
            Some(it.groups.first()?.error_code)
        });
        let found = only_result(response.await?.groups, "ShareGroupDescribe")?;
        if found.error_code == ErrorCode::GroupIdNotFound {
            return Ok(None);
        }
        check_code(
            "the coordinator",
            "ShareGroupDescribe",
            found.error_code,
            found.error_message,
        )?;
        let members = found.members.into_iter().map(|it| GroupMember {
            member_id: it.member_id,
            instance_id: None,
            client_id: it.client_id,
            host: it.client_host,
            epoch: Some(it.member_epoch),
            owns: members::partitions(it.assignment),
        });
        Ok(Some(Queue {
            members: members.collect(),
            partitions: self.queue_partitions(group).await?,
        }))
    }

    /// Gives a share group that hasn't read anything yet the configs of `klamm queue work`, unless it has others.
    #[doc(hidden)]
    pub async fn prepare_queue(
        &self,
        group: &str,
        topic: &str,
    ) -> Result<prepare_queue::Response, ClientError> {
        let request = prepare_queue::Request {
            group_id: group.into(),
            topic: topic.into(),
        };
        let prepare = async || {
            let mut response = self.change::<prepare_queue::Api>(&request).await?;
            check_code(
                "the broker",
                "PrepareQueue",
                response.error_code,
                response.error_message.take(),
            )?;
            Ok(response)
        };
        Retries::new(&self.client, PREPARE_TIME_MAX)
            .run(prepare)
            .await
    }

    /// Sets the start offsets of a share group without members, and creates it if it doesn't exist. All records from there on
    /// are delivered as if for the first time. After an error for one partition, the others may have been set.
    pub async fn set_queue_offsets(
        &self,
        group: &str,
        starts: &GroupOffsets,
    ) -> Result<(), ClientError> {
        let starts = Vec::from_iter(starts);
        let topics = starts.chunk_by(|(a, _), (b, _)| a.0 == b.0).map(|starts| {
            let partitions = starts.iter().map(|(key, start)| alter::RequestPartition {
                partition_index: key.1,
                start_offset: **start,
            });
            alter::RequestTopic {
                topic_name: starts[0].0.0.clone(),
                partitions: partitions.collect(),
            }
        });
        let request = alter::Request {
            group_id: group.into(),
            topics: topics.collect(),
        };
        let response = self
            .call_coordinator::<alter::Api>(group, &request, |it| Some(it.error_code))
            .await?;
        check_code(
            format!("the coordinator of group {group}"),
            "AlterShareGroupOffsets",
            response.error_code,
            response.error_message,
        )?;
        for topic in response.responses {
            for it in topic.partitions {
                check_partition(
                    &topic.topic_name,
                    it.partition_index,
                    it.error_code,
                    it.error_message,
                )?;
            }
        }
        Ok(())
    }

    /// Only the partitions of [`Admin::describe_queue`]. Empty if there is no such share group.
    pub async fn queue_partitions(&self, group: &str) -> Result<Vec<QueuePartition>, ClientError> {
        const API: &str = "DescribeShareGroupOffsets";
        let request = offsets::Request {
            groups: vec![offsets::RequestGroup {
                group_id: group.into(),
                topics: None,
            }],
        };
        let response = self.call_coordinator::<offsets::Api>(group, &request, |it| {
            Some(it.groups.first()?.error_code)
        });
        let found = only_result(response.await?.groups, API)?;
        check_code(
            "the coordinator",
            API,
            found.error_code,
            found.error_message,
        )?;
        for topic in &found.topics {
            for it in &topic.partitions {
                check_partition(
                    &topic.topic_name,
                    it.partition_index,
                    it.error_code,
                    it.error_message.clone(),
                )?;
            }
        }
        Ok(Vec::from_iter(found.topics.into_iter().flat_map(|topic| {
            topic.partitions.into_iter().map(move |it| QueuePartition {
                topic: topic.topic_name.clone(),
                partition: it.partition_index,
                start: (it.start_offset >= Offset::ZERO).then_some(it.start_offset),
                lag: (it.lag >= 0).then_some(it.lag),
                locked: it.activity.as_ref().map(|it| it.locked),
                delayed: it
                    .activity
                    .as_ref()
                    .map(|it| it.delayed)
                    .filter(|it| *it >= 0),
                accepted: it.totals.as_ref().map(|totals| totals.accepted),
                failed: it.totals.as_ref().map(|totals| totals.failed),
                lost: it.totals.as_ref().map(|totals| totals.lost),
                oldest_holder: it.activity.and_then(|it| it.oldest_holder),
            })
        })))
    }
}
