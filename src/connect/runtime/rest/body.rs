//! The JSON of requests.

use std::collections::HashMap;

use serde::de::{DeserializeOwned, Error as _, IgnoredAny};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

use super::bad_request;
use crate::state::Target;
use klamm_config::text_file;
use klamm_connect::Config;
use klamm_web::HttpError;

pub fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T, HttpError> {
    let invalid = |reason| bad_request(format!("The body isn't valid: {reason}"));
    let text = text_file::read_from(body).map_err(invalid)?;
    serde_json::from_str(&text).map_err(|error| invalid(error.to_string()))
}

/// The body of `POST /connectors`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NewConnector {
    pub name: Option<String>,
    pub config: Entries,
    initial_state: Option<String>,
    /// These two are in the answer of `GET`, which people post again.
    #[serde(rename = "tasks")]
    _tasks: Option<IgnoredAny>,
    #[serde(rename = "type")]
    _type: Option<IgnoredAny>,
}

impl NewConnector {
    /// The state in which the connector is created (KIP-980).
    pub fn initial_state(&self) -> Result<Target, HttpError> {
        match self
            .initial_state
            .as_deref()
            .map(str::to_ascii_uppercase)
            .as_deref()
        {
            None | Some("RUNNING") => Ok(Target::Running),
            Some("PAUSED") => Ok(Target::Paused),
            Some("STOPPED") => Ok(Target::Stopped),
            Some(_) => Err(bad_request(
                "initial_state must be RUNNING, PAUSED or STOPPED",
            )),
        }
    }
}

/// The keys of a config. Numbers and booleans count as the text with which they are written, and null removes a key.
pub struct Entries(Vec<(String, Option<String>)>);

impl Entries {
    /// The config that results if these entries are set in `base`.
    pub fn applied_to(&self, mut base: Config) -> Config {
        for (key, value) in &self.0 {
            match value {
                Some(value) => base.insert(key.clone(), value.clone()),
                None => base.remove(key),
            };
        }
        base
    }
}

impl<'de> Deserialize<'de> for Entries {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Entries, D::Error> {
        let entry = |(key, value): (String, Box<RawValue>)| match value.get().as_bytes()[0] {
            b'{' | b'[' => Err(D::Error::custom(format!(
                "{key} must be a string, a number or a boolean"
            ))),
            b'"' | b'n' => Ok((
                key,
                serde_json::from_str(value.get()).map_err(D::Error::custom)?,
            )),
            _ => Ok((key, Some(value.get().to_owned()))),
        };
        let written = HashMap::<_, _>::deserialize(deserializer)?;
        written
            .into_iter()
            .map(entry)
            .collect::<Result<_, _>>()
            .map(Entries)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_keep_the_text_with_which_they_are_written() {
        let body = "\u{feff}{\"a\": 1.50, \"b\": 123456789012345678901234, \"c\": true, \"d\": \"\\u00e4\", \"e\": null}";
        let config = parse::<Entries>(body.as_bytes())
            .unwrap()
            .applied_to([("e".into(), "old".into())].into());
        assert_eq!(
            Vec::from_iter(config.values()),
            ["1.50", "123456789012345678901234", "true", "ä"]
        );
        let refusal = parse::<Entries>(br#"{"topics": ["a"]}"#).err().unwrap();
        assert!(refusal.message.contains("topics must be a string"));
    }
}
