//! Hosts as they are written in a URL.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::listeners::host_and_port;
use klamm_model::join;

/// `name` or `name:port`. An IPv6 address is written in brackets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Host {
    /// A name or an IP address, without brackets.
    pub name: String,
    /// `None` if it isn't written.
    pub port: Option<u16>,
}

impl FromStr for Host {
    type Err = String;

    fn from_str(text: &str) -> Result<Host, String> {
        let with_any_port = format!("{text}:1");
        let (name, port) = match (host_and_port(text), host_and_port(&with_any_port)) {
            (Some((name, port)), _) => (name, Some(port)),
            (_, Some((name, _))) => (name, None),
            _ => {
                return Err(format!(
                    "{text:?} must be HOST or HOST:PORT, without a scheme, a path or a wildcard"
                ));
            }
        };
        let name = name.to_owned();
        Ok(Host { name, port })
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.name.contains(':') {
            true => write!(f, "[{}]", self.name)?,
            false => f.write_str(&self.name)?,
        }
        self.port.map_or(Ok(()), |port| write!(f, ":{port}"))
    }
}

/// Hosts, separated by commas.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Hosts(pub Vec<Host>);

impl TryFrom<String> for Hosts {
    type Error = String;

    fn try_from(list: String) -> Result<Hosts, String> {
        let hosts = list.split(',').map(str::trim).filter(|it| !it.is_empty());
        hosts.map(str::parse).collect::<Result<_, _>>().map(Hosts)
    }
}

impl From<Hosts> for String {
    fn from(hosts: Hosts) -> String {
        join(&hosts.0, ",")
    }
}
