//! Requests to a schema registry.

use std::fmt::Display;
use std::time::Duration;

use base64::prelude::{Engine, BASE64_STANDARD};
use percent_encoding::{utf8_percent_encode, NON_ALPHANUMERIC};
use serde::de::DeserializeOwned;
use serde::Deserialize;
use serde_json::Value;
use ureq::config::RedirectAuthHeaders;
use ureq::http::header::{AUTHORIZATION, CONTENT_TYPE};
use ureq::http::{Method, Request, StatusCode};
use ureq::Agent;

use crate::error::CliError;
use crate::profile::Profile;
use klamm_transport::http_agent;

const DEFAULT_ADDRESS: &str = "127.0.0.1:8081";
/// The error code for a missing right.
const DENIED: u32 = 40301;
const TIMEOUT: Duration = Duration::from_secs(30);
/// More than a page of large schemas.
const ANSWER_BYTES_MAX: u64 = 256 * 1024 * 1024;

/// `--registry`, for every command that talks to a schema registry.
#[derive(Clone, Debug, clap::Args)]
pub struct RegistryAddress {
    /// Address of a schema registry, which every broker has. Of several, separated by commas, the first that can be
    /// reached is used [default: the profile's, or http://127.0.0.1:8081; https:// with TLS]
    #[arg(long, env = "KLAMM_REGISTRY", value_name = "URL")]
    registry: Option<String>,
}

impl RegistryAddress {
    /// A client with this profile's certificates, and its password or token. It connects for each request.
    pub fn client(&self, profile: &Profile) -> Registry {
        let given = self.registry.as_ref().or(profile.registry.as_ref());
        Registry {
            addresses: (given.cloned()).unwrap_or_else(|| with_scheme(DEFAULT_ADDRESS, profile)),
            profile: profile.clone(),
        }
    }
}

/// A client of a schema registry.
#[derive(Clone)]
pub struct Registry {
    /// Separated by commas.
    addresses: String,
    profile: Profile,
}

/// How a registry says why not.
#[derive(Deserialize)]
struct Refusal {
    error_code: u32,
    message: String,
}

/// What a registry has answered.
struct Answer {
    status: StatusCode,
    text: String,
    /// The profile has a password or a token, but the address has no TLS.
    has_withheld_credentials: bool,
}

impl Answer {
    fn refusal(&self) -> Option<Refusal> {
        serde_json::from_str(&self.text).ok()
    }

    /// A caller without the right to a subject or an id isn't told whether it exists.
    fn is_missing_or_hidden(&self) -> bool {
        match self.status {
            StatusCode::FORBIDDEN => self.refusal().is_some_and(|it| it.error_code == DENIED),
            status => status == StatusCode::NOT_FOUND,
        }
    }
}

impl Registry {
    /// `None` if the registry doesn't have it, or doesn't show it to this user.
    pub fn find<T: DeserializeOwned>(
        &self,
        path: &[&str],
        query: &str,
    ) -> Result<Option<T>, CliError> {
        let answer = self.ask(Method::GET, path, query, None)?;
        match answer.is_missing_or_hidden() {
            true => Ok(None),
            false => self.read(&answer).map(Some),
        }
    }

    pub fn get<T: DeserializeOwned>(&self, path: &[&str], query: &str) -> Result<T, CliError> {
        self.read(&self.ask(Method::GET, path, query, None)?)
    }

    pub fn delete<T: DeserializeOwned>(&self, path: &[&str], query: &str) -> Result<T, CliError> {
        self.read(&self.ask(Method::DELETE, path, query, None)?)
    }

    pub fn post<T: DeserializeOwned>(&self, path: &[&str], body: &Value) -> Result<T, CliError> {
        self.post_with(path, "", body)
    }

    pub fn post_with<T: DeserializeOwned>(
        &self,
        path: &[&str],
        query: &str,
        body: &Value,
    ) -> Result<T, CliError> {
        self.read(&self.ask(Method::POST, path, query, Some(body))?)
    }

    /// Sends the request only once, since it may delete something.
    fn ask(
        &self,
        method: Method,
        path: &[&str],
        query: &str,
        body: Option<&Value>,
    ) -> Result<Answer, CliError> {
        let address = self.address();
        let agent = self.agent(&address)?;
        let uri = url(&address, path, query);
        let mut request = Request::builder().method(method).uri(uri);
        let credentials = self.credentials()?;
        let may_send =
            is_https(&address) || (self.profile.plain_without_tls && !self.profile.has_token());
        if let Some(credentials) = credentials.as_ref().filter(|_| may_send) {
            request = request.header(AUTHORIZATION, credentials);
        }
        let invalid = |error| self.failed(error);
        let answered = match body {
            None => agent.run(request.body(()).map_err(invalid)?),
            Some(body) => {
                let request = request.header(CONTENT_TYPE, "application/json");
                agent.run(request.body(body.to_string()).map_err(invalid)?)
            }
        };
        let mut answer = answered.map_err(|error| match error {
            ureq::Error::Io(error) if error.kind() == std::io::ErrorKind::InvalidData => {
                self.failed(klamm_transport::explain(&error))
            }
            error => self.failed(format!(
                "{error}. Set --registry or KLAMM_REGISTRY to a registry that runs"
            )),
        })?;
        let body = answer.body_mut().with_config().limit(ANSWER_BYTES_MAX);
        Ok(Answer {
            text: body.read_to_string().map_err(|error| self.failed(error))?,
            status: answer.status(),
            has_withheld_credentials: credentials.is_some() && !may_send,
        })
    }

    /// The first that answers, with its scheme.
    fn address(&self) -> String {
        let all = self.addresses.trim_end_matches([',', ' ']).split(',');
        let mut addresses = all.map(|address| with_scheme(address.trim(), &self.profile));
        let last = addresses.next_back().unwrap_or_default();
        let answers = |address: &String| {
            let agent = self.agent(address);
            agent.is_ok_and(|agent| agent.get(url(address, &[], "")).call().is_ok())
        };
        addresses.find(answers).unwrap_or(last)
    }

    /// Answers with an error status have a body that says why.
    fn agent(&self, address: &str) -> Result<Agent, CliError> {
        let tls = is_https(address).then(|| self.profile.client_tls());
        let config = Agent::config_builder()
            .redirect_auth_headers(RedirectAuthHeaders::Never)
            .http_status_as_error(false)
            .timeout_global(Some(TIMEOUT));
        Ok(http_agent(config.build(), tls.transpose()?))
    }

    /// The value of the header `Authorization`.
    fn credentials(&self) -> Result<Option<String>, CliError> {
        if let Some(token) = self.profile.current_token()? {
            return Ok(Some(format!("Bearer {token}")));
        }
        let login = (self.profile.username.as_ref()).zip(self.profile.password.as_ref());
        let encoded =
            login.map(|(user, password)| BASE64_STANDARD.encode(format!("{user}:{password}")));
        Ok(encoded.map(|it| format!("Basic {it}")))
    }

    fn read<T: DeserializeOwned>(&self, answer: &Answer) -> Result<T, CliError> {
        let Answer { status, text, .. } = answer;
        if status.is_success() {
            return serde_json::from_str(text).map_err(|error| self.failed(error));
        }
        let secret = match self.profile.has_token() {
            true => "token",
            false => "password",
        };
        let hint = match *status {
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN if answer.has_withheld_credentials => {
                format!(". The {secret} wasn't sent, since the registry's address doesn't begin with https://")
            }
            _ => String::new(),
        };
        Err(match answer.refusal() {
            Some(Refusal {
                error_code,
                message,
            }) => CliError::failed(format!("{message} ({error_code}){hint}")),
            None => self.failed(format!("{status}: {text}{hint}")),
        })
    }

    fn failed(&self, error: impl Display) -> CliError {
        CliError::failed(format!("{}: {error}", self.addresses))
    }
}

/// An address without a scheme has TLS if the profile has.
fn with_scheme(address: &str, profile: &Profile) -> String {
    match (address.contains("://"), profile.tls) {
        (true, _) => address.to_owned(),
        (false, true) => format!("https://{address}"),
        (false, false) => format!("http://{address}"),
    }
}

fn is_https(address: &str) -> bool {
    let scheme = address.split_once("://");
    scheme.is_some_and(|(scheme, _)| scheme.eq_ignore_ascii_case("https"))
}

/// Subjects may have any characters.
fn url(address: &str, path: &[&str], query: &str) -> String {
    let mut url = address.trim_end_matches('/').to_owned();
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
