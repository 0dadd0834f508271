//! Reads a JDBC URL. Errors quote nothing of it but the names of parameters, since it may contain a password.

use std::time::Duration;

use http::uri::Authority;
use klamm_connect::{Config, ConfigError, Settings};
use percent_encoding::percent_decode_str;

use crate::postgres::connection::{Endpoint, SslMode, Tls};

const URL: &str = "connection.url";
const PORT_DEFAULT: u16 = 5432;
/// How long a batch may take, unless `socketTimeout` is set.
const TIMEOUT_DEFAULT: Duration = Duration::from_secs(600);

/// They tune Java's driver or connector, or belong to other drivers.
const IGNORED: &[&str] = &[
    "ApplicationName",
    "attempts",
    "autoReconnect",
    "autosave",
    "backoff.ms",
    "binaryTransfer",
    "characterEncoding",
    "connectTimeout",
    "defaultRowFetchSize",
    "ds.pool.size",
    "loggerLevel",
    "loginTimeout",
    "preferQueryMode",
    "prepareThreshold",
    "reWriteBatchedInserts",
    "rewriteBatchedStatements",
    "stringtype",
    "tcpKeepAlive",
    "useUnicode",
];
/// Parameters of which only these values are supported.
const DEFAULTS: &[(&str, &str)] = &[
    ("gssEncMode", "disable"),
    ("serverTimezone", "UTC"),
    ("targetServerType", "primary"),
    ("useSSL", "false"),
];

/// The database, and the value of `currentSchema`.
pub fn parse(settings: &Settings) -> Result<(Endpoint, Option<String>), ConfigError> {
    let Some(rest) = settings.text(URL).strip_prefix("jdbc:postgresql://") else {
        return Err(wrong(
            "must begin with jdbc:postgresql://, since Klamm writes only to PostgreSQL; \
             for another database, run the connector on Kafka Connect's Java workers",
        ));
    };
    let (location, query) = rest.split_once('?').unwrap_or((rest, ""));
    let (address, database) = location.split_once('/').unwrap_or((location, ""));
    let (host, port) = host_and_port(address)?;
    let mut parameters = parameters(settings, query);
    let mut take = |name: &str| parameters.remove(name);
    let user = take("user")
        .or(take("username"))
        .ok_or_else(|| ConfigError::new("connection.user", "this key is required"))?;
    let endpoint = Endpoint {
        host,
        port,
        database: match database {
            "" => user.clone(),
            name => percent_decode_str(name).decode_utf8_lossy().into(),
        },
        user,
        password: take("password"),
        tls: Tls {
            mode: ssl_mode(take("sslmode"), take("ssl"))?,
            root_certificate: take("sslrootcert"),
            certificate: take("sslcert"),
            key: take("sslkey"),
            key_password: take("sslpassword"),
        },
        timeout: match take("socketTimeout").map(|it| it.parse::<u32>()) {
            None | Some(Ok(0)) => TIMEOUT_DEFAULT,
            Some(Ok(seconds)) => Duration::from_secs(seconds.into()),
            Some(Err(_)) => return Err(wrong("socketTimeout must be a number of seconds")),
        },
    };
    let schema = take("currentSchema");
    match parameters.keys().find(|it| !IGNORED.contains(&it.as_str())) {
        None => Ok((endpoint, schema)),
        Some(name) => Err(wrong(&format!(
            "the parameter {name} isn't one of user, password, currentSchema, socketTimeout, \
             ssl, sslmode, sslrootcert, sslcert, sslkey and sslpassword"
        ))),
    }
}

fn wrong(message: &str) -> ConfigError {
    ConfigError::new(URL, message)
}

fn host_and_port(address: &str) -> Result<(String, u16), ConfigError> {
    let parse = || {
        let authority: Authority = address.parse().ok()?;
        let host = authority.host();
        let port = match address.strip_prefix(host)? {
            "" => PORT_DEFAULT,
            _ => authority.port_u16()?,
        };
        (!host.is_empty() && !host.contains(',')).then(|| (host.to_owned(), port))
    };
    parse().ok_or_else(|| wrong("must name one host, as in jdbc:postgresql://host:5432/database"))
}

/// Those of the URL replace the keys that begin with `connection.`.
fn parameters(settings: &Settings, query: &str) -> Config {
    let mut parameters = settings.with_prefix("connection.");
    parameters.retain(|name, value| name != "url" && !value.is_empty());
    parameters.extend(form_urlencoded::parse(query.as_bytes()).into_owned());
    parameters.retain(|name, value| !DEFAULTS.contains(&(name, value)));
    parameters
}

fn ssl_mode(mode: Option<String>, ssl: Option<String>) -> Result<SslMode, ConfigError> {
    match (mode, ssl) {
        (Some(mode), _) => (mode.parse()).map_err(|cause| wrong(&format!("sslmode {cause}"))),
        (None, Some(ssl)) if !ssl.eq_ignore_ascii_case("false") => Ok(SslMode::VerifyFull),
        (None, _) => Ok(SslMode::Prefer),
    }
}
