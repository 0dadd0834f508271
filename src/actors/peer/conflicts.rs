//! [`Conflicts`]: what the handshakes reveal of mistakes, such as two processes with one node id.

use std::collections::BTreeMap;
use std::sync::Mutex;

use tokio::sync::watch;

use klamm_model::{BrokerId, ClusterId, Incarnation, lock};
use klamm_protocol::peer::{Refusal, RefusalCode};

/// After the handshake, this refusal means that another process has the node's id, and that this one must give up.
pub(super) const DUPLICATE: RefusalCode = RefusalCode::UnknownNode;

/// A peer has dialled this node as a member of a cluster that it isn't in. **The peer isn't authenticated.**
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claim {
    /// The peer.
    pub node: BrokerId,
    /// Its cluster.
    pub cluster_id: ClusterId,
}

/// Shared by all links of a node.
#[derive(Default)]
pub struct Conflicts {
    pub(super) claim: watch::Sender<Option<Claim>>,
    pub(super) duplicate: watch::Sender<Option<String>>,
    cluster_of_peers: Mutex<Option<ClusterId>>,
    registered: Mutex<BTreeMap<BrokerId, Incarnation>>,
}

impl Conflicts {
    /// The latest claim.
    pub fn claim(&self) -> watch::Receiver<Option<Claim>> {
        self.claim.subscribe()
    }

    /// An authenticated peer's report that another process runs as this node.
    pub fn duplicate(&self) -> watch::Receiver<Option<String>> {
        self.duplicate.subscribe()
    }

    /// The cluster of the first authenticated peer that had one while this node had none.
    pub fn cluster_of_peers(&self) -> Option<ClusterId> {
        lock(&self.cluster_of_peers).clone()
    }

    /// Sets the processes that keep their node ids for as long as they answer.
    pub fn set_registered(&self, registered: BTreeMap<BrokerId, Incarnation>) {
        *lock(&self.registered) = registered;
    }

    pub(super) fn is_registered(&self, node: BrokerId, incarnation: Incarnation) -> bool {
        lock(&self.registered).get(&node) == Some(&incarnation)
    }

    /// Keeps a node without a cluster from talking to two of them.
    pub(super) fn check_first_cluster(&self, theirs: &ClusterId) -> Result<(), Refusal> {
        match lock(&self.cluster_of_peers).get_or_insert_with(|| theirs.clone()) {
            first if first == theirs => Ok(()),
            first => Err(Refusal::new(
                RefusalCode::ForeignCluster,
                format!(
                    "the new node is joining cluster {first}, but its peer belongs to cluster {theirs}"
                ),
            )),
        }
    }
}
