//! [`Plugin`]: the class name and the keys of a connector, a transform, a predicate or a converter.

use super::{Config, ConfigError, Key, Settings, Usage};

/// An unknown key this close to a known one is probably a typing error.
const TYPO_DISTANCE_MAX: usize = 2;

/// What a config can name by its class.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Plugin {
    /// The name of Java's class, if there is one with the same keys.
    pub class: &'static str,
    /// Its keys. The first that matches a name applies.
    pub keys: &'static [Key],
}

impl Plugin {
    /// A plugin with this class name and these keys.
    pub const fn new(class: &'static str, keys: &'static [Key]) -> Plugin {
        Plugin { class, keys }
    }

    /// Whether a config means this plugin. As in Kafka Connect it may leave out the package, and then also the suffix
    /// `Connector` or `Converter`.
    pub fn is_named(&self, name: &str) -> bool {
        let simple = self.class.rsplit('.').next().unwrap_or(self.class);
        let pruned = ["Connector", "Converter"]
            .iter()
            .find_map(|suffix| simple.strip_suffix(suffix));
        [Some(self.class), Some(simple), pruned].contains(&Some(name.trim()))
    }

    /// The declaration of a config's key.
    pub fn key(&self, name: &str) -> Option<&'static Key> {
        self.keys.iter().find(|key| key.matches(name))
    }

    /// Checks a config, and fills in the defaults. Unknown keys are errors, since they wouldn't act.
    pub fn settings(&self, config: &Config) -> Result<Settings, Vec<ConfigError>> {
        let (mut values, mut errors) = (Config::new(), Vec::new());
        for (name, written) in config {
            let key = self.key(name).ok_or_else(|| self.unknown(name));
            match key.and_then(|key| key.parse(written)) {
                Ok(value) => drop(values.insert(name.clone(), value)),
                Err(message) => errors.push(ConfigError::new(name, message)),
            }
        }
        let mut defaulted = Vec::new();
        for key in self
            .keys
            .iter()
            .filter(|key| !config.contains_key(key.name))
        {
            if key.usage == Usage::Required {
                errors.push(ConfigError::new(key.name, "this key is required"));
            }
            values.extend(key.default.map(|value| (key.name.into(), value.into())));
            defaulted.push(key.name);
        }
        match errors.is_empty() {
            true => Ok(Settings::new(*self, values, defaulted)),
            false => Err(errors),
        }
    }

    /// The key that a name is probably a misspelling of.
    pub fn similar_key(&self, name: &str) -> Option<&'static str> {
        let name = name.to_lowercase();
        let similar = (self.keys.iter())
            .filter(|key| key.name.len().abs_diff(name.len()) <= TYPO_DISTANCE_MAX)
            .map(|key| (strsim::osa_distance(key.name, &name), key.name))
            .min();
        let (distance, key) = similar?;
        (distance <= TYPO_DISTANCE_MAX).then_some(key)
    }

    fn unknown(&self, name: &str) -> String {
        match self.similar_key(name) {
            Some(key) => format!("unknown key; did you mean {key}?"),
            None => format!("{} has no such key", self.class),
        }
    }
}
