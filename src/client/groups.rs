//! Administration of consumer groups: their list, members and committed offsets.

mod in_transaction;
mod removal;

use std::collections::BTreeMap;
use std::time::Duration;

use super::admin::only_result;
use super::coordinator::{Coordinator, has_moved, refused};
use super::{Admin, ClientError};
use klamm_model::{BrokerId, Collect, ErrorCode, LeaderEpoch, Offset};
use klamm_protocol::offset_commit::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use klamm_protocol::{
    Api, consumer_group_describe, delete_groups, describe_groups, list_groups, offset_commit,
    offset_fetch,
};

pub(super) use in_transaction::TransactionStamp;

/// Committed offsets by topic and partition. Each is the offset of the next record to be read.
pub type GroupOffsets = BTreeMap<(String, i32), Offset>;

/// How often a request is tried while the coordinator moves or loads.
const ATTEMPTS_MAX: u32 = 50;
/// The pause between two attempts.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// The contents of an OffsetCommit request. The partitions must be sorted by topic.
pub(super) fn offset_commit_topics<'a>(
    offsets: impl Iterator<Item = (&'a str, i32, Offset)>,
) -> Vec<OffsetCommitRequestTopic> {
    let mut topics: Vec<OffsetCommitRequestTopic> = Vec::new();
    for (topic, partition_index, committed_offset) in offsets {
        let partition = OffsetCommitRequestPartition {
            partition_index,
            committed_offset,
            committed_leader_epoch: LeaderEpoch::NONE,
            committed_metadata: None,
        };
        match topics.last_mut().filter(|last| last.name == topic) {
            Some(last) => last.partitions.push(partition),
            None => topics.push(OffsetCommitRequestTopic {
                name: topic.to_owned(),
                partitions: vec![partition],
                ..Default::default()
            }),
        }
    }
    topics
}

/// A request for the committed offsets of these topics, or of all.
pub(super) fn offset_fetch_request(
    group: &str,
    topics: Option<Vec<offset_fetch::OffsetFetchRequestTopic>>,
) -> offset_fetch::Request {
    offset_fetch::Request {
        groups: vec![offset_fetch::OffsetFetchRequestGroup {
            group_id: group.to_owned(),
            member_epoch: -1,
            topics,
            ..Default::default()
        }],
        require_stable: true,
        ..Default::default()
    }
}

/// The error of the group, or else of the first partition that has one.
pub(super) fn offset_fetch_code(response: &offset_fetch::Response) -> Option<ErrorCode> {
    let group = response.groups.first()?;
    let partitions = group.topics.iter().flat_map(|topic| &topic.partitions);
    let codes = partitions.map(|partition| partition.error_code);
    let mut codes = [group.error_code].into_iter().chain(codes);
    codes.find(|code| !code.is_ok())
}

/// The committed offsets in a response. Partitions without one are left out.
pub(super) fn committed_offsets(
    group: &str,
    response: offset_fetch::Response,
) -> Result<GroupOffsets, ClientError> {
    if let Some(code) = offset_fetch_code(&response) {
        return Err(refused(group, "OffsetFetch", code));
    }
    let mut offsets = GroupOffsets::new();
    for topic in only_result(response.groups, "OffsetFetch")?.topics {
        for partition in topic.partitions {
            if partition.committed_offset >= Offset::ZERO {
                let place = (topic.name.clone(), partition.partition_index);
                offsets.insert(place, partition.committed_offset);
            }
        }
    }
    Ok(offsets)
}

/// The first error in a response, if any partition has one.
pub(super) fn first_error(response: &offset_commit::Response) -> Option<ErrorCode> {
    let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    let mut codes = partitions.map(|partition| partition.error_code);
    codes.find(|code| !code.is_ok())
}

impl Admin {
    /// All groups, sorted by name.
    pub async fn list_groups(&self) -> Result<Vec<list_groups::ListedGroup>, ClientError> {
        let mut all = Vec::new();
        for broker in self.describe_cluster().await?.brokers {
            if !broker.is_fenced {
                all.extend(self.groups_of(broker.broker_id).await?);
            }
        }
        all.sort_by(|a, b| a.group_id.cmp(&b.group_id));
        Ok(all)
    }

    /// The groups that this broker coordinates.
    #[doc(hidden)]
    pub async fn groups_of(
        &self,
        broker: BrokerId,
    ) -> Result<Vec<list_groups::ListedGroup>, ClientError> {
        let request = list_groups::Request::default();
        let response = self.call_broker::<list_groups::Api>(Some(broker), &request);
        let response = response.await?;
        match response.error_code {
            ErrorCode::None => Ok(response.groups),
            code => Err(refused("(any)", "ListGroups", code)),
        }
    }

    /// The committed offsets of groups that this broker coordinates, in one request. A group with an error is left out.
    #[doc(hidden)]
    pub async fn offsets_of_groups(
        &self,
        broker: BrokerId,
        groups: &[&str],
    ) -> Result<BTreeMap<String, GroupOffsets>, ClientError> {
        let all_topics = |group: &&str| offset_fetch_request(group, None).groups;
        let request = offset_fetch::Request {
            groups: groups.iter().flat_map(all_topics).collect(),
            ..Default::default()
        };
        let response = self.call_broker::<offset_fetch::Api>(Some(broker), &request);
        let answered = response.await?.groups.into_iter().filter_map(|group| {
            let id = group.group_id.clone();
            let alone = offset_fetch::Response {
                groups: vec![group],
                ..Default::default()
            };
            let offsets = committed_offsets(&id, alone).ok()?;
            Some((id, offsets))
        });
        Ok(answered.collect_map())
    }

    /// A group's state and members. A missing group is `Dead`, with the error code GROUP_ID_NOT_FOUND.
    pub async fn describe_group(
        &self,
        group: &str,
    ) -> Result<describe_groups::DescribedGroup, ClientError> {
        let request = describe_groups::Request {
            groups: vec![group.to_owned()],
            include_authorized_operations: false,
        };
        let code = |response: &describe_groups::Response| {
            response.groups.first().map(|group| group.error_code)
        };
        let response = self.call_coordinator::<describe_groups::Api>(group, &request, code);
        only_result(response.await?.groups, "DescribeGroups")
    }

    /// The state and members of a group with the consumer protocol (KIP-848). A missing group, or one with the
    /// classic protocol, has the error code GROUP_ID_NOT_FOUND.
    pub async fn describe_consumer_group(
        &self,
        group: &str,
    ) -> Result<consumer_group_describe::DescribedGroup, ClientError> {
        let request = consumer_group_describe::Request {
            group_ids: vec![group.to_owned()],
            ..Default::default()
        };
        let code = |response: &consumer_group_describe::Response| {
            response.groups.first().map(|group| group.error_code)
        };
        let response = self.call_coordinator::<consumer_group_describe::Api>(group, &request, code);
        only_result(response.await?.groups, "ConsumerGroupDescribe")
    }

    /// All offsets that the group has committed. Waits a few seconds for transactions that have offsets of the group,
    /// and then fails with UNSTABLE_OFFSET_COMMIT.
    pub async fn group_offsets(&self, group: &str) -> Result<GroupOffsets, ClientError> {
        self.fetch_offsets(group, &offset_fetch_request(group, None))
            .await
    }

    /// Like [`Admin::group_offsets`], but doesn't wait for transactions, whose offsets may replace these.
    #[doc(hidden)]
    pub async fn group_offsets_so_far(&self, group: &str) -> Result<GroupOffsets, ClientError> {
        let request = offset_fetch::Request {
            require_stable: false,
            ..offset_fetch_request(group, None)
        };
        self.fetch_offsets(group, &request).await
    }

    async fn fetch_offsets(
        &self,
        group: &str,
        request: &offset_fetch::Request,
    ) -> Result<GroupOffsets, ClientError> {
        let response =
            self.call_coordinator::<offset_fetch::Api>(group, request, offset_fetch_code);
        committed_offsets(group, response.await?)
    }

    /// Sets the committed offsets of a group without members.
    pub async fn set_group_offsets(
        &self,
        group: &str,
        offsets: &GroupOffsets,
    ) -> Result<(), ClientError> {
        let request = offset_commit::Request {
            group_id: group.to_owned(),
            generation_id_or_member_epoch: -1,
            topics: offset_commit_topics(
                offsets.iter().map(|((t, p), offset)| (&**t, *p, *offset)),
            ),
            ..Default::default()
        };
        let response = self.call_coordinator::<offset_commit::Api>(group, &request, first_error);
        match first_error(&response.await?) {
            Some(code) => Err(refused(group, "OffsetCommit", code)),
            None => Ok(()),
        }
    }

    /// Deletes a group without members, and its offsets.
    pub async fn delete_group(&self, group: &str) -> Result<(), ClientError> {
        let request = delete_groups::Request {
            groups_names: vec![group.to_owned()],
        };
        let code = |response: &delete_groups::Response| {
            response.results.first().map(|result| result.error_code)
        };
        let response = self.call_coordinator::<delete_groups::Api>(group, &request, code);
        match only_result(response.await?.results, "DeleteGroups")?.error_code {
            ErrorCode::None => Ok(()),
            code => Err(refused(group, "DeleteGroups", code)),
        }
    }

    /// Calls the group's coordinator. Retries while the coordinator moves or loads, or offsets are unstable, which
    /// `code` reads from the response.
    pub(super) async fn call_coordinator<A: Api>(
        &self,
        group: &str,
        request: &A::Request,
        code: impl Fn(&A::Response) -> Option<ErrorCode>,
    ) -> Result<A::Response, ClientError> {
        let coordinator = Coordinator::new(self.client.clone(), group);
        let mut attempt = 1;
        loop {
            let answer = coordinator.call::<A>(request, Duration::ZERO, &code).await;
            let is_transient = match &answer {
                Ok(response) => code(response)
                    .is_some_and(|code| has_moved(code) || code == ErrorCode::UnstableOffsetCommit),
                Err(error) => error.is_retriable(),
            };
            if !is_transient || attempt == ATTEMPTS_MAX {
                return answer;
            }
            attempt += 1;
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }
}
