//! JoinGroup. The response is sent when the group's next generation starts.

use uuid::Uuid;

use crate::{Coordinators, Session};
use klamm_engine::group::{self, Answer, JoinAnswer, JoinRequest, NewMembers, SkipAssignment};
use klamm_model::{ErrorCode, Operation, Resource};
use klamm_protocol::Opaque;
use klamm_protocol::join_group::{JoinGroupResponseMember, Request, Response};

pub async fn answer(coordinators: &Coordinators, request: Request, session: &Session) -> Response {
    if let Err(refusal) = session.require(Operation::Read, Resource::group(&request.group_id)) {
        return refused(refusal.code, String::new());
    }
    let member_id = request.member_id.clone();
    let id = request.group_id.clone();
    let join = group::Request::Join(join(coordinators, request, session));
    match coordinators.ask_group(&id, join).await {
        Ok(Answer::Join(answer)) => response(answer),
        Ok(_) => refused(ErrorCode::UnknownServerError, member_id),
        Err(code) => refused(code, member_id),
    }
}

fn refused(error_code: ErrorCode, member_id: String) -> Response {
    Response {
        error_code,
        generation_id: -1,
        member_id,
        ..Default::default()
    }
}

fn join(coordinators: &Coordinators, request: Request, session: &Session) -> JoinRequest {
    let protocols = request.protocols.into_iter();
    JoinRequest {
        group: request.group_id.into(),
        member: request.member_id.into(),
        instance: request.group_instance_id.map(Into::into),
        client_id: session.client_id(),
        client_host: session.host(),
        session_timeout_ms: request.session_timeout_ms,
        rebalance_timeout_ms: request.rebalance_timeout_ms,
        protocol_type: request.protocol_type.into(),
        protocols: protocols.map(|p| (p.name.into(), p.metadata.0)).collect(),
        nonce: Uuid::new_v4().to_string(),
        new_members: match request.is_member_at_once {
            true => NewMembers::JoinAtOnce,
            false => NewMembers::NeedMemberId,
        },
        skip_assignment: match request.assigns_always {
            true => SkipAssignment::Unsupported,
            false => SkipAssignment::Supported,
        },
        image: coordinators.cluster.image(),
    }
}

fn response(answer: JoinAnswer) -> Response {
    let members = answer.members.into_iter();
    Response {
        error_code: answer.error,
        generation_id: answer.generation,
        protocol_type: answer.protocol_type.map(|name| name.to_string()),
        protocol_name: answer.protocol.map(|name| name.to_string()),
        leader: answer.leader.to_string(),
        skip_assignment: answer.skip_assignment,
        member_id: answer.member.to_string(),
        members: members
            .map(|member| JoinGroupResponseMember {
                member_id: member.member.to_string(),
                group_instance_id: member.instance.map(|name| name.to_string()),
                metadata: Opaque(member.metadata),
            })
            .collect(),
        ..Default::default()
    }
}
