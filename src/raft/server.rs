//! Requests from other nodes. Those for async-raft are queued (`core_queue`), and `feed` serves
//! committed entries and state. Greetings are answered at once: a voter sends them while its
//! async-raft waits, and the one here may be waiting too.

use async_raft::NodeId;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, oneshot, watch};

use super::codec::{decode, encode};
use super::core_queue::{CoreQueue, CoreRequest};
use super::feed::Feed;
use super::handle::Core;
use super::log::LogPosition;
use super::network::PeerClient;
use super::pre_vote::LeaderContact;
use super::rpc::{
    Answered, Envelope, Greeted, Lead, LogSummary, Reply, Request, broker_id, node_id,
};
use super::{Leadership, RaftError, RaftReply, RaftRpc};
use klamm_model::BrokerId;

/// The most queued requests. Each node has one or two under way.
pub(super) const INCOMING_MAX: usize = 256;

/// Where the answer to a request goes.
pub(super) type Answer = oneshot::Sender<Result<RaftReply, RaftError>>;

/// A request from another node.
pub(super) struct IncomingRpc {
    /// The authenticated sender.
    pub from: BrokerId,
    pub rpc: RaftRpc,
    pub answer: Answer,
}

pub(super) struct Server<'a> {
    pub core: Core,
    pub client: &'a PeerClient,
    pub feed: Feed,
    /// Whether this is the only voter.
    pub is_alone: bool,
    pub incoming: &'a mut mpsc::Receiver<IncomingRpc>,
    pub leader_contact: &'a LeaderContact,
    pub leadership: watch::Receiver<Leadership>,
    /// Receives the leader's id whenever its log starts above the end of this one.
    pub behind: &'a watch::Sender<Option<NodeId>>,
}

impl Server<'_> {
    /// Runs until all handles are dropped. `first` is a request that has arrived before async-raft's start.
    pub async fn run(mut self, first: Option<IncomingRpc>) {
        let (core_requests, requests) = mpsc::channel(INCOMING_MAX);
        let core_queue = CoreQueue {
            core: self.core.clone(),
            client: self.client,
            behind: self.behind,
            requests,
        };
        let dispatch = async move {
            first
                .into_iter()
                .for_each(|it| self.dispatch(it, &core_requests));
            while let Some(request) = self.incoming.recv().await {
                self.dispatch(request, &core_requests);
            }
        };
        tokio::join!(dispatch, core_queue.run());
    }

    /// Answers a request or passes it on.
    fn dispatch(&mut self, request: IncomingRpc, core_requests: &mpsc::Sender<CoreRequest>) {
        if request.answer.is_closed() {
            // The sender has given up, and will ask again.
            return;
        }
        let reply = match admit(self.client, &request) {
            Ok(envelope) if Feed::serves(&envelope.message) => {
                return self.feed.serve(envelope, request.answer);
            }
            Ok(envelope) if matches!(envelope.message, Request::Greet) => {
                let slack = self.client.storage.patience.slack();
                let lead = self.leader_contact.status(*self.leadership.borrow(), slack);
                answer_greeting(self.client, &envelope, lead)
            }
            // The sender was removed, and nobody has been elected without this node. If async-raft stepped down, it could
            // never win an election again, since it counts no votes until another node answers.
            Ok(_) if self.is_alone => Ok(Reply::NotNow),
            Ok(Envelope { message, .. }) => {
                let answer = request.answer;
                if self.record_leader(&message) && self.client.storage.writes_slowly() {
                    return respond(self.client, answer, Ok(Reply::Storing));
                }
                if let Err(TrySendError::Full(full)) =
                    core_requests.try_send(CoreRequest { message, answer })
                {
                    respond(self.client, full.answer, Err(RaftError::Busy));
                }
                return;
            }
            Err(rejection) => rejection,
        };
        respond(self.client, request.answer, reply);
    }

    /// Records that there is a leader before async-raft sees the message, since it may be busy. Returns whether the message
    /// is a leader's.
    fn record_leader(&self, message: &Request) -> bool {
        let term = self.client.storage.log().hard_state().current_term;
        let is_leaders = matches!(message, Request::Append { request, .. } if request.term >= term);
        if is_leaders {
            self.leader_contact.leader();
        }
        is_leaders
    }
}

/// Answers requests on an observer, until a leader or candidate counts it as a voter. Returns that request, or `None` when
/// all handles are dropped.
pub(super) async fn serve_without_core(
    client: &PeerClient,
    mut feed: Feed,
    leadership: &watch::Receiver<Leadership>,
    incoming: &mut mpsc::Receiver<IncomingRpc>,
) -> Option<IncomingRpc> {
    loop {
        let request = incoming.recv().await?;
        let reply = match admit(client, &request) {
            Ok(envelope) if Feed::serves(&envelope.message) => {
                feed.serve(envelope, request.answer);
                continue;
            }
            Ok(envelope) if matches!(envelope.message, Request::Greet) => {
                let is_led = *leadership.borrow() != Leadership::Follower { leader: None };
                let lead = Lead {
                    is_led: is_led || envelope.to.is_none(),
                    refuses_for_ms: 0,
                };
                answer_greeting(client, &envelope, lead)
            }
            Ok(envelope) if envelope.to.is_some() => return Some(request),
            Ok(_) => Err(RaftError::NoVote),
            Err(rejection) => rejection,
        };
        respond(client, request.answer, reply);
    }
}

/// Decodes a request, and checks that its sender may send it. The error is the answer if not.
///
/// Once the voters have changed, each sender checks the copies that it counts, and may be a voter that this node hasn't
/// heard of. Among founders, the receiver checks the sender's copy too, except for a greeting, which makes it known.
pub(super) fn admit(
    client: &PeerClient,
    request: &IncomingRpc,
) -> Result<Envelope, Result<Reply, RaftError>> {
    let envelope = decode_envelope(client.id, request.from, &request.rpc).map_err(Err)?;
    client
        .storage
        .check()
        .map_err(|_| Err(RaftError::Stopped))?;
    client.record_write_counts(envelope.from, &envelope.writes);
    let is_for_all = envelope.message.is_for_all() || matches!(envelope.message, Request::Greet);
    let is_admitted = match envelope.to {
        Some(directory) => directory == client.directory.id(),
        None if is_for_all => true,
        None if client.directory.is_fellow_founder(envelope.from) => {
            recognises(client, &envelope).map_err(Err)?
        }
        None => return Err(Err(RaftError::NoVote)),
    };
    match is_admitted {
        true if is_withheld(client, &envelope.message) => Err(Ok(Reply::NotNow)),
        true => Ok(envelope),
        false => Err(Ok(Reply::UnknownCopy)),
    }
}

/// Whether this node must not grant the request, since it may have forgotten a promise.
fn is_withheld(client: &PeerClient, message: &Request) -> bool {
    let progress = client.storage.log().progress();
    match message {
        Request::Vote(vote) => !progress.may_vote_for(LogPosition {
            index: vote.last_log_index,
            term: vote.last_log_term,
        }),
        Request::Append { .. } => progress.is_rolled_back(),
        _ => false,
    }
}

fn decode_envelope(
    receiver: NodeId,
    sender: BrokerId,
    rpc: &RaftRpc,
) -> Result<Envelope, RaftError> {
    let envelope: Envelope = decode("a node's message", &rpc.0)
        .map_err(|error| RaftError::BadMessage(error.to_string()))?;
    let from = envelope.from;
    let uses_own_id = envelope
        .message
        .sender()
        .is_none_or(|sender| sender == from);
    if node_id(sender)? != from || from == receiver || !uses_own_id {
        let what = format!("node {sender} claims to be another one");
        return Err(RaftError::BadMessage(what));
    }
    Ok(envelope)
}

pub(super) fn respond(client: &PeerClient, answer: Answer, reply: Result<Reply, RaftError>) {
    // The sender may have given up.
    let _ = answer.send(reply.and_then(|reply| reply_bytes(client, reply)));
}

fn reply_bytes(client: &PeerClient, reply: Reply) -> Result<RaftReply, RaftError> {
    let answered = Answered {
        directory: client.directory.id(),
        writes: client.write_counts(),
        reply,
    };
    encode(&answered).map(|bytes| RaftReply(bytes.into()))
}

/// Whether the request comes from the known copy of that founder's metadata.
fn recognises(client: &PeerClient, envelope: &Envelope) -> Result<bool, RaftError> {
    let readmitted = client.storage.readmitted(envelope.from);
    (client.directory).recognises(envelope.from, envelope.directory, readmitted)
}

/// The answer to a greeting. Its term is high enough for a replaced voter: if the lost copy voted
/// in a later term, then the candidate reports that term itself.
pub(super) fn answer_greeting(
    client: &PeerClient,
    envelope: &Envelope,
    lead: Lead,
) -> Result<Reply, RaftError> {
    let (log, excluded_at) = (client.storage.log(), excluded_at(client, envelope));
    let is_founder = envelope.to.is_none() && excluded_at.is_none();
    let has_other_founders = !client.directory.is_fellow_founder(envelope.from);
    let voters = client.storage.voters().borrow().clone();
    let voters = voters.iter().flat_map(|voters| voters.keys());
    Ok(Reply::Greeted(Greeted {
        // Earlier builds go by this alone.
        is_recognised: is_founder && !has_other_founders && recognises(client, envelope)?,
        has_other_founders,
        has_entries: log.last().index > 0,
        term: log.hard_state().current_term,
        lead: Some(Lead {
            is_led: lead.is_led || log.progress().abstains() || client.storage.patience.is_voting(),
            ..lead
        }),
        log: Some(LogSummary {
            last: log.last(),
            voters: voters.filter_map(|id| node_id(*id).ok()).collect(),
        }),
        excluded_at,
    }))
}

/// The last committed entry, if according to it the sender has no vote.
fn excluded_at(client: &PeerClient, envelope: &Envelope) -> Option<u64> {
    let (state, directory) = (client.storage.state(), &client.directory);
    let is_excluded = match state.images().borrow().voters() {
        Some(voters) => {
            let voter = broker_id(envelope.from).and_then(|id| voters.get(&id));
            voter.is_none_or(|voter| voter.directory != envelope.directory)
        }
        None => directory.has_joined() && !directory.is_fellow_founder(envelope.from),
    };
    Some(state.applied()).filter(|committed| is_excluded && *committed > 0)
}
