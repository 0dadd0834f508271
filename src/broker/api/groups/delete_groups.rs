//! DeleteGroups. The response is sent when the deletions are committed. The group with an empty name can be deleted
//! too: it has no members, but consumers that assign partitions themselves may commit offsets to it.

use std::collections::HashSet;

use futures_util::future::join_all;

use super::audited_deletion::begin_deletion;
use crate::queues;
use crate::{Coordinators, Session};
use klamm_engine::group::{self, Answer};
use klamm_model::{ErrorCode, Operation, Resource};
use klamm_protocol::delete_groups::{DeletableGroupResult, Request, Response};

pub async fn answer(coordinators: &Coordinators, request: Request, session: &Session) -> Response {
    let mut named = HashSet::new();
    let names = request.groups_names.into_iter();
    let names = names.filter(|name| named.insert(name.clone()));
    let deleted = names.map(|group_id| async {
        let error_code = delete(coordinators, session, &group_id).await;
        DeletableGroupResult {
            group_id,
            error_code,
            error_message: None,
        }
    });
    Response {
        results: join_all(deleted).await,
        ..Default::default()
    }
}

async fn delete(coordinators: &Coordinators, session: &Session, group: &str) -> ErrorCode {
    if let Err(refusal) = session.require(Operation::Delete, Resource::group(group)) {
        return refusal.code;
    }
    let mut audited = match begin_deletion(coordinators, session, group, None).await {
        Ok(audited) => audited,
        Err(code) => return code,
    };
    let code = match queues::delete_state(coordinators, &group.into(), None).await {
        // A member that has joined since has begun a new group.
        Ok(()) => match delete_records(coordinators, group).await {
            ErrorCode::NonEmptyGroup => ErrorCode::None,
            code => code,
        },
        Err(ErrorCode::GroupIdNotFound | ErrorCode::InvalidGroupId) => {
            delete_records(coordinators, group).await
        }
        Err(code) => code,
    };
    audited.finish(code);
    code
}

async fn delete_records(coordinators: &Coordinators, group: &str) -> ErrorCode {
    let delete = group::Request::Delete(group.into());
    match coordinators.groups.ask_to_write(group, delete).await {
        Ok(Answer::Code(code)) | Err(code) => code,
        Ok(_) => ErrorCode::UnknownServerError,
    }
}
