//! The configuration of a broker, from a TOML file and the environment.
//!
//! Keys have the names of Kafka's settings where Kafka has the same one. `config/klamm.toml`
//! documents every key with its default, and a test compares it with [`Config::default`].
//! `KLAMM__LOG__FLUSH=os` in the environment sets `log.flush`.
//!
//! Unknown keys and invalid values are refused with the key's full path and the reason
//! ([`ConfigError`]). So the other crates use these structs without checking them again.
//!
//! Each section is a struct, and its file also validates it.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use klamm_model::BrokerId;

pub use audit::{AUDIT_BATCH_BYTES_MAX, Audit};
pub use bind::Bind;
pub use cluster::{
    Cluster, ClusterNode, ClusterNodes, GENERATED_SECRET_FILE, ReplicaSelector, SECRET_BYTES_MIN,
    Secret, Voters,
};
pub use connect::{Connect, List};
pub use console::ConsoleMode;
pub use groups::{ConsumerAssignor, ConsumerAssignors, Groups, MigrationPolicy};
pub use hosts::{Host, Hosts};
pub use initial_topics::{InitialTopic, InitialTopics};
pub use listeners::{
    FRAME_OVERHEAD_BYTES, HttpListener, Listener, Listeners, PEER_FRAME_BYTES_MAX, PeerListener,
    Protocol,
};
pub use load::{ConfigError, environment};
pub use log::{DirectIo, Evict, FlushPolicy, Log, TimestampType};
pub use remote::{BucketUrl, Cloud, CredentialSource, Remote, StoreOptions};
pub use security::{Authentication, Authorization, OAuth, Security, SuperUsers, Tls, TlsMode};
pub use settings::{Settings, to_toml, without_defaults};
pub use transactions::Transactions;
pub use users::Users;

/// Declares a section with the default of each key.
macro_rules! section {
    ($(#[$doc:meta])* $name:ident { $($(#[$key_doc:meta])* $key:ident: $kind:ty = $default:expr,)* }) => {
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
        #[serde(default, deny_unknown_fields)]
        pub struct $name { $($(#[$key_doc])* pub $key: $kind,)* }

        impl Default for $name {
            fn default() -> $name {
                $name { $($key: $default,)* }
            }
        }
    };
}

mod audit;
mod bind;
mod checks;
mod choices;
mod cluster;
mod connect;
mod console;
mod groups;
mod hosts;
mod initial_topics;
mod listeners;
mod load;
mod log;
pub mod log_levels;
pub mod properties;
mod remote;
mod security;
mod settings;
pub mod text_file;
mod transactions;
mod users;
mod validate;

section! {
    /// The whole configuration.
    Config {
        /// This broker.
        node: Node = Node::default(),
        /// The other nodes of its cluster.
        cluster: Cluster = Cluster::default(),
        /// Where clients and other nodes connect.
        listeners: Listeners = Listeners::default(),
        /// The certificate of the listeners.
        tls: Tls = Tls::default(),
        /// Who callers are, and what they may do.
        security: Security = Security::default(),
        /// The record of what callers have done.
        audit: Audit = Audit::default(),
        /// How partitions are stored.
        log: Log = Log::default(),
        /// The bucket for tiered topics and backups.
        remote: Remote = Remote::default(),
        /// Defaults and limits of topics.
        topics: Topics = Topics::default(),
        /// Consumer groups.
        groups: Groups = Groups::default(),
        /// Transactions.
        transactions: Transactions = Transactions::default(),
        /// Further defaults of topics and groups: the settings of `klamm config set`, with underscores for their dots.
        defaults: BTreeMap<String, String> = BTreeMap::new(),
        /// Connectors.
        connect: Connect = Connect::default(),
        /// The Raft quorum.
        metadata: Metadata = Metadata::default(),
        /// Threads and mailboxes.
        actors: Actors = Actors::default(),
        /// What happens on SIGTERM.
        shutdown: Shutdown = Shutdown::default(),
    }
}

section! {
    /// `[node]`: this broker.
    Node {
        /// Its number in the cluster, 0 or above.
        id: BrokerId = BrokerId(1),
        /// Where it stores its data, relative to the working directory.
        data_dir: PathBuf = PathBuf::from("./data"),
        /// Kafka's `broker.rack`: replicas are spread over racks.
        rack: Option<String> = None,
    }
}

section! {
    /// `[topics]`: defaults and limits of topics.
    Topics {
        /// Kafka's `num.partitions`: the partitions of a new topic by default.
        num_partitions: i32 = 1,
        /// Kafka's `default.replication.factor`.
        default_replication_factor: i16 = 1,
        /// Kafka's `min.insync.replicas`: the replicas that acks=all needs.
        min_insync_replicas: i32 = 1,
        /// Whether a metadata request for an unknown topic creates it.
        auto_create_topics_enable: bool = true,
        /// Whether clients may delete topics.
        delete_topic_enable: bool = true,
        /// Topics that the node creates when it starts, unless they exist.
        create: InitialTopics = InitialTopics::default(),
        /// The most partitions in the cluster. 0 derives it from the controller's memory.
        partitions_max: usize = 0,
    }
}

section! {
    /// `[metadata]`: the Raft quorum, which agrees on topics and their settings.
    Metadata {
        /// The interval between the leader's heartbeats.
        heartbeat_ms: u64 = 150,
        /// Without a leader, a voter starts an election after a random time between this one and
        /// `election_timeout_max_ms`.
        election_timeout_min_ms: u64 = 500,
        /// See `election_timeout_min_ms`.
        election_timeout_max_ms: u64 = 1_000,
        /// The growth of the Raft log after which a snapshot is written and the log truncated.
        snapshot_every_bytes: u64 = 1024 * 1024,
    }
}

section! {
    /// `[actors]`: threads and mailboxes.
    Actors {
        /// The threads that connections and partitions share; 0 means one for each two cores.
        arbiters: usize = 0,
        /// The most messages queued for a partition. Beyond it, requests fail as overloaded.
        partition_mailbox_capacity: usize = 1024,
    }
}

section! {
    /// `[shutdown]`: what happens on SIGTERM.
    Shutdown {
        /// How long the broker waits for requests in progress.
        drain_timeout_ms: u64 = 10_000,
    }
}

impl Config {
    /// The host and port at which other nodes reach this one, if its peer listener has this port.
    pub fn peer_address(&self, port: u16) -> (String, u16) {
        let peer = &self.listeners.peer;
        let advertised = peer
            .advertised
            .as_deref()
            .and_then(listeners::host_and_port);
        let for_clients = self.listeners.for_clients().next().map(|(_, it)| it);
        match (advertised, self.cluster.node(self.node.id), for_clients) {
            (Some((host, port)), ..) => (host.to_owned(), port),
            (_, Some(node), _) => (node.host.clone(), node.port),
            (.., Some(listener)) if peer.bind.address.ip().is_unspecified() => {
                (listener.advertised_host(), port)
            }
            _ => (peer.bind.host(), port),
        }
    }

    /// Fails if `[listeners.peer]` is invalid. Without `cluster.nodes` that only keeps other nodes from joining.
    pub fn check_peer_listener(&self) -> Result<(), ConfigError> {
        listeners::validate_peer(&self.listeners, &self.log)
    }
}
