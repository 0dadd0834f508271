//! [`Plugins`]: finds the owner of each key of a config, and lets it check its keys.

use std::collections::BTreeMap;

use klamm_connect::{Config, ConfigError, Connector, Direction, Key, Plugin, Settings, Usage};
use klamm_model::TopicName;
use klamm_transforms::Chain;

use super::keys::{CLASS, COMMON, NAME, SINK, SOURCE};
use super::unused::{Unused, is_tolerated};
use super::{
    ConnectorConfig, ConverterConfigs, ErrorPolicy, Role, SinkConfig, SourceConfig, converters,
    nulls,
};

/// The key in which most sources name their topic.
const TOPIC: &str = "topic";
/// Stands for the declaration of a key that is [`Unused::Harmless`].
static HARMLESS: Key = Key::ignored("");

/// The connectors of a node, and its default converters.
pub struct Plugins {
    /// What `connector.class` can name.
    pub connectors: &'static [&'static Connector],
    defaults: ConverterConfigs,
}

/// The keys of a config by who checks them. A connector may declare one of Kafka Connect's keys too, and then both do.
#[derive(Default)]
struct Parts {
    common: Config,
    of_role: Config,
    transforms: Config,
    own: Config,
    unused: BTreeMap<Unused, Vec<String>>,
}

impl Plugins {
    /// All connectors. `defaults` has `key.converter`, `value.converter`, `header.converter` and their keys, as the
    /// properties of a worker do. Those that it lacks are the ones that Kafka ships.
    pub fn new(defaults: Config) -> Result<Plugins, Vec<ConfigError>> {
        Ok(Plugins {
            connectors: klamm_connectors::CONNECTORS,
            defaults: ConverterConfigs::of_node(&defaults)?,
        })
    }

    /// The connector with this class name or alias.
    pub fn connector(&self, class: &str) -> Option<&'static Connector> {
        let mut connectors = self.connectors.iter().copied();
        connectors.find(|connector| connector.plugin.is_named(class))
    }

    /// The keys that this config can have, under their full names. The first that matches a name applies. The config needn't
    /// be valid.
    pub fn keys(&self, config: &Config) -> Vec<(String, &'static Key)> {
        let named = |plugin: &Plugin| plugin.keys.iter().map(|key| (key.name.to_owned(), key));
        let mut keys: Vec<_> = named(&COMMON).collect();
        keys.extend(self.defaults.keys(config));
        keys.extend(klamm_transforms::keys(config));
        if let Some(connector) = config.get(CLASS).and_then(|class| self.connector(class)) {
            let is_runtimes = |name: &str| {
                [&COMMON, keys_of_role(connector)]
                    .iter()
                    .any(|it| it.key(name).is_some())
            };
            // These come before the wildcards, which would hide them.
            let is_harmless = |(key, value): &(&String, &String)| {
                unused(connector, key, value) == Some(Unused::Harmless)
            };
            keys.extend(
                config
                    .iter()
                    .filter(is_harmless)
                    .map(|(key, _)| (key.clone(), &HARMLESS))
                    .filter(|(key, _)| !key.ends_with('*')),
            );
            keys.extend(named(keys_of_role(connector)));
            keys.extend(named(&connector.plugin).filter(|(name, _)| !is_runtimes(name)));
        }
        keys
    }

    /// Checks a config whose `${…}` are resolved.
    pub fn parse(&self, config: &Config) -> Result<ConnectorConfig, Vec<ConfigError>> {
        let connector = self.connector_of(config).map_err(|error| vec![error])?;
        let parts = Parts::new(config, connector);
        let mut errors = Vec::new();
        let common = collect(&mut errors, check(&COMMON, &parts.common));
        let of_role = collect(&mut errors, check(keys_of_role(connector), &parts.of_role));
        let role = of_role.as_ref().and_then(|keys| {
            let name = config.get(NAME).map_or("", |name| name.trim_ascii());
            collect(&mut errors, role(name, connector, keys))
        });
        let (mut defaults, has_events) = (
            self.defaults.clone(),
            nulls::has_change_events(connector, &parts.transforms),
        );
        if has_events || nulls::writes_to_other_system(connector) {
            defaults.keep_nulls(config);
        }
        let is_exact = (config.get(nulls::EXACT))
            .is_some_and(|value| value.trim().eq_ignore_ascii_case("true"));
        let mut converters = collect(&mut errors, defaults.overridden_by(config));
        converters
            .iter_mut()
            .filter(|_| is_exact)
            .for_each(ConverterConfigs::allow_nulls);
        let chain = collect(&mut errors, Chain::new(&parts.transforms));
        let settings = collect(&mut errors, check_own(connector, &parts.own));
        let (
            Some(common),
            Some(of_role),
            Some(mut role),
            Some(converters),
            Some(_),
            Some(settings),
        ) = (common, of_role, role, converters, chain, settings)
        else {
            return Err(errors);
        };
        // A transform may route the records elsewhere.
        if matches!(role, Role::Source(_))
            && parts.transforms.is_empty()
            && let Some(Err(error)) = parts
                .own
                .get(TOPIC)
                .map(|it| it.trim().parse::<TopicName>())
        {
            return Err(vec![ConfigError::new(TOPIC, error)]);
        }
        if let Role::Sink(sink) = &mut role {
            sink.add_reporter(common.text(NAME), &settings)
                .map_err(|error| vec![error])?;
        }
        let tasks_max = common.integer("tasks.max");
        let (tasks, client_id) = match &role {
            Role::Source(source) => (
                source.factory.tasks(&settings).clamp(1, tasks_max),
                "producer.override.client.id",
            ),
            Role::Sink(_) => (tasks_max, "consumer.override.client.id"),
        };
        Ok(ConnectorConfig {
            name: common.text(NAME).into(),
            connector,
            settings,
            tasks,
            warning: parts.warning(),
            null_warning: nulls::warning(config, converters.unset_value_keys())
                .filter(|_| has_events),
            is_exact,
            transforms: parts.transforms,
            converters,
            errors: ErrorPolicy::new(&common, has_events),
            client_id: of_role.get(client_id).map(str::to_owned),
            role,
        })
    }

    fn connector_of(&self, config: &Config) -> Result<&'static Connector, ConfigError> {
        let class = config.get(CLASS);
        let class = class.ok_or_else(|| ConfigError::new(CLASS, "this key is required"))?;
        self.connector(class)
            .ok_or_else(|| ConfigError::new(CLASS, self.unknown_class(class)))
    }

    /// The message for a class that isn't built in. It begins as in Java, since programs match that.
    pub fn unknown_class(&self, class: &str) -> String {
        let classes = Vec::from_iter(self.connectors.iter().map(|it| it.plugin.class)).join(", ");
        format!(
            "Failed to find any class that implements Connector and which name matches {class}. Klamm itself runs \
             these: {classes}. Other connectors run in Kafka Connect's Java workers, which work with Klamm"
        )
    }
}

impl Parts {
    fn new(config: &Config, connector: &Connector) -> Parts {
        let mut parts = Parts::default();
        for (key, value) in config.iter().filter(|(key, _)| !converters::owns(key)) {
            let invalid = is_tolerated(&connector.plugin, config, key).then_some(Unused::Invalid);
            if let Some(unused) = unused(connector, key, value).or(invalid) {
                parts.unused.entry(unused).or_default().push(key.clone());
                continue;
            }
            let part = match key {
                _ if klamm_transforms::owns(key) => Some(&mut parts.transforms),
                _ if COMMON.key(key).is_some() => Some(&mut parts.common),
                _ if keys_of_role(connector).key(key).is_some() => Some(&mut parts.of_role),
                _ => None,
            };
            if part.is_none() || connector.plugin.key(key).is_some() {
                parts.own.insert(key.clone(), value.clone());
            }
            if let Some(part) = part {
                part.insert(key.clone(), value.clone());
            }
        }
        parts
    }

    fn warning(&self) -> Option<String> {
        let sentences = self.unused.iter().filter_map(|(unused, keys)| {
            Some(format!(
                "{}: no effect, since {}",
                keys.join(", "),
                unused.reason()?
            ))
        });
        Some(Vec::from_iter(sentences).join("; ")).filter(|it| !it.is_empty())
    }
}

fn unused(connector: &Connector, key: &str, value: &str) -> Option<Unused> {
    match (connector.plugin.key(key), keys_of_role(connector).key(key)) {
        (Some(_), _) => [
            "reporter.bootstrap.servers",
            "signal.kafka.bootstrap.servers",
        ]
        .contains(&key)
        .then_some(Unused::OtherCluster),
        _ if key.starts_with("errors.deadletterqueue.")
            && matches!(connector.direction, Direction::Source(_)) =>
        {
            Some(Unused::NoDeadLetters)
        }
        (_, Some(declared)) if declared.name == key => None,
        _ => Unused::of(key, value),
    }
}

fn keys_of_role(connector: &Connector) -> &'static Plugin {
    match connector.direction {
        Direction::Source(_) => &SOURCE,
        Direction::Sink(_) => &SINK,
    }
}

fn role(name: &str, connector: &Connector, keys: &Settings) -> Result<Role, Vec<ConfigError>> {
    match connector.direction {
        Direction::Source(factory) => SourceConfig::new(factory, connector, keys).map(Role::Source),
        Direction::Sink(factory) => SinkConfig::new(factory, name, keys)
            .map(Role::Sink)
            .map_err(|error| vec![error]),
    }
}

/// Adds the reason to the error of a key that isn't supported.
fn check(plugin: &Plugin, config: &Config) -> Result<Settings, Vec<ConfigError>> {
    plugin.settings(config).map_err(|mut errors| {
        for error in &mut errors {
            if let Some(key) = plugin
                .key(&error.key)
                .filter(|key| key.usage == Usage::OnlyDefault)
            {
                error.message = format!("{}. {}", error.message, key.doc);
            }
        }
        errors
    })
}

/// A key that the connector doesn't know may be a misspelled one of Kafka Connect's.
fn check_own(connector: &Connector, config: &Config) -> Result<Settings, Vec<ConfigError>> {
    connector.plugin.settings(config).map_err(|mut errors| {
        for error in errors
            .iter_mut()
            .filter(|error| connector.plugin.key(&error.key).is_none())
        {
            let mut plugins = [&connector.plugin, &COMMON, keys_of_role(connector)].into_iter();
            if let Some(key) = plugins.find_map(|plugin| plugin.similar_key(&error.key)) {
                error.message = format!("unknown key; did you mean {key}?");
            }
        }
        errors
    })
}

/// Keeps the errors for later, so that the user sees all of them at once.
pub(super) fn collect<T>(
    errors: &mut Vec<ConfigError>,
    result: Result<T, Vec<ConfigError>>,
) -> Option<T> {
    result.map_err(|found| errors.extend(found)).ok()
}
