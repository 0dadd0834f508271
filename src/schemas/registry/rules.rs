//! Rules that clients run on records: how to check, change, encrypt and migrate them. The registry keeps them and checks
//! their form only.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use serde::{Deserialize, Deserializer, Serialize};

use crate::ApiError;
use crate::content::Hasher;
use crate::json::null_as_default;
use crate::records::Unknown;

/// In characters.
const NAME_MAX: usize = 256;

/// The modes of migration rules.
const BETWEEN_VERSIONS: [&str; 3] = ["UPGRADE", "DOWNGRADE", "UPDOWN"];

/// The modes of the other rules.
const WITHIN_A_VERSION: [&str; 3] = ["WRITE", "READ", "WRITEREAD"];

/// Part of a schema's identity.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct RuleSet {
    /// Change records of one version to those of another.
    #[serde(
        deserialize_with = "null_as_default",
        skip_serializing_if = "Vec::is_empty"
    )]
    pub migration_rules: Vec<Rule>,
    /// Check and change records.
    #[serde(
        deserialize_with = "null_as_default",
        skip_serializing_if = "Vec::is_empty"
    )]
    pub domain_rules: Vec<Rule>,
    /// Work on the bytes of a record.
    #[serde(
        deserialize_with = "null_as_default",
        skip_serializing_if = "Vec::is_empty"
    )]
    pub encoding_rules: Vec<Rule>,
    /// Where the rules run, such as `CLIENT`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub enable_at: Option<String>,
    /// Fields of newer registries.
    #[serde(flatten)]
    pub unknown: Unknown,
}

/// One rule. The registry knows no more of it than its form.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Rule {
    /// Unique in its set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// For people.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub doc: Option<String>,
    /// `CONDITION` or `TRANSFORM`, which is the default.
    #[serde(
        default = "transform",
        deserialize_with = "or_transform",
        skip_serializing_if = "Option::is_none"
    )]
    pub kind: Option<String>,
    /// When it runs, such as `WRITE`. The default is `WRITEREAD`.
    #[serde(
        default = "write_read",
        deserialize_with = "or_write_read",
        skip_serializing_if = "Option::is_none"
    )]
    pub mode: Option<String>,
    /// The implementation, such as `CEL`.
    #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
    pub rule_type: Option<String>,
    /// The fields to which it applies.
    #[serde(
        deserialize_with = "null_as_default",
        skip_serializing_if = "BTreeSet::is_empty"
    )]
    pub tags: BTreeSet<String>,
    /// For the implementation.
    #[serde(
        deserialize_with = "null_as_default",
        skip_serializing_if = "BTreeMap::is_empty"
    )]
    pub params: BTreeMap<String, String>,
    /// In the language of the implementation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expr: Option<String>,
    /// An action, or two with a comma between them for a mode of two directions.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub on_success: Option<String>,
    /// As [`on_success`](Rule::on_success).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub on_failure: Option<String>,
    /// Kept, but not run.
    #[serde(deserialize_with = "null_as_default")]
    pub disabled: bool,
    /// Fields of newer registries.
    #[serde(flatten)]
    pub unknown: Unknown,
}

fn transform() -> Option<String> {
    Some("TRANSFORM".to_owned())
}

fn or_transform<'de, D: Deserializer<'de>>(kind: D) -> Result<Option<String>, D::Error> {
    Ok(Option::deserialize(kind)?.or_else(transform))
}

fn write_read() -> Option<String> {
    Some("WRITEREAD".to_owned())
}

fn or_write_read<'de, D: Deserializer<'de>>(mode: D) -> Result<Option<String>, D::Error> {
    Ok(Option::deserialize(mode)?.or_else(write_read))
}

impl RuleSet {
    /// Both together. A rule of `newer` replaces those of the same name.
    pub(crate) fn merge(older: Option<RuleSet>, newer: Option<RuleSet>) -> Option<RuleSet> {
        let (mut merged, newer) = match (older, newer) {
            (Some(older), Some(newer)) => (older, newer),
            (older, newer) => return newer.or(older),
        };
        merge_rules(&mut merged.migration_rules, newer.migration_rules);
        merge_rules(&mut merged.domain_rules, newer.domain_rules);
        merge_rules(&mut merged.encoding_rules, newer.encoding_rules);
        merged.enable_at = newer.enable_at.or(merged.enable_at);
        merged.unknown.extend(newer.unknown);
        Some(merged)
    }

    /// Removes the rules with these names.
    pub(crate) fn remove(&mut self, names: &[String]) {
        let names: HashSet<&String> = names.iter().collect();
        for rules in [
            &mut self.migration_rules,
            &mut self.domain_rules,
            &mut self.encoding_rules,
        ] {
            rules.retain(|rule| !rule.name.as_ref().is_some_and(|name| names.contains(name)));
        }
    }

    /// Whether any rule has this implementation.
    pub(crate) fn has_type(&self, rule_type: &str) -> bool {
        let mut rules = self.all().flat_map(|(rules, _)| rules);
        rules.any(|rule| rule.rule_type.as_deref() == Some(rule_type))
    }

    /// Checks names, types, modes and actions.
    pub(crate) fn check(&self) -> Result<(), ApiError> {
        let mut names = HashSet::new();
        for (rules, modes) in self.all() {
            for rule in rules {
                let name = rule.name.as_deref().unwrap_or_default();
                let invalid =
                    |reason| ApiError::new(42210, format!("Invalid rule '{name}': {reason}"));
                rule.check(modes).map_err(invalid)?;
                if !names.insert(name) {
                    return Err(invalid("another rule has the same name".to_owned()));
                }
            }
        }
        Ok(())
    }

    pub(crate) fn hash(&self, hasher: &mut Hasher) {
        for rule in self.all().flat_map(|(rules, _)| rules) {
            rule.hash(hasher);
        }
        hasher.optional(&self.enable_at);
    }

    /// The three lists, each with the modes that its rules may have.
    fn all(&self) -> impl Iterator<Item = (&[Rule], [&'static str; 3])> {
        [
            (&self.migration_rules[..], BETWEEN_VERSIONS),
            (&self.domain_rules[..], WITHIN_A_VERSION),
            (&self.encoding_rules[..], WITHIN_A_VERSION),
        ]
        .into_iter()
    }
}

fn merge_rules(older: &mut Vec<Rule>, newer: Vec<Rule>) {
    older.retain(|rule| newer.iter().all(|new| new.name != rule.name));
    older.extend(newer);
}

impl Rule {
    fn check(&self, modes: [&str; 3]) -> Result<(), String> {
        let name = self.name.as_deref().unwrap_or_default();
        let allowed = |char: char| char.is_alphanumeric() || char == '_' || char == '-';
        if name.is_empty() || name.chars().count() > NAME_MAX {
            return Err(format!("its name must have 1 to {NAME_MAX} characters"));
        }
        if !name.starts_with(|first: char| first.is_alphabetic() || first == '_')
            || !name.chars().all(allowed)
        {
            return Err(
                "its name has characters other than letters, digits, '_' and '-'".to_owned(),
            );
        }
        if self.rule_type.is_none() {
            return Err("it has no type".to_owned());
        }
        if !matches!(self.kind.as_deref(), None | Some("CONDITION" | "TRANSFORM")) {
            return Err("its kind is neither CONDITION nor TRANSFORM".to_owned());
        }
        let mode = self.mode.as_deref().unwrap_or_default();
        if !modes.contains(&mode) {
            return Err(format!("its mode must be one of {}", modes.join(", ")));
        }
        let mut actions = self.on_success.iter().chain(&self.on_failure);
        let has_two = actions.any(|action| action.contains(','));
        if has_two && !matches!(mode, "WRITEREAD" | "UPDOWN") {
            return Err("only WRITEREAD and UPDOWN rules can have two actions".to_owned());
        }
        Ok(())
    }

    fn hash(&self, hasher: &mut Hasher) {
        for text in [
            &self.name,
            &self.doc,
            &self.kind,
            &self.mode,
            &self.rule_type,
        ] {
            hasher.optional(text);
        }
        self.tags.iter().for_each(|tag| hasher.text(tag));
        for (name, value) in &self.params {
            hasher.text(name);
            hasher.text(value);
        }
        for text in [&self.expr, &self.on_success, &self.on_failure] {
            hasher.optional(text);
        }
        if self.disabled {
            hasher.mark();
        }
    }
}
