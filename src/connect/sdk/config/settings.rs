//! [`Settings`]: a config that has been checked.

use std::fmt;
use std::time::Duration;

use super::{Config, Plugin, with_prefix};

/// The values of a plugin's keys, with defaults. `Debug` shows none of them.
///
/// # Panics
///
/// The methods panic for a key that the plugin hasn't declared, and those that return a number or a boolean also for one
/// that has no such value. Both are bugs in the plugin, which no config can cause.
#[derive(Clone)]
pub struct Settings {
    plugin: Plugin,
    values: Config,
    /// The keys that the config doesn't have.
    defaulted: Vec<&'static str>,
}

impl Settings {
    pub(super) fn new(plugin: Plugin, values: Config, defaulted: Vec<&'static str>) -> Settings {
        Settings {
            plugin,
            values,
            defaulted,
        }
    }

    /// Whether the config leaves this key to its default.
    pub fn is_defaulted(&self, key: &str) -> bool {
        self.defaulted.contains(&key)
    }

    /// The value, unless it is empty or missing.
    pub fn get(&self, key: &str) -> Option<&str> {
        Some(self.text(key)).filter(|value| !value.is_empty())
    }

    /// Whether the key has a value, even an empty one.
    pub fn contains(&self, key: &str) -> bool {
        self.values.contains_key(key)
    }

    /// The value, or empty text. A choice is spelled as in its declaration.
    pub fn text(&self, key: &str) -> &str {
        assert!(self.plugin.key(key).is_some(), "{key} isn't declared");
        self.values.get(key).map_or("", String::as_str)
    }

    /// The value of a boolean key that is required or has a default.
    pub fn boolean(&self, key: &str) -> bool {
        self.text(key)
            .parse()
            .expect("the key is a boolean with a value")
    }

    /// The value of an integer key that is required or has a default. Its range has to fit the type.
    pub fn integer<T: TryFrom<i64>>(&self, key: &str) -> T {
        let number = self.text(key).parse::<i64>().ok();
        number
            .and_then(|number| number.try_into().ok())
            .expect("the key is an integer with a value")
    }

    /// Like [`Settings::integer`], for a number of milliseconds.
    pub fn duration_ms(&self, key: &str) -> Duration {
        Duration::from_millis(self.integer(key))
    }

    /// The items of a list, without empty ones.
    pub fn list(&self, key: &str) -> impl Iterator<Item = &str> + use<'_> {
        self.text(key)
            .split(',')
            .map(str::trim)
            .filter(|item| !item.is_empty())
    }

    /// The values of a key that is declared as `prefix*`, by the rest of their names.
    pub fn with_prefix(&self, prefix: &str) -> Config {
        with_prefix(&self.values, prefix)
    }
}

impl fmt::Debug for Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Settings({})", self.plugin.class)
    }
}
