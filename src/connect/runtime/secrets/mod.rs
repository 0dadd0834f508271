//! Keeps the passwords in configs from being shown.
//!
//! | File | Purpose |
//! |---|---|
//! | `passwords` | hides them in configs that users read, and restores them in configs that users send back |
//! | `paths` | finds those in the path of a URL |
//! | `placeholders` | resolves `${file:…}`, `${directory:…}` and `${env:…}` |

mod passwords;
mod paths;
mod placeholders;
#[cfg(test)]
mod tests;

use klamm_connect::{Config, ConfigError, Error, ErrorKind};

pub use passwords::{Passwords, declaration};
pub use placeholders::Providers;

/// What is shown in place of a password, as in Kafka's logs.
pub const HIDDEN: &str = "[hidden]";

/// Shorter secrets aren't removed from messages, since they occur in any text by chance.
const REDACTED_BYTES_MIN: usize = 4;

/// Removes secrets from messages. Connectors don't quote passwords, but other systems may, and a connector can't know
/// which of its settings came from a placeholder.
pub struct Redactor {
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
        Redactor { secrets }
    }

    /// Hides every character that belongs to a secret. Secrets that overlap become one `[hidden]`.
    pub fn text(&self, text: &str) -> String {
        let (mut shown, mut hidden_until) = (String::new(), 0);
        for (at, char) in text.char_indices() {
            let found = self.secrets.iter().filter(|it| text[at..].starts_with(*it));
            let length = found.map(String::len).max();
            match length {
                _ if at < hidden_until => {}
                Some(_) => shown.push_str(HIDDEN),
                None => shown.push(char),
            }
            hidden_until = hidden_until.max(at + length.unwrap_or(0));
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
