//! Keeps a voter whose disk was rolled back from helping to lose entries (`docs/internals/adr/0056-damaged-metadata.md`).
//!
//! It has forgotten votes and entries. But each candidate that it voted for knows that term, and each committed entry
//! is on another voter too. So it asks all of them, takes their highest term, and votes only for logs that are as recent
//! as their most recent one.

use std::collections::HashSet;
use std::future::pending;
use std::time::Duration;

use async_raft::NodeId;
use tokio::time::{Instant, sleep};

use super::log::LogPosition;
use super::membership::Membership;
use super::network::PeerClient;
use super::progress::VoteLimit;
use super::rpc::Greeted;
use super::{RaftError, RaftSettings};

/// After its start, a voter waits this many election timeouts for the others' answers.
const ANSWER_TIMEOUTS: u32 = 2;
/// After this many it no longer holds out for the most recent log, whose node may be unable to win.
const CAUTION_TIMEOUTS: u32 = 5;
/// How often the voters that are missing are logged.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// Upper bounds for what a voter has forgotten.
#[derive(Clone, Copy, Debug)]
pub(super) struct Forgotten {
    pub term: u64,
    pub last: LogPosition,
}

/// Fails if the only voter was rolled back, since no other can make up for it.
pub(super) fn check_sole_voter(client: &PeerClient) -> Result<(), RaftError> {
    let log = client.storage.log();
    let is_behind = !log.progress().limit_after_rollback().allows(log.last());
    match is_behind && Membership::of(client).is_alone() {
        true => Err(RaftError::Damaged(
            "it was rolled back to a state in which it is the only voter".into(),
        )),
        false => Ok(()),
    }
}

/// The fault of a node that has committed another entry than the leader.
pub(super) fn diverged(index: u64, leader: NodeId) -> String {
    format!(
        "committed entry {index} differs between node {leader} and this node: a voter was restored from an earlier \
         copy while no node that knew better was running. To give up the changes that only this node has, move its \
         metadata directory away. To keep them instead, stop all nodes and run 'klamm cluster recover' on this one"
    )
}

/// Asks the other voters until all of them have answered.
pub(super) async fn ask_all_voters(
    client: &PeerClient,
    settings: &RaftSettings,
) -> Result<Forgotten, RaftError> {
    // This node's own list may be out of date.
    let mut latest_voters = HashSet::new();
    let mut last_logged = Instant::now();
    loop {
        check_sole_voter(client)?;
        let asked = &Membership::of(client).others | &latest_voters;
        let answers = client.greet(&asked, settings.election_timeout_min).await;
        let ends = answers
            .iter()
            .filter_map(|it| Some((log_end(client, it)?, it)));
        if let Some((last, latest)) = ends.clone().max_by_key(|(last, _)| last.recency()) {
            let voters = latest.log.iter().flat_map(|log| &log.voters).copied();
            latest_voters = voters.filter(|voter| *voter != client.id).collect();
            if ends.count() == asked.len() && latest_voters.is_subset(&asked) {
                let term = answers.iter().map(|it| it.term).fold(last.term, u64::max);
                return Ok(Forgotten { term, last });
            }
        }
        if last_logged.elapsed() >= LOG_INTERVAL {
            log::warn!(
                "this node's copy of the metadata was rolled back, so it has no vote until all other voters have \
                 answered ({} of {} so far). If one is gone for good and no majority remains, run 'klamm cluster recover \
                 --lost ID' on an intact voter",
                answers.len(),
                asked.len()
            );
            last_logged = Instant::now();
        }
        sleep(settings.heartbeat).await;
    }
}

/// Earlier builds don't report it. The best substitute is what this node has copied in their term.
fn log_end(client: &PeerClient, answer: &Greeted) -> Option<LogPosition> {
    let copied = Some(client.storage.state().position()).filter(|it| it.term >= answer.term);
    answer.log.as_ref().map(|log| log.last).or(copied)
}

/// Gives the other voters time to report a rollback before this one votes. Since they may not have stored its very last
/// write, it also holds out for the most recent of their logs for a while. Never returns.
pub(super) async fn start_cautiously(client: &PeerClient, settings: &RaftSettings) {
    let Membership {
        has_vote, others, ..
    } = Membership::of(client);
    if has_vote && !others.is_empty() && !client.storage.is_pristine() {
        let progress = client.storage.log().progress();
        progress.set_limit_after_start(VoteLimit::Nobody);
        await_most_recent_log(client, &others, settings).await;
        progress.set_limit_after_start(VoteLimit::Any);
    }
    pending().await
}

async fn await_most_recent_log(
    client: &PeerClient,
    others: &HashSet<NodeId>,
    settings: &RaftSettings,
) {
    let (log, began) = (client.storage.log(), Instant::now());
    let has_passed = |timeouts| began.elapsed() >= timeouts * settings.election_timeout_max;
    let mut limit = VoteLimit::Nobody;
    while !limit.allows(log.last()) && !has_passed(CAUTION_TIMEOUTS) {
        let answers = client.greet(others, settings.election_timeout_min).await;
        let is_complete = answers.len() == others.len() || has_passed(ANSWER_TIMEOUTS);
        if is_complete || limit != VoteLimit::Nobody {
            let ends = answers.iter().filter_map(|it| Some(it.log.as_ref()?.last));
            limit = VoteLimit::AtLeast(ends.max_by_key(|it| it.recency()).unwrap_or_default());
            log.progress().set_limit_after_start(limit);
        }
        sleep(settings.heartbeat / 3).await;
    }
}
