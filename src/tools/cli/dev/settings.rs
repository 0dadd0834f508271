//! The settings of the nodes, which they get as environment variables.

use std::collections::BTreeMap;
use std::env;
use std::ffi::OsString;
use std::net::SocketAddr;
use std::process::Command;

use uuid::Uuid;

use crate::output::{joined, warn};

const VARIABLE_PREFIX: &str = "KLAMM__";

/// Values by their keys in the config file.
#[derive(Clone, Default)]
pub struct Settings(BTreeMap<String, String>);

/// Parses the argument of `--set`.
pub fn parse(text: &str) -> Result<(String, String), String> {
    let (key, value) = text
        .split_once('=')
        .ok_or("expected KEY=VALUE, such as topics.num_partitions=3")?;
    let key = key.trim().to_lowercase().replace("__", ".");
    match Vec::from_iter(key.split('.'))[..] {
        ["node", "id" | "data_dir"]
        | ["cluster", "nodes" | "voters" | "voter_count" | "secret" | "secret_file"]
        | ["listeners", "kafka" | "native" | "http" | "peer", "bind" | "advertised" | "enabled" | "protocol"]
        | ["listeners", "native" | "http", "tls" | "authentication"] => Err(format!(
            "`klamm dev` depends on {key}. To change it, use `klamm server`"
        )),
        _ => Ok((key, value.trim().to_owned())),
    }
}

/// How many of the nodes vote on the metadata. They are the first ones.
pub fn voter_count(nodes: usize) -> usize {
    if nodes < 3 {
        1
    } else {
        3
    }
}

impl Settings {
    /// Those that all nodes share. `peers` has the address of each node's peer listener.
    pub fn of_cluster(peers: &[SocketAddr], overrides: &[(String, String)]) -> Settings {
        for name in inherited_variables() {
            warn(&format!(
                "ignoring {}: use --set to configure a temporary cluster",
                name.display()
            ));
        }
        let (nodes, mut settings) = (peers.len(), Settings::default());
        settings.set("actors.arbiters", 1);
        settings.set("groups.initial_rebalance_delay_ms", 0);
        settings.set("groups.offsets_topic_num_partitions", nodes);
        settings.set("transactions.state_log_num_partitions", nodes);
        settings.set("topics.default_replication_factor", nodes.min(3));
        settings.set("topics.min_insync_replicas", if nodes < 3 { 1 } else { 2 });
        if nodes > 1 {
            let members = Vec::from_iter((1..).zip(peers).map(|(id, peer)| format!("{id}@{peer}")));
            settings.set("cluster.nodes", joined(&members));
            settings.set(
                "cluster.voters",
                joined(&Vec::from_iter(1..=voter_count(nodes))),
            );
            settings.set("cluster.secret", Uuid::new_v4());
            // The first election is most of the start.
            settings.set("metadata.heartbeat_ms", 75);
            settings.set("metadata.election_timeout_min_ms", 350);
            settings.set("metadata.election_timeout_max_ms", 700);
        }
        settings.0.extend(overrides.iter().cloned());
        settings
    }

    /// Adds those of one node.
    pub fn of_node(&self, node: &klamm_dev::Node, mut peer: SocketAddr) -> Settings {
        // On a fixed port, a single broker first waits for calls from a former cluster.
        if !self.0.contains_key("cluster.nodes") {
            peer.set_port(0);
        }
        let mut settings = self.clone();
        settings.set("node.id", node.id);
        settings.set("node.data_dir", node.data_dir.display());
        settings.set("listeners.kafka.bind", node.kafka);
        settings.set("listeners.native.bind", node.native);
        settings.set("listeners.http.bind", node.http);
        settings.set("listeners.peer.bind", peer);
        settings
    }

    pub fn apply_to(&self, command: &mut Command) {
        for name in inherited_variables() {
            command.env_remove(name);
        }
        for (key, value) in &self.0 {
            command.env(
                format!("{VARIABLE_PREFIX}{}", key.to_uppercase().replace('.', "__")),
                value,
            );
        }
    }

    fn set(&mut self, key: &str, value: impl ToString) {
        self.0.insert(key.to_owned(), value.to_string());
    }
}

/// These are meant for a real broker, and may name its bucket or its cluster.
fn inherited_variables() -> impl Iterator<Item = OsString> {
    let names = env::vars_os().map(|(name, _)| name);
    names.filter(|name| {
        name.to_string_lossy()
            .to_uppercase()
            .starts_with(VARIABLE_PREFIX)
    })
}
