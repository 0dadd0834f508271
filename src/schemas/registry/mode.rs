//! Which changes a subject or context allows.

use serde::{Deserialize, Serialize};

/// The names are Confluent's.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Mode {
    /// All, with ids from the registry.
    #[default]
    ReadWrite,
    /// None.
    ReadOnly,
    /// None; set for all subjects, it holds even for those with a mode of their own.
    #[serde(rename = "READONLY_OVERRIDE")]
    ReadOnlyOverride,
    /// Schemas come with their ids and aren't checked.
    Import,
    /// As `Import`; for a registry that another one forwards its changes to.
    Forward,
}

impl Mode {
    /// Accepts any letter case.
    pub(crate) fn from_name(name: &str) -> Option<Mode> {
        serde_json::from_value(name.to_uppercase().into()).ok()
    }

    pub(crate) fn is_read_only(self) -> bool {
        matches!(self, Mode::ReadOnly | Mode::ReadOnlyOverride)
    }

    /// Schemas come with their ids and aren't checked.
    pub(crate) fn takes_ids(self) -> bool {
        matches!(self, Mode::Import | Mode::Forward)
    }
}
