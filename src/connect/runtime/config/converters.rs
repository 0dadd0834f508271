//! `key.converter`, `value.converter` and `header.converter`, each with the keys below it.

use klamm_connect::config::with_prefix;
use klamm_connect::{Config, ConfigError, Key, Plugin};
use klamm_converters::{CONVERTERS, Converter, Environment, Part};

use super::nulls::REPLACE;
use super::plugins::collect;
use crate::task::Converters;

const JSON: &str = "org.apache.kafka.connect.json.JsonConverter";
const SIMPLE_HEADERS: &str = "org.apache.kafka.connect.storage.SimpleHeaderConverter";
/// Chooses among the installed versions of a class in Java.
const VERSION: Key = Key::ignored("plugin.version");
/// How the keys for a registry's login begin. Configs often keep them for a converter that uses no registry.
const REGISTRY_LOGIN: [&str; 3] = [
    "basic.auth.",
    "schema.registry.basic.auth.",
    "schema.registry.ssl.",
];

/// The keys that name the classes. Their defaults are those of the worker properties that Kafka ships.
static CLASSES: [(Key, Part); 3] = [
    (
        Key::string("key.converter", "The class that converts the keys.").default(JSON),
        Part::Key,
    ),
    (
        Key::string("value.converter", "The class that converts the values.").default(JSON),
        Part::Value,
    ),
    (
        Key::string("header.converter", "The class that converts the headers.")
            .default(SIMPLE_HEADERS),
        Part::Header,
    ),
];

/// Whether this key of a config is for a converter.
pub fn owns(key: &str) -> bool {
    let mut rests = CLASSES
        .iter()
        .filter_map(|(class, _)| key.strip_prefix(class.name));
    rests.any(|rest| rest.is_empty() || rest.starts_with('.'))
}

/// The converters for keys, values and headers.
#[derive(Clone)]
pub struct ConverterConfigs(Vec<ConverterConfig>);

#[derive(Clone)]
struct ConverterConfig {
    /// The key that names the class.
    key: &'static Key,
    part: Part,
    plugin: &'static Plugin,
    /// Whether a config has chosen the class.
    is_named: bool,
    /// Without the prefix.
    config: Config,
}

impl ConverterConfigs {
    /// The defaults of a node. A converter's keys needn't come with its class here.
    pub(super) fn of_node(config: &Config) -> Result<ConverterConfigs, Vec<ConfigError>> {
        let unknown = config.keys().filter(|key| !owns(key));
        let message = "must begin with key.converter, value.converter or header.converter";
        let mut errors: Vec<_> = unknown.map(|key| ConfigError::new(key, message)).collect();
        let converters = CLASSES.iter().filter_map(|(key, part)| {
            let class = class_in(config, key).or(key.default)?;
            collect(&mut errors, ConverterConfig::new(key, *part, class, config))
        });
        let converters = ConverterConfigs(converters.collect());
        errors.is_empty().then_some(converters).ok_or(errors)
    }

    /// Lets a value converter that nobody has chosen keep nulls, unless the node's or the connector's config says otherwise.
    pub(super) fn keep_nulls(&mut self, config: &Config) {
        for it in self
            .0
            .iter_mut()
            .filter(|it| matches!(it.part, Part::Value) && !it.is_named)
        {
            let replaces = keys_below(config, it.key)
                .get(REPLACE)
                .is_some_and(|it| it.trim() == "true");
            it.config
                .entry(REPLACE.into())
                .or_insert(replaces.to_string());
        }
    }

    /// Lets Protobuf have nulls, unless the config chooses how.
    pub(super) fn allow_nulls(&mut self) {
        const KEYS: [&str; 2] = ["optional.for.nullables", "wrapper.for.nullables"];
        for converter in self
            .0
            .iter_mut()
            .filter(|converter| converter.plugin.key(KEYS[0]).is_some())
        {
            if !KEYS.iter().any(|key| converter.config.contains_key(*key)) {
                converter.config.insert(KEYS[0].into(), "true".into());
            }
        }
    }

    /// The keys of the value converter that aren't set.
    pub(super) fn unset_value_keys(&self) -> impl Iterator<Item = &'static Key> + '_ {
        let of_values = self.0.iter().filter(|it| matches!(it.part, Part::Value));
        of_values.flat_map(|it| {
            it.plugin
                .keys
                .iter()
                .filter(|key| !it.config.contains_key(key.name))
        })
    }

    /// The converters that a connector's config names, and these for the rest.
    pub(super) fn overridden_by(
        &self,
        config: &Config,
    ) -> Result<ConverterConfigs, Vec<ConfigError>> {
        let mut errors = Vec::new();
        let converters = self.0.iter().filter_map(|default| {
            let chosen = match class_in(config, default.key) {
                Some(class) => ConverterConfig::new(default.key, default.part, class, config),
                None => default.check_unchanged(config).map(|()| default.clone()),
            };
            collect(&mut errors, chosen)
        });
        let converters = ConverterConfigs(converters.collect());
        errors.is_empty().then_some(converters).ok_or(errors)
    }

    /// The keys of the converters that a connector's config names, or else of these.
    pub(super) fn keys(&self, config: &Config) -> Vec<(String, &'static Key)> {
        let mut keys = Vec::new();
        for default in &self.0 {
            let plugin = class_in(config, default.key).map_or(Some(default.plugin), find);
            let below = plugin
                .iter()
                .flat_map(|plugin| plugin.keys)
                .chain([&VERSION]);
            keys.push((default.key.name.to_owned(), default.key));
            keys.extend(below.map(|key| (format!("{}.{}", default.key.name, key.name), key)));
        }
        keys
    }

    /// The converters of one task.
    pub fn create(&self, environment: &Environment) -> Result<Converters, Vec<ConfigError>> {
        let mut errors = Vec::new();
        let created =
            [0, 1, 2].map(|index| collect(&mut errors, self.0[index].create(environment)));
        match created {
            [Some(key), Some(value), Some(header)] => Ok(Converters { key, value, header }),
            _ => Err(errors),
        }
    }
}

impl ConverterConfig {
    fn new(
        key: &'static Key,
        part: Part,
        class: &str,
        whole: &Config,
    ) -> Result<ConverterConfig, Vec<ConfigError>> {
        let plugin = find(class).ok_or_else(|| {
            let classes: Vec<_> = CONVERTERS.iter().map(|plugin| plugin.class).collect();
            vec![ConfigError::new(
                key.name,
                format!("must be one of: {}", classes.join(", ")),
            )]
        })?;
        let mut config = keys_below(whole, key);
        if plugin.key("basic.auth.user.info").is_none() {
            config.retain(|name, _| !REGISTRY_LOGIN.iter().any(|it| name.starts_with(it)));
        }
        plugin
            .settings(&config)
            .map_err(|errors| below(key, errors))?;
        Ok(ConverterConfig {
            key,
            part,
            plugin,
            is_named: class_in(whole, key).is_some(),
            config,
        })
    }

    /// Kafka Connect ignores the keys of a converter whose class the config doesn't name. So one that would change this
    /// converter is refused: it would act here, but not there.
    fn check_unchanged(&self, whole: &Config) -> Result<(), Vec<ConfigError>> {
        let changed = keys_below(whole, self.key)
            .into_iter()
            .filter(|(name, value)| {
                let default = || self.plugin.key(name)?.default;
                self.config.get(name).map(String::as_str).or_else(default)
                    != Some(value.trim_ascii())
            });
        let message = format!(
            "has no effect unless {} is set too, for example to {}",
            self.key.name, self.plugin.class
        );
        let errors: Vec<_> = changed
            .map(|(name, _)| ConfigError::new(name, &message))
            .collect();
        errors
            .is_empty()
            .then_some(())
            .ok_or_else(|| below(self.key, errors))
    }

    fn create(&self, environment: &Environment) -> Result<Converter, Vec<ConfigError>> {
        let created = Converter::new(self.plugin.class, &self.config, self.part, environment);
        created.map_err(|errors| below(self.key, errors))
    }
}

fn find(class: &str) -> Option<&'static Plugin> {
    CONVERTERS.iter().find(|plugin| plugin.is_named(class))
}

fn class_in<'a>(config: &'a Config, key: &Key) -> Option<&'a str> {
    Some(config.get(key.name)?.trim_ascii()).filter(|class| !class.is_empty())
}

fn keys_below(whole: &Config, key: &Key) -> Config {
    let mut config = with_prefix(whole, &format!("{}.", key.name));
    config.remove(VERSION.name);
    config
}

/// Gives the errors their full keys. One without a key is about the class.
fn below(key: &Key, errors: Vec<ConfigError>) -> Vec<ConfigError> {
    let prefixed = errors.into_iter().map(|error| match error.key.is_empty() {
        true => error.below(key.name),
        false => error.below(&format!("{}.", key.name)),
    });
    prefixed.collect()
}
