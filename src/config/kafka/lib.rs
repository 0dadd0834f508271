//! Translates the settings of an Apache Kafka broker into Klamm's config. They come from a `server.properties`, or from the
//! variables of Kafka's container images.
//!
//! Each setting is obeyed, named in a notice, or refused. `table` says which, and the manual's page
//! `docs/reference/kafka-settings.md` is made from it.
//!
//! | Module | Job |
//! |---|---|
//! | `given`, `variables`, `providers` | collect the settings under Kafka's names |
//! | `table` | what becomes of each setting |
//! | `translator` | applies the table, and names whatever nobody has read |
//! | `listeners`, `nodes`, `tls`, `sasl`, `jaas` | the settings that only make sense together |

mod given;
mod jaas;
mod listeners;
mod nodes;
mod providers;
mod sasl;
mod table;
#[cfg(test)]
mod tests;
mod tls;
mod translator;
mod variables;

use std::collections::BTreeMap;

use klamm_config::{ConfigError, Settings};

pub use given::Given;
pub use variables::{Variables, broker_variables};

/// What the translation needs to know of the machine or the container.
#[derive(Clone, Debug, Default)]
pub struct Machine {
    /// As in Kafka, a listener without a host advertises this name.
    pub host_name: Option<String>,
    /// The variables of the process. Those of Klamm override the translation.
    pub variables: Variables,
}

/// The part of Klamm's config that stands for Kafka's settings.
#[derive(Clone, Debug, Default)]
pub struct Translation {
    /// Klamm's keys and their values. They may include passwords.
    pub settings: Settings,
    /// What the user has to know, above all which settings have no effect.
    pub notices: Vec<String>,
    /// For Klamm's keys: the setting that each comes from, as the user has spelled it.
    origins: BTreeMap<String, String>,
}

/// Why Klamm can't stand in for this broker: one sentence for each reason. None of them quotes a password.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusals(pub Vec<String>);

impl From<String> for Refusals {
    fn from(reason: String) -> Refusals {
        Refusals(vec![reason])
    }
}

impl Translation {
    /// Translates the settings. The result still has to pass as a [`Config`](klamm_config::Config).
    pub fn of(given: Given, machine: &Machine) -> Result<Translation, Refusals> {
        let given = providers::resolve(given, &machine.variables)?;
        translator::Translator::new(&given, machine).run()
    }

    /// Whether Kafka's settings say where clients connect.
    pub fn has_listeners(&self) -> bool {
        self.settings.contains_key("listeners.kafka.enabled")
    }

    /// The message for an error in the resulting config, with the setting of Kafka that has caused it.
    pub fn explain(&self, error: &ConfigError) -> String {
        match error {
            ConfigError::Value { key, .. } | ConfigError::UnknownKey { key, .. }
                if let Some(origin) = self.origins.get(key) =>
            {
                format!("{origin}: {error}")
            }
            ConfigError::Value { key, .. } if key == "cluster.secret" => {
                nodes::secret_advice(error)
            }
            // A default may conflict with another key, which the message then names.
            _ => {
                let message = error.to_string();
                let named = self.origins.iter().find(|(key, _)| message.contains(*key));
                named.map_or(message.clone(), |(_, origin)| {
                    format!("{origin}: {message}")
                })
            }
        }
    }
}
