//! Compatibility levels and what else can be set for a subject, a context or all.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::records::Unknown;
use crate::{ApiError, Metadata, RuleSet, lenient};

/// Which earlier versions a new one has to get along with, and in which direction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum Level {
    /// Anything goes.
    None,
    /// The new version reads what was written with the latest.
    #[default]
    Backward,
    /// The new version reads what was written with any.
    BackwardTransitive,
    /// The latest version reads what is written with the new one.
    Forward,
    /// All versions read what is written with the new one.
    ForwardTransitive,
    /// `Backward` and `Forward`.
    Full,
    /// `BackwardTransitive` and `ForwardTransitive`.
    FullTransitive,
}

impl Level {
    /// The new version has to read what the earlier ones wrote.
    pub(crate) fn is_backward(self) -> bool {
        use Level::*;
        matches!(self, Backward | BackwardTransitive | Full | FullTransitive)
    }

    /// The earlier versions have to read what the new one writes.
    pub(crate) fn is_forward(self) -> bool {
        use Level::*;
        matches!(self, Forward | ForwardTransitive | Full | FullTransitive)
    }

    /// All earlier versions count, not only the latest.
    pub(crate) fn is_transitive(self) -> bool {
        use Level::*;
        matches!(
            self,
            BackwardTransitive | ForwardTransitive | FullTransitive
        )
    }
}

/// The settings of a subject or context. Absent ones are those of the level above, or the default.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Config {
    /// The subject that requests for this one mean.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub alias: Option<String>,
    /// Of the registry of encryption keys; only kept.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub alias_for_deks: Option<String>,
    /// Treat each request as if it had `normalize=true`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub normalize: Option<bool>,
    /// Refuse schemas that drop or use a reserved field, and JSON schemas with a property whose name begins with `$$`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub validate_fields: Option<bool>,
    /// If it is false, new schemas only keep the rules for stored ones.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub validate_new_schemas: Option<bool>,
    /// Only kept: the form of rules is always checked.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub validate_rules: Option<bool>,
    /// The compatibility level that new versions must meet.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compatibility_level: Option<Level>,
    /// The same under the name that it has in answers to PUT.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compatibility: Option<Level>,
    /// How strictly versions are compared. Only `STRICT` can be set. Others, from another registry, are kept without effect.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compatibility_policy: Option<String>,
    /// A property: only versions in whose metadata it has the same value are compared.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compatibility_group: Option<String>,
    /// For new versions, where they say nothing else.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub default_metadata: Option<Metadata>,
    /// For new versions, whatever they say.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub override_metadata: Option<Metadata>,
    /// As `default_metadata`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub default_rule_set: Option<RuleSet>,
    /// As `override_metadata`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub override_rule_set: Option<RuleSet>,
    /// Fields of newer registries.
    #[serde(flatten)]
    pub unknown: Unknown,
}

impl Config {
    /// Sets what the body of a PUT names, and removes what is `null` there.
    pub(crate) fn changed(&self, changes: &Map<String, Value>) -> Result<Config, ApiError> {
        let bad = |error: serde_json::Error| ApiError::new(400, format!("Invalid config: {error}"));
        let policy = changes.get("compatibilityPolicy").and_then(Value::as_str);
        if let Some(policy) = policy.filter(|policy| !is_supported(policy)) {
            let message = format!("The compatibility policy {policy} isn't supported, only STRICT");
            return Err(ApiError::new(42203, message));
        }
        let mut fields = match serde_json::to_value(self).map_err(bad)? {
            Value::Object(fields) => fields,
            _ => Map::new(),
        };
        for (name, value) in changes {
            let (name, value) = match (name.as_str(), value) {
                ("subject", _) => continue,
                // Clients that change what they have read send both names. This is the old value.
                ("compatibilityLevel", _) if changes.contains_key("compatibility") => continue,
                ("compatibility" | "compatibilityLevel", Value::String(level)) => {
                    ("compatibilityLevel", Value::String(level.to_uppercase()))
                }
                ("compatibility", value) => ("compatibilityLevel", value.clone()),
                (name, value) => (name, value.clone()),
            };
            if value.is_null() || value.as_str() == Some("") {
                fields.remove(name);
            } else {
                fields.insert(name.to_owned(), value);
            }
        }
        let level = fields.get("compatibilityLevel");
        if level.is_some_and(|level| Level::deserialize(level).is_err()) {
            return Err(ApiError::new(
                42203,
                "Invalid compatibility level. Valid values are none, backward, forward, full, \
                 backward_transitive, forward_transitive, and full_transitive",
            ));
        }
        let config: Config = lenient::from_value(Value::Object(fields))?;
        for rules in [&config.default_rule_set, &config.override_rule_set] {
            rules.as_ref().map_or(Ok(()), RuleSet::check)?;
        }
        Ok(config)
    }

    /// New versions get metadata or rules from it.
    pub(crate) fn completes_schemas(&self) -> bool {
        self.default_metadata.is_some()
            || self.override_metadata.is_some()
            || self.default_rule_set.is_some()
            || self.override_rule_set.is_some()
    }
}

/// Whether a compatibility policy has an effect. `""` removes it.
fn is_supported(policy: &str) -> bool {
    policy.is_empty() || policy.eq_ignore_ascii_case("STRICT")
}
