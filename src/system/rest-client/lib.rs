//! Requests to a schema registry or to Kafka Connect's REST API. Both speak JSON, and report errors alike.

use std::fmt::Display;
use std::future::Future;
use std::path::PathBuf;
use std::pin::Pin;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tokio::task::spawn_blocking;
use ureq::Agent;
use ureq::config::RedirectAuthHeaders;
use ureq::http::header::{AUTHORIZATION, CONTENT_TYPE};
use ureq::http::{self, StatusCode};

use klamm_transport::{ClientTls, http_agent};

pub use ureq::http::Method;

/// The registry's error code for a missing permission.
const DENIED: u32 = 40301;
/// Java's workers don't find `/connector-plugins` if its hyphen is escaped.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-');
const TIMEOUT: Duration = Duration::from_secs(30);
/// More than a page of large schemas.
const RESPONSE_BYTES_MAX: u64 = 256 * 1024 * 1024;

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub enum RestError {
    /// The server at this address didn't answer, for this reason.
    #[error("{0}: {1}")]
    Unreachable(String, String),
    /// The exchange with this address failed otherwise, as in TLS or with an invalid response.
    #[error("{0}: {1}")]
    Http(String, String),
    /// The server refused the request with this error code and this message.
    #[error("{1} ({0})")]
    Refused(u32, String),
    /// The server refused a request from which the "password" or "token" was withheld for lack of TLS.
    #[error("{0}. The {1} wasn't sent, because the address doesn't begin with https://")]
    LoginWithheld(Box<RestError>, &'static str),
    /// The request wasn't sent, for example because the token's file can't be read.
    #[error(transparent)]
    Local(Box<dyn std::error::Error + Send + Sync>),
}

/// Where a server is, and how to log in there.
#[derive(Clone, Default)]
pub struct Endpoint {
    /// URLs, separated by commas. Each request goes to the first that answers.
    pub addresses: String,
    /// Replaces the system's certificates, and makes `https://` the default scheme.
    pub tls: Option<ClientTls>,
    /// Authenticates each request.
    pub login: Option<Login>,
    /// Whether a password is also sent to `http://`. A token never is.
    pub plain_without_tls: bool,
}

/// Replaces an [`Endpoint`] for a client that has its own way to the server.
pub trait Transport: Send + Sync {
    /// Sends one request.
    fn send(&self, request: Request) -> Exchange<'_>;
}

/// The future of [`Transport::send`].
pub type Exchange<'a> = Pin<Box<dyn Future<Output = Result<Response, RestError>> + Send + 'a>>;

/// How a client authenticates, besides with a certificate. It needs TLS, unless the client allows plaintext.
#[derive(Clone)]
#[non_exhaustive]
pub enum Login {
    /// A user's name and password.
    Password(String, String),
    /// A bearer token.
    Token(String),
    /// A file with a bearer token, which is read for each request.
    TokenFile(PathBuf),
}

/// A request, without the server's address.
pub struct Request {
    /// Its method.
    pub method: Method,
    /// The path and the query.
    pub target: String,
    /// JSON.
    pub body: Option<String>,
}

impl Request {
    /// The path's segments are escaped, because names may have any characters.
    pub fn new(method: Method, path: &[&str], query: &str) -> Request {
        let escaped = |segment| format!("/{}", utf8_percent_encode(segment, ESCAPED));
        let path = String::from_iter(path.iter().copied().map(escaped));
        let separator = if query.is_empty() { "" } else { "?" };
        Request {
            method,
            target: path + separator + query,
            body: None,
        }
    }

    /// A GET request.
    pub fn get(path: &[&str], query: &str) -> Request {
        Request::new(Method::GET, path, query)
    }

    /// A DELETE request.
    pub fn delete(path: &[&str], query: &str) -> Request {
        Request::new(Method::DELETE, path, query)
    }

    /// A POST request with a JSON body.
    pub fn post(path: &[&str], query: &str, body: String) -> Request {
        Request::new(Method::POST, path, query).with_body(body)
    }

    /// Adds a JSON body.
    pub fn with_body(self, body: impl ToString) -> Request {
        Request {
            body: Some(body.to_string()),
            ..self
        }
    }
}

/// A response with any status.
pub struct Response {
    address: String,
    status: StatusCode,
    text: String,
    /// "password" or "token", if the client has one and the address has no TLS.
    withheld: Option<&'static str>,
}

/// The body of a response with an error status.
#[derive(Deserialize)]
struct Refusal {
    error_code: u32,
    message: String,
}

impl Response {
    /// What a [`Transport`] has received from this address.
    pub fn new(address: &str, status: StatusCode, text: String) -> Response {
        Response {
            address: address.to_owned(),
            status,
            text,
            withheld: None,
        }
    }

    /// Fails unless the status is one of success.
    pub fn success(&self) -> Result<(), RestError> {
        match self.status.is_success() {
            true => Ok(()),
            false => Err(self.error()),
        }
    }

    /// The body, whatever the status.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// The body of a successful response.
    pub fn json<T: DeserializeOwned>(&self) -> Result<T, RestError> {
        self.success()?;
        serde_json::from_str(&self.text).map_err(|it| failed(&self.address, it))
    }

    /// `None` if the server doesn't have it. A caller without permission can't tell whether it exists.
    pub fn found<T: DeserializeOwned>(&self) -> Result<Option<T>, RestError> {
        match self.status {
            StatusCode::NOT_FOUND => Ok(None),
            StatusCode::FORBIDDEN if self.refusal().is_some_and(|it| it.error_code == DENIED) => {
                Ok(None)
            }
            _ => self.json().map(Some),
        }
    }

    fn refusal(&self) -> Option<Refusal> {
        serde_json::from_str(&self.text).ok()
    }

    fn error(&self) -> RestError {
        let error = match self.refusal() {
            Some(refusal) => RestError::Refused(refusal.error_code, refusal.message),
            None => failed(&self.address, format!("{}: {}", self.status, self.text)),
        };
        match (self.status, self.withheld) {
            (StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN, Some(secret)) => {
                RestError::LoginWithheld(Box::new(error), secret)
            }
            _ => error,
        }
    }
}

impl Endpoint {
    /// Connects on one of tokio's blocking threads. It sends the request only once, since that may delete something.
    pub async fn send(&self, request: Request) -> Result<Response, RestError> {
        let endpoint = self.clone();
        let response = spawn_blocking(move || endpoint.send_blocking(request)).await;
        response.map_err(|error| RestError::Local(error.into()))?
    }

    fn send_blocking(&self, request: Request) -> Result<Response, RestError> {
        let address = self.address();
        let agent = self.agent(&address)?;
        let url = address.trim_end_matches('/').to_owned() + &request.target;
        let mut head = http::Request::builder().method(request.method).uri(url);
        let mut withheld = None;
        match &self.login {
            None => {}
            Some(login) if is_https(&address) => head = head.header(AUTHORIZATION, header(login)?),
            Some(login @ Login::Password(..)) if self.plain_without_tls => {
                head = head.header(AUTHORIZATION, header(login)?)
            }
            Some(Login::Password(..)) => withheld = Some("password"),
            Some(_) => withheld = Some("token"),
        }
        let invalid = |error| failed(&address, error);
        let sent = match request.body {
            None => agent.run(head.body(()).map_err(invalid)?),
            Some(body) => {
                let head = head.header(CONTENT_TYPE, "application/json");
                agent.run(head.body(body).map_err(invalid)?)
            }
        };
        let mut response = sent.map_err(|error| match error {
            ureq::Error::Io(error) if error.kind() == std::io::ErrorKind::InvalidData => {
                failed(&address, klamm_transport::explain(&error))
            }
            error => RestError::Unreachable(self.addresses.clone(), error.to_string()),
        })?;
        let body = response.body_mut().with_config().limit(RESPONSE_BYTES_MAX);
        Ok(Response {
            text: body.read_to_string().map_err(|it| failed(&address, it))?,
            status: response.status(),
            address,
            withheld,
        })
    }

    /// The first address that answers, with its scheme.
    fn address(&self) -> String {
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        let all = self.addresses.trim_end_matches([',', ' ']).split(',');
        let mut addresses = all.map(str::trim).map(|it| match it.contains("://") {
            true => it.to_owned(),
            false => format!("{scheme}://{it}"),
        });
        let last = addresses.next_back().unwrap_or_default();
        let answers = |address: &String| {
            (self.agent(address)).is_ok_and(|agent| agent.get(address).call().is_ok())
        };
        addresses.find(answers).unwrap_or(last)
    }

    /// An error status isn't an error of the agent, because the body has the reason.
    fn agent(&self, address: &str) -> Result<Agent, RestError> {
        let tls = || self.tls.clone().map_or_else(ClientTls::trusting_system, Ok);
        let tls = is_https(address).then(tls).transpose();
        let tls = tls.map_err(|error| failed(address, error))?;
        let config = Agent::config_builder()
            .redirect_auth_headers(RedirectAuthHeaders::Never)
            .http_status_as_error(false)
            .timeout_global(Some(TIMEOUT));
        Ok(http_agent(config.build(), tls))
    }
}

/// The value of the `Authorization` header.
fn header(login: &Login) -> Result<String, RestError> {
    match login {
        Login::Password(user, password) => {
            let encoded = BASE64_STANDARD.encode(format!("{user}:{password}"));
            Ok(format!("Basic {encoded}"))
        }
        Login::Token(token) => Ok(format!("Bearer {token}")),
        Login::TokenFile(file) => match klamm_client::read_token(file) {
            Ok(token) => Ok(format!("Bearer {token}")),
            Err(error) => Err(RestError::Local(error.into())),
        },
    }
}

fn is_https(address: &str) -> bool {
    let scheme = address.split_once("://");
    scheme.is_some_and(|(scheme, _)| scheme.eq_ignore_ascii_case("https"))
}

fn failed(address: &str, reason: impl Display) -> RestError {
    RestError::Http(address.to_owned(), reason.to_string())
}
