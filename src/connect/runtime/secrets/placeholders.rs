//! Kafka's config providers (KIP-297), within the node's allow-lists.
//!
//! | Placeholder | Value |
//! |---|---|
//! | `${file:PATH:KEY}` | that key of a file in Java's properties format |
//! | `${directory:PATH:NAME}` | the whole content of the file `PATH/NAME` |
//! | `${env:NAME}` | an environment variable |
//!
//! Other text in `${…}` stays as it is, since connectors have templates of their own. Unlike in Kafka, a value that
//! doesn't exist is an error.

use std::io::Read;
use std::path::Path;

use klamm_config::properties;
use klamm_connect::{Access, Config, ConfigError, ErrorKind, Sandbox};

const FILE_BYTES_MAX: usize = 256 << 10;
/// The most placeholders in one config.
const PLACEHOLDERS_MAX: usize = 100;
/// Variables with this prefix configure the node, and may hold the cluster's secret.
const NODE_VARIABLES: &str = "KLAMM_";

/// The sources of values that a node allows.
pub struct Providers {
    /// Allows the directories for secrets.
    pub files: Sandbox,
    /// Names, or prefixes that end with `*`.
    pub variables: Vec<String>,
}

enum Placeholder<'a> {
    File { path: &'a str, key: &'a str },
    Directory { path: &'a str, name: &'a str },
    Variable(&'a str),
}

impl Placeholder<'_> {
    /// The placeholder with which the text begins, and the text after it.
    fn parse(text: &str) -> Option<(Placeholder<'_>, &str)> {
        let (inner, rest) = text.strip_prefix("${")?.split_once('}')?;
        let (provider, inner) = inner.split_once(':')?;
        let (path, key) = inner.split_once(':').unwrap_or(("", inner));
        let placeholder = match provider {
            "file" => Placeholder::File { path, key },
            "directory" => Placeholder::Directory { path, name: key },
            "env" => Placeholder::Variable(key),
            _ => return None,
        };
        Some((placeholder, rest))
    }
}

/// Whether the text is one placeholder and nothing else.
pub fn is_placeholder(text: &str) -> bool {
    matches!(Placeholder::parse(text), Some((_, "")))
}

impl Providers {
    /// The config with the values of its placeholders, and those values. It blocks on files.
    pub fn resolve(&self, config: &Config) -> Result<(Config, Vec<String>), Vec<ConfigError>> {
        let (mut resolved, mut values, mut errors) = (config.clone(), Vec::new(), Vec::new());
        for (key, text) in resolved.iter_mut().filter(|(key, _)| *key != "name") {
            match self.resolve_text(text, &mut values) {
                Ok(new) => *text = new,
                Err(message) => errors.push(ConfigError::new(key, message)),
            }
        }
        match errors.is_empty() {
            true => Ok((resolved, values)),
            false => Err(errors),
        }
    }

    fn resolve_text(&self, mut text: &str, values: &mut Vec<String>) -> Result<String, String> {
        let mut resolved = String::new();
        while let Some(start) = text.find("${") {
            resolved.push_str(&text[..start]);
            let Some((placeholder, rest)) = Placeholder::parse(&text[start..]) else {
                resolved.push_str("${");
                text = &text[start + 2..];
                continue;
            };
            if values.len() == PLACEHOLDERS_MAX {
                return Err(format!(
                    "a config can have at most {PLACEHOLDERS_MAX} placeholders"
                ));
            }
            let value = self.value(placeholder)?;
            resolved.push_str(&value);
            values.push(value);
            text = rest;
        }
        Ok(resolved + text)
    }

    fn value(&self, placeholder: Placeholder<'_>) -> Result<String, String> {
        match placeholder {
            Placeholder::File { path: "", .. } => {
                Err("the placeholder must be ${file:PATH:KEY}".into())
            }
            Placeholder::Directory { path: "", .. } => {
                Err("the placeholder must be ${directory:PATH:NAME}".into())
            }
            Placeholder::File { path, key } => properties::parse(&self.read(Path::new(path))?)
                .map_err(|reason| format!("{path}: {reason}"))?
                .remove(key)
                .ok_or_else(|| format!("{path} has no key {key}")),
            Placeholder::Directory { path, name } => {
                String::from_utf8(self.read(&Path::new(path).join(name))?)
                    .map_err(|_| format!("{path}/{name} isn't UTF-8"))
            }
            Placeholder::Variable(name) => self.variable(name),
        }
    }

    fn variable(&self, name: &str) -> Result<String, String> {
        let allows = |rule: &String| match rule.strip_suffix('*') {
            Some(prefix) => {
                name.starts_with(prefix) && !name.to_uppercase().starts_with(NODE_VARIABLES)
            }
            None => name == rule,
        };
        if !self.variables.iter().any(allows) {
            return Err(format!(
                "the variable {name} isn't allowed; see connect.secret_variables in the node's config"
            ));
        }
        std::env::var(name).map_err(|_| format!("the variable {name} isn't set, or isn't UTF-8"))
    }

    fn read(&self, path: &Path) -> Result<Vec<u8>, String> {
        let shown = path.display();
        let place = self
            .files
            .locate(path, Access::Read)
            .map_err(|error| match error.kind() {
                ErrorKind::Fatal => format!(
                    "{shown} isn't in a directory for secrets; see connect.secret_directories in \
                     the node's config"
                ),
                _ => error.to_string(),
            })?;
        let mut bytes = Vec::new();
        let size = place
            .open()
            .and_then(|file| file.take(FILE_BYTES_MAX as u64 + 1).read_to_end(&mut bytes));
        let home = match path.is_relative() {
            true => " in the data directory's secrets/",
            false => "",
        };
        match size.map_err(|error| format!("can't read {shown}{home}: {error}"))? {
            size if size > FILE_BYTES_MAX => {
                Err(format!("{shown} is larger than {FILE_BYTES_MAX} bytes"))
            }
            _ => Ok(bytes),
        }
    }
}
