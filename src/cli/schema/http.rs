//! Requests to a schema registry.

use std::time::Duration;

use percent_encoding::{utf8_percent_encode, NON_ALPHANUMERIC};
use serde::de::DeserializeOwned;
use serde::Deserialize;
use ureq::http::{Response, StatusCode};
use ureq::{Agent, Body};

use crate::error::CliError;

const TIMEOUT: Duration = Duration::from_secs(30);
/// More than a page of large schemas.
const ANSWER_BYTES_MAX: u64 = 256 * 1024 * 1024;

/// `--registry`, for every command that talks to a schema registry.
#[derive(Clone, Debug, clap::Args)]
pub struct Registry {
    /// Address of a schema registry, which every broker has. Of several, separated by commas, the first that can be
    /// reached is used
    #[arg(
        long,
        env = "KLAMM_REGISTRY",
        default_value = "http://127.0.0.1:8081",
        value_name = "URL"
    )]
    registry: String,
}

/// How a registry says why not.
#[derive(Deserialize)]
struct Refusal {
    error_code: u32,
    message: String,
}

type Answered = Result<Response<Body>, ureq::Error>;

impl Registry {
    /// `None` if the registry doesn't have it.
    pub fn find<T: DeserializeOwned>(
        &self,
        path: &[&str],
        query: &str,
    ) -> Result<Option<T>, CliError> {
        let answered = agent().get(self.url(path, query)).call();
        match &answered {
            Ok(answer) if answer.status() == StatusCode::NOT_FOUND => Ok(None),
            _ => self.read(answered).map(Some),
        }
    }

    pub fn get<T: DeserializeOwned>(&self, path: &[&str], query: &str) -> Result<T, CliError> {
        self.read(agent().get(self.url(path, query)).call())
    }

    pub fn delete<T: DeserializeOwned>(&self, path: &[&str], query: &str) -> Result<T, CliError> {
        self.read(agent().delete(self.url(path, query)).call())
    }

    pub fn post<T: DeserializeOwned>(
        &self,
        path: &[&str],
        body: &serde_json::Value,
    ) -> Result<T, CliError> {
        self.post_with(path, "", body)
    }

    pub fn post_with<T: DeserializeOwned>(
        &self,
        path: &[&str],
        query: &str,
        body: &serde_json::Value,
    ) -> Result<T, CliError> {
        let request = agent().post(self.url(path, query));
        let request = request.content_type("application/json");
        self.read(request.send(body.to_string()))
    }

    /// At the first registry that answers. The request itself is sent only once, since it may delete something.
    fn url(&self, path: &[&str], query: &str) -> String {
        let all = self.registry.trim_end_matches([',', ' ']);
        let mut addresses = all.split(',').map(str::trim);
        let last = addresses.next_back().unwrap_or_default();
        let answers = |address: &&str| agent().get(url(address, &[], "")).call().is_ok();
        url(addresses.find(answers).unwrap_or(last), path, query)
    }

    fn read<T: DeserializeOwned>(&self, answered: Answered) -> Result<T, CliError> {
        let failed = |error: String| CliError::failed(format!("{}: {error}", self.registry));
        let mut answer = answered.map_err(|error| {
            failed(format!(
                "{error}. Set --registry or KLAMM_REGISTRY to a registry that runs"
            ))
        })?;
        let status = answer.status();
        let body = answer.body_mut().with_config().limit(ANSWER_BYTES_MAX);
        let text = body.read_to_string();
        let text = text.map_err(|error| failed(error.to_string()))?;
        if status.is_success() {
            return serde_json::from_str(&text).map_err(|error| failed(error.to_string()));
        }
        Err(match serde_json::from_str::<Refusal>(&text) {
            Ok(refusal) => {
                CliError::failed(format!("{} ({})", refusal.message, refusal.error_code))
            }
            Err(_) => failed(format!("{status}: {text}")),
        })
    }
}

/// Subjects may have any characters.
fn url(address: &str, path: &[&str], query: &str) -> String {
    let mut url = String::new();
    if !address.contains("://") {
        url.push_str("http://");
    }
    url.push_str(address.trim_end_matches('/'));
    for part in path {
        url.push('/');
        url.extend(utf8_percent_encode(part, NON_ALPHANUMERIC));
    }
    if !query.is_empty() {
        url.push('?');
        url.push_str(query);
    }
    url
}

/// Answers with an error status have a body that says why.
fn agent() -> Agent {
    let config = Agent::config_builder()
        .http_status_as_error(false)
        .timeout_global(Some(TIMEOUT));
    config.build().into()
}
