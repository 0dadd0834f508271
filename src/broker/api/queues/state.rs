//! Steps that need both a share group's coordinator, which has its members, and its share coordinator, which has its state.

use std::sync::Arc;

use crate::{ApiContext, Coordinators, invalid};
use klamm_engine::group;
use klamm_engine::metadata::VERSION_OF_QUEUES;
use klamm_engine::share::{Answer, Mark, Operation};
use klamm_model::{ErrorCode, Refusal, SHARE_STATE_TOPIC, TopicId};

/// Creates `__share_group_state`, by which all nodes agree that there may be share groups.
pub async fn enable_share_groups(context: &ApiContext) -> Result<(), Refusal> {
    let unavailable =
        |it: Refusal| Refusal::new(ErrorCode::CoordinatorNotAvailable, it.to_string());
    context
        .ensure_internal_topic(SHARE_STATE_TOPIC)
        .await
        .map_err(unavailable)?;
    let image = context.cluster.image();
    match image.topic_by_name(SHARE_STATE_TOPIC) {
        None => Err(ErrorCode::CoordinatorNotAvailable.into()),
        Some(_) if image.metadata_version() >= VERSION_OF_QUEUES => Ok(()),
        Some(_) => Err(invalid(
            "an ordinary topic named __share_group_state prevents share groups: delete it",
        )),
    }
}

/// Changes the state of a group that has no members. The group is created if it doesn't exist.
pub async fn change_while_empty(
    coordinators: &Coordinators,
    id: &Arc<str>,
    change: impl FnOnce(Mark) -> Operation,
) -> Result<(), ErrorCode> {
    let Answer::Mark(mark) = coordinators.shares.ask(id, Operation::Mark).await? else {
        return Err(ErrorCode::UnknownServerError);
    };
    let confirm = group::Request::ConfirmEmptyShare(group::GroupId(id.clone()));
    match coordinators.groups.ask_to_write(id, confirm).await? {
        group::Answer::Code(ErrorCode::None) => {
            coordinators.shares.ask(id, change(mark)).await.map(drop)
        }
        group::Answer::Code(code) => Err(code),
        _ => Err(ErrorCode::UnknownServerError),
    }
}

/// Deletes a share group's state of these topics, or of all. GROUP_ID_NOT_FOUND if there is no such share group.
pub async fn delete_state(
    coordinators: &Coordinators,
    id: &Arc<str>,
    topics: Option<Vec<TopicId>>,
) -> Result<(), ErrorCode> {
    let describe = group::Request::DescribeShare(group::GroupId(id.clone()));
    match coordinators.groups.ask(id, describe).await? {
        group::Answer::ConsumersDescribed(Err(code)) => Err(code),
        group::Answer::ConsumersDescribed(Ok(it)) if !it.members.is_empty() => {
            Err(ErrorCode::NonEmptyGroup)
        }
        _ if coordinators
            .cluster
            .image()
            .topic_by_name(SHARE_STATE_TOPIC)
            .is_none() =>
        {
            Ok(())
        }
        _ => change_while_empty(coordinators, id, |mark| Operation::Delete(mark, topics)).await,
    }
}
