//! PrepareQueue: gives a new share group safe configs, on behalf of a caller that may only read.

use std::sync::Arc;

use crate::changes::change_one;
use crate::configs::config_resources::require_for_dead_letters;
use crate::{ApiContext, Session, with_error};
use klamm_engine::metadata::VERSION_OF_HOLDS;
use klamm_engine::metadata::alter_configs::ConfigChange;
use klamm_engine::metadata::change::Change;
use klamm_engine::metadata::group_configs::GroupConfigChanges;
use klamm_model::queue::{DEAD_LETTER_TOPIC_CONFIG, HOLD_CONFIG, safe_configs};
use klamm_model::{LeaderEpoch, Operation, Refusal, Resource};
use klamm_protocol::prepare_queue::{Request, Response};

pub async fn answer(context: &ApiContext, request: Request, session: &Session) -> Response {
    let response = prepare(context, request, session).await;
    response.unwrap_or_else(|refusal| with_error!(refusal, Response))
}

async fn prepare(
    context: &ApiContext,
    request: Request,
    session: &Session,
) -> Result<Response, Refusal> {
    session.require(Operation::Read, Resource::group(&request.group_id))?;
    session.require(Operation::Read, Resource::topic(&request.topic))?;
    let (cluster, group) = (&context.cluster, Arc::<str>::from(request.group_id));
    let image = cluster.controller.current_image().await?;
    let defaults = &context.replicas.settings.defaults;
    let is_unset = |name: &str| !image.group_configs(&group).contains_key(name);
    // During an upgrade, the other configs are better than none.
    let is_supported =
        |name: &str| name != HOLD_CONFIG || image.check_brokers_support(VERSION_OF_HOLDS).is_ok();
    let missing = safe_configs(&group)
        .into_iter()
        .filter(|(name, _)| is_unset(name) && is_supported(name));
    let changes = GroupConfigChanges {
        group: group.to_string(),
        changes: missing
            .map(|(name, value)| (name.into(), ConfigChange::Set(value)))
            .collect(),
    };
    if !changes.changes.is_empty() && !has_started(context, &group).await? {
        // Another name, or an existing topic, may belong to others.
        if is_unset(DEAD_LETTER_TOPIC_CONFIG)
            && !image.may_create_dead_letter_topic_of(&group, defaults)
        {
            require_for_dead_letters(cluster, session, &changes)?;
        }
        change_one(cluster, session, Change::AlterGroupConfigs(vec![changes])).await?;
    }
    let image = cluster.controller.latest_image();
    let config = image.share_config(&group, defaults);
    let check = |topic| {
        image
            .check_dead_letter_topic(topic, &context.replicas.defaults())
            .err()
    };
    let obstacle = config.dead_letter_topic.as_deref().and_then(check);
    Ok(Response {
        has_dead_letter_topic: config.dead_letter_topic.is_some(),
        allows_renewals: config.allows_renewals,
        delivery_limit: config.delivery_limit.into(),
        dead_letter_obstacle: obstacle.map(|refusal| refusal.message),
        ..Default::default()
    })
}

/// A reset gives a group its start, but only a fetch makes a leader claim the state.
async fn has_started(context: &ApiContext, group: &Arc<str>) -> Result<bool, Refusal> {
    let partitions = context.coordinators.shares.list(group).await?;
    Ok(partitions
        .iter()
        .any(|partition| partition.leader_epoch != LeaderEpoch::NONE))
}
