//! Requests to other voters.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use anyhow::{Result, anyhow};
use async_raft::async_trait::async_trait;
use async_raft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse,
    VoteRequest, VoteResponse,
};
use async_raft::{NodeId, RaftNetwork};
use futures_util::future::join_all;
use tokio::time::{Duration, sleep, timeout};

use super::RaftRpc;
use super::appends::Appends;
use super::ballots::{Ballots, Candidacy};
use super::codec::{LogBatch, decode, encode};
use super::directory::Directory;
use super::followers::Followers;
use super::guard::send::{self, Answer, Checked, LeaderLog, Sent};
use super::membership::Membership;
use super::progress::WriteCounts;
use super::rpc::{Answered, Envelope, Greeted, Reply, Request, broker_id};
use super::storage::Storage;
use super::transport::RaftTransport;

/// Sends requests to other voters, and checks that the answers come from the known copies of their
/// metadata.
pub(super) struct PeerClient {
    pub id: NodeId,
    pub directory: Arc<Directory>,
    pub transport: Arc<dyn RaftTransport>,
    pub storage: Arc<Storage>,
}

/// Another node's report that this one isn't a voter.
#[derive(Clone, Copy, Debug)]
pub(super) struct Exclusion {
    pub by: NodeId,
    /// The last committed entry there.
    pub committed: u64,
}

impl PeerClient {
    /// The counts for a message of this node.
    pub fn write_counts(&self) -> WriteCounts {
        self.storage
            .log()
            .progress()
            .report(self.id, self.directory.id())
    }

    /// Takes in the counts of another node's message.
    pub fn record_write_counts(&self, from: NodeId, counts: &WriteCounts) {
        let progress = self.storage.log().progress();
        let own = counts.get(&self.id);
        if let Some((_, count)) = own.filter(|(copy, _)| *copy == self.directory.id()) {
            progress.compare(from, *count);
        }
        let voters = Membership::of(self).others.into_iter();
        let copies: HashMap<_, _> = voters
            .map(|voter| (voter, self.storage.voting_copy(voter, &self.directory)))
            .collect();
        progress.merge(counts, |node, copy| {
            copies
                .get(&node)
                .is_some_and(|known| known.is_none_or(|it| it == copy))
        });
    }

    /// The answers that arrive in time.
    pub async fn greet(&self, nodes: &HashSet<NodeId>, limit: Duration) -> Vec<Greeted> {
        let greet = |node: &NodeId| timeout(limit, self.call(*node, Request::Greet));
        let answers = join_all(nodes.iter().map(greet)).await;
        let greeted = answers.into_iter().filter_map(|answer| match answer {
            Ok(Ok(Reply::Greeted(greeted))) => Some(greeted),
            _ => None,
        });
        greeted.collect()
    }

    pub async fn call(&self, target: NodeId, message: Request) -> Result<Reply> {
        // After a failure of the store, memory may differ from the disk.
        self.storage.check()?;
        let is_for_all = message.is_for_all();
        let to = self.storage.directory_of(target).filter(|_| !is_for_all);
        let envelope = Envelope {
            to,
            from: self.id,
            directory: self.directory.id(),
            message,
            writes: self.write_counts(),
        };
        let voter = broker_id(target).ok_or_else(|| anyhow!("{target} isn't a valid broker id"))?;
        let rpc = RaftRpc(encode(&envelope)?.into());
        let reply = self.transport.call(voter, rpc).await?;
        let answered: Answered = decode("a voter's answer", &reply.0)?;
        self.record_write_counts(target, &answered.writes);
        let readmitted = self.storage.readmitted(target);
        let is_known = match to {
            Some(directory) => directory == answered.directory,
            None => {
                is_for_all
                    || self
                        .directory
                        .recognises(target, answered.directory, readmitted)?
            }
        };
        match answered.reply {
            _ if !is_known => Err(anyhow!(
                "voter {target} has a different copy of the metadata than before"
            )),
            Reply::UnknownCopy => Err(anyhow!(
                "voter {target} doesn't accept this voter's copy of the metadata"
            )),
            Reply::Voted(_) | Reply::Appended(_)
                if self.storage.log().progress().is_rolled_back() =>
            {
                Err(anyhow!("this voter's copy of the metadata was rolled back"))
            }
            reply => Ok(reply),
        }
    }
}

pub(super) struct Network {
    pub client: Arc<PeerClient>,
    pub storage: Arc<Storage>,
    pub followers: Arc<Followers>,
    pub appends: Appends,
    pub heartbeat: Duration,
    pub ballots: Ballots,
}

impl Network {
    /// Sends a leader's message after the guard has corrected it.
    pub async fn append(
        &self,
        target: NodeId,
        request: AppendEntriesRequest<LogBatch>,
    ) -> Result<AppendEntriesResponse> {
        if self.storage.hangs() {
            // async-raft waits for the disk too, but its heartbeats would keep other voters from
            // taking over.
            return Err(anyhow!("the metadata disk is unresponsive"));
        }
        if !self.storage.patience.may_send(request.term) {
            return Err(anyhow!("this node hands over its leadership"));
        }
        let ours = LeaderLog {
            log: self.storage.log(),
            applied: self.storage.state().applied(),
            term: self.storage.log().hard_state().current_term,
            log_start: self.storage.log().log_start(),
        };
        let (request, remainder) = match send::check(ours, request) {
            Checked::Send { request, remainder } => (request, remainder),
            Checked::Over(answer) => return Ok(answer),
        };
        let (term, sent) = (request.term, Sent::new(&request, remainder));
        let end = self.storage.log().last().index;
        let log_start = ours.log_start.index;
        let (answer, begin) = self.appends.send(target, request, log_start).await?;
        // The log's current start matters, since async-raft is about to read an entry and the log
        // may have been truncated during the call. Everything runs on one thread, so it can't
        // change in between.
        match send::answer(self.storage.log().log_start(), &sent, answer) {
            Answer::Pass(answer, acknowledged) => {
                if let Some(index) = acknowledged {
                    self.followers.record_acknowledged(term, target, index);
                    if index >= end {
                        self.followers.record_caught_up(term, target, begin);
                    }
                }
                Ok(answer)
            }
            Answer::NeedsCopy => Err(anyhow!(
                "voter {target} has to copy the metadata: it lacks entries that are no longer in the log"
            )),
        }
    }
}

#[async_trait]
impl RaftNetwork<LogBatch> for Network {
    async fn append_entries(
        &self,
        target: NodeId,
        request: AppendEntriesRequest<LogBatch>,
    ) -> Result<AppendEntriesResponse> {
        let answer = self.append(target, request).await;
        if answer.is_err() {
            // async-raft retries at once.
            sleep(self.heartbeat).await;
        }
        answer
    }

    async fn install_snapshot(
        &self,
        target: NodeId,
        _: InstallSnapshotRequest,
    ) -> Result<InstallSnapshotResponse> {
        sleep(self.heartbeat).await;
        Err(anyhow!(
            "can't send a snapshot to voter {target}: async-raft's snapshots aren't supported"
        ))
    }

    async fn vote(&self, target: NodeId, request: VoteRequest) -> Result<VoteResponse> {
        self.ballots.ask(target, Candidacy::from(&request)).await
    }
}
