//! Connectors as people keep them in files: the JSON of Kafka Connect's REST API, or the properties of a standalone worker.

use std::path::Path;

use klamm_config::{properties, text_file};
use serde_json::{Map, Value};

use super::client::Config;
use crate::error::CliError;
use crate::profile::read_text;

/// Changes of a config on the command line.
#[derive(Debug, clap::Args)]
pub struct Overrides {
    /// Set a key of the config; may be repeated
    #[arg(short, long, value_name = "KEY=VALUE", value_parser = assignment)]
    pub set: Vec<(String, String)>,
    /// Remove a key from the config; may be repeated
    #[arg(long, value_name = "KEY")]
    unset: Vec<String>,
}

impl Overrides {
    pub fn apply(&self, config: &mut Config) {
        config.retain(|key, _| !self.unset.contains(key));
        config.extend(
            self.set
                .iter()
                .map(|(key, value)| (key.clone(), Some(value.clone()))),
        );
    }
}

fn assignment(text: &str) -> Result<(String, String), &'static str> {
    let (key, value) = text.split_once('=').ok_or("expected KEY=VALUE")?;
    Ok((key.trim().to_owned(), value.to_owned()))
}

/// A connector's config, which has its name too.
#[derive(Debug, Default, PartialEq)]
pub struct Definition {
    pub config: Config,
    /// The state in which it is created.
    pub initial_state: Option<String>,
}

impl Definition {
    /// `-` is stdin.
    pub fn read(file: &Path) -> Result<Definition, CliError> {
        let failed = |reason: String| CliError::failed(format!("{}: {reason}", file.display()));
        if file
            .extension()
            .is_some_and(|it| it == "yaml" || it == "yml")
        {
            return Err(failed(
                "YAML isn't supported; use JSON or Java's properties".into(),
            ));
        }
        Definition::parse(&read_input(file)?).map_err(failed)
    }

    fn parse(text: &str) -> Result<Definition, String> {
        if !text.trim_start().starts_with(['{', '[', '/']) {
            return Ok(Definition {
                config: parse_properties(text)?,
                initial_state: None,
            });
        }
        let Value::Object(mut outer) =
            serde_json::from_str(text).map_err(|error| format!("invalid JSON: {error}"))?
        else {
            return Err("it must contain one JSON object".into());
        };
        let Some(Value::Object(mut config)) = outer.remove("config") else {
            return Ok(Definition {
                config: as_config(outer)?,
                initial_state: None,
            });
        };
        if let Some(name) = outer.remove("name")
            && *config.entry("name").or_insert(name.clone()) != name
        {
            return Err("the name in the config differs from the connector's name".into());
        }
        let initial_state = outer
            .get("initial_state")
            .and_then(Value::as_str)
            .map(Into::into);
        Ok(Definition {
            config: as_config(config)?,
            initial_state,
        })
    }

    /// The value of a key that every connector has.
    pub fn required(&self, key: &str) -> Result<&str, CliError> {
        let value = self.config.get(key).and_then(Option::as_deref);
        let missing = || {
            CliError::Usage(format!(
                "the config has no {key}: add it, or use --set {key}=…"
            ))
        };
        value
            .map(str::trim)
            .filter(|value| !value.is_empty())
            .ok_or_else(missing)
    }
}

/// The contents of a file, or of stdin for `-`.
pub fn read_input(file: &Path) -> Result<String, CliError> {
    match file == Path::new("-") {
        true => text_file::read_from(std::io::stdin())
            .map_err(|reason| CliError::failed(format!("stdin: {reason}"))),
        false => read_text(file),
    }
}

fn as_config(object: Map<String, Value>) -> Result<Config, String> {
    let entries = object.into_iter().map(|(key, value)| match value {
        Value::Null => Ok((key, None)),
        Value::String(text) => Ok((key, Some(text))),
        Value::Bool(_) | Value::Number(_) => Ok((key, Some(value.to_string()))),
        _ => Err(format!(
            "{key} must be a string; the items of a list are separated by commas"
        )),
    });
    entries.collect()
}

/// Java's `.properties` format.
pub fn parse_properties(text: &str) -> Result<Config, String> {
    let properties = properties::parse(text.as_bytes())?.into_iter();
    Ok(properties.map(|(key, value)| (key, Some(value))).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_forms_give_the_same_config() {
        let expected = Config::from([
            ("name".into(), Some("größe".into())),
            ("tasks.max".into(), Some("2".into())),
        ]);
        for text in [
            r#"{"name": "größe", "config": {"tasks.max": 2}}"#,
            r#" {"name": "größe", "tasks.max": "2"}"#,
            "# A comment.\r\nname = größe\r\n\r\ntasks.max:\\\r\n  2",
        ] {
            assert_eq!(Definition::parse(text).unwrap().config, expected, "{text}");
        }
    }

    #[test]
    fn errors_name_their_cause() {
        for (text, cause) in [
            ("{\n\"name\": \"a\",}", "line 2"),
            (r#"{"topics": ["a", "b"]}"#, "topics must be a string"),
            (r#"{"name": "a", "config": {"name": "b"}}"#, "differs"),
            ("// A comment.\n{}", "invalid JSON"),
            ("[]", "one JSON object"),
        ] {
            let error = Definition::parse(text).unwrap_err();
            assert!(error.contains(cause), "{error}");
        }
    }
}
