//! [`Ballots`]: a candidate's requests for votes.
//!
//! async-raft asks each voter once, and gives up after an election timeout. A voter with a slow disk needs longer to save its
//! vote. So each request is repeated until it is answered, and a late vote still wins the election ([`super::succession`]).

use std::collections::HashSet;
use std::sync::{Arc, Mutex};

use anyhow::{Result, anyhow};
use async_raft::NodeId;
use async_raft::raft::{VoteRequest, VoteResponse};
use tokio::time::{Duration, sleep};

use super::log::LogPosition;
use super::network::PeerClient;
use super::rpc::{Reply, Request};
use klamm_model::lock;

/// The term in which this voter stands, and the end of its log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Candidacy {
    pub term: u64,
    pub last: LogPosition,
}

impl Candidacy {
    pub fn request(self, candidate: NodeId) -> VoteRequest {
        VoteRequest::new(self.term, candidate, self.last.index, self.last.term)
    }
}

impl From<&VoteRequest> for Candidacy {
    fn from(request: &VoteRequest) -> Candidacy {
        Candidacy {
            term: request.term,
            last: LogPosition {
                index: request.last_log_index,
                term: request.last_log_term,
            },
        }
    }
}

pub(super) struct Ballots {
    client: Arc<PeerClient>,
    retry_delay: Duration,
    /// The latest candidacy, and the voters that have granted it. They needn't be asked again.
    latest: Mutex<Option<(Candidacy, HashSet<NodeId>)>>,
}

impl Ballots {
    pub fn new(client: Arc<PeerClient>, heartbeat: Duration) -> Ballots {
        Ballots {
            client,
            retry_delay: heartbeat / 10,
            latest: Mutex::default(),
        }
    }

    /// The candidacy that this voter has begun and can still win. The vote on its disk doesn't tell: a voter also votes for
    /// itself to stay out of a term.
    pub fn undecided(&self) -> Option<Candidacy> {
        let (candidacy, _) = *lock(&self.latest).as_ref()?;
        let log = self.client.storage.log();
        let saved = log.hard_state();
        let has_own_vote =
            saved.current_term == candidacy.term && saved.voted_for == Some(self.client.id);
        (has_own_vote && log.last() == candidacy.last).then_some(candidacy)
    }

    /// Whether a later term has begun, or this one has a leader.
    fn is_over(&self, candidacy: Candidacy) -> bool {
        let log = self.client.storage.log();
        log.hard_state().current_term > candidacy.term || log.last().term >= candidacy.term
    }

    /// Asks until the voter has decided. Fails when the election is over.
    pub async fn ask(&self, voter: NodeId, candidacy: Candidacy) -> Result<VoteResponse> {
        let term = candidacy.term;
        while !self.is_over(candidacy) {
            if self.with_supporters(candidacy, |supporters| supporters.contains(&voter)) {
                return Ok(VoteResponse {
                    term,
                    vote_granted: true,
                });
            }
            let request = Request::Vote(candidacy.request(self.client.id));
            match self.client.call(voter, request).await {
                // A voter that stays in an earlier term doesn't accept candidates yet.
                Ok(Reply::Voted(answer)) if answer.term >= term && !self.is_over(candidacy) => {
                    if answer.vote_granted {
                        self.with_supporters(candidacy, |supporters| supporters.insert(voter));
                    }
                    return Ok(answer);
                }
                _ => sleep(self.retry_delay).await,
            }
        }
        Err(anyhow!("the election of term {term} is over"))
    }

    fn with_supporters(
        &self,
        candidacy: Candidacy,
        visit: impl FnOnce(&mut HashSet<NodeId>) -> bool,
    ) -> bool {
        let mut latest = lock(&self.latest);
        // The requests of a lost election go on until the next term is saved.
        latest.take_if(|(known, _)| *known != candidacy && known.term <= candidacy.term);
        let (known, supporters) = latest.get_or_insert((candidacy, HashSet::new()));
        *known == candidacy && visit(supporters)
    }
}
