//! Changes the configs of a topic: only some (IncrementalAlterConfigs, KIP-339), or all at once (AlterConfigs).

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::share_config::check_delay;
use super::sweep::{CHANGES_PER_PROPOSAL_MAX, Sweep, of_topic};
use super::tier_configs::check_tiering;
use super::topic_config::check_altered;
use super::valid_value::list_items;
use super::{
    BrokerDefaults, ConfigKey, ConfigKind, MetadataCommand, MetadataImage, MetadataLimits,
    Partition, Refusal, Topic, protection,
};
use klamm_model::{BrokerId, Collect, ErrorCode};

/// An operation on one config.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ConfigChange {
    /// Replaces the current value, if there is one.
    Set(String),
    /// Resets the config to its default.
    Delete,
    /// Adds the items that the list doesn't contain yet.
    Append(String),
    /// Removes items from a list.
    Subtract(String),
}

/// Config changes of one topic. Either all or none take effect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicConfigChanges {
    /// The name from the client's request. There may be no such topic.
    pub topic: String,
    /// Keyed by config name. Each name may occur only once.
    pub changes: Vec<(String, ConfigChange)>,
}

/// The complete configs of a topic. A name without a value is refused, as in Kafka.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewTopicConfigs {
    /// The name from the client's request. There may be no such topic.
    pub topic: String,
    /// Keyed by config name. Each name may occur only once. Configs that aren't listed are reset to their defaults.
    pub configs: Vec<(String, Option<String>)>,
}

/// Changes some configs of one topic. Returns no commands if nothing changes.
pub fn alter_topic_configs(
    image: &MetadataImage,
    TopicConfigChanges { topic, changes }: &TopicConfigChanges,
    defaults: &BrokerDefaults,
    limits: &MetadataLimits,
) -> Result<Vec<MetadataCommand>, Refusal> {
    let topic = find(image, topic)?;
    let inherited = defaults.for_topic(&topic.name, topic.id);
    let current = |configs: &Configs, key: &ConfigKey| {
        key.kind.written_again(inherited.inherited(key, configs))
    };
    let configs = altered(&topic.configs, changes, ConfigKey::find, current)?;
    set_configs(image, topic, configs, defaults, limits)
}

/// Sets exactly these configs of one topic. All others are reset to their defaults.
pub fn replace_topic_configs(
    image: &MetadataImage,
    NewTopicConfigs { topic, configs }: &NewTopicConfigs,
    defaults: &BrokerDefaults,
    limits: &MetadataLimits,
) -> Result<Vec<MetadataCommand>, Refusal> {
    let topic = find(image, topic)?;
    set_configs(image, topic, replaced(configs)?, defaults, limits)
}

fn find<'a>(image: &'a MetadataImage, topic: &str) -> Result<&'a Topic, Refusal> {
    let found = image.topic_by_name(topic).map(|topic| &**topic);
    found.ok_or_else(|| {
        let message = format!("The topic '{topic}' does not exist.");
        Refusal::new(ErrorCode::UnknownTopicOrPartition, message)
    })
}

/// The commands that set the topic's configs to `configs`. Empty if nothing changes.
///
/// Nothing is committed while replicas outside the ISR are eligible leaders. If a lower `min.insync.replicas` makes the
/// ISR large enough, the commands also remove the eligible leaders, so that the ISR can commit again. If unclean
/// elections are allowed now, partitions without a leader get one.
fn set_configs(
    image: &MetadataImage,
    topic: &Topic,
    configs: Configs,
    defaults: &BrokerDefaults,
    limits: &MetadataLimits,
) -> Result<Vec<MetadataCommand>, Refusal> {
    check_altered(&topic.configs, &configs, limits)?;
    check_delay(&configs, defaults)?;

    check_tiering(image, &topic.configs, &configs, defaults)?;
    if let Some(internal) = image.compacted_topic(topic.name.as_str()) {
        let inherited = defaults.for_topic(&topic.name, topic.id);
        protection::check_configs(internal, &topic.configs, &configs, &inherited)?;
    }
    let command = difference(&topic.configs, &configs).map(|(set, removed)| {
        MetadataCommand::SetTopicConfigs {
            id: topic.id,
            set,
            removed,
        }
    });
    let altered = Topic {
        configs,
        ..topic.clone()
    };
    let sweep = Sweep::new(image, defaults);
    let changes = sweep.changes(
        &altered,
        CHANGES_PER_PROPOSAL_MAX,
        &depends_on_configs,
        &|_| (),
    );
    Ok(command
        .into_iter()
        .chain(of_topic(topic, changes))
        .collect())
}

/// Whether other configs could give the partition a leader, or end its need for eligible leaders.
pub(super) fn depends_on_configs(partition: &Partition) -> bool {
    !partition.eligible_leaders.is_empty() || partition.leader == BrokerId::NONE
}

/// Config values by name.
pub(super) type Configs = BTreeMap<String, String>;

/// Applies the changes to `now`. `find` looks up a config by name, and `current` returns its effective value.
pub(super) fn altered(
    now: &Configs,
    changes: &[(String, ConfigChange)],
    find: fn(&str) -> Result<&'static ConfigKey, Refusal>,
    current: impl Fn(&Configs, &ConfigKey) -> String,
) -> Result<Configs, Refusal> {
    let mut configs = now.clone();
    let mut seen = BTreeSet::new();
    for (name, change) in changes {
        if !seen.insert(name) {
            return Err(twice(name));
        }
        let list = |operation: &str| -> Result<String, Refusal> {
            let key = find(name).ok();
            let key = key.filter(|key| key.kind == ConfigKind::List);
            let key = key.ok_or_else(|| {
                let message =
                    format!("Can't {operation} to key {name} because its type is not LIST.");
                Refusal::new(ErrorCode::InvalidConfig, message)
            })?;
            Ok(current(&configs, key))
        };
        let value = match change {
            ConfigChange::Set(value) => value.clone(),
            ConfigChange::Delete => {
                // Works for configs that aren't set, and for unknown ones: tools delete configs that another version
                // may have set.
                configs.remove(name);
                continue;
            }
            ConfigChange::Append(value) => {
                let now = list("APPEND")?;
                let mut items = list_items(&now);
                let is_new = |item: &&str| !list_items(&now).contains(item);
                items.extend(list_items(value).into_iter().filter(is_new));
                items.join(",")
            }
            ConfigChange::Subtract(value) => {
                let now = list("SUBTRACT")?;
                let taken = list_items(value);
                let mut items = list_items(&now);
                items.retain(|item| !taken.contains(item));
                items.join(",")
            }
        };
        configs.insert(name.clone(), value);
    }
    Ok(configs)
}

/// The configs that result from setting exactly these.
pub(super) fn replaced(configs: &[(String, Option<String>)]) -> Result<Configs, Refusal> {
    let mut set = BTreeMap::new();
    for (name, value) in configs {
        let value = value.clone().ok_or_else(|| {
            let message = format!("Null value not supported for : {name}");
            Refusal::new(ErrorCode::InvalidRequest, message)
        })?;
        if set.insert(name.clone(), value).is_some() {
            return Err(twice(name));
        }
    }
    Ok(set)
}

fn twice(name: &str) -> Refusal {
    let message = format!("The config {name} appears twice in the request.");
    Refusal::new(ErrorCode::InvalidRequest, message)
}

/// The configs to set and to remove to get from `now` to `wanted`. `None` if there is no difference.
pub(super) fn difference(now: &Configs, wanted: &Configs) -> Option<(Configs, BTreeSet<String>)> {
    let is_new = |(name, value): &(&String, &String)| now.get(*name) != Some(*value);
    let set = wanted.iter().filter(is_new);
    let set: Configs = set
        .map(|(name, value)| (name.clone(), value.clone()))
        .collect();
    let gone = now.keys().filter(|name| !wanted.contains_key(*name));
    let removed = gone.cloned().collect_set();
    (!set.is_empty() || !removed.is_empty()).then_some((set, removed))
}
