//! ShareGroupDescribe: the members of share groups, as a part of what ConsumerGroupDescribe returns.

use crate::groups::consumer_group_describe::describe_all;
use crate::{Coordinators, Session};
use klamm_engine::group;
use klamm_protocol::consumer_group_describe as consumers;
use klamm_protocol::share_group_describe::{DescribedGroup, Member, Request, Response};

pub async fn answer(coordinators: &Coordinators, request: Request, session: &Session) -> Response {
    let request = consumers::Request {
        group_ids: request.group_ids,
        include_authorized_operations: request.include_authorized_operations,
    };
    let described = describe_all(
        coordinators,
        request,
        session,
        group::Request::DescribeShare,
    )
    .await;
    Response {
        groups: described.groups.into_iter().map(share_group).collect(),
        ..Default::default()
    }
}

fn share_group(group: consumers::DescribedGroup) -> DescribedGroup {
    DescribedGroup {
        error_code: group.error_code,
        error_message: group.error_message,
        group_id: group.group_id,
        group_state: group.group_state,
        group_epoch: group.group_epoch,
        assignment_epoch: group.assignment_epoch,
        assignor_name: group.assignor_name,
        authorized_operations: group.authorized_operations,
        members: group.members.into_iter().map(member).collect(),
    }
}

fn member(member: consumers::Member) -> Member {
    Member {
        member_id: member.member_id,
        rack_id: member.rack_id,
        member_epoch: member.member_epoch,
        client_id: member.client_id,
        client_host: member.client_host,
        subscribed_topic_names: member.subscribed_topic_names,
        assignment: member.assignment,
    }
}
