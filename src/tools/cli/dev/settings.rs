//! The settings of the nodes, which they get as environment variables.

use std::collections::BTreeMap;
use std::env;
use std::ffi::OsString;
use std::net::SocketAddr;
use std::process::Command;

use uuid::Uuid;

use klamm_config::{Config, ConfigError};
use klamm_inspect::names::closest;

use super::fixed::FixedListener;
use crate::output::{joined, warn};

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
        ["node", "id" | "data_dir", ..]
        | [
            "cluster",
            "nodes" | "voters" | "voter_count" | "secret" | "secret_file",
            ..,
        ]
        | [
            "listeners",
            "kafka" | "native" | "http" | "peer",
            "bind" | "advertised" | "enabled" | "protocol",
            ..,
        ]
        | ["listeners", "native" | "http", "tls" | "authentication"] => Err(format!(
            "`klamm dev` depends on {key}. To change it, use `klamm server`"
        )),
        ["listeners"] | ["advertised", "listeners"] => {
            Err("`klamm dev` picks free ports. For a fixed one, add --kafka-address".into())
        }
        _ => check_key(&key).map(|()| (key.clone(), value.trim().to_owned())),
    }
}

/// Its value may depend on other keys, so the nodes check that.
fn check_key(key: &str) -> Result<(), String> {
    let is_section =
        !key.contains('.') || (key.starts_with("listeners.") && key.matches('.').count() == 1);
    let parsed = Config::parse(None, [(Config::variable(key), String::new())]);
    if Config::has_key(key)
        || !(is_section || matches!(parsed, Err(ConfigError::UnknownKey { .. })))
    {
        return Ok(());
    }
    let hint = match counterpart(key).or_else(|| without_typo(key, &parsed.err()?)) {
        Some(meant) => format!("did you mean {meant}?"),
        None => "change Kafka's broker configs with `klamm config set` after the start".into(),
    };
    Err(format!("Klamm's config file has no key {key}; {hint}"))
}

/// The key for one of Kafka's broker configs, such as `topics.num_partitions` for `num.partitions`.
fn counterpart(kafkas_name: &str) -> Option<String> {
    let name = kafkas_name.replace('.', "_");
    let sections = [
        ("topics", ""),
        ("log", "log_"),
        ("groups", "group_"),
        ("transactions", "transaction_"),
    ];
    let candidates = sections.map(|(section, prefix)| {
        format!("{section}.{}", name.strip_prefix(prefix).unwrap_or(&name))
    });
    candidates.into_iter().find(|it| Config::has_key(it))
}

/// The key with the most similar name in place of its unknown part.
fn without_typo(key: &str, error: &ConfigError) -> Option<String> {
    let ConfigError::UnknownKey {
        key: unknown,
        known,
        ..
    } = error
    else {
        return None;
    };
    let typed = unknown.rsplit('.').next()?;
    let (section, rest) = (unknown.strip_suffix(typed)?, key.strip_prefix(unknown)?);
    let meant = format!("{section}{}{rest}", closest(typed, known.split(", "))?);
    Config::has_key(&meant).then_some(meant)
}

/// How many of the nodes vote on the metadata. They are the first ones.
pub fn voter_count(nodes: usize) -> usize {
    if nodes < 3 { 1 } else { 3 }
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
        settings.set("defaults.group_streams_initial_rebalance_delay_ms", 0);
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
    pub fn of_node(
        &self,
        node: &klamm_dev::Node,
        mut peer: SocketAddr,
        fixed: Option<&FixedListener>,
    ) -> Settings {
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
        if let Some(listener) = fixed {
            settings.set("listeners.fixed.protocol", "kafka");
            settings.set("listeners.fixed.bind", listener.bind);
            settings.set("listeners.fixed.advertised", &listener.advertised);
            settings.set("listeners.fixed.authentication", "none");
        }
        settings
    }

    pub fn apply_to(&self, command: &mut Command) {
        for name in inherited_variables() {
            command.env_remove(name);
        }
        for (key, value) in &self.0 {
            command.env(Config::variable(key), value);
        }
    }

    fn set(&mut self, key: &str, value: impl ToString) {
        self.0.insert(key.to_owned(), value.to_string());
    }
}

/// These are meant for a real broker, and may name its bucket or its cluster.
fn inherited_variables() -> impl Iterator<Item = OsString> {
    let (names, prefix) = (env::vars_os().map(|(name, _)| name), Config::variable(""));
    names.filter(move |name| name.to_string_lossy().to_uppercase().starts_with(&prefix))
}
