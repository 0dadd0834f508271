//! Requests for async-raft, processed one at a time: the log must not change between the guard's
//! check and async-raft's.

use async_raft::NodeId;
use async_raft::raft::VoteResponse;
use tokio::sync::{mpsc, watch};

use super::RaftError;
use super::guard::{receive, vote};
use super::handle::Core;
use super::network::PeerClient;
use super::rollback::diverged;
use super::rpc::{Append, Appended, Reply, Request};
use super::server::{Answer, respond};

/// A queued request.
pub(super) struct CoreRequest {
    pub message: Request,
    pub answer: Answer,
}

pub(super) struct CoreQueue<'a> {
    pub core: Core,
    pub client: &'a PeerClient,
    /// Receives the leader's id whenever its log starts above the end of this one.
    pub behind: &'a watch::Sender<Option<NodeId>>,
    pub requests: mpsc::Receiver<CoreRequest>,
}

impl CoreQueue<'_> {
    /// Runs until no more requests can arrive.
    pub async fn run(mut self) {
        while let Some(CoreRequest { message, answer }) = self.requests.recv().await {
            if answer.is_closed() {
                // The sender has given up, and will ask again.
                continue;
            }
            respond(self.client, answer, self.answer(message).await);
        }
    }

    async fn answer(&self, message: Request) -> Result<Reply, RaftError> {
        match message {
            Request::Append {
                request, log_start, ..
            } => Ok(Reply::Appended(self.append(request, log_start).await?)),
            Request::Vote(request) if vote::is_granted(self.client.storage.log(), &request) => {
                Ok(Reply::Voted(VoteResponse {
                    term: request.term,
                    vote_granted: true,
                }))
            }
            Request::Vote(request) => {
                let request = vote::check(self.client.storage.log().last(), request);
                let answer = self.core.vote(request).await;
                Ok(Reply::Voted(answer.map_err(|_| RaftError::Stopped)?))
            }
            _ => Ok(Reply::NotNow),
        }
    }

    async fn append(&self, request: Append, log_start: u64) -> Result<Appended, RaftError> {
        let (term, leader) = (request.term, request.leader_id);
        let asked_from = request.prev_log_index;
        let applied = self.client.storage.state().applied();
        if let Some(index) = receive::contradiction(self.client.storage.log(), applied, &request) {
            self.client.storage.report(&diverged(index, leader));
            return Err(RaftError::Stopped);
        }
        match receive::check(self.client.storage.log(), applied, request) {
            receive::Checked::Fits { request, commit } => {
                let answer = self.pass(request).await?;
                if answer.success && answer.term == term {
                    // async-raft applies entries too, but skips some when the leader changes.
                    let applied = self.client.storage.apply_up_to(commit);
                    applied.map_err(|_| RaftError::Stopped)?;
                }
                Ok(answer)
            }
            receive::Checked::Differs { heartbeat, resume } => {
                let answer = self.pass(heartbeat).await?;
                if !answer.success {
                    return Ok(answer);
                }
                let resume_at = resume.conflict_opt.as_ref().map(|place| place.index);
                if resume_at < Some(log_start) && asked_from <= log_start {
                    self.behind.send_replace(Some(leader));
                }
                Ok(resume)
            }
        }
    }

    async fn pass(&self, request: Append) -> Result<Appended, RaftError> {
        let answer = self.core.append_entries(request).await;
        answer.map_err(|_| RaftError::Stopped)
    }
}
