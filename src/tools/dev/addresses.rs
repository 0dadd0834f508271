//! What `klamm dev --output json` prints.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde::{Deserialize, Serialize};

/// With these, the command line would use another cluster's address or credentials.
#[doc(hidden)]
pub const LOGIN_VARIABLES: [&str; 4] = [
    "KLAMM_CLIENT_PROFILE",
    "KLAMM_USERNAME",
    "KLAMM_PASSWORD",
    "KLAMM_TOKEN",
];

/// How to reach a temporary cluster. Restarts don't change it.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[non_exhaustive]
pub struct Addresses {
    /// `bootstrap.servers` for Kafka's clients.
    pub bootstrap_servers: String,
    /// The same for Klamm's own client.
    pub native_bootstrap: String,
    /// The first node's Schema Registry, which also serves Connect's REST API.
    pub registry_url: String,
    /// All nodes, in the order of their IDs.
    pub nodes: Vec<Node>,
    /// The variables that a command needs to use the cluster.
    pub environment: BTreeMap<String, String>,
}

/// The addresses and files of one node.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[non_exhaustive]
pub struct Node {
    /// Its broker ID.
    pub id: i32,
    /// The listener for Kafka's protocol.
    pub kafka: SocketAddr,
    /// The listener for Klamm's protocol.
    pub native: SocketAddr,
    /// The listener for the Schema Registry, Connect, the console and metrics.
    pub http: SocketAddr,
    /// Its data directory.
    pub data_dir: PathBuf,
    /// The file with its log messages.
    pub log_file: PathBuf,
}

impl Addresses {
    #[doc(hidden)]
    pub fn new(nodes: Vec<Node>, control: SocketAddr, directory: &Path) -> Addresses {
        let all =
            |address: fn(&Node) -> String| Vec::from_iter(nodes.iter().map(address)).join(",");
        let bootstrap_servers = all(|node| node.kafka.to_string());
        let native_bootstrap = all(|node| node.native.to_string());
        let urls = all(|node| format!("http://{}", node.http));
        let registry_url = format!("http://{}", nodes[0].http);
        let environment = [
            ("KAFKA_BOOTSTRAP_SERVERS", &bootstrap_servers),
            ("SCHEMA_REGISTRY_URL", &registry_url),
            ("KLAMM_BOOTSTRAP", &native_bootstrap),
            ("KLAMM_REGISTRY", &urls),
            ("KLAMM_CONNECT_URL", &urls),
            ("KLAMM_DEV", &control.to_string()),
            ("KLAMM_DEV_DIR", &directory.display().to_string()),
        ];
        Addresses {
            environment: environment
                .map(|(name, value)| (name.into(), value.clone()))
                .into(),
            bootstrap_servers,
            native_bootstrap,
            registry_url,
            nodes,
        }
    }

    /// Sets a command's environment so that it uses this cluster.
    pub fn apply_to<'a>(&self, command: &'a mut Command) -> &'a mut Command {
        for name in LOGIN_VARIABLES {
            command.env_remove(name);
        }
        command.envs(&self.environment)
    }
}

impl Node {
    #[doc(hidden)]
    pub fn new(id: i32, [kafka, native, http]: [SocketAddr; 3], directory: &Path) -> Node {
        Node {
            id,
            kafka,
            native,
            http,
            data_dir: directory.join(format!("node-{id}")),
            log_file: directory.join(format!("node-{id}.log")),
        }
    }
}
