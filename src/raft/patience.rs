//! Adapts the quorum to slow nodes. It waits longer while most nodes are slow, since another leader wouldn't help. No election
//! begins while the previous one waits for a voter's disk. And a leader that alone is slow hands over:
//! async-raft can't transfer a leadership, so the leader falls silent until another is elected.

use std::future::Future;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use tokio::time::{Duration, Instant};

use klamm_model::lock;

/// How long a leader stays silent, and stands for no election.
const HANDOVER_TIME: Duration = Duration::from_secs(4);
/// If the others haven't taken over, it leads for at least this long before the next attempt.
const HANDOVER_INTERVAL: Duration = Duration::from_secs(30);
/// After a slow save of a vote, the winner has up to this long to announce itself.
const ANNOUNCEMENT_TIME_MAX: Duration = Duration::from_millis(300);

/// This voter's latest write of its term and vote.
#[derive(Clone, Copy, Debug, Default)]
enum Voting {
    #[default]
    Idle,
    Saving,
    AwaitingWinnerUntil(Instant),
}

#[derive(Debug, Default)]
pub(super) struct Patience {
    voting: Mutex<Voting>,
    slack: Mutex<Duration>,
    should_hand_over: AtomicBool,
    /// The term and the beginning of the latest handover.
    handover: Mutex<Option<(u64, Instant)>>,
}

impl Patience {
    /// The time that is added to the timeouts after which a leader is replaced.
    pub fn slack(&self) -> Duration {
        *lock(&self.slack)
    }

    pub fn set_slack(&self, slack: Duration) {
        *lock(&self.slack) = slack;
    }

    /// Runs the write of a term, with or without a vote in it.
    pub async fn while_voting<T>(&self, has_vote: bool, save: impl Future<Output = T>) -> T {
        let began = Instant::now();
        *lock(&self.voting) = Voting::Saving;
        let saved = save.await;
        let deadline = Instant::now() + began.elapsed().min(ANNOUNCEMENT_TIME_MAX);
        *lock(&self.voting) = match has_vote {
            true => Voting::AwaitingWinnerUntil(deadline),
            false => Voting::Idle,
        };
        saved
    }

    /// Whether an election is waiting for this voter's disk. A new election would only have to wait again.
    pub fn is_voting(&self) -> bool {
        match *lock(&self.voting) {
            Voting::Idle => false,
            Voting::Saving => true,
            Voting::AwaitingWinnerUntil(deadline) => Instant::now() < deadline,
        }
    }

    pub fn set_should_hand_over(&self, should_hand_over: bool) {
        self.should_hand_over.store(should_hand_over, Relaxed);
    }

    pub fn is_handing_over(&self) -> bool {
        lock(&self.handover).is_some_and(|(_, began)| began.elapsed() < HANDOVER_TIME)
    }

    /// Whether the leader of this term may send a message. This begins a handover that is due.
    pub fn may_send(&self, term: u64) -> bool {
        let mut handover = lock(&self.handover);
        let is_due = |(last_term, began): (u64, Instant)| {
            last_term < term || began.elapsed() >= HANDOVER_INTERVAL
        };
        if self.should_hand_over.load(Relaxed) && handover.is_none_or(is_due) {
            *handover = Some((term, Instant::now()));
            log::warn!("this node is slow, so it lets another one become the active controller");
        }
        drop(handover);
        !self.is_handing_over()
    }
}
