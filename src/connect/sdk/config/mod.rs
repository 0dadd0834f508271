//! The configs of connectors, transforms and converters.
//!
//! A [`Config`] is what the user wrote. A [`Plugin`] declares its [`Key`]s, and checks a config against them. The result
//! is [`Settings`], whose values are known to be valid.

mod key;
mod plugin;
mod settings;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

pub use key::{Key, KeyType, Usage};
pub use plugin::Plugin;
pub use settings::Settings;

/// Keys and their values as text.
pub type Config = BTreeMap<String, String>;

/// The entries whose keys begin with the prefix, without it: `key.converter.` gives the config of the key's converter.
pub fn with_prefix(config: &Config, prefix: &str) -> Config {
    let entries = config.iter();
    entries
        .filter_map(|(key, value)| Some((key.strip_prefix(prefix)?.to_owned(), value.clone())))
        .collect()
}

/// What is wrong with one key.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{key}: {message}")]
pub struct ConfigError {
    /// The key.
    pub key: String,
    /// The cause and the allowed values. It never quotes a password.
    pub message: String,
}

impl ConfigError {
    /// An error of this key.
    pub fn new(key: impl Into<String>, message: impl ToString) -> ConfigError {
        ConfigError {
            key: key.into(),
            message: message.to_string(),
        }
    }

    /// Puts back the prefix that [`with_prefix`] has removed.
    pub fn below(self, prefix: &str) -> ConfigError {
        ConfigError {
            key: format!("{prefix}{}", self.key),
            ..self
        }
    }
}
