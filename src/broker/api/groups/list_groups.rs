//! ListGroups: the groups whose coordinator is on this broker. Clients send it to all brokers.

use crate::{Coordinators, Session};
use klamm_engine::group::{self, Answer};
use klamm_model::{ErrorCode, Operation, Resource};
use klamm_protocol::list_groups::{ListedGroup, Request, Response};

pub async fn answer(coordinators: &Coordinators, request: Request, session: &Session) -> Response {
    let passes = |filter: &[String], value: &str| {
        filter.is_empty()
            || filter
                .iter()
                .any(|wanted| wanted.eq_ignore_ascii_case(value))
    };
    let may_describe = |resource: Resource<'_>| session.allows(Operation::Describe, resource);
    let sees_all = may_describe(Resource::CLUSTER);
    let mut response = Response::default();
    for answer in coordinators.groups.ask_all(group::Request::List).await {
        let listed = match answer {
            Ok(Answer::Listed(listed)) => listed,
            Ok(_) => Vec::new(),
            // The coordinator has just moved to another broker, with its groups.
            Err(ErrorCode::NotCoordinator) => Vec::new(),
            Err(code) => {
                response.error_code = code;
                Vec::new()
            }
        };
        let listed = listed.into_iter();
        let wanted = listed.filter(|group| {
            passes(&request.states_filter, group.state)
                && passes(&request.types_filter, group.protocol.name())
                && (sees_all || may_describe(Resource::group(group.group.as_str())))
        });
        response.groups.extend(wanted.map(|group| ListedGroup {
            group_id: group.group.to_string(),
            protocol_type: group.protocol_type.to_string(),
            group_state: group.state.to_owned(),
            group_type: group.protocol.name().to_owned(),
        }));
    }
    response
}
