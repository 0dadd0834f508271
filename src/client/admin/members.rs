//! The members of a group, whether it uses the classic, the consumer or the streams protocol.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::Admin;
use crate::consumer_protocol::{PROTOCOL_TYPE, decode_assignment};
use crate::coordinator::refused;
use crate::{ClientError, TopicPartition};
use klamm_model::{Collect, ErrorCode};
use klamm_protocol::{consumer_group_describe, describe_groups};

/// A group with its members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupMembers {
    /// The group's id.
    pub group_id: String,
    /// Kafka's name of the state, such as `Stable` or `PreparingRebalance`.
    pub state: String,
    /// In a classic group the assignor that its members have agreed on, empty unless the group is stable. In a
    /// group of the consumer protocol (KIP-848) its assignor.
    pub protocol: String,
    /// All members, in no particular order.
    pub members: Vec<GroupMember>,
}

/// A member of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupMember {
    /// The id that the coordinator or the member has chosen.
    pub member_id: String,
    /// The configured id of a static member (KIP-345).
    pub instance_id: Option<String>,
    /// The client id that the member sends.
    pub client_id: String,
    /// The client's address.
    pub host: String,
    /// The member's epoch in a group of the consumer protocol; `None` in a classic group.
    pub epoch: Option<i32>,
    /// The assigned partitions. Empty while a classic group rebalances.
    pub owns: BTreeSet<TopicPartition>,
}

impl Admin {
    /// Describes any group but a share group. `None` if it doesn't exist.
    pub async fn group_members(&self, group: &str) -> Result<Option<GroupMembers>, ClientError> {
        let classic = self.describe_group(group).await?;
        match classic.error_code {
            ErrorCode::None => return Ok(Some(from_classic(classic))),
            ErrorCode::GroupIdNotFound => {}
            code => return Err(refused(group, "DescribeGroups", code)),
        }
        let consumers = self.describe_consumer_group(group).await?;
        match consumers.error_code {
            ErrorCode::None => Ok(Some(from_consumer_protocol(consumers))),
            ErrorCode::GroupIdNotFound => self.streams_group_members(group).await,
            code => Err(refused(group, "ConsumerGroupDescribe", code)),
        }
    }
}

fn from_classic(group: describe_groups::DescribedGroup) -> GroupMembers {
    let are_consumers = group.protocol_type == PROTOCOL_TYPE;
    let members = group.members.into_iter().map(|member| GroupMember {
        owns: match are_consumers {
            true => decode_assignment(&member.member_assignment.0).unwrap_or_default(),
            false => BTreeSet::new(),
        },
        member_id: member.member_id,
        instance_id: member.group_instance_id,
        client_id: member.client_id,
        host: member.client_host,
        epoch: None,
    });
    GroupMembers {
        group_id: group.group_id,
        state: group.group_state,
        protocol: group.protocol_data,
        members: members.collect(),
    }
}

fn from_consumer_protocol(group: consumer_group_describe::DescribedGroup) -> GroupMembers {
    let members = group.members.into_iter().map(|member| GroupMember {
        member_id: member.member_id,
        instance_id: member.instance_id,
        client_id: member.client_id,
        host: member.client_host,
        epoch: Some(member.member_epoch),
        owns: partitions(member.assignment),
    });
    GroupMembers {
        group_id: group.group_id,
        state: group.group_state,
        protocol: group.assignor_name,
        members: members.collect(),
    }
}

pub(super) fn partitions(
    assignment: consumer_group_describe::Assignment,
) -> BTreeSet<TopicPartition> {
    let topics = assignment.topic_partitions.into_iter();
    let all = topics.flat_map(|topic| {
        let name: Arc<str> = topic.topic_name.into();
        let numbers = topic.partitions.into_iter();
        numbers.map(move |number| (name.clone(), number))
    });
    all.collect_set()
}
