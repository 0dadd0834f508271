//! `[cluster]`: the nodes of the cluster, and the secret with which they authenticate.
//!
//! Lists are strings, like Kafka's `controller.quorum.voters`, so that a file and the environment
//! write them in the same way.

use std::fmt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize, Serializer};

use super::checks::{TIMEOUT_MS_MAX, key, require};
use super::listeners::host_and_port;
use super::{Config, ConfigError, text_file};
use klamm_model::{BrokerId, host_port, join};

pub use klamm_model::ReplicaSelector;

/// The shortest secret, in bytes: the output size of HMAC-SHA256. RFC 2104 discourages shorter
/// keys.
pub const SECRET_BYTES_MIN: usize = 32;
/// The file in the data directory of a node that has generated its secret, because its config has none.
pub const GENERATED_SECRET_FILE: &str = "cluster.secret";
/// A longer file is probably the wrong one.
const SECRET_BYTES_MAX: usize = 4096;
/// The most nodes in a config. Each one connects to all others.
const NODES_MAX: usize = 64;
/// A majority of 2 or 4 voters tolerates no more losses than one of 1 or 3, and more than 5 are
/// only slower.
const VOTER_COUNTS: [usize; 3] = [1, 3, 5];
/// The number of voters by default, unless there are exactly 1, 3 or 5 nodes.
const DEFAULT_VOTERS: usize = 3;
/// A session must survive the loss of a heartbeat.
const HEARTBEATS_PER_SESSION_MIN: u64 = 2;
/// With less, a slow sync would take a follower out of the ISR.
const REPLICA_LAG_MS_MIN: u64 = 1_000;
/// Kafka's ids have 22 bytes.
const KAFKA_ID_BYTES_MAX: usize = 255;

section! {
    /// `[cluster]`: the nodes of the cluster. Without `nodes` this node founds a cluster by itself.
    Cluster {
        /// Nodes of the cluster. The others are in the metadata.
        nodes: ClusterNodes = ClusterNodes::default(),
        /// The first voters of a new cluster. If it is empty, [`Cluster::voters`] selects them.
        voters: Voters = Voters::default(),
        /// The number of voters that the cluster grows to. If it is 0, [`Cluster::wanted_voters`] selects it.
        voter_count: usize = 0,
        /// The secret that all nodes share. [`Config::load`] also puts it here if it is in a file.
        secret: Option<Secret> = None,
        /// The file that holds the secret, instead of `secret`.
        secret_file: Option<PathBuf> = None,
        /// The cluster id that Kafka's clients are told. Nodes keep using the generated one, which is unique.
        kafka_id: Option<String> = None,
        /// KIP-631's `broker.heartbeat.interval.ms`.
        broker_heartbeat_interval_ms: u64 = 100,
        /// KIP-631's `broker.session.timeout.ms`: a broker that is silent for longer is fenced.
        broker_session_timeout_ms: u64 = 1_000,
        /// A node that takes at least this long, and three times as long as its peers, is slow. 0 turns that off.
        slow_node_ms: u32 = 100,
        /// Kafka's `replica.lag.time.max.ms`: a follower that is behind for longer leaves the ISR.
        replica_lag_time_max_ms: u64 = 10_000,
        /// Kafka's `replica.selector.class`.
        replica_selector: ReplicaSelector = ReplicaSelector::Leader,
        /// Whether a new cluster balances itself, until the dynamic config `balance.mode` is set.
        balance_by_default: bool = true,
        /// How often the active controller collects the brokers' loads and plans moves.
        balance_interval_ms: u64 = 10_000,
        /// The replicas of a broker that is fenced for this long are rebuilt on others.
        balance_dead_after_ms: u64 = 900_000,
        /// Replicas leave a disk that is fuller than this, and none move to it.
        balance_disk_percent_max: u64 = 80,
    }
}

/// A node and the address at which other nodes reach it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterNode {
    /// The node's `node.id`.
    pub id: BrokerId,
    /// A name or an IP address. IPv6 addresses have no brackets here.
    pub host: String,
    /// The port at which the other nodes reach it.
    pub port: u16,
}

impl ClusterNode {
    /// `host:port`, with an IPv6 address in brackets.
    pub fn address(&self) -> String {
        host_port(&self.host, self.port)
    }
}

impl fmt::Display for ClusterNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.id, self.address())
    }
}

/// Written as `1@host:port,2@host:port,3@host:port`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct ClusterNodes(pub Vec<ClusterNode>);

impl TryFrom<String> for ClusterNodes {
    type Error = String;

    fn try_from(text: String) -> Result<ClusterNodes, String> {
        let nodes = parts(&text).map(|part| {
            let node = part.split_once('@').and_then(|(id, address)| {
                let (host, port) = host_and_port(address)?;
                Some(ClusterNode {
                    id: BrokerId(id.parse().ok().filter(|id| *id >= 0)?),
                    host: host.to_owned(),
                    port,
                })
            });
            node.ok_or_else(|| format!("{part:?} isn't id@host:port"))
        });
        nodes.collect::<Result<_, _>>().map(ClusterNodes)
    }
}

impl From<ClusterNodes> for String {
    fn from(nodes: ClusterNodes) -> String {
        join(&nodes.0, ",")
    }
}

/// Written as `1,2,3`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Voters(pub Vec<BrokerId>);

impl TryFrom<String> for Voters {
    type Error = String;

    fn try_from(text: String) -> Result<Voters, String> {
        let ids = parts(&text).map(|part| {
            let id = part.parse().ok().filter(|id| *id >= 0);
            id.map(BrokerId)
                .ok_or_else(|| format!("{part:?} isn't a valid node id"))
        });
        ids.collect::<Result<_, _>>().map(Voters)
    }
}

impl From<Voters> for String {
    fn from(voters: Voters) -> String {
        join(&voters.0, ",")
    }
}

fn parts(list: &str) -> impl Iterator<Item = &str> {
    let list = list.trim();
    list.split(',')
        .map(str::trim)
        .filter(move |_| !list.is_empty())
}

/// A shared secret. Neither `Debug` nor serialization reveals it.
#[derive(Clone, PartialEq, Eq, Deserialize)]
#[serde(transparent)]
pub struct Secret(String);

impl Secret {
    /// The length isn't checked here, but by [`Config::load`] and [`Config::parse`].
    pub fn new(secret: impl Into<String>) -> Secret {
        Secret(secret.into())
    }

    /// Reads a file that contains only the secret.
    pub fn read(path: &Path) -> Result<Secret, ConfigError> {
        let key = "cluster.secret_file";
        let text = text_file::read(path).map_err(|reason| {
            ConfigError::value(key, format!("{} can't be read: {reason}", path.display()))
        })?;
        // Editors add a newline at the end.
        let secret = text.trim_end_matches(['\n', '\r']);
        validate_secret(key, secret)?;
        Ok(Secret::new(secret))
    }

    /// The key for the HMACs with which nodes authenticate.
    pub fn as_bytes(&self) -> &[u8] {
        self.0.as_bytes()
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(hidden)")
    }
}

impl Serialize for Secret {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str("hidden")
    }
}

impl Cluster {
    /// Whether the config names the nodes of a cluster.
    pub fn is_configured(&self) -> bool {
        !self.nodes.0.is_empty()
    }

    /// Whether the config names two nodes and no voters. The first founds the cluster once the second has none.
    pub fn is_pair(&self) -> bool {
        self.nodes.0.len() == 2 && self.voters.0.is_empty()
    }

    /// `None` if `nodes` doesn't contain the id.
    pub fn node(&self, id: BrokerId) -> Option<&ClusterNode> {
        self.nodes.0.iter().find(|node| node.id == id)
    }

    /// The first voters of a new cluster. Unless the config names them, they are all nodes of a
    /// cluster with one, three or five, the first of two, and otherwise the three with the lowest ids.
    pub fn voters(&self) -> Vec<BrokerId> {
        if !self.voters.0.is_empty() {
            return self.voters.0.clone();
        }
        let mut voters: Vec<BrokerId> = self.nodes.0.iter().map(|node| node.id).collect();
        voters.sort_unstable();
        if self.is_pair() {
            voters.truncate(1);
        } else if !VOTER_COUNTS.contains(&voters.len()) {
            voters.truncate(DEFAULT_VOTERS);
        }
        voters
    }

    /// The number of voters that the cluster grows to: by default as many as it began with, but at least three unless
    /// the config names them.
    pub fn wanted_voters(&self) -> usize {
        match (self.voter_count, self.voters.0.len()) {
            (0, 0) => self.voters().len().max(DEFAULT_VOTERS),
            (0, count) | (count, _) => count,
        }
    }

    /// Reads the secret from its file, if there is one.
    pub(super) fn read_secret_file(&mut self) -> Result<(), ConfigError> {
        if let Some(path) = self.secret_file.take() {
            self.secret = Some(Secret::read(&path)?);
        }
        Ok(())
    }
}

pub(super) fn validate(config: &Config) -> Result<(), ConfigError> {
    let cluster = &config.cluster;
    key!(cluster.broker_heartbeat_interval_ms).interval()?;
    key!(cluster.broker_session_timeout_ms).interval()?;
    key!(cluster.replica_lag_time_max_ms).between(REPLICA_LAG_MS_MIN, TIMEOUT_MS_MAX)?;
    require(
        (cluster.kafka_id.as_ref()).is_none_or(|id| (1..=KAFKA_ID_BYTES_MAX).contains(&id.len())),
        "cluster.kafka_id",
        format!("must have 1 to {KAFKA_ID_BYTES_MAX} bytes"),
    )?;
    key!(cluster.balance_interval_ms).interval()?;
    key!(cluster.balance_dead_after_ms).at_least(1)?;
    key!(cluster.balance_disk_percent_max).between(1, 100)?;
    let heartbeat_ms = cluster.broker_heartbeat_interval_ms;
    let rule = format!(
        "must be at least {HEARTBEATS_PER_SESSION_MIN} times cluster.broker_heartbeat_interval_ms ({heartbeat_ms})"
    );
    let shortest = HEARTBEATS_PER_SESSION_MIN * heartbeat_ms;
    key!(cluster.broker_session_timeout_ms).require(|it| it >= shortest, rule)?;
    if let Some(secret) = &cluster.secret {
        validate_secret("cluster.secret", &secret.0)?;
    }
    key!(cluster.voter_count).require(
        |it| it == 0 || VOTER_COUNTS.contains(&it),
        "must be 1, 3 or 5, or 0 for the default",
    )?;
    match cluster.is_configured() {
        true => {
            validate_nodes(config)?;
            validate_voters(cluster, config.node.id)?;
            validate_secret_source(cluster)
        }
        false => require(
            cluster.voters.0.is_empty(),
            "cluster.voters",
            "can't be set without cluster.nodes",
        ),
    }
}

fn validate_nodes(config: &Config) -> Result<(), ConfigError> {
    let (cluster, this) = (&config.cluster, config.node.id);
    let key = "cluster.nodes";
    let nodes = &cluster.nodes.0;
    require(
        nodes.len() <= NODES_MAX,
        key,
        format!("can't name more than {NODES_MAX} nodes"),
    )?;
    for (at, node) in nodes.iter().enumerate() {
        let before = &nodes[..at];
        require(
            before.iter().all(|other| other.id != node.id),
            key,
            format!("names node {} twice", node.id),
        )?;
        let address = node.address();
        require(
            before.iter().all(|other| other.address() != address),
            key,
            format!("gives two nodes the address {address}"),
        )?;
    }
    require(
        cluster.node(this).is_some() || config.listeners.peer.advertised.is_some(),
        key,
        format!(
            "must include this node, {this} (node.id), unless listeners.peer.advertised says where it is"
        ),
    )
}

fn validate_voters(cluster: &Cluster, this: BrokerId) -> Result<(), ConfigError> {
    let key = "cluster.voters";
    let voters = cluster.voters();
    for (at, voter) in voters.iter().enumerate() {
        require(
            !voters[..at].contains(voter),
            key,
            format!("names node {voter} twice"),
        )?;
        require(
            cluster.node(*voter).is_some(),
            key,
            format!("names node {voter}, which isn't in cluster.nodes"),
        )?;
    }
    let has_only_seeds = cluster.voters.0.is_empty() && cluster.node(this).is_none();
    require(
        has_only_seeds || VOTER_COUNTS.contains(&voters.len()),
        key,
        format!(
            "must name 1, 3 or 5 of the {} nodes in cluster.nodes, but names {}",
            cluster.nodes.0.len(),
            voters.len()
        ),
    )
}

fn validate_secret_source(cluster: &Cluster) -> Result<(), ConfigError> {
    match (&cluster.secret, &cluster.secret_file) {
        (Some(_), Some(_)) => Err(ConfigError::value(
            "cluster.secret_file",
            "can't be set together with cluster.secret: remove one of them",
        )),
        (None, None) => Err(ConfigError::value(
            "cluster.secret",
            "or cluster.secret_file must be set with cluster.nodes: the nodes authenticate with it",
        )),
        _ => Ok(()),
    }
}

/// Error messages never contain the secret.
fn validate_secret(key: &str, secret: &str) -> Result<(), ConfigError> {
    let bytes = secret.len();
    require(
        (SECRET_BYTES_MIN..=SECRET_BYTES_MAX).contains(&bytes),
        key,
        format!("must have {SECRET_BYTES_MIN} to {SECRET_BYTES_MAX} bytes, but has {bytes}"),
    )
}
