//! Finds the passwords in a config: the keys that are declared as such, undeclared keys with a suspicious name, and the
//! credentials in URLs.

use std::ops::Range;

use super::{HIDDEN, paths, placeholders};
use klamm_connect::{Config, ConfigError, Key, KeyType, Usage};

/// Parts of names that suggest a secret, without punctuation.
const SECRET_WORDS: &[&str] = &[
    "apikey",
    "authorization",
    "cookie",
    "credential",
    "jaas",
    "keystorekey",
    "license",
    "passphrase",
    "passwd",
    "password",
    "privatekey",
    "secret",
    "signature",
    "token",
    "userinfo",
];
/// The same for whole names of parameters in a URL.
const SECRET_PARAMETERS: &[&str] = &["auth", "code", "key", "pass", "pwd", "sig"];
/// Parts of the names of keys that decide who receives a password, or who can read it on the way.
const DESTINATION_WORDS: &[&str] = &[
    "address",
    "connectorclass",
    "endpoint",
    "host",
    "proxy",
    "server",
    "ssl",
    "tls",
    "trust",
    "uri",
    "url",
];

/// The key with the path at which a source receives requests.
const PATH: &str = "path";

/// The passwords of configs with these declared keys.
pub struct Passwords(pub Vec<(String, &'static Key)>);

impl Passwords {
    /// The config as users may see it. Placeholders stay, since they only say where a password is.
    pub fn hide(&self, config: &Config) -> Config {
        let mut shown = config.clone();
        for (key, value) in &mut shown {
            for range in self.secrets(key, value).into_iter().rev() {
                value.replace_range(range, HIDDEN);
            }
        }
        shown
    }

    /// The texts that [`Passwords::hide`] hides.
    pub fn values<'a>(&'a self, config: &'a Config) -> impl Iterator<Item = String> + 'a {
        config.iter().flat_map(|(key, value)| {
            let secrets = self.secrets(key, value).into_iter();
            secrets.map(|range| value[range].to_owned())
        })
    }

    /// Puts the passwords of `stored`, to which these keys belong, back into a config that has them hidden. That is
    /// refused if they would go elsewhere than before, since their sender may not know them.
    pub fn restore(&self, stored: &Config, mut config: Config) -> Result<Config, Vec<ConfigError>> {
        let shown = self.hide(stored);
        let changed = shown
            .keys()
            .chain(config.keys())
            .filter(|key| shown.get(*key) != config.get(*key));
        let redirecting = changed
            .into_iter()
            .find(|key| is_destination(key, config.get(*key)))
            .cloned();
        let mut errors = Vec::new();
        for (key, value) in &mut config {
            let is_unchanged = shown.get(key) == Some(value);
            let is_hidden = match is_unchanged {
                true => stored[key] != *value,
                false => {
                    value == HIDDEN || (value.contains(HIDDEN) && (key == PATH || is_url(value)))
                }
            };
            match &redirecting {
                _ if !is_hidden => {}
                None if is_unchanged => value.clone_from(&stored[key]),
                Some(other) if is_unchanged => {
                    errors.push(ConfigError::new(
                        key,
                        format!("send the password again, since {other} has changed"),
                    ));
                }
                _ => errors.push(ConfigError::new(
                    key,
                    format!("send the password in place of {HIDDEN}"),
                )),
            }
        }
        match errors.is_empty() {
            true => Ok(config),
            false => Err(errors),
        }
    }

    /// The secret parts of a value, in order.
    fn secrets(&self, key: &str, value: &str) -> Vec<Range<usize>> {
        let mut secrets = match self.is_password(key) {
            true => Vec::from_iter(Some(0..value.len())),
            false if key == PATH => paths::secrets(value),
            false => secrets_in_urls(value),
        };
        secrets.retain(|range| {
            !range.is_empty() && !placeholders::is_placeholder(&value[range.clone()])
        });
        secrets
    }

    fn is_password(&self, name: &str) -> bool {
        match declaration(&self.0, name) {
            Some(key) if key.kind == KeyType::Password => true,
            Some(key) if key.usage != Usage::Ignored && !key.name.ends_with('*') => false,
            _ => has_word(name, SECRET_WORDS),
        }
    }
}

/// The first of the declared keys that matches a name.
pub fn declaration(keys: &[(String, &'static Key)], name: &str) -> Option<&'static Key> {
    let matches = |declared: &str| match declared.strip_suffix('*') {
        Some(prefix) => name.starts_with(prefix),
        None => name == declared,
    };
    keys.iter()
        .find(|(declared, _)| matches(declared))
        .map(|(_, key)| *key)
}

fn has_word(name: &str, words: &[&str]) -> bool {
    let plain = name
        .replace(|it: char| !it.is_alphanumeric(), "")
        .to_lowercase();
    words.iter().any(|word| plain.contains(word))
}

fn is_destination(key: &str, value: Option<&String>) -> bool {
    has_word(key, DESTINATION_WORDS)
        || key.ends_with("port")
        || value.is_some_and(|value| is_url(value))
}

fn is_url(value: &str) -> bool {
    value.contains("://") || value.trim_start().starts_with("jdbc:")
}

/// People don't always escape passwords, so these needn't be valid URLs.
fn secrets_in_urls(value: &str) -> Vec<Range<usize>> {
    if !is_url(value) {
        return Vec::new();
    }
    let mut found = secret_parameters(value);
    let mut start = 0;
    for part in value.split("://") {
        let password = password_in_authority(part).filter(|_| start > 0);
        found.extend(password.map(|range| start + range.start..start + range.end));
        let scheme =
            value.as_bytes()[start.saturating_sub("https://".len())..start].to_ascii_lowercase();
        if scheme.ends_with(b"http://") || scheme == b"https://" {
            found.extend(
                paths::secrets(part)
                    .into_iter()
                    .map(|range| start + range.start..start + range.end),
            );
        }
        start += part.len() + "://".len();
    }
    found.sort_by_key(|range| range.start);
    found.dedup_by(|later, earlier| {
        let overlaps = later.start <= earlier.end;
        if overlaps {
            earlier.end = earlier.end.max(later.end);
        }
        overlaps
    });
    found
}

/// Finds the password in `user:password@host…`. There is none in `host:80/a@b`.
fn password_in_authority(text: &str) -> Option<Range<usize>> {
    let (start, end) = (text.find(':')? + 1, text.rfind('@')?);
    let (user, password) = (&text[..start], text.get(start..end)?);
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|it| it.is_ascii_digit());
    let is_port = password
        .split_once(['/', '?'])
        .is_some_and(|(first, _)| is_number(first));
    (!user.contains(['/', '[']) && !is_port).then_some(start..end)
}

/// Finds the secret values in `…?password=…&token=…`.
fn secret_parameters(value: &str) -> Vec<Range<usize>> {
    let starts = value.match_indices(['?', '&', ';']);
    let secret = |(index, separator): (usize, &str)| {
        let rest = &value[index + 1..];
        let (name, rest) = rest.split_at(rest.find(['=', '?', '&', ';'])?);
        let rest = rest.strip_prefix('=')?;
        let is_secret =
            has_word(name, SECRET_WORDS) || SECRET_PARAMETERS.contains(&&*name.to_lowercase());
        let start = value.len() - rest.len();
        let length = || {
            rest.find(if separator == ";" { ';' } else { '&' })
                .unwrap_or(rest.len())
        };
        is_secret.then(|| start..start + length())
    };
    starts.filter_map(secret).collect()
}
