//! Stops a node that would harm its cluster: one that founds a second cluster, has the id of another process, or belongs
//! to a copy of the cluster (`docs/internals/adr/0056-damaged-metadata.md`).
//!
//! A supervisor would start it again until the evidence is gone. So the reason is left in a file, which refuses further
//! starts with the same settings.

use std::future::pending;
use std::path::PathBuf;
use std::time::Duration;
use std::{fs, io};

use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::NodeError;
use super::addresses::{Addresses, in_metadata};
use super::links::Links;
use super::membership::{JOIN_TIMEOUT, has_other_nodes};
use klamm_actors::peer::{Claim, Peers, REDIAL_INTERVAL_MAX};
use klamm_actors::service::{OnFailure, Services};
use klamm_config::Config;
use klamm_model::{BrokerId, Incarnation};
use klamm_raft::Raft;
use klamm_storage::fs::{RealFs, replace_file};

const REFUSAL_FILE: &str = "start-refused";
/// Stored instead of the settings if changing them wouldn't help.
const ANY_SETTINGS: &str = "any settings";

/// How long a node listens for former peers before it founds a cluster.
const FOUNDING_DELAY: Duration = REDIAL_INTERVAL_MAX.saturating_add(Duration::from_millis(25));
/// How long a peer that has dialled this node gets to authenticate.
const AUTHENTICATION_TIMEOUT: Duration = Duration::from_secs(2);
/// A new cluster is established at this age, if it has topics. Earlier builds dial less often.
const PROBATION: Duration = Duration::from_secs(2);
/// The same without topics.
const PROBATION_WITHOUT_TOPICS: Duration = Duration::from_secs(60);
/// How long a node at a new address waits for one that hasn't moved. Seeds are dialled there only after some time.
const MOVE_TIMEOUT: Duration = Duration::from_secs(15);
/// The same once it has met another node that has moved.
const JOINT_MOVE_TIMEOUT: Duration = Duration::from_secs(2);

const RELOCATE: &str = "If this is a copy of a cluster, or all its nodes have moved, run 'klamm cluster relocate' on \
                        each of them";

/// Watches one run of a node. Clones share the verdict.
#[derive(Clone)]
pub struct AccidentGuard {
    node: BrokerId,
    file: PathBuf,
    /// The settings that decide which cluster the node joins, and as whom.
    settings: String,
    verdict: watch::Sender<Option<String>>,
}

impl AccidentGuard {
    pub fn new(config: &Config) -> AccidentGuard {
        let (host, port) = config.peer_address(config.listeners.peer.bind.address.port());
        let (node, nodes) = (config.node.id, String::from(config.cluster.nodes.clone()));
        AccidentGuard {
            node,
            file: config.node.data_dir.join(REFUSAL_FILE),
            settings: format!("node {node} at {host}:{port} with cluster.nodes = {nodes:?}"),
            verdict: watch::Sender::new(None),
        }
    }

    /// Fails if an earlier run was refused for a reason that still holds.
    pub fn check_earlier_runs(&self) -> Result<(), NodeError> {
        // If the directory can't be read, opening it says so.
        let text = fs::read_to_string(&self.file).unwrap_or_default();
        match text.split_once('\n') {
            Some((settings, reason)) if settings == self.settings || settings == ANY_SETTINGS => {
                Err(NodeError::Refused(reason.trim_end().to_owned()))
            }
            Some(_) => Ok(self.forget_earlier_runs()?),
            None => Ok(()),
        }
    }

    pub fn forget_earlier_runs(&self) -> io::Result<()> {
        match fs::remove_file(&self.file) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed,
        }
    }

    /// Returns when the node must stop.
    pub async fn verdict(&self) -> NodeError {
        NodeError::Refused(some(self.verdict.subscribe()).await)
    }

    pub fn has_verdict(&self) -> bool {
        self.verdict.borrow().is_some()
    }

    /// Stops this run, and later ones with these settings.
    fn refuse(&self, settings: &str, reason: &str) -> NodeError {
        let file = self.file.display();
        let reason = format!("{reason}. To try again without a change, delete {file}");
        let text = format!("{settings}\n{reason}\n");
        if let Err(error) = replace_file(&RealFs, &self.file, text.as_bytes()) {
            log::error!("can't write {file}: {error}");
        }
        self.verdict.send_replace(Some(reason.clone()));
        NodeError::Refused(reason)
    }

    /// For an empty node that would found a cluster by itself. Returns the nodes of the cluster that it belongs to
    /// instead, if there is one.
    pub async fn find_former_peers(
        &self,
        config: &Config,
        peers: &Peers,
    ) -> Result<Vec<BrokerId>, NodeError> {
        let (conflicts, mut announced) = (peers.conflicts(), peers.announced());
        if config.cluster.is_pair() {
            log::info!("this node has no metadata yet: waiting for the other one in cluster.nodes");
            let connected = timeout(JOIN_TIMEOUT, announced.wait_for(|it| !it.is_empty()));
            drop(connected.await.map_err(|_| NodeError::NoCluster)?);
        } else if config.listeners.peer.bind.address.port() == 0 {
            return Ok(Vec::new());
        }
        let Ok(claim) = timeout(FOUNDING_DELAY, some(conflicts.claim())).await else {
            return Ok(Vec::new());
        };
        let is_proved =
            |nodes: &Addresses| !nodes.is_empty() && conflicts.cluster_of_peers().is_some();
        let Ok(Ok(nodes)) = timeout(AUTHENTICATION_TIMEOUT, announced.wait_for(is_proved)).await
        else {
            return Err(self.refuse(&self.settings, &self.lost_disk(&claim)));
        };
        log::warn!(
            "this node's disk is empty, but node {} knows it: joining that node's cluster",
            claim.node
        );
        Ok(nodes.keys().copied().collect())
    }

    fn lost_disk(&self, Claim { node, cluster_id }: &Claim) -> String {
        format!(
            "node {node} expects node {} of cluster {cluster_id} at this address, so this node seems to have lost its \
             disk. Start it with that disk. If that is gone, start it with an empty data directory, the other nodes in \
             cluster.nodes, and their cluster.secret",
            self.node
        )
    }

    /// Stops a node that has just founded a cluster when its former peers turn up late. They can't authenticate, so an
    /// established node only logs them.
    pub fn watch_new_cluster(&self, peers: &Peers, raft: &Raft, services: &Services) {
        let (guard, raft, founded) = (self.clone(), raft.clone(), Instant::now());
        let mut claims = peers.conflicts().claim();
        services.start("former_peers", OnFailure::Restart, async move || {
            let own = raft.image().borrow().cluster_id().cloned();
            let is_foreign = |it: &Claim| Some(&it.cluster_id) != own.as_ref();
            let claim = claims
                .wait_for(|it| it.as_ref().is_some_and(is_foreign))
                .await;
            let Ok(Some(claim)) = claim.map(|it| it.clone()) else {
                return;
            };
            let probation = match raft.image().borrow().topic_count() {
                0 => PROBATION_WITHOUT_TOPICS,
                _ => PROBATION,
            };
            let reason = format!(
                "this node has founded a new cluster, but {}",
                guard.lost_disk(&claim)
            );
            if founded.elapsed() < probation && !has_other_nodes(&raft, guard.node) {
                guard.refuse(ANY_SETTINGS, &reason);
            } else {
                log::error!("{reason}");
            }
            pending().await
        });
    }

    /// Stops this process when another one runs as this node, or has replaced its registration.
    pub fn watch_node_id(
        &self,
        peers: &Peers,
        raft: &Raft,
        incarnation: Incarnation,
        services: &Services,
    ) {
        let (guard, node) = (self.clone(), self.node);
        let (duplicate, mut images) = (peers.conflicts().duplicate(), raft.image());
        services.start("node_id_watch", OnFailure::Restart, async move || {
            let replaced = async {
                drop(
                    images
                        .wait_for(|it| it.has_registered(node, incarnation))
                        .await
                        .ok()?,
                );
                let image = images.wait_for(|it| {
                    it.broker(node).is_some() && !it.has_registered(node, incarnation)
                });
                let address = image
                    .await
                    .ok()?
                    .broker(node)?
                    .peer_address()
                    .unwrap_or_default();
                Some(format!(
                    "another process has registered as node {node}, at {address}"
                ))
            };
            let reason = tokio::select! {
                reason = some(duplicate.clone()) => format!("{reason}. {RELOCATE}"),
                Some(reason) = replaced => reason,
            };
            guard.refuse(&guard.settings, &reason);
            pending::<()>().await
        });
    }

    /// Returns at once unless this node's address has changed. Then it needs a node that hasn't moved. Otherwise all of
    /// them may be copies, which would change the metadata and then pass that on to the originals.
    pub async fn check_move(
        &self,
        config: &Config,
        links: &Links,
        raft: &Raft,
    ) -> Result<(), NodeError> {
        let mut before = links.saved.nodes.clone();
        before.extend(in_metadata(
            &raft.image().borrow(),
            raft.voters().borrow().as_deref(),
        ));
        before.extend(links.saved.relocated.clone());
        let now = links.endpoint.address();
        let Some(former) = before.get(&self.node).filter(|it| **it != now) else {
            return Ok(());
        };
        // Such a node never dials a stored address.
        if before.len() == 1 || before.keys().all(|id| config.cluster.node(*id).is_some()) {
            return Ok(());
        }
        log::info!(
            "this node has moved from {former} to {now}: waiting for a node that hasn't moved"
        );
        let mut announced = links.peers.announced();
        drop(timeout(MOVE_TIMEOUT, announced.wait_for(|it| !it.is_empty())).await);
        let has_unmoved =
            |nodes: &Addresses| nodes.iter().any(|(id, at)| before.get(id) == Some(at));
        if timeout(JOINT_MOVE_TIMEOUT, announced.wait_for(has_unmoved))
            .await
            .is_ok()
        {
            return Ok(());
        }
        let reason = format!(
            "this node has moved from {former} to {now}, and no other node runs at its former address. {RELOCATE}. \
             To move only this node, start the others first"
        );
        Err(self.refuse(&self.settings, &reason))
    }
}

/// Waits for a value.
async fn some<T: Clone>(mut values: watch::Receiver<Option<T>>) -> T {
    match values.wait_for(Option::is_some).await.map(|it| it.clone()) {
        Ok(Some(value)) => value,
        _ => pending().await,
    }
}
