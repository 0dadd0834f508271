//! Keeps the passwords in configs from being shown.
//!
//! | File | Purpose |
//! |---|---|
//! | `passwords` | hides them in configs that users read, and restores them in configs that users send back |
//! | `placeholders` | resolves `${file:…}`, `${directory:…}` and `${env:…}` |

mod passwords;
mod placeholders;
#[cfg(test)]
mod tests;

use std::cmp::Reverse;

use klamm_connect::{Config, ConfigError, Error, ErrorKind};

pub use passwords::{declaration, Passwords};
pub use placeholders::Providers;

/// What is shown in place of a password, as in Kafka's logs.
pub const HIDDEN: &str = "[hidden]";

/// Shorter values occur in any message by chance.
const REDACTED_BYTES_MIN: usize = 4;

/// Removes secrets from messages. Connectors don't quote passwords, but other systems may, and a connector can't know
/// which of its settings came from a placeholder.
pub struct Redactor {
    /// The longest first, since one may contain another.
    secrets: Vec<String>,
}

impl Redactor {
    /// A secret that is part of the visible config is left alone. Otherwise a hidden user name would reveal that the
    /// password equals it.
    pub fn new(secrets: impl IntoIterator<Item = String>, visible: &Config) -> Redactor {
        let forms = |secret: String| {
            [
                secret.trim().to_owned(),
                secret.trim().escape_debug().to_string(),
            ]
        };
        let mut secrets = Vec::from_iter(secrets.into_iter().flat_map(forms));
        secrets.retain(|it| {
            it.len() >= REDACTED_BYTES_MIN && !visible.values().any(|value| value.contains(it))
        });
        secrets.sort_by_key(|it| Reverse(it.len()));
        Redactor { secrets }
    }

    /// Searches only the original text, since a secret may be part of `[hidden]` itself.
    pub fn text(&self, mut text: &str) -> String {
        let mut shown = String::new();
        while let Some(first) = text.chars().next() {
            let secret = self.secrets.iter().find(|it| text.starts_with(*it));
            let (part, rest) = text.split_at(secret.map_or(first.len_utf8(), String::len));
            shown.push_str(if secret.is_some() { HIDDEN } else { part });
            text = rest;
        }
        shown
    }

    pub fn error(&self, error: &Error) -> Error {
        let message = self.text(&error.to_string());
        match error.kind() {
            ErrorKind::Retriable => Error::retriable(message),
            ErrorKind::Data => Error::data(message),
            _ => Error::fatal(message),
        }
    }

    pub fn config_errors(&self, errors: Vec<ConfigError>) -> Vec<ConfigError> {
        let hide = |error: ConfigError| ConfigError::new(error.key, self.text(&error.message));
        errors.into_iter().map(hide).collect()
    }
}
