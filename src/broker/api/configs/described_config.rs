//! Converts a config for DescribeConfigs and CreateTopics.

use klamm_engine::metadata::broker_configs::StaticConfig;
use klamm_engine::metadata::{ConfigEntry, ConfigKind};
use klamm_protocol::describe_configs::{
    ConfigSource, ConfigType, DescribeConfigsResourceResult, DescribeConfigsSynonym,
};

/// A config that only the config file can set.
pub fn describe_static(config: &StaticConfig) -> DescribeConfigsResourceResult {
    let StaticConfig { value, default, .. } = config;
    let set = (value.as_ref())
        .filter(|_| value != default)
        .map(|value| (value, ConfigSource::StaticBrokerConfig));
    let default = default
        .as_ref()
        .map(|value| (value, ConfigSource::DefaultConfig));
    let synonyms = set
        .into_iter()
        .chain(default)
        .map(|(value, source)| DescribeConfigsSynonym {
            name: config.name.to_owned(),
            value: Some(value.clone()),
            source: source as i8,
        });
    let synonyms: Vec<_> = synonyms.collect();
    DescribeConfigsResourceResult {
        name: config.name.to_owned(),
        value: value.clone(),
        read_only: true,
        config_source: (synonyms.first())
            .map_or(ConfigSource::DefaultConfig as i8, |counts| counts.source),
        is_sensitive: false,
        synonyms,
        config_type: config_type(config.kind),
        documentation: Some(config.doc.to_owned()),
    }
}

/// A config that can be changed while the broker runs.
pub fn describe_entry(entry: &ConfigEntry) -> DescribeConfigsResourceResult {
    let synonyms = entry.synonyms.iter().map(|synonym| DescribeConfigsSynonym {
        name: synonym.name.to_owned(),
        value: Some(synonym.value.clone()),
        source: synonym.origin as i8,
    });
    DescribeConfigsResourceResult {
        name: entry.key.name.to_owned(),
        value: Some(entry.value.clone()),
        read_only: false,
        config_source: entry.origin as i8,
        is_sensitive: false,
        synonyms: synonyms.collect(),
        config_type: config_type(entry.key.kind),
        documentation: Some(entry.key.documentation()),
    }
}

fn config_type(kind: ConfigKind) -> i8 {
    let kind = match kind {
        ConfigKind::String => ConfigType::String,
        ConfigKind::Short => ConfigType::Short,
        ConfigKind::Int => ConfigType::Int,
        ConfigKind::Long => ConfigType::Long,
        ConfigKind::Double => ConfigType::Double,
        ConfigKind::List => ConfigType::List,
        ConfigKind::Boolean => ConfigType::Boolean,
    };
    kind as i8
}
