//! Shows a streams group (KIP-1071) like a consumer group: each member owns the input partitions of its active tasks.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::members::{GroupMember, GroupMembers};
use super::{Admin, only_result};
use crate::ClientError;
use crate::coordinator::refused;
use klamm_model::ErrorCode;
use klamm_protocol::streams_group_describe::{Api, Member, Request, Response, Subtopology};

/// The topics that each subtopology reads, with their numbers of partitions.
type Inputs = BTreeMap<String, Vec<(Arc<str>, i32)>>;

impl Admin {
    pub(super) async fn streams_group_members(
        &self,
        group: &str,
    ) -> Result<Option<GroupMembers>, ClientError> {
        let request = Request {
            group_ids: vec![group.to_owned()],
            ..Default::default()
        };
        let code = |response: &Response| response.groups.first().map(|it| it.error_code);
        let described = match self.call_coordinator::<Api>(group, &request, code).await {
            Err(ClientError::UnsupportedApi { .. }) => return Ok(None),
            response => only_result(response?.groups, "StreamsGroupDescribe")?,
        };
        match described.error_code {
            ErrorCode::None => {}
            ErrorCode::GroupIdNotFound | ErrorCode::UnsupportedVersion => return Ok(None),
            code => return Err(refused(group, "StreamsGroupDescribe", code)),
        }
        let parts = described.topology.and_then(|it| it.subtopologies);
        let inputs = self.inputs(parts.unwrap_or_default()).await?;
        Ok(Some(GroupMembers {
            group_id: described.group_id,
            state: described.group_state,
            protocol: described.assignor_name.unwrap_or_default(),
            members: described
                .members
                .into_iter()
                .map(|it| member(it, &inputs))
                .collect(),
        }))
    }

    async fn inputs(&self, parts: Vec<Subtopology>) -> Result<Inputs, ClientError> {
        let mut inputs = Inputs::new();
        for part in parts {
            let mut topics = Vec::from_iter(
                part.repartition_source_topics
                    .into_iter()
                    .map(|it| (it.name.into(), it.partitions)),
            );
            for name in part.source_topics {
                match self.describe_topic(&name).await {
                    Ok(topic) => topics.push((name.into(), topic.partitions.len() as i32)),
                    Err(error) if error.code() == Some(ErrorCode::UnknownTopicOrPartition) => {}
                    Err(error) => return Err(error),
                }
            }
            inputs.insert(part.subtopology_id, topics);
        }
        Ok(inputs)
    }
}

fn member(member: Member, inputs: &Inputs) -> GroupMember {
    let mut owns = BTreeSet::new();
    for tasks in member.assignment.active_tasks {
        for (topic, count) in inputs.get(&tasks.subtopology_id).into_iter().flatten() {
            let existing = tasks.partitions.iter().filter(|number| *number < count);
            owns.extend(existing.map(|number| (topic.clone(), *number)));
        }
    }
    GroupMember {
        member_id: member.member_id,
        instance_id: member.instance_id,
        client_id: member.client_id,
        host: member.client_host,
        epoch: Some(member.member_epoch),
        owns,
    }
}
