//! Which addresses connectors may dial or listen on, as a pure function.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::str::FromStr;

use ipnet::IpNet;

/// The metadata services of clouds that aren't link-local: Amazon's and Google's for IPv6, and Alibaba's.
const METADATA_SERVICES: [IpAddr; 3] = [
    IpAddr::V6(Ipv6Addr::new(0xfd00, 0xec2, 0, 0, 0, 0, 0, 0x254)),
    IpAddr::V6(Ipv6Addr::new(0xfd20, 0xce, 0, 0, 0, 0, 0, 0x254)),
    IpAddr::V4(Ipv4Addr::new(100, 100, 100, 200)),
];

/// An allow-list. Link-local addresses, where clouds hand out credentials, are allowed only by a rule for an address or
/// network that is link-local itself: never by `*`, a name or a larger network.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AddressRules(Vec<AddressRule>);

/// `*`, `db.example.com`, `*.example.com`, `10.0.0.7`, `10.0.0.0/8` or `[fd00::/8]`, each with an optional `:port`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AddressRule {
    hosts: Hosts,
    port: Option<u16>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Hosts {
    Any,
    Name(String),
    /// With its leading dot.
    Suffix(String),
    Network(IpNet),
}

impl AddressRules {
    /// The rule `*`.
    pub fn any() -> AddressRules {
        AddressRules(vec![AddressRule {
            hosts: Hosts::Any,
            port: None,
        }])
    }

    /// `127.0.0.0/8` and `::1`.
    pub fn loopback() -> AddressRules {
        ["127.0.0.0/8", "::1"]
            .iter()
            .flat_map(|rule| rule.parse())
            .collect()
    }

    /// Whether a rule allows the address, which `name` has resolved to.
    pub fn allow(&self, name: Option<&str>, address: SocketAddr) -> bool {
        let ip = address.ip().to_canonical();
        self.for_port(address.port()).any(|hosts| match hosts {
            Hosts::Network(network) => {
                let is_explicit =
                    is_link_local(network.network()) && is_link_local(network.broadcast());
                network.contains(&ip) && (is_explicit || !is_link_local(ip))
            }
            _ => !is_link_local(ip) && hosts.include_name(name.unwrap_or_default()),
        })
    }

    /// Whether any address of this host could be allowed. If not, it isn't even looked up.
    pub(super) fn may_allow(&self, name: &str, port: u16) -> bool {
        self.for_port(port)
            .any(|hosts| matches!(hosts, Hosts::Network(_)) || hosts.include_name(name))
    }

    /// Whether a rule for names allows this host.
    pub(super) fn allow_name(&self, name: &str, port: u16) -> bool {
        self.for_port(port).any(|hosts| hosts.include_name(name))
    }

    fn for_port(&self, port: u16) -> impl Iterator<Item = &Hosts> {
        let rules = self
            .0
            .iter()
            .filter(move |rule| rule.port.is_none_or(|allowed| allowed == port));
        rules.map(|rule| &rule.hosts)
    }
}

impl FromIterator<AddressRule> for AddressRules {
    fn from_iter<I: IntoIterator<Item = AddressRule>>(rules: I) -> AddressRules {
        AddressRules(rules.into_iter().collect())
    }
}

impl Hosts {
    fn include_name(&self, name: &str) -> bool {
        match self {
            Hosts::Any => true,
            Hosts::Name(allowed) => normalize(name) == *allowed,
            Hosts::Suffix(suffix) => normalize(name).ends_with(suffix),
            Hosts::Network(_) => false,
        }
    }

    fn parse(text: &str) -> Option<Hosts> {
        let text = normalize(text.trim_matches(['[', ']']));
        let is_name = |name: &str| {
            let is_spelled = name
                .chars()
                .all(|it| it.is_ascii_alphanumeric() || "-_.".contains(it));
            is_spelled && name.chars().any(|it| it.is_ascii_alphabetic())
        };
        if text == "*" {
            Some(Hosts::Any)
        } else if let Ok(network) = text
            .parse()
            .or_else(|_| text.parse::<IpAddr>().map(IpNet::from))
        {
            Some(Hosts::Network(network))
        } else if let Some(domain) = text.strip_prefix("*.") {
            is_name(domain).then(|| Hosts::Suffix(format!(".{domain}")))
        } else {
            is_name(&text).then_some(Hosts::Name(text))
        }
    }
}

fn normalize(name: &str) -> String {
    name.trim_end_matches('.').to_ascii_lowercase()
}

fn is_link_local(ip: IpAddr) -> bool {
    METADATA_SERVICES.contains(&ip)
        || match ip {
            IpAddr::V4(ip) => ip.is_link_local(),
            // NAT64 translates 64:ff9b::/96 to IPv4.
            IpAddr::V6(ip) => {
                ip.is_unicast_link_local()
                    || matches!(ip.segments(), [0x64, 0xff9b, 0, 0, 0, 0, 0xa9fe, _])
            }
        }
}

impl FromStr for AddressRule {
    type Err = String;

    fn from_str(text: &str) -> Result<AddressRule, String> {
        let text = text.trim();
        let without_port = Hosts::parse(text).map(|hosts| AddressRule { hosts, port: None });
        let with_port = || {
            let (hosts, port) = text.rsplit_once(':')?;
            Some(AddressRule {
                hosts: Hosts::parse(hosts)?,
                port: Some(port.parse().ok()?),
            })
        };
        without_port.or_else(with_port).ok_or_else(|| {
            format!(
                "{text:?} must be *, a name, *.domain, an IP address or a network, with an \
                 optional :port"
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn allows(rule: &str, name: &str, address: &str) -> bool {
        AddressRules(vec![rule.parse().unwrap()]).allow(Some(name), address.parse().unwrap())
    }

    #[test]
    fn rules_match_names_networks_and_ports() {
        assert!(allows(
            "DB.example.com",
            "db.example.com.",
            "192.0.2.1:5432"
        ));
        assert!(allows(
            "*.example.com:443",
            "a.b.example.com",
            "192.0.2.1:443"
        ));
        assert!(!allows(
            "*.example.com:443",
            "a.example.com",
            "192.0.2.1:80"
        ));
        assert!(!allows("*.example.com", "badexample.com", "192.0.2.1:80"));
        assert!(allows("192.0.2.0/24", "any", "[::ffff:192.0.2.1]:80"));
        assert!(!allows("192.0.2.0/24", "any", "192.0.3.1:80"));
        assert!(allows("[2001:db8::/32]:80", "any", "[2001:db8::1]:80"));
    }

    #[test]
    fn a_name_that_no_rule_can_allow_is_not_looked_up() {
        let may_allow =
            |rule: &str| AddressRules(vec![rule.parse().unwrap()]).may_allow("db.example", 80);
        let rules = ["db.example", "192.0.2.0/24", "b.example", "db.example:443"];
        assert_eq!(rules.map(may_allow), [true, true, false, false]);
    }

    #[test]
    fn link_local_addresses_need_a_rule_of_their_own() {
        let addresses = [
            "169.254.1.1:80",
            "[::ffff:169.254.1.1]:80",
            "[64:ff9b::169.254.1.1]:80",
            "[fe80::1]:80",
            "[fd00:ec2::254]:80",
        ];
        for address in addresses {
            for rule in ["*", "host", "0.0.0.0/0", "::/0", "fd00::/8"] {
                assert!(!allows(rule, "host", address), "{rule} allows {address}");
            }
        }
        assert!(allows("169.254.0.0/16", "host", "169.254.1.1:80"));
        assert!(allows("fd00:ec2::254", "host", "[fd00:ec2::254]:80"));
    }

    #[test]
    fn loopback_excludes_the_wildcard_address() {
        let allows = |address: &str| AddressRules::loopback().allow(None, address.parse().unwrap());
        assert!(allows("127.0.0.2:514") && allows("[::1]:514"));
        assert!(!allows("0.0.0.0:514") && !allows("[::]:514"));
    }

    #[test]
    fn malformed_rules_are_refused() {
        for rule in [
            "",
            "http://host",
            "10.0.0.0/33",
            "10.0.0",
            "host:http",
            "db*",
        ] {
            assert!(rule.parse::<AddressRule>().is_err(), "{rule}");
        }
    }
}
