//! Configs, and how that of a subject comes from those above it.

use serde_json::{Map, Value};

use crate::names::{self, GLOBAL};
use crate::records::{ConfigValue, Key};
use crate::{Answer, ApiError, Config, Decision, Level, Registry};

impl Registry {
    pub(super) fn get_config(&self, subject: &str, or_default: bool) -> Result<Answer, ApiError> {
        let config = match or_default {
            true => Some(self.config_in_scope(subject)),
            false => self.own_config(subject),
        };
        let config = config.ok_or_else(|| {
            let message =
                format!("Subject '{subject}' does not have subject-level compatibility configured");
            ApiError::new(40408, message)
        })?;
        Answer::json(&config)
    }

    pub(super) fn set_config(
        &self,
        subject: &str,
        changes: &Map<String, Value>,
    ) -> Result<Decision, ApiError> {
        self.check_settable(subject)?;
        self.check_writable(subject)?;
        let current = self.state.config(subject).cloned().unwrap_or_default();
        let config = current.changed(changes)?;
        let records = vec![Key::Config(subject.into()).with(&ConfigValue::new(subject, &config))?];
        let answer = Config {
            compatibility: config.compatibility_level,
            compatibility_level: None,
            ..config
        };
        Ok(Decision::new(records, Answer::json(&answer)?))
    }

    pub(super) fn delete_config(&self, subject: &str) -> Result<Decision, ApiError> {
        let config = self.own_config(subject);
        let config = config.ok_or_else(|| ApiError::subject_not_found(subject))?;
        self.check_writable(subject)?;
        let records = self.state.deletions(&Key::Config(subject.into()))?;
        Ok(Decision::new(records, Answer::json(&config)?))
    }

    /// A subject's effective config: its own config, completed by the global one, or else that of its context.
    pub(super) fn config_in_scope(&self, subject: &str) -> Config {
        let global = self.state.config("").cloned().unwrap_or_default();
        let own = self.state.config(subject).filter(|_| !subject.is_empty());
        let Some(own) = own.cloned() else {
            let context = names::join(names::context(subject), "");
            let inherited = self.state.config(&context).or(self.state.config(GLOBAL));
            return with_level(inherited.cloned().unwrap_or_default());
        };
        with_level(Config {
            normalize: own.normalize.or(global.normalize),
            validate_fields: own.validate_fields.or(global.validate_fields),
            validate_new_schemas: own.validate_new_schemas.or(global.validate_new_schemas),
            validate_rules: own.validate_rules.or(global.validate_rules),
            compatibility_policy: own.compatibility_policy.or(global.compatibility_policy),
            compatibility_group: own.compatibility_group.or(global.compatibility_group),
            ..own
        })
    }

    /// The config set for exactly this name. The global config always exists.
    fn own_config(&self, subject: &str) -> Option<Config> {
        let own = self.state.config(subject).cloned();
        let is_global = subject.is_empty() || subject == GLOBAL;
        own.or_else(|| is_global.then(Config::default))
            .map(with_level)
    }

    /// The subject that a name means: its alias, if it has one.
    pub(crate) fn actual(&self, subject: &str) -> String {
        let is_context = names::split(subject).1.is_empty();
        let config = self.state.config(subject).filter(|_| !is_context);
        match config.and_then(|config| config.alias.as_ref()) {
            Some(alias) => names::relative_to(subject, alias),
            None => subject.to_owned(),
        }
    }

    /// Whether a name can have a config and a mode.
    pub(super) fn check_settable(&self, subject: &str) -> Result<(), ApiError> {
        if names::is_subject_or_context(subject) {
            Ok(())
        } else {
            Err(ApiError::invalid_subject(subject))
        }
    }
}

/// A config without a level has the default one, and not that of the config above it, as in Confluent's registry.
fn with_level(config: Config) -> Config {
    Config {
        compatibility_level: config.compatibility_level.or(Some(Level::default())),
        ..config
    }
}
