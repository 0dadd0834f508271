//! The storage of one node's Raft: log, snapshot and state machine, behind async-raft's storage
//! trait.
//!
//! async-raft's members are fixed while it runs. Its snapshots are disabled: this crate
//! writes its own ([`super::snapshot`]) and truncates the log at the one before the last. So a node
//! that was away briefly still finds the entries that it lacks. One that was away longer copies the
//! whole state (`docs/internals/adr/0020-raft-log-truncation.md`).
//!
//! On a full disk async-raft's writes wait for room, and another voter takes over leadership
//! meanwhile. After the first failure nothing is written any more, and the node has to stop
//! ([`Storage::fault`]): its memory may differ from its disk.

use std::collections::HashSet;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use async_raft::NodeId;
use async_raft::raft::EntryPayload;
use async_raft::storage::HardState;
use thiserror::Error;
use tokio::sync::{Notify, watch};
use tokio::task::spawn_blocking;
use tokio::time::{Duration, Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::RaftError;
use super::codec::encode;
use super::directory::Directory;
use super::log::{Log, LogPosition};
use super::patience::Patience;
use super::pre_vote::PreVoteRequests;
use super::rpc::{LogEntry, broker_id};
use super::snapshot::Snapshots;
use super::state::StateMachine;
use super::state_copy::{EncodedCopy, StateCopy};
use klamm_engine::metadata::voters::Voters;
use klamm_model::{DirectoryId, lock};
use klamm_storage::meta::{MetaBatch, MetaError, MetaStore};

mod raft_storage;

/// A large snapshot usually becomes due during a failover, which it would slow down. So it waits a little.
const LARGE_SNAPSHOT_BYTES: u64 = 4 << 20;
const LARGE_SNAPSHOT_DELAY: Duration = Duration::from_secs(3);

/// The tree of the metadata store that holds everything, so that a single batch can change any of
/// it.
pub(super) const TREE: &str = "raft";

/// If a write takes longer, the disk counts as hanging.
pub(super) const DISK_TIMEOUT: Duration = Duration::from_secs(3);
/// During such a write a follower tells its leader that it still follows.
const SLOW_WRITE: Range<Duration> = Duration::from_millis(300)..Duration::from_secs(10);

/// How often a write checks again for room on the disk.
const ROOM_RETRY_DELAY: Duration = Duration::from_millis(500);
/// Room for a write without log entries.
const SMALL_WRITE_BYTES: u64 = 4 << 10;

/// The only type of error that makes async-raft stop when entries are applied.
#[derive(Debug, Error)]
#[error("{0}")]
pub(super) struct Fault(String);

#[derive(Debug)]
pub(super) struct Storage {
    /// For async-raft's next start.
    members: Mutex<HashSet<NodeId>>,
    /// See [`Storage::voters`].
    voters: watch::Sender<Option<Arc<Voters>>>,
    parts: Arc<Parts>,
    fault: watch::Sender<Option<String>>,
    /// Start of async-raft's current write, if any. There is only one at a time.
    writes_since: watch::Sender<Option<Instant>>,
    /// Notified when the log has grown enough for a snapshot.
    snapshot_due: Notify,
    snapshot_every_bytes: u64,
    snapshot_bytes: AtomicU64,
    /// The last entry in the latest snapshot. The next truncation ends there.
    snapshot_index: AtomicU64,
    /// The size of the log entries that the latest snapshot covers.
    covered_bytes: AtomicU64,
    pre_vote_requests: PreVoteRequests,
    pub patience: Patience,
    repeats_election: AtomicBool,
    /// Whether the lack of room is already logged.
    lacks_room: AtomicBool,
    /// Cancelled on shutdown, so that no write waits for room any more.
    closing: CancellationToken,
}

type AppendFn = fn(&Log, &[LogEntry], u64) -> Result<(), RaftError>;

/// The result of an attempt to write.
enum WriteOutcome {
    Done,
    NoRoom,
}

/// The parts that blocking tasks use.
#[derive(Debug)]
struct Parts {
    log: Log,
    /// Locked while the snapshot or the start of the log changes.
    snapshots: Mutex<Snapshots>,
    state: StateMachine,
}

impl Parts {
    /// Whether the disk has room for `bytes` more. Other errors appear when writing.
    fn has_room(&self, bytes: u64) -> bool {
        !matches!(self.log.reserve(bytes), Err(MetaError::NoRoom { .. }))
    }

    fn voters(&self) -> Option<Arc<Voters>> {
        let applied = || self.state.images().borrow().voters().cloned();
        self.log.voters().or_else(applied)
    }
}

impl Storage {
    /// Reads the state from disk and applies the entries that are known to be committed.
    pub fn open(
        store: &MetaStore,
        snapshot_every_bytes: u64,
        metadata_version_max: u16,
    ) -> Result<Storage, RaftError> {
        let tree = store.tree(TREE)?;
        let snapshots = Snapshots::new(tree.clone());
        let snapshot = snapshots.load()?;
        let (log, applied) = Log::open(tree, snapshot.position)?;
        let state = StateMachine::new(snapshot.image, snapshot.position, metadata_version_max)?;
        state.apply_up_to(applied, &log)?;
        let covered_bytes = log.bytes_up_to(snapshot.position.index);
        let parts = Parts {
            log,
            snapshots: Mutex::new(snapshots),
            state,
        };
        Ok(Storage {
            members: Mutex::default(),
            voters: watch::Sender::new(parts.voters()),
            parts: Arc::new(parts),
            fault: watch::Sender::new(None),
            writes_since: watch::Sender::new(None),
            snapshot_due: Notify::new(),
            snapshot_every_bytes,
            snapshot_bytes: AtomicU64::new(snapshot.bytes),
            snapshot_index: AtomicU64::new(snapshot.position.index),
            covered_bytes: AtomicU64::new(covered_bytes),
            pre_vote_requests: PreVoteRequests::default(),
            patience: Patience::default(),
            repeats_election: AtomicBool::new(false),
            lacks_room: AtomicBool::new(false),
            closing: CancellationToken::new(),
        })
    }

    pub fn state(&self) -> &StateMachine {
        &self.parts.state
    }

    pub fn log(&self) -> &Log {
        &self.parts.log
    }

    /// The latest voters in the log, committed or not. `None` while the founders vote.
    pub fn voters(&self) -> watch::Receiver<Option<Arc<Voters>>> {
        self.voters.subscribe()
    }

    fn publish_voters(&self) {
        let next = self.parts.voters();
        self.voters
            .send_if_modified(|now| std::mem::replace(now, next.clone()) != next);
    }

    /// The voters that async-raft starts with.
    pub fn members(&self) -> MutexGuard<'_, HashSet<NodeId>> {
        lock(&self.members)
    }

    /// Pre-votes, which async-raft's storage calls ask for.
    pub fn pre_vote_requests(&self) -> &PreVoteRequests {
        &self.pre_vote_requests
    }

    /// Makes async-raft's next start begin in the term before. This voter must have voted for itself in the current one, and
    /// must not have led in it.
    pub fn repeat_last_election(&self) {
        self.repeats_election.store(true, Ordering::Relaxed);
    }

    /// Whether this node has no log entries and never had any.
    pub fn is_pristine(&self) -> bool {
        self.parts.log.last().index == 0
    }

    /// The failure that stops this node, once there is one.
    pub fn fault(&self) -> watch::Receiver<Option<String>> {
        self.fault.subscribe()
    }

    /// Records the first failure.
    pub fn report(&self, fault: &str) {
        if self.closing.is_cancelled() {
            return log::debug!("error while Raft is stopping: {fault}");
        }
        self.fault.send_if_modified(|known| {
            let is_first = known.is_none();
            known.get_or_insert_with(|| fault.into());
            is_first
        });
    }

    /// Fails if an earlier operation did.
    pub fn check(&self) -> Result<(), Fault> {
        match self.fault.borrow().as_ref() {
            Some(fault) => Err(Fault(fault.clone())),
            None => Ok(()),
        }
    }

    fn faulty<T>(&self, result: Result<T, RaftError>) -> anyhow::Result<T> {
        result.map_err(|error| {
            let fault = error.to_string();
            self.report(&fault);
            Fault(fault).into()
        })
    }

    /// Runs blocking work outside the runtime's only thread, which must keep sending heartbeats.
    async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Parts) -> Result<T, RaftError> + Send + 'static,
    ) -> anyhow::Result<T> {
        self.check()?;
        let parts = self.parts.clone();
        let done = spawn_blocking(move || work(&parts)).await;
        let result = done.unwrap_or_else(|panic| Err(RaftError::Damaged(panic.to_string())));
        self.faulty(result)
    }

    /// Runs a write of about `bytes` for async-raft, which does nothing else until it returns.
    async fn write(
        &self,
        bytes: u64,
        work: impl Fn(&Parts) -> Result<(), RaftError> + Send + Sync + 'static,
    ) -> anyhow::Result<()> {
        self.writes_since.send_replace(Some(Instant::now()));
        let work = Arc::new(work);
        let mut has_waited = false;
        let written = loop {
            let work = work.clone();
            let written = self.blocking(move |parts| match parts.has_room(bytes) {
                true => work(parts).map(|()| WriteOutcome::Done),
                false => Ok(WriteOutcome::NoRoom),
            });
            match written.await {
                Ok(WriteOutcome::NoRoom) => {
                    self.await_room().await?;
                    has_waited = true;
                }
                written => break written.map(|_| ()),
            }
        };
        if has_waited && written.is_ok() {
            self.log_room(true);
        }
        self.writes_since.send_replace(None);
        self.publish_voters();
        written
    }

    /// Appends entries with one of the log's functions for that.
    pub async fn append(&self, entries: &[LogEntry], append: AppendFn) -> anyhow::Result<()> {
        let entries = entries.to_vec();
        let batches = entries.iter().filter_map(|entry| match &entry.payload {
            EntryPayload::Normal(normal) => Some(normal.data.bytes()),
            _ => None,
        });
        let bytes = SMALL_WRITE_BYTES + batches.sum::<u64>();
        self.write(bytes, move |parts| {
            append(&parts.log, &entries, parts.state.applied())
        })
        .await
    }

    /// Saves term and vote, even if they are unchanged.
    pub async fn write_hard_state(&self, hard_state: HardState) -> anyhow::Result<()> {
        let save = move |parts: &Parts| parts.log.save_hard_state(&hard_state);
        self.write(SMALL_WRITE_BYTES, save).await
    }

    /// Waits before the next check for room. Fails on shutdown.
    async fn await_room(&self) -> anyhow::Result<()> {
        self.log_room(false);
        tokio::select! {
            () = sleep(ROOM_RETRY_DELAY) => Ok(()),
            () = self.closing.cancelled() => Err(anyhow::anyhow!("Raft is stopping")),
        }
    }

    /// Whether the disk has room for `bytes` more.
    pub async fn has_room(&self, bytes: u64) -> bool {
        let parts = self.parts.clone();
        let has_room = spawn_blocking(move || parts.has_room(bytes)).await;
        has_room.unwrap_or(true)
    }

    /// Logs when the disk becomes too full for the metadata, and when it has room again.
    pub fn log_room(&self, has_room: bool) {
        match (self.lacks_room.swap(!has_room, Ordering::Relaxed), has_room) {
            (false, false) => {
                log::error!(
                    "the disk has no room for the metadata: free some space, or topics can't be created"
                );
            }
            (true, true) => log::info!("the disk has room for the metadata again"),
            _ => {}
        }
    }

    /// Makes all waits for room fail, for shutdown.
    pub fn close(&self) {
        self.closing.cancel();
    }

    /// Whether a write takes so long that another voter should lead.
    pub fn hangs(&self) -> bool {
        let since = *self.writes_since.borrow();
        since.is_some_and(|since| since.elapsed() > DISK_TIMEOUT + self.patience.slack())
    }

    /// Whether a write takes long, but is still expected to end.
    pub fn writes_slowly(&self) -> bool {
        let since = *self.writes_since.borrow();
        since.is_some_and(|since| SLOW_WRITE.contains(&since.elapsed()))
            && !self.lacks_room.load(Ordering::Relaxed)
    }

    /// Applies entries from this node's own log up to the index `committed`.
    pub fn apply_up_to(&self, committed: u64) -> anyhow::Result<()> {
        self.check()?;
        self.faulty(self.parts.state.apply_up_to(committed, &self.parts.log))?;
        if self.is_snapshot_due() {
            self.snapshot_due.notify_one();
        }
        Ok(())
    }

    fn is_snapshot_due(&self) -> bool {
        let snapshot_bytes = self.snapshot_bytes.load(Ordering::Relaxed);
        let covered_bytes = self.covered_bytes.load(Ordering::Relaxed);
        let grown = self.parts.log.bytes().saturating_sub(covered_bytes);
        grown >= snapshot_bytes.max(self.snapshot_every_bytes)
    }

    /// Writes a snapshot and truncates the log whenever the log has grown enough. Returns only
    /// after a failure.
    pub async fn write_snapshots(&self) {
        loop {
            self.snapshot_due.notified().await;
            if self.snapshot_bytes.load(Ordering::Relaxed) >= LARGE_SNAPSHOT_BYTES {
                sleep(LARGE_SNAPSHOT_DELAY).await;
            }
            let bytes = self.snapshot_bytes.load(Ordering::Relaxed) + self.parts.log.bytes();
            // The notification may date from before the previous snapshot was complete.
            if !self.is_snapshot_due() || !self.has_room(bytes).await {
                // The log keeps growing, and triggers the next attempt.
                continue;
            }
            let written = self.blocking(|parts| {
                let snapshots = lock(&parts.snapshots);
                let (image, position) = parts.state.image_and_position()?;
                let bytes = snapshots.write(&image, position)?;
                Ok((bytes, position.index))
            });
            let Ok((bytes, index)) = written.await else {
                return;
            };
            self.snapshot_bytes.store(bytes, Ordering::Relaxed);
            let before = self.snapshot_index.swap(index, Ordering::Relaxed);
            // At least one entry stays, because async-raft reads the one before those it appends.
            // The entries are dropped from memory here, on async-raft's thread, so that it never
            // reads one that is just being removed.
            let removed_keys = self
                .parts
                .log
                .cut_in_memory(before.min(index.saturating_sub(1)));
            let covered = self.parts.log.bytes_up_to(index);
            self.covered_bytes.store(covered, Ordering::Relaxed);
            let removed = self.blocking(|parts| {
                let _snapshots = lock(&parts.snapshots);
                parts.log.remove(removed_keys)
            });
            if removed.await.is_err() {
                return;
            }
        }
    }

    /// The committed state, encoded for a node that lacks it.
    pub async fn copy(&self) -> anyhow::Result<EncodedCopy> {
        self.blocking(|parts| {
            loop {
                let (image, position) = parts.state.image_and_position()?;
                let cut = parts.log.cut_position();
                let (beginning, entries) = match position.index.checked_sub(1) {
                    Some(before) if position.index > cut.index => {
                        let term = parts.log.term(before);
                        let entries = parts.log.entries(position.index, position.index + 1)?;
                        let beginning = term.map(|term| LogPosition {
                            index: before,
                            term,
                        });
                        (beginning, entries)
                    }
                    _ => (Some(position), Vec::new()),
                };
                // False if the log was truncated meanwhile.
                let is_whole = position.index <= cut.index || !entries.is_empty();
                if let Some(beginning) = beginning.filter(|_| is_whole) {
                    return EncodedCopy::new(&StateCopy {
                        image,
                        position,
                        beginning,
                        entries,
                    });
                }
            }
        })
        .await
    }

    /// Whether a state that ends at `committed` contains entries that this node lacks. In that
    /// case, any other entries of this node aren't committed.
    pub fn lacks(&self, committed: LogPosition) -> bool {
        let LogPosition { index, term } = committed;
        index > self.parts.state.applied() && self.parts.log.term(index) != Some(term)
    }

    /// Replaces this node's entire state by a copy, and its hard state by `hard_state`. The copy
    /// must contain entries that this node lacks.
    pub async fn install(&self, copy: StateCopy, hard_state: HardState) -> anyhow::Result<()> {
        let bytes = encode(&copy.image).map_or(0, |image| image.len() as u64);
        while !self.has_room(bytes).await {
            self.await_room().await?;
        }
        self.log_room(true);
        let installed = self.blocking(move |parts| {
            let StateCopy {
                image,
                position,
                beginning,
                entries,
            } = copy;
            parts.state.check(&image)?;
            let last = entries.last().map_or(beginning.index, |entry| entry.index);
            if last != position.index {
                return Err(RaftError::Damaged(
                    "a copy of the state lacks its last entry".into(),
                ));
            }
            let snapshots = lock(&parts.snapshots);
            let prepared = snapshots.prepare(&image, position)?;
            let mut batch = MetaBatch::default();
            prepared.activate(&mut batch)?;
            let log = &parts.log;
            parts.state.install(image, position, || {
                log.replace(batch, beginning, &entries, &hard_state)
            })?;
            let bytes = snapshots.finish(prepared)?;
            Ok((bytes, position.index, log.bytes()))
        });
        let (bytes, index, covered) = installed.await?;
        self.publish_voters();
        self.snapshot_bytes.store(bytes, Ordering::Relaxed);
        self.snapshot_index.store(index, Ordering::Relaxed);
        self.covered_bytes.store(covered, Ordering::Relaxed);
        Ok(())
    }

    /// The copy of the metadata that votes for this node. `None` if it has no vote, or while the founders vote.
    pub fn directory_of(&self, voter: NodeId) -> Option<DirectoryId> {
        let voters = self.voters.borrow();
        Some(voters.as_ref()?.get(&broker_id(voter)?)?.directory)
    }

    /// The same, also for a founder if its copy is known.
    pub fn voting_copy(&self, voter: NodeId, own: &Directory) -> Option<DirectoryId> {
        self.directory_of(voter)
            .or(self.readmitted(voter))
            .or(own.known(voter))
    }

    /// The copy of the metadata with which a founder was readmitted, if it was.
    pub fn readmitted(&self, voter: NodeId) -> Option<DirectoryId> {
        let voter = broker_id(voter)?;
        self.parts.state.images().borrow().readmitted(voter)
    }
}
