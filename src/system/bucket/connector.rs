//! [`Connector`]: decides how each client of `object_store` reaches its server.

use std::time::Duration;

use klamm_config::Remote;
use klamm_transport::{ClientTls, http_agent};
use object_store::client::{HttpClient, HttpConnector};
use object_store::{ClientConfigKey, ClientOptions};
use ureq::{Agent, Proxy, ProxyProtocol};

use crate::transport::Transport;

const IDLE_CONNECTIONS_MAX: usize = 32;

/// Its clients follow no redirect, and use no proxy but that of `remote.options`.
#[derive(Clone)]
pub struct Connector {
    tls: Option<ClientTls>,
    timeout: Duration,
    /// The URL that replaces the address of a container's credentials service.
    pub container_endpoint: Option<String>,
}

impl Connector {
    pub fn new(config: &Remote) -> Result<Connector, String> {
        let tls = match &config.ca_file {
            Some(file) => Some(
                ClientTls::trusting(file).map_err(|error| format!("remote.ca_file: {error}"))?,
            ),
            None => ClientTls::trusting_system().ok(),
        };
        Ok(Connector {
            tls,
            timeout: Duration::from_millis(config.request_timeout_ms),
            container_endpoint: None,
        })
    }
}

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        // This is set only for the metadata services, which a proxy can't reach and must not see.
        let is_local = options
            .get_config_value(&ClientConfigKey::AllowHttp)
            .as_deref()
            == Some("true");
        let proxy = proxy(options).map_err(|reason| object_store::Error::Generic {
            store: "HTTP",
            source: reason.into(),
        })?;
        let settings = Agent::config_builder()
            .http_status_as_error(false)
            .max_redirects(0)
            .proxy(proxy.filter(|_| !is_local))
            .max_idle_connections(IDLE_CONNECTIONS_MAX)
            .max_idle_connections_per_host(IDLE_CONNECTIONS_MAX);
        Ok(HttpClient::new(Transport {
            agent: http_agent(settings.build(), self.tls.clone()),
            timeout: self.timeout,
            endpoint: self.container_endpoint.clone().filter(|_| is_local),
        }))
    }
}

impl std::fmt::Debug for Connector {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Connector")
    }
}

/// The errors don't repeat the URL, which may have a password.
fn proxy(options: &ClientOptions) -> Result<Option<Proxy>, &'static str> {
    const RULE: &str = "remote.options.proxy_url must be like http://user:password@host:port";
    let Some(url) = options.get_config_value(&ClientConfigKey::ProxyUrl) else {
        return Ok(None);
    };
    let parsed = Proxy::new(&url).map_err(|_| RULE)?;
    let has_bad_port = (parsed.uri().authority())
        .is_some_and(|server| server.port().is_none() && !server.as_str().ends_with(server.host()));
    if has_bad_port
        || !matches!(
            parsed.protocol(),
            ProxyProtocol::Http | ProxyProtocol::Https
        )
    {
        return Err(RULE);
    }
    // A proxy that sees the requests could answer from its cache, with an object that has changed since.
    let mut proxy = Proxy::builder(parsed.protocol())
        .force_tunnel(true)
        .host(parsed.host())
        .port(parsed.port());
    if let Some(user) = parsed.username() {
        proxy = proxy
            .username(user)
            .password(parsed.password().unwrap_or_default());
    }
    let excludes = (options.get_config_value(&ClientConfigKey::ProxyExcludes)).unwrap_or_default();
    if excludes.contains('/') {
        return Err(
            "remote.options.proxy_excludes must be hosts or domains, such as minio.internal,example.com",
        );
    }
    for host in excludes.split([',', ' ']).filter(|host| !host.is_empty()) {
        let domain = host.trim_start_matches("*.").trim_start_matches('.');
        proxy = proxy.no_proxy(domain).no_proxy(&format!(".{domain}"));
    }
    proxy.build().map(Some).map_err(|_| RULE)
}
