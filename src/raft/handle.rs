//! The handle of a running Raft: start, propose, stop.
//!
//! Raft runs on a thread and a runtime of its own. So a busy data plane can't delay its heartbeats,
//! and async-raft's tasks delay nothing else.

use std::collections::HashSet;
use std::future::Future;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;
use std::{io, thread};

use async_raft::NodeId;
use bytes::Bytes;
use tokio::runtime;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::sleep;

use super::codec::{Applied, LogBatch, encode};
use super::directory::{Directory, Role};
use super::network::{Network, PeerClient};
use super::proposer::{Answer, ChangeKind, PROPOSAL_BYTES_MAX, QUEUED_MAX, QueuedProposal};
use super::quorum::{Quorum, QuorumView};
use super::roles::Node;
use super::rollback::check_sole_voter;
use super::rpc::{broker_id, node_id, other_seeds, voters};
use super::server::{INCOMING_MAX, IncomingRpc};
use super::storage::{Storage, TREE};
use super::transport::RaftTransport;
use super::voter::core_config;
use super::{Leadership, ProposeError, RaftError, RaftSettings};
use klamm_engine::metadata::voters::Voters;
use klamm_engine::metadata::{MetadataCommand, MetadataImage};
use klamm_model::{BrokerId, DirectoryId};
use klamm_storage::meta::MetaStore;

pub(super) type Core = async_raft::Raft<LogBatch, Applied, Network, Storage>;

/// Threads for disk access: one for the log, one for snapshots.
const BLOCKING_THREADS_MAX: usize = 2;
/// After this time the outcome of a change of the voters counts as unknown. It takes one election.
const VOTER_CHANGE_TIMEOUT: Duration = Duration::from_secs(5);

/// A message from another node, encoded.
#[derive(Clone, Debug)]
pub struct RaftRpc(pub Bytes);

/// The encoded answer to a [`RaftRpc`].
#[derive(Clone, Debug)]
pub struct RaftReply(pub Bytes);

/// A running Raft. Clones share it. It stops on [`Raft::shutdown`], or when the last clone is
/// dropped.
#[derive(Clone, Debug)]
pub struct Raft {
    proposals: mpsc::Sender<QueuedProposal>,
    rpcs: mpsc::Sender<IncomingRpc>,
    leadership: watch::Receiver<Leadership>,
    images: watch::Receiver<Arc<MetadataImage>>,
    voters: watch::Receiver<Option<Arc<Voters>>>,
    fault: watch::Receiver<Option<String>>,
    stop: watch::Sender<Stop>,
    stopped: watch::Receiver<Stop>,
    view: QuorumView,
}

/// The ends of the handle's channels that the node's tasks use.
pub(super) struct Channels {
    pub proposals: mpsc::Receiver<QueuedProposal>,
    pub rpcs: mpsc::Receiver<IncomingRpc>,
    pub leadership: watch::Sender<Leadership>,
    pub stopping: watch::Receiver<Stop>,
}

/// Whether Raft should stop, or has stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stop {
    NotYet,
    Now,
}

/// Returns when Raft should stop.
pub(super) async fn stop_requested(mut stopping: watch::Receiver<Stop>) {
    // An error means that the last handle was dropped.
    let _ = stopping.wait_for(|stop| *stop == Stop::Now).await;
}

impl Raft {
    /// Reads the metadata from disk and starts Raft, as a voter or as an observer. The image is
    /// available at once, as far as it is known to be committed. Proposals are accepted once this
    /// node leads.
    pub fn start(
        settings: RaftSettings,
        store: MetaStore,
        transport: Arc<dyn RaftTransport>,
    ) -> Result<Raft, RaftError> {
        let voters: HashSet<NodeId> = voters(&settings)?.into_iter().collect();
        let id = node_id(settings.node)?;
        let role = match (
            voters.contains(&id),
            voters.len(),
            other_seeds(&settings).count(),
        ) {
            (true, 1, 0) => Role::Alone,
            (true, ..) => Role::Founder,
            (false, ..) => Role::Observer,
        };
        core_config(&settings)?;
        let (directory, storage) = read(&store, &settings, &voters, role)?;
        drop(store);
        let view = QuorumView {
            node: settings.node,
            followers: Arc::default(),
            observers: Arc::default(),
            storage: Arc::downgrade(&storage),
            directory: Arc::downgrade(&directory),
        };
        let client = Arc::new(PeerClient {
            id,
            directory,
            transport,
            storage: storage.clone(),
        });
        check_sole_voter(&client)?;
        let (raft, channels, has_stopped) = Raft::new(view.clone(), &storage);
        let stopping = channels.stopping.clone();
        let node = Node {
            settings,
            client,
            view,
            channels,
        };
        spawn_thread(storage, node.run(), stopping, has_stopped)?;
        Ok(raft)
    }

    /// A handle, the other ends of its channels, and the sender that reports the end of the thread.
    fn new(view: QuorumView, storage: &Storage) -> (Raft, Channels, watch::Sender<Stop>) {
        let (proposals, queued) = mpsc::channel(QUEUED_MAX);
        let (rpcs, incoming) = mpsc::channel(INCOMING_MAX);
        let (leadership_sender, leadership) = watch::channel(Leadership::Follower { leader: None });
        let (stop, stopping) = watch::channel(Stop::NotYet);
        let (has_stopped, stopped) = watch::channel(Stop::NotYet);
        let raft = Raft {
            proposals,
            rpcs,
            leadership,
            images: storage.state().images(),
            voters: storage.voters(),
            fault: storage.fault(),
            stop,
            stopped,
            view,
        };
        let channels = Channels {
            proposals: queued,
            rpcs: incoming,
            leadership: leadership_sender,
            stopping,
        };
        (raft, channels, has_stopped)
    }

    /// Commits the commands, all or none, and returns an image that includes them. Proposals that
    /// arrive during a write share the next one.
    ///
    /// A change of the voters takes an election. If it removes this node, the node only gives up its
    /// leadership, and the change has to be proposed to the next leader.
    pub async fn propose(
        &self,
        commands: Vec<MetadataCommand>,
    ) -> Result<Arc<MetadataImage>, ProposeError> {
        let kind = ChangeKind::of(&commands);
        let encoded = encode(&commands).map_err(|_| ProposeError::Stopped)?;
        let bytes = encoded.len();
        if bytes > PROPOSAL_BYTES_MAX {
            return Err(ProposeError::TooLarge { bytes });
        }
        let voters = commands
            .into_iter()
            .rev()
            .find_map(|command| match command {
                MetadataCommand::SetVoters { voters, .. } => Some(Arc::new(voters)),
                _ => None,
            });
        let image = self
            .submit(Some(encoded.into()), kind, voters.clone())
            .await?;
        match voters {
            Some(voters) => self.await_commit(&voters).await,
            None => Ok(image),
        }
    }

    /// Waits until these voters, which are in this node's log, are committed.
    async fn await_commit(&self, voters: &Arc<Voters>) -> Answer {
        let (mut images, mut logged) = (self.image(), self.voters());
        tokio::select! {
            biased;
            Ok(image) = images.wait_for(|it| it.voters() == Some(voters)) => Ok(image.clone()),
            _ = logged.wait_for(|it| it.as_ref() != Some(voters)) => Err(ProposeError::Unknown),
            () = sleep(VOTER_CHANGE_TIMEOUT) => Err(ProposeError::Unknown),
        }
    }

    /// Returns when everything is applied here that was committed on any node before the call.
    pub async fn barrier(&self) -> Result<(), ProposeError> {
        self.submit(None, ChangeKind::Other, None).await.map(|_| ())
    }

    async fn submit(
        &self,
        commands: Option<Bytes>,
        kind: ChangeKind,
        voters: Option<Arc<Voters>>,
    ) -> Answer {
        let (answer, answered) = oneshot::channel();
        let queued = QueuedProposal {
            commands,
            kind,
            voters,
            answer,
        };
        let sent = self.proposals.send(queued).await;
        sent.map_err(|_| ProposeError::Stopped)?;
        // The proposer was stopped, perhaps in the middle of the write.
        answered.await.unwrap_or(Err(ProposeError::Unknown))
    }

    /// Whether this node leads, now and later.
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.leadership.clone()
    }

    /// The status of all voters and observers. `None` unless this node leads.
    pub fn quorum(&self) -> Option<Quorum> {
        match *self.leadership.borrow() {
            Leadership::Leader { term } => self.view.quorum(term),
            Leadership::Follower { .. } => None,
        }
    }

    /// Lets the leader and its followers take this much longer than usual before the leader is replaced.
    pub fn set_slack(&self, slack: Duration) {
        if let Some(storage) = self.view.storage.upgrade() {
            storage.patience.set_slack(slack);
        }
    }

    /// Names the nodes that could take over because this one is slow, or none if it isn't. If they are a majority of the voters,
    /// this node lets them elect a leader among themselves. Returns whether it is doing that now.
    pub fn set_successors(&self, successors: &[BrokerId]) -> bool {
        let Some(storage) = self.view.storage.upgrade() else {
            return false;
        };
        let is_successor = |voter| broker_id(voter).is_some_and(|id| successors.contains(&id));
        (storage.patience).set_should_hand_over(self.view.followers.are_majority(is_successor));
        storage.patience.is_handing_over()
    }

    /// The latest voters that this node knows of, which may not be committed yet. `None` while the founders vote.
    pub fn voters(&self) -> watch::Receiver<Option<Arc<Voters>>> {
        self.voters.clone()
    }

    /// Identifies this node's copy of the metadata. `None` once Raft has stopped.
    pub fn directory(&self) -> Option<DirectoryId> {
        Some(self.view.directory.upgrade()?.id())
    }

    /// Whether this node's image has all that was committed when the leader reported this status.
    pub fn has_caught_up_with(&self, quorum: &Quorum) -> bool {
        let storage = self.view.storage.upgrade();
        storage.is_some_and(|it| it.state().applied() + 1 >= quorum.high_watermark)
    }

    /// The current metadata image, now and later.
    pub fn image(&self) -> watch::Receiver<Arc<MetadataImage>> {
        self.images.clone()
    }

    /// Waits until this node can't store its metadata any more, and returns the reason. The node
    /// must stop then: its memory may differ from its disk.
    pub async fn fault(&self) -> String {
        let mut fault = self.fault.clone();
        let found = fault.wait_for(Option::is_some).await;
        match found.map(|fault| fault.clone()) {
            Ok(Some(fault)) => fault,
            _ if *self.stop.borrow() == Stop::Now => std::future::pending().await,
            _ => "the Raft thread exited unexpectedly".into(),
        }
    }

    /// Answers a message of another node, on Raft's thread and in order. `from` is the
    /// authenticated sender. Fails if the message is invalid or doesn't belong to that node, if too
    /// many messages are queued, or if Raft has stopped.
    pub async fn handle(&self, from: BrokerId, rpc: RaftRpc) -> Result<RaftReply, RaftError> {
        let (answer, answered) = oneshot::channel();
        let sent = self.rpcs.try_send(IncomingRpc { from, rpc, answer });
        sent.map_err(|error| match error {
            TrySendError::Full(_) => RaftError::Busy,
            TrySendError::Closed(_) => RaftError::Stopped,
        })?;
        answered.await.unwrap_or(Err(RaftError::Stopped))
    }

    /// The storage of a running Raft.
    #[cfg(test)]
    pub(super) fn storage(&self) -> Arc<Storage> {
        self.view.storage.upgrade().expect("it runs")
    }

    /// Stops Raft. Returns when the metadata store is released. The outcome of queued proposals is
    /// reported as unknown.
    pub async fn shutdown(&self) {
        self.stop.send_replace(Stop::Now);
        let mut stopped = self.stopped.clone();
        // An error means that the thread has ended.
        let _ = stopped.wait_for(|stopped| *stopped == Stop::Now).await;
    }
}

/// Reads everything in the store.
fn read(
    store: &MetaStore,
    settings: &RaftSettings,
    voters: &HashSet<NodeId>,
    role: Role,
) -> Result<(Arc<Directory>, Arc<Storage>), RaftError> {
    let read = || {
        let directory = Directory::open(store.tree(TREE)?, voters, role)?;
        let storage = Storage::open(
            store,
            settings.snapshot_every_bytes,
            settings.metadata_version_max,
        )?;
        Ok((Arc::new(directory), Arc::new(storage)))
    };
    // Some damage makes sled panic.
    catch_unwind(AssertUnwindSafe(read))
        .unwrap_or_else(|_| Err(RaftError::Damaged("sled can't read it".into())))
}

/// Runs a node's tasks on a thread of their own. When the thread ends, the store is released.
fn spawn_thread(
    storage: Arc<Storage>,
    node: impl Future<Output = ()> + Send + 'static,
    stopping: watch::Receiver<Stop>,
    has_stopped: watch::Sender<Stop>,
) -> io::Result<()> {
    let closing = storage.clone();
    let node = async move {
        let close = async {
            stop_requested(stopping).await;
            closing.close();
            std::future::pending().await
        };
        tokio::select! {
            () = node => {}
            () = close => {}
        }
    };
    let run = move || {
        let runtime = runtime::Builder::new_current_thread()
            .enable_time()
            .max_blocking_threads(BLOCKING_THREADS_MAX)
            .thread_name("raft-disk")
            .build();
        match runtime {
            Ok(runtime) => runtime.block_on(node),
            Err(error) => storage.report(&format!("can't start the Raft runtime: {error}")),
        }
        drop(storage);
        has_stopped.send_replace(Stop::Now);
    };
    thread::Builder::new().name("raft".into()).spawn(run)?;
    Ok(())
}
