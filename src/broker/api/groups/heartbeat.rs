//! Heartbeat of a member of a classic group.

use crate::{Coordinators, Session};
use klamm_engine::group::{self, Answer, HeartbeatRequest};
use klamm_model::{ErrorCode, Operation, Resource};
use klamm_protocol::heartbeat::{Request, Response};

pub async fn answer(coordinators: &Coordinators, request: Request, session: &Session) -> Response {
    let error_code = match session.require(Operation::Read, Resource::group(&request.group_id)) {
        Ok(()) => send(coordinators, request).await,
        Err(refusal) => refusal.code,
    };
    Response {
        error_code,
        ..Default::default()
    }
}

async fn send(coordinators: &Coordinators, request: Request) -> ErrorCode {
    let heartbeat = group::Request::Heartbeat(HeartbeatRequest {
        group: request.group_id.as_str().into(),
        generation: request.generation_id,
        member: request.member_id.into(),
        instance: request.group_instance_id.map(Into::into),
    });
    match coordinators.groups.ask(&request.group_id, heartbeat).await {
        // The coordinator is starting or stopping. The member must not rejoin because of that.
        Err(ErrorCode::CoordinatorLoadInProgress) => ErrorCode::None,
        Ok(Answer::Code(code)) | Err(code) => code,
        Ok(_) => ErrorCode::UnknownServerError,
    }
}
