//! The values that a broker's configs have, and that topics and groups inherit.

use std::borrow::Cow;

use super::alter_configs::Configs;
use super::broker_catalogue::PLACEMENT_KEYS;
use super::config_catalogue::MIN_INSYNC_REPLICAS;
use super::group_configs::GROUP_CONFIG_KEYS;
use super::internal_topics::InternalTopic;
use super::topic_config::check_lags;
use super::{
    BROKER_CONFIG_KEYS, ConfigEntry, ConfigKey, ConfigOrigin, ConfigSynonym, MetadataImage,
    Refusal, TOPIC_CONFIG_KEYS,
};
use klamm_model::{BrokerId, Collect, ErrorCode, TopicId, TopicName};

/// The values from the config file that internal topics inherit. Others could make those topics lose or refuse the brokers' records.
const FOR_INTERNAL_TOPICS: &[&str] = &[
    "log.index.interval.bytes",
    "log.message.timestamp.type",
    "log.retention.bytes",
    "log.retention.ms",
    "log.roll.ms",
    "log.segment.bytes",
    "message.max.bytes",
];

/// The broker configs that are set: for this broker, for all brokers, and in the config file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BrokerDefaults {
    /// In that order, which is their precedence. All are valid.
    values: Vec<ConfigSynonym>,
}

impl BrokerDefaults {
    /// Takes the config file's values under Kafka's names, such as `log.retention.ms`, and checks them. A value that
    /// equals the default counts as not set.
    pub fn new<'a>(
        settings: impl IntoIterator<Item = (&'a str, String)>,
    ) -> Result<BrokerDefaults, Refusal> {
        let of_groups = Vec::from_iter(GROUP_CONFIG_KEYS.iter().filter_map(|it| it.on_broker()));
        let mut values = Vec::new();
        for (name, value) in settings {
            let mut keys = BROKER_CONFIG_KEYS.iter().chain(&of_groups);
            let key = keys.find(|key| key.name == name).ok_or_else(|| {
                let message = format!("Unknown broker config: {name}");
                Refusal::new(ErrorCode::InvalidConfig, message)
            })?;
            if PLACEMENT_KEYS.contains(key) {
                let message = format!("{name} can only be set with `klamm config set`");
                return Err(Refusal::new(ErrorCode::InvalidConfig, message));
            }
            key.check(&value)?;
            if value != key.default {
                values.push(ConfigSynonym::new(key, &value, ConfigOrigin::StaticBroker));
            }
        }
        let defaults = BrokerDefaults { values };
        check_lags(&Configs::new(), &defaults)?;
        Ok(defaults)
    }

    /// The config file's values, overridden by the dynamic configs in this image: those of all brokers, and those of
    /// `broker`. An invalid one can only come from a later version, and counts as not set.
    pub fn as_of(&self, image: &MetadataImage, broker: Option<BrokerId>) -> BrokerDefaults {
        let dynamic = image
            .broker_config_layers(broker)
            .flat_map(|(configs, origin)| {
                configs.iter().filter_map(move |(name, value)| {
                    let key = ConfigKey::find_of_broker(name).ok()?;
                    key.check(value).ok()?;
                    Some(ConfigSynonym::new(key, value, origin))
                })
            });
        let from_file = self.values.iter().filter(|it| is_from_file(it)).cloned();
        BrokerDefaults {
            values: dynamic.chain(from_file).collect(),
        }
    }

    /// What this topic inherits. Of the dynamic configs, an internal topic only gets `min.insync.replicas`.
    pub fn for_topic(&self, name: &TopicName, id: TopicId) -> Cow<'_, BrokerDefaults> {
        if InternalTopic::of(name.as_str(), id).is_none() {
            return Cow::Borrowed(self);
        }
        let mut inherited = self.clone();
        inherited.values.retain(|value| {
            value.name == MIN_INSYNC_REPLICAS
                || is_from_file(value) && FOR_INTERNAL_TOPICS.contains(&value.name)
        });
        Cow::Owned(inherited)
    }

    /// The configs of a topic that sets none.
    pub fn for_topics(&self) -> Configs {
        let inherited = |key: &ConfigKey| {
            (
                key.name.into(),
                self.value_or(key.broker_synonym, key.default).into(),
            )
        };
        TOPIC_CONFIG_KEYS.iter().map(inherited).collect_map()
    }

    /// Whether topics inherit the same values from both.
    pub(crate) fn is_same_for_topics(&self, other: &BrokerDefaults) -> bool {
        let none = Configs::new();
        let is_same = |key| self.inherited(key, &none) == other.inherited(key, &none);
        self == other || TOPIC_CONFIG_KEYS.iter().all(is_same)
    }

    /// The effective value of a dynamic broker config. `None` if there is no such config.
    pub fn value(&self, name: &str) -> Option<&str> {
        let key = ConfigKey::find_of_broker(name).ok()?;
        Some(self.value_or(name, key.default))
    }

    /// All dynamic broker configs, by name.
    pub fn describe(&self) -> impl Iterator<Item = ConfigEntry> + '_ {
        let entry = |key: &'static ConfigKey| {
            ConfigEntry::new(key, self.synonyms(key.name, key.default).collect())
        };
        BROKER_CONFIG_KEYS.iter().map(entry)
    }

    /// The value of a config for a topic or group whose own configs are `set`.
    pub(super) fn inherited<'a>(&'a self, key: &ConfigKey, set: &'a Configs) -> &'a str {
        own_value(key, set).unwrap_or_else(|| self.value_or(key.broker_synonym, key.default))
    }

    /// The same with its synonyms. `origin` is that of `set`.
    pub(super) fn describe_inherited(
        &self,
        key: &'static ConfigKey,
        set: &Configs,
        origin: ConfigOrigin,
    ) -> ConfigEntry {
        let own = own_value(key, set).map(|value| ConfigSynonym::new(key, value, origin));
        let mut synonyms = Vec::from_iter(own);
        if !key.broker_synonym.is_empty() {
            synonyms.extend(self.synonyms(key.broker_synonym, key.default));
        }
        ConfigEntry::new(key, synonyms)
    }

    pub(super) fn value_or<'a>(&'a self, name: &str, default: &'a str) -> &'a str {
        let set = self.values.iter().find(|it| it.name == name);
        set.map_or(default, |it| &it.value)
    }

    fn synonyms(
        &self,
        name: &'static str,
        default: &str,
    ) -> impl Iterator<Item = ConfigSynonym> + use<'_> {
        let set = self.values.iter().filter(move |it| it.name == name);
        set.cloned().chain([ConfigSynonym {
            name,
            value: default.to_owned(),
            origin: ConfigOrigin::Default,
        }])
    }
}

fn is_from_file(value: &ConfigSynonym) -> bool {
    value.origin == ConfigOrigin::StaticBroker
}

fn own_value<'a>(key: &ConfigKey, set: &'a Configs) -> Option<&'a str> {
    let value = set.get(key.name)?;
    key.counts(value).then_some(value)
}
