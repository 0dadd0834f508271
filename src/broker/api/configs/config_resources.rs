//! The common part of AlterConfigs and IncrementalAlterConfigs, and the rights on configs.

use std::collections::HashSet;
use std::time::Duration;

use super::loggers;
use crate::{ApiContext, Cluster, Session, change_valid, invalid};
use klamm_engine::metadata::alter_configs::ConfigChange;
use klamm_engine::metadata::change::{Change, Decided, Intent};
use klamm_engine::metadata::client_metrics::{SUBSCRIPTION_KEYS, SubscriptionChanges};
use klamm_engine::metadata::group_configs::{GROUP_CONFIG_KEYS, GroupConfigChanges};
use klamm_model::queue::DEAD_LETTER_TOPIC_CONFIG;
use klamm_model::{BrokerId, ErrorCode, Operation, Refusal, Resource};
use klamm_protocol::describe_configs::{RESOURCE_BROKER, RESOURCE_TOPIC};
use klamm_protocol::list_config_resources::{
    RESOURCE_BROKER_LOGGER, RESOURCE_CLIENT_METRICS, RESOURCE_GROUP,
};

/// The resource name for all brokers together.
pub const ALL_BROKERS: &str = "";
/// How long the answer waits for this node's replicas to get the new configs.
const EFFECT_WAIT_MAX: Duration = Duration::from_secs(5);

/// The requested change of a resource.
pub struct ResourceChange<'a, C> {
    pub resource_type: i8,
    pub name: &'a str,
    pub configs: Result<C, Refusal>,
}

/// The configs of one resource in a request.
pub trait Configs: Sized {
    fn change_topics(topics: Vec<(String, Self)>) -> Change;
    fn change_brokers(brokers: Vec<(Option<BrokerId>, Self)>) -> Change;
    /// The same as single changes, for a resource that has these configs.
    fn into_changes(self, known: &[&str]) -> Vec<(String, ConfigChange)>;
}

/// The source of a resource's result.
enum Outcome {
    Topic,
    Broker,
    Group,
    Subscription,
    Known(Result<(), Refusal>),
}

/// Changes each resource separately, and returns the results in order. The next request to this node finds them in effect.
pub async fn change<C: Configs>(
    context: &ApiContext,
    session: &Session,
    intent: Intent,
    resources: Vec<ResourceChange<'_, C>>,
) -> Vec<Decided> {
    let (cluster, mut seen) = (&context.cluster, HashSet::new());
    let names = resources.iter().map(|it| (it.resource_type, it.name));
    let repeated: HashSet<_> = names.filter(|resource| !seen.insert(*resource)).collect();
    let (mut topics, mut brokers, mut groups) = (Vec::new(), Vec::new(), Vec::new());
    let mut subscriptions = Vec::new();
    let mut outcomes = Vec::with_capacity(resources.len());
    for resource in resources {
        let (kind, name) = (resource.resource_type, resource.name);
        let configs = match repeated.contains(&(kind, name)) {
            true => Err(invalid("Each resource must appear at most once.")),
            false => resource.configs,
        };
        let configs = require(session, Operation::AlterConfigs, kind, name).and(configs);
        outcomes.push(match kind {
            RESOURCE_TOPIC => {
                topics.push(configs.map(|configs| (name.to_owned(), configs)));
                Outcome::Topic
            }
            RESOURCE_BROKER => {
                brokers.push(configs.and_then(|configs| Ok((broker(name)?, configs))));
                Outcome::Broker
            }
            RESOURCE_GROUP => {
                let changes = configs.and_then(|configs| group_changes(name, configs));
                groups.push(
                    changes.and_then(|it| {
                        require_for_dead_letters(cluster, session, &it).map(|()| it)
                    }),
                );
                Outcome::Group
            }
            RESOURCE_CLIENT_METRICS => {
                subscriptions.push(configs.map(|configs| SubscriptionChanges {
                    name: name.to_owned(),
                    changes: configs.into_changes(&SUBSCRIPTION_KEYS.map(|key| key.name)),
                }));
                Outcome::Subscription
            }
            _ => Outcome::Known(configs.and_then(|configs| {
                let changes = configs.into_changes(&[]);
                match kind {
                    RESOURCE_BROKER_LOGGER => {
                        loggers::alter(cluster.node, session, intent, name, &changes)
                    }
                    other => Err(invalid(format!("Unknown resource type {other}"))),
                }
            })),
        });
    }
    // Log levels have changed already, and their events must be saved too.
    session.guard.security().audit.saved().await;
    let topics = change_valid(cluster, session, intent, topics, C::change_topics).await;
    let brokers = change_valid(cluster, session, intent, brokers, C::change_brokers).await;
    let groups = change_valid(cluster, session, intent, groups, Change::AlterGroupConfigs).await;
    let subscriptions = change_valid(
        cluster,
        session,
        intent,
        subscriptions,
        Change::AlterMetricsSubscriptions,
    )
    .await;
    let in_effect = (context.replicas.partitions).reached(cluster.image().version());
    let _ = tokio::time::timeout(EFFECT_WAIT_MAX, in_effect).await;
    let [mut topics, mut brokers, mut groups, mut subscriptions] =
        [topics, brokers, groups, subscriptions].map(Vec::into_iter);
    let decided = outcomes.into_iter().map(|outcome| {
        let decided = match outcome {
            Outcome::Topic => topics.next(),
            Outcome::Broker => brokers.next(),
            Outcome::Group => groups.next(),
            Outcome::Subscription => subscriptions.next(),
            Outcome::Known(result) => Some(result.map(|()| Vec::new())),
        };
        decided.unwrap_or_else(|| Err(ErrorCode::UnknownServerError.into()))
    });
    decided.collect()
}

/// Fails if the caller may not do this to the configs of a resource.
pub fn require(
    session: &Session,
    operation: Operation,
    resource_type: i8,
    name: &str,
) -> Result<(), Refusal> {
    let resource = match resource_type {
        RESOURCE_TOPIC => Resource::topic(name),
        RESOURCE_GROUP => Resource::group(name),
        RESOURCE_BROKER | RESOURCE_BROKER_LOGGER | RESOURCE_CLIENT_METRICS => Resource::CLUSTER,
        // It has no configs, and is refused for everybody.
        _ => return Ok(()),
    };
    session.require(operation, resource)
}

/// Checks the configs of a resource. Each comes with a flag: whether it has the value that it needs.
pub fn check_configs<'a>(
    configs: impl Iterator<Item = (&'a str, bool)> + Clone,
) -> Result<(), Refusal> {
    let mut seen = HashSet::new();
    if !configs.clone().all(|(name, _)| seen.insert(name)) {
        return Err(invalid("Error due to duplicate config keys"));
    }
    let lacking = configs.filter(|(_, has_value)| !has_value);
    let lacking: Vec<&str> = lacking.map(|(name, _)| name).collect();
    if lacking.is_empty() {
        return Ok(());
    }
    let names = lacking.join(", ");
    Err(invalid(format!("Null value not supported for : {names}")))
}

fn group_changes(group: &str, configs: impl Configs) -> Result<GroupConfigChanges, Refusal> {
    if group.is_empty() {
        return Err(invalid("Default group resources are not allowed."));
    }
    Ok(GroupConfigChanges {
        group: group.to_owned(),
        changes: configs.into_changes(&Vec::from_iter(
            GROUP_CONFIG_KEYS.iter().map(|key| key.name),
        )),
    })
}

/// The brokers write dead letters with their own rights, so whoever chooses the topic needs those.
pub fn require_for_dead_letters(
    cluster: &Cluster,
    session: &Session,
    group: &GroupConfigChanges,
) -> Result<(), Refusal> {
    let topic = match group
        .changes
        .iter()
        .find(|(name, _)| name == DEAD_LETTER_TOPIC_CONFIG)
    {
        Some((_, ConfigChange::Set(topic))) if !topic.trim().is_empty() => topic.trim(),
        _ => return Ok(()),
    };
    session.require(Operation::Write, Resource::topic(topic))?;
    match cluster.image().topic_by_name(topic) {
        Some(_) => Ok(()),
        None => session.guard.require_unless(
            Operation::Create,
            Operation::Create,
            Resource::topic(topic),
        ),
    }
}

/// Parses a broker's id. `None` stands for all brokers.
fn broker(name: &str) -> Result<Option<BrokerId>, Refusal> {
    if name == ALL_BROKERS {
        return Ok(None);
    }
    match name.parse::<i32>() {
        Ok(id) if id >= 0 => Ok(Some(BrokerId(id))),
        Ok(_) => Err(invalid("Invalid negative broker ID.")),
        Err(_) => Err(invalid(format!(
            "Node id must be an integer, but it is: {name}"
        ))),
    }
}
