//! The errors that end a broker.

use std::io;
use std::net::SocketAddr;

use thiserror::Error;

use klamm_config::ConfigError;
use klamm_model::{ClusterId, Refusal};
use klamm_platform::descriptors::LIMIT_MIN;
use klamm_raft::{ProposeError, RaftError};
use klamm_storage::data_dir::DataDirError;
use klamm_storage::meta::MetaError;
use klamm_transport::TlsError;

/// The reason why a broker can't start, or has stopped.
#[derive(Debug, Error)]
pub enum NodeError {
    /// A value of the config can't be used.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The limit of open files, which is too low to serve a client.
    #[error(
        "the limit of open files is {0}, but a node needs at least {LIMIT_MIN}: raise it with `ulimit -n` or LimitNOFILE"
    )]
    FewDescriptors(u64),
    /// `[remote]` can't be used.
    #[error("{0}")]
    Remote(String),
    /// The files in `[tls]` can't be used.
    #[error("can't use the certificate in [tls]: {0}")]
    Certificate(#[from] TlsError),
    /// The data directory can't be used, or belongs to another node.
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// This node's copy of the metadata can't be opened.
    #[error(transparent)]
    MetaStore(#[from] MetaError),
    /// Raft can't start.
    #[error(transparent)]
    Raft(#[from] RaftError),
    /// The voters have elected no leader within a minute.
    #[error(
        "timed out waiting for a metadata leader: a majority of the voters must be running and connected. If it is \
         lost for good, see 'klamm cluster recover --help'"
    )]
    NoLeader,
    /// There is a leader, but this node has received no metadata from it within a minute.
    #[error("timed out waiting for the metadata: this node must be able to reach the voters")]
    NoCluster,
    /// A new cluster can't write its first metadata.
    #[error("can't write the metadata: {0}")]
    Propose(#[from] ProposeError),
    /// The active controller has refused this broker.
    #[error("this broker can't join the cluster: {0}")]
    Registration(Refusal),
    /// The directory has records, but its metadata is missing.
    #[error(
        "the data directory belongs to cluster {cluster_id}, but its metadata is empty: it was lost or moved. Restore \
         the metadata; the records are still there"
    )]
    MetadataLost {
        /// The cluster that the directory belongs to.
        cluster_id: ClusterId,
    },
    /// A listener's address is in use or invalid.
    #[error("can't listen on {address} (listeners.{listener}.bind): {source}")]
    Bind {
        /// The listener's section in the config.
        listener: &'static str,
        /// The configured address.
        address: SocketAddr,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The config has an invalid default for topics or groups.
    #[error("the config's defaults for topics and groups are invalid: {0}")]
    Defaults(Refusal),
    /// Raft has stopped after an error, mostly of the disk.
    #[error("this node can no longer store the metadata: {0}")]
    MetadataFault(String),
    /// Going on would harm the cluster. The text says what to do.
    #[error("{0}")]
    Refused(String),
    /// A service has failed that the broker can't run without.
    #[error("{0}")]
    Service(String),
    /// A log couldn't be closed, so the next start runs recovery.
    #[error("stopped, but not all logs are closed: {0}")]
    UncleanStop(Refusal),
    /// Another error of the operating system.
    #[error(transparent)]
    Io(#[from] io::Error),
}
