//! Refuses requests that another site's page makes a browser send.
//!
//! A browser names the page in the header `Origin`. Programs send none, and pass. The header is compared with the
//! node's own names and not with `Host`, since a page that rebinds its name in DNS has the same name in both.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;

use axum::extract::Request;
use axum::http::header::{ACCEPT_LANGUAGE, HOST, ORIGIN, USER_AGENT};
use axum::http::{HeaderMap, StatusCode};

use crate::HttpError;
use crate::authentication::Remote;
use klamm_config::{Config, Host, TlsMode};
use klamm_transport::ServerTls;

const FOREIGN: &str = "Forbidden: the request's Origin doesn't match a host name and port of this node. \
    If the web page is yours, add its host to listeners.http.allowed_hosts";

const FOREIGN_HOST: &str = "Forbidden: browsers are served only under this node's own names. \
    If this name is one of them, add it to listeners.http.allowed_hosts";

/// The origins of pages that this node may have served.
pub struct OwnOrigins {
    /// Those of loopback, and the advertised ones.
    names: Vec<String>,
    /// Its names count too. They change when it is renewed.
    certificate: Option<Arc<ServerTls>>,
    tls: TlsMode,
    allowed: Vec<Host>,
}

impl OwnOrigins {
    pub fn new(config: &Config, certificate: Option<Arc<ServerTls>>) -> OwnOrigins {
        let listeners = &config.listeners;
        let mut names = vec![
            "localhost".to_owned(),
            Ipv4Addr::LOCALHOST.to_string(),
            Ipv6Addr::LOCALHOST.to_string(),
        ];
        names.extend(listeners.http.bind.name.clone());
        names.extend(listeners.for_clients().map(|(_, it)| it.advertised_host()));
        names.push(config.peer_address(0).0);
        OwnOrigins {
            names,
            certificate,
            tls: listeners.http.tls,
            allowed: listeners.http.allowed_hosts.0.clone(),
        }
    }

    /// A request passes if its method changes nothing, or if it has no foreign origin.
    pub fn check(&self, remote: &Remote, request: &Request) -> Result<(), HttpError> {
        let is_own = |origin: &str| self.contains(origin, remote.local_address);
        let mut origins = request.headers().get_all(ORIGIN).into_iter();
        if request.method().is_safe() || origins.all(|it| it.to_str().is_ok_and(is_own)) {
            return Ok(());
        }
        log::debug!("{}: refused a change with a foreign Origin", remote.address);
        Err(HttpError::new(StatusCode::FORBIDDEN, FOREIGN))
    }

    /// Refuses a name that another site may have pointed at this node, so that its page could read the answer.
    pub fn check_host(&self, remote: &Remote, request: &Request) -> Result<(), HttpError> {
        let host = request
            .headers()
            .get(HOST)
            .and_then(|it| it.to_str().ok()?.parse().ok());
        let is_own = |Host { name, .. }| {
            name.parse::<IpAddr>().is_ok()
                || self.allowed.iter().any(|it| is_same_name(&it.name, &name))
                || self.is_own_name(&name, remote.local_address.ip())
        };
        match host.is_some_and(is_own) {
            true => Ok(()),
            false => Err(HttpError::new(StatusCode::FORBIDDEN, FOREIGN_HOST)),
        }
    }

    /// Like [`Self::check_host`], for a request without a login to a path that programs may use under any name. With TLS,
    /// the browser itself refuses a name that the certificate lacks.
    pub fn check_anonymous(&self, remote: &Remote, request: &Request) -> Result<(), HttpError> {
        match !remote.is_tls && is_from_page(request.headers()) {
            true => self.check_host(remote, request),
            false => Ok(()),
        }
    }

    /// `local` is the node's end of the connection.
    fn contains(&self, origin: &str, local: SocketAddr) -> bool {
        let (host, default_port, is_served) = match origin.split_once("://") {
            Some(("http", host)) => (host, 80, self.tls != TlsMode::Required),
            Some(("https", host)) => (host, 443, self.tls != TlsMode::Off),
            _ => return false,
        };
        let Ok(Host { name, port }) = host.parse() else {
            return false;
        };
        let port = port.unwrap_or(default_port);
        let is_allowed = |allowed: &Host| {
            let has_port = match allowed.port {
                Some(only) => port == only,
                None => port == default_port || port == local.port(),
            };
            has_port && is_same_name(&allowed.name, &name)
        };
        self.allowed.iter().any(is_allowed)
            || (is_served && port == local.port() && self.is_own_name(&name, local.ip()))
    }

    /// A wildcard in the certificate matches nothing, since it also covers other machines.
    fn is_own_name(&self, name: &str, local: IpAddr) -> bool {
        let certified = self.certificate.iter().flat_map(|it| it.names());
        let names = self.names.iter().cloned().chain([local.to_string()]);
        names.chain(certified).any(|own| is_same_name(&own, name))
    }
}

/// All browsers have "Gecko" in `User-Agent`. Some let a page replace that header, but they also send `Accept-Language`.
/// So does Node.js, with `Sec-Fetch-Mode` but no `Sec-Fetch-Site`. Browsers send both or neither, and a page can't set them.
fn is_from_page(headers: &HeaderMap) -> bool {
    let agent = headers.get(USER_AGENT).and_then(|it| it.to_str().ok());
    agent.is_some_and(|it| it.contains("Gecko"))
        || headers.contains_key("sec-fetch-site")
        || (headers.contains_key(ACCEPT_LANGUAGE) && !headers.contains_key("sec-fetch-mode"))
}

fn is_same_name(one: &str, other: &str) -> bool {
    match (one.parse::<IpAddr>(), other.parse::<IpAddr>()) {
        (Ok(one), Ok(other)) => one.to_canonical() == other.to_canonical(),
        _ => one.eq_ignore_ascii_case(other),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_own(config: &str, origin: &str) -> bool {
        let config = Config::parse(Some(config), []).unwrap();
        OwnOrigins::new(&config, None).contains(origin, "[::ffff:10.0.0.7]:8081".parse().unwrap())
    }

    #[test]
    fn an_origin_needs_a_name_the_port_and_the_scheme_of_the_node() {
        let config = "listeners.kafka.advertised = 'Broker.example:9092'";
        for host in [
            "localhost",
            "127.0.0.1",
            "[::1]",
            "10.0.0.7",
            "broker.example",
        ] {
            assert!(is_own(config, &format!("http://{host}:8081")), "{host}");
        }
        for origin in [
            "",
            "null",
            "http://localhost",
            "http://localhost:3000",
            "https://localhost:8081",
            "ftp://localhost:8081",
            "http://10.0.0.8:8081",
            "http://broker.example:9092",
            "http://localhost.shop.example:8081",
            "http://localhost:8081@shop.example",
            "http://localhost:8081 http://shop.example",
        ] {
            assert!(!is_own(config, origin), "{origin}");
        }
        let encrypted =
            "tls.certificate_file = 'a'\ntls.key_file = 'b'\nlisteners.http.tls = 'required'";
        assert!(is_own(encrypted, "https://localhost:8081"));
        assert!(!is_own(encrypted, "http://localhost:8081"));
    }

    #[test]
    fn an_allowed_host_has_its_own_port_or_the_usual_ones() {
        let config = "listeners.http.allowed_hosts = 'Proxy.example, localhost:3000, [fd00:0::1]'";
        for (origin, expected) in [
            ("https://proxy.example", true),
            ("http://proxy.example:8081", true),
            ("http://localhost:3000", true),
            ("http://[fd00::1]", true),
            ("https://proxy.example:8443", false),
            ("https://a.proxy.example", false),
            ("http://localhost", false),
        ] {
            assert_eq!(is_own(config, origin), expected, "{origin}");
        }
    }
}
