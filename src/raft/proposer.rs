//! Writes proposals to the Raft log.
//!
//! Each entry costs a flush, and async-raft writes one after the other. So proposals that arrive
//! during a write go into the next entry together. One writer also numbers all proposals in order,
//! by which replay recognises one that was written twice.

use std::sync::Arc;

use async_raft::ClientWriteError;
use async_raft::raft::ClientWriteRequest;
use bytes::Bytes;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Duration, Instant, timeout};
use uuid::Uuid;

use super::codec::{LogBatch, LoggedProposal};
use super::handle::Core;
use super::reconfiguration::VoterChange;
use super::rpc::broker_id;
use super::storage::{DISK_TIMEOUT, Storage};
use super::{Leadership, ProposeError};
use klamm_engine::metadata::voters::Voters;
use klamm_engine::metadata::{MetadataCommand, MetadataImage, ProposalId, SessionId};
use klamm_model::BrokerId;

/// The most queued proposals. Further callers wait.
pub(super) const QUEUED_MAX: usize = 4_096;
/// The largest proposal, in bytes.
pub(super) const PROPOSAL_BYTES_MAX: usize = 8 << 20;
/// The most proposals in one entry.
const BATCH_LEN_MAX: usize = 1_024;
/// No further proposal joins an entry above this size.
const BATCH_BYTES_MAX: usize = 512 << 10;
/// Room beyond the write itself. Without it the write might wait for room instead of being refused.
const SPARE_BYTES: u64 = 64 << 10;
/// Room that new partitions must leave free, so that deletions still work on a full disk.
const KEPT_FOR_OTHERS_BYTES: u64 = 768 << 10;
/// After this time an unanswered write is sent again.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);
/// After this time the outcome of a write counts as unknown.
const WRITE_TIMEOUT: Duration = Duration::from_secs(15);

pub(super) type Answer = Result<Arc<MetadataImage>, ProposeError>;

/// A queued proposal. It has no commands if it is a barrier.
pub(super) struct QueuedProposal {
    pub commands: Option<Bytes>,
    pub kind: ChangeKind,
    /// The new voters, if it changes them.
    pub voters: Option<Arc<Voters>>,
    pub answer: oneshot::Sender<Answer>,
}

/// Decides whether a change is still allowed on a nearly full disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ChangeKind {
    /// Partitions take room permanently.
    AddsPartitions,
    Other,
}

impl ChangeKind {
    pub fn of(commands: &[MetadataCommand]) -> ChangeKind {
        let makes_partitions = |command: &MetadataCommand| {
            matches!(
                command,
                MetadataCommand::CreateTopic { .. } | MetadataCommand::AddPartitions { .. }
            )
        };
        match commands.iter().any(makes_partitions) {
            true => ChangeKind::AddsPartitions,
            false => ChangeKind::Other,
        }
    }
}

pub(super) struct Proposer<'a> {
    pub core: Core,
    pub node: BrokerId,
    pub queued: &'a mut mpsc::Receiver<QueuedProposal>,
    pub leadership: watch::Receiver<Leadership>,
    pub images: watch::Receiver<Arc<MetadataImage>>,
    pub storage: &'a Storage,
    /// Whether this is the only voter.
    pub is_alone: bool,
}

impl Proposer<'_> {
    /// Runs until all handles are dropped, or returns a change of the voters, which async-raft can't
    /// write. If it is stopped earlier, queued proposals stay in the queue, but the outcome of those
    /// being written is reported as unknown.
    pub async fn run(mut self) -> Option<VoterChange> {
        let mut last_id = ProposalId {
            proposer: self.node,
            session: SessionId(Uuid::new_v4()),
            sequence: 0,
        };
        loop {
            let first = self.queued.recv().await?;
            let mut gathered = self.gather(first);
            // With other voters, one that has room may soon lead.
            if self.is_alone {
                self.refuse_without_room(&mut gathered).await;
            }
            let of_voters = gathered.pop_if(|last| last.voters.is_some());
            if !gathered.is_empty() {
                self.write_together(gathered, &mut last_id).await;
            }
            if let Some(change) = of_voters.and_then(|proposal| self.accept(proposal)) {
                return Some(change);
            }
        }
    }

    async fn write_together(&self, mut gathered: Vec<QueuedProposal>, id: &mut ProposalId) {
        let mut batch = LogBatch::default();
        for commands in gathered.iter_mut().filter_map(|it| it.commands.take()) {
            id.sequence += 1;
            batch.proposals.push(LoggedProposal { id: *id, commands });
        }
        let answer = self.write(batch).await;
        for queued in gathered {
            // The caller may have given up.
            let _ = queued.answer.send(answer.clone());
        }
    }

    /// Refuses a change of the voters unless this node leads.
    fn accept(&self, mut proposal: QueuedProposal) -> Option<VoterChange> {
        match *self.leadership.borrow() {
            Leadership::Leader { term } => Some(VoterChange {
                voters: proposal.voters.take()?,
                proposal,
                term,
            }),
            Leadership::Follower { leader } => {
                // The caller may have given up.
                let _ = proposal
                    .answer
                    .send(Err(ProposeError::NotLeader { leader }));
                None
            }
        }
    }

    /// The proposals that wait, up to the first that changes the voters.
    fn gather(&mut self, first: QueuedProposal) -> Vec<QueuedProposal> {
        let (mut gathered, mut bytes, mut next) = (Vec::new(), 0, Some(first));
        while let Some(proposal) = next.take() {
            bytes += size(&proposal);
            if proposal.voters.is_none()
                && gathered.len() + 1 < BATCH_LEN_MAX
                && bytes < BATCH_BYTES_MAX
            {
                next = self.queued.try_recv().ok();
            }
            gathered.push(proposal);
        }
        gathered
    }

    /// On a nearly full disk, refuses the changes that need the most room.
    async fn refuse_without_room(&self, gathered: &mut Vec<QueuedProposal>) {
        let bytes = gathered.iter().map(size).sum::<usize>() as u64;
        let has_ample_room = self.has_room(bytes + KEPT_FOR_OTHERS_BYTES).await;
        self.storage.log_room(has_ample_room);
        if has_ample_room {
            return;
        }
        let mut refused: Vec<QueuedProposal> =
            (gathered.extract_if(.., |queued| queued.kind == ChangeKind::AddsPartitions)).collect();
        if !gathered.is_empty() && !self.has_room(bytes + SPARE_BYTES).await {
            refused.append(gathered);
        }
        for queued in refused {
            // The caller may have given up.
            let _ = queued.answer.send(Err(ProposeError::NoRoom));
        }
    }

    /// If the check itself hangs, the write will show it.
    async fn has_room(&self, bytes: u64) -> bool {
        let has_room = self.storage.has_room(bytes);
        timeout(DISK_TIMEOUT, has_room).await.unwrap_or(true)
    }

    async fn write(&self, batch: LogBatch) -> Answer {
        if let Leadership::Follower { leader } = *self.leadership.borrow() {
            return Err(ProposeError::NotLeader { leader });
        }
        tokio::select! {
            answer = self.write_as_leader(&batch) => answer,
            // async-raft wouldn't answer until there is another leader. The caller can look for
            // that one now.
            () = self.leadership_lost() => Err(ProposeError::Unknown),
        }
    }

    async fn leadership_lost(&self) {
        let mut leadership = self.leadership.clone();
        let lost = |now: &Leadership| matches!(now, Leadership::Follower { .. });
        // An error means that Raft is being stopped.
        let _ = leadership.wait_for(lost).await;
    }

    async fn write_as_leader(&self, batch: &LogBatch) -> Answer {
        let deadline = Instant::now() + WRITE_TIMEOUT + self.storage.patience.slack();
        let mut attempts = 0;
        while Instant::now() < deadline {
            attempts += 1;
            let request = ClientWriteRequest::new(batch.clone());
            let limit = ATTEMPT_TIMEOUT + self.storage.patience.slack();
            match timeout(limit, self.core.client_write(request)).await {
                Ok(Ok(_)) => return Ok(self.images.borrow().clone()),
                Ok(Err(ClientWriteError::ForwardToLeader(_, leader))) if attempts == 1 => {
                    let leader = leader.and_then(broker_id);
                    return Err(ProposeError::NotLeader { leader });
                }
                Ok(Err(_)) => return Err(ProposeError::Unknown),
                Err(_) => {
                    log::warn!("a metadata change wasn't committed within {limit:?}; retrying")
                }
            }
        }
        Err(ProposeError::Unknown)
    }
}

fn size(queued: &QueuedProposal) -> usize {
    queued.commands.as_ref().map_or(0, Bytes::len)
}

/// For observers: rejects each proposal with the leader's id.
pub(super) async fn reject_proposals(
    queued: &mut mpsc::Receiver<QueuedProposal>,
    leadership: watch::Receiver<Leadership>,
) {
    while let Some(QueuedProposal { answer, .. }) = queued.recv().await {
        let leader = match *leadership.borrow() {
            Leadership::Follower { leader } => leader,
            Leadership::Leader { .. } => None,
        };
        // The caller may have given up.
        let _ = answer.send(Err(ProposeError::NotLeader { leader }));
    }
}
