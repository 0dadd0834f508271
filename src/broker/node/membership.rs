//! How a node joins and leaves its cluster: the copy of the metadata, the cluster's ID, and the state of its registration.

use std::collections::BTreeSet;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use bytes::Bytes;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::NodeError;
use super::links::Links;
use super::settings::founders;
use super::versions::Versions;
use klamm_actors::controller::ControllerHandle;
use klamm_actors::peer::{PeerIdentity, PeerService, RaftLinks};
use klamm_actors::service::{OnFailure, Services};
use klamm_config::{self as config, Config};
use klamm_engine::metadata::change::Change;
use klamm_engine::metadata::register_broker::{LOST_LOGS_MAX, PreviousRun, bootstrap_cluster};
use klamm_engine::metadata::{BrokerEpoch, MetadataImage};
use klamm_model::{BrokerId, ClusterId, Collect, Incarnation, PartitionId};
use klamm_protocol::Segments;
use klamm_protocol::peer::{CallError, CallErrorCode, Kind};
use klamm_raft::{Leadership, NoPeers, ProposeError, Raft, RaftRpc, RaftSettings, RaftTransport};
use klamm_storage::data_dir::{DataDir, Identity, Registration};

/// The timeout for each step of the start that needs other nodes.
pub const JOIN_TIMEOUT: Duration = Duration::from_secs(60);

/// How long the start waits until the broker is unfenced.
const UNFENCE_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a stopping broker waits until other brokers lead its partitions.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(3);

/// The quorum counts as lost after this many election timeouts without a leader.
const ELECTIONS_BEFORE_QUORUM_LOSS: u64 = 5;

/// Starts Raft. Without links, it can only be a single voter. `known` are other nodes of the cluster that this one
/// already belongs to. If there are any, it founds no cluster, and a damaged copy of the metadata is replaced by theirs.
pub fn start_raft(
    config: &Config,
    versions: &Versions,
    data_dir: &DataDir,
    links: Option<&Links>,
    known: Vec<BrokerId>,
) -> Result<Raft, NodeError> {
    let (node, founders) = (config.node.id, founders(config));
    let configured = config.cluster.nodes.0.iter().map(|node| node.id);
    let seeds = configured.chain(known.iter().copied()).collect_set();
    let voters = match founders == [node] && !known.is_empty() {
        true => known,
        false => founders,
    };
    let settings = RaftSettings {
        heartbeat: Duration::from_millis(config.metadata.heartbeat_ms),
        election_timeout_min: Duration::from_millis(config.metadata.election_timeout_min_ms),
        election_timeout_max: Duration::from_millis(config.metadata.election_timeout_max_ms),
        snapshot_every_bytes: config.metadata.snapshot_every_bytes,
        metadata_version_max: versions.metadata_max,
        seeds: seeds.into_iter().collect(),
        ..RaftSettings::new(node, voters)
    };
    let transport: Arc<dyn RaftTransport> = match links {
        // After this time the next request is sent anyway.
        Some(links) => Arc::new(RaftLinks::new(
            links.peers.clone(),
            settings.election_timeout_min,
        )),
        None => Arc::new(NoPeers),
    };
    let start = || {
        Raft::start(
            settings.clone(),
            data_dir.open_metadata()?,
            transport.clone(),
        )
    };
    match start() {
        Err(error) if error.is_damage() && settings.voters != [node] => {
            let aside = data_dir.quarantine_metadata()?;
            log::error!("{error}. The damaged copy is now in {}", aside.display());
            Ok(start()?)
        }
        started => Ok(started?),
    }
}

/// Starts to answer the Raft requests of other nodes.
pub fn serve_raft(raft: &Raft, links: &Links) {
    links
        .handlers
        .serve(Kind::RAFT, Arc::new(RaftService(raft.clone())));
}

/// Whether the metadata names other nodes than this one.
pub fn has_other_nodes(raft: &Raft, node: BrokerId) -> bool {
    let has_other_voters =
        (raft.voters().borrow().iter()).any(|voters| voters.keys().any(|id| *id != node));
    has_other_voters
        || raft
            .image()
            .borrow()
            .brokers()
            .any(|broker| broker.id != node)
}

/// Returns when the voters have a leader.
pub async fn await_leader(raft: &Raft) -> Result<(), NodeError> {
    let mut leadership = raft.leadership();
    let led = async {
        let known = leadership.wait_for(|now| *now != Leadership::Follower { leader: None });
        match timeout_at(Instant::now() + JOIN_TIMEOUT, known).await {
            Ok(Ok(_)) => Ok(()),
            _ => Err(NodeError::NoLeader),
        }
    };
    unless_faulty(raft, led).await
}

/// Writes the file from which `kafka-metadata-quorum.sh add-controller` reads the id of this node's copy of the metadata.
/// Nothing else needs it.
pub fn write_directory_id(raft: &Raft, data_dir: &DataDir) {
    let Some((
        directory,
        Identity {
            node_id,
            cluster_id,
        },
    )) = raft.directory().zip(data_dir.identity())
    else {
        return;
    };
    let directory = BASE64_URL_SAFE_NO_PAD.encode(directory.0);
    let text = format!(
        "version=1\ncluster.id={cluster_id}\nnode.id={node_id}\ndirectory.id={directory}\n"
    );
    let path = data_dir.metadata_dir().join("meta.properties");
    if let Err(error) = std::fs::write(&path, text) {
        log::debug!("can't write {}: {error}", path.display());
    }
}

/// Whether this node reaches a majority of the voters. An election doesn't change that.
pub fn watch_quorum(raft: &Raft, config: &Config, services: &Services) -> watch::Receiver<bool> {
    let patience = ELECTIONS_BEFORE_QUORUM_LOSS * config.metadata.election_timeout_max_ms;
    let (has_quorum, receiver) = watch::channel(true);
    let mut leadership = raft.leadership();
    let is_led = |now: &Leadership| *now != Leadership::Follower { leader: None };
    services.start("quorum_watch", OnFailure::Restart, async move || {
        // The waits fail if Raft has stopped.
        while leadership.wait_for(|now| !is_led(now)).await.is_ok() {
            let elected = timeout(Duration::from_millis(patience), leadership.wait_for(is_led));
            has_quorum.send_replace(elected.await.is_ok());
            if leadership.wait_for(is_led).await.is_err() {
                return;
            }
            has_quorum.send_replace(true);
        }
    });
    receiver
}

/// Waits for a step of the start, but fails if Raft stops in the meantime.
pub async fn unless_faulty<T>(
    raft: &Raft,
    waiting: impl Future<Output = Result<T, NodeError>>,
) -> Result<T, NodeError> {
    tokio::select! {
        biased;
        fault = raft.fault() => Err(NodeError::MetadataFault(fault)),
        done = waiting => done,
    }
}

/// Answers the Raft requests of other nodes.
struct RaftService(Raft);

#[async_trait]
impl PeerService for RaftService {
    async fn call(&self, from: PeerIdentity, body: Bytes) -> Result<Segments, CallError> {
        let answer = self.0.handle(from.node, RaftRpc(body)).await;
        let failed = |error| CallError::new(CallErrorCode::Failed, format!("{error}"));
        Ok(answer.map_err(failed)?.0.into())
    }
}

/// Returns the cluster's ID. The leader of the metadata generates it at the cluster's first start. At each later start
/// it is compared with the ID in the data directory, so that a directory can't change to another cluster.
pub async fn join_cluster(
    raft: &Raft,
    versions: &Versions,
    data_dir: &mut DataDir,
    node_id: BrokerId,
    links: Option<&Links>,
) -> Result<ClusterId, NodeError> {
    let deadline = Instant::now() + JOIN_TIMEOUT;
    let (mut images, mut leadership) = (raft.image(), raft.leadership());
    let cluster_id = loop {
        let leads = matches!(*leadership.borrow_and_update(), Leadership::Leader { .. });
        let image = images.borrow_and_update().clone();
        if let Some(known) = image.cluster_id() {
            break known.clone();
        }
        if leads {
            bootstrap(raft, versions, data_dir, &image).await?;
            continue;
        }
        let news = async {
            tokio::select! {
                _ = images.changed() => {}
                _ = leadership.changed() => {}
            }
        };
        if timeout_at(deadline, news).await.is_err() {
            return Err(NodeError::NoCluster);
        }
    };
    if let Some(branch) = links.and_then(Links::branch_of_peers) {
        data_dir.set_branch(&branch)?;
    }
    data_dir.claim(&Identity {
        node_id,
        cluster_id: cluster_id.clone(),
    })?;
    if let Some(links) = links {
        links.join(data_dir);
    }
    Ok(cluster_id)
}

/// Writes the cluster's ID to the metadata. The data directory gets it afterwards: if the process ends in between, the
/// next start can join the cluster. In the other order the metadata would seem to be lost.
async fn bootstrap(
    raft: &Raft,
    versions: &Versions,
    data_dir: &DataDir,
    image: &MetadataImage,
) -> Result<(), NodeError> {
    if let Some(identity) = data_dir.identity() {
        return Err(NodeError::MetadataLost {
            cluster_id: identity.cluster_id.clone(),
        });
    }
    let cluster_id = ClusterId(uuid::Uuid::new_v4().simple().to_string());
    let commands = bootstrap_cluster(image, cluster_id, versions.metadata_max);
    match raft.propose(commands).await {
        // Another node is the leader now, and generates the ID.
        Ok(_) | Err(ProposeError::NotLeader { .. } | ProposeError::Unknown) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

/// The state in which the previous run has left the data directory, and the logs that are missing. Must be called
/// before [`join_cluster`], which changes the directory.
pub fn previous_run(
    data_dir: &DataDir,
    config: &Config,
    lost: BTreeSet<PartitionId>,
) -> (PreviousRun, BTreeSet<PartitionId>) {
    for id in &lost {
        let dir = data_dir.log_dir(id);
        log::warn!("the log {} is missing", dir.display());
    }
    match (previous_run_of_all(data_dir, config), lost.len()) {
        (PreviousRun::Kept(epoch), LOST_LOGS_MAX..) => {
            (PreviousRun::Unclean(epoch), BTreeSet::new())
        }
        (PreviousRun::Kept(epoch), _) => (PreviousRun::Kept(epoch), lost),
        (previous_run, _) => (previous_run, BTreeSet::new()),
    }
}

/// Ignores missing logs.
fn previous_run_of_all(data_dir: &DataDir, config: &Config) -> PreviousRun {
    let has_kept_all = |last: Registration| {
        data_dir.closed_by().is_some() || last.is_durable.unwrap_or(syncs(config))
    };
    let has_logs = || data_dir.known_logs().is_ok_and(|logs| !logs.is_empty());
    match (data_dir.registration(), data_dir.identity()) {
        (Some(last), _) if has_kept_all(last) => PreviousRun::Kept(BrokerEpoch(last.broker_epoch)),
        (Some(last), _) => PreviousRun::Unclean(BrokerEpoch(last.broker_epoch)),
        // An earlier version saved no registration.
        (None, Some(_)) if has_logs() => PreviousRun::Unclean(BrokerEpoch(-1)),
        // Perhaps the first start with this disk ended before the controller learned that the disk is new.
        (None, _) => PreviousRun::Unknown,
    }
}

/// Whether records are synced before they are acknowledged.
fn syncs(config: &Config) -> bool {
    config.log.flush == config::FlushPolicy::Synced
}

/// Waits until the active controller has unfenced this run of the broker, and saves its registration. After a timeout
/// the start continues, since the controller may reach the broker later. Returns the saved broker epoch.
pub async fn await_unfenced(
    raft: &Raft,
    data_dir: &DataDir,
    config: &Config,
    incarnation: Incarnation,
) -> Result<BrokerEpoch, NodeError> {
    let (node, mut images) = (config.node.id, raft.image());
    let is_unfenced = |image: &Arc<MetadataImage>| {
        image.has_registered(node, incarnation) && image.is_active(node)
    };
    let unfenced = images.wait_for(is_unfenced);
    if timeout_at(Instant::now() + UNFENCE_TIMEOUT, unfenced)
        .await
        .is_err()
    {
        log::warn!("the active controller can't reach this broker yet: it is fenced");
    }
    let epoch = current_epoch(raft, node).unwrap_or(BrokerEpoch(-1));
    data_dir.save_registration(epoch.0, syncs(config))?;
    Ok(epoch)
}

/// Moves the leaderships of this broker to others before it stops: Kafka's controlled shutdown. Partitions without
/// another replica in sync lose their leader.
pub async fn leave(
    controller: &ControllerHandle,
    raft: &Raft,
    node: BrokerId,
    heartbeat: Duration,
) {
    let Some(epoch) = current_epoch(raft, node) else {
        return;
    };
    let leaving = async {
        let change = Change::ControlledShutdown {
            broker: node,
            epoch,
        };
        if let Err(refusal) = controller.change_one(change).await {
            return log::warn!("other brokers can't take over this broker's partitions: {refusal}");
        }
        let mut images = raft.image();
        let leads_nothing = |image: &Arc<MetadataImage>| {
            let mut here = image.partitions_on(node);
            here.all(|(_, _, partition)| partition.leader != node)
        };
        // Fails if Raft has stopped.
        let _ = images.wait_for(leads_nothing).await;
        // If this node is the Raft leader, the others learn from its next heartbeat that the change is committed.
        // Otherwise they would have to wait for the next leader.
        sleep(2 * heartbeat).await;
    };
    if timeout_at(Instant::now() + LEAVE_TIMEOUT, leaving)
        .await
        .is_err()
    {
        log::warn!("this broker is stopping while it still leads some partitions");
    }
}

fn current_epoch(raft: &Raft, node: BrokerId) -> Option<BrokerEpoch> {
    raft.image()
        .borrow()
        .broker(node)
        .map(|broker| broker.epoch)
}

#[cfg(test)]
mod tests {
    use super::*;
    use klamm_storage::fs::RealFs;

    #[test]
    fn a_disk_is_new_until_a_start_has_registered_with_it() {
        let dir = tempfile::tempdir().unwrap();
        let open = || DataDir::open(Arc::new(RealFs), dir.path()).unwrap();
        let identity = Identity {
            node_id: BrokerId(1),
            cluster_id: ClusterId("c".into()),
        };
        open().claim(&identity).unwrap();
        let previous = previous_run_of_all(&open(), &Config::default());
        assert_eq!(previous, PreviousRun::Unknown);
    }

    #[test]
    fn a_crashed_run_is_judged_by_its_own_flush_policy() {
        let dir = tempfile::tempdir().unwrap();
        let open = || DataDir::open(Arc::new(RealFs), dir.path()).unwrap();
        let mut config = Config::default();
        let epoch = BrokerEpoch(7);

        open().save_registration(epoch.0, false).unwrap();
        config.log.flush = config::FlushPolicy::Synced;
        assert_eq!(
            previous_run_of_all(&open(), &config),
            PreviousRun::Unclean(epoch)
        );

        open().save_registration(epoch.0, true).unwrap();
        config.log.flush = config::FlushPolicy::Os;
        assert_eq!(
            previous_run_of_all(&open(), &config),
            PreviousRun::Kept(epoch)
        );
    }
}
