//! The value of a config, and where it comes from.

use super::ConfigKey;

/// The source of a config value. The numbers are those of Kafka's `ConfigSource`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(i8)]
pub enum ConfigOrigin {
    /// Set for the topic.
    Topic = 1,
    /// Set dynamically for the broker.
    Broker = 2,
    /// Set dynamically for all brokers.
    AllBrokers = 3,
    /// Set in the broker's config file.
    StaticBroker = 4,
    /// Not set anywhere.
    Default = 5,
    /// Set for the subscription to client metrics.
    MetricsSubscription = 7,
    /// Set for the group.
    Group = 8,
}

/// One config, as described by DescribeConfigs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigEntry {
    /// The config's entry in the catalogue.
    pub key: &'static ConfigKey,
    /// The effective value.
    pub value: String,
    /// The source of `value`.
    pub origin: ConfigOrigin,
    /// All values of this config. The effective one is first.
    pub synonyms: Vec<ConfigSynonym>,
}

/// A value of a config at one of its sources.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigSynonym {
    /// The name of the config at this source. Topics and brokers may use different names.
    pub name: &'static str,
    /// The value at this source. It is effective only if this is the first synonym.
    pub value: String,
    /// The source of this value.
    pub origin: ConfigOrigin,
}

impl ConfigEntry {
    /// `synonyms` are in the order of their precedence.
    pub(super) fn new(key: &'static ConfigKey, synonyms: Vec<ConfigSynonym>) -> ConfigEntry {
        let effective = synonyms.first();
        ConfigEntry {
            key,
            value: effective.map_or(key.default, |it| &it.value).to_owned(),
            origin: effective.map_or(ConfigOrigin::Default, |it| it.origin),
            synonyms,
        }
    }
}

impl ConfigSynonym {
    /// A valid value that is set for `key`.
    pub(super) fn new(key: &ConfigKey, value: &str, origin: ConfigOrigin) -> ConfigSynonym {
        ConfigSynonym {
            name: key.name,
            value: key.kind.written_again(value),
            origin,
        }
    }
}
