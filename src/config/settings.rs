//! A config as a list of keys and values, for showing it and for deriving another from it.

use std::collections::BTreeMap;

use serde_json::Value;

use super::{Config, ConfigError};

/// The keys that have a value, by their full paths. A value is written the same in JSON and in TOML.
pub type Settings = BTreeMap<String, Value>;

impl Config {
    /// All its settings. Secrets and passwords are replaced by a placeholder. Fails for a path that isn't Unicode.
    pub fn settings(&self) -> Result<Settings, ConfigError> {
        let tree = serde_json::to_value(self)
            .map_err(|error| ConfigError::Unreadable(error.to_string()))?;
        let mut settings = Settings::new();
        flatten(&mut Vec::new(), tree, &mut settings);
        Ok(settings)
    }
}

/// Leaves out the settings that have their default.
pub fn without_defaults(mut settings: Settings) -> Settings {
    let defaults = Config::default().settings().unwrap_or_default();
    settings.retain(|key, value| defaults.get(key) != Some(value));
    settings
}

/// The settings, under the headings of their sections.
pub fn to_toml(settings: &Settings) -> String {
    let mut lines = Vec::from_iter(
        settings
            .iter()
            .filter_map(|(key, value)| Some((key.rsplit_once('.')?, value))),
    );
    lines.sort_by_key(|((section, _), _)| (*section != "node", *section));
    let sections = lines.chunk_by(|(a, _), (b, _)| a.0 == b.0).map(|section| {
        let lines = section
            .iter()
            .map(|((_, key), value)| format!("{key} = {value}\n"));
        format!("[{}]\n{}", section[0].0.0, String::from_iter(lines))
    });
    Vec::from_iter(sections).join("\n")
}

fn flatten(path: &mut Vec<String>, value: Value, settings: &mut Settings) {
    match value {
        Value::Null => {}
        Value::Object(section) => {
            for (name, value) in section {
                path.push(name);
                flatten(path, value, settings);
                path.pop();
            }
        }
        value => drop(settings.insert(path.join("."), value)),
    }
}
