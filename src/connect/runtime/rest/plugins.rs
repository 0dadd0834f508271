//! Lists the classes that configs can name, describes their keys, and validates a config key by key.

use std::collections::HashSet;

use serde_json::{Value, json};

use super::body::{self, Entries};
use super::{Answer, Call, VERSION, bad_request, not_found, ok};
use crate::config::CLASS;
use crate::secrets::declaration;
use klamm_connect::{Config, ConfigError, Connector, Direction, Key, KeyType, Plugin, Usage};
use klamm_converters::CONVERTERS;
use klamm_transforms::{PREDICATES, TRANSFORMS};
use klamm_web::HttpError;

/// The prefixes of the common keys, with the names of their groups. Consoles show a section for each group.
const GROUPS: [(&str, &str); 5] = [
    ("transforms", "Transforms"),
    ("predicates", "Predicates"),
    ("errors.", "Error Handling"),
    ("topic.creation.", "Topic Creation"),
    ("", "Common"),
];
/// Stands for the declaration of an unknown key.
const UNDECLARED: Key = Key::string("", "");

impl Call<'_> {
    pub(super) fn list_plugins(&self) -> Answer {
        let mut plugins = self.connector_plugins();
        if self.flag("connectorsOnly") == Some(false) {
            plugins.extend(other_plugins());
        }
        let describe = |(plugin, kind): (Plugin, _)| json!({ "class": plugin.class, "type": kind, "version": VERSION });
        ok(plugins.into_iter().map(describe).collect())
    }

    pub(super) fn describe_plugin(&self, class: &str) -> Answer {
        let plugins = &self.worker.settings.plugins;
        let connector = plugins.connector(class);
        let other = || {
            other_plugins()
                .map(|(plugin, _)| plugin)
                .find(|it| it.is_named(class))
        };
        let plugin = connector.map(|it| it.plugin).or_else(other);
        let plugin = plugin.ok_or_else(|| not_found(format!("Unknown plugin {class}.")))?;
        let mut keys = Vec::from_iter(plugin.keys.iter().map(|key| (key.name.to_owned(), key)));
        if connector.is_some() {
            keys.extend(plugins.keys(&Config::from([(CLASS.into(), class.into())])));
        }
        let describe = |(index, (name, key))| definition(name, key, group(&plugin, name), index);
        ok(listed(&keys).enumerate().map(describe).collect())
    }

    pub(super) async fn validate(&self, class: &str) -> Answer {
        let config = body::parse::<Entries>(self.body)?.applied_to(Config::new());
        let (plugin, included) = (self.class_of(&config)?.plugin, &config[CLASS]);
        if !plugin.is_named(class) {
            return Err(bad_request(format!(
                "Included connector type {included} does not match request type {class}"
            )));
        }
        // A console validates an edited config while its passwords are hidden.
        let state = self.worker.store.current().await?;
        let old = config.get("name").map(|name| self.manageable(&state, name));
        let old = old.transpose()?.flatten();
        let errors = self
            .check(config.clone(), old.as_deref())
            .await?
            .err()
            .unwrap_or_default();
        let configs = self.key_by_key(&plugin, &config, &errors);
        let mut seen = HashSet::new();
        let groups = configs
            .iter()
            .filter_map(|it| it["definition"]["group"].as_str());
        let groups = Vec::from_iter(groups.filter(|group| seen.insert(*group)));
        ok(
            json!({ "name": included, "error_count": errors.len(), "groups": groups, "configs": configs }),
        )
    }

    /// The declared keys, followed by others that have errors.
    fn key_by_key(&self, plugin: &Plugin, config: &Config, errors: &[ConfigError]) -> Vec<Value> {
        let (keys, shown) = (
            self.worker.settings.plugins.keys(config),
            self.worker.shown(config),
        );
        let faulty = errors.iter().map(|error| {
            (
                &*error.key,
                declaration(&keys, &error.key).unwrap_or(&UNDECLARED),
            )
        });
        let mut seen = HashSet::new();
        let all = listed(&keys)
            .chain(faulty)
            .filter(|(name, _)| seen.insert(*name));
        let describe = |(index, (name, key)): (usize, (&str, &Key))| {
            let errors = errors.iter().filter(|error| error.key == name);
            let value = json!({
                "name": name,
                "value": shown.get(name).map(String::as_str).or(key.default),
                "recommended_values": if let KeyType::Choice(words) = key.kind { words } else { &[] },
                "errors": Vec::from_iter(errors.map(|error| &error.message)),
                "visible": true,
            });
            json!({ "definition": definition(name, key, group(plugin, name), index), "value": value })
        };
        all.enumerate().map(describe).collect()
    }

    pub(super) fn class_of(&self, config: &Config) -> Result<&'static Connector, HttpError> {
        let Some(class) = config.get(CLASS) else {
            return Err(bad_request(format!(
                "Connector config contains no connector type: set {CLASS}"
            )));
        };
        let plugins = &self.worker.settings.plugins;
        plugins
            .connector(class)
            .ok_or_else(|| bad_request(plugins.unknown_class(class)))
    }

    fn connector_plugins(&self) -> Vec<(Plugin, &'static str)> {
        let with_kind = |connector: &&Connector| match connector.direction {
            Direction::Source(_) => (connector.plugin, "source"),
            Direction::Sink(_) => (connector.plugin, "sink"),
        };
        let mut plugins = Vec::from_iter(
            self.worker
                .settings
                .plugins
                .connectors
                .iter()
                .map(with_kind),
        );
        plugins.sort_by_key(|(plugin, kind)| (*kind, plugin.class));
        plugins
    }
}

fn other_plugins() -> impl Iterator<Item = (Plugin, &'static str)> {
    let transforms = TRANSFORMS.iter().map(|it| (it.plugin, "transformation"));
    let predicates = PREDICATES.iter().map(|it| (it.plugin, "predicate"));
    let converters =
        CONVERTERS
            .iter()
            .map(|plugin| match plugin.class.ends_with("HeaderConverter") {
                true => (*plugin, "header_converter"),
                false => (*plugin, "converter"),
            });
    transforms.chain(predicates).chain(converters)
}

/// The keys for which a console should show a field, each once.
fn listed<'a>(keys: &'a [(String, &'static Key)]) -> impl Iterator<Item = (&'a str, &'a Key)> {
    let mut seen = HashSet::new();
    let keys = keys.iter().map(|(name, key)| (name.as_str(), *key));
    keys.filter(move |(name, key)| {
        key.usage != Usage::Ignored && !name.ends_with('*') && seen.insert(*name)
    })
}

/// The group of a key. As in Java, a plugin's own keys have none.
fn group(plugin: &Plugin, name: &str) -> Option<&'static str> {
    let group = GROUPS.iter().find(|(start, _)| name.starts_with(start));
    group
        .filter(|_| plugin.key(name).is_none())
        .map(|(_, group)| *group)
}

fn definition(name: &str, key: &Key, group: Option<&str>, index: usize) -> Value {
    let is_required = key.usage == Usage::Required;
    let kind = match key.kind {
        KeyType::Password => "PASSWORD",
        KeyType::Boolean => "BOOLEAN",
        KeyType::Integer(_, max) if max > i32::MAX.into() => "LONG",
        KeyType::Integer(..) => "INT",
        KeyType::List => "LIST",
        _ => "STRING",
    };
    json!({
        "name": name,
        "type": kind,
        "required": is_required,
        "default_value": key.default,
        "importance": if is_required { "HIGH" } else { "MEDIUM" },
        "documentation": key.doc,
        "group": group,
        "order_in_group": group.map_or(-1, |_| index as i64 + 1),
        "width": "NONE",
        "display_name": name,
        "dependents": [],
    })
}
