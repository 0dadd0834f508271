//! The address on which a listener accepts connections.

use std::fmt;
use std::net::{Ipv4Addr, SocketAddr, ToSocketAddrs};

use serde::{Deserialize, Serialize};

/// `host:port`, where the host is an IP address or a name of this machine. As in Kafka, `:port` means all IPv4
/// addresses. A name is resolved once, when the config is read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Bind {
    /// The host's name, if it was given as one.
    pub name: Option<String>,
    /// The address to bind to. Port 0 selects a free one.
    pub address: SocketAddr,
}

impl Bind {
    pub(super) fn loopback(port: u16) -> Bind {
        Bind::from(SocketAddr::from((Ipv4Addr::LOCALHOST, port)))
    }

    /// Whether only this machine can connect.
    pub fn is_loopback(&self) -> bool {
        self.address.ip().to_canonical().is_loopback()
    }

    /// The name, or else the IP address.
    pub fn host(&self) -> String {
        (self.name.clone()).unwrap_or_else(|| self.address.ip().to_string())
    }

    /// Whether a process can't listen on both.
    pub(super) fn collides_with(&self, other: &Bind) -> bool {
        let (a, b) = (self.address, other.address);
        let covers = |all: SocketAddr, one: SocketAddr| {
            all.ip().is_unspecified() && all.is_ipv4() == one.is_ipv4()
        };
        a.port() != 0 && a.port() == b.port() && (a.ip() == b.ip() || covers(a, b) || covers(b, a))
    }
}

impl From<SocketAddr> for Bind {
    fn from(address: SocketAddr) -> Bind {
        Bind {
            name: None,
            address,
        }
    }
}

impl TryFrom<String> for Bind {
    type Error = String;

    fn try_from(text: String) -> Result<Bind, String> {
        if let Ok(address) = text.parse::<SocketAddr>() {
            return Ok(address.into());
        }
        let parts = text.rsplit_once(':');
        match parts.and_then(|(host, port)| Some((host, port.parse::<u16>().ok()?))) {
            Some(("", port)) => Ok(SocketAddr::from((Ipv4Addr::UNSPECIFIED, port)).into()),
            Some((name, port)) if is_host_name(name) => Ok(Bind {
                address: resolve(name, port)?,
                name: Some(name.to_owned()),
            }),
            _ => Err(format!(
                "{text:?} must be an IP address or a host name, and a port, such as 0.0.0.0:9092 or [::1]:9092"
            )),
        }
    }
}

/// The resolver would take `10.1` for an address.
fn is_host_name(text: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_');
    text.chars().all(is_allowed) && !text.chars().all(|c| c.is_ascii_digit() || c == '.')
}

/// Prefers IPv4, like Java and therefore Kafka.
fn resolve(name: &str, port: u16) -> Result<SocketAddr, String> {
    let addresses = (name, port).to_socket_addrs();
    let addresses = addresses.map_err(|error| format!("can't resolve {name}: {error}"))?;
    (addresses.min_by_key(SocketAddr::is_ipv6)).ok_or_else(|| format!("{name} has no address"))
}

impl fmt::Display for Bind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.name {
            Some(name) => write!(f, "{name}:{}", self.address.port()),
            None => self.address.fmt(f),
        }
    }
}

impl From<Bind> for String {
    fn from(bind: Bind) -> String {
        bind.to_string()
    }
}
