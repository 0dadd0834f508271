//! The tasks of a voter: it runs async-raft. async-raft is stopped and started again to replace the state by a copy of the
//! leader's, when a pre-vote fails, when the leader has exited, and when the voters change.
//!
//! A node that a leader or candidate counts as a voter before its own log does has this role too. It votes and
//! acknowledges entries, but never stands for election.

use std::collections::HashSet;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use async_raft::storage::HardState;
use async_raft::{Config, NodeId, RaftStorage, SnapshotPolicy};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::appends::Appends;
use super::ballots::Ballots;
use super::catch_up::fetch_missing_state;
use super::commit_notifier::CommitNotifier;
use super::feed::{Feed, Source};
use super::handle::{Core, stop_requested};
use super::leadership::{self, LeadershipPublisher};
use super::membership::Membership;
use super::network::{Exclusion, Network};
use super::pre_vote::{LeaderContact, PreVote};
use super::proposer::Proposer;
use super::reconfiguration::{Outcome, VoterChange, learn_of};
use super::roles::{Next, Node};
use super::rollback::check_sole_voter;
use super::rpc::Append;
use super::server::{IncomingRpc, Server};
use super::state_copy::StateCopy;
use super::storage::Storage;
use super::succession::{Campaign, Victory, leader_exit};
use super::{Leadership, RaftError, RaftSettings};
use klamm_model::BrokerId;

/// The most log entries in one message to another voter.
const ENTRIES_PER_MESSAGE_MAX: u64 = 64;
/// A leader that hands over stays out of this many election timeouts.
const HANDOVER_TIMEOUTS: u32 = 3;

/// One period as a voter.
pub(super) struct Voter<'a> {
    node: &'a mut Node,
    id: NodeId,
    /// The voters with which async-raft runs.
    membership: Membership,
    leader_contact: LeaderContact,
    network: Arc<Network>,
    storage: Arc<Storage>,
}

/// How async-raft is started. [`super::succession`] explains the unusual ways.
#[derive(Clone, Copy)]
enum Start {
    Usual,
    AfterExitOf(BrokerId),
    AfterVictory(Victory),
    /// This node has changed the voters, and campaigns at once.
    AfterChange,
    /// This node leaves the next election to the others.
    AfterHandover,
}

/// Why async-raft was stopped.
enum Exit {
    /// Raft is shutting down, or failed.
    Stopped,
    /// The state is to be replaced by this copy.
    Copied(Box<StateCopy>),
    /// There may be a leader, so the new term must not begin.
    PreVoteLost,
    /// This leader's process has exited.
    LeaderExited(BrokerId),
    /// This voter has the votes to succeed it.
    Won(Victory),
    /// async-raft needs its usual timeout again or other voters, or this copy was rolled back.
    Outdated,
    /// This leader is asked to change the voters.
    Change(Box<VoterChange>),
    Excluded(Exclusion),
    /// This node has no vote, and no leader counts on it any more.
    Unneeded,
}

impl<'a> Voter<'a> {
    pub fn new(node: &'a mut Node) -> Voter<'a> {
        let (client, settings) = (&node.client, &node.settings);
        let network = Network {
            client: client.clone(),
            storage: client.storage.clone(),
            followers: node.view.followers.clone(),
            appends: Appends::new(client.clone(), node.view.followers.clone()),
            heartbeat: settings.heartbeat,
            ballots: Ballots::new(client.clone(), settings.heartbeat),
        };
        Voter {
            id: client.id,
            membership: Membership::of(client),
            leader_contact: LeaderContact::new(settings),
            network: Arc::new(network),
            storage: client.storage.clone(),
            node,
        }
    }

    /// Runs until this node is no voter any more. `request` is answered first.
    pub async fn run(mut self, mut request: Option<IncomingRpc>) -> Next {
        let mut start = Start::Usual;
        loop {
            if self.storage.log().progress().is_rolled_back() {
                return Next::Observe;
            }
            let core = match self.start_core(start).await {
                Ok(core) => core,
                Err(error) => {
                    self.storage.report(&format!("can't start Raft: {error}"));
                    return Next::Stop;
                }
            };
            let exit = self.take_part(&core, start, request.take()).await;
            let nobody = Leadership::Follower { leader: None };
            (self.node.channels.leadership)
                .send_if_modified(|now| std::mem::replace(now, nobody) != nobody);
            if let Err(error) = core.shutdown().await {
                log::error!("async-raft failed to stop: {error}");
            }
            let is_unneeded = matches!(exit, Exit::Unneeded);
            let Some(next) = self.conclude(exit).await else {
                return Next::Stop;
            };
            let had_vote = self.membership.has_vote;
            self.membership = Membership::of(&self.node.client);
            match (had_vote, self.membership.has_vote) {
                (true, false) => {
                    log::info!("this node is no longer a voter");
                    return Next::Observe;
                }
                (false, false) if is_unneeded => return Next::Observe,
                (false, true) => log::info!("this node is now a voter"),
                _ => {}
            }
            start = if self.membership.is_alone() {
                Start::Usual
            } else {
                next
            };
        }
    }

    /// Does what async-raft was stopped for. Returns how it starts again, unless Raft ends.
    async fn conclude(&self, exit: Exit) -> Option<Start> {
        let client = &self.node.client;
        match exit {
            Exit::Stopped => return None,
            Exit::Copied(copy) => return self.install(*copy).await.then_some(Start::Usual),
            Exit::PreVoteLost => log::debug!("not starting an election: there may be a leader"),
            Exit::LeaderExited(leader) => {
                log::info!("the active controller, node {leader}, has exited: electing a new one");
                return Some(Start::AfterExitOf(leader));
            }
            Exit::Won(victory) if self.may_repeat(victory) => {
                return Some(Start::AfterVictory(victory));
            }
            Exit::Change(change) => match change.append(self.node.settings.node, client).await {
                Outcome::Appended => return Some(Start::AfterChange),
                Outcome::HandsOver => return Some(Start::AfterHandover),
                Outcome::Refused => {}
            },
            Exit::Excluded(exclusion) => learn_of(exclusion, client).await,
            Exit::Won(_) | Exit::Outdated | Exit::Unneeded => {}
        }
        self.storage.check().is_ok().then_some(Start::Usual)
    }

    /// Whether its term and its voters are still the current ones, and async-raft hasn't led in it by an election of its own.
    fn may_repeat(&self, victory: Victory) -> bool {
        let log = self.storage.log();
        log.hard_state().current_term == victory.term
            && log.last().term < victory.term
            && *self.storage.voters().borrow() == self.membership.changed
    }

    /// Runs async-raft and the tasks around it.
    async fn take_part(&mut self, core: &Core, start: Start, request: Option<IncomingRpc>) -> Exit {
        let Node {
            settings,
            client,
            view,
            channels,
        } = &mut *self.node;
        let (membership, storage) = (&self.membership, &self.storage);
        let (behind, is_behind) = watch::channel(None);
        let (exclusions, mut excluded) = watch::channel(None);
        let leadership = channels.leadership.subscribe();
        let proposer = Proposer {
            core: core.clone(),
            node: settings.node,
            queued: &mut channels.proposals,
            leadership: leadership.clone(),
            images: storage.state().images(),
            storage,
            is_alone: membership.is_alone(),
        };
        let pre_vote = PreVote {
            client,
            others: &membership.others,
            leader_contact: &self.leader_contact,
            exclusions: &exclusions,
        };
        let server = Server {
            core: core.clone(),
            client,
            feed: Feed::new(Source::new(
                client,
                leadership.clone(),
                view.observers.clone(),
            )),
            is_alone: membership.is_alone(),
            incoming: &mut channels.rpcs,
            leader_contact: &self.leader_contact,
            leadership: leadership.clone(),
            behind: &behind,
        };
        let announcer = LeadershipPublisher {
            core: core.clone(),
            id: self.id,
            followers: view.followers.clone(),
            majority_timeout: settings.election_timeout_max,
            heartbeat: settings.heartbeat,
            patience: &storage.patience,
            leadership: &channels.leadership,
        };
        let commit_notifier = CommitNotifier {
            id: self.id,
            others: &membership.others,
            network: &self.network,
            followers: &view.followers,
            storage,
            leadership: leadership.clone(),
        };
        let campaign = Campaign {
            core,
            network: &self.network,
            pre_vote: &pre_vote,
        };
        let mut voters = storage.voters();
        let voters_change = async {
            voters
                .wait_for(|now| *now != membership.changed)
                .await
                .is_ok()
        };
        let exclusion = async { *excluded.wait_for(Option::is_some).await.ok()? };
        let has_vote = membership.has_vote;
        tokio::select! {
            biased;
            () = stop_requested(channels.stopping.clone()) => {}
            // It still answers the request that has deposed this voter.
            () = server.run(request) => {}
            () = storage.log().progress().rolled_back() => return Exit::Outdated,
            // Before the pre-vote, so that async-raft never stands under other voters than those in the log.
            _ = voters_change => return Exit::Outdated,
            Some(exclusion) = exclusion => return Exit::Excluded(exclusion),
            // Before the announcer: a repeated election that times out may end async-raft, which is no failure.
            exit = succeed(start, &campaign, settings) => return exit,
            leader = leader_exit(leadership.clone(), &*client.transport), if has_vote => return Exit::LeaderExited(leader),
            () = leader_silence(&self.leader_contact, settings), if !has_vote => return Exit::Unneeded,
            change = proposer.run() => return change.map_or(Exit::Stopped, |it| Exit::Change(Box::new(it))),
            () = announcer.run() => storage.report("async-raft stopped unexpectedly"),
            () = leadership::resend_entries(core, &view.followers, storage) => {}
            () = commit_notifier.run() => {}
            () = pre_vote.run(storage.pre_vote_requests().subscribe()) => return Exit::PreVoteLost,
            () = storage.write_snapshots() => {}
            missing = fetch_missing_state(client, storage, is_behind) => match missing {
                Ok(copy) => return Exit::Copied(Box::new(copy)),
                Err(error) => storage.report(&error.to_string()),
            },
        }
        Exit::Stopped
    }

    /// Replaces the state by a copy, unless its entries have arrived meanwhile. Returns false after
    /// a failure.
    async fn install(&self, copy: StateCopy) -> bool {
        let position = copy.position;
        if !self.storage.lacks(position) {
            return true;
        }
        log::info!(
            "this voter fell too far behind: continuing from the leader's copy of the metadata up to entry {}",
            position.index
        );
        let hard_state = self.storage.log().hard_state();
        self.storage.install(copy, hard_state).await.is_ok()
    }

    /// Starts async-raft's part in the quorum.
    async fn start_core(&self, start: Start) -> anyhow::Result<Core> {
        check_sole_voter(&self.node.client)?;
        self.prepare_storage().await?;
        let mut settings = self.node.settings.clone();
        if let Start::AfterVictory(_) = start {
            let timeout = Victory::timeout(settings.heartbeat);
            settings.election_timeout_min = timeout;
            settings.election_timeout_max = timeout + Duration::from_millis(1);
            self.storage.repeat_last_election();
        }
        let config = Arc::new(core_config(&settings)?);
        let core = Core::new(self.id, config, self.network.clone(), self.storage.clone());
        let term = self.storage.log().hard_state().current_term;
        match start {
            Start::Usual if !self.membership.has_vote => self.leader_contact.forget(),
            Start::Usual if !self.membership.is_alone() => self.start_timeout(&core, term).await?,
            // async-raft needs this call once for a single voter with an empty log.
            Start::Usual if self.storage.is_pristine() => {
                core.initialize(HashSet::from([self.id])).await?
            }
            Start::Usual => {}
            Start::AfterExitOf(_) | Start::AfterChange | Start::AfterHandover => {
                self.leader_contact.forget()
            }
            Start::AfterVictory(_) => {
                self.start_timeout(&core, term - 1).await?;
                // No request may reach it while it is in the term before.
                core.metrics()
                    .wait_for(|now| now.current_term >= term)
                    .await?;
            }
        }
        Ok(core)
    }

    /// Sets the members and the term that async-raft reads at its start.
    async fn prepare_storage(&self) -> anyhow::Result<()> {
        let Membership {
            has_vote, others, ..
        } = &self.membership;
        let members = others.iter().copied().chain([self.id]);
        *self.storage.members() = members.filter(|_| *has_vote).collect();
        self.node.view.followers.reset(others.iter().copied());
        // An observer gets entries without their terms.
        let log = self.storage.log();
        if log.hard_state().current_term < log.last().term {
            let hard_state = HardState {
                current_term: log.last().term,
                voted_for: None,
            };
            self.storage.save_hard_state(&hard_state).await?;
        }
        Ok(())
    }

    /// After a start async-raft waits half a minute before its first election, unless it has received a heartbeat. So it
    /// gets an empty one.
    async fn start_timeout(&self, core: &Core, term: u64) -> anyhow::Result<()> {
        let nothing = Append {
            term,
            leader_id: self.id,
            prev_log_index: 0,
            prev_log_term: 0,
            entries: Vec::new(),
            leader_commit: 0,
        };
        core.append_entries(nothing).await?;
        self.leader_contact.start();
        Ok(())
    }
}

/// Does what an unusual start calls for.
async fn succeed(start: Start, campaign: &Campaign<'_>, settings: &RaftSettings) -> Exit {
    match start {
        Start::Usual => Exit::Won(campaign.resume().await),
        Start::AfterExitOf(leader) => Exit::Won(campaign.run(campaign.delay_after(leader)).await),
        Start::AfterChange => Exit::Won(campaign.run(Duration::ZERO).await),
        Start::AfterVictory(victory) => {
            victory.end(campaign.core).await;
            Exit::Outdated
        }
        Start::AfterHandover => {
            sleep(HANDOVER_TIMEOUTS * settings.election_timeout_max).await;
            // A leader's heartbeat starts the usual timeout.
            if campaign.core.metrics().borrow().current_leader.is_some() {
                pending::<()>().await;
            }
            Exit::Outdated
        }
    }
}

/// Returns when no leader has sent anything for an election timeout.
async fn leader_silence(contact: &LeaderContact, settings: &RaftSettings) {
    while timeout(settings.election_timeout_max, contact.next_leader_message())
        .await
        .is_ok()
    {}
}

pub(super) fn core_config(settings: &RaftSettings) -> Result<Config, RaftError> {
    let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
    Config::build("metadata".into())
        .heartbeat_interval(millis(settings.heartbeat))
        .election_timeout_min(millis(settings.election_timeout_min))
        .election_timeout_max(millis(settings.election_timeout_max))
        .max_payload_entries(ENTRIES_PER_MESSAGE_MAX)
        // This crate writes its own snapshots.
        .snapshot_policy(SnapshotPolicy::LogsSinceLast(u64::MAX))
        .validate()
        .map_err(|error| RaftError::BadSettings(error.to_string()))
}
