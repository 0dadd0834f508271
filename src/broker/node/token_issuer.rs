//! Turns `[security.oauth]` into the settings of an issuer, and loads its keys from a file or by HTTP.

use std::fs::File;
use std::io::Read;
use std::path::Path;
use std::time::Duration;

use ureq::http::{StatusCode, Uri};
use ureq::{Agent, Proxy};

use klamm_config::{ConfigError, OAuth};
use klamm_security::authentication::{IssuerSettings, KeySet, KeySource};
use klamm_transport::{ClientTls, LOOKUP_TIMEOUT, http_agent};

/// For each step of a request except DNS, which has its own limit.
const STEP_TIMEOUT: Duration = Duration::from_secs(5);
const KEY_SET_BYTES_MAX: u64 = 1024 * 1024;

/// `None` without an issuer. Fails for a file that can't be used, but doesn't ask the issuer, which may be down.
pub fn of_config(config: &OAuth) -> Result<Option<(IssuerSettings, KeySource)>, ConfigError> {
    let source = match (&config.jwks_file, &config.jwks_url) {
        (Some(file), _) => file_source(file)?,
        (None, Some(url)) => http_source(url, config)?,
        (None, None) => return Ok(None),
    };
    let settings = IssuerSettings {
        issuer: config.issuer.clone().unwrap_or_default(),
        audiences: config.audiences(),
        audience_claim: config.audience_claim.clone(),
        requires_audience: config.require_audience,
        algorithms: config.algorithm_names(),
        subject_claim: config.subject_claim.clone(),
        roles_claim: config.roles_claim.clone(),
        refresh_interval: Duration::from_millis(config.jwks_refresh_ms),
    };
    Ok(Some((settings, source)))
}

fn file_source(path: &Path) -> Result<KeySource, ConfigError> {
    let path = path.to_owned();
    let load = move || {
        let file = File::open(&path).map_err(|error| error.to_string());
        let keys = file.and_then(read_keys);
        keys.map_err(|reason| format!("{}: {reason}", path.display()))
    };
    match load()
        .map_err(|reason| unusable("jwks_file", &reason))?
        .count()
    {
        0 => Err(unusable("jwks_file", "it contains no public signing key")),
        _ => Ok(Box::new(load)),
    }
}

fn http_source(url: &str, config: &OAuth) -> Result<KeySource, ConfigError> {
    let url: Uri = url
        .parse()
        .map_err(|_| unusable("jwks_url", "not a valid URL"))?;
    let tls = match &config.jwks_ca_file {
        Some(file) => Some(
            ClientTls::trusting(file)
                .map_err(|error| unusable("jwks_ca_file", &error.to_string()))?,
        ),
        None => ClientTls::trusting_system().ok(),
    };
    let settings = Agent::config_builder()
        .proxy(Proxy::try_from_env().filter(|_| !config.is_on_loopback()))
        .timeout_resolve(Some(LOOKUP_TIMEOUT))
        .timeout_connect(Some(STEP_TIMEOUT))
        .timeout_send_request(Some(STEP_TIMEOUT))
        .timeout_recv_response(Some(STEP_TIMEOUT))
        .timeout_recv_body(Some(STEP_TIMEOUT))
        .max_redirects(0)
        .max_idle_connections(0)
        .http_status_as_error(false);
    let agent = http_agent(settings.build(), tls);
    let load = move || {
        let response = agent.get(&url).call().map_err(|error| error.to_string())?;
        match response.status() {
            StatusCode::OK => read_keys(response.into_body().into_reader()),
            status => Err(format!("the server responded with status {status}")),
        }
    };
    Ok(Box::new(move || {
        load().map_err(|reason| format!("security.oauth.jwks_url: {reason}"))
    }))
}

fn read_keys(source: impl Read) -> Result<KeySet, String> {
    let mut json = Vec::new();
    let read = source.take(KEY_SET_BYTES_MAX + 1).read_to_end(&mut json);
    match read.map_err(|error| error.to_string())? as u64 {
        ..=KEY_SET_BYTES_MAX => KeySet::parse(&json),
        _ => Err(format!(
            "the key set is larger than {KEY_SET_BYTES_MAX} bytes"
        )),
    }
}

fn unusable(key: &str, reason: &str) -> ConfigError {
    ConfigError::Value {
        key: format!("security.oauth.{key}"),
        reason: format!("can't be used: {reason}"),
    }
}
