//! The way to a schema registry, and what its errors mean for a task.
//!
//! A data error may make a task skip the record. So only an answer about the record's own schema is one.

use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use http::{HeaderValue, StatusCode, Uri};

use crate::{Environment, LocalRegistry};
use klamm_connect::{ConfigError, Error, ErrorKind, HttpClient, Result, Sandbox, Settings};
use klamm_rest::{Exchange, Request, Response, RestError, Transport};
use klamm_serdes::{RegistryClient, SerdesError};
use klamm_transport::ClientTls;

const URL: &str = "schema.registry.url";
const USER_INFO: [&str; 2] = [
    "basic.auth.user.info",
    "schema.registry.basic.auth.user.info",
];
const TOKEN: &str = "bearer.auth.token";

/// The registry's code for a schema that its subject doesn't accept.
pub const INCOMPATIBLE: u32 = 409;
/// The registry's codes for a subject, version or schema that doesn't exist, and for a schema that is incompatible or
/// invalid.
const ABOUT_THE_SCHEMA: [u32; 6] = [40401, 40402, 40403, INCOMPATIBLE, 40901, 42201];
/// The most characters of a server's answer that a message has.
const ANSWER_CHARS_MAX: usize = 1000;

/// The URL isn't a password, so the REST API would show it.
pub fn refuse_password_in_url(settings: &Settings) -> Result<(), ConfigError> {
    let message = format!("must not contain a login; put that into {}", USER_INFO[0]);
    match settings.text(URL).contains('@') {
        true => Err(ConfigError::new(URL, message)),
        false => Ok(()),
    }
}

pub fn client(
    settings: &Settings,
    environment: &Environment,
) -> Result<RegistryClient, ConfigError> {
    let connection = match (settings.list(URL).next(), &environment.registry) {
        (Some(_), _) => Connection::Remote(Remote::new(settings, &environment.sandbox)?.into()),
        (None, Some(registry)) => Connection::Local(registry.clone()),
        (None, None) => {
            let message = "this key is required, since the node has no schema registry";
            return Err(ConfigError::new(URL, message));
        }
    };
    let client = RegistryClient::over(Arc::new(connection));
    Ok(match settings.boolean("normalize.schemas") {
        true => client.with_normalization(),
        false => client,
    })
}

/// What an error of the [`client`] means for a task.
pub fn failure(error: SerdesError) -> Error {
    match error {
        SerdesError::Source(cause) => cause.downcast().map_or_else(Error::fatal, |error| *error),
        SerdesError::Refused(..) | SerdesError::InvalidSchema(_) => Error::data(error),
        other => Error::retriable(other),
    }
}

enum Connection {
    Local(Arc<dyn LocalRegistry>),
    Remote(Box<Remote>),
}

impl Transport for Connection {
    fn send(&self, request: Request) -> Exchange<'_> {
        Box::pin(async move {
            let response = match self {
                Connection::Local(registry) => send_locally(&**registry, &request).await,
                Connection::Remote(remote) => remote.send(&request).await,
            };
            response.map_err(|error| RestError::Local(error.into()))
        })
    }
}

async fn send_locally(registry: &dyn LocalRegistry, request: &Request) -> Result<Response> {
    let response = registry.call(to_http("", request)?).await?;
    checked("the node's schema registry", response)
}

struct Remote {
    client: HttpClient,
    urls: Vec<String>,
    authorization: Option<HeaderValue>,
}

impl Remote {
    fn new(settings: &Settings, sandbox: &Sandbox) -> Result<Remote, ConfigError> {
        let is_valid = |url: &str| {
            let uri = url.parse::<Uri>().unwrap_or_default();
            matches!(uri.scheme_str(), Some("http" | "https")) && uri.query().is_none()
        };
        if !settings.list(URL).all(is_valid) {
            let message = "must be URLs such as http://host:8081, separated by commas";
            return Err(ConfigError::new(URL, message));
        }
        let client = HttpClient::new(
            sandbox.clone(),
            settings.duration_ms("http.read.timeout.ms"),
        );
        let urls = settings
            .list(URL)
            .map(|url| url.trim_end_matches('/').to_owned());
        Ok(Remote {
            client: tls(settings, sandbox)?
                .into_iter()
                .fold(client, HttpClient::with_tls),
            urls: urls.collect(),
            authorization: authorization(settings)?,
        })
    }

    /// Tries each URL until a registry is available.
    async fn send(&self, request: &Request) -> Result<Response> {
        let mut failures = Vec::new();
        for url in &self.urls {
            let mut request = to_http(url, request)?;
            (request.headers_mut())
                .extend(self.authorization.clone().map(|it| (AUTHORIZATION, it)));
            let response = self.client.send(request).await;
            match response.and_then(|it| checked(&format!("the schema registry at {url}"), it)) {
                Err(error) if error.kind() == ErrorKind::Retriable => {
                    failures.push(error.to_string())
                }
                answer => return answer,
            }
        }
        Err(Error::retriable(failures.join("; ")))
    }
}

fn authorization(settings: &Settings) -> Result<Option<HeaderValue>, ConfigError> {
    let login = USER_INFO
        .into_iter()
        .find_map(|key| Some((key, settings.get(key)?)));
    let (key, header) = match (login, settings.get(TOKEN)) {
        (None, None) => return Ok(None),
        (Some((key, _)), Some(_)) => {
            return Err(ConfigError::new(
                TOKEN,
                format!("can't be combined with {key}"),
            ));
        }
        (Some((key, login)), _) if !login.contains(':') => {
            return Err(ConfigError::new(key, "must be user:password"));
        }
        (Some((key, login)), _) => (key, format!("Basic {}", BASE64_STANDARD.encode(login))),
        (None, Some(token)) => (TOKEN, format!("Bearer {}", token.trim())),
    };
    let invalid = |_| ConfigError::new(key, "must not contain control characters");
    HeaderValue::try_from(header).map(Some).map_err(invalid)
}

/// `None` for the operating system's authorities, without a certificate.
fn tls(settings: &Settings, sandbox: &Sandbox) -> Result<Option<ClientTls>, ConfigError> {
    let key = |name: &str| format!("schema.registry.ssl.{name}");
    let file = |location: &str, passwords: &[&str]| {
        let Some(path) = settings.get(location) else {
            return Ok(None);
        };
        let file = (sandbox.tls_file(path)).map_err(|error| ConfigError::new(location, error))?;
        Ok(Some(
            match passwords.iter().find_map(|name| settings.get(&key(name))) {
                Some(password) => file.with_password(password),
                None => file,
            },
        ))
    };
    let (truststore, keystore) = (key("truststore.location"), key("keystore.location"));
    let identity = file(&keystore, &["keystore.password", "key.password"])?;
    let tls = match file(&truststore, &["truststore.password"])? {
        Some(authorities) => ClientTls::trusting_file(&authorities),
        None if identity.is_some() => ClientTls::trusting_system(),
        None => return Ok(None),
    };
    let tls = tls.map_err(|error| ConfigError::new(truststore, error))?;
    let Some(identity) = identity else {
        return Ok(Some(tls));
    };
    let tls = tls.with_certificate_files(&identity, &identity);
    tls.map(Some)
        .map_err(|error| ConfigError::new(keystore, error))
}

fn to_http(url: &str, request: &Request) -> Result<http::Request<Bytes>> {
    let head = http::Request::builder()
        .method(request.method.clone())
        .uri(format!("{url}{}", request.target))
        .header(CONTENT_TYPE, "application/vnd.schemaregistry.v1+json");
    let body = request.body.clone().unwrap_or_default();
    head.body(body.into()).map_err(Error::fatal)
}

/// Passes on a success, or a refusal that is about the schema.
fn checked(server: &str, response: http::Response<Bytes>) -> Result<Response> {
    let status = response.status();
    let text = String::from_utf8_lossy(response.body()).into_owned();
    let response = Response::new(server, status, text);
    let cause = match response.success() {
        Ok(()) => return Ok(response),
        Err(RestError::Refused(code, _)) if ABOUT_THE_SCHEMA.contains(&code) => {
            return Ok(response);
        }
        Err(refusal @ RestError::Refused(..)) => format!(": {refusal}"),
        Err(_) => String::new(),
    };
    let message = format!("{server} answered {status}{cause:.ANSWER_CHARS_MAX$}");
    let is_busy = matches!(
        status,
        StatusCode::REQUEST_TIMEOUT | StatusCode::TOO_MANY_REQUESTS
    );
    Err(match is_busy || status.is_server_error() {
        true => Error::retriable(message),
        false => Error::fatal(message),
    })
}
