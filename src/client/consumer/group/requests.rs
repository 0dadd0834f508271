//! A member's requests to its coordinator, and the assignment if it leads the group.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::TopicPartition;
use super::assignor::{Assignor, Member, PartitionCounts, TopicSet};
use super::commits::{Committer, Offsets};
use super::membership::{Identity, LeaderData};
use crate::admin::millis;
use crate::consumer_protocol::{
    NO_GENERATION, PROTOCOL_TYPE, Subscription, decode_assignment, encode_assignment,
};
use crate::coordinator::{Coordinator, refused};
use crate::groups::{committed_offsets, offset_fetch_code, offset_fetch_request};
use crate::{Client, ClientError};
use klamm_model::{Collect, ErrorCode};
use klamm_protocol::offset_fetch::OffsetFetchRequestTopic;
use klamm_protocol::sync_group::SyncGroupRequestAssignment;
use klamm_protocol::{Opaque, heartbeat, join_group, leave_group, offset_fetch, sync_group};

/// How much longer than the rebalance timeout to wait for the coordinator.
const JOIN_GRACE: Duration = Duration::from_secs(5);
/// How long to try to leave. If that fails, the coordinator removes the member at the end of its session.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(5);

/// The assigned partitions, or the response's error code.
pub(super) type SyncAnswer = Result<Result<BTreeSet<TopicPartition>, ErrorCode>, ClientError>;

#[derive(Clone)]
pub(super) struct GroupRequests {
    pub committer: Arc<Committer>,
    pub topics: Arc<[TopicSet]>,
}

impl GroupRequests {
    pub fn join_request(
        &self,
        member_id: String,
        generation: i32,
        owned: BTreeSet<TopicPartition>,
    ) -> join_group::Request {
        let config = &self.committer.config;
        let subscription = Subscription {
            topics: self.topics.iter().flatten().cloned().collect(),
            generation: match owned.is_empty() {
                true => NO_GENERATION,
                false => generation,
            },
            owned,
        };
        let metadata = subscription.encode();
        let protocols = config.assignors.iter();
        let protocols = protocols.map(|assignor| join_group::JoinGroupRequestProtocol {
            name: assignor.name().to_owned(),
            metadata: Opaque(metadata.clone()),
        });
        join_group::Request {
            group_id: config.group_id.clone(),
            session_timeout_ms: millis(config.session_timeout),
            rebalance_timeout_ms: millis(config.max_poll_interval),
            member_id,
            group_instance_id: config.instance_id.clone(),
            protocol_type: PROTOCOL_TYPE.to_owned(),
            protocols: protocols.collect(),
            ..Default::default()
        }
    }

    pub async fn join(
        &self,
        request: join_group::Request,
    ) -> Result<join_group::Response, ClientError> {
        let wait = self.committer.config.max_poll_interval + JOIN_GRACE;
        let code = |response: &join_group::Response| Some(response.error_code);
        let coordinator = &self.committer.coordinator;
        coordinator
            .call::<join_group::Api>(&request, wait, code)
            .await
    }

    /// Also returns the topics' partition counts if this member has assigned them.
    pub async fn sync(
        &self,
        identity: Identity,
        protocol: String,
        leader: Option<LeaderData>,
    ) -> (SyncAnswer, Option<PartitionCounts>) {
        let (assignments, counts) = match leader {
            None => (Vec::new(), None),
            Some(leader) => match self.assign(&protocol, leader).await {
                Ok((assignments, counts)) => (assignments, Some(counts)),
                Err(error) => return (Err(error), None),
            },
        };
        let answer = self.request_sync(identity, protocol, assignments).await;
        (answer, counts)
    }

    /// The assignment of all members, and the partition counts that it is based on.
    async fn assign(
        &self,
        protocol: &str,
        leader: LeaderData,
    ) -> Result<(Vec<SyncGroupRequestAssignment>, PartitionCounts), ClientError> {
        let group = &self.committer.config.group_id;
        let assignor = Assignor::named(protocol);
        let inconsistent = ErrorCode::InconsistentGroupProtocol;
        let assignor = assignor.ok_or_else(|| refused(group, "JoinGroup", inconsistent))?;
        let members: Vec<Member> = leader.members.into_iter().map(decode_member).collect();
        let topics = members
            .iter()
            .flat_map(|member| &member.subscription.topics);
        let topics = topics.cloned().collect_set();
        let counts = count_partitions(&self.committer.shared.client, topics).await?;
        if leader.skips_assignment {
            return Ok((Vec::new(), counts));
        }
        let assigned = assignor
            .assign_together(&self.topics, &counts, &members)
            .into_iter();
        let assignments = assigned.map(|(member_id, partitions)| SyncGroupRequestAssignment {
            member_id,
            assignment: Opaque(encode_assignment(&partitions)),
        });
        Ok((assignments.collect(), counts))
    }

    async fn request_sync(
        &self,
        identity: Identity,
        protocol: String,
        assignments: Vec<SyncGroupRequestAssignment>,
    ) -> SyncAnswer {
        let config = &self.committer.config;
        let request = sync_group::Request {
            group_id: config.group_id.clone(),
            generation_id: identity.generation,
            member_id: identity.member_id,
            group_instance_id: config.instance_id.clone(),
            protocol_type: Some(PROTOCOL_TYPE.to_owned()),
            protocol_name: Some(protocol),
            assignments,
        };
        let wait = config.max_poll_interval + JOIN_GRACE;
        let code = |response: &sync_group::Response| Some(response.error_code);
        let coordinator = &self.committer.coordinator;
        let answer = coordinator.call::<sync_group::Api>(&request, wait, code);
        let response = answer.await?;
        if !response.error_code.is_ok() {
            return Ok(Err(response.error_code));
        }
        match decode_assignment(&response.assignment.0) {
            Some(partitions) => Ok(Ok(partitions)),
            None => Err(ClientError::Garbled {
                address: format!("the leader of group {}", config.group_id),
                api: "SyncGroup",
                reason: "the assignment can't be decoded".to_owned(),
            }),
        }
    }

    pub async fn heartbeat(&self, identity: &Identity) -> Result<ErrorCode, ClientError> {
        let config = &self.committer.config;
        let request = heartbeat::Request {
            group_id: config.group_id.clone(),
            generation_id: identity.generation,
            member_id: identity.member_id.clone(),
            group_instance_id: config.instance_id.clone(),
        };
        let code = |response: &heartbeat::Response| Some(response.error_code);
        let coordinator = &self.committer.coordinator;
        let answer = coordinator.call::<heartbeat::Api>(&request, Duration::ZERO, code);
        Ok(answer.await?.error_code)
    }

    /// Leaves the group. Retries for a while.
    pub async fn leave(&self, member_id: String) {
        let config = &self.committer.config;
        let request = leave_group::Request {
            group_id: config.group_id.clone(),
            member_id: String::new(),
            members: vec![leave_group::MemberIdentity {
                member_id,
                group_instance_id: config.instance_id.clone(),
                reason: None,
            }],
        };
        let client = self.committer.shared.client.config();
        let leaving = async {
            let mut failures = 0;
            loop {
                let code = |response: &leave_group::Response| Some(response.error_code);
                let coordinator = &self.committer.coordinator;
                let answer = coordinator.call::<leave_group::Api>(&request, Duration::ZERO, code);
                let is_done = match answer.await {
                    Ok(response) => !response.error_code.is_retriable(),
                    Err(error) => !error.is_retriable(),
                };
                if is_done {
                    return;
                }
                failures += 1;
                sleep(client.backoff(failures)).await;
            }
        };
        if timeout(LEAVE_TIMEOUT, leaving).await.is_err() {
            log::debug!(
                "could not notify the coordinator that a member is leaving group {}",
                config.group_id
            );
        }
    }
}

/// The committed offsets of these partitions. Fails with UNSTABLE_OFFSET_COMMIT while a transaction has some of them.
pub(super) async fn fetch_offsets(
    coordinator: &Coordinator,
    partitions: BTreeSet<TopicPartition>,
) -> Result<Offsets, ClientError> {
    let mut topics: BTreeMap<Arc<str>, Vec<i32>> = BTreeMap::new();
    for (topic, partition) in partitions {
        topics.entry(topic).or_default().push(partition);
    }
    let topics = topics.into_iter();
    let topics = topics.map(|(name, partition_indexes)| OffsetFetchRequestTopic {
        name: name.to_string(),
        partition_indexes,
        ..Default::default()
    });
    let group = coordinator.key();
    let request = offset_fetch_request(group, Some(topics.collect()));
    let answer = coordinator.call::<offset_fetch::Api>(&request, Duration::ZERO, offset_fetch_code);
    let answer = committed_offsets(group, answer.await?)?.into_iter();
    let named = answer.map(|((topic, partition), offset)| ((topic.into(), partition), offset));
    Ok(named.collect_map())
}

/// A member with an invalid subscription gets no partitions.
fn decode_member(answer: join_group::JoinGroupResponseMember) -> Member {
    let subscription = Subscription::decode(&answer.metadata.0);
    Member {
        id: answer.member_id,
        instance_id: answer.group_instance_id,
        subscription: subscription.unwrap_or(Subscription {
            topics: BTreeSet::new(),
            owned: BTreeSet::new(),
            generation: NO_GENERATION,
        }),
    }
}

/// The current number of partitions of these topics; 0 for a missing topic.
pub(super) async fn count_partitions(
    client: &Client,
    topics: impl IntoIterator<Item = Arc<str>>,
) -> Result<PartitionCounts, ClientError> {
    let since = Instant::now();
    let topics = Vec::from_iter(topics);
    client
        .prefetch_topics(&Vec::from_iter(topics.iter().map(|it| &**it)))
        .await;
    let mut counts = PartitionCounts::new();
    for topic in topics {
        let partitions = match client.topic_since(&topic, since).await {
            Ok(known) => known.partitions.len(),
            Err(error) if is_missing(&error) => 0,
            Err(error) => return Err(error),
        };
        counts.insert(topic, i32::try_from(partitions).unwrap_or(i32::MAX));
    }
    Ok(counts)
}

fn is_missing(error: &ClientError) -> bool {
    matches!(
        error.code(),
        Some(ErrorCode::UnknownTopicOrPartition | ErrorCode::InvalidTopicException)
    )
}
