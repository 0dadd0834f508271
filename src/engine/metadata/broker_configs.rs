//! Dynamic broker configs (KIP-226): those of a single broker, and the cluster-wide defaults.

use serde::{Deserialize, Serialize};

use super::alter_configs::{
    ConfigChange, Configs, altered, depends_on_configs, difference, replaced,
};
use super::broker_catalogue::{BALANCE_MODE, CORDONED_LOG_DIRS, DEFAULT_REPLICATION_FACTOR};
use super::config_catalogue::MIN_INSYNC_REPLICAS;
use super::group_configs::is_newer_group_config;
use super::sweep::Sweep;
use super::topic_config::{check_lags, check_one};
use super::{
    BrokerDefaults, ConfigEntry, ConfigKey, ConfigKind, ConfigOrigin, MetadataCommand,
    MetadataImage, MetadataLimits, Refusal,
};
use klamm_model::{BrokerId, ErrorCode};

/// The controller and all replicas of a partition must agree on these. Otherwise a change of its leader could lose
/// records that its configs, as another broker describes them, would keep.
const CLUSTER_WIDE: &[&str] = &[
    BALANCE_MODE,
    DEFAULT_REPLICATION_FACTOR,
    "log.cleaner.delete.retention.ms",
    "log.cleaner.min.compaction.lag.ms",
    "log.cleanup.policy",
    "log.retention.bytes",
    "log.retention.ms",
    MIN_INSYNC_REPLICAS,
    "unclean.leader.election.enable",
];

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
    defaults: &BrokerDefaults,
    limits: &MetadataLimits,
) -> Result<Vec<MetadataCommand>, Refusal> {
    let now = find(image, *broker)?;
    let effective = defaults.as_of(image, *broker);
    let current =
        |_: &Configs, key: &ConfigKey| effective.value(key.name).unwrap_or_default().to_owned();
    let configs = altered(&now, changes, ConfigKey::find_of_broker, current)?;
    set_configs(image, *broker, &configs, defaults, limits)
}

/// Sets exactly these configs of a broker. All others are reset to their defaults.
pub fn replace_broker_configs(
    image: &MetadataImage,
    NewBrokerConfigs { broker, configs }: &NewBrokerConfigs,
    defaults: &BrokerDefaults,
    limits: &MetadataLimits,
) -> Result<Vec<MetadataCommand>, Refusal> {
    set_configs(image, *broker, &replaced(configs)?, defaults, limits)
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

/// The commands that set the configs to `configs`. As for a topic's configs, they also change the partitions that a new
/// `min.insync.replicas` or unclean elections affect.
fn set_configs(
    image: &MetadataImage,
    broker: Option<BrokerId>,
    configs: &Configs,
    defaults: &BrokerDefaults,
    limits: &MetadataLimits,
) -> Result<Vec<MetadataCommand>, Refusal> {
    let (mut commands, mut altered) = (Vec::new(), image.clone());
    if let Some((set, removed)) = difference(&find(image, broker)?, configs) {
        for (name, value) in &set {
            check(broker, name, value, limits)?;
        }
        let sets_lag = set.keys().any(|name| name.ends_with(".compaction.lag.ms"));
        let command = MetadataCommand::SetBrokerConfigs {
            broker,
            set,
            removed,
        };
        altered.replay(&command);
        commands.push(command);
        if sets_lag {
            check_lags(&Configs::new(), &defaults.as_of(&altered, broker))?;
        }
    }
    if broker.is_none() {
        let defaults = defaults.as_of(&altered, None);
        commands.extend(Sweep::new(image, &defaults).run(depends_on_configs, |_| ()));
    }
    Ok(commands)
}

fn check(
    broker: Option<BrokerId>,
    name: &str,
    value: &str,
    limits: &MetadataLimits,
) -> Result<(), Refusal> {
    let only_for = |whom| {
        let message = format!("{name} can only be set for {whom}.");
        Err(Refusal::new(ErrorCode::InvalidRequest, message))
    };
    check_one(name, value, ConfigKey::find_of_broker, limits)?;
    match broker {
        None if name == CORDONED_LOG_DIRS => only_for("a single broker"),
        Some(_) if CLUSTER_WIDE.contains(&name) || is_newer_group_config(name) => {
            only_for("all brokers together")
        }
        _ => Ok(()),
    }
}

impl MetadataImage {
    /// The value that is set for this broker, or else the cluster-wide default. `None` if neither is set. An invalid
    /// value can only come from a later version, and counts as not set.
    pub fn broker_config(&self, broker: BrokerId, name: &str) -> Option<&str> {
        self.dynamic_value(Some(broker), name)
    }

    /// Whether the broker is to get no new partitions.
    pub fn is_cordoned(&self, broker: BrokerId) -> bool {
        let directories = self.broker_config(broker, CORDONED_LOG_DIRS);
        directories.is_some_and(|it| it.contains('*'))
    }

    /// Whether the controller moves replicas and leaders by itself. `by_default` is from its config file.
    pub fn balances_itself(&self, by_default: bool) -> bool {
        match self.dynamic_value(None, BALANCE_MODE).map(str::trim) {
            Some("on") => true,
            Some("off") => false,
            _ => by_default && self.balances_by_default,
        }
    }

    /// The replication factor of new topics, if it was set at run time.
    pub fn default_replication_factor(&self) -> Option<i16> {
        self.dynamic_value(None, DEFAULT_REPLICATION_FACTOR)?
            .trim()
            .parse()
            .ok()
    }

    /// The configs that are set for exactly this broker, or for all brokers.
    pub fn broker_configs(&self, broker: Option<BrokerId>) -> Option<&Configs> {
        self.broker_configs.get(&broker)
    }

    /// The cluster-wide defaults that are set.
    pub fn describe_configs_of_all_brokers(&self) -> Vec<ConfigEntry> {
        let mut entries = Vec::from_iter(BrokerDefaults::default().as_of(self, None).describe());
        entries.retain_mut(|entry| {
            entry.synonyms.truncate(1);
            entry.origin == ConfigOrigin::AllBrokers
        });
        entries
    }

    /// The configs of this broker, and then those of all brokers.
    pub(super) fn broker_config_layers(
        &self,
        broker: Option<BrokerId>,
    ) -> impl Iterator<Item = (&Configs, ConfigOrigin)> {
        let own = broker.and(self.broker_configs(broker));
        let own = own.map(|configs| (configs, ConfigOrigin::Broker));
        let all = self
            .broker_configs(None)
            .map(|configs| (configs, ConfigOrigin::AllBrokers));
        own.into_iter().chain(all)
    }

    pub(super) fn dynamic_value(&self, broker: Option<BrokerId>, name: &str) -> Option<&str> {
        self.broker_config_layers(broker).find_map(|(configs, _)| {
            let value = configs.get(name)?;
            ConfigKey::find_of_broker(name).ok()?.check(value).ok()?;
            Some(value.as_str())
        })
    }
}
