//! The addresses and configs of the nodes that `klamm security init` prepares.

use std::net::IpAddr;

use super::ADMIN;
use crate::client_files::{CA_FILE, toml_string};
use crate::error::CliError;
use crate::profile::Profile;
use klamm_config::{ClusterNode, ClusterNodes, Config};
use klamm_model::BrokerId;
use klamm_protocol::sasl::random_token;

pub const NODE_CERTIFICATE_FILE: &str = "node.crt";
pub const NODE_KEY_FILE: &str = "node.key";

/// The ports of the first node on a host. Each further node there has the next ones.
const NATIVE_PORT: u16 = 7070;
const KAFKA_PORT: u16 = 9092;
const HTTP_PORT: u16 = 8081;

pub struct Plan {
    pub nodes: Vec<Node>,
    /// `None` for a single node.
    cluster: Option<ClusterNodes>,
    secret: String,
}

pub struct Node {
    pub id: BrokerId,
    pub host: String,
    peer_port: u16,
    /// The number of nodes before it on the same host.
    port_offset: u16,
}

impl Plan {
    /// `host` is that of a single node. Fails if a broker would refuse one of the configs.
    pub fn new(cluster: Option<ClusterNodes>, host: &str) -> Result<Plan, CliError> {
        let cluster = cluster.filter(|cluster| !cluster.0.is_empty());
        let single = [ClusterNode {
            id: BrokerId(1),
            host: host.trim_matches(['[', ']']).to_owned(),
            port: 0,
        }];
        let mut nodes: Vec<Node> = Vec::new();
        for node in cluster.as_ref().map_or(&single[..], |cluster| &cluster.0) {
            let neighbours = nodes
                .iter()
                .filter(|it| it.machine() == machine(&node.host));
            nodes.push(Node {
                id: node.id,
                host: node.host.clone(),
                peer_port: node.port,
                port_offset: neighbours.count().try_into().unwrap_or(0),
            });
        }
        let secret = random_token() + &random_token();
        let plan = Plan {
            nodes,
            cluster,
            secret,
        };
        for node in &plan.nodes {
            let parsed = Config::parse(Some(&plan.config(node)), []);
            parsed.map_err(|error| {
                CliError::Usage(format!("node {} wouldn't start: {error}", node.id))
            })?;
        }
        Ok(plan)
    }

    /// A profile that says only where the cluster is.
    pub fn addresses(&self) -> Profile {
        let all = |prefix: &str, port: u16| {
            let addresses = self
                .nodes
                .iter()
                .map(|it| format!("{prefix}{}", it.advertised(port)));
            Some(Vec::from_iter(addresses).join(","))
        };
        Profile {
            bootstrap: all("", NATIVE_PORT),
            kafka_bootstrap: all("", KAFKA_PORT),
            registry: all("https://", HTTP_PORT),
            ..Profile::default()
        }
    }

    /// The text of a node's config file.
    pub fn config(&self, node: &Node) -> String {
        let (id, secret) = (node.id, &self.secret);
        let nodes = self.cluster.clone().map(String::from).unwrap_or_default();
        let data_dir = match self.cluster {
            Some(_) => format!("./data/node-{id}"),
            None => "./data".into(),
        };
        let [native, kafka] = [NATIVE_PORT, KAFKA_PORT].map(|port| node.client_listener(port));
        let http = node.bind(HTTP_PORT + node.port_offset);
        let mut text = format!(
            r#"# Node {id}, with TLS, authentication, ACLs and the audit topic. This file contains the cluster's secret.

[node]
id = {id}
data_dir = "{data_dir}"

[cluster]
nodes = "{nodes}"
secret = "{secret}"

[tls]
certificate_file = "{NODE_CERTIFICATE_FILE}"
key_file = "{NODE_KEY_FILE}"
ca_file = "{CA_FILE}"

[security]
authorization = "acls"
super_users = "User:CN={ADMIN}"

[audit]
enabled = true

[listeners.native]
{native}

[listeners.kafka]
{kafka}

[listeners.http]
bind = "{http}"
tls = "required"
authentication = "plain,token,certificate"
"#
        );
        if self.cluster.is_some() {
            text += &self.cluster_sections(node);
        }
        text
    }

    fn cluster_sections(&self, node: &Node) -> String {
        let replicas = self.nodes.len().min(3);
        format!(
            r#"
[listeners.peer]
bind = "{}"
tls = "required"

[topics]
default_replication_factor = {replicas}
min_insync_replicas = {}
"#,
            node.bind(node.peer_port),
            replicas.div_ceil(2)
        )
    }
}

impl Node {
    fn machine(&self) -> &str {
        machine(&self.host)
    }

    fn client_listener(&self, port: u16) -> String {
        format!(
            "bind = \"{}\"\nadvertised = {}\ntls = \"required\"\nauthentication = \"scram,plain,token,certificate\"",
            self.bind(port + self.port_offset),
            toml_string(&self.advertised(port))
        )
    }

    /// Loopback for a node that is named so, and otherwise all addresses.
    fn bind(&self, port: u16) -> String {
        let host = match self.machine().parse::<IpAddr>() {
            Ok(address) if address.is_loopback() => self.machine(),
            Ok(IpAddr::V6(_)) => "::",
            _ => "0.0.0.0",
        };
        self.address(host, port)
    }

    fn advertised(&self, port: u16) -> String {
        self.address(&self.host, port + self.port_offset)
    }

    fn address(&self, host: &str, port: u16) -> String {
        let (id, host) = (self.id, host.to_owned());
        ClusterNode { id, host, port }.address()
    }
}

/// The same for both names of this machine.
fn machine(host: &str) -> &str {
    match host.eq_ignore_ascii_case("localhost") {
        true => "127.0.0.1",
        false => host,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan(nodes: &str) -> Result<Plan, CliError> {
        Plan::new(ClusterNodes::try_from(nodes.to_owned()).ok(), "127.0.0.1")
    }

    #[test]
    fn nodes_on_one_host_get_ports_of_their_own() {
        let plan = plan("1@a.example:7170,2@b.example:7170,3@a.example:7171").unwrap();
        let addresses = plan.addresses().kafka_bootstrap.unwrap();
        assert_eq!(addresses, "a.example:9092,b.example:9092,a.example:9093");
        let config = Config::parse(Some(&plan.config(&plan.nodes[2])), []).unwrap();
        assert_eq!(config.listeners.native.bind.to_string(), "0.0.0.0:7071");
        assert_eq!(config.topics.min_insync_replicas, 2);
        assert_eq!(config.check_open_listeners(), Ok(()));
    }

    #[test]
    fn a_single_node_stays_on_loopback_and_mistakes_are_refused() {
        let single = plan("").unwrap();
        let config = Config::parse(Some(&single.config(&single.nodes[0])), []).unwrap();
        assert_eq!(config.listeners.kafka.bind.to_string(), "127.0.0.1:9092");
        assert!(plan("1@a:1,1@b:1").is_err());
        assert!(Plan::new(None, "a\"\nb").is_err());
    }
}
