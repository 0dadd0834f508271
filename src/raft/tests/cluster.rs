//! Voters and observers in one process, with a network that can cut, delay, lose and repeat
//! messages. A killed node continues from a copy of its disk at that moment.

use std::assert_matches;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use futures_util::FutureExt;
use tempfile::TempDir;
use tokio::runtime;
use tokio::sync::{oneshot, watch};
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::{sleep, timeout};

use super::oracle::Oracle;
use super::{copy, create};
use crate::codec::decode;
use crate::rpc::{Envelope, Request};
use crate::{
    Leadership, Raft, RaftError, RaftReply, RaftRpc, RaftSettings, RaftTransport,
    RaftTransportError,
};
use klamm_engine::metadata::{MetadataCommand, MetadataImage};
use klamm_model::BrokerId;
use klamm_storage::fs::Random;
use klamm_storage::meta::MetaStore;

/// Limit for anything that must happen.
pub(super) const TIMEOUT: Duration = Duration::from_secs(20);
/// Limit for an answer to a message.
const CALL_TIMEOUT: Duration = Duration::from_millis(500);

/// A random number generator that tasks share.
pub(super) struct SharedRandom(Mutex<Random>);

impl SharedRandom {
    pub fn new(seed: u64) -> SharedRandom {
        SharedRandom(Mutex::new(Random::new(seed)))
    }

    pub fn below(&self, limit: u64) -> u64 {
        self.0.lock().unwrap().below(limit)
    }

    pub fn percent(&self, chance: u64) -> bool {
        self.below(100) < chance
    }
}

/// Which messages are affected, in percent.
#[derive(Clone, Copy, Default)]
pub(super) struct NetworkFaults {
    pub slow: u64,
    pub lost: u64,
    pub repeated: u64,
}

/// A node from one start to the next.
#[derive(Clone)]
pub(super) struct RunningNode {
    pub raft: Raft,
    /// False once it is killed. Its answers are ignored from then on, though it may still run for a
    /// while.
    pub is_alive: Arc<AtomicBool>,
}

/// The network between the nodes.
pub(super) struct Net {
    nodes: Mutex<BTreeMap<BrokerId, RunningNode>>,
    /// Messages from the first node to the second are lost.
    cuts: Mutex<BTreeSet<(BrokerId, BrokerId)>>,
    /// The first node's next request for the vote of the second is lost.
    lost_votes: Mutex<BTreeSet<(BrokerId, BrokerId)>>,
    faults: Mutex<NetworkFaults>,
    random: SharedRandom,
    runtime: runtime::Handle,
    pub messages: AtomicU64,
    /// How often a node has asked for a part of another's state.
    pub state_requests: AtomicU64,
    /// The second node has yet to learn that the first has ended.
    exits: watch::Sender<BTreeSet<(BrokerId, BrokerId)>>,
}

impl Net {
    fn is_open(&self, from: BrokerId, to: BrokerId) -> bool {
        !self.cuts.lock().unwrap().contains(&(from, to))
    }

    pub fn node(&self, id: BrokerId) -> Option<Raft> {
        self.running_node(id).map(|running_node| running_node.raft)
    }

    /// Tells some nodes that another has ended, which needn't be true.
    pub fn report_exit(&self, of: BrokerId, to: &[BrokerId]) {
        self.exits
            .send_modify(|exits| exits.extend(to.iter().map(|node| (of, *node))));
    }

    pub fn lose_next_vote(&self, candidate: BrokerId, voter: BrokerId) {
        self.lost_votes.lock().unwrap().insert((candidate, voter));
    }

    fn loses_vote(&self, from: BrokerId, to: BrokerId, rpc: &RaftRpc) -> bool {
        let is_vote = || {
            let envelope = decode::<Envelope>("a request", &rpc.0);
            envelope.is_ok_and(|it| matches!(it.message, Request::Vote(_)))
        };
        let mut lost = self.lost_votes.lock().unwrap();
        lost.contains(&(from, to)) && is_vote() && lost.remove(&(from, to))
    }

    pub fn running_node(&self, id: BrokerId) -> Option<RunningNode> {
        self.nodes.lock().unwrap().get(&id).cloned()
    }

    async fn delay(&self) {
        let slow = self.faults.lock().unwrap().slow;
        if self.random.percent(slow) {
            sleep(Duration::from_millis(self.random.below(400))).await;
        }
    }

    async fn deliver(&self, from: BrokerId, to: BrokerId, rpc: RaftRpc) -> Option<RaftReply> {
        self.delay().await;
        let NetworkFaults { lost, repeated, .. } = *self.faults.lock().unwrap();
        if !self.is_open(from, to) || self.random.percent(lost) || self.loses_vote(from, to, &rpc) {
            return None;
        }
        let running_node = self.running_node(to)?;
        let answer = running_node.raft.handle(from, rpc.clone()).await.ok();
        // Anything the node did after it was killed isn't in the copy of its disk.
        let answer = answer.filter(|_| running_node.is_alive.load(Ordering::SeqCst));
        if self.random.percent(repeated) {
            sleep(Duration::from_millis(self.random.below(800))).await;
            if self.is_open(from, to) {
                let _ = self.node(to)?.handle(from, rpc).await;
            }
        }
        self.delay().await;
        // The nodes may have been cut off meanwhile.
        answer.filter(|_| self.is_open(to, from) && !self.random.percent(lost))
    }
}

/// A node's connection to the network.
struct NodeTransport {
    id: BrokerId,
    is_alive: Arc<AtomicBool>,
    net: Arc<Net>,
    oracle: Arc<Oracle>,
}

#[async_trait]
impl RaftTransport for NodeTransport {
    async fn call(&self, voter: BrokerId, rpc: RaftRpc) -> Result<RaftReply, RaftTransportError> {
        self.net.messages.fetch_add(1, Ordering::Relaxed);
        let failed = |reason: &str| RaftTransportError {
            voter,
            reason: reason.into(),
        };
        if !self.is_alive.load(Ordering::SeqCst) {
            return Err(failed("the sender is dead"));
        }
        match decode::<Envelope>("a request", &rpc.0).map(|it| it.message) {
            Ok(Request::Append { request, .. }) => {
                self.oracle.observe_leader(self.id, request.term);
            }
            Ok(Request::State(_)) => {
                self.net.state_requests.fetch_add(1, Ordering::Relaxed);
            }
            _ => {}
        }
        let (answer, answered) = oneshot::channel();
        let (net, from) = (self.net.clone(), self.id);
        // The message arrives even if the sender has given up or was killed.
        self.net.runtime.spawn(async move {
            if let Some(reply) = net.deliver(from, voter, rpc).await {
                let _ = answer.send(reply);
            }
        });
        match timeout(CALL_TIMEOUT, answered).await {
            Ok(reply) => reply.map_err(|_| failed("lost")),
            Err(_) => Err(failed("no answer in time")),
        }
    }

    async fn await_exit(&self, voter: BrokerId) {
        let mut exits = self.net.exits.subscribe();
        let exit = (voter, self.id);
        exits.wait_for(|exits| exits.contains(&exit)).await.unwrap();
        self.net.exits.send_if_modified(|exits| exits.remove(&exit));
    }
}

pub(super) struct Cluster {
    pub net: Arc<Net>,
    /// For the nodes that start from now on.
    pub settings: RaftSettings,
    /// All voters, followed by the observers.
    nodes: Vec<BrokerId>,
    dirs: Mutex<BTreeMap<BrokerId, TempDir>>,
    watchers: Mutex<Vec<JoinHandle<()>>>,
    pub oracle: Arc<Oracle>,
}

impl Cluster {
    /// A cluster of stopped nodes. Each gets its own id in place of the one in `settings`.
    pub fn new(settings: RaftSettings, seed: u64) -> Cluster {
        Cluster::with_observers(settings, &[], seed)
    }

    /// A cluster that also has observers.
    pub fn with_observers(settings: RaftSettings, observers: &[i32], seed: u64) -> Cluster {
        let voters = settings.voters.iter().copied();
        let observers = observers.iter().copied().map(BrokerId);
        let nodes: Vec<BrokerId> = voters.chain(observers).collect();
        let dirs = nodes.iter().map(|id| (*id, TempDir::new().unwrap()));
        Cluster {
            dirs: Mutex::new(dirs.collect()),
            net: Arc::new(Net {
                nodes: Mutex::default(),
                cuts: Mutex::default(),
                lost_votes: Mutex::default(),
                faults: Mutex::default(),
                random: SharedRandom::new(seed),
                runtime: runtime::Handle::current(),
                messages: AtomicU64::new(0),
                state_requests: AtomicU64::new(0),
                exits: watch::Sender::default(),
            }),
            settings,
            nodes,
            watchers: Mutex::default(),
            oracle: Arc::default(),
        }
    }

    /// A cluster of running nodes.
    pub async fn started(settings: RaftSettings, seed: u64) -> Cluster {
        let cluster = Cluster::new(settings, seed);
        cluster.start_all().await;
        cluster
    }

    /// All voters and observers.
    pub fn nodes(&self) -> &[BrokerId] {
        &self.nodes
    }

    pub fn voters(&self) -> &[BrokerId] {
        &self.settings.voters
    }

    pub fn dir(&self, id: BrokerId) -> std::path::PathBuf {
        self.dirs.lock().unwrap()[&id].path().to_path_buf()
    }

    pub fn replace_dir(&self, id: BrokerId, dir: TempDir) {
        self.dirs.lock().unwrap().insert(id, dir);
    }

    pub fn running(&self) -> Vec<BrokerId> {
        self.net.nodes.lock().unwrap().keys().copied().collect()
    }

    pub fn node(&self, id: BrokerId) -> Raft {
        self.net.node(id).expect("it runs")
    }

    pub async fn start(&self, id: BrokerId) {
        self.try_start(id).await.unwrap();
    }

    pub async fn try_start(&self, id: BrokerId) -> Result<(), RaftError> {
        let dir = self.dir(id);
        let settings = RaftSettings {
            node: id,
            ..self.settings.clone()
        };
        let is_alive = Arc::new(AtomicBool::new(true));
        let wire = Arc::new(NodeTransport {
            id,
            is_alive: is_alive.clone(),
            net: self.net.clone(),
            oracle: self.oracle.clone(),
        });
        let started = spawn_blocking(move || Raft::start(settings, MetaStore::open(&dir)?, wire));
        let raft = started.await.unwrap()?;
        let watcher = watch_node(id, &raft, is_alive.clone(), self.oracle.clone());
        self.watchers.lock().unwrap().push(watcher);
        let running_node = RunningNode { raft, is_alive };
        self.net.nodes.lock().unwrap().insert(id, running_node);
        Ok(())
    }

    pub async fn start_all(&self) {
        for id in self.nodes.clone() {
            if self.net.node(id).is_none() {
                self.start(id).await;
            }
        }
    }

    /// Stops a node without warning. Its next start uses a copy of its disk from this moment.
    pub async fn kill(&self, id: BrokerId) {
        let Some(RunningNode { raft, is_alive }) = self.net.nodes.lock().unwrap().remove(&id)
        else {
            return;
        };
        is_alive.store(false, Ordering::SeqCst);
        let dir = self.dir(id);
        // Files change during the copy, which is harder than a crash.
        let copied = spawn_blocking(move || copy(&dir)).await.unwrap();
        let old = self.dirs.lock().unwrap().insert(id, copied);
        tokio::spawn(async move {
            raft.shutdown().await;
            drop(old);
        });
    }

    pub fn cut_off(&self, id: BrokerId) {
        for other in self.nodes.clone() {
            self.cut(id, other);
            self.cut(other, id);
        }
    }

    pub fn cut(&self, from: BrokerId, to: BrokerId) {
        self.net.cuts.lock().unwrap().insert((from, to));
    }

    /// Removes the cuts between two nodes.
    pub fn mend(&self, one: BrokerId, other: BrokerId) {
        let mut cuts = self.net.cuts.lock().unwrap();
        cuts.remove(&(one, other));
        cuts.remove(&(other, one));
    }

    pub fn heal(&self) {
        self.net.cuts.lock().unwrap().clear();
        self.set_network_faults(NetworkFaults::default());
    }

    pub fn set_network_faults(&self, faults: NetworkFaults) {
        *self.net.faults.lock().unwrap() = faults;
    }

    /// All nodes that consider themselves the leader, ordered by term.
    pub fn leaders(&self) -> Vec<BrokerId> {
        let nodes = self.net.nodes.lock().unwrap();
        let mut leaders: Vec<(u64, BrokerId)> = Vec::new();
        for (id, running_node) in nodes.iter() {
            if let Leadership::Leader { term } = *running_node.raft.leadership().borrow() {
                leaders.push((term, *id));
            }
        }
        leaders.sort_unstable();
        leaders.into_iter().map(|(_, id)| id).collect()
    }

    /// Waits until a node follows this leader, or none.
    pub async fn await_following(&self, id: BrokerId, leader: Option<BrokerId>) {
        let mut leadership = self.node(id).leadership();
        let follows = leadership.wait_for(|now| *now == Leadership::Follower { leader });
        let followed = timeout(TIMEOUT, follows).await;
        assert_matches!(followed, Ok(Ok(_)), "{id} doesn't follow {leader:?}");
    }

    /// Waits for a leader.
    pub async fn leader(&self) -> BrokerId {
        let found = async {
            loop {
                if let Some(leader) = self.leaders().pop() {
                    return leader;
                }
                self.any_leadership_changes().await;
            }
        };
        timeout(TIMEOUT, found)
            .await
            .unwrap_or_else(|_| panic!("nobody leads: {:#?}", self.describe()))
    }

    async fn any_leadership_changes(&self) {
        let nodes: Vec<RunningNode> = self.net.nodes.lock().unwrap().values().cloned().collect();
        let leads = nodes.into_iter().map(|running_node| {
            Box::pin(async move {
                let mut leadership = running_node.raft.leadership();
                let leads = |now: &Leadership| matches!(now, Leadership::Leader { .. });
                if leadership.wait_for(leads).await.is_err() {
                    std::future::pending::<()>().await;
                }
            })
        });
        let any = futures_util::future::select_all(leads);
        // Another node may be started meanwhile.
        let _ = timeout(Duration::from_millis(100), any).await;
    }

    /// Proposes again and again until it succeeds.
    pub async fn write(&self, commands: Vec<MetadataCommand>) -> Arc<MetadataImage> {
        let written = async {
            loop {
                let leader = self.leader().await;
                if let Some(raft) = self.net.node(leader)
                    && let Ok(image) = raft.propose(commands.clone()).await
                {
                    return image;
                }
                tokio::task::yield_now().await;
            }
        };
        timeout(TIMEOUT, written)
            .await
            .unwrap_or_else(|_| panic!("nothing can be written: {:#?}", self.describe()))
    }

    /// Waits until all nodes have the same image with everything that was acknowledged.
    pub async fn converge(&self) -> Arc<MetadataImage> {
        self.heal();
        self.start_all().await;
        let marker = 1_000_000 + self.net.messages.fetch_add(1, Ordering::Relaxed);
        let image = self.write(vec![create(marker.into())]).await;
        for id in self.nodes.clone() {
            let mut images = self.node(id).image();
            let there = images.wait_for(|now| now.version() >= image.version());
            let there = timeout(TIMEOUT, there).await;
            let now = there
                .unwrap_or_else(|_| panic!("{id} doesn't catch up: {:#?}", self.describe()))
                .unwrap()
                .clone();
            self.oracle.observe(id, &now);
        }
        self.oracle.check();
        image
    }

    /// The state of each node, for error messages.
    fn describe(&self) -> Vec<String> {
        let nodes = self.net.nodes.lock().unwrap();
        let describe = |(id, running_node): (&BrokerId, &RunningNode)| {
            let (leadership, image) = (running_node.raft.leadership(), running_node.raft.image());
            let fault = running_node.raft.fault().now_or_never();
            let (leadership, version) = (*leadership.borrow(), image.borrow().version());
            let voters = running_node.raft.voters().borrow().clone();
            let voters = voters.map(|voters| Vec::from_iter(voters.keys().map(|id| id.0)));
            format!("{id}: {leadership:?}, version {version}, voters {voters:?}, fault {fault:?}")
        };
        nodes.iter().map(describe).collect()
    }

    pub async fn stop(&self) {
        let nodes = std::mem::take(&mut *self.net.nodes.lock().unwrap());
        for running_node in nodes.into_values() {
            running_node.raft.shutdown().await;
        }
        for watcher in self.watchers.lock().unwrap().drain(..) {
            watcher.abort();
        }
    }
}

/// Shows the oracle a node's images and terms, until it is killed.
fn watch_node(
    id: BrokerId,
    raft: &Raft,
    is_alive: Arc<AtomicBool>,
    oracle: Arc<Oracle>,
) -> JoinHandle<()> {
    let (mut images, mut leadership) = (raft.image(), raft.leadership());
    tokio::spawn(async move {
        loop {
            tokio::select! {
                Ok(()) = images.changed() => {}
                Ok(()) = leadership.changed() => {}
                else => return,
            }
            let (image, now) = (images.borrow().clone(), *leadership.borrow());
            // A single voter continues to commit, but not to the disk that it restarts with.
            if !is_alive.load(Ordering::SeqCst) {
                return;
            }
            oracle.observe(id, &image);
            if let Leadership::Leader { term } = now {
                oracle.observe_leader(id, term);
            }
        }
    })
}

pub(super) fn three_voters() -> RaftSettings {
    voters(3)
}

pub(super) fn voters(count: i32) -> RaftSettings {
    let voters: Vec<BrokerId> = (1..=count).map(BrokerId).collect();
    RaftSettings::new(voters[0], voters)
}
