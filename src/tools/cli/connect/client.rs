//! The requests of Kafka Connect's REST API that the commands use.

use std::collections::BTreeMap;

use klamm_model::Timestamp;
use klamm_rest::{Endpoint, Method, Request, RestError};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// A connector's keys and their values. Java allows null.
pub type Config = BTreeMap<String, Option<String>>;

pub struct ConnectClient(pub Endpoint);

#[derive(Debug, Serialize, Deserialize)]
pub struct Status {
    pub name: String,
    /// `source` or `sink`.
    #[serde(rename = "type")]
    pub kind: String,
    pub connector: State,
    pub tasks: Vec<State>,
}

/// The state of a connector, or of a task.
#[derive(Debug, Serialize, Deserialize)]
pub struct State {
    /// A task's number.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<u32>,
    pub state: String,
    pub worker_id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trace: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warning: Option<Warning>,
    /// Whether the warning still applies.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub degraded: bool,
}

/// A recent warning of a task. Java's workers report none.
#[derive(Debug, Serialize, Deserialize)]
pub struct Warning {
    pub timestamp: Timestamp,
    pub message: String,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Offsets {
    pub offsets: Vec<PartitionOffset>,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct PartitionOffset {
    pub partition: Value,
    pub offset: Value,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Plugin {
    pub class: String,
    #[serde(rename = "type")]
    pub kind: String,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct PluginKey {
    pub name: String,
    pub required: bool,
    pub default_value: Option<String>,
    pub documentation: Option<String>,
}

impl ConnectClient {
    pub async fn statuses(&self) -> Result<Vec<Status>, RestError> {
        #[derive(Deserialize)]
        struct Expanded {
            status: Option<Status>,
        }
        let all: BTreeMap<String, Expanded> = self
            .get(&["connectors"], "expand=status&warnings=true")
            .await?;
        Ok(all.into_values().filter_map(|it| it.status).collect())
    }

    pub async fn status(&self, name: &str) -> Result<Status, RestError> {
        self.get(&["connectors", name, "status"], "warnings=true")
            .await
    }

    pub async fn config(&self, name: &str) -> Result<Config, RestError> {
        self.get(&["connectors", name, "config"], "").await
    }

    pub async fn offsets(&self, name: &str) -> Result<Offsets, RestError> {
        self.get(&["connectors", name, "offsets"], "").await
    }

    pub async fn plugins(&self) -> Result<Vec<Plugin>, RestError> {
        self.get(&["connector-plugins"], "connectorsOnly=false")
            .await
    }

    pub async fn plugin_keys(&self, class: &str) -> Result<Vec<PluginKey>, RestError> {
        self.get(&["connector-plugins", class, "config"], "").await
    }

    /// The errors of a config, each with its key.
    pub async fn validate(&self, class: &str, config: &Config) -> Result<Vec<String>, RestError> {
        let request = Request::new(
            Method::PUT,
            &["connector-plugins", class, "config", "validate"],
            "",
        );
        let answer: Value = self
            .0
            .send(request.with_body(json!(config)))
            .await?
            .json()?;
        let mut errors = Vec::new();
        for value in answer["configs"]
            .as_array()
            .into_iter()
            .flatten()
            .map(|it| &it["value"])
        {
            let key = value["name"].as_str().unwrap_or_default();
            let messages = value["errors"]
                .as_array()
                .into_iter()
                .flatten()
                .filter_map(Value::as_str);
            errors.extend(messages.map(|message| format!("{key}: {message}")));
        }
        Ok(errors)
    }

    /// Fails with 409 if the connector exists.
    pub async fn create(
        &self,
        name: &str,
        config: &Config,
        initial_state: &str,
    ) -> Result<(), RestError> {
        let body = json!({ "name": name, "config": config, "initial_state": initial_state });
        self.0
            .send(Request::post(&["connectors"], "", body.to_string()))
            .await?
            .success()
    }

    /// Creates the connector, or replaces its config.
    pub async fn put_config(&self, name: &str, config: &Config) -> Result<(), RestError> {
        let request = Request::new(Method::PUT, &["connectors", name, "config"], "");
        self.0
            .send(request.with_body(json!(config)))
            .await?
            .success()
    }

    pub async fn alter_offsets(&self, name: &str, offsets: &Offsets) -> Result<(), RestError> {
        let request = Request::new(Method::PATCH, &["connectors", name, "offsets"], "");
        self.0
            .send(request.with_body(json!(offsets)))
            .await?
            .success()
    }

    /// A request without a body to a path below the connector's.
    pub async fn act(
        &self,
        method: Method,
        name: &str,
        path: &[&str],
        query: &str,
    ) -> Result<(), RestError> {
        let path = [&["connectors", name], path].concat();
        self.0
            .send(Request::new(method, &path, query))
            .await?
            .success()
    }

    pub async fn get<T: DeserializeOwned>(
        &self,
        path: &[&str],
        query: &str,
    ) -> Result<T, RestError> {
        self.0.send(Request::get(path, query)).await?.json()
    }
}
