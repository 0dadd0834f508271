//! Publishes who leads.
//!
//! async-raft reports leadership before it has applied what earlier leaders committed. So a new
//! leader first writes an empty entry, and is published once that is applied: then everything before
//! it is applied too. async-raft also keeps reporting leadership when all others are gone, so it is
//! withdrawn when a majority stops answering.

use std::sync::Arc;

use async_raft::raft::ClientWriteRequest;
use async_raft::{NodeId, State};
use futures_util::stream::{FuturesUnordered, StreamExt};
use tokio::sync::watch;
use tokio::time::{Duration, Instant, MissedTickBehavior, interval, sleep, timeout};

use super::Leadership;
use super::codec::LogBatch;
use super::followers::Followers;
use super::handle::Core;
use super::patience::Patience;
use super::rpc::broker_id;
use super::storage::Storage;

/// After this time the empty entry is written again. On slow disks the earlier write may still succeed.
const BARRIER_TIMEOUT: Duration = Duration::from_secs(2);
/// How often entries are sent again to followers that may lack some.
const REPAIR_INTERVAL: Duration = Duration::from_millis(300);
/// A follower that was silent for longer gets nothing.
const CONTACT_TIMEOUT: Duration = Duration::from_secs(2);

/// Watches async-raft's state and publishes who leads.
pub(super) struct LeadershipPublisher<'a> {
    pub core: Core,
    pub id: NodeId,
    pub followers: Arc<Followers>,
    /// How long a voter's answer counts towards the majority.
    pub majority_timeout: Duration,
    pub heartbeat: Duration,
    pub patience: &'a Patience,
    pub leadership: &'a watch::Sender<Leadership>,
}

impl LeadershipPublisher<'_> {
    /// Runs until async-raft has stopped.
    pub async fn run(&self) {
        let mut metrics = self.core.metrics();
        loop {
            let (state, term, leader) = {
                let now = metrics.borrow_and_update();
                (now.state, now.current_term, now.current_leader)
            };
            if state != State::Leader {
                // async-raft may name this node while it follows.
                let other = leader.filter(|leader| *leader != self.id);
                let leader = other.and_then(broker_id);
                self.publish(Leadership::Follower { leader });
            } else if !self.is_published(term) {
                self.publish(Leadership::Follower { leader: None });
                if self.barrier().await && self.has_majority(term) {
                    // The term may have changed meanwhile; the next iteration handles that.
                    if metrics.borrow().current_term == term {
                        self.publish(Leadership::Leader { term });
                    }
                }
            } else if !self.has_majority(term) {
                log::warn!(
                    "can't reach a majority of the voters: this node is no longer the active controller"
                );
                self.publish(Leadership::Follower { leader: None });
            }
            tokio::select! {
                changed = metrics.changed() => if changed.is_err() {
                    return;
                },
                () = sleep(self.heartbeat), if state == State::Leader => {}
            }
        }
    }

    fn is_published(&self, term: u64) -> bool {
        *self.leadership.borrow() == (Leadership::Leader { term })
    }

    fn publish(&self, next: Leadership) {
        self.leadership
            .send_if_modified(|now| std::mem::replace(now, next) != next);
    }

    fn has_majority(&self, term: u64) -> bool {
        let now = Instant::now();
        let since = now
            .checked_sub(self.majority_timeout + self.patience.slack())
            .unwrap_or(now);
        self.followers.majority_since(term, since)
    }

    /// Commits and applies an empty entry. Returns whether that succeeded.
    async fn barrier(&self) -> bool {
        let mut writes = FuturesUnordered::new();
        loop {
            writes.push(write_empty_entry(&self.core));
            let limit = BARRIER_TIMEOUT + self.patience.slack();
            if let Ok(is_written) = timeout(limit, writes.next()).await {
                return is_written == Some(true);
            }
        }
    }
}

async fn write_empty_entry(core: &Core) -> bool {
    let write = core.client_write(ClientWriteRequest::new(LogBatch::default()));
    write.await.is_ok()
}

/// While this node leads, brings its log to followers that may lack some of it: after a follower
/// has caught up, async-raft sends it uncommitted entries only together with a new one.
pub(super) async fn resend_entries(core: &Core, followers: &Followers, storage: &Storage) {
    let metrics = core.metrics();
    let mut ticks = interval(REPAIR_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        let (state, term) = {
            let now = metrics.borrow();
            (now.state, now.current_term)
        };
        let now = Instant::now();
        let since = now.checked_sub(CONTACT_TIMEOUT).unwrap_or(now);
        let last = storage.log().last().index;
        if state == State::Leader && followers.any_lags(term, last, since) {
            let write = write_empty_entry(core);
            // The write continues after the timeout, which only limits how many there are.
            let _ = timeout(REPAIR_INTERVAL, write).await;
        }
    }
}
