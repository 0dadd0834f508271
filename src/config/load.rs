//! Reads the config and refuses mistakes.
//!
//! The crate `config` ignores unknown keys and turns 1.5 into 2. So its values are first compared
//! with the defaults, key by key.

use std::collections::HashMap;
use std::path::Path;

use config::{Environment, File, FileFormat, Value, ValueKind};
use thiserror::Error;

use super::choices::choices;
use super::{Config, Listener, text_file};

/// Variables are named `KLAMM__SECTION__KEY`.
const ENVIRONMENT_PREFIX: &str = "KLAMM";
const ENVIRONMENT_SEPARATOR: &str = "__";

/// Why a config is refused, in one line with the key's full path.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum ConfigError {
    /// The file can't be read, or isn't TOML.
    #[error("config file {path}: {reason}")]
    File {
        /// The path as it was given.
        path: String,
        /// The error of the operating system or of the parser.
        reason: String,
    },
    /// A key in the file or in the environment is misspelled, or of another version.
    #[error("config key {key} doesn't exist; {section} has {known}")]
    UnknownKey {
        /// The full path, such as `log.flsh`.
        key: String,
        /// The section, such as `[log]`, or "the config" at the top level.
        section: String,
        /// The section's keys, separated by commas.
        known: String,
    },
    /// A value has the wrong type, is out of range, or contradicts another one.
    #[error("config key {key} {reason}")]
    Value {
        /// The full path, such as `log.flush`.
        key: String,
        /// The predicate of a sentence about the key.
        reason: String,
    },
    /// Another error, such as invalid TOML in the text for [`Config::parse`].
    #[error("config: {0}")]
    Unreadable(String),
}

impl ConfigError {
    /// See [`ConfigError::Value`].
    pub fn value(key: &str, reason: impl Into<String>) -> ConfigError {
        ConfigError::Value {
            key: key.to_owned(),
            reason: reason.into(),
        }
    }
}

impl Config {
    /// Reads the defaults, then `file` if there is one, then this process's environment. Also reads
    /// the file in `cluster.secret_file`.
    pub fn load(file: Option<&Path>) -> Result<Config, ConfigError> {
        Config::load_text(file.map(read).transpose()?.as_deref(), file)
    }

    /// Like [`Config::load`], with TOML that stands for the contents of `file`.
    pub fn load_text(text: Option<&str>, file: Option<&Path>) -> Result<Config, ConfigError> {
        let parsed = Config::parse(text, environment());
        let mut config = parsed.map_err(|error| match (error, file) {
            (ConfigError::Unreadable(reason), Some(path)) => ConfigError::File {
                path: path.display().to_string(),
                reason,
            },
            (error, _) => error,
        })?;
        check_new_data_dir(&config.node.data_dir)?;
        config.cluster.read_secret_file()?;
        if let Some(dir) = file.and_then(Path::parent) {
            config.tls.resolve_from(dir);
            config.security.oauth.resolve_from(dir);
        }
        Ok(config)
    }

    /// Reads the defaults, then the TOML `text`, then all variables that start with `KLAMM__`.
    pub fn parse(
        text: Option<&str>,
        environment: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Config, ConfigError> {
        let environment: HashMap<_, _> = environment.into_iter().collect();
        let mut builder = config::Config::builder();
        if let Some(text) = text {
            builder = builder.add_source(File::from_str(text, FileFormat::Toml));
        }
        let given = builder
            .add_source(
                Environment::with_prefix(ENVIRONMENT_PREFIX)
                    .prefix_separator(ENVIRONMENT_SEPARATOR)
                    .separator(ENVIRONMENT_SEPARATOR)
                    .source(Some(environment)),
            )
            .build()
            .map_err(unreadable)?;
        let known = config::Config::try_from(&defaults_for(&given)?).map_err(unreadable)?;
        check("", &given.cache, &known.cache)?;
        // The listeners for clients have the same type but different defaults, so serde can't supply them.
        let whole = config::Config::builder().add_source(known);
        let whole = whole.add_source(given).build().map_err(unreadable)?;
        let config: Config = whole.try_deserialize().map_err(with_key)?;
        config.validate()?;
        Ok(config)
    }

    /// The environment variable for a key of the config file, such as `KLAMM__LOG__FLUSH` for `log.flush`.
    pub fn variable(key: &str) -> String {
        let key = key.to_uppercase().replace('.', ENVIRONMENT_SEPARATOR);
        [ENVIRONMENT_PREFIX, &key].join(ENVIRONMENT_SEPARATOR)
    }

    /// The variable that was probably meant by one that is ignored because its prefix lacks the double underscore.
    pub fn intended_variable(name: &str) -> Option<String> {
        let name = name.to_uppercase();
        let rest = name.strip_prefix(ENVIRONMENT_PREFIX)?;
        if rest.starts_with(ENVIRONMENT_SEPARATOR) {
            return None;
        }
        let known = config::Config::try_from(&Config::default()).ok()?;
        variables(ENVIRONMENT_PREFIX, &known.cache)
            .into_iter()
            .find(|variable| variable.replace('_', "") == name.replace('_', ""))
    }

    /// Whether the config file has a key of this name, such as `log.flush`.
    pub fn has_key(name: &str) -> bool {
        let value = config::Config::try_from(&Config::default()).and_then(|it| it.get(name));
        value.is_ok_and(|it: Value| !matches!(it.kind, ValueKind::Table(_)))
    }
}

/// This process's variables, as far as their names are Unicode.
pub fn environment() -> impl Iterator<Item = (String, String)> {
    let variables = std::env::vars_os();
    variables.filter_map(|(name, value)| {
        Some((name.into_string().ok()?, value.to_string_lossy().into()))
    })
}

/// The defaults, with a listener for each section of `[listeners]` that has a name of the user's choice.
fn defaults_for(given: &config::Config) -> Result<Config, ConfigError> {
    let mut defaults = Config::default();
    let built_in = config::Config::try_from(&defaults.listeners).map_err(unreadable)?;
    let built_in = built_in.cache.into_table().map_err(unreadable)?;
    for (name, section) in given.get_table("listeners").unwrap_or_default() {
        let Some(section) = section
            .into_table()
            .ok()
            .filter(|_| !built_in.contains_key(&name))
        else {
            continue;
        };
        let key = format!("listeners.{name}");
        // Without a protocol it is more likely a typo than a new listener.
        if !section.contains_key("protocol") {
            let mut error = unknown_key(key, "listeners", built_in.keys());
            if let ConfigError::UnknownKey { known, .. } = &mut error {
                known.push_str(
                    ". A listener with another name needs protocol = \"kafka\" or \"native\"",
                );
            }
            return Err(error);
        }
        if !section.contains_key("bind") {
            return Err(ConfigError::value(&join(&key, "bind"), "must be set"));
        }
        defaults.listeners.named.insert(name, Listener::default());
    }
    Ok(defaults)
}

/// The variables of all keys in a section, or the variable of a single key.
fn variables(prefix: &str, value: &Value) -> Vec<String> {
    let ValueKind::Table(section) = &value.kind else {
        return vec![prefix.to_uppercase()];
    };
    section
        .iter()
        .flat_map(|(name, value)| variables(&[prefix, name].join(ENVIRONMENT_SEPARATOR), value))
        .collect()
}

/// Refuses to create a directory whose name was meant as a list, like Kafka's `log.dirs`, or for a shell. One that
/// exists is accepted, since it may hold data.
fn check_new_data_dir(data_dir: &Path) -> Result<(), ConfigError> {
    let missing = data_dir.ancestors().take_while(|dir| !dir.exists());
    for name in missing.filter_map(Path::file_name) {
        let name = name.to_string_lossy();
        let cause = if name.contains([',', ';']) || name.ends_with(':') {
            "looks like a list, but a node has only one directory: combine the disks with RAID or LVM, or run a node for each"
        } else if name.starts_with(['~', '$']) {
            "has a ~ or a variable, which only a shell expands: use the full path"
        } else {
            continue;
        };
        let path = data_dir.display();
        let reason = format!(
            "is \"{path}\", which {cause}. To use this exact name, create the directory first"
        );
        return Err(ConfigError::value("node.data_dir", reason));
    }
    Ok(())
}

fn read(path: &Path) -> Result<String, ConfigError> {
    text_file::read(path).map_err(|reason| ConfigError::File {
        path: path.display().to_string(),
        reason,
    })
}

fn unreadable(error: config::ConfigError) -> ConfigError {
    ConfigError::Unreadable(one_line(&error.to_string()))
}

/// Moves the key's path to the front of an error of the crate `config`.
fn with_key(error: config::ConfigError) -> ConfigError {
    match error {
        config::ConfigError::At {
            error,
            key: Some(key),
            ..
        } => ConfigError::value(&key, reason(&key, &error)),
        config::ConfigError::Type {
            unexpected,
            expected,
            key: Some(key),
            ..
        } => ConfigError::value(&key, format!("must be {expected}, but is {unexpected}")),
        other => unreadable(other),
    }
}

/// The message of the crate `config`, but with the allowed values instead of the name of an enum.
fn reason(key: &str, error: &config::ConfigError) -> String {
    let message = one_line(&error.to_string());
    let given = message.split_once(" does not have variant constructor");
    match (given, choices(key)) {
        (Some((_, given)), Some(values)) => {
            let values = values.join(" or ");
            format!("must be {values}, but is {:?}", given.trim())
        }
        _ => format!("is invalid: {message}"),
    }
}

fn one_line(text: &str) -> String {
    let lines: Vec<&str> = text.lines().map(str::trim).collect();
    lines.join(" ").trim().to_owned()
}

/// Checks that the config has only known keys, with values of the right type.
fn check(path: &str, given: &Value, known: &Value) -> Result<(), ConfigError> {
    match (&given.kind, &known.kind) {
        (ValueKind::Table(given), ValueKind::Table(known)) => {
            let mut names: Vec<&String> = given.keys().collect();
            names.sort();
            for name in names {
                let key = join(path, name);
                // The store's client knows its own options, and the engine its defaults.
                if key == "remote.options" || key == "defaults" {
                    continue;
                }
                let Some(known) = known.get(name) else {
                    return Err(unknown_key(key, path, known.keys()));
                };
                check(&key, &given[name], known)?;
            }
            Ok(())
        }
        (_, ValueKind::Table(_)) => Err(ConfigError::value(path, "is a section, not a value")),
        (ValueKind::Table(_), _) => Err(ConfigError::value(path, "is a value, not a section")),
        (given, known) => check_kind(path, given, known)
            .map_err(|expected| ConfigError::value(path, format!("must be {expected}"))),
    }
}

/// Values in the environment are always strings. The error says what is expected.
fn check_kind(key: &str, given: &ValueKind, known: &ValueKind) -> Result<(), String> {
    let is_right = match (given, known) {
        (ValueKind::I64(_), ValueKind::I64(_)) => true,
        (ValueKind::I64(number), ValueKind::U64(_)) => *number >= 0,
        (ValueKind::String(text), ValueKind::I64(_)) => text.parse::<i64>().is_ok(),
        (ValueKind::String(text), ValueKind::U64(_)) => text.parse::<u64>().is_ok(),
        (ValueKind::Boolean(_), ValueKind::Boolean(_)) => true,
        (ValueKind::String(text), ValueKind::Boolean(_)) => ["true", "false"]
            .iter()
            .any(|word| text.eq_ignore_ascii_case(word)),
        (ValueKind::String(_), ValueKind::String(_) | ValueKind::Nil) => true,
        _ => false,
    };
    if is_right {
        return Ok(());
    }
    let has_underscores = matches!(given, ValueKind::String(text) if text.contains('_'));
    let choices = choices(key).map(|values| values.join(" or "));
    let expected = match known {
        ValueKind::I64(_) | ValueKind::U64(_) if has_underscores => {
            "a whole number without underscores"
        }
        ValueKind::I64(_) => "a whole number",
        ValueKind::U64(_) => "a whole number that isn't negative",
        ValueKind::Boolean(_) => "true or false",
        _ => choices.as_deref().unwrap_or("a string"),
    };
    Err(format!("{expected}, but is {given}"))
}

fn join(path: &str, name: &str) -> String {
    match path {
        "" => name.to_owned(),
        _ => format!("{path}.{name}"),
    }
}

fn unknown_key<'a>(
    key: String,
    section: &str,
    known: impl Iterator<Item = &'a String>,
) -> ConfigError {
    let mut known: Vec<&str> = known.map(String::as_str).collect();
    known.sort_unstable();
    ConfigError::UnknownKey {
        key,
        section: match section {
            "" => "the config".to_owned(),
            _ => format!("[{section}]"),
        },
        known: known.join(", "),
    }
}
