//! The metadata quorum as its leader sees it, and whether that leader still has a majority.

use std::time::{Duration, Instant};

use serde::Serialize;
use tokio::time::sleep;

use crate::output::{Table, Text, age, or_dash};
use klamm_client::{Admin, ClientError};
use klamm_model::Timestamp;
use klamm_protocol::describe_quorum::{DescribedPartition, ReplicaState};

/// An observer that runs asks for metadata more often.
const OBSERVER_SILENCE_MS: i64 = 5_000;
/// How long a leader has to hear from a majority: many heartbeats.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(25);

/// Why the brokers' metadata may be stale.
#[derive(Debug, thiserror::Error)]
pub enum NoQuorum {
    #[error("the metadata quorum has no reachable leader ({0})")]
    NoLeader(ClientError),
    #[error("this user may not describe the metadata quorum")]
    Denied,
    #[error("the leader of the metadata quorum isn't hearing from a majority of the voters")]
    NoMajority(ShownQuorum),
}

/// The quorum, once its leader has heard from a majority during this call. Before that it may be the last to know that
/// it no longer leads.
pub async fn confirmed(admin: &Admin) -> Result<ShownQuorum, NoQuorum> {
    let began = Instant::now();
    loop {
        let waited = began.elapsed();
        let quorum = match admin.describe_quorum().await {
            Ok(quorum) => ShownQuorum::new(quorum),
            Err(error) if error.code().is_some_and(|it| it.is_denial()) => {
                return Err(NoQuorum::Denied);
            }
            Err(error) => return Err(NoQuorum::NoLeader(error)),
        };
        if quorum.has_heard_majority_within(waited) {
            return Ok(quorum);
        }
        if waited > CONFIRMATION_TIMEOUT {
            return Err(NoQuorum::NoMajority(quorum));
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// The quorum as its leader sees it. Offsets are those of the metadata log.
#[derive(Debug, Serialize)]
pub struct ShownQuorum {
    leader: i32,
    term: i32,
    high_watermark: i64,
    voters: Vec<ShownReplica>,
    observers: Vec<ShownReplica>,
}

#[derive(Debug, Serialize)]
struct ShownReplica {
    id: i32,
    directory: String,
    /// Null if unknown, as are the fields below.
    log_end: Option<i64>,
    /// Number of entries that the replica lacks.
    lag: Option<i64>,
    /// Time since its last fetch.
    heard_ms_ago: Option<i64>,
    /// Time since the last fetch at which it had all entries.
    caught_up_ms_ago: Option<i64>,
}

impl ShownQuorum {
    fn new(quorum: DescribedPartition) -> ShownQuorum {
        // The leader has just heard from itself. This machine's clock may differ from the broker's.
        let heard = quorum
            .current_voters
            .iter()
            .map(|it| it.last_fetch_timestamp);
        let now = heard.max().unwrap_or_default();
        let leader = quorum.leader_id;
        let ends = quorum.current_voters.iter();
        let end = ends.map(|voter| voter.log_end_offset).max().unwrap_or(0);
        let shown = |replica: &ReplicaState| {
            let log_end = Some(replica.log_end_offset).filter(|end| *end >= 0);
            let ago = |at: Timestamp| (at.0 >= 0).then(|| (now - at).max(0));
            ShownReplica {
                id: replica.replica_id.0,
                directory: replica.replica_directory_id.to_string(),
                log_end,
                lag: log_end.map(|known| (end - known).max(0)),
                heard_ms_ago: ago(replica.last_fetch_timestamp),
                caught_up_ms_ago: ago(replica.last_caught_up_timestamp),
            }
        };
        ShownQuorum {
            leader: leader.0,
            term: quorum.leader_epoch,
            high_watermark: quorum.high_watermark,
            voters: quorum.current_voters.iter().map(shown).collect(),
            observers: quorum.observers.iter().map(shown).collect(),
        }
    }

    pub fn voters(&self) -> impl Iterator<Item = i32> + '_ {
        self.voters.iter().map(|voter| voter.id)
    }

    /// Leaves out the observers that have been removed. The leader remembers them for some minutes.
    pub fn forget_removed(&mut self, is_registered: impl Fn(i32) -> bool) {
        let is_running =
            |it: &ShownReplica| it.heard_ms_ago.is_some_and(|ms| ms < OBSERVER_SILENCE_MS);
        self.observers
            .retain(|it| is_registered(it.id) || is_running(it));
    }

    fn has_heard_majority_within(&self, time: Duration) -> bool {
        let heard = self.voters.iter().filter_map(|voter| voter.heard_ms_ago);
        let recent = heard.filter(|ms_ago| *ms_ago as u128 <= time.as_millis());
        recent.count() > self.voters.len() / 2
    }
}

pub fn text(quorum: &ShownQuorum) -> Text {
    let voters = quorum.voters.iter().map(|voter| (voter, "voter"));
    let observers = quorum.observers.iter();
    let observers = observers.map(|observer| (observer, "observer"));
    let leads = |replica: &ShownReplica| replica.id == quorum.leader;
    let ago = |replica, ms: Option<i64>| or_dash(ms.filter(|_| !leads(replica)).map(age));
    let replicas = Table::new(voters.chain(observers))
        .right("NODE", |(it, _)| it.id)
        .left("ROLE", |(it, role)| if leads(it) { "leader" } else { role })
        .right("LOG END", |(it, _)| or_dash(it.log_end))
        .right("LAG", |(it, _)| or_dash(it.lag))
        .right("HEARD AGO", |(it, _)| ago(it, it.heard_ms_ago))
        .right("CAUGHT UP AGO", |(it, _)| ago(it, it.caught_up_ms_ago))
        .left("COPY", |(it, _)| &it.directory);
    let mut text = Text::from(format!(
        "metadata: voter {} leads in term {}, committed up to {}",
        quorum.leader, quorum.term, quorum.high_watermark
    ));
    text.push_paragraph(replicas.text());
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_majority_is_judged_by_the_brokers_clock_whatever_this_machines_says() {
        let voter = |heard_at| ReplicaState {
            last_fetch_timestamp: Timestamp(heard_at),
            ..Default::default()
        };
        let quorum = ShownQuorum::new(DescribedPartition {
            current_voters: vec![voter(5000), voter(4900), voter(-1)],
            ..Default::default()
        });
        assert!(quorum.has_heard_majority_within(Duration::from_millis(100)));
        assert!(!quorum.has_heard_majority_within(Duration::from_millis(99)));
    }
}
