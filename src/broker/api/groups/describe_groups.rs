//! DescribeGroups: the members and assignments of classic groups.

use crate::access::authorized_operations;
use crate::{Coordinators, Session};
use klamm_engine::group::{self, Answer, GroupState};
use klamm_model::{ErrorCode, Operation, Refusal, Resource};
use klamm_protocol::Opaque;
use klamm_protocol::describe_groups::{DescribedGroup, DescribedGroupMember, Request, Response};

pub async fn answer(coordinators: &Coordinators, request: Request, session: &Session) -> Response {
    let mut groups = Vec::with_capacity(request.groups.len());
    for group_id in request.groups {
        let found = ask(coordinators, session, &group_id).await;
        let mut described = describe(group_id, found);
        if request.include_authorized_operations && described.error_code.is_ok() {
            described.authorized_operations =
                authorized_operations::of_group(session, &described.group_id);
        }
        groups.push(described);
    }
    Response {
        groups,
        ..Default::default()
    }
}

async fn ask(
    coordinators: &Coordinators,
    session: &Session,
    group_id: &str,
) -> Result<group::DescribedGroup, Refusal> {
    session.require(Operation::Describe, Resource::group(group_id))?;
    let describe = group::Request::Describe(group_id.into());
    match coordinators.groups.ask(group_id, describe).await? {
        Answer::Described(described) => Ok(described?),
        _ => Err(ErrorCode::UnknownServerError.into()),
    }
}

fn describe(group_id: String, found: Result<group::DescribedGroup, Refusal>) -> DescribedGroup {
    match found {
        Ok(described) => DescribedGroup {
            group_id,
            group_state: described.state.name().to_owned(),
            protocol_type: described.protocol_type.to_string(),
            protocol_data: described.protocol.to_string(),
            members: described.members.into_iter().map(member).collect(),
            ..Default::default()
        },
        Err(refusal) => DescribedGroup {
            error_code: refusal.code,
            group_state: match refusal.code {
                ErrorCode::GroupIdNotFound => GroupState::Dead.name().to_owned(),
                _ => String::new(),
            },
            error_message: explained(refusal, &group_id),
            group_id,
            ..Default::default()
        },
    }
}

/// The message for this error, which is Kafka's for a missing group.
pub(super) fn explained(refusal: Refusal, group_id: &str) -> Option<String> {
    match refusal.code {
        ErrorCode::GroupIdNotFound => Some(format!("Group {group_id} not found.")),
        _ => refusal.into_message(),
    }
}

fn member(described: group::StoredMember) -> DescribedGroupMember {
    DescribedGroupMember {
        member_id: described.member.to_string(),
        group_instance_id: described.instance.map(|name| name.to_string()),
        client_id: described.client_id.to_string(),
        client_host: described.client_host.to_string(),
        member_metadata: Opaque(described.subscription),
        member_assignment: Opaque(described.assignment),
    }
}
