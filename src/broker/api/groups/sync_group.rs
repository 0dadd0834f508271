//! SyncGroup. The response is sent when the assignment of the group's leader is committed.

use crate::{Coordinators, Session};
use klamm_engine::group::{self, Answer, SyncRequest};
use klamm_model::{ErrorCode, Operation, Resource};
use klamm_protocol::Opaque;
use klamm_protocol::sync_group::{Request, Response};

pub async fn answer(coordinators: &Coordinators, request: Request, session: &Session) -> Response {
    if let Err(refusal) = session.require(Operation::Read, Resource::group(&request.group_id)) {
        return response(Err(refusal.code));
    }
    let id = request.group_id.clone();
    let assignments = request.assignments.into_iter();
    let sync = SyncRequest {
        group: request.group_id.into(),
        generation: request.generation_id,
        member: request.member_id.into(),
        instance: request.group_instance_id.map(Into::into),
        protocol_type: request.protocol_type.map(Into::into),
        protocol: request.protocol_name.map(Into::into),
        assignments: assignments
            .map(|a| (a.member_id.into(), a.assignment.0))
            .collect(),
        image: coordinators.cluster.image(),
    };
    let sync = group::Request::Sync(sync);
    response(coordinators.ask_group(&id, sync).await)
}

fn response(requested: Result<Answer, ErrorCode>) -> Response {
    let error_code = match requested {
        Ok(Answer::Sync(answer)) => {
            return Response {
                error_code: answer.error,
                protocol_type: answer.protocol_type.map(|name| name.to_string()),
                protocol_name: answer.protocol.map(|name| name.to_string()),
                assignment: Opaque(answer.assignment),
                ..Default::default()
            };
        }
        // The coordinator is starting or stopping, so the member must join again. Kafka's Java consumer only does so
        // after REBALANCE_IN_PROGRESS, and fails after the other code.
        Err(ErrorCode::CoordinatorLoadInProgress) => ErrorCode::RebalanceInProgress,
        Ok(_) => ErrorCode::UnknownServerError,
        Err(code) => code,
    };
    Response {
        error_code,
        ..Default::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_rejoins_when_its_coordinator_is_loading() {
        let loading = response(Err(ErrorCode::CoordinatorLoadInProgress));
        assert_eq!(loading.error_code, ErrorCode::RebalanceInProgress);
        let moved = response(Err(ErrorCode::NotCoordinator));
        assert_eq!(moved.error_code, ErrorCode::NotCoordinator);
    }
}
