//! A leader's view of the other voters, based on their responses in the current term.

use std::collections::BTreeMap;
use std::sync::Mutex;

use async_raft::NodeId;
use klamm_model::{Collect, lock};
use tokio::sync::watch;
use tokio::time::Instant;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Follower {
    /// The last entry that it is known to have. `None` until it has acknowledged one in this term.
    pub acknowledged: Option<u64>,
    /// When the latest request was sent that it answered as a follower.
    pub last_contact: Option<Instant>,
    /// When the latest request was sent that found it waiting for its disk.
    pub last_storing: Option<Instant>,
    /// When the latest request was sent after which it had the whole log.
    pub caught_up: Option<Instant>,
}

#[derive(Debug, Default)]
struct Inner {
    term: u64,
    followers: BTreeMap<NodeId, Follower>,
}

#[derive(Debug, Default)]
pub(super) struct Followers {
    inner: Mutex<Inner>,
    progress: watch::Sender<()>,
}

impl Followers {
    /// Forgets all that is known, and tracks these voters from now on.
    pub fn reset(&self, others: impl IntoIterator<Item = NodeId>) {
        let unknown = others.into_iter().map(|voter| (voter, Follower::default()));
        lock(&self.inner).followers = unknown.collect_map();
    }

    /// Records that a voter has answered, as a follower, a request from the time `sent`.
    pub fn record_contact(&self, term: u64, voter: NodeId, sent: Instant) {
        self.update(term, voter, |follower| {
            follower.last_contact = follower.last_contact.max(Some(sent));
        });
    }

    /// Records that a follower was waiting for its disk when it got a request from the time `sent`.
    pub fn record_storing(&self, term: u64, voter: NodeId, sent: Instant) {
        self.record_contact(term, voter, sent);
        self.update(term, voter, |follower| follower.last_storing = Some(sent));
    }

    /// Records that a voter has the log up to this index.
    pub fn record_acknowledged(&self, term: u64, voter: NodeId, index: u64) {
        self.update(term, voter, |follower| {
            follower.acknowledged = follower.acknowledged.max(Some(index));
        });
        self.progress.send_replace(());
    }

    /// Notified whenever a voter acknowledges entries.
    pub fn progress(&self) -> watch::Receiver<()> {
        self.progress.subscribe()
    }

    /// The last entry that a voter has acknowledged in this term.
    pub fn acknowledged_by(&self, term: u64, voter: NodeId) -> Option<u64> {
        let inner = lock(&self.inner);
        let follower = inner.followers.get(&voter)?;
        follower.acknowledged.filter(|_| inner.term == term)
    }

    /// Records that a voter has the whole log as of the time `sent`.
    pub fn record_caught_up(&self, term: u64, voter: NodeId, sent: Instant) {
        self.update(term, voter, |follower| {
            follower.caught_up = follower.caught_up.max(Some(sent));
        });
    }

    /// All other voters, with what is known of them in this term.
    pub fn all(&self, term: u64) -> Vec<(NodeId, Follower)> {
        let inner = lock(&self.inner);
        let known = |(voter, follower): (&NodeId, &Follower)| match inner.term == term {
            true => (*voter, *follower),
            false => (*voter, Follower::default()),
        };
        inner.followers.iter().map(known).collect()
    }

    /// Whether a voter that has answered since then may lack entries. The others wouldn't receive
    /// any, and a voter that has waited for its disk is still storing them.
    pub fn any_lags(&self, term: u64, last: u64, since: Instant) -> bool {
        let inner = lock(&self.inner);
        let lags = |follower: &&Follower| {
            follower.last_contact >= Some(since)
                && follower.last_storing < Some(since)
                && follower.acknowledged < Some(last)
        };
        inner.term == term && inner.followers.values().any(|follower| lags(&follower))
    }

    /// Whether a majority of all voters, including this one, has followed since then.
    pub fn majority_since(&self, term: u64, since: Instant) -> bool {
        let inner = lock(&self.inner);
        let voters = inner.followers.len() + 1;
        let recent = inner.followers.values();
        let recent = recent.filter(|follower| follower.last_contact >= Some(since));
        let following = recent.filter(|_| inner.term == term).count();
        following + 1 > voters / 2
    }

    /// Whether the chosen ones are a majority of all voters, without this one.
    pub fn are_majority(&self, is_chosen: impl Fn(NodeId) -> bool) -> bool {
        let inner = lock(&self.inner);
        let chosen = inner.followers.keys().filter(|voter| is_chosen(**voter));
        2 * chosen.count() > inner.followers.len() + 1
    }

    fn update(&self, term: u64, voter: NodeId, change: impl FnOnce(&mut Follower)) {
        let mut inner = lock(&self.inner);
        if term > inner.term {
            inner.term = term;
            inner.followers.values_mut().for_each(|follower| {
                *follower = Follower::default();
            });
        }
        if term < inner.term {
            return;
        }
        if let Some(follower) = inner.followers.get_mut(&voter) {
            change(follower);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_silent_follower_does_not_lag() {
        let followers = Followers::default();
        followers.reset([2, 3]);
        let began = Instant::now();
        let later = began + Duration::from_secs(5);
        assert!(
            !followers.any_lags(1, 10, began),
            "no follower has answered yet"
        );
        followers.record_contact(1, 2, began);
        followers.record_contact(1, 3, began);
        assert!(followers.any_lags(1, 10, began));
        followers.record_acknowledged(1, 2, 10);
        assert!(followers.any_lags(1, 10, began), "3 lacks all");
        assert!(!followers.any_lags(1, 10, later), "3 is gone");
        followers.record_contact(1, 3, later);
        assert!(followers.any_lags(1, 10, later), "3 is there again");
        followers.record_storing(1, 3, later);
        assert!(!followers.any_lags(1, 10, later), "3 is storing them");
        followers.record_acknowledged(1, 3, 10);
        assert!(!followers.any_lags(1, 10, later));
        assert!(!followers.any_lags(2, 11, later), "of another term");
    }
}
