//! Dynamic broker configs (KIP-226): those of a single broker, and the cluster-wide defaults.

use serde::{Deserialize, Serialize};

use super::alter_configs::{altered, difference, replaced, ConfigChange, Configs};
use super::config_catalogue::{BALANCE_MODE, CORDONED_LOG_DIRS};
use super::topic_config::check_one;
use super::{
    ConfigEntry, ConfigKey, ConfigKind, ConfigOrigin, ConfigSynonym, MetadataCommand,
    MetadataImage, MetadataLimits, Refusal, BROKER_CONFIG_KEYS,
};
use klamm_model::{BrokerId, ErrorCode};

/// A config from the broker's config file, under Kafka's name. It can't be changed while the broker runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StaticConfig {
    /// Kafka's name, even if the config file uses a different one.
    pub name: &'static str,
    /// Kafka's type, for DescribeConfigs.
    pub kind: ConfigKind,
    /// `None`: not set.
    pub value: Option<String>,
    /// The value if the file doesn't set one.
    pub default: Option<String>,
    /// A description for users, for DescribeConfigs.
    pub doc: &'static str,
}

/// Config changes of one broker or of the cluster-wide defaults. Either all or none take effect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BrokerConfigChanges {
    /// `None` for the cluster-wide defaults of all brokers.
    pub broker: Option<BrokerId>,
    /// Keyed by config name. Each name may occur only once.
    pub changes: Vec<(String, ConfigChange)>,
}

/// The complete dynamic configs of one broker, or the complete cluster-wide defaults.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewBrokerConfigs {
    /// `None` for the cluster-wide defaults of all brokers.
    pub broker: Option<BrokerId>,
    /// Keyed by config name. Each name may occur only once. Configs that aren't listed are reset to their defaults.
    pub configs: Vec<(String, Option<String>)>,
}

/// Changes some configs of a broker. Returns no commands if nothing changes.
pub fn alter_broker_configs(
    image: &MetadataImage,
    BrokerConfigChanges { broker, changes }: &BrokerConfigChanges,
    limits: &MetadataLimits,
) -> Result<Vec<MetadataCommand>, Refusal> {
    let now = find(image, *broker)?;
    let current =
        |configs: &Configs, key: &ConfigKey| configs.get(key.name).cloned().unwrap_or_default();
    let configs = altered(&now, changes, ConfigKey::find_of_broker, current)?;
    set_configs(*broker, &now, &configs, limits)
}

/// Sets exactly these configs of a broker. All others are reset to their defaults.
pub fn replace_broker_configs(
    image: &MetadataImage,
    NewBrokerConfigs { broker, configs }: &NewBrokerConfigs,
    limits: &MetadataLimits,
) -> Result<Vec<MetadataCommand>, Refusal> {
    let now = find(image, *broker)?;
    set_configs(*broker, &now, &replaced(configs)?, limits)
}

/// The dynamic configs of a broker, or the cluster-wide defaults. Refused if the broker isn't registered and has no
/// configs from an earlier registration.
fn find(image: &MetadataImage, broker: Option<BrokerId>) -> Result<Configs, Refusal> {
    let set = image.broker_configs.get(&broker);
    match (set, broker) {
        (None, Some(id)) if image.broker(id).is_none() => {
            let message = format!("No node with id {id} found.");
            Err(Refusal::new(ErrorCode::BrokerIdNotRegistered, message))
        }
        (set, _) => Ok(set.cloned().unwrap_or_default()),
    }
}

fn set_configs(
    broker: Option<BrokerId>,
    now: &Configs,
    configs: &Configs,
    limits: &MetadataLimits,
) -> Result<Vec<MetadataCommand>, Refusal> {
    let Some((set, removed)) = difference(now, configs) else {
        return Ok(Vec::new());
    };
    if broker.is_none() && set.contains_key(CORDONED_LOG_DIRS) {
        let message = format!("{CORDONED_LOG_DIRS} can only be set for a single broker.");
        return Err(Refusal::new(ErrorCode::InvalidRequest, message));
    }
    if broker.is_some() && set.contains_key(BALANCE_MODE) {
        let message = format!("{BALANCE_MODE} can only be set for all brokers together.");
        return Err(Refusal::new(ErrorCode::InvalidRequest, message));
    }
    for (name, value) in &set {
        check_one(name, value, ConfigKey::find_of_broker, limits)?;
    }
    Ok(vec![MetadataCommand::SetBrokerConfigs {
        broker,
        set,
        removed,
    }])
}

impl MetadataImage {
    /// The value that is set for this broker, or else the cluster-wide default. `None` if neither is set. An invalid
    /// value can only come from a later version, and counts as not set.
    pub fn broker_config(&self, broker: BrokerId, name: &str) -> Option<&str> {
        let mut set = self.broker_configs_set(Some(broker), name);
        set.next().map(|(value, _)| value)
    }

    /// Whether the broker is to get no new partitions.
    pub fn is_cordoned(&self, broker: BrokerId) -> bool {
        let directories = self.broker_config(broker, CORDONED_LOG_DIRS);
        directories.is_some_and(|it| it.contains('*'))
    }

    /// Whether the controller moves replicas and leaders by itself. `by_default` is from its config file.
    pub fn balances_itself(&self, by_default: bool) -> bool {
        let mode = self.broker_configs_set(None, BALANCE_MODE).next();
        match mode.map(|(mode, _)| mode.trim()) {
            Some("on") => true,
            Some("off") => false,
            _ => by_default && self.balances_by_default,
        }
    }

    /// The values of a config, the effective one first.
    fn broker_configs_set(
        &self,
        broker: Option<BrokerId>,
        name: &str,
    ) -> impl Iterator<Item = (&str, ConfigOrigin)> {
        let set = |broker: Option<BrokerId>| {
            let value = self.broker_configs.get(&broker)?.get(name)?;
            let key = ConfigKey::find_of_broker(name).ok()?;
            key.check(value).is_ok().then_some(value.as_str())
        };
        let own = broker.and_then(|broker| set(Some(broker)));
        let own = own.map(|value| (value, ConfigOrigin::Broker));
        let all = set(None).map(|value| (value, ConfigOrigin::AllBrokers));
        own.into_iter().chain(all)
    }

    /// All dynamic configs of a broker, by name.
    pub fn describe_broker_configs(&self, broker: BrokerId) -> Vec<ConfigEntry> {
        let entry = |key: &'static ConfigKey| {
            let set = self.broker_configs_set(Some(broker), key.name);
            let default = (key.default, ConfigOrigin::Default);
            entry(key, set.chain([default]))
        };
        BROKER_CONFIG_KEYS.iter().filter_map(entry).collect()
    }

    /// The cluster-wide defaults that are set.
    pub fn describe_configs_of_all_brokers(&self) -> Vec<ConfigEntry> {
        let entry = |key: &'static ConfigKey| entry(key, self.broker_configs_set(None, key.name));
        BROKER_CONFIG_KEYS.iter().filter_map(entry).collect()
    }
}

/// Describes a config. `None` if it has no value.
fn entry<'a>(
    key: &'static ConfigKey,
    values: impl Iterator<Item = (&'a str, ConfigOrigin)>,
) -> Option<ConfigEntry> {
    let synonyms = values.map(|(value, origin)| ConfigSynonym {
        name: key.name,
        value: value.to_owned(),
        origin,
    });
    let synonyms: Vec<ConfigSynonym> = synonyms.collect();
    let counts = synonyms.first()?;
    Some(ConfigEntry {
        key,
        value: counts.value.clone(),
        origin: counts.origin,
        synonyms,
    })
}
