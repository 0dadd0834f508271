//! The settings as the user has given them.

use std::collections::BTreeMap;

use super::table;

/// What the name of a single listener's setting begins with.
pub(super) const LISTENER_PREFIX: &str = "listener.name.";

/// Kafka's settings by name. A later one replaces an earlier one.
#[derive(Clone, Debug, Default)]
pub struct Given {
    pub(super) settings: BTreeMap<String, Setting>,
    /// A file describes a whole broker, so Kafka's default listener applies if the file names none.
    pub(super) has_file: bool,
}

/// A value, and how its name was spelled.
#[derive(Clone, Debug)]
pub(super) struct Setting {
    /// Without spaces around it, as in Kafka.
    pub value: String,
    /// The property or the variable, for messages.
    pub origin: String,
}

impl Given {
    /// The settings of a `server.properties`.
    pub fn of_properties(properties: BTreeMap<String, String>) -> Given {
        let mut given = Given {
            has_file: true,
            ..Given::default()
        };
        for (name, value) in properties {
            given.set(&name, &value, &name);
        }
        given
    }

    pub(super) fn set(&mut self, name: &str, value: &str, origin: &str) {
        let setting = Setting {
            value: value.trim().to_owned(),
            origin: origin.to_owned(),
        };
        self.settings.insert(canonical(name), setting);
    }

    /// Sets what an image would supply, unless the user has.
    pub(super) fn set_default(&mut self, name: &str, value: &str, origin: &str) {
        if self.get(name).is_none() {
            self.set(name, value, origin);
        }
    }

    /// An empty value counts as missing.
    pub(super) fn get(&self, name: &str) -> Option<&Setting> {
        let setting = self.settings.get(&canonical(name));
        setting.filter(|setting| !setting.value.is_empty())
    }

    /// Whether a file with these properties is meant for Kafka's broker, whatever its name is.
    pub fn looks_like_kafka(properties: &BTreeMap<String, String>) -> bool {
        let has_sections = properties.keys().any(|name| name.starts_with('['));
        let signs = ["process.roles", "broker.id", "listeners", "log.dirs"];
        !has_sections && signs.iter().any(|name| properties.contains_key(*name))
    }
}

impl Setting {
    /// The items of a list.
    pub fn items(&self) -> impl Iterator<Item = &str> {
        let items = self.value.split(',').map(str::trim);
        items.filter(|item| !item.is_empty())
    }

    /// A sentence about this setting.
    pub fn says(&self, predicate: impl std::fmt::Display) -> String {
        format!("{} {predicate}", self.origin)
    }

    pub fn number(&self) -> Result<i64, String> {
        let refusal = || self.says(format!("must be a whole number, but is {:?}", self.value));
        self.value.parse().map_err(|_| refusal())
    }

    pub fn flag(&self) -> Result<bool, String> {
        let refusal = || self.says(format!("must be true or false, but is {:?}", self.value));
        self.value.to_lowercase().parse().map_err(|_| refusal())
    }
}

/// The names of listeners and mechanisms may have `_` and `-`, which each image spells in its own way. So after
/// [`LISTENER_PREFIX`] all separators count as one dot.
pub(super) fn canonical(name: &str) -> String {
    if !name.starts_with(LISTENER_PREFIX) {
        return name.to_owned();
    }
    let words = name.split(['.', '_', '-']).filter(|word| !word.is_empty());
    Vec::from_iter(words).join(".").to_lowercase()
}

/// The row for a name, which may be that of a single listener's setting.
pub(super) fn row_of(name: &str) -> Option<&'static table::Row> {
    let Some(rest) = name.strip_prefix(LISTENER_PREFIX) else {
        return table::find(name);
    };
    let mut endings = rest.match_indices('.').map(|(dot, _)| &rest[dot + 1..]);
    endings.find_map(table::find)
}
