//! A schema's metadata: tags, properties, and which of them are secret.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::content::Hasher;
use crate::json::null_as_default;
use crate::records::Unknown;

/// The property in which registries note a schema's version.
const VERSION: &str = "confluent:version";

/// Part of a schema's identity.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Metadata {
    /// By the path of a field.
    #[serde(
        deserialize_with = "null_as_default",
        skip_serializing_if = "BTreeMap::is_empty"
    )]
    pub tags: BTreeMap<String, BTreeSet<String>>,
    /// Of any kind.
    #[serde(
        deserialize_with = "null_as_default",
        skip_serializing_if = "BTreeMap::is_empty"
    )]
    pub properties: BTreeMap<String, String>,
    /// Names of properties.
    #[serde(
        deserialize_with = "null_as_default",
        skip_serializing_if = "BTreeSet::is_empty"
    )]
    pub sensitive: BTreeSet<String>,
    /// Fields of newer registries.
    #[serde(flatten)]
    pub unknown: Unknown,
}

impl Metadata {
    /// Both together. Where both have the same key, `newer` counts.
    pub(crate) fn merge(older: Option<Metadata>, newer: Option<Metadata>) -> Option<Metadata> {
        let (mut merged, newer) = match (older, newer) {
            (Some(older), Some(newer)) => (older, newer),
            (older, newer) => return newer.or(older),
        };
        merged.tags.extend(newer.tags);
        merged.properties.extend(newer.properties);
        merged.sensitive.extend(newer.sensitive);
        merged.unknown.extend(newer.unknown);
        Some(merged)
    }

    pub(crate) fn has_version(&self) -> bool {
        self.properties.contains_key(VERSION)
    }

    /// The version that it notes, if that is a number.
    pub(crate) fn version(&self) -> Option<i64> {
        self.properties.get(VERSION)?.parse().ok()
    }

    pub(crate) fn set_version(&mut self, version: u32) {
        self.properties
            .insert(VERSION.to_owned(), version.to_string());
    }

    pub(crate) fn without_version(&self) -> Metadata {
        let mut metadata = self.clone();
        metadata.properties.remove(VERSION);
        metadata
    }

    pub(crate) fn hash(&self, hasher: &mut Hasher) {
        for (path, tags) in &self.tags {
            hasher.text(path);
            tags.iter().for_each(|tag| hasher.text(tag));
        }
        for (name, value) in &self.properties {
            hasher.text(name);
            hasher.text(value);
        }
        self.sensitive.iter().for_each(|name| hasher.text(name));
    }
}
