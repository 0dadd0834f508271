//! LeaveGroup: removes members from a classic group.

use crate::{Coordinators, Session};
use klamm_engine::group::{self, Answer, LeaveRequest, LeavingMember};
use klamm_model::{ErrorCode, Operation, Resource};
use klamm_protocol::leave_group::{MemberResponse, Request, Response};

pub async fn answer(coordinators: &Coordinators, request: Request, session: &Session) -> Response {
    if let Err(refusal) = session.require(Operation::Read, Resource::group(&request.group_id)) {
        return refused(refusal.code);
    }
    let leaving = request.members.iter().map(|member| LeavingMember {
        member: member.member_id.as_str().into(),
        instance: member.group_instance_id.as_deref().map(Into::into),
    });
    let leave = group::Request::Leave(LeaveRequest {
        group: request.group_id.as_str().into(),
        members: leaving.collect(),
    });
    let answer = match coordinators.groups.ask(&request.group_id, leave).await {
        Ok(Answer::Leave(answer)) => answer,
        Ok(_) => return refused(ErrorCode::UnknownServerError),
        Err(code) => return refused(code),
    };
    let members = request.members.into_iter().zip(answer.members);
    Response {
        error_code: answer.error,
        members: members
            .map(|(member, error_code)| MemberResponse {
                member_id: member.member_id,
                group_instance_id: member.group_instance_id,
                error_code,
            })
            .collect(),
        ..Default::default()
    }
}

fn refused(error_code: ErrorCode) -> Response {
    Response {
        error_code,
        ..Default::default()
    }
}
